//! `gms simulate --seeds`: runs one simulation per random seed on all cores, until one fails.
//!
//! Results are added in the order of their seeds, so the totals don't depend on which thread finishes first.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use gms_api::Millis;
use gms_sim::coverage::Coverage;
use gms_sim::run::{self, Spectator};
use gms_sim::{Draws, Report, Violation, World};
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::signals::Interrupt;

use super::plan::Plan;
use super::progress::Progress;

/// How often to check for Ctrl-C while waiting for results.
const INTERRUPT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of one simulation.
#[derive(Debug)]
struct SeedResult {
    report: Report,
    simulated: Duration,
    healed_after: Option<Duration>,
    violation: Option<Violation>,
    /// The end-of-run checks that failed.
    checks: Vec<String>,
    coverage: Coverage,
    draws: Draws,
}

/// The totals of all seeds, up to the first that fails.
#[derive(Debug, Default)]
pub(super) struct Sum {
    pub(super) done: u64,
    /// The first seed that breaks an invariant, and how.
    pub(super) broken: Option<(u64, Violation)>,
    /// The first seed that fails in another way, and how.
    pub(super) failed: Option<(u64, String)>,
    simulated: Duration,
    events: u64,
    losses: u64,
    views: u64,
    removals: u64,
    removals_of_running: u64,
    isolations: u64,
    exclusions: u64,
    joins_failed: u64,
    leaves_timed_out: u64,
    /// The longest time that a cluster took to heal, and its seed.
    slowest_heal: Option<(Duration, u64)>,
    coverage: Coverage,
    draws: Draws,
}

impl Sum {
    const fn is_over(&self) -> bool {
        self.broken.is_some() || self.failed.is_some()
    }

    fn add(&mut self, seed: u64, seed_result: Result<SeedResult, String>) {
        let seed_result = match seed_result {
            Ok(seed_result) => seed_result,
            Err(text) => {
                self.failed = Some((seed, text));
                return;
            }
        };
        self.done += 1;
        let SeedResult { report, simulated, healed_after, violation, checks, coverage, draws } = seed_result;
        self.draws.add(&draws);
        self.coverage.add(&coverage);
        self.simulated += simulated;
        self.events += report.events;
        self.losses += report.losses as u64;
        self.views += report.views as u64;
        self.removals += report.removals;
        self.removals_of_running += report.removals_of_running as u64;
        self.isolations += report.isolations;
        self.exclusions += report.exclusions;
        self.joins_failed += report.joins_failed;
        self.leaves_timed_out += report.leaves_timed_out;
        self.slowest_heal = self.slowest_heal.max(healed_after.map(|after| (after, seed)));
        if let Some(violation) = violation {
            self.broken = Some((seed, violation));
        } else if !checks.is_empty() {
            self.failed = Some((seed, checks.join("; ")));
        }
    }

    /// What failed, apart from an invariant.
    pub(super) fn problem(&self) -> Option<String> {
        self.failed.as_ref().map(|(seed, text)| format!("seed {seed}: {text}"))
    }

    /// Formats the totals as text. `took` is the real time that all runs needed.
    pub(super) fn text(&self, plan: &Plan, took: Duration) -> String {
        let seconds = took.as_secs_f64();
        let speed = self.simulated.as_secs_f64() / seconds.max(1e-9);
        let mut text = format!(
            "{} of {} seeds from {} ({})\nsimulated    {:.0} s in {} steps; took {seconds:.1} s, {speed:.0} times real time\n",
            self.done,
            plan.seeds.unwrap_or(1),
            plan.seed,
            plan.workload,
            self.simulated.as_secs_f64(),
            self.events,
        );
        text.push_str(&format!("lost         {}\nviews        {}\n", self.losses, self.views));
        text.push_str(&format!(
            "removed      {}, {} of them running\nisolated     {} times\n",
            self.removals, self.removals_of_running, self.isolations
        ));
        text.push_str(&format!(
            "gave up      {} joins, {} leaves\n",
            self.joins_failed, self.leaves_timed_out
        ));
        text.push_str(&match (self.coverage.recoveries_and_deadlines(), self.coverage.judged_deaths()) {
            ((0, _), (judged, deaths)) => format!("deadlines    judged for {judged} of {deaths} deaths\n"),
            ((recoveries, deadlines), _) => {
                format!("judged       recoveries: {recoveries}, exact deadlines: {deadlines}\n")
            }
        });
        if let Some((after, seed)) = self.slowest_heal {
            text.push_str(&format!(
                "healed       within {:.1} s (longest: seed {seed})\n",
                after.as_secs_f64()
            ));
        }
        let summary = match (&self.broken, &self.failed) {
            (Some(_), _) => String::from("a promise broke"),
            (None, Some(_)) => String::from("a run failed"),
            (None, None) => self.coverage.summary(),
        };
        format!("{text}{}\n{}\n{summary}", self.draws, self.coverage)
    }

