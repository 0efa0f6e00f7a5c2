//! The engine under test, its time, and what it has said: what the operations refer to.

use std::collections::BTreeSet;
use std::hash::Hasher as _;
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::config::{Config, HeartbeatRecipients, Timing, TimingOverrides};
use gms_core::engine::{Engine, FrameToken, Input, Node, Output, ProbeId, Setup, Update, WatchId};
use gms_core::event::Event;
use gms_core::member::{ClusterId, MemberId};
use gms_core::protocol::message::{
    AccusationId, Ack, Answers, Ballot, CheckId, Datagram, DatagramBody, Frame, FrameBody, Header,
    Installation, RequestId,
};
use gms_core::transport::{Destination, ReplyHandle};
use gms_core::view::{Change, Founding, View, ViewId};

use super::super::draw::Draw;
use super::super::{memory, wire};
use super::judge::Judge;
use super::{Account, cast};

/// Most values of a kind that are remembered.
const RECENT_MAX: usize = 8;
/// Most wakes at one moment: what is due wakes the node once, and what follows from it a few times more.
const WAKES_MAX: u32 = 16;
/// Time for which nothing comes any more at the end of an input: whatever ends by time has ended then.
const QUIET_TIMEOUTS: u32 = 12;

/// Most seeds.
const SEATS_MAX: usize = 5;
/// The wall clock, in microseconds since 1970.
const UNIX_US: u64 = 1 << 50;

/// What a node with a view of at most eight may hold at the end. The history keeps the last 64 changes, and texts from
/// outside that are in them.
const HELD_BYTES_MAX: usize = 16 << 20;
/// What one call may take beside: a message of up to 4 MiB, and a change of the same size to each of eight.
const CALL_BYTES_MAX: usize = 16 << 20;

/// The newest values of a kind, newest first.
#[derive(Debug)]
pub struct Recent<T>(Vec<T>);

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Clone> Recent<T> {
    fn push(&mut self, value: T) {
        self.0.insert(0, value);
        self.0.truncate(RECENT_MAX);
    }

    /// One of them; the newest for the first choice.
    pub fn pick(&self, draw: &mut Draw<'_>) -> Option<T> {
        if self.0.is_empty() { None } else { Some(draw.of(&self.0)) }
    }
}

/// What the node has said, so that answers and repetitions hit.
#[derive(Debug, Default)]
pub struct Said {
    pub requests: Recent<RequestId>,
    pub accusations: Recent<AccusationId>,
    pub checks: Recent<CheckId>,
    pub ballots: Recent<Ballot>,
    pub changes: Recent<Change>,
    pub probes: Recent<ProbeId>,
    pub watches: Recent<WatchId>,
    pub tokens: Recent<FrameToken>,
    /// What waits for an answer, and whom it was put to.
    pub questions: Vec<(usize, Question)>,
}

/// Something that was put to a peer.
#[derive(Clone, Debug)]
pub enum Question {
    Datagram(DatagramBody),
    Frame(FrameBody),
}

/// What one peer has said to the node and heard of it.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    pub number: u64,
    pub frame_number: u64,
    pub heard: Option<u64>,
}

pub struct Stage<'a> {
    pub draw: Draw<'a>,
    engine: Engine,
    pub now: Timestamp,
    pub said: Said,
    pub peers: Vec<Peer>,
    pub kinds: BTreeSet<String>,
    judge: Judge,
    last_handle: u64,
    /// How many of the cast are seeds.
    pub seats: usize,
    /// The cluster that the node has founded with others.
    founded: Option<ClusterId>,
}

