//! Measures one system at one cluster size, for `gms-bench scale`.
//!
//! A run starts all member processes (a `Crowd`), waits until each sees all, and measures their
//! idle cost. Then it injects one fault after another, and times how long the survivors take to
//! remove the victims. Finally it counts the healthy members that were removed or lost their lease.
//!
//! The *seeds* are the voting members, and the *coordinator* is their leader. A *place* is a
//! member's index.

use std::collections::BTreeSet;
use std::time::Duration;

use rustix::process::Signal;
use serde::Serialize;

use super::crowd::{Crowd, LONER, SEEDS};
use super::{Contender, Setup};
use crate::harness::{Failure, Spread, Used, now};

/// About this many members are sampled for their cost. Reading all would disturb them.
const SAMPLE: usize = 40;
/// After a fault, reports stay unread for this long times the cluster's size, to leave the CPU to
/// the members.
const QUIET_PER_MEMBER: Duration = Duration::from_micros(1500);

/// What is done to a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, clap::ValueEnum, strum::Display)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    #[strum(to_string = "a kill")]
    Kill,
    #[strum(to_string = "a leave")]
    Leave,
    #[strum(to_string = "a lost host")]
    LoseHost,
    #[strum(to_string = "coordinator killed")]
    KillCoordinator,
    #[strum(to_string = "a tenth killed")]
    KillTenth,
}

/// What one idle member costs. All but the memory is per second, and traffic needs namespaces.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Cost {
    pub(super) cpu_ms: f64,
    pub(super) packets: Option<f64>,
    pub(super) bytes: Option<f64>,
    pub(super) private_mib: f64,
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
    pub(super) seed: Option<Cost>,
    pub(super) member: Option<Cost>,
    pub(super) healthy_removed: usize,
    /// Healthy members that lost contact with the majority, and so their lease.
    pub(super) healthy_isolated: usize,
    /// How many of those are seeds.
    pub(super) seeds_isolated: usize,
}

impl Run {
    /// Starts a cluster and waits until it has formed.
    pub(super) fn form(
        setup: &Setup,
        system: Contender,
        members: usize,
    ) -> Result<(Crowd<'_>, Self), Failure> {
        let begun = now();
        let mut crowd = Crowd::start(setup, system, members)?;
        let started = now();
        let run = Self {
            system,
            members,
            started_s: seconds(begun, started),
            formed_s: crowd.last(|seen| seen.whole_at)?.map(|at| seconds(started, at)),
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
                run.idle(setup, &mut crowd)?;
            }
            if system != Contender::Baseline || !setup.args.idle_baseline {
                run.inflict_faults(setup, &mut crowd)?;
            }
        }
        run.count_harm(&crowd);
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

    fn idle(&mut self, setup: &Setup, crowd: &mut Crowd<'_>) -> Result<(), Failure> {
        let sample = (0..SEEDS).chain((LONER..self.members).step_by(self.members.div_ceil(SAMPLE)));
        let read = |crowd: &Crowd<'_>| -> Result<Vec<Used>, Failure> {
            sample.clone().map(|place| crowd.used(place)).collect()
        };
        let (begun, before) = (now(), read(crowd)?);
        crowd.watch(setup.args.idle_for)?;
        let (span, after) = (seconds(begun, now()), read(crowd)?);
        let cost = |before: &[Used], after: &[Used]| {
            let cpu: u64 = before.iter().zip(after).map(|(old, new)| new.cpu.saturating_sub(old.cpu)).sum();
            Cost {
                cpu_ms: cpu as f64 / 1e6 / span / after.len() as f64,
                // The first of each group has an interface to itself.
                packets: setup.in_lab.then(|| (after[0].packets - before[0].packets) as f64 / span),
                bytes: setup.in_lab.then(|| (after[0].bytes - before[0].bytes) as f64 / span),
                private_mib: after.iter().map(|used| used.private).max().unwrap_or(0) as f64 / 1024.0,
            }
        };
        self.seed = Some(cost(&before[..SEEDS], &after[..SEEDS]));
        self.member = Some(cost(&before[SEEDS..], &after[SEEDS..]));
        Ok(())
    }

    fn inflict_faults(&mut self, setup: &Setup, crowd: &mut Crowd<'_>) -> Result<(), Failure> {
        let (mut chance, interval) = (fastrand::Rng::with_seed(now()), setup.args.member_timeout / 5);
        // The last tenth to start are mostly neighbours in the ring, so the members that watch them
        // die too.
        let tenth = self.members - self.members / 10;
        let kills = setup.args.kills.into();
        // Only `gms run` leaves at SIGTERM.
        let leaves = if self.system.is_program() { kills } else { 0 };
        let mut singles = [vec![Fault::Kill; kills], vec![Fault::Leave; leaves]].concat();
        singles.retain(|fault| setup.args.faults.contains(fault));
        let mut places: Vec<_> = (LONER + 1..tenth).map(|place| vec![place]).collect();
        chance.shuffle(&mut places);
        let mut faults: Vec<_> = singles.into_iter().zip(places).collect();
        if setup.in_lab && self.system != Contender::Bare {
            faults.push((Fault::LoseHost, vec![LONER]));
        }
        if let Some(coordinator) = crowd.seen[0].coordinator {
            faults.push((Fault::KillCoordinator, vec![coordinator]));
            faults.push((Fault::KillTenth, (tenth..self.members).collect()));
        }
        faults.retain(|(fault, _)| setup.args.faults.contains(fault));
        for (fault, victims) in faults {
            // At a random moment between two heartbeats, when the last fault's traffic is over.
            crowd.watch(interval.mul_f64(0.75 + chance.f64()))?;
            match fault {
                Fault::LoseHost => crowd.lose_host()?,
                Fault::Leave => crowd.end(&victims, Signal::TERM)?,
                _ => crowd.end(&victims, Signal::KILL)?,
            }
            // Reading the reports while the news spreads would take CPU time from the members.
            crowd.watch(QUIET_PER_MEMBER.mul_f64(self.members as f64))?;
            let begun = crowd.lost_at[&victims[0]];
            let last = crowd.last(|seen| {
                let removed_at = |victim| seen.removed_at.get(victim).copied().filter(|at| *at >= begun);
                victims.iter().try_fold(0, |last, victim| Some(removed_at(victim)?.max(last)))
            })?;
            self.noticed_s.push((fault, last.map(|at| seconds(begun, at))));
        }
        if self.system.is_ours() {
            // Long enough for a wrong removal to follow.
            crowd.watch(setup.args.member_timeout * 3 / 2)?;
        }
        Ok(())
    }

    pub(super) fn count_harm(&mut self, crowd: &Crowd<'_>) {
        let was_healthy = |place: usize, at: u64| crowd.lost_at.get(&place).is_none_or(|lost| at < *lost);
        let removals = crowd.survivors().flat_map(|place| &crowd.seen[place].first_removed_at);
        let removed = removals.filter(|(place, at)| was_healthy(**place, **at)).map(|(place, _)| place);
        self.healthy_removed = removed.collect::<BTreeSet<_>>().len();
        let was_isolated =
            |place: &usize| crowd.seen[*place].isolated_at.is_some_and(|at| was_healthy(*place, at));
        self.healthy_isolated = (0..self.members).filter(was_isolated).count();
        self.seeds_isolated = (0..SEEDS).filter(was_isolated).count();
    }
}

pub(super) fn seconds(from: u64, to: u64) -> f64 {
    to.saturating_sub(from) as f64 / 1e9
}
