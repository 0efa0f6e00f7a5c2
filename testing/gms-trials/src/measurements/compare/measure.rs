//! Performs one run of `gms-bench compare`: starts a cluster, injects a fault and measures the
//! result.
//!
//! Every member reports each change of its member list, with a timestamp. The detection time runs
//! from the fault until the last survivor has dropped all *victims*, the members that the fault
//! hit. Dropping a healthy member counts as a false report. Scenarios without victims measure idle
//! cost, or false reports under packet loss.
//!
//! A *place* is a member's index. In GMS, the *coordinator* is the leader of the voters.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;

use super::outcome::{Idle, Noticed, Outcome, Watched};
use super::scenario::Scenario;
use super::systems;
use crate::harness::{
    Burden, Failure, Interrupt, Line, Members, Peer, System, Tools, Used, now, phase, seeds_among,
};

/// The parameters that all runs share.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Manner {
    /// The cluster's size.
    pub(super) members: usize,
    /// The number of victims in scenarios that have several.
    pub(super) victims: usize,
    /// The GiB of memory that the victim allocates in scenarios that crash a large process.
    pub(super) ballast: u16,
    /// Whether each member has a network namespace of its own.
    pub(super) in_lab: bool,
    /// How long a new cluster runs undisturbed before the measurement.
    pub(super) settle: Duration,
    /// The same for chitchat.
    pub(super) settle_chitchat: Duration,
    /// The same before a plain kill under GMS.
    pub(super) settle_kill: Duration,
    /// How long an idle cluster is measured.
    pub(super) idle_for: Duration,
    /// The percentage of packets to drop in the loss scenarios.
    pub(super) loss_percent: u8,
    /// How long the packet loss lasts.
    pub(super) loss_for: Duration,
}

impl Manner {
    pub(super) fn settle_of(&self, scenario: Scenario, system: &System) -> Duration {
        let asked = match system {
            System::Peer(Peer::Chitchat) => self.settle_chitchat,
            System::Gms(_) if scenario.is_plain_kill() => self.settle_kill,
            _ => self.settle,
        };
        let (System::Gms(tuning) | System::Program(tuning)) = system else { return asked };
        // A new cluster starts over if it loses a voter in its grace period of 1.25 T, except on loopback.
        let past_grace = Duration::from_millis(tuning.member_timeout_ms) * 7 / 5;
        if self.in_lab && scenario != Scenario::Idle { asked.max(past_grace) } else { asked }
    }
}

/// The rest before a cluster's next fault, in which gossip about the last one dies down.
const BETWEEN_FAULTS: Duration = Duration::from_secs(3);

/// How long to wait for a removal. This exceeds the slowest one seen in any system.
const PATIENCE: Duration = Duration::from_mins(2);

/// The longest that injecting a fault may take. Beyond this, the run fails: the moment at which
/// each victim was hit is too uncertain to measure from.
const FAULT_MAX: Duration = Duration::from_millis(500);

/// How long a GMS member may hang before its watchdog kills it, in the scenario `hang-killed`.
const HANG_TIMEOUT: Duration = Duration::from_millis(200);

/// Starts a cluster, and waits until it has formed. `gms` is the build for `gms run`.
pub(super) fn set_up(
    scenario: Scenario,
    system: &System,
    manner: &Manner,
    gms: Option<PathBuf>,
    tools: &Tools,
    interrupt: &Interrupt,
) -> Result<Members, Failure> {
    if let System::Program(tuning) = system {
        return systems::start_program(gms, *tuning, manner.members, manner.in_lab, interrupt);
    }
    let burden = Burden {
        ballast: if scenario.is_heavy() { usize::from(manner.ballast) << 30 } else { 0 },
        hang_timeout: (scenario == Scenario::HangKilled).then_some(HANG_TIMEOUT),
    };
    systems::start(tools, system, manner.members, burden, manner.in_lab, interrupt)
}

/// Runs `scenario` on a cluster, and returns the measurements.
///
/// The fault comes at this `phase` of the victim's heartbeat interval.
pub(super) fn inflict(
    scenario: Scenario,
    system: &System,
    cluster: &mut Members,
    manner: &Manner,
    phase: f64,
    chance: &mut fastrand::Rng,
) -> Result<Outcome, Failure> {
    if !cluster.victims.is_empty() {
        cluster.watch(BETWEEN_FAULTS)?;
    }
    let mut hit = |cluster: &mut Members, scenario| {
        let victims = victims(cluster, scenario, manner, chance);
        fault(cluster, scenario, system, &victims, phase)
    };
    if !scenario.has_victims() {
        // A span that begins with a round of heartbeats could count one round too many.
        cluster.watch(phase::delay(cluster, 0, system.gms_interval(), phase))?;
    }
    match scenario {
        Scenario::Idle => idle(cluster, manner).map(Outcome::Idle),
        Scenario::LossAll | Scenario::LossOne => loss(cluster, scenario, manner).map(Outcome::Watched),
        Scenario::Curve => {
            let idle = idle(cluster, manner)?;
            Ok(Outcome::Curve { idle, noticed: hit(cluster, Scenario::HostLoss)? })
        }
        _ => hit(cluster, scenario).map(Outcome::Noticed),
    }
}

