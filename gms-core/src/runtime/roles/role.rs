//! The application's API for roles: jobs that one member of the cluster runs at a time.
//!
//! A [`Role`] makes this member a candidate, and yields a [`Turn`] for each term of ownership.
//! [`Shards`] does the same for a group of numbered roles. Their `serve` and `run` methods also
//! supervise the job, and always cancel it before they release its turn.
//!
//! The cluster picks each role's owner from its candidates, and records it in the *view*, the state
//! on which the voters agree. Each turn has a fencing *token*. Internally, a candidacy is a *claim*
//! at the event loop, which delivers each turn as a *grant*.

use std::error::Error;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::clock;
use crate::engine::roles::{ClaimCall, ClaimRelease};
use crate::event::StopReason;
use crate::io::{CommandError, ForgetError, MoveError, OrderError};
use crate::member::MemberId;
use crate::model::roles::claim::ClaimRequest;
use crate::model::roles::options::RoleOptions;
use crate::model::roles::refusals::ClaimError;
use crate::roles::{MoveRefusal, Order, Progress, ROLES_MAX, Report, appearance, is_role_name, shard_of};
use crate::runtime::alarm;
use crate::runtime::errors::RoleError;
use crate::runtime::handle::Gms;
use crate::runtime::request::Request;
use crate::runtime::request::roles::{ClaimHandle, Grants};
use crate::runtime::roles::turn::Turn;
use crate::runtime::shared::Shared;
use crate::view::View;

/// The shortest time between two starts of a job that returns early. Each turn costs views.
const RESTART_INTERVAL: Duration = Duration::from_millis(100);

