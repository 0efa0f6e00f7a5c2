use crate::health::testing::{Fixture, request};
use crate::testing::*;

/// The entries of each accusation that was sent as a frame.
fn accusations(test: &Fixture) -> impl Iterator<Item = &Vec<SuspectRequest>> {
    let frames = test.actions.iter().filter_map(pick!(Action::Frame { body, .. } => body));
    frames.filter_map(pick!(FrameBody::SuspectMembers { requests, .. } => requests))
}

#[test]
//= docs/protocol.md#fd-13
fn in_a_small_view_everybody_is_told() {
    let mut test = Fixture::new(4, 2).after(1249, &[0, 1]);
    test.lines();
    test.pass(1, &[0, 1]);
    assert_eq!(
        test.lines(),
        [
            "1250 ! m3 suspected by m2: silent",
            "1250 accuse m3 to m3",
            "1250 accuse m3 to m0",
            "1250 frame m3 to m0",
            "1250 accuse m3 to m1",
            "1250 frame m3 to m1",
        ]
    );
}

#[test]
fn an_accusation_is_repeated_while_it_lasts() {
    let mut test = Fixture::new(4, 2).after(1300, &[0, 1]);
    test.lines();
    test.hears_with(0, Answers::Accusation(test.accusation()), Flags::default(), None);
    test.pass(200, &[0, 1]);
    assert_eq!(test.lines(), ["1500 accuse m3 to m3", "1500 accuse m3 to m0", "1500 accuse m3 to m1"]);
    test.pass(250, &[0, 1]);
    assert_eq!(test.lines_with("frame"), ["1750 frame m3 to m0", "1750 frame m3 to m1"]);
    test.hears(3);
    assert_eq!(test.lines(), ["1750 ! m3 cleared by m3"]);
    test.pass(600, &[0, 1]);
    assert!(test.lines().is_empty());
}

#[test]
//= docs/protocol.md#fd-13
fn in_a_large_view_the_seeds_are_told() {
    let everybody_but_the_suspect: Vec<u8> = (0..30).filter(|n| *n != 21).collect();
    let mut test = Fixture::new(30, 20).after(1250, &everybody_but_the_suspect);
    let seeds = |what: &str, ms: u64| (0..9).map(|n| format!("{ms} {what} m21 to m{n}")).collect::<Vec<_>>();
    assert_eq!(test.lines_with("frame"), seeds("frame", 1250));
    test.hears_with(0, Answers::Accusation(test.accusation()), Flags::default(), None);
    test.pass(250, &everybody_but_the_suspect);
    let mut by_datagram = vec![String::from("1500 accuse m21 to m21")];
    by_datagram.extend(seeds("accuse", 1500));
    assert_eq!(test.lines_with("m21"), by_datagram, "no frames, since m0 has answered");
}

#[test]
fn a_datagram_carries_sixteen_accused() {
    let heard: Vec<u8> = (0..5).chain(26..40).collect();
    let test = Fixture::new(40, 4).after(1250, &heard);
    let datagram =
        test.newest_to(Some(0), pick!(DatagramBody::SuspectMembers { requests, .. } => requests.len()));
    assert_eq!((datagram, accusations(&test).last().unwrap().len()), (16, 21));
    let told_itself = |action: &&Action| {
        matches!(action, Action::Datagram { to, body: DatagramBody::SuspectMembers { requests, .. } }
            if requests.len() == 1 && requests[0].member == *to)
    };
    assert_eq!(test.actions.iter().filter(told_itself).count(), 21, "each suspect hears of itself");
}

#[test]
//= docs/protocol.md#fd-13
fn a_checker_sends_accusations_to_isolated_predecessors() {
    for (me, wanted) in [(0, &[][..]), (1, &["0 frame m3 to m0"])] {
        let mut test = Fixture::new(5, me);
        for voter in [1 - me, 2] {
            test.hears_with(voter, Answers::Nothing, Flags { isolated: true, ..Flags::default() }, None);
        }
        test.with(|health, facts, out| health.handle_command_suspect(facts, id(3), out));
        assert_eq!(test.lines_with("frame"), wanted);
    }
}

#[test]
fn accusations_skip_suspected_recipients() {
    let mut test = Fixture::new(12, 10);
    let heard: Vec<u8> = (1..10).collect();
    test.pass(1300, &heard);
    // 11 and 0 fell silent together: neither is told of the other.
    assert!(test.actions.iter().all(|a| !matches!(a, Action::Frame { to, .. } if *to == id(0))));
    assert_eq!(test.lines_with("frame m0+m11").len(), 8, "all other seeds");
}

