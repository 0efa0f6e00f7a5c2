//! Times how long a cluster takes to agree on a new view.
//!
//! The cases are a killed member, a graceful leave, and 50 members that join at once. `transports`
//! has freezes, and kills among 10 and 100.
//!
//! The results are elapsed time, not CPU time. Clusters are slow to form, so each case has only ten
//! samples. Use `gms-bench compare` for more.
//!
//! Run it with `cargo bench -p gms-bench --bench detection`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::time::Duration;

use common::cases::{self, each, few};
use criterion::{Criterion, criterion_group, criterion_main};
use gms_bench::measurements::summary::Summary;
use gms_bench::measurements::together::Together;

const SIZES: [usize; 3] = [3, 10, 50];
/// The pause between a join and the next leave.
const REST: Duration = Duration::from_millis(100);

fn killed(criterion: &mut Criterion) {
    cases::kills(criterion, &[3, 50], &mut Summary::default());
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

criterion_group!(name = benches; config = common::brief(); targets = killed, agreement, join);
criterion_main!(benches);
