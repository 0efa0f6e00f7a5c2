//! The state of a node that has a view.
//!
//! [`InView`] owns the state machines for failure detection, view changes and roles (jobs and locks
//! with one owner). This file routes inputs to them, runs their timers in a fixed order, and builds
//! the status. The submodules handle each kind of input.
//!
//! Each seed (a configured address) has one vote, called a *seat*. The member at that address is the
//! seat's voter. A member may act while it has a *lease*, which needs recent acks from a majority of
//! the voters. Without those it is *isolated*. A member's *record* is its entry in the view.

mod clocks;
mod commands;
mod datagrams;
mod discovery;
mod frames;
mod install;
mod notes;
mod one_channel;
mod replica;
mod snapshot;

use std::net::SocketAddr;
use std::sync::Arc;

use crate::config::Config;
use crate::event::{
    ExclusionCause, LeaseStatus, MemberRow, MemberStatus, SeedRow, State, Status, StopReason,
};
use crate::facts::Facts;
use crate::health::early_warning::EarlyWarning;
use crate::health::heartbeat::Heartbeats;
use crate::health::isolation::Pending;
use crate::health::quorum_state::QuorumState;
use crate::health::{Health, quorum_watch};
use crate::io::Input;
use crate::io::outbox::Outbox;
use crate::member::{Member, canonical};
use crate::membership::admission::Admission;
use crate::membership::agreement::Agreement;
use crate::membership::bootstrap::FirstView;
use crate::membership::catch_up::CatchUp;
use crate::membership::clock_poll::ClockPoll;
use crate::membership::joiner::Joiner;
use crate::membership::leaving::Leaving;
use crate::membership::past::Past;
use crate::membership::replicas::voters::Voters;
use crate::membership::requests::{OpenRequests, OwnRequests};
use crate::membership::seed_table::SeedTable;
use crate::membership::shedding::Shedding;
use crate::membership::trial::{self, Trial};
use crate::membership::view_transfer::ViewTransfer;
use crate::membership::{abandon, removal_votes, succession};
use crate::message::{Ack, Flags};
use crate::model::proof::WatchEnd;
use crate::node::channels::Channels;
use crate::roles;
use crate::roles::RoleTracker;
use crate::seeds::SeedName;
use crate::snapshot::InheritedSnapshot;
use crate::time::Timestamp;
use crate::time::timer::{Earliest, WakeReason};
use crate::view::ring_order;
use crate::view::{Change, View, ViewId};

/// Why the membership ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum MembershipEnd {
    /// It stops for this reason.
    Stop(StopReason),
    /// It is out of this view.
    Excluded(ViewId, ExclusionCause),
}

/// A member in a view.
#[derive(Debug)]
pub(super) struct InView {
    /// The context that all state machines read.
    pub(super) facts: Facts,

    // Failure detection.
    pub(super) heartbeats: Heartbeats,
    pub(super) health: Health,
    pub(super) early_warning: EarlyWarning,
    quorum_state: QuorumState,
    pub(super) channels: Channels,

    // Deciding the next view.
    agreement: Agreement,
    requests: OpenRequests,
    pub(super) admission: Admission,
    /// Drops requests from non-members under overload.
    shedding: Shedding,
    roles: RoleTracker,
    /// When a member last joined. Changes of the seed list wait after that, until members have acks
    /// from the future voters. Where not all members hear it yet, one that names a seat in its record
    /// counts as a join too.
    last_join: Timestamp,
    /// When a member last became a voter.
    last_seated: Timestamp,
    /// The plan for voters that replace themselves.
    voters: Voters,
    /// The seat that this member was last offered, and when.
    offer: Option<(SeedName, Timestamp)>,
    /// Where the older cluster is, once this one has decided its end.
    pub(super) yields_to: Option<SocketAddr>,

    // Requests to other members, and views sent to them.
    own_requests: OwnRequests,
    pub(super) leaving: Leaving,
    catch_up: CatchUp,
    clock_poll: ClockPoll,
    /// Set if this process has founded its cluster with a new list.
    trial: Option<Trial>,
    /// If this incarnation ends before then, its cluster gives no lease.
    provisional_until: Timestamp,
    views: ViewTransfer,

