//! The state of the Paxos model: members that vote and propose, and the messages between them.
//!
//! Each decision applies a change to one view, the "base", to make the next. The seed list is the
//! set of voters.

mod mail;
mod voter;

use std::hash::{Hash, Hasher};

use crate::membership::leaving::Departures;
use crate::membership::proposer::Plan;
use crate::membership::succession::MayPropose;
use crate::testing::*;
use crate::view::Digest;

use super::{digest_of, number_of, numbered};
use mail::Envelope;
use voter::Voter;

/// Everything happens at one moment: no wait has a length.
const NOW: Timestamp = Timestamp::from_millis(1);

/// The number of the view in which a run begins.
pub(super) const FIRST_VIEW: u64 = 2;

/// A decision: who made it, for which base, and which view it makes.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub(super) struct Decision {
    pub(super) by: usize,
    pub(super) base: Digest,
    pub(super) makes: ViewId,
    pub(super) digest: Digest,
}

/// Everybody's state, the messages sent, and the decisions made so far.
#[derive(Clone, Debug)]
pub(super) struct World {
    // Each item comes with its hash, so that a step rehashes only what it changes.
    voters: Vec<(u64, Arc<Voter>)>,
    sent: Vec<(u64, Arc<Envelope>)>,
    pub(super) decisions: Vec<Decision>,
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.voters.iter().for_each(|(key, _)| key.hash(state));
        self.sent.iter().for_each(|(key, _)| key.hash(state));
        self.decisions.hash(state);
    }
}

impl PartialEq for World {
    fn eq(&self, other: &Self) -> bool {
        digest_of(self) == digest_of(other)
    }
}

/// A bug injected into the model, which the checker must find. The production code is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flaw {
    None,
    /// A process that restarts votes in place of the member that it was.
    Forgetful,
    /// Promises do not report what was accepted before.
    BlindSuccessor,
    /// The coordinator has a seed list of its own, in which it is the only seed.
    OwnSeeds,
    /// Leavers are let go as soon as the view without them is decided.
    HastyGoodbye,
}

impl World {
    pub(super) fn new(view: &Arc<View>, members: usize) -> Self {
        let voter = Arc::new(Voter::new(view));
        let key = digest_of(&*voter);
        Self { voters: vec![(key, voter); members], sent: Vec::new(), decisions: Vec::new() }
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter().map(|(_, voter)| &**voter)
    }

    pub(super) fn voter(&self, who: usize) -> &Voter {
        &self.voters[who].1
    }

    pub(super) fn sent(&self) -> impl Iterator<Item = &Envelope> {
        self.sent.iter().map(|(_, envelope)| &**envelope)
    }

    pub(super) fn change_voter<T>(&mut self, who: usize, change: impl FnOnce(&mut Voter) -> T) -> T {
        let (key, voter) = &mut self.voters[who];
        let voter = Arc::make_mut(voter);
        let result = change(voter);
        *key = digest_of(voter);
        result
    }

    /// The message at `place` arrives, and its receiver goes on with what it had begun.
    pub(super) fn arrive(&mut self, place: usize, flaw: Flaw) {
        let envelope = Arc::clone(&self.sent[place].1);
        self.receive(envelope.to, envelope.from, envelope.body.clone(), flaw);
        self.advance(envelope.to, &|| Plan::Wait(None), true, flaw);
        self.drop_obsolete_messages();
    }

    /// `who` proposes `change`, if it can propose now.
    pub(super) fn act(&mut self, who: usize, change: &Change, flaw: Flaw) {
        self.advance(who, &|| Plan::Ready(change.clone()), false, flaw);
        self.drop_obsolete_messages();
    }

    /// A proposer has no reason to propose any more.
    pub(super) fn stop_proposing(&mut self, who: usize, flaw: Flaw) {
        self.run_proposer(who, &MayPropose::No, &|| Plan::Nothing, flaw);
        self.drop_obsolete_messages();
    }

    /// Runs `who`'s proposer. With `is_reaction`, it may continue a ballot but not start one.
    fn advance(&mut self, who: usize, plan: &dyn Fn() -> Plan, is_reaction: bool, flaw: Flaw) {
        let voter = self.voter(who);
        let may_propose = match voter.view.succession_rank(&id(numbered(who))) {
            Some(_) if is_reaction && voter.proposer.is_idle() => MayPropose::No,
            Some(0) => MayPropose::AsCoordinator,
            Some(_) => MayPropose::AsSuccessor,
            None => MayPropose::No,
        };
        self.run_proposer(who, &may_propose, plan, flaw);
    }

    fn run_proposer(&mut self, who: usize, may_propose: &MayPropose, plan: &dyn Fn() -> Plan, flaw: Flaw) {
        if self.voter(who).has_decided_to_leave(who) {
            return;
        }
        let me = seated(numbered(who));
        let mut out = Outbox::default();
        let decided = self.change_voter(who, |voter| {
            let is_first = voter.view.number() == FIRST_VIEW;
            let own =
                (flaw == Flaw::OwnSeeds && who == 0 && is_first).then(|| Arc::new(own_seeds(&voter.view)));
            let facts = facts(&me, own.as_ref().unwrap_or(&voter.view));
            voter.proposer.advance(&facts, *may_propose, &voter.acceptor, plan, &mut out)
        });
        self.deliver(who, &mut out, flaw);
        if let Some(change) = decided {
            self.decide(who, &change, flaw);
        }
    }

