//! Watches for a second cluster while this replica is in contact with a majority of its own.
//!
//! A partition can leave one service with two clusters. So the coordinator sends rounds of discovery
//! requests to the *outsiders*: the known addresses that its view lacks. A replica without a cluster
//! asks back, and so finds ours even if DNS omits it. If a member of another cluster responds, the two
//! coordinators begin a [reunion](crate::membership::replicas::reunion), which merges their clusters.
//!
//! Every member tracks who has come from other clusters, because it may be the next coordinator.

use crate::event::{ExclusionCause, State};
use crate::facts::Facts;
use crate::io::Input;
use crate::io::outbox::Outbox;
use crate::membership::replicas::outsiders::OutsiderLog;
use crate::membership::replicas::report::Wait;
use crate::membership::replicas::reunion::Reunions;
use crate::membership::replicas::reunion::offers::Offer;
use crate::membership::replicas::{ReplicaStep, Reunite};
use crate::membership::seed_table::Channel;
use crate::message::{Datagram, DatagramBody, Frame, FrameBody, Note, NoteBody};
use crate::node::in_view::InView;
use crate::node::{Node, Phase};
use crate::snapshot::Snapshot;
use crate::time::Timestamp;

use super::{Replica, other_cluster};

impl Replica {
    /// Handles a member's first view. If it must wait for a former cluster's leases, returns their end.
    pub(in crate::node) fn enter(&mut self, facts: &Facts, snapshot: Option<&Snapshot>) -> Option<Timestamp> {
        self.step = None;
        if self.site.joins_strangers || self.setup.reunite == Reunite::Never {
            self.former_voters = None;
        }
        let former = snapshot.zip(self.former_voters.take());
        self.offer =
            former.and_then(|(snapshot, voters)| Offer::of(facts, snapshot, &voters)).unwrap_or_default();
        // A new cluster should find an existing one before its own members act.
        self.fast_rounds_until = facts.startup_grace_ends;
        if facts.is_members_only {
            // Such a cluster has no grace period, but searches for as long as one would last.
            self.next_round_at = facts.now;
            self.fast_rounds_until = facts.now + facts.timing().removal_silence();
        }
        self.last_list.enter(facts, &self.discovery)
    }

    /// Reads a new view, before the coordinator proposes the next. A [lift](crate::view::lift) takes all
    /// jobs and locks from this member, as soon as it votes for the lift or sees it in a view.
    pub(in crate::node) fn follow_view(&mut self, member: &mut InView, out: &mut Outbox) {
        let facts = &member.facts;
        if member.has_voted_for_lift() {
            self.wind_down(facts);
        }
        if self.newcomers.has_seen(&facts.view) {
            return;
        }
        if facts.is_members_only && facts.view.number() == 1 {
            self.discovery.greet_responders(facts.now, &member.seeds, out);
        }
        let last_lift = self.newcomers.lifted_to;
        self.newcomers.handle_view(facts);
        if self.newcomers.lifted_to != last_lift {
            self.wind_down(facts);
        }
        self.last_list.handle_view(&facts.view);
        if !self.reunions.is_empty() {
            self.discovery
                .keep_outsiders(&facts.view, &self.last_list.former_members(facts, &self.discovery));
        }
        self.follow_arrivals(member, out);
        self.plan_step(&member.facts);
    }

    /// Notes that a reunion ends this member's turns. No next owner starts before their leases would end.
    //= docs/protocol.md#rp-24
    pub(super) fn wind_down(&mut self, facts: &Facts) {
        self.winds_down_until = facts.now + facts.timing().member_timeout;
    }

    /// Reports the members that have come from other clusters, and ends our own wait if we are one of them.
    pub(super) fn follow_arrivals(&mut self, member: &mut InView, out: &mut Outbox) {
        if member.has_joined() {
            self.newcomers.report(&member.facts, out, |cluster| self.reunions.forget(cluster));
        }
        if !member.facts.is_coordinator() {
            self.offer.send(&member.facts, out);
        }
        if self.last_list.finish_arrival(member.facts.now) {
            member.update_quorum_state(out);
        }
        if member.state(self.last_list.is_arriving()) == State::Member {
            self.site.handle_lease(member.facts.view.cluster());
            self.last_list.show(&member.facts);
        }
    }

