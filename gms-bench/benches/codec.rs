//! Times the encoding and decoding of protocol messages.
//!
//! It covers several kinds of datagram, and the frame that carries a whole view. A `Stage`, one
//! real node among fake peers, supplies realistic contents.
//!
//! Run it with `cargo bench -p gms-bench --bench codec`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

mod common;

use std::hint::black_box;
use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use gms_bench::measurements::stage::{FIRST_NUMBER, Stage};
use gms_core::evidence::Reason;
use gms_core::protocol::codec::{decode_datagram, decode_frame, encode_datagram, encode_frame};
use gms_core::protocol::message::{
    AccusationId, Asked, CheckId, Datagram, DatagramBody, Frame, FrameBody, Header, Installation, RequestId,
    SuspectRequest, Zeros,
};

fn stage(members: usize) -> Stage {
    let mut stage = Stage::of(members);
    stage.note_sent(0, FIRST_NUMBER);
    stage
}

fn datagrams(stage: &Stage) -> Vec<Datagram> {
    let header: Header = stage.heartbeat(0, FIRST_NUMBER).header;
    let someone = stage.view.members()[2].member.id;
    let suspect = SuspectRequest {
        member: someone,
        reason: Reason::Silent,
        silent_for: Duration::from_millis(6250),
        replaced_by: None,
    };
    let bodies = [
        stage.heartbeat(0, FIRST_NUMBER).body,
        DatagramBody::HeartbeatRequest { target: someone, request: RequestId(7), reason: Reason::Silent },
        DatagramBody::SuspectMembers { accusation: AccusationId(7), requests: vec![suspect] },
        DatagramBody::FinalCheckPassed { member: someone },
        DatagramBody::VerifyRequest { check: CheckId(7), suspect: someone },
        DatagramBody::FindCoordinator {
            cluster_name: "bench".into(),
            asker: someone,
            asked: Asked(1),
            seeds: stage.view.seeds().clone(),
            padding: Zeros(1_000),
        },
        DatagramBody::NotAMember { view: stage.view.id() },
    ];
    bodies.into_iter().map(|body| Datagram { header: header.clone(), body }).collect()
}

fn codec(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("codec");
    let few = stage(10);
    for datagram in datagrams(&few) {
        let name = datagram.body.name();
        let mut bytes = Vec::with_capacity(2048);
        encode_datagram(&datagram, &mut bytes).expect("it fits");
        group.bench_function(format!("encode {name}"), |bencher| {
            let mut out = Vec::with_capacity(2048);
            bencher.iter(|| {
                out.clear();
                encode_datagram(black_box(&datagram), &mut out)
            });
        });
        group.bench_function(format!("decode {name}"), |bencher| {
            bencher.iter(|| decode_datagram(black_box(&bytes)));
        });
    }
    for members in [10, 100, 1000] {
        let stage = stage(members);
        let body = FrameBody::Install(Installation::Whole {
            view: Box::new(stage.view.clone()),
            startup_grace: Duration::ZERO,
        });
        let frame = Frame { header: stage.heartbeat(0, 1).header, body };
        let mut bytes = Vec::new();
        encode_frame(&frame, &mut bytes).expect("it fits");
        group.bench_function(format!("encode a view of {members}"), |bencher| {
            let mut out = Vec::with_capacity(bytes.len());
            bencher.iter(|| {
                out.clear();
                encode_frame(black_box(&frame), &mut out)
            });
        });
        group.bench_function(format!("decode a view of {members}"), |bencher| {
            bencher.iter(|| decode_frame(black_box(&bytes)));
        });
    }
    group.finish();
}

/// Times encoding and decoding a heartbeat together.
fn heartbeat(criterion: &mut Criterion) {
    let datagram = stage(10).heartbeat(0, FIRST_NUMBER);
    criterion.bench_function("a heartbeat encoded and decoded", |bencher| {
        let mut out = Vec::with_capacity(64);
        bencher.iter(|| {
            out.clear();
            encode_datagram(black_box(&datagram), &mut out).expect("it fits");
            decode_datagram(black_box(&out))
        });
    });
}

criterion_group!(name = benches; config = common::brief(); targets = heartbeat, codec);
criterion_main!(benches);
