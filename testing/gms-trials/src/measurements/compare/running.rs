//! Schedules the runs of `gms-bench compare`. A run tests one membership system in one scenario.
//!
//! Every system runs a scenario before the next one starts, so that background load affects all
//! alike. A run whose result is in milliseconds gets the machine to itself. The others mostly wait
//! for timeouts, so their clusters run concurrently, in separate network namespaces.
//!
//! Starting or stopping hundreds of processes and namespaces would disturb a measurement. So
//! concurrent runs meet at a barrier twice: after setup, and before teardown.

use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;

use super::outcome::{Outcome, Run};
use super::plan::{Plan, Series};
use super::report::Report;
use super::scenario::Scenario;
use super::{markdown, measure};
use crate::harness::{Failure, Interrupt, Members, System, Tools, progress_bar, tell};

/// The time between the starts of two clusters, for each member. All at once would starve each other.
const STAGGER: Duration = Duration::from_millis(25);

/// Performs all runs. Even after an error, `report` has the completed ones.
pub(super) fn run_all(
    plan: &Plan,
    tools: &Tools,
    interrupt: &Interrupt,
    report: &mut Report,
) -> Result<(), Failure> {
    let bar = progress(plan);
    let mut chance = fastrand::Rng::with_seed(plan.seed);
    for &scenario in &plan.scenarios {
        bar.set_message(scenario.name());
        for group in plan.groups(scenario) {
            let results = run_group(plan, tools, interrupt, scenario, &group, &mut chance);
            interrupt.check()?;
            for ((system, repeats), outcomes) in group.into_iter().zip(results) {
                // A cluster that did not form fails all its runs.
                let outcomes = outcomes.unwrap_or_else(|failure| vec![Err(failure); repeats.len()]);
                for (repeat, outcome) in repeats.zip(outcomes) {
                    let outcome = outcome.unwrap_or_else(|failure| Outcome::Failed(failure.to_string()));
                    bar.suspend(|| tell(&line(scenario, &system, repeat, &outcome)));
                    bar.inc(1);
                    let (system, members) = (system.clone(), plan.manner.members);
                    report.runs.push(Run { scenario, system, members, repeat, outcome });
                }
            }
        }
    }
    Ok(())
}

/// Runs a scenario on all these clusters at once, and returns the runs of each.
fn run_group(
    plan: &Plan,
    tools: &Tools,
    interrupt: &Interrupt,
    scenario: Scenario,
    group: &[Series],
    chance: &mut fastrand::Rng,
) -> Vec<Result<Vec<Result<Outcome, Failure>>, Failure>> {
    side_by_side(
        &Vec::from_iter(group.iter().enumerate()),
        chance,
        |(index, (system, _))| {
            thread::sleep(STAGGER.mul_f64((index * plan.manner.members) as f64));
            interrupt.check()?;
            measure::set_up(scenario, system, &plan.manner, tools, interrupt)
        },
        |(_, (_, repeats)), cluster, chance| {
            Ok(repeats.clone().map(|_| measure::inflict(scenario, cluster, &plan.manner, chance)).collect())
        },
    )
}

/// Starts a cluster for each of `systems`, and measures them all at once.
pub(super) fn side_by_side<S: Sync, T: Send>(
    systems: &[S],
    chance: &mut fastrand::Rng,
    start: impl Fn(&S) -> Result<Members, Failure> + Sync,
    measure: impl Fn(&S, &mut Members, &mut fastrand::Rng) -> Result<T, Failure> + Sync,
) -> Vec<Result<T, Failure>> {
    let gate = Barrier::new(systems.len());
    let run = |system, mut chance| {
        let mut cluster = start(system);
        // Wait even if setup failed, or the other threads would block for ever.
        gate.wait();
        let standing = cluster.as_mut().map_err(|failure| failure.clone());
        let ran = standing.and_then(|cluster| measure(system, cluster, &mut chance));
        gate.wait();
        ran
    };
    thread::scope(|scope| {
        // Members die with the thread that started them, so one thread performs a whole run.
        let seeded = systems.iter().map(|system| (system, chance.fork()));
        let running = Vec::from_iter(seeded.map(|(system, chance)| scope.spawn(move || run(system, chance))));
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
