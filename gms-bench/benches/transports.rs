//! Compares UDP with QUIC in detection latency and heartbeat throughput, and ends with one table.
//!
//! Detection runs from a signal to a real process until the last survivor knows. Throughput counts
//! the heartbeats of one sender, from encoding until each peer has decoded its own.
//!
//! Run it with `cargo bench -p gms-bench --bench transports`.

mod common;

use std::io::{self, Write as _};

use common::cases;
use gms_bench::measurements::summary::Summary;

const SIZES: [usize; 2] = [10, 100];

fn main() -> io::Result<()> {
    let (mut criterion, mut summary) = (common::brief().configure_from_args(), Summary::default());
    cases::kills(&mut criterion, &SIZES, &mut summary);
    // Waiting for ten removals among 100 would take minutes.
    cases::freezes(&mut criterion, SIZES[0], &mut summary);
    cases::warnings(&mut criterion, SIZES[1], &mut summary);
    cases::heartbeats(&mut criterion, &SIZES, &mut summary);
    criterion.final_summary();
    io::stdout().write_all(summary.text().as_bytes())
}
