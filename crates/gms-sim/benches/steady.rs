//! Measures the real time needed to simulate one second of an idle cluster.
//!
//! Run it with `cargo bench -p gms-sim`. It uses 100 and 1000 members, without faults or
//! invariants, and reports the throughput in datagrams. One more case reports simulated time: how
//! long 1000 members take to remove a crashed one.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput, criterion_group, criterion_main};
use gms_sim::{Fault, Scenario, World};

fn steady(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("steady");
    // Ten samples suffice, because an idle cluster only repeats its heartbeats and timers.
    group.sample_size(10);
    for members in [100, 1_000] {
        let scenario = Scenario { members, ..Scenario::default() };
        let mut world = World::new(scenario, Vec::new()).expect("a valid scenario");
        let before = world.metrics().datagrams;
        world.run_for(Duration::from_secs(10));
        group.throughput(Throughput::Elements((world.metrics().datagrams - before) / 10));
        group.bench_function(format!("a simulated second of {members} members"), |bencher| {
            bencher.iter(|| world.run_for(Duration::from_secs(1)));
        });
    }
    group.finish();
}

fn crash(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("simulated crash to the last survivor's view, T = 5 s");
    // Any crash takes longer than this, so each sample has only one.
    let short = Duration::from_millis(1);
    group.sample_size(10).sampling_mode(SamplingMode::Flat).warm_up_time(short).measurement_time(short);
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
            let end = begun + Duration::from_mins(1);
            assert!(world.run_until(end, |world| world.is_in_one_view(left)), "all survivors notice");
            world.now().since(begun)
        };
        bencher.iter_custom(|count| (0..count).map(|_| crash()).sum());
    });
}

criterion_group!(benches, steady, crash);
criterion_main!(benches);
