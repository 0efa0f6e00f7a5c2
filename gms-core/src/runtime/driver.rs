//! The member's event loop, which connects the sans-IO [`Engine`] to the transport and the
//! application.
//!
//! Each iteration waits for work, passes queued input to the engine, runs its timers, publishes its
//! state, and performs its outputs. The loop never blocks on a peer, a disk or the application.
//!
//! The order matters. Input comes before timers, so that after a pause unread heartbeats don't look
//! like silence. State is published before messages go out, so that the application learns of a
//! lost lease before peers act on it. The engine always gets the current time, never the planned
//! deadline.
//!
//! The engine wraps a *node*, the protocol state of one *incarnation* (one member id). A removed
//! member rejoins as a new incarnation. A *role* is a job or lock with one owner at a time, a
//! *claim* is a registration for one, and a *turn* is one term of owning it. Members exchange
//! datagrams, *frames* (stream messages) and auxiliary *notes*.

mod addresses;
mod drains;
mod ending;
mod family;
mod loop_timer;
mod replica;
mod requests;
mod restart;
mod roles;
mod services;
mod waiting;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use crate::clock;
use crate::diagnosis::DefaultDirReport;
use crate::engine::roles::{OrderId, SessionId};
use crate::engine::{Engine, Setup};
use crate::event::{Event, State, StopReason};
use crate::evidence::Verdict;
use crate::followers::list::MemberList;
use crate::io::{Command, CommandError, CommandToken, Destination, Input, OrderError, Output, Update};
use crate::member::{Member, MemberId};
use crate::message::codec::{self, DecodeError};
use crate::message::{DatagramBody, JoinRefusal, Message, Note};
use crate::model::roles::claim::ClaimId;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::roles::{Progress, names_max};
use crate::runtime::address::host_name::FollowedName;
use crate::runtime::address::network::Network;
use crate::runtime::address::resolve::Resolver;
use crate::runtime::drain_file::DrainFile;
use crate::runtime::effects::{Completion, Effects};
use crate::runtime::errors::StartError;
use crate::runtime::handle::Gms;
use crate::runtime::member_log::MemberLog;
use crate::runtime::priority::SeedPriority;
use crate::runtime::questions::Questions;
use crate::runtime::request::roles::{Grant, GrantSender, Listener};
use crate::runtime::request::{Reply, Request, RequestQueue};
use crate::runtime::roles::token_file::TokenFile;
use crate::runtime::shared::{Published, Shared};
use crate::runtime::state_dir::{LastAddresses, Write};
use crate::runtime::streams::events::{EventSink, EventStream};
use crate::runtime::trace::{StepKind, Tracer};
use crate::runtime::warnings::Warnings;
use crate::runtime::watchdog_state::Watchdogs;
use crate::seeds::SeedName;
use crate::time::{Timestamp, WallClock};
use crate::transport::{Incoming, Transport, TransportError};
use crate::view::View;

use addresses::Addresses;
use loop_timer::LoopTimer;

/// The maximum number of batches read in one iteration, so that a flood can't starve the timers.
const RECEIVES_PER_ITERATION: usize = 32;
/// The maximum number of application requests handled in one iteration.
const REQUESTS_PER_ITERATION: usize = 256;
/// If the loop wakes this late, the whole process is assumed to have been paused.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(100);

