//! Final checks: what is asked, and which verdict follows.

mod gone;
mod head_start;

use crate::health::testing::Fixture;
use crate::io::CommandToken;
use crate::testing::*;

/// The coordinator of `len`, which has heard only `alive`. At 1000, `by` has just accused `suspect`.
fn accused(len: u8, alive: &[u8], by: u8, suspect: u8) -> Fixture {
    let mut test = Fixture::new(len, 0);
    test.pass_up_to(1000, alive);
    test.hears_accusation(by, 1, &[suspect], Flags::default());
    test
}

/// The coordinator of five, 3 silent since 0, the others heard; 2 has just accused it at 1000.
fn checking() -> Fixture {
    let mut test = accused(5, &[1, 2, 4], 2, 3);
    test.lines();
    test
}

/// The same coordinator, if the accusation comes at `ms`, before the member timeout.
fn checking_early(ms: u64) -> Fixture {
    let mut test = Fixture::new(5, 0).after(ms, &[1, 2, 4]);
    test.hears_accusation(2, 1, &[3], Flags::default());
    test
}

/// Lets `ms` pass. The verdict on 3 must come in the last of them.
#[track_caller]
fn is_silent_after(test: &mut Fixture, ms: u64) {
    test.pass(ms - 1, &[1, 2, 4]);
    assert_eq!(test.verdict(3), None);
    test.pass(1, &[1, 2, 4]);
    assert_eq!(test.verdict(3), Some(Verdict::Silent));
}

const PASSED: [&str; 6] = [
    "1000 passed m3 to m1",
    "1000 passed m3 to m2",
    "1000 passed m3 to m3",
    "1000 passed m3 to m4",
    "1000 ! m3 passed",
    "1000 ! m3 cleared by m0",
];

#[test]
//= docs/protocol.md#fd-19
fn suspect_connection_and_verifiers_are_asked_repeatedly() {
    let mut test = checking().after(249, &[1, 2, 4]);
    let asked =
        |ms: u64| [format!("{ms} ask m3"), format!("{ms} verify m3 to m1"), format!("{ms} verify m3 to m4")];
    let expected: Vec<String> = [1062, 1125, 1187].into_iter().flat_map(asked).collect();
    assert_eq!(test.lines(), expected);
}

#[test]
//= docs/protocol.md#fd-19
fn a_verifier_that_becomes_suspect_is_replaced() {
    let mut test = accused(7, &[1, 2, 4, 5, 6], 2, 3);
    assert_eq!(test.lines_with("verify"), ["1000 verify m3 to m6", "1000 verify m3 to m1"]);
    test.hears_finding(6, 3, Finding::Silent);
    let mut asked_after = |accused: u8| {
        test.hears_accusation(2, u64::from(accused), &[accused], Flags::default());
        test.lines_with("verify m3")
    };
    let asked = [6, 1, 4, 5].map(&mut asked_after);
    // 6 has answered, 4 was never asked; the accuser verifies for want of others.
    let one = |n: u8| vec![format!("1000 verify m3 to m{n}")];
    assert_eq!(asked, [Vec::new(), one(5), Vec::new(), one(2)]);
}

#[test]
fn accusers_verify_if_others_are_too_few() {
    let mut test = accused(3, &[1], 1, 2);
    assert_eq!(test.lines_with("verify"), ["1000 verify m2 to m1"]);
    let mut of_two = Fixture::new(2, 0).after(1300, &[]);
    assert!(of_two.lines_with("verify").is_empty());
}

#[test]
fn many_checks_ask_different_verifiers() {
    let heard: Vec<u8> = (1..30).collect();
    let mut test = Fixture::new(40, 0).after(1000, &heard);
    let mut asked: Vec<String> = test.lines_with("verify");
    assert_eq!(asked.len(), 20);
    asked.iter_mut().for_each(|line| *line = line.rsplit(' ').next().unwrap().to_owned());
    asked.sort();
    asked.dedup();
    assert!(asked.len() > 8, "{asked:?}");
}

