//! The member list for programs that act on it, such as load balancers.
//!
//! A [`View`] also describes a member that is joining or cut off, whose list is empty or old. A
//! [`MemberList`] comes only from a member that is in contact with its cluster, unless the follower asks for
//! a stale one to learn which peers are late with heartbeats (*early warnings*). A *serving list* has only
//! the members that should get requests.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use gms_core::followers::{PoolChoice, service_key};
use gms_core::member::tags;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::services::{entry_in, selected_by};
use crate::view::{Member, MemberStatus, State, View};

/// How many members a serving list's version names. It has to fit into a URL.
const LISTED_MAX: usize = 256;

/// Which list to wait for.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MembersQuery {
    /// The tags that a member must have, as `KEY=VALUE,KEY=VALUE`.
    #[schema(nullable = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// The `version` that you have. The answer waits until the list differs from it.
    #[schema(nullable = false)]
    pub after: Option<String>,
    /// The longest wait, after which you get the same list. The default is 5000, and more than 60000 counts as 60000.
    #[schema(nullable = false)]
    pub wait_ms: Option<u64>,
    /// The `cluster_id` of your list. A member that is cut off in that cluster then gives its `stale` list, instead of 503.
    #[schema(nullable = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_of: Option<String>,
}

/// Which serving list to wait for.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ServingQuery {
    /// The tags that a member must have, as `KEY=VALUE,KEY=VALUE`.
    #[schema(nullable = false)]
    pub tag: Option<String>,
    /// The `version` that you have. Send it after errors too: it tells a restarted member who served.
    #[schema(nullable = false)]
    pub after: Option<String>,
    /// As for `/v1/members`.
    #[schema(nullable = false)]
    pub wait_ms: Option<u64>,
    /// As for `/v1/members`.
    #[schema(nullable = false)]
    pub stale_of: Option<String>,
}

/// The current members.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberList {
    /// Changes with the members, but not with their silence, round trip or loss.
    pub version: String,
    /// Changes whenever the cluster is founded.
    pub cluster_id: String,
    /// The view's fencing token. An older list of the same cluster has a smaller one.
    pub token: u64,
    /// The member that answers.
    pub me: String,
    /// The members, in ring order.
    pub members: Vec<Member>,
    /// Why the list is only a best guess, or why no member has the tags, for your log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Whether the member lacks a majority, so that only its early warnings are current. Only with `stale_of`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// Whether a serving list is empty, but its members may just be starting. Don't replace a stored list with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaited: bool,
    /// In a serving list, the IP addresses of hosts that were removed for silence. End the requests that wait there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// Whether the cluster is in its startup grace period, so that members may still be missing.
    #[serde(skip)]
    pub forming: bool,
    /// See [`View::partial`].
    #[serde(skip)]
    pub(crate) partial: Option<String>,
}

/// Says why a member in contact with its cluster has no current list.
pub(crate) const WITHHOLDS: &str = "has changed clusters, and waits for its former members to follow";

/// Returns the view's list, or says why it is not current.
pub fn current_list(view: &View) -> Result<MemberList, String> {
    let why = match &view.state {
        State::Member | State::Resting if view.stale != Some(true) => return Ok(MemberList::new(view, None)),
        State::Joining => "has not joined a cluster yet (see gms status)",
        State::Resting => WITHHOLDS,
        State::Excluded => "was removed from its cluster (see gms status)",
        State::Leaving => "is leaving its cluster",
        State::Unknown(_) => "is in a state that this release does not know",
        _ => "is cut off from the majority of the voters (see gms status)",
    };
    Err(format!("{} {why}", view.me))
}

/// Like [`current_list`], but a member that is cut off in the cluster `stale_of` gives a stale list.
pub fn list_or_stale(view: &View, stale_of: Option<&str>) -> Result<MemberList, String> {
    let is_wanted =
        view.state == State::Isolated && stale_of.is_some() && stale_of == view.cluster_id.as_deref();
    current_list(view).or_else(|why| if is_wanted { Ok(MemberList::new(view, Some(why))) } else { Err(why) })
}

/// Says what tags there are, if the `filter` selects none of the `members`.
pub fn explain_no_match(members: &[Member], filter: &[(String, String)]) -> Option<String> {
    if members.iter().any(|it| selected_by(it, filter).is_some()) {
        return None;
    }
    tags::explain_no_match(filter, members.iter().map(|it| Vec::from_iter(it.tags.clone())))
}

