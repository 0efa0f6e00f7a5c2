//! Decides when a voter takes over from a coordinator that is dead, cut off or idle.
//!
//! There is no election. The succession order (`View::voters`) is the coordinator, then the other
//! voters, oldest first. A voter may propose the next view once each predecessor has a verdict, or
//! reports that it is cut off from the majority. A suspect gets a verdict when it fails the "final
//! check", the failure detector's last direct test.
//!
//! A live coordinator may also do nothing, so overdue work lets voters skip ("pass over") their
//! predecessors one by one. Paxos keeps competing proposers safe.
//!
//! | related function | what it returns |
//! | --- | --- |
//! | `Facts::is_coordinator` | whether the view names this member, whatever happened since |
//! | `Health::acting_coordinator` | the first voter that we don't suspect; requests go there |
//! | `Health::is_acting_checker` | whether we run final checks; suspicion suffices for that |
//! | [`may_propose`] | whether we may propose a view; that takes verdicts |

use crate::facts::Facts;
use crate::member::MemberId;
use crate::time::Timestamp;

/// Why this member may propose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MayPropose {
    /// It may not.
    No,
    /// The view names it as coordinator.
    AsCoordinator,
    /// All its predecessors have failed or left work undone.
    AsSuccessor,
}

/// Returns whether this member may propose the next view.
///
/// `waiting_since` is since when a role (a job or lock) has needed a decision. That is more urgent
/// than other work, so the voters step in at short, staggered intervals.
//= docs/protocol.md#st-8
pub(super) fn may_propose(
    facts: &Facts,
    waiting_since: Option<Timestamp>,
    has_voted: bool,
    has_verdict: impl Fn(&MemberId) -> bool,
) -> MayPropose {
    let Some(rank) = facts.view.succession_rank(&facts.me.id) else { return MayPropose::No };
    if rank == 0 {
        return MayPropose::AsCoordinator;
    }
    let is_isolated = |id: &MemberId| facts.contacts.get(id).is_some_and(|record| record.flags().isolated);
    let predecessors =
        || facts.view.voters().take(rank).map(|m| m.id).filter(|id| !has_verdict(id) && !is_isolated(id));
    let able = predecessors().count();
    let stagger = facts.timing().member_timeout / 20 * u32::try_from(able).expect("seats are few");
    // If datagrams or streams to the coordinator seem broken, wait only half as long. Such a
    // coordinator is not removed, but it is slow, because each of its views may need a retry.
    let timeout = facts.timing().reaction_time() / if facts.doubts_coordinator { 2 } else { 1 };
    let steps_in = waiting_since.is_some_and(|since| facts.now >= since + timeout + stagger)
        // Owners may lose their leases while a change stays half decided, so that can't wait.
        && (has_voted || !is_succession_under_way(facts, predecessors()));
    if able <= facts.passed_over || steps_in { MayPropose::AsSuccessor } else { MayPropose::No }
}

/// Whether the first of these voters is in its final check, which another of them runs.
///
/// A later voter that took over now would start that check again, and so delay the removal. It may
/// well have seen a role wait first, for example because its wall clock is ahead.
fn is_succession_under_way(facts: &Facts, mut voters: impl Iterator<Item = MemberId>) -> bool {
    let t = facts.timing().member_timeout;
    let Some(first) = voters.next().and_then(|id| facts.contacts.get(&id)) else { return false };
    // The check takes a quarter of `t`, and the checker may have heard one more heartbeat than we.
    (t..t * 3 / 2).contains(&first.silence(facts.now)) && voters.any(|id| facts.is_heard_lately(&id))
}

/// Returns how many live predecessors to skip: one per two member timeouts since `undone_since`.
///
/// That is when the oldest pending suspicion, join, leave, removal or unfinished decision arose.
/// A view that leaves the work undone does not reset it.
//= docs/protocol.md#st-8
pub(crate) fn count_passed_over(facts: &Facts, undone_since: Option<Timestamp>) -> usize {
    planted!(IdleCoordinatorStays => return 0);
    let waited = facts.now.since(undone_since.unwrap_or(facts.now));
    let timeout = facts.timing().member_timeout * 2;
    usize::try_from(waited.as_nanos() / timeout.as_nanos()).unwrap_or(usize::MAX)
}