/// One member's loop, over all its incarnations.
pub(super) struct Driver {
    engine: Engine,
    /// Seeds each incarnation's generator, and randomises the rejoin backoff.
    rng: fastrand::Rng,
    me: Arc<Member>,
    transport: Arc<dyn Transport>,
    effects: Effects,
    shared: Arc<Shared>,
    listeners: BTreeMap<ClaimId, Listener>,
    /// Signals to each client session whether it has updates.
    sessions: SmallMap<SessionId, watch::Sender<bool>>,
    /// The application's new turns. Each is held back until its `RoleAcquired` event, to keep them
    /// in order.
    granted: SmallMap<(String, Token), (GrantSender, Grant)>,
    /// How many names locks and other programs' roles use at this member. It caches the length of
    /// `Names::others`, so that most iterations need not take that mutex.
    other_names: usize,
    /// The view in the last `ViewInstalled` event.
    installed: Option<Arc<View>>,
    views: watch::Sender<Option<Arc<View>>>,
    members: watch::Sender<MemberList>,
    events: EventSink,
    trace: Tracer,
    resolver: Resolver,
    addresses: Addresses,
    replica: Option<replica::ReplicaDriver>,
    requests: mpsc::UnboundedReceiver<Request>,
    requests_open: bool,
    watchdogs: Watchdogs,
    warnings: Warnings,
    log: MemberLog,
    last_wait: Option<waiting::LastWait>,
    questions: Questions,
    pub(super) priority: SeedPriority,
    /// Whether the address was found from the routes or a name, and changes with them.
    pub(super) may_move: bool,
    /// The host name that gives the address. It takes the place of the routes.
    pub(super) own_name: Option<FollowedName>,
    /// The interface or subnet that the address must be on. It takes the place of the routes.
    pub(super) network: Option<Network>,
    /// Where the seeds' names led last, if the member has a state directory.
    pub(super) last_addresses: Option<LastAddresses>,
    pub(super) drain_file: DrainFile,
    pub(super) default_dir: DefaultDirReport,
    pub(super) state_writer: Option<std::sync::mpsc::Sender<Write>>,
    restart: Option<restart::Restart>,
    /// The seeds that the resolver follows.
    resolved: Vec<SeedName>,
    token_file: Option<TokenFile>,
    /// The callers that wait for the result of a check.
    awaiting: SmallMap<CommandToken, Reply<Result<Verdict, CommandError>>>,
    /// The callers that wait for the result of a job command, such as a pause.
    orders: SmallMap<OrderId, Reply<Result<Progress, OrderError>>>,
    commands: u64,
    last_now: Timestamp,
    incoming: Vec<Incoming>,
    completions: Vec<Completion>,
    queued_requests: Vec<Request>,
    /// Whether the node's addresses for the seeds may be out of date.
    seeds_changed: bool,
    /// Whether one of the application's turns may have ended since the kill timer was last updated.
    /// That timer kills the process if the application holds on to a turn that has ended.
    turns_changed: bool,
    /// Set when the member has stopped permanently.
    ended: Option<StopReason>,
    finished: bool,
}

/// Creates what the driver shares with its handles.
fn first_shared(
    engine: &Engine,
    me: &Arc<Member>,
    events: &EventSink,
    transport: &Arc<dyn Transport>,
    views: watch::Receiver<Option<Arc<View>>>,
    members: watch::Receiver<MemberList>,
) -> Arc<Shared> {
    let cluster = &engine.setup().config.cluster_name;
    let shared = Shared::new(me, events.subscriptions(), Arc::clone(transport), views, members, cluster);
    shared.counters.incarnations.add_one();
    Arc::new(shared)
}

fn first_engine(
    now: Timestamp,
    mut setup: Setup,
    over: &dyn Transport,
    seed: u64,
) -> Result<Engine, StartError> {
    setup.turn_key.0 = random()?;
    (setup.needs_handshakes, setup.is_multiplexed) = (over.needs_handshakes(), over.is_multiplexed());
    let engine = Engine::new(now, setup, MemberId::from_bytes(random()?), seed).map_err(StartError::of)?;
    over.identify(engine.record().id);
    Ok(engine)
}

