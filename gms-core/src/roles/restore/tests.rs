use super::*;
use crate::roles::testing::Fixture;
use crate::roles::{Gap, Outcome, Run, job_rows};
use crate::snapshot::InheritedSnapshot;
use crate::snapshot::durable::Storage;
use crate::testing::*;

fn cluster() -> Fixture {
    Fixture::new(3, &RoleRequest::new("service"))
}

/// The change in which the run of this slot starts.
fn start(test: &Fixture, slot_ms: u64) -> Change {
    let running = Some(Run { slot_ms, attempt: 1, turn: Token(1), ..Run::default() });
    let progress =
        Progress { running, next_ms: Some(slot_ms + 10), finished: slot_ms, ..Progress::default() };
    let progress = Some(progress.renewed(Token(test.facts.view.token().0 + 1)));
    let record = JobRecord { schedule: Some("s".into()), progress, ..JobRecord::default() };
    let job = JobChange { role: "job".into(), state: Some((Class::Schedule, record)) };
    Change { roles: test.facts.view.job_rows(&[job]), ..test.empty() }
}

fn decide(test: &mut Fixture, mut change: Change) {
    change.roles.extend(job_rows(&test.facts, &change, &test.tracker.restorer, &test.moves));
    test.install(change);
}

fn store(test: &mut Fixture, n: u8, wants_durable: bool) {
    let storage = Storage { wants_durable, synced: test.facts.view.token() };
    let change = test.amended(&id(n), |member| {
        member.set_stored_stamp(Token::NONE);
        member.set_extension(Some(&storage));
    });
    decide(test, change);
}

/// A cluster that has started the slot 10.
fn running(is_durable: bool) -> Fixture {
    let mut test = cluster();
    test.install(start(&test, 10));
    (0..3).for_each(|n| store(&mut test, n, is_durable));
    test
}

fn snapshot(test: &Fixture, n: u8, vote: Option<&Change>) -> Snapshot {
    let view = &test.facts.view;
    let next = vote.map(|change| view.apply(change).unwrap());
    let vote = next.as_ref().map(|next| (next, Ballot { round: 0, place: 0 }));
    InheritedSnapshot::default().next(view.member(&id(n)).unwrap(), view, vote, true).unwrap()
}

/// A new cluster whose members have brought these snapshots.
fn heir(snapshots: &[(u8, Snapshot)]) -> Fixture {
    let mut test = cluster();
    for (n, snapshot) in snapshots {
        test.install(test.amended(&id(*n), |member| snapshot.advertise(member)));
    }
    for (n, snapshot) in snapshots {
        test.tracker.restorer.handle_snapshot(&test.facts, id(*n), &snapshot.encode());
    }
    test
}

/// The job's progress, if the schedules can be told now. They would begin anew at 100.
fn restored(test: &Fixture) -> Option<Progress> {
    let (jobs, _) = test.tracker.restorer.restored(&test.facts, Token(1), Some(100))?;
    jobs[0].state.as_ref()?.1.progress
}

fn open_slot(snapshots: &[(u8, Snapshot)]) -> Option<u64> {
    restored(&heir(snapshots)).unwrap().running.map(|run| run.slot_ms)
}

#[test]
//= docs/protocol.md#st-17
//= docs/protocol.md#sc-8
fn a_majority_goes_on_from_the_newest_vote() {
    let old = running(false);
    let snapshots = [(0, snapshot(&old, 0, None)), (1, snapshot(&old, 1, Some(&start(&old, 20))))];
    assert_eq!(open_slot(&snapshots), Some(20));
    let mut new = heir(&snapshots);
    assert!(new.facts.view.is_restoring_schedules());
    let change = new.empty();
    decide(&mut new, change);
    let progress = new.facts.view.role_mark("job").unwrap().progress.unwrap();
    assert_eq!((progress.version, progress.finished, progress.gap), (new.facts.view.token(), 20, None));
    assert!(!new.facts.view.is_restoring_schedules());
}

#[test]
#[cfg(feature = "runtime")]
fn a_snapshot_from_before_a_downgrade_locks_no_older_member_out() {
    let mut stored = snapshot(&running(true), 0, None).for_disk(&member(0));
    assert!(heir(&[(0, stored.clone())]).facts.view.wire_floor() > WireVersion::COMMON);
    stored.distrust();
    assert_eq!(heir(&[(0, stored)]).facts.view.wire_floor(), WireVersion::COMMON);
}

#[test]
//= docs/protocol.md#sc-8
fn founders_without_a_snapshot_wait_for_a_missing_seed_in_the_grace_period() {
    let mut new = cluster();
    new.facts.startup_grace_ends = new.facts.now + new.facts.timing().removal_silence();
    assert!(!new.tracker.restorer.awaits_snapshots(&new.facts), "all seeds are there");
    new.install(Change { left: vec![id(2)], ..new.empty() });
    assert!(new.tracker.restorer.awaits_snapshots(&new.facts));
    new.facts.now = new.facts.startup_grace_ends;
    assert!(!new.tracker.restorer.awaits_snapshots(&new.facts));
}

