//! Summarises repeated measurements: median, range, 99th percentile and confidence interval.

use serde::{Deserialize, Serialize};

/// Summary statistics of a set of samples.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Spread {
    /// The number of samples.
    pub count: usize,
    /// The smallest.
    pub min: f64,
    /// The median. For an even count, it is the mean of the two middle samples.
    pub median: f64,
    /// The 99th percentile, by nearest rank. With fewer than 100 samples, it is the largest.
    pub p99: f64,
    /// The largest.
    pub max: f64,
}

impl Spread {
    /// Summarises the finite `values`. Returns `None` if there are none.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut sorted: Vec<f64> = values.into_iter().filter(|value| value.is_finite()).collect();
        sorted.sort_unstable_by(f64::total_cmp);
        let (first, last) = (*sorted.first()?, *sorted.last()?);
        let count = sorted.len();
        let rank = (count * 99).div_ceil(100).max(1);
        let median = f64::midpoint(sorted[(count - 1) / 2], sorted[count / 2]);
        Some(Self { count, min: first, median, p99: sorted[rank - 1], max: last })
    }
}

/// Returns the median, or `None` without values.
pub fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    Spread::of(values).map(|spread| spread.median)
}

/// A confidence interval of at least 95 % for the median, by the sign test. `None` for fewer than 6
/// values.
pub fn median_interval(values: impl IntoIterator<Item = f64>) -> Option<(f64, f64)> {
    let mut sorted: Vec<f64> = values.into_iter().collect();
    sorted.sort_unstable_by(f64::total_cmp);
    let count = sorted.len();
    // The probabilities that exactly `rank` values, and at most `rank`, lie below the true median.
    let (mut ln_exactly, mut at_most) = (count as f64 * 0.5_f64.ln(), 0.0);
    let is_rare = |rank: &usize| {
        at_most += ln_exactly.exp();
        ln_exactly += ((count - rank) as f64 / (rank + 1) as f64).ln();
        at_most <= 0.025
    };
    let rank = (0..count).take_while(is_rare).last()?;
    Some((sorted[rank], sorted[count - 1 - rank]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_in_the_middle_and_percentiles_are_measured_values() {
        let odd = Spread::of([3.0, 1.0, 2.0]).unwrap();
        assert_eq!(odd, Spread { count: 3, min: 1.0, median: 2.0, p99: 3.0, max: 3.0 });
        let even = Spread::of([4.0, 1.0, 2.0, 10.0]).unwrap();
        assert_eq!((even.median, even.p99), (3.0, 10.0));
        let many = Spread::of((1..=200).map(f64::from)).unwrap();
        assert_eq!((many.median, many.p99, many.max), (100.5, 198.0, 200.0));
    }

    #[test]
    fn the_interval_has_the_ranks_of_the_sign_test() {
        let interval = |count| median_interval((1..=count).rev().map(f64::from));
        assert_eq!(
            [5, 6, 20, 100].map(interval),
            [None, Some((1.0, 6.0)), Some((6.0, 15.0)), Some((40.0, 61.0))]
        );
    }

    #[test]
    fn nothing_has_no_spread() {
        assert_eq!(Spread::of([]), None);
        assert_eq!(Spread::of([f64::NAN]), None);
    }
}
