//! Keeps roles (jobs and locks) moving when a member has datagrams but no streams.
//!
//! A role has one owner, named in the view. Each member asks for roles in its *record*, its entry
//! in the view. The voters decide views.
//!
//! Stream messages normally fall back on datagrams. That fails for some very long messages. The
//! member then looks healthy and keeps its roles, but can't vote, fetch views or update its record.
//! There are two last resorts, and safety depends on neither:
//!
//! - An owner reports the roles that wait for its record, so that the voters take them away.
//! - A proposer that can't collect votes abandons the view, to bootstrap a new cluster.

use crate::event::ExclusionCause;
use crate::io::outbox::Outbox;
use crate::membership::abandon;
use crate::message::NoteBody;
use crate::roles;

use super::{InView, MembershipEnd};

/// Maximum number of roles that an owner reports in one heartbeat interval. It reports the rest
/// once the voters have taken the first ones away.
const STUCK_ROLES_MAX: usize = 64;

impl InView {
    /// Reports to the voters which roles wait for an update of this member's record.
    //= docs/protocol.md#vw-25
    pub(super) fn report_stuck_roles(&mut self, out: &mut Outbox) {
        let facts = &self.facts;
        let stuck = self.roles.absences.stuck_roles(facts, self.own_requests.record(facts));
        for voter in facts.view.voters().filter(|m| !stuck.is_empty() && !facts.is_me(&m.id)) {
            // Mark the reports as retries, so that they also go in datagrams.
            out.repeat_to(voter.id);
            for role in stuck.iter().take(STUCK_ROLES_MAX) {
                out.note(voter.id, NoteBody::Stuck(role.clone()));
            }
        }
    }

    /// Abandons a view that can't be changed, once a role has no working owner.
    ///
    /// It waits for that because a new cluster interrupts all owners.
    //= docs/protocol.md#vw-25
    pub(super) fn abandon_view_if_stuck(&mut self) {
        let facts = &self.facts;
        if !self.agreement.proposer.are_votes_overdue(facts) {
            return;
        }
        let Some(silent_voters) = self.agreement.missing_voters(facts) else { return };
        let condemned = abandon::unable_to_work(facts, &self.seeds, self.health.verdicts());
        // The view is wedged if it can't decide, but its responding voters could form a new cluster
        // with processes that wait to join.
        if abandon::is_wedged(facts, &self.seeds, &silent_voters)
            && roles::has_idle_role(facts, &self.requested_records(), &self.roles, &condemned)
        {
            self.end.get_or_insert_with(|| {
                MembershipEnd::Excluded(facts.view.id(), ExclusionCause::MajorityElsewhere)
            });
        }
    }
}
