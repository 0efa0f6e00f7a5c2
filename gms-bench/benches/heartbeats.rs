//! Heartbeats of N members received by one node and sent by one node to N: in the core alone, through real
//! sockets on loopback, and from end to end over each transport. `cargo bench -p gms-bench --bench heartbeats`
//!
//! How much that is of what the machine can do, `gms-bench limits` says.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::cell::LazyCell;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput, criterion_group, criterion_main};
use gms_bench::harness::{Carrier, raise_descriptors};
use gms_bench::measurements::limits::{FanOut, Rate, Receiver, Sender};
use gms_bench::measurements::stage::{FIRST_NUMBER, Stage};

const SIZES: [usize; 3] = [10, 100, 1_000];
/// How long each sample of `sockets` counts heartbeats.
const SAMPLE: Duration = Duration::from_millis(100);

/// One round: the node sends to all, and hears all.
fn round(stage: &mut Stage, others: &[usize], number: u64) -> usize {
    let mut sent = 0;
    stage.round(|_, datagram| sent = datagram.head.number);
    for place in others {
        stage.note_sent(*place, sent);
        let heartbeat = stage.heartbeat(*place, number);
        stage.receive(*place, heartbeat);
    }
    stage.drain(|_, _| {})
}

fn core(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("core");
    for members in SIZES {
        group.throughput(Throughput::Elements(members as u64));
        let mut stage = Stage::of(members);
        let others: Vec<usize> = stage.others().collect();
        let mut number = FIRST_NUMBER;
        let mut next = move || {
            number += 1;
            round(&mut stage, &others, number)
        };
        // First contact costs more, and comes once.
        for _ in 0..8 {
            next();
        }
        group.bench_function(BenchmarkId::new("a heartbeat to and from each of", members), |bencher| {
            bencher.iter(&mut next);
        });
    }
    group.finish();
}

/// The time that so many take at this rate.
fn time_of(rate: Rate, count: u64) -> Duration {
    Duration::from_secs_f64(count as f64 / rate.per_second())
}

fn sockets(criterion: &mut Criterion) {
    raise_descriptors().expect("the limit can be raised");
    let mut group = criterion.benchmark_group("sockets");
    group.sample_size(10).throughput(Throughput::Elements(1));
    for members in SIZES {
        let mut receiver = Receiver::new(members).expect("loopback works");
        group.bench_function(BenchmarkId::new("received, decoded and recorded from", members), |bencher| {
            bencher.iter_custom(|count| time_of(receiver.through_a_member(SAMPLE).expect("it works"), count));
        });
        let mut sender = Sender::new(members).expect("loopback works");
        group.bench_function(BenchmarkId::new("encoded and sent to", members), |bencher| {
            bencher.iter_custom(|count| time_of(sender.through_a_member(SAMPLE).expect("it works"), count));
        });
    }
    group.finish();
}

fn transports(criterion: &mut Criterion) {
    raise_descriptors().expect("the limit can be raised");
    let mut group = criterion.benchmark_group("encoded, sent, received and decoded");
    group.sample_size(10).sampling_mode(SamplingMode::Flat).measurement_time(Duration::from_secs(1));
    for peers in SIZES {
        group.throughput(Throughput::Elements(peers as u64));
        for carrier in Carrier::ALL {
            // Only a benchmark that runs opens its sockets and threads.
            let fan_out = LazyCell::new(|| FanOut::over(carrier, peers).expect("ulimit -Hn allows 8000"));
            group.bench_function(BenchmarkId::new(carrier.name(), peers), |bencher| {
                let fan_out = &*fan_out;
                bencher.iter(|| fan_out.round().expect("heartbeats arrive"));
            });
        }
    }
    group.finish();
}

criterion_group!(name = benches; config = common::brief(); targets = core, sockets, transports);
criterion_main!(benches);
