//! What proves that a process is gone: another incarnation at its address, or connections refused to two members.

use super::{PASSED, checking};
use crate::health::testing::{Fixture, request};
use crate::testing::*;

/// The grace of this many milliseconds passes; then `n` is looked at for the last time, and refuses again.
fn refuses_again(test: &mut Fixture, n: u8, grace: u64, alive: &[u8]) {
    test.pass(grace - 1, alive);
    test.lines();
    test.pass(1, alive);
    let last_look = format!("{} connect m{n}", test.ms());
    assert!(test.lines().contains(&last_look), "{last_look}");
    assert_eq!(test.verdict(n), None, "it may listen again");
    test.probe_brings(ProbeOutcome::Refused);
}

/// A check of 3, whose address has just refused both the checker and verifier 4.
fn refused_to_two() -> Fixture {
    let mut test = checking();
    test.probe_brings(ProbeOutcome::Refused);
    test.hears_finding(4, 3, Finding::Refused);
    test
}

/// The grace passes, and the last refusal proves 3 gone.
#[track_caller]
fn is_gone_after_the_grace(test: &mut Fixture) {
    refuses_again(test, 3, 10, &[1, 2, 4]);
    assert_eq!(test.verdict(3), Some(Verdict::Gone));
}

#[test]
//= docs/protocol.md#fd-21
fn another_cluster_or_incarnation_proves_it_gone() {
    for outcome in [ProbeOutcome::Elsewhere, ProbeOutcome::Other(id(30))] {
        let mut test = checking();
        test.probe_brings(outcome);
        assert_eq!(test.verdict(3), Some(Verdict::Gone), "{outcome:?}");
    }
}

#[test]
//= docs/protocol.md#fd-21
fn refused_to_two_and_once_more_is_gone() {
    let mut test = checking();
    test.probe_brings(ProbeOutcome::Refused);
    test.pass(50, &[1, 2, 4]);
    assert_eq!(test.verdict(3), None, "refused to one");
    test.hears_finding(4, 3, Finding::Refused);
    test.pass(10, &[1, 2, 4]);
    assert_eq!(test.lines(), ["1060 connect m3"], "it looks again after the grace");
    test.probe_brings(ProbeOutcome::Refused);
    assert_eq!(test.lines(), ["1060 ! m3 gone"]);
    assert_eq!(test.verdict(3), Some(Verdict::Gone));
}

/// The member is well; for 5 ms nobody listens at its port, and a second member notices too.
#[test]
//= docs/protocol.md#fd-21
fn a_listener_that_is_back_keeps_its_member() {
    let mut test = Fixture::new(5, 0).after(300, &[1, 2, 3, 4]);
    test.hears_request(2, 4, request(3, Reason::Refused, None));
    test.probe_brings(ProbeOutcome::Refused);
    test.finds_nobody_at(3);
    test.lines();
    test.pass(10, &[]);
    assert_eq!(test.lines(), ["310 connect m3"], "no unreachable datagram shortens the grace");
    test.probe_brings(ProbeOutcome::Ok);
    let passed = PASSED.map(|line| line.replace("1000", "310"));
    assert_eq!(test.lines(), passed);
    test.pass(1500, &[1, 2, 3, 4]);
    assert_eq!((test.verdict(3), test.lines()), (None, Vec::new()));
}

#[test]
//= docs/protocol.md#fd-21
fn only_a_refused_recheck_proves_anything() {
    let outcomes =
        [ProbeOutcome::TimedOut, ProbeOutcome::Reset, ProbeOutcome::Joining, ProbeOutcome::LocalFault];
    for outcome in outcomes {
        let mut test = refused_to_two().after(10, &[1, 2, 4]);
        test.probe_brings(outcome);
        test.lines();
        test.pass(100, &[1, 2, 4]);
        assert_eq!(test.verdict(3), None, "{outcome:?}");
        assert_eq!(test.lines_with("connect").len(), 1, "{outcome:?}: it goes on looking");
        test.probe_brings(ProbeOutcome::Refused);
        if !matches!(outcome, ProbeOutcome::LocalFault | ProbeOutcome::TimedOut) {
            refuses_again(&mut test, 3, 10, &[1, 2, 4]);
        }
        assert_eq!(test.verdict(3), Some(Verdict::Gone), "{outcome:?}");
    }
}

