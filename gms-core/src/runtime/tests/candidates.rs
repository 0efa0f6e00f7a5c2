//! Candidates with reports, priorities and schedules.

use std::assert_matches;

use super::*;
use crate::ForgetError;
use crate::roles::{Cause, Outcome, Planner, Report, Step, Unfit};

fn cause(gms: &Gms) -> Option<Cause> {
    gms.view()?.role_mark("job")?.cause
}

#[gms_lab::test]
//= docs/protocol.md#ro-13
//= docs/protocol.md#ro-14
async fn the_role_follows_health_and_priority() {
    let [m0, m1, m2] = ready(&MemoryNetwork::new()).await;
    let mut best = m0.role_with("job", RoleOptions::new().priority(9).preempt_after(Duration::ZERO)).unwrap();
    let turn = soon(best.next()).await.unwrap();
    // By load alone, m2 would be next.
    let mut other = m1.role("other").unwrap();
    let _busy = soon(other.next()).await;
    let (mut second, _worst) =
        (m1.role("job").unwrap(), m2.role_with("job", RoleOptions::new().priority(-1)));
    until(&m0, |view| view.candidates("job").count() == 3).await;
    let report = Report { unfit: Some(Unfit::Unhealthy), detail: Some("503".into()), ..Report::default() };
    best.reporter().report(report.clone());
    soon(turn.handover_asked()).await;
    drop(turn);
    let (turn, view) = (soon(second.next()).await.unwrap(), m1.view().unwrap());
    assert_eq!((cause(&m1), view.candidates("job").count()), (Some(Cause::Unhealthy), 2));
    assert!(view.candidacies("job").iter().any(|(m, said)| m.name == "m0" && said.report == report));
    best.reporter().report(Report::default());
    soon(turn.handover_asked()).await;
    drop(turn);
    let _turn = soon(best.next()).await.unwrap();
    assert_eq!(cause(&m0), Some(Cause::Preempted));
}

#[gms_lab::test]
//= docs/protocol.md#sc-2
//= docs/protocol.md#ro-15
async fn a_result_outlives_its_owner_until_forgotten() {
    let [m0, m1, _m2] = ready(&MemoryNetwork::new()).await;
    let mut role = m1.role_with("job", RoleOptions::new().schedule("often")).unwrap();
    let turn = soon(role.next()).await.unwrap();
    let mut planner = Planner::new(turn.token(), 3);
    let run = loop {
        let progress = turn.progress().unwrap();
        // This clock is ahead, so the proposer's has to hold the run back.
        match planner.step(&progress, progress.from_ms + 1, |time| Some(time + 1)) {
            Step::Propose(entry) => turn.propose(entry),
            Step::Run(run) => break run,
            other => panic!("{other:?}"),
        }
        soon(turn.progress_changed(progress.version)).await;
    };
    assert!(run.slot_ms <= clock::unix_us() / 1_000);
    assert_eq!(m1.forget_role("job").await, Err(ForgetError::Wanted("job".into())));
    turn.propose(planner.finish(Outcome::Exited(7)).unwrap());
    drop((role, turn));
    until(&m0, |view| view.role("job").is_none() && view.role_mark("job").is_some()).await;
    let progress = m0.view().unwrap().role_mark("job").unwrap().progress.unwrap();
    assert_eq!(progress.last, Some((run, Outcome::Exited(7))));
    m0.forget_role("job").await.unwrap();
    assert_eq!(m0.forget_role("job").await, Err(ForgetError::Unknown("job".into())));
}

#[gms_lab::test]
//= docs/protocol.md#ro-15
async fn only_a_crashed_members_job_stays_visible() {
    let [m0, _m1, m2] = ready(&MemoryNetwork::new()).await;
    let (_job, ended, _lock) = (m2.role("job"), m2.role("ended"), soon(m2.lock("lock")).await);
    until(&m0, |view| view.job_records().count() == 2).await;
    drop(ended);
    // An owner that is slow to confirm its turn loses it, and then gets another.
    let has_owner = |view: &View| view.role("job").is_some_and(|role| role.member().is_some());
    until(&m0, |view| view.role("ended").is_none() && has_owner(view)).await;
    m2.abort();
    soon(m2.stopped()).await;
    // This network gives no sign of a crash. After a silence of T, the check would race with the
    // voters' reports of an absent owner (ro-7), which end the turn as `Unreachable`.
    m0.suspect(m2.me().id, "it has stopped").await.unwrap();
    until(&m0, |view| view.roles().is_empty()).await;
    assert_eq!((m0.view().unwrap().job_records().count(), cause(&m0)), (1, Some(Cause::Crashed)));
}

#[gms_lab::test]
async fn a_free_lock_without_coordinator_is_undecided() {
    let network = MemoryNetwork::new();
    let members = ready(&network).await;
    let coordinator = members[0].view().unwrap().coordinator().clone();
    let gms = members.iter().find(|gms| gms.me().id != coordinator.id).unwrap();
    network.isolate(&[coordinator.endpoint.addr]);
    let claim = gms.claim(ClaimRequest::lock("l")).await.unwrap();
    assert_eq!(claim.state().unwrap().obstacle, Some(ClaimError::Undecided));
    // A successor may be quick enough to grant it.
    assert_matches!(gms.try_lock("other").await, Ok(_) | Err(ClaimError::Undecided));
}
