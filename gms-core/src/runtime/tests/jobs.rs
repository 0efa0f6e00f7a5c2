//! Jobs under `serve` and `run`, and a shutdown that waits for them.

use std::assert_matches;
use std::future::pending;
use std::sync::Weak;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::*;
use crate::{JobError, JobResult, Turn};

/// How long a test watches for something that must not happen.
const A_WHILE: Duration = Duration::from_millis(100);

#[gms_lab::test]
async fn a_handover_waits_for_the_job() {
    let gms = alone().await;
    let mut jobs = Jobs::of_role(&gms, Duration::MAX);
    let mut first = jobs.next().await;
    let token = first.turn().token();
    assert!(!first.turn().should_stop());
    gms.drain().await.unwrap();
    soon(first.turn().handover_asked()).await;
    assert!(timeout(A_WHILE, first.result.closed()).await.is_err());
    assert!(first.turn().should_stop() && first.turn().is_valid());
    first.result.send(Ok(())).unwrap();
    until_unowned(&gms).await;
    gms.undrain().await.unwrap();
    assert!(jobs.next().await.turn().token() > token);
}

#[gms_lab::test]
async fn a_job_is_cancelled_after_its_grace() {
    let gms = alone().await;
    let mut jobs = Jobs::of_role(&gms, A_WHILE);
    let mut job = jobs.next().await;
    let asked = clock::now();
    gms.drain().await.unwrap();
    soon(job.result.closed()).await;
    assert!(clock::now().since(asked) >= A_WHILE);
    until_unowned(&gms).await;
}

#[gms_lab::test]
async fn a_lost_turn_gets_no_grace() {
    let network = MemoryNetwork::new();
    let members = three(&network).await;
    let gms = &members[0].gms;
    let mut jobs = Jobs::of_shards(gms, 1);
    let mut job = jobs.next().await;
    assert_eq!(gms.owner_of("tenants", "acme").map(|owner| owner.id), Some(gms.me().id));
    network.isolate(&[addr(0)]);
    soon(job.result.closed()).await;
    assert_eq!(gms.owner_of("tenants", "acme"), None);
    network.heal();
    assert!(jobs.next().await.turn().is_valid());
}

#[gms_lab::test]
async fn a_finished_job_keeps_its_turn() {
    let gms = alone().await;
    let mut jobs = Jobs::of_role(&gms, Duration::MAX);
    let job = jobs.next().await;
    job.result.send(Ok(())).unwrap();
    assert!(timeout(A_WHILE, jobs.next()).await.is_err());
    assert!(job.turn.upgrade().unwrap().is_valid());
    gms.leave().await;
    soon(jobs.run).await.unwrap().unwrap();
}

#[gms_lab::test]
async fn a_failed_job_gives_up_its_role() {
    let gms = alone().await;
    let mut jobs = Jobs::of_role(&gms, Duration::MAX);
    jobs.next().await.result.send(Err("disk full".into())).unwrap();
    assert_eq!(jobs.error().await.to_string(), "the job of \"job\" failed: disk full");
    until_unowned(&gms).await;
}

#[gms_lab::test]
async fn only_serve_forgives_a_failure_while_stopping() {
    let gms = alone().await;
    let (mut run, mut served) = (Jobs::of_role(&gms, Duration::MAX), Jobs::served(&gms));
    let jobs = [run.next().await, served.next().await, served.next().await];
    gms.drain().await.unwrap();
    for job in jobs {
        soon(job.turn().handover_asked()).await;
        job.result.send(Err("interrupted".into())).unwrap();
    }
    assert_matches!(run.error().await, JobError::Failed { .. });
    until_unowned(&gms).await;
    gms.undrain().await.unwrap();
    let (again, _other) = (served.next().await, served.next().await);
    again.result.send(Err("disk full".into())).unwrap();
    assert!(served.error().await.to_string().ends_with("disk full"));
}

#[gms_lab::test]
async fn serve_restarts_a_short_job_slowly() {
    let gms = alone().await;
    let (sender, mut starts) = mpsc::unbounded_channel();
    let job = move |_| std::future::ready(sender.send(clock::now()).map_err(Into::into));
    tokio::spawn(gms.role("job").unwrap().serve(Duration::MAX, job));
    let (first, second) = (soon(starts.recv()).await.unwrap(), soon(starts.recv()).await.unwrap());
    assert!(second.since(first) >= Duration::from_millis(100));
}

