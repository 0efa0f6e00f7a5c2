//! What one replica must do, whatever it is told, and which states it has come to.

use std::collections::BTreeSet;

use gms_core::engine::Engine;
use gms_core::member::MemberId;
use gms_core::protocol::message::ClusterInfo;
use gms_core::seeds::{ListOrigin, Mode, SeedList};
use gms_core::{Timestamp, View};

/// What was seen of one process.
#[derive(Default)]
pub struct Judge {
    /// Whether an operator has run `gms bootstrap` here.
    pub was_ordered: bool,
    /// The lists that it has read in responses, or from its disk.
    pub heard: Vec<SeedList>,
    /// The lists that its disk has confirmed.
    pub synced: Vec<SeedList>,
    /// Its last response from outside a cluster.
    promised: Option<(MemberId, SeedList)>,
    /// The list of its last view.
    voters: Option<SeedList>,
}

impl Judge {
    /// A roll call takes such a response for a promise to use no older list, even after a restart.
    pub fn responds(&mut self, engine: &Engine, info: &ClusterInfo) {
        let list = &info.seeds;
        if info.membership.is_some() || list.mode() == Mode::Fixed || list.origin() == ListOrigin::Settings {
            return;
        }
        assert!(
            !engine.setup().stores_seeds || self.synced.contains(list),
            "it answers with an unstored list"
        );
        if let Some((id, last)) = self.promised.replace((info.sender, list.clone())) {
            assert!(id != info.sender || last.stamp() <= list.stamp(), "it goes back to an older list");
        }
    }

    /// Looks at the replica from outside.
    pub fn look(&self, now: Timestamp, engine: &Engine, reached: &mut BTreeSet<String>) {
        let (node, report) = (engine.node(), engine.replica_report(now).expect("it is a replica"));
        let (list, setup) = (node.seeds(), engine.setup().replica.as_ref().expect("it is a replica"));
        if node.view().is_none() && list.origin() == ListOrigin::Call && !self.heard.contains(list) {
            assert!(self.was_ordered || setup.trust_dns.is_some(), "it calls though nobody vouches");
            assert!(setup.voters > 0, "it calls though it never votes");
            assert!(list.seat(&setup.seat).is_none(), "it could resume from its own call");
            reached.insert("calls".into());
        }
        if let Some(wait) = report.waits_for {
            let kind: String = format!("{wait:?}").chars().take_while(char::is_ascii_alphabetic).collect();
            reached.insert(format!("waits:{kind}"));
        }
        reached.extend(report.second_cluster.map(|_| "second-cluster".into()));
    }

    pub fn installs(&mut self, view: &View, reached: &mut BTreeSet<String>) {
        let list = view.seeds();
        self.heard.push(list.clone());
        reached.insert(match self.voters.replace(list.clone()) {
            _ if view.number() == 1 => if list.len() == 1 { "founds" } else { "resumes" }.into(),
            Some(last) if last.mode() != list.mode() => format!("becomes:{:?}", list.mode()),
            Some(last) if last.len() < list.len() => "adds-voter".into(),
            Some(last) if last.len() > list.len() => "drops-voter".into(),
            _ => return,
        });
    }
}
