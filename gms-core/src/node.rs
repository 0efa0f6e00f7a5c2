//! [`Node`]: the whole protocol of one member, as a state machine without I/O.
//!
//! A node has three phases. While *joining*, it queries the seeds (the configured addresses of the
//! voters), and joins or bootstraps a cluster. Once it has a view, it runs failure detection and
//! view changes. Finally it stops. This file routes inputs by phase.
//!
//! A node is one *incarnation*: it has one id and joins once. To rejoin, the process creates a new
//! node, and passes on the old one's [`Node::past`].
//!
//! A member may act while it has a *lease*, which acks from a majority of the voters renew. It can
//! then own *roles* (jobs and locks), and one term of ownership is a *turn*. A snapshot
//! carries the job schedules and the fencing token from one cluster to the next.

mod channels;
mod in_view;
mod joining;
mod outgoing;
mod peer_report;
pub(crate) mod replica;
#[cfg(feature = "runtime")]
mod replies;
mod roles;
mod roster;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::config::{Config, ConfigError, Timing};
use crate::event::{Event, ExclusionCause, LeaseStatus, QuorumReport, SeedRow, State, Status, StopReason};
use crate::followers::roster::Roster;
use crate::health::early_warning::EarlyWarning;
use crate::io::outbox::Outbox;
use crate::io::{Command, DropCause, Input, Output, Update};
use crate::member::Member;
use crate::membership::bootstrap::FirstView;
use crate::membership::joining::{JoinOutcome, Joining};
use crate::membership::past::Past;
use crate::membership::seed_change;
use crate::membership::seed_plan::Target;
use crate::membership::seed_table::{ChannelsSeen, Guest, Rivals, SeedTable};
use crate::message::{CheckAnswer, FrameBody, Installation};
use crate::roles::Turns;
use crate::seeds::SeedProgress;
use crate::seeds::{RecoveryRefusal, SeedChange, SeedChangeRefusal, SeedList, SeedName};
use crate::snapshot::{InheritedSnapshot, Snapshot, SnapshotStage};
use crate::time::timer::WakeReason;
use crate::time::{Timestamp, WallClock};
use crate::view::View;

use in_view::{InView, MembershipEnd};

/// The protocol state machine of one member, from joining to stopping.
///
/// An [`Engine`](crate::engine::Engine) drives it, and lends it out for reading. The hidden methods
/// let benchmarks and tests run one alone, which then lacks the engine's guarantees.
#[derive(Debug)]
pub struct Node {
    config: Config,
    /// The largest cluster to admit joiners to. The engine, which wraps this node, sets it before
    /// the first input, because simulated clusters may be larger than real ones.
    pub(crate) members_max: usize,
    /// Whether each peer costs the transport a handshake. The engine sets it too.
    pub(crate) needs_handshakes: bool,
    /// Whether datagrams share a connection with streams, so that copies of them would only add load.
    pub(crate) is_multiplexed: bool,
    /// See [`Update::Followed`].
    pub(crate) is_followed: bool,
    /// The snapshot of the last cluster, kept here outside a view. The engine sets it too.
    pub(crate) last_snapshot: Option<Snapshot>,
    /// Set if the cluster chooses its own voters. The engine passes it from node to node.
    pub(crate) replica: Option<Box<replica::Replica>>,
    /// What followers see. The engine updates it, and passes it on too.
    pub(crate) roster: Roster,
    /// After an exclusion: the last view, and whether this member had lost its majority before.
    pub(crate) removed_from: Option<(Arc<View>, bool)>,
    /// Set once the node of a guest has stopped.
    last_guest: Option<Guest>,
    /// Set once the node has stopped.
    last_rivals: Rivals,
    /// Set once a node has stopped without joining.
    last_channels: ChannelsSeen,
    me: Member,
    now: Timestamp,
    rng: fastrand::Rng,
    /// The roles that the application wants, and the turns that it has.
    turns: Turns,
    /// The inputs from which `turns` was last updated.
    followed: roles::Followed,
    phase: Phase,
    out: Outbox,
    outputs: VecDeque<Output>,
    /// How many outputs waited after the newest round of heartbeats.
    outputs_of_a_round: usize,
    /// The id of the last stream message that was split into datagrams.
    last_in_pieces: u64,
    next: Option<(Timestamp, WakeReason)>,
    /// See [`Node::begin_batch`].
    is_in_batch: bool,
}

