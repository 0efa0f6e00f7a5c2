//! The simulator's event loop, and all the state that it drives.
//!
//! `World` takes the earliest event from its queue, advances virtual time to it, and gives it to a
//! process's real protocol engine (`arrive`). The engine's outputs become new events (`send`), and
//! observers see each step (`show`). All randomness comes from the scenario's seed, so a run is
//! repeatable.
//!
//! The other submodules inject faults, and play the kernels, applications, clients and operators
//! around the members.

mod arrive;
mod clients;
mod default_dir;
mod faults;
mod followers;
mod form;
mod joins;
mod operator;
mod repair;
mod replicas;
mod roles;
mod send;
mod show;
mod start;
mod survey;
mod watches;
mod workers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use gms_core::engine::{FrameToken, Input, Output, WatchId};
use gms_core::member::MemberId;
use gms_core::roles::ClaimState;
use gms_core::trace::TraceSink;
use gms_core::{ClaimError, Event, Timestamp, Token, View};

use crate::coverage::Coverage;
use crate::draws::Draws;
use crate::metrics::Metrics;
use crate::network::streams::Streams;
use crate::network::{Host, Network};
use crate::observe::{Look, Observer, Violation};
use crate::process::{Arrival, Process, Running};
use crate::queue::Queue;
use crate::scenario::{Fault, Scenario};
use crate::truth::Truth;

use operator::Operator;
use watches::Watches;

/// The most events between two calls of a run's progress callback, even within a simulated second.
///
/// They take a fraction of a real second, so a run of any size can be interrupted promptly.
pub const EVENTS_PER_LOOK: u64 = 1_000;
/// The time at which every world starts. It is not zero, so that a timeout can always be
/// subtracted.
const GENESIS: Timestamp = Timestamp::from_millis(3_600_000);
/// The most events at one instant. More count as a livelock, and fail the run.
const EVENTS_PER_INSTANT_MAX: u64 = 2_000_000;

/// A member's report on a *claim*, which is a request to own a role such as a lock or a job.
type News = Result<ClaimState, ClaimError>;

/// A *frame*, which is a message on a stream, in flight.
#[derive(Debug)]
struct Parcel {
    from: usize,
    to: Route,
    token: FrameToken,
    bytes: Vec<u8>,
    give_up_at: Timestamp,
    tries: u32,
}

/// Where a frame goes: to the process that has the port when it arrives, or back over an open
/// connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Route {
    Listener(Host, u16),
    Process(usize),
}

/// An event in the queue.
#[derive(Debug)]
enum Item {
    /// A datagram reaches a host.
    Datagram { host: Host, port: u16, from: SocketAddr, bytes: Vec<u8> },
    /// A frame reaches a host.
    Parcel(Box<Parcel>),
    /// A message or a result reaches a process.
    Arrival { process: usize, arrival: Arrival },
    /// The timer of a process is due, unless a later plan has replaced this one.
    Wake { process: usize, plan: u64 },
    /// A starved process gets its share again.
    Resume { process: usize, since: Timestamp },
    /// A process rejoins under a new member id. `after` is its previous incarnation.
    Begin { host: Host, slot: u16, after: usize },
    /// A fault of the scenario is due.
    Fault(Box<Fault>),
    /// Something happens to a client.
    Client { client: usize, item: Box<clients::ClientItem> },
    /// Something happens to a worker.
    Worker { worker: usize, item: Box<workers::WorkerItem> },
    /// A watch connection reaches the other end's kernel.
    WatchOpens { process: usize, watch: WatchId, host: Host, port: u16 },
    /// An application stops working on a role.
    WorkEnds { process: usize, role: String, token: Token },
    /// An operator wants a role elsewhere.
    Move { role: String },
    /// An operator repeats a command that was refused.
    Order { order: Box<Fault>, until: Timestamp },
    /// A write of the seed list (the voters' addresses) to disk ends.
    Synced { process: usize },
    /// A write of the member's snapshot to disk ends.
    SnapshotSynced { process: usize },
    /// A member that shuts down checks whether it may leave.
    Leaves { process: usize, shutdown: gms_core::engine::Shutdown },
    /// A replica may resolve its name again.
    Lookup { process: usize },
    /// A slow lookup ends, with the addresses unless it has failed.
    Resolved { process: usize, found: Option<Vec<SocketAddr>> },
    /// An operator gives or renews `gms bootstrap`, and waits for a safe moment until `until`.
    Bootstrap { host: Host, until: Timestamp },
    /// An operator renews a `gms bootstrap` that may be false.
    BlindBootstrap { process: usize },
    /// In the healing phase, an operator looks whether the replicas need help.
    Rescue,
    /// A machine that slept wakes.
    Awake { host: Host },
    /// A host's link enters its next phase.
    FlipFlop { host: Host, outward: bool, lossy: bool, period: Duration, until: Timestamp },
}

