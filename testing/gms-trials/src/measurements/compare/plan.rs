//! Turns the flags of `gms-bench compare` into a plan: which systems run in which scenarios.
//!
//! Bad flags are rejected before anything starts. If the machine lacks network namespaces, memory
//! or serf, the runs that need them are left out with a note.
//!
//! chitchat needs two minutes to settle, far longer than a run takes. If its clusters all fit the
//! machine, they start first, and rest while the others are measured.
//!
//! The scenario `curve` plots traffic against detection time. It runs GMS at several values of T,
//! the member timeout: how long a member may be silent.

use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use super::CompareArgs;
use super::measure::{self, Manner};
use super::scenario::Scenario;
use crate::harness::args::check_timeout;
use crate::harness::{Carrier, Failure, Peer, System, Tuning, free_memory_gib, lab_obstacle, phase};

/// The curve's values of T in seconds, with the default heartbeat interval and recipients.
const CURVE: [f64; 5] = [1.0, 2.0, 3.0, 5.0, 8.0];
/// The curve's values of T with the fewest heartbeats that GMS allows.
const CURVE_LEAN: [f64; 5] = [1.0, 1.5, 2.0, 3.0, 5.0];

/// The most members to run at once across concurrent clusters. Two processors suffice for them.
const MEMBERS_AT_ONCE: usize = 300;
/// A large cluster is slow to form and to settle, so it serves one run for each this many members.
const MEMBERS_PER_RUN: usize = 20;

/// How long a new cluster rests by default.
const SETTLE: Duration = Duration::from_secs(10);
/// chitchat first assumes 5 s between heartbeats, and only gradually learns the true interval. A new
/// cluster takes twice as long to notice a death as one of this age.
const SETTLE_CHITCHAT: Duration = Duration::from_mins(2);

/// GMS detects a kill without any timer, so it needs only its connections. These runs can't share
/// the machine, so a long rest would add up. But a first start must keep its voters through the grace period.
const SETTLE_KILL: Duration = Duration::from_secs(7);

/// One cluster, and the runs that it serves.
#[derive(Clone, Debug)]
pub(super) struct Series {
    pub(super) scenario: Scenario,
    pub(super) system: System,
    /// The numbers of the repetitions.
    pub(super) repeats: Range<usize>,
}

/// Clusters that run at once.
pub(super) type Group = Vec<Series>;

/// The order of all runs.
#[derive(Debug)]
pub(super) struct Schedule {
    /// These groups run one after another, with nothing beside them.
    pub(super) first: Vec<Group>,
    /// Then these clusters start, and are measured last.
    pub(super) resting: Group,
    /// These groups run one after another while those clusters rest.
    pub(super) meanwhile: Vec<Group>,
}

