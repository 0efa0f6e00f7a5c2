//! The results of `gms-bench takeover --peers`, with their tables and chart.
//!
//! That benchmark compares how fast GMS and other systems move a job to another host when its
//! *holder* fails. A `Case` is a kind of fault, and a `Round` is one measurement. The report also
//! marks *overlaps*, in which the old holder's program was still running after the new one started.

use std::time::Duration;

use clap::ValueEnum as _;
use serde::Serialize;

use super::OURS;
use crate::harness::chart::{self, Panel};
use crate::harness::rivals::Settings;
use crate::harness::{self, DASH, Machine, Spread, table};

/// How long to wait for a takeover.
pub(super) const PATIENCE: Duration = Duration::from_secs(40);

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) machine: Machine,
    pub(super) left_out: Vec<String>,
    pub(super) rows: Vec<Row>,
}

/// The results of one system, with either its default or its shortest timeouts.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    pub(super) system: &'static str,
    pub(super) version: String,
    pub(super) settings: Settings,
    pub(super) timeouts: String,
    pub(super) rounds: Vec<Round>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Round {
    pub(super) case: Case,
    /// Milliseconds from the fault to the next holder's first output. `None` on timeout.
    pub(super) ms: Option<f64>,
    /// Whether the old program worked after that.
    pub(super) overlaps: bool,
}

/// The summary of one row's rounds for one case.
pub(super) struct Cell {
    pub(super) spread: Spread,
    overlaps: usize,
    /// The rounds without a takeover.
    failed: usize,
}

/// Stands for a takeover that never came, so that it counts in the median.
const NEVER_MS: f64 = f64::MAX;
const LEGEND: &str = "† The old program still ran when the new one began, in at least one round.";
const ENCRYPTION: &str = "GMS had a key. The other systems ran without encryption.";

impl Cell {
    /// Formats the median, with a dagger if there was an overlap (see [`LEGEND`]), and any failures.
    pub(super) fn text(&self) -> String {
        let text = time(self.spread.median) + if self.overlaps > 0 { " †" } else { "" };
        if self.failed == 0 {
            text
        } else {
            format!("{text} ({} of {} failed)", self.failed, self.spread.count)
        }
    }
}

impl Row {
    pub(super) fn name(&self) -> String {
        format!("{}, {}", self.system, self.settings)
    }

    pub(super) fn rounds_of(&self, case: Case) -> impl Iterator<Item = &Round> {
        self.rounds.iter().filter(move |round| round.case == case)
    }

    pub(super) fn has_overlap(&self) -> bool {
        self.rounds.iter().any(|round| round.overlaps)
    }

    pub(super) fn cell(&self, case: Case) -> Option<Cell> {
        let spread = Spread::of(self.rounds_of(case).map(|round| round.ms.unwrap_or(NEVER_MS)))?;
        let failed = self.rounds_of(case).filter(|round| round.ms.is_none()).count();
        Some(Cell { spread, failed, overlaps: self.rounds_of(case).filter(|round| round.overlaps).count() })
    }
}

impl Report {
    pub(super) fn leave_out(&mut self, note: String) {
        if !self.left_out.contains(&note) {
            harness::tell(&format!("left out: {note}"));
            self.left_out.push(note);
        }
    }

    /// The cases that were measured.
    pub(super) fn cases(&self) -> impl Iterator<Item = Case> {
        let all = Case::value_variants().iter().copied();
        all.filter(|case| self.rows.iter().any(|row| row.cell(*case).is_some()))
    }

    pub(super) fn markdown(&self) -> String {
        let systems = self.rows.iter().map(|row| vec![row.name(), row.version.clone(), row.timeouts.clone()]);
        let left_out: String = self.left_out.iter().map(|note| format!("\nLeft out: {note}.\n")).collect();
        format!(
            "{}Median time from the fault to the next holder's program. The best of each kind of \
             settings is bold.\n\n{}\n{LEGEND}\n\n{ENCRYPTION}\n\n## All rounds\n\n{}\n## Setup\n\n{}{left_out}",
            self.machine.heading("Takeover"),
            self.medians(),
            self.details(),
            table(&["system", "version", "timeouts"], systems),
        )
    }

