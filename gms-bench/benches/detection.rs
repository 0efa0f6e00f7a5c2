//! Times how long a cluster takes to agree on a new *view*, its list of members.
//!
//! The cases are a killed member, a frozen one, a crash among 1000 simulated members, a graceful
//! leave, and 50 members that join at once. T is the member timeout: how long a member may be silent.
//!
//! The results are elapsed time, not CPU time. Clusters are slow to form, so each case has only ten
//! samples. Use `gms-bench compare` for more.
//!
//! Run it with `cargo bench -p gms-bench --bench detection`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, SamplingMode, criterion_group, criterion_main};
use gms_bench::harness::{Carrier, System, Tools, Tuning, raise_descriptors};
use gms_bench::measurements::compare::measure::{time_freeze, time_kills};
use gms_bench::measurements::together::Together;
use gms_sim::{Fault, Scenario, World};

const SIZES: [usize; 3] = [3, 10, 50];
/// The pause between a join and the next leave.
const REST: Duration = Duration::from_millis(100);
/// The time for a warm-up or a measurement, which one iteration exceeds.
const SHORT: Duration = Duration::from_millis(1);

/// As few samples as criterion allows, with one iteration in each.
fn few<'a>(criterion: &'a mut Criterion, name: &str) -> BenchmarkGroup<'a, WallTime> {
    let mut group = criterion.benchmark_group(name);
    group.sample_size(10).sampling_mode(SamplingMode::Flat).warm_up_time(SHORT).measurement_time(SHORT);
    group
}

/// Measures each size over each transport. `sample` returns one time, and keeps its state for the
/// next one.
fn each<S: Default>(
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

fn killed(criterion: &mut Criterion) {
    let tools = Tools { bench: PathBuf::from(env!("CARGO_BIN_EXE_gms-bench")), drivers: None };
    let group = few(criterion, "SIGKILL to the last survivor's view, T = 5 s");
    each(group, &SIZES, |times: &mut Vec<Duration>, carrier, members| {
        if times.is_empty() {
            let system = System::Gms(Tuning::at(Duration::from_secs(5)).over(carrier));
            *times = time_kills(&tools, &system, members).expect("everybody notices");
        }
        times.pop().expect("a member was killed")
    });
}

fn frozen(criterion: &mut Criterion) {
    let bench = Path::new(env!("CARGO_BIN_EXE_gms-bench"));
    // Each freeze gives both times, so the second group reuses the freezes of the first.
    let mut freezes: BTreeMap<Carrier, Vec<[Duration; 2]>> = BTreeMap::new();
    for (stage, goal) in ["warning", "view"].into_iter().enumerate() {
        let group = few(criterion, &format!("SIGSTOP to the last survivor's {goal}, T = 0.5 s"));
        each(group, &[10], |used: &mut usize, carrier, members| {
            let known = freezes.entry(carrier).or_default();
            if known.len() == *used {
                let tuning = Tuning::at(Duration::from_millis(500)).over(carrier);
                known.push(time_freeze(bench, tuning, members).expect("everybody notices"));
            }
            *used += 1;
            known[*used - 1][stage]
        });
    }
}

fn simulated(criterion: &mut Criterion) {
    let mut group = few(criterion, "simulated crash to the last survivor's view, T = 5 s");
    // Criterion calls the closure for each sample. All share one cluster, which takes long to form.
    let (mut world, mut left) = (None, 1_000);
    group.bench_function(BenchmarkId::new("members", 1_000), |bencher| {
        let scenario = Scenario { members: 1_000, seed: 1, ..Scenario::default() };
        let world = world.get_or_insert_with(|| World::new(scenario, Vec::new()).expect("a valid scenario"));
        let mut crash = || {
            left -= 1;
            world.run_for(Duration::from_secs(1));
            let begun = world.now();
            world.inflict(Fault::Crash { host: left });
            let end = begun + Duration::from_secs(60);
            assert!(world.run_until(end, |world| world.is_in_one_view(left)), "all survivors notice");
            world.now().since(begun)
        };
        bencher.iter_custom(|count| (0..count).map(|_| crash()).sum());
    });
}

fn agreement(criterion: &mut Criterion) {
    let group = few(criterion, "a member leaves, to the last other's view");
    each(group, &SIZES, |together: &mut Option<Together>, carrier, members| {
        let together = together.get_or_insert_with(|| Together::start(members, carrier).expect("they join"));
        std::thread::sleep(REST);
        let took = together.leave().expect("the others agree");
        together.join(1).expect("another takes its place");
        took
    });
}

fn join(criterion: &mut Criterion) {
    let group = few(criterion, "members start at once, until all are in everybody's view");
    each(group, &[50], |(): &mut (), carrier, joiners| {
        Together::start(1, carrier).expect("loopback works").join(joiners).expect("they join")
    });
}

criterion_group!(name = benches; config = common::brief(); targets = killed, frozen, simulated, agreement, join);
criterion_main!(benches);