#[derive(Debug)]
enum Phase {
    Joining(Box<Joining>),
    InView(Box<InView>),
    Stopped(State, Box<Past>),
}

impl Node {
    /// Creates a node that starts to join. Without seeds in `config`, it is its own only seed.
    ///
    /// `me.id` must be new and come from the system's randomness. `past` is [`Node::past`] of the
    /// previous node, or the default for the first. `seed` feeds backoffs and request ids. Pass
    /// the wall clock and a timeout next.
    ///
    /// # Errors
    ///
    /// [`ConfigError`] for the first setting that is out of bounds.
    ///
    /// # Panics
    ///
    /// If `me` is malformed ([`Member::fault`]); check it before.
    #[doc(hidden)]
    pub fn new(
        mut config: Config,
        mut me: Member,
        past: Past,
        seed: u64,
        now: Timestamp,
    ) -> Result<Self, ConfigError> {
        if me.replica().is_some() {
            // A fixed seed keeps its configured seat until the cluster is converted.
            Config { seat: None, ..config.clone() }.validate()?;
        } else {
            config.validate_for(&me.name, me.stores_seeds())?;
        }
        assert!(me.fault().is_none(), "the caller checks its own record: {:?}", me.fault());
        let is_local_trial = config.seeds.is_empty() && me.endpoint.addr.ip().is_loopback();
        if config.seeds.is_empty() {
            let name = SeedName::of_address(me.endpoint.addr).expect("a record without fault has an address");
            config.seat = Some(name.clone());
            config.seeds = SeedList::new([name]).expect("one seed is not too many");
        }
        me.started_with = config.seeds.tag();
        let mut rng = fastrand::Rng::with_seed(seed);
        let turns = past.turns.clone();
        me.roles = turns.join_requests();
        let mut joining = Joining::new(&config, &me, past, rng.u64(..), now);
        joining.joiner.seeds.ignores_callers = is_local_trial;
        Ok(Self {
            config,
            members_max: usize::MAX,
            needs_handshakes: false,
            is_multiplexed: false,
            is_followed: false,
            last_snapshot: None,
            replica: None,
            roster: Roster::default(),
            removed_from: None,
            last_guest: None,
            last_rivals: Rivals::default(),
            last_channels: ChannelsSeen::default(),
            me,
            now,
            rng,
            turns,
            followed: roles::Followed::default(),
            next: joining.poll_timeout(),
            phase: Phase::Joining(Box::new(joining)),
            out: Outbox::default(),
            outputs: VecDeque::new(),
            outputs_of_a_round: 0,
            last_in_pieces: 0,
            is_in_batch: false,
        })
    }

    /// Keeps this node from taking a fixed seed's seat. Call it before the first input.
    pub(crate) fn refuse_seats(&mut self) {
        if let Phase::Joining(joining) = &mut self.phase {
            joining.joiner.seeds.never_votes = true;
        }
    }

    /// Says whether no other host can take part. Call it before the first input.
    pub(crate) fn set_local(&mut self, is_local: bool) {
        if let Phase::Joining(joining) = &mut self.phase {
            joining.joiner.seeds.is_local = is_local;
        }
    }

    /// Takes over what the `previous` node knew of other clusters, and the pace of the last cluster's
    /// `timing`. Call it before the first input.
    pub(crate) fn resume_discovery(&mut self, previous: &Self, timing: &Timing) {
        let Phase::Joining(joining) = &mut self.phase else { return };
        joining.poll_within(timing.member_timeout);
        joining.joiner.seeds.resume_rivals(previous.last_rivals.clone());
        joining.joiner.seeds.channels_seen = previous.last_channels;
        if let Some(guest) = &previous.last_guest {
            joining.joiner.seeds.resume_guest(self.now, guest.clone(), previous.seeds());
        }
    }

    fn seed_table(&self) -> Option<&SeedTable> {
        match &self.phase {
            Phase::Joining(joining) => Some(&joining.joiner.seeds),
            Phase::InView(member) => Some(&member.seeds),
            Phase::Stopped(..) => None,
        }
    }

