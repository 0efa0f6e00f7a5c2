//! The summary of a finished run, as a plain struct and as text for `gms simulate`.
//!
//! A *view* is one numbered version of the member list. A member is *lost* when it crashes, freezes
//! or drops off the network. The main figures are how soon the survivors dropped lost members, how
//! many views that took, and whether any running member was suspected or removed.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::metrics::Metrics;
use crate::run::Outcome;

/// The distribution of a set of delays, in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct Delays {
    /// The number of cases. If it is zero, the other fields are `None`.
    pub count: usize,
    /// Half of the cases took no longer.
    pub median_ms: Option<f64>,
    /// 99 % of the cases took no longer.
    pub p99_ms: Option<f64>,
    /// The longest.
    pub max_ms: Option<f64>,
}

impl Delays {
    /// Summarizes `delays`.
    pub fn of(mut delays: Vec<Duration>) -> Self {
        delays.sort_unstable();
        let Some(max) = delays.last() else { return Self::default() };
        // The nearest-rank method: the smallest delay that `percent` of the cases don't exceed.
        let rank = |percent: usize| delays[(delays.len() * percent).div_ceil(100).saturating_sub(1)];
        let [median_ms, p99_ms, max_ms] = [rank(50), rank(99), *max].map(|delay| Some(ms(delay)));
        Self { count: delays.len(), median_ms, p99_ms, max_ms }
    }
}

/// Traffic per member and second, based on the number of members at the start.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct Traffic {
    /// Datagrams sent.
    pub datagrams: f64,
    /// Bytes in those datagrams, including IPv4 and UDP headers.
    pub datagram_bytes: f64,
    /// Frames sent. A frame is a message on a stream.
    pub frames: f64,
    /// Bytes in those frames, without TCP's overhead.
    pub frame_bytes: f64,
}

/// The figures of one run. [`World::coverage`](crate::World::coverage) says what the invariants
/// checked and exempted.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Report {
    /// Processes at the beginning.
    pub members: usize,
    /// The run's random seed.
    pub seed: u64,
    /// The member timeout.
    pub member_timeout_ms: f64,
    /// Virtual time since time 0 of the scenario.
    pub simulated_ms: f64,
    /// The processor time of the run, if the caller measured it.
    pub cpu_ms: Option<f64>,
    /// The number of simulated events. The cost of a run is proportional to it.
    pub events: u64,
    /// From a loss to a survivor's view without the lost member, over all survivors and losses.
    pub detection: Delays,
    /// Times a member crashed, froze or dropped off the network.
    pub losses: usize,
    /// Views decided since the first fault, or since time 0 if there was no fault.
    pub views: usize,
    /// Their numbers, in order of decision.
    pub view_numbers: Vec<u64>,
    /// The distinct sizes of all installed views, smallest first.
    pub view_sizes: Vec<usize>,
    /// From a process's start to its first view, over those that joined during the run.
    pub joining: Delays,
    /// When the last of those processes joined, counted from time 0.
    pub last_joined_ms: Option<f64>,
    /// Suspicions raised.
    pub suspicions: u64,
    /// Suspicions of a process that was running on a connected host.
    pub false_suspicions: u64,
    /// Members that the failure detector removed.
    pub removals: u64,
    /// Members removed for silence while they were running on a connected host.
    pub removals_of_running: usize,
    /// Times a member lost contact with the majority.
    pub isolations: u64,
    /// Times a member learned that it had been removed.
    pub exclusions: u64,
    /// Times a process gave up joining.
    pub joins_failed: u64,
    /// Times a graceful leave timed out.
    pub leaves_timed_out: u64,
    /// How long the cluster took to recover after the faults ended. `None` if the run had no
    /// healing phase, or did not recover.
    pub healed_after_ms: Option<f64>,
    /// Traffic per member and second.
    pub traffic: Traffic,
    /// The invariant that broke, with time and circumstances.
    pub violation: Option<String>,
}

