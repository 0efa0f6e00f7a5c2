//! Finds out why a member can't serve a claim, a client's request for a role, a lock or shards.
//!
//! A claim is rejected if it is malformed, conflicts with others or exceeds a limit. Temporary
//! trouble, such as a lost majority, only makes it wait.
//!
//! A try-lock ([`Attempt`]) can't wait, but must not fail because of a stale view. So the member
//! sends the coordinator a new version of its *record*, its entry in the view, which lists the
//! roles that it requests. A view that contains this version is newer than the client's call.
//!
//! A *job* is a role that is neither a lock nor a shard. An *own role* is claimed by the member's
//! own process. `node.turns()` tracks the roles that the member requests and holds.

use crate::event::State;
use crate::model::roles::claim::ClaimRequest;
use crate::model::roles::refusals::ClaimError;
use crate::node::Node;
use crate::roles::{OptionError, Owner, ROLES_MAX, is_role_name, names_max};
use crate::time::Timestamp;
use crate::view::View;

/// What is wrong with the request itself.
pub(super) fn malformed(request: &ClaimRequest) -> Option<ClaimError> {
    if !is_role_name(&request.name, request.shards) {
        return Some(ClaimError::Name(request.name.clone()));
    }
    if let Some(fault) = request.options.fault(request.is_job()) {
        return Some(fault.into());
    }
    if request.kind.is_client && request.options.kill_if_late {
        return Some(OptionError::CannotKill("a client's work runs in another process".into()).into());
    }
    let count = request.shards.filter(|count| !(1..=ROLES_MAX).contains(&usize::from(*count)));
    count.map(ClaimError::NoShardCount).or_else(|| request.options.bad_address().map(ClaimError::Address))
}

/// Returns how the request conflicts with this view. A conflict also ends a client's open claim.
//= docs/protocol.md#cl-5
pub(super) fn conflict(view: &View, request: &ClaimRequest) -> Option<ClaimError> {
    mismatch(request, Some(request.shards.and_then(|_| view.shard_count(&request.name))?))
}

/// Returns how the request conflicts with other requests for its name, which have this shard count.
pub(super) fn mismatch(request: &ClaimRequest, shards: Option<u16>) -> Option<ClaimError> {
    (request.shards != shards).then(|| match request.shards.zip(shards) {
        Some((asked, there)) => ClaimError::ShardCount { group: request.name.clone(), asked, there },
        None => ClaimError::Taken(request.name.clone()),
    })
}

/// Why the member can't ask for one more name.
//= docs/protocol.md#ro-10
pub(super) fn no_room(node: &Node, request: &ClaimRequest) -> Option<ClaimError> {
    if node.turns().overlaps((&request.name, request.shards)) {
        return Some(ClaimError::Taken(request.name.clone()));
    }
    let view = node.view().map(|view| &**view);
    let limit = names_max(view, &node.me().id);
    if node.turns().names() >= limit {
        return Some(ClaimError::TooManyRoles { limit });
    }
    table_full(view?, request)
}

fn table_full(view: &View, request: &ClaimRequest) -> Option<ClaimError> {
    let new = match request.shards {
        Some(count) => usize::from(count).saturating_sub(view.shards(&request.name).count()),
        None => usize::from(view.role(&request.name).is_none()),
    };
    (view.role_count() + new > ROLES_MAX).then_some(ClaimError::TableFull)
}

/// Returns why the member can get no new roles at the moment.
pub(super) fn obstacle(node: &Node) -> Option<ClaimError> {
    match node.state() {
        State::Leaving => Some(ClaimError::Draining),
        _ if node.me().drains => Some(ClaimError::Draining),
        // A member can keep its lease through datagrams while its record, too large for them, does
        // not get through. Three member timeouts are enough even for a new coordinator to accept
        // the record, so after that the member counts as cut off.
        //= docs/protocol.md#vw-25
        _ if node.lease().is_some() => {
            (node.record_waited() > node.member_timeout() * 3).then_some(ClaimError::NoMajority)
        }
        State::Member | State::Resting => Some(ClaimError::Starting),
        State::Joining if node.is_starting() => Some(ClaimError::Starting),
        _ => Some(ClaimError::NoMajority),
    }
}

/// Returns why a request waits, unless the reason is its member's state or another owner.
pub(super) fn wait_reason(node: &Node, request: &ClaimRequest) -> Option<ClaimError> {
    let (view, name) = (node.view()?, &request.name);
    if request.is_job() {
        return view.schedule_conflict(name, request.schedule()).map(ClaimError::from);
    }
    if request.shards.is_some() {
        // For a client, a conflict ends the claim instead.
        return if request.is_own_role() { conflict(view, request) } else { None };
    }
    let is_free = match view.role(name).map(|role| role.owner) {
        None | Some(Owner::Free) => true,
        // Between two local clients, the view briefly still names this member. Report that only if
        // the next view is overdue, or every handover would wake the whole queue twice.
        Some(Owner::Member(id)) => id == node.me().id && node.is_record_overdue(),
        // The last owner may still be working.
        Some(Owner::Blocked) => false,
    };
    (request.kind.is_lock && is_free && node.turns().held(name).is_none()).then_some(ClaimError::Undecided)
}

/// A request that fails instead of waiting if the role or lock is taken.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    /// The version of the member's record when the client asked.
    pub(super) version: u32,
    pub(super) deadline: Timestamp,
}

impl Attempt {
    /// Why it has failed, once that is known.
    //= docs/protocol.md#ro-11
    pub(super) fn failure(self, now: Timestamp, node: &Node, request: &ClaimRequest) -> Option<ClaimError> {
        if let Some(obstacle) = obstacle(node) {
            return Some(obstacle);
        }
        if node.turns().held(&request.name).is_some() {
            return Some(ClaimError::Held { by: Some(node.me().name.clone()) });
        }
        let is_late = now >= self.deadline;
        // Acks renew the lease, so a lease that is half used up shows that the voters don't
        // respond.
        let is_heard = node.lease().is_some_and(|lease| lease.until.since(now) > node.member_timeout() / 2);
        let unanswered =
            is_late.then_some(if is_heard { ClaimError::Undecided } else { ClaimError::NoMajority });
        // An older view may name a holder that had released the lock before the client asked.
        if !node.me().is_newer_than(self.version) {
            return unanswered;
        }
        let Some(view) = node.view() else {
            return unanswered;
        };
        match view.role(&request.name).map(|role| role.owner) {
            Some(Owner::Member(id)) if id != node.me().id => {
                Some(ClaimError::Held { by: Some(view.name_of(&id)) })
            }
            Some(Owner::Blocked) => Some(ClaimError::Held { by: None }),
            Some(Owner::Member(_) | Owner::Free) => unanswered,
            None => table_full(view, request).or_else(|| is_late.then_some(ClaimError::Starting)),
        }
    }
}