/// Keeps only the members that the `filter` selects.
pub fn filter_by_tags(list: &mut MemberList, filter: &[(String, String)]) {
    if filter.is_empty() {
        return;
    }
    list.add_warning(explain_no_match(&list.members, filter));
    list.members = list.members.iter().filter_map(|it| selected_by(it, filter)).collect();
    // What follows the hash describes the whole list, for `shrinks_by_restart`.
    let hash_end = list.version.find('.').unwrap_or(list.version.len());
    list.version.replace_range(..hash_end, &hash_of(&list.members, list.warning.as_deref()));
}

fn hash_of(members: &[Member], warning: Option<&str>) -> String {
    let facts: Vec<_> = members.iter().map(without_measurements).collect();
    let mut hasher = DefaultHasher::new();
    (serde_json::to_string(&facts).expect("all keys are text"), warning).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Turns a list into the serving list of the `pool` with these tags.
pub fn narrow(list: &mut MemberList, pool: &[(String, String)], choice: PoolChoice) {
    let ids: BTreeSet<_> = choice.members.iter().map(|it| it.id.to_string()).collect();
    let chosen = list.members.iter().filter(|it| ids.contains(&it.id));
    list.members = chosen.filter_map(|it| entry_in(it, pool)).collect();
    list.add_warning(choice.warning);
    list.awaited = choice.is_awaited;
    list.lost = choice.lost.iter().map(ToString::to_string).collect();
    let mut hasher = DefaultHasher::new();
    for member in &list.members {
        (&member.id, Vec::from_iter(member.tags.iter()), member.quiet).hash(&mut hasher);
    }
    (&list.warning, &list.lost).hash(&mut hasher);
    list.version = format!("{:016x}", hasher.finish());
    list.version.extend(choice.members.iter().take(LISTED_MAX).map(|it| format!("-{:x}", service_key(it))));
}

/// Returns the keys of the members that a serving list's version names.
pub fn listed_in(version: &str) -> Vec<u32> {
    version.split('-').skip(1).take(LISTED_MAX).filter_map(|key| u32::from_str_radix(key, 16).ok()).collect()
}

/// Whether `list` is partial, and at most half as long as the one with this `version` from another process.
pub fn shrinks_by_restart(list: &MemberList, version: &str) -> bool {
    let mut parts = version.split('.').skip(1);
    let size = parts.next().and_then(|size| size.parse::<usize>().ok()).unwrap_or(0);
    list.partial.is_some() && list.partial.as_deref() != parts.next() && list.members.len() * 2 <= size
}

impl MemberList {
    fn add_warning(&mut self, more: Option<String>) {
        self.warning = self.warning.take().into_iter().chain(more).reduce(|a, b| format!("{a}; {b}"));
    }

    fn new(view: &View, why_stale: Option<String>) -> Self {
        let mut members = view.members.clone();
        if why_stale.is_some() {
            // A member that is cut off suspects healthy peers, and a follower may filter by that.
            members.iter_mut().for_each(|member| member.status = MemberStatus::Alive);
        }
        let mut version = hash_of(&members, why_stale.as_deref());
        if view.members_only {
            version = format!("{version}.{}.{}", members.len(), view.partial.as_deref().unwrap_or("0"));
        }
        Self {
            version,
            partial: view.partial.clone(),
            cluster_id: view.cluster_id.clone().unwrap_or_default(),
            token: view.token.unwrap_or_default(),
            me: view.me.clone(),
            members,
            stale: why_stale.is_some(),
            warning: why_stale,
            awaited: false,
            lost: Vec::new(),
            forming: view.state == State::Resting,
        }
    }
}

/// Says why a list that is forming has to wait.
pub const FORMING: &str = "the cluster has just started, and members may still be joining";

/// Returns a copy without the numbers that change all the time.
pub fn without_measurements(member: &Member) -> Member {
    Member { silent_for_ms: 0, rtt_us: None, loss_in: 0.0, loss_out: 0.0, ..member.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joiner_is_sent_to_status() {
        let view = crate::testing::sample(serde_json::json!({ "me": "a", "state": "joining" }));
        assert_eq!(current_list(&view).unwrap_err(), "a has not joined a cluster yet (see gms status)");
    }
}
