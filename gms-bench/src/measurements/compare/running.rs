//! The runs of a plan, in their order, some of them side by side.
//!
//! Repetition by repetition and scenario by scenario, so that what the machine does meanwhile falls on all systems
//! alike. A run has the machine to itself where milliseconds decide. The others wait for most of their time: there the
//! clusters of all systems stand at once, each in namespaces of its own, and what disturbs one disturbs all. Nothing is
//! done to any of them before all stand, and none is taken down before all are through: starting and ending
//! some hundred processes and namespaces is no silence.

use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use indicatif::ProgressBar;

use super::outcome::{Outcome, Run};
use super::plan::Plan;
use super::report::Report;
use super::scenario::Scenario;
use super::{markdown, measure};
use crate::harness::{Failure, Interrupt, System, Tools, progress_bar, tell};

/// Makes all runs. The report has those that were made, also when it ends early.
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
    let gate = Barrier::new(systems.len());
    let run = |system, mut chance| {
        let mut cluster = measure::set_up(scenario, system, &plan.manner, tools, interrupt);
        // Also for a cluster that failed, because the others wait for it.
        gate.wait();
        let standing = cluster.as_mut().map_err(|failure| failure.clone());
        let ran = standing.and_then(|cluster| measure::inflict(scenario, cluster, &plan.manner, &mut chance));
        gate.wait();
        match ran {
            Err(Failure::Fault(why) | Failure::Usage(why)) => Ok(Outcome::Failed(why)),
            other => other,
        }
    };
    thread::scope(|scope| {
        // Members end with the thread that started them, so it stays until they are no longer needed.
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

/// One run as a line for who watches.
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
