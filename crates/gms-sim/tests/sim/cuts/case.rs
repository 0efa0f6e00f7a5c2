//! Runs one cluster under permanent link cuts, and checks that its lock (*role*) stays owned.
//!
//! All members compete for the lock, and each period of ownership is a *turn*. A case starts with a
//! chosen owner, cuts UDP or TCP on some links, and may kill the owner. It fails if the lock lacks
//! an owner for too long, or if an owner that still reaches a majority loses it.
//!
//! *Seeds* are the voting members, while `seed` is a random seed. T is the member timeout.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use gms_core::Token;
use gms_sim::network::{Host, Link, StreamMode};
use gms_sim::{Fault, Scenario, Step, Takes, World, invariants};

use crate::at;

pub(crate) const T: Duration = Duration::from_secs(1);
const ROLE: &str = "r0";
/// Simulated applications end some turns by themselves, but none that has lasted this long.
const LASTING: Duration = T.saturating_mul(4);
/// The longest time without an owner while a majority has run all along.
const INTACT: Duration = T.saturating_mul(3);
/// The same limit if the voters may first have to replace a stuck cluster with a new one.
const RECOVERING: Duration = T.saturating_mul(8);

/// The host that owns the role, and the fencing token of its turn.
pub(crate) fn turn(world: &World) -> Option<(Host, Token)> {
    let mut acting = world.up().filter(|process| process.may_act(world.now()));
    acting.find_map(|process| Some((process.host(), process.node().turn(ROLE)?)))
}

/// A cluster in which all members want the role, and `owner` has it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cluster {
    pub(crate) members: usize,
    pub(crate) seeds: usize,
    pub(crate) owner: Host,
    seed: u64,
}

impl Cluster {
    /// Returns one cluster for each member, with a random seed that makes that member the lasting
    /// owner.
    pub(crate) fn with_each_owner(members: usize, seeds: usize) -> impl Iterator<Item = Self> {
        (0..members).map(move |owner| {
            let mut clusters = (0..1_000).map(|seed| Self { members, seeds, owner, seed });
            clusters.find(|it| it.first_owner() == owner).expect("each member can own the role")
        })
    }

    /// Forming a cluster takes long, so all tests share the answers.
    fn first_owner(self) -> Host {
        static FOUND: Mutex<BTreeMap<(usize, usize, u64), Host>> = Mutex::new(BTreeMap::new());
        let mut found = FOUND.lock().expect("a cluster without cuts forms");
        *found
            .entry((self.members, self.seeds, self.seed))
            .or_insert_with(|| turn(&self.start()).expect("a turn lasts").0)
    }

    /// Forms the cluster, and runs it until a turn has lasted for `LASTING`.
    pub(crate) fn start(self) -> World {
        self.start_with(Vec::new())
    }

    fn start_with(self, faults: Vec<Step>) -> World {
        let Self { members, seeds, seed, .. } = self;
        let scenario =
            Scenario { members, seeds, seed, faults, roles: 1, member_timeout: T, ..Scenario::default() };
        let mut world = World::new(scenario, invariants::all()).expect("a valid scenario");
        follow(&mut world, |_| true, None, INTACT).expect("nothing is cut yet");
        world
    }

    /// The case with these cuts, in which nobody is killed.
    pub(crate) fn cut(self, cuts: impl Iterator<Item = Cut>) -> Case {
        Case { cluster: self, cuts: cuts.collect(), kill_after: None }
    }
}

/// What one direction of a link drops.
#[derive(Clone, Copy)]
pub(crate) struct Cut {
    from: Host,
    to: Host,
    udp: bool,
    tcp: bool,
}

impl Cut {
    pub(crate) const EVERYTHING: u8 = 0b1111;

    /// The bits of `kind` stand for UDP and TCP from `a` to `b`, and for the same on the way back.
    pub(crate) fn between(a: Host, b: Host, kind: u8) -> impl Iterator<Item = Self> {
        let ways = [(a, b, kind & 0b11), (b, a, kind >> 2)].into_iter().filter(|way| way.2 != 0);
        ways.map(|(from, to, bits)| Self { from, to, udp: bits & 1 != 0, tcp: bits & 2 != 0 })
    }

