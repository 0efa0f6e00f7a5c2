//! The results of `gms-bench scale` as tables and a chart.

use std::time::Duration;

use gms_core::config::AUTO_RECIPIENTS_VIEW_MAX;

use super::Contender;
use super::run::{Cost, Fault, Run};
use crate::harness::chart::{self, Entry, Panel};

/// The size for which a seed's cost is estimated.
const ESTIMATED: usize = 10_000;

const TIMES_HEAD: &str = "\
| members | system | starting all | formed after | a kill (range) | a leave (range) | a lost host | coordinator killed | a tenth killed | healthy members removed, isolated |
| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |
";
const COSTS_HEAD: &str = "
| members | idle | CPU ms/s | packets sent/s | bytes sent/s | private MiB |
| --- | --- | --- | --- | --- | --- |
";
const RATIOS_HEAD: &str = "
| members | system | a kill / the bare fan-out | a tenth killed / a kill | a member's idle CPU / the baseline's | a seed's idle CPU / the baseline's |
| --- | --- | --- | --- | --- | --- |
";
const LEGEND: &str = "\
- \"GMS\" is a small program that embeds the library. In the bare fan-out, one process writes to all others.
- An isolated member has lost its lease for a while.
- A dash means that it was not measured.
";

/// The tables, and what follows from them.
pub(super) fn markdown(runs: &[Run], patience: Duration) -> String {
    let mut text = String::from(TIMES_HEAD);
    text.extend(runs.iter().map(times_row));
    text.push_str(COSTS_HEAD);
    for run in runs {
        let seed = run.seed.filter(|_| run.system != Contender::Foca);
        text.extend(run.member.map(|cost| cost_row(run.members, &format!("{} member", run.system), cost)));
        text.extend(seed.map(|cost| cost_row(run.members, &format!("{} seed", run.system), cost)));
    }
    text.extend(estimate(runs).map(|cost| cost_row(ESTIMATED, "GMS seed, **estimated**", cost)));
    text.push_str(RATIOS_HEAD);
    text.extend(runs.iter().filter(|run| run.system.is_ours()).map(|run| ratios_row(run, runs)));
    text.push('\n');
    if text.contains("not in time") {
        text.push_str(&format!("- \"Not in time\" means not within {}.\n", time(patience.as_secs_f64())));
    }
    text.push_str(LEGEND);
    text
}

fn times_row(run: &Run) -> String {
    let noticed = |fault| match run.spread(fault) {
        Some(times) if times.count == 1 => time(times.median),
        Some(times) => format!("{} ({} to {})", time(times.median), time(times.min), time(times.max)),
        None if run.noticed_s.iter().any(|(kind, _)| *kind == fault) => "not in time".into(),
        None => "–".into(),
    };
    let faults = [Fault::Kill, Fault::Leave, Fault::LoseHost, Fault::KillCoordinator, Fault::KillTenth]
        .map(noticed)
        .join(" | ");
    let formed = formed(run);
    let Run { members, system, healthy_removed, healthy_isolated, .. } = run;
    let started = time(run.started_s);
    let seeds =
        if *healthy_isolated > 0 { format!(" (seeds: {})", run.seeds_isolated) } else { String::new() };
    let harm = format!("{healthy_removed}, {healthy_isolated}{seeds}");
    format!("| {members} | {system} | {started} | {formed} | {faults} | {harm} |\n")
}

pub(super) fn formed(run: &Run) -> String {
    run.formed_s
        .map_or_else(|| format!("not in time: the shortest list had {} members", run.fewest_seen), time)
}

fn cost_row(members: usize, who: &str, Cost { cpu_ms, packets, bytes, private_mib }: Cost) -> String {
    let [packets, bytes] =
        [packets, bytes].map(|rate| rate.map_or_else(|| "–".into(), |rate| format!("{rate:.0}")));
    format!("| {members} | {who} | {cpu_ms:.2} | {packets} | {bytes} | {private_mib:.1} |\n")
}