impl<'a> Stage<'a> {
    /// A node that has founded, joins, or is in a view: the first bytes say which.
    pub fn new(mut draw: Draw<'a>) -> Self {
        let [how, place, options] = [draw.byte(), draw.byte(), draw.byte()];
        let now = draw.of(&[Timestamp::from_millis(1_000), Timestamp::ZERO, Timestamp::from_millis(1 << 40)]);
        let t = Duration::from_millis(if options & 1 == 0 { 1_000 } else { 100 });
        let size = 2 + usize::from(place) % (cast::MEMBERS - 1);
        let seats = if how % 4 == 0 { 0 } else { size.min(SEATS_MAX) };
        let mut config = Config::new(cast::CLUSTER_NAME);
        config.allows_few_voters = true;
        config.timing = TimingOverrides { member_timeout: Some(t), ..TimingOverrides::default() };
        config.seeds = cast::seeds(seats);
        // Some peers are always in a cluster, so only a list that has worked can found one.
        if how % 4 == 1 {
            config.seeds = config.seeds.decided_by(gms_core::Token(1));
        }
        config.join_timeout = (options & 2 != 0).then_some(t * 4);
        config.take_turns = options & 4 == 0;
        let me = cast::member(0);
        let mut setup = Setup::new(config, me.endpoint);
        (setup.name, setup.stores_seeds) = (Some(me.name), options & 32 != 0);
        let mut engine = Engine::new(now, setup, me.id, u64::from(how)).expect("a valid configuration");
        engine.handle(now, Input::Update(Update::WallClock(UNIX_US)));
        let mut stage = Self {
            draw,
            engine,
            now,
            said: Said::default(),
            peers: vec![Peer::default(); cast::ALL],
            kinds: BTreeSet::new(),
            judge: Judge::default(),
            last_handle: 0,
            seats: seats.max(1),
            founded: None,
        };
        stage.drain(None);
        if how % 4 > 1 {
            stage.enter(size, usize::from(place) / (cast::MEMBERS - 1) % size, t, options);
        }
        stage
    }

    /// Puts the node into a view of `size`, at the place `mine`.
    fn enter(&mut self, size: usize, mine: usize, t: Duration, options: u8) {
        let mut order: Vec<usize> = (1..size).collect();
        order.insert(mine, 0);
        let mut timing = Timing::from_member_timeout(t);
        if options & 16 != 0 {
            timing.heartbeat_recipients = HeartbeatRecipients::All;
        }
        let view = self.first_view(&order, timing);
        let startup_grace = if options & 8 == 0 { Duration::ZERO } else { t };
        let header = proper(self, order[usize::from(mine == 0)]);
        let body = FrameBody::Install(Installation::Whole { view: Box::new(view), startup_grace });
        let reply = ReplyHandle(self.fresh());
        let from = cast::address_of(1);
        self.feed(Input::Frame { from, reply, received_at: self.now, frame: Frame { header, body } });
        // It is in once a majority of the seats has heard it.
        all_beat(self);
        assert!(self.node().view().is_some(), "a joiner takes the view that it is sent");
    }

    /// A first view of these, the first of whom founded it.
    pub fn first_view(&self, order: &[usize], timing: Timing) -> View {
        let founding = Founding {
            cluster: cast::CLUSTER,
            cluster_name: String::from(cast::CLUSTER_NAME),
            timing,
            epoch: UNIX_US,
            seeds: cast::seeds(self.seats),
            founder: cast::id_of(order[0]),
        };
        let mut members: Vec<_> = order.iter().map(|n| cast::seated(*n, self.seats)).collect();
        if members.iter().all(|m| m.seat.is_none()) {
            // Somebody has to decide the next view.
            members[0].seat = Some(cast::seed(0));
        }
        View::founding(founding, members).expect("distinct members, one of them with a seat")
    }

    pub const fn node(&self) -> &Node {
        self.engine.node()
    }

    /// A number that was not used yet.
    pub const fn fresh(&mut self) -> u64 {
        self.last_handle += 1;
        self.last_handle
    }

    /// Anybody's id.
    pub fn id(&mut self) -> MemberId {
        cast::id_of(self.draw.below(cast::ALL))
    }

    /// The node's cluster, or the one that all others are in.
    pub fn cluster(&self) -> ClusterId {
        let held = self.node().view().map(|view| view.cluster());
        held.or(self.founded).unwrap_or(cast::CLUSTER)
    }