    /// Returns this member's current record. It can change, as when the member becomes a voter.
    pub fn me(&self) -> &Member {
        match &self.phase {
            Phase::Joining(joining) => &joining.joiner.me,
            Phase::InView(member) => &member.facts.me,
            Phase::Stopped(..) => &self.me,
        }
    }

    /// The installed view; `None` before the first contact to its majority, and after the end.
    pub fn view(&self) -> Option<&Arc<View>> {
        match &self.phase {
            Phase::InView(member) if member.has_joined() => Some(&member.facts.view),
            Phase::Joining(_) | Phase::InView(_) | Phase::Stopped(..) => None,
        }
    }

    /// The installed view, even before the first contact with its majority. For observers such as a
    /// simulator.
    pub fn view_in_place(&self) -> Option<&Arc<View>> {
        match &self.phase {
            Phase::InView(member) => Some(&member.facts.view),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        }
    }

    /// What the rules know, while this member is in a view.
    #[cfg(feature = "runtime")]
    pub(crate) fn facts(&self) -> Option<&crate::facts::Facts> {
        let Phase::InView(member) = &self.phase else { return None };
        Some(&member.facts)
    }

    /// Returns the member's lifecycle state, as of the last call.
    pub fn state(&self) -> State {
        match &self.phase {
            Phase::Joining(_) => State::Joining,
            Phase::InView(member) => member.state(self.is_arriving()),
            Phase::Stopped(state, _) => *state,
        }
    }

    /// The right to act for the cluster, as of the last call. Compare its end with the clock before
    /// acting.
    pub fn lease(&self) -> Option<LeaseStatus> {
        match &self.phase {
            Phase::InView(member) => member.lease(),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        }
    }

    /// What the process should hand to its next node.
    pub fn past(&self) -> Past {
        let past = match &self.phase {
            Phase::Joining(joining) => joining.joiner.past(),
            Phase::InView(member) => member.past(),
            Phase::Stopped(_, past) => Past::clone(past),
        };
        Past { turns: self.turns.clone(), ..past }
    }

    /// The snapshot of the installed view.
    pub(crate) fn current_snapshot(&self) -> Option<Snapshot> {
        let Phase::InView(member) = &self.phase else { return None };
        member.build_snapshot(false)
    }

    /// What the next snapshot depends on, apart from the view.
    pub(crate) fn snapshot_stage(&self) -> SnapshotStage {
        let Phase::InView(member) = &self.phase else { return SnapshotStage::default() };
        member.inherited.stage()
    }

    /// Returns why the last input message was dropped unread, if it was.
    pub const fn dropped(&self) -> Option<DropCause> {
        self.out.dropped()
    }

    /// Whether the node has come to its end: once the outputs are drained, nothing follows.
    pub const fn is_stopped(&self) -> bool {
        matches!(self.phase, Phase::Stopped(..))
    }

    /// Returns how much more time this node's leave has got, because the process stood still.
    pub(crate) fn paused_while_leaving(&self) -> std::time::Duration {
        match &self.phase {
            Phase::InView(member) => member.leaving.paused(),
            Phase::Joining(_) | Phase::Stopped(..) => std::time::Duration::ZERO,
        }
    }

    /// Sets the wall clock, in microseconds since 1970.
    ///
    /// Call it before the first input or timeout, and then periodically. A new cluster derives its
    /// first fencing token from this clock.
    pub(crate) fn set_unix_time(&mut self, now: Timestamp, unix_us: u64) {
        let clock = WallClock::new(unix_us, now);
        match &mut self.phase {
            Phase::Joining(joining) => joining.joiner.clock = clock,
            Phase::InView(member) => member.facts.clock = clock,
            Phase::Stopped(..) => {}
        }
    }

    /// Announces several inputs and then a timeout, all at one time. Only that timeout works out
    /// the next deadline. Until then, the node asks to be woken at once.
    #[doc(hidden)]
    pub const fn begin_batch(&mut self) {
        self.is_in_batch = true;
    }

