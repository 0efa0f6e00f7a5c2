//! Runs an application's job in each turn of a role or shard.

use std::error::Error;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::task::JoinSet;

use super::{Role, Shards};
use crate::event::StopReason;
use crate::runtime::alarm;
use crate::runtime::errors::RoleError;
use crate::runtime::shared::Shared;
use crate::runtime::turn::Turn;

/// What a job returns to [`Role::run`] or [`Shards::run`].
pub type JobResult = Result<(), Box<dyn Error + Send + Sync>>;

/// An error returned by [`Role::run`] and [`Shards::run`].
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
    /// The member stopped without leaving, for example because the cluster refused it.
    #[error("the member stopped: {0}")]
    Stopped(StopReason),
    /// The cluster uses a different number of shards.
    #[error(transparent)]
    Role(#[from] RoleError),
}

impl Role {
    /// Runs `job` once in each turn of this member, until the member leaves.
    ///
    /// - When the turn ends, this cancels the job at once, by dropping its future.
    /// - When the cluster [asks for a handover](Turn::handover_asked), the job has `grace` to return
    ///   before it is cancelled. The next owner then starts.
    /// - If the job returns `Ok` earlier, this member keeps the role for the rest of the turn.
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
    /// gms.role("compactor")?.run(grace, |turn| async move {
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
    /// Fails if the job fails, or if the member stops without leaving. The member is then no longer
    /// a candidate, so another one takes over. The same holds if the job panics.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the job, and only then gives up the role.
    pub async fn run<F>(
        mut self,
        grace: Duration,
        mut job: impl FnMut(Arc<Turn>) -> F,
    ) -> Result<(), JobError>
    where
        F: Future<Output = JobResult>,
    {
        while let Some(turn) = self.next().await {
            Job::new(turn, &mut job).supervise(grace).await?;
        }
        stopped(&self.claim.shared).await
    }
}

impl Shards {
    /// Runs `job` for each shard that this member owns, until the member leaves.
    ///
    /// Each job gets its shard's number, runs as a Tokio task, and ends as [`Role::run`] describes.
    ///
    /// # Errors
    ///
    /// Fails like [`Role::run`], or if the cluster uses a different number of shards. It first
    /// cancels the remaining jobs, so all shards of this member move to others.
    ///
    /// # Panics
    ///
    /// Panics if a job does, or outside a Tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts all jobs. Each shard passes on once its job is dropped.
    pub async fn run<F>(
        mut self,
        grace: Duration,
        mut job: impl FnMut(u16, Arc<Turn>) -> F,
    ) -> Result<(), JobError>
    where
        F: Future<Output = JobResult> + Send + 'static,
    {
        let mut jobs = JoinSet::<Result<(), JobError>>::new();
        let result = loop {
            tokio::select! {
                // A failed job's shard may come straight back, and must not start again.
                biased;
                Some(ended) = jobs.join_next() => match ended {
                    Ok(Err(error)) => break Err(error),
                    Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                    // Only a runtime that shuts down cancels these tasks.
                    Ok(Ok(())) | Err(_) => {}
                },
                next = self.next() => match next {
                    Ok(Some((shard, turn))) => {
                        jobs.spawn(Job::new(turn, |turn| job(shard, turn)).supervise(grace));
                    }
                    Ok(None) => break stopped(&self.claim.shared).await,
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

/// The application's work in one turn.
struct Job<F> {
    // Fields drop in this order, so the work has stopped before the next owner may start.
    work: Pin<Box<F>>,
    turn: Arc<Turn>,
}

impl<F: Future<Output = JobResult>> Job<F> {
    fn new(turn: Turn, start: impl FnOnce(Arc<Turn>) -> F) -> Self {
        let turn = Arc::new(turn);
        Self { work: Box::pin(start(Arc::clone(&turn))), turn }
    }

    /// Drives the work, and returns when the turn should be given up.
    async fn supervise(mut self, grace: Duration) -> Result<(), JobError> {
        let Self { work, turn } = &mut self;
        let mut finished = pin!(async {
            work.await.map_err(|error| JobError::Failed { role: turn.role().to_owned(), error })?;
            // Giving up now would send a short job around the cluster without pause.
            turn.handover_asked().await;
            Ok(())
        });
        // After a freeze, the job's timers may fire before the lease's, so each step checks the clock.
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

/// Turns the reason why the member stopped into the result of `run`.
async fn stopped(shared: &Shared) -> Result<(), JobError> {
    match shared.wait_for(|published| published.stopped.clone()).await {
        StopReason::Left | StopReason::LeaveTimedOut => Ok(()),
        reason => Err(JobError::Stopped(reason)),
    }
}
