mod stops;

use std::assert_matches;

use super::*;
use crate::model::roles::job::Order;

fn fresh() -> Progress {
    Progress { from_ms: 10, next_ms: Some(20), ..Progress::default().renewed(Token(1)) }
}

fn tens(time: u64) -> Option<u64> {
    (time / 10 + 1).checked_mul(10)
}

fn take(progress: &mut Progress, entry: Entry) {
    *progress = progress.with(entry, Token(progress.revision.0 + 1), 0).unwrap();
}

/// The first step that is no proposal, in a cluster that takes them all.
fn agreed(planner: &mut Planner, progress: &mut Progress, now: u64) -> Step {
    loop {
        match planner.step(progress, now, tens) {
            Step::Propose(entry) => take(progress, entry),
            step => return step,
        }
    }
}

fn run(slot_ms: u64, attempt: u32, turn: u64, missed: u32) -> Step {
    Step::Run(Run { slot_ms, attempt, turn: Token(turn), missed, ..Run::default() })
}

#[test]
//= docs/protocol.md#sc-1
//= docs/protocol.md#sc-2
fn a_slot_runs_once_whatever_comes_late() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    assert_eq!(agreed(&mut planner, &mut progress, 19), Step::Wait(Some(20)));
    assert_eq!(agreed(&mut planner, &mut progress, 20), run(20, 1, 1, 0));
    let (late_answer, end) = (progress, planner.finish(Outcome::Exited(1)).unwrap());
    take(&mut progress, end);
    for (seen, now) in [(progress, 21), (late_answer, 21), (progress, 5)] {
        assert_eq!(planner.step(&seen, now, tens), Step::Wait(Some(30)));
    }
    let again = EntryAction::Start { slot_ms: 20, missed: 0, next_ms: None };
    assert_eq!(progress.with(Entry::new(Token(2), progress.version, again), Token(9), 0), None);
    assert_eq!(agreed(&mut planner, &mut progress, 30), run(30, 1, 1, 0));
    assert_eq!(progress.with(end, Token(9), 0), None);
}

#[test]
//= docs/protocol.md#sc-3
fn only_the_newest_due_slot_runs() {
    for (now, step) in [(55, run(50, 1, 1, 3)), (1 << 40, run((1 << 40) - 6, 1, 1, MISSED_MAX))] {
        assert_eq!(agreed(&mut Planner::new(Token(1), 3), &mut fresh(), now), step);
    }
}

#[test]
//= docs/protocol.md#sc-4
fn retries_end_with_attempts_or_newer_slots() {
    let mut progress = fresh();
    let steps = [(1, 20), (2, 21), (3, 22), (4, 30), (5, 40)]
        .map(|(turn, now)| agreed(&mut Planner::new(Token(turn), 2), &mut progress, now));
    assert_eq!(
        steps,
        [run(20, 1, 1, 0), run(20, 2, 2, 0), Step::Wait(Some(30)), run(30, 1, 4, 0), run(40, 1, 5, 0)]
    );
    assert_eq!(progress.interrupted, 2);
}

#[test]
//= docs/protocol.md#sc-5
fn a_changed_schedule_retries_the_open_run_and_catches_nothing_up() {
    let open = Run { slot_ms: 7, attempt: 1, turn: Token(1), ..Run::default() };
    let mut progress = Progress { from_ms: 45, next_ms: None, running: Some(open), ..fresh() };
    let mut planner = Planner::new(Token(2), 3);
    assert_eq!(agreed(&mut planner, &mut progress, 44), run(7, 2, 2, 0));
    assert_eq!(progress.next_ms, Some(50));
    planner.finish(Outcome::Exited(0));
    assert_eq!(agreed(&mut planner, &mut progress, 49), Step::Wait(Some(50)));
}

#[test]
//= docs/protocol.md#sc-6
fn winding_down_runs_only_the_granted_slot() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    let Step::Propose(start) = planner.step(&progress, 20, tens) else { panic!("it is due") };
    assert_eq!(planner.step(&progress, 50, tens), Step::Propose(start));
    take(&mut progress, start);
    planner.wind_down();
    assert_eq!(agreed(&mut planner, &mut progress, 50), run(20, 1, 1, 0));
    planner.finish(Outcome::TimedOut);
    assert_eq!((agreed(&mut planner, &mut progress, 50), progress.finished), (Step::Done, 1));
}

#[test]
//= docs/protocol.md#sc-16
fn a_further_attempt_waits_for_its_owners_clock() {
    let (mut slow, mut progress) = (Planner::new(Token(2), 3), fresh());
    assert_eq!(agreed(&mut Planner::new(Token(1), 3), &mut progress, 20), run(20, 1, 1, 0));
    assert_eq!(
        [19, 20].map(|now| agreed(&mut slow, &mut progress, now)),
        [Step::Wait(Some(20)), run(20, 2, 2, 0)]
    );
}