    /// Handles one input. `now` must not be before that of an earlier call.
    #[doc(hidden)]
    pub fn step(&mut self, now: Timestamp, input: Input) {
        if let Input::Update(update) = input {
            return self.update(now, update);
        }
        self.start_step(now);
        self.is_in_batch &= !matches!(input, Input::Timeout);
        if self.handle_reunion_message(&input) {
            return self.settle();
        }
        self.show_to_replica(&input);
        self.show_to_roster(&input);
        match (input, &mut self.phase) {
            // Role requests pass to the next incarnation, so record them in every phase.
            (Input::Command(Command::Role { role, command }), _) => self.handle_role_command(&role, command),
            (_, Phase::Stopped(..)) => {}
            (Input::AddressChanged(_), _) => self.abandon_view(),
            (Input::Timeout, Phase::InView(_)) => self.handle_timeout_in_view(),
            (Input::Timeout, Phase::Joining(joining)) => joining.handle_timeout(self.now, &mut self.out),
            (Input::CheckAsked { handle, request }, Phase::InView(member)) => {
                self.out.answer_check(handle, member.check_response(&request));
            }
            //= docs/protocol.md#st-11
            (Input::CheckAsked { handle, request }, Phase::Joining(_)) => {
                let me = self.me.id;
                let response =
                    if request.target == me { CheckAnswer::Joining } else { CheckAnswer::Other(me) };
                self.out.answer_check(handle, response);
            }
            (input, Phase::InView(member)) => member.handle_input(input, &mut self.out),
            (input, Phase::Joining(_)) => self.handle_joining(input),
        }
        self.settle();
    }

    fn update(&mut self, now: Timestamp, update: Update) {
        match update {
            Update::WallClock(unix_us) => self.set_unix_time(now, unix_us),
            Update::StaggerHeartbeats(stagger) => {
                self.config.take_turns = stagger;
                if let Phase::InView(member) = &mut self.phase {
                    member.heartbeats.set_staggered(stagger);
                }
            }
            Update::Followed(is_followed) => {
                self.is_followed = is_followed;
                if let Phase::InView(member) = &mut self.phase {
                    member.early_warning.is_followed = is_followed;
                }
            }
            Update::LastSeedAddresses(last) => {
                if let Some(replica) = &mut self.replica {
                    replica.discovery.remember(last.iter().map(|(_, addr)| *addr));
                }
                if let Phase::Joining(joining) = &mut self.phase {
                    joining.joiner.seeds.set_last_addresses(&last);
                }
            }
            Update::SnapshotStored(outcome) => {
                if let (Ok(token), Phase::InView(member)) = (outcome, &mut self.phase) {
                    member.handle_snapshot_stored(token);
                }
            }
            Update::SeedsStored(outcome) => {
                if let (Ok(list), Phase::InView(member)) = (outcome, &mut self.phase) {
                    member.handle_seeds_stored(&list);
                }
            }
        }
    }

    /// Ends this incarnation, because the process has got another state directory.
    #[cfg(feature = "runtime")]
    pub(crate) fn abandon_incarnation(&mut self, now: Timestamp) {
        self.start_step(now);
        if !self.is_stopped() {
            self.abandon_view();
        }
        self.settle();
    }

    /// Drops the view, votes and lease without notifying the others. That is safe at any time.
    //= docs/protocol.md#st-6
    fn abandon_view(&mut self) {
        self.drain_actions();
        let view = self.view().map(|view| view.id());
        self.end_lease();
        // Our address or directory has changed. The JSON's `cause` has no word for that, so the
        // preceding event or the log has the reason.
        self.outputs
            .extend(view.map(|view| Output::Event(Event::Excluded { view, cause: ExclusionCause::Unknown })));
        self.end(if view.is_some() { State::Excluded } else { State::Joining });
        self.outputs.push_back(Output::Ended(StopReason::Abandoned));
    }

    /// Whether the next incarnation would know that the list of voters has worked.
    pub fn has_proven_list(&self) -> bool {
        match &self.phase {
            Phase::InView(member) => member.past().seeds.is_some_and(|list| list.is_decided()),
            Phase::Joining(_) | Phase::Stopped(..) => self.seeds().is_decided(),
        }
    }

