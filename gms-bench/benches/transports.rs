//! Compares transports in detection latency and heartbeat throughput, and ends with a table of each.
//!
//! Detection runs from a signal to a real process until the last survivor knows. Throughput counts
//! the heartbeats that one member receives, records and answers in a second of its CPU time.
//!
//! Run it with `cargo bench -p gms-bench --bench transports`. `docs/benchmarks/criterion.md` says
//! how to compare with a baseline, and how to add a transport.

mod common;

use std::process::ExitCode;

fn main() -> ExitCode {
    common::program::main(|cases| {
        cases.kills("kill to removal", &[10, 100]);
        cases.freezes(&[3, 10]);
        cases.throughput(&[10, 100, 1_000]);
    })
}
