//! Formats the results of `gms-bench scale` as tables and a chart.
//!
//! A `Run` is one system at one cluster size. The tables show the time to form, the time to detect
//! each fault, and the idle cost. *Seeds*, the voting members, get their own cost rows because they
//! exchange heartbeats with every member. The last table has ratios, such as to another build (the
//! *baseline*) and to a plain TCP broadcast (the *bare fan-out*).

use std::time::Duration;

use clap::ValueEnum as _;
use gms_core::config::AUTO_RECIPIENTS_VIEW_MAX;

use super::Contender;
use super::faults::Fault;
use super::idle::Cost;
use super::run::Run;
use crate::harness::chart::{self, Entry, Panel};
use crate::harness::{DASH, Spread, figure, table, time, two_digits};

/// The cluster size to which a seed's cost is extrapolated.
const ESTIMATED: usize = 10_000;

/// The notes below the tables. A *lease* is a member's right to act for the cluster, which expires
/// unless a majority of the voters keeps acknowledging its heartbeats.
const LEGEND: &str = "\
- A run fails if its cluster does not form, misses a fault, or removes or isolates a healthy member.
- A false warning counts once for each healthy member that got it.
- An isolated member has lost its lease for a while.
- \"GMS\" is the library, embedded in `gms-bench`. In the bare fan-out, one process writes to all others.
";
/// The note for members whose JSON events omit the *evidence*: the details of why a peer was
/// removed.
const NO_EVIDENCE: &str = "- `gms run` has `--json --no-evidence`.\n";

/// A row of a table: the size of the cluster, the system, and the further cells.
type Row = (usize, String, Vec<String>);

/// Renders the tables and their legend. `tried` includes the runs that ended without a result.
/// `patience` is how long the benchmark waited before it gave up.
pub(super) fn markdown(runs: &[Run], tried: usize, patience: Duration, has_evidence: bool) -> String {
    let failed = tried - runs.iter().filter(|run| run.is_sound()).count();
    let mut text = format!("Failed runs: {failed} of {tried}.\n\n");
    let head = ["starting all", "formed after", "healthy members removed, isolated"];
    text += &section(&head, runs.iter().map(forming_row));
    let head = ["fault", "until all know: median (range)", "missed"];
    let faults = |run| Fault::value_variants().iter().filter_map(move |fault| fault_row(run, *fault));
    text += &section(&head, runs.iter().flat_map(faults));
    let head =
        ["until all are warned of a freeze or lost host", "most members left unwarned", "false warnings"];
    text += &section(&head, runs.iter().filter(|run| run.system.is_gms()).map(warning_row));
    text += &section(&["the coordinator's CPU time for a kill"], runs.iter().filter_map(coordinator_row));
    text += &section(&["the bare fan-out beside the idle cluster"], runs.iter().filter_map(beside_row));
    text += &section(&["idle CPU ms/s", "packets sent/s", "bytes sent/s", "private MiB"], cost_rows(runs));
    let head = [
        "a kill / the bare fan-out",
        "a kill / that beside the idle cluster",
        "a tenth killed / a kill",
        "a kill / the baseline's",
        "a member's idle packets / the baseline's",
        "a member's idle CPU / the baseline's",
        "a voter's idle CPU / the baseline's",
    ];
    text += &section(&head, runs.iter().filter(|run| run.system.is_ours()).map(|run| ratios_row(run, runs)));
    if text.contains("not in time") {
        text += &format!("- \"Not in time\" means not within {}.\n", time(patience.as_secs_f64()));
    }
    text += &left_out(runs);
    text + LEGEND + if has_evidence { "" } else { NO_EVIDENCE }
}

/// Lists what was asked for but not measured. A reason that holds at several sizes comes once.
fn left_out(runs: &[Run]) -> String {
    let mut text = String::new();
    for run in runs {
        for note in &run.left_out {
            let line = format!("- Left out for {}: {note}.\n", run.system);
            if !text.contains(&line) {
                text += &line;
            }
        }
    }
    text
}

/// A table of the rows that have a figure, or nothing if none has.
fn section(head: &[&str], rows: impl IntoIterator<Item = Row>) -> String {
    let rows = rows.into_iter().filter(|(.., cells)| cells.iter().any(|cell| cell != DASH));
    let rows =
        Vec::from_iter(rows.map(|(size, system, cells)| [vec![size.to_string(), system], cells].concat()));
    if rows.is_empty() { String::new() } else { table(&[&["members", "system"], head].concat(), rows) + "\n" }
}

/// The time to start and form, and how many healthy members were removed or lost their lease.
fn forming_row(run: &Run) -> Row {
    let mut harm = format!("{}, {}", run.healthy_removed, run.healthy_isolated);
    if run.healthy_isolated > 0 {
        harm += &format!(" (voters: {})", run.seeds_isolated);
    }
    (run.members, run.system.to_string(), vec![time(run.started_s), formed(run), harm])
}

