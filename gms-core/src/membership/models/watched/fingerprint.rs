//! Hashes a state of the removal model, so that the checker can merge equivalent states.
//!
//! Time never repeats, so a search of the raw states would never end. The fingerprint keeps ages
//! instead, each capped at the timeout after which it can't affect a decision. The *victim* is the
//! member that its peers try to remove.

use super::{Flaw, Flight, Peer, Setting, TICK, World, at, numbered};
use crate::facts::contacts::ShownView;
use crate::membership::models::digest_of;
use crate::testing::*;

impl World {
    pub(crate) fn update_fingerprint(&mut self, setting: &Setting) {
        let mut peers: Vec<u64> = setting.others().map(|who| self.hash_peer(setting, who)).collect();
        if setting.changes.is_empty() && setting.flaw != Flaw::OneGrant {
            // It makes no difference which of the peers is in which state.
            peers.sort_unstable();
        }
        let victim = &self.peers[setting.victim];
        let decided: Vec<_> = self.decided.iter().map(|it| it.map(|tick| self.age(setting, tick))).collect();
        let has_accepted = victim.acceptor.accepted().is_some();
        let spent = setting.is_bounded.then(|| (self.tick, self.heartbeats(), self.acks));
        self.fingerprint = digest_of(&(peers, victim.view, has_accepted, decided, spent));
    }

    fn hash_peer(&self, setting: &Setting, who: usize) -> u64 {
        let peer = &self.peers[who];
        let paxos = (peer.view, peer.acceptor.accepted().is_some(), setting.is_voter(who, peer.view));
        let may_vote_in = peer.grants_from.saturating_sub(self.tick);
        let removal_votes =
            (may_vote_in, peer.removal_votes.oldest_grant().is_some(), peer.removal_votes.is_empty());
        let record = self.peers[setting.victim].contacts.get(&id(numbered(who)));
        let ack_age = |shown: ShownView| {
            let sent = record.and_then(|it| it.acked(|other| other == shown));
            capped_ticks(sent.map(|sent| at(self.tick).since(sent)), setting.lease_ticks)
        };
        let acks_at_victim: Vec<u64> = shown(setting).map(ack_age).collect();
        let content =
            |it: &Flight| (it.header.view, it.header.accepted, it.header.flags, self.age(setting, it.sent));
        let in_flight = (peer.from_victim.as_ref().map(content), peer.to_victim.as_ref().map(content));
        digest_of(&(paxos, removal_votes, self.hash_contact(setting, peer), acks_at_victim, in_flight))
    }

    /// Hashes what `peer` has heard from the victim, unless its view lacks the victim.
    fn hash_contact(&self, setting: &Setting, peer: &Peer) -> Option<u64> {
        let (now, victim) = (at(self.tick), id(numbered(setting.victim)));
        let record = peer.contacts.get(&victim)?;
        let next_ack = record.clone().take_ack(now);
        let heartbeat_age = next_ack.map(|ack| self.age(setting, peer.heartbeat_sent_at(ack.number)));
        let deafness = (record.is_deaf(setting.views[0].timing()), record.real_last_contact().is_some());
        let grounds_for_vote = setting.asks.then(|| {
            let received = next_ack.map(|ack| Duration::from_micros(u64::from(ack.age_us)));
            let acked = record.newest_acked().map(|time| now.since(time));
            let ages = [Some(record.silence(now)), received, acked];
            let is_withheld = next_ack.is_some() && peer.removal_votes.withholds_ack(&victim);
            (ages.map(|age| capped_ticks(age, setting.removal_ticks)), record.newest_view().0, is_withheld)
        });
        Some(digest_of(&(heartbeat_age, setting.skips_deaf.then_some(deafness), grounds_for_vote)))
    }

    /// The ticks since `tick`, capped at the length of the victim's lease.
    fn age(&self, setting: &Setting, tick: u64) -> u64 {
        (self.tick - tick).min(setting.lease_ticks)
    }
}

/// An event that never happened counts as long ago.
fn capped_ticks(age: Option<Duration>, cap: u64) -> u64 {
    age.map_or(cap, |age| u64::try_from(age.as_millis() / TICK.as_millis()).expect("few ticks").min(cap))
}

/// Returns each pair of installed view and accepted change that a message header can report.
fn shown(setting: &Setting) -> impl Iterator<Item = ShownView> {
    setting.views.iter().enumerate().flat_map(|(number, view)| {
        let tag = setting.views.get(number + 1).map(|next| next.digest().tag());
        let shown = |accepted| ShownView { view: view.id(), accepted };
        [Some(shown(None)), tag.map(|tag| shown(Some(tag)))].into_iter().flatten()
    })
}