impl Driver {
    /// Creates the driver, and the application's handle and event stream.
    pub(super) fn new(
        setup: Setup,
        transport: Arc<dyn Transport>,
        resolver: Resolver,
        token_file: Option<TokenFile>,
        event_capacity: usize,
        trace: Tracer,
    ) -> Result<(Self, Gms, EventStream), StartError> {
        let (now, cluster) = (clock::now(), setup.config.cluster_name.clone());
        let mut rng = fastrand::Rng::with_seed(u64::from_le_bytes(random()?));
        let engine = first_engine(now, setup, &*transport, rng.u64(..))?;
        let me = Arc::new(engine.record().clone());
        let events = EventSink::new(&me.name, event_capacity);
        let stream = events.subscriptions().subscribe();
        let ((views, seen), (members, listed)) = (watch::channel(None), watch::channel(Default::default()));
        let shared = first_shared(&engine, &me, &events, &transport, seen, listed);
        let (sender, requests) = mpsc::unbounded_channel();
        let gms = Gms::new(cluster, Arc::clone(&shared), RequestQueue::new(sender));
        let driver = Self {
            engine,
            rng,
            me,
            effects: Effects::new(Arc::clone(&transport)),
            transport,
            shared,
            listeners: BTreeMap::new(),
            sessions: SmallMap::new(),
            granted: SmallMap::new(),
            other_names: 0,
            installed: None,
            views,
            members,
            events,
            trace,
            resolver,
            addresses: Addresses::new(now),
            replica: None,
            requests,
            requests_open: true,
            watchdogs: Watchdogs::default(),
            warnings: Warnings::default(),
            log: MemberLog::default(),
            last_wait: None,
            questions: Questions::default(),
            priority: SeedPriority::default(),
            may_move: false,
            own_name: None,
            network: None,
            last_addresses: None,
            drain_file: DrainFile::default(),
            default_dir: DefaultDirReport::default(),
            state_writer: None,
            restart: None,
            resolved: Vec::new(),
            token_file,
            awaiting: SmallMap::new(),
            orders: SmallMap::new(),
            commands: 0,
            last_now: now,
            incoming: Vec::new(),
            completions: Vec::new(),
            queued_requests: Vec::new(),
            seeds_changed: true,
            turns_changed: false,
            ended: None,
            finished: false,
        };
        Ok((driver, gms, stream))
    }

    /// Runs until the member has stopped. `has_sockets` is true if this thread also polls the
    /// transport's sockets.
    pub(super) async fn run(mut self, has_sockets: bool) {
        self.update_source();
        let mut loop_timer = if has_sockets { LoopTimer::with_kernel_timer() } else { LoopTimer::default() };
        let reason = loop {
            match self.iterate(&mut loop_timer).await {
                Ok(()) => {}
                Err(error) => break StopReason::TransportFailed(error.to_string()),
            }
            if let Some(reason) = self.ended.take() {
                break reason;
            }
        };
        self.finish(reason).await;
    }

    async fn iterate(&mut self, loop_timer: &mut LoopTimer) -> Result<(), TransportError> {
        let (before, deadline) = (clock::now(), self.deadline());
        let planned = deadline.max(before);
        if planned == before || !self.wait(loop_timer, planned).await? {
            // Frames, probes and perhaps the sockets are tasks on this thread. Let them run even
            // under constant load.
            tokio::task::yield_now().await;
        }
        self.read().await?;
        // This counts iterations of the loop, not turns of a role.
        self.shared.counters.turns.add_one();
        let now = self.now();
        self.note_delay(now.since(planned));
        self.shared.counters.delays().observe(now, deadline, self.engine.node());
        // Set the wall clock first. Any input may bootstrap a cluster, which derives its first
        // fencing token from that clock.
        self.engine.handle(now, Input::Update(Update::WallClock(clock::unix_us())));
        self.engine
            .handle(now, Input::Update(Update::StaggerHeartbeats(!self.transport.watch_shows_crashes())));
        self.engine.handle(now, Input::Update(Update::Followed(self.shared.followers.exist(now))));
        self.engine.begin_batch();
        self.handle_incoming(now);
        self.handle_completions(now);
        self.handle_requests(now);
        self.update_seed_addresses(now);
        self.follow_listing(now);
        self.follow_addresses(now);
        self.repeat_outdated_wait(now);
        self.check_watchdogs_and_rejoin(now);
        //= docs/protocol.md#fd-26
        self.handle_input(now, Input::Timeout);
        self.engine.advance(now);
        self.free_names();
        self.publish();
        self.reply_to_job_commands();
        self.perform_outputs(now).await
    }

