//! Helpers for tests that drive a simulated cluster step by step.
//!
//! A test creates a `World` with `formed` or `empty`, injects faults, and advances time with `wait`
//! and `pass`. All invariants run meanwhile. A log keeps each host's events for the test's
//! assertions.
//!
//! A *view* is one numbered version of the member list. *Seeds* are the voting members, while
//! `seed` is a random seed.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use gms_core::event::StopReason;
use gms_core::member::ClusterId;
use gms_core::protocol::message::{FrameBody, Installation};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, View};
use gms_sim::network::{Host, address};
use gms_sim::{Fault, Look, Observer, Process, Scenario, Start, World, invariants};

/// The member timeout of these clusters.
pub(crate) const T: Duration = Duration::from_secs(1);
/// The time allowed to remove a silent member: 1.25 T, and a little for the network.
pub(crate) const REMOVAL: Duration = Duration::from_millis(1_350);

thread_local! {
    /// The log is thread-local, because wait conditions read it while the world is borrowed. A test
    /// has one cluster at a time.
    static LOG: RefCell<Log> = RefCell::default();
}

#[derive(Default)]
struct Log {
    events: Vec<(Host, Event)>,
    /// The sender and the cluster of each view that was sent in full, as to a joiner.
    whole_views: Vec<(Host, ClusterId)>,
    /// The hosts that have accepted a change.
    acceptors: BTreeSet<Host>,
}

#[derive(Debug)]
pub(crate) struct Logger;

impl Observer for Logger {
    fn name(&self) -> &'static str {
        "nothing: it keeps the log"
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let host = look.processes[by].host();
        LOG.with_borrow_mut(|log| match kind {
            StepKind::Event(event) => log.events.push((host, (*event).clone())),
            StepKind::SentFrame { frame, .. } => match &frame.body {
                FrameBody::Install(Installation::Whole { view, .. }) => {
                    log.whole_views.push((host, view.cluster()));
                }
                FrameBody::Accepted { .. } => log.acceptors.extend([host]),
                _ => {}
            },
            _ => {}
        });
        Ok(())
    }
}

/// A scenario without faults. Removed members don't rejoin, so that a test can inspect them.
pub(crate) fn plain(seed: u64, members: usize, seeds: usize) -> Scenario {
    Scenario { seed, members, seeds, member_timeout: T, rejoin: false, ..Scenario::default() }
}

/// The world of a scenario, with an empty log.
pub(crate) fn begin(scenario: Scenario) -> World {
    let mut observers = invariants::all();
    observers.push(Box::new(Logger));
    let world = World::new(scenario, observers).expect("a valid scenario");
    clear_log();
    world
}

/// A cluster of `members` that share one view. The first hosts are the seeds.
pub(crate) fn formed(seed: u64, members: usize, seeds: usize) -> World {
    begin(plain(seed, members, seeds))
}

/// The world of a scenario, in which no process runs.
pub(crate) fn empty(scenario: Scenario) -> World {
    let mut world = begin(Scenario { start: Start::Together, ..scenario });
    world.each(0..world.scenario().members, |host| Fault::Crash { host });
    world.pass(T);
    world
}

/// Like [`empty`], but the seeds' default directories remember that their list has worked.
pub(crate) fn after_power_cut(scenario: Scenario) -> World {
    let (seeds, timeout) = (scenario.seeds, scenario.member_timeout);
    let mut world = empty(scenario);
    world.each(0..seeds, |host| Fault::DefaultDir { host });
    world.each(0..seeds, |host| Fault::Start { host });
    world.wait(timeout * 4, |world| world.is_whole(seeds));
    world.pass(T);
    world.each(0..seeds, |host| Fault::Crash { host });
    world.pass(T);
    clear_log();
    world
}

pub(crate) fn clear_log() {
    LOG.take();
}

/// The events on a host since the log was cleared.
pub(crate) fn events(on: Host) -> Vec<Event> {
    LOG.with_borrow(|log| log.events.iter().filter(|(host, _)| *host == on).map(|it| it.1.clone()).collect())
}

/// Counts the events of all hosts that pass `test`.
pub(crate) fn count_events(test: impl Fn(Host, &Event) -> bool) -> usize {
    LOG.with_borrow(|log| log.events.iter().filter(|(host, event)| test(*host, event)).count())
}

/// Counts a host's events of these variants, as in `told!(0, Isolated | Excluded)`. A variant that
/// does not exist is a compiler error.
macro_rules! told {
    ($on:expr, $($variant:ident)|+) => {
        $crate::cluster::count_events(|host, event| {
            host == $on && matches!(event, $(gms_core::Event::$variant { .. })|+)
        })
    };
}

/// Like `told`, for all hosts together.
macro_rules! all_told {
    ($($variant:ident)|+) => {
        $crate::cluster::count_events(|_, event| matches!(event, $(gms_core::Event::$variant { .. })|+))
    };
}