#[test]
//= docs/protocol.md#fd-20
fn each_sign_of_life_ends_the_check() {
    let mut answered = checking();
    answered.answers(3);
    let lines = answered.lines();
    assert_eq!(lines[1..6], PASSED[..5], "the connection is stopped, then all are told");
    assert_eq!(lines[6..], ["1000 ! m3 cleared by m3"]);

    let mut answered_isolated = checking();
    let flags = Flags { isolated: true, ..Flags::default() };
    let request = Answers::Request(answered_isolated.request_to(3));
    answered_isolated.hears_with(3, request, flags, None);
    assert!(answered_isolated.lines().contains(&String::from("1000 ! m3 passed")));

    let mut acked = checking();
    acked.acks(3);
    assert!(acked.lines().contains(&String::from("1000 ! m3 passed")));

    let mut connected = checking();
    connected.probe_brings(ProbeOutcome::Ok);
    assert_eq!(connected.lines(), PASSED);

    let mut verified = checking();
    verified.hears_finding(4, 3, Finding::Alive);
    let lines = verified.lines();
    assert_eq!(lines[1..6], PASSED[..5]);
    assert_eq!(lines[6..], ["1000 ! link to m3 bad", "1000 ! m3 cleared by m0"], "only others reach it");
}

#[test]
fn old_contact_and_sick_answers_prove_nothing() {
    let mut test = Fixture::new(5, 0).after(900, &[1, 2, 4]);
    let before = test.sends(3);
    test.pass_up_to(100, &[1, 2, 4]);
    test.hears_accusation(2, 1, &[3], Flags::default());
    test.lines();
    test.hears_with(3, Answers::Nothing, Flags::default(), Some(before));
    test.hears(3);
    let sick = Flags { sick: true, ..Flags::default() };
    let answer = Answers::Request(test.request_to(3));
    test.hears_with(3, answer, sick, None);
    test.hears_finding(1, 4, Finding::Alive);
    test.hears_finding(2, 3, Finding::Alive);
    assert_eq!(test.lines(), ["1000 ! m3 cleared by m3"], "the suspicion ends, the final check does not");
}

#[test]
//= docs/protocol.md#fd-22
fn silence_takes_the_whole_time_and_r() {
    let mut test = Fixture::new(5, 0);
    test.isolated = true;
    test.pass(1200, &[1, 2, 4]);
    test.isolated = false;
    test.hears_accusation(2, 1, &[3], Flags::default());
    // It has been silent for more than R, but the check takes its whole time.
    is_silent_after(&mut test, 250);
    assert_eq!(test.lines_with("1450"), ["1450 stop connect", "1450 ! m3 silent"]);

    // A check that begins early waits for R.
    is_silent_after(&mut checking_early(800), 450);
}

#[test]
fn a_connection_that_is_not_answered_is_silence() {
    let outcomes = [
        ProbeOutcome::Reset,
        ProbeOutcome::TimedOut,
        ProbeOutcome::Unreachable,
        ProbeOutcome::Joining,
        ProbeOutcome::Garbage,
        ProbeOutcome::LocalFault,
        ProbeOutcome::Other(id(0)),
    ];
    for outcome in outcomes {
        let mut test = checking();
        test.probe_brings(outcome);
        if outcome == ProbeOutcome::Reset {
            assert_eq!(test.lines_with("connect"), ["1000 connect m3"], "once at once");
            test.probe_brings(outcome);
        }
        test.pass(200, &[1, 2, 4]);
        assert_eq!(test.verdict(3), None);
        assert_eq!(test.lines_with("connect")[0], "1062 connect m3", "tried again");
        test.pass(50, &[1, 2, 4]);
        assert_eq!(test.verdict(3), Some(Verdict::Silent), "{outcome:?}");
    }
}

