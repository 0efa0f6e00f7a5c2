//! The settings that all criterion benchmarks share.

#![allow(dead_code, reason = "each benchmark program uses only some")]

pub(crate) mod cases;
mod lines;
pub(crate) mod program;
mod transports;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use criterion::{Criterion, PlottingBackend};

/// Gives a benchmark about 0.6 s. With criterion's defaults, each would take 10 s, and there are
/// about ninety.
pub(crate) fn brief() -> Criterion {
    let (warm_up, measurement) = (Duration::from_millis(100), Duration::from_millis(400));
    Criterion::default()
        .warm_up_time(warm_up)
        .measurement_time(measurement)
        .sample_size(20)
        .nresamples(10_000)
        .plotting_backend(PlottingBackend::Plotters)
        .output_directory(&output_directory())
}

/// The folder for baselines and the report. Criterion has no method that tells its own choice.
fn output_directory() -> PathBuf {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    // Cargo changes the working directory, which breaks a relative path. But it has also used that
    // path for the build, whose folder is the fallback.
    let target = variable("CARGO_TARGET_DIR").filter(|path| path.is_absolute());
    let beside_build = || Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("criterion");
    let folder =
        variable("CRITERION_HOME").or_else(|| Some(target?.join("criterion"))).unwrap_or_else(beside_build);
    std::path::absolute(&folder).unwrap_or(folder)
}

/// When `file` was last written, if it exists.
fn written_at(file: &Path) -> Option<SystemTime> {
    file.metadata().and_then(|it| it.modified()).ok()
}
