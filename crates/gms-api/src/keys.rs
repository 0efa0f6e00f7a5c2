//! Which cluster keys are in use.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::Unknown;

/// The fingerprints of the keys in use.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Keys {
    /// The member that answers.
    pub me: String,
    /// The keys that it accepts. It sends with the first.
    pub keys: Vec<String>,
    /// The key that each member sends with.
    pub members: Vec<MemberKey>,
    /// Traffic that it has dropped.
    pub dropped: KeyDrops,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// The key that a member sends with.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberKey {
    /// The member's name.
    pub name: String,
    /// Its address.
    pub addr: String,
    /// Null if it has not been heard since the keys changed.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub key: Option<String>,
}

/// Counts of dropped traffic.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct KeyDrops {
    /// Sent with another key or none, or by a user who may not join.
    pub other_key: u64,
    /// Received twice.
    pub replayed: u64,
    /// Forged or damaged.
    pub forged: u64,
}
