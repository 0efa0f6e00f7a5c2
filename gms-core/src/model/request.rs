//! The role requests ("wishes") in a member's record, which is its entry in the view.
//!
//! A request also releases a role: it names the newest *turn* (term of ownership) in which the
//! member has stopped working. The proposer of the next view reads all requests to assign the
//! roles.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::token::Token;

use super::candidacy::Candidacy;
use super::identity::NAME_BYTES_MAX;
use super::job::JobUpdate;

/// Most roles of one view.
pub const ROLES_MAX: usize = 4_096;
/// Most roles, locks and groups of shards that one member asks for, from wire version 2.
pub const MEMBER_ROLES_MAX: usize = 2_048;
/// Most roles that one member wants in wire version 1. All shards of a group count as one.
pub const WISHES_MAX: usize = 64;

/// A member's request for a role or a group of shards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[doc(alias = "role request")]
pub struct RoleWish {
    /// The role, or the group.
    pub role: String,
    /// The newest turn in which the application has stopped working.
    pub done: Token,
    /// The details of the shards, if the wish is for a group.
    pub shards: Option<ShardsWish>,
}

/// The details of a request for a group. A thousand shards take no more room than one, unless many
/// are given up at once.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShardsWish {
    /// How many shards the group has.
    pub count: u16,
    /// The shards that the member has given up, if their turn is no newer than [`RoleWish::done`].
    pub given_up: Vec<u16>,
    /// The shards that it can't own, because its application still works in a turn that ended long
    /// ago.
    pub busy: Vec<u16>,
}

impl RoleWish {
    /// Returns a request for a role that the member has never owned.
    pub fn new(role: impl Into<String>) -> Self {
        Self { role: role.into(), done: Token::NONE, shards: None }
    }

    /// Returns the sort key. Single roles come before groups.
    pub(crate) fn key(&self) -> (bool, &str) {
        (self.shards.is_some(), &self.role)
    }

    /// Whether it is within bounds.
    pub(crate) fn is_plausible(&self) -> bool {
        let fits = |shards: &ShardsWish| {
            let count = usize::from(shards.count);
            (1..=ROLES_MAX).contains(&count) && shards.given_up.len() <= count && shards.busy.len() <= count
        };
        !self.role.is_empty() && self.role.len() <= NAME_BYTES_MAX && self.shards.as_ref().is_none_or(fits)
    }

    /// Whether `sent` already says all that this request does. It may also list given-up shards
    /// that have moved on since.
    pub(crate) fn is_covered_by(&self, sent: &Self) -> bool {
        let says = |shards: &ShardsWish, sent: &ShardsWish| {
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
pub(crate) struct Kind {
    /// The work runs in another process, which may outlive the member.
    pub(crate) is_client: bool,
    pub(crate) is_lock: bool,
}

/// The optional details of one [`RoleWish`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RoleRequest {
    /// For a group: how many clients share the member's shards, if more than one.
    pub(crate) weight: Option<u16>,
    /// Each published address with its shards and their turns. A single role counts as shard 0.
    pub(crate) addresses: Vec<(String, Vec<(u16, Token)>)>,
    /// `None` if no candidate has options. A candidate that this build can't read is left out, and
    /// gets no turn.
    pub(crate) candidates: Option<Vec<Candidacy>>,
}

/// All that one record says about roles, beyond its wishes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Requests {
    /// The details of each wish that has any, by its index in the record.
    pub(crate) by_wish: BTreeMap<usize, RoleRequest>,
    /// The requested changes to job states, by job name.
    pub(crate) updates: BTreeMap<String, JobUpdate>,
}

impl Requests {
    /// Returns the candidates behind the wish at `index`. A wish without details has one default
    /// candidate.
    pub(crate) fn candidates(&self, index: usize) -> &[Candidacy] {
        static BARE: [Candidacy; 1] = [Candidacy::BARE];
        self.by_wish.get(&index).and_then(|request| request.candidates.as_deref()).unwrap_or(&BARE)
    }
}

/// The group and the number of a shard: `("tenants", 7)` for `tenants/7`.
pub(crate) fn shard_of(role: &str) -> Option<(&str, u16)> {
    let (group, number) = role.rsplit_once('/')?;
    let is_canonical = number == "0" || number.starts_with(|first: char| ('1'..='9').contains(&first));
    if is_canonical && !group.is_empty() { Some((group, number.parse().ok()?)) } else { None }
}

/// A range of names that holds all shards of `group`, and few others.
pub(crate) fn shard_names(group: &str) -> Range<String> {
    // The colon follows the digits in ASCII.
    format!("{group}/0")..format!("{group}/:")
}