    /// A panel for each case. The times span five powers of ten, so the axis is logarithmic.
    pub(super) fn chart(&self) -> String {
        let entry = |row: &Row, case| {
            let cell = row.cell(case)?;
            let Spread { min, median, max, .. } = cell.spread;
            let seconds = [min, median, max].map(|ms| (ms / 1e3).min(PATIENCE.as_secs_f64()));
            Some(chart::Entry { name: row.name(), seconds, label: cell.text(), is_ours: row.system == OURS })
        };
        let panel = |case: Case| Panel {
            title: case.title().into(),
            entries: self.rows.iter().filter_map(|row| entry(row, case)).collect(),
        };
        let panels = Vec::from_iter(self.cases().map(panel));
        chart::ranges("Time until the job runs on another host", &panels, LEGEND)
    }

    fn medians(&self) -> String {
        let text = |row: &Row, case| {
            let Some(cell) = row.cell(case) else { return DASH.into() };
            let alike = self.rows.iter().filter(|other| other.settings == row.settings);
            let is_best = alike
                .filter_map(|other| other.cell(case))
                .all(|other| other.spread.median >= cell.spread.median);
            if is_best { format!("**{}**", cell.text()) } else { cell.text() }
        };
        let head: Vec<&str> = std::iter::once("system").chain(self.cases().map(Case::title)).collect();
        let line = |row: &Row| {
            Vec::from_iter(std::iter::once(row.name()).chain(self.cases().map(|case| text(row, case))))
        };
        table(&head, self.rows.iter().map(line))
    }

    fn details(&self) -> String {
        let line = |case: Case, row: &Row| {
            let Cell { spread: Spread { count, min, median, max, .. }, overlaps, failed } = row.cell(case)?;
            let takeovers = count - failed;
            let stopped = match case {
                _ if takeovers == 0 => DASH.into(),
                Case::Freeze if overlaps == 0 => "frozen".into(),
                _ => format!("{} of {takeovers}", takeovers - overlaps),
            };
            let [min, median, max] = [min, median, max].map(time);
            let rounds = if failed == 0 { count.to_string() } else { format!("{count}, {failed} failed") };
            Some([case.title().into(), row.name(), rounds, min, median, max, stopped])
        };
        let lines = self.cases().flat_map(|case| self.rows.iter().filter_map(move |row| line(case, row)));
        let head = ["case", "system", "rounds", "least", "median", "largest", "old program had stopped"];
        table(&head, lines)
    }
}

/// The time of a takeover.
pub(super) fn time(ms: f64) -> String {
    // Compare with half, because a median may be the mean of a real time and `NEVER_MS`.
    if ms < NEVER_MS / 2.0 { harness::time(ms / 1e3) } else { format!("none in {} s", PATIENCE.as_secs()) }
}

/// What happens to the holder of the job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Case {
    /// SIGKILL of the process that holds the lock
    Kill,
    /// SIGTERM, after which the holder gives the lock up
    Handover,
    /// SIGSTOP of the holder, its program and the leading server
    Freeze,
    /// The holder's host loses its network; the leading server is on another one
    HostLoss,
}

impl Case {
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Kill => "holder killed",
            Self::Handover => "planned handover",
            Self::Freeze => "holder and leader frozen",
            Self::HostLoss => "holder's host lost",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_overlaps_and_missing_takeovers_are_shown() {
        let row = |system, times: &[Option<f64>], overlaps| Row {
            system,
            version: String::new(),
            settings: Settings::Tight,
            timeouts: String::new(),
            rounds: times.iter().map(|ms| Round { case: Case::Kill, ms: *ms, overlaps }).collect(),
        };
        let rows = vec![
            row("GMS", &[Some(2.0), Some(3.456), None], false),
            row("a", &[Some(3.0)], true),
            row("b", &[None], false),
            row("c", &[], false),
        ];
        let report = Report { machine: Machine::here(), left_out: Vec::new(), rows };
        for label in [">3.5 ms (1 of 3 failed)<", ">3.0 ms †<", ">none in 40 s ", ">10 s<", LEGEND] {
            assert!(report.chart().contains(label), "{label}");
        }
        assert_eq!(
            report.medians(),
            "| system | holder killed |\n| --- | --- |\n| GMS, tight | 3.5 ms (1 of 3 failed) |\n| a, tight | **3.0 ms †** |\n\
             | b, tight | none in 40 s (1 of 1 failed) |\n| c, tight | – |\n"
        );
    }
}