pub(super) fn formed(run: &Run) -> String {
    run.formed_s
        .map_or_else(|| format!("not in time: the shortest list had {} members", run.fewest_seen), time)
}

/// How long all members took to notice `fault`, and how often they did not. `None` if it never ran.
fn fault_row(run: &Run, fault: Fault) -> Option<Row> {
    let times = || run.noticed_s.iter().filter(|(kind, _)| *kind == fault);
    let noticed = match run.spread(fault) {
        Some(times) => median_and_range(times),
        None if times().count() > 0 => "not in time".into(),
        None => return None,
    };
    let missed = format!("{} of {}", times().filter(|(_, time)| time.is_none()).count(), times().count());
    Some((run.members, run.system.to_string(), vec![fault.to_string(), noticed, missed]))
}

fn median_and_range(Spread { count, median, min, max, .. }: Spread) -> String {
    if count == 1 { time(median) } else { format!("{} ({} to {})", time(median), time(min), time(max)) }
}

fn warning_row(run: &Run) -> Row {
    let times: Option<Vec<f64>> = run.warned.iter().map(|it| it.all_s).collect();
    let all = times.map_or_else(|| Some("never".into()), |times| Spread::of(times).map(median_and_range));
    let unwarned = run.warned.iter().map(|it| it.unwarned).max().map(|most| most.to_string());
    let cells = [all, unwarned, Some(run.false_warnings.to_string())];
    (run.members, run.system.to_string(), cells.map(|cell| cell.unwrap_or_else(|| DASH.into())).into())
}

fn coordinator_row(run: &Run) -> Option<Row> {
    // Noise can exceed a small cluster's work.
    let times = Spread::of(Vec::from_iter(run.coordinator_cpu_s.iter().map(|it| it.max(0.0))))?;
    Some((run.members, run.system.to_string(), vec![median_and_range(times)]))
}

fn beside_row(run: &Run) -> Option<Row> {
    Some((run.members, run.system.to_string(), vec![median_and_range(run.bare_beside_s?)]))
}

fn cost_rows(runs: &[Run]) -> Vec<Row> {
    let cells = |Cost { cpu_ms, packets, bytes, private_mib }| {
        let values = [Some(cpu_ms), packets, bytes, Some(private_mib)];
        Vec::from(values.map(|value| value.map_or_else(|| DASH.into(), two_digits)))
    };
    let mut rows = Vec::new();
    for run in runs {
        let seed = run.seed.filter(|_| run.system != Contender::Foca);
        rows.extend(run.member.map(|cost| (run.members, format!("{} member", run.system), cells(cost))));
        rows.extend(seed.map(|cost| (run.members, format!("{} voter", run.system), cells(cost))));
    }
    rows.extend(estimate(runs).map(|cost| (ESTIMATED, "GMS voter, **estimated**".into(), cells(cost))));
    rows
}

fn ratios_row(run: &Run, runs: &[Run]) -> Row {
    let beside = |system| runs.iter().find(|other| other.system == system && other.members == run.members);
    let (bare, baseline) = (beside(Contender::Bare), beside(Contender::Baseline));
    // The baseline is a `gms run`, which does more than the library.
    let baseline = if run.system.is_program() { baseline } else { None };
    let median = |run: &Run, fault| Some(run.spread(fault)?.median);
    let cpu = |cost: Option<Cost>| Some(cost?.cpu_ms);
    let packets = |run: &Run| run.member?.packets;
    let pairs = [
        median(run, Fault::Kill).zip(bare.and_then(|bare| median(bare, Fault::Kill))),
        median(run, Fault::Kill).zip(run.bare_beside_s.map(|times| times.median)),
        median(run, Fault::KillTenth).zip(median(run, Fault::Kill)),
        median(run, Fault::Kill).zip(baseline.and_then(|baseline| median(baseline, Fault::Kill))),
        packets(run).zip(baseline.and_then(packets)),
        cpu(run.member).zip(baseline.and_then(|baseline| cpu(baseline.member))),
        cpu(run.seed).zip(baseline.and_then(|baseline| cpu(baseline.seed))),
    ];
    let cells = pairs.map(|pair| figure(pair.map(|(above, below)| above / below), 2));
    (run.members, run.system.to_string(), cells.into())
}

