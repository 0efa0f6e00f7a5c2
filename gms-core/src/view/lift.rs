//! The two view changes with which clusters of replicas reunite: the *lift* and the *end*.
//!
//! A store that has seen a younger cluster's tokens rejects those of the older one. So the older
//! cluster lifts its *epoch*, the base of its tokens, and takes every role from its owner. The result
//! looks like a cluster that has just bootstrapped, so the same rules make it [last](super::established),
//! and older releases can still join it. The younger cluster then decides its end.
//!
//! A change has no field for either. It says so in the name of a job row, which no table keeps.

use std::net::SocketAddr;
use std::str::FromStr;

use crate::model::token::Token;

use super::table::{Owner, RoleChange};
use super::{Change, ChangeError, View};

const LIFT: &str = "\0\0lift ";
const END: &str = "\0\0end ";

impl Change {
    /// Returns the epoch to which this change lifts its cluster.
    pub(crate) fn lifts_to(&self) -> Option<u64> {
        self.marker(LIFT)
    }

    /// Returns where the older cluster is, if this change ends its own.
    pub(crate) fn yields_to(&self) -> Option<SocketAddr> {
        self.marker(END)
    }

    fn marker<T: FromStr>(&self, prefix: &str) -> Option<T> {
        self.roles.first()?.role.strip_prefix(prefix)?.parse().ok()
    }
}

/// Returns the rows of a change that ends a cluster.
pub(crate) fn end_rows(winner: SocketAddr) -> Vec<RoleChange> {
    vec![RoleChange::owner(format!("{END}{winner}"), Owner::Free)]
}

impl View {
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
