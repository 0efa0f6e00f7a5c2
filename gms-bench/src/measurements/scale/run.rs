//! Measures one system at one cluster size, for `gms-bench scale`.
//!
//! A run starts all member processes (a `Crowd`), waits until each sees all, and measures their
//! idle cost. Then it injects one fault after another, and times how long the survivors take to
//! remove the victims. Finally it counts the healthy members that were removed or lost their lease.
//!
//! The *seeds* are the voting members, and the *coordinator* is their leader. A *place* is a
//! member's index.

use std::time::Duration;

use rustix::process::Signal;
use serde::Serialize;

use super::crowd::{Crowd, LONER, Plan, SEEDS, Seen, seconds};
use super::faults::{Fault, Schedule, Step, Target};
use super::harm::Harm;
use super::idle::{self, Cost, CpuMeter};
use super::{Contender, Setup};
use crate::harness::{self, Failure, Hosts, Spread, nanos, now, phase};

/// After a fault, reports stay unread for this long times the cluster's size, to leave the CPU to
/// the members.
const QUIET_PER_MEMBER: Duration = Duration::from_micros(1500);

/// The early warning of one frozen member or lost host.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub(super) struct Warned {
    /// How many survivors got none before the removal.
    pub(super) unwarned: usize,
    /// Seconds until the last survivor was warned, if all were.
    pub(super) all_s: Option<f64>,
}

impl Warned {
    fn of<'a>(survivors: impl Iterator<Item = &'a Seen>, victim: usize, begun: u64) -> Self {
        let times: Vec<Option<u64>> = survivors.map(|seen| seen.warned(victim, begun)).collect();
        let last = times.iter().try_fold(begun, |last, at| Some(last.max((*at)?)));
        Self {
            unwarned: times.iter().filter(|at| at.is_none()).count(),
            all_s: last.map(|at| seconds(begun, at)),
        }
    }
}

/// The results of a run. Times are in seconds, and `None` if the wait timed out.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Run {
    pub(super) system: Contender,
    pub(super) members: usize,
    /// The time that starting all processes took.
    pub(super) started_s: f64,
    /// From the last start until every member has seen all.
    pub(super) formed_s: Option<f64>,
    /// The shortest member list at the end of that wait.
    pub(super) fewest_seen: usize,
    /// From each fault until every survivor has removed the victims.
    pub(super) noticed_s: Vec<(Fault, Option<f64>)>,
    /// The CPU time that the coordinator spent on each kill, less that of an equally long time before it.
    pub(super) coordinator_cpu_s: Vec<f64>,
    /// Why a fault that was asked for has fewer samples, or none.
    pub(super) left_out: Vec<String>,
    pub(super) warned: Vec<Warned>,
    /// How often a healthy member was warned of another.
    pub(super) false_warnings: usize,
    /// The times of the bare fan-out while this cluster's survivors idle beside it.
    pub(super) bare_beside_s: Option<Spread>,
    pub(super) seed: Option<Cost>,
    pub(super) member: Option<Cost>,
    pub(super) healthy_removed: usize,
    /// Healthy members that lost contact with the majority, and so their lease.
    pub(super) healthy_isolated: usize,
    /// How many of those are seeds.
    pub(super) seeds_isolated: usize,
}

impl Run {
    /// Starts a cluster and waits until it has formed. Kills one that does not form in time.
    pub(super) fn form(setup: &Setup, system: Contender, members: usize) -> Result<(Crowd, Self), Failure> {
        let begun = now();
        let mut crowd = start(setup, system, members)?;
        let started = now();
        let formed_s = crowd.last(|seen| seen.whole_at)?.map(|at| seconds(started, at));
        if formed_s.is_none() {
            // The cause may be overload, under which even reading the logs would take minutes.
            crowd.finish()?;
        }
        let run = Self {
            system,
            members,
            started_s: seconds(begun, started),
            formed_s,
            fewest_seen: crowd.seen.iter().map(|seen| seen.size).min().unwrap_or(0),
            ..Self::default()
        };
        Ok((crowd, run))
    }

    /// Starts a cluster and measures it.
    pub(super) fn measure(setup: &Setup, system: Contender, members: usize) -> Result<Self, Failure> {
        let (mut crowd, mut run) = Self::form(setup, system, members)?;
        if run.formed_s.is_some() {
            if system != Contender::Bare {
                // Seeds remove no silent member during their first 1.25 member timeouts.
                crowd.watch(setup.args.member_timeout * 5 / 4)?;
                let (seed, member) = idle::measure(&mut crowd, setup.args.idle_for)?;
                run.seed = Some(seed);
                run.member = Some(member);
            }
            if system != Contender::Baseline || !setup.args.idle_baseline {
                run.inflict_faults(setup, &mut crowd)?;
            } else {
                run.left_out.push("all faults, because of --idle-baseline".into());
            }
        }
        run.conclude(&mut crowd)?;
        // This comes last, because starting so many processes could harm the cluster.
        if system.is_ours()
            && setup.args.systems.contains(&Contender::Bare)
            && run.spread(Fault::Kill).is_some()
        {
            run.bare_beside_s = Self::measure(setup, Contender::Bare, members)?.spread(Fault::Kill);
        }
        Ok(run)
    }

    /// The times of one kind of fault; `None` if there was none, or one went unnoticed.
    pub(super) fn spread(&self, fault: Fault) -> Option<Spread> {
        let times = self.noticed_s.iter().filter(|(kind, _)| *kind == fault).map(|(_, time)| *time);
        Spread::of(times.collect::<Option<Vec<f64>>>()?)
    }

