//! Starts the member again from a state directory that has taken the old one's place.
//!
//! The member drops its view at once, and its next incarnation begins with what the new directory
//! holds. The process, its ports and its clients' claims stay.

use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::{Engine, SetupError, Stored};
use crate::io::{Input, Update};
use crate::member::MemberId;
use crate::runtime::state_dir::Write;
use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::Driver;

/// Other voters may have got their disks at the same moment, and notice that up to a second later. A
/// member that joined them before would take over the state that they are about to drop.
const WAIT_FOR_PEERS: Duration = Duration::from_secs(2);

/// What the next incarnation starts with, and when.
pub(super) struct Restart {
    at: Timestamp,
    stored: Stored,
    voters: Vec<(SeedName, SocketAddr)>,
}

impl Driver {
    //= docs/protocol.md#st-28
    pub(super) fn prepare_restart(
        &mut self,
        now: Timestamp,
        stored: Stored,
        voters: Vec<(SeedName, SocketAddr)>,
    ) {
        // A leaver's next process reads the directory anyway.
        if !self.engine.is_leaving() {
            self.restart = Some(Restart { at: now + WAIT_FOR_PEERS, stored, voters });
            self.engine.abandon_incarnation(now);
        }
    }

    /// Postpones a rejoin that is due before the restart. Returns whether it did.
    pub(super) fn waits_to_restart(&mut self, now: Timestamp) -> bool {
        let Some(restart) = self.restart.as_ref().filter(|restart| now < restart.at) else { return false };
        self.engine.postpone_rejoin(restart.at);
        true
    }

    /// Returns the next incarnation, which has the id `id`.
    pub(super) fn next_engine(&mut self, now: Timestamp, id: MemberId) -> Result<Engine, SetupError> {
        let seed = self.rng.u64(..);
        let Some(Restart { stored, voters, .. }) = self.restart.take() else {
            return self.engine.rejoin(now, id, seed);
        };
        let mut engine = self.engine.rejoin_from(now, stored, id, seed)?;
        if self.replica.is_some() {
            engine.handle(now, Input::Update(Update::LastSeedAddresses(voters)));
        }
        if let Some(writer) = &self.state_writer {
            drop(writer.send(Write::Resume));
        }
        Ok(engine)
    }
}