#[test]
#[cfg(feature = "runtime")]
//= docs/protocol.md#sc-9
fn no_order_returns_after_a_rollback() {
    let mut old = running(true);
    let mut record = old.facts.view.role_mark("job").unwrap();
    record.progress =
        record.progress.map(|it| Progress { paused_ms: Some(11), requested_ms: Some(12), ..it });
    let job = JobChange { role: "job".into(), state: Some((Class::Schedule, record)) };
    old.install(Change { roles: old.facts.view.job_rows(&[job]), ..old.empty() });
    for rolled_back in 1..=3 {
        let mut snapshots = [0, 1, 2].map(|n| (n, snapshot(&old, n, None).for_disk(&member(0))));
        snapshots[..rolled_back].iter_mut().for_each(|(_, snapshot)| snapshot.distrust());
        let it = restored(&heir(&snapshots)).unwrap();
        // One seed alone can't have run the job.
        let expected = if rolled_back == 1 { (Some(11), Some(12), false) } else { (None, None, true) };
        assert_eq!((it.paused_ms, it.requested_ms, it.gap.is_some()), expected, "{rolled_back}");
        assert_eq!(
            (it.finished, it.last_result(), snapshots[0].1.summary().timing.member_timeout),
            (10, None, None)
        );
    }
}

#[test]
fn the_largest_token_takes_no_run_back() {
    let (mut ahead, mut further) = (running(false), running(false));
    further.install(start(&further, 20));
    (0..3).for_each(|_| ahead.install(ahead.empty()));
    assert_eq!(open_slot(&[(0, snapshot(&ahead, 0, None)), (1, snapshot(&further, 1, None))]), Some(20));
}

#[test]
//= docs/protocol.md#sc-8
fn a_minority_keeps_the_counts_and_reports_the_gap() {
    let old = running(false);
    let of_another_seat = (1, snapshot(&old, 2, None));
    let progress = restored(&heir(&[(0, snapshot(&old, 0, None)), of_another_seat])).unwrap();
    assert_eq!((progress.gap, progress.through_ms()), (Some(Gap { from_ms: 20, until_ms: 100 }), 100));
    assert_eq!((progress.finished, progress.interrupted), (10, 1));
    assert_eq!(progress.last_result().unwrap().1, Outcome::Interrupted);
}

#[test]
fn schedules_wait_a_while_for_a_seed_that_may_make_a_majority() {
    let mut new = heir(&[(0, snapshot(&running(false), 0, None))]);
    new.install(Change { left: vec![id(2)], ..new.empty() });
    let wait = (new.facts.timing().member_timeout * WAIT).as_millis() as u64;
    new.hear(wait - 1, None);
    assert_eq!(restored(&new), None);
    new.hear(wait + 100, None);
    assert!(restored(&new).unwrap().gap.is_some());
}

#[test]
//= docs/protocol.md#sc-9
fn disks_count_only_while_the_newest_snapshot_is_durable() {
    let on_disk = |test: &Fixture, n| (n, snapshot(test, n, None).for_disk(&member(0)));
    let mut old = running(true);
    let durable = [on_disk(&old, 0), on_disk(&old, 1)];
    assert_eq!(open_slot(&durable), Some(10));
    [1, 2].into_iter().for_each(|n| store(&mut old, n, false));
    assert_eq!(open_slot(&[durable[0].clone(), on_disk(&old, 1)]), None);
    assert_eq!(open_slot(&[durable[0].clone(), (1, snapshot(&old, 1, None))]), None);
}

#[test]
//= docs/protocol.md#sc-9
fn runs_wait_for_a_majority_of_disks_until_that_has_synced_the_end_of_durability() {
    let mut test = running(true);
    test.install(start(&test, 20));
    let started = test.facts.view.token();
    let safe = |test: &mut Fixture, n, wants_durable| {
        store(test, n, wants_durable);
        test.facts.view.safe_revision()
    };
    assert!(safe(&mut test, 0, true) < started);
    assert_eq!(safe(&mut test, 1, false), started);
    assert_eq!([2, 2, 1].map(|n| safe(&mut test, n, false)), [Token::NONE, Token::NONE, Token::MAX]);
    assert_eq!(test.facts.view.token_to_sync(), None);
}

#[test]
//= docs/protocol.md#sc-8
fn the_witness_has_the_newest_schedules() {
    let mut old = running(false);
    let stale = snapshot(&old, 0, None);
    old.install(start(&old, 20));
    let fresh = snapshot(&old, 1, None);
    // Both have since been in clusters that ended before they had restored anything.
    let later = |snapshot: Snapshot, by| Snapshot { token: Token(old.facts.view.token().0 + by), ..snapshot };
    let mut new = Fixture::new(5, &RoleRequest::new("service"));
    for (n, snapshot) in [(3, later(fresh, 1_000)), (4, later(stale, 2_000))] {
        new.install(new.amended(&id(n), |member| snapshot.advertise(member)));
        assert_eq!(Summary::of(new.facts.view.member(&id(n)).unwrap()), Some(snapshot.summary()));
    }
    assert!(new.tracker.restorer.missing(&new.facts.view).map(|member| member.id).eq([id(3)]));
}
