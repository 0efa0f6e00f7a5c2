//! The table that ends `cargo bench -p gms-bench`, with UDP beside QUIC.
//!
//! The benchmarks hand it the samples that they give to criterion. Criterion's own files would also
//! hold the results of earlier runs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::{Carrier, DASH, Spread};

/// The number of samples of each case, which is the fewest that criterion allows.
pub const SAMPLES: usize = 10;
/// The line above the table.
pub const INTRODUCTION: &str = "Medians and ranges, on loopback with default settings.";

/// What a row shows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, strum::Display)]
#[non_exhaustive]
pub enum Figure {
    /// From SIGKILL until all survivors have removed the member.
    #[strum(to_string = "kill to removal, ms")]
    Kill,
    /// From SIGSTOP until all survivors have warned of the member.
    #[strum(to_string = "freeze to warning, ms")]
    Warning,
    /// From SIGSTOP until all survivors have removed the member.
    #[strum(to_string = "freeze to removal, ms")]
    Freeze,
    /// A sample is the time for one heartbeat to each member.
    #[strum(to_string = "heartbeats a second")]
    Heartbeats,
}

/// The samples of each figure, size and transport.
#[derive(Debug, Default)]
pub struct Summary(BTreeMap<(Figure, usize), BTreeMap<Carrier, Vec<Duration>>>);

impl Summary {
    /// Adds a sample.
    pub fn add(&mut self, figure: Figure, members: usize, carrier: Carrier, time: Duration) {
        self.0.entry((figure, members)).or_default().entry(carrier).or_default().push(time);
    }

    /// The table in Markdown, aligned for a terminal. It is empty if no case ran.
    pub fn text(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        let mut rows = vec![["", "members", "UDP", "QUIC"].map(String::from)];
        for (&(figure, members), samples) in &self.0 {
            let cell = |carrier| cell(figure, members, samples.get(&carrier)?);
            let [udp, quic] = Carrier::ALL.map(|carrier| cell(carrier).unwrap_or_else(|| DASH.into()));
            rows.push([figure.to_string(), members.to_string(), udp, quic]);
        }
        let widths =
            [0, 1, 2, 3].map(|at| rows.iter().map(|row| row[at].chars().count()).fold(0, usize::max));
        rows.insert(1, widths.map(|width| "-".repeat(width)));
        let line = |row: &[String; 4]| {
            row.iter().zip(widths).map(|(cell, width)| format!("| {cell:width$} ")).collect::<String>()
                + "|\n"
        };
        format!("{INTRODUCTION}\n\n{}", rows.iter().map(line).collect::<String>())
    }
}

fn cell(figure: Figure, members: usize, times: &[Duration]) -> Option<String> {
    let value = |time: &Duration| match figure {
        Figure::Heartbeats => members as f64 / time.as_secs_f64(),
        _ => time.as_secs_f64() * 1e3,
    };
    // The earlier samples are criterion's warm-up.
    let Spread { median, min, max, .. } = Spread::of(times.iter().rev().take(SAMPLES).map(value))?;
    let decimals = usize::from(median < 100.0);
    Some(format!("{median:.decimals$} ({min:.decimals$} to {max:.decimals$})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_leaves_out_the_warm_up() {
        let mut summary = Summary::default();
        assert_eq!(summary.text(), "");
        summary.add(Figure::Heartbeats, 100, Carrier::Quic, Duration::from_millis(200));
        for ms in [900].into_iter().chain(1..=10) {
            summary.add(Figure::Kill, 10, Carrier::Udp, Duration::from_millis(ms));
        }
        let table = "
|                     | members | UDP               | QUIC             |
| ------------------- | ------- | ----------------- | ---------------- |
| kill to removal, ms | 10      | 5.5 (1.0 to 10.0) | –                |
| heartbeats a second | 100     | –                 | 500 (500 to 500) |
";
        assert_eq!(summary.text(), format!("{INTRODUCTION}\n{table}"));
    }
}
