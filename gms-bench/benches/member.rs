//! What a final check and a new view cost one member: `cargo bench -p gms-bench --bench member`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

use std::time::Duration;

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use gms_bench::line::now;
use gms_bench::stage::{FIRST_NUMBER, ME, Stage, address, member};
use gms_core::protocol::Output;
use gms_core::protocol::codec::{decode_check_request, encode_check_request};
use gms_core::protocol::input::{CheckHandle, Input};
use gms_core::protocol::message::{CheckAnswer, CheckRequest};
use gms_core::view::Change;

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
                node.handle_input(now, Input::CheckAsked { handle: CheckHandle(1), request });
                let answer = node.poll_output();
                assert!(matches!(answer, Some(Output::AnswerCheck { answer: CheckAnswer::Ok, .. })));
            });
        });
    }
    group.finish();
}

fn views(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("a view installed, in which one member joins or leaves");
    for members in SIZES {
        let (mut stage, mut number) = (Stage::of(members), FIRST_NUMBER);
        let mut install_one = move || {
            number += 1;
            let mut change = Change::empty(&stage.view, stage.view.coordinator().id);
            match stage.view.members().get(members) {
                Some(extra) => change.left.push(extra.member.id),
                None => change.joined.push(member(number as usize, address(members)).into()),
            }
            let install = stage.decide(change, number);
            let begun = now();
            stage.node.handle_input(stage.now, install);
            stage.drain(|_, _| {});
            let took = Duration::from_nanos(now() - begun);
            assert_eq!(stage.node.view().map(|view| view.id()), Some(stage.view.id()));
            took
        };
        group.bench_function(BenchmarkId::new("members", members), |bencher| {
            bencher.iter_custom(|count| (0..count).map(|_| install_one()).sum());
        });
    }
    group.finish();
}

criterion_group!(benches, checks, views);
criterion_main!(benches);
