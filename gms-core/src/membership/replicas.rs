//! Voters that replace themselves, for clusters of identical, disposable *replicas*.
//!
//! With fixed seeds, each vote (a *seat*) belongs to an address, and the cluster stops when most of
//! those hosts are gone. A replica has a *personal seat* instead: a random name that dies with its
//! state directory, or with the process if it has none. The coordinator changes the list of seats
//! by itself, one entry at a time. Paxos, leases and fencing tokens work as with fixed seeds.
//!
//! - [`lookups`] resolves the names of `--join any:`, and dates the answers.
//! - [`discovery`] finds other replicas, because a seat's name says nothing about where it is.
//! - [`voters`] moves the seats of dead and leaving voters to other replicas.
//! - [`founding`] decides when a new cluster may start, after a [`roll_call`].
//! - [`order`] checks what an operator vouches for, and [`advice`] says when to do so.
//! - [`conversion`] turns fixed seeds into personal seats.
//! - [`reunion`] makes one cluster of two, and [`arrival`] follows the members that change sides.
//! - [`unattended`] founds clusters that only list their members, and [`changeover`] changes their timing.
//!
//! The hard case is the start. To new replicas, "there is no cluster" looks exactly like "the
//! cluster is cut off and missing from DNS". So an operator, or DNS, must vouch for each founding.

pub(crate) mod advice;
pub(crate) mod arrival;
pub(crate) mod changeover;
pub(crate) mod conversion;
pub(crate) mod discovery;
pub(crate) mod founding;
pub(crate) mod lookups;
pub(crate) mod order;
pub(crate) mod outsiders;
pub(crate) mod report;
pub(crate) mod reunion;
mod roll_call;
#[cfg(test)]
mod tests;
pub(crate) mod unattended;
pub(crate) mod voters;

use std::time::Duration;

use crate::member::Member;
use crate::model::token::Token;
use crate::seeds::SeedName;
use crate::view::lift::ClusterChange;
use crate::view::roles::table::RoleChange;
use crate::wire::container::ReplicaField;

/// The number of voters that a cluster of replicas keeps by default.
pub const VOTERS_DEFAULT: u8 = 3;
/// The largest number of voters. A list needs room for one more while a seat changes hands.
pub const VOTERS_MAX: u8 = 7;

/// When two clusters of replicas with the same name and credentials become one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Reunite {
    /// If the hosts of `any:` lead to the same addresses in both.
    #[default]
    Auto,
    /// If both have this setting. It suits partial DNS answers, and unequal lists of hosts.
    Always,
    /// They only report each other.
    Never,
}

/// A view change that a reunion of two clusters, or a new timing, needs.
#[derive(Debug)]
pub(crate) enum ReplicaStep {
    Cluster(ClusterChange),
    /// Adds these job rows, which come from another cluster.
    CopySchedules(Vec<RoleChange>),
}

/// Returns the name under which a members-only cluster runs, so that no other member joins it.
pub fn members_only_name(name: &str) -> String {
    format!("{name}{}", crate::config::MEMBERS_ONLY_SUFFIX)
}

/// The settings of a replica. The driver validates them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaSetup {
    /// The replica's personal seat. With a state directory, it must be synced there already.
    pub seat: SeedName,
    /// The hosts of `--join any:`. There is at least one.
    pub hosts: Vec<SeedName>,
    /// How many voters the cluster should keep: an odd number, or 0 if this member never votes.
    pub voters: u8,
    /// If set, each DNS answer lists all replicas, as they were at most this long ago.
    pub trust_dns: Option<Duration>,
    /// When its cluster becomes one with another.
    pub reunite: Reunite,
    /// Whether its cluster gives no leases, and so needs no operator.
    pub members_only: bool,
}

impl ReplicaSetup {
    /// Whether any host is a name, whose addresses may lag.
    pub(crate) fn uses_dns(&self) -> bool {
        self.hosts.iter().any(|host| host.address().is_none())
    }

    /// Returns the `--voters` that a member publishes, or `None` if it is no replica.
    pub fn voters_of(member: &Member) -> Option<u8> {
        Some(member.replica()?.voters)
    }

    /// Marks a record as a replica that never votes. Replicas reject joiners without the mark.
    pub fn mark_non_voter(member: &mut Member) {
        member.set_replica(ReplicaField {
            voters: 0,
            trusts_dns: false,
            leaves: false,
            has_broken_disk: false,
            stored: Token::NONE,
        });
    }
}