    /// When to pass [`Input::Timeout`], and why; at once while output is not drained. `None`
    /// after the end.
    pub fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        if !self.outputs.is_empty() {
            return Some((self.now, WakeReason::Drain));
        }
        self.next
    }

    fn start_step(&mut self, now: Timestamp) {
        debug_assert!(now >= self.now, "time goes back: {now:?} after {:?}", self.now);
        self.now = now.max(self.now);
        self.out.forget_dropped();
        if let Phase::InView(member) = &mut self.phase {
            member.observe(self.now, &mut self.out);
        }
    }

    /// Runs the state machines until nothing more follows from the last input, and sets the next
    /// timer.
    fn settle(&mut self) {
        loop {
            if let Phase::InView(member) = &mut self.phase {
                if let Some(replica) = &mut self.replica {
                    replica.follow_view(member, &mut self.out);
                }
                let step = self.replica.as_ref().and_then(|it| it.step_after(member.facts.view.id()));
                member.advance(step, &mut self.out);
            }
            self.follow_roles();
            let looped = self.drain_actions();
            let changed = self.follow_phase();
            if !looped && !changed {
                break;
            }
        }
        self.next = match &mut self.phase {
            Phase::Joining(joining) => {
                // In a view, heartbeats wake the node often enough for a replica's rounds.
                let round = self.replica.as_ref().map_or(Timestamp::FAR_FUTURE, |it| it.next_round_at);
                joining.poll_timeout().map(|(at, reason)| (at.min(round), reason))
            }
            Phase::InView(member) => {
                let next = if self.is_in_batch {
                    Some((self.now, WakeReason::Drain))
                } else {
                    member.poll_timeout()
                };
                // Treat an overdue timer as due now, so that it is not mistaken for a pause of the
                // process.
                member.plan_next(next.map(|(at, _)| at.max(self.now)));
                next
            }
            Phase::Stopped(..) => None,
        };
    }

    /// Moves from joining to a view, and from a view to the end. Returns whether the phase changed.
    fn follow_phase(&mut self) -> bool {
        match &mut self.phase {
            Phase::Joining(joining) => match joining.outcome() {
                None => false,
                Some(JoinOutcome::Bootstrapped(first)) => {
                    self.bootstrap(*first);
                    true
                }
                Some(JoinOutcome::Failed(failure)) => {
                    self.stop(StopReason::JoinFailed(failure), State::Joining);
                    true
                }
            },
            Phase::InView(member) => {
                let Some(end) = member.take_end() else { return false };
                let had_joined = member.has_joined();
                match end {
                    MembershipEnd::Stop(reason) => self.stop(reason, State::Leaving),
                    MembershipEnd::Excluded(view, cause) => {
                        let reason =
                            if cause.is_own_choice() { StopReason::Abandoned } else { StopReason::Excluded };
                        self.removed_from = Some((Arc::clone(&member.facts.view), member.facts.isolated));
                        // First of all the application stops acting.
                        self.end_lease();
                        if had_joined {
                            self.outputs.push_back(Output::Event(Event::Excluded { view, cause }));
                        }
                        self.end(State::Excluded);
                        self.outputs.push_back(Output::Ended(reason));
                    }
                }
                true
            }
            Phase::Stopped(..) => false,
        }
    }

    fn end_lease(&mut self) {
        self.end_turns();
        if let Some(lease) = self.lease() {
            self.outputs.push_back(Output::Event(Event::LeaseEnded { token: lease.token }));
        }
    }

    /// Enters the stopped phase, and saves the state for the next incarnation.
    fn end(&mut self, state: State) {
        self.me = self.me().clone();
        self.last_guest = self.seed_table().and_then(|table| table.guest.clone());
        if self.view().is_none() {
            self.last_channels = self.seed_table().map_or_default(|table| table.channels_seen);
        }
        self.last_rivals = match &self.phase {
            Phase::Joining(joining) => joining.joiner.seeds.rivals(None),
            Phase::InView(member) => member.seeds.rivals(Some(&member.facts)),
            Phase::Stopped(..) => Rivals::default(),
        };
        if let Phase::InView(member) = &self.phase {
            self.last_snapshot = member.build_snapshot(true);
            self.replica.iter_mut().for_each(|replica| replica.remember(member));
        }
        self.phase = Phase::Stopped(state, Box::new(self.past()));
    }

    fn stop(&mut self, reason: StopReason, state: State) {
        self.end_lease();
        self.end(state);
        self.outputs.push_back(Output::Ended(reason));
    }

    /// Bootstraps a cluster, and sends its first view to the other members.
    //= docs/protocol.md#st-5
    fn bootstrap(&mut self, mut first: FirstView) {
        if self.is_members_only() {
            first.grace_period = std::time::Duration::ZERO;
        }
        let FirstView { view, grace_period } = first.clone();
        let others: Vec<Member> =
            view.members().iter().map(|m| Member::clone(&m.member)).filter(|m| m.id != self.me.id).collect();
        self.enter(first);
        for member in others {
            let body = FrameBody::Install(Installation::Whole {
                view: Box::new(view.clone()),
                startup_grace: grace_period,
            });
            self.out.frame_to(member.endpoint.check_addr, member.id.short(), body);
        }
    }

    /// Installs this incarnation's first view, which binds it to that cluster permanently.
    fn enter(&mut self, first: FirstView) {
        let ended = Phase::Stopped(State::Joining, Box::default());
        let Phase::Joining(joining) = std::mem::replace(&mut self.phase, ended) else {
            debug_assert!(false, "an incarnation joins once");
            return;
        };
        let mut member = InView::new(
            self.now,
            &self.config,
            joining.joiner,
            first,
            self.is_members_only(),
            self.rng.u64(..),
        );
        member.admission.members_max = self.members_max;
        member.admission.needs_handshakes = self.needs_handshakes;
        member.early_warning = EarlyWarning::new(self.is_followed, self.needs_handshakes);
        member.inherited = InheritedSnapshot::new(self.last_snapshot.take());
        if let Some(until) = self
            .replica
            .as_mut()
            .and_then(|replica| replica.enter(&member.facts, member.inherited.snapshot.as_ref()))
        {
            member.delay_lease(until);
        }
        self.phase = Phase::InView(Box::new(member));
        self.handle_timeout_in_view();
    }

    fn handle_timeout_in_view(&mut self) {
        if let Phase::InView(member) = &mut self.phase
            && member.handle_timeout(&mut self.out)
        {
            self.drain_actions();
            self.send_heartbeats();
        }
    }

    fn timing(&self) -> Timing {
        self.config.timing.resolve().expect("validated when the node was made")
    }

    /// The seed list in use: the cluster's, or that of the command line.
    pub fn seeds(&self) -> &SeedList {
        match &self.phase {
            Phase::Joining(joining) => joining.joiner.seeds.list(),
            Phase::InView(member) => member.facts.view.seeds(),
            Phase::Stopped(_, past) => past.seeds.as_ref().unwrap_or(&self.config.seeds),
        }
    }

    /// Returns the names to query: the seeds in use, plus configured ones if the lists have
    /// diverged.
    #[cfg(feature = "runtime")]
    pub(crate) fn polled_names(&self) -> Vec<SeedName> {
        self.seeds()
            .names()
            .iter()
            .chain(self.seed_table().into_iter().flat_map(|table| table.outsiders()))
            .chain(self.unpolled_names())
            .filter(|name| !name.is_personal())
            .cloned()
            .collect()
    }

    /// Returns the names that are not polled, but need resolving so that lists can be compared.
    pub fn unpolled_names(&self) -> impl Iterator<Item = &SeedName> {
        self.seed_table().into_iter().flat_map(SeedTable::unpolled_names)
    }

    /// Returns where a replica has answered for this seat.
    #[cfg(feature = "runtime")]
    pub(crate) fn address_of_seat(&self, seat: &SeedName) -> Option<std::net::SocketAddr> {
        let mut responses = self.replica.as_ref()?.discovery.responses();
        responses.find(|(_, it)| it.info.seat_name() == Some(seat)).map(|(addr, _)| addr)
    }

    /// Why [`Command::Recover`] with these seeds would be rejected now.
    pub fn refuses_recovery(&self, now: Timestamp, lost: &[SeedName]) -> Option<RecoveryRefusal> {
        match &self.phase {
            Phase::Joining(joining) => joining.list_without(now, lost).err(),
            Phase::InView(member) => member.list_without(lost).err(),
            Phase::Stopped(..) => None,
        }
    }

    /// Why [`Command::ChangeSeeds`] with these would be rejected, as far as this member can tell.
    pub fn refuses_seeds(&self, change: &SeedChange, confirmed: &[SeedName]) -> Option<SeedChangeRefusal> {
        match &self.phase {
            _ if self.seeds().has_personal_seat() => Some(SeedChangeRefusal::Automatic),
            Phase::InView(member) => seed_change::next_list(&member.facts, change, confirmed).err(),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        }
    }

    /// Takes the next step towards `target`; `None` outside a view.
    pub(crate) fn step_seeds(
        &mut self,
        now: Timestamp,
        target: Target,
    ) -> Option<Result<SeedProgress, SeedChangeRefusal>> {
        self.start_step(now);
        let Phase::InView(member) = &mut self.phase else { return None };
        let progress = member.step_seeds(target, &mut self.out);
        self.settle();
        Some(progress)
    }

    /// Returns the node's status report at `now`.
    pub fn status(&self, now: Timestamp) -> Status {
        self.status_of(now, &|_| true)
    }

    /// The same, but it copies only the members for which `has_row` returns true.
    pub(crate) fn status_of(&self, now: Timestamp, has_row: &dyn Fn(&Member) -> bool) -> Status {
        if let Phase::InView(member) = &self.phase
            && member.has_joined()
        {
            return member.status(now, self.is_arriving(), has_row);
        }
        let seeds = self.seeds();
        let nobody = QuorumReport {
            seeds_reachable: 0,
            seeds_needed: crate::seeds::quorum::needed(seeds.len()),
            seeds_total: seeds.len(),
            unreachable: seeds.names().to_vec(),
        };
        let answers = match &self.phase {
            Phase::Joining(joining) => joining.search(now).answers().to_vec(),
            Phase::InView(member) => member.seeds.responses(now),
            Phase::Stopped(..) => Vec::new(),
        };
        let row = |(name, answer)| SeedRow { name, member: None, is_reachable: false, answer };
        Status {
            me: self.me().clone(),
            is_pending: false,
            state: self.state(),
            view: None,
            quorum: nobody,
            seeds: answers.into_iter().map(row).collect(),
            outdated: Vec::new(),
            startup_grace_left: std::time::Duration::ZERO,
            lease: None,
            connected_for: std::time::Duration::ZERO,
            timing: self.timing(),
            members: Vec::new(),
        }
    }

    /// Returns warnings about members that only datagrams or only streams reach.
    pub fn channel_warnings(&self) -> Vec<crate::event::Warning> {
        match &self.phase {
            Phase::InView(member) => member.channels.warnings(&member.facts),
            Phase::Joining(_) | Phase::Stopped(..) => Vec::new(),
        }
    }

    /// Returns warnings about other working clusters with our name.
    pub(crate) fn second_clusters(&self) -> Vec<crate::event::Warning> {
        match &self.phase {
            Phase::InView(member) => member.seeds.second_clusters(&member.facts),
            Phase::Joining(_) | Phase::Stopped(..) => Vec::new(),
        }
    }

    /// Returns a warning if this member could found a cluster beside its own, after a restart.
    pub(crate) fn join_warning(&self) -> Option<crate::event::Warning> {
        match &self.phase {
            Phase::InView(member) if member.has_joined() => {
                member.seeds.join_warning().or_else(|| member.seeds.few_voters_warning())
            }
            Phase::Joining(_) | Phase::InView(_) | Phase::Stopped(..) => None,
        }
    }

    /// Shares `view` if it equals the installed view, and returns whether it does.
    ///
    /// This saves memory in a process with many nodes, such as a simulator. Call it with the first
    /// node's copy whenever another node has installed a view.
    pub fn share_view(&mut self, view: &Arc<View>) -> bool {
        match &mut self.phase {
            Phase::InView(member) => member.share_view(view),
            Phase::Joining(_) | Phase::Stopped(..) => false,
        }
    }
}

#[cfg(test)]
mod tests;
