//! The table that ends `cargo bench -p gms-bench`, with a column for each transport.
//!
//! The benchmarks hand it the samples that they give to criterion. Criterion's own files would also
//! hold the results of earlier runs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::{DASH, Spread, time, two_digits};

/// The number of samples of each case, which is the fewest that criterion allows.
pub const SAMPLES: usize = 10;
/// The text above the table.
pub const INTRODUCTION: &str = "\
Medians and ranges of ten samples, on loopback with default settings. UDP has a key, and QUIC has
certificates. Each transport runs alone.";
/// The text below a table that shows throughput.
const THROUGHPUT: &str = "\
Throughput is what one member receives, records and answers in a second of its own CPU time, with
that many peers.";

/// What a row shows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, strum::Display)]
#[non_exhaustive]
pub enum Figure {
    /// From SIGKILL until all survivors have removed the member.
    #[strum(to_string = "kill to removal")]
    Kill,
    /// From SIGSTOP until all survivors have warned of the member.
    #[strum(to_string = "freeze to warning")]
    Warning,
    /// From SIGSTOP until all survivors have removed the member.
    #[strum(to_string = "freeze to removal")]
    Freeze,
    /// A sample is a member's CPU time for as many heartbeats as it has peers.
    #[strum(to_string = "throughput, heartbeats a second")]
    Throughput,
}

/// The samples of each figure, size and transport.
#[derive(Debug, Default)]
pub struct Summary {
    /// The transports' headings, in the order of their first samples.
    columns: Vec<&'static str>,
    rows: BTreeMap<(Figure, usize), BTreeMap<&'static str, Vec<Duration>>>,
}

impl Summary {
    /// Sets the samples of one cell. `column` is the transport's heading.
    pub fn add(&mut self, figure: Figure, members: usize, column: &'static str, samples: &[Duration]) {
        if !self.columns.contains(&column) {
            self.columns.push(column);
        }
        self.rows.entry((figure, members)).or_default().insert(column, samples.into());
    }

    /// The table in Markdown, aligned for a terminal. It is empty if no case ran.
    pub fn text(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let mut rows =
            vec![Vec::from_iter(["", "members"].iter().chain(&self.columns).map(|it| (*it).to_owned()))];
        for (&(figure, members), samples) in &self.rows {
            let cell = |column| cell(figure, members, samples.get(column)?);
            let cells = self.columns.iter().map(|column| cell(column).unwrap_or_else(|| DASH.into()));
            rows.push([figure.to_string(), members.to_string()].into_iter().chain(cells).collect());
        }
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).fold(0, usize::max);
        let widths = Vec::from_iter((0..rows[0].len()).map(width));
        rows.insert(1, widths.iter().map(|width| "-".repeat(*width)).collect());
        let line = |row: &Vec<String>| {
            row.iter().zip(&widths).map(|(cell, &width)| format!("| {cell:width$} ")).collect::<String>()
                + "|\n"
        };
        let has_throughput = self.rows.keys().any(|(figure, _)| *figure == Figure::Throughput);
        let note = if has_throughput { format!("\n{THROUGHPUT}\n") } else { String::new() };
        format!("{INTRODUCTION}\n\n{}{note}", rows.iter().map(line).collect::<String>())
    }
}

fn cell(figure: Figure, members: usize, samples: &[Duration]) -> Option<String> {
    let seconds = samples.iter().map(Duration::as_secs_f64);
    let (spread, text): (_, fn(f64) -> String) = match figure {
        Figure::Throughput => (Spread::of(seconds.map(|seconds| members as f64 / seconds))?, rate),
        _ => (Spread::of(seconds)?, time),
    };
    Some(format!("{} ({} to {})", text(spread.median), text(spread.min), text(spread.max)))
}

/// Formats a rate with two significant digits, and sets off the thousands of a long one.
fn rate(per_second: f64) -> String {
    let mut text = two_digits(per_second);
    if per_second >= 1000.0 && text.len() > 4 {
        (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ' '));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_measured_transport_gets_a_column() {
        let mut summary = Summary::default();
        assert_eq!(summary.text(), "");
        summary.add(Figure::Throughput, 100, "UDP", &[Duration::from_millis(200)]);
        summary.add(Figure::Kill, 10, "TCP", &[5331, 1000, 12_600].map(Duration::from_micros));
        let table = "
|                                 | members | UDP              | TCP                      |
| ------------------------------- | ------- | ---------------- | ------------------------ |
| kill to removal                 | 10      | –                | 5.3 ms (1.0 ms to 13 ms) |
| throughput, heartbeats a second | 100     | 500 (500 to 500) | –                        |
";
        assert_eq!(summary.text(), format!("{INTRODUCTION}\n{table}\n{THROUGHPUT}\n"));
    }

    #[test]
    fn rates_have_two_significant_digits() {
        let rates = [4913.0, 9990.0, 477_342.0, 1_250_001.0].map(rate);
        assert_eq!(rates, ["4900", "10 000", "480 000", "1 300 000"]);
    }
}
