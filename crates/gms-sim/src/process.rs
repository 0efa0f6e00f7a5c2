//! One simulated process: the real protocol engine, its clock and its kernel's receive queue.
//!
//! A process can be frozen or starved of processor time. It is then *held*: its event loop does not
//! run, and arrivals queue up until the buffer is full.
//!
//! A removed member rejoins under a new id without restarting its process. Each such *incarnation*
//! gets its own `Process` value, and those of one process share `host` and `born_at`.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use gms_api::convert::{LocalState, Survey};
use gms_core::config::{Config, Timing};
use gms_core::engine::{Engine, Input, Node, Setup, WatchId};
use gms_core::event::StopReason;
use gms_core::followers::MemberList;
use gms_core::member::{Endpoint, Member, MemberId};
use gms_core::protocol::message::{Ack, CheckRequest, Datagram};
use gms_core::replicas::ReplicaSetup;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::{CheckHandle, WatchReport};
use gms_core::{Timestamp, View};

use crate::clock::Clock;
use crate::coverage::Exemption;
use crate::network::{Host, PORT, address, host_of};
use crate::scenario::Scenario;

/// The most datagrams that the kernel queues for a process that does not read. Linux's default
/// receive buffer of 212 992 bytes holds 256 small ones, at 832 bytes each.
pub(crate) const DATAGRAMS_HELD_MAX: usize = 256;
/// The most arrivals of all kinds that the kernel queues, including connections and their data.
const HELD_MAX: usize = 16_384;

/// Whether a process's loop runs.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Running {
    /// It runs normally.
    Yes,
    /// It is stopped, by a signal or with its machine.
    Stopped,
    /// It runs only for the first `share` of each `period`, starting at `since`.
    Starved { since: Timestamp, share: f64, period: Duration },
}

/// Something on its way to a process, or kept for it by its kernel.
#[derive(Debug)]
pub(crate) enum Arrival {
    Datagram { from: SocketAddr, at: Timestamp, bytes: Vec<u8> },
    // A message on a TCP stream.
    Frame { from: usize, bytes: Vec<u8> },
    // A liveness probe on a new connection.
    Check { from: usize, handle: CheckHandle, request: CheckRequest },
    // A peer opens a *watch*: an idle connection whose closing tells it of this process's death.
    Handshake { from: usize, watch: WatchId },
    WatchEnded { watch: WatchId, report: WatchReport },
    Result(Box<Input>),
}

/// A suspension of the machine during which its clock stood still.
#[derive(Clone, Copy, Debug)]
struct Nap {
    since: Timestamp,
    woke: Option<Timestamp>,
}

/// One incarnation of a simulated process.
#[derive(Debug)]
pub struct Process {
    pub(crate) engine: Engine,
    pub(crate) member: Member,
    /// What its followers read. This carries over to the next incarnation.
    pub(crate) list: MemberList,
    pub(crate) host: Host,
    /// The offset of its port from the default port.
    pub(crate) slot: u16,
    pub(crate) clock: Clock,
    pub(crate) started_at: Timestamp,
    /// When the process began, with its first incarnation.
    pub(crate) born_at: Timestamp,
    /// Since when it has been trying to join. This carries over to the next incarnation unless the
    /// process backs off in between.
    pub(crate) wanted_since: Timestamp,
    pub(crate) is_alive: bool,
    pub(crate) running: Running,
    /// Since when its loop has run without being held.
    pub(crate) runs_since: Timestamp,
    /// Arrivals that wait for it to read them.
    pub(crate) held: VecDeque<Arrival>,
    held_datagrams: usize,
    /// Datagrams that found its buffer full.
    pub(crate) overrun: u64,
    /// When its timer fires, in true time, and a serial number that invalidates earlier timers.
    pub(crate) wake: Option<(Timestamp, u64)>,
    pub(crate) is_leaving: bool,
    /// Whether the watchdog reports the application as hung. This carries over to the next
    /// incarnation.
    pub(crate) is_sick: bool,
    /// Whether it is waiting to rejoin. The process keeps its port meanwhile, but answers nothing.
    pub(crate) comes_back: bool,
    /// When its node ended.
    ended_at: Timestamp,
    /// Set if its clock stood still and it has had no chance to notice.
    deceived: Option<Nap>,
    /// The list whose host names it has last looked up, and the further names that it needed.
    pub(crate) resolved_for: Option<(SeedList, Vec<SeedName>)>,
    /// Whether the operator means it for the neighbouring cluster.
    pub(crate) is_neighbour: bool,
}

