//! Collects what `gms status` needs to know of the peers. It runs on request, and costs an idle member nothing.

use crate::diagnosis::{Clues, PeerReport};
use crate::facts::contacts::Record;

use super::{Node, Phase};

impl Node {
    /// Returns what this member knows of its peers.
    pub fn peer_report(&self) -> PeerReport {
        let clues = self.clues();
        let Phase::InView(member) = &self.phase else { return PeerReport { clues, ..PeerReport::default() } };
        let facts = &member.facts;
        // The roster may be a step behind the view.
        let held = self.roster.held().filter(|it| facts.view.by_name(&it.name).is_none());
        // Without traffic, an old verdict would stay for ever.
        let is_lossy =
            |it: &Record| it.link().is_lossy() && it.is_heard(facts.now, facts.timing().member_timeout);
        let lossy = (0..facts.view.len()).map(|index| facts.contacts.at(index)).filter(|it| is_lossy(it));
        PeerReport {
            held: held.map(|it| it.name.clone()).collect(),
            may_be_cut_off: self.roster.unreached().next().is_some(),
            lossy: lossy.map(|it| facts.view.name_of(&it.id())).collect(),
            departed: member.departed_voters(),
            clues,
            ..PeerReport::default()
        }
    }

    /// Returns what this process knows about why it is in no cluster.
    fn clues(&self) -> Clues {
        match &self.phase {
            Phase::Joining(joining) => joining.clues(self.now),
            Phase::InView(member) if !member.has_joined() => member.seeds.clues(self.now, self.me()),
            Phase::InView(_) | Phase::Stopped(..) => Clues::default(),
        }
    }
}