pub(crate) use {all_told, told};

pub(crate) fn stop_reason(on: Host) -> Option<StopReason> {
    events(on).pop().and_then(|event| if let Event::Stopped { reason } = event { Some(reason) } else { None })
}

/// The sender of each whole view since the log was cleared.
pub(crate) fn whole_views_by() -> Vec<Host> {
    LOG.with_borrow(|log| log.whole_views.iter().map(|(host, _)| *host).collect())
}

/// How many members have accepted a change since the log was cleared.
pub(crate) fn acceptors() -> usize {
    LOG.with_borrow(|log| log.acceptors.len())
}

/// How many clusters sent a whole view. A founder does so at once, but shows its view only after a
/// peer confirms it.
pub(crate) fn clusters() -> usize {
    LOG.with_borrow(|log| BTreeSet::from_iter(log.whole_views.iter().map(|(_, cluster)| cluster)).len())
}

pub(crate) fn seed_name(host: Host) -> SeedName {
    SeedName::of_address(address(host, 0)).expect("a usable address")
}

pub(crate) fn seed_list(hosts: &[Host]) -> SeedList {
    SeedList::new(hosts.iter().copied().map(seed_name)).expect("few seeds")
}

/// How many datagrams all members send in `span`.
pub(crate) fn datagrams_in(world: &mut World, span: Duration) -> u64 {
    let before = world.metrics().datagrams;
    world.pass(span);
    world.metrics().datagrams - before
}

/// What tests do with a world. A host stands for its newest process.
pub(crate) trait Cluster {
    fn on(&self, host: Host) -> &Process;
    fn each(&mut self, hosts: impl IntoIterator<Item = Host>, fault: impl Fn(Host) -> Fault);
    /// Whether all running processes have a lease, and share one view of `members` members.
    fn is_whole(&self, members: usize) -> bool;
    /// Runs until `holds`, which must be within `limit`.
    fn wait(&mut self, limit: Duration, holds: impl Fn(&World) -> bool);
    /// Runs for `span`, in which no invariant may break.
    fn pass(&mut self, span: Duration);
    /// Waits until the process on a host gives up joining, and returns the refusal.
    fn refusal(&mut self, host: Host) -> String;

    fn view(&self, host: Host) -> &View {
        self.on(host).view().expect("in a view")
    }

    fn id(&self, host: Host) -> MemberId {
        self.on(host).member().id
    }

    fn has_lease(&self, host: Host) -> bool {
        self.on(host).node().lease().is_some()
    }

    /// Whether each of `hosts` has a view of `members` members.
    fn see(&self, hosts: impl IntoIterator<Item = Host>, members: usize) -> bool {
        hosts.into_iter().all(|host| self.on(host).view().is_some_and(|view| view.len() == members))
    }

    /// Nothing passes between `host` and `others`.
    fn cut(&mut self, host: Host, others: impl IntoIterator<Item = Host> + Clone) {
        self.each(others.clone(), |to| Fault::Cut { from: host, to });
        self.each(others, |from| Fault::Cut { from, to: host });
    }
}

impl Cluster for World {
    fn on(&self, host: Host) -> &Process {
        self.processes().iter().rfind(|process| process.host() == host).expect("a process ran there")
    }

    fn each(&mut self, hosts: impl IntoIterator<Item = Host>, fault: impl Fn(Host) -> Fault) {
        hosts.into_iter().for_each(|host| self.inflict(fault(host)));
    }

    fn is_whole(&self, members: usize) -> bool {
        self.is_in_one_view(members) && self.up().all(|process| process.may_act(self.now()))
    }

    #[track_caller]
    fn wait(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) {
        assert!(self.run_until(self.now() + limit, holds), "not within {limit:?}: {}", describe(self));
    }

    #[track_caller]
    fn pass(&mut self, span: Duration) {
        self.run_for(span);
        assert!(self.violation().is_none(), "{}", describe(self));
    }

    #[track_caller]
    fn refusal(&mut self, host: Host) -> String {
        self.wait(T * 10, |world| !world.on(host).is_up());
        let Some(StopReason::JoinFailed(failure)) = stop_reason(host) else { panic!("{}", describe(self)) };
        failure.refusal.expect("somebody refused it").to_string()
    }
}

/// The violation, and a line for each process that runs.
fn describe(world: &World) -> String {
    let mut text = format!("seed {}, {:?}", world.scenario().seed, world.violation());
    for process in world.up() {
        let (host, view) = (process.host(), process.view().map(|view| (view.number(), view.len())));
        let last: Vec<String> = events(host).iter().rev().take(4).map(name_of).collect();
        write!(text, "\nm{host} {:?} in {view:?}: {last:?}", process.node().state()).expect("it is a string");
    }
    text
}

/// The name of an event's variant, for a failure's message.
fn name_of(event: &Event) -> String {
    format!("{event:?}").split([' ', '(']).next().unwrap_or_default().to_owned()
}
