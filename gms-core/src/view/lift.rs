//! The view changes that concern a cluster as a whole: a *lift*, an *end*, and a new timing.
//!
//! The first two reunite clusters of replicas. A store that has seen a younger cluster's tokens rejects
//! those of the older one. So the older cluster lifts its *epoch*, the base of its tokens, and takes every
//! role from its owner. The result looks like a cluster that has just bootstrapped, so the same rules make
//! it [last](super::established). The younger cluster then decides
//! its end.
//!
//! The released [`Change`] can't gain a field. So a [`ClusterChange`] travels in the name of the first
//! role row, which no table keeps. Only this module knows that.

use std::net::SocketAddr;

use crate::config::Timing;
use crate::member::MemberId;
use crate::model::token::Token;
use crate::wire::decode::{read_value, value_bytes};

use super::roles::table::{Owner, RoleChange};
use super::{Change, ChangeError, View};

/// No role's name starts like this.
const PREFIX: &str = "\0\0";

/// What a view change does to the cluster as a whole.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ClusterChange {
    /// All turns end, and tokens count from `epoch`.
    Lift { epoch: u64 },
    /// The cluster ends, and its members join the older one at `winner`.
    End { winner: SocketAddr },
    /// A members-only cluster takes this timing.
    Retime(Timing),
}

impl ClusterChange {
    pub(crate) fn encode(&self) -> RoleChange {
        let (kind, value) = match self {
            Self::Lift { epoch } => ("lift", epoch.to_string()),
            Self::End { winner } => ("end", winner.to_string()),
            Self::Retime(timing) => ("retime", value_bytes(timing).into_iter().map(char::from).collect()),
        };
        RoleChange::owner(format!("{PREFIX}{kind} {value}"), Owner::Free)
    }

    fn decode(row: &RoleChange) -> Option<Self> {
        match row.role.strip_prefix(PREFIX)?.split_once(' ')? {
            ("lift", epoch) => Some(Self::Lift { epoch: epoch.parse().ok()? }),
            ("end", winner) => Some(Self::End { winner: winner.parse().ok()? }),
            ("retime", timing) => {
                let bytes: Option<Vec<u8>> = timing.chars().map(|it| u8::try_from(it).ok()).collect();
                Some(Self::Retime(read_value(&bytes?)?.0))
            }
            _ => None,
        }
    }
}

impl RoleChange {
    /// Returns the first row of a change that lifts its cluster's tokens to `epoch`.
    pub fn lift(epoch: u64) -> Self {
        ClusterChange::Lift { epoch }.encode()
    }
}

impl Change {
    /// Creates a change of `base` that does only `what`.
    pub(crate) fn of_cluster(base: &View, coordinator: MemberId, what: &ClusterChange) -> Self {
        let mut roles = vec![what.encode()];
        if matches!(what, ClusterChange::Lift { .. }) {
            let owned = base.each_role().filter(|role| role.member().is_some());
            roles.extend(owned.map(|role| RoleChange::owner(&role.name, Owner::Blocked)));
        }
        Self { roles, ..Self::empty(base, coordinator) }
    }

    pub(crate) fn cluster_change(&self) -> Option<ClusterChange> {
        ClusterChange::decode(self.roles.first()?)
    }

    pub(crate) fn is_lift(&self) -> bool {
        matches!(self.cluster_change(), Some(ClusterChange::Lift { .. }))
    }
}

impl View {
    /// Applies what `change` does to the cluster as a whole.
    pub(super) fn change_cluster(&mut self, change: &Change) -> Result<(), ChangeError> {
        match change.cluster_change() {
            Some(ClusterChange::Lift { epoch }) => self.lift(epoch),
            Some(ClusterChange::Retime(timing)) => self.retime(timing),
            Some(ClusterChange::End { .. }) | None => Ok(()),
        }
    }

    //= docs/protocol.md#rp-40
    fn retime(&mut self, timing: Timing) -> Result<(), ChangeError> {
        // A lease could outlast a shorter timeout.
        if self.has_leases() || timing.validate().is_err() {
            return Err(ChangeError::Roles);
        }
        self.timing = timing;
        Ok(())
    }

    /// Whether the cluster gives leases, as all but members-only clusters do.
    pub(crate) fn has_leases(&self) -> bool {
        crate::config::plain_name(&self.cluster_name).is_none()
    }

    //= docs/protocol.md#rp-24
    fn lift(&mut self, epoch: u64) -> Result<(), ChangeError> {
        // A turn's token counts from the epoch, so it would change under its owner.
        if self.role_owners().next().is_some() || !(self.token()..=Token::MAX).contains(&Token(epoch)) {
            return Err(ChangeError::Roles);
        }
        (self.epoch, self.seeds) = (epoch, self.seeds.decided_by(Token(epoch + 1)));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lift_and_an_end_keep_their_released_encoding() {
        let end = ClusterChange::End { winner: "10.0.0.1:7".parse().unwrap() };
        for (change, name) in
            [(ClusterChange::Lift { epoch: 12 }, "\0\0lift 12"), (end, "\0\0end 10.0.0.1:7")]
        {
            let row = RoleChange::owner(name, Owner::Free);
            assert_eq!(change.encode(), row);
            assert_eq!(ClusterChange::decode(&row), Some(change));
        }
    }
}
