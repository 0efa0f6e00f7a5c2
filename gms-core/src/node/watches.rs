//! Watch connections with a handshake, for drivers that can prove a death.

use crate::member::MemberId;
use crate::output::WatchId;
use crate::proof::WatchReport;
use crate::time::Timestamp;

use super::{Node, Phase};

impl Node {
    /// The incarnation that the handshake of a new watch connection must reach.
    ///
    /// Ask on [`Output::StartWatch`](crate::protocol::Output::StartWatch), and report the end with
    /// [`Node::handle_watch_report`]. On `None`, open the connection without a handshake: the
    /// cluster uses wire version 1, or the watch is about to be stopped.
    pub fn watched_member(&self, watch: WatchId) -> Option<MemberId> {
        match &self.phase {
            Phase::InView(member) => member.health.handshake_of(watch),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        }
    }

    /// Takes the end of a watch connection, and what it proves.
    /// [`Input::WatchEnded`](crate::protocol::Input::WatchEnded) does the same without proof.
    pub fn handle_watch_report(&mut self, now: Timestamp, watch: WatchId, report: WatchReport) {
        self.begin(now);
        if let Phase::InView(member) = &mut self.phase {
            member.health.handle_watch_ended(&member.facts, watch, report, &mut self.out);
        }
        self.settle();
    }
}