#[gms_lab::test]
async fn a_joint_shutdown_lets_the_job_finish() {
    let mut members = three(&MemoryNetwork::new()).await;
    // A member without a lease would leave at once.
    for member in &mut members {
        member.until_lease().await;
    }
    let [owner, m1, m2] = members.map(|member| member.gms);
    let mut jobs = Jobs::of_role(&owner, Duration::MAX);
    let mut job = jobs.next().await;
    let (mut views, idle) = (owner.watch_view(), [&m1, &m2].map(|gms| gms.me().id));
    let others = [m1, m2].map(shut_down);
    // The owner gets its signal last.
    let stays = |view: &View| idle.iter().any(|id| view.member(id).is_some_and(|it| !it.drains));
    soon(views.wait_for(|view| !view.as_deref().is_some_and(stays))).await.unwrap();
    let last = shut_down(owner);
    // The job outlasts any lease that the others have granted so far.
    assert!(timeout(Duration::from_millis(1500), job.result.closed()).await.is_err());
    assert!(job.turn().should_stop());
    job.result.send(Ok(())).unwrap();
    for member in others.into_iter().chain([last]) {
        soon(member).await.unwrap();
    }
    soon(jobs.run).await.unwrap().unwrap();
}

#[gms_lab::test]
async fn a_shutdown_waits_for_nothing_that_stays() {
    let [owner, m1, m2] = three(&MemoryNetwork::new()).await.map(|member| member.gms);
    let mut jobs = Jobs::of_role(&owner, Duration::MAX);
    let _job = jobs.next().await;
    // The second seed is needed, but the owner is not stopping. The owner then has no majority.
    for member in [m1, m2, owner] {
        soon(shut_down(member)).await.unwrap();
    }
}

#[gms_lab::test]
async fn a_job_may_finish_after_the_last_view() {
    let [owner, m1, m2] = three(&MemoryNetwork::new()).await.map(|member| member.gms);
    let mut jobs = Jobs::of_role(&owner, Duration::MAX);
    let mut job = jobs.next().await;
    for voter in [m1, m2] {
        soon(voter.leave()).await;
    }
    let last = shut_down(owner);
    assert!(timeout(A_WHILE, job.result.closed()).await.is_err());
    soon(last).await.unwrap();
}

#[gms_lab::test]
async fn a_shutdown_ends_with_its_grace() {
    let gms = alone().await;
    let mut jobs = Jobs::of_role(&gms, Duration::MAX);
    let mut job = jobs.next().await;
    assert_eq!(soon(gms.shut_down(A_WHILE)).await, StopReason::Left);
    soon(job.result.closed()).await;
}

#[gms_lab::test]
async fn a_failed_shard_cancels_the_others() {
    let gms = alone().await;
    let mut jobs = Jobs::of_shards(&gms, 2);
    let (failing, other) = (jobs.next().await, jobs.next().await);
    let name = failing.turn().role().to_owned();
    failing.result.send(Err("disk full".into())).unwrap();
    assert_matches!(jobs.error().await, JobError::Failed { role, .. } if role == name);
    assert!(other.result.is_closed());
    until_unowned(&gms).await;
}

#[gms_lab::test]
async fn a_shards_panic_reaches_the_caller() {
    let gms = alone().await;
    let run = gms.shards("tenants", 1).unwrap().run(Duration::MAX, |_, _| async { panic!("a bug") });
    let panic = soon(tokio::spawn(run)).await.unwrap_err().into_panic();
    assert_eq!(panic.downcast_ref(), Some(&"a bug"));
    until_unowned(&gms).await;
}

#[gms_lab::test]
async fn a_stopped_member_says_why() {
    let gms = alone().await;
    let both = [Jobs::of_role(&gms, Duration::MAX), Jobs::of_shards(&gms, 2)];
    gms.abort();
    for jobs in both {
        assert_matches!(jobs.error().await, JobError::Stopped(StopReason::Aborted));
    }
}

#[gms_lab::test]
async fn another_shard_count_is_an_error() {
    let network = MemoryNetwork::new();
    let first = start(&network, 0).await;
    let mut owned = Jobs::of_shards(&first, 1);
    let _job = owned.next().await;
    // The second member must ask before it can know the count.
    network.isolate(&[addr(1)]);
    let second = start(&network, 1).await;
    let jobs = Jobs::of_shards(&second, 2);
    network.heal();
    assert_matches!(jobs.error().await, JobError::Role(RoleError::ShardCount { asked: 2, there: 1, .. }));
}

