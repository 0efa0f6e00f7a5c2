//! The state of the removal model: one member that some can't hear (the victim), and its peers.
//!
//! The model covers the acks on which the victim's lease rests, and the removal votes and views by
//! which the others remove it. Events happen at whole ticks, in any order within a tick. A datagram
//! may take any time, or be lost.

mod fingerprint;
mod setting;

pub(super) use setting::{Flaw, Setting};

use std::fmt;
use std::hash::{Hash, Hasher};

use super::{numbered, plant};
use crate::health::isolation::{self, Pending};
use crate::membership::acceptor::Acceptor;
use crate::membership::proposer::ROUND_ZERO;
use crate::membership::removal_vote_requests::{RemovalVoteRequests, RemovalVoteState};
use crate::membership::removal_votes::RemovalVotes;
use crate::testing::*;

/// Length of a tick.
const TICK: Duration = Duration::from_millis(100);
/// The one final check that is modelled.
const CHECK: CheckId = CheckId(1);

/// A datagram on its way.
#[derive(Clone, Debug)]
struct Flight {
    header: Header,
    /// The tick in which the victim sent this datagram or, for an ack, the acked datagram.
    sent: u64,
}

/// One member.
#[derive(Clone, Default)]
pub(super) struct Peer {
    /// Its view, as a place in the setting's list.
    pub(super) view: usize,
    contacts: Contacts,
    removal_votes: RemovalVotes,
    acceptor: Acceptor,
    /// The victim's datagram to it, and its datagram to the victim.
    from_victim: Option<Flight>,
    to_victim: Option<Flight>,
    /// When the victim sent each of its datagrams to it.
    sent: Vec<u64>,
    /// The tick from which it grants removal votes.
    grants_from: u64,
}

/// Everybody's state.
#[derive(Clone)]
pub(super) struct World {
    pub(super) tick: u64,
    peers: Vec<Arc<Peer>>,
    vote_requests: RemovalVoteRequests,
    /// Number of datagrams that the others have sent to the victim.
    pub(super) acks: usize,
    /// When each change was decided.
    decided: Vec<Option<u64>>,
    fingerprint: u64,
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fingerprint.hash(state);
    }
}

impl PartialEq for World {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tick {}, views {:?}", self.tick, self.peers.iter().map(|p| p.view).collect::<Vec<_>>())
    }
}

fn at(tick: u64) -> Timestamp {
    Timestamp::ZERO + TICK * u32::try_from(tick).expect("short runs")
}

impl World {
    /// Nobody has heard the victim for a long time, and it has heard nobody.
    pub(super) fn new(setting: &Setting) -> Self {
        let peer = |who| {
            let contacts = Contacts::since(Timestamp::ZERO, setting.view(who, 0));
            Arc::new(Peer { contacts, ..Peer::default() })
        };
        let mut world = Self {
            tick: setting.removal_ticks + 1,
            peers: (0..setting.members).map(peer).collect(),
            vote_requests: RemovalVoteRequests::default(),
            acks: 0,
            decided: vec![None; setting.changes.len()],
            fingerprint: 0,
        };
        world.update_fingerprint(setting);
        world
    }

    /// Number of datagrams that the victim has sent.
    pub(super) fn heartbeats(&self) -> usize {
        self.peers.iter().map(|p| p.sent.len()).sum()
    }

    pub(super) fn peer(&self, who: usize) -> &Peer {
        &self.peers[who]
    }

    /// Whether `who` is alive and the victim is in its view.
    pub(super) fn knows_victim(&self, setting: &Setting, who: usize) -> bool {
        let has_victim = setting.view(who, self.peers[who].view).contains(&id(numbered(setting.victim)));
        has_victim && !self.is_dead(setting, who)
    }

    /// Whether `who` is dead. A change that gives its seat to another member is only proposed after
    /// its death.
    fn is_dead(&self, setting: &Setting, who: usize) -> bool {
        let is_replaced = |peer: &Arc<Peer>| peer.view > 0 || peer.acceptor.accepted().is_some();
        setting.dies == Some(who) && self.peers.iter().any(is_replaced)
    }

