//! The member list for programs that act on it, such as load balancers.
//!
//! A [`View`] also describes a member that is joining or cut off, whose list is empty or old. A
//! [`MemberList`] comes only from a member that is in contact with its cluster.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::view::{Member, State, View};

/// Which list to wait for.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MembersQuery {
    /// The `version` that you have. The answer waits until the list differs from it.
    #[schema(nullable = false)]
    pub after: Option<String>,
    /// The longest wait, after which you get the same list. The default is 5000, and more than 60000 counts as 60000.
    #[schema(nullable = false)]
    pub wait_ms: Option<u64>,
}

/// The current members.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberList {
    /// Changes with the members, but not with their silence, round trip or loss.
    pub version: String,
    /// Changes whenever the cluster is founded.
    pub cluster_id: String,
    /// The view's fencing token. An older list has a smaller one.
    pub token: u64,
    /// The member that answers.
    pub me: String,
    /// The members, in ring order.
    pub members: Vec<Member>,
    /// Whether the cluster is in its startup grace period, so that members may still be missing.
    #[serde(skip)]
    pub forming: bool,
}

/// Says why a member in contact with its cluster has no current list.
pub(crate) const WITHHOLDS: &str = "has changed clusters, and waits for its former members to follow";

/// Returns the view's list, or says why it is not current.
pub fn current_list(view: &View) -> Result<MemberList, String> {
    let why = match &view.state {
        State::Member | State::Resting if view.stale != Some(true) => return Ok(MemberList::new(view)),
        State::Joining if view.voters.is_some() => "has not joined a cluster yet (see gms status)",
        State::Joining => "has not joined a cluster yet (see gms seeds)",
        State::Resting => WITHHOLDS,
        State::Excluded => "was removed from its cluster (see gms status)",
        State::Leaving => "is leaving its cluster",
        State::Unknown(_) => "is in a state that this release does not know",
        _ if view.voters.is_some() => "is cut off from the majority of the voters (see gms status)",
        _ => "is cut off from the majority of the seeds (see gms status)",
    };
    Err(format!("{} {why}", view.me))
}

impl MemberList {
    fn new(view: &View) -> Self {
        let facts: Vec<_> = view.members.iter().map(without_measurements).collect();
        let mut hasher = DefaultHasher::new();
        serde_json::to_string(&facts).expect("all keys are text").hash(&mut hasher);
        Self {
            version: format!("{:016x}", hasher.finish()),
            cluster_id: view.cluster_id.clone().unwrap_or_default(),
            token: view.token.unwrap_or_default(),
            me: view.me.clone(),
            members: view.members.clone(),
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