/// Extrapolates a seed's cost from the two largest clusters. The cost is linear, because a seed
/// exchanges heartbeats with each member.
fn estimate(runs: &[Run]) -> Option<Cost> {
    let large =
        runs.iter().filter(|run| run.system == Contender::Gms && run.members > AUTO_RECIPIENTS_VIEW_MAX);
    let seeds: Vec<(usize, Cost)> = large.filter_map(|run| Some((run.members, run.seed?))).collect();
    let [(fewer, low), (more, high)] = *seeds.last_chunk()?;
    let steps = (ESTIMATED - more) as f64 / (more - fewer) as f64;
    let extend = |(low, high): (f64, f64)| high + (high - low) * steps;
    Some(Cost {
        cpu_ms: extend((low.cpu_ms, high.cpu_ms)),
        packets: low.packets.zip(high.packets).map(extend),
        bytes: low.bytes.zip(high.bytes).map(extend),
        private_mib: extend((low.private_mib, high.private_mib)),
    })
}

/// The time to notice a kill, with a panel for each size.
pub(super) fn chart(runs: &[Run]) -> String {
    let bar =
        |run: &Run| Some(Entry::new(run.system.to_string(), run.spread(Fault::Kill)?, run.system.is_ours()));
    let panel = |runs: &[Run]| Panel {
        title: format!("{} members", runs[0].members),
        entries: runs.iter().filter_map(bar).collect(),
    };
    let panels: Vec<Panel> = runs.chunk_by(|a, b| a.members == b.members).map(panel).collect();
    chart::bars("Time until all members know of a kill", &panels)
}

#[cfg(test)]
mod tests {
    use super::super::run::Warned;
    use super::*;

    #[test]
    fn the_estimate_extends_two_large_clusters() {
        let runs = [run(100, 50.0), run(500, 6.0), run(1000, 11.0)];
        let text = text(&runs);
        assert!(text.ends_with(LEGEND) && !text.contains("Not in time") && !text.contains(DASH), "{text}");
        assert!(text.contains("| 10000 | GMS voter, **estimated** | 100 | 4.0 |"), "{text}");
        assert!(estimate(&runs[..2]).is_none());
    }

    #[test]
    fn one_unnoticed_kill_spoils_the_run() {
        let run = Run { noticed_s: vec![(Fault::Kill, Some(0.1)), (Fault::Kill, None)], ..run(10, 1.0) };
        assert!(!run.is_sound());
        let text = text(&[run]);
        assert!(text.starts_with("Failed runs: 1 of 1.") && text.contains("not within 30 s.\n"), "{text}");
        assert!(text.contains("| 10 | GMS | 1.0 s | 2.0 s | 0, 0 |\n"), "{text}");
        assert!(text.contains("| 10 | GMS | a kill | not in time | 1 of 2 |\n\n"), "{text}");
    }

    #[test]
    fn a_lost_lease_shows_whether_seeds_lost_theirs() {
        let run = Run { healthy_isolated: 4, seeds_isolated: 1, ..run(10, 1.0) };
        assert!(text(&[run]).contains("| 0, 4 (voters: 1) |\n"));
    }

    #[test]
    fn ratios_compare_runs_of_one_size() {
        let noticed_s = vec![(Fault::Kill, Some(0.2)), (Fault::KillTenth, Some(0.5))];
        let runs = [
            Run { system: Contender::Program, noticed_s, bare_beside_s: Spread::of([0.1]), ..run(100, 3.0) },
            Run { system: Contender::Bare, noticed_s: vec![(Fault::Kill, Some(0.05))], ..run(100, 0.0) },
            Run { system: Contender::Baseline, ..run(10, 1.0) },
            Run { system: Contender::Baseline, noticed_s: vec![(Fault::Kill, Some(0.8))], ..run(100, 6.0) },
        ];
        assert_eq!(ratios_row(&runs[0], &runs).2, ["4.00", "2.00", "2.50", "0.25", DASH, DASH, "0.50"]);
    }

    #[test]
    fn missing_warnings_are_reported_and_fail_no_run() {
        let warned = vec![Warned { unwarned: 0, all_s: Some(1.5) }];
        let mut run = Run { warned, false_warnings: 2, ..run(300, 1.0) };
        assert_eq!(warning_row(&run).2, ["1.5 s", "0", "2"]);
        run.warned.push(Warned { unwarned: 290, all_s: None });
        assert_eq!(warning_row(&run).2, ["never", "290", "2"]);
        assert!(run.is_sound());
    }

    #[test]
    fn what_is_left_out_is_said_once() {
        let runs = [10, 100].map(|size| Run { left_out: vec!["a leave".into()], ..run(size, 1.0) });
        assert_eq!(text(&runs).matches("- Left out for GMS: a leave.\n").count(), 1);
    }

    fn text(runs: &[Run]) -> String {
        markdown(runs, runs.len(), Duration::from_secs(30), true)
    }

    fn run(members: usize, cpu_ms: f64) -> Run {
        let seed = Some(Cost { cpu_ms, packets: None, bytes: None, private_mib: 4.0 });
        Run { members, started_s: 1.0, formed_s: Some(2.0), seed, ..Run::default() }
    }
}
