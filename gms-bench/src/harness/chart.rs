//! Bar charts of how long it took to notice a fault.
//!
//! Written as text, because a README is read in light and in dark: the style follows the reader's theme.

use std::fmt::Write as _;

/// Bars under one heading.
pub(crate) struct Panel {
    /// The fault.
    pub(crate) title: String,
    /// Drawn from the top.
    pub(crate) bars: Vec<Bar>,
}

/// One system.
pub(crate) struct Bar {
    /// The system's name.
    pub(crate) name: String,
    /// The median.
    pub(crate) seconds: f64,
    /// Whether it stands out.
    pub(crate) is_ours: bool,
}

const MARGIN: usize = 24;
const PANEL_WIDTH: usize = 560;
const NAME_WIDTH: usize = 110;
/// Room for the time behind the longest bar.
const TIME_WIDTH: usize = 70;
const HEAD_HEIGHT: usize = 48;
const TITLE_HEIGHT: usize = 30;
const BAR_STEP: usize = 26;
const BAR_HEIGHT: usize = 16;
const PANEL_GAP: usize = 22;

/// GitHub's own colours, so that the chart sits in its pages.
pub(crate) const STYLE: &str = "\
text { font: 14px -apple-system, 'Segoe UI', 'Noto Sans', Helvetica, Arial, sans-serif; fill: #1f2328 }
.head { font-size: 17px; font-weight: 600 }
.title { font-weight: 600 }
.name { text-anchor: end }
.card { fill: #ffffff; stroke: #d1d9e0 }
.other { fill: #afb8c1 }
.ours { fill: #0969da }
.zero { stroke: #818b98 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .card { fill: #0d1117; stroke: #3d444d }
  .other { fill: #656c76 }
  .ours { fill: #4493f8 }
  .zero { stroke: #9198a1 }
}
";

/// The chart: all panels on one scale, in two columns if there are more than two.
pub(crate) fn draw(head: &str, panels: &[Panel]) -> String {
    let columns = if panels.len() > 2 { 2 } else { 1 };
    let longest = panels.iter().flat_map(|panel| &panel.bars).map(|bar| bar.seconds).fold(0.0, f64::max);
    let rows: Vec<&[Panel]> = panels.chunks(columns).collect();
    let heights: Vec<usize> = rows.iter().map(|row| row.iter().map(height).max().unwrap_or(0)).collect();
    let width = MARGIN * (columns + 1) + PANEL_WIDTH * columns;
    let total = HEAD_HEIGHT + heights.iter().map(|height| height + PANEL_GAP).sum::<usize>();
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{total}\" viewBox=\"0 0 {width} {total}\">\n\
         <style>\n{STYLE}</style>\n\
         <rect class=\"card\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n\
         <text class=\"head\" x=\"{MARGIN}\" y=\"33\">{head}</text>\n",
        width - 1,
        total - 1,
    );
    let mut top = HEAD_HEIGHT;
    for (row, height) in rows.iter().zip(&heights) {
        for (column, panel) in row.iter().enumerate() {
            let left = MARGIN + column * (PANEL_WIDTH + MARGIN);
            draw_panel(&mut svg, panel, left, top, longest);
        }
        top += height + PANEL_GAP;
    }
    svg.push_str("</svg>\n");
    svg
}

fn height(panel: &Panel) -> usize {
    TITLE_HEIGHT + BAR_STEP * panel.bars.len()
}

fn draw_panel(svg: &mut String, panel: &Panel, left: usize, top: usize, longest: f64) {
    let zero = left + NAME_WIDTH;
    let room = (PANEL_WIDTH - NAME_WIDTH - TIME_WIDTH) as f64;
    let mut add = |line: String| writeln!(svg, "{line}").expect("a string takes everything");
    add(format!("<text class=\"title\" x=\"{left}\" y=\"{}\">{}</text>", top + 18, panel.title));
    for (place, bar) in panel.bars.iter().enumerate() {
        let y = top + TITLE_HEIGHT + place * BAR_STEP;
        let base = y + 13;
        // A time that is too short for a bar still leaves a mark.
        let width = (bar.seconds / longest * room).max(2.0);
        let class = if bar.is_ours { "ours" } else { "other" };
        let weight = if bar.is_ours { " title" } else { "" };
        let (name, time) = (&bar.name, short(bar.seconds));
        add(format!("<text class=\"name{weight}\" x=\"{}\" y=\"{base}\">{name}</text>", zero - 10));
        add(format!(
            "<rect class=\"{class}\" x=\"{zero}\" y=\"{y}\" width=\"{width:.1}\" height=\"{BAR_HEIGHT}\"/>"
        ));
        let behind = zero as f64 + width + 8.0;
        add(format!("<text class=\"time{weight}\" x=\"{behind:.1}\" y=\"{base}\">{time}</text>"));
    }
    let bottom = top + TITLE_HEIGHT + panel.bars.len() * BAR_STEP - (BAR_STEP - BAR_HEIGHT) + 4;
    add(format!(
        "<line class=\"zero\" x1=\"{zero}\" x2=\"{zero}\" y1=\"{}\" y2=\"{bottom}\"/>",
        top + TITLE_HEIGHT - 4
    ));
}

/// A time to read at a glance.
fn short(seconds: f64) -> String {
    match seconds {
        ..1.0 => format!("{:.0} ms", seconds * 1e3),
        ..10.0 => format!("{seconds:.1} s"),
        _ => format!("{seconds:.0} s"),
    }
}
