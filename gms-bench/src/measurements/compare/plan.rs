//! What is to be run, checked before anything starts.

use std::process::{Command, Stdio};
use std::time::Duration;

use super::CompareArgs;
use super::measure::{self, Manner};
use super::scenario::Scenario;
use crate::harness::args::check_timeout;
use crate::harness::{Carrier, Failure, Peer, System, Tuning, free_memory_gib, lab_obstacle};

/// Values of T in seconds for the curve, with the derived interval and all members as recipients.
const CURVE: [f64; 5] = [1.0, 2.0, 3.0, 5.0, 8.0];
/// The same for the leanest setting.
const CURVE_LEAN: [f64; 5] = [1.0, 1.5, 2.0, 3.0, 5.0];
/// How long a removal is waited for: longer than the slowest that was ever seen of any system.
const PATIENCE: Duration = Duration::from_secs(120);

/// How many members stand at once, in clusters side by side: as many as two processors hardly notice.
const MEMBERS_AT_ONCE: usize = 200;

/// A checked plan.
#[derive(Debug)]
pub(super) struct Plan {
    /// The other systems.
    pub(super) peers: Vec<Peer>,
    /// What carries the messages of GMS, one at least.
    pub(super) carriers: Vec<Carrier>,
    /// Scenarios in the order in which they are run.
    pub(super) scenarios: Vec<Scenario>,
    /// Repetitions.
    pub(super) repeats: usize,
    /// How runs are made.
    pub(super) manner: Manner,
    /// T of GMS.
    pub(super) member_timeout: Duration,
    /// Where chance comes from.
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
        let wished = args.scenarios.clone().unwrap_or_else(|| Scenario::ALL.to_vec());
        let ordered = Scenario::ALL.into_iter().filter(|scenario| wished.contains(scenario));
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
            patience: PATIENCE,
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

    /// GMS with the settings asked for, over each transport.
    fn gms(&self) -> impl Iterator<Item = Tuning> {
        let tuning = Tuning::at(self.member_timeout);
        self.carriers.iter().map(move |carrier| tuning.over(*carrier))
    }

    /// The systems that a scenario is run for.
    fn systems(&self, scenario: Scenario) -> Vec<System> {
        let mut systems: Vec<System> = self.gms().map(System::Gms).collect();
        let first = self.carriers.first().copied().unwrap_or_default();
        if scenario == Scenario::Curve {
            let seconds = |seconds: &f64| Duration::from_secs_f64(*seconds);
            let full = CURVE.iter().map(|t| Tuning::at(seconds(t)));
            let lean = CURVE_LEAN.iter().map(|t| Tuning::lean(seconds(t)));
            systems.extend(full.chain(lean).map(|tuning| System::Gms(tuning.over(first))));
        }
        systems.extend(self.peers.iter().copied().map(System::Peer));
        // It has no way to be given memory.
        systems.retain(|system| !scenario.is_heavy() || *system != System::Peer(Peer::Serf));
        let mut seen = Vec::new();
        systems.retain(|system| {
            !seen.contains(system) && {
                seen.push(system.clone());
                true
            }
        });
        systems
    }

    /// Which systems run at once in a repetition.
    pub(super) fn groups(&self, scenario: Scenario, repeat: usize) -> Vec<Vec<System>> {
        let mut systems = self.systems(scenario);
        // No system is always first.
        let first = repeat % systems.len();
        systems.rotate_left(first);
        // A run gets the machine to itself if milliseconds decide, if members are large, or if
        // clusters would share an interface.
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

/// Leaves out scenarios for which this machine has too little memory. A core dump needs it twice.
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

/// The peers that are there.
fn peers(args: &CompareArgs, notes: &mut Vec<String>) -> Result<Vec<Peer>, Failure> {
    let wished: Vec<Peer> = match &args.peers {
        Some(list) => list.iter().copied().flatten().collect(),
        None => Peer::ALL.to_vec(),
    };
    let mut peers: Vec<Peer> = Peer::ALL.into_iter().filter(|peer| wished.contains(peer)).collect();
    let has_serf =
        || Command::new("serf").arg("version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok();
    if peers.contains(&Peer::Serf) && !has_serf() {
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
