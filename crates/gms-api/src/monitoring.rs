//! Answers for probes and for Prometheus.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::Tags;
use crate::view::State;

/// The process works.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Healthy {
    /// Always true.
    pub healthy: bool,
}

/// The member may act for the cluster.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Ready {
    /// Always true.
    pub ready: bool,
    /// Always `member`.
    pub state: State,
}

/// Which of the members that were asked can open a TCP connection to this one.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Inbound {
    /// The members that connected.
    pub connected: Vec<String>,
    /// The members that tried and failed.
    pub blocked: Vec<String>,
}

/// Which members to list as targets.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TargetsQuery {
    /// The tags that a member must have, as `KEY=VALUE,KEY=VALUE`.
    #[schema(nullable = false)]
    pub tag: Option<String>,
}

/// A member as a target for Prometheus.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(title = "Target")] // utoipa inlines the items of a bare list, which loses their name
#[non_exhaustive]
pub struct Target {
    /// Its HTTP address. The port is that of the member asked, unless the tag `http` names another.
    pub targets: Vec<String>,
    /// `cluster`, `member`, and `__meta_gms_tag_KEY` for each tag.
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub labels: Tags,
}
