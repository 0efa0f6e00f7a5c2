//! The requests that members send to the coordinator, which proposes the next view.
//!
//! They have no response. The sender sees the result in a later view.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::member::{Member, MemberId};
use crate::seeds::{SeedChange, SeedName};
use crate::view::roles::table::Move;
use crate::view::{Expelled, ViewId};

use super::UnfinishedReason;

/// A request for a change in the next view. The sender repeats it until a view fulfils it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum ChangeRequest {
    /// The sender wants to leave.
    Leave(MemberId),
    /// An operator wants a member removed.
    Remove(Expelled),
    /// The sender wants to update its own record.
    Update(Arc<Member>),
    /// An operator wants to change the seed list, which is the set of voters.
    ChangeSeeds {
        /// The seed to add or remove.
        change: SeedChange,
        /// Seeds that are down, but that the operator confirms will start with the cluster's list.
        confirmed: Vec<SeedName>,
    },
    /// An operator wants a role (a job, lock or shard) handed over to another member.
    MoveRole(Move),
    /// A view change was started but never finished. Its votes bind the voters until the next view,
    /// so the sender asks for one, even if nothing changes in it.
    Unfinished {
        /// The member's view.
        base: ViewId,
        /// What is unfinished.
        why: UnfinishedReason,
    },
}
