mod proof;

use crate::config::CrashDetection;
use crate::health::peers::Peers;
use crate::health::testing::{Fixture, request};
use crate::model::proof::{WatchEnd, WatchReport};
use crate::testing::*;

/// Member `me` of `len`, at rest after a heartbeat of everybody.
fn idle(len: u8, me: u8) -> Fixture {
    run_idle(Fixture::new(len, me))
}

fn strict(len: u8, me: u8) -> Fixture {
    let timing = Timing { crash_detection: CrashDetection::Strict, ..timing() };
    run_idle(Fixture::in_view(view_with(len, len, timing), me))
}

fn run_idle(test: Fixture) -> Fixture {
    let others: Vec<u8> = (0..).take(test.view.len()).filter(|n| id(*n) != test.me.id).collect();
    test.after(100, &others)
}

/// Member 2 of five, whose watch connection to 3 has just ended.
fn watch_ended(end: impl Into<WatchReport>) -> Fixture {
    let mut test = idle(5, 2);
    test.watches();
    test.watch_ends(end);
    test
}

#[test]
//= docs/protocol.md#fd-29
fn the_watch_connection_follows_the_watched_member() {
    let mut test = idle(5, 1);
    assert_eq!(test.watches(), ["0 watch m2"]);
    test.with(|h, s, out| h.handle_command_suspect(s, id(2), out));
    test.settle();
    assert_eq!(test.watches(), ["100 stop watch", "100 watch m3"]);
    test.installs_without(&[2, 3]);
    test.settle();
    assert_eq!(test.watches(), ["100 stop watch", "100 watch m4"]);
    test.installs_without(&[4, 0]);
    test.settle();
    assert_eq!(test.watches(), ["100 stop watch"], "alone, it watches nobody");
}

#[test]
//= docs/protocol.md#fd-29
fn a_broken_watch_starts_a_probe() {
    let mut test = watch_ended(WatchEnd::Broken);
    test.settle();
    assert_eq!(test.lines(), ["100 connect m3"]);
    assert!(test.watches().is_empty(), "it is opened again after a heartbeat interval, or after an answer");
    test.probe_brings(ProbeOutcome::Ok);
    test.settle();
    assert!(test.lines().is_empty());
    assert_eq!(test.watches(), ["100 watch m3"]);
}

#[test]
fn a_watch_that_keeps_breaking_costs_little() {
    let mut test = idle(5, 2);
    for _ in 0..5 {
        test.watch_ends(WatchEnd::Broken);
        test.settle();
        test.pass(60, &[0, 1, 3, 4]);
        if test.lines_with("connect").len() == 1 {
            test.probe_brings(ProbeOutcome::Ok);
        }
        test.settle();
    }
    let connected: Vec<_> = test.lines_with("connect");
    assert!(connected.is_empty(), "{connected:?}");
    assert_eq!(test.ms(), 400);
    assert_eq!(test.watches(), ["0 watch m3", "160 watch m3", "360 watch m3"]);
}

#[test]
//= docs/protocol.md#fd-29
fn a_refused_probe_is_reported_at_once() {
    let mut test = watch_ended(WatchReport::proved());
    test.lines();
    test.probe_brings(ProbeOutcome::Refused);
    test.settle();
    let suspected = "100 ! m3 suspected by m2: its connection broke, and its address refused the next";
    let mut expected = vec![suspected.to_owned(), "100 accuse m3 to m3".to_owned()];
    for n in [0, 1, 4] {
        expected.extend([format!("100 accuse m3 to m{n}"), format!("100 frame m3 to m{n}")]);
    }
    assert_eq!(test.lines(), expected);
}

#[test]
//= docs/protocol.md#fd-29
fn a_refused_watch_alone_proves_nothing() {
    let mut test = watch_ended(WatchEnd::Refused);
    test.settle();
    assert_eq!(test.lines(), ["100 connect m3"]);
    assert!(!test.health.is_suspect(&id(3)));
}

#[test]
//= docs/protocol.md#fd-29
fn goodbyes_and_failures_are_no_signs() {
    for end in [WatchEnd::Goodbye, WatchEnd::Failed] {
        let mut test = watch_ended(end).after(199, &[0, 1, 3, 4]);
        assert!(test.lines().is_empty(), "{end:?}");
        assert!(test.watches().is_empty(), "{end:?}");
        test.pass(1, &[0, 1, 3, 4]);
        assert_eq!(test.watches(), ["300 watch m3"], "{end:?}");
    }
}