#[gms_lab::test]
async fn a_cancelled_job_is_dropped_before_its_turn() {
    struct Witness(Weak<Turn>, mpsc::UnboundedSender<bool>);
    impl Drop for Witness {
        fn drop(&mut self) {
            self.1.send(self.0.upgrade().is_some()).unwrap();
        }
    }
    let gms = alone().await;
    let (sender, mut has_turn) = mpsc::unbounded_channel();
    let run = tokio::spawn(gms.role("job").unwrap().run(Duration::MAX, move |turn| {
        let witness = Witness(Arc::downgrade(&turn), sender.clone());
        async move {
            witness.1.send(true)?;
            let _kept = witness;
            pending().await
        }
    }));
    soon(has_turn.recv()).await;
    run.abort();
    assert_eq!(soon(has_turn.recv()).await, Some(true));
    until_unowned(&gms).await;
}

#[gms_lab::test]
async fn keys_lead_to_the_member_that_serves_them() {
    let members = three(&MemoryNetwork::new()).await;
    let mut all = members.each_ref().map(|member| Jobs::of_shards(&member.gms, 3));
    for (member, jobs) in members.iter().zip(&mut all) {
        let turn = jobs.next().await.turn();
        for key in 0..16_u8 {
            let is_served = turn.role() == format!("tenants/{}", crate::roles::key_hash([key]) % 3);
            assert_eq!(member.gms.owner_of("tenants", [key]).unwrap().id == member.id(), is_served);
        }
    }
}

/// A call of `run`, whose jobs the test controls.
struct Jobs {
    run: JoinHandle<Result<(), JobError>>,
    started: mpsc::UnboundedReceiver<Started>,
}

/// A job that waits for its result. Cancelling the job closes that channel.
struct Started {
    turn: Weak<Turn>,
    result: oneshot::Sender<JobResult>,
}

impl Jobs {
    fn of_role(gms: &Gms, grace: Duration) -> Self {
        let (sender, started) = mpsc::unbounded_channel();
        let run = gms.role("job").unwrap().run(grace, move |turn| job(turn, sender.clone()));
        Self { run: tokio::spawn(run), started }
    }

    fn of_shards(gms: &Gms, count: u16) -> Self {
        let (sender, started) = mpsc::unbounded_channel();
        let run = gms.shards("tenants", count).unwrap().run(Duration::MAX, move |shard, turn| {
            assert_eq!(turn.role(), format!("tenants/{shard}"));
            job(turn, sender.clone())
        });
        Self { run: tokio::spawn(run), started }
    }

    /// One role and one shard under `serve`.
    fn served(gms: &Gms) -> Self {
        let (sender, started) = mpsc::unbounded_channel();
        let start = move |turn| job(turn, sender.clone());
        let role = gms.role("served").unwrap().serve(Duration::MAX, start.clone());
        let shards = gms.shards("tenants", 1).unwrap().serve(Duration::MAX, move |_, turn| start(turn));
        Self { run: tokio::spawn(async { tokio::try_join!(role, shards).map(drop) }), started }
    }

    async fn next(&mut self) -> Started {
        soon(self.started.recv()).await.unwrap()
    }

    async fn error(self) -> JobError {
        soon(self.run).await.unwrap().unwrap_err()
    }
}

impl Started {
    fn turn(&self) -> Arc<Turn> {
        self.turn.upgrade().unwrap()
    }
}

async fn job(turn: Arc<Turn>, started: mpsc::UnboundedSender<Started>) -> JobResult {
    let (result, told) = oneshot::channel();
    started.send(Started { turn: Arc::downgrade(&turn), result }).unwrap();
    told.await.unwrap_or(Ok(()))
}

async fn start(network: &MemoryNetwork, n: u8) -> Gms {
    let builder = Gms::builder("test").member_timeout(Duration::from_secs(1)).join([addr(0).to_string()]);
    builder.start(network.bind(addr(n))).await.unwrap().0
}

async fn alone() -> Gms {
    start(&MemoryNetwork::new(), 0).await
}

fn shut_down(gms: Gms) -> JoinHandle<StopReason> {
    tokio::spawn(async move { gms.shut_down(Duration::MAX).await })
}

async fn until_unowned(gms: &Gms) {
    let mut views = gms.watch_view();
    let unowned = views.wait_for(|view| view.iter().flat_map(|v| v.roles()).all(|r| r.member().is_none()));
    soon(unowned).await.unwrap();
}
