//! The Paxos proposer for the view that follows the installed one.
//!
//! Each view is one instance of single-decree Paxos among the voters. Its value is a change to the
//! previous view, the base. The base's coordinator owns round 0 and skips phase 1, so the usual
//! case takes one round trip. Any other proposer, or a coordinator that was outbid, first collects
//! promises. A ballot's value is never replaced.
//!
//! Two proposers could outbid each other forever. So each backs off by its rank (`place`) in the
//! coordinator succession, the order in which `View::voters` lists the voters.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{Ballot, FrameBody, Refusal};
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;
use crate::view::{Change, View};

use super::acceptor::Acceptor;
use super::succession::MayPropose;

/// What there is to propose at this moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Plan {
    /// No change is pending.
    Nothing,
    /// A change is pending but must wait, until the given time if that is known.
    Wait(Option<Timestamp>),
    /// This change can be proposed now.
    Ready(Change),
}

#[derive(Clone, Default, Debug)]
enum ProposalStage {
    #[default]
    Idle,
    /// Phase 1: it collects promises.
    AwaitingPromises { ballot: Ballot, promised: SmallMap<MemberId, Option<(Ballot, Change)>> },
    /// Between the phases. `value` is what was accepted before, and must be proposed again.
    Promised { ballot: Ballot, value: Option<Change> },
    /// Phase 2: it collects votes.
    Accepting { ballot: Ballot, change: Arc<Change>, accepted: BTreeSet<MemberId> },
}

/// Drives one view's successor to a decision.
#[derive(Clone, Default, Debug)]
pub(crate) struct Proposer {
    stage: ProposalStage,
    /// The highest ballot used here or reported by a voter. The next must be higher, so that one
    /// ballot never carries two values.
    highest: Option<Ballot>,
    /// When to rebuild a plan that had to wait.
    wait_until: Option<Timestamp>,
    retry_at: Option<Timestamp>,
    back_off_until: Timestamp,
    busy_since: Option<Timestamp>,
    /// When the phase under way began.
    requested_at: Timestamp,
}

/// The coordinator's first ballot, which needs no phase 1.
pub(crate) const ROUND_ZERO: Ballot = Ballot { round: 0, place: 0 };

impl Proposer {
    /// Advances the ballot, and returns the change once it is decided. `acceptor` is our own.
    pub(crate) fn advance(
        &mut self,
        facts: &Facts,
        may_propose: MayPropose,
        acceptor: &Acceptor,
        plan: &dyn Fn() -> Plan,
        out: &mut Outbox,
    ) -> Option<Arc<Change>> {
        match &self.stage {
            ProposalStage::Idle => self.advance_idle(facts, may_propose, acceptor, plan, out),
            // We lost the right to propose during phase 1. Our ballot may already have made the
            // rightful proposer back off, so stopping now would delay the view. Continue with the
            // promises in flight, and give up only when we would have to resend.
            ProposalStage::AwaitingPromises { .. }
                if may_propose == MayPropose::No && self.is_retry_due(facts) =>
            {
                self.stand_down()
            }
            ProposalStage::AwaitingPromises { ballot, promised } => {
                if facts.view.is_majority(|m| promised.contains_key(m)) {
                    //= docs/protocol.md#vw-8
                    let ballot = *ballot;
                    let value = accepted_before(facts, promised);
                    self.retry_at = None;
                    self.stage = ProposalStage::Promised { ballot, value };
                    return self.advance(facts, may_propose, acceptor, plan, out);
                }
                self.resend(facts, out);
            }
            //= docs/protocol.md#vw-1
            ProposalStage::Promised { ballot, value } => {
                self.propose(facts, *ballot, value.clone().map_or_else(plan, Plan::Ready), out);
            }
            ProposalStage::Accepting { ballot, change, accepted } => {
                //= docs/protocol.md#vw-3
                if is_decided(facts, accepted) {
                    return Some(Arc::clone(change));
                }
                planted!(ValueChanges => if let Plan::Ready(other) = plan() {
                    let (ballot, accepted) = (*ballot, accepted.clone());
                    self.stage = ProposalStage::Accepting { ballot, change: Arc::new(other), accepted };
                });
                self.resend(facts, out);
            }
        }
        None
    }