/// Injects the fault into `victims`, and waits until every survivor has dropped them.
fn fault(
    cluster: &mut Members,
    scenario: Scenario,
    system: &System,
    victims: &[usize],
    phase: f64,
) -> Result<Noticed, Failure> {
    cluster.victims.extend(victims);
    let survivors = cluster.survivors();
    let gone: BTreeSet<_> = victims.iter().map(|place| cluster.address(*place)).collect();
    // The switch is ready beforehand. Starting a program for the fault would count as detection time.
    let mut switch = if scenario.needs_lab() { Some(cluster.hosts.net.lab()?.switch()?) } else { None };
    cluster.watch(phase::delay(cluster, victims[0], system.gms_interval(), phase))?;
    let begun = now();
    match (&mut switch, scenario) {
        (Some(switch), _) => victims.iter().try_for_each(|place| switch.disconnect(place + 1))?,
        (None, Scenario::Hang | Scenario::HangKilled) => cluster.signal(victims, Signal::STOP)?,
        (None, Scenario::CrashDump) => cluster.signal(victims, Signal::ABORT)?,
        (None, _) => cluster.signal(victims, Signal::KILL)?,
    }
    let took = Duration::from_nanos(now() - begun);
    if took > FAULT_MAX {
        return Err(Failure::fault(format!(
            "the fault itself took {took:?}: something else keeps the kernel's network busy; run it again when that is over"
        )));
    }
    let is_noticed = |line: &Line| line.at >= begun && line.members.iter().all(|seen| !gone.contains(seen));
    let noticed_by = |cluster: &Members, place: usize| {
        cluster.history(place).iter().find(|line| is_noticed(line)).map(|line| line.at - begun)
    };
    cluster
        .reaches(PATIENCE, |cluster| survivors.iter().all(|place| noticed_by(cluster, *place).is_some()))?;
    let times: Vec<Option<u64>> = survivors.iter().map(|place| noticed_by(cluster, *place)).collect();
    let all = times.iter().copied().collect::<Option<Vec<u64>>>();
    let seconds = |nanos: u64| nanos as f64 / 1e9;
    // Only GMS numbers its lists, and only GMS warns.
    let can_warn = scenario == Scenario::HostLoss && newest_list(cluster).is_some_and(|it| it.view.is_some());
    let detection = can_warn.then(|| cluster.detection(&survivors, victims[0], begun)).flatten();
    Ok(Noticed {
        victims: victims.len(),
        last_s: all.and_then(|times| times.into_iter().max()).map(seconds),
        survivors_s: times.iter().map(|time| time.map(seconds)).collect(),
        warned_s: detection.map(|[warned, _]| warned.as_secs_f64()),
        views: survivors.iter().filter_map(|place| views(cluster.history(*place), begun, is_noticed)).max(),
        false_reports: lost_from_sight(cluster, &survivors, &survivors, begun).len(),
    })
}

/// Counts the views installed from `begun` up to the first line for which `ends` holds.
fn views(history: &[Line], begun: u64, ends: impl Fn(&Line) -> bool) -> Option<u64> {
    let before = history.iter().rfind(|line| line.at < begun)?.view?;
    let last = history.iter().find(|line| ends(line))?.view?;
    Some(last.saturating_sub(before))
}

fn newest_list(cluster: &Members) -> Option<&Line> {
    cluster.history(*cluster.survivors().first()?).last()
}

/// The place of the coordinator, or of the first member in a system that has none.
fn coordinator(cluster: &Members) -> usize {
    newest_list(cluster).and_then(|line| cluster.place(line.coordinator?)).unwrap_or(0)
}

/// Chooses the victims of a scenario. A majority of the voters always survives.
fn victims(cluster: &Members, scenario: Scenario, manner: &Manner, chance: &mut fastrand::Rng) -> Vec<usize> {
    let last = newest_list(cluster);
    let in_charge = coordinator(cluster);
    // Choose neighbours, the harder case when members watch each other in a ring. Use the view's
    // order if there is one, and the order of joining otherwise.
    let order: Vec<usize> = match last {
        Some(line) if line.view.is_some() => {
            line.members.iter().filter_map(|address| cluster.place(*address)).collect()
        }
        _ => cluster.survivors(),
    };
    let others: Vec<usize> =
        order.into_iter().filter(|place| *place != in_charge && !cluster.victims.contains(place)).collect();
    match scenario {
        Scenario::CrashCoordinator => vec![in_charge],
        Scenario::CrashHeavy | Scenario::CrashDump => vec![cluster.size() - 1],
        _ => {
            let count = if scenario.is_several() { manner.victims } else { 1 };
            let is_voter = |place: &usize| *place < seeds_among(cluster.size());
            let voters_may_go =
                seeds_among(cluster.size()) / 2 - cluster.victims.iter().copied().filter(is_voter).count();
            let groups = others.windows(count.clamp(1, others.len()));
            let survivable: Vec<&[usize]> = groups
                .filter(|group| group.iter().copied().filter(is_voter).count() <= voters_may_go)
                .collect();
            survivable[chance.usize(..survivable.len())].to_vec()
        }
    }
}