#[test]
//= docs/protocol.md#fd-29
fn a_probe_reports_a_replaced_member() {
    let mut test = watch_ended(WatchEnd::Broken);
    test.probe_brings(ProbeOutcome::Other(id(9)));
    let accused = "100 ! m3 suspected by m2: another process answered at its address";
    assert!(test.lines().contains(&accused.into()));
}

#[test]
//= docs/protocol.md#fd-29
fn an_inconclusive_probe_starts_a_check() {
    for outcome in [ProbeOutcome::Reset, ProbeOutcome::TimedOut, ProbeOutcome::Sick, ProbeOutcome::LocalFault]
    {
        let mut test = watch_ended(WatchEnd::Broken);
        test.lines();
        test.probe_brings(outcome);
        test.settle();
        let again = (outcome == ProbeOutcome::Reset).then_some("100 connect m3");
        assert_eq!(test.lines(), Vec::from_iter(["100 ask m3"].into_iter().chain(again)), "{outcome:?}");
        test.hears(3);
        test.pass(300, &[0, 1, 3, 4]);
        assert!(!test.health.is_suspect(&id(3)), "{outcome:?}: any contact ends it");
    }
}

/// A kernel closes the connections of a killed process before its listener.
#[test]
//= docs/protocol.md#fd-29
fn a_reset_probe_is_repeated_seven_times() {
    let mut test = watch_ended(WatchEnd::Broken);
    let mut looked = Vec::new();
    for _ in 0..200 {
        looked.extend(test.lines_with("connect"));
        while test.is_connecting() {
            test.probe_brings(ProbeOutcome::Reset);
            test.settle();
            looked.extend(test.lines_with("connect"));
        }
        test.pass(1, &[0, 1, 4]);
    }
    assert_eq!(looked, [100, 100, 101, 103, 107, 115, 131, 163].map(|ms| format!("{ms} connect m3")));

    let mut refused = watch_ended(WatchEnd::Broken);
    refused.probe_brings(ProbeOutcome::Reset);
    refused.pass(1, &[0, 1, 4]);
    refused.probe_brings(ProbeOutcome::Refused);
    assert!(refused.health.is_suspect(&id(3)));
}

#[test]
//= docs/protocol.md#fd-30
fn an_unreachable_datagram_starts_a_probe() {
    let mut test = idle(6, 2);
    test.finds_nobody_at(5);
    test.finds_nobody_at(5);
    test.finds_nobody_at(2);
    test.finds_nobody_at(40);
    assert_eq!(test.lines(), ["100 connect m5"], "itself and strangers are nobody to look at");
    test.probe_brings(ProbeOutcome::Ok);
    test.finds_nobody_at(5);
    assert!(test.lines().is_empty(), "what was looked at a moment ago is not looked at again");
    test.pass(200, &[0, 1, 3, 4, 5]);
    test.finds_nobody_at(5);
    assert_eq!(test.lines(), ["300 connect m5"]);
    test.probe_brings(ProbeOutcome::Refused);
    assert!(test.health.is_suspect(&id(5)));
}

#[test]
fn forged_errors_start_few_probes() {
    let mut test = idle(64, 0);
    (1..64).for_each(|n| test.finds_nobody_at(n));
    (1..64).for_each(|n| test.finds_nobody_at(n));
    assert_eq!(test.lines_with("connect").len(), 63);
    let (mut crash_signals, mut peers) = (super::CrashSignals::default(), Peers::default());
    let view = view_with(200, 3, timing());
    let mut other = Fixture::in_view(view.clone(), 0);
    other.with(|_, facts, out| {
        for member in view.members().iter().skip(1) {
            crash_signals.probe(facts, &mut peers, member.member.id, out);
        }
    });
    assert_eq!(other.lines_with("connect").len(), super::PROBES_MAX);
}

#[test]
fn isolated_and_sick_members_do_not_probe() {
    for (isolated, sick) in [(true, false), (false, true)] {
        let mut test = idle(5, 2);
        (test.isolated, test.sick) = (isolated, sick);
        test.watch_ends(WatchEnd::Broken);
        test.finds_nobody_at(4);
        assert!(test.lines_with("connect").is_empty());
    }
}

#[test]
fn a_suspect_is_not_probed_again() {
    let mut test = idle(5, 2);
    test.with(|h, s, out| h.handle_command_suspect(s, id(4), out));
    test.lines();
    test.finds_nobody_at(4);
    assert!(test.lines_with("connect").is_empty());
}

#[test]
fn an_accused_member_is_not_probed() {
    let mut test = idle(5, 2);
    test.hears_accusation(1, 1, &[4], Flags::default());
    test.lines();
    test.finds_nobody_at(4);
    assert!(test.lines_with("connect").is_empty());
    test.pass(201, &[0, 1, 3]);
    test.finds_nobody_at(4);
    assert_eq!(test.lines_with("connect"), ["301 connect m4"], "the word has led to nothing for an interval");
}

