//! Runs a single simulation for `gms simulate`, and formats its result as text or JSON.

use std::ops::ControlFlow;

use gms_core::event::State;
use gms_sim::coverage::Coverage;
use gms_sim::published::Check;
use gms_sim::run::{self, Outcome, Spectator};
use gms_sim::{Draws, Report, Scenario, Violation, World};
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::signals::Interrupt;

use super::progress::Progress;
use super::trace::TraceFile;

/// The result of a simulation.
#[derive(Debug)]
pub(super) struct Done {
    pub(super) report: Report,
    pub(super) violation: Option<Violation>,
    /// Each end-of-run check's description, and what it found if it failed.
    pub(super) checks: Vec<(&'static str, Option<String>)>,
    /// A sentence on how far the run got, if Ctrl-C interrupted it.
    interrupted: Option<String>,
    end: FinalState,
    coverage: Coverage,
    draws: Draws,
    /// Commands of the scenario that members refused.
    refused: Vec<String>,
}

/// How the world is when the run is over.
#[derive(Debug)]
struct FinalState {
    live: usize,
    /// The number of the member list (view), if all living members have the same.
    view: Option<u64>,
    /// How many living members are isolated.
    without_majority: usize,
}

/// The simulator's callbacks: they start the trace, show progress and stop at Ctrl-C.
struct Watcher<'a> {
    interrupt: &'a Interrupt,
    progress: &'a Progress,
    trace: Option<&'a TraceFile>,
    /// Whether the cluster has formed, so that the scenario itself is running.
    has_begun: bool,
    /// Whether Ctrl-C interrupted the run.
    is_interrupted: bool,
}

impl Spectator for Watcher<'_> {
    fn begins(&mut self, world: &mut World) {
        self.has_begun = true;
        if let Some(trace) = self.trace {
            trace.follow(world);
        }
    }

    fn passes(&mut self, world: &World) -> ControlFlow<()> {
        if self.has_begun {
            self.progress.run(world.elapsed(), world.events());
        } else {
            self.progress.forming(world.events());
        }
        self.is_interrupted = self.interrupt.is_set();
        if self.is_interrupted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// Runs a scenario and judges it.
///
/// # Errors
///
/// The members form no cluster, or the trace can't be written.
pub(super) fn run(
    scenario: Scenario,
    checks: &[Check],
    trace: Option<&TraceFile>,
    interrupt: &Interrupt,
    progress: &Progress,
) -> Result<Done, Failure> {
    let mut watcher = Watcher { interrupt, progress, trace, has_begun: false, is_interrupted: false };
    let result = run::run_watched(scenario, &mut watcher);
    progress.end();
    if let Some(trace) = trace {
        trace.finish()?;
    }
    let outcome = result.map_err(|error| Failure::fault(error.to_string()))?;
    let interrupted = watcher
        .is_interrupted
        .then(|| describe_interruption(&outcome, watcher.has_begun, !checks.is_empty()));
    Ok(Done::of(&outcome, checks, interrupted))
}

/// How far a run came that was interrupted.
fn describe_interruption(outcome: &Outcome, has_begun: bool, has_checks: bool) -> String {
    let scenario = outcome.world.scenario();
    let whole = scenario.run_for.saturating_add(scenario.heal_for).as_secs_f64();
    let mut text = if has_begun {
        format!("interrupted after {:.0} s of {whole:.0} s", outcome.elapsed.as_secs_f64())
    } else {
        String::from("interrupted while the members formed")
    };
    if has_checks {
        text.push_str("; checks not looked at");
    }
    text
}

impl Done {
    fn of(outcome: &Outcome, checks: &[Check], interrupted: Option<String>) -> Self {
        // A run that was cut short has not come to where its checks must hold.
        let checks = if interrupted.is_some() { &[] } else { checks };
        let live = outcome.world.up().count();
        let mut views = outcome.world.up().map(|process| process.view().map(|v| (v.cluster(), v.number())));
        let first = views.next().flatten();
        let is_isolated = |state| matches!(state, State::Isolated);
        let without_majority =
            outcome.world.up().filter(|process| is_isolated(process.node().state())).count();
        let all_agree = views.all(|view| view.is_some() && view == first);
        let view = if all_agree { first.map(|(_, number)| number) } else { None };
        Self {
            report: Report::new(outcome),
            violation: outcome.violation.clone(),
            checks: checks.iter().map(|check| (check.says(), check.look(outcome).err())).collect(),
            interrupted,
            coverage: outcome.world.coverage(),
            draws: outcome.world.draws().clone(),
            refused: outcome.world.refused_commands().to_vec(),
            end: FinalState { live, view, without_majority },
        }
    }

    /// Whether it was cut short.
    pub(super) const fn is_interrupted(&self) -> bool {
        self.interrupted.is_some()
    }

    /// Whether everything held.
    pub(super) fn is_ok(&self) -> bool {
        self.violation.is_none() && self.checks.iter().all(|(_, found)| found.is_none())
    }

    /// Formats the result as text, without the violation, which gets its own report.
    pub(super) fn text(&self) -> String {
        let report = Report { violation: None, ..self.report.clone() };
        let mut text =
            self.interrupted.as_ref().map(|interrupted| format!("{interrupted}\n")).unwrap_or_default();
        // The report's own closing line knows nothing of exemptions.
        text.push_str(&format!("{report:#}"));
        let (recoveries, deadlines) = self.coverage.recoveries_and_deadlines();
        if recoveries > 0 {
            text.push_str(&format!("judged       recoveries: {recoveries}, exact deadlines: {deadlines}\n"));
        }
        text.extend(self.refused.iter().map(|command| format!("refused      {command}\n")));
        text.push_str(&format!("{}\n{}\n", self.draws, self.coverage));
        if self.violation.is_none() {
            text.push_str(&format!("{}\n", self.coverage.summary()));
        }
        text.push_str(&match (self.end.live, self.end.view) {
            (0, _) => String::from("at the end   no member alive"),
            (live, Some(view)) => format!("at the end   {live} members alive, all in view {view}"),
            (live, None) => format!("at the end   {live} members alive, not all in one view"),
        });
        if self.end.without_majority > 0 {
            text.push_str(&format!(", {} of them without a majority", self.end.without_majority));
        }
        if deadlines > 0 {
            text.push_str(" (the stopwatch's last fault is still in effect)");
        }
        for (says, found) in &self.checks {
            let found = found.as_ref().map_or_else(|| String::from("yes"), |found| format!("NO: {found}"));
            text.push_str(&format!("\nchecked      {says}: {found}"));
        }
        text
    }

    /// Formats the result for `--json`. CPU time is left out, so that the same seed gives the same bytes.
    pub(super) fn json(&self) -> Result<Value, Failure> {
        let mut value = serde_json::to_value(&self.report)
            .map_err(|error| Failure::fault(format!("the report has no form in JSON ({error})")))?;
        if let Some(object) = value.as_object_mut() {
            object.shift_remove("cpu_ms");
            object.shift_remove("violation");
            object.insert("live".into(), self.end.live.into());
            object.insert("view".into(), self.end.view.into());
            object.insert("without_majority".into(), self.end.without_majority.into());
            let checks = self
                .checks
                .iter()
                .map(|(says, found)| json!({ "says": says, "ok": found.is_none(), "found": found }));
            object.insert("checks".into(), checks.collect());
            object.insert("coverage".into(), json!(self.coverage));
            object.insert("refused".into(), json!(self.refused));
            object.insert("never_drawn".into(), json!(self.draws.never()));
        }
        Ok(value)
    }
}
