//! Who acts for the cluster where the coordinator can't, or does nothing.
//!
//! Four questions sound alike. All follow the order of office:
//!
//! | question | answer |
//! | --- | --- |
//! | `Facts::is_coordinator` | whom the view names, whatever has happened since |
//! | `Health::first_in_office` | the first whom this member does not suspect: requests go there |
//! | `Health::is_acting_checker` | whether this member runs final checks. Signs of trouble before it are enough: a check harms nobody |
//! | [`may_propose`] | whether this member may propose a view. That takes verdicts |

use crate::facts::Facts;
use crate::member::MemberId;
use crate::time::Timestamp;

/// Why this member may propose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MayPropose {
    /// It may not.
    No,
    /// The view names it.
    AsCoordinator,
    /// Everyone before it in office is out of the way, or leaves work undone.
    AsSuccessor,
}

/// Whether the view names this member as its coordinator, or everyone before it in office is out of the way: proved dead or silent,
/// cut off, or passed over because work has been left undone for too long. A role that has been `waiting_since` some moment
/// can't wait that long: the holders step in one shortly after the other.
//= docs/protocol.md#st-8
pub(super) fn may_propose(
    facts: &Facts,
    waiting_since: Option<Timestamp>,
    has_verdict: impl Fn(&MemberId) -> bool,
) -> MayPropose {
    let Some(place) = facts.view.office_place(&facts.me.id) else { return MayPropose::No };
    if place == 0 {
        return MayPropose::AsCoordinator;
    }
    let is_cut_off = |id: &MemberId| facts.contacts.get(id).is_some_and(|record| record.flags().isolated);
    let able = facts.view.office().take(place).filter(|m| !has_verdict(&m.id) && !is_cut_off(&m.id)).count();
    let turn = facts.timing().member_timeout / 20 * u32::try_from(able).expect("seats are few");
    // Such a coordinator keeps its lease and its office, but may need a retry for each view.
    let patience = facts.timing().reaction_time() / if facts.doubts_coordinator { 2 } else { 1 };
    let steps_in = waiting_since.is_some_and(|since| facts.now >= since + patience + turn);
    if able <= facts.passed_over || steps_in { MayPropose::AsSuccessor } else { MayPropose::No }
}

/// How many able members before this one in office may be passed over: one for each 2 T for which the oldest suspicion, join,
/// leave, removal or half-decided view has waited, since `undone_since`. A view that leaves the work undone does not begin that
/// time anew.
//= docs/protocol.md#st-8
pub(crate) fn count_passed_over(facts: &Facts, undone_since: Option<Timestamp>) -> usize {
    planted!(IdleCoordinatorStays => return 0);
    let waited = facts.now.since(undone_since.unwrap_or(facts.now));
    let patience = facts.timing().member_timeout * 2;
    usize::try_from(waited.as_nanos() / patience.as_nanos()).unwrap_or(usize::MAX)
}