    fn deadline(&self) -> Timestamp {
        // A renewal among the last outputs may have an address to publish.
        let has_role_requests = self.engine.node().has_unapplied_role_requests();
        if self.effects.has_completions() || self.seeds_changed || has_role_requests {
            return Timestamp::ZERO;
        }
        let engine = self.engine.poll_timeout().unwrap_or(Timestamp::FAR_FUTURE);
        engine.min(self.watchdogs.deadline()).min(self.addresses.deadline()).min(self.engine.lookups_due())
    }

    /// Waits for work, at most until `until`. Returns `true` if it slept and the transport woke it.
    async fn wait(&mut self, loop_timer: &mut LoopTimer, until: Timestamp) -> Result<bool, TransportError> {
        let Self { transport, effects, resolver, requests, incoming, completions, queued_requests, .. } =
            self;
        let (mut receive, mut polls) = (transport.receive(incoming), 0);
        let receive = poll_fn(|context| {
            polls += 1;
            receive.as_mut().poll(context).map_ok(|()| polls > 1)
        });
        tokio::select! {
            has_slept = receive => return has_slept,
            report = effects.next_completion(), if effects.is_busy() => completions.push(report),
            request = requests.recv(), if self.requests_open => match request {
                Some(request) => queued_requests.push(request),
                None => self.requests_open = false,
            },
            () = resolver.wait() => self.seeds_changed = true,
            () = loop_timer.until(until) => {}
        }
        Ok(false)
    }

    /// Collects queued messages, I/O results and requests, without waiting.
    async fn read(&mut self) -> Result<(), TransportError> {
        for _ in 0..RECEIVES_PER_ITERATION {
            let before = self.incoming.len();
            tokio::select! {
                biased;
                received = self.transport.receive(&mut self.incoming) => received?,
                () = std::future::ready(()) => {}
            }
            if self.incoming.len() == before {
                break;
            }
        }
        self.effects.take(&mut self.completions);
        while self.queued_requests.len() < REQUESTS_PER_ITERATION {
            let Ok(request) = self.requests.try_recv() else { break };
            self.queued_requests.push(request);
        }
        Ok(())
    }

    /// Returns the current time, which never decreases.
    fn now(&mut self) -> Timestamp {
        self.last_now = self.last_now.max(clock::now());
        self.last_now
    }

    fn note_delay(&self, delay: Duration) {
        let nanos = u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
        self.shared.counters.loop_delay_max_nanos.raise_to(nanos);
        self.shared.counters.measures.loop_delay.record(delay);
        if delay >= PAUSE_THRESHOLD {
            self.watchdogs.extend_deadlines(delay);
        }
    }

    fn handle_incoming(&mut self, now: Timestamp) {
        let mut incoming = std::mem::take(&mut self.incoming);
        for arrival in incoming.drain(..) {
            match self.decode_input(now, arrival) {
                Ok(input) => {
                    self.check_before_joining(now, &input);
                    self.note_joiners_source(&input);
                    self.handle_input(now, input);
                }
                Err(error) => {
                    self.shared.counters.dropped.add_one(error.cause());
                    tracing::debug!(target: "gms::malformed", %error);
                }
            }
        }
        self.incoming = incoming;
    }