impl Gms {
    /// Makes this member a candidate for a role: a job that one member does at a time.
    ///
    /// Pass the job to [`Role::serve`], or call [`Role::next`] to handle each turn yourself.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn compact(_: gms_core::Token) {}
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::RoleError> {
    /// let mut role = gms.role("compactor")?;
    /// while let Some(turn) = role.next().await {   // this member owns the role
    ///     tokio::select! {
    ///         () = compact(turn.token()) => {}     // send the token with every write
    ///         () = turn.handover_asked() => {}     // a move or a drain
    ///         () = turn.ended() => {}              // the role is lost: stop now
    ///     }
    /// }                                            // dropping the turn lets the next owner start
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or already in use by this member, or if the member has stopped.
    /// A name has 1 to 64 bytes. A member can ask for at most 2048 roles, locks and groups of
    /// shards.
    pub fn role(&self, name: impl Into<String>) -> Result<Role, RoleError> {
        self.role_with(name, RoleOptions::new())
    }

    /// Like [`Gms::role`], with options.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::role`], or if an option is invalid.
    pub fn role_with(&self, name: impl Into<String>, options: RoleOptions) -> Result<Role, RoleError> {
        self.take(name.into(), None, options)
    }

    /// Makes this member a candidate for a share of `count` roles, named `group/0`, `group/1` and
    /// so on.
    ///
    /// The cluster spreads these shards evenly over the members that ask for them, and moves them
    /// as members come and go. Pass a job to [`Shards::serve`], or call [`Shards::next`] to handle
    /// each turn yourself.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn serve(shard: u16, turn: &gms_core::Turn) {}
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::RoleError> {
    /// let mut shards = gms.shards("tenants", 64)?;
    /// while let Some((shard, turn)) = shards.next().await? {
    ///     tokio::spawn(async move {                // this member owns the shard
    ///         tokio::select! {
    ///             () = serve(shard, &turn) => {}
    ///             () = turn.handover_asked() => {} // the shard is moving to another member
    ///             () = turn.ended() => {}
    ///         }
    ///     });
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::role`], except that a group's name has at most 59 bytes. Also fails if
    /// `count` is not between 1 and 4096, or differs from the number that the cluster uses.
    pub fn shards(&self, group: impl Into<String>, count: u16) -> Result<Shards, RoleError> {
        self.shards_with(group, count, RoleOptions::new())
    }

    /// Like [`Gms::shards`], with options.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::shards`], or if an option is invalid.
    pub fn shards_with(
        &self,
        group: impl Into<String>,
        count: u16,
        options: RoleOptions,
    ) -> Result<Shards, RoleError> {
        let group = group.into();
        if count == 0 || usize::from(count) > ROLES_MAX {
            return Err(RoleError::NoShardCount(count));
        }
        let there = self.view().and_then(|view| view.shard_count(&group));
        if let Some(there) = there.filter(|there| *there != count) {
            return Err(RoleError::ShardCount { group, asked: count, there });
        }
        self.take(group, Some(count), options).map(Shards)
    }

    /// Asks the owner of a role to hand it over to the member `to`.
    ///
    /// This returns once the cluster has taken the request. The owner sees [`Turn::handover_asked`]
    /// complete, and keeps the role until it drops its turn.
    ///
    /// # Errors
    ///
    /// Fails if the role can't move to that member, or if this member can't make requests now. Also
    /// fails if the cluster has not decided within the member timeout, though it may still do so.
    pub async fn move_role(&self, role: impl Into<String>, to: MemberId) -> Result<(), MoveError> {
        let (role, (_, requests), mut views) = (role.into(), self.parts(), self.watch_view());
        requests.request(|reply| Request::MoveRole { role: role.clone(), to, reply }).await??;
        let timeout = self.view().ok_or(MoveRefusal::Unconfirmed)?.timing().member_timeout;
        // The handover may be over before this task sees a view with it.
        let is_taken =
            |view: &View| view.role(&role).is_some_and(|it| it.to == Some(to) || it.member() == Some(to));
        tokio::select! {
            Ok(_) = views.wait_for(|view| view.as_deref().is_some_and(is_taken)) => Ok(()),
            () = alarm::sleep(timeout) => Err(MoveRefusal::Unconfirmed.into()),
        }
    }

    /// Like [`Turn::cluster_time_ms`], for a caller that uses one clock for all its turns.
    pub fn cluster_time_ms(&self) -> Option<u64> {
        self.parts().0.cluster_time_ms()
    }

    pub(in crate::runtime) fn take(
        &self,
        name: String,
        shards: Option<u16>,
        options: RoleOptions,
    ) -> Result<Role, RoleError> {
        if let Some(address) = options.bad_address() {
            return Err(RoleError::Address(address));
        }
        if let Some(fault) = options.fault(shards.is_none()) {
            return Err(RoleError::Options(fault));
        }
        if !is_role_name(&name, shards) {
            return Err(RoleError::Name(name));
        }
        let seen = appearance(&name);
        if seen != name {
            tracing::warn!(target: "gms::warning", "the role {name:?} has a stray space or an invisible character, so it is not {seen:?}");
        }
        let (shared, _) = self.parts();
        if options.kill_if_late {
            shared.kill_timer.start().map_err(RoleError::Options)?;
        }
        shared.reserve(&name, shards)?;
        let request = ClaimRequest::own_role(name, shards).options(options);
        let (claim, grants) = ClaimHandle::open_own(self.parts(), request, None);
        Ok(Role { claim, grants })
    }

    /// Runs, stops, pauses, resumes or acknowledges a scheduled job. Returns its progress once the cluster
    /// has committed the command. With durable schedules, a majority of the voters has then synced
    /// it.
    ///
    /// # Errors
    ///
    /// Fails if the role has no schedule, or another command overtakes this one. Also fails if the cluster
    /// has not decided within the member timeout. It may still do so, but not after a later command.
    pub async fn control_job(&self, role: impl Into<String>, order: Order) -> Result<Progress, OrderError> {
        let role = role.into();
        let (_, requests) = self.parts();
        let timeout = self.view().ok_or(CommandError::NotNow)?.timing().member_timeout;
        tokio::select! {
            response = requests.request(|reply| Request::Order { role, order, reply }) => response?,
            () = alarm::sleep(timeout) => Err(OrderError::Unconfirmed),
        }
    }

    /// Deletes the [stored state](crate::View::job_records) of a job that has no candidates.
    ///
    /// # Errors
    ///
    /// Fails if there is no such state, or if the role has candidates. Also fails if the cluster
    /// has not decided within the member timeout, though it may still do so.
    pub async fn forget_role(&self, role: impl Into<String>) -> Result<(), ForgetError> {
        let (role, (_, requests), mut views) = (role.into(), self.parts(), self.watch_view());
        let timeout = requests.request(|reply| Request::ForgetRole { role: role.clone(), reply }).await??;
        let me = Some(self.me().id);
        tokio::select! {
            _ = views.wait_for(|view| view.as_ref().is_none_or(|view| !view.can_forget_without(&role, me))) => {}
            () = alarm::sleep(timeout) => {}
        }
        let view =
            views.borrow().clone().filter(|view| !view.can_forget(&role)).ok_or(CommandError::NotNow)?;
        // There is nothing left to forget. If the job's record still exists, that is
        // because a candidate has appeared in the meantime.
        if view.role_mark(&role).is_some() { Err(ForgetError::Wanted(role)) } else { Ok(()) }
    }

    /// Accepts that a job is down to one host, so that `gms status` stops reporting its lost
    /// standbys.
    ///
    /// # Errors
    ///
    /// Fails unless the job has lost its standbys. Also fails if the cluster has not decided within
    /// the member timeout, though it may still do so.
    pub async fn forget_standbys(&self, role: impl Into<String>) -> Result<(), ForgetError> {
        let (role, (_, requests), mut views) = (role.into(), self.parts(), self.watch_view());
        let timeout =
            requests.request(|reply| Request::ForgetStandbys { role: role.clone(), reply }).await??;
        tokio::select! {
            Ok(_) = views.wait_for(|view| view.as_ref().is_some_and(|view| !view.has_lost_standbys(&role))) => Ok(()),
            () = alarm::sleep(timeout) => Err(CommandError::NotNow.into()),
        }
    }
}

/// A member's candidacy for a role, created by [`Gms::role`].
///
/// The member stays a candidate until you have dropped both this value and its [`Turn`]. For
/// `gms status`, it has then finished. So [report](Self::reporter) a failure first, as
/// [`serve`](Self::serve) does, or declare a [service](RoleOptions::service).
#[derive(Debug)]
pub struct Role {
    claim: Arc<ClaimHandle>,
    grants: Grants,
}

impl Role {
    /// Returns the name of the role.
    pub fn name(&self) -> &str {
        &self.claim.name
    }

