//! Times the core's data structures with 10 to 10 000 members.
//!
//! A view's order forms a *ring*, in which each member watches the next one that it does not
//! suspect. `reach` computes who gets a member's heartbeats.
//!
//! Run it with `cargo bench -p gms-bench --bench structures`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::hint::black_box;
use std::net::SocketAddr;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};
use gms_bench::measurements::stage::{address, member, view_of};
use gms_core::View;
use gms_core::config::Timing;
use gms_core::protocol::{reach, ring};
use gms_core::view::Change;

const SIZES: [usize; 4] = [10, 100, 1_000, 10_000];

fn view(members: usize) -> View {
    let addresses: Vec<SocketAddr> = (0..members).map(address).collect();
    view_of(&addresses, &Timing::default())
}

fn time<R>(group: &mut BenchmarkGroup<'_, WallTime>, what: &str, members: usize, work: impl Fn() -> R) {
    group.bench_function(BenchmarkId::new(what, members), |bencher| bencher.iter(&work));
}

fn rings(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("ring");
    for len in SIZES {
        time(&mut group, "watched, nobody suspect", len, || {
            ring::watched(black_box(len), len / 2, |_| false)
        });
        let half = || ring::watched(black_box(len), len / 2, |place| place > len / 2);
        time(&mut group, "watched, half suspect", len, half);
    }
    group.finish();
}

fn views(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("view");
    for members in SIZES {
        let view = view(members);
        let someone = view.members()[members / 2].member.id;
        let joined = vec![member(members, address(members)).into()];
        let joins = Change { joined, ..Change::empty(&view, view.coordinator().id) };
        let leaves = Change { left: vec![someone], ..Change::empty(&view, view.coordinator().id) };
        time(&mut group, "find by id", members, || view.member(black_box(&someone)));
        time(&mut group, "find by short id", members, || view.by_short(black_box(someone.short())));
        time(&mut group, "coordinator", members, || black_box(&view).coordinator());
        time(&mut group, "recipients of heartbeats", members, || {
            reach::recipients(black_box(&view), members / 2)
        });
        time(&mut group, "apply a join", members, || view.apply(black_box(&joins)));
        time(&mut group, "apply a leave", members, || view.apply(black_box(&leaves)));
    }
    group.finish();
}

criterion_group!(name = benches; config = common::brief(); targets = rings, views);
criterion_main!(benches);