    /// TCP between `host` and all others.
    pub(crate) fn streams_of(host: Host, members: usize) -> impl Iterator<Item = Self> {
        let others = (0..members).filter(move |other| *other != host);
        others.flat_map(move |other| Self::between(host, other, 0b1010))
    }

    pub(crate) fn fault(self) -> Fault {
        let Self { from, to, udp, tcp } = self;
        if udp && tcp {
            return Fault::Cut { from, to };
        }
        let streams = if tcp { StreamMode::Hang } else { StreamMode::Work };
        // No datagram fits into one byte, and streams have a limit of their own.
        Fault::Link { from, to, link: Link { mtu: udp.then_some(1), streams, ..Link::default() } }
    }
}

impl fmt::Debug for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (udp, tcp) = (if self.udp { " udp" } else { "" }, if self.tcp { " tcp" } else { "" });
        write!(f, "{}>{}{udp}{tcp}", self.from, self.to)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) cluster: Cluster,
    pub(crate) cuts: Vec<Cut>,
    /// How long after the cuts the first owner is killed.
    pub(crate) kill_after: Option<Duration>,
}

impl Case {
    pub(crate) fn leaves_majority(&self) -> bool {
        (0..self.cluster.seeds).any(|host| self.is_with_majority(host))
    }

    /// Whether `host` and a majority of the seeds stay alive and can all talk to each other.
    fn is_with_majority(&self, host: Host) -> bool {
        self.is_with_majority_despite(host, |_| false)
    }

    fn is_with_majority_despite(&self, host: Host, is_harmless: impl Fn(&Cut) -> bool) -> bool {
        let Cluster { seeds, owner, .. } = self.cluster;
        (0..1_u32 << seeds).filter(|set| set.count_ones() as usize > seeds / 2).any(|set| {
            let has = |other: Host| other == host || set >> other & 1 == 1;
            let is_cut = self.cuts.iter().any(|cut| has(cut.from) && has(cut.to) && !is_harmless(cut));
            !is_cut && (self.kill_after.is_none() || !has(owner))
        })
    }

    /// Starts the cluster, and makes the cuts after `wait`.
    pub(crate) fn begin(&self, wait: Duration) -> World {
        let mut world = self.cluster.start();
        world.run_for(wait);
        self.cuts.iter().for_each(|cut| world.inflict(cut.fault()));
        world
    }

    /// Returns the longest time without an owner, or what went wrong.
    pub(crate) fn run(&self, wait: Duration) -> Result<Duration, String> {
        self.judge(self.begin(wait))
    }

    /// The same while a seed of the majority takes ten locks in each T, so that one view follows
    /// another.
    pub(crate) fn run_beside_locks(&self, wait: Duration) -> Result<Duration, String> {
        let mut world = self.begin(wait);
        let host =
            (0..self.cluster.seeds).find(|host| self.is_with_majority(*host)).expect("a majority is left");
        world.inflict(Fault::Client { host, takes: Takes::NewLocks, hold: Some(T / 10) });
        self.judge(world)
    }

    /// Restarts `hosts` when the cuts have lasted for `after`. That may end any turn, but another
    /// must follow and last. A view that can't change shows only when the role has to move, so the
    /// owner restarts next.
    pub(crate) fn run_with_restarts(&self, hosts: &[Host], after: Duration) -> Result<Duration, String> {
        if self.remembers_despite(hosts) {
            let (world, gap) = self.restart(self.cluster.start(), hosts, after)?;
            // The cuts may keep `hosts` out until the owner's restart, so that they learn nothing.
            if self.remembers_despite(&[hosts, &[owner(&world)]].concat()) {
                return Ok(gap.max(restart_owner(world)?));
            }
        }
        let directories = (0..self.cluster.seeds).map(|host| at(0, Fault::DefaultDir { host }));
        let (world, gap) = self.restart(self.cluster.start_with(directories.collect()), hosts, after)?;
        Ok(gap.max(restart_owner(world)?))
    }

