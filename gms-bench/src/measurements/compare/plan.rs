//! Turns the flags of `gms-bench compare` into a plan: which systems run in which scenarios.
//!
//! Bad flags are rejected before anything starts. If the machine lacks network namespaces, memory
//! or serf, the runs that need them are left out with a note.
//!
//! The scenario `curve` plots traffic against detection time. It runs GMS at several values of T,
//! the member timeout: how long a member may be silent.

use std::process::Command;
use std::time::Duration;

use super::CompareArgs;
use super::measure::{self, Manner};
use super::scenario::Scenario;
use crate::harness::args::check_timeout;
use crate::harness::{Carrier, Failure, Peer, System, Tuning, free_memory_gib, lab_obstacle};

/// The curve's values of T in seconds, with the default heartbeat interval and recipients.
const CURVE: [f64; 5] = [1.0, 2.0, 3.0, 5.0, 8.0];
/// The curve's values of T with the fewest heartbeats that GMS allows.
const CURVE_LEAN: [f64; 5] = [1.0, 1.5, 2.0, 3.0, 5.0];

/// The most members to run at once across concurrent clusters. This many barely load two
/// processors.
const MEMBERS_AT_ONCE: usize = 200;

/// A checked plan.
#[derive(Debug)]
pub(super) struct Plan {
    /// The other systems.
    pub(super) peers: Vec<Peer>,
    /// The transports of GMS. Never empty.
    pub(super) carriers: Vec<Carrier>,
    /// Scenarios in the order in which they are run.
    pub(super) scenarios: Vec<Scenario>,
    /// Repetitions.
    pub(super) repeats: usize,
    /// The parameters that all runs share.
    pub(super) manner: Manner,
    /// The member timeout of GMS.
    pub(super) member_timeout: Duration,
    /// The random seed for the timing of faults and the choice of members to fail.
    pub(super) seed: u64,
    /// What is left out, and why.
    pub(super) notes: Vec<String>,
}

impl Plan {
    /// The plan that the arguments describe.
    pub(super) fn of(args: &CompareArgs) -> Result<Self, Failure> {
        let needs_victims = args.scenarios.as_ref().is_none_or(|list| list.iter().any(|s| s.is_several()));
        if needs_victims && usize::from(args.victims) * 2 >= usize::from(args.members) {
            return Err(Failure::Usage(format!(
                "--victims {} is not less than half of {} members: the rest could not decide",
                args.victims, args.members
            )));
        }
        check_timeout(args.member_timeout)?;
        let mut notes = Vec::new();
        let peers = peers(args, &mut notes)?;
        let obstacle = lab_obstacle(args.loopback);
        let ordered =
            Scenario::all().filter(|it| args.scenarios.as_ref().is_none_or(|list| list.contains(it)));
        let (scenarios, left_out): (Vec<_>, Vec<_>) =
            ordered.partition(|scenario| obstacle.is_none() || !scenario.needs_lab());
        if let Some(why) = &obstacle {
            let names: Vec<&str> = left_out.iter().map(|scenario| scenario.name()).collect();
            if !names.is_empty() {
                notes.push(format!("left out: {}: {why}", names.join(", ")));
            }
            notes.push(format!("members share loopback, so packets and bytes are not counted: {why}"));
        }
        let scenarios = without_heavy(scenarios, args, &mut notes);
        if scenarios.is_empty() {
            let why = notes.join("; ");
            return Err(Failure::Usage(format!("none of these scenarios can be run here: {why}")));
        }
        let quick =
            |time: Duration, short: u64| if args.quick { time.min(Duration::from_secs(short)) } else { time };
        let manner = Manner {
            members: args.members.into(),
            victims: args.victims.into(),
            ballast: args.ballast,
            in_lab: obstacle.is_none(),
            settle: quick(args.settle, 2),
            idle_for: quick(args.idle_for, 5),
            loss_percent: args.loss,
            loss_for: quick(args.loss_for, 15),
        };
        Ok(Self {
            peers,
            carriers: args.transports.clone(),
            scenarios,
            repeats: if args.quick { 1 } else { args.repeats.into() },
            manner,
            member_timeout: args.member_timeout,
            seed: crate::harness::now(),
            notes,
        })
    }