/// A whole simulation: processes, network and virtual time.
#[derive(Debug)]
pub struct World {
    scenario: Scenario,
    now: Timestamp,
    began: Timestamp,
    rng: Rng,
    processes: Vec<Process>,
    /// For each host: its processes that may listen, by port.
    listeners: Vec<Vec<(u16, usize)>>,
    installations: BTreeMap<Host, start::Installation>,
    /// Whether a `--join` has host names.
    uses_names: bool,
    net: Network,
    streams: Streams,
    watches: Watches,
    operator: Operator,
    followers: BTreeMap<Host, followers::Follower>,
    queue: Queue<Item>,
    plans: u64,
    /// For each claim, by its id: the client that made it.
    claimants: Vec<usize>,
    /// The replies to surveys, by the survey's number and their sender.
    replies: BTreeMap<(u64, MemberId), Vec<u8>>,
    truth: Truth,
    metrics: Metrics,
    pub(crate) draws: Draws,
    observers: Vec<Box<dyn Observer>>,
    /// The checks that the run has made itself, beside the observers.
    judged: Coverage,
    /// The members' events after a day's chaos, since the run last cleared them.
    pub(crate) log: Vec<(Host, Event)>,
    /// The number of roles that the run has added to the scenario's.
    added_roles: u16,
    /// A `Fault::CrashOn` that waits for its moment.
    ambush: Option<Fault>,
    sink: Option<Sink>,
    /// See [`World::before_steps`].
    enter: fn(Host),
    violation: Option<Violation>,
    spare: Vec<Vec<u8>>,
    /// The newest installed view. Members with an equal view share this copy, to save memory.
    newest: Option<Arc<View>>,
    events: u64,
    events_at_now: u64,
}

struct Sink(Box<dyn TraceSink>);

impl std::fmt::Debug for Sink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sink")
    }
}

impl World {
    /// Records every step from now on.
    pub fn set_trace(&mut self, sink: Box<dyn TraceSink>) {
        self.sink = Some(Sink(sink));
    }

    /// Has `enter` called before a process starts, reads or looks at its clock, so that a test can
    /// give each host its own build.
    #[doc(hidden)]
    pub fn before_steps(&mut self, enter: fn(Host)) {
        self.enter = enter;
    }

    /// Makes each pair of hosts need a connection from now on, whose handshake takes `cpu` of one
    /// shared machine.
    #[doc(hidden)]
    pub fn charge_handshakes(&mut self, cpu: Duration) {
        self.net.handshakes = Some(crate::network::Handshakes::new(cpu, self.scenario.seeds));
    }

    /// How many handshakes have started since [`World::charge_handshakes`].
    #[doc(hidden)]
    pub fn handshakes(&self) -> usize {
        self.net.handshakes.as_ref().map_or_default(|it| it.count)
    }

    /// The world's time.
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// Time since the first phase began.
    pub fn elapsed(&self) -> Duration {
        self.now.since(self.began)
    }

    /// The number of events so far. The cost of a run is proportional to it.
    pub const fn events(&self) -> u64 {
        self.events
    }

    /// All processes, including dead ones, in the order in which they started.
    pub fn processes(&self) -> &[Process] {
        &self.processes
    }

    /// What was measured so far.
    pub const fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// What the run has tried so far.
    pub const fn draws(&self) -> &Draws {
        &self.draws
    }

