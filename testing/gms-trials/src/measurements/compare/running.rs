//! Schedules the runs of `gms-bench compare`. A run tests one membership system in one scenario.
//!
//! Every system runs a scenario before the next one starts, so that background load affects all
//! alike. A run whose result is in milliseconds gets the machine to itself. The others mostly wait
//! for timeouts, so their clusters run concurrently, in separate network namespaces.
//!
//! Starting or stopping hundreds of processes and namespaces would disturb a measurement. So
//! concurrent runs meet at a barrier twice: after setup, and before teardown. Clusters that need a
//! long rest wait at the first barrier while other groups come and go.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Barrier, RwLock};
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;

use super::outcome::{Outcome, Run};
use super::plan::{Group, Plan, Series};
use super::report::Report;
use super::scenario::Scenario;
use super::{markdown, measure};
use crate::harness::{Failure, Interrupt, Members, System, Tools, now, progress_bar, tell};

/// The time between the starts of two clusters, for each member. All at once would starve each other.
const STAGGER: Duration = Duration::from_millis(25);
/// How long a cluster runs after its long rest, so that its reports are read, and the last group's
/// teardown is over.
const AFTER_REST: Duration = Duration::from_secs(3);

/// The runs of one cluster, or why it did not form.
type Outcomes = Result<Vec<Result<Outcome, Failure>>, Failure>;

/// Performs all runs. Even after an error, `report` has the completed ones.
pub(super) fn run_all(
    plan: &Plan,
    tools: &Tools,
    interrupt: &Interrupt,
    report: &mut Report,
) -> Result<(), Failure> {
    let (runner, schedule) = (Runner { plan, tools, interrupt, bar: progress(plan) }, plan.schedule());
    let mut chance = fastrand::Rng::with_seed(plan.seed);
    runner.run_in_turn(&schedule.first, &mut chance, report)?;
    let (mut ran, mut other_chance) = (Ok(()), chance.fork());
    let results = runner.run(&schedule.resting, &mut chance, AFTER_REST, || {
        ran = runner.run_in_turn(&schedule.meanwhile, &mut other_chance, report);
    });
    ran?;
    runner.record(&schedule.resting, results, report)
}

/// What all groups of clusters share.
struct Runner<'a> {
    plan: &'a Plan,
    tools: &'a Tools,
    interrupt: &'a Interrupt,
    bar: ProgressBar,
}

impl Runner<'_> {
    fn run_in_turn(
        &self,
        groups: &[Group],
        chance: &mut fastrand::Rng,
        report: &mut Report,
    ) -> Result<(), Failure> {
        for group in groups {
            self.bar.set_message(group[0].scenario.name());
            self.record(group, self.run(group, chance, Duration::ZERO, || {}), report)?;
        }
        Ok(())
    }

    /// Starts these clusters and calls `meanwhile`. Then it lets them settle, for at least `least`,
    /// and measures them all at once.
    fn run(
        &self,
        group: &[Series],
        chance: &mut fastrand::Rng,
        least: Duration,
        meanwhile: impl FnOnce(),
    ) -> Vec<Outcomes> {
        let manner = &self.plan.manner;
        // The rest counts from the moment at which the last cluster had formed.
        let formed_at = AtomicU64::new(0);
        side_by_side_after(
            &Vec::from_iter(group.iter().enumerate()),
            chance,
            |(index, series)| {
                thread::sleep(STAGGER.mul_f64((index * manner.members) as f64));
                self.interrupt.check()?;
                let cluster = measure::set_up(
                    series.scenario,
                    &series.system,
                    manner,
                    self.plan.gms.clone(),
                    self.tools,
                    self.interrupt,
                );
                formed_at.fetch_max(now(), Ordering::Relaxed);
                cluster
            },
            meanwhile,
            |(_, series), cluster, chance| {
                // All wait for the slowest to settle, so that they are measured under the same load.
                let settle = group.iter().map(|it| manner.settle_of(it.scenario, &it.system)).max();
                let rested = Duration::from_nanos(now().saturating_sub(formed_at.load(Ordering::Relaxed)));
                cluster.watch(settle.unwrap_or_default().saturating_sub(rested).max(least))?;
                let inflict = |repeat| {
                    let phase = self.plan.phase(series.scenario, repeat);
                    measure::inflict(series.scenario, &series.system, cluster, manner, phase, chance)
                };
                Ok(series.repeats.clone().map(inflict).collect())
            },
        )
    }

    /// Adds a group's runs to the report, unless Ctrl-C has spoiled them.
    fn record(&self, group: &[Series], results: Vec<Outcomes>, report: &mut Report) -> Result<(), Failure> {
        self.interrupt.check()?;
        for (Series { scenario, system, repeats }, outcomes) in group.iter().zip(results) {
            // A cluster that did not form fails all its runs.
            let outcomes = outcomes.unwrap_or_else(|failure| vec![Err(failure); repeats.len()]);
            for (repeat, outcome) in repeats.clone().zip(outcomes) {
                let outcome = outcome.unwrap_or_else(|failure| Outcome::Failed(failure.to_string()));
                self.bar.suspend(|| tell(&line(*scenario, system, repeat, &outcome)));
                self.bar.inc(1);
                let (scenario, members, credentials) =
                    (*scenario, self.plan.manner.members, system.encrypts());
                report.runs.push(Run {
                    scenario,
                    system: system.clone(),
                    members,
                    repeat,
                    credentials,
                    outcome,
                });
            }
        }
        Ok(())
    }
}