    fn decode_input(&mut self, now: Timestamp, arrival: Incoming) -> Result<Input, DecodeError> {
        let counters = &self.shared.counters;
        Ok(match arrival {
            Incoming::Datagram { from, received_at, bytes } => {
                let datagram = match codec::decode_message(&bytes)? {
                    Message::Datagram(datagram) => datagram,
                    Message::Frame(frame) => {
                        counters.frames_received.add_one(frame.body.name());
                        self.trace.record(now, &self.me, StepKind::ReceivedFrame { from, frame: &frame });
                        return Ok(Input::FrameInDatagram(frame));
                    }
                    Message::Note(note) => return Ok(self.count_note(note)),
                };
                counters.datagrams_received.add_one(datagram.body.name());
                if matches!(datagram.body, DatagramBody::Heartbeat { .. }) {
                    counters.measures.record_heartbeat(from, &datagram.header, received_at);
                }
                // A member with a seat is a voter. It may raise its priority if many join at once.
                if self.engine.node().me().seat.is_some() {
                    self.priority.handle_datagram(now, from, &datagram.body, &*self.transport);
                }
                self.warnings.handle_datagram(now, self.engine.node().view(), from, &datagram.body);
                let step = StepKind::ReceivedDatagram { from, datagram: &datagram };
                self.trace.record(now, &self.me, step);
                Input::Datagram { from, received_at: received_at.min(now), datagram }
            }
            Incoming::Frame { from, reply, received_at, bytes } => {
                let frame = match codec::decode_message(&bytes)? {
                    Message::Datagram(datagram) => {
                        counters.frames_received.add_one(datagram.body.name());
                        self.trace.record(
                            now,
                            &self.me,
                            StepKind::ReceivedDatagram { from, datagram: &datagram },
                        );
                        return Ok(Input::DatagramOnStream { received_at: received_at.min(now), datagram });
                    }
                    Message::Frame(frame) => frame,
                    Message::Note(note) => return Ok(self.count_note(note)),
                };
                counters.frames_received.add_one(frame.body.name());
                self.trace.record(now, &self.me, StepKind::ReceivedFrame { from, frame: &frame });
                Input::Frame { from, reply, received_at: received_at.min(now), frame }
            }
            Incoming::Unreachable { to } => {
                self.trace.record(now, &self.me, StepKind::Unreachable { to });
                Input::Unreachable { to }
            }
            Incoming::Misfit { at, misfit } => Input::Misfit { at, misfit },
            Incoming::Check { from, handle, bytes } => {
                let request = codec::decode_check_request(&bytes)?;
                self.trace.record(now, &self.me, StepKind::CheckAsked { from, request: &request });
                Input::CheckAsked { handle, request }
            }
        })
    }

    fn count_note(&self, note: Note) -> Input {
        self.shared.counters.frames_received.add_one(note.body.name());
        Input::Note(note)
    }

    /// Checks the application's watchdogs, and rejoins if that is due.
    fn check_watchdogs_and_rejoin(&mut self, now: Timestamp) {
        if let Some(sick) = self.watchdogs.poll(now) {
            self.handle_input(now, Input::Command(Command::SetSick(sick)));
        }
        if self.engine.is_rejoin_due(now)
            && !self.waits_to_restart(now)
            && !self.waits_for_name(now)
            && let Err(error) = self.rejoin(now)
        {
            tracing::error!(target: "gms::no_new_incarnation", %error);
            self.ended = Some(StopReason::Aborted);
        }
    }

    fn rejoin(&mut self, now: Timestamp) -> Result<(), StartError> {
        let id = MemberId::from_bytes(random()?);
        self.engine = self.next_engine(now, id).map_err(StartError::of)?;
        self.engine.handle(now, Input::Update(Update::WallClock(clock::unix_us())));
        self.shared.counters.incarnations.add_one();
        self.transport.identify(id);
        self.me = Arc::new(self.engine.record().clone());
        self.resolver.refresh_all();
        self.seeds_changed = true;
        if self.watchdogs.is_sick() {
            self.handle_input(now, Input::Command(Command::SetSick(true)));
        }
        Ok(())
    }

    fn handle_input(&mut self, now: Timestamp, input: Input) {
        self.engine.handle(now, input);
        if let Some(cause) = self.engine.node().dropped() {
            self.shared.counters.dropped.add_one(cause.name());
        }
    }

