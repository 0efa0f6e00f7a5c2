//! The reasons for rejecting a join request.
//!
//! The joiner receives one, shows it to its user, and either retries or gives up.

use serde::{Deserialize, Serialize};

use crate::config::TimingConflict;
use crate::wire::{WireVersion, WireVersions};

/// Why a join request was rejected.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum JoinRefusal {
    /// The member asked belongs to another cluster.
    ClusterName(String),
    /// The joiner's timing settings conflict with the cluster's.
    Timing(TimingConflict),
    /// A live member has the name.
    NameInUse(String),
    /// A silent member has the name. It may be removed soon.
    NameHeldBySilent(String),
    /// A live member has the address.
    AddressInUse(String),
    /// The record is out of bounds.
    Record(String),
    /// The joiner was started with another seed list.
    Seeds {
        /// The joiner's seeds.
        joiner: String,
        /// The cluster's seeds.
        cluster: String,
    },
    /// A live member has the joiner's seat: its entry in the seed list, and so its vote.
    SeatTaken(String),
    /// The first 8 bytes of the joiner's id match a member's. The joiner retries with a new id.
    IdInUse,
    /// The recipient has no quorum, so it can't admit members now.
    Isolated,
    /// Nothing came back from the address that the joiner advertises.
    Unreachable(String),
    /// The joiner's build does not speak the wire version that the cluster uses.
    WireVersion {
        /// The wire versions that the joiner supports.
        joiner: WireVersions,
        /// The wire version that the cluster uses.
        cluster: WireVersion,
    },
    /// Too many joiners at once, or a cluster of [`MEMBERS_MAX`](crate::config::MEMBERS_MAX) members.
    Busy,
}

impl std::error::Error for JoinRefusal {}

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
