//! Keeps roles (jobs and locks) moving when a member has datagrams but no streams.
//!
//! A role has one owner, named in the view. Each member asks for roles in its *record*, its entry
//! in the view. The voters decide views.
//!
//! Stream messages normally fall back on datagrams. That fails below protocol version 3
//! (`Feature::Notes`), and for some very long messages. The member then looks healthy and keeps its
//! roles, but can't vote, fetch views or update its record. There are three last resorts, and
//! safety depends on none:
//!
//! - Voters push missing view changes to a role's owner in single datagrams.
//! - An owner reports the roles that wait for its record, so that the voters take them away.
//! - A proposer that can't collect votes abandons the view, to bootstrap a new cluster.

use crate::event::ExclusionCause;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::membership::abandon;
use crate::message::{Answers, DatagramBody, FrameBody, Head, Installation, NoteBody};
use crate::roles;
use crate::wire::Feature;

use super::{End, InView};

/// Maximum number of roles that an owner reports in one heartbeat interval. It reports the rest
/// once the voters have taken the first ones away.
const STUCK_ROLES_MAX: usize = 64;

impl InView {
    /// Sends a role's owner the view changes that it lacks, if it can't request them in datagrams.
    //= docs/protocol.md#vw-25
    pub(super) fn help_late_owner(&self, from: MemberId, header: &Head, out: &mut Outbox) {
        let (facts, view, held) = (&self.facts, &self.facts.view, header.view);
        let needs_help = held < view.id()
            // Check the owner's protocol version as well as ours, since the view that it lacks may
            // be the one that changes the version.
            && !(view.has(Feature::Notes) && header.wire.has(Feature::Notes))
            // Give the normal delivery time to succeed first.
            && held < self.roles.installed_ago(facts, facts.timing().request_interval())
            && view.has(Feature::FramesInDatagrams)
            && view.is_voter(&facts.me.id)
            && view.roles_of(from).next().is_some();
        if needs_help {
            // One by one, so that each has a whole datagram.
            for change in self.views.history.since(held, view).unwrap_or_default() {
                out.frame_in_datagram(from, FrameBody::Install(Installation::Changes(vec![change])));
            }
        }
    }

    /// Installs the changes that [`InView::help_late_owner`] sends.
    //= docs/protocol.md#vw-25
    pub(super) fn install_pushed_changes(
        &mut self,
        from: MemberId,
        header: &Head,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let held = self.facts.view.id();
        let FrameBody::Install(changes @ Installation::Changes(_)) = body else { return };
        self.handle_installation(Some(from), changes, out);
        // A heartbeat tells the voters which view we have. Send one only when we reach the sender's
        // view, or they would resend the changes that are still in flight.
        if held < header.view && self.facts.view.id() == header.view {
            // If this view gives us a role, our regular heartbeat could confirm too late to keep
            // it.
            for voter in self.facts.view.voters().filter(|m| !self.facts.is_me(&m.id)) {
                out.datagram(voter.id, DatagramBody::Heartbeat { answers: Answers::Nothing });
            }
        }
    }

    /// Reports to the voters which roles wait for an update of this member's record.
    //= docs/protocol.md#vw-25
    pub(super) fn report_stuck_roles(&mut self, out: &mut Outbox) {
        let facts = &self.facts;
        let stuck = self.roles.absences.stuck_roles(facts, self.own_requests.record(facts));
        for voter in facts.view.voters().filter(|m| !stuck.is_empty() && !facts.is_me(&m.id)) {
            if facts.view.has(Feature::Notes) {
                // Mark the reports as retries, so that they also go in datagrams.
                out.repeat_to(voter.id);
                for role in stuck.iter().take(STUCK_ROLES_MAX) {
                    out.note(voter.id, NoteBody::Stuck(role.clone()));
                }
            } else {
                // The older protocol can't name roles, so report this whole member as absent.
                out.datagram(voter.id, DatagramBody::absence_report(facts.me.id));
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
            self.end.get_or_insert_with(|| End::Excluded(facts.view.id(), ExclusionCause::MajorityElsewhere));
        }
    }
}
