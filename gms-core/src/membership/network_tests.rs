//! Several processes without a cluster over a network that delays and loses, on a virtual clock: who founds a
//! cluster, and who joins it.
//!
//! What members do is cut short here. One that has been in its first view for T without a majority lets go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::config::Config;
use crate::io::{Destination, FrameToken, Output, ReplyHandle, SendFailure};
use crate::member::{ClusterId, Member, MemberId, ShortId};
use crate::message::{Asked, ClusterInfo, DatagramBody, FrameBody, Installation, Membership};
use crate::outbox::{Action, Outbox};
use crate::testing::{addr, id, member, seeds_of, stranger};
use crate::time::Timestamp;
use crate::view::View;

use super::joining::{JoinOutcome, Joining};
use super::past::Past;
use super::seed_table::Channel;

const SEEDS: u64 = 200;
const T: Duration = Duration::from_secs(5);

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

enum Phase {
    Joining(Box<Joining>),
    InView(Arc<View>, Timestamp),
}

/// One incarnation at a host.
struct Process {
    me: Member,
    phase: Phase,
    out: Outbox,
}

/// An incarnation at a host.
type Place = (u8, MemberId);

enum Event {
    Start { host: u8 },
    Kill { host: u8 },
    Datagram { from: u8, to: u8, body: DatagramBody },
    Frame { from: Place, to: u8, recipient: ShortId, token: FrameToken, body: FrameBody },
    Answer { to: Place, body: FrameBody },
    Failed { to: Place, token: FrameToken, failure: SendFailure },
}

struct Net {
    now: Timestamp,
    rng: Rng,
    config: Config,
    loss: f64,
    frame_loss: f64,
    delay_max: Duration,
    cut: Option<(u8, u8)>,
    events: BTreeMap<(Timestamp, u64), Event>,
    counter: u64,
    processes: BTreeMap<u8, Process>,
    /// Who asked on which connection.
    connections: Vec<Place>,
    incarnations: u8,
    founded: usize,
    /// What becomes of the first founder.
    founder_dies: Option<Death>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Death {
    BeforeItSends,
    AfterItSent,
}

impl Net {
    /// A network without processes. The first `seeds` hosts are the seeds.
    fn new(seed: u64, seeds: u8) -> Self {
        Self {
            now: at(1),
            rng: Rng::with_seed(seed),
            config: Config { seeds: seeds_of(seeds), ..Config::new("test") },
            loss: 0.1,
            frame_loss: 0.0,
            delay_max: ms(10),
            cut: None,
            events: BTreeMap::new(),
            counter: 0,
            processes: BTreeMap::new(),
            connections: Vec::new(),
            incarnations: 0,
            founded: 0,
            founder_dies: None,
        }
    }

    fn schedule(&mut self, at: Timestamp, event: Event) {
        self.counter += 1;
        self.events.insert((at, self.counter), event);
    }

    fn start_within(&mut self, hosts: impl IntoIterator<Item = u8>, from: u64, span: u64) {
        for host in hosts {
            let when = at(from) + ms(self.rng.u64(0..=span));
            self.schedule(when, Event::Start { host });
        }
    }

    fn later(&mut self) -> Timestamp {
        let max = u64::try_from(self.delay_max.as_nanos()).unwrap();
        self.now + Duration::from_nanos(self.rng.u64(50_000..=max))
    }

    fn is_cut(&self, a: u8, b: u8) -> bool {
        self.cut == Some((a.min(b), a.max(b)))
    }

    /// Whether processes at a majority of the seats have installed a view of this cluster.
    fn works(&self, cluster: ClusterId) -> bool {
        let is_in = |p: &Process| matches!(&p.phase, Phase::InView(view, _) if view.cluster() == cluster);
        let seats = self.config.seeds.len();
        let held = self.processes.range(..u8::try_from(seats).unwrap()).filter(|(_, p)| is_in(p));
        crate::quorum::is_majority(held.count(), seats)
    }

    /// The cluster that works and that all processes are in or ask to be let in.
    fn agreed(&self) -> Option<ClusterId> {
        let clusters: BTreeSet<_> = self
            .processes
            .values()
            .map(|p| match &p.phase {
                Phase::InView(view, _) => Some(view.cluster()),
                Phase::Joining(joining) => joining.requested_cluster(),
            })
            .collect();
        let [Some(cluster)] = clusters.into_iter().collect::<Vec<_>>()[..] else { return None };
        Some(cluster).filter(|cluster| self.works(*cluster))
    }

    /// Runs until all agree. Returns when that was.
    fn agrees_within(&mut self, end: u64) -> u64 {
        while self.now < at(end) {
            self.step();
            let is_pending = |event: &Event| matches!(event, Event::Start { .. } | Event::Kill { .. });
            if !self.events.values().any(is_pending) && self.agreed().is_some() {
                return self.now.as_nanos() / 1_000_000;
            }
        }
        panic!("no agreement within {end} ms");
    }

