//! The two view changes with which clusters of replicas reunite: the *lift* and the *end*.
//!
//! A store that has seen a younger cluster's tokens rejects those of the older one. So the older
//! cluster lifts its *epoch*, the base of its tokens, and takes every role from its owner. The result
//! looks like a cluster that has just bootstrapped, so the same rules make it [last](super::established),
//! and older releases can still join it. The younger cluster then decides its end.
//!
//! A change has no field for either. It says so in the name of a job row, which no table keeps.
//! A members-only cluster changes its timing in the same way.

use std::net::SocketAddr;
use std::str::FromStr;

use crate::config::Timing;
use crate::model::token::Token;
use crate::wire::decode::{read_value, value_bytes};

use super::table::{Owner, RoleChange};
use super::{Change, ChangeError, View};

const LIFT: &str = "\0\0lift ";
const END: &str = "\0\0end ";
const RETIME: &str = "\0\0retime ";

impl Change {
    /// Returns the epoch to which this change lifts its cluster.
    pub(crate) fn lifts_to(&self) -> Option<u64> {
        self.marker(LIFT)
    }

    /// Returns where the older cluster is, if this change ends its own.
    pub(crate) fn yields_to(&self) -> Option<SocketAddr> {
        self.marker(END)
    }

    /// Returns the timing that this change gives its cluster.
    pub(super) fn new_timing(&self) -> Option<Timing> {
        let bytes: Option<Vec<u8>> =
            self.marker::<String>(RETIME)?.chars().map(|it| u8::try_from(it).ok()).collect();
        Some(read_value(&bytes?)?.0)
    }

    fn marker<T: FromStr>(&self, prefix: &str) -> Option<T> {
        self.roles.first()?.role.strip_prefix(prefix)?.parse().ok()
    }
}

/// Returns the rows of a change that ends a cluster.
pub(crate) fn end_rows(winner: SocketAddr) -> Vec<RoleChange> {
    vec![RoleChange::owner(format!("{END}{winner}"), Owner::Free)]
}

/// Returns the rows of a change to this timing.
pub(crate) fn timing_rows(timing: &Timing) -> Vec<RoleChange> {
    let bytes = String::from_iter(value_bytes(timing).into_iter().map(char::from));
    vec![RoleChange::owner(format!("{RETIME}{bytes}"), Owner::Free)]
}

impl View {
    //= docs/protocol.md#rp-40
    pub(super) fn retime(&mut self, timing: Timing) -> Result<(), ChangeError> {
        // A lease could outlast a shorter timeout.
        if self.has_leases() || timing.validate().is_err() {
            return Err(ChangeError::Roles);
        }
        self.timing = timing;
        Ok(())
    }

    /// Only a members-only cluster has none.
    pub(crate) fn has_leases(&self) -> bool {
        crate::config::plain_name(&self.cluster_name).is_none()
    }

    /// Returns the rows of a change that lifts this cluster to `epoch`.
    pub(crate) fn lift_rows(&self, epoch: u64) -> Vec<RoleChange> {
        let owned = self.each_role().filter(|role| role.member().is_some());
        let blocked = owned.map(|role| RoleChange::owner(&role.name, Owner::Blocked));
        [RoleChange::owner(format!("{LIFT}{epoch}"), Owner::Free)].into_iter().chain(blocked).collect()
    }

    //= docs/protocol.md#rp-24
    pub(super) fn lift(&mut self, epoch: u64) -> Result<(), ChangeError> {
        // A turn's token counts from the epoch, so it would change under its owner.
        if self.role_owners().next().is_some() || !(self.token()..=Token::MAX).contains(&Token(epoch)) {
            return Err(ChangeError::Roles);
        }
        (self.epoch, self.seeds) = (epoch, self.seeds.decided_by(Token(epoch + 1)));
        Ok(())
    }
}