/// Starts a cluster for each of `systems`, and measures them all at once.
pub(super) fn side_by_side<S: Sync, T: Send>(
    systems: &[S],
    chance: &mut fastrand::Rng,
    start: impl Fn(&S) -> Result<Members, Failure> + Sync,
    measure: impl Fn(&S, &mut Members, &mut fastrand::Rng) -> Result<T, Failure> + Sync,
) -> Vec<Result<T, Failure>> {
    side_by_side_after(systems, chance, start, || {}, measure)
}

/// Like [`side_by_side`], but calls `meanwhile` after all have started and before any is measured.
fn side_by_side_after<S: Sync, T: Send>(
    systems: &[S],
    chance: &mut fastrand::Rng,
    start: impl Fn(&S) -> Result<Members, Failure> + Sync,
    meanwhile: impl FnOnce(),
    measure: impl Fn(&S, &mut Members, &mut fastrand::Rng) -> Result<T, Failure> + Sync,
) -> Vec<Result<T, Failure>> {
    let (started, measured) = (Barrier::new(systems.len() + 1), Barrier::new(systems.len()));
    // Unlike a barrier, a lock also lets the threads go on if `meanwhile` panics.
    let resting = RwLock::new(());
    let run = |system, mut chance| {
        let mut cluster = start(system);
        // Wait even if setup failed, or the other threads would block for ever.
        started.wait();
        drop(resting.read());
        let standing = cluster.as_mut().map_err(|failure| failure.clone());
        let ran = standing.and_then(|cluster| measure(system, cluster, &mut chance));
        measured.wait();
        ran
    };
    thread::scope(|scope| {
        let rest = resting.write();
        // Members die with the thread that started them, so one thread performs a whole run.
        let seeded = systems.iter().map(|system| (system, chance.fork()));
        let running = Vec::from_iter(seeded.map(|(system, chance)| scope.spawn(move || run(system, chance))));
        started.wait();
        meanwhile();
        drop(rest);
        running.into_iter().map(|one| one.join().expect("a run does not panic")).collect()
    })
}

fn progress(plan: &Plan) -> ProgressBar {
    let bar = progress_bar(plan.count(), "{wide_bar} {pos}/{len} runs, {elapsed} of about {prefix}  {msg}");
    bar.set_prefix(humantime::format_duration(Duration::from_secs(plan.expected().as_secs())).to_string());
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

/// Formats a run for the progress output.
fn line(scenario: Scenario, system: &System, repeat: usize, outcome: &Outcome) -> String {
    let what = match outcome {
        Outcome::Noticed(noticed) => markdown::noticed(noticed),
        Outcome::Watched(watched) => format!("{} healthy members not seen", watched.false_reports),
        Outcome::Idle(idle) => markdown::idle(idle),
        Outcome::Curve { idle, noticed } => {
            format!("{}; {}", markdown::idle(idle), markdown::noticed(noticed))
        }
        Outcome::Failed(why) => format!("failed: {why}"),
    };
    format!("{repeat:>3}  {:<17}  {:<42}  {what}", scenario.name(), system.name())
}
