//! This member's part in deciding the next view.
//!
//! Each view is one instance of Paxos, so this module holds an acceptor and a proposer. Removing a
//! silent member takes an extra step, because it may be alive behind a partition. The proposer
//! first collects removal votes from a majority. Each says that the voter has not heard the suspect
//! for the removal timeout (R), and has stopped renewing its lease.
//!
//! Ballots and votes apply to one view, and only the next view clears them. If a proposer dies
//! halfway, `unfinished` notices the leftovers, so that this member can request another view.
//!
//! A "verdict" is the failure detector's finding that a suspect has failed. `Gone` means that its
//! process is proved dead, so its removal needs no removal votes.

use std::sync::Arc;

use fastrand::Rng;

use crate::evidence::Verdict;
use crate::facts::Facts;
use crate::health::VerdictInForce;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{Ballot, Refusal, RemovalTarget, UnfinishedReason};
use crate::time::Timestamp;
use crate::time::timer::{Earliest, WakeReason};
use crate::view::Change;

use super::acceptor::Acceptor;
use super::plan::{self, Agenda};
use super::proposer::Proposer;
use super::removal_vote_requests::RemovalVoteRequests;
use super::removal_votes::RemovalVotes;
use super::succession::{self, MayPropose};
use super::unfinished::{Symptoms, Unfinished};

/// This member's votes, and its attempts to decide.
#[derive(Debug)]
pub(crate) struct Agreement {
    /// Votes for changes.
    pub(crate) acceptor: Acceptor,
    /// Votes that a member may be removed for silence.
    pub(crate) removal_votes: RemovalVotes,
    pub(crate) proposer: Proposer,
    /// The removal votes that this member collects as proposer.
    pub(crate) removal_vote_requests: RemovalVoteRequests,
    unfinished: Unfinished,
    rng: Rng,
}

impl Agreement {
    /// No votes yet, and nothing proposed.
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            acceptor: Acceptor::default(),
            removal_votes: RemovalVotes::default(),
            proposer: Proposer::default(),
            removal_vote_requests: RemovalVoteRequests::default(),
            unfinished: Unfinished::default(),
            rng,
        }
    }

    /// Resets all votes before the view in `facts` is replaced. `changes_nobody` is set if the
    /// change is empty.
    pub(crate) fn end_view(&mut self, facts: &Facts, changes_nobody: bool) {
        self.unfinished.handle_view_installed(self.symptoms(facts), changes_nobody);
        self.acceptor = Acceptor::default();
        self.removal_votes.lift_all();
        self.proposer = Proposer::default();
        self.removal_vote_requests.reset();
    }

    /// Whether nothing is voted on and nothing proposed.
    pub(crate) fn is_idle(&self) -> bool {
        self.proposer.is_idle() && self.acceptor.accepted().is_none() && self.removal_vote_requests.is_idle()
    }

    /// Requests removal votes and advances the proposer. Returns the change once it is decided.
    pub(crate) fn advance(
        &mut self,
        facts: &Facts,
        agenda: Agenda<'_>,
        out: &mut Outbox,
    ) -> Option<Arc<Change>> {
        let has_verdict = |id: &MemberId| agenda.verdicts.iter().any(|(member, _)| *member == id);
        let has_voted = self.acceptor.accepted().is_some();
        let may_propose =
            succession::may_propose(facts, agenda.roles.waiting_since(), has_voted, has_verdict);
        let removal_targets =
            if may_propose == MayPropose::No { Vec::new() } else { self.removal_targets(facts, agenda) };
        self.removal_vote_requests.sync(facts, &removal_targets, out);
        self.removal_vote_requests.handle_timeout(facts, out);
        let votes = &self.removal_vote_requests;
        self.proposer.advance(facts, may_propose, &self.acceptor, &|| plan::build(facts, agenda, votes), out)
    }

    /// Returns the suspects that need removal votes and could get a majority of them.
    fn removal_targets(&self, facts: &Facts, agenda: Agenda<'_>) -> Vec<RemovalTarget> {
        let leaves = |id: &MemberId| agenda.requests.leavers().any(|leaver| leaver == *id);
        let is_wanted = |(id, verdict): &&(&MemberId, &VerdictInForce)| {
            verdict.evidence.verdict != Verdict::Gone
                && !leaves(id)
                && self.removal_vote_requests.can_suffice(facts, id)
        };
        let target = |(id, verdict): &(&MemberId, &VerdictInForce)| RemovalTarget {
            member: **id,
            check: verdict.check,
            age: facts.now.since(verdict.started_at),
        };
        agenda.verdicts.iter().filter(is_wanted).map(target).collect()
    }

    /// Handles a voter's rejection of a ballot.
    pub(crate) fn handle_refused(&mut self, facts: &Facts, ballot: Ballot, why: &Refusal) {
        self.proposer.handle_refused(facts, ballot, why, &mut self.rng);
    }

    /// Returns the voters that have not responded, once the proposer has been stuck for R.
    //= docs/protocol.md#vw-16
    pub(crate) fn missing_voters(&self, facts: &Facts) -> Option<Vec<MemberId>> {
        let timeout = facts.timing().removal_silence();
        let is_stuck = self.proposer.busy_since().is_some_and(|since| facts.now.since(since) >= timeout);
        is_stuck.then(|| self.proposer.silent_voters(&facts.view))
    }

    /// Returns why a view is needed to clear leftover votes. Called once per heartbeat interval.
    //= docs/protocol.md#vw-23
    pub(crate) fn check_unfinished(&mut self, facts: &Facts) -> Option<UnfinishedReason> {
        self.unfinished.update(facts.now, facts.timing(), self.symptoms(facts))
    }

    fn symptoms(&self, facts: &Facts) -> Symptoms {
        Symptoms {
            accepted: self.acceptor.accepted().map(|a| a.since),
            voted_at: self.removal_votes.oldest_grant(),
            isolated_among_many: facts.isolated && facts.hears_majority,
        }
    }

    /// Grants no removal vote for R, after this member became a voter or the seed list changed.
    /// A suspect may still hold a lease from a previous voter.
    //= docs/protocol.md#st-4
    pub(crate) fn delay_removal_votes(&mut self, facts: &Facts) {
        self.removal_votes.grant_from(facts.now + facts.timing().removal_silence());
    }

    /// Returns the next deadline and its reason.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<(Timestamp, WakeReason)> {
        let mut next = Earliest::new();
        next.note(self.removal_votes.poll_timeout(facts), WakeReason::RemovalVote);
        next.note(self.removal_vote_requests.poll_timeout(), WakeReason::Proposal);
        next.note(self.proposer.poll_timeout(facts.now), WakeReason::Proposal);
        next.get()
    }
}