#[test]
//= docs/protocol.md#fd-14
fn a_suspect_defends_itself() {
    let mut test = Fixture::new(5, 3);
    test.hears_accusation(2, 1, &[3], Flags::default());
    assert_eq!(test.lines(), ["0 heartbeat to m2", "0 heartbeat to m0"]);
    test.hears_accusation(0, 1, &[3], Flags::default());
    assert_eq!(test.lines(), ["0 heartbeat to m0"]);
    test.sick = true;
    test.hears_accusation(0, 2, &[3], Flags::default());
    assert!(test.lines().is_empty());
}

#[test]
//= docs/protocol.md#fd-14
fn a_suspect_among_several_defends_itself() {
    let mut test = Fixture::new(5, 3);
    test.hears_accusation(2, 1, &[1, 4], Flags::default());
    assert_eq!(test.lines_with("heartbeat"), [""; 0]);
    test.hears_accusation(2, 2, &[3, 4], Flags::default());
    assert_eq!(test.lines_with("heartbeat"), ["0 heartbeat to m2", "0 heartbeat to m0"]);
}

#[test]
//= docs/protocol.md#fd-15
fn the_coordinator_confirms_an_accusation_and_checks() {
    let mut test = Fixture::new(5, 0);
    test.pass_up_to(1000, &[1, 2, 4]);
    test.lines();
    test.hears_accusation(2, 77, &[3], Flags::default());
    assert_eq!(
        test.lines(),
        [
            "1000 ! m3 suspected by m2: silent",
            "1000 got 77 to m2",
            "1000 ! m3 checked: silent",
            "1000 ask m3",
            "1000 connect m3",
            "1000 verify m3 to m1",
            "1000 verify m3 to m4",
        ]
    );
}

#[test]
fn other_members_note_the_accusation() {
    let mut test = Fixture::new(5, 1).after(300, &[0, 2, 3, 4]);
    test.hears_accusation(2, 77, &[3], Flags::default());
    assert_eq!(test.lines(), ["300 ! m3 suspected by m2: silent"]);
    test.hears_accusation(2, 77, &[3], Flags::default());
    assert!(test.lines().is_empty(), "a repetition is no news");
    test.hears(3);
    assert_eq!(test.lines(), ["300 ! m3 cleared by m3"]);
    test.hears_accusation(2, 77, &[3], Flags::default());
    test.hears(3);
    assert!(test.lines().is_empty(), "nor is it when the accused was heard in between");
    test.hears_accusation(2, 78, &[3], Flags::default());
    assert_eq!(test.lines().len(), 1);
}

#[test]
//= docs/protocol.md#fd-17
fn the_successor_checks_an_accused_coordinator() {
    let mut test = Fixture::new(5, 1);
    test.pass_up_to(1000, &[2, 3, 4]);
    test.hears_accusation(4, 9, &[0], Flags::default());
    assert_eq!(test.lines_with("connect"), ["1000 connect m0"]);

    let mut third = Fixture::new(5, 2).after(1200, &[1, 3, 4]);
    third.hears_accusation(4, 9, &[0], Flags::default());
    assert!(third.lines_with("connect").is_empty(), "the second still comes first");
    let leaving = Flags { leaving: true, ..Flags::default() };
    third.hears_with(1, Answers::Nothing, leaving, None);
    third.hears_accusation(4, 9, &[0], Flags::default());
    assert_eq!(third.lines_with("connect"), ["1200 connect m0"], "and not when it leaves");
}

#[test]
//= docs/protocol.md#fd-11
fn the_coordinator_needs_no_accuser() {
    let mut test = Fixture::new(5, 0).after(999, &[1, 2, 3]);
    assert!(test.lines().is_empty());
    test.pass(1, &[1, 2, 3]);
    assert_eq!(test.lines_with("!"), ["1000 ! m4 checked: silent"]);
}

#[test]
//= docs/protocol.md#fd-27
fn a_deaf_coordinator_checks_nobody_at_first() {
    let mut test = Fixture::new(5, 0).after(300, &[1, 2, 3, 4]);
    test.pass(1100, &[]);
    assert!(test.lines_with("checked").is_empty(), "all have been silent for T");
    test.pass(200, &[1, 2, 3]);
    assert_eq!(test.lines_with("checked").len(), 1, "the one that it still does not hear");
}

#[test]
fn the_successor_checks_a_silent_coordinator() {
    let mut test = Fixture::new(5, 2).after(1000, &[3, 4]);
    assert_eq!(
        test.lines_with("!"),
        [
            "1000 ! m0 checked: silent while coordinator or next in line",
            "1000 ! m1 checked: silent while coordinator or next in line"
        ]
    );
    let mut third = Fixture::new(5, 2).after(2500, &[1, 3, 4]);
    assert!(third.lines_with("!").is_empty());
}

