//! The contents of `report.json`: every run of `gms-bench compare`, with the machine and settings.
//!
//! A run tests one membership system in one fault scenario. This module also reads and merges saved
//! reports, and sums up the repetitions of a run as a table `Cell`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::outcome::{Idle, Outcome, Run};
use super::plan::{Plan, distinct};
use super::scenario::Scenario;
use crate::harness::{Carrier, Failure, Machine, Spread, System, Tuning, median};

/// The size limit for reading a report. It is enough for ten thousand runs.
const REPORT_BYTES_MAX: u64 = 64 << 20;

/// The format version of `report.json`. Raise it when a field is removed or changes its meaning.
pub(super) const FORMAT: u32 = 1;

/// The options that the runs used.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Settings {
    /// How long a GMS member could be silent before it was checked, in milliseconds.
    pub(super) member_timeout_ms: u64,
    /// The number of members that failed in scenarios with several failures.
    pub(super) victims: usize,
    /// The GiB of memory allocated in scenarios that crash a large process.
    #[serde(default)]
    pub(super) ballast: u16,
    /// Whether each member had a network namespace of its own.
    pub(super) namespaces: bool,
    /// How long new clusters ran undisturbed, in milliseconds. Each run added up to a heartbeat
    /// interval.
    pub(super) settle_ms: u64,
    /// How long idle clusters were measured, in milliseconds.
    pub(super) idle_for_ms: u64,
    /// Percent of packets lost in the scenarios with loss.
    pub(super) loss_percent: u8,
    /// How long the packet loss lasted, in milliseconds.
    pub(super) loss_for_ms: u64,
    /// The random seed for the choice of members to fail.
    pub(super) seed: u64,
}

/// Everything that was measured.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Report {
    /// [`FORMAT`].
    pub(super) format: u32,
    /// The machine that ran the benchmark.
    pub(super) machine: Machine,
    /// The options that it used.
    pub(super) settings: Settings,
    /// What was left out, and why.
    pub(super) notes: Vec<String>,
    /// Each run.
    pub(super) runs: Vec<Run>,
}

impl Report {
    /// An empty report of this plan.
    pub(super) fn new(plan: &Plan) -> Self {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            format: FORMAT,
            machine: Machine::here(),
            settings: Settings {
                member_timeout_ms: millis(plan.member_timeout),
                victims: plan.manner.victims,
                ballast: plan.manner.ballast,
                namespaces: plan.manner.in_lab,
                settle_ms: millis(plan.manner.settle),
                idle_for_ms: millis(plan.manner.idle_for),
                loss_percent: plan.manner.loss_percent,
                loss_for_ms: millis(plan.manner.loss_for),
                seed: plan.seed,
            },
            notes: plan.notes.clone(),
            runs: Vec::new(),
        }
    }

    /// Reads a report from a file.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let bad = |why: String| {
            Failure::Usage(format!("{} is no report: {}", path.display(), gms_text::excerpt(&why)))
        };
        let text = gms_text::read(path, REPORT_BYTES_MAX).map_err(|error| bad(error.to_string()))?;
        let report: Self = serde_json::from_str(&text).map_err(|error| bad(error.to_string()))?;
        if report.format != FORMAT {
            return Err(bad(format!("its form {} is not the {FORMAT} of this version", report.format)));
        }
        Ok(report)
    }

    /// Adds another report's runs and notes. Notes its load, and its processor if that differs.
    pub(super) fn absorb(&mut self, other: Self) {
        if other.machine.processor != self.machine.processor {
            self.notes.push(format!("some runs were made on {}", other.machine.processor));
        }
        let load = format!("some runs were made from a load of {} on", other.machine.load);
        for note in std::iter::once(load).chain(other.notes) {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        self.runs.extend(other.runs);
    }

    /// The sizes of clusters that were run, smallest first.
    pub(super) fn sizes(&self) -> BTreeSet<usize> {
        self.runs.iter().map(|run| run.members).collect()
    }

    /// The systems that were run in clusters of this size, in these scenarios: GMS first, then by
    /// name.
    pub(super) fn systems(&self, members: usize, scenarios: &[Scenario]) -> Vec<System> {
        let runs = self.runs.iter().filter(|run| run.members == members && scenarios.contains(&run.scenario));
        let mut systems = distinct(runs.map(|run| run.system.clone()));
        systems.sort_by_key(|system| match system {
            System::Gms(tuning) | System::Program(tuning) => {
                let default = Tuning::at(Duration::from_millis(self.settings.member_timeout_ms));
                let differs = *tuning != default.over(tuning.carrier);
                let set = (differs, tuning.recipients, tuning.member_timeout_ms);
                let is_program = matches!(system, System::Program(_));
                (None, is_program, tuning.carrier, set)
            }
            System::Peer(peer) => (Some(peer.name()), false, Carrier::default(), (false, None, 0)),
        });
        systems
    }

    /// Whether a system encrypted its traffic in all its runs with this size and these scenarios.
    pub(super) fn encrypted(&self, members: usize, scenarios: &[Scenario], system: &System) -> bool {
        // QUIC encrypts even without certificates.
        let is_quic = matches!(system, System::Gms(tuning) if tuning.carrier != Carrier::Udp);
        let runs = self.runs.iter().filter(|run| run.members == members && scenarios.contains(&run.scenario));
        is_quic || runs.filter(|run| run.system == *system).all(|run| run.credentials)
    }

    /// Sums up the runs with this cluster size, scenario and system.
    pub(super) fn cell(&self, members: usize, scenario: Scenario, system: &System) -> Cell {
        let mut cell = Cell::default();
        let runs = self.runs.iter().filter(|run| run.members == members && run.scenario == scenario);
        runs.filter(|run| run.system == *system).for_each(|run| cell.add(&run.outcome));
        cell
    }
}