    /// Formats the totals for `--json`.
    pub(super) fn json(&self, plan: &Plan) -> Value {
        let heal =
            self.slowest_heal.map(|(after, seed)| json!({ "seed": seed, "after_ms": Millis::from(after) }));
        json!({
            "first_seed": plan.seed,
            "seeds": plan.seeds,
            "done": self.done,
            "simulated_ms": Millis::from(self.simulated),
            "events": self.events,
            "losses": self.losses,
            "views": self.views,
            "removals": self.removals,
            "removals_of_running": self.removals_of_running,
            "isolations": self.isolations,
            "exclusions": self.exclusions,
            "joins_failed": self.joins_failed,
            "leaves_timed_out": self.leaves_timed_out,
            "slowest_heal": heal,
            "coverage": self.coverage,
            "never_drawn": self.draws.never(),
        })
    }
}

/// Runs all seeds of a plan, until one is broken.
pub(super) fn run(plan: &Plan, interrupt: &Interrupt, progress: &Progress) -> Sum {
    let seeds = plan.seed..plan.seed + plan.seeds.unwrap_or(1);
    let next = AtomicU64::new(seeds.start);
    let is_over = AtomicBool::new(false);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut sum = Sum::default();
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for nth in 0..threads {
            let sender = sender.clone();
            let work = || work(plan, &next, seeds.end, &is_over, sender);
            // Only a failure to start the first thread is fatal: one can run all seeds.
            if let (0, Err(error)) = (nth, std::thread::Builder::new().spawn_scoped(scope, work)) {
                sum.add(seeds.start, Err(crate::exit::no_thread(error).sentence));
            }
        }
        drop(sender);
        // Results wait here until those of all lower seeds are counted.
        let mut waiting = BTreeMap::new();
        let mut counted = seeds.start;
        while !sum.is_over() && !interrupt.is_set() {
            match results.recv_timeout(INTERRUPT_POLL_INTERVAL) {
                Ok((seed, seed_result)) => drop(waiting.insert(seed, seed_result)),
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => break,
            }
            while !sum.is_over()
                && let Some(seed_result) = waiting.remove(&counted)
            {
                sum.add(counted, seed_result);
                counted += 1;
            }
            progress.seeds(sum.done, seeds.end - seeds.start, sum.simulated, sum.events);
        }
        is_over.store(true, Ordering::Relaxed);
    });
    progress.end();
    sum
}

/// A worker thread: claims and runs the `next` seed, until it reaches `end` or `is_over` is set.
fn work(
    plan: &Plan,
    next: &AtomicU64,
    end: u64,
    is_over: &AtomicBool,
    results: Sender<(u64, Result<SeedResult, String>)>,
) {
    while !is_over.load(Ordering::Relaxed) {
        // Don't count past the end, which could overflow.
        let taken =
            next.try_update(Ordering::Relaxed, Ordering::Relaxed, |seed| (seed < end).then(|| seed + 1));
        let Ok(seed) = taken else { return };
        if results.send((seed, seed_result(plan, seed, is_over))).is_err() {
            return;
        }
    }
}

/// Stops a simulation once the flag is set.
struct UntilOver<'a>(&'a AtomicBool);

impl Spectator for UntilOver<'_> {
    fn passes(&mut self, _: &World) -> ControlFlow<()> {
        if self.0.load(Ordering::Relaxed) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

fn seed_result(plan: &Plan, seed: u64, is_over: &AtomicBool) -> Result<SeedResult, String> {
    let scenario = plan.scenario(seed).map_err(|Failure { sentence, .. }| sentence)?;
    let outcome = run::run_watched(scenario, &mut UntilOver(is_over)).map_err(|error| error.to_string())?;
    let checks = plan.checks(seed);
    let failed =
        checks.iter().filter_map(|check| Some(format!("{}: {}", check.says(), check.look(&outcome).err()?)));
    Ok(SeedResult {
        report: Report::new(&outcome),
        simulated: outcome.elapsed,
        healed_after: outcome.healed_after,
        violation: outcome.violation.clone(),
        checks: failed.collect(),
        coverage: outcome.world.coverage(),
        draws: outcome.world.draws().clone(),
    })
}
