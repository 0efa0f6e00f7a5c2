//! The requests with which a member asks for roles and releases them.
//!
//! A *role* is a name that one member owns at a time. It stands for a *job* (ongoing or scheduled
//! work) or a lock. A *group* is a set of numbered roles, or *shards*, such as `tenants/0` to
//! `tenants/63`. Each term of ownership is a *turn*, identified by a growing fencing `Token`.
//!
//! A member lists one request per role or group in its *record*, its entry in the
//! agreed membership view. The member that proposes the next view assigns the roles from these.
//!
//! A request also releases a role. For example, an owner that has finished turn 7 sets `done` to 7.
//! The proposer may then start a new turn, on this member or another.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::model::identity::NAME_BYTES_MAX;
use crate::model::token::Token;

use super::candidacy::Candidacy;

/// The maximum number of roles in a view.
pub const ROLES_MAX: usize = 4_096;
/// The maximum number of roles, locks and groups that one member can request.
pub const MEMBER_ROLES_MAX: usize = 2_048;
/// The number of requests that a member may always have, however full the view is. A group counts
/// as one.
pub const ROLE_REQUESTS_MAX: usize = 64;

/// A member's request for a role or a group of shards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoleRequest {
    /// The name of the role or group.
    pub role: String,
    /// The token of the newest turn that the member has released, or `Token::NONE`.
    pub done: Token,
    /// The details of the shards, if the request is for a group.
    pub shards: Option<ShardsRequest>,
}

/// The details of a request for a group. It covers all shards and lists only the exceptions, so it
/// stays small even for a large group.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShardsRequest {
    /// How many shards the group has.
    pub count: u16,
    /// The shards that the member releases. This affects only turns up to [`RoleRequest::done`], so
    /// a listed shard that the member receives again later is not released.
    pub given_up: Vec<u16>,
    /// The shards that must not be assigned to this member. Either its application has failed to
    /// stop working on them after losing them, or it accepts no further shards.
    pub busy: Vec<u16>,
}

impl RoleRequest {
    /// Returns a request for a role that the member has never owned.
    pub fn new(role: impl Into<String>) -> Self {
        Self { role: role.into(), done: Token::NONE, shards: None }
    }

    /// Returns the sort key. Single roles come before groups.
    pub(crate) fn key(&self) -> (bool, &str) {
        (self.shards.is_some(), &self.role)
    }

    /// Whether the name's length, the shard count and the lists of shards are within their limits.
    pub(crate) fn is_plausible(&self) -> bool {
        let fits = |shards: &ShardsRequest| {
            let count = usize::from(shards.count);
            (1..=ROLES_MAX).contains(&count) && shards.given_up.len() <= count && shards.busy.len() <= count
        };
        !self.role.is_empty() && self.role.len() <= NAME_BYTES_MAX && self.shards.as_ref().is_none_or(fits)
    }

    /// Whether the earlier request `sent` says all that this one does, so no update is needed.
    ///
    /// `sent` may list more released shards. The member stops listing a shard once the view shows
    /// its release, and that alone is not worth an update.
    pub(crate) fn is_covered_by(&self, sent: &Self) -> bool {
        let says = |shards: &ShardsRequest, sent: &ShardsRequest| {
            shards.count == sent.count
                && shards.busy == sent.busy
                && shards.given_up.iter().all(|shard| sent.given_up.contains(shard))
        };
        self.role == sent.role
            && self.done <= sent.done
            && match (&self.shards, &sent.shards) {
                (None, None) => true,
                (Some(shards), Some(sent)) => says(shards, sent),
                _ => false,
            }
    }
}

/// What a request is for. The default is a job of the member's own process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestKind {
    /// Whether the work runs in a *client*: a separate process that takes roles through the member,
    /// and may outlive it.
    pub(crate) is_client: bool,
    /// Whether the role is used as a lock, which each taker wants for a single turn.
    pub(crate) is_lock: bool,
}

/// The optional details of one [`RoleRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestDetails {
    /// For a group: how many clients share the member's shards, if more than one.
    pub(crate) weight: Option<u16>,
    /// The addresses at which the owner serves the role, each with the shard numbers and turns that
    /// it applies to. A role outside a group is listed as shard 0.
    pub(crate) addresses: Vec<(String, Vec<(u16, Token)>)>,
    /// The programs that offer to do the work: the member's own application, or its clients. `None`
    /// if all have default settings. A candidate that this release can't decode is left out, so
    /// this release never picks it as the owner.
    pub(crate) candidates: Option<Vec<Candidacy>>,
    /// Whether the job should run for good, so that even an orderly stop is a loss.
    pub(crate) is_service: bool,
}

/// The group and the number of a shard: `("tenants", 7)` for `tenants/7`.
pub(crate) fn shard_of(role: &str) -> Option<(&str, u16)> {
    let (group, number) = role.rsplit_once('/')?;
    let is_canonical = number == "0" || number.starts_with(|first: char| ('1'..='9').contains(&first));
    if is_canonical && !group.is_empty() { Some((group, number.parse().ok()?)) } else { None }
}

/// Returns the range in which a sorted map has all shards of `group`. Callers must filter it,
/// because it also includes names such as `tenants/1x`.
pub(crate) fn shard_names(group: &str) -> Range<String> {
    // The colon follows the digits in ASCII.
    format!("{group}/0")..format!("{group}/:")
}
