//! Requests that change a member, and their answers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::evidence::Verdict;
use crate::values::Tags;

/// A change that has begun.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Accepted {
    /// Always true.
    pub accepted: bool,
}

/// A change to a member that has begun.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberAccepted {
    /// Always true.
    pub accepted: bool,
    /// The member's name.
    pub member: String,
    /// For the removal of a member that has failed before: the members that could not be told.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub untold: Option<Vec<String>>,
    /// True if a removal has given up a missing service of that name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub was_service: Option<bool>,
    /// For a drain or its end: what is drained on this member now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drains: Option<Drains>,
}

/// What operators have drained on one member.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Drains {
    /// Whether the whole member is drained.
    pub host: bool,
    /// The services with a drain of their own, including those that the member lacks now.
    pub services: Vec<String>,
    /// Why a restart of the member may undo this order. Absent if it is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unstored: Option<String>,
}

/// Why a member is suspected or removed.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ReasonRequest {
    /// At most 512 bytes. A removal needs one.
    #[serde(default)]
    pub reason: String,
}

/// The result of a check.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Checked {
    /// The member's name.
    pub member: String,
    /// What the check found.
    pub verdict: Verdict,
}

/// The end of a member.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Left {
    /// Always `left`.
    pub stopped: String,
}

/// A change to a member's tags. It must name at least one.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TagsRequest {
    /// Tags to add or replace.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
    /// Keys to remove.
    #[serde(default)]
    pub remove: Vec<String>,
}

/// A change of tags that has begun.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TagsAccepted {
    /// Always true.
    pub accepted: bool,
    /// The member's name.
    pub member: String,
    /// All its tags after the change.
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub tags: Tags,
}

/// The newest wire version that the cluster may use.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LimitRequest {
    /// Null lifts the limit.
    #[schema(maximum = 255)]
    pub limit: Option<u8>,
}

/// A limit on the wire version.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LimitAccepted {
    /// Always true.
    pub accepted: bool,
    /// The member that holds the limit.
    pub member: String,
    /// The limit.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub limit: Option<u8>,
}
