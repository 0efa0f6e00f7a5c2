//! Formats the results of `gms-bench transports` as JSON, one table and a chart.

use std::time::Duration;

use serde::{Serialize, Serializer};

use super::run::{Run, Setup};
use super::{advice, doubts};
use crate::harness::chart::{self, Entry, Panel};
use crate::harness::routed::Link;
use crate::harness::{Carrier, DASH, Machine, Spread, table, time, two_digits};
use crate::measurements::scale::idle::Cost;

/// Picks the samples of one event from a run.
type Samples = fn(&Run) -> &[f64];

const EVENTS: [(&str, Samples); 5] = [
    ("a kill", |run| &run.kill_s),
    ("a kill of the coordinator, once", |run| &run.coordinator_kill_s),
    ("a lost host: the warning", |run| &run.warning_s),
    ("a lost host: its removal", |run| &run.removal_s),
    ("a join", |run| &run.join_s),
];

/// Picks one figure from an idle member's cost.
type Amount = fn(Cost) -> Option<f64>;

/// The costs in the chart, each with its title and unit.
const COSTS: [(&str, &str, Amount); 3] = [
    ("an idle member: CPU time", "ms/s", |cost| Some(cost.cpu_ms)),
    ("an idle member: traffic", "kB/s", |cost| Some(cost.bytes? / 1e3)),
    ("an idle member: private memory", "MiB", |cost| Some(cost.private_mib)),
];

const LEGEND: &str = "\
- A time lasts until all members know. It is a median, with its range.
- A false warning counts once for each member that got it. An isolated member lost its lease for a while.
- Idle cost is CPU time, what it sends (with Ethernet headers), and private memory.
";

/// What was asked for, and the runs so far.
#[derive(Debug)]
pub(super) struct Report {
    machine: Machine,
    members: usize,
    link: Link,
    /// As the user wrote it, without the rounding error of a division.
    loss_percent: f64,
    member_timeout: Duration,
    patience: Duration,
    pub(super) runs: Vec<Run>,
}

impl Report {
    pub(super) fn new(setup: &Setup, loss_percent: f64) -> Self {
        let Setup { members, link, member_timeout, patience, .. } = *setup;
        let machine = Machine::here();
        let runs = Vec::new();
        Self { machine, members, link, loss_percent, member_timeout, patience, runs }
    }

    pub(super) fn markdown(&self) -> String {
        let timeout = self.member_timeout.as_secs_f64();
        let mut text = format!("{}, and a member timeout of {timeout} s.\n\n", self.network());
        for run in &self.runs {
            let name = run.transport.text();
            let doubts = self.doubts(run);
            text.extend(
                run.failure.iter().map(|why| format!("**The run of {name} ended early:** {why}.\n\n")),
            );
            if !doubts.is_empty() {
                text += &format!(
                    "**The machine fell behind, so don't trust the figures of {name}:** {}. \
                     Stop other programs, or use fewer members.\n\n",
                    doubts.join("; ")
                );
            }
        }
        let head = self.runs.iter().map(|run| match run.transport {
            Carrier::Udp => "UDP with a key",
            _ => "QUIC with certificates",
        });
        text += &table(&Vec::from_iter([""].into_iter().chain(head)), self.rows());
        text += &format!("\n{LEGEND}");
        for run in self.runs.iter().filter(|run| run.unwarned > 0) {
            let name = run.transport.text();
            let count = run.unwarned;
            text +=
                &format!("- Over {name}, {count} warnings never came. The removal counts in their place.\n");
        }
        if let Ok(both) = self.runs.as_slice().try_into() {
            let is_trusted = self.runs.iter().all(|run| self.doubts(run).is_empty());
            let advice = if !is_trusted {
                "Repeat the run before you choose.".into()
            } else if self.runs.iter().any(Run::is_cut_short) {
                "Time ran out, so these samples are too few to choose by. Raise --patience.".into()
            } else {
                advice::of(both)
            };
            text += &format!("\n{advice}\n");
        }
        text
    }

