//! Formats the results of `gms-bench compare` as `report.md`, and as progress lines.
//!
//! Each cluster size gets tables of detection times, false removals under packet loss, and idle
//! cost. Then come the *curve*, which sets traffic against detection time, and a list of the cases
//! in which another system beats GMS.

use super::encryption;
use super::outcome::{Idle, Noticed, Outcome, Run};
use super::plan::distinct;
use super::report::{Cell, Report};
use super::scenario::Scenario;
use crate::harness::{DASH, Spread, System, table, time, two_digits};

/// A cost of an idle member: its name and its value.
type Cost = (&'static str, fn(&Idle) -> Option<f64>);
pub(super) const COSTS: [Cost; 6] = [
    ("CPU ms/s", |idle| Some(idle.cpu_ms)),
    ("wake-ups/s", |idle| idle.wake_ups),
    ("packets/s", |idle| idle.packets),
    ("bytes/s", |idle| idle.bytes),
    ("private MiB", |idle| idle.private_mib),
    ("RSS MiB", |idle| Some(idle.rss_mib)),
];

/// Describes a run's detection time for the progress output.
pub(super) fn noticed(noticed: &Noticed) -> String {
    let mut text = match noticed.last_s {
        Some(seconds) => format!("last survivor after {}", time(seconds)),
        None => {
            let seen = noticed.survivors_s.iter().flatten().count();
            format!("noticed by {seen} of {} survivors only", noticed.survivors_s.len())
        }
    };
    if let Some(seconds) = noticed.warned_s {
        text.push_str(&format!(", warned after {}", time(seconds)));
    }
    if let Some(views) = noticed.views {
        text.push_str(&format!(", {views} view{}", if views == 1 { "" } else { "s" }));
    }
    if noticed.false_reports > 0 {
        text.push_str(&format!(", {} healthy members not seen", noticed.false_reports));
    }
    text
}

/// Describes a run's idle cost for the progress output.
pub(super) fn idle(idle: &Idle) -> String {
    let bytes = idle.bytes.map_or_default(|bytes| format!("{bytes:.0} bytes/s, "));
    format!("{bytes}{:.2} ms CPU/s, {:.1} MiB", idle.cpu_ms, idle.rss_mib)
}

/// The whole report.
pub(super) fn render(report: &Report, charts: &[&str]) -> String {
    let mut text = report.machine.heading("GMS beside other membership systems") + &how(report);
    text += &failures(report);
    for members in report.sizes() {
        text.extend([detection(report, members), loss(report, members), costs(report, members)]);
    }
    text.extend([curve(report), losses_of_gms(report)]);
    for chart in charts {
        text.push_str(&format!("\n![{}]({chart})\n", chart.trim_end_matches(".svg").replace('-', " ")));
    }
    text
}

fn how(report: &Report) -> String {
    let settings = &report.settings;
    let place = if settings.namespaces { "in its own network namespace" } else { "on loopback" };
    let [settle, t] = [settings.settle_ms, settings.member_timeout_ms].map(|ms| ms as f64 / 1000.0);
    let notes: String = report.notes.iter().map(|note| format!("\nNote: {note}.\n")).collect();
    format!(
        "Each member is a process {place}. Each cluster rests for {settle} s or more. GMS has a member timeout (T) \
         of {t} s, and other systems have the defaults that they document for local networks. \
         \"memberlist\" is the Rust crate, not HashiCorp's Go library.\n{notes}"
    )
}

fn failures(report: &Report) -> String {
    let has_failed = |run: &&Run| match &run.outcome {
        Outcome::Noticed(noticed) | Outcome::Curve { noticed, .. } => noticed.last_s.is_none(),
        outcome => matches!(outcome, Outcome::Failed(_)),
    };
    format!("\nFailed runs: {} of {}.\n", report.runs.iter().filter(has_failed).count(), report.runs.len())
}

/// A table between its heading and a note, or nothing if it has no rows.
fn section(title: &str, head: &[&str], rows: Vec<Vec<String>>, note: &str) -> String {
    if rows.is_empty() { String::new() } else { format!("\n## {title}\n\n{}\n{note}", table(head, rows)) }
}

/// Says which of these systems ran without encryption.
fn encryption_note(report: &Report, systems: &[System]) -> String {
    if report.runs.iter().any(|run| run.system.encrypts() && !run.credentials) {
        return "This report has runs without keys or certificates. In those, only QUIC encrypts.\n".into();
    }
    encryption::note(systems.iter().map(|system| (system.name(), system.encrypts())))
}

fn detection(report: &Report, members: usize) -> String {
    let scenarios: Vec<Scenario> = Scenario::all().filter(|s| s.has_victims()).collect();
    let cell = |cell: &Cell| {
        let times = cell.times().map(median_and_range);
        let mut text = times.unwrap_or_else(|| "never".into());
        if let Some(views) = cell.views.filter(|views| *views > 1) {
            text.push_str(&format!(", up to {views} views"));
        }
        for (count, what) in
            [(cell.unnoticed, "not noticed"), (cell.false_reports, "healthy members not seen")]
        {
            if count > 0 {
                text.push_str(&format!(", {count} {what}"));
            }
        }
        text
    };
    let title = format!("Time until the last survivor knows, {members} members: median (range)");
    by_scenario(report, members, &title, &scenarios, cell)
}

/// Formats times as their median and range. A single time has no range.
pub(super) fn median_and_range(Spread { count, min, median, max, .. }: Spread) -> String {
    if count == 1 { time(median) } else { format!("{} ({} to {})", time(median), time(min), time(max)) }
}

/// Says what the cells of [`median_and_range`] show, for this many runs of each.
pub(super) fn samples_text(runs: u32) -> String {
    if runs == 1 { "One run of each".into() } else { format!("Medians and ranges of {runs} runs") }
}

fn name(report: &Report, scenario: Scenario) -> String {
    if scenario.is_several() {
        return format!("{} ({})", scenario.name(), report.settings.victims);
    }
    if scenario.is_heavy() {
        return format!("{} ({} GiB)", scenario.name(), report.settings.ballast);
    }
    scenario.name().to_owned()
}

fn loss(report: &Report, members: usize) -> String {
    let title = format!(
        "{} % loss for {} s, {members} members: how often a member stopped seeing a healthy one, in all runs",
        report.settings.loss_percent,
        report.settings.loss_for_ms / 1000
    );
    let cell = |cell: &Cell| cell.under_loss.map_or_else(|| "unknown".into(), |count| count.to_string());
    by_scenario(report, members, &title, &[Scenario::LossAll, Scenario::LossOne], cell)
}

/// A table with a row for each system, and a column for each scenario that was run.
fn by_scenario(
    report: &Report,
    members: usize,
    title: &str,
    scenarios: &[Scenario],
    result: impl Fn(&Cell) -> String,
) -> String {
    let mut heads: Vec<String> = scenarios.iter().map(|scenario| name(report, *scenario)).collect();
    let has_warnings = scenarios.contains(&Scenario::HostLoss);
    heads.extend(has_warnings.then(|| "warning of a lost host".into()));
    let heads: Vec<&str> = ["system"].into_iter().chain(heads.iter().map(String::as_str)).collect();
    let rows = report.systems(members, scenarios).into_iter().map(|system| {
        let cells = scenarios.iter().map(|scenario| match report.cell(members, *scenario, &system) {
            Cell { runs: 0, .. } => DASH.into(),
            cell => cell.marked(result(&cell)),
        });
        let warned = Spread::of(report.cell(members, Scenario::HostLoss, &system).warned_s);
        let warned = has_warnings.then(|| warned.map_or_else(|| DASH.into(), median_and_range));
        Vec::from_iter([system.name()].into_iter().chain(cells).chain(warned))
    });
    section(title, &heads, rows.collect(), &encryption_note(report, &report.systems(members, scenarios)))
}

/// A system's name beside its cost, which differs between the library and the program.
pub(super) fn cost_name(system: &System) -> String {
    match system {
        System::Gms(tuning) => tuning.label("gms library"),
        _ => system.name(),
    }
}

fn costs(report: &Report, members: usize) -> String {
    let rows = report.systems(members, &[Scenario::Idle]).into_iter().map(|system| {
        let cell = report.cell(members, Scenario::Idle, &system);
        let costs = COSTS.map(|(_, of)| cell.cost(of).map_or_else(|| DASH.into(), two_digits));
        [&[cell.marked(cost_name(&system))][..], &costs].concat()
    });
    let head = [&["system"][..], &COSTS.map(|(name, ..)| name)].concat();
    let note = encryption_note(report, &report.systems(members, &[Scenario::Idle]));
    section(&format!("Idle, {members} members, per member: medians"), &head, rows.collect(), &note)
}

/// One point of the curve.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Point {
    /// The system and its settings.
    pub(super) system: System,
    /// Bytes that a member sends per second.
    pub(super) bytes: f64,
    /// Seconds to notice a lost host.
    pub(super) seconds: f64,
    /// The system's name, marked if a run failed.
    row: String,
}