fn order(progress: &mut Progress, order: Order, now: u64) {
    let revision = Token(progress.revision.0 + 1);
    progress.apply_command(order, (revision, now), Some(Token(1)), Duration::from_secs(1));
}

/// The slot and attempt that run next, which then end with `outcome`.
fn ran(planner: &mut Planner, progress: &mut Progress, now: u64, outcome: Outcome) -> (u64, u32) {
    let Step::Run(run) = agreed(planner, progress, now) else {
        panic!("nothing runs at {now}: {progress:?}")
    };
    take(progress, planner.finish(outcome).unwrap());
    (run.slot_ms, run.attempt)
}

#[test]
//= docs/protocol.md#sc-10
fn a_pause_leaves_its_times_out_and_lets_manual_runs_through() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    let Step::Propose(start) = planner.step(&progress, 20, tens) else { panic!("it is due") };
    order(&mut progress, Order::Pause, 20);
    assert_eq!(progress.with(start, Token(9), 20), None);
    assert_eq!(agreed(&mut planner, &mut progress, 35), Step::Wait(None));
    order(&mut progress, Order::Run, 36);
    assert_eq!(ran(&mut planner, &mut progress, 37, Outcome::Exited(1)), (36, 1));
    order(&mut progress, Order::Resume, 55);
    assert!(progress.has_failed() && progress.last.is_none());
    assert_eq!(agreed(&mut planner, &mut progress, 55), Step::Wait(Some(60)));
    order(&mut progress, Order::Acknowledge, 56);
    assert_eq!((progress.has_failed(), progress.finished, progress.missed), (false, 0, 0));
}

#[test]
//= docs/protocol.md#sc-10
fn an_acknowledgement_covers_only_what_was_known() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    ran(&mut planner, &mut progress, 20, Outcome::Exited(1));
    order(&mut progress, Order::Acknowledge, 21);
    assert_eq!(agreed(&mut planner, &mut progress, 40), run(40, 1, 1, 1));
    assert_eq!((progress.has_failed(), progress.open_miss()), (false, progress.running));
    order(&mut progress, Order::Acknowledge, 41);
    assert_eq!(progress.open_miss(), None);
    for outcome in [Outcome::Exited(0), Outcome::Exited(1)] {
        let mut ended = progress;
        take(&mut ended, planner.finish(outcome).unwrap());
        assert_eq!((ended.has_failed(), ended.open_miss()), (outcome != Outcome::Exited(0), None));
    }
}

#[test]
//= docs/protocol.md#sc-10
fn an_acknowledged_stop_raises_no_alarm() {
    let stop = Order::Stop { slot_ms: 20 };
    for (orders, outcome, has_failed) in [
        ([stop, Order::Acknowledge], Outcome::Cancelled, false),
        ([stop, Order::Acknowledge], Outcome::Exited(1), true),
        ([Order::Acknowledge, stop], Outcome::Cancelled, true),
    ] {
        let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
        agreed(&mut planner, &mut progress, 20);
        orders.into_iter().for_each(|each| order(&mut progress, each, 21));
        take(&mut progress, planner.finish(outcome).unwrap());
        assert_eq!(progress.has_failed(), has_failed, "{orders:?} {outcome:?}");
    }
}

#[test]
//= docs/protocol.md#sc-15
fn a_notice_counts_all_times_of_its_span() {
    let (mut resumed, mut restored) = (fresh(), fresh());
    order(&mut resumed, Order::Pause, 45);
    order(&mut resumed, Order::Resume, 75);
    restored.restart_after_gap(75);
    for (mut progress, expected) in [(resumed, (20, Some(44), 3, false)), (restored, (20, Some(75), 6, true))]
    {
        let mut planner = Planner::new(Token(1), 3).with_notices();
        agreed(&mut planner, &mut progress, 76);
        let it = planner.counted_notice(|_, ms| tens(ms)).unwrap();
        assert_eq!((it.slot_ms, it.until_ms, it.count, it.is_gap()), expected);
    }
}

#[test]
fn no_order_starts_a_running_attempt_again() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    assert_eq!(agreed(&mut planner, &mut progress, 20), run(20, 1, 1, 0));
    let (version, end) = (progress.version, planner.finish(Outcome::Exited(0)).unwrap());
    for each in [Order::Pause, Order::Resume, Order::Run, Order::Acknowledge] {
        order(&mut progress, each, 21);
        assert_eq!((progress.version, planner.step(&progress, 21, tens)), (version, Step::Propose(end)));
    }
    assert_eq!(ran(&mut planner, &mut progress, 22, Outcome::Exited(0)), (21, 1));
    assert_eq!(ran(&mut planner, &mut progress, 30, Outcome::Exited(0)), (30, 1));
}

