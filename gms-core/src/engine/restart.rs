//! Begins an incarnation from another state directory, as a new process would.
//!
//! The list of voters, the snapshot and a replica's seat are the new directory's. The process keeps
//! its largest token and its wait for old leases, because larger ones are always safe.

use crate::member::MemberId;
use crate::seeds::{SeedList, SeedName};
use crate::snapshot::Snapshot;
use crate::time::Timestamp;

use super::{Engine, SetupError};

/// What a state directory holds.
#[derive(Debug)]
pub(crate) struct Stored {
    pub(crate) seeds: Option<SeedList>,
    pub(crate) snapshot: Option<Snapshot>,
    /// Only a replica has one.
    pub(crate) seat: Option<SeedName>,
}

impl Engine {
    /// Ends this incarnation without leaving, unless it has ended.
    pub(crate) fn abandon_incarnation(&mut self, now: Timestamp) {
        self.node.abandon_incarnation(now);
    }

    /// Like [`Engine::rejoin`], but with `stored` in place of what the member has stored so far.
    //= docs/protocol.md#st-28
    pub(crate) fn rejoin_from(
        &mut self,
        now: Timestamp,
        stored: Stored,
        id: MemberId,
        seed: u64,
    ) -> Result<Self, SetupError> {
        assert!(self.node.is_stopped(), "a process has one node at a time");
        let mut setup = self.setup.clone();
        setup.stored_seeds = stored.seeds;
        setup.stored_snapshot = stored.snapshot;
        if let Some((replica, seat)) = setup.replica.as_mut().zip(stored.seat) {
            replica.seat = seat;
        }
        let first = Self::from_disk(now, setup, self.node.past(), id, seed)?;
        Ok(self.hand_over(first))
    }
}