/// The points of the curve, in the order of systems.
pub(super) fn points(report: &Report) -> Vec<Point> {
    let mut points = Vec::new();
    for members in report.sizes() {
        for system in report.systems(members, &[Scenario::Curve]) {
            let cell = report.cell(members, Scenario::Curve, &system);
            let bytes = cell.cost(|idle| idle.bytes);
            if let (Some(bytes), Some(times)) = (bytes, cell.times()) {
                points.push(Point { row: cell.marked(system.name()), system, bytes, seconds: times.median });
            }
        }
    }
    points
}

fn curve(report: &Report) -> String {
    let row = |it: Point| vec![it.row, two_digits(it.bytes), time(it.seconds)];
    let rows = points(report).into_iter().map(row).collect();
    let head = ["system", "bytes/s", "host lost"];
    let note = encryption_note(report, &distinct(points(report).into_iter().map(|point| point.system)));
    section("Bytes against time to notice a lost host: medians", &head, rows, &note)
}

/// Lists the cases in which another system beats GMS with its defaults.
fn losses_of_gms(report: &Report) -> String {
    let of_size = |members| Scenario::all().map(move |scenario| lost(report, members, scenario));
    let lines: String = report.sizes().into_iter().flat_map(of_size).collect();
    if lines.is_empty() { lines } else { format!("\n## Where others do better than `gms`\n\n{lines}") }
}

fn lost(report: &Report, members: usize, scenario: Scenario) -> String {
    let (systems, mut lines) = (report.systems(members, &[scenario]), String::new());
    let Some(gms) = systems.iter().find(|system| system.is_gms()) else { return lines };
    for peer in systems.iter().filter(|system| !system.is_gms()) {
        let cells = [gms, peer].map(|system| report.cell(members, scenario, system));
        let mut compare = |what: &str, of: &dyn Fn(&Cell) -> Option<f64>, show: &dyn Fn(f64) -> String| {
            if let [Some(own), Some(other)] = cells.each_ref().map(of)
                && other < own
            {
                let (scenario, peer, own, other) = (scenario.name(), peer.name(), show(own), show(other));
                lines += &format!("- {scenario}, {members} members, {what}: {peer} {other}, gms {own}\n");
            }
        };
        if scenario.has_victims() {
            compare("time", &|cell| Some(cell.times()?.median), &time);
        }
        compare("healthy members not seen", &|cell| Some(cell.under_loss? as f64), &|count| {
            count.to_string()
        });
    }
    lines
}
