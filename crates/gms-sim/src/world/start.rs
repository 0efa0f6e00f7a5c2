//! Starts processes, and keeps the settings and disk that each host has across restarts.
//!
//! A host's state directory holds two things. The *seed list* has the addresses of the voting
//! members, and the *snapshot* is what the member remembers of its cluster, including job progress.
//! Writes take time, can fail on a full disk, and can be lost in a crash.
//!
//! This module also starts a process's next *incarnation*, with which a removed member rejoins
//! under a new id.

use std::time::Duration;

use gms_core::Reunite;
use gms_core::config::TimingOverrides;
use gms_core::engine::{Command, Input, Setup, Snapshot, Update, wait_for_seed_name};
use gms_core::replicas::ReplicaSetup;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::wire::WireVersion;

use crate::clock::Clock;
use crate::network::{Host, address};
use crate::process::{Process, Running, by_address, seed_list, setup};
use crate::scenario::{Fault, Moment};
use crate::truth::Phase;

use super::default_dir::{DefaultDir, DefaultDirs};
use super::{Item, World};

/// The wait after a write has failed, as in the runtime.
const WRITE_AGAIN: Duration = Duration::from_secs(1);
/// How long a member that stops waits for its disk.
const LAST_WRITES: Duration = Duration::from_secs(5);

/// The settings and stored seed list of a host, which survive its processes.
#[derive(Debug, Default)]
pub(super) struct Installation {
    pub(super) wire_limit: Option<WireVersion>,
    /// Its own timing, in place of the scenario's.
    timing: Option<TimingOverrides>,
    /// How long a write takes. `None` without a state directory.
    pub(super) sync: Option<Duration>,
    /// A replica's personal seat, which is in its state directory.
    pub(super) seat: Option<SeedName>,
    /// The seed list that is being written. `stored` is the one on disk.
    writing: Option<SeedList>,
    pub(super) stored: Option<SeedList>,
    /// `None` if no default directory outlasts a process.
    default_dirs: Option<DefaultDirs>,
    pub(super) wants_durable: bool,
    /// The `--join` flag of a host with a state directory. It stays as it was at the first start,
    /// until the run's healing phase updates it.
    join: Option<SeedList>,
    /// The `--join` that the scenario has given this host. It overrules all others.
    pub(super) own_join: Option<SeedList>,
    /// The member name of its processes, if the host belongs to the neighbouring cluster.
    pub(super) neighbour: Option<String>,
}

impl World {
    /// Applies a fault to a host's settings or disk. Returns `false` for other kinds of fault.
    pub(super) fn install(&mut self, fault: &Fault) -> bool {
        match *fault {
            Fault::StateDir { host, sync } => self.installation(host).sync = Some(sync),
            Fault::DefaultDir { host } => _ = self.installation(host).default_dirs.get_or_insert_default(),
            Fault::FullDisk { host, on: true } => _ = self.truth.disks.full.insert(host),
            Fault::BrokenDisk { host, on: true } => {
                self.truth.disks.full.insert(host);
                self.truth.disks.broken.insert(host);
            }
            Fault::FullDisk { host, on: false } | Fault::BrokenDisk { host, on: false } => {
                self.truth.disks.full.remove(&host);
                self.truth.disks.broken.remove(&host);
            }
            Fault::Replicas { voters, trust_dns } => {
                let replicas = self.truth.replicas.get_or_insert_default();
                (replicas.voters, replicas.trust_dns) = (voters, trust_dns);
                replicas.has_had_trouble |= self.processes.iter().any(|it| it.replica().is_none());
            }
            Fault::LoseStateDir { host } => {
                self.installation(host).stored = None;
                self.installation(host).seat = None;
                self.installation(host)
                    .default_dirs
                    .iter_mut()
                    .for_each(|dirs| *dirs = DefaultDirs::default());
                if self.resident(host).is_none() {
                    self.truth.disks.drop_writes(host);
                }
                self.truth.disks.empty(self.now, host);
            }
            Fault::DurableSchedules { host, on } => self.installation(host).wants_durable = on,
            Fault::LimitWire { host, version } => {
                self.installation(host).wire_limit = Some(WireVersion(version));
                if let Some(index) = self.process_on(host) {
                    self.command(index, Command::LimitWire(Some(WireVersion(version))));
                }
            }
            Fault::MemberTimeout { host, timeout } => {
                let timing = TimingOverrides { member_timeout: timeout, ..self.scenario.timing() };
                self.installation(host).timing = Some(timing);
            }
            Fault::Join { host, ref list, names } => self.set_join(host, list, names),
            Fault::Neighbour { host, renamed } => {
                let prefix = if renamed { 'n' } else { 'm' };
                self.installation(host).neighbour = Some(format!("{prefix}{host}"));
            }
            _ => return false,
        }
        true
    }

