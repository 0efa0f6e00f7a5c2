//! Draws the charts of all reports as SVG.
//!
//! The text is written directly, so that it can carry a style sheet. With that, a chart follows the
//! reader's light or dark theme.

use super::{Spread, time};

/// A group of entries under one heading, drawn from top to bottom.
#[derive(Debug)]
pub struct Panel {
    /// The heading.
    pub title: String,
    /// One for each system.
    pub entries: Vec<Entry>,
}

/// The times of one system.
#[derive(Debug)]
pub struct Entry {
    /// The system's name.
    pub name: String,
    /// The minimum, the median and the maximum.
    pub seconds: [f64; 3],
    /// The text beside its bar.
    pub label: String,
    /// Whether this is GMS, which is highlighted.
    pub is_ours: bool,
}

impl Entry {
    /// An entry that is labelled with its median.
    pub fn new(name: String, Spread { min, median, max, .. }: Spread, is_ours: bool) -> Self {
        Self { name, seconds: [min, median, max], label: time(median), is_ours }
    }
}

/// One point of [`scatter`].
#[derive(Debug)]
pub struct Dot {
    /// Its place on the horizontal axis.
    pub x: f64,
    /// Its place on the vertical axis.
    pub seconds: f64,
    /// The text beside it.
    pub label: String,
    /// The name of the line that joins it to others.
    pub line: Option<&'static str>,
    /// Whether it shows GMS.
    pub is_ours: bool,
}

const MARGIN: f64 = 24.0;
const HEAD_HEIGHT: f64 = 48.0;
const LINE_HEIGHT: f64 = 24.0;
/// The width of the longest bar, and the least room for the label after it, in pixels.
const ROOM: f64 = 280.0;
const LABEL_WIDTH: f64 = 100.0;
const COLUMN_WIDTH: f64 = 52.0;