#[test]
//= docs/protocol.md#fd-31
fn a_stopped_process_is_silent_not_gone() {
    let mut test = checking();
    test.hears_finding(1, 3, Finding::Silent);
    test.probe_brings(ProbeOutcome::TimedOut);
    is_silent_after(&mut test, 250);
}

#[test]
//= docs/protocol.md#st-11
fn a_joiner_without_its_view_is_silent() {
    let mut test = checking();
    test.probe_brings(ProbeOutcome::Joining);
    assert_eq!(test.lines(), Vec::<String>::new(), "that is no sign of life");
    is_silent_after(&mut test, 250);
}

#[test]
//= docs/protocol.md#fd-28
fn a_sick_member_is_silent_after_r() {
    let mut test = checking_early(600);
    test.probe_brings(ProbeOutcome::Sick);
    test.lines();
    test.pass(649, &[1, 2, 4]);
    assert!(test.lines().is_empty());
    test.pass(1, &[1, 2, 4]);
    assert_eq!(test.lines(), ["1250 ! m3 silent"]);
    let in_force = test.health.verdict(&id(3)).expect("silent");
    assert_eq!(in_force.evidence.probe, Some(ProbeOutcome::Sick));
}

#[test]
//= docs/protocol.md#fd-23
fn other_silent_members_are_checked_too() {
    let mut test = Fixture::new(8, 0).after(400, &[1, 2, 4, 5, 6]);
    test.pass(401, &[1, 2, 4, 5]);
    test.lines();
    test.hears_accusation(2, 1, &[3], Flags::default());
    assert_eq!(
        test.lines_with("checked"),
        [
            "801 ! m3 checked: silent",
            "801 ! m6 checked: silent while another was checked",
            "801 ! m7 checked: silent while another was checked",
        ]
    );
    test.pass(248, &[1, 2]);
    assert!(test.lines_with("checked").is_empty(), "4 and 5 are heard lately");
    test.pass(1000, &[1, 2]);
    // 6 was last heard at 400: while its check runs, 4 and 5 become silent for more than 400 ms.
    assert_eq!(
        test.lines_with("checked"),
        [
            "1200 ! m4 checked: silent while another was checked",
            "1200 ! m5 checked: silent while another was checked",
        ]
    );
}

#[test]
//= docs/protocol.md#fd-24
fn a_second_accusation_joins_the_check_that_runs() {
    let mut test = checking();
    test.hears_accusation(4, 2, &[3], Flags::default());
    test.hears_accusation(2, 1, &[3], Flags::default());
    assert!(test.lines_with("connect").is_empty());
    test.pass(250, &[1, 2, 4]);
    let in_force = test.health.verdict(&id(3)).expect("silent");
    let accusers: Vec<_> = in_force.evidence.accusations.iter().map(|a| a.by).collect();
    assert_eq!(accusers, [id(2), id(4)]);
}

#[test]
fn the_evidence_tells_the_whole_chain() {
    let mut test = checking();
    test.hears_finding(4, 3, Finding::Silent);
    test.pass(250, &[1, 2, 4]);
    let evidence: &Evidence = &test.health.verdict(&id(3)).expect("silent").evidence;
    assert_eq!(evidence.checker, id(0));
    assert_eq!(evidence.reason, Reason::Silent);
    assert_eq!(evidence.silent_for, Duration::from_millis(1250));
    assert_eq!(evidence.check_took, Duration::from_millis(250));
    assert_eq!(evidence.accusations[0].age, Duration::from_millis(250));
    assert_eq!(evidence.accusations[0].silent_for, Duration::from_millis(1250));
    assert_eq!(evidence.requests_sent, 4);
    assert_eq!(evidence.probe, None);
    let findings: Vec<_> = evidence.verifiers.iter().map(|v| (v.by, v.finding)).collect();
    assert_eq!(findings, [(id(1), None), (id(4), Some(Finding::Silent))]);
    assert_eq!(evidence.verdict, Verdict::Silent);
    assert!(evidence.removal_votes.is_empty());
}

