//! Times and names as people read them.

use std::time::Duration;

use gms_api::PastRun;

/// Widest list of names that is shown whole.
const LIST_COLUMNS_MAX: usize = 32;
/// How many names of a longer list are shown.
const NAMES_SHOWN: usize = 3;

/// A measured time: `2.7 ms`, `13 ms`, `1.31 s`.
pub(crate) fn time(time: Duration) -> String {
    let millis = time.as_secs_f64() * 1000.0;
    match millis {
        // The bounds are where rounding would reach 10 ms and 1 s.
        ..9.95 => format!("{millis:.1} ms"),
        ..999.5 => format!("{millis:.0} ms"),
        _ => format!("{:.2} s", time.as_secs_f64()),
    }
}

/// How a run ended, and how long it took: `failed with code 3 after 13 ms`.
pub(crate) fn run_result(run: &PastRun) -> String {
    let result = match (run.exit_code, run.outcome.as_str()) {
        (Some(code), "killed") => format!("exited with {code}, but its work in the background was killed"),
        (Some(0), _) => {
            run.success_code.map_or_else(|| "succeeded".into(), |code| format!("succeeded with code {code}"))
        }
        (None, PastRun::RUNNING) => "still running".into(),
        (Some(code), _) => format!("failed with code {code}"),
        (None, "timed_out") => "timed out".into(),
        (None, other) => format!("was {other}"),
    };
    format!("{result} after {}", took(run.ended_ms.saturating_sub(run.started_ms)))
}

/// The duration of a run: `13 ms`, `2.71 s`, `1m 35s`.
pub(crate) fn took(ms: u64) -> String {
    match ms {
        ..60_000 => time(Duration::from_millis(ms)),
        _ => humantime::format_duration(Duration::from_secs(ms / 1000)).to_string(),
    }
}

/// Names within a sentence: `m1`, `m1 and m2`, `m1, m2 and m3`.
pub(crate) fn names(names: &[String]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() && fits(names) => format!("{} and {last}", first.join(", ")),
        _ => list(names),
    }
}

/// A list of members in its order: `m1, m2, m3`.
pub(crate) fn list(names: &[String]) -> String {
    if fits(names) {
        return names.join(", ");
    }
    format!("{} and {} more", names[..NAMES_SHOWN].join(", "), names.len() - NAMES_SHOWN)
}

fn fits(names: &[String]) -> bool {
    names.len() <= NAMES_SHOWN || names.join(", ").chars().count() <= LIST_COLUMNS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_two_or_three_digits() {
        for (micros, expected) in [
            (180, "0.2 ms"),
            (2_724, "2.7 ms"),
            (9_960, "10 ms"),
            (12_640, "13 ms"),
            (999_700, "1.00 s"),
            (1_310_000, "1.31 s"),
        ] {
            assert_eq!(time(Duration::from_micros(micros)), expected);
        }
    }

    #[test]
    fn long_lists_are_shortened() {
        let all: Vec<String> = (1..=100).map(|n| format!("m{n}")).collect();
        assert_eq!(names(&all[..1]), "m1");
        assert_eq!(names(&all[..3]), "m1, m2 and m3");
        assert_eq!(list(&all[..3]), "m1, m2, m3");
        assert_eq!(names(&all), "m1, m2, m3 and 97 more");
        assert_eq!(list(&all), names(&all));
    }
}