    /// The victim sends to `who`. An earlier datagram that is still on its way is lost.
    pub(super) fn send_heartbeat(&mut self, setting: &Setting, who: usize) -> bool {
        let flags = Flags { isolated: !self.is_connected(setting), ..Flags::default() };
        let now = at(self.tick);
        let victim = Arc::make_mut(&mut self.peers[setting.victim]);
        let Some(place) = victim.contacts.index_of(id(numbered(who)).short()) else { return false };
        let number = victim.contacts.at_mut(place).next_number(now);
        let header = Header { flags, ..victim.header(setting, setting.victim, who, number) };
        let tick = self.tick;
        let peer = Arc::make_mut(&mut self.peers[who]);
        peer.sent.push(tick);
        peer.from_victim = Some(Flight { header, sent: tick });
        true
    }

    /// The victim's datagram arrives at `who`.
    pub(super) fn receive_heartbeat(&mut self, setting: &Setting, who: usize) -> bool {
        let now = at(self.tick);
        let peer = Arc::make_mut(&mut self.peers[who]);
        let Some(flight) = peer.from_victim.take() else { return false };
        let Some(place) = peer.contacts.index_of(flight.header.sender) else { return false };
        let contact = peer.contacts.handle_datagram(place, &flight.header, Answers::Nothing, now);
        let facts = peer.facts(setting, who, now);
        peer.removal_votes.handle_contact(&facts, &contact, &mut Outbox::default());
        true
    }

    /// `who` sends to the victim, with the ack that it would give.
    pub(super) fn send_ack(&mut self, setting: &Setting, who: usize) -> bool {
        let now = at(self.tick);
        let peer = Arc::make_mut(&mut self.peers[who]);
        let victim = id(numbered(setting.victim));
        let Some(place) = peer.contacts.index_of(victim.short()) else { return false };
        let number = peer.contacts.at_mut(place).next_number(now);
        let mut header = peer.header(setting, who, setting.victim, number);
        let is_withheld = peer.removal_votes.withholds_ack(&victim) && setting.flaw != Flaw::AckAfterGrant;
        let is_deaf = setting.skips_deaf && peer.contacts.at(place).is_deaf(setting.views[0].timing());
        header.ack = match setting.flaw {
            _ if is_withheld => None,
            Flaw::DeafStaysDeaf if is_deaf => peer.contacts.clone().take_ack(place, now),
            _ if is_deaf => None,
            Flaw::AckNotRecorded => peer.contacts.clone().take_ack(place, now),
            _ => peer.contacts.take_ack(place, now),
        };
        if setting.flaw == Flaw::BlindTally {
            header.view = setting.views[0].id();
            header.accepted = None;
        }
        let Some(ack) = header.ack else { return false };
        let sent = peer.heartbeat_sent_at(ack.number);
        peer.to_victim = Some(Flight { header, sent });
        self.acks += 1;
        true
    }

    /// The datagram of `who` arrives at the victim.
    pub(super) fn receive_ack(&mut self, setting: &Setting, who: usize) -> bool {
        let now = at(self.tick);
        let Some(flight) = Arc::make_mut(&mut self.peers[who]).to_victim.take() else { return false };
        let victim = Arc::make_mut(&mut self.peers[setting.victim]);
        let Some(place) = victim.contacts.index_of(flight.header.sender) else { return false };
        victim.contacts.handle_datagram(place, &flight.header, Answers::Nothing, now);
        true
    }

    /// The proposer asks `who` for a removal vote, and has the answer.
    pub(super) fn ask(&mut self, setting: &Setting, who: usize) -> bool {
        let now = at(self.tick);
        let base = self.peers[setting.proposer].view;
        let victim = id(numbered(setting.victim));
        let targets = [RemovalTarget { member: victim, check: CHECK, age: Duration::ZERO }];
        let facts = self.peers[setting.proposer].facts(setting, setting.proposer, now);
        self.vote_requests.sync(&facts, &targets, &mut Outbox::default());
        let peer = Arc::make_mut(&mut self.peers[who]);
        let is_silent =
            peer.contacts.get(&victim).is_some_and(|r| r.silence(now) >= setting.removal_timeout());
        if peer.view != base || !is_silent || !setting.is_voter(who, base) {
            return false;
        }
        let mut out = Outbox::default();
        let facts = peer.facts(setting, who, now);
        peer.removal_votes.handle_request_removal_vote(
            &facts,
            id(numbered(setting.proposer)),
            &targets,
            &mut out,
        );
        for action in out.drain() {
            if let Action::Frame { body: FrameBody::RemovalVote { member, check, .. }, .. } = action {
                for by in setting.others().filter(|by| *by == who || setting.flaw == Flaw::OneGrant) {
                    self.vote_requests.handle_removal_vote(id(numbered(by)), &member, check);
                }
            }
        }
        true
    }

