//! The cases that run over both transports. `transports` has their usual sizes, and other files the rest.

#![allow(dead_code, reason = "each benchmark program uses only some")]

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, SamplingMode, Throughput};
use gms_bench::harness::{Carrier, Tuning, now, raise_descriptors};
use gms_bench::measurements::detection::{time_freeze, time_kills, time_warnings};
use gms_bench::measurements::limits::FanOut;
use gms_bench::measurements::summary::{Figure, SAMPLES, Summary};

const PROGRAM: &str = env!("CARGO_BIN_EXE_gms-bench");
/// The default member timeout.
const T: Duration = Duration::from_secs(5);
/// The time for a warm-up or a measurement, which one iteration exceeds.
const SHORT: Duration = Duration::from_millis(1);
/// The time between the starts of clusters that run side by side.
const STAGGER: Duration = Duration::from_millis(100);

/// As few samples as criterion allows, with one iteration in each.
pub(crate) fn few<'a>(criterion: &'a mut Criterion, name: &str) -> BenchmarkGroup<'a, WallTime> {
    let mut group = criterion.benchmark_group(name);
    group.sample_size(SAMPLES).sampling_mode(SamplingMode::Flat).warm_up_time(SHORT).measurement_time(SHORT);
    group
}

/// Measures each size over each transport. `sample` returns one time, and keeps its state for the
/// next one.
pub(crate) fn each<S: Default>(
    mut group: BenchmarkGroup<'_, WallTime>,
    sizes: &[usize],
    mut sample: impl FnMut(&mut S, Carrier, usize) -> Duration,
) {
    raise_descriptors().expect("the limit can be raised");
    for &size in sizes {
        for carrier in Carrier::ALL {
            let mut state = S::default();
            group.bench_function(BenchmarkId::new(carrier.name(), size), |bencher| {
                bencher.iter_custom(|count| {
                    // The warm-up ends by the wall clock. Stored samples take no time, so it would use them all.
                    std::thread::sleep(SHORT);
                    (0..count).map(|_| sample(&mut state, carrier, size)).sum()
                });
            });
        }
    }
}

/// Returns the next of the `known` samples, and measures `more` when they run out.
fn next<S: Copy>(calls: &mut usize, known: &mut Vec<S>, more: impl FnOnce() -> Vec<S>) -> S {
    // Criterion discards the first as a warm-up. New processes gain nothing from that, so it gets it twice.
    let index = calls.saturating_sub(1);
    *calls += 1;
    if index == known.len() {
        known.extend(more());
    }
    known[index]
}

pub(crate) fn kills(criterion: &mut Criterion, sizes: &[usize], summary: &mut Summary) {
    let group = few(criterion, "SIGKILL to the last survivor's view, T = 5 s");
    each(group, sizes, |(calls, known): &mut (usize, Vec<Duration>), carrier, members| {
        let kills = || time_kills(PROGRAM.as_ref(), Tuning::at(T).over(carrier), members);
        let time = next(calls, known, || kills().expect("everybody notices"));
        summary.add(Figure::Kill, members, carrier, time);
        time
    });
}

pub(crate) fn freezes(criterion: &mut Criterion, members: usize, summary: &mut Summary) {
    // Each freeze gives both times, so the second group reuses the freezes of the first.
    let mut known: BTreeMap<Carrier, Vec<[Duration; 2]>> = BTreeMap::new();
    for (stage, goal, figure) in [(0, "warning", Figure::Warning), (1, "view", Figure::Freeze)] {
        let group = few(criterion, &format!("SIGSTOP to the last survivor's {goal}, T = 5 s"));
        each(group, &[members], |calls: &mut usize, carrier, members| {
            let time = next(calls, known.entry(carrier).or_default(), || freeze_all(carrier, members))[stage];
            summary.add(figure, members, carrier, time);
            time
        });
    }
}

/// Takes all samples at once, because their clusters only wait for timeouts.
fn freeze_all(carrier: Carrier, members: usize) -> Vec<[Duration; 2]> {
    let freeze = move || time_freeze(PROGRAM.as_ref(), Tuning::at(T).over(carrier), members);
    let clusters = [(); SAMPLES].map(|()| {
        std::thread::sleep(STAGGER);
        std::thread::spawn(freeze)
    });
    let results = clusters.map(|cluster| cluster.join().expect("a run does not panic"));
    results.map(|times| times.expect("everybody notices")).into()
}

/// Times only the warning, so that one large cluster gives many samples.
pub(crate) fn warnings(criterion: &mut Criterion, members: usize, summary: &mut Summary) {
    let measure = move |carrier| {
        time_warnings(PROGRAM.as_ref(), Tuning::at(T).over(carrier), members).expect("all are warned")
    };
    // The transports' first clusters run side by side, because they mostly wait.
    let first = LazyCell::new(|| {
        let clusters = Carrier::ALL.map(|carrier| std::thread::spawn(move || (carrier, measure(carrier))));
        BTreeMap::from(clusters.map(|cluster| cluster.join().expect("a run does not panic")))
    });
    let group = few(criterion, "a brief SIGSTOP to the last other's warning, T = 5 s");
    each(group, &[members], |(calls, known): &mut (usize, Vec<Duration>), carrier, members| {
        let is_first = known.is_empty();
        let time = next(calls, known, || if is_first { first[&carrier].clone() } else { measure(carrier) });
        summary.add(Figure::Warning, members, carrier, time);
        time
    });
}

pub(crate) fn heartbeats(criterion: &mut Criterion, sizes: &[usize], summary: &mut Summary) {
    raise_descriptors().expect("the limit can be raised");
    let mut group = criterion.benchmark_group("encoded, sent, received and decoded");
    group.sample_size(SAMPLES).sampling_mode(SamplingMode::Flat).measurement_time(Duration::from_secs(1));
    for &peers in sizes {
        group.throughput(Throughput::Elements(peers as u64));
        for carrier in Carrier::ALL {
            // Lazy, so that a benchmark that is filtered out opens no sockets or threads.
            let fan_out = LazyCell::new(|| FanOut::over(carrier, peers).expect("ulimit -Hn allows 8000"));
            group.bench_function(BenchmarkId::new(carrier.name(), peers), |bencher| {
                let fan_out = &*fan_out;
                bencher.iter_custom(|rounds| {
                    let begun = now();
                    for _ in 0..rounds {
                        fan_out.round().expect("heartbeats arrive");
                    }
                    let took = Duration::from_nanos(now() - begun);
                    summary.add(Figure::Heartbeats, peers, carrier, took.div_f64(rounds as f64));
                    took
                });
            });
        }
    }
}
