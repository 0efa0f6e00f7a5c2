use crate::health::testing::Fixture;
use crate::testing::*;

/// Heartbeats of everybody but the watched one arrive; the exact actions are compared.
#[test]
//= docs/protocol.md#fd-7
fn each_member_watches_the_next_one() {
    let mut middle = Fixture::new(4, 1).after(1100, &[0, 3]);
    assert_eq!(middle.lines(), ["1000 ask m2", "1062 ask m2"]);

    let mut last = Fixture::new(4, 3).after(1050, &[1, 2]);
    assert_eq!(last.lines(), ["1000 ask m0"]);

    let mut alone = Fixture::new(1, 0).after(10_000, &[]);
    assert!(alone.lines().is_empty());
    assert_eq!(alone.health.poll_timeout(), None);
}

#[test]
//= docs/protocol.md#fd-8
fn a_silent_successor_is_asked_four_times() {
    let mut test = Fixture::new(5, 2).after(999, &[0, 1, 4]);
    assert!(test.lines().is_empty(), "nothing happens before T of silence");
    test.pass(241, &[0, 1, 4]);
    assert_eq!(test.lines(), ["1000 ask m3", "1062 ask m3", "1125 ask m3", "1187 ask m3"]);
    test.hears(3);
    test.pass(900, &[0, 1, 4]);
    assert!(test.lines().is_empty(), "the last moment is soon enough");
    test.pass(200, &[0, 1, 4]);
    assert_eq!(test.lines(), ["2240 ask m3", "2302 ask m3"], "and the same member is watched again");
    test.hears(3);
    test.pass(500, &[0, 1, 4]);
    assert!(test.lines().is_empty(), "nothing is asked after an answer");
}

#[test]
fn a_healthy_member_answers_its_own_requests() {
    let mut test = Fixture::new(3, 1);
    let request = RequestId(5);
    test.isolated = true;
    test.with(|h, s, out| h.handle_heartbeat_request(s, id(0), id(1), request, out));
    assert_eq!(test.lines(), ["0 answer to m0"]);
    test.with(|h, s, out| h.handle_heartbeat_request(s, id(0), id(2), request, out));
    test.sick = true;
    test.with(|h, s, out| h.handle_heartbeat_request(s, id(0), id(1), request, out));
    assert!(test.lines().is_empty());
}

#[test]
//= docs/protocol.md#fd-9
fn adjacent_silent_members_are_checked_together() {
    let mut test = Fixture::new(7, 1).after(300, &[2, 3, 0, 5, 6]);
    test.pass(900, &[0, 5, 6]);
    // 2 and 3 were last heard at 200, 4 never; 5 is heard, so 4 ends the run.
    assert_eq!(test.lines(), ["1200 ask m2", "1200 ask m3", "1200 ask m4"]);
    test.pass(249, &[0, 5, 6]);
    assert!(test.lines_with("accuse").is_empty());
    test.pass(1, &[0, 5, 6]);
    let accused = test.lines_with("accuse m2+m3+m4");
    assert_eq!(accused.len(), 3, "all three in one accusation to each of the others: {accused:?}");
}

#[test]
fn suspects_are_passed_over_and_not_asked_again() {
    let mut test = Fixture::new(6, 1).after(500, &[0, 5]);
    test.with(|h, s, out| h.handle_command_suspect(s, id(3), out));
    test.lines();
    test.pass(510, &[0, 5]);
    assert_eq!(test.lines_with("ask"), ["1000 ask m2", "1000 ask m4"]);
}

#[test]
//= docs/protocol.md#fd-10
fn after_a_failed_check_the_watcher_moves_on() {
    let mut test = Fixture::new(5, 2).after(1249, &[0, 1, 4]);
    assert!(!test.health.is_suspect(&id(3)));
    test.pass(1, &[0, 1, 4]);
    assert!(test.health.is_suspect(&id(3)));
    test.lines();
    test.pass(1300, &[0, 1]);
    // 4 was last heard at 1249.
    assert_eq!(test.lines_with("ask m4").first().map(String::as_str), Some("2249 ask m4"));
}

#[test]
fn a_member_that_passed_is_watched_again() {
    let mut test = Fixture::new(5, 2).after(1100, &[0, 1, 4]);
    test.hears(3);
    test.pass(1300, &[0, 1, 4]);
    assert!(test.health.is_suspect(&id(3)));
}

#[test]
//= docs/protocol.md#fd-27
fn a_deaf_member_accuses_nobody() {
    let mut deaf = Fixture::in_view(view_with(5, 3, timing()), 3).after(400, &[0]);
    deaf.pass(1000, &[]);
    assert!(deaf.lines_with("accuse").is_empty());
    assert!(!deaf.health.is_suspect(&id(4)));
    deaf.pass(150, &[]);
    let asked = deaf.lines_with("ask");
    assert_eq!(asked, ["1437 ask m4", "1500 ask m4"], "only the successor's check is repeated");

    let mut hears_one = Fixture::new(5, 1).after(600, &[]);
    hears_one.hears(4);
    hears_one.pass(700, &[]);
    assert!(hears_one.health.is_suspect(&id(2)), "4 was heard more than T/2 after 2 fell silent");

    let mut heard_early = Fixture::new(5, 1).after(500, &[]);
    heard_early.hears(4);
    heard_early.pass(800, &[]);
    assert!(!heard_early.health.is_suspect(&id(2)));
}