#[test]
//= docs/protocol.md#fd-28
fn a_process_that_answers_is_not_gone() {
    let mut test = refused_to_two().after(10, &[1, 2, 4]);
    test.probe_brings(ProbeOutcome::Sick);
    test.finds_nobody_at(3);
    assert_eq!(test.verdict(3), None);
}

#[test]
fn an_unreachable_datagram_ends_the_recheck() {
    let mut test = checking();
    test.probe_brings(ProbeOutcome::Refused);
    test.finds_nobody_at(3);
    test.hears_finding(4, 3, Finding::Refused);
    test.finds_nobody_at(3);
    assert_eq!(test.verdict(3), None, "too soon");
    test.pass(10, &[1, 2, 4]);
    test.finds_nobody_at(3);
    assert_eq!(test.verdict(3), Some(Verdict::Gone));
}

#[test]
fn refused_to_others_alone_is_not_gone() {
    let mut test = checking();
    test.hears_finding(1, 3, Finding::Refused);
    test.hears_finding(4, 3, Finding::Refused);
    test.pass(200, &[1, 2, 4]);
    assert_eq!(test.verdict(3), None);
    test.probe_brings(ProbeOutcome::Refused);
    is_gone_after_the_grace(&mut test);
}

#[test]
fn a_heartbeat_within_the_grace_makes_it_alive() {
    let mut test = refused_to_two().after(5, &[1, 2, 4]);
    test.answers(3);
    test.pass(20, &[1, 2, 3, 4]);
    assert_eq!(test.verdict(3), None);
    assert_eq!(test.lines_with("1005 ! m3"), ["1005 ! m3 passed", "1005 ! m3 cleared by m3"]);
}

#[test]
fn the_grace_follows_the_round_trip() {
    for (rtt, grace) in [(2, 10), (20, 80), (400, 250)] {
        let mut test = Fixture::new(5, 0);
        let number = test.sends(3);
        test.now = test.now + Duration::from_millis(rtt);
        test.hears_with(3, Answers::Nothing, Flags::default(), Some(number));
        test.pass(500, &[1, 2, 4]);
        test.hears_accusation(2, 1, &[3], Flags::default());
        test.probe_brings(ProbeOutcome::Refused);
        test.hears_finding(4, 3, Finding::Refused);
        refuses_again(&mut test, 3, grace, &[1, 2, 4]);
        assert_eq!(test.lines(), [format!("{} ! m3 gone", rtt + 500 + grace)]);
    }
}

#[test]
fn of_two_members_one_may_prove_it() {
    let mut test = Fixture::new(2, 0).after(1000, &[]);
    test.probe_brings(ProbeOutcome::Refused);
    refuses_again(&mut test, 1, 10, &[]);
    assert_eq!(test.verdict(1), Some(Verdict::Gone));
}

/// A third member joins while the one of two is being found gone, or was found so before its removal was decided.
#[test]
//= docs/protocol.md#fd-21
fn a_third_member_makes_one_refusal_too_few() {
    for (stage, was_found) in [("in the grace", false), ("at the last look", false), ("found", true)] {
        let mut test = Fixture::new(2, 0).after(1000, &[]);
        test.probe_brings(ProbeOutcome::Refused);
        match stage {
            "in the grace" => test.pass(5, &[]),
            "at the last look" => test.pass(10, &[]),
            _ => refuses_again(&mut test, 1, 10, &[]),
        }
        assert_eq!(test.verdict(1).is_some(), was_found);
        test.installs_with(2);
        if test.is_connecting() {
            test.probe_brings(ProbeOutcome::Refused);
        }
        test.pass(20, &[2]);
        assert_eq!(test.verdict(1), None, "{stage}");
    }
}

#[test]
fn a_late_finding_takes_nothing_back() {
    let mut test = checking();
    test.hears_finding(4, 3, Finding::Refused);
    test.hears_finding(4, 3, Finding::Silent);
    test.probe_brings(ProbeOutcome::Refused);
    is_gone_after_the_grace(&mut test);
}

