//! The chart of a comparison. The times span five powers of ten, so it has dots on a logarithmic axis.

use super::OURS;
use super::report::{Case, LEGEND, PATIENCE, Report, Row};
use crate::harness::chart::STYLE;

const MARGIN: usize = 24;
const HEAD_HEIGHT: usize = 52;
const NAME_WIDTH: usize = 146;
const PANEL_WIDTH: usize = 350;
const DECADE_WIDTH: f64 = 52.0;
const LINE: usize = 20;
const TICKS: [(f64, &str); 5] =
    [(1.0, "1 ms"), (10.0, "10 ms"), (100.0, "0.1 s"), (1e3, "1 s"), (1e4, "10 s")];

/// A panel for each case, in two columns.
pub(super) fn draw(report: &Report) -> String {
    let (mut lines, mut y) = (Vec::new(), LINE);
    for group in report.rows.chunk_by(|a, b| a.settings == b.settings) {
        lines.extend(group.iter().zip((y + LINE..).step_by(LINE)));
        y += group.len() * LINE + LINE / 2;
    }
    let panel_height = y + 2 * LINE;
    let mut panels = String::new();
    for (index, case) in report.cases().enumerate() {
        let (left, top) =
            (MARGIN + NAME_WIDTH + index % 2 * PANEL_WIDTH, HEAD_HEIGHT + index / 2 * panel_height);
        panels += &format!("<g transform=\"translate({left} {top})\">\n{}", axis(case, y));
        for (row, y) in &lines {
            if index % 2 == 0 {
                panels += &format!(
                    "<text class=\"name{}\" x=\"-12\" y=\"{y}\">{}</text>\n",
                    weight(row),
                    row.name()
                );
            }
            panels += &dot(row, case, *y);
        }
        panels += "</g>\n";
    }
    let width = MARGIN + NAME_WIDTH + 2 * PANEL_WIDTH;
    let foot = HEAD_HEIGHT + report.cases().count().div_ceil(2) * panel_height + LINE / 2;
    let height = foot + LINE;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\">\n\
         <style>\n{STYLE}.small {{ font-size: 12px; opacity: 0.75 }}\n</style>\n\
         <rect class=\"card\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n\
         <text class=\"head\" x=\"{MARGIN}\" y=\"33\">Time until the job runs on another host</text>\n{panels}\
         <text class=\"small\" x=\"{MARGIN}\" y=\"{foot}\">Medians and ranges, on a logarithmic scale. {LEGEND}</text>\n\
         </svg>\n",
        width - 1,
        height - 1,
    )
}

fn axis(case: Case, bottom: usize) -> String {
    let tick = |(ms, label)| {
        let (x, below) = (x_of(ms), bottom + 14);
        format!(
            "<line class=\"zero\" opacity=\"0.2\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"24\" y2=\"{bottom}\"/>\n\
             <text class=\"small\" text-anchor=\"middle\" x=\"{x:.1}\" y=\"{below}\">{label}</text>\n"
        )
    };
    format!("<text class=\"title\" y=\"14\">{}</text>\n{}", case.title(), TICKS.map(tick).concat())
}

fn dot(row: &Row, case: Case, y: usize) -> String {
    let Some(cell) = row.cell(case) else {
        return format!("<text class=\"small\" x=\"6\" y=\"{y}\">not measured</text>\n");
    };
    let class = if row.system == OURS { "ours" } else { "other" };
    let [min, median, max] = [cell.spread.min, cell.spread.median, cell.spread.max].map(x_of);
    format!(
        "<rect class=\"{class}\" x=\"{min:.1}\" y=\"{}\" width=\"{:.1}\" height=\"2\"/>\n\
         <circle class=\"{class}\" cx=\"{median:.1}\" cy=\"{}\" r=\"5\"/>\n\
         <text class=\"time{}\" x=\"{:.1}\" y=\"{y}\">{}</text>\n",
        y - 6,
        max - min,
        y - 5,
        weight(row),
        max + 10.0,
        cell.text(),
    )
}

fn weight(row: &Row) -> &'static str {
    if row.system == OURS { " title" } else { "" }
}

fn x_of(ms: f64) -> f64 {
    ms.clamp(1.0, PATIENCE.as_secs_f64() * 1e3).log10() * DECADE_WIDTH
}
