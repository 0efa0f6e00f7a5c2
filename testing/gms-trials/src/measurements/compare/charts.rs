//! Draws the SVG charts of `gms-bench compare`.
//!
//! Bar charts show how long each system takes to detect each fault, and what it costs. A scatter plot, the *curve*,
//! shows the trade between idle traffic and detection time. In its labels, T is GMS's member
//! timeout.

use super::markdown::{COSTS, Point, cost_name, points};
use super::report::{Report, Settings};
use super::scenario::Scenario;
use crate::harness::chart::{self, Dot, Entry, Panel};
use crate::harness::{Carrier, System, two_digits};

/// Returns the file name and the SVG text of each chart that has data.
pub(super) fn draw(report: &Report) -> Vec<(String, String)> {
    let mut charts = Vec::new();
    let all: Vec<Scenario> = Scenario::all().filter(|scenario| scenario.has_victims()).collect();
    for members in report.sizes() {
        let is_plain = |system: &System| !system.is_gms() || system.name() == "gms";
        let is_readable = |system: &System| !system.name().contains("recipients");
        let is_compared = report.systems(members, &all).iter().any(|system| !system.is_gms());
        let glance = || times(report, members, &[Scenario::Crash, Scenario::HostLoss], is_plain);
        charts.extend(
            is_compared.then(glance).flatten().map(|svg| (format!("at-a-glance-{members}.svg"), svg)),
        );
        let full = times(report, members, &all, is_readable);
        charts.extend(full.map(|svg| (format!("time-to-notice-{members}.svg"), svg)));
        charts.extend(costs(report, members).map(|svg| (format!("idle-cost-{members}.svg"), svg)));
    }
    let points = points(report);
    if points.len() > 1 {
        charts.push(("bytes-against-time.svg".to_owned(), curve(&points)));
    }
    charts
}

/// Draws median detection times, fastest system first, with a panel for each scenario that was run.
fn times(
    report: &Report,
    members: usize,
    scenarios: &[Scenario],
    is_shown: impl Fn(&System) -> bool,
) -> Option<String> {
    let panels = scenarios.iter().filter_map(|scenario| {
        let entry = |system: System| {
            let times = report.cell(members, *scenario, &system).times()?;
            let mut entry = Entry::new(system.name(), times, system.is_gms());
            entry.label += plaintext_mark(report, members, *scenario, &system);
            Some(entry)
        };
        let systems = report.systems(members, &[*scenario]).into_iter();
        let mut entries: Vec<Entry> = systems.filter(&is_shown).filter_map(entry).collect();
        entries.sort_by(|a, b| a.seconds[1].total_cmp(&b.seconds[1]));
        (!entries.is_empty()).then(|| Panel { title: title(*scenario, &report.settings), entries })
    });
    let panels: Vec<Panel> = panels.collect();
    let head = format!("Time until all survivors know, {members} members");
    (!panels.is_empty()).then(|| chart::bars(&head, &panels))
}

/// Draws the median idle costs, cheapest system first, with a panel for each kind.
fn costs(report: &Report, members: usize) -> Option<String> {
    let panels = COSTS.into_iter().filter_map(|(title, of)| {
        let cost = |system| Some((report.cell(members, Scenario::Idle, &system).cost(of)?, system));
        let mut costs =
            Vec::from_iter(report.systems(members, &[Scenario::Idle]).into_iter().filter_map(cost));
        costs.sort_by(|a, b| a.0.total_cmp(&b.0));
        let most = costs.last()?.0.max(f64::MIN_POSITIVE);
        let entry = |(cost, system): (f64, System)| Entry {
            name: cost_name(&system),
            // The panels have different units, so each bar is a share of its panel's longest.
            seconds: [cost / most; 3],
            label: two_digits(cost) + plaintext_mark(report, members, Scenario::Idle, &system),
            is_ours: system.is_gms(),
        };
        Some(Panel { title: title.into(), entries: costs.into_iter().map(entry).collect() })
    });
    let panels = Vec::from_iter(panels);
    (!panels.is_empty())
        .then(|| chart::bars(&format!("What an idle member costs, {members} members"), &panels))
}

fn plaintext_mark(report: &Report, members: usize, scenario: Scenario, system: &System) -> &'static str {
    if report.encrypted(members, &[scenario], system) { "" } else { ", not encrypted" }
}

/// Describes a scenario for readers who don't know its name.
fn title(scenario: Scenario, settings: &Settings) -> String {
    let Settings { victims, ballast, .. } = settings;
    match scenario {
        Scenario::Crash => "One process is killed".to_owned(),
        Scenario::CrashCoordinator => "The coordinator is killed".to_owned(),
        Scenario::CrashSeveral => format!("{victims} processes are killed at once"),
        Scenario::CrashHeavy => format!("A process with {ballast} GiB is killed"),
        Scenario::CrashDump => format!("A process with {ballast} GiB aborts and writes a core dump"),
        Scenario::Hang => "One process hangs".to_owned(),
        Scenario::HangKilled => "One process hangs, GMS with --hang-timeout 200ms".to_owned(),
        Scenario::HostLoss => "One machine drops off the network".to_owned(),
        Scenario::HostLossSeveral => format!("{victims} machines drop off the network at once"),
        Scenario::Idle | Scenario::LossAll | Scenario::LossOne | Scenario::Curve => {
            scenario.name().to_owned()
        }
    }
}

/// Plots detection time against idle traffic. The lower left corner is best.
fn curve(points: &[Point]) -> String {
    let dot = |Point { system, bytes, seconds, .. }: &Point| {
        let (line, label) = match system {
            // The line names the setting, and round values of T are enough. More labels would
            // overlap.
            System::Gms(tuning) if tuning.carrier == Carrier::Udp => (
                Some(if tuning.recipients.is_some() { "gms, fewest heartbeats" } else { "gms" }),
                match tuning.member_timeout_ms {
                    ms if ms % 500 != 0 => String::new(),
                    ms => format!("T {} s", ms as f64 / 1000.0),
                },
            ),
            _ => (None, system.name()),
        };
        Dot { x: *bytes, seconds: *seconds, label, line, is_ours: system.is_gms() }
    };
    let head = "What a member sends, and how soon a lost host is noticed";
    chart::scatter(head, "Bytes per second and idle member.", points.iter().map(dot).collect())
}