    fn network(&self) -> String {
        let rtt = self.link.rtt.as_micros() as f64 / 1e3;
        format!("{} members, {rtt} ms round trip, {} % loss", self.members, self.loss_percent)
    }

    fn doubts(&self, run: &Run) -> Vec<String> {
        doubts::of(run, self.link.tolerance(), self.member_timeout)
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, cell: &dyn Fn(&Run) -> Option<String>| {
            let cells = self.runs.iter().map(|run| cell(run).unwrap_or_else(|| DASH.into()));
            Vec::from_iter([name.to_owned()].into_iter().chain(cells))
        };
        let mut rows =
            Vec::from(EVENTS.map(|(name, samples)| row(name, &|run| spread(samples(run)).map(range))));
        rows.extend([
            row("false warnings", &|run| Some(format!("{} in {:.0} s", run.false_warnings, run.watched_s))),
            row("healthy members removed, isolated", &|run| {
                Some(format!("{}, {}", run.healthy_removed, run.healthy_isolated))
            }),
            row("an idle member takes", &|run| run.member.map(cpu_and_memory)),
            row("an idle member sends", &|run| traffic(run.member?)),
            row("an idle voter takes", &|run| run.voter.map(cpu_and_memory)),
            row("an idle voter sends", &|run| traffic(run.voter?)),
            row("measured round trip, loss", &|run| {
                let loss = 100.0 * run.probes.lost as f64 / run.probes.sent as f64;
                Some(format!("{}, {} %", time(run.probes.rtt_s?.median), two_digits(loss)))
            }),
            row("kills, lost hosts, joins", &|run| {
                Some(format!("{}, {}, {}", run.kill_s.len(), run.removal_s.len(), run.join_s.len()))
            }),
        ]);
        rows
    }

    /// A panel for each event and each cost, with both transports.
    pub(super) fn chart(&self) -> String {
        let mut panels = Vec::new();
        for (title, samples) in EVENTS {
            panels.push(self.panel(title, |run| spread(samples(run)), time));
        }
        for (title, unit, amount) in COSTS {
            let label = |value| format!("{} {unit}", two_digits(value));
            panels.push(self.panel(title, |run| Spread::of(amount(run.member?)), label));
        }
        let is_trusted = self.runs.iter().all(|run| self.doubts(run).is_empty());
        let note = if is_trusted { "" } else { "The machine fell behind, so don't trust these figures." };
        chart::bars_by_panel(&format!("Time until all know, and cost: {}", self.network()), panels, note)
    }

    fn panel(
        &self,
        title: &str,
        values: impl Fn(&Run) -> Option<Spread>,
        label: impl Fn(f64) -> String,
    ) -> Panel {
        let mut entries = Vec::new();
        for run in &self.runs {
            let Some(values) = values(run) else { continue };
            let entry = Entry::new(run.transport.text().into(), values, true);
            entries.push(Entry { label: label(values.median), ..entry });
        }
        Panel { title: title.into(), entries }
    }
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let with_doubts = |run: &Run| {
            let mut json = serde_json::json!(run);
            json["doubts"] = self.doubts(run).into();
            json
        };
        let json = serde_json::json!({
            "format": 1,
            "machine": self.machine,
            "members": self.members,
            "rtt_s": self.link.rtt.as_secs_f64(),
            "loss_percent": self.loss_percent,
            "member_timeout_s": self.member_timeout.as_secs_f64(),
            "patience_s": self.patience.as_secs_f64(),
            "runs": Vec::from_iter(self.runs.iter().map(with_doubts)),
        });
        json.serialize(serializer)
    }
}

fn spread(times: &[f64]) -> Option<Spread> {
    Spread::of(times.iter().copied())
}

fn range(Spread { count, min, median, max, .. }: Spread) -> String {
    if count == 1 { time(median) } else { format!("{} ({} to {})", time(median), time(min), time(max)) }
}

