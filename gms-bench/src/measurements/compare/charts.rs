//! The charts, as SVG.

use std::ops::Range;

use plotters::prelude::*;

use super::markdown::{Point, points};
use super::report::{Report, Settings};
use super::scenario::Scenario;
use crate::harness::chart::{Bar, Panel};
use crate::harness::{Carrier, Failure, System, chart};

const SIZE: (u32, u32) = (960, 540);
const FONT: &str = "sans-serif";
/// Colours that can be told apart by almost everybody (Okabe and Ito).
const COLOURS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(213, 94, 0),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
    RGBColor(60, 60, 60),
];

/// Name and text of each chart that there are measurements for.
pub(super) fn draw(report: &Report) -> Result<Vec<(String, String)>, Failure> {
    let mut charts = Vec::new();
    let all: Vec<Scenario> = Scenario::ALL.into_iter().filter(|scenario| scenario.has_victims()).collect();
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
    }
    let points = points(report);
    if points.len() > 1 {
        charts.push(("bytes-against-time.svg".to_owned(), curve(&points)?));
    }
    Ok(charts)
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("a chart can't be drawn: {error}"))
}

fn colour_of(system: &System) -> RGBColor {
    match system {
        System::Gms(tuning) if tuning.carrier != Carrier::Udp => COLOURS[6],
        System::Gms(_) => COLOURS[0],
        System::Peer(peer) => COLOURS[1 + *peer as usize],
    }
}

/// The median of each system, a panel for each of `scenarios` that was run; the fastest system first.
fn times(
    report: &Report,
    members: usize,
    scenarios: &[Scenario],
    is_shown: impl Fn(&System) -> bool,
) -> Option<String> {
    let panels = scenarios.iter().filter_map(|scenario| {
        let systems = report.systems(members, &[*scenario]).into_iter();
        let mut bars: Vec<Bar> = systems
            .filter(&is_shown)
            .filter_map(|system| {
                let seconds = report.cell(members, *scenario, &system).times()?.median;
                Some(Bar { name: system.name(), seconds, is_ours: system.is_gms() })
            })
            .collect();
        bars.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
        (!bars.is_empty()).then(|| Panel { title: title(*scenario, &report.settings), bars })
    });
    let panels: Vec<Panel> = panels.collect();
    let head = format!("Time until all survivors know, {members} members");
    (!panels.is_empty()).then(|| chart::draw(&head, &panels))
}

/// What happened, in words that need no explanation.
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

/// Bytes to the right, seconds upwards: nearer to the corner is better.
fn curve(points: &[Point]) -> Result<String, Failure> {
    let bytes: Vec<f64> = points.iter().map(|point| point.bytes).collect();
    let seconds: Vec<f64> = points.iter().map(|point| point.seconds).collect();
    let mut svg = String::new();
    {
        let root = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        root.fill(&WHITE).map_err(failed)?;
        let mut chart = ChartBuilder::on(&root)
            .caption("What a member sends, and how soon a lost host is noticed", (FONT, 22))
            .margin(16)
            .x_label_area_size(50)
            .y_label_area_size(70)
            .build_cartesian_2d(span(&bytes).log_scale(), span(&seconds).log_scale())
            .map_err(failed)?;
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .x_desc("bytes per second and member, idle")
            .y_desc("seconds")
            .label_style((FONT, 14))
            .draw()
            .map_err(failed)?;
        for is_lean in [false, true] {
            let is_on_line = |system: &System| match system {
                System::Gms(tuning) => {
                    tuning.carrier == Carrier::Udp && tuning.recipients.is_some() == is_lean
                }
                System::Peer(_) => false,
            };
            let mut line: Vec<(f64, f64)> =
                points.iter().filter(|p| is_on_line(&p.system)).map(|p| (p.bytes, p.seconds)).collect();
            line.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
            let colour = if is_lean { COLOURS[5] } else { COLOURS[0] };
            let name = if is_lean { "gms, fewest heartbeats" } else { "gms" };
            chart
                .draw_series(LineSeries::new(line, colour.stroke_width(2)))
                .map_err(failed)?
                .label(name)
                .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(2)));
        }
        chart
            .configure_series_labels()
            .position(SeriesLabelPosition::LowerLeft)
            .border_style(BLACK.mix(0.3))
            .label_font((FONT, 14))
            .draw()
            .map_err(failed)?;
        let labelled = points.iter().map(|point| {
            let colour = colour_of(&point.system);
            EmptyElement::at((point.bytes, point.seconds))
                + Circle::new((0, 0), 5, colour.filled())
                + Text::new(label(&point.system), (8, -6), (FONT, 12).into_font())
        });
        chart.draw_series(labelled).map_err(failed)?;
        root.present().map_err(failed)?;
    }
    Ok(svg)
}

/// Of GMS, the lines say what it is and round values of T are enough; more labels would cover each other.
fn label(system: &System) -> String {
    match system {
        System::Gms(tuning) if tuning.carrier == Carrier::Udp => match tuning.member_timeout_ms {
            ms if ms % 500 != 0 => String::new(),
            ms => format!("T {} s", ms as f64 / 1000.0),
        },
        _ => system.name(),
    }
}

/// A range around the values, with some room on both sides.
fn span(values: &[f64]) -> Range<f64> {
    let least = values.iter().copied().fold(f64::INFINITY, f64::min);
    let most = values.iter().copied().fold(0.0, f64::max);
    (least / 1.5).max(1e-4)..most * 1.5
}