/// The name of `host` in the list of seeds, the voting members.
pub(crate) fn seed_name(host: Host) -> SeedName {
    SeedName::of_address(address(host, 0)).expect("hosts have usable addresses")
}

/// The same, spelled with the host's name.
pub(crate) fn host_name(host: Host) -> SeedName {
    SeedName::parse(&format!("h{host}:{PORT}")).expect("that is a valid name")
}

/// The host that a seed's name leads to.
pub(crate) fn seed_host(name: &SeedName) -> Host {
    let by_address = name.address().and_then(host_of).map(|(host, _)| host);
    let by_name = || name.host_and_port().0.strip_prefix('h')?.parse().ok();
    by_address.or_else(by_name).expect("simulated seeds are hosts")
}

/// The same list, spelled with IP addresses.
pub(crate) fn by_address(list: &SeedList) -> SeedList {
    seed_list(list.names().iter().map(seed_host))
}

/// The seed list that names these hosts.
pub(crate) fn seed_list(hosts: impl IntoIterator<Item = Host>) -> SeedList {
    SeedList::new(hosts.into_iter().map(seed_name)).expect("the scenario was validated")
}

/// The settings for the process at this address. `slot` is the offset of its port.
pub(crate) fn setup(scenario: &Scenario, (host, slot): (Host, u16), join: SeedList) -> Setup {
    let mut config = Config::new("simulated");
    config.timing = scenario.timing();
    config.seeds = join;
    config.take_turns = !scenario.transport.watch_shows_crashes();
    let mut setup = Setup::new(config, Endpoint::single(address(host, slot)));
    (setup.name, setup.rejoin, setup.members_max) = (Some(format!("m{host}")), scenario.rejoin, usize::MAX);
    setup
}

/// Draws an incarnation's member id and random seed.
fn draw(rng: &mut Rng) -> (MemberId, u64) {
    (MemberId::from_bytes(rng.u128(..).to_be_bytes()), rng.u64(..))
}

impl Process {
    /// A process that begins to join.
    pub(crate) fn start(now: Timestamp, setup: Setup, clock: Clock, rng: &mut Rng) -> Self {
        let (id, seed) = draw(rng);
        let engine = Engine::new(clock.local(now), setup, id, seed).expect("the scenario was validated");
        Self::new(now, engine, clock)
    }

    /// The next incarnation of this process.
    pub(crate) fn rejoin(&mut self, now: Timestamp, rng: &mut Rng) -> Self {
        self.comes_back = false;
        let (id, seed) = draw(rng);
        let engine =
            self.engine.rejoin(self.clock.local(now), id, seed).expect("it has started with this setup");
        let wanted_since = if now == self.ended_at { self.wanted_since } else { now };
        let list = std::mem::take(&mut self.list);
        let next = Self::new(now, engine, self.clock);
        Self { born_at: self.born_at, wanted_since, list, is_neighbour: self.is_neighbour, ..next }
    }

    fn new(now: Timestamp, engine: Engine, clock: Clock) -> Self {
        let (host, port) = host_of(engine.record().endpoint.addr).expect("it has an address of this world");
        Self {
            member: engine.record().clone(),
            engine,
            list: MemberList::default(),
            host,
            slot: port - PORT,
            clock,
            started_at: now,
            born_at: now,
            wanted_since: now,
            is_alive: true,
            running: Running::Yes,
            runs_since: now,
            held: VecDeque::new(),
            held_datagrams: 0,
            overrun: 0,
            wake: None,
            is_leaving: false,
            is_sick: false,
            comes_back: false,
            ended_at: Timestamp::ZERO,
            deceived: None,
            resolved_for: None,
            is_neighbour: false,
        }
    }

    /// The member record with which it started: id, name and address.
    pub const fn member(&self) -> &Member {
        &self.member
    }

    /// The hosts that its followers get, each with whether it is quiet. `None` if it has no list.
    pub fn followed(&self) -> Option<BTreeMap<Host, bool>> {
        let (view, shown) = (self.view()?, self.list.shown());
        let row = |it: &Member| Some((host_of(it.endpoint.addr)?.0, shown.quiet.contains(&it.id)));
        shown.list.as_ref().unwrap_or(view).records().map(row).collect()
    }

