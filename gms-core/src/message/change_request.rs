//! What members ask of the coordinator: that the next view says something else than the installed one.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::member::{Member, MemberId};
use crate::seeds::{SeedChange, SeedName};
use crate::view::table::Move;
use crate::view::{Expelled, ViewId};

use super::UnfinishedReason;

/// A request for a change in the next view. The sender repeats it until a view answers it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum ChangeRequest {
    /// This member leaves, by its own wish.
    Leave(MemberId),
    /// A member is out, because an operator wants it.
    Remove(Expelled),
    /// A member has a new record, by its own word.
    Update(Arc<Member>),
    /// The cluster has other seeds, because an operator wants it.
    ChangeSeeds {
        /// The seed to add or remove.
        change: SeedChange,
        /// Seeds of which the operator says that they will start with the cluster's list.
        confirmed: Vec<SeedName>,
    },
    /// A role's owner is to hand it over, because an operator wants it.
    MoveRole(Move),
    /// Anything: the installed view is half-decided, and only another one ends that.
    Unfinished {
        /// The member's view.
        base: ViewId,
        /// What is unfinished.
        why: UnfinishedReason,
    },
}