    /// Waits until this member owns the role.
    ///
    /// Drop the previous [`Turn`] first, or no new one starts. Returns `None` once the member has
    /// stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no turn.
    pub async fn next(&mut self) -> Option<Turn> {
        self.next_turn().await.ok()
    }

    async fn next_turn(&mut self) -> Result<Turn, ClaimError> {
        loop {
            let grant = self.claim.next(&mut self.grants).await?;
            if !grant.is_over()
                && let Some(turn) = Turn::start(&self.claim, grant)
            {
                return Ok(turn);
            }
        }
    }

    /// Returns a handle with which any task can report this candidate's health.
    pub fn reporter(&self) -> Reporter {
        Reporter(Arc::downgrade(&self.claim))
    }

    /// Runs `job` once in each turn of this member, until the member leaves. The clients in other
    /// languages have the same life cycle.
    ///
    /// - When the turn ends, this cancels the job at once, by dropping its future.
    /// - When the cluster [asks for a handover](Turn::handover_asked), the job has `grace` to
    ///   return before it is cancelled. The next owner then starts.
    /// - If the job fails once it [should stop](Turn::should_stop), this logs the error, and the
    ///   member stays a candidate.
    /// - If the job returns `Ok` earlier, this releases the turn. The job starts again at most ten
    ///   times a second.
    ///
    /// Cancelling a job doesn't stop tasks or threads that it spawned. Give each a clone of the
    /// turn: a handover waits until all clones are dropped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn compact_one_file(_: gms_core::Token) -> std::io::Result<()> { Ok(()) }
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::JobError> {
    /// let grace = Duration::from_secs(10);
    /// gms.role("compactor")?.serve(grace, |turn| async move {
    ///     while !turn.should_stop() {
    ///         compact_one_file(turn.token()).await?;
    ///     }
    ///     Ok(())
    /// }).await
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the job fails before it should stop, or if the member stops without leaving. The
    /// member is then no longer a candidate, so another one takes over. The same holds if the job
    /// panics.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the job, and only then gives up the role.
    pub async fn serve<F>(self, grace: Duration, job: impl FnMut(Arc<Turn>) -> F) -> Result<(), JobError>
    where
        F: Future<Output = JobResult>,
    {
        self.supervise(LifeCycle::Serve, grace, job).await
    }

    /// Like [`serve`](Self::serve), with two differences.
    ///
    /// - Every error of the job ends the candidacy, even during a handover.
    /// - If the job returns `Ok` early, this member keeps the role for the rest of the turn.
    ///
    /// # Errors
    ///
    /// Fails if the job fails, or if the member stops without leaving.
    pub async fn run<F>(self, grace: Duration, job: impl FnMut(Arc<Turn>) -> F) -> Result<(), JobError>
    where
        F: Future<Output = JobResult>,
    {
        self.supervise(LifeCycle::Run, grace, job).await
    }

    async fn supervise<F: Future<Output = JobResult>>(
        mut self,
        cycle: LifeCycle,
        grace: Duration,
        mut job: impl FnMut(Arc<Turn>) -> F,
    ) -> Result<(), JobError> {
        while let Some(turn) = self.next().await {
            SupervisedJob::new(turn, &mut job).supervise(cycle, grace).await?;
        }
        stopped(&self.claim.shared).await
    }
}

/// A member's candidacy for a group of shards, created by [`Gms::shards`].
///
/// After you drop it, the member gets no new shards. It keeps those that it has until you drop
/// their turns.
#[derive(Debug)]
pub struct Shards(pub(in crate::runtime) Role);

impl Shards {
    /// Returns the name of the group.
    pub fn group(&self) -> &str {
        self.0.name()
    }

