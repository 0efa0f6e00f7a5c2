//! Collects what `gms status` needs to know of the peers. It runs on request, and costs an idle member nothing.

use crate::event::status::PeerReport;

use super::{Node, Phase};

impl Node {
    pub(crate) fn peer_report(&self) -> PeerReport {
        let Phase::InView(member) = &self.phase else { return PeerReport::default() };
        let facts = &member.facts;
        // The roster may be a step behind the view.
        let held = self.roster.held().filter(|it| facts.view.by_name(&it.name).is_none());
        PeerReport {
            held: held.map(|it| it.name.clone()).collect(),
            may_be_cut_off: self.roster.unreached().next().is_some(),
        }
    }
}
