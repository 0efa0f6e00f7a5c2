//! Says in a few sentences what two runs mean for the choice of a transport.
//!
//! Five samples can't rank close times. So a transport counts as faster only if all its samples
//! beat all the other's, which happens by chance once in 126 comparisons.

use super::run::{Run, SAMPLES};
use crate::harness::Spread;

/// Medians or costs that are closer than this ratio don't matter for the choice.
const RATIO_MIN: f64 = 1.2;
/// Nor do times that are closer than this many seconds.
const GAP_MIN: f64 = 0.005;

/// Compares the runs of two transports.
pub(super) fn of(runs: &[Run; 2]) -> String {
    let name = |index: usize| runs[index].transport.text();
    match runs.each_ref().map(|run| run.failure.is_none()) {
        [true, true] => {}
        [false, false] => {
            return "Neither transport finished its run. Try a longer --member-timeout or --patience.".into();
        }
        [first, _] => {
            let name = name(usize::from(!first));
            return format!("Only {name} finished its run, so these figures favour {name}.");
        }
    }
    let [first, second] = runs;
    let faster = [leads(first, second), leads(second, first)];
    let mut sentences = Vec::new();
    for (index, leads) in faster.iter().enumerate().filter(|(_, leads)| !leads.is_empty()) {
        sentences.push(format!("{} is clearly faster at {}.", name(index), leads.join(" and ")));
    }
    if sentences.is_empty() {
        sentences.push("Neither transport is clearly faster.".into());
    }
    let harmed = runs.each_ref().map(|run| run.healthy_removed + run.healthy_isolated > 0);
    for index in (0..2).filter(|index| harmed[*index]) {
        sentences.push(format!("{} harmed healthy members: try a longer --member-timeout.", name(index)));
    }
    // One mistake is counted by each member that heard of it, so small differences mean nothing.
    let calmer = (0..2).find(|index| runs[1 - index].false_warnings > 2 * runs[*index].false_warnings + 2);
    sentences.extend(calmer.map(|index| format!("{} gave fewer false warnings.", name(index))));
    let cpu = |index: usize| Some(runs[index].member?.cpu_ms).filter(|cpu| *cpu > 0.0);
    let ratio = |index: usize| Some(cpu(1 - index)? / cpu(index)?).filter(|ratio| *ratio >= RATIO_MIN);
    let cheaper = (0..2).find_map(|index| Some((index, ratio(index)?)));
    sentences.extend(cheaper.map(|(index, ratio)| {
        format!("An idle member takes {ratio:.1} times as much CPU over {}.", name(1 - index))
    }));
    // In the order of importance. A time decides only if the other transport leads in none.
    let only = |flags: [bool; 2]| (flags[0] != flags[1]).then_some(usize::from(flags[1]));
    let best = only(harmed.map(|is_harmed| !is_harmed))
        .or(calmer)
        .or_else(|| only(faster.each_ref().map(|leads| !leads.is_empty())))
        .or_else(|| cheaper.map(|(index, _)| index));
    let favoured = best.map_or("neither", name);
    sentences.push(format!("**These figures favour {favoured}.**"));
    sentences.join(" ")
}

/// The events at which `run` is clearly faster than `other`.
fn leads(run: &Run, other: &Run) -> Vec<&'static str> {
    let events = [
        ("kills", &run.kill_s, &other.kill_s),
        ("warnings", &run.warning_s, &other.warning_s),
        ("removals", &run.removal_s, &other.removal_s),
        ("joins", &run.join_s, &other.join_s),
    ];
    let spread = |times: &[f64]| Spread::of(times.iter().copied()).filter(|it| it.count >= SAMPLES);
    let is_clear = |(ours, theirs): (Spread, Spread)| {
        ours.max < theirs.min && theirs.median >= (ours.median * RATIO_MIN).max(ours.median + GAP_MIN)
    };
    let clear =
        events.into_iter().filter(|(_, ours, theirs)| spread(ours).zip(spread(theirs)).is_some_and(is_clear));
    clear.map(|(event, ..)| event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::Carrier;
    use crate::measurements::scale::idle::Cost;

    fn run(transport: Carrier, cpu_ms: f64, kill: f64) -> Run {
        let member = Some(Cost { cpu_ms, packets: None, bytes: None, private_mib: 1.0 });
        let kill_s = [0.0, 0.05, 0.1, 0.15, 0.2].map(|more| kill + more).into();
        Run { transport, member, kill_s, ..Run::default() }
    }

    #[test]
    fn overlapping_times_leave_the_choice_to_cost() {
        assert_eq!(
            of(&[run(Carrier::Udp, 0.5, 0.5), run(Carrier::Quic, 1.5, 0.35)]),
            "Neither transport is clearly faster. An idle member takes 3.0 times as much CPU over QUIC. \
             **These figures favour UDP.**"
        );
    }

    #[test]
    fn harm_outranks_speed_which_outranks_cost() {
        let (udp, quic) = (run(Carrier::Udp, 0.5, 0.9), run(Carrier::Quic, 1.5, 0.3));
        let text = of(&[udp.clone(), quic.clone()]);
        assert!(text.starts_with("QUIC is clearly faster at kills.") && text.ends_with("QUIC.**"), "{text}");
        for quic in [Run { healthy_removed: 1, ..quic.clone() }, Run { false_warnings: 9, ..quic }] {
            assert!(of(&[udp.clone(), quic]).ends_with("favour UDP.**"));
        }
    }

    #[test]
    fn an_unfinished_run_loses() {
        let udp = Run { failure: Some(String::new()), ..run(Carrier::Udp, 0.5, 0.1) };
        assert!(of(&[udp, run(Carrier::Quic, 1.5, 0.9)]).starts_with("Only QUIC finished"));
    }
}