    fn step(&mut self) {
        let event = self.events.keys().next().map(|(at, _)| *at);
        let due = |(host, p): (&u8, &Process)| match &p.phase {
            Phase::Joining(joining) => Some((joining.poll_timeout()?.0, *host)),
            Phase::InView(view, since) => (!self.works(view.cluster())).then_some((*since + T, *host)),
        };
        let timer = self.processes.iter().filter_map(due).min();
        match (event, timer) {
            (Some(event), timer) if timer.is_none_or(|(at, _)| event <= at) => {
                let ((at, _), event) = self.events.pop_first().unwrap();
                self.now = self.now.max(at);
                self.handle(event);
            }
            (_, Some((at, host))) => {
                self.now = self.now.max(at);
                match self.processes[&host].phase {
                    Phase::Joining(_) => {
                        self.with(host, |joining, now, out| joining.handle_timeout(now, out))
                    }
                    Phase::InView(..) => self.start(host),
                }
            }
            _ => panic!("nothing happens any more"),
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Start { host } => self.start(host),
            Event::Kill { host } => drop(self.processes.remove(&host)),
            Event::Datagram { from, to, body } => match body {
                DatagramBody::FindCoordinator { asked, .. } => {
                    if let Some(info) = self.info_of(to, asked) {
                        self.send_datagram(to, from, DatagramBody::Coordinator(Box::new(info)));
                    }
                }
                DatagramBody::Coordinator(said) => {
                    self.with(to, |joining, now, out| {
                        joining.handle_cluster_info(now, &said, Channel::Datagram, out)
                    });
                }
                other => panic!("{other:?}"),
            },
            Event::Frame { from, to, recipient, token, body } => {
                self.handle_frame(from, to, recipient, token, body);
            }
            Event::Answer { to, body: FrameBody::Coordinator(info) } if self.is_here(to) => {
                self.with(to.0, |joining, now, out| {
                    joining.handle_cluster_info(now, &info, Channel::Stream, out)
                });
            }
            Event::Failed { to, token, failure } if self.is_here(to) => {
                self.with(to.0, |joining, now, out| joining.handle_frame_failed(now, token, failure, out));
            }
            Event::Answer { .. } | Event::Failed { .. } => {}
        }
    }

    fn start(&mut self, host: u8) {
        self.incarnations += 1;
        let me = Member { id: id(self.incarnations), ..member(host) };
        let joining = Joining::new(&self.config, &me, Past::default(), self.rng.u64(..), self.now);
        let phase = Phase::Joining(Box::new(joining));
        self.processes.insert(host, Process { me, phase, out: Outbox::default() });
        self.with(host, |joining, now, out| joining.handle_timeout(now, out));
    }

    fn is_here(&self, (host, id): Place) -> bool {
        self.processes.get(&host).is_some_and(|p| p.me.id == id)
    }

    fn handle_frame(&mut self, from: Place, to: u8, recipient: ShortId, token: FrameToken, body: FrameBody) {
        let Some(process) = self.processes.get_mut(&to) else {
            let when = self.later();
            return self.schedule(when, Event::Failed { to: from, token, failure: SendFailure::Refused });
        };
        if recipient != ShortId::default() && recipient != process.me.id.short() {
            return;
        }
        self.connections.push(from);
        let reply = ReplyHandle(self.connections.len() as u64 - 1);
        match (&process.phase, body) {
            (Phase::Joining(_), FrameBody::Join { cluster_name, member, timing, .. }) => {
                self.with(to, |joining, now, out| {
                    joining.handle_join(now, (&cluster_name, &member), &timing, out);
                });
            }
            (Phase::Joining(joining), FrameBody::Install(Installation::Whole { view, .. })) => {
                if joining.accepts(self.now, &view) {
                    process.phase = Phase::InView(Arc::new(*view), self.now);
                }
            }
            (_, FrameBody::FindCoordinator { asked, .. }) => self.answer(reply, to, asked),
            (Phase::InView(..), FrameBody::Join { .. }) => self.answer(reply, to, Asked::default()),
            (_, _) => {}
        }
    }

    /// What the process at this host says about itself.
    fn info_of(&self, host: u8, asked: Asked) -> Option<ClusterInfo> {
        let process = self.processes.get(&host)?;
        Some(match &process.phase {
            Phase::Joining(joining) => joining.joiner.describe(self.now, asked),
            Phase::InView(view, _) => {
                let coordinator = view.coordinator();
                let membership = Membership {
                    cluster: view.cluster(),
                    coordinator: coordinator.id,
                    endpoint: coordinator.endpoint,
                    view: view.id(),
                    isolated: !self.works(view.cluster()),
                };
                let (seeds, membership) = (view.seeds().clone(), Some(membership));
                ClusterInfo { sender: process.me.id, asked, seeds, membership, ..stranger(host) }
            }
        })
    }