#[test]
//= docs/protocol.md#fd-16
fn unfit_accusers_are_not_simply_believed() {
    let unable = [
        Flags { isolated: true, ..Flags::default() },
        Flags { leaving: true, ..Flags::default() },
        Flags { paused: true, ..Flags::default() },
    ];
    for flags in unable {
        let mut test = Fixture::new(5, 0).after(400, &[1, 2, 3, 4]);
        test.hears_accusation(2, 1, &[3], flags);
        assert!(test.lines_with("connect").is_empty(), "3 was just heard");
        test.pass(500, &[1, 4]);
        test.hears_accusation(2, 1, &[3], flags);
        assert_eq!(test.lines_with("connect m3").len(), 1, "3 is silent here too");
    }
}

#[test]
fn ten_accusers_make_one_final_check() {
    let mut test = Fixture::new(12, 0);
    test.pass_up_to(1000, &(1..11).collect::<Vec<_>>());
    test.lines();
    for by in 1..11 {
        test.hears_accusation(by, u64::from(by), &[11], Flags::default());
    }
    assert_eq!(test.lines_with("connect").len(), 1);
    test.pass(250, &(1..11).collect::<Vec<_>>());
    let in_force = test.health.verdict(&id(11)).expect("silent");
    assert_eq!(in_force.evidence.accusations.len(), 8);
    assert_eq!(in_force.evidence.more_accusations, 2);
}

#[test]
fn accusations_of_non_members_start_nothing() {
    let mut test = Fixture::new(5, 0).after(1200, &[1, 2, 3]);
    test.lines();
    let requests = [request(9, Reason::Silent, None), request(2, Reason::Silent, None)];
    let flags = Flags::default();
    test.with(|h, s, out| h.handle_suspect_members(s, id(2), flags, AccusationId(1), &requests, out));
    assert!(test.lines().is_empty());
}

#[test]
fn one_accusation_begins_one_check_each_check_timeout() {
    let mut test = Fixture::new(5, 0);
    test.pass_up_to(1000, &[1, 2, 4]);
    test.hears_accusation(2, 1, &[3], Flags::default());
    assert_eq!(test.lines_with("connect").len(), 1);
    test.probe_brings(ProbeOutcome::Ok);
    test.hears_accusation(2, 1, &[3], Flags::default());
    test.hears_accusation(1, 1, &[3], Flags::default());
    assert!(test.lines_with("connect").is_empty());
    test.pass(240, &[1, 2, 4]);
    assert!(test.lines_with("connect").is_empty());
    test.pass(170, &[1, 2, 4]);
    assert_eq!(test.lines_with("connect").len(), 1);
}

#[test]
//= docs/protocol.md#fd-12
fn an_accuser_that_others_contradict_backs_off() {
    let mut test = Fixture::new(5, 2);
    let mut accused_after = Vec::new();
    for _ in 0..6 {
        accused_after.push(test.until_suspected(3, &[0, 1, 4]));
        test.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(3), out));
        assert!(!test.health.is_suspect(&id(3)));
    }
    assert_eq!(accused_after, [1250, 1250, 2250, 4250, 8250, 8250]);
    assert_eq!(test.lines_with("link"), ["1250 ! link to m3 bad"], "the bad link is told once");
    test.pass(1300, &[0, 1, 3, 4]);
    assert_eq!(test.lines_with("link").len(), 1, "and that it works, when contact has lasted for T");
    let took = test.until_suspected(3, &[0, 1, 4]);
    assert_eq!(took, 1150, "T after the last heartbeat, and a check: patience is back");
}

#[test]
//= docs/protocol.md#fd-2
fn hearsay_is_not_contact() {
    let mut test = Fixture::new(5, 2).after(1100, &[0, 1, 4]);
    test.lines();
    test.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(3), out));
    let silence = test.contacts.get(&id(3)).expect("a member").silence(test.now);
    assert_eq!(silence.as_millis(), 1100);
    test.pass(100, &[0, 1, 4]);
    assert_eq!(test.lines(), ["1125 ask m3", "1187 ask m3"], "the check that runs goes on");
    test.pass(1000, &[0, 1, 4]);
    assert_eq!(test.lines(), ["2100 ask m3", "2162 ask m3"], "and a new one begins T after the exoneration");
}