    /// Waits until this member owns another shard, and returns its number and turn.
    ///
    /// Shards are numbered from 0. Returns `Ok(None)` once the member has stopped.
    ///
    /// # Errors
    ///
    /// Returns [`RoleError::ShardCount`] if the cluster uses a different number of shards. This
    /// member then gets none.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no turn.
    pub async fn next(&mut self) -> Result<Option<(u16, Turn)>, RoleError> {
        match self.0.next_turn().await {
            Ok(turn) => Ok(Some((shard_of(turn.role()).expect("a group has only shards").1, turn))),
            Err(ClaimError::ShardCount { group, asked, there }) => {
                Err(RoleError::ShardCount { group, asked, there })
            }
            Err(_) => Ok(None),
        }
    }

    /// Runs `job` for each shard that this member owns, until the member leaves.
    ///
    /// Each job gets its shard's number, runs as a Tokio task, and ends as [`Role::serve`]
    /// describes.
    ///
    /// # Errors
    ///
    /// Fails like [`Role::serve`], or if the cluster uses a different number of shards. It first
    /// cancels the remaining jobs, so all shards of this member move to others.
    ///
    /// # Panics
    ///
    /// Panics if a job does, or outside a Tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts all jobs. Each shard passes on once its job is dropped.
    pub async fn serve<F>(self, grace: Duration, job: impl FnMut(u16, Arc<Turn>) -> F) -> Result<(), JobError>
    where
        F: Future<Output = JobResult> + Send + 'static,
    {
        self.supervise(LifeCycle::Serve, grace, job).await
    }

    /// Like [`serve`](Self::serve), but each job ends as [`Role::run`] describes.
    ///
    /// # Errors
    ///
    /// Fails like `serve`, and also if a job fails during a handover.
    pub async fn run<F>(self, grace: Duration, job: impl FnMut(u16, Arc<Turn>) -> F) -> Result<(), JobError>
    where
        F: Future<Output = JobResult> + Send + 'static,
    {
        self.supervise(LifeCycle::Run, grace, job).await
    }