    /// Calls one process and sends what it wants sent.
    fn with(&mut self, host: u8, act: impl FnOnce(&mut Joining, Timestamp, &mut Outbox)) {
        let now = self.now;
        let Some(process) = self.processes.get_mut(&host) else { return };
        let Phase::Joining(joining) = &mut process.phase else { return };
        act(joining, now, &mut process.out);
        let (id, outcome) = (process.me.id, joining.outcome());
        let mut death = None;
        if let Some(JoinOutcome::Bootstrapped(first)) = outcome {
            self.founded += 1;
            death = self.founder_dies.take();
            for other in first.view.records().filter(|m| m.id != id) {
                let installation =
                    Installation::Whole { view: Box::new(first.view.clone()), rest: first.rest };
                process.out.frame_to(
                    other.endpoint.check_addr,
                    other.id.short(),
                    FrameBody::Install(installation),
                );
            }
            process.phase = Phase::InView(Arc::new(first.view), now);
        }
        for action in process.out.drain() {
            if death != Some(Death::BeforeItSends) {
                self.perform((host, id), action);
            }
        }
        if death.is_some() {
            self.processes.remove(&host);
        }
    }

    fn perform(&mut self, from: Place, action: Action) {
        let host_at = |wanted| (0..20).find(|host| addr(*host) == wanted).expect("an address of a host");
        match action {
            Action::DatagramTo { to, body, .. } => self.send_datagram(from.0, host_at(to), body),
            Action::FrameTo { to: Destination::Address(to), recipient, body, token } => {
                let (to, when) = (host_at(to), self.later());
                if self.is_cut(from.0, to) || self.rng.f64() < self.frame_loss {
                    let failure = SendFailure::TimedOut;
                    self.schedule(when + T, Event::Failed { to: from, token, failure });
                } else {
                    self.schedule(when, Event::Frame { from, to, recipient, token, body });
                }
            }
            Action::Output(Output::Event(_)) => {}
            other => panic!("a joiner sends no {other:?}"),
        }
    }

    fn send_datagram(&mut self, from: u8, to: u8, body: DatagramBody) {
        let when = self.later();
        if self.rng.f64() >= self.loss && !self.is_cut(from, to) {
            self.schedule(when, Event::Datagram { from, to, body });
        }
    }

    fn answer(&mut self, reply: ReplyHandle, host: u8, asked: Asked) {
        let to = self.connections[usize::try_from(reply.0).unwrap()];
        let body = FrameBody::Coordinator(self.info_of(host, asked).expect("it answers"));
        let when = self.later();
        self.schedule(when, Event::Answer { to, body });
    }
}

//= docs/protocol.md#st-5
#[test]
fn twelve_that_start_together_have_one_founder() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        net.start_within(0..12, 1, 50);
        let took = net.agrees_within(3_000);
        assert_eq!(net.founded, 1, "seed {seed}, {took} ms");
    }
}

#[test]
fn two_of_three_seeds_found_without_the_third() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        let down = u8::try_from(seed % 3).unwrap();
        net.start_within((0..12).filter(|host| *host != down), 1, 50);
        net.agrees_within(3_000);
        assert_eq!(net.founded, 1, "seed {seed}");
    }
}

#[test]
fn seeds_may_start_last() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        net.start_within(3..8, 1, 50);
        net.start_within(0..3, 5_000, 300);
        net.agrees_within(9_000);
        assert_eq!(net.founded, 1, "seed {seed}");
    }
}

/// Both may found with the third, which serves one of them. The other one lets go.
#[test]
fn one_broken_link_leaves_one_cluster() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        net.cut = Some([(0, 1), (0, 2), (1, 2)][usize::try_from(seed % 3).unwrap()]);
        net.start_within(0..3, 1, 50);
        net.agrees_within(10_000);
        assert!(net.founded <= 2, "seed {seed}: {} foundings", net.founded);
    }
}

#[test]
fn another_process_founds_after_a_dead_founder() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        let death = if seed % 2 == 0 { Death::BeforeItSends } else { Death::AfterItSent };
        net.founder_dies = Some(death);
        net.start_within(0..6, 1, 50);
        net.agrees_within(12_000);
        assert!(net.founded <= 2, "seed {seed}: {} foundings", net.founded);
    }
}

#[test]
fn restarted_seeds_agree_soon() {
    for seed in 0..SEEDS {
        let mut net = Net::new(seed, 3);
        net.loss = 0.3;
        net.start_within(0..5, 1, 50);
        for _ in 0..3 {
            let host = net.rng.u8(0..3);
            let when = at(net.rng.u64(1..4_000));
            let back = when + ms(net.rng.u64(1..500));
            net.schedule(when, Event::Kill { host });
            net.schedule(back, Event::Start { host });
        }
        net.agrees_within(25_000);
    }
}

#[test]
fn seeds_agree_on_a_slow_and_lossy_network() {
    for seed in 0..SEEDS {
        let seeds = if seed % 2 == 0 { 3 } else { 5 };
        let mut net = Net::new(seed, seeds);
        net.loss = 0.3;
        net.frame_loss = 0.2;
        net.delay_max = ms(400);
        net.start_within(0..seeds, 1, if seed % 3 == 0 { 50 } else { 3_000 });
        net.agrees_within(60_000);
    }
}