    /// Sends what `who` said. It hears at once what it says to itself.
    fn deliver(&mut self, who: usize, out: &mut Outbox, flaw: Flaw) {
        let mut own = Vec::new();
        while let Some(action) = out.pop() {
            let (to, body) = match action {
                Action::Frame { to, body, .. } => (number_of(&to), body),
                Action::FrameTo { to: Destination::Address(to), body, .. } => {
                    let known = (0..self.voters.len()).find(|n| addr(numbered(*n)) == to);
                    (known.expect("the address of a member"), body)
                }
                other => panic!("not a frame to a member: {other:?}"),
            };
            // The model does not run joiners, so messages to them are dropped.
            if to == who {
                own.push(body);
            } else if to < self.voters.len() {
                self.send(Envelope { from: who, to, body });
            }
        }
        let answers_itself = !own.is_empty();
        for body in own {
            self.receive(who, who, body, flaw);
        }
        if answers_itself {
            self.advance(who, &|| Plan::Wait(None), true, flaw);
        }
    }

    /// A member handles a message, as `node/in_view/frames.rs` has it.
    fn receive(&mut self, who: usize, from: usize, body: FrameBody, flaw: Flaw) {
        if self.voter(who).gone {
            return;
        }
        let mut out = Outbox::default();
        let sender = id(numbered(from));
        self.change_voter(who, |voter| {
            let base_is_held = |base| base == voter.view.id();
            match body {
                FrameBody::RequestPromise { ballot, base, base_digest }
                    if base_is_held(base) && base_digest == voter.view.digest() =>
                {
                    let answer = voter.acceptor.handle_request_promise(&voter.view, &sender, ballot);
                    answer.map(|answer| out.frame(sender, answer));
                }
                FrameBody::RequestAccept { ballot, change } => {
                    let answer =
                        voter.acceptor.handle_request_accept(NOW, &voter.view, &sender, ballot, change);
                    answer.map(|answer| out.frame(sender, answer));
                }
                FrameBody::Promised { ballot, base, accepted } if base_is_held(base) => {
                    let accepted = if flaw == Flaw::BlindSuccessor { None } else { accepted };
                    voter.proposer.handle_promised(sender, ballot, accepted);
                }
                FrameBody::Accepted { ballot, base } if base_is_held(base) => {
                    voter.proposer.handle_accepted(sender, ballot);
                }
                FrameBody::Refused { ballot, base, why } if base_is_held(base) => {
                    let me = seated(numbered(who));
                    let mut rng = fastrand::Rng::with_seed(1);
                    let facts = facts(&me, &voter.view);
                    voter.proposer.handle_refused(&facts, ballot, &why, &mut rng);
                }
                FrameBody::Install(Installation::Changes(changes)) => {
                    changes.iter().for_each(|decided| voter.take_decided(who, sender, decided, &mut out));
                }
                FrameBody::Installed { view } => voter.installed(from, view, &mut out),
                _ => {}
            }
        });
        self.deliver(who, &mut out, flaw);
    }

    /// A change of `who`'s is decided, as `node/in_view/install.rs` has it.
    fn decide(&mut self, who: usize, change: &Change, flaw: Flaw) {
        let me = id(numbered(who));
        let old = Arc::clone(&self.voter(who).view);
        let (next, decided) = decided(&old, change.clone());
        let decision = Decision { by: who, base: old.digest(), makes: next.id(), digest: next.digest() };
        if !self.decisions.contains(&decision) {
            self.decisions.push(decision);
            self.decisions.sort_by_key(|d| (d.makes, d.by, d.digest));
        }
        let mut out = Outbox::default();
        for m in next.members().iter().filter(|m| old.contains(&m.member.id) && m.member.id != me) {
            out.frame(m.member.id, FrameBody::Install(Installation::Changes(vec![decided.clone()])));
        }
        let leavers =
            change.left.iter().filter(|l| **l != me).filter_map(|l| old.member(l).cloned()).collect();
        let mut departures = Departures::new(Arc::clone(&next), decided, leavers);
        self.change_voter(who, |voter| {
            if flaw == Flaw::HastyGoodbye {
                departures.release(&mut out);
                voter.gone |= !next.contains(&me);
            }
            if next.contains(&me) {
                voter.begin(&next);
            }
            if !change.left.is_empty() {
                voter.departures = Some(departures);
                voter.installed_by.clear();
                if next.contains(&me) {
                    voter.installed(who, next.id(), &mut out);
                }
            }
        });
        self.deliver(who, &mut out, flaw);
    }
}

/// The machines of agreement do not look at contacts.
fn facts(me: &Member, view: &Arc<View>) -> Facts {
    Facts::with_contacts(NOW, me, view, Contacts::default())
}

/// The same view with the coordinator as the only seed.
fn own_seeds(view: &View) -> View {
    let members = view.members().iter().map(|m| Member::clone(&m.member)).collect();
    let terms = terms(view.cluster(), 1, view.timing().clone());
    let first = View::founding(terms, members).expect("distinct members");
    let own = first.apply(&Change::empty(&first, id(0))).expect("an empty change");
    assert_eq!(own.digest(), view.digest(), "only the seed list differs");
    own
}