/// A checked plan.
#[derive(Debug)]
pub(super) struct Plan {
    /// The other systems.
    pub(super) peers: Vec<Peer>,
    /// The transports of GMS. Never empty.
    pub(super) carriers: Vec<Carrier>,
    /// The build whose `gms run` idles beside the library.
    pub(super) gms: Option<PathBuf>,
    /// Scenarios in the order in which they are run.
    pub(super) scenarios: Vec<Scenario>,
    /// Repetitions.
    pub(super) repeats: usize,
    /// Repetitions of the scenario `host-loss`.
    pub(super) lost_hosts: usize,
    /// The parameters that all runs share.
    pub(super) manner: Manner,
    /// The member timeout of GMS.
    pub(super) member_timeout: Duration,
    /// The random seed for the choice of members to fail.
    pub(super) seed: u64,
    /// What is left out and why, and how the clusters share the machine.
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
        let least = if obstacle.is_none() { SETTLE_KILL.as_secs() } else { 2 };
        let manner = Manner {
            members: args.members.into(),
            victims: args.victims.into(),
            ballast: args.ballast,
            in_lab: obstacle.is_none(),
            settle: quick(args.settle.unwrap_or(SETTLE), least),
            settle_chitchat: quick(args.settle.unwrap_or(SETTLE_CHITCHAT), 2),
            settle_kill: quick(args.settle.unwrap_or(SETTLE_KILL), least),
            idle_for: quick(args.idle_for, 5),
            loss_percent: args.loss,
            loss_for: quick(args.loss_for, 15),
        };
        let mut plan = Self {
            peers,
            carriers: args.transports.clone(),
            gms: args.gms.clone(),
            scenarios,
            repeats: if args.quick { 1 } else { args.repeats.into() },
            lost_hosts: if args.quick { 1 } else { args.lost_hosts.unwrap_or(args.repeats).into() },
            manner,
            member_timeout: args.member_timeout,
            seed: crate::harness::now(),
            notes,
        };
        plan.note_method();
        Ok(plan)
    }

    /// Notes what a reader must know to judge whether the comparison is fair.
    fn note_method(&mut self) {
        let rest = SETTLE_CHITCHAT.as_secs();
        if self.peers.contains(&Peer::Chitchat) {
            if self.manner.settle_chitchat > self.manner.settle {
                self.notes.push(format!("chitchat rests for {rest} s or more"));
            } else if self.manner.settle_chitchat < SETTLE_CHITCHAT {
                self.notes
                    .push(format!("chitchat has not settled: it detects failures sooner after {rest} s"));
            }
        }
        if let Some(rest) = self.rest_before_kills().filter(|rest| *rest < self.manner.settle) {
            self.notes.push(format!("before a kill, GMS rests for only {} s", rest.as_secs()));
        }
        let groups = Vec::from_iter(self.scenarios.iter().flat_map(|scenario| self.groups(*scenario)));
        if let Some(most @ 2..) = groups.iter().map(Vec::len).max() {
            self.notes.push(format!(
                "up to {most} clusters run side by side, unless a result takes only milliseconds"
            ));
        }
        if let Some(most @ 2..) = groups.iter().flatten().map(|series| series.repeats.len()).max() {
            self.notes.push(format!("a cluster serves up to {most} runs, and loses one member in each"));
        }
    }

    /// The shortest time for which a cluster of GMS rests before a kill, if the plan has kills.
    fn rest_before_kills(&self) -> Option<Duration> {
        let kill = *self.scenarios.iter().find(|scenario| scenario.is_plain_kill())?;
        let ours = self.systems(kill).into_iter().filter(|system| matches!(system, System::Gms(_)));
        ours.map(|system| self.manner.settle_of(kill, &system)).min()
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
        let mut systems = Vec::from_iter(tunings.iter().copied().map(System::Gms));
        if scenario == Scenario::Idle && self.gms.is_some() {
            systems.extend(tunings.into_iter().map(System::Program));
        }
        distinct(systems.into_iter().chain(peers.map(System::Peer)))
    }

    /// Where in the heartbeat interval a repetition has its fault. Repetitions count from 1.
    pub(super) fn phase(&self, scenario: Scenario, repeat: usize) -> f64 {
        phase::of(repeat - 1, self.repeats_of(scenario))
    }

    fn repeats_of(&self, scenario: Scenario) -> usize {
        if scenario == Scenario::HostLoss { self.lost_hosts } else { self.repeats }
    }

    /// The clusters of a scenario.
    fn clusters(&self, scenario: Scenario) -> Vec<Series> {
        let is_repeatable = matches!(scenario, Scenario::Crash | Scenario::Hang | Scenario::HostLoss);
        let runs = if is_repeatable { (self.manner.members / MEMBERS_PER_RUN).max(1) } else { 1 };
        let (mut systems, mut clusters) = (self.systems(scenario), Vec::new());
        for first in (1..=self.repeats_of(scenario)).step_by(runs) {
            // Rotate, so that no system is always first.
            systems.rotate_left(1);
            let repeats = first..(first + runs).min(self.repeats_of(scenario) + 1);
            let series =
                |system: &System| Series { scenario, system: system.clone(), repeats: repeats.clone() };
            clusters.extend(systems.iter().map(series));
        }
        clusters
    }

    /// A run gets the machine to itself if its result is in milliseconds, if it needs much memory,
    /// or if clusters would share an interface.
    fn runs_alone(&self, Series { scenario, system, .. }: &Series) -> bool {
        !self.manner.in_lab || scenario.is_heavy() || (scenario.is_crash() && system.is_gms())
    }

    /// Whether a run only waits for a timeout, so that idle clusters beside it don't change its result.
    fn only_waits(&self, series: &Series) -> bool {
        series.scenario.has_victims() && !self.runs_alone(series)
    }

    /// The clusters that rest while others are measured. There are none if they would be too many.
    fn resting(&self) -> Group {
        let all = self.scenarios.iter().flat_map(|scenario| self.clusters(*scenario));
        let is_chitchat_slow = self.manner.settle_chitchat > self.manner.settle;
        let is_slow = |it: &Series| is_chitchat_slow && it.system == System::Peer(Peer::Chitchat);
        let slow = Vec::from_iter(all.filter(|series| is_slow(series) && self.only_waits(series)));
        if slow.len() * self.manner.members <= MEMBERS_AT_ONCE { slow } else { Vec::new() }
    }

    /// The clusters of a scenario, except the resting ones, in groups that run at once.
    fn groups(&self, scenario: Scenario) -> Vec<Group> {
        let (mut clusters, resting) = (self.clusters(scenario), self.resting());
        clusters.retain(|it| {
            !resting.iter().any(|other| other.scenario == scenario && other.system == it.system)
        });
        let (alone, others): (Vec<_>, Vec<_>) = clusters.into_iter().partition(|it| self.runs_alone(it));
        let mut at_once = (MEMBERS_AT_ONCE / self.manner.members).max(1);
        // The CPU time of a wake-up depends on how busy the machine is.
        if matches!(scenario, Scenario::Idle | Scenario::Curve) {
            at_once = at_once.min(self.systems(scenario).len());
        }
        // Groups of equal size load the machine alike.
        let size = others.len().div_ceil(others.len().div_ceil(at_once).max(1)).max(1);
        let others = others.chunks(size).map(<[Series]>::to_vec);
        alone.into_iter().map(|series| vec![series]).chain(others).collect()
    }

    /// Puts all runs in order.
    pub(super) fn schedule(&self) -> Schedule {
        let resting = self.resting();
        let groups = self.scenarios.iter().flat_map(|scenario| self.groups(*scenario));
        let (meanwhile, first) = groups
            .partition(|group: &Group| !resting.is_empty() && group.iter().all(|it| self.only_waits(it)));
        Schedule { first, resting, meanwhile }
    }

    /// How many runs there are.
    pub(super) fn count(&self) -> u64 {
        self.scenarios.iter().map(|it| self.systems(*it).len() * self.repeats_of(*it)).sum::<usize>() as u64
    }

    /// How long all of it takes, roughly.
    pub(super) fn expected(&self) -> Duration {
        let of_series = |Series { scenario, system, repeats }: &Series| {
            let run = measure::expected(*scenario, &self.manner);
            self.manner.settle_of(*scenario, system) + run.mul_f64(repeats.len() as f64)
        };
        let of_group = |group: &Group| group.iter().map(of_series).max().unwrap_or_default();
        let Schedule { first, resting, meanwhile } = self.schedule();
        first.iter().map(of_group).sum::<Duration>()
            + of_group(&resting).max(meanwhile.iter().map(of_group).sum())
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
    let is_requested = |peer: &Peer| args.peers.as_ref().is_none_or(|list| list.contains(&Some(*peer)));
    let mut peers: Vec<Peer> = Peer::ALL.into_iter().filter(is_requested).collect();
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

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn plan(flags: &str) -> Plan {
        let line = format!("gms-bench compare --loopback --peers foca,chitchat {flags}");
        let crate::Command::Compare(args) = crate::Cli::parse_from(line.split_whitespace()).command else {
            panic!("{line}")
        };
        let mut plan = Plan::of(&args).unwrap();
        plan.manner.in_lab = true;
        // On loopback, the plan has left out what needs namespaces.
        plan.scenarios = Scenario::all().collect();
        plan
    }

    #[test]
    fn no_fault_hits_a_first_start_in_its_grace_period() {
        let manner = Manner { in_lab: true, ..plan("--settle 0s").manner };
        let gms = System::Gms(Tuning::at(Duration::from_secs(20)));
        for scenario in [Scenario::Crash, Scenario::HostLoss, Scenario::LossOne] {
            assert!(manner.settle_of(scenario, &gms) > Duration::from_secs(25), "{scenario:?}");
        }
        assert_eq!(manner.settle_of(Scenario::Idle, &gms), Duration::ZERO);
    }

    #[test]
    fn the_rest_before_a_kill_includes_the_grace_period() {
        for (timeout, expected) in [("6s", Some("before a kill, GMS rests for only 8 s")), ("20s", None)] {
            let mut plan = plan(&format!("--member-timeout {timeout}"));
            // The first notes were made for loopback.
            plan.notes.clear();
            plan.note_method();
            let note = plan.notes.iter().find(|note| note.starts_with("before a kill"));
            assert_eq!(note.map(String::as_str), expected, "{timeout}");
        }
    }

    #[test]
    fn chitchat_settles_or_the_report_warns() {
        for (flags, seconds, warns) in
            [("", [10, 120], false), ("--settle 3s", [3, 3], true), ("--quick", [2, 2], true)]
        {
            let plan = plan(flags);
            let rest = |peer| plan.manner.settle_of(Scenario::Crash, &System::Peer(peer)).as_secs();
            assert_eq!([Peer::Foca, Peer::Chitchat].map(rest), seconds, "{flags}");
            assert_eq!(plan.notes.iter().any(|note| note.contains("has not settled")), warns, "{flags}");
        }
    }

    #[test]
    fn only_large_clusters_serve_several_runs() {
        let repeats = |flags, scenario| {
            let clusters = plan(flags).groups(scenario).into_iter().flatten();
            Vec::from_iter(clusters.filter(|it| it.system == System::Peer(Peer::Foca)).map(|it| it.repeats))
        };
        assert_eq!(repeats("--repeats 2", Scenario::HostLoss), [1..2, 2..3]);
        assert_eq!(repeats("--repeats 7 --members 100", Scenario::HostLoss), [1..6, 6..8]);
        assert_eq!(repeats("--repeats 2 --members 100", Scenario::CrashCoordinator), [1..2, 2..3]);
    }

    #[test]
    fn only_waiting_clusters_share_the_machine() {
        let sizes = |flags, scenario| Vec::from_iter(plan(flags).groups(scenario).iter().map(Vec::len));
        assert_eq!(sizes("--repeats 2", Scenario::Crash), [1, 1, 1, 1, 2]);
        assert_eq!(sizes("", Scenario::HostLoss), [20]);
        assert_eq!(sizes("--repeats 2", Scenario::Idle), [4, 4]);
        assert_eq!(sizes("--members 100", Scenario::HostLoss), [2, 2]);
    }

    #[test]
    fn chitchat_rests_while_the_others_wait() {
        let mut plan = plan("--lost-hosts 20");
        plan.scenarios = vec![Scenario::Crash, Scenario::HostLoss];
        let Schedule { first, resting, meanwhile } = plan.schedule();
        let sizes = |groups: &[Group]| Vec::from_iter(groups.iter().map(Vec::len));
        // The kills under GMS have the machine to themselves.
        assert_eq!((sizes(&first), resting.len(), sizes(&meanwhile)), (vec![1; 10], 25, vec![5, 30, 30]));
        assert!(resting.iter().all(|series| series.system == System::Peer(Peer::Chitchat)));
        assert_eq!(plan.count(), 100);

        plan.lost_hosts = 30;
        let Schedule { resting, meanwhile, .. } = plan.schedule();
        assert!(resting.is_empty() && meanwhile.is_empty(), "350 members are too many to rest");
    }

    #[test]
    fn repetitions_cover_the_heartbeat_interval_evenly() {
        let plan = plan("--repeats 2 --lost-hosts 4");
        assert_eq!([1, 2].map(|repeat| plan.phase(Scenario::Crash, repeat)), [0.25, 0.75]);
        assert_eq!([1, 4].map(|repeat| plan.phase(Scenario::HostLoss, repeat)), [0.125, 0.875]);
    }

    #[test]
    fn a_named_program_idles_beside_the_library() {
        let names = |flags, scenario| Vec::from_iter(plan(flags).systems(scenario).iter().map(System::name));
        assert_eq!(
            names("--gms /bin/sh", Scenario::Idle)[..4],
            ["gms", "gms (QUIC)", "gms run", "gms run (QUIC)"]
        );
        assert_eq!(names("--gms /bin/sh", Scenario::Crash), names("", Scenario::Idle));
    }
}