    /// The systems that a scenario is run for.
    fn systems(&self, scenario: Scenario) -> Vec<System> {
        let asked = Tuning::at(self.member_timeout);
        let mut tunings: Vec<Tuning> = self.carriers.iter().map(|carrier| asked.over(*carrier)).collect();
        if scenario == Scenario::Curve {
            let first = self.carriers.first().copied().unwrap_or_default();
            tunings.extend(CURVE.map(|t| Tuning::at(Duration::from_secs_f64(t)).over(first)));
            tunings.extend(CURVE_LEAN.map(|t| Tuning::lean(Duration::from_secs_f64(t)).over(first)));
        }
        // Serf can't be made to allocate extra memory.
        let peers = self.peers.iter().copied().filter(|peer| !scenario.is_heavy() || *peer != Peer::Serf);
        distinct(tunings.into_iter().map(System::Gms).chain(peers.map(System::Peer)))
    }

    /// Which systems run at once in a repetition.
    pub(super) fn groups(&self, scenario: Scenario, repeat: usize) -> Vec<Vec<System>> {
        let mut systems = self.systems(scenario);
        // Rotate, so that no system is always first.
        let first = repeat % systems.len();
        systems.rotate_left(first);
        // A run gets the machine to itself if its result is in milliseconds, if it needs much
        // memory, or if clusters would share an interface.
        let (alone, others): (Vec<_>, Vec<_>) = systems.into_iter().partition(|system| {
            !self.manner.in_lab || scenario.is_heavy() || (scenario.is_crash() && system.is_gms())
        });
        let others = others.chunks((MEMBERS_AT_ONCE / self.manner.members).max(1)).map(<[System]>::to_vec);
        alone.into_iter().map(|system| vec![system]).chain(others).collect()
    }

    /// How many runs there are.
    pub(super) fn count(&self) -> u64 {
        (self.scenarios.iter().map(|scenario| self.systems(*scenario).len()).sum::<usize>() * self.repeats)
            as u64
    }

    /// How long all of it takes, roughly.
    pub(super) fn expected(&self) -> Duration {
        let times = self.scenarios.iter().map(|scenario| {
            let turns = self.groups(*scenario, 0).len();
            measure::expected(*scenario, &self.manner) * u32::try_from(turns).unwrap_or(u32::MAX)
        });
        times.sum::<Duration>() * u32::try_from(self.repeats).unwrap_or(u32::MAX)
    }
}

/// Removes duplicates, and keeps the order.
pub(super) fn distinct(systems: impl Iterator<Item = System>) -> Vec<System> {
    let mut kept = Vec::new();
    for system in systems {
        if !kept.contains(&system) {
            kept.push(system);
        }
    }
    kept
}

/// Leaves out scenarios that need more memory than is free. A core dump doubles the need.
fn without_heavy(mut scenarios: Vec<Scenario>, args: &CompareArgs, notes: &mut Vec<String>) -> Vec<Scenario> {
    let free = free_memory_gib().unwrap_or(u64::MAX);
    if u64::from(args.ballast) * 2 > free && scenarios.iter().any(|scenario| scenario.is_heavy()) {
        scenarios.retain(|scenario| !scenario.is_heavy());
        notes.push(format!(
            "left out: crash-heavy, crash-dump: --ballast {} needs twice as many GiB of free memory, and {free} are free",
            args.ballast
        ));
    }
    scenarios
}

/// Returns the other systems that are both requested and available.
fn peers(args: &CompareArgs, notes: &mut Vec<String>) -> Result<Vec<Peer>, Failure> {
    let is_wished = |peer: &Peer| args.peers.as_ref().is_none_or(|list| list.contains(&Some(*peer)));
    let mut peers: Vec<Peer> = Peer::ALL.into_iter().filter(is_wished).collect();
    if lacks_serf(&peers) {
        if args.peers.is_some() {
            return Err(Failure::Usage(
                "the program serf is not installed: install it or leave it out".into(),
            ));
        }
        notes.push("left out: serf: the program is not installed".into());
        peers.retain(|peer| *peer != Peer::Serf);
    }
    Ok(peers)
}

/// Fails unless this machine has network namespaces, and serf if it is among `peers`.
pub(super) fn require_lab(peers: &[Peer]) -> Result<(), Failure> {
    let obstacle =
        lab_obstacle(false).or_else(|| lacks_serf(peers).then(|| "serf is missing: install serf".into()));
    obstacle.map_or(Ok(()), |why| Err(Failure::Usage(format!("this benchmark can't run here: {why}"))))
}

fn lacks_serf(peers: &[Peer]) -> bool {
    peers.contains(&Peer::Serf) && Command::new("serf").arg("version").output().is_err()
}