#[test]
//= docs/protocol.md#fd-25
fn a_verdict_stands_until_a_sign_of_life() {
    let mut test = checking();
    let request = Answers::Request(test.request_to(3));
    test.pass(250, &[1, 2, 4]);
    test.installs_without(&[1]);
    test.hears(3);
    assert_eq!(test.verdict(3), Some(Verdict::Silent), "that may have been sent before");
    test.lines();
    test.hears_with(3, request, Flags::default(), None);
    assert_eq!(test.verdict(3), None);
    assert_eq!(test.lines().last().map(String::as_str), Some("1250 ! m3 passed"));

    let mut removed = checking().after(250, &[1, 2, 4]);
    removed.installs_without(&[3]);
    assert_eq!(removed.health.verdicts().count(), 0);
}

#[test]
fn late_contact_ends_a_silent_verdict_only() {
    let mut silent = checking().after(250, &[1, 2, 4]);
    let mut gone = checking();
    gone.probe_brings(ProbeOutcome::Other(id(30)));
    for test in [&mut silent, &mut gone] {
        test.now = Timestamp::from_millis(100_000 + 1000 + 1249);
        test.hears(3);
        assert!(test.verdict(3).is_some());
        test.now = test.now + Duration::from_millis(1);
        test.hears(3);
    }
    assert_eq!(silent.verdict(3), None);
    assert_eq!(gone.verdict(3), Some(Verdict::Gone));
}

#[test]
fn others_that_heard_it_end_a_silent_verdict() {
    let mut heard = checking().after(250, &[1, 2, 4]);
    heard.lines();
    heard.with(|h, s, out| h.handle_heard(s, id(3), id(4), out));
    assert_eq!(heard.verdict(3), None);
    assert_eq!(heard.lines_with("passed m3").len(), 4);
    heard.pass(950, &[1, 2, 4]);
    assert!(heard.lines_with("checked").is_empty(), "it is watched again as if newly contacted");
    heard.pass(60, &[1, 2, 4]);
    assert_eq!(heard.lines_with("checked").len(), 1);

    let mut gone = checking();
    gone.probe_brings(ProbeOutcome::Other(id(30)));
    gone.with(|h, s, out| h.handle_heard(s, id(3), id(4), out));
    assert_eq!(gone.verdict(3), Some(Verdict::Gone), "proof stands");
    gone.with(|h, s, out| h.handle_final_check_passed(s, id(1), id(3), out));
    assert_eq!(gone.verdict(3), None);
}

#[test]
fn hearsay_does_not_end_a_running_check() {
    let mut test = checking();
    test.with(|h, s, out| h.handle_final_check_passed(s, id(1), id(3), out));
    test.pass(250, &[1, 2, 4]);
    assert_eq!(test.verdict(3), Some(Verdict::Silent));
}

#[test]
fn a_deaf_member_is_not_checked_for_ever() {
    let mut test = checking().after(1200, &[1, 2, 3, 4]);
    assert_eq!(test.verdict(3), None);
    assert!(test.lines_with("m3 passed").is_empty(), "what was sent before may still come");
    test.pass(200, &[1, 2, 3, 4]);
    assert_eq!(test.lines_with("m3 passed").len(), 1);
}

#[test]
fn a_checker_with_a_broken_link_backs_off() {
    let mut test = Fixture::new(5, 0);
    let mut started_at = Vec::new();
    for _ in 0..4 {
        while test.lines_with("checked").is_empty() {
            test.pass(10, &[1, 2, 4]);
        }
        started_at.push(test.ms());
        test.hears_finding(4, 3, Finding::Alive);
    }
    assert_eq!(started_at, [1000, 2000, 4000, 8000]);
}

#[test]
fn a_pause_of_the_checker_extends_the_check() {
    let mut test = checking();
    test.pauses(600);
    is_silent_after(&mut test, 250);
}

