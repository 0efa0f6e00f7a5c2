//! The table and the chart of `gms-bench accuracy`.

use clap::ValueEnum as _;

use super::{Condition, Detector, MEMBERS, Measured, PATIENCE, Trial};
use crate::harness::chart::{Entry, Panel, ranges};
use crate::harness::{DASH, Peer, Spread, table, time, two_digits};
use crate::measurements::compare::encryption;

pub(super) const TITLE: &str = "Speed against mistakes";

/// Adds up a system's trials under one condition, or under all. `None` if no trial succeeded.
fn total(trials: &[Trial], system: Detector, condition: Option<Condition>) -> Option<Measured> {
    let is_chosen =
        |trial: &&Trial| trial.system == system && condition.is_none_or(|it| it == trial.condition);
    let mut total: Option<Measured> = None;
    for one in trials.iter().filter(is_chosen).flat_map(|trial| &trial.outcome) {
        let total = total.get_or_insert_default();
        total.member_hours += one.member_hours;
        total.false_warnings += one.false_warnings;
        total.removals += one.removals;
        total.stopped_jobs += one.stopped_jobs;
        total.detections.extend_from_slice(&one.detections);
    }
    total
}

/// The times until the warning, and until the removal.
fn spreads(total: &Measured) -> [Option<Spread>; 2] {
    [0, 1].map(|stage| Spread::of(total.detections.iter().flatten().map(|times| times[stage])))
}

fn row(trials: &[Trial], system: Detector, condition: Option<Condition>) -> Option<[String; 9]> {
    let total = total(trials, system, condition)?;
    let [warned, removed] = spreads(&total).map(|it| it.map_or_else(|| DASH.into(), |it| time(it.median)));
    let only_gms = |cell: String| if system.peer().is_none() { cell } else { DASH.into() };
    Some([
        condition.map_or_else(|| "**all**".into(), |it| it.to_string()),
        system.to_string(),
        only_gms(warned),
        removed,
        format!("{} of {}", total.detections.iter().flatten().count(), total.detections.len()),
        two_digits(total.member_hours),
        only_gms(total.false_warnings.to_string()),
        total.removals.to_string(),
        only_gms(total.stopped_jobs.to_string()),
    ])
}

pub(super) fn markdown(trials: &[Trial]) -> String {
    let head = [
        "condition",
        "system",
        "warned after",
        "removed after",
        "lost hosts noticed",
        "member-hours",
        "false warnings",
        "healthy members removed",
        "healthy jobs stopped",
    ];
    let sum = trials.iter().any(|trial| trial.condition != trials[0].condition).then_some(None);
    let conditions = Condition::value_variants().iter().copied().map(Some).chain(sum);
    let rows = conditions.flat_map(|condition| {
        Detector::value_variants().iter().filter_map(move |system| row(trials, *system, condition))
    });
    let busy = trials.iter().flat_map(|trial| &trial.outcome).map(|it| it.busy_percent).max().unwrap_or(0);
    let failed = trials.iter().filter(|trial| trial.outcome.is_err()).count();
    let systems =
        Detector::value_variants().iter().filter(|it| trials.iter().any(|trial| trial.system == **it));
    // A few rows of GMS alone need no picture.
    let has_peers = trials.iter().any(|trial| trial.system.peer().is_some());
    let chart = if has_peers { format!("![{TITLE}](accuracy.svg)\n\n") } else { String::new() };
    format!(
        "Each cluster has {MEMBERS} members. Times are medians, from the loss of a host until the last healthy \
         member knows. They cover the losses that all of those noticed within {} s. Only GMS reports \
         warnings and runs jobs.\n\n{chart}{}\n{}\n\
         The machine was up to {busy} % busy, and {failed} of {} trials failed.\n",
        PATIENCE.as_secs(),
        table(&head, rows),
        encryption::note(systems.map(|it| (it.to_string(), it.peer().is_none_or(Peer::encrypts)))),
        trials.len(),
    )
}

pub(super) fn chart(trials: &[Trial]) -> String {
    let panel = |condition: &Condition| {
        let mut entries = Vec::new();
        for &system in Detector::value_variants() {
            let Some(total) = total(trials, system, Some(*condition)) else { continue };
            let ([warned, removed], is_ours) = (spreads(&total), system.peer().is_none());
            let warning = ("warns", warned.filter(|_| is_ours), total.false_warnings);
            for (verb, spread, mistakes) in [warning, ("removes", removed, total.removals)] {
                let Some(spread) = spread else { continue };
                let mut entry = Entry::new(format!("{system} {verb}"), spread, is_ours);
                entry.label += &format!(", {mistakes} false in {} h", two_digits(total.member_hours));
                entries.push(entry);
            }
        }
        (!entries.is_empty()).then(|| Panel { title: condition.to_string(), entries })
    };
    let panels: Vec<Panel> = Condition::value_variants().iter().filter_map(panel).collect();
    ranges(
        "Time to notice a lost host, and mistakes about healthy members",
        &panels,
        "Hours are member-hours.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_show_failed_trials_and_unnoticed_losses() {
        let trial = |system, condition, removals, detection| {
            let detections = vec![detection];
            let measured = Measured { member_hours: 0.5, removals, detections, ..Measured::default() };
            Trial { system, condition, outcome: Ok(measured) }
        };
        let trials = [
            trial(Detector::Lan, Condition::Loss0, 1, Some([1.0, 6.0])),
            trial(Detector::Lan, Condition::Pauses, 2, None),
            trial(Detector::Serf, Condition::Pauses, 4, Some([7.0, 7.0])),
            trial(Detector::Foca, Condition::Pauses, 0, None),
            Trial { system: Detector::Lan, condition: Condition::Loss5, outcome: Err("no cluster".into()) },
        ];
        let text = markdown(&trials) + &chart(&trials);
        for part in [
            "| **all** | GMS 5 s | 1.0 s | 6.0 s | 1 of 2 | 1.0 | 0 | 3 | 0 |",
            "| paused members | serf | – | 7.0 s | 1 of 1 | 0.50 | – | 4 | – |",
            "1 of 5 trials failed",
            "Without encryption: foca. The others",
            ">7.0 s, 4 false in 0.50 h<",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
