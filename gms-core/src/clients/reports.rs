//! What a client says about itself and its schedule, and the news that only concerns its claim.

use crate::node::Node;
use crate::roles::{Entry, OptionError, Report};
use crate::time::Timestamp;
use crate::token::Token;

use super::{ClaimError, ClaimId, ClaimState, Clients};

impl Clients {
    /// Replaces the client's report. It renews nothing.
    ///
    /// # Errors
    ///
    /// The claim has ended, or is for a lock or shards.
    pub fn report(
        &mut self,
        now: Timestamp,
        node: &Node,
        id: ClaimId,
        report: Report,
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get_mut(&id).ok_or(ClaimError::Expired)?;
        if !claim.request.is_job() {
            return Err(OptionError::OnlyForRoles.into());
        }
        claim.request.options.candidate.set_report(report);
        self.queues.entry(claim.request.name.clone()).and_modify(|queue| queue.is_ranked = true);
        self.touched.insert(claim.request.name.clone());
        claim.state(now, node)
    }

    /// Passes an entry on to the cluster, if it is for the client's turn. It renews nothing.
    ///
    /// # Errors
    ///
    /// The claim has ended, or has no schedule.
    pub fn propose(
        &self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        entry: Entry,
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get(&id).ok_or(ClaimError::Expired)?;
        claim.request.schedule().ok_or(OptionError::NoSchedule)?;
        let role = &claim.request.name;
        // The member keeps the newest entry, so one from the future would shut out all others.
        let is_known = node.view().is_some_and(|view| entry.after <= view.token());
        if is_known && claim.loans.get(role).is_some_and(|loan| loan.token == entry.turn) {
            node.turns_mut().propose(role, entry);
        }
        claim.state(now, node)
    }

    /// Like [`close`](Self::close), for a client that is provably dead. Its job stays visible.
    pub fn close_dead(&mut self, node: &mut Node, id: ClaimId) -> Vec<(String, Token)> {
        self.claims.entry(id).and_modify(|claim| claim.is_lost = true);
        self.close(node, id)
    }

    /// Tells clients of a new view's progress and obstacles.
    pub(super) fn follow_outlooks(&mut self, node: &Node) {
        let Some(view) = node.view() else { return };
        let (scheduled, mut changed) = (view.scheduled_roles(), Vec::new());
        for (id, claim) in &mut self.claims {
            // Most views are about other names, and must cost a plain role next to nothing.
            let may_differ = claim.request.kind.is_lock
                || scheduled.contains(claim.request.name.as_str())
                || claim.outlook != (None, None);
            if may_differ && claim.update_outlook(node) {
                changed.push(*id);
                // The schedule in force decides who is next in line.
                self.touched.extend(claim.request.is_job().then(|| claim.request.name.clone()));
            }
        }
        changed.into_iter().for_each(|id| self.announce(id));
    }
}