    pub(super) fn installation(&mut self, host: Host) -> &mut Installation {
        self.installations.entry(host).or_default()
    }

    /// The next process on the host gets the present seed list as `--join`, because its directory
    /// may be empty.
    pub(super) fn update_join(&mut self, host: Host) {
        self.installation(host).join = None;
    }

    /// A process begins to write its seed list.
    pub(super) fn store_seeds(&mut self, process: usize, list: SeedList) {
        if let Some(dir) = self.default_dir_of(process) {
            dir.seeds = Some(list);
            return;
        }
        let installation = self.installation(self.processes[process].host);
        let sync = installation.sync.expect("only a process with a state directory stores");
        installation.writing = Some(list);
        self.queue.push(self.now + sync, Item::Synced { process });
    }

    /// Starts to write a snapshot, or queues it in place of any that waits.
    pub(super) fn store_snapshot(&mut self, process: usize, snapshot: Snapshot) {
        if let Some(dir) = self.default_dir_of(process) {
            dir.snapshot = Some(snapshot);
        } else if self.truth.disks.begin(self.processes[process].host, snapshot) {
            self.plan_sync(process, Duration::ZERO);
        }
    }

    fn default_dir_of(&mut self, process: usize) -> Option<&mut DefaultDir> {
        let process = &self.processes[process];
        if !process.engine.setup().has_default_dir {
            return None;
        }
        let dirs = self.installations.get_mut(&process.host)?.default_dirs.as_mut()?;
        Some(dirs.of(process.engine.setup()))
    }

    fn plan_sync(&mut self, process: usize, pause: Duration) {
        let installation = self.installation(self.processes[process].host);
        let sync = installation.sync.expect("only a process with a state directory stores");
        self.truth.disks.slowest = self.truth.disks.slowest.max(sync + pause);
        self.queue.push(self.now + pause + sync, Item::SnapshotSynced { process });
    }

    /// Whether a host's disk is broken, or has filled before a replica's first list reserved space.
    pub(super) fn lacks_room(&self, host: Host) -> bool {
        let is_reserved = self.installations.get(&host).is_some_and(|it| {
            it.stored.as_ref().is_some_and(|stored| it.writing.as_ref().unwrap_or(stored).reuses_disk_space())
        });
        self.truth.disks.full.contains(&host) && !is_reserved || self.truth.disks.broken.contains(&host)
    }

    /// Completes the write of a snapshot, unless its process has died.
    pub(super) fn finish_snapshot(&mut self, process: usize) {
        let Some(index) = self.owner_of(process) else { return };
        let host = self.processes[index].host;
        let is_full = self.lacks_room(host);
        let synced = self.truth.disks.finish(host, is_full).map(Snapshot::token);
        if self.truth.disks.is_writing(host) {
            self.plan_sync(process, if synced.is_some() { Duration::ZERO } else { WRITE_AGAIN });
        }
        self.report_write(
            index,
            Update::SnapshotStored(synced.ok_or_else(|| String::from("the disk is full"))),
        );
    }

    /// A member that stops waits a while for its disk, as the runtime does.
    pub(super) fn flush_snapshots(&mut self, host: Host) {
        let is_in_time = !self.lacks_room(host)
            && self.installation(host).sync.is_some_and(|sync| sync * 2 <= LAST_WRITES);
        while is_in_time && self.truth.disks.is_writing(host) {
            self.truth.disks.finish(host, false);
        }
    }

    /// The host's last process is gone. The snapshot that it had not synced may have reached the disk.
    fn end_writes(&mut self, host: Host) {
        if self.truth.disks.is_writing(host) && self.rng.bool() {
            let is_full = self.lacks_room(host);
            self.truth.disks.finish(host, is_full);
        }
        self.truth.disks.drop_writes(host);
    }

