//! The hosts of the replicas, with their disks, their DNS and a network without delay.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::config::Config;
use gms_core::engine::{Engine, Input, Output, Setup, Snapshot, Target, Update};
use gms_core::event::Event;
use gms_core::evidence::ProbeOutcome;
use gms_core::member::{Endpoint, MemberId};
use gms_core::protocol::message::Message;
use gms_core::replicas::{BootstrapProgress, ReplicaSetup};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::{Destination, ReplyHandle};

use super::forge::{Forger, response_in};
use super::judge::Judge;

pub const HOSTS: usize = 5;
/// The member timeout.
pub const T: Duration = Duration::from_secs(1);
/// The options of a start. The next two bits choose `--voters`.
pub const HAS_DISK: u8 = 1;
pub const TRUSTS_DNS: u8 = 2;
/// What a disk does. Any other value empties it.
pub const WORKS: u8 = 0;
pub const HANGS: u8 = 1;
pub const FAILS: u8 = 2;

const TICK: Duration = Duration::from_millis(25);
/// Time ends here, so that no input runs for long.
const END: Timestamp = Timestamp::from_millis(60_000);
/// Most inputs of one tick. More are an endless exchange.
const INPUTS_MAX: usize = 4_096;
/// The wall clock at the start, in microseconds since 1970.
const UNIX_US: u64 = 1 << 50;

pub fn address(host: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(host).expect("few hosts") + 1], 7790))
}

pub fn hosts_in(set: u8) -> impl Iterator<Item = usize> {
    (0..HOSTS).filter(move |host| set & (1 << host) != 0)
}

fn target(set: u8) -> Target {
    let named = |host| Some((SeedName::of_address(address(host))?, address(host)));
    let addresses: Vec<_> = hosts_in(set).filter_map(named).collect();
    let fixed = SeedList::new(addresses.iter().map(|(name, _)| name.clone())).expect("few hosts");
    Target {
        seeds: if fixed.is_empty() { SeedList::placeholder() } else { fixed },
        addresses,
        confirmed: Vec::new(),
    }
}

#[derive(Default)]
struct Disk {
    state: u8,
    seat: Option<SeedName>,
    list: Option<SeedList>,
    snapshot: Option<Snapshot>,
}

struct Process {
    engine: Engine,
    judge: Judge,
    /// When the running lookup ends, and what it has found.
    lookup: Option<(Timestamp, SeedName, Vec<SocketAddr>)>,
    list_to_write: Option<SeedList>,
    snapshot_to_write: Option<Box<Snapshot>>,
    has_ended: bool,
}

#[derive(Default)]
pub struct Site {
    pub ordered: BTreeSet<usize>,
    /// Where the operator converts the cluster, and to which set of fixed seeds.
    pub conversion: Option<(usize, u8)>,
    pub listed: Vec<SocketAddr>,
    pub lookup_takes: Duration,
    pub cut: BTreeSet<usize>,
    pub forger: Forger,
    pub reached: BTreeSet<String>,
    now: Timestamp,
    incarnations: u64,
    processes: [Option<Box<Process>>; HOSTS],
    disks: [Disk; HOSTS],
    mail: VecDeque<(usize, Input)>,
}

impl Site {
    fn fresh(&mut self) -> (MemberId, u64) {
        self.incarnations += 1;
        let bytes = self.incarnations.to_le_bytes();
        (MemberId::from_bytes(std::array::from_fn(|index| bytes[index % 2])), self.incarnations)
    }

    pub fn start(&mut self, host: usize, options: u8) {
        self.kill(host);
        let (id, random) = self.fresh();
        let mut setup = Setup::new(Config::new("fuzz"), Endpoint::single(address(host)));
        (setup.config.timing.member_timeout, setup.config.join_timeout) = (Some(T), None);
        let (mut seat, disk) = (SeedName::personal(random), &mut self.disks[host]);
        if options & HAS_DISK != 0 {
            seat = disk.seat.get_or_insert(seat).clone();
            (setup.stores_seeds, setup.durable_schedules) = (true, options & 16 != 0);
            (setup.stored_seeds, setup.stored_snapshot) = (disk.list.clone(), disk.snapshot.clone());
        }
        setup.tags = vec![("zone".into(), (options >> 6).to_string())];
        setup.replica = Some(ReplicaSetup {
            reunite: Default::default(),
            members_only: false,
            seat,
            hosts: vec![SeedName::parse("web.test").expect("a valid name")],
            voters: [3, 1, 5, 0][usize::from(options >> 2) % 4],
            trust_dns: (options & TRUSTS_DNS != 0).then_some(T),
        });
        let mut judge = Judge::default();
        judge.heard.extend(setup.stored_seeds.clone());
        let engine = Engine::new(self.now, setup, id, random).expect("valid settings");
        let process = Process {
            engine,
            judge,
            lookup: None,
            list_to_write: None,
            snapshot_to_write: None,
            has_ended: false,
        };
        self.processes[host] = Some(Box::new(process));
    }

    pub fn kill(&mut self, host: usize) {
        self.processes[host] = None;
        self.mail.retain(|(to, _)| *to != host);
    }

    pub fn set_disk(&mut self, host: usize, value: u8) {
        match value % 4 {
            state @ (WORKS | HANGS | FAILS) => self.disks[host].state = state,
            _ => self.disks[host] = Disk::default(),
        }
    }

    pub fn run(&mut self, span: Duration) {
        let until = (self.now + span).min(END);
        while self.now < until {
            self.now = self.now + TICK;
            for host in 0..HOSTS {
                self.rejoin(host);
                self.write(host);
                self.tick(host);
            }
            for _ in 0..INPUTS_MAX {
                let Some((host, input)) = self.mail.pop_front() else { break };
                self.feed(host, input);
            }
            assert!(self.mail.is_empty(), "the replicas never stop talking: {:?}", self.mail.front());
        }
        self.reached.extend(self.forger.has_forged.then(|| "reads-forgery".into()));
    }