    /// A member promised, and says what it accepted before.
    pub(crate) fn handle_promised(
        &mut self,
        from: MemberId,
        ballot: Ballot,
        accepted: Option<(Ballot, Change)>,
    ) {
        if let ProposalStage::AwaitingPromises { ballot: mine, promised } = &mut self.stage
            && *mine == ballot
        {
            promised.insert(from, accepted);
        }
    }

    /// A member accepted.
    pub(crate) fn handle_accepted(&mut self, from: MemberId, ballot: Ballot) {
        if let ProposalStage::Accepting { ballot: mine, accepted, .. } = &mut self.stage
            && *mine == ballot
        {
            accepted.insert(from);
        }
    }

    /// Handles a rejection. If a higher ballot caused it, backs off and starts over.
    pub(crate) fn handle_refused(
        &mut self,
        facts: &Facts,
        ballot: Ballot,
        why: &Refusal,
        rng: &mut fastrand::Rng,
    ) {
        if self.ballot() != Some(ballot) {
            return;
        }
        let Refusal::Promised(higher) = why else { return };
        self.highest = self.highest.max(Some(*higher));
        if *higher > ballot {
            self.stage = ProposalStage::Idle;
            self.retry_at = None;
            // The proposer that is earlier in the succession retries sooner. The step grows with
            // the round, because on a slow network a ballot outlasts the first step.
            let step = facts.timing().retry_interval() / 8 * (1 << higher.round.saturating_sub(3).min(4));
            self.back_off_until = facts.now + step * ballot.place.min(8) + step.mul_f64(rng.f64());
        }
    }

    /// When to call [`Proposer::advance`].
    pub(crate) fn poll_timeout(&self, now: Timestamp) -> Option<Timestamp> {
        let back_off = (self.back_off_until > now).then_some(self.back_off_until);
        let wait = self.wait_until.filter(|until| *until > now);
        [wait, self.retry_at, back_off].into_iter().flatten().min()
    }

    /// Whether nothing is under way.
    pub(crate) const fn is_idle(&self) -> bool {
        matches!(self.stage, ProposalStage::Idle)
    }

    /// Returns when the proposer started trying to gather a majority.
    pub(crate) const fn busy_since(&self) -> Option<Timestamp> {
        self.busy_since
    }

    /// Whether the voters have had half a member timeout to respond in this phase. At the start
    /// of a phase they all look silent.
    //= docs/protocol.md#st-6
    pub(crate) fn are_votes_overdue(&self, facts: &Facts) -> bool {
        facts.now.since(self.requested_at) >= facts.timing().member_timeout / 2
    }

    /// Who has not voted in the ballot under way.
    pub(crate) fn silent_voters(&self, view: &View) -> Vec<MemberId> {
        let ids = view.voters().map(|m| m.id);
        match &self.stage {
            ProposalStage::Idle | ProposalStage::Promised { .. } => Vec::new(),
            ProposalStage::AwaitingPromises { promised, .. } => {
                ids.filter(|id| !promised.contains_key(id)).collect()
            }
            ProposalStage::Accepting { accepted, .. } => ids.filter(|id| !accepted.contains(id)).collect(),
        }
    }

    const fn ballot(&self) -> Option<Ballot> {
        match &self.stage {
            ProposalStage::Idle => None,
            ProposalStage::AwaitingPromises { ballot, .. }
            | ProposalStage::Promised { ballot, .. }
            | ProposalStage::Accepting { ballot, .. } => Some(*ballot),
        }
    }

    fn advance_idle(
        &mut self,
        facts: &Facts,
        may_propose: MayPropose,
        acceptor: &Acceptor,
        plan: &dyn Fn() -> Plan,
        out: &mut Outbox,
    ) {
        if may_propose == MayPropose::No || facts.now < self.back_off_until {
            return;
        }
        let is_round_zero = |b: Ballot| b == ROUND_ZERO;
        let has_accepted = acceptor.accepted().is_some();
        let round_zero_is_free =
            acceptor.promised().is_none_or(is_round_zero) && self.highest.is_none_or(is_round_zero);
        if may_propose == MayPropose::AsCoordinator && round_zero_is_free && !has_accepted {
            return self.propose(facts, ROUND_ZERO, plan(), out);
        }
        // A change that our own acceptor has accepted may already be decided. Run a ballot to
        // finish it, even if we have nothing new to propose.
        if has_accepted || plan() != Plan::Nothing {
            self.start_phase_1(facts, acceptor, out);
        }
    }