#[test]
//= docs/protocol.md#fd-32
fn a_suspicion_ends_in_three_ways() {
    let suspecting = || {
        let mut test = Fixture::new(5, 2).after(1300, &[0, 1, 4]);
        assert!(test.health.is_suspect(&id(3)));
        assert!(test.health.awaits_response_since().is_some());
        test.lines();
        test
    };
    let mut heard = suspecting();
    heard.hears(3);
    assert_eq!(heard.lines(), ["1300 ! m3 cleared by m3"]);
    assert!(!heard.health.is_suspect(&id(3)));
    let mut passed = suspecting();
    passed.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(3), out));
    assert_eq!(passed.lines_with("cleared"), ["1300 ! m3 cleared by m0"]);
    let mut removed = suspecting();
    removed.installs_without(&[3]);
    assert!(removed.lines().is_empty());
    assert_eq!(removed.health.awaits_response_since(), None);
    let nothing = suspecting().after(20_000, &[0, 1, 4]);
    assert!(nothing.health.is_suspect(&id(3)), "nothing else ends it");
}

#[test]
fn a_replaced_member_is_accused_once() {
    let mut test = Fixture::new(5, 2);
    for _ in 0..3 {
        test.with(|h, s, out| h.handle_replaced(s, id(4), id(40), out));
        test.hears(4);
    }
    assert_eq!(test.lines_with("suspected").len(), 1);
    assert_eq!(accusations(&test).find_map(|requests| requests[0].replaced_by), Some(id(40)));
}

#[test]
fn backoff_lasts_until_contact_is_steady() {
    let doubtful = || {
        let mut test = Fixture::new(5, 2);
        for _ in 0..2 {
            test.until_suspected(3, &[0, 1, 4]);
            test.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(3), out));
        }
        test
    };
    let time_to_suspect = |test: &mut Fixture| test.until_suspected(3, &[0, 1, 4]);
    let mut overtaken = doubtful();
    overtaken.hears(3);
    assert_eq!(time_to_suspect(&mut overtaken), 1250, "its own answer doubles nothing");

    let mut once = doubtful().after(500, &[0, 1, 4]);
    once.hears(3);
    assert_eq!(time_to_suspect(&mut once), 2250, "one heartbeat is not enough");

    let mut with_gaps = doubtful();
    for _ in 0..4 {
        with_gaps.pass(500, &[0, 1, 4]);
        with_gaps.hears(3);
    }
    assert_eq!(time_to_suspect(&mut with_gaps), 2250, "nor are some that come now and then");

    let mut paused = doubtful().after(1000, &[0, 1, 4]);
    paused.pauses(700);
    assert_eq!(time_to_suspect(&mut paused), 1250, "a pause is no time in which it was watched");
}

#[test]
fn an_accusing_checker_tells_the_suspect_alone() {
    let mut test = Fixture::new(4, 0).after(300, &[1, 2, 3]);
    test.with(|h, s, out| h.handle_command_suspect(s, id(1), out));
    assert_eq!(
        test.lines(),
        [
            "300 ! m1 suspected by m0: requested",
            "300 ! m1 checked: requested",
            "300 ask m1",
            "300 connect m1",
            "300 verify m1 to m2",
            "300 verify m1 to m3",
            "300 accuse m1 to m1",
        ]
    );
}

#[test]
fn one_that_becomes_isolated_repeats_no_accusation() {
    let mut test = Fixture::new(4, 2).after(1300, &[0, 1]);
    test.isolated = true;
    test.lines();
    test.pass(1000, &[0, 1]);
    assert!(test.lines_with("accuse").is_empty());
    test.isolated = false;
    test.pass(260, &[0, 1]);
    assert_eq!(test.lines_with("accuse").len(), 3, "it goes on when it is connected again");
}

#[test]
fn accusers_outside_the_view_count_no_more() {
    let mut test = Fixture::new(6, 1);
    test.hears_accusation(4, 9, &[0], Flags::default());
    assert_eq!(test.lines_with("connect").len(), 1, "without 0, 1 comes first");
    let is_acting = |test: &mut Fixture| test.with(|h, s, _| h.is_acting_checker(s));
    assert!(is_acting(&mut test));
    test.installs_without(&[4]);
    assert!(!is_acting(&mut test));
}

#[test]
fn reporters_with_a_verdict_start_nothing() {
    let mut test = Fixture::new(5, 0).after(1500, &[1, 2, 3]);
    assert!(test.health.verdict(&id(4)).is_some());
    test.lines();
    test.hears_accusation(4, 1, &[3], Flags::default());
    assert!(test.lines_with("connect").is_empty());
}

#[test]
fn clearing_a_heard_member_reports_no_link() {
    let mut test = Fixture::new(5, 1).after(300, &[0, 2, 3, 4]);
    test.with(|h, s, out| h.handle_command_suspect(s, id(4), out));
    test.lines();
    test.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(4), out));
    assert_eq!(test.lines(), ["300 ! m4 cleared by m0"]);
}