#[test]
fn a_proposer_learns_when_other_checks_end() {
    let mut test = Fixture::new(6, 0).after(400, &[1, 2, 4, 5]);
    test.pass(450, &[1, 2, 4]);
    test.hears_accusation(2, 1, &[3], Flags::default());
    let latest = |test: &mut Fixture, after_now: u64| {
        let limit = test.now + Duration::from_millis(after_now);
        let end = test.with(|h, s, _| h.latest_check_end_before(s, limit));
        end.map(|end| end.since(test.now).as_millis())
    };
    // 3 has been silent for 850 of 1250, 5 for 450: their checks end as silent in 400 and in 800.
    assert_eq!(latest(&mut test, 399), None);
    assert_eq!(latest(&mut test, 799), Some(400));
    assert_eq!(latest(&mut test, 800), Some(800));
}

#[test]
fn a_users_check_removes_nobody() {
    let mut test = Fixture::new(5, 1).after(200, &[0, 2, 3, 4]);
    let token = CommandToken(3);
    test.with(|h, s, out| h.handle_command_check(s, id(3), token, out));
    assert_eq!(test.lines_with("connect").len(), 1);
    test.probe_brings(ProbeOutcome::Ok);
    assert_eq!(test.lines(), ["200 done Checked(Alive)", "200 ! m3 passed"]);
    test.with(|h, s, out| h.handle_command_check(s, id(3), token, out));
    test.pass(1260, &[0, 2, 4]);
    assert_eq!(test.lines_with("done"), ["1450 done Checked(Silent)"]);
    assert_eq!(test.health.verdicts().count(), 0);
}

#[test]
fn a_users_check_joins_the_one_that_runs() {
    let mut test = checking();
    for token in [1, 2] {
        test.with(|h, s, out| h.handle_command_check(s, id(3), CommandToken(token), out));
    }
    assert_eq!(test.lines(), [""; 0], "no second check begins");
    test.pass(250, &[1, 2, 4]);
    assert_eq!(test.lines_with("done"), ["1250 done Checked(Silent)"; 2]);
    assert_eq!(test.verdict(3), Some(Verdict::Silent), "the check is still the coordinator's");
}

#[test]
fn a_users_check_gets_the_verdict_that_stands() {
    let mut test = checking().after(250, &[1, 2, 4]);
    test.lines();
    test.with(|h, s, out| h.handle_command_check(s, id(3), CommandToken(1), out));
    assert_eq!(test.lines(), ["1250 done Checked(Silent)"]);
}

#[test]
fn some_commands_are_refused() {
    let mut test = Fixture::new(5, 1);
    let token = CommandToken(3);
    for stranger in [1, 9] {
        test.with(|h, s, out| h.handle_command_check(s, id(stranger), token, out));
        test.with(|h, s, out| h.handle_command_suspect(s, id(stranger), out));
    }
    test.isolated = true;
    test.with(|h, s, out| h.handle_command_check(s, id(2), token, out));
    test.with(|h, s, out| h.handle_command_suspect(s, id(2), out));
    assert_eq!(test.lines(), ["0 done NoSuchMember", "0 done NoSuchMember", "0 done NotNow"]);
    test.isolated = false;
    test.with(|h, s, out| h.handle_command_check(s, id(2), token, out));
    test.lines();
    test.installs_without(&[2]);
    assert_eq!(test.lines(), ["0 stop connect", "0 done NoSuchMember"]);
}

#[test]
fn a_users_suspicion_ends_by_contact() {
    let mut test = Fixture::new(3, 1).after(200, &[0, 2]);
    test.with(|h, s, out| h.handle_command_suspect(s, id(2), out));
    assert_eq!(
        test.lines(),
        [
            "200 ! m2 suspected by m1: requested",
            "200 accuse m2 to m2",
            "200 accuse m2 to m0",
            "200 frame m2 to m0"
        ]
    );
    test.hears(2);
    assert_eq!(test.lines(), ["200 ! m2 cleared by m2"]);
}

