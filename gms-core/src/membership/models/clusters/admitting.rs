//! Models how a cluster admits a restarted process: one voter proposes it, the others vote, and the
//! new view spreads.
//!
//! A view is a member list, decided by Paxos among the voters (the "holders" of seats). A process's
//! `service` is its state as a member, and it is "free" without one. Arguments such as `who` are
//! process indexes. Each step returns whether it was possible.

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
    /// `who` proposes to let in the free process at `joiner`, and `with` votes. A successor first
    /// gets a promise of `with`.
    pub(super) fn propose(&mut self, setting: &Setting, who: usize, joiner: usize, with: usize) -> bool {
        let me = self.processes[who].me.id;
        let newcomer = Arc::clone(&self.processes[joiner].me);
        let Some(service) = self.processes[who].service.as_ref().filter(|s| s.proposal.is_none()) else {
            return false;
        };
        if !self.coordinates(who) || !self.votes_on(who, with) || service.view.contains(&newcomer.id) {
            return false;
        }
        let mut change = Change::empty(&service.view, me);
        // Another process answers there, so the former holder is dead.
        change.left.extend(service.view.by_name(&newcomer.name).map(|holder| holder.id));
        change.joined.push(newcomer);
        let place =
            service.view.office_place(&me).and_then(|place| u32::try_from(place).ok()).expect("a holder");
        let is_untouched = service.acceptor.promised().is_none();
        let (ballot, found) = if place == 0 && is_untouched {
            (ROUND_ZERO, None)
        } else {
            let Some(promised) = self.promise(who, with, place) else { return false };
            promised
        };
        let change = found.unwrap_or_else(|| Arc::new(change));
        self.service_mut(who).proposal = Some(Proposal { ballot, change, votes: BTreeSet::new() });
        self.vote(who, who) && (setting.joins == Joins::Late || self.vote(who, with) && self.decide(who))
    }

    /// Whether `who` is the first voter in the coordinator succession (`office`) that is in contact
    /// with a majority.
    fn coordinates(&self, who: usize) -> bool {
        let now = at(self.tick);
        let is_able = |member: &Member| {
            let process = &self.processes[number_of(&member.id)];
            process.me.id == member.id
                && process.service.as_ref().is_some_and(|service| service.is_in_contact(now, &member.id))
        };
        let service = self.processes[who].service.as_ref();
        let first = service.and_then(|service| service.view.voters().find(|m| is_able(m)));
        first.is_some_and(|m| m.id == self.processes[who].me.id)
    }

    /// Whether `voter` holds a seat in the view of `who`, and has that view, too.
    fn votes_on(&self, who: usize, voter: usize) -> bool {
        let view = |n: usize| self.processes[n].service.as_ref().map(|service| &service.view);
        let (Some(base), Some(held)) = (view(who), view(voter)) else { return false };
        base.digest() == held.digest() && held.is_holder(&self.processes[voter].me.id)
    }

    /// `who` and `with` promise the next ballot of `who`. Returns it, and the change that one of
    /// them had accepted.
    fn promise(&mut self, who: usize, with: usize, place: u32) -> Option<(Ballot, Option<Arc<Change>>)> {
        let seen = self.service_mut(who).acceptor.promised();
        let mut ballot = Ballot { round: seen.map_or(1, |b| b.round.max(1)), place };
        if seen.is_some_and(|b| b >= ballot) {
            ballot.round += 1;
        }
        let mut found = None;
        for n in [who, with] {
            let acceptor = &mut self.service_mut(n).acceptor;
            acceptor.promise(ballot).ok().filter(|()| ballot.round <= ROUNDS)?;
            let accepted = acceptor.accepted().map(|a| (a.ballot, Arc::clone(&a.change)));
            found = [found, accepted].into_iter().flatten().max_by_key(|(ballot, _)| *ballot);
        }
        Some((ballot, found.map(|(_, change)| change)))
    }

    /// `who` votes for what `of` has proposed.
    pub(super) fn vote(&mut self, of: usize, who: usize) -> bool {
        let proposal = self.processes[of].service.as_ref().and_then(|service| service.proposal.clone());
        let Some(Proposal { ballot, change, .. }) = proposal else { return false };
        if !self.votes_on(of, who) {
            return false;
        }
        let (now, id) = (at(self.tick), self.processes[who].me.id);
        let service = self.service_mut(who);
        let makes = service.view.apply(&change).expect("a change of that view").digest();
        let accepts = service.acceptor.accept(now, ballot, &change, makes).is_ok();
        accepts && self.service_mut(of).proposal.as_mut().is_some_and(|p| p.votes.insert(id))
    }

    /// With the votes of a majority, `who` installs the new view and sends it to the newcomer.
    pub(super) fn decide(&mut self, who: usize) -> bool {
        let Some(service) = &self.processes[who].service else { return false };
        let is_decided = |p: &&Proposal| service.view.is_majority(|id| p.votes.contains(id));
        let Some(proposal) = service.proposal.as_ref().filter(is_decided) else { return false };
        let (change, startup_grace_ends) = (Arc::clone(&proposal.change), service.startup_grace_ends);
        let view = Arc::new(service.view.apply(&change).expect("a change of that view"));
        let now = at(self.tick);
        self.service_mut(who).install(now, &view);
        change.joined.iter().for_each(|newcomer| self.invite(newcomer.id, &view, startup_grace_ends));
        true
    }

    /// `who` gets the newer view that `from` has.
    pub(super) fn learn(&mut self, who: usize, from: usize) -> bool {
        let view = |n: usize| self.processes[n].service.as_ref().map(|service| &service.view);
        let (Some(held), Some(newer)) = (view(who), view(from)) else { return false };
        if held.cluster() != newer.cluster() || held.id() >= newer.id() {
            return false;
        }
        assert!(newer.contains(&self.processes[who].me.id), "only the dead are removed");
        let (now, newer) = (at(self.tick), Arc::clone(newer));
        self.service_mut(who).install(now, &newer);
        true
    }
}