    /// Its protocol state machine.
    pub const fn node(&self) -> &Node {
        self.engine.node()
    }

    /// The member's status at the true time `now`.
    #[doc(hidden)]
    pub fn status(&self, now: Timestamp) -> gms_core::event::Status {
        self.node().status(self.clock.local(now))
    }

    /// What `gms status` reports on this member at the true time `now`, without asking other
    /// members.
    #[doc(hidden)]
    pub fn health(&self, now: Timestamp) -> gms_api::Health {
        let (local, now_ms) = (self.clock.local(now), self.clock.unix_us(now) / 1_000);
        gms_api::convert::health(&self.node().status(local), &self.engine.warnings(local), now_ms)
    }

    /// What `gms status --without` says there, without asking other members.
    #[doc(hidden)]
    pub fn outage(&self, now: Timestamp, host: &str) -> Option<gms_api::Outage> {
        let (local, mut survey) = (self.local_state(now), Survey::default());
        // An empty reply leaves a member unchecked. A seed without any reply would count as absent.
        local.status.members.iter().for_each(|row| survey.add(row.member.id, Some(&[])));
        local.outage(&survey, host)
    }

    /// This member's contribution to `gms status`.
    pub(crate) fn local_state(&self, now: Timestamp) -> LocalState {
        let (warnings, now_ms) =
            (self.engine.warnings(self.clock.local(now)), self.clock.unix_us(now) / 1_000);
        let mut local =
            LocalState::new(&self.engine.setup().config.cluster_name, self.status(now), warnings, now_ms);
        local.peers = self.engine.node().peer_report();
        local
    }

    /// Where it runs.
    pub const fn host(&self) -> Host {
        self.host
    }

    /// Its `--join`, spelled with IP addresses.
    pub(crate) fn join(&self) -> SeedList {
        by_address(&self.engine.setup().config.seeds)
    }

    /// Whether a cluster with these seeds lets it in.
    pub(crate) fn fits(&self, seeds: &SeedList) -> bool {
        self.replica().is_some() || self.node().seeds().is_near(seeds)
    }

    pub(crate) const fn replica(&self) -> Option<&ReplicaSetup> {
        self.engine.setup().replica.as_ref()
    }

    /// Whether the vote with this name is its own, by its address or as its personal seat.
    pub(crate) fn has_seat(&self, name: &SeedName) -> bool {
        self.replica().is_some_and(|replica| replica.seat == *name)
            || self.slot == 0 && name.address() == Some(address(self.host, 0))
    }

    /// What a replica without a working cluster waits for, as a sentence.
    #[doc(hidden)]
    pub fn waits_for(&self, now: Timestamp) -> Option<String> {
        Some(self.engine.replica_report(self.clock.local(now))?.waits_for?.to_string())
    }

    /// When it started, in the world's time.
    pub const fn started_at(&self) -> Timestamp {
        self.started_at
    }

    /// Whether the process is alive and its node has not stopped.
    pub fn is_up(&self) -> bool {
        self.is_alive && !self.node().is_stopped()
    }

    /// Whether the process exists, also between two incarnations.
    pub(crate) fn exists(&self) -> bool {
        self.is_alive && (self.comes_back || !self.node().is_stopped())
    }

    /// Whether it exists and its loop runs all the time.
    pub fn is_running(&self) -> bool {
        self.is_up() && self.running == Running::Yes
    }

    /// The view that it has installed.
    pub fn view(&self) -> Option<&Arc<View>> {
        self.node().view()
    }

    /// When its lease ends unless it is renewed, by its own clock. Zero if it has no lease.
    ///
    /// The result is also zero if its clock stood still and it has had no chance to notice. Only
    /// fencing tokens protect the application during that time.
    pub fn lease_until(&self) -> Timestamp {
        self.node().lease().filter(|_| self.deceived.is_none()).map_or(Timestamp::ZERO, |lease| lease.until)
    }

    /// Whether it believes that its lease lasts beyond `local` on its own clock.
    pub(crate) fn claims_lease_beyond(&self, local: Timestamp) -> bool {
        self.is_up() && self.node().lease().is_some_and(|lease| lease.until > local)
    }

