//! How long the sweeps are: short by default, and in full with `GMS_SWEEP=full`, which `scripts/long.sh` sets.

use std::io::Write as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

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

/// Works through `jobs` with as many threads as there are processors; results in the order of the jobs.
pub(crate) fn in_parallel<J: Sync, R: Send>(jobs: &[J], work: impl Fn(&J) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|_| {
                scope.spawn(|| {
                    let mut done = Vec::new();
                    loop {
                        let index = next.fetch_add(1, Ordering::Relaxed);
                        let Some(job) = jobs.get(index) else { return done };
                        done.push((index, work(job)));
                    }
                })
            })
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker catches panics")).collect()
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
