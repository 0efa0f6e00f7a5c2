//! Models how a cluster admits a restarted process: one voter proposes it, the others vote, and the
//! new view spreads.
//!
//! The voters decide the view by Paxos, with the real acceptor. Arguments such as `who` are process
//! indexes, and a *free* process is in no cluster. Each step returns whether it was possible.

use std::collections::BTreeSet;

use super::setting::{Joins, Setting, at};
use super::world::World;
use crate::membership::models::number_of;
use crate::membership::proposer::ROUND_ZERO;
use crate::testing::*;

/// The highest round of a ballot.
const ROUNDS: u32 = 1;

/// What a member has proposed in its view, and who has voted for it.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) ballot: Ballot,
    pub(super) change: Arc<Change>,
    pub(super) votes: BTreeSet<MemberId>,
}

impl World {
    /// `who` proposes to let in the free process at `joiner`, and `voter` votes. A successor first
    /// gets a promise of `voter`.
    pub(super) fn propose(&mut self, setting: &Setting, who: usize, joiner: usize, voter: usize) -> bool {
        let me = self.processes[who].me.id;
        let newcomer = Arc::clone(&self.processes[joiner].me);
        let Some(member) = self.processes[who].member.as_ref().filter(|it| it.proposal.is_none()) else {
            return false;
        };
        if !self.coordinates(who) || !self.votes_on(who, voter) || member.view.contains(&newcomer.id) {
            return false;
        }
        let mut change = Change::empty(&member.view, me);
        // Another process answers there, so the former voter is dead.
        change.left.extend(member.view.by_name(&newcomer.name).map(|former| former.id));
        change.joined.push(newcomer);
        let place =
            member.view.succession_rank(&me).and_then(|place| u32::try_from(place).ok()).expect("a voter");
        let is_untouched = member.acceptor.promised().is_none();
        let (ballot, found) = if place == 0 && is_untouched {
            (ROUND_ZERO, None)
        } else {
            let Some(promised) = self.promise(who, voter, place) else { return false };
            promised
        };
        let change = found.unwrap_or_else(|| Arc::new(change));
        self.member_mut(who).proposal = Some(Proposal { ballot, change, votes: BTreeSet::new() });
        self.vote(who, who) && (setting.joins == Joins::Late || self.vote(who, voter) && self.decide(who))
    }

    /// Whether `who` is the first voter in the coordinator succession that is in contact with a majority.
    fn coordinates(&self, who: usize) -> bool {
        let now = at(self.tick);
        let is_able = |voter: &Member| {
            let process = &self.processes[number_of(&voter.id)];
            process.me.id == voter.id
                && process.member.as_ref().is_some_and(|it| it.is_in_contact(now, &voter.id))
        };
        let first = self.processes[who].view().and_then(|view| view.voters().find(|m| is_able(m)));
        first.is_some_and(|m| m.id == self.processes[who].me.id)
    }

    /// Whether `voter` holds a seat in the view of `who`, and has that view, too.
    fn votes_on(&self, who: usize, voter: usize) -> bool {
        let Some(base) = self.processes[who].view() else { return false };
        let Some(held) = self.processes[voter].view() else { return false };
        base.digest() == held.digest() && held.is_voter(&self.processes[voter].me.id)
    }

    /// `who` and `voter` promise the next ballot of `who`. Returns it, and the change that one of
    /// them had accepted.
    fn promise(&mut self, who: usize, voter: usize, place: u32) -> Option<(Ballot, Option<Arc<Change>>)> {
        let seen = self.member_mut(who).acceptor.promised();
        let mut ballot = Ballot { round: seen.map_or(1, |b| b.round.max(1)), place };
        if seen.is_some_and(|b| b >= ballot) {
            ballot.round += 1;
        }
        let mut found = None;
        for n in [who, voter] {
            let acceptor = &mut self.member_mut(n).acceptor;
            acceptor.promise(ballot).ok().filter(|()| ballot.round <= ROUNDS)?;
            let accepted = acceptor.accepted().map(|a| (a.ballot, Arc::clone(&a.change)));
            found = [found, accepted].into_iter().flatten().max_by_key(|(ballot, _)| *ballot);
        }
        Some((ballot, found.map(|(_, change)| change)))
    }

    /// `who` votes for what `proposer` has proposed.
    pub(super) fn vote(&mut self, proposer: usize, who: usize) -> bool {
        let proposal = self.processes[proposer].member.as_ref().and_then(|member| member.proposal.clone());
        let Some(Proposal { ballot, change, .. }) = proposal else { return false };
        if !self.votes_on(proposer, who) {
            return false;
        }
        let (now, id) = (at(self.tick), self.processes[who].me.id);
        let member = self.member_mut(who);
        let makes = member.view.apply(&change).expect("a change of that view").digest();
        let accepts = member.acceptor.accept(now, ballot, &change, makes).is_ok();
        accepts && self.member_mut(proposer).proposal.as_mut().is_some_and(|p| p.votes.insert(id))
    }

    /// With the votes of a majority, `who` installs the new view and sends it to the newcomer.
    pub(super) fn decide(&mut self, who: usize) -> bool {
        let Some(member) = &self.processes[who].member else { return false };
        let is_decided = |p: &&Proposal| member.view.is_majority(|id| p.votes.contains(id));
        let Some(proposal) = member.proposal.as_ref().filter(is_decided) else { return false };
        let (change, startup_grace_ends) = (Arc::clone(&proposal.change), member.startup_grace_ends);
        let view = Arc::new(member.view.apply(&change).expect("a change of that view"));
        let now = at(self.tick);
        self.member_mut(who).install(now, &view);
        change.joined.iter().for_each(|newcomer| self.invite(newcomer.id, &view, startup_grace_ends));
        true
    }

    /// `who` gets the newer view that `from` has.
    pub(super) fn learn(&mut self, who: usize, from: usize) -> bool {
        let Some(held) = self.processes[who].view() else { return false };
        let Some(newer) = self.processes[from].view() else { return false };
        if held.cluster() != newer.cluster() || held.id() >= newer.id() {
            return false;
        }
        assert!(newer.contains(&self.processes[who].me.id), "only the dead are removed");
        let (now, newer) = (at(self.tick), Arc::clone(newer));
        self.member_mut(who).install(now, &newer);
        true
    }
}
