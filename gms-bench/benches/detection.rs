//! Times how long a cluster takes to agree on a new view.
//!
//! The cases are a killed member, the warning of a frozen one, a graceful leave, and many members
//! that join at once. `transports` has freezes among 3 and 10, and kills among 10 and 100.
//!
//! The results are elapsed time, not CPU time. Clusters are slow to form, so each case has only ten
//! samples. Use `gms-bench compare` for more.
//!
//! Run it with `cargo bench -p gms-bench --bench detection`.

mod common;

use std::process::ExitCode;
use std::time::Duration;

use gms_bench::harness::{Factory, Failure};
use gms_bench::measurements::summary::SAMPLES;
use gms_bench::measurements::together::Together;

/// The pause between a join and the next leave.
const REST: Duration = Duration::from_millis(100);

fn leaves(transport: Factory, members: usize) -> Result<Vec<Duration>, Failure> {
    let mut together = Together::start(members, transport)?;
    let leave = |_| {
        std::thread::sleep(REST);
        let took = together.leave()?;
        together.join(1)?;
        Ok(took)
    };
    (0..SAMPLES).map(leave).collect()
}

fn joins(transport: Factory, joiners: usize) -> Result<Vec<Duration>, Failure> {
    (0..SAMPLES).map(|_| Together::start(1, transport)?.join(joiners)).collect()
}

fn main() -> ExitCode {
    common::program::main(|cases| {
        // With the same name as in `transports`, each program would overwrite the other's chart.
        cases.kills("kill to removal, other sizes", &[3, 50]);
        cases.warnings("freeze to warning, other sizes", &[30, 100]);
        cases
            .each("leave to the last view", None, &[3, 10, 50], |_, transport, size| leaves(transport, size));
        cases.each("joins at once to the last view", None, &[10, 50], |_, transport, size| {
            joins(transport, size)
        });
    })
}