    /// The write of a list ends, unless its process has died.
    pub(super) fn finish_write(&mut self, process: usize) {
        let Some(index) = self.owner_of(process) else { return };
        let is_full = self.lacks_room(self.processes[index].host);
        let installation = self.installation(self.processes[index].host);
        let Some(list) = installation.writing.clone() else { return };
        let outcome = if is_full {
            self.queue.push(self.now + WRITE_AGAIN, Item::Synced { process });
            Err(String::from("the disk is full"))
        } else {
            installation.stored = installation.writing.take();
            if self.truth.replicas.is_some()
                && self.processes[index].view().is_some_and(|it| *it.seeds() == list)
            {
                let stored = (self.now, list.stamp(), self.look().lineage_of(index));
                self.truth.disks.stamps.insert(self.processes[index].host, stored);
            }
            Ok(list)
        };
        self.report_write(index, Update::SeedsStored(outcome));
    }

    fn report_write(&mut self, index: usize, update: Update) {
        // Each replica writes when it starts, but what matters are the writes for a cluster.
        if self.processes[index].view().is_some() {
            let is_list = matches!(update, Update::SeedsStored(_));
            self.reach(index, if is_list { Moment::ListWrite } else { Moment::SnapshotWrite });
        }
        // An update only changes the engine's state. A frozen process acts on it when it runs
        // again.
        let process = &mut self.processes[index];
        process.engine.handle(process.clock.local(self.now), Input::Update(update));
        if process.is_up() && !process.is_held(self.now) {
            self.timeout(index);
        }
    }

    /// Starts a process with the seed list that is configured for its host.
    pub(super) fn start(&mut self, host: Host, slot: u16) {
        let own = self.scenario.lists.get(&host).map(|hosts| seed_list(hosts.iter().copied()));
        let mut join = match own {
            Some(own) if self.truth.phase != Phase::Healed => own,
            _ => self.truth.seeds.clone(),
        };
        let installation = self.installation(host);
        if let Some(own) = &installation.own_join {
            join = own.clone();
        } else if installation.sync.is_some() {
            join = installation.join.get_or_insert(join).clone();
        } else if !join.is_near(&self.truth.seeds) {
            self.truth.conditions.note_broken_assumption("seed lists differ in more than one entry");
        }
        self.launch(host, slot, join, |_| {});
    }

    /// Starts a process with settings that no scenario can name.
    #[doc(hidden)]
    pub fn start_changed(&mut self, host: Host, change: impl FnOnce(&mut Setup)) {
        assert!(self.resident(host).is_none(), "host {host} has a process");
        self.truth.note_change(self.now);
        self.launch(host, 0, self.truth.seeds.clone(), change);
    }

    pub(super) fn launch(&mut self, host: Host, slot: u16, join: SeedList, change: impl FnOnce(&mut Setup)) {
        (self.enter)(host);
        let clock = Clock::new(self.now, self.wall_shift_of(host));
        let mut setup = setup(&self.scenario, (host, slot), join);
        self.end_writes(host);
        self.lose_server(host);
        if let Some(installation) = self.installations.get(&host) {
            (setup.stores_seeds, setup.wire_limit) = (installation.sync.is_some(), installation.wire_limit);
            setup.stored_seeds.clone_from(&installation.stored);
            setup.stored_snapshot = self.truth.disks.stored(host).cloned();
            setup.durable_schedules = installation.wants_durable && setup.stores_seeds;
            setup.config.timing = installation.timing.clone().unwrap_or(setup.config.timing);
        }
        setup.needs_handshakes = self.net.handshakes.is_some();
        setup.is_multiplexed = setup.needs_handshakes;
        setup.replica = self.replica_setup(host);
        let neighbour = self.installations.get(&host).and_then(|it| it.neighbour.clone());
        let is_neighbour = neighbour.is_some();
        setup.name = neighbour.or(setup.name);
        change(&mut setup);
        // The operator confirms the number of voters of each list that is meant so, but of no half-right one.
        let has_own_join = self.installations.get(&host).is_some_and(|it| it.own_join.is_some());
        let is_meant = !has_own_join
            || is_neighbour
            || setup.replica.is_some()
            || by_address(&setup.config.seeds).has_names_of(&self.truth.seeds);
        setup.config.allows_few_voters = is_meant && setup.config.seeds.len() < 3;
        let default_dirs = self.installations.get_mut(&host).and_then(|it| it.default_dirs.as_mut());
        let needs_one = !setup.stores_seeds && setup.replica.is_none();
        if needs_one && let Some(dirs) = default_dirs {
            dirs.open(&mut setup);
        }
        let mut process = Process::start(self.now, setup, clock, &mut self.rng);
        process.is_neighbour = is_neighbour;
        let index = self.begin(process);
        self.greet_follower(index);
        self.take_roles(index);
        self.start_unit(host);
        if self.processes[index].replica().is_some() {
            self.load_addresses(index);
            self.queue.push(self.now, Item::Lookup { process: index });
        }
    }