impl Report {
    /// The figures of a finished run.
    pub fn new(outcome: &Outcome) -> Self {
        let metrics = &outcome.metrics;
        let scenario = outcome.world.scenario();
        let since_first_fault = metrics.since() + first_fault(outcome);
        let mut views: Vec<_> =
            metrics.views.iter().filter(|(_, seen)| seen.at >= since_first_fault).collect();
        views.sort_by_key(|(_, seen)| seen.at);
        let joins = || metrics.joined.iter().map(|(process, at)| (&outcome.world.processes()[*process], *at));
        Self {
            members: scenario.members,
            seed: scenario.seed,
            member_timeout_ms: ms(scenario.member_timeout),
            simulated_ms: ms(outcome.elapsed),
            cpu_ms: None,
            events: outcome.events,
            detection: Delays::of(metrics.detections.iter().map(|detection| detection.after).collect()),
            losses: outcome.world.look().truth.losses().len(),
            views: views.len(),
            view_numbers: views.iter().map(|((_, number), _)| *number).collect(),
            view_sizes: metrics.sizes.iter().copied().collect(),
            joining: Delays::of(joins().map(|(process, at)| at.since(process.started_at())).collect()),
            last_joined_ms: joins().map(|(_, at)| ms(at.since(metrics.since()))).reduce(f64::max),
            suspicions: metrics.suspicions,
            false_suspicions: metrics.false_suspicions,
            removals: metrics.removals,
            removals_of_running: metrics.removals_of_running.len(),
            isolations: metrics.isolations,
            exclusions: metrics.exclusions,
            joins_failed: metrics.joins_failed,
            leaves_timed_out: metrics.leaves_timed_out,
            healed_after_ms: outcome.healed_after.map(ms),
            traffic: traffic(metrics, scenario.members, outcome.elapsed),
            violation: outcome.violation.as_ref().map(ToString::to_string),
        }
    }

    /// Adds the processor time that the run took.
    #[must_use]
    pub fn with_cpu(mut self, cpu: Duration) -> Self {
        self.cpu_ms = Some(ms(cpu));
        self
    }
}

fn first_fault(outcome: &Outcome) -> Duration {
    outcome.world.scenario().faults.iter().map(|step| step.at).min().unwrap_or_default()
}

fn traffic(metrics: &Metrics, members: usize, elapsed: Duration) -> Traffic {
    let share = |count: u64| {
        let member_seconds = members as f64 * elapsed.as_secs_f64();
        if member_seconds > 0.0 { count as f64 / member_seconds } else { 0.0 }
    };
    Traffic {
        datagrams: share(metrics.datagrams),
        datagram_bytes: share(metrics.datagram_bytes),
        frames: share(metrics.frames),
        frame_bytes: share(metrics.frame_bytes),
    }
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

/// Displays milliseconds, switching to seconds from one second on.
struct Span(f64);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < 1_000.0 { write!(f, "{:.1} ms", self.0) } else { write!(f, "{:.2} s", self.0 / 1_000.0) }
    }
}

impl fmt::Display for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Some(median), Some(p99), Some(max)) = (self.median_ms, self.p99_ms, self.max_ms) else {
            return f.write_str("none");
        };
        let (median, p99, max) = (Span(median), Span(p99), Span(max));
        write!(f, "median {median}, 99 % within {p99}, longest {max}")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let timeout = Span(self.member_timeout_ms);
        writeln!(f, "{} members, member timeout {timeout}, seed {}", self.members, self.seed)?;
        write!(f, "simulated    {} in {} steps", Span(self.simulated_ms), self.events)?;
        match self.cpu_ms {
            Some(cpu) => writeln!(f, ", {} of processor time", Span(cpu))?,
            None => writeln!(f)?,
        }
        writeln!(f, "lost         {}", self.losses)?;
        if self.detection.count > 0 {
            writeln!(f, "noticed      {}", self.detection)?;
        }
        if let Some(last) = self.last_joined_ms {
            writeln!(f, "joined       {}; the last at {}", self.joining, Span(last))?;
        }
        writeln!(f, "views        {}{}", self.views, numbers(&self.view_numbers))?;
        writeln!(f, "view sizes   {}{}", self.view_sizes.len(), numbers(&self.view_sizes))?;
        writeln!(f, "suspicions   {}, {} of running members", self.suspicions, self.false_suspicions)?;
        writeln!(f, "removed      {}, {} of them running", self.removals, self.removals_of_running)?;
        writeln!(f, "isolated     {} times", self.isolations)?;
        writeln!(f, "gave up      {} joins, {} leaves", self.joins_failed, self.leaves_timed_out)?;
        let Traffic { datagrams, datagram_bytes, frames, frame_bytes } = self.traffic;
        let (messages, bytes) = (datagrams + frames, datagram_bytes + frame_bytes);
        writeln!(f, "traffic      {messages:.1} messages, {bytes:.0} bytes per member and second")?;
        if let Some(healed) = self.healed_after_ms {
            writeln!(f, "healed       after {}", Span(healed))?;
        }
        match &self.violation {
            Some(violation) => writeln!(f, "{violation}"),
            // With `{:#}`, the caller writes its own conclusion.
            None if f.alternate() => Ok(()),
            None => writeln!(f, "no violation"),
        }
    }
}