    fn handle_completions(&mut self, now: Timestamp) {
        let mut completions = std::mem::take(&mut self.completions);
        for report in completions.drain(..) {
            match report {
                Completion::FrameFailed { token, to, name, failure } => {
                    self.shared.counters.frames_failed.add_one();
                    self.trace.record(now, &self.me, StepKind::FrameFailed { to, name, failure });
                    self.note_other_family(now, to);
                    self.handle_input(now, Input::FrameFailed { token, failure });
                    if self.replica.is_some() {
                        // A replica's discovery keeps only the last cause that it is told.
                        self.note_other_family(now, to);
                    }
                }
                Completion::WatchEnded { watch, address, report } => {
                    self.trace.record(now, &self.me, StepKind::WatchEnded { address, end: report.end });
                    self.handle_input(now, Input::WatchEnded { watch, report });
                }
                Completion::ProbeDone { probe, target, outcome } => {
                    self.trace.record(now, &self.me, StepKind::ProbeDone { target: &target, outcome });
                    self.handle_input(now, Input::ProbeDone { probe, outcome });
                }
            }
        }
        self.completions = completions;
    }

    /// Publishes the member's state to the handles. Call it before sending, so that the application
    /// sees its isolation before peers can act on it.
    //= docs/protocol.md#st-3
    fn publish(&mut self) {
        self.publish_report();
        let state = self.engine.state();
        let view = if state == State::Excluded { None } else { self.engine.node().view() };
        let known = self.shared.published().view.clone();
        // For other members, `is_lock_traffic` decides whether a later view calls for a look at the seeds.
        let follows_seeds = known.is_none() || self.replica.is_some();
        let is_new = |view: &&Arc<View>| !known.is_some_and(|known| Arc::ptr_eq(&known, view));
        if let Some(view) = view.filter(is_new) {
            self.warnings.handle_view(self.last_now, view);
            self.priority.handle_view(view, &self.me.id, &*self.transport);
            if let Some(file) = &mut self.token_file {
                file.store(view.token());
            }
            self.seeds_changed |= follows_seeds;
        }
        let (me, view, lease) = (Arc::clone(&self.me), view.cloned(), self.engine.node().lease());
        let cluster_time =
            self.engine.node().cluster_time_us(self.last_now).map(|us| WallClock::new(us, self.last_now));
        let rejoin_at = self.engine.rejoin_at();
        self.show(Published { me, view, state, lease, cluster_time, rejoin_at, stopped: None });
    }

    /// Tells handles that the member is in no view.
    fn publish_out(&self, state: State, stopped: Option<StopReason>) {
        let (me, rejoin_at) = (Arc::clone(&self.me), self.engine.rejoin_at());
        self.show(Published { me, view: None, state, lease: None, cluster_time: None, rejoin_at, stopped });
    }

    fn show(&self, published: Published) {
        let view = published.view.clone();
        // Between two views, the member list waits for the events that say why members went.
        if view.is_none() || self.shared.published().view.is_none() {
            self.list_members(&published);
        }
        self.shared.publish(published);
        self.views.send_if_modified(|seen| {
            let is_other = seen.as_ref().map(Arc::as_ptr) != view.as_ref().map(Arc::as_ptr);
            *seen = view;
            is_other
        });
    }

    fn list_members(&self, published: &Published) {
        let shown = self.engine.node().shown();
        self.members.send_if_modified(|list| {
            list.take(clock::now(), published.view.as_ref(), published.state, shown)
        });
        self.events.publish_quiet(&self.members.borrow());
    }

    /// Carries out the engine's outputs, in their order; datagrams leave in one batch.
    async fn perform_outputs(&mut self, now: Timestamp) -> Result<(), TransportError> {
        while let Some(output) = self.engine.poll_output(now) {
            self.perform_output(now, output);
        }
        self.release_view(now);
        while let Some(id) = self.engine.poll_woken_session() {
            self.notify_session(id);
        }
        // Deliver the remaining turns: those of locks have no `RoleAcquired` event.
        std::mem::take(&mut self.granted).into_iter().for_each(|(_, grant)| deliver(grant));
        self.shared.kill_timer.renew(std::mem::take(&mut self.turns_changed));
        self.effects.flush().await?;
        self.list_members(&self.shared.published());
        self.events.quiet_log.follow(now, &self.members.borrow());
        if self.engine.is_running() && self.engine.node().is_stopped() && self.ended.is_none() {
            // The node stopped without `Output::Ended`. Don't leave the application waiting.
            self.node_ended(now, StopReason::Aborted);
        }
        if !self.engine.is_running() {
            self.publish();
        }
        Ok(())
    }

