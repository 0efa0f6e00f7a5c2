//! Schedules the runs of `gms-bench compare`. A run tests one membership system in one scenario.
//!
//! Every system runs a scenario before the next scenario or repetition starts, so that background
//! load affects all alike. A run whose result is in milliseconds gets the machine to itself. The
//! others mostly wait for timeouts, so their clusters run concurrently, in separate network
//! namespaces.
//!
//! Starting or stopping hundreds of processes and namespaces would disturb a measurement. So
//! concurrent runs meet at a barrier twice: after setup, and before teardown.

use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;

use super::members::Members;
use super::outcome::{Outcome, Run};
use super::plan::Plan;
use super::report::Report;
use super::scenario::Scenario;
use super::{markdown, measure};
use crate::harness::{Failure, Interrupt, System, Tools, progress_bar, tell};

/// Performs all runs. Even after an error, `report` has the completed ones.
pub(super) fn run_all(
    plan: &Plan,
    tools: &Tools,
    interrupt: &Interrupt,
    report: &mut Report,
) -> Result<(), Failure> {
    let bar = progress(plan);
    let mut chance = fastrand::Rng::with_seed(plan.seed);
    for repeat in 1..=plan.repeats {
        for scenario in &plan.scenarios {
            for group in plan.groups(*scenario, repeat) {
                let named: Vec<String> = group.iter().map(System::name).collect();
                bar.set_message(format!("{} · {}", scenario.name(), named.join(", ")));
                let runs = run_group(plan, tools, interrupt, *scenario, &group, &mut chance)?;
                for (system, outcome) in group.into_iter().zip(runs) {
                    bar.suspend(|| tell(&line(*scenario, &system, repeat, &outcome)));
                    bar.inc(1);
                    let (scenario, members) = (*scenario, plan.manner.members);
                    report.runs.push(Run { scenario, system, members, repeat, outcome });
                }
            }
        }
    }
    Ok(())
}

/// Runs a scenario for all these systems at once.
fn run_group(
    plan: &Plan,
    tools: &Tools,
    interrupt: &Interrupt,
    scenario: Scenario,
    systems: &[System],
    chance: &mut fastrand::Rng,
) -> Result<Vec<Outcome>, Failure> {
    let results = side_by_side(
        systems,
        chance,
        |system| measure::set_up(scenario, system, &plan.manner, tools, interrupt),
        |_, cluster, chance| measure::inflict(scenario, cluster, &plan.manner, chance),
    );
    let outcome = |result| match result {
        Err(Failure::Fault(why) | Failure::Usage(why)) => Ok(Outcome::Failed(why)),
        other => other,
    };
    results.into_iter().map(outcome).collect()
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