    // State that outlives the view.
    pub(super) seeds: SeedTable,
    past: Past,
    /// What this process remembers of its previous cluster, such as job schedules.
    pub(super) inherited: InheritedSnapshot,
    end: Option<MembershipEnd>,
}

impl InView {
    /// Turns a joiner into a member of its first view.
    ///
    /// # Panics
    ///
    /// If that view does not contain it.
    pub(super) fn new(
        now: Timestamp,
        config: &Config,
        joiner: Joiner,
        first: FirstView,
        is_members_only: bool,
        seed: u64,
    ) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let Joiner { me, mut past, clock, mut seeds, .. } = joiner;
        seeds.withholds_seat = false;
        seeds.had_new_list = seeds.is_list_new();
        let trial = Trial::of(now, &first.view, &seeds);
        let provisional_until = now + trial::provisional_for(&first.view, first.grace_period, &me.id, &seeds);
        if me.stores_seeds() {
            past.seeds = Some(seeds.list().clone());
        }
        let me = first.view.member(&me.id).expect("a member installs only views that contain it").clone();
        let mut member = Self {
            facts: Facts { clock, is_members_only, ..Facts::new(now, me, Arc::new(first.view)) },
            health: Health::new(rng.u64(..)),
            early_warning: EarlyWarning::default(),
            quorum_state: QuorumState::new(now),
            channels: Channels::default(),
            views: ViewTransfer::default(),
            catch_up: CatchUp::default(),
            clock_poll: ClockPoll::default(),
            trial,
            provisional_until,
            own_requests: OwnRequests::default(),
            requests: OpenRequests::default(),
            leaving: Leaving::new(config.leave_timeout),
            admission: Admission::new(rng.u64(..)),
            agreement: Agreement::new(rng),
            shedding: Shedding::default(),
            roles: RoleTracker::default(),
            last_join: now,
            last_seated: now,
            voters: Voters::default(),
            offer: None,
            yields_to: None,
            seeds,
            past,
            inherited: InheritedSnapshot::default(),
            heartbeats: Heartbeats::new(now, config.take_turns),
            end: None,
        };
        member.facts.set_startup_grace(first.grace_period);
        member.channels = Channels::new(&member.facts, &member.seeds);
        member.adopt_list();
        member.seeds.note_voters(now, &member.facts.view);
        member.seeds.restart_polling(now);
        member.roles.handle_view_installed(&member.facts, None);
        member.voters.handle_view_installed(&member.facts, None);
        member.follow_schedules();
        member.agreement.delay_removal_votes(&member.facts);
        member.heartbeats.update_recipients(&mut member.facts);
        member
    }

    /// Routes one input to its state machine.
    pub(super) fn handle_input(&mut self, input: Input, out: &mut Outbox) {
        if self.sheds(&input) {
            return;
        }
        match input {
            Input::Datagram { from, received_at, datagram } => {
                self.handle_datagram(canonical(from), received_at.min(self.facts.now), &datagram, out);
            }
            Input::Frame { from, reply, received_at, frame } => {
                self.handle_frame((canonical(from), reply), received_at.min(self.facts.now), frame, out);
            }
            Input::FrameInDatagram(frame) => self.handle_frame_in_datagram(frame, out),
            Input::DatagramOnStream { received_at, datagram } => {
                self.handle_datagram_on_stream(received_at.min(self.facts.now), &datagram, out);
            }
            Input::Note(note) => self.receive_note(note, out),
            Input::Tell { to, body } => out.note(to, body),
            Input::Unanswered(member) => self.channels.doubt_streams(&self.facts, member, out),
            Input::ProbeDone { probe, outcome } => {
                let _ = self.health.handle_probe_done(&self.facts, probe, outcome, out)
                    || self.admission.handle_probe_done(&self.facts, probe, outcome, out);
            }
            Input::Command(command) => self.handle_command(command, out),
            Input::WatchEnded { watch, report } => {
                // We could not open the connection that watches our ring successor, so use
                // datagrams for it too. In a quiet cluster, nothing else shows that streams fail.
                if let (WatchEnd::Failed | WatchEnd::Refused, Some(member)) =
                    (report.end, self.health.handshake_of(watch))
                {
                    self.channels.doubt_streams(&self.facts, member, out);
                }
                if let Some(dead) = self.health.handle_watch_ended(&self.facts, watch, report, out) {
                    self.views.open_connections(&self.facts, &dead, out);
                }
            }
            Input::Unreachable { to } => {
                self.seeds.note_rejection(self.facts.now, canonical(to));
                self.health.handle_unreachable(&self.facts, canonical(to), out);
            }
            Input::Misfit { at, misfit } => self.seeds.note_mismatch(self.facts.now, canonical(at), misfit),
            // Requests are retried until they get a response, so a lost one needs no handling.
            Input::FrameFailed { .. } => {}
            Input::CheckAsked { .. } | Input::AddressChanged(_) | Input::Update(_) | Input::Timeout => {
                unreachable!("the node takes these in every phase")
            }
        }
    }

    /// Takes the reason for which the membership has ended, if it has.
    pub(super) fn take_end(&mut self) -> Option<MembershipEnd> {
        self.end.take()
    }

    /// Shares `view` to save memory, if it equals the installed view. Returns whether it does.
    pub(super) fn share_view(&mut self, view: &Arc<View>) -> bool {
        let is_equal = self.facts.view == *view;
        if is_equal {
            self.facts.view = Arc::clone(view);
            self.facts.contacts.share_index(view);
            self.views.history.share_records(view);
        }
        is_equal
    }

    /// Returns the flags for outgoing headers.
    //= docs/protocol.md#fd-28
    pub(super) fn flags(&self) -> Flags {
        Flags {
            isolated: self.facts.isolated,
            sick: self.facts.sick,
            paused: self.facts.is_coordinator() && self.health.is_paused(&self.facts),
            leaving: self.facts.leaving,
        }
    }

    /// Returns the short digest of the view change that this member has accepted, for headers.
    pub(super) fn accepted_tag(&self) -> Option<crate::view::DigestTag> {
        self.agreement.acceptor.accepted().map(|a| a.digest.tag())
    }

    /// Returns the view indices of the heartbeat recipients, or `None` for all members.
    pub(super) fn recipients(&self) -> Option<&[usize]> {
        self.heartbeats.recipients()
    }

    /// Takes the ack for the member at `index`. A vote to remove that member withholds it.
    //= docs/protocol.md#vw-21
    pub(super) fn take_ack(&mut self, index: usize) -> Option<Ack> {
        let is_withheld = self.agreement.removal_votes.withholds_ack(&self.facts.contacts.at(index).id());
        if is_withheld || self.skips_acks(index) {
            None
        } else {
            self.facts.contacts.take_ack(index, self.facts.now)
        }
    }

    fn skips_acks(&self, index: usize) -> bool {
        removal_votes::skips_acks(&self.facts, self.facts.contacts.at(index))
    }

    /// Whether the application has been notified of the join.
    pub(super) const fn has_joined(&self) -> bool {
        self.quorum_state.has_joined()
    }

    /// The right to act, if this member has it.
    pub(super) fn lease(&self) -> Option<LeaseStatus> {
        if self.facts.is_members_only { None } else { self.quorum_state.lease(self.facts.now) }
    }

    /// Returns the state that the process keeps when it rejoins under a new id.
    //= docs/protocol.md#st-6
    pub(super) fn past(&self) -> Past {
        let mut past = self.past.after(self.facts.now, &self.facts.view, self.facts.startup_grace_ends);
        if self.is_provisional() {
            past.leases_end = self.past.leases_end;
        }
        // A list has worked only if its cluster has given leases.
        //= docs/protocol.md#st-25
        let is_recovered = past.seeds.as_ref().is_some_and(|list| list.is_recovered());
        let is_unproven = self.seeds.had_new_list && !self.inherited.has_acted && !is_recovered;
        //= docs/protocol.md#st-14
        if self.facts.me.stores_seeds() || (is_unproven && self.seeds.guest.is_none()) {
            // Pass on the seed list that is on disk, not the view's. A failed bootstrap can give an
            // old list a newer version stamp. Once stored, that stamp would survive every restart.
            past.seeds.clone_from(&self.past.seeds);
        }
        // Keep the largest known fencing token, so that the next cluster's tokens start above it.
        Past { token: past.token.max(self.seeds.largest_token()), ..past }
    }

    fn is_provisional(&self) -> bool {
        self.facts.now < self.provisional_until
    }

    /// Recomputes contact with the majority, and the lease.
    pub(super) fn update_quorum_state(&mut self, out: &mut Outbox) {
        let me = self.facts.me.id;
        let accepted = self.agreement.acceptor.accepted();
        let pending = accepted.map(|a| Pending { tag: a.digest.tag(), removes_me: a.change.evicts(&me) });
        self.quorum_state.update(&mut self.facts, pending, out);
        // A replica's snapshot must name this cluster from the first moment in which it may act.
        self.inherited.has_acted |=
            self.seeds.personal_seat().is_some() && self.quorum_state.lease(self.facts.now).is_some();
    }

    /// Abandons the view if there is a reason to, such as a majority that has restarted.
    fn consider_abandoning_view(&mut self) {
        let alone_for = self.quorum_state.alone_for(self.facts.now);
        let reason = abandon::reason(&self.facts, &self.seeds, self.has_joined(), alone_for);
        let has_failed = self.trial.as_mut().is_some_and(|trial| trial.has_failed(&self.facts, &self.seeds));
        let reason = reason.or_else(|| has_failed.then_some(ExclusionCause::MajorityElsewhere));
        if let Some(cause) = reason {
            self.end.get_or_insert_with(|| MembershipEnd::Excluded(self.facts.view.id(), cause));
        }
    }

    /// Advances the time, and detects a pause of this process.
    pub(super) fn observe(&mut self, now: Timestamp, out: &mut Outbox) {
        self.facts.now = now;
        self.facts.isolated = !self.quorum_state.is_connected(now);
        if let Some(lasted) = self.health.notice_pause(&mut self.facts, out) {
            self.leaving.handle_pause(lasted);
            self.early_warning.handle_pause(&self.facts, out);
            self.update_quorum_state(out);
        }
    }

    /// Records when this node is to run next, to notice a pause.
    pub(super) const fn plan_next(&mut self, next: Option<Timestamp>) {
        self.health.plan_next(next);
    }

    /// Does what is due. Returns whether heartbeats are to be sent now.
    pub(super) fn handle_timeout(&mut self, out: &mut Outbox) -> bool {
        if let Some(reason) = self.leaving.handle_timeout(self.facts.now, out) {
            self.end = Some(MembershipEnd::Stop(reason));
            return false;
        }
        if self.leaving.is_decided() {
            return false;
        }
        let beats = self.heartbeats.are_due(&self.facts);
        if beats {
            self.tick(out);
        }
        if self.quorum_state.poll_timeout(&self.facts).is_some_and(|at| at <= self.facts.now) {
            self.quorum_state.handle_timeout(&self.facts);
            self.update_quorum_state(out);
            if self.has_joined() && self.quorum_state.needs_acks(&self.facts) {
                // Explicit requests bring acks sooner than the next heartbeats would.
                self.health.request_acks(&self.facts, out);
            }
        }
        if self.quorum_state.is_renewal_due(&self.facts) {
            self.health.request_acks(&self.facts, out);
        }
        if self.roles.handle_timeout(self.facts.now, beats) {
            self.recheck_roles(out);
        }
        if beats {
            self.update_snapshots();
            self.fetch_snapshots(out);
        }
        self.seeds.poll_if_isolated(&self.facts, out);
        self.clock_poll.handle_timeout(&self.facts, &self.seeds, out);
        self.consider_abandoning_view();
        self.abandon_view_if_stuck();
        self.health.handle_timeout(&self.facts, out);
        self.early_warning.handle_timeout(&self.facts, || self.health.crashes(), out);
        self.agreement.removal_votes.handle_timeout(&self.facts, out);
        self.catch_up.handle_timeout(&self.facts, out);
        let coordinator = self.health.acting_coordinator(&self.facts);
        self.own_requests.handle_timeout(&self.facts, coordinator, out);
        self.admission.handle_timeout(&self.facts, out);
        self.plan_voters(beats, out);
        beats
    }

    /// Polls, once per heartbeat interval, the conditions that no event announces.
    fn tick(&mut self, out: &mut Outbox) {
        self.update_quorum_state(out);
        let missing = self.agreement.missing_voters(&self.facts);
        self.quorum_state.watch_quorum(&mut self.facts, missing.as_deref(), out);
        // A failed proposal can leave votes behind that only a new view clears, so request one.
        let unfinished = self.agreement.check_unfinished(&self.facts);
        self.own_requests.set_unfinished(&self.facts, unfinished);
        self.report_stuck_roles(out);
        self.channels.tick(&self.facts, out);
        self.facts.doubts_coordinator = self.channels.doubts(&self.facts.view.coordinator().id);
        // The longer work stays undone, the more voters we pass over in the line of succession,
        // until this member may act as the coordinator itself.
        let undone = [
            self.requests.oldest(),
            self.voters.undone_since,
            self.health.awaits_response_since(),
            self.admission.oldest_pending_request(&self.facts),
        ];
        let undone_since = undone.into_iter().flatten().min();
        self.facts.passed_over = succession::count_passed_over(&self.facts, undone_since);
        self.health.repeat_outdated_checks(&self.facts, out);
        self.health.watch_links(&self.facts, out);
        if self.has_joined() {
            self.early_warning.handle_round(&self.facts, out);
        }
        self.views.keep_connections(&self.facts, out);
        self.seeds.poll_vacant_seats(&self.facts, out);
        self.update_guest_record();
        self.check_clocks();
    }

    /// Finds roles that wait for a view change. Every voter does, as the coordinator may be cut
    /// off.
    fn recheck_roles(&mut self, out: &mut Outbox) {
        let facts = &self.facts;
        if facts.view.is_voter(&facts.me.id) {
            self.roles.absences.report_owners(facts, out);
            let requested = self.requested_records();
            let scope = self.roles.scope_of_recheck(facts, &requested);
            let waiting = roles::waiting_roles(facts, &requested, &self.roles, &scope);
            let voted_at = self.agreement.acceptor.accepted().map(|vote| vote.since);
            self.roles.recheck(facts, &scope, waiting, voted_at);
        }
    }

    /// A change with the new records that members have asked for.
    fn requested_records(&self) -> Change {
        let updated = self.requests.updates().cloned().collect();
        Change { updated, ..Change::empty(&self.facts.view, self.facts.me.id) }
    }

    /// When something is due next, and what.
    pub(super) fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        let mut next = Earliest::new();
        next.note(self.leaving.poll_timeout(), WakeReason::Leaving);
        if self.leaving.is_decided() {
            return next.get();
        }
        next.note(Some(self.heartbeats.poll_timeout()), WakeReason::Heartbeat);
        next.note(self.quorum_state.poll_timeout(&self.facts), WakeReason::Isolation);
        next.note(self.quorum_state.renewal_at(&self.facts), WakeReason::Isolation);
        next.note(self.roles.poll_timeout(), WakeReason::Proposal);
        next.note(self.voters.poll_timeout(), WakeReason::Proposal);
        next.note(self.seeds.poll_timeout(&self.facts), WakeReason::Seeds);
        next.note(self.clock_poll.poll_timeout(&self.facts), WakeReason::Seeds);
        next.note_pair(self.health.poll_timeout());
        next.note(self.early_warning.poll_timeout(), WakeReason::Check);
        next.note_pair(self.agreement.poll_timeout(&self.facts));
        next.note(self.catch_up.poll_timeout(), WakeReason::CatchUp);
        next.note(self.own_requests.poll_timeout(), WakeReason::Request);
        next.note(self.admission.poll_timeout(), WakeReason::Admission);
        next.get()
    }

    /// Returns the member's lifecycle state. A replica `is_arriving` while it waits for the members and
    /// leases of its former cluster.
    pub(super) fn state(&self, is_arriving: bool) -> State {
        if self.facts.leaving {
            State::Leaving
        } else if !self.has_joined() {
            State::Joining
        } else if self.facts.isolated {
            State::Isolated
        } else if self.quorum_state.lease(self.facts.now).is_some() && !is_arriving {
            State::Member
        } else {
            // In contact but without a lease, as while a new cluster waits for old leases to end.
            State::Resting
        }
    }

    /// Returns what status says of each member that `has_row`.
    fn member_rows(&self, now: Timestamp, has_row: &dyn Fn(&Member) -> bool) -> Vec<MemberRow> {
        let view = &self.facts.view;
        let is_suspect = |index: usize| self.health.is_suspect(&view.at(index).member.id);
        let is_isolated = self.state(false) == State::Isolated;
        let wanted = view.records().enumerate().filter(|(_, member)| has_row(member));
        let rows = wanted.map(|(index, _)| {
            let m = view.at(index);
            let is_me = m.member.id == self.facts.me.id;
            let record = self.facts.contacts.at(index);
            let link = record.link();
            // Without traffic, an old figure for loss would stay for ever.
            let is_measured =
                record.is_expected() || record.is_heard(now, self.facts.timing().member_timeout);
            let polled = self.early_warning.polled_silent_since(record).filter(|_| !record.is_expected());
            let mut silence = polled.map_or_else(|| record.silence(now), |since| now.since(since));
            // The peers on our side lack a majority too, so their heartbeats don't count as contact.
            if is_isolated && let Some(heard) = record.last_heard() {
                silence = silence.min(now.since(heard));
            }
            // Only the next datagram would show the gap in the numbers.
            let timeout = self.facts.timing().member_timeout;
            let is_dead = !is_me && silence > timeout && !record.is_heard(now, timeout);
            MemberRow {
                member: Member::clone(&m.member),
                joined_in: m.joined_in,
                status: if is_me {
                    MemberStatus::Alive
                } else {
                    self.health.reported_status(&self.facts, record)
                },
                silent_for: if is_me { std::time::Duration::ZERO } else { silence },
                watched_by: ring_order::watcher(view.len(), index, is_suspect)
                    .map(|p| view.at(p).member.name.clone()),
                rtt: link.rtt(),
                loss_in: if is_dead {
                    1.0
                } else if is_measured {
                    link.loss_in()
                } else {
                    0.0
                },
                loss_out: if is_measured { link.loss_out() } else { 0.0 },
            }
        });
        rows.collect()
    }

    /// Builds the full status report.
    pub(super) fn status(
        &self,
        now: Timestamp,
        is_arriving: bool,
        has_row: &dyn Fn(&Member) -> bool,
    ) -> Status {
        let lease = self.quorum_state.lease(now);
        let quorum = quorum_watch::report(&self.facts, |id| self.health.is_suspect(id));
        let seats = self.facts.view.voters_by_seat().zip(self.seeds.responses(now));
        let seeds = seats.map(|(voter, (name, answer))| SeedRow {
            member: voter.map(|m| m.name.clone()),
            // A seed with another cluster key may be heard here, although it can't hear us.
            is_reachable: !(quorum.unreachable.contains(&name) || self.facts.isolated && answer.is_misfit()),
            name,
            answer,
        });
        // A member is outdated if a restart would give it another seed list than the cluster's.
        let aliases = crate::membership::stored_seeds::aliases(&self.facts.view);
        let lists = aliases.into_iter().filter_map(|name| crate::seeds::SeedList::new([name]).ok());
        let tags: Vec<_> = lists.map(|list| list.tag()).chain([self.facts.view.seeds().tag()]).collect();
        let has_list =
            |m: &Member| m.stores_seeds() || m.replica().is_some() || tags.contains(&m.started_with);
        let outdated = self.facts.view.records().filter(|m| !has_list(m));
        Status {
            me: self.facts.me.clone(),
            is_pending: self.own_requests.has_pending_news(&self.facts),
            state: match self.state(is_arriving) {
                // After a pause, the lease may have expired before the node has run again.
                State::Member if lease.is_none() => State::Isolated,
                state => state,
            },
            view: Some(Arc::clone(&self.facts.view)),
            seeds: seeds.collect(),
            outdated: outdated.map(|m| m.name.clone()).collect(),
            quorum,
            startup_grace_left: self.facts.startup_grace_ends.since(now),
            lease: if self.facts.is_members_only { None } else { lease },
            connected_for: lease.map_or(std::time::Duration::ZERO, |lease| lease.until.since(now)),
            timing: self.facts.timing().clone(),
            members: self.member_rows(now, has_row),
        }
    }
}