    /// Proposes as soon as the plan is ready. What arrives during this round goes into the next
    /// view together.
    //= docs/protocol.md#vw-1
    fn propose(&mut self, facts: &Facts, ballot: Ballot, plan: Plan, out: &mut Outbox) {
        match plan {
            Plan::Nothing => self.stand_down(),
            Plan::Wait(again) => self.wait_until = again,
            Plan::Ready(change) => self.start_phase_2(facts, ballot, change, out),
        }
    }

    //= docs/protocol.md#st-8
    fn start_phase_1(&mut self, facts: &Facts, acceptor: &Acceptor, out: &mut Outbox) {
        let Some(place) = facts.view.succession_rank(&facts.me.id) else { return };
        let place = u32::try_from(place).unwrap_or(u32::MAX);
        let seen = self.highest.max(acceptor.promised());
        let mut ballot = Ballot { round: seen.map_or(1, |b| b.round.max(1)), place };
        if seen.is_some_and(|b| b >= ballot) {
            // Only a bogus message can exhaust the rounds. Give up rather than reuse a ballot.
            let Some(round) = ballot.round.checked_add(1) else { return self.stand_down() };
            ballot.round = round;
        }
        self.highest = Some(ballot);
        self.wait_until = None;
        self.busy_since.get_or_insert(facts.now);
        self.requested_at = facts.now;
        self.stage = ProposalStage::AwaitingPromises { ballot, promised: SmallMap::new() };
        self.send(facts, out);
    }

    fn start_phase_2(&mut self, facts: &Facts, ballot: Ballot, change: Change, out: &mut Outbox) {
        self.wait_until = None;
        self.busy_since.get_or_insert(facts.now);
        self.requested_at = facts.now;
        self.stage = ProposalStage::Accepting { ballot, change: Arc::new(change), accepted: BTreeSet::new() };
        self.send(facts, out);
    }

    fn is_retry_due(&self, facts: &Facts) -> bool {
        self.retry_at.is_none_or(|at| at <= facts.now)
    }

    fn resend(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.is_retry_due(facts) {
            self.silent_voters(&facts.view).into_iter().for_each(|voter| out.repeat_to(voter));
            self.send(facts, out);
        }
    }

    /// Asks everyone who has not answered in the ballot under way.
    fn send(&mut self, facts: &Facts, out: &mut Outbox) {
        self.retry_at = Some(facts.now + facts.timing().retry_interval());
        let (base, base_digest) = (facts.view.id(), facts.view.digest());
        let ids = facts.view.voters().map(|m| m.id);
        match &self.stage {
            ProposalStage::Idle | ProposalStage::Promised { .. } => {}
            ProposalStage::AwaitingPromises { ballot, promised } => {
                for to in ids.filter(|id| !promised.contains_key(id)) {
                    out.frame(to, FrameBody::RequestPromise { ballot: *ballot, base, base_digest });
                }
            }
            ProposalStage::Accepting { ballot, change, accepted } => {
                // Peers get updated member records as deltas against the base, where possible.
                let short = facts.view.shorten(change);
                for to in ids.filter(|id| !accepted.contains(id)) {
                    let change = if facts.is_me(&to) { Change::clone(change) } else { short.clone() };
                    out.frame(to, FrameBody::RequestAccept { ballot: *ballot, change });
                }
            }
        }
    }

    fn stand_down(&mut self) {
        self.stage = ProposalStage::Idle;
        self.retry_at = None;
        self.wait_until = None;
        self.busy_since = None;
    }
}

#[cfg(test)]
mod testing;
/// Returns the change with the highest ballot among the promises. Ignores changes that don't apply
/// to the base, since no correct voter accepts those.
//= docs/protocol.md#vw-8
fn accepted_before(facts: &Facts, promised: &SmallMap<MemberId, Option<(Ballot, Change)>>) -> Option<Change> {
    planted!(AcceptedIgnored => return None);
    let is_sound = |found: &&(Ballot, Change)| facts.view.apply(&found.1).is_ok();
    let found = promised.values().flatten().filter(is_sound).max_by_key(|(ballot, _)| *ballot);
    found.map(|(_, change)| change.clone())
}

//= docs/protocol.md#vw-3
fn is_decided(facts: &Facts, accepted: &BTreeSet<MemberId>) -> bool {
    planted!(OneVoteDecides => return !accepted.is_empty());
    facts.view.is_majority(|m| accepted.contains(m))
}

#[cfg(test)]
mod tests;