    /// Whether a connected majority has a seed that has not restarted, and so knows that the list
    /// has worked. Without one, or directories, all seeds must reach each other (st-25).
    fn remembers_despite(&self, restarted: &[Host]) -> bool {
        (0..self.cluster.seeds).any(|host| !restarted.contains(&host) && self.is_with_majority(host))
    }

    /// Makes the cuts, restarts `hosts`, and runs until a turn lasts.
    fn restart(
        &self,
        mut world: World,
        hosts: &[Host],
        after: Duration,
    ) -> Result<(World, Duration), String> {
        self.cuts.iter().for_each(|cut| world.inflict(cut.fault()));
        world.run_for(after);
        hosts.iter().for_each(|host| world.inflict(Fault::Restart { host: *host, elsewhere: false }));
        let gap = follow(&mut world, |_| false, None, RECOVERING)?;
        Ok((world, gap))
    }

    fn judge(&self, mut world: World) -> Result<Duration, String> {
        let kill = self.kill_after.map(|after| (after, self.cluster.owner));
        let gap = follow(&mut world, |host| self.is_with_majority(host), kill, INTACT)?;
        if kill.is_none() {
            // The next view must not disturb an owner that lacks nothing but its own streams.
            let has_datagrams = |host| {
                self.is_with_majority_despite(host, |cut| !cut.udp && [cut.from, cut.to].contains(&host))
            };
            world.inflict(Fault::Start { host: self.cluster.members });
            follow(&mut world, has_datagrams, None, INTACT)
                .map_err(|why| format!("at a later view, {why}"))?;
        }
        Ok(gap)
    }
}

fn owner(world: &World) -> Host {
    turn(world).expect("a turn lasts").0
}

/// Restarts the owner, and returns the longest time without one.
fn restart_owner(mut world: World) -> Result<Duration, String> {
    let host = owner(&world);
    world.inflict(Fault::Restart { host, elsewhere: false });
    let gap = follow(&mut world, |_| false, None, RECOVERING);
    gap.map_err(|why| format!("after a restart of the owner m{host}, {why}"))
}

/// Runs until a turn lasts, and returns the longest time without an owner. No owner that
/// `is_healthy` may be disturbed.
fn follow(
    world: &mut World,
    is_healthy: impl Fn(Host) -> bool,
    mut kill: Option<(Duration, Host)>,
    limit: Duration,
) -> Result<Duration, String> {
    let (began, first) = (world.now(), turn(world));
    let (mut last, mut changed_at, mut owned_at, mut longest) = (first, began, began, Duration::ZERO);
    while kill.is_some() || last.is_none() || world.now().since(changed_at) < LASTING {
        world.run_for(T / 100);
        let (now, elapsed) = (world.now(), world.now().since(began));
        if let Some((_, host)) = kill.take_if(|(after, _)| elapsed >= *after) {
            world.inflict(Fault::Crash { host });
            changed_at = now;
            if last.is_some() {
                owned_at = now;
            }
        }
        if let Some(violation) = world.violation() {
            return Err(violation.to_string());
        }
        let current = turn(world);
        if current != last {
            if let Some((host, _)) = last.filter(|(host, _)| is_healthy(*host) && is_deposed(world, *host)) {
                return Err(format!("m{host} was disturbed after {elapsed:?}"));
            }
            (last, changed_at) = (current, now);
        }
        if current.is_none() {
            longest = longest.max(now.since(owned_at));
        } else if current != first || elapsed > T {
            // What was left of the first owner's lease is part of the 3 T.
            owned_at = now;
        }
        if longest > limit {
            return Err(format!("no owner from {:?} on", owned_at.since(began)));
        }
        if elapsed > T * 60 {
            return Err(String::from("no turn lasts"));
        }
    }
    Ok(longest)
}

/// Whether the turn at `host` has just ended against the will of its application.
fn is_deposed(world: &World, host: Host) -> bool {
    let acting = world.up().find(|process| process.host() == host && process.may_act(world.now()));
    let role = acting.and_then(|process| process.view()?.role(ROLE));
    role.is_none_or(|role| role.owner == gms_core::roles::Owner::Blocked)
}
