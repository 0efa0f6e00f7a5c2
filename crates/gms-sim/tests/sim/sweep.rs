//! Sweeps: tests that repeat one check for many random seeds.
//!
//! Fixed seeds make a test repeatable, but after their first run they find little. So `cargo test`
//! runs a few fixed seeds, and a sweep with a time budget starts at a new seed each time.
//!
//! | variable | effect |
//! | --- | --- |
//! | `GMS_SWEEP=gate` | all fixed seeds and cases, of which `cargo test` otherwise takes a sample |
//! | `GMS_SWEEP=full` | more fixed seeds and larger clusters |
//! | `GMS_SWEEP_SECONDS=N` | all sweeps share N seconds, and use new seeds |
//! | `GMS_SIM_SEED=S`, `GMS_SIM_SEEDS=N` | N seeds (default 1) from S (default 0), whatever the budget |

#![expect(clippy::disallowed_methods, reason = "a budget counts real time")]

use std::hash::{BuildHasher as _, RandomState};
use std::io::Write as _;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The percentage of the budget that sweeps have taken. A sweep holds the lock while it runs,
/// because it uses all processors.
static BUDGET_TAKEN: Mutex<u32> = Mutex::new(0);

/// Returns `full` if `GMS_SWEEP=full` is set.
pub(crate) fn short_or_full<T>(short: T, full: T) -> T {
    match std::env::var("GMS_SWEEP").unwrap_or_default().as_str() {
        "" | "gate" => short,
        "full" => full,
        other => panic!("GMS_SWEEP is `{other}`: set it to `gate` or `full`, or leave it out"),
    }
}

/// Returns `sample` for a plain `cargo test`, whose simulator is unoptimised, and `all` under `GMS_SWEEP`.
pub(crate) fn sample_or_all<T>(sample: T, all: T) -> T {
    if std::env::var("GMS_SWEEP").unwrap_or_default().is_empty() { sample } else { all }
}

/// Returns how many seeds or cases one stands for. A prime does not keep in step with nested loops.
pub(crate) fn stride() -> usize {
    sample_or_all(7, 1)
}

/// Returns the first of these independent cases and every seventh after it, or all under `GMS_SWEEP`.
pub(crate) fn sample<C>(cases: impl IntoIterator<Item = C>) -> impl Iterator<Item = C> {
    cases.into_iter().step_by(stride())
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|error| panic!("{name} is `{text}`: {error}")))
}

/// Returns a function that says whether `span` is still running.
pub(crate) fn time_limit(span: Duration) -> impl Fn() -> bool {
    let started = Instant::now();
    move || started.elapsed() < span
}

/// The size of one sweep.
pub(crate) struct Sweep {
    /// The seeds to run without a budget.
    pub(crate) fixed: Range<u64>,
    /// This sweep's share of the budget. The shares add up to at most 100.
    pub(crate) percent: u32,
}

impl Sweep {
    /// Runs `check` for each seed, and returns the results in any order. A check fails by
    /// panicking.
    pub(crate) fn run<R: Send>(self, check: impl Fn(u64) -> R + Sync) -> Vec<R> {
        self.run_at_most(u64::MAX, check)
    }

    /// Like `run`, but each seed picks one of `cases`. A large budget runs each case once.
    pub(crate) fn run_cases<C: Sync, R: Send>(self, cases: &[C], check: impl Fn(&C) -> R + Sync) -> Vec<R> {
        let count = cases.len() as u64;
        self.run_at_most(count, |seed| check(&cases[(seed % count) as usize]))
    }

    fn run_at_most<R: Send>(self, most: u64, check: impl Fn(u64) -> R + Sync) -> Vec<R> {
        let from = |first: u64, count| first..first.saturating_add(count);
        match ["GMS_SIM_SEED", "GMS_SIM_SEEDS", "GMS_SWEEP_SECONDS"].map(number) {
            [None, None, None] => {
                let Range { start, end } = self.fixed;
                run_seeds(from(start, (end - start).div_ceil(stride() as u64)), Duration::MAX, check)
            }
            [None, None, Some(seconds)] => {
                let mut taken = BUDGET_TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
                *taken += self.percent;
                assert!(*taken <= 100, "the shares of the sweeps add up to more than 100 percent");
                // 32 bits are easy to copy, and fit the integers of a scenario file.
                let first = RandomState::new().hash_one(()) >> 32;
                run_seeds(from(first, most), Duration::from_secs(seconds) / 100 * self.percent, check)
            }
            [first, count, _] => {
                run_seeds(from(first.unwrap_or(0), count.unwrap_or(1)), Duration::MAX, check)
            }
        }
    }
}

/// Runs seeds in order until one fails or the time is up. The first seed always runs.
#[expect(clippy::print_stderr, reason = "it reports what it covered")]
fn run_seeds<R: Send>(seeds: Range<u64>, span: Duration, check: impl Fn(u64) -> R + Sync) -> Vec<R> {
    assert!(!seeds.is_empty(), "a sweep needs at least one seed");
    let (first, has_time, left) = (seeds.start, time_limit(span), Mutex::new(seeds));
    let results = on_all_processors(|| {
        let seed = left
            .lock()
            .expect("no check runs under the lock")
            .next()
            .filter(|seed| *seed == first || has_time())?;
        Some(catch_unwind(AssertUnwindSafe(|| check(seed))).map_err(|_| {
            *left.lock().expect("no check runs under the lock") = 0..0;
            seed
        }))
    });
    // The test harness names each thread after its test.
    let test = thread::current().name().unwrap_or_default().to_owned();
    let summary = format!("{test}: ran {} seeds from {first}\n", results.len());
    if short_or_full(span == Duration::MAX, false) {
        eprint!("{summary}");
    } else {
        // The harness hides `eprint!` if the test passes, and a long run's log needs the seeds.
        let _ = std::io::stderr().write_all(summary.as_bytes());
    }
    results.into_iter().collect::<Result<_, _>>().unwrap_or_else(|seed| {
        let size = sample_or_all("", short_or_full("GMS_SWEEP=gate ", "GMS_SWEEP=full "));
        panic!("repeat with: {size}GMS_SIM_SEED={seed} cargo test -p gms-sim --test sim {test} -- --include-ignored")
    })
}

/// Works through `jobs` on all processors, and returns the results in the order of the jobs.
pub(crate) fn in_parallel<J: Sync, R: Send>(jobs: &[J], work: impl Fn(&J) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let mut results = on_all_processors(|| {
        let index = next.fetch_add(1, Ordering::Relaxed);
        Some((index, work(jobs.get(index)?)))
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Calls `work` in one thread per processor until it returns `None`.
fn on_all_processors<R: Send>(work: impl Fn() -> Option<R> + Sync) -> Vec<R> {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let workers: Vec<_> =
            (0..threads).map(|_| scope.spawn(|| Vec::from_iter(std::iter::from_fn(&work)))).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker catches panics")).collect()
    })
}

#[test]
#[should_panic(
    expected = "GMS_SIM_SEED=12 cargo test -p gms-sim --test sim sweep::a_failure_names_its_command"
)]
fn a_failure_names_its_command() {
    run_seeds(10..20, Duration::MAX, |seed| assert_ne!(seed, 12));
}

#[test]
fn a_spent_budget_runs_exactly_one_seed() {
    assert_eq!(run_seeds(10..20, Duration::ZERO, |seed| seed), [10]);
}