/// The runs of one scenario and one system.
#[derive(Debug, Default)]
pub(super) struct Cell {
    pub(super) runs: usize,
    /// The last survivor's detection time in seconds, for each run in which all detected the fault.
    pub(super) last_s: Vec<f64>,
    /// The same for the early warning of a lost host.
    pub(super) warned_s: Vec<f64>,
    /// The number of runs in which a survivor missed the fault.
    pub(super) unnoticed: usize,
    /// Runs that failed.
    pub(super) failed: usize,
    /// The most versions of the member list that any run needed.
    pub(super) views: Option<u64>,
    /// How many times a healthy member was dropped after a fault, over all runs.
    pub(super) false_reports: usize,
    /// How many times one was dropped under packet loss. `None` if no such run has a result.
    pub(super) under_loss: Option<usize>,
    /// The idle cost of each run.
    pub(super) idle: Vec<Idle>,
}

impl Cell {
    fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        match outcome {
            Outcome::Noticed(noticed) | Outcome::Curve { noticed, .. } => {
                match noticed.last_s {
                    Some(seconds) => self.last_s.push(seconds),
                    None => self.unnoticed += 1,
                }
                self.warned_s.extend(noticed.warned_s);
                self.views = self.views.max(noticed.views);
                self.false_reports += noticed.false_reports;
            }
            Outcome::Watched(watched) => *self.under_loss.get_or_insert(0) += watched.false_reports,
            Outcome::Idle(_) => {}
            Outcome::Failed(_) => self.failed += 1,
        }
        if let Outcome::Idle(idle) | Outcome::Curve { idle, .. } = outcome {
            self.idle.push(*idle);
        }
    }

    /// The spread of the times.
    pub(super) fn times(&self) -> Option<Spread> {
        Spread::of(self.last_s.iter().copied())
    }

    /// The median of one cost.
    pub(super) fn cost(&self, of: impl Fn(&Idle) -> Option<f64>) -> Option<f64> {
        median(self.idle.iter().filter_map(of))
    }

    /// Adds to `text` how many of the runs have no result, if any.
    pub(super) fn marked(&self, text: String) -> String {
        match self.failed + self.unnoticed {
            0 => text,
            failed => format!("{text} (**{failed} of {} failed**)", self.runs),
        }
    }
}