    fn perform_output(&mut self, now: Timestamp, output: Output) {
        let counters = &self.shared.counters;
        match output {
            Output::Send { to, datagram } => match self.effects.send(to, &datagram) {
                Ok(()) => {
                    counters.datagrams_sent.add_one(datagram.body.name());
                    self.trace.record(now, &self.me, StepKind::SentDatagram { to, datagram: &datagram });
                }
                Err(error) => {
                    counters.dropped.add_one("too_large");
                    tracing::error!(target: "gms::datagram_too_large", %error);
                }
            },
            Output::SendStream { to, frame, deadline, token } => {
                counters.frames_sent.add_one(frame.body.name());
                self.trace.record(now, &self.me, StepKind::SentFrame { to, frame: &frame });
                self.log_joiners_source(&frame);
                match to {
                    Destination::Address(to) if self.engine.needs_new_connection(token) => {
                        self.effects.send_frame_fresh(to, &frame, deadline)
                    }
                    _ => self.effects.send_frame(token, to, &frame, deadline),
                }
            }
            Output::SendFrameInDatagram { to, frame } => {
                counters.frames_sent.add_one(frame.body.name());
                let step = StepKind::SentFrame { to: Destination::Address(to.check_addr), frame: &frame };
                self.trace.record(now, &self.me, step);
                self.effects.send_frame_in_datagram(to.addr, &frame);
            }
            Output::SendNote { to, note, deadline } => {
                counters.frames_sent.add_one(note.body.name());
                self.effects.send_note(to, &note, deadline);
            }
            Output::SendNoteInDatagram { to, note } => {
                counters.frames_sent.add_one(note.body.name());
                self.effects.send_note_in_datagram(to, &note);
            }
            Output::SendDatagramOnStream { to, datagram, deadline } => {
                counters.frames_sent.add_one(datagram.body.name());
                self.effects.send_datagram_on_stream(to, &datagram, deadline);
            }
            // A request or response from another member's application.
            Output::Told { from, body } => self.receive_note(now, from, body),
            other => self.perform_non_message(now, other),
        }
    }

    /// Performs an output that is not a message between members.
    fn perform_non_message(&mut self, now: Timestamp, output: Output) {
        let counters = &self.shared.counters;
        match output {
            Output::Send { .. }
            | Output::SendStream { .. }
            | Output::SendFrameInDatagram { .. }
            | Output::SendNote { .. }
            | Output::SendNoteInDatagram { .. }
            | Output::SendDatagramOnStream { .. }
            | Output::Told { .. } => unreachable!("messages were sent before"),
            Output::StartProbe { probe, target, deadline } => {
                counters.probes_started.add_one();
                self.trace.record(now, &self.me, StepKind::ProbeStarted { target: &target });
                self.effects.start_probe(probe, target, deadline);
            }
            Output::StopProbe { probe } => self.effects.stop_probe(probe),
            Output::StartWatch { watch, address, handshake } => {
                self.trace.record(now, &self.me, StepKind::WatchStarted { address });
                self.effects.start_watch(watch, address, handshake);
            }
            Output::StopWatch { watch } => self.effects.stop_watch(watch),
            Output::AnswerCheck { handle, answer } => {
                if self.effects.answer_check(handle, &answer) {
                    counters.checks_answered.add_one();
                    self.trace.record(now, &self.me, StepKind::CheckAnswered { answer });
                } else {
                    counters.dropped.add_one("too_many_checks");
                }
            }
            Output::Event(event) if self.withholds(&event) => {}
            // Views in which only locks changed would flood the application's event buffer.
            Output::Event(event) if self.is_lock_traffic(&event) => {}
            Output::Event(event) if self.replica.is_some() => self.announce_for_replica(now, event),
            Output::Event(event) => self.announce(now, event),
            Output::CommandDone { token, result } => self.respond_to_command(token, result),
            // Sending can't fail: the writer thread runs until this sender is dropped.
            Output::StoreSeeds(list) => {
                drop(self.state_writer.as_ref().map(|to| to.send(Write::Seeds(list))))
            }
            Output::StoreSnapshot(snapshot) => {
                drop(self.state_writer.as_ref().map(|to| to.send(Write::Snapshot(snapshot))))
            }
            Output::Claim(id, state) => self.notify_listener(now, id, state),
            Output::Ended(reason) => self.node_ended(now, reason),
            Output::Stopped(reason) => drop(self.ended.get_or_insert(reason)),
        }
    }