    /// Plans the coordinator's next view change. A reunion goes before a new timing.
    fn plan_step(&mut self, facts: &Facts) {
        if facts.is_coordinator() && !facts.isolated {
            let reunion = self.reunions.next_step(facts, self.newcomers.foreign);
            let offered = facts.view.job_rows(&self.offer.missing(facts.now, &facts.view));
            let copy = (!offered.is_empty()).then_some(ReplicaStep::CopySchedules(offered));
            let step =
                reunion.or(copy).or_else(|| self.changeover.next_step(facts).map(ReplicaStep::Cluster));
            self.step = step.map(|step| (facts.view.id(), step));
        }
    }

    /// Does what is due. Returns a reason if the member should abandon its view.
    //= docs/protocol.md#rp-2
    pub(super) fn advance_in_contact(&mut self, member: &InView, out: &mut Outbox) -> Option<ExclusionCause> {
        let facts = &member.facts;
        self.founding.handle_working_cluster(facts.now, Wait::Looking);
        self.discovery.check_join_addresses(facts.now, &facts.view, &member.seeds, out);
        if !facts.is_coordinator() {
            self.discovery.clear();
            self.reunions = Reunions::default();
            self.outsiders = OutsiderLog::default();
            return None;
        }
        let is_round_due = facts.now >= self.next_round_at;
        if is_round_due {
            self.ask_outsiders(member, out);
        } else if facts.is_members_only {
            self.discovery.greet_listed(facts.now, &facts.view, &member.seeds, out);
        }
        let second_cluster =
            || other_cluster(member, self.discovery.working()).or_else(|| self.reunions.compatible_cluster());
        // No member of ours has acted yet, so we can join the other cluster without a reunion.
        if facts.now < facts.startup_grace_ends
            && let Some((addr, _)) = second_cluster()
        {
            self.discovery.remember([addr].into_iter());
            self.site.give_up();
            return Some(ExclusionCause::OtherCluster);
        }
        let has_sent_view = self.reunions.exchange(facts, &mut self.discovery, &member.seeds, out);
        if has_sent_view || is_round_due {
            self.newcomers.note_outsiders(facts, &self.discovery, self.reunions.acting_views());
            self.plan_step(facts);
        }
        None
    }

    /// Sends a round of discovery requests, and schedules the next.
    fn ask_outsiders(&mut self, member: &InView, out: &mut Outbox) {
        let (facts, timeout) = (&member.facts, member.facts.timing().member_timeout);
        let interval = if facts.now < self.fast_rounds_until { timeout / 5 } else { timeout };
        self.next_round_at = facts.now + interval;
        self.discovery.refresh(facts.now, timeout);
        self.discovery.keep_outsiders(&facts.view, &self.last_list.former_members(facts, &self.discovery));
        self.discovery.ask_round(facts.now, false, &member.seeds, out);
        self.discovery.scout_for_second_cluster(facts.now, &facts.view, &member.seeds, out);
        self.outsiders.handle_round(facts, &self.setup, &self.discovery, &self.fates);
    }
}

impl Node {
    /// Handles a message of a reunion. Returns `false` for any other input.
    pub(in crate::node) fn handle_reunion_message(&mut self, input: &Input) -> bool {
        let (Some(replica), Phase::InView(member)) = (&mut self.replica, &mut self.phase) else {
            return false;
        };
        let reunions = &mut replica.reunions;
        let is_handled = match input {
            Input::Datagram { datagram: Datagram { body: DatagramBody::Coordinator(info), .. }, .. } => {
                reunions.handle_response(info, Channel::Datagram)
            }
            Input::Frame { frame: Frame { body: FrameBody::Coordinator(info), .. }, .. } => {
                reunions.handle_response(info, Channel::Stream)
            }
            Input::Frame { frame, .. } => {
                !member.facts.isolated && reunions.handle_frame(&member.facts, frame)
            }
            Input::Note(Note { header, body: NoteBody::Schedule(row) })
                if member.reason_to_drop(header).is_none()
                    && member.facts.view.by_short(header.sender).is_some()
                    && member.facts.is_coordinator() =>
            {
                replica.offer.handle_row(&member.facts, row);
                true
            }
            _ => false,
        };
        if is_handled {
            replica.plan_step(&member.facts);
            self.advance_replica();
        }
        is_handled
    }
}
