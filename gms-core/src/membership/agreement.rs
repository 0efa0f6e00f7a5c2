//! Agreement on the view after the installed one: what this member votes for, and what it proposes. All of it ends with the view.

use std::sync::Arc;

use fastrand::Rng;

use crate::evidence::Verdict;
use crate::facts::Facts;
use crate::health::VerdictInForce;
use crate::member::MemberId;
use crate::message::{Ballot, FenceTarget, Refusal, UnfinishedReason};
use crate::outbox::Outbox;
use crate::time::Timestamp;
use crate::timer::{Earliest, WakeReason};
use crate::view::Change;

use super::acceptor::Acceptor;
use super::fence_requests::FenceRequests;
use super::fence_votes::FenceVotes;
use super::plan::{self, Agenda};
use super::proposer::Proposer;
use super::succession::{self, MayPropose};
use super::unfinished::{SignsOfUnfinished, Unfinished};

/// This member's votes, and its attempts to decide.
#[derive(Debug)]
pub(crate) struct Agreement {
    /// Votes for changes.
    pub(crate) acceptor: Acceptor,
    /// Votes that a member may be removed for silence.
    pub(crate) fence_votes: FenceVotes,
    pub(crate) proposer: Proposer,
    /// What the proposer needs before it removes somebody for silence.
    pub(crate) fence_requests: FenceRequests,
    unfinished: Unfinished,
    rng: Rng,
}

impl Agreement {
    /// No votes yet, and nothing proposed.
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            acceptor: Acceptor::default(),
            fence_votes: FenceVotes::default(),
            proposer: Proposer::new(),
            fence_requests: FenceRequests::default(),
            unfinished: Unfinished::default(),
            rng,
        }
    }

    /// Another view takes the place of that in `facts`, and everything begins anew; `changes_nobody` tells that the change was empty.
    pub(crate) fn end_view(&mut self, facts: &Facts, changes_nobody: bool) {
        self.unfinished.handle_view_installed(self.signs_of_unfinished(facts), changes_nobody);
        self.acceptor = Acceptor::default();
        self.fence_votes.lift_all();
        self.proposer = Proposer::new();
        self.fence_requests.reset();
    }

    /// Whether nothing is voted on and nothing proposed.
    pub(crate) fn is_idle(&self) -> bool {
        self.proposer.is_idle() && self.acceptor.accepted().is_none() && self.fence_requests.is_idle()
    }

    /// Drives fences and the proposer as far as they go at this moment. Returns the change if one is decided.
    pub(crate) fn advance(
        &mut self,
        facts: &Facts,
        agenda: Agenda<'_>,
        out: &mut Outbox,
    ) -> Option<Arc<Change>> {
        let has_verdict = |id: &MemberId| agenda.verdicts.iter().any(|(member, _)| *member == id);
        let may_propose = succession::may_propose(facts, agenda.roles.waiting_since(), has_verdict);
        let to_fence = if may_propose == MayPropose::No { Vec::new() } else { self.to_fence(facts, agenda) };
        self.fence_requests.sync(facts, &to_fence, out);
        self.fence_requests.handle_timeout(facts, out);
        let fences = &self.fence_requests;
        self.proposer.advance(facts, may_propose, &self.acceptor, &|| plan::build(facts, agenda, fences), out)
    }

    /// Who is to be removed for silence, where enough members can vote for that.
    fn to_fence(&self, facts: &Facts, agenda: Agenda<'_>) -> Vec<FenceTarget> {
        let leaves = |id: &MemberId| agenda.requests.leavers().any(|leaver| leaver == *id);
        let is_wanted = |(id, verdict): &&(&MemberId, &VerdictInForce)| {
            verdict.evidence.verdict != Verdict::Gone
                && !leaves(id)
                && self.fence_requests.can_suffice(facts, id)
        };
        let target = |(id, verdict): &(&MemberId, &VerdictInForce)| FenceTarget {
            member: **id,
            check: verdict.check,
            age: facts.now.since(verdict.began),
        };
        agenda.verdicts.iter().filter(is_wanted).map(target).collect()
    }

    /// A member refused to vote.
    pub(crate) fn handle_refused(&mut self, facts: &Facts, ballot: Ballot, why: &Refusal) {
        self.proposer.handle_refused(facts, ballot, why, &mut self.rng);
    }

    /// Who has not voted, where this member has tried to decide for R.
    //= docs/protocol.md#vw-16
    pub(crate) fn missing_voters(&self, facts: &Facts) -> Option<Vec<MemberId>> {
        let patience = facts.timing().removal_silence();
        let is_stuck = self.proposer.busy_since().is_some_and(|since| facts.now.since(since) >= patience);
        is_stuck.then(|| self.proposer.silent_voters(&facts.view))
    }

    /// Why another view is due although nobody comes or goes, if it is. Called once a heartbeat interval.
    //= docs/protocol.md#vw-23
    pub(crate) fn look_for_unfinished(&mut self, facts: &Facts) -> Option<UnfinishedReason> {
        self.unfinished.update(facts.now, facts.timing(), self.signs_of_unfinished(facts))
    }

    fn signs_of_unfinished(&self, facts: &Facts) -> SignsOfUnfinished {
        SignsOfUnfinished {
            accepted: self.acceptor.accepted().map(|a| a.since),
            fenced: self.fence_votes.oldest_grant(),
            isolated_among_many: facts.isolated && facts.hears_majority,
        }
    }

    /// This member came to hold its seat, or the seed list changed.
    //= docs/protocol.md#st-4
    pub(crate) fn delay_fence_votes(&mut self, facts: &Facts) {
        self.fence_votes.grant_from(facts.now + facts.timing().removal_silence());
    }

    /// When to go on, and with what.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<(Timestamp, WakeReason)> {
        let mut next = Earliest::new();
        next.note(self.fence_votes.poll_timeout(facts), WakeReason::Fence);
        next.note(self.fence_requests.poll_timeout(), WakeReason::Proposal);
        next.note(self.proposer.poll_timeout(facts.now), WakeReason::Proposal);
        next.get()
    }
}