    fn announce(&mut self, now: Timestamp, event: Event) {
        self.trace.record(now, &self.me, StepKind::Event(&event));
        if let Event::Quiet { .. } | Event::HeardAgain { .. } = &event {
            let (is_quiet, counters) = (matches!(event, Event::Quiet { .. }), &self.shared.counters);
            let counter = if is_quiet { &counters.quiet_warnings } else { &counters.heard_again };
            counter.add_one();
            // Readers that want early warnings get them from the member list.
            return;
        }
        self.shared.counters.events.add_one();
        if matches!(event, Event::Paused { .. }) {
            self.shared.counters.pauses.add_one();
        }
        self.shared.counters.measures.handle_event(now, &event);
        match &event {
            Event::RoleAcquired { role, token } => {
                self.granted.remove(&(role.clone(), *token)).into_iter().for_each(deliver)
            }
            Event::Waiting { refusal, .. } => {
                if let Some(JoinRefusal::Unreachable(_)) = refusal {
                    self.note_unreachable();
                }
                // The log and the readers of the event take its advice from the report.
                self.publish_peer_report();
            }
            Event::ViewInstalled(change) => {
                self.transport.note_view(&change.view);
                self.members.send_modify(|list| list.record_departures(change));
            }
            Event::Joined { view } | Event::Rejoined { view } => {
                let (taken, limit) = (self.engine.clients().own_roles(), names_max(Some(view), &self.me.id));
                if taken > limit {
                    tracing::warn!(target: "gms::warning", "this member has taken {taken} roles, but can ask for only {limit} in this cluster: the others wait");
                }
            }
            _ => {}
        }
        self.update_hint_for(now, &event);
        self.note_wait(now, &event);
        self.log.handle_event(&event, &self.me, &self.shared);
        self.events.publish(event);
    }

    /// Handles the end of an incarnation: plans a rejoin, or stops the member.
    fn node_ended(&mut self, now: Timestamp, reason: StopReason) {
        if !self.engine.is_running() || self.ended.is_some() {
            return;
        }
        let reason = self.retry_if_moved(now, reason);
        let failure = match &reason {
            StopReason::JoinFailed(failure) => Some(format!("{failure:#}")),
            _ => None,
        };
        let Some(wait) = self.engine.plan_rejoin(now, &reason, &mut self.rng) else {
            self.ended = Some(reason);
            return;
        };
        let seconds = wait.as_secs_f64();
        if let Some(why) = failure {
            tracing::warn!(target: "gms::join_tried_again", name = %self.me.name, why = %gms_text::escape(&why), wait = %format_args!("{seconds:.1}s"));
        } else if reason == StopReason::Excluded && !wait.is_zero() {
            tracing::warn!(target: "gms::rejoin", "this member joins again in {seconds:.1} s; removals in quick succession lengthen that wait");
        }
        // A replica's last frames may tell the others of their cluster's end.
        if self.replica.is_some() {
            self.effects.detach_frames();
        }
        self.effects.reset();
        self.awaiting.clear();
        self.publish_out(self.engine.state(), None);
    }
}

/// Sends a turn to the application. If the receiver is gone, the turn is dropped, which releases
/// it.
fn deliver((to, grant): (GrantSender, Grant)) {
    drop(to.send(Ok(grant)));
}

/// Bytes of the system's randomness.
pub(super) fn random<const N: usize>() -> std::io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(std::io::Error::other)?;
    Ok(bytes)
}

impl std::fmt::Debug for Driver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver")
            .field("me", &self.me.name)
            .field("effects", &self.effects)
            .finish_non_exhaustive()
    }
}
