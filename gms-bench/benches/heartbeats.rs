//! Measures heartbeat throughput between one node and N peers, at three levels.
//!
//! - `core`: the protocol's state machine alone. A `Stage` holds one real node and fakes its peers.
//! - `sockets`: the same node behind real sockets on loopback.
//! - `transports`: from encoding at the sender to decoding at 1000 peers, over UDP and QUIC.
//!   `--bench transports` has the smaller sizes.
//!
//! Run it with `cargo bench -p gms-bench --bench heartbeats`. `gms-bench limits` compares such
//! rates with the most that the machine can do.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::time::Duration;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use gms_bench::harness::raise_descriptors;
use gms_bench::measurements::limits::{Rate, Receiver, Sender};
use gms_bench::measurements::stage::{FIRST_NUMBER, Stage};
use gms_bench::measurements::summary::Summary;

const SIZES: [usize; 3] = [10, 100, 1_000];
/// How long each sample of `sockets` counts heartbeats.
const SAMPLE: Duration = Duration::from_millis(100);

/// Lets the node send a heartbeat to each peer and receive one back. `others` has their indexes.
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
        // Warm up, because the first exchange with a peer costs more than later ones.
        for _ in 0..8 {
            next();
        }
        group.bench_function(BenchmarkId::new("a heartbeat to and from each of", members), |bencher| {
            bencher.iter(&mut next);
        });
    }
    group.finish();
}

/// Returns how long `count` heartbeats take at `rate`.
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
    common::cases::heartbeats(criterion, &[1_000], &mut Summary::default());
}

criterion_group!(name = benches; config = common::brief(); targets = core, sockets, transports);
criterion_main!(benches);
