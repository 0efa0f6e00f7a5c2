//! How long the sweeps are: short by default, and in full with `GMS_SWEEP=full`, which `.ci/run` sets.

use std::io::Write as _;
use std::sync::LazyLock;

static IS_FULL: LazyLock<bool> =
    LazyLock::new(|| match std::env::var("GMS_SWEEP").unwrap_or_default().as_str() {
        "full" => true,
        "" => {
            // The test harness would hide what `eprintln!` writes.
            let _ = writeln!(std::io::stderr(), "skipped the long sweeps: GMS_SWEEP=full runs them");
            false
        }
        other => panic!("GMS_SWEEP is `{other}`: set it to `full`, or leave it out"),
    });

/// Picks the value for the sweep that was asked for.
pub(crate) fn short_or_full<T>(short: T, full: T) -> T {
    if *IS_FULL { full } else { short }
}
