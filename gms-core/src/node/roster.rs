//! Passes what the node knows to the [roster](crate::followers::roster), which decides what followers see.

use std::sync::Arc;

use crate::event::Event;
use crate::followers::Shown;
use crate::io::{Input, Output};

use super::{Node, Phase};

impl Node {
    /// Returns what this member shows its followers.
    pub const fn shown(&self) -> &Arc<Shown> {
        &self.roster.shown
    }

    /// Updates the roster. Call it before draining the outputs, whose events say why members went.
    pub(crate) fn update_roster(&mut self) {
        let Phase::InView(member) = &self.phase else { return };
        if !member.has_joined() {
            return;
        }
        let facts = &member.facts;
        if let Some(replica) = self.replica.as_ref().filter(|_| facts.is_members_only) {
            self.roster.judge_start(facts, || replica.discovery.reaches_most(&facts.view));
        } else {
            self.roster.follow_cluster(facts, member.lease().is_some());
        }
        let changes = Vec::from_iter(self.outputs.iter().filter_map(|output| match output {
            Output::Event(Event::ViewInstalled(change)) => Some(&**change),
            _ => None,
        }));
        self.roster.update(facts, &member.early_warning.hearing(), &changes, &mut self.out);
        if let Some(replica) = self.replica.as_mut().filter(|_| facts.is_members_only) {
            replica.fates.follow_view(&facts.view, &changes, replica.discovery.listed());
            replica.fates.add_unreached(self.roster.unreached());
        }
        self.drain_actions();
    }

    /// Lets the roster see an input. The node's phase gets it afterwards.
    pub(super) fn show_to_roster(&mut self, input: &Input) {
        if let (Input::ProbeDone { probe, outcome }, Phase::InView(member)) = (input, &self.phase) {
            self.roster.handle_probe_done(&member.facts, *probe, *outcome);
        }
    }
}