    fn rejoin(&mut self, host: usize) {
        let Some(mut process) = self.processes[host].take_if(|it| it.has_ended) else { return };
        if !process.engine.is_leaving() {
            let (id, random) = self.fresh();
            process.engine = process.engine.rejoin(self.now, id, random).expect("valid settings");
            process.has_ended = false;
            self.processes[host] = Some(process);
        }
    }

    /// Ends the writes that the engine has asked for. One that fails is repeated in the next tick.
    fn write(&mut self, host: usize) {
        let (Some(process), disk) = (&mut self.processes[host], &mut self.disks[host]) else { return };
        let mut report = |update| self.mail.push_back((host, Input::Update(update)));
        if disk.state == FAILS {
            process.list_to_write.iter().for_each(|_| report(Update::SeedsStored(Err("full".into()))));
            process.snapshot_to_write.iter().for_each(|_| report(Update::SnapshotStored(Err("full".into()))));
        } else if disk.state == WORKS {
            if let Some(list) = process.list_to_write.take() {
                process.judge.synced.push(list.clone());
                report(Update::SeedsStored(Ok(disk.list.insert(list).clone())));
            }
            if let Some(snapshot) = process.snapshot_to_write.take() {
                report(Update::SnapshotStored(Ok(disk.snapshot.insert(*snapshot).token())));
            }
        }
    }

    fn tick(&mut self, host: usize) {
        let Some(Process { engine, judge, lookup, .. }) = self.processes[host].as_deref_mut() else { return };
        let now = self.now;
        engine.handle(now, Input::Update(Update::WallClock(UNIX_US + now.as_nanos() / 1_000)));
        if let Some((_, name, found)) = lookup.take_if(|(due, ..)| now >= *due) {
            engine.handle_lookup(&name, Ok(found));
        }
        for name in engine.poll_lookups(now).start {
            let running = lookup.replace((now + self.lookup_takes, name, self.listed.clone()));
            assert!(running.is_none(), "two lookups of one name");
        }
        if self.ordered.contains(&host) {
            judge.was_ordered = true;
            if !matches!(engine.bootstrap(now), Ok(BootstrapProgress::Waiting(_))) {
                self.ordered.remove(&host);
            }
        }
        if let Some((_, set)) = self.conversion.filter(|(by, _)| *by == host) {
            drop(engine.step_seeds(now, target(set)));
        }
        judge.look(now, engine, &mut self.reached);
        self.feed(host, Input::Timeout);
    }

    pub fn feed(&mut self, host: usize, input: Input) {
        let Some(process) = &mut self.processes[host] else { return };
        process.engine.handle(self.now, input);
        process.engine.advance(self.now);
        while let Some(output) = self.processes[host].as_mut().and_then(|it| it.engine.poll_output(self.now))
        {
            self.carry(host, output);
        }
    }

    fn carry(&mut self, host: usize, output: Output) {
        let Some(process) = &mut self.processes[host] else { return };
        match output {
            Output::Send { to, datagram } => self.send(host, to, Message::Datagram(datagram)),
            Output::SendStream { to, frame, .. } => {
                let to = match to {
                    Destination::Address(to) => to,
                    Destination::Reply(ReplyHandle(asker)) => address(asker as usize),
                };
                self.send(host, to, Message::Frame(*frame));
            }
            Output::SendNote { to, note, .. } => self.send(host, to, Message::Note(*note)),
            Output::StartProbe { probe, target, .. } => {
                let is_target = |it: &Process| it.engine.node().me().id == target.request.target;
                let outcome = match self.route(host, target.address).map(|to| self.processes[to].as_deref()) {
                    Some(process) if process.is_some_and(is_target) => ProbeOutcome::Ok,
                    Some(_) => ProbeOutcome::Refused,
                    None => return,
                };
                self.mail.push_back((host, Input::ProbeDone { probe, outcome }));
            }
            Output::StoreSeeds(list) => process.list_to_write = Some(list),
            Output::StoreSnapshot(snapshot) => process.snapshot_to_write = Some(snapshot),
            Output::Event(Event::ViewInstalled(change)) => {
                process.judge.installs(&change.view, &mut self.reached)
            }
            Output::Ended(_) | Output::Stopped(_) => process.has_ended = true,
            // Watch connections and copies on the other channel only speed things up.
            _ => {}
        }
    }

    fn route(&self, from: usize, to: SocketAddr) -> Option<usize> {
        (0..HOSTS).find(|host| address(*host) == to && self.cut.contains(host) == self.cut.contains(&from))
    }

    fn send(&mut self, host: usize, to: SocketAddr, mut message: Message) {
        if let (Some(sender), Some(info)) = (&mut self.processes[host], response_in(&mut message)) {
            sender.judge.responds(&sender.engine, info);
        }
        let Some(to) = self.route(host, to) else { return };
        let Some(mut message) = self.forger.pass(to, message) else { return };
        if let (Some(reader), Some(info)) = (&mut self.processes[to], response_in(&mut message))
            && !reader.judge.heard.contains(&info.seeds)
        {
            reader.judge.heard.push(info.seeds.clone());
        }
        let (from, received_at) = (address(host), self.now);
        let input = match message {
            Message::Datagram(datagram) => Input::Datagram { from, received_at, datagram },
            Message::Frame(frame) => {
                Input::Frame { from, reply: ReplyHandle(host as u64), received_at, frame }
            }
            Message::Note(note) => Input::Note(note),
        };
        self.mail.push_back((to, input));
    }
}