    /// The run's description.
    pub const fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// The invariant that broke, if one did.
    pub const fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// The world as observers see it.
    pub fn look(&self) -> Look<'_> {
        Look {
            now: self.now,
            began: self.began,
            processes: &self.processes,
            network: &self.net,
            truth: &self.truth,
            scenario: &self.scenario,
            queued: self.queue.len(),
        }
    }

    /// The processes that are up.
    pub fn up(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(|process| process.is_up())
    }

    /// Whether all processes that are up are in one view of `members`.
    pub fn is_in_one_view(&self, members: usize) -> bool {
        let mut views = self.up().map(Process::view);
        let Some(Some(first)) = views.next() else { return false };
        first.len() == members && views.all(|view| view.is_some_and(|view| view.id() == first.id()))
    }

    /// Applies a fault now.
    pub fn inflict(&mut self, fault: Fault) {
        self.apply(fault);
    }

    /// Runs for `span`.
    pub fn run_for(&mut self, span: Duration) {
        self.run_until(self.now + span, |_| false);
    }

    /// Runs until `holds` is true, `end` is reached or an invariant breaks. Returns whether `holds`
    /// became true.
    pub fn run_until(&mut self, end: Timestamp, mut holds: impl FnMut(&Self) -> bool) -> bool {
        loop {
            if self.violation.is_some() {
                return false;
            }
            if holds(self) {
                return true;
            }
            if self.queue.next_at().is_none_or(|at| at > end) {
                self.now = end.max(self.now);
                return holds(self);
            }
            self.turn();
        }
    }

    fn turn(&mut self) {
        let Some((at, item)) = self.queue.pop() else { return };
        self.events += 1;
        self.events_at_now = if at > self.now { 0 } else { self.events_at_now + 1 };
        self.now = self.now.max(at);
        if self.events_at_now > EVENTS_PER_INSTANT_MAX {
            let text = format!("{} events at one instant", self.events_at_now);
            self.break_with("time goes on", text);
            return;
        }
        self.happen(item);
    }

    /// Lets an engine handle one input, and everything that follows from it.
    fn handle(&mut self, index: usize, input: Input) {
        let process = &mut self.processes[index];
        (self.enter)(process.host);
        process.engine.handle(process.clock.local(self.now), input);
        self.drain(index);
    }

    fn drain(&mut self, index: usize) {
        let process = &mut self.processes[index];
        let has_claims = !self.truth.clients.is_empty()
            || self.scenario.roles + self.scenario.shards + self.added_roles > 0;
        if has_claims || process.replica().is_some() || self.followers.contains_key(&process.host) {
            process.engine.advance(process.clock.local(self.now));
            self.answer_orders(index);
        }
        self.carry_outputs(index);
        self.plan_wake(index);
    }

    fn carry_outputs(&mut self, index: usize) {
        let (local, mut outputs) = (self.processes[index].clock.local(self.now), 0);
        while let Some(output) = self.processes[index].engine.poll_output(local) {
            outputs += usize::from(!matches!(output, Output::Claim(..)));
            if let Output::Event(Event::ViewInstalled(change)) = &output {
                self.processes[index].list.record_departures(change);
            }
            self.show_output(index, &output);
            self.carry(index, output);
        }
        self.resolve_names(index);
        self.publish_list(index);
        self.observe(|observer, look| observer.handled(look, index, outputs));
    }

    /// Schedules the engine's next timer. Between two incarnations, only [`Item::Begin`] wakes a
    /// process.
    fn plan_wake(&mut self, index: usize) {
        let engine = &self.processes[index].engine;
        self.wake_at(index, engine.poll_timeout().filter(|_| !engine.node().is_stopped()));
    }

    fn wake_at(&mut self, index: usize, local: Option<Timestamp>) {
        let process = &mut self.processes[index];
        let Some(local) = local else {
            process.wake = None;
            return;
        };
        let at = process.clock.world(local).max(self.now);
        if process.wake.is_some_and(|(planned, _)| planned == at) {
            return;
        }
        self.plans += 1;
        process.wake = Some((at, self.plans));
        self.queue.push(at, Item::Wake { process: index, plan: self.plans });
    }

    /// The process that listens at a port of a host and whose node answers.
    fn listener(&self, host: Host, port: u16) -> Option<usize> {
        self.owner(host, port).filter(|index| self.processes[*index].is_up())
    }

    /// The process that has bound a port, even if it is waiting to rejoin and reads nothing.
    fn owner(&self, host: Host, port: u16) -> Option<usize> {
        let listeners = self.listeners.get(host)?;
        let (_, index) = listeners.iter().find(|(listening, _)| *listening == port)?;
        self.processes[*index].exists().then_some(*index)
    }

    /// Holds or resumes a process's loop.
    fn set_running(&mut self, index: usize, running: Running) {
        let process = &mut self.processes[index];
        process.running = running;
        if running == Running::Yes {
            process.runs_since = self.now;
        }
        if running != Running::Stopped {
            process.start_clock(self.now);
            // The invariants judge its first steps, so they must already know that it is back.
            self.truth.conditions.update(self.now, self.scenario.member_timeout, &self.net, &self.processes);
            self.catch_up(index);
        }
    }
}
