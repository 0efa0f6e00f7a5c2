//! Rounds measured times for people.

/// Formats microseconds: `180 µs`, `1.4 ms`, `28 ms`.
pub fn micros(us: u64) -> String {
    match us {
        ..1_000 => format!("{us} µs"),
        1_000..9_950 => format!("{:.1} ms", us as f64 / 1e3),
        _ => millis(us.saturating_add(500) / 1_000),
    }
}

/// Formats milliseconds: `216 ms`, `16.1 s`, `3 min`, `5 h`, `7 days`.
pub fn millis(ms: u64) -> String {
    match ms {
        ..1_000 => format!("{ms} ms"),
        1_000..100_000 => format!("{:.1} s", ms as f64 / 1e3),
        100_000..7_200_000 => format!("{} min", ms / 60_000),
        7_200_000..172_800_000 => format!("{} h", ms / 3_600_000),
        _ => format!("{} days", ms / 86_400_000),
    }
}

/// Formats the milliseconds since an event in whole units: `14 s`, `3 min`, `5 h`, `7 days`.
pub fn age(ms: u64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        _ => millis(ms),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_have_at_most_three_digits() {
        let times = [180, 1_417, 27_717, 999_999, 16_054_000, 200_000_000].map(super::micros);
        assert_eq!(times, ["180 µs", "1.4 ms", "28 ms", "1.0 s", "16.1 s", "3 min"]);
        assert_eq!([7_199_000, 7_200_000, 604_800_000].map(super::millis), ["119 min", "2 h", "7 days"]);
    }

    #[test]
    fn ages_have_whole_units() {
        let ages = [999, 119_999, 120_000, 7_200_000, 172_800_000].map(super::age);
        assert_eq!(ages, ["0 s", "119 s", "2 min", "2 h", "2 days"]);
    }
}