    async fn supervise<F>(
        mut self,
        cycle: LifeCycle,
        grace: Duration,
        mut job: impl FnMut(u16, Arc<Turn>) -> F,
    ) -> Result<(), JobError>
    where
        F: Future<Output = JobResult> + Send + 'static,
    {
        let mut jobs = JoinSet::<Result<(), JobError>>::new();
        let result = loop {
            tokio::select! {
                // Look at finished jobs first. The cluster may give a failed job's shard straight
                // back to this member, and the job must not start again.
                biased;
                Some(ended) = jobs.join_next() => match ended {
                    Ok(Err(error)) => break Err(error),
                    Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                    // Only a runtime that shuts down cancels these tasks.
                    Ok(Ok(())) | Err(_) => {}
                },
                next = self.next() => match next {
                    Ok(Some((shard, turn))) => {
                        jobs.spawn(SupervisedJob::new(turn, |turn| job(shard, turn)).supervise(cycle, grace));
                    }
                    Ok(None) => break stopped(&self.0.claim.shared).await,
                    Err(error) => break Err(error.into()),
                },
            }
        };
        // Withdraw first, or the cluster would offer the freed shards to this member again.
        drop(self);
        jobs.shutdown().await;
        result
    }
}

impl Drop for Shards {
    fn drop(&mut self) {
        // Existing turns keep the registration alive, but new ones would have no receiver.
        self.0.claim.release(ClaimRelease::NoMoreTurns);
    }
}

/// Tells the cluster how a candidate is doing, created by [`Role::reporter`].
///
/// It doesn't keep the candidacy alive, and does nothing once that has ended.
#[derive(Clone, Debug)]
pub struct Reporter(Weak<ClaimHandle>);

impl Reporter {
    /// Replaces this candidate's health report. Each change needs a round of consensus.
    ///
    /// While the report says [`unfit`](Report::unfit), this member gets no turn, and is
    /// [asked to hand over](crate::Turn::handover_asked) one that it has.
    pub fn report(&self, report: Report) {
        if let Some(claim) = self.0.upgrade() {
            claim.send(ClaimCall::Report(report));
        }
    }
}

/// What a job returns to [`Role::serve`], [`Shards::serve`] or their `run` forms.
pub type JobResult = Result<(), Box<dyn Error + Send + Sync>>;

/// An error returned by [`Role::serve`], [`Shards::serve`] and their `run` forms.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The job returned an error.
    #[error("the job of {role:?} failed: {error}")]
    #[non_exhaustive]
    Failed {
        /// The name of the role or shard.
        role: String,
        /// The job's own error.
        error: Box<dyn Error + Send + Sync>,
    },
    /// The member stopped without leaving, for example because the cluster rejected it.
    #[error("the member stopped: {0}")]
    Stopped(StopReason),
    /// The cluster uses a different number of shards.
    #[error(transparent)]
    Role(#[from] RoleError),
}

/// Which method supervises a job. They differ in what follows when the job returns.
#[derive(Clone, Copy)]
enum LifeCycle {
    Serve,
    Run,
}

/// The application's work in one turn.
struct SupervisedJob<F> {
    // Fields drop in this order, so the work has stopped before the next owner may start.
    work: Pin<Box<F>>,
    turn: Arc<Turn>,
}

impl<F: Future<Output = JobResult>> SupervisedJob<F> {
    fn new(turn: Turn, start: impl FnOnce(Arc<Turn>) -> F) -> Self {
        let turn = Arc::new(turn);
        Self { work: Box::pin(start(Arc::clone(&turn))), turn }
    }

    /// Drives the work, and returns when the turn should be given up.
    async fn supervise(mut self, cycle: LifeCycle, grace: Duration) -> Result<(), JobError> {
        let Self { work, turn } = &mut self;
        let mut finished = pin!(async {
            let started = clock::now();
            match (work.await, cycle) {
                (Err(error), LifeCycle::Serve) if turn.should_stop() => {
                    let error = error.to_string();
                    tracing::warn!(target: "gms::failed_while_stopping", role = turn.role(), error = %gms_text::escape(&error));
                }
                (Err(error), _) => {
                    // Without a report, the role would count as finished. Shards take no reports.
                    if turn.claim.name == turn.role() {
                        turn.claim.send(ClaimCall::Report(Report { failing: true, ..Report::default() }));
                    }
                    return Err(JobError::Failed { role: turn.role().to_owned(), error });
                }
                // Keep the role for a while. Otherwise a short job would run on one member after
                // another without pause.
                (Ok(()), LifeCycle::Run) => turn.handover_asked().await,
                (Ok(()), LifeCycle::Serve) => tokio::select! {
                    () = turn.handover_asked() => {}
                    () = alarm::sleep((started + RESTART_INTERVAL).since(clock::now())) => {}
                },
            }
            Ok(())
        });
        // When a frozen process resumes, the job may wake before the timer that ends its turn. So
        // check the turn against the clock before each poll of the job.
        let while_valid =
            poll_fn(
                |context| {
                    if turn.is_valid() { finished.as_mut().poll(context) } else { Poll::Ready(Ok(())) }
                },
            );
        let overdue = async {
            turn.handover_asked().await;
            alarm::sleep(grace).await;
        };
        tokio::select! {
            biased;
            () = turn.ended() => Ok(()),
            () = overdue => Ok(()),
            result = while_valid => result,
        }
    }
}

/// Turns the reason why the member stopped into the result of `serve` or `run`.
async fn stopped(shared: &Shared) -> Result<(), JobError> {
    match shared.wait_for(|published| published.stopped.clone()).await {
        StopReason::Left | StopReason::LeaveTimedOut => Ok(()),
        reason => Err(JobError::Stopped(reason)),
    }
}
