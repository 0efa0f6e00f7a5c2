//! The final check's question and answer on a fresh connection.

use serde::{Deserialize, Serialize};

use crate::member::{ClusterId, MemberId};
use crate::view::ViewId;

/// The final check's question on a fresh connection; understood by strangers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRequest {
    /// The checker's cluster.
    pub cluster: ClusterId,
    /// The incarnation that the checker wants to reach.
    pub target: MemberId,
    /// The checker's view.
    pub view: ViewId,
}

/// The answer to a [`CheckRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum CheckAnswer {
    /// The responder is the target incarnation.
    Ok,
    /// The responder is another incarnation, with this id.
    Other(MemberId),
    /// The responder is the target, but its application is unhealthy.
    Sick,
    /// The responder is the target, but belongs to another cluster than the checker.
    Elsewhere,
    /// The requested incarnation answers, but has not yet received a view that lists it.
    Joining,
}
