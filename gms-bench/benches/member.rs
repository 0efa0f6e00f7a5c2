//! Times three things that a member's state machine does, without any I/O.
//!
//! - It answers a *final check*, the last probe before a suspect is removed.
//! - It installs a view in which one member joins or leaves.
//! - It installs a view in which a *role* (a job or lock) starts a new *turn* of ownership.
//!
//! A `Stage` holds the one real node and fakes its peers, including the coordinator (leader).
//!
//! Run it with `cargo bench -p gms-bench --bench member`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::time::Duration;

use criterion::{Bencher, BenchmarkId, Criterion, criterion_group, criterion_main};
use gms_bench::harness::now;
use gms_bench::measurements::stage::{FIRST_NUMBER, ME, Stage, address, member};
use gms_core::engine::{Input, Output};
use gms_core::protocol::codec::{decode_check_request, encode_check_request};
use gms_core::protocol::message::{CheckAnswer, CheckRequest};
use gms_core::roles::{Owner, RoleChange};
use gms_core::transport::CheckHandle;
use gms_core::view::{Change, View};

const SIZES: [usize; 3] = [10, 100, 1_000];

fn checks(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("a final check, decoded and answered");
    for members in SIZES {
        let Stage { mut node, view, now, .. } = Stage::of(members);
        let target = view.members()[ME].member.id;
        let bytes = encode_check_request(&CheckRequest { cluster: view.cluster(), target, view: view.id() });
        group.bench_function(BenchmarkId::new("members", members), |bencher| {
            bencher.iter(|| {
                let request = decode_check_request(&bytes).expect("it was encoded here");
                node.step(now, Input::CheckAsked { handle: CheckHandle(1), request });
                let answer = node.next_output();
                assert!(matches!(answer, Some(Output::AnswerCheck { answer: CheckAnswer::Ok, .. })));
            });
        });
    }
    group.finish();
}

/// Times the node while it installs one view change after another.
///
/// `next` builds each change from the current view and the sequence number of its message.
fn install(bencher: &mut Bencher<'_>, stage: &mut Stage, next: impl Fn(&View, u64) -> Change) {
    let mut install_one = || {
        let number = FIRST_NUMBER + stage.view.number();
        let install = stage.decide(next(&stage.view, number), number);
        let begun = now();
        stage.node.step(stage.now, install);
        stage.drain(|_, _| {});
        let took = Duration::from_nanos(now() - begun);
        assert_eq!(stage.node.view().map(|view| view.id()), Some(stage.view.id()));
        took
    };
    bencher.iter_custom(|count| (0..count).map(|_| install_one()).sum());
}

fn views(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("a view installed, in which one member joins or leaves");
    for members in SIZES {
        let mut stage = Stage::of(members);
        let next = |view: &View, number| {
            let mut change = Change::empty(view, view.coordinator().id);
            match view.records().nth(members) {
                Some(extra) => change.left.push(extra.id),
                None => change.joined.push(member(number as usize, address(members)).into()),
            }
            change
        };
        group.bench_function(BenchmarkId::new("members", members), |it| install(it, &mut stage, next));
    }
    group.finish();
}

fn roles(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("a view installed, in which one role gets a new turn");
    for roles in [10, 100, 1_000, 4_000] {
        let mut stage = Stage::of(10);
        let turn = |view: &View, n: u64| {
            RoleChange::owner(format!("job{}", n % roles), Owner::Member(view.coordinator().id))
        };
        let next = |view: &View, number| {
            let numbers = if view.role("job0").is_some() { number..number + 1 } else { 0..roles };
            Change {
                roles: numbers.map(|n| turn(view, n)).collect(),
                ..Change::empty(view, view.coordinator().id)
            }
        };
        group.bench_function(BenchmarkId::new("roles", roles), |it| install(it, &mut stage, next));
    }
    group.finish();
}

criterion_group!(name = benches; config = common::brief(); targets = checks, views, roles);
criterion_main!(benches);
