//! What a replica does about other clusters while its own works.
//!
//! The coordinator asks the addresses outside its view. Free replicas ask back, and so find a
//! cluster that DNS omits. If another cluster answers, the two begin a reunion. Every member follows
//! who has come from other clusters, because it may be the next coordinator.

use crate::event::{ExclusionCause, State};
use crate::facts::Facts;
use crate::io::Input;
use crate::io::outbox::Outbox;
use crate::membership::replicas::outsiders::OutsiderLog;
use crate::membership::replicas::report::Wait;
use crate::membership::replicas::reunion::Meetings;
use crate::membership::seed_table::Channel;
use crate::message::{Datagram, DatagramBody, Frame, FrameBody};
use crate::node::in_view::InView;
use crate::node::{Node, Phase};

use super::{Replica, other_cluster};

impl Replica {
    /// Prepares a member that has just installed its first view.
    pub(in crate::node) fn enter(&mut self, InView { facts, .. }: &mut InView) {
        facts.is_members_only = self.setup.members_only;
        self.last_list.enter(facts, &self.discovery);
        self.hurries_until = facts.startup_grace_ends;
        if facts.is_members_only {
            (self.next_round_at, self.hurries_until) =
                (facts.now, facts.now + facts.timing().removal_silence());
        }
    }

    /// Reads a new view, before the coordinator proposes the next.
    pub(in crate::node) fn follow_view(&mut self, member: &mut InView, out: &mut Outbox) {
        let (facts, lifted_to) = (&member.facts, self.newcomers.lifted_to);
        if member.has_voted_for_lift() {
            self.wind_down(facts);
        }
        if self.newcomers.has_seen(&facts.view) {
            return;
        }
        self.newcomers.handle_view(facts);
        if self.newcomers.lifted_to != lifted_to {
            self.wind_down(facts);
        }
        if facts.is_arriving {
            self.last_list.handle_view(&facts.view);
        }
        if !self.meetings.is_empty() {
            self.discovery.keep_outsiders(&facts.view, &self.last_list.former_members(facts));
        }
        self.follow_arrivals(member, out);
        self.plan_reunion(member);
    }

    /// Notes that a reunion ends this member's turns. No next owner starts before their leases would end.
    //= docs/protocol.md#rp-24
    pub(super) fn wind_down(&mut self, facts: &Facts) {
        self.winds_down_until = facts.now + facts.timing().member_timeout;
    }

    fn follow_arrivals(&mut self, member: &mut InView, out: &mut Outbox) {
        if member.has_joined() {
            self.newcomers.report(&member.facts, out, |cluster| self.meetings.forget(cluster));
        }
        if member.facts.is_arriving && !self.last_list.holds(&member.facts) {
            member.facts.is_arriving = false;
            member.update_quorum_state(out);
        }
        if member.state() == State::Member {
            self.last_list.is_balanced = self.discovery.is_balanced();
            self.last_list.show(&member.facts);
        }
    }

    fn plan_reunion(&mut self, member: &mut InView) {
        if member.facts.is_coordinator() && !member.facts.isolated {
            member.reunion_step = self.meetings.next_step(&member.facts, self.newcomers.foreign);
            if member.reunion_step.is_empty() {
                member.reunion_step = self.changeover.next_step(&member.facts);
            }
        }
    }

    //= docs/protocol.md#rp-2
    pub(super) fn advance_in_contact(&mut self, member: &mut InView, out: &mut Outbox) {
        self.follow_arrivals(member, out);
        let (facts, t) = (&member.facts, member.facts.timing().member_timeout);
        self.founding.handle_working_cluster(facts.now, Wait::Looking);
        self.discovery.check_entrance(facts.now, &facts.view, &member.seeds, out);
        let is_round = facts.now >= self.next_round_at;
        if !facts.is_coordinator() {
            self.discovery.clear();
        } else if is_round {
            self.next_round_at = facts.now + if facts.now < self.hurries_until { t / 5 } else { t };
            self.discovery.refresh(facts.now, t);
            self.discovery.keep_outsiders(&facts.view, &self.last_list.former_members(facts));
            self.discovery.ask_round(facts.now, false, &member.seeds, out);
        }
        if !facts.is_coordinator() {
            self.meetings = Meetings::default();
            self.outsiders = OutsiderLog::default();
            return;
        }
        if is_round {
            self.discovery.scout_for_second_cluster(facts.now, &facts.view, &member.seeds, out);
            self.outsiders.handle_round(facts, &self.setup, &self.discovery);
        }
        let rival =
            || other_cluster(member, self.discovery.working()).or_else(|| self.meetings.acting_twin());
        // No member of ours has acted yet, so give way.
        if facts.now < facts.startup_grace_ends
            && let Some((addr, _)) = rival()
        {
            self.discovery.remember([addr].into_iter());
            member.abandon(ExclusionCause::OtherCluster);
        } else if self.meetings.exchange(facts, &mut self.discovery, &member.seeds, out) || is_round {
            self.plan_reunion(member);
        }
    }
}

impl Node {
    /// Handles a message of a reunion. Returns `false` for any other input.
    pub(in crate::node) fn handle_meeting(&mut self, input: &Input) -> bool {
        let (Some(replica), Phase::InView(member)) = (&mut self.replica, &mut self.phase) else {
            return false;
        };
        let meetings = &mut replica.meetings;
        let is_handled = match input {
            Input::Datagram { datagram: Datagram { body: DatagramBody::Coordinator(info), .. }, .. } => {
                meetings.handle_response(info, Channel::Datagram)
            }
            Input::Frame { frame: Frame { body: FrameBody::Coordinator(info), .. }, .. } => {
                meetings.handle_response(info, Channel::Stream)
            }
            Input::Frame { frame, .. } => {
                !member.facts.isolated && meetings.handle_frame(&member.facts, frame)
            }
            _ => false,
        };
        if is_handled {
            replica.plan_reunion(member);
            self.advance_replica();
        }
        is_handled
    }
}
