//! Collects what `gms status` needs to know of the peers. It runs on request, and costs an idle member nothing.

use crate::event::status::PeerReport;
use crate::facts::contacts::Record;

use super::{Node, Phase};

impl Node {
    pub(crate) fn peer_report(&self) -> PeerReport {
        let Phase::InView(member) = &self.phase else { return PeerReport::default() };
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
            clues: crate::event::causes::Clues::default(),
            advertise_hint: None,
        }
    }
}
