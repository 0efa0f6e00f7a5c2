//! Invariant: of the clients that offer to run a scheduled job, the best one gets it.
//!
//! The leader gives the job's lock (`Role`) to one client, its owner. That client must be *fit*: it
//! passes its health check, and its member is not draining (ro-13).
//!
//! In a stable cluster, a new owner must also have the highest priority. If a better client is set
//! to preempt, the owner must be asked to hand over (ro-14). A correct wall clock outranks any
//! priority (sc-13). Rule numbers refer to `docs/protocol.md`.

use gms_core::roles::RoleRow;
use gms_core::{Timestamp, Token};

use crate::client::job::JOB;
use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::progress::quiet_since;

/// Checks each *view*, a version of the members and role owners, when it is first installed.
#[derive(Debug, Default)]
pub(crate) struct BestCandidateOwns {
    /// The fencing token of the newest view that was checked. Each view has a larger one.
    seen: Token,
    /// The role as the view before had it.
    before: Option<RoleRow>,
    /// When a member last joined. The leader skips joiners until they have confirmed their view.
    joined_at: Timestamp,
    tally: Tally,
}

impl Observer for BestCandidateOwns {
    reported_as!("a role goes to its best fit candidate");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let Some(view) = look.processes[by].view().filter(|view| view.token() > self.seen) else {
            return Ok(());
        };
        self.seen = view.token();
        if view.members().last().is_some_and(|m| m.joined_in == view.id()) {
            self.joined_at = look.now;
        }
        let before = std::mem::replace(&mut self.before, view.role(JOB).cloned());
        let Some((role, owner)) = view.role(JOB).and_then(|role| Some((role, role.member()?))) else {
            return Ok(());
        };
        let (all, name, is_new) = (view.candidacies(JOB), view.name_of(&owner), role.since == view.id());
        // Each candidate is a member `m`, and what one of its clients `said` about itself.
        let mut fit = all.iter().filter(|(m, said)| !m.drains && said.report.unfit.is_none());
        let own = fit.clone().filter(|(m, _)| m.id == owner).map(|(_, said)| said.priority).max();
        let Some(own) = own else {
            return if is_new { Err(format!("{name} got the job without a fit candidate")) } else { Ok(()) };
        };
        // A member wins the role with its best fit client. But a preempting candidate has to beat
        // the client that owns the role now, fit or not, and the member lists that one first
        // (ro-13).
        let own = match all.iter().find(|(m, _)| m.id == owner) {
            Some((_, working)) if !is_new => working.priority,
            _ => own,
        };
        // A handover that has begun keeps its target.
        if role.to.or_else(|| before?.to).is_some() || self.tally.admit(self.is_calm(look)).is_none() {
            return Ok(());
        }
        let schedule = view.role_mark(JOB).and_then(|record| record.schedule);
        let has_right_clock = view.member(&owner).is_some_and(|m| m.clock_error_ms().is_none());
        let better = fit.find(|(m, said)| {
            let is_better = match (m.clock_error_ms().is_none(), has_right_clock) {
                // A right clock alone does not let a failing program take the role (sc-13).
                (true, false) => is_new || said.preempts || !said.report.failing,
                (false, true) => false,
                _ => said.priority > own && (is_new || said.preempts),
            };
            said.schedule == schedule && is_better
        });
        let Some((m, said)) = better else { return Ok(()) };
        Err(format!("{name} has the job with priority {own}, and {} waits with {}", m.name, said.priority))
    }
}

impl BestCandidateOwns {
    fn is_calm(&self, look: Look<'_>) -> Result<(), Exemption> {
        let since = quiet_since(look)?.max(self.joined_at);
        Exemption::PacketLoss.when(look.truth.conditions.were_lossy_since(since))?;
        Exemption::Settling.when(look.now < since + look.scenario.member_timeout * 3)
    }
}