/// Drops packets for a while, and counts false removals.
fn loss(cluster: &mut Members, scenario: Scenario, manner: &Manner) -> Result<Watched, Failure> {
    let all: Vec<usize> = (0..cluster.size()).collect();
    let hosts: Vec<usize> = all.iter().map(|place| place + 1).collect();
    let begun = now();
    let lab = cluster.hosts.net.lab()?;
    if scenario == Scenario::LossAll {
        lab.lose_from(&hosts, manner.loss_percent)?;
    } else {
        let one = [hosts.len() / 2];
        lab.lose_from(&one, manner.loss_percent)?;
        lab.lose_to(&one, manner.loss_percent)?;
    }
    cluster.watch(manner.loss_for)?;
    let reports = lost_from_sight(cluster, &all, &all, begun);
    let members: BTreeSet<usize> = reports.iter().copied().collect();
    Ok(Watched { false_reports: reports.len(), members_reported: members.len() })
}

/// Measures the CPU time, traffic and memory of idle members.
fn idle(cluster: &mut Members, manner: &Manner) -> Result<Idle, Failure> {
    let all: Vec<usize> = (0..cluster.size()).collect();
    let begun = now();
    let used = |cluster: &Members| {
        all.iter().map(|place| Used::of(cluster.process_id(*place))).collect::<Result<Vec<_>, _>>()
    };
    let before = used(cluster)?;
    cluster.watch(manner.idle_for)?;
    let after = used(cluster)?;
    let seconds = (now() - begun) as f64 / 1e9;
    let per_second = |of: fn(&Used) -> u64| {
        let sum: u64 =
            before.iter().zip(&after).map(|(before, after)| of(after).saturating_sub(of(before))).sum();
        sum as f64 / seconds / all.len() as f64
    };
    let most_mib = |of: fn(&Used) -> u64| after.iter().map(of).max().unwrap_or(0) as f64 / 1024.0;
    Ok(Idle {
        cpu_ms: per_second(|used| used.cpu) / 1e6,
        wake_ups: Some(per_second(|used| used.wake_ups)),
        packets: manner.in_lab.then(|| per_second(|used| used.packets)),
        bytes: manner.in_lab.then(|| per_second(|used| used.bytes)),
        rss_mib: most_mib(|used| used.rss),
        private_mib: Some(most_mib(|used| used.private)),
        false_reports: lost_from_sight(cluster, &all, &all, begun).len(),
    })
}

/// Lists the false removals since `begun`: the place of a `living` member, for each time that one
/// of `observers` dropped it.
fn lost_from_sight(cluster: &Members, observers: &[usize], living: &[usize], begun: u64) -> Vec<usize> {
    let mut lost = Vec::new();
    for observer in observers {
        let history = cluster.history(*observer);
        for [old, new] in history.array_windows().filter(|[_, new]| new.at >= begun) {
            let (before, after) = (&old.members, &new.members);
            let gone = before.iter().filter(|address| !after.contains(address));
            let gone = gone.filter_map(|address| cluster.place(*address));
            lost.extend(gone.filter(|place| place != observer && living.contains(place)));
        }
    }
    lost
}

/// Estimates how long a run takes in a settled cluster.
pub(super) fn expected(scenario: Scenario, manner: &Manner) -> Duration {
    let waits = match scenario {
        Scenario::Idle => manner.idle_for,
        Scenario::LossAll | Scenario::LossOne => manner.loss_for,
        Scenario::Curve => manner.idle_for + Duration::from_secs(5),
        _ => Duration::from_secs(5),
    };
    waits + Duration::from_secs(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(at: u64, view: u64) -> Line {
        Line { at, members: Vec::new(), view: Some(view), coordinator: None }
    }

    #[test]
    fn views_are_counted_from_the_one_that_stood_at_the_fault() {
        let history = [line(1, 1), line(5, 4), line(12, 5), line(20, 6), line(30, 7)];
        assert_eq!(views(&history, 10, |line| line.at >= 20), Some(2));
        assert_eq!(views(&history, 10, |line| line.at >= 12), Some(1));
        assert_eq!(views(&history, 10, |_| false), None);
    }
}
