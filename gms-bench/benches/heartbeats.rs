//! Times single steps of the heartbeats between one node and N peers.
//!
//! - `core`: one round in the protocol's state machine. A `Stage` holds one real node and fakes its
//!   peers.
//! - `sockets`: one heartbeat in one direction, for the same node behind UDP with a key.
//! - `lockstep round of wake-ups`: one heartbeat to each peer, until all have decoded theirs. Every
//!   peer sleeps on its own thread, so this mostly times the scheduler.
//!
//! None of these is a member's throughput, which `--bench transports` measures.
//!
//! Run it with `cargo bench -p gms-bench --bench heartbeats`. `gms-bench limits` compares such
//! steps with the most that the machine can do.

mod common;

use std::cell::LazyCell;
use std::process::ExitCode;
use std::time::Duration;

use common::cases::Cases;
use criterion::{AxisScale, BenchmarkId, Criterion, PlotConfiguration, SamplingMode};
use gms_bench::measurements::limits::{FanOut, Rate, Receiver, Sender};
use gms_bench::measurements::stage::{FIRST_NUMBER, Stage};

const SIZES: [usize; 3] = [10, 100, 1_000];
/// How long each sample of `sockets` counts heartbeats.
const SAMPLE: Duration = Duration::from_millis(100);

/// Lets the node send a heartbeat to each peer and receive one back. `others` has their indexes.
fn round(stage: &mut Stage, others: &[usize], number: u64) -> usize {
    let mut sent = 0;
    stage.round(|_, datagram| sent = datagram.header.number);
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
    let mut group = criterion.benchmark_group("sockets");
    group.sample_size(10);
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

fn lockstep(cases: &mut Cases) {
    let mut group = cases.criterion.benchmark_group("lockstep round of wake-ups");
    group.plot_config(PlotConfiguration::default().summary_scale(AxisScale::Logarithmic));
    group.sample_size(10).sampling_mode(SamplingMode::Flat).measurement_time(Duration::from_secs(1));
    for peers in SIZES {
        for factory in &cases.transports {
            // Lazy, so that a benchmark that is filtered out opens no sockets or threads.
            let fan_out =
                LazyCell::new(|| FanOut::over(factory.bind, peers).expect("ulimit -Hn allows 8000"));
            group.bench_function(BenchmarkId::new(factory.name, peers), |bencher| {
                let fan_out = &*fan_out;
                bencher.iter(|| fan_out.round().expect("heartbeats arrive"));
            });
        }
    }
}

fn main() -> ExitCode {
    common::program::main(|cases| {
        core(&mut cases.criterion);
        sockets(&mut cases.criterion);
        lockstep(cases);
    })
}