fn cpu_and_memory(cost: Cost) -> String {
    format!("{} ms/s, {} MiB", two_digits(cost.cpu_ms), two_digits(cost.private_mib))
}

fn traffic(cost: Cost) -> Option<String> {
    Some(format!("{} packets/s, {} kB/s", two_digits(cost.packets?), two_digits(cost.bytes? / 1e3)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::routed::Probed;

    fn report(change: impl FnOnce(&mut Run)) -> Report {
        let cost = Some(Cost { cpu_ms: 0.512, packets: Some(29.0), bytes: Some(3456.0), private_mib: 2.04 });
        let udp = Run {
            kill_s: vec![0.456, 0.471, 1.234],
            coordinator_kill_s: vec![0.68],
            warning_s: vec![1.5],
            removal_s: vec![6.04; 5],
            join_s: vec![0.0123, 0.0123],
            watched_s: 70.2,
            member: cost,
            voter: cost,
            probes: Probed { rtt_s: Spread::of([0.0803]), sent: 1000, lost: 21, starved_percent: 0 },
            ..Run::default()
        };
        let mut quic = Run { transport: Carrier::Quic, ..udp.clone() };
        change(&mut quic);
        Report {
            machine: Machine::here(),
            members: 30,
            link: Link { rtt: Duration::from_millis(80), loss: 0.02 },
            loss_percent: 2.0,
            member_timeout: Duration::from_secs(5),
            patience: Duration::from_secs(20),
            runs: vec![udp, quic],
        }
    }

    #[test]
    fn the_table_has_a_column_for_each_transport() {
        let text = report(|quic| (quic.false_warnings, quic.voter) = (2, None)).markdown();
        for line in [
            "30 members, 80 ms round trip, 2 % loss, and a member timeout of 5 s.",
            "|  | UDP with a key | QUIC with certificates |",
            "| a kill | 470 ms (460 ms to 1.2 s) | 470 ms (460 ms to 1.2 s) |",
            "| a join | 12 ms (12 ms to 12 ms) | 12 ms (12 ms to 12 ms) |",
            "| false warnings | 0 in 70 s | 2 in 70 s |",
            "| a kill of the coordinator, once | 680 ms | 680 ms |",
            "| an idle voter takes | 0.51 ms/s, 2.0 MiB | – |",
            "| an idle voter sends | 29 packets/s, 3.5 kB/s | – |",
            "| measured round trip, loss | 80 ms, 2.1 % | 80 ms, 2.1 % |",
            "Neither transport is clearly faster.",
            "**Take UDP, unless you need a certificate for each host, or TCP is blocked.**",
        ] {
            assert!(text.lines().any(|it| it == line), "{line}\n{text}");
        }
    }

    #[test]
    fn too_few_samples_favour_no_transport() {
        let text = report(|quic| quic.removal_s.truncate(4)).markdown();
        assert!(text.ends_with("Raise --patience.\n") && !text.contains("Take "), "{text}");
    }

    #[test]
    fn a_doubtful_run_is_flagged_everywhere() {
        let report = report(|quic| quic.cpu_busy_percent = 99);
        let text = report.markdown();
        assert!(
            text.contains("figures of QUIC:** the CPU was 99 % busy.") && !text.contains("Take "),
            "{text}"
        );
        assert!(report.chart().contains("fell behind"));
        assert_eq!(serde_json::json!(report)["runs"][1]["doubts"][0], "the CPU was 99 % busy");
    }

    #[test]
    fn each_time_and_cost_fills_its_panel() {
        let svg = report(|_| {}).chart();
        for label in [">12 ms<", ">6.0 s<", ">0.51 ms/s<", ">3.5 kB/s<", ">2.0 MiB<"] {
            assert!(svg.contains(label), "{label}");
        }
        // Only the kills have a median below their maximum.
        assert_eq!(svg.matches(r#"width="280.0""#).count(), 14, "{svg}");
    }
}
