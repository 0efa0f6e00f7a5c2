//! The application's handle for the member's lease.
//!
//! Contact with a majority of the voters renews the lease. The handle compares its expiry with the
//! clock on each call, so it becomes invalid on time even if the event loop is stuck.

use std::sync::Arc;
use std::time::Duration;

use crate::clock;
use crate::member::MemberId;
use crate::model::token::Token;
use crate::runtime::alarm;
use crate::runtime::shared::{Published, Shared};

/// A member's right to act for the cluster, returned by [`Gms::lease`](crate::Gms::lease).
///
/// Check it right before each action that a removed member must not take. A lease that has ended
/// never becomes valid again, so ask for a new one.
#[derive(Clone, Debug)]
pub struct Lease {
    pub(super) shared: Arc<Shared>,
    pub(super) id: Option<(MemberId, u64)>,
    token: Token,
}

impl Lease {
    /// Returns the current lease, or a permanently invalid one if the member has none.
    pub(super) fn current(shared: &Arc<Shared>) -> Self {
        let published = shared.published();
        let token = published.lease.map_or(Token::NONE, |lease| lease.token);
        Self { shared: Arc::clone(shared), id: published.lease_id(), token }
    }

    /// The fencing token: larger than that of every lease in an earlier cluster. Hand it to stores
    /// that reject outdated ones.
    pub const fn token(&self) -> Token {
        self.token
    }

    /// Whether the member may act for the cluster at this moment. Takes no lock.
    pub fn is_valid(&self) -> bool {
        !self.remaining().is_zero()
    }

    /// How long the lease lasts if nothing more is heard from the others; zero once it has ended.
    pub fn remaining(&self) -> Duration {
        self.remaining_in(&self.shared.published())
    }

    fn remaining_in(&self, published: &Published) -> Duration {
        let lease = if published.lease_id() == self.id { published.lease } else { None };
        let remaining = lease.map_or_default(|lease| lease.until.since(clock::now()));
        // A sole seed is a majority by itself, so its lease has no expiry. But if it stores its
        // seed list and has peers, an operator can make them seeds at any time. Replicas do
        // that by themselves. The lease would then depend on their acks, so promise at most
        // one member timeout.
        //= docs/protocol.md#st-15
        let may_grow = published
            .view
            .as_ref()
            .filter(|view| view.len() > 1 && published.me.stores_seeds() || view.seeds().has_personal_seat());
        may_grow.map_or(remaining, |view| remaining.min(view.timing().member_timeout))
    }

    /// Waits until the lease has ended, even if the member's own thread is stuck.
    pub async fn ended(&self) {
        // Recheck periodically: an unlimited lease gets an expiry when seeds are added.
        let recheck_interval =
            self.shared.published().view.as_ref().map_or_default(|view| view.timing().member_timeout);
        while self.is_valid() {
            tokio::select! {
                () = self.shared.wait_for(|published| self.remaining_in(published).is_zero().then_some(())) => {}
                () = alarm::sleep(self.remaining().min(recheck_interval)) => {}
            }
        }
    }
}
