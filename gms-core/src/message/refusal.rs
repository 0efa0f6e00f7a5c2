//! The reasons for rejecting a join request.
//!
//! The joiner receives one, shows it to its user, and either retries or gives up.

use serde::{Deserialize, Serialize};

use crate::config::{MEMBERS_MAX, TimingConflict};
use crate::seeds::SeedName;
use crate::wire::{WireVersion, WireVersions};

/// Why a join request was rejected.
#[doc(alias = "rejection")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum JoinRefusal {
    /// The member asked belongs to another cluster.
    #[error("this is cluster {0:?}: ask a member of your own cluster, or change the cluster name")]
    ClusterName(String),
    /// The joiner's timing settings conflict with the cluster's.
    #[error("{0}")]
    Timing(TimingConflict),
    /// A live member has the name.
    #[error("the name {0:?} is in use by a live member: choose another, or stop that member first")]
    NameInUse(String),
    /// A silent member has the name. It may be removed soon.
    #[error("the name {0:?} is held by a member that does not answer at the moment")]
    NameHeldBySilent(String),
    /// A live member has the address.
    #[error("the address {0} is in use by a live member: choose another port")]
    AddressInUse(String),
    /// The record is out of bounds.
    #[error("the joiner's record is malformed: {0}")]
    Record(String),
    /// The joiner was started with another seed list.
    #[error(
        "this process was started with the voters {joiner}, and the cluster has {cluster}: restart the process with the cluster's list in --join"
    )]
    Seeds {
        /// The joiner's seeds.
        joiner: String,
        /// The cluster's seeds.
        cluster: String,
    },
    /// A live member has the joiner's seat: its entry in the seed list, and so its vote.
    #[error("{}", seat_taken(.0))]
    SeatTaken(String),
    /// The first 8 bytes of the joiner's id match a member's. The joiner retries with a new id.
    #[error("another member has the same short id")]
    IdInUse,
    /// The recipient has no quorum, so it can't admit members now.
    #[error("the member asked has no contact with a majority of the voters")]
    Isolated,
    /// Nothing came back from the address that the joiner advertises.
    #[error("the cluster gets no answer from the advertised address {0}: check --advertise and firewalls")]
    Unreachable(String),
    /// The joiner's build does not speak the wire version that the cluster uses.
    #[error(
        "a joining build speaks wire version {joiner}, and the cluster uses {cluster}: start another build, or see `gms versions --help`"
    )]
    WireVersion {
        /// The wire versions that the joiner supports.
        joiner: WireVersions,
        /// The wire version that the cluster uses.
        cluster: WireVersion,
    },
    /// Too many joiners at once, or a cluster of [`MEMBERS_MAX`] members.
    #[error(
        "too many members are joining at this moment, or the cluster has reached its limit of {MEMBERS_MAX} members"
    )]
    Busy,
}

fn seat_taken(seat: &str) -> String {
    if SeedName::parse(seat).is_ok_and(|seat| seat.is_personal()) {
        return "a running replica has the same vote, so its state directory was copied: give the copy an empty one".into();
    }
    format!("the voter {seat} is another process that is running: start one process at each voter's name")
}

impl JoinRefusal {
    /// Whether asking again, unchanged, may succeed.
    pub const fn is_retriable(&self) -> bool {
        matches!(
            self,
            Self::NameHeldBySilent(_)
                | Self::Isolated
                | Self::IdInUse
                | Self::Busy
                | Self::Unreachable(_)
                | Self::Seeds { .. }
                | Self::SeatTaken(_)
        )
    }
}