#[test]
fn the_only_seed_trusts_itself() {
    let only_seed = Fixture::in_view(view_with(4, 1, timing()), 0).after(1300, &[]);
    assert!(only_seed.health.is_suspect(&id(1)));
    let of_two = Fixture::new(2, 1).after(1300, &[]);
    assert!(of_two.health.is_suspect(&id(0)));
}

#[test]
//= docs/protocol.md#fd-18
fn isolated_and_sick_members_accuse_nobody() {
    for (isolated, sick) in [(true, false), (false, true)] {
        let mut test = Fixture::new(5, 2);
        test.isolated = isolated;
        test.sick = sick;
        test.pass(3000, &[0, 1]);
        assert!(!test.health.is_suspect(&id(3)));
        assert!(test.lines().iter().all(|line| line.ends_with("ask m3")), "it asks its successor alone");
        test.isolated = false;
        test.sick = false;
        test.pass(260, &[0, 1]);
        assert!(test.health.is_suspect(&id(3)), "what failed is accused as soon as it may be");
    }
}

#[test]
//= docs/protocol.md#fd-26
fn a_pause_extends_the_check() {
    let mut test = Fixture::new(5, 2).after(1100, &[0, 1, 4]);
    test.lines();
    // The process stands still for 400 ms; meanwhile the check would have ended at 1250.
    test.pauses(400);
    test.pass(149, &[0, 1, 4]);
    assert!(!test.health.is_suspect(&id(3)), "the check has 150 ms left");
    test.pass(1, &[0, 1, 4]);
    assert!(test.health.is_suspect(&id(3)));
}

#[test]
fn a_long_pause_is_no_silence() {
    let mut test = Fixture::new(5, 2).after(500, &[0, 1, 4]);
    test.pauses(60_000);
    test.pass(740, &[0, 1, 4]);
    assert!(!test.health.is_suspect(&id(3)));
    test.pass(10, &[0, 1, 4]);
    assert!(test.health.is_suspect(&id(3)), "what was silence before it still counts");
}

#[test]
fn a_flagged_message_ends_no_check() {
    let mut test = Fixture::new(5, 2).after(1100, &[0, 1, 4]);
    let flags = Flags { isolated: true, ..Flags::default() };
    test.hears_with(3, Answers::Nothing, flags, None);
    test.pass(200, &[0, 1, 4]);
    assert!(test.health.is_suspect(&id(3)));
}

#[test]
//= docs/protocol.md#lv-4
fn members_that_send_nothing_are_asked() {
    // Beside the seeds, only m5 sends m4 heartbeats. All but the seeds are lost.
    let mut test = Fixture::in_view(large_view(14, 4, 1), 4);
    let seeds = [0, 1, 2, 3];
    test.pass(1_240, &seeds);
    assert_eq!(test.lines(), ["1000 ask m5", "1062 ask m5", "1125 ask m5", "1187 ask m5"]);
    test.pass(5, &seeds);
    test.pass(10, &seeds);
    let asked = |test: &mut Fixture| {
        let mut asked = test.lines_with("ask ");
        asked.retain(|line| !line.contains("ask m5"));
        asked
    };
    assert_eq!(asked(&mut test), ["1250 ask m6"], "as many as it has passed");
    test.pass(250, &seeds);
    assert_eq!(asked(&mut test)[3..], ["1500 ask m7", "1500 ask m8"]);
    test.pass(250, &seeds);
    let asked = asked(&mut test);
    assert_eq!(asked[6..], ["1750 ask m9", "1750 ask m10", "1750 ask m11", "1750 ask m12"]);
}

#[test]
//= docs/protocol.md#lv-4
fn an_answer_is_good_for_t() {
    let mut test = Fixture::in_view(large_view(9, 4, 1), 4);
    let seeds = [0, 1, 2, 3];
    test.pass(1_255, &seeds);
    test.lines();
    test.answers(6);
    test.pass(990, &seeds);
    assert!(test.lines_with("ask m6").is_empty());
    test.pass(20, &seeds);
    assert_eq!(test.lines_with("ask m6"), ["2255 ask m6"]);
}

#[test]
//= docs/protocol.md#lv-4
fn only_those_who_send_heartbeats_here_are_silent() {
    let mut test = Fixture::in_view(large_view(9, 4, 1), 4).after(60_000, &[0, 1, 2, 3, 5]);
    assert!(test.lines().is_empty());
}

#[test]
//= docs/protocol.md#lv-11
fn reconnecting_neighbours_are_not_checked() {
    for is_back in [false, true] {
        let mut test = Fixture::in_view(large_view(130, 3, 3), 50).after(400, &[0, 1, 2, 52]);
        test.regained_at = is_back.then_some(test.now);
        test.pass(650, &[0, 1, 2]);
        let is_checked = |n| test.health.status_of(&id(n)) == crate::event::MemberStatus::Checking;
        assert_eq!([51, 52].map(is_checked), [true, !is_back]);
    }
}