#[test]
fn resuming_mends_a_progress_that_lies_in_the_future() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    order(&mut progress, Order::Resume, 5);
    assert_eq!(progress, fresh());
    ran(&mut planner, &mut progress, 9_000_000, Outcome::Exited(0));
    [Order::Pause, Order::Resume].into_iter().for_each(|each| order(&mut progress, each, 25));
    assert_eq!(progress.through_ms(), 9_000_000, "the end of a pause repeats nothing");
    order(&mut progress, Order::Resume, 25);
    assert_eq!(ran(&mut planner, &mut progress, 30, Outcome::Exited(0)), (30, 1));
}

#[test]
//= docs/protocol.md#sc-4
fn failures_wait_ever_longer_and_planned_stops_cost_no_attempt() {
    let (mut planner, mut progress) =
        (Planner::new(Token(1), 1).retries(2, Duration::from_millis(21)), fresh());
    assert_eq!(ran(&mut planner, &mut progress, 20, Outcome::Exited(1)), (20, 1));
    // `take` decides at time 0.
    assert_eq!(agreed(&mut planner, &mut progress, 20), Step::Wait(Some(21)));
    assert_matches!(agreed(&mut planner, &mut progress, 21), Step::Run(Run { attempt: 2, .. }));
    take(&mut progress, planner.stop().unwrap());
    assert_eq!(ran(&mut planner, &mut progress, 22, Outcome::TimedOut), (20, 3));
    assert_eq!((progress.retry.unwrap().at_ms, progress.notices[0]), (42, None));
    assert_matches!(agreed(&mut planner, &mut progress, 30), Step::Run(Run { slot_ms: 30, .. }));
    assert_eq!((progress.last.unwrap().1, progress.finished), (Outcome::TimedOut, 1));
}

#[test]
//= docs/protocol.md#sc-11
fn notices_stay_until_delivered_and_a_full_queue_loses_no_count() {
    let mut planner = Planner::new(Token(1), 3).with_notices().start_within(Duration::from_millis(2));
    let mut progress = fresh();
    assert_eq!(agreed(&mut planner, &mut progress, 33), Step::Wait(Some(40)));
    assert_eq!((planner.notice(), progress.missed), (Some(Notice::new(1, 30, 0, Outcome::Missed, 2)), 2));
    for now in [40, 50, 60, 70, 80] {
        ran(&mut planner, &mut progress, now, Outcome::Exited(3));
    }
    assert_eq!(
        progress.notices.map(|it| it.map(|it| (it.slot_ms, it.count))),
        [(30, 2), (40, 1), (50, 1), (80, 3)].map(Some)
    );
    planner.noticed(2);
    planner.wind_down();
    assert_eq!(agreed(&mut planner, &mut progress, 81), Step::Done);
    assert_eq!(progress.notices.map(|it| it.map(|it| it.number)), [Some(3), Some(6), None, None]);
}

#[test]
//= docs/protocol.md#sc-11
fn without_a_hook_notices_wait_a_day() {
    let (mut planner, mut progress) = (Planner::new(Token(1), 3), fresh());
    ran(&mut planner, &mut progress, 20, Outcome::Exited(1));
    ran(&mut planner, &mut progress, 30, Outcome::Exited(0));
    for (now, succeeded_ms, waits) in [(40, 20 + NOTICE_WAITS_MS, true), (50, 21 + NOTICE_WAITS_MS, false)] {
        progress.succeeded_ms = Some(succeeded_ms);
        ran(&mut planner, &mut progress, now, Outcome::Exited(0));
        assert_eq!(progress.notices[0].is_some(), waits, "at {now}");
    }
}

#[test]
fn no_further_attempt_starts_later_than_the_first_may() {
    let mut open = fresh();
    assert_eq!(agreed(&mut Planner::new(Token(1), 3), &mut open, 20), run(20, 1, 1, 0));
    let next_owner = || Planner::new(Token(2), 3).start_within(Duration::from_millis(5));
    assert_eq!(agreed(&mut next_owner(), &mut open.clone(), 25), run(20, 2, 2, 0));
    assert_eq!(agreed(&mut next_owner(), &mut open, 26), Step::Wait(Some(30)));
    assert_eq!(open.notices[0], Some(Notice::new(1, 20, 1, Outcome::Interrupted, 1)));
}