#[test]
fn a_verifier_starts_no_second_probe() {
    let mut test = idle(5, 2);
    let contact = test.hears(0);
    test.with(|h, s, out| h.handle_verify_request(s, &contact, CheckId(7), id(4), out));
    assert_eq!(test.lines_with("connect"), ["100 connect m4"]);
    test.finds_nobody_at(4);
    assert!(test.lines_with("connect").is_empty());
}

#[test]
fn a_removal_ends_the_probe() {
    let mut test = idle(5, 2);
    test.finds_nobody_at(4);
    test.lines();
    test.installs_without(&[4]);
    assert_eq!(test.lines(), ["100 stop connect"]);
}

/// The coordinator of six, told at 100 by member 2 that the address of 3 refused it.
fn told_of_a_refusal() -> Fixture {
    let mut test = idle(6, 0);
    tells_of_a_refusal(&mut test);
    test
}

fn tells_of_a_refusal(test: &mut Fixture) {
    test.hears(2);
    test.hears_request(2, 1, request(3, Reason::Refused, None));
}

#[test]
//= docs/protocol.md#fd-33
fn a_checker_told_of_a_refusal_asks_everybody() {
    let mut test = told_of_a_refusal();
    assert_eq!(test.lines_with("ask m"), [3, 1, 2, 4, 5].map(|n| format!("100 ask m{n}")));
    test.hears_request(2, 2, request(4, Reason::Refused, None));
    assert_eq!(test.lines_with("ask m"), ["100 ask m4"], "the others were sounded out a moment ago");
}

#[test]
//= docs/protocol.md#fd-33
fn processes_that_died_together_are_found_together() {
    let mut test = told_of_a_refusal();
    test.lines();
    test.finds_nobody_at(4);
    assert_eq!(test.lines(), ["100 connect m4"]);
    test.probe_brings(ProbeOutcome::Refused);
    let lines = test.lines();
    assert!(lines.contains(&String::from("100 ! m4 checked: its address refused a connection")), "{lines:?}");
}

#[test]
//= docs/protocol.md#fd-21
//= docs/protocol.md#fd-30
fn an_unreachable_datagram_shortens_no_grace() {
    let mut test = told_of_a_refusal();
    test.finds_nobody_at(3);
    test.probe_brings(ProbeOutcome::Refused);
    test.finds_nobody_at(3);
    test.lines();
    test.pass(9, &[1, 2, 4, 5]);
    assert_eq!((test.verdict(3), test.lines()), (None, Vec::new()));
    test.pass(1, &[1, 2, 4, 5]);
    assert_eq!(test.lines(), ["110 connect m3"]);
    test.probe_brings(ProbeOutcome::Refused);
    assert_eq!(test.verdict(3), Some(Verdict::Gone));
}

#[test]
//= docs/protocol.md#fd-21
fn one_refusal_and_an_unreachable_datagram_prove_nothing() {
    let mut test = idle(5, 0);
    test.hears_accusation(2, 1, &[3], Flags::default());
    test.finds_nobody_at(3);
    test.probe_brings(ProbeOutcome::Refused);
    test.pass(100, &[1, 2, 4]);
    assert_eq!(test.verdict(3), None);
}

#[test]
fn a_sign_of_life_ends_the_grace() {
    let mut test = told_of_a_refusal();
    let answers = Answers::Request(test.request_to(3));
    test.probe_brings(ProbeOutcome::Refused);
    test.hears_with(3, answers, Flags::default(), None);
    test.pass(20, &[1, 2, 4, 5]);
    assert_eq!(test.verdict(3), None);
}

#[test]
//= docs/protocol.md#fd-21
//= docs/protocol.md#fd-29
//= docs/protocol.md#fd-30
fn a_strict_cluster_believes_no_refusals() {
    let mut test = strict(6, 0);
    assert!(test.watches().is_empty());
    test.finds_nobody_at(3);
    assert!(test.lines().is_empty());
    tells_of_a_refusal(&mut test);
    assert!(test.lines_with("heartbeat to").is_empty());
    test.probe_brings(ProbeOutcome::Refused);
    test.hears_finding(4, 3, Finding::Refused);
    test.pass(900, &[1, 2, 4, 5]);
    assert_eq!(test.verdict(3), None);
    test.pass(400, &[1, 2, 4, 5]);
    assert_eq!(test.verdict(3), Some(Verdict::Silent), "R of silence decides");
    assert_eq!(test.ms(), 1400);
}
