//! The JSON of `/v1/roles`. A *role* is a job, lock or shard that one member owns at a time, for a *turn*.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::jobs::Job;
use crate::values::{Unknown, words};

/// How much to say about each role.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RolesQuery {
    /// If false, all lists of candidates are empty. With many shards and members, they take megabytes.
    #[schema(nullable = false)]
    pub candidates: Option<bool>,
}

/// All roles that some member wants, and the jobs that have lost their candidates.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Roles {
    /// The roles.
    pub roles: Vec<Role>,
    /// Whether this answer may be out of date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// One role. Any answer can arrive late, so don't guard exclusive work with it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Role {
    /// Its name.
    pub role: String,
    /// The member that owns it. Null in a stale answer.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub owner: Option<String>,
    /// The owner's address.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub addr: Option<String>,
    /// The fencing token of the owner's turn.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub token: Option<u64>,
    /// Whether it has an owner.
    pub state: RoleState,
    /// The member that it is being handed to.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub moves_to: Option<String>,
    /// The view in which its owner last changed, or 0 if that is not known.
    pub since_view: u64,
    /// The members that could take it now.
    pub candidates: Vec<String>,
    /// Its name for display, in quotes if it has hidden characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Whether this answer may be out of date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// In a stale answer, the last owner that the member knew.
    pub last_owner: Option<String>,
    /// The address that the owner has published with its turn. For `gms lock`: who holds it, and since when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<String>,
    /// True for a lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<bool>,
    /// For a shard, its group. Unlike `job`, a stale answer has it too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard_of: Option<String>,
    /// For a shard, how many shards its group has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard_count: Option<u16>,
    /// How its work is doing. Absent for a lock, and in a stale answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<Job>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

impl Role {
    /// Whether it stands for a whole crontab, and runs nothing itself.
    #[doc(hidden)]
    pub fn is_crontab(&self) -> bool {
        self.role.starts_with(crate::CRONTAB_PREFIX)
            && self.lock.is_none()
            && self.job.as_ref().is_none_or(|job| job.schedule.is_none())
    }

    /// Says who holds it: the member, and what the holder has published.
    pub fn holder(&self) -> Option<String> {
        let owner = self.owner.as_ref()?;
        Some(self.published.as_ref().map_or_else(|| owner.clone(), |text| format!("{owner} ({text})")))
    }

    /// Returns a word for people: the job's state, `lock`, or else whether it has an owner.
    pub fn condition(&self) -> &str {
        match &self.job {
            Some(job) => job.state.as_str(),
            None if self.lock == Some(true) => "lock",
            None => self.state.as_str(),
        }
    }
}

words! {
    /// Whether a role has an owner.
    RoleState {
        Owned = "owned",
        Free = "free",
        /// It waits until its last owner must have stopped.
        Blocked = "blocked",
        /// The member that answers is out of contact.
        Stale = "unknown",
    }
}

/// Who should get a role.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MoveRequest {
    /// A member's name or id.
    pub to: String,
}

/// A handover that has begun.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MoveAccepted {
    /// Always true.
    pub accepted: bool,
    /// The role.
    pub role: String,
    /// Its present owner.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub owner: Option<String>,
    /// Its next owner.
    pub to: String,
}