/// Uses GitHub's colours, so that a chart matches the page around it.
const STYLE: &str = "\
text { font: 14px -apple-system, 'Segoe UI', 'Noto Sans', Helvetica, Arial, sans-serif; fill: #1f2328 }
.head { font-size: 17px; font-weight: 600 }
.title { font-weight: 600 }
.small { font-size: 12px; opacity: 0.75 }
.middle { text-anchor: middle }
.name { text-anchor: end }
.card { fill: #ffffff; stroke: #d1d9e0 }
.other { fill: #afb8c1 }
.ours { fill: #0969da }
.zero { stroke: #818b98 }
.range { fill: #1f2328 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .card { fill: #0d1117; stroke: #3d444d }
  .other { fill: #656c76 }
  .ours { fill: #4493f8 }
  .zero { stroke: #9198a1 }
  .range { fill: #f0f6fc }
}
";

/// Draws the medians as bars, all on one scale.
pub fn bars(head: &str, panels: &[Panel]) -> String {
    let longest = panels.iter().flat_map(|panel| &panel.entries).map(|it| it.seconds[1]).fold(0.0, f64::max);
    grid(head, "", panels, &[(0.0, "")], |entry| {
        // A time that is too short for a bar still leaves a mark.
        let width = (entry.seconds[1] / longest * ROOM).max(2.0);
        (format!(r#"<rect y="-13" width="{width:.1}" height="16"/>"#), width)
    })
}

/// Draws medians as bars and ranges as lines. Each panel has its own scale, so their units may differ.
pub(crate) fn bars_by_panel(head: &str, mut panels: Vec<Panel>, note: &str) -> String {
    for panel in &mut panels {
        let most = largest(&panel.entries);
        for entry in &mut panel.entries {
            entry.seconds = entry.seconds.map(|value| value / most);
        }
    }
    let foot = format!("Bars are medians, and lines are ranges. Each panel has its own scale. {note}");
    grid(head, &foot, &panels, &[(0.0, "")], |entry| {
        let [min, median, max] = entry.seconds.map(|share| share * ROOM);
        let bar = format!(r#"<rect y="-13" width="{median:.1}" height="16"/>"#);
        let length = max - min;
        let range = format!(r#"<rect class="range" x="{min:.1}" y="-6" width="{length:.1}" height="2"/>"#);
        (bar + &range, max)
    })
}

/// Draws medians as columns and ranges as lines, all on one scale. The panels form the horizontal axis.
pub(crate) fn columns(head: &str, panels: &[Panel], note: &str) -> String {
    let most = largest(panels.iter().flat_map(|panel| &panel.entries));
    let base = HEAD_HEIGHT + 1.5 * LINE_HEIGHT + ROOM;
    let upright = |class: &str, middle: f64, width: f64, top: f64, bottom: f64| {
        let x = middle - width / 2.0;
        let height = bottom - top;
        format!(r#"<rect class="{class}" x="{x:.1}" y="{top:.1}" width="{width}" height="{height:.1}"/>"#)
    };
    let mut svg = String::new();
    let mut left = 2.0 * MARGIN;
    for panel in panels {
        let start = left;
        for entry in &panel.entries {
            let room = (7.0 * entry.name.len() as f64).max(COLUMN_WIDTH + 16.0);
            let middle = left + room / 2.0;
            let [min, median, max] = entry.seconds.map(|value| base - value / most * ROOM);
            let class = if entry.is_ours { "ours" } else { "other" };
            svg += &upright(class, middle, COLUMN_WIDTH, median, base);
            svg += &upright("range", middle, 2.0, max, min);
            svg += &text("middle", middle, max - 6.0, &entry.label);
            svg += &text("small middle", middle, base + 16.0, &entry.name);
            left += room;
        }
        svg += &rule(1.0, &[(start, base), (left, base)]);
        svg += &text("title middle", f64::midpoint(start, left), base + 40.0, &panel.title);
        left += 2.0 * MARGIN;
    }
    let foot = format!("Columns are medians, and lines are ranges. {note}");
    card(head, &foot, left, base + 2.0 * LINE_HEIGHT, &svg)
}

/// The end of a scale for these entries. It is never zero.
fn largest<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> f64 {
    entries.into_iter().map(|entry| entry.seconds[2]).fold(f64::MIN_POSITIVE, f64::max)
}

/// Draws medians and ranges on a logarithmic scale from 1 ms.
pub fn ranges(head: &str, panels: &[Panel], note: &str) -> String {
    let x = |seconds: f64| (seconds * 1e3).max(1.0).log10() / 5.0 * ROOM;
    let ticks = [(0.001, "1 ms"), (0.01, "10 ms"), (0.1, "0.1 s"), (1.0, "1 s"), (10.0, "10 s")];
    let foot = format!("Medians and ranges, on a logarithmic scale. {note}");
    grid(head, &foot, panels, &ticks.map(|(seconds, label)| (x(seconds), label)), |entry| {
        let [min, median, max] = entry.seconds.map(x);
        let range = format!(r#"<rect x="{min:.1}" y="-6" width="{:.1}" height="2"/>"#, max - min);
        (format!(r#"{range}<circle cx="{median:.1}" cy="-5" r="5"/>"#), max + 2.0)
    })
}

/// Lays panels out, in two columns if there are more than two. `mark` returns an entry's shape and
/// its right end.
fn grid(
    head: &str,
    foot: &str,
    panels: &[Panel],
    ticks: &[(f64, &str)],
    mark: impl Fn(&Entry) -> (String, f64),
) -> String {
    let columns = if panels.len() > 2 { 2 } else { 1 };
    let names = panels.iter().flat_map(|panel| &panel.entries).map(|entry| entry.name.len());
    let name_width = 8.0 * names.max().unwrap_or(0) as f64 + 10.0;
    let labels = panels.iter().flat_map(|panel| &panel.entries).map(|entry| 7.0 * entry.label.len() as f64);
    let panel_width = name_width + ROOM + labels.fold(LABEL_WIDTH, f64::max) + MARGIN;
    let (mut svg, mut top) = (String::new(), HEAD_HEIGHT);
    for row in panels.chunks(columns) {
        for (column, panel) in row.iter().enumerate() {
            let left = MARGIN + column as f64 * panel_width;
            let (zero, mut y) = (left + name_width, top + LINE_HEIGHT);
            let bottom = y + LINE_HEIGHT * panel.entries.len() as f64 + 8.0;
            svg += &text("title", left, y - 4.0, &panel.title);
            svg.extend(ticks.iter().map(|(x, label)| upright_tick(zero + x, y + 6.0, bottom, label)));
            for entry in &panel.entries {
                y += LINE_HEIGHT;
                let (class, weight) = if entry.is_ours { ("ours", "title") } else { ("other", "") };
                let (shape, end) = mark(entry);
                svg += &text(&format!("name {weight}"), zero - 10.0, y, &entry.name);
                svg += &format!("<g class=\"{class}\" transform=\"translate({zero} {y})\">{shape}</g>\n");
                svg += &text(weight, zero + end + 8.0, y, &entry.label);
            }
        }
        top += LINE_HEIGHT * (row.iter().map(|panel| panel.entries.len()).max().unwrap_or(0) + 2) as f64;
    }
    card(head, foot, MARGIN + panel_width * columns as f64, top, &svg)
}

/// Draws times against another quantity, on logarithmic scales.
pub fn scatter(head: &str, x_title: &str, mut dots: Vec<Dot>) -> String {
    dots.sort_by(|a, b| a.line.cmp(&b.line).then(a.x.total_cmp(&b.x)));
    let (left, right, top, bottom) = (80.0, 900.0, HEAD_HEIGHT, 480.0);
    let (x, x_ticks) = log_axis(dots.iter().map(|dot| dot.x), left, right);
    let (y, y_ticks) = log_axis(dots.iter().map(|dot| dot.seconds), bottom, top);
    let mut svg =
        String::from_iter(x_ticks.iter().map(|at| upright_tick(x(*at), top, bottom, &at.to_string())));
    for seconds in y_ticks {
        svg += &rule(0.3, &[(left, y(seconds)), (right, y(seconds))]);
        svg += &text("small name", left - 6.0, y(seconds) + 4.0, &format!("{seconds} s"));
    }
    for line in dots.chunk_by(|a, b| a.line == b.line) {
        let points: Vec<_> = line.iter().map(|dot| (x(dot.x), y(dot.seconds))).collect();
        if let (Some(name), Some((x, y))) = (line[0].line, points.last()) {
            svg += &(rule(1.0, &points) + &text("title name", *x, y + 22.0, name));
        }
        for (dot, (x, y)) in line.iter().zip(points) {
            let class = if dot.is_ours { "ours" } else { "other" };
            svg += &format!("<circle class=\"{class}\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"5\"/>\n");
            svg += &text("small", x + 8.0, y - 6.0, &dot.label);
        }
    }
    card(head, &format!("{x_title} Both scales are logarithmic."), right + 60.0, bottom + LINE_HEIGHT, &svg)
}

/// Returns the position of a value between `from` and `to`, and the round values that lie on the
/// axis.
fn log_axis(
    values: impl Iterator<Item = f64> + Clone,
    from: f64,
    to: f64,
) -> (impl Fn(f64) -> f64, Vec<f64>) {
    let least = (values.clone().fold(f64::INFINITY, f64::min) / 1.5).max(1e-4);
    let most = values.fold(least, f64::max) * 1.5;
    // Dividing last keeps 0.05 from printing with a rounding error.
    let round = (0..12).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power) / 1e4));
    let position = move |value: f64| from + (to - from) * (value.max(least) / least).log(most / least);
    (position, round.filter(|value| (least..most).contains(value)).collect())
}

fn upright_tick(x: f64, top: f64, bottom: f64, label: &str) -> String {
    rule(0.3, &[(x, top), (x, bottom)]) + &text("small middle", x, bottom + 14.0, label)
}

fn rule(opacity: f64, points: &[(f64, f64)]) -> String {
    let points: String = points.iter().map(|(x, y)| format!("{x:.1},{y:.1} ")).collect();
    format!("<polyline class=\"zero\" fill=\"none\" opacity=\"{opacity}\" points=\"{points}\"/>\n")
}

fn text(class: &str, x: f64, y: f64, text: &str) -> String {
    format!("<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{text}</text>\n")
}

/// Frames `body`, which ends at `bottom`.
fn card(head: &str, foot: &str, width: f64, bottom: f64, body: &str) -> String {
    let height = if foot.is_empty() { bottom } else { bottom + 1.5 * LINE_HEIGHT };
    // A letter of the small font is about 6 pixels wide.
    let width = width.max(2.0 * MARGIN + 6.0 * foot.len() as f64);
    let texts = text("head", MARGIN, 33.0, head) + &text("small", MARGIN, height - 14.0, foot);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\">\n\
         <style>\n{STYLE}</style>\n\
         <rect class=\"card\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n{texts}{body}</svg>\n",
        width - 1.0,
        height - 1.0,
    )
}