#[test]
fn a_verifier_that_met_a_successor_was_refused() {
    let mut verified = checking();
    verified.probe_brings(ProbeOutcome::TimedOut);
    verified.hears_finding(4, 3, Finding::Other(id(30)));
    assert_eq!(verified.lines(), ["1000 connect m3"], "it looks again for itself");
    verified.pass(200, &[1, 2, 4]);
    assert_eq!(verified.verdict(3), None);
    verified.probe_brings(ProbeOutcome::Refused);
    is_gone_after_the_grace(&mut verified);
}

#[test]
fn an_accuser_that_met_a_successor_was_refused() {
    let mut test = Fixture::new(3, 0).after(200, &[1, 2]);
    test.hears_request(1, 4, request(2, Reason::Replaced, Some(30)));
    test.probe_brings(ProbeOutcome::Refused);
    refuses_again(&mut test, 2, 10, &[1]);
    assert_eq!(test.verdict(2), Some(Verdict::Gone));
}

#[test]
fn a_pause_extends_the_grace() {
    let mut in_grace = refused_to_two();
    in_grace.pauses(300);
    is_gone_after_the_grace(&mut in_grace);

    let mut unheard = checking().after(1100, &[1, 2, 3, 4]);
    unheard.pauses(300);
    unheard.hears(3);
    assert!(unheard.lines_with("m3 passed").is_empty(), "1400 after it began, of which 300 were a pause");
    unheard.pass(200, &[1, 2, 3, 4]);
    assert_eq!(unheard.lines_with("m3 passed").len(), 1);
}

#[test]
fn a_timeout_takes_no_refusal_back() {
    let mut test = checking();
    test.probe_brings(ProbeOutcome::Refused);
    test.pass(70, &[1, 2, 4]);
    test.probe_brings(ProbeOutcome::TimedOut);
    test.hears_finding(4, 3, Finding::Refused);
    is_gone_after_the_grace(&mut test);
}

/// m1 accuses `n`.
fn accuses(test: &mut Fixture, n: u8, reason: Reason) {
    test.hears_request(1, n.into(), request(n, reason, None));
}

/// Whether the last look begins without any time passing.
fn looks_at_once(test: &mut Fixture) -> bool {
    test.lines();
    test.settle();
    !test.lines_with("connect").is_empty()
}

/// m0 of six, which has just found m2 gone.
fn after_a_proved_death() -> Fixture {
    let mut test = Fixture::new(6, 0).after(300, &[1, 2, 3, 4, 5]);
    accuses(&mut test, 2, Reason::Refused);
    test.probe_brings(ProbeOutcome::Refused);
    assert!(!looks_at_once(&mut test));
    accuses(&mut test, 2, Reason::Disconnected);
    assert!(looks_at_once(&mut test));
    test.probe_brings(ProbeOutcome::Refused);
    test
}

#[test]
//= docs/protocol.md#fd-21
fn proof_of_death_ends_the_grace() {
    let test = after_a_proved_death();
    assert_eq!((test.verdict(2), test.ms()), (Some(Verdict::Gone), 300));
}

#[test]
//= docs/protocol.md#fd-21
fn dying_with_the_watcher_needs_no_grace() {
    for (n, later, is_waived) in [(3, 1, true), (3, 40, false), (4, 1, false)] {
        let mut test = after_a_proved_death().after(later, &[]);
        accuses(&mut test, n, Reason::Refused);
        test.probe_brings(ProbeOutcome::Refused);
        assert!(!looks_at_once(&mut test), "it may still answer datagrams");
        test.finds_nobody_at(n);
        assert_eq!(looks_at_once(&mut test), is_waived, "m{n} after {later} ms");
    }
}

#[test]
//= docs/protocol.md#vw-1
fn a_removal_waits_until_all_have_answered() {
    let mut test = after_a_proved_death();
    let wait =
        |test: &Fixture| test.health.proof_expected_until(test).map(|at| at.since(test.now).as_millis());
    [1, 3, 5].into_iter().for_each(|n| test.acks(n));
    assert_eq!(wait(&test), Some(10));
    test.finds_nobody_at(4);
    assert_eq!(wait(&test), Some(40));
    test.acks(4);
    assert_eq!(wait(&test), None);
}