    /// Number of the node's view, 0 without one.
    pub fn view_number(&self) -> u64 {
        self.node().view().map_or_default(|view| view.number())
    }

    /// The timing in force.
    pub fn timing(&self) -> Timing {
        self.node().status(self.now).timing
    }

    /// Lets time pass.
    pub fn pass(&mut self, span: Duration) {
        // Half of the range is 292 years; sums beyond the end saturate, and then nothing is due any more.
        self.now = (self.now + span).min(Timestamp::from_nanos(u64::MAX / 2));
    }

    /// Hands the node one input.
    pub fn feed(&mut self, input: Input) {
        self.judge.handle_input(self.engine.node(), &input);
        let from = match &input {
            Input::Datagram { from, .. } => Some(*from),
            _ => None,
        };
        self.call(from, |engine, now| engine.handle(now, input));
    }

    /// Makes one call, for a datagram if it is `from` somebody, and judges all that follows.
    pub fn call(&mut self, from: Option<SocketAddr>, call: impl FnOnce(&mut Engine, Timestamp)) {
        let (engine, now) = (&mut self.engine, self.now);
        let ((), peak) = memory::measured(|| {
            call(engine, now);
            engine.advance(now);
        });
        assert!(peak <= CALL_BYTES_MAX, "one call took {peak} bytes, more than {CALL_BYTES_MAX}");
        self.drain(from);
    }

    /// Wakes the node at the time that it asked for, or at once if that is past.
    pub fn wake(&mut self) {
        let Some((at, _)) = self.node().poll_timeout() else { return };
        if at < Timestamp::from_nanos(u64::MAX / 2) {
            self.now = self.now.max(at);
            self.settle();
        }
    }

    /// Wakes the node until nothing is due any more at this moment.
    pub fn settle(&mut self) {
        let mut wakes = 0;
        let mut reasons = Vec::new();
        loop {
            self.feed(Input::Timeout);
            wakes += 1;
            let Some((at, reason)) = self.node().poll_timeout() else { break };
            if at > self.now {
                break;
            }
            reasons.push(reason);
            assert!(wakes < WAKES_MAX, "time stands still at {:?}: {reasons:?}", self.now);
        }
        self.judge.settled(self.now, self.engine.node());
    }

    /// Looks at the node from outside.
    pub fn look(&self) {
        self.judge.look(self.now, self.engine.node());
    }

    /// Lets time run out for everything, and closes the account.
    pub fn end(mut self, operations: u32) -> Account {
        let end = self.now + self.timing().member_timeout * QUIET_TIMEOUTS;
        while !self.node().is_stopped() && self.node().poll_timeout().is_some_and(|(at, _)| at <= end) {
            self.wake();
        }
        self.judge.end(self.engine.node());
        let held = memory::held_by(self.engine);
        assert!(held <= HELD_BYTES_MAX, "the node held {held} bytes, more than {HELD_BYTES_MAX}");
        let Judge { outputs, views, trace, .. } = self.judge;
        Account { operations, outputs, views, trace: trace.finish(), kinds: self.kinds }
    }

    fn drain(&mut self, from: Option<SocketAddr>) {
        let outputs = Vec::from_iter(std::iter::from_fn(|| self.engine.poll_output(self.now)));
        self.judge.drained(self.now, self.engine.node(), from, &outputs);
        outputs.iter().for_each(|output| self.note(output));
    }

    /// Remembers what an output says, for later operations.
    fn note(&mut self, output: &Output) {
        match output {
            Output::Send { to, datagram } => {
                let peer = cast::at(*to);
                if let Some(n) = peer
                    && datagram.header.number > 0
                {
                    self.peers[n].heard = Some(datagram.header.number);
                }
                self.note_datagram(peer, datagram);
            }
            Output::SendStream { to, frame, token, .. } => {
                self.said.tokens.push(*token);
                let peer = match to {
                    Destination::Address(address) => cast::at(*address),
                    Destination::Reply(_) => {
                        (0..cast::ALL).find(|n| cast::id_of(*n).short() == frame.header.recipient)
                    }
                };
                self.note_frame(peer, frame);
            }
            Output::Event(Event::ViewInstalled(change)) => wire::read_jobs(&change.view),
            Output::StartProbe { probe, .. } => self.said.probes.push(*probe),
            Output::StartWatch { watch, .. } => self.said.watches.push(*watch),
            _ => {}
        }
    }