    /// Whether its application would act at the world's `now`, even if a stopped clock misleads it.
    pub(crate) fn claims_lease(&self, now: Timestamp) -> bool {
        self.claims_lease_beyond(self.clock.local(now))
    }

    /// Exempts a lease that rests on a stopped clock.
    pub(crate) const fn knows_the_time(&self) -> Result<(), Exemption> {
        Exemption::StoppedClock.when(self.deceived.is_some())
    }

    /// Whether its machine and its clock stand still at this moment.
    pub(crate) fn is_asleep(&self) -> bool {
        self.deceived.is_some_and(|nap| nap.woke.is_none())
    }

    /// Stops the clock, because the machine is paused.
    pub(crate) fn stop_clock(&mut self, now: Timestamp) {
        self.clock.stand_still(now, true);
        let since = self.deceived.map_or(now, |nap| nap.since);
        self.deceived = Some(Nap { since, woke: None });
    }

    /// Restarts the clock, because the machine resumes.
    pub(crate) fn start_clock(&mut self, now: Timestamp) {
        if let Some(nap) = self.deceived.as_mut().filter(|nap| nap.woke.is_none()) {
            nap.woke = Some(now);
            self.clock.stand_still(now, false);
            self.wake = None;
        }
    }

    /// Since when its clock has misled it, if it has.
    pub(crate) fn deceived_since(&self) -> Option<Timestamp> {
        self.deceived.map(|nap| nap.since)
    }

    /// Decides whether a datagram that arrived at `at` reveals that the clock stood still.
    ///
    /// It does if a member that kept running acknowledges a message from before the pause, because
    /// the ack's age shows how long the pause was. After two member timeouts without such an ack,
    /// the process's stale state has expired anyway.
    pub(crate) fn reads(&mut self, datagram: &Datagram, at: Timestamp, sender_ran: bool) {
        let Some(woke) = self.deceived.and_then(|nap| nap.woke) else { return };
        let Some(view) = self.node().view() else { return self.deceived = None };
        let acks_old = |ack: Ack| woke + Duration::from_micros(u64::from(ack.age_us)) >= at;
        let is_told = sender_ran
            && datagram.header.ack.is_some_and(acks_old)
            && view.by_short(datagram.header.sender).is_some();
        if at > woke && is_told || at > woke + view.timing().member_timeout * 2 {
            self.deceived = None;
        }
    }

    /// Whether it may act for its cluster at the world's `now`.
    pub fn may_act(&self, now: Timestamp) -> bool {
        self.is_up() && self.lease_until() > self.clock.local(now)
    }

    /// The cluster's timing as it knows it.
    pub fn timing(&self, scenario: &Scenario) -> Timing {
        self.node()
            .view_in_place()
            .map_or_else(|| scenario.timing().resolve().unwrap_or_default(), |view| view.timing().clone())
    }

    /// Whether its loop is held at `now`.
    pub(crate) fn is_held(&self, now: Timestamp) -> bool {
        match self.running {
            Running::Yes => false,
            Running::Stopped => true,
            Running::Starved { since, share, period } => {
                let into = now.since(since).as_nanos() % period.as_nanos();
                into >= period.mul_f64(share).as_nanos()
            }
        }
    }

    /// Keeps an arrival until the process reads it, if there is room.
    pub(crate) fn hold(&mut self, arrival: Arrival) {
        let is_datagram = matches!(arrival, Arrival::Datagram { .. });
        let full = self.held.len() >= HELD_MAX || (is_datagram && self.held_datagrams >= DATAGRAMS_HELD_MAX);
        if full {
            self.overrun += 1;
            return;
        }
        self.held_datagrams += usize::from(is_datagram);
        self.held.push_back(arrival);
    }

    /// Removes and returns the queued arrivals.
    pub(crate) fn take_held(&mut self) -> VecDeque<Arrival> {
        self.held_datagrams = 0;
        std::mem::take(&mut self.held)
    }

    /// The node has ended. Returns the wait before the next incarnation, if there is one.
    pub(crate) fn ended(&mut self, now: Timestamp, reason: &StopReason, rng: &mut Rng) -> Option<Duration> {
        self.ended_at = now;
        // The command to leave may still wait in the queue of a process that was held.
        let wait =
            if self.is_leaving { None } else { self.engine.plan_rejoin(self.clock.local(now), reason, rng) };
        self.comes_back = wait.is_some();
        wait
    }
}
