//! The tables that end `cargo bench -p gms-bench`, and the chart of throughput.
//!
//! The benchmarks hand it the samples that they give to criterion. Criterion's own files would also
//! hold the results of earlier runs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::chart::{self, Entry, Panel};
use crate::harness::{DASH, Spread, align, table, time, two_digits};

/// The number of samples of each case, which is the fewest that criterion allows.
pub const SAMPLES: usize = 10;
/// The file for [`Summary::chart`], in criterion's folder.
pub const THROUGHPUT_CHART: &str = "throughput.svg";
/// The text above the table.
pub const INTRODUCTION: &str = "\
Medians and ranges of ten samples, on loopback with default settings. UDP has a key, and QUIC has
certificates. Each transport runs alone.";
/// The text below a table that shows throughput.
const THROUGHPUT: &str = "\
Throughput is what one member receives, records and answers in a second of its own CPU time, with
that many peers. A voter exchanges one heartbeat a second with each member, so this is also the most
members that one core could watch. A real voter handles fewer, because it sleeps between heartbeats.";
/// The heading of the bare loop's column.
pub(super) const BARE_HEADING: &str = "bare loop";
/// The text before the transports' shares of the bare loop.
const BARE: &str = "The bare loop only returns each datagram, so it shows the speed of this machine.";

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

    /// The tables in Markdown, aligned for a terminal. It is empty if no case ran.
    pub fn text(&self) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        let mut times = Vec::new();
        let mut rates = Vec::new();
        for (&(figure, members), samples) in &self.rows {
            let cell = |column| cell(figure, members, samples.get(column)?);
            let mut row = vec![members.to_string()];
            row.extend(self.columns.iter().map(|column| cell(column).unwrap_or_else(|| DASH.into())));
            if figure == Figure::Throughput {
                rates.push(row);
            } else {
                row.insert(0, figure.to_string());
                times.push(row);
            }
        }
        let mut text = format!("{INTRODUCTION}\n");
        if !times.is_empty() {
            let head = [&["", "members"], &self.columns[..]].concat();
            text += &format!("\n{}", table(&head, times));
        }
        if !rates.is_empty() {
            let head = [&["peers"], &self.columns[..]].concat();
            text +=
                &format!("\nThroughput, in heartbeats a second:\n\n{}\n{THROUGHPUT}\n", table(&head, rates));
            text.extend(self.shares_of_bare_loop());
        }
        align::tables(&text)
    }

    /// The chart of throughput over the number of peers as SVG, if such a case ran.
    pub fn chart(&self) -> Option<String> {
        let mut panels = Vec::new();
        for peers in self.peer_counts() {
            let mut entries = Vec::new();
            for &column in &self.columns {
                let Some(rates) = self.throughput(peers, column) else { continue };
                let entry = Entry::new(column.into(), rates, column != BARE_HEADING);
                entries.push(Entry { label: rate(rates.median), ..entry });
            }
            panels.push(Panel { title: format!("{peers} peers"), entries });
        }
        if panels.is_empty() {
            return None;
        }
        let head = "Heartbeats answered in a second of CPU time";
        Some(chart::columns(head, &panels, "One saturated member, on loopback."))
    }

    /// Sets each transport's throughput against the bare loop's, at the largest size.
    fn shares_of_bare_loop(&self) -> Option<String> {
        let peers = self.peer_counts().max()?;
        let bare = self.throughput(peers, BARE_HEADING)?;
        let mut text = format!("\n{BARE}\n");
        for column in self.columns.iter().filter(|column| **column != BARE_HEADING) {
            let Some(rates) = self.throughput(peers, column) else { continue };
            let percent = two_digits(100.0 * rates.median / bare.median);
            text += &format!("With {peers} peers, {column} reaches {percent} % of its rate.\n");
        }
        Some(text)
    }

    fn peer_counts(&self) -> impl Iterator<Item = usize> {
        self.rows.keys().filter(|(figure, _)| *figure == Figure::Throughput).map(|(_, peers)| *peers)
    }

    fn throughput(&self, peers: usize, column: &str) -> Option<Spread> {
        rates_of(peers, self.rows.get(&(Figure::Throughput, peers))?.get(column)?)
    }
}

fn rates_of(peers: usize, samples: &[Duration]) -> Option<Spread> {
    Spread::of(samples.iter().map(|sample| peers as f64 / sample.as_secs_f64()))
}

fn cell(figure: Figure, members: usize, samples: &[Duration]) -> Option<String> {
    let (spread, text): (_, fn(f64) -> String) = match figure {
        Figure::Throughput => (rates_of(members, samples)?, rate),
        _ => (Spread::of(samples.iter().map(Duration::as_secs_f64))?, time),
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
|                 | members | TCP                      |
| --------------- | ------- | ------------------------ |
| kill to removal | 10      | 5.3 ms (1.0 ms to 13 ms) |

Throughput, in heartbeats a second:

| peers | UDP              |
| ----- | ---------------- |
| 100   | 500 (500 to 500) |
";
        assert_eq!(summary.text(), format!("{INTRODUCTION}\n{table}\n{THROUGHPUT}\n"));
    }

    #[test]
    fn rates_have_two_significant_digits() {
        let rates = [4913.0, 9990.0, 477_342.0, 1_250_001.0].map(rate);
        assert_eq!(rates, ["4900", "10 000", "480 000", "1 300 000"]);
    }

    #[test]
    fn throughput_stands_beside_the_bare_loop() {
        let mut summary = Summary::default();
        summary.add(Figure::Kill, 10, "UDP", &[Duration::from_millis(5)]);
        assert_eq!(summary.chart(), None);
        for (peers, column, ms) in [(10, "QUIC", 1), (100, "UDP", 4), (100, BARE_HEADING, 1)] {
            summary.add(Figure::Throughput, peers, column, &[Duration::from_millis(ms)]);
        }
        let text = summary.text();
        assert!(text.ends_with("machine.\nWith 100 peers, UDP reaches 25 % of its rate.\n"), "{text}");
        let svg = summary.chart().unwrap();
        for part in [">10 peers<", ">100 peers<", ">QUIC<", ">bare loop<", ">25 000<", r#"height="70.0""#] {
            assert!(svg.contains(part), "{part}: {svg}");
        }
    }
}