    fn note_datagram(&mut self, peer: Option<usize>, datagram: &Datagram) {
        match &datagram.body {
            DatagramBody::HeartbeatRequest { request, .. } => self.said.requests.push(*request),
            DatagramBody::SuspectMembers { accusation, .. } => self.said.accusations.push(*accusation),
            DatagramBody::VerifyRequest { check, .. } => self.said.checks.push(*check),
            DatagramBody::FindCoordinator { .. } => {}
            DatagramBody::Heartbeat { .. }
            | DatagramBody::FinalCheckPassed { .. }
            | DatagramBody::VerifyReply { .. }
            | DatagramBody::Coordinator(_)
            | DatagramBody::NotAMember { .. } => return,
        }
        self.note_question(peer, Question::Datagram(datagram.body.clone()));
    }

    fn note_frame(&mut self, peer: Option<usize>, frame: &Frame) {
        match &frame.body {
            FrameBody::RequestRemovalVote { members, .. } => {
                members.iter().for_each(|target| self.said.checks.push(target.check));
            }
            FrameBody::RequestPromise { ballot, .. } => self.said.ballots.push(*ballot),
            FrameBody::Install(Installation::Whole { view, .. }) => self.founded = Some(view.cluster()),
            FrameBody::RequestAccept { ballot, change } => {
                self.said.ballots.push(*ballot);
                self.said.changes.push(change.clone());
            }
            _ => {}
        }
        self.note_question(peer, Question::Frame(frame.body.clone()));
    }

    fn note_question(&mut self, peer: Option<usize>, question: Question) {
        let Some(peer) = peer else { return };
        if self.said.questions.len() < 64 {
            self.said.questions.push((peer, question));
        }
    }
}

/// Which counter a header's number comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Channel {
    Datagram,
    Stream,
}

/// A header as `n` writes it on a stream: it is in the node's view and has heard all that the node sent.
pub fn proper(stage: &mut Stage<'_>, n: usize) -> Header {
    numbered(stage, n, Channel::Stream)
}

pub fn numbered(stage: &mut Stage<'_>, n: usize, channel: Channel) -> Header {
    let peer = &mut stage.peers[n];
    let counter = match channel {
        Channel::Datagram => &mut peer.number,
        Channel::Stream => &mut peer.frame_number,
    };
    *counter = counter.saturating_add(1);
    let (number, ack) = (*counter, peer.heard.map(|number| Ack { number, age_us: 10 }));
    Header {
        cluster: stage.cluster().tag(),
        sender: cast::id_of(n).short(),
        recipient: stage.node().me().id.short(),
        view: ViewId(stage.view_number().max(1)),
        number,
        ack,
        ..Header::default()
    }
}

/// Everybody who may be in a view sends one.
pub fn all_beat(stage: &mut Stage<'_>) {
    (1..cast::MEMBERS).for_each(|n| beat_of(stage, n));
}

pub fn beat_of(stage: &mut Stage<'_>, n: usize) {
    let header = numbered(stage, n, Channel::Datagram);
    let body = DatagramBody::Heartbeat { answers: Answers::Nothing };
    let datagram = Datagram { header, body };
    let received_at = stage.now;
    stage.feed(Input::Datagram { from: cast::address_of(n), received_at, datagram });
}

/// A proper header of `n` for a datagram.
pub fn proper_datagram(stage: &mut Stage<'_>, n: usize) -> Header {
    numbered(stage, n, Channel::Datagram)
}