/// Formats the first few numbers of a list.
fn numbers<T: fmt::Display>(all: &[T]) -> String {
    const SHOWN: usize = 16;
    let mut shown: Vec<String> = all.iter().take(SHOWN).map(ToString::to_string).collect();
    shown.extend((all.len() > SHOWN).then(|| "…".into()));
    if shown.is_empty() { String::new() } else { format!(": {}", shown.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Fault, Scenario, Step};

    fn delays_of(count: usize, median_ms: f64, p99_ms: f64, max_ms: f64) -> Delays {
        Delays { count, median_ms: Some(median_ms), p99_ms: Some(p99_ms), max_ms: Some(max_ms) }
    }

    #[test]
    fn delays_are_summed_up_by_the_nearest_rank() {
        let delays = Delays::of((1..=200).rev().map(Duration::from_millis).collect());
        assert_eq!(delays, delays_of(200, 100.0, 198.0, 200.0));
        let one = Delays::of(vec![Duration::from_millis(7)]);
        assert_eq!(one, delays_of(1, 7.0, 7.0, 7.0));
        let none = Delays { count: 0, median_ms: None, p99_ms: None, max_ms: None };
        assert_eq!(Delays::of(Vec::new()), none);
    }

    #[test]
    fn who_is_not_let_go_is_counted() {
        let step = |at, fault| Step { at: Duration::from_secs(at), fault };
        let faults = vec![
            step(1, Fault::Down { host: 0 }),
            step(1, Fault::Down { host: 1 }),
            step(30, Fault::Leave { host: 3 }),
        ];
        let scenario = Scenario { members: 4, faults, ..Scenario::default() };
        let report = Report::new(&crate::run::run(scenario).unwrap());
        assert_eq!(report.leaves_timed_out, 1, "{report}");
        assert!(report.to_string().contains("gave up      0 joins, 1 leaves\n"), "{report}");
    }

    #[test]
    fn a_report_counts_the_loss_its_view_and_everybody_who_saw_it() {
        let faults = vec![Step { at: Duration::from_secs(3), fault: Fault::Crash { host: 2 } }];
        let scenario =
            Scenario { members: 4, run_for: Duration::from_secs(20), faults, ..Scenario::default() };
        let report = Report::new(&crate::run::run(scenario).unwrap()).with_cpu(Duration::from_millis(5));
        assert_eq!((report.losses, report.views, report.detection.count), (1, 1, 3));
        assert_eq!((report.removals, report.removals_of_running), (1, 0));
        assert_eq!(report.view_sizes, [3]);
        assert!(report.detection.max_ms.unwrap() <= 7_600.0, "{report}");
        // Each of the three that are left sends two heartbeats a second, and little else.
        assert!((1.5..2.5).contains(&report.traffic.datagrams), "{report}");
        let text = report.to_string();
        let start = "4 members, member timeout 5.00 s, seed 0\nsimulated    20.00 s in ";
        assert!(text.starts_with(start), "{text}");
        assert!(text.contains(", 5.0 ms of processor time\n"), "{text}");
        assert!(text.ends_with("no violation\n"), "{text}");
    }
}
