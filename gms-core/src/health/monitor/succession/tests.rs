use crate::health::testing::Fixture;
use crate::testing::*;

fn is_acting(test: &mut Fixture) -> bool {
    test.with(|health, facts, _| health.is_acting_checker(facts))
}

#[test]
//= docs/protocol.md#fd-11
//= docs/protocol.md#st-8
fn the_coordinator_that_the_view_names_checks() {
    let view = view_with(5, 3, timing());
    let next = view.apply(&Change::empty(&view, id(2))).unwrap();
    let acting: Vec<u8> = (0..5).filter(|n| is_acting(&mut Fixture::in_view(next.clone(), *n))).collect();
    assert_eq!(acting, [2]);
}

#[test]
//= docs/protocol.md#fd-17
//= docs/protocol.md#st-8
fn a_seed_succeeds_isolated_and_idle_ones() {
    let isolated = Flags { isolated: true, ..Flags::default() };
    // Flags of m0, members that may be passed over, who acts of three seeds.
    let table: [(Flags, usize, &[u8]); 5] = [
        (Flags::default(), 0, &[0]),
        (isolated, 0, &[0, 1]),
        (Flags::default(), 1, &[0, 1]),
        (isolated, 1, &[0, 1, 2]),
        (Flags::default(), 2, &[0, 1, 2]),
    ];
    for (flags, passed_over, expected) in table {
        let is_acting = |n: &u8| {
            let mut test = Fixture::in_view(view_with(5, 3, timing()), *n);
            test.passed_over = passed_over;
            if *n != 0 {
                test.hears_with(0, Answers::Nothing, flags, None);
            }
            is_acting(&mut test)
        };
        let acting: Vec<u8> = (0..5).filter(is_acting).collect();
        assert_eq!(acting, expected, "{flags:?}, {passed_over}");
    }
}

#[test]
//= docs/protocol.md#fd-17
fn without_a_seat_nobody_ever_checks() {
    let mut test = Fixture::in_view(view_with(5, 3, timing()), 4);
    test.passed_over = 3;
    test.pass(10_000, &[3]);
    assert!([0, 1, 2].iter().all(|seed| test.health.is_suspect(&id(*seed))), "all seeds are dead");
    assert!(!is_acting(&mut test));
    assert_eq!(test.lines_with("checked"), Vec::<String>::new());
}

#[test]
fn what_is_over_is_forgotten() {
    let mut test = Fixture::new(5, 2).after(1_050, &[0, 1, 4]);
    assert_eq!(test.health.peers.iter().count(), 1, "m3 is asked whether it lives");
    test.hears(3);
    test.with(|health, facts, out| health.watch_links(facts, out));
    assert_eq!(test.health.peers.iter().count(), 0);
}

/// Heartbeats wait for a sweep.
#[test]
fn a_sweep_grows_linearly_with_the_view() {
    let look_ups = |size| {
        let mut test = Fixture::in_view(view_with(size, 3, timing()), 0);
        test.now = test.health.next_full_sweep.max(test.now);
        LOOK_UPS.set(0);
        test.with(|health, facts, out| health.sweep(facts, out));
        LOOK_UPS.get()
    };
    let (small, large) = (look_ups(20), look_ups(200));
    assert!(large < 20 * small, "{small} and {large}");
}

#[test]
//= docs/protocol.md#lv-12
fn an_accusation_right_after_a_sweep_passes_over_nobody() {
    let mut test = Fixture::in_view(view_with(200, 3, timing()), 0);
    let started_at = test.now;
    LOOK_UPS.set(0);
    test.hears_accusation(60, 1, &[50], Flags::default());
    assert_eq!(test.lines_with("checked").len(), 1);
    assert!(LOOK_UPS.get() < 200, "{} look-ups", LOOK_UPS.get());
    assert_eq!(test.health.peers.timers.sweep, started_at + timing().check_timeout / 100);
}

#[test]
//= docs/protocol.md#lv-12
fn a_finished_check_still_widens_the_next_sweep() {
    let mut test = Fixture::in_view(view_with(200, 3, timing()), 0).after(500, &[1, 2]);
    test.now = test.health.next_full_sweep.max(test.now);
    test.with(|health, facts, out| health.sweep(facts, out));
    test.hears_accusation(60, 1, &[50], Flags::default());
    test.probe_brings(ProbeOutcome::Elsewhere);
    assert_eq!(test.lines_with("checked").len(), 1);
    test.pass(20, &[1, 2]);
    assert_eq!(test.lines_with("m100 checked").len(), 1);
}