    /// `who` accepts the change that makes the view after its own.
    pub(super) fn accept(&mut self, setting: &Setting, who: usize) -> bool {
        let number = self.peers[who].view;
        let Some(change) = setting.changes.get(number) else { return false };
        let may_vote = setting.is_voter(who, number) && !self.is_dead(setting, who);
        if self.peers[who].acceptor.accepted().is_some() || !may_vote {
            return false;
        }
        let makes = setting.views[number + 1].digest();
        let peer = Arc::make_mut(&mut self.peers[who]);
        peer.acceptor.accept(at(self.tick), ROUND_ZERO, change, makes).expect("nothing else is promised");
        if self.decided[number].is_none() && self.is_majority(setting, number) {
            self.decided[number] = Some(self.tick);
        }
        true
    }

    /// Whether a majority has accepted the change of view `number`.
    fn is_majority(&self, setting: &Setting, number: usize) -> bool {
        let accepted =
            |peer: &Peer| peer.view > number || (peer.view == number && peer.acceptor.accepted().is_some());
        setting.views[number].is_majority(|id| accepted(&self.peers[super::number_of(id)]))
    }

    /// `who` installs the view `number`, if it is decided. It may skip views.
    pub(super) fn install(&mut self, setting: &Setting, who: usize, number: usize) -> bool {
        let now = at(self.tick);
        let old = self.peers[who].view;
        let view = setting.view(who, number);
        let is_decided = self.decided[..number].iter().all(Option::is_some);
        if number <= old || !is_decided || self.is_dead(setting, who) || !view.contains(&id(numbered(who))) {
            return false;
        }
        let peer = Arc::make_mut(&mut self.peers[who]);
        peer.removal_votes.lift_all();
        peer.contacts.install(view, now);
        peer.acceptor = Acceptor::default();
        peer.view = number;
        let takes_seat = setting.is_voter(who, number) && !setting.is_voter(who, old);
        if takes_seat && setting.flaw != Flaw::NewVoterGrants {
            peer.grants_from = self.tick + setting.removal_ticks;
            peer.removal_votes.grant_from(now + setting.removal_timeout());
        }
        if who == setting.proposer {
            self.vote_requests.reset();
        }
        true
    }

    /// Whether the victim's removal for silence may be proposed.
    pub(super) fn may_remove(&self, setting: &Setting) -> bool {
        let _planted = plant(setting.planted);
        let facts = self.peers[setting.proposer].facts(setting, setting.proposer, at(self.tick));
        self.vote_requests.state(&facts, &id(numbered(setting.victim))) == RemovalVoteState::Ready
    }

    /// Whether the victim takes itself to be in contact with a majority.
    pub(super) fn is_connected(&self, setting: &Setting) -> bool {
        let _planted = plant(setting.planted);
        let peer = &self.peers[setting.victim];
        let me = id(numbered(setting.victim));
        let pending = peer.acceptor.accepted().map(|a| Pending {
            tag: a.digest.tag(),
            removes_me: setting.flaw != Flaw::ExpelledCounts && a.change.evicts(&me),
        });
        let view = setting.view(setting.victim, peer.view);
        isolation::heard_until(view, &me, &peer.contacts, pending, Timestamp::ZERO) > at(self.tick)
    }

    /// Ticks since the change that makes view `number` was decided.
    pub(super) fn decided_for(&self, number: usize) -> Option<u64> {
        self.decided[number - 1].map(|tick| self.tick - tick)
    }
}

impl Peer {
    /// The tick in which the victim sent it this heartbeat. Numbers start at 1.
    fn heartbeat_sent_at(&self, number: u64) -> u64 {
        self.sent[usize::try_from(number).expect("few datagrams") - 1]
    }

    fn facts(&self, setting: &Setting, who: usize, now: Timestamp) -> Facts {
        let view = &setting.views[self.view];
        Facts::with_contacts(now, &member(numbered(who)), view, self.contacts.clone())
    }

    fn header(&self, setting: &Setting, from: usize, to: usize, number: u64) -> Header {
        let view = setting.view(from, self.view);
        let accepted = self.acceptor.accepted().map(|a| a.digest.tag());
        Header { accepted, ..header(numbered(from), numbered(to), view, number) }
    }
}