    /// Returns the settings of a new replica. It has the seat in its directory, or draws one.
    fn replica_setup(&mut self, host: Host) -> Option<ReplicaSetup> {
        let replicas = self.truth.replicas.as_ref()?;
        let mut seat = SeedName::personal(self.rng.u64(..));
        if let Some(installation) = self.installations.get_mut(&host).filter(|it| it.sync.is_some()) {
            seat = installation.seat.get_or_insert(seat).clone();
        }
        let members_only = self.scenario.is_members_only();
        Some(ReplicaSetup {
            reunite: if members_only { Reunite::Always } else { Reunite::Auto },
            members_only,
            seat,
            hosts: vec![crate::replicas::Dns::name()],
            voters: replicas.voters,
            trust_dns: replicas.trust_dns,
        })
    }

    /// Adds an incarnation to the world, and returns its index.
    fn begin(&mut self, process: Process) -> usize {
        let Process { host, slot, .. } = process;
        self.net.host_mut(host).squatter = None;
        let index = self.processes.len();
        self.truth.process_started(index, &process);
        self.processes.push(process);
        if self.listeners.len() <= host {
            self.listeners.resize_with(host + 1, Vec::new);
        }
        self.listeners[host].retain(|(port, _)| *port != address(host, slot).port());
        self.listeners[host].push((address(host, slot).port(), index));
        // Schedule only the node's timer. Clients inherited from the last incarnation wait for the
        // next step.
        self.tick(index);
        self.publish_addresses();
        if self.processes[index].replica().is_some() {
            // A replica has a list to store.
            self.drain(index);
            return index;
        }
        self.carry_outputs(index);
        self.wake_at(index, self.processes[index].node().poll_timeout().map(|(at, _)| at));
        index
    }

    /// Starts the next incarnation of a process. It inherits the incoming connections, a hung
    /// application and any starvation.
    pub(super) fn reincarnate(&mut self, before: usize, slot: u16) {
        let Process { host, clock, .. } = self.processes[before];
        (self.enter)(host);
        let engine = &mut self.processes[before].engine;
        // The voters are listed by address, so no name needs resolving.
        let waits = wait_for_seed_name(engine, clock.local(self.now), |name, at| name.address() == Some(at));
        if let Some((_, wait)) = waits {
            return self.queue.push(self.now + wait, Item::Begin { host, slot, after: before });
        }
        let process = self.processes[before].rejoin(self.now, &mut self.rng);
        let index = self.begin(process);
        self.watches.hand_over(before, index);
        let Process { running, is_sick, .. } = self.processes[before];
        if is_sick {
            self.processes[index].is_sick = true;
            self.handle(index, Input::Command(Command::SetSick(true)));
        }
        if matches!(running, Running::Starved { .. }) {
            self.set_running(index, running);
        }
    }

    /// The error of a host's wall clock, in milliseconds. A new host draws up to 5/16 of the member
    /// timeout either way, and keeps it across restarts.
    fn wall_shift_of(&mut self, host: Host) -> i64 {
        if let Some(known) = self.processes.iter().rfind(|process| process.host == host) {
            return known.clock.wall_shift_ms();
        }
        let quarter = self.scenario.member_timeout * 5 / 16;
        let most = i64::try_from(quarter.as_millis()).expect("timeouts are short");
        let jumps = self.scenario.faults.iter().any(|it| matches!(it.fault, Fault::JumpWallClock { .. }));
        if !self.scenario.is_day() || jumps {
            return self.rng.i64(-most..=most);
        }
        // A day goes to the edge of the assumption, with clocks that are 0.97 T apart.
        self.rng.i64(-most * 4..=most * 4).clamp(-most * 31 / 20, most * 31 / 20)
    }
}
