//! The settings that all criterion benchmarks share.

pub(crate) mod cases;

use std::time::Duration;

use criterion::Criterion;

/// Gives a benchmark about 0.6 s. With criterion's defaults, each would take 10 s, and there are
/// about ninety.
pub(crate) fn brief() -> Criterion {
    let (warm_up, measurement) = (Duration::from_millis(100), Duration::from_millis(400));
    Criterion::default()
        .warm_up_time(warm_up)
        .measurement_time(measurement)
        .sample_size(20)
        .nresamples(10_000)
}