fn ratios_row(run: &Run, runs: &[Run]) -> String {
    let beside = |system| runs.iter().find(|other| other.system == system && other.members == run.members);
    let (bare, baseline) = (beside(Contender::Bare), beside(Contender::Baseline));
    // The baseline is a `gms run`, which does more than the library.
    let baseline = if run.system.is_program() { baseline } else { None };
    let median = |run: &Run, fault| Some(run.spread(fault)?.median);
    let cpu = |cost: Option<Cost>| Some(cost?.cpu_ms);
    let pairs = [
        median(run, Fault::Kill).zip(bare.and_then(|bare| median(bare, Fault::Kill))),
        median(run, Fault::KillTenth).zip(median(run, Fault::Kill)),
        cpu(run.member).zip(baseline.and_then(|baseline| cpu(baseline.member))),
        cpu(run.seed).zip(baseline.and_then(|baseline| cpu(baseline.seed))),
    ];
    let cells =
        pairs.map(|pair| pair.map_or_else(|| "–".into(), |(above, below)| format!("{:.2}", above / below)));
    format!("| {} | {} | {} |\n", run.members, run.system, cells.join(" | "))
}

/// Extends the line through the two largest clusters: a seed exchanges one heartbeat with each member.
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

pub(super) fn time(seconds: f64) -> String {
    match seconds {
        ..0.01 => format!("{:.1} ms", seconds * 1e3),
        ..1.0 => format!("{:.0} ms", seconds * 1e3),
        _ => format!("{seconds:.1} s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_extends_two_large_clusters() {
        let runs = [run(100, 50.0), run(500, 6.0), run(1000, 11.0)];
        let text = markdown(&runs, Duration::from_secs(30));
        assert!(text.ends_with(LEGEND) && !text.contains("Not in time"), "{text}");
        assert!(text.contains("| 10000 | GMS seed, **estimated** | 101.00 | – | – | 4.0 |"));
        assert!(estimate(&runs[..2]).is_none());
    }

    #[test]
    fn one_unnoticed_kill_spoils_the_run() {
        let run = Run { noticed_s: vec![(Fault::Kill, Some(0.1)), (Fault::Kill, None)], ..run(10, 1.0) };
        assert_eq!(times_row(&run), "| 10 | GMS | 1.0 s | 2.0 s | not in time | – | – | – | – | 0, 0 |\n");
        assert!(!run.is_sound());
        assert!(markdown(&[run], Duration::from_secs(30)).contains("not within 30.0 s.\n"));
    }

    #[test]
    fn a_lost_lease_shows_whether_seeds_lost_theirs() {
        let run = Run { healthy_isolated: 4, seeds_isolated: 1, ..run(10, 1.0) };
        assert!(times_row(&run).ends_with("| 0, 4 (seeds: 1) |\n"));
    }

    #[test]
    fn ratios_compare_runs_of_one_size() {
        let noticed_s = vec![(Fault::Kill, Some(0.2)), (Fault::KillTenth, Some(0.5))];
        let runs = [
            Run { system: Contender::Program, noticed_s, ..run(100, 3.0) },
            Run { system: Contender::Bare, noticed_s: vec![(Fault::Kill, Some(0.05))], ..run(100, 0.0) },
            Run { system: Contender::Baseline, ..run(10, 1.0) },
            Run { system: Contender::Baseline, ..run(100, 6.0) },
        ];
        assert_eq!(ratios_row(&runs[0], &runs), "| 100 | gms run | 4.00 | 2.50 | – | 0.50 |\n");
    }

    fn run(members: usize, cpu_ms: f64) -> Run {
        Run {
            system: Contender::Gms,
            members,
            started_s: 1.0,
            formed_s: Some(2.0),
            fewest_seen: members,
            noticed_s: Vec::new(),
            seed: Some(Cost { cpu_ms, packets: None, bytes: None, private_mib: 4.0 }),
            member: None,
            healthy_removed: 0,
            healthy_isolated: 0,
            seeds_isolated: 0,
        }
    }
}
