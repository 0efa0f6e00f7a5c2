//! Cluster-wide locks for the tasks of the member's own process.
//!
//! Each call queues a claim (a registration for the lock) with the event loop. It returns a
//! [`Turn`]: a guard for one term of ownership, with a fencing token.

use crate::model::roles::claim::ClaimRequest;
use crate::model::roles::options::RoleOptions;
use crate::model::roles::refusals::ClaimError;
use crate::runtime::handle::Gms;
use crate::runtime::request::roles::ClaimHandle;
use crate::runtime::roles::turn::Turn;

impl Gms {
    /// Waits until this task holds the cluster-wide lock `name`. Drop the [`Turn`] to unlock.
    ///
    /// Tasks of one member get the lock in the order of their calls, and members take turns. The
    /// lock is not reentrant. The wait goes on while the member drains or has no majority.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn migrate(_: gms_core::Token) {}
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::ClaimError> {
    /// let turn = gms.lock("migrate").await?;
    /// tokio::select! {
    ///     () = migrate(turn.token()) => {}   // send the token with every write
    ///     () = turn.ended() => {}            // the lock is lost: stop now
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or that of one of this member's [roles](Gms::role), if a limit
    /// is reached, or if the member has stopped.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future gives up its place in the queue, and never leaves the lock held.
    pub async fn lock(&self, name: impl Into<String>) -> Result<Turn, ClaimError> {
        self.take_lock(ClaimRequest::own_lock(name)).await
    }

    /// Takes the lock `name` if it is free.
    ///
    /// It asks the cluster, which takes a few round trips and at most half a member timeout. This
    /// method is cancel safe.
    ///
    /// # Errors
    ///
    /// Returns [`ClaimError::Held`] if the lock is taken. [`Starting`](ClaimError::Starting),
    /// [`NoMajority`](ClaimError::NoMajority), [`Undecided`](ClaimError::Undecided) and
    /// [`Draining`](ClaimError::Draining) say that this member can't take it now, though it may be
    /// free. Also fails like [`Gms::lock`].
    pub async fn try_lock(&self, name: impl Into<String>) -> Result<Turn, ClaimError> {
        self.take_lock(ClaimRequest::own_lock(name).without_waiting()).await
    }

    /// Like [`Gms::lock`], with options.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::lock`], or if an option is invalid.
    pub async fn lock_with(&self, name: impl Into<String>, options: RoleOptions) -> Result<Turn, ClaimError> {
        self.take_lock(ClaimRequest::own_lock(name).options(options)).await
    }

    /// Like [`Gms::try_lock`], with options.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::try_lock`], or if an option is invalid.
    pub async fn try_lock_with(
        &self,
        name: impl Into<String>,
        options: RoleOptions,
    ) -> Result<Turn, ClaimError> {
        self.take_lock(ClaimRequest::own_lock(name).options(options).without_waiting()).await
    }

    async fn take_lock(&self, request: ClaimRequest) -> Result<Turn, ClaimError> {
        let (shared, requests) = self.parts();
        // With this option, a kernel timer kills the process if it holds on to a lock it has lost.
        if request.options.kill_if_late {
            shared.kill_timer.start()?;
        }
        loop {
            let permit = requests.acquire_permits(0).await.ok_or(ClaimError::Stopped)?;
            let (claim, mut grants) = ClaimHandle::open_own(self.parts(), request.clone(), Some(permit));
            // With `kill_if_late`, `start` returns `None` if the lock was lost before this task
            // woke up. The loop then asks for it again.
            if let Some(turn) = Turn::start(&claim, claim.next(&mut grants).await?) {
                return Ok(turn);
            }
        }
    }
}