#[test]
fn an_isolated_checker_checks_no_silent_members() {
    let mut test = Fixture::new(5, 0);
    test.isolated = true;
    test.pass(2000, &[]);
    assert!(test.lines_with("connect").is_empty());
    test.isolated = false;
    test.pass(210, &[1, 2]);
    assert_eq!(test.lines_with("connect"), ["2200 connect m3", "2200 connect m4"]);
}

#[test]
fn half_of_the_cluster_is_found_at_once() {
    let heard: Vec<u8> = (1..6).collect();
    let mut test = Fixture::new(11, 0).after(1250, &heard);
    assert_eq!(test.health.verdicts().count(), 5);
    let failed = test.lines_with("silent").into_iter().filter(|line| line.starts_with("1250 ! m"));
    assert_eq!(failed.count(), 5, "all at 1.25 T");
}

#[test]
fn reports_on_an_earlier_check_count_for_nothing() {
    let mut test = checking();
    let earlier = CheckId(0);
    test.with(|h, s, out| h.handle_verify_reply(s, id(4), earlier, id(3), Finding::Alive, out));
    assert!(test.lines().is_empty());
}

#[test]
fn a_pause_lets_a_verdict_wait_longer() {
    let mut test = checking().after(250, &[1, 2, 4]);
    let before = test.health.verdict(&id(3)).expect("silent").late_from;
    let pause = Duration::from_millis(300);
    test.with(|h, s, _| h.handle_pause(s, pause));
    assert_eq!(test.health.verdict(&id(3)).expect("silent").late_from, before + pause);
}

#[test]
fn a_check_that_waits_for_r_asks_on() {
    let mut test = checking_early(600).after(260, &[1, 2, 4]);
    test.lines();
    test.pass(100, &[1, 2, 4]);
    assert_eq!(test.lines(), ["912 ask m3"]);
}

#[test]
fn neither_suspects_nor_silent_members_verify() {
    let mut silent = Fixture::new(5, 0).after(500, &[1, 2, 4]);
    silent.pass_up_to(500, &[2, 4]);
    silent.hears_accusation(2, 1, &[3], Flags::default());
    assert_eq!(silent.lines_with("verify m3"), ["1000 verify m3 to m4", "1000 verify m3 to m2"]);

    let mut accused = Fixture::new(6, 2).after(300, &[0, 1, 3, 4, 5]);
    accused.hears_accusation(5, 1, &[0, 1], Flags::default());
    assert_eq!(
        accused.lines_with("verify m0"),
        ["300 verify m0 to m3", "300 verify m0 to m4"],
        "1 was heard lately, but is accused"
    );
}

#[test]
fn a_cleared_member_is_not_checked_beside_another() {
    let mut test = Fixture::new(5, 0).after(1000, &[1, 2, 4]);
    test.hears_finding(4, 3, Finding::Alive);
    test.pass(500, &[1, 2, 4]);
    test.lines();
    // 3 has been silent for 500 ms since it was cleared, which is how this member's link to it is.
    test.hears_accusation(1, 1, &[2], Flags::default());
    assert_eq!(test.lines_with("checked"), ["1500 ! m2 checked: silent"]);
}

#[test]
//= docs/protocol.md#fd-19
fn a_probe_after_a_reset_gets_the_time_left_or_one_step() {
    for (reset_after_ms, allowed_us) in [(50, 200_000), (240, 62_500)] {
        let mut test = checking().after(reset_after_ms, &[1, 2, 4]);
        test.probe_brings(ProbeOutcome::Reset);
        let deadline = test.newest(pick!(Action::Output(Output::StartProbe { deadline, .. }) => *deadline));
        assert_eq!(deadline, Duration::from_micros(allowed_us));
    }
}
