//! Says in a few sentences what two runs mean for the choice of a transport.
//!
//! The advice is the README's: take UDP. Only a failure of UDP, or harm to healthy members, changes
//! it. Differences in speed and cost are named, but not weighed, because their worth depends on the user.
//!
//! Five samples can't rank close times. So a transport counts as faster only if all its samples
//! beat all the other's, which happens by chance once in 126 comparisons.

use super::run::{Run, SAMPLES};
use crate::harness::Spread;

/// Medians or costs that are closer than this ratio are not worth naming.
const RATIO_MIN: f64 = 1.2;
/// Nor are times that are closer than this many seconds.
const GAP_MIN: f64 = 0.005;

const TAKE_UDP: &str = "**Take UDP, unless you need a certificate for each host, or TCP is blocked.**";
const TAKE_QUIC: &str = "**Take QUIC on this network.**";

/// Compares the run of UDP with that of QUIC.
pub(super) fn of([udp, quic]: &[Run; 2]) -> String {
    let mut sentences = match (&udp.failure, &quic.failure) {
        (None, None) => differences(udp, quic),
        (None, Some(_)) => vec!["Only UDP finished its run.".into()],
        (Some(_), None) => vec!["Only QUIC finished its run.".into()],
        (Some(_), Some(_)) => {
            return "Neither transport finished its run. Try a longer --member-timeout or --patience.".into();
        }
    };
    for run in [udp, quic] {
        if did_harm(run) {
            let name = run.transport.text();
            sentences.push(format!("{name} harmed healthy members: try a longer --member-timeout."));
        }
    }
    let quic_is_sound = quic.failure.is_none() && !did_harm(quic);
    let needs_quic = udp.failure.is_some() || (did_harm(udp) && quic_is_sound);
    let advice = if needs_quic { TAKE_QUIC } else { TAKE_UDP };
    format!("{}\n{advice}", sentences.join(" "))
}

const fn did_harm(run: &Run) -> bool {
    run.healthy_removed + run.healthy_isolated > 0
}

/// A sentence for each clear difference in speed, false warnings and CPU time.
fn differences(udp: &Run, quic: &Run) -> Vec<String> {
    let pairs = [(udp, quic), (quic, udp)];
    let mut sentences = Vec::new();
    for (run, other) in pairs {
        let events = leads(run, other).join(" and ");
        if !events.is_empty() {
            sentences.push(format!("{} is clearly faster at {events}.", run.transport.text()));
        }
    }
    if sentences.is_empty() {
        sentences.push("Neither transport is clearly faster.".into());
    }
    for (run, other) in pairs {
        let name = run.transport.text();
        // One mistake is counted by each member that heard of it, so small differences mean nothing.
        if other.false_warnings > 2 * run.false_warnings + 2 {
            sentences.push(format!("{name} gave fewer false warnings."));
        }
        if let Some(ratio) = cpu_ratio(run, other)
            && ratio >= RATIO_MIN
        {
            sentences.push(format!("An idle member takes {ratio:.1} times as much CPU over {name}."));
        }
    }
    sentences
}

fn cpu_ratio(run: &Run, other: &Run) -> Option<f64> {
    let ratio = run.member?.cpu_ms / other.member?.cpu_ms;
    ratio.is_finite().then_some(ratio)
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
    fn overlapping_times_are_no_difference() {
        let text = of(&[run(Carrier::Udp, 0.5, 0.5), run(Carrier::Quic, 1.5, 0.35)]);
        let cost = "An idle member takes 3.0 times as much CPU over QUIC.";
        assert_eq!(text, format!("Neither transport is clearly faster. {cost}\n{TAKE_UDP}"));
    }

    #[test]
    fn differences_are_named_but_change_no_advice() {
        let udp = Run { false_warnings: 9, ..run(Carrier::Udp, 1.5, 0.9) };
        let text = of(&[udp, run(Carrier::Quic, 0.5, 0.3)]);
        for part in ["QUIC is clearly faster at kills.", "QUIC gave fewer", "CPU over UDP.", TAKE_UDP] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn only_failure_or_harm_speaks_against_udp() {
        let sound = run(Carrier::Udp, 0.5, 0.1);
        let failed = Run { failure: Some(String::new()), ..sound.clone() };
        let removed = Run { healthy_removed: 1, ..sound.clone() };
        let isolated = Run { healthy_isolated: 1, ..sound.clone() };
        for (udp, quic, start, end) in [
            (&failed, &sound, "Only QUIC finished", TAKE_QUIC),
            (&failed, &removed, "Only QUIC finished its run. QUIC harmed", TAKE_QUIC),
            (&removed, &sound, "Neither", TAKE_QUIC),
            (&isolated, &sound, "Neither", TAKE_QUIC),
            (&sound, &removed, "Neither", TAKE_UDP),
            (&removed, &isolated, "Neither", TAKE_UDP),
            (&removed, &failed, "Only UDP finished its run. UDP harmed", TAKE_UDP),
            (&failed, &failed, "Neither transport finished", "--patience."),
        ] {
            let text = of(&[udp.clone(), Run { transport: Carrier::Quic, ..quic.clone() }]);
            assert!(text.starts_with(start) && text.ends_with(end), "{text}");
        }
    }
}
