//! The guard that an application holds while it owns a role: a job or lock with one owner at a
//! time.
//!
//! A turn ends when the event loop closes its channel, or when the member's lease expires. The
//! latter needs only the clock, so it works even if the loop is stuck.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::engine::roles::ClaimCall;
use crate::model::token::Token;
use crate::roles::{Entry, Progress};
use crate::runtime::request::roles::{ClaimHandle, Grant, TurnUpdate};
use crate::runtime::shared::roles::Guard;

/// One term of ownership of a role, returned by [`Role::next`](crate::Role::next),
/// [`Shards::next`](crate::Shards::next) or [`Gms::lock`](crate::Gms::lock).
///
/// Hold the turn while you work, like a lock guard. Dropping it tells the cluster that your work
/// has stopped, and lets the next owner start.
///
/// Unlike a lock guard, a turn can end while you hold it, for example when the network fails. Stop
/// when [`ended`](Self::ended) completes, and send the [`token`](Self::token) with every write.
/// [`kill_if_late`](crate::RoleOptions::kill_if_late) has the kernel enforce the stop.
/// `docs/job-guarantees.md` in the repository lists what exclusive ownership assumes.
#[derive(Debug)]
pub struct Turn {
    // Fields drop in this order, so the kill timer is off before the next owner may start.
    _guard: Option<Guard>,
    /// Keeps this member registered for the role while the turn exists.
    pub(in crate::runtime) claim: Arc<ClaimHandle>,
    /// The turn's data and channel from the event loop. Dropping it releases the turn.
    grant: Grant,
    /// The newest revision that `progress` has returned.
    shown: AtomicU64,
}

impl Turn {
    /// Wraps a grant for the application.
    ///
    /// With `kill_if_late`, this arms the kill timer. If the turn has already ended, there is no
    /// work to kill, so it releases the turn and returns `None`.
    pub(in crate::runtime) fn start(claim: &Arc<ClaimHandle>, grant: Grant) -> Option<Self> {
        let mut guard = None;
        if claim.kill_if_late {
            let channel = grant.updates.clone();
            let is_over = Box::new(move || channel.has_changed().is_err());
            guard = Some(claim.shared.kill_timer.guard(grant.lease.id?, is_over)?);
        }
        Some(Self { _guard: guard, claim: Arc::clone(claim), grant, shown: AtomicU64::new(0) })
    }

    /// Returns the name of the role. A shard's name ends with its number, as in `tenants/7`.
    pub fn role(&self) -> &str {
        &self.grant.role
    }

    /// Returns the fencing token, which is larger than that of every earlier turn of this role.
    ///
    /// A store that rejects tokens below the largest it has seen is safe from late writes by old
    /// owners.
    pub const fn token(&self) -> Token {
        self.grant.token
    }

    /// Returns `true` if this member still owns the role.
    ///
    /// A turn that has ended never becomes valid again.
    pub fn is_valid(&self) -> bool {
        !self.remaining().is_zero()
    }

    /// Returns `true` if the cluster has [asked for a handover](Self::handover_asked), or the turn
    /// has ended. Check it between two pieces of work.
    pub fn should_stop(&self) -> bool {
        !self.is_valid() || self.grant.updates.borrow().handover_asked
    }

    /// Returns how long the turn lasts unless its lease is renewed, or zero if it has ended.
    pub fn remaining(&self) -> Duration {
        if self.grant.is_over() { Duration::ZERO } else { self.grant.lease.remaining() }
    }

    /// Returns how far the role's [schedule](crate::RoleOptions::schedule) has come, for a
    /// [`Planner`](crate::roles::Planner). Returns `None` without a schedule, or once the turn has
    /// ended.
    pub fn progress(&self) -> Option<Progress> {
        let progress = self.grant.updates.borrow().progress;
        self.shown.fetch_max(progress?.revision.0, Ordering::Relaxed);
        if self.is_valid() { progress } else { None }
    }

    /// Waits until the progress is newer than `seen`, or the turn has ended. This method is cancel
    /// safe.
    ///
    /// Pass the `version` or the `revision` of the last progress that you read. The version grows
    /// when the job's runs change, and the revision when any field does.
    pub async fn progress_changed(&self, seen: Token) {
        // An operator's command can raise the revision above the version. A caller that passes
        // versions would then never wait, so skip revisions that `progress` has already returned.
        let shown = seen.max(Token(self.shown.load(Ordering::Relaxed)));
        self.ended_or(|updates| updates.progress.is_some_and(|it| it.version > seen || it.revision > shown))
            .await;
    }

    /// Returns the time that decides when scheduled runs are due, in milliseconds since 1970.
    ///
    /// It is the latest time that the wall clocks of a majority of the voters have reached. Give it
    /// to the [`Planner`](crate::roles::Planner), so that a wrong clock on this host does no harm.
    /// If this host's clock is at most a member timeout behind, you get its time instead, so that
    /// no run seems to start early.
    ///
    /// Returns `None` if the member has no scheduled role, or the seeds have not answered yet. Use
    /// the host's clock then.
    pub fn cluster_time_ms(&self) -> Option<u64> {
        self.grant.lease.shared.cluster_time_ms()
    }

    /// Proposes an entry, such as the start or result of a run. A result counts even if you
    /// drop the turn right after.
    pub fn propose(&self, entry: Entry) {
        self.claim.send(ClaimCall::Propose(entry));
    }

    /// Drops the turn, and waits until the cluster knows, at most a quarter of the member timeout.
    ///
    /// After a plain drop, [`try_lock`](crate::Gms::try_lock) on another member may still find the
    /// lock held for a few round trips.
    pub async fn release(self) {
        let (shared, turn) = (Arc::clone(&self.grant.lease.shared), (self.grant.role.clone(), self.token()));
        drop(self);
        shared.wait_until_released(&[turn]).await;
    }

    /// Waits until the turn has ended.
    ///
    /// Stop your work at once and drop the turn. The next owner may start a quarter of the member
    /// timeout later, or sooner if clocks drift. This method is cancel safe.
    pub async fn ended(&self) {
        self.ended_or(|_| false).await;
    }

    /// Waits until the cluster asks this member to hand the role over, or the turn has ended.
    ///
    /// The cluster asks when an operator moves the role or drains this member, or when a member of
    /// higher priority preempts it. It also asks when this member reports itself unfit, and to
    /// rebalance shards.
    ///
    /// The turn stays valid, so you can finish your work before you drop it. Keep waiting for
    /// [`ended`](Self::ended) meanwhile. This method is cancel safe.
    pub async fn handover_asked(&self) {
        self.ended_or(|updates| updates.handover_asked).await;
    }

    async fn ended_or(&self, is_enough: impl FnMut(&TurnUpdate) -> bool) {
        let mut updates = self.grant.updates.clone();
        tokio::select! {
            // An error says that the turn has ended.
            _ = updates.wait_for(is_enough) => {}
            () = self.grant.lease.ended() => {}
        }
    }
}