    /// Whether the cluster formed, noticed every fault and harmed no healthy member.
    pub(super) fn is_sound(&self) -> bool {
        self.formed_s.is_some()
            && self.noticed_s.iter().all(|(_, time)| time.is_some())
            && self.healthy_removed + self.healthy_isolated == 0
    }

    fn inflict_faults(&mut self, setup: &Setup, crowd: &mut Crowd) -> Result<(), Failure> {
        let interval = setup.args.member_timeout / 5;
        let quiet = QUIET_PER_MEMBER.mul_f64(self.members as f64);
        // Heartbeats may come in bursts, so only whole intervals can be compared.
        let window = interval.mul_f64(quiet.div_duration_f64(interval).ceil());
        let target = Target {
            system: self.system,
            members: self.members,
            coordinator: crowd.seen[0].coordinator,
            in_lab: setup.in_lab,
        };
        let schedule = Schedule::new(&target, &setup.args.faults, setup.args.kills.into(), now());
        self.left_out = schedule.left_out;
        for Step { fault, victims, phase } in schedule.steps {
            // The last fault's traffic ends, and then the victim sends a regular heartbeat.
            crowd.watch(interval * 5 / 4)?;
            let coordinator = target.coordinator.filter(|_| fault == Fault::Kill);
            let idle_share = match coordinator {
                Some(place) => Some((place, CpuMeter::start(crowd, place)?.read_after(crowd, window)?)),
                None => None,
            };
            let heartbeat =
                crowd.last_heard(victims[0]).unwrap_or_else(|| crowd.estimate_heartbeat(victims[0]));
            crowd.sleep_until(phase::next_moment(heartbeat, nanos(interval), phase, now()))?;
            let meter = idle_share.map(|(place, _)| CpuMeter::start(crowd, place)).transpose()?;
            match fault {
                Fault::LoseHost => crowd.lose_host()?,
                Fault::Leave => crowd.end(&victims, Signal::TERM)?,
                Fault::Freeze => crowd.end(&victims, Signal::STOP)?,
                _ => crowd.end(&victims, Signal::KILL)?,
            }
            // Reading the reports while the news spreads would take CPU time from the members.
            crowd.watch(quiet)?;
            let used = meter.map(|it| it.read_after(crowd, window)).transpose()?;
            let begun = crowd.lost_at[&victims[0]];
            let last = crowd.last(|seen| {
                victims.iter().try_fold(0, |last, victim| Some(seen.removed(*victim, begun)?.max(last)))
            })?;
            let took = last.map(|at| seconds(begun, at));
            self.noticed_s.push((fault, took));
            if took.is_some_and(|it| it < window.as_secs_f64()) {
                self.coordinator_cpu_s.extend(used.zip(idle_share).map(|(used, (_, idle))| used - idle));
            }
            if matches!(fault, Fault::Freeze | Fault::LoseHost) && self.system.is_gms() {
                let survivors = crowd.survivors().map(|place| &crowd.seen[place]);
                self.warned.push(Warned::of(survivors, victims[0], begun));
            }
        }
        if self.system.is_ours() {
            // Long enough for a wrong removal to follow.
            crowd.watch(setup.args.member_timeout * 3 / 2)?;
        }
        Ok(())
    }

    /// Counts the harm so far, and keeps the evidence of a failure or of our false warnings.
    pub(super) fn conclude(&mut self, crowd: &mut Crowd) -> Result<(), Failure> {
        let harm = self.count_harm(crowd);
        if (self.system.is_gms() && !self.is_sound()) || (self.system.is_ours() && self.false_warnings > 0) {
            crowd.keep_evidence(harm.entries())?;
        }
        crowd.check_logs()
    }

    pub(super) fn count_harm(&mut self, crowd: &Crowd) -> Harm {
        let harm = Harm::of(&crowd.seen, &crowd.lost_at);
        self.healthy_removed = harm.removed.len();
        self.healthy_isolated = harm.isolated.len();
        self.seeds_isolated = harm.isolated.range(..SEEDS).count();
        self.false_warnings = harm.false_warnings.len();
        harm
    }
}

fn start(setup: &Setup, contender: Contender, size: usize) -> Result<Crowd, Failure> {
    let args = &setup.args;
    let gms = if contender == Contender::Baseline { &args.baseline } else { &args.gms };
    let shared = usize::from(args.hosts);
    let hosts = harness::Setup {
        gms: gms.clone(),
        in_lab: setup.in_lab,
        transport: args.transport,
        ..harness::Setup::without_gms(LONER + 1 + shared, args.member_timeout)?
    };
    let plan = Plan {
        contender,
        size,
        shared_hosts: Some(shared),
        patience: args.patience,
        has_evidence: args.evidence,
        drivers: setup.tools.drivers.clone(),
    };
    Crowd::start(Hosts::new(hosts, setup.interrupt.clone())?, plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_has_a_time_only_if_all_got_it() {
        const S: u64 = 1_000_000_000;
        let seen = [vec![(7, 3 * S), (7, 9 * S)], vec![(7, 4 * S)], vec![(7, S), (6, 3 * S)]]
            .map(|warnings| Seen { warnings, ..Seen::default() });
        assert_eq!(Warned::of(seen[..2].iter(), 7, 2 * S), Warned { unwarned: 0, all_s: Some(2.0) });
        assert_eq!(Warned::of(seen.iter(), 7, 2 * S), Warned { unwarned: 1, all_s: None });
    }
}
