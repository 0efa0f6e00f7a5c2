//! Datagrams of every kind, whole in form and of any content.

use std::net::SocketAddr;

use gms_core::engine::Input;
use gms_core::evidence::Finding;
use gms_core::member::{Endpoint, MemberId};
use gms_core::protocol::codec;
use gms_core::protocol::message::{
    AccusationId, Answers, Asked, CheckId, ClusterInfo, Datagram, DatagramBody, Membership, RequestId,
    SuspectRequest, Zeros,
};
use gms_core::seeds::SeedList;
use gms_core::view::ViewId;
use gms_core::{Timestamp, Token};

use super::changes::{any_span, reason};
use super::stage::Stage;
use super::{cast, headers};

/// Gives the node a datagram of anybody's.
pub fn deliver(stage: &mut Stage<'_>) {
    let n = stage.draw.below(cast::ALL);
    let from = source(stage, n);
    let header = headers::any(stage, n, headers::Channel::Datagram);
    let body = any_body(stage);
    let received_at = moment(stage);
    let datagram = Datagram { header, body };
    let mut bytes = Vec::new();
    if codec::encode_datagram(&datagram, &mut bytes).is_err() {
        return;
    }
    assert_eq!(codec::decode_datagram(&bytes).as_ref(), Ok(&datagram), "a datagram survives the wire");
    damage(stage, &mut bytes);
    if let Ok(datagram) = codec::decode_datagram(&bytes) {
        stage.kinds.insert(format!("datagram {}", datagram.body.name()));
        stage.feed(Input::Datagram { from, received_at, datagram });
    }
}

/// Where a message of `n` comes from: its address, or another.
pub fn source(stage: &mut Stage<'_>, n: usize) -> SocketAddr {
    match stage.draw.below(8) {
        7 => cast::address_of(stage.draw.below(cast::ALL)),
        6 => SocketAddr::from(([192, 0, 2, stage.draw.byte()], 1_000)),
        _ => cast::address_of(n),
    }
}

/// When a message was read: at once, or some time ago; a driver that errs may say later.
pub fn moment(stage: &mut Stage<'_>) -> Timestamp {
    match stage.draw.below(8) {
        5 => stage.now - super::span(stage),
        6 => stage.now + super::span(stage),
        7 => Timestamp::ZERO,
        _ => stage.now,
    }
}

/// Changes a few bytes of a message, in one of sixteen cases.
pub fn damage(stage: &mut Stage<'_>, bytes: &mut [u8]) {
    if stage.draw.below(16) != 15 || bytes.is_empty() {
        return;
    }
    for _ in 0..=stage.draw.below(3) {
        let at = stage.draw.below(256) + stage.draw.below(2) * 256;
        let place = at % bytes.len();
        bytes[place] = stage.draw.byte();
    }
}

fn any_body(stage: &mut Stage<'_>) -> DatagramBody {
    match stage.draw.below(9) {
        0 => DatagramBody::Heartbeat { answers: answers(stage) },
        1 => {
            let target = if stage.draw.one_in(3) { stage.id() } else { stage.node().me().id };
            DatagramBody::HeartbeatRequest { target, request: request(stage), reason: reason(stage) }
        }
        2 => DatagramBody::SuspectMembers { accusation: accusation(stage), requests: accused(stage) },
        3 => DatagramBody::FinalCheckPassed { member: stage.id() },
        4 => DatagramBody::VerifyRequest { check: check(stage), suspect: stage.id() },
        5 => {
            let (check, suspect) = (check(stage), stage.id());
            DatagramBody::VerifyReply { check, suspect, finding: finding(stage) }
        }
        6 => {
            let padding = Zeros(stage.draw.of(&[1_000, 0, 239, 240, 500]));
            let (cluster_name, asker) = (cast::text(&mut stage.draw), stage.id());
            let (asked, seeds) = (Asked(stage.draw.wide()), seeds(stage));
            DatagramBody::FindCoordinator { cluster_name, asker, asked, seeds, padding }
        }
        7 => DatagramBody::Coordinator(Box::new(cluster_info(stage))),
        _ => {
            let near = stage.view_number();
            DatagramBody::NotAMember { view: ViewId(stage.draw.number(near)) }
        }
    }
}

fn answers(stage: &mut Stage<'_>) -> Answers {
    match stage.draw.below(3) {
        0 => Answers::Nothing,
        1 => Answers::Request(request(stage)),
        _ => Answers::Accusation(accusation(stage)),
    }
}

fn request(stage: &mut Stage<'_>) -> RequestId {
    let known = stage.said.requests.pick(&mut stage.draw);
    known.unwrap_or_else(|| RequestId(stage.draw.wide()))
}

/// Names an accusation: the node's own, or one of somebody else's, of which there are few.
pub fn accusation(stage: &mut Stage<'_>) -> AccusationId {
    let own = if stage.draw.one_in(2) { stage.said.accusations.pick(&mut stage.draw) } else { None };
    own.unwrap_or_else(|| AccusationId(u64::from(stage.draw.byte())))
}

/// Names a check of the node's or of somebody else's.
pub fn check(stage: &mut Stage<'_>) -> CheckId {
    let own = if stage.draw.one_in(2) { stage.said.checks.pick(&mut stage.draw) } else { None };
    own.unwrap_or_else(|| CheckId(u64::from(stage.draw.byte())))
}

/// A list of accusations.
pub fn accused(stage: &mut Stage<'_>) -> Vec<SuspectRequest> {
    let count = stage.draw.of(&[1, 1, 2, 3, 0, 16, 40]);
    let mut list = Vec::new();
    for _ in 0..count {
        let member = stage.id();
        let (reason, silent_for) = (reason(stage), any_span(stage));
        let replaced_by: Option<MemberId> = if stage.draw.one_in(3) { Some(stage.id()) } else { None };
        list.push(SuspectRequest { member, reason, silent_for, replaced_by });
    }
    list
}

fn finding(stage: &mut Stage<'_>) -> Finding {
    let other = stage.id();
    stage.draw.of(&[Finding::Alive, Finding::Refused, Finding::Silent, Finding::Other(other)])
}

/// The seed list that somebody has: the right one, a neighbour of it, or another.
pub fn seeds(stage: &mut Stage<'_>) -> SeedList {
    let seats = stage.draw.of(&[stage.seats, stage.seats + 1, 7]);
    cast::seeds(seats)
}

/// What anybody may say about a cluster.
pub fn cluster_info(stage: &mut Stage<'_>) -> ClusterInfo {
    let own = stage.now.as_nanos();
    let membership = if stage.draw.one_in(3) { None } else { Some(membership(stage)) };
    ClusterInfo {
        cluster_name: cast::text(&mut stage.draw),
        sender: stage.id(),
        asked: Asked(stage.draw.number(own)),
        seat: if stage.draw.one_in(2) { Some(stage.draw.byte()) } else { None },
        seeds: seeds(stage),
        token: Token(stage.draw.number(1 << 50)),
        unix_us: stage.draw.number(1 << 50),
        lease_left: any_span(stage),
        membership,
    }
}

fn membership(stage: &mut Stage<'_>) -> Membership {
    let own = stage.cluster();
    let any = cast::any_cluster(&mut stage.draw);
    let cluster = stage.draw.of(&[own, cast::CLUSTER, any]);
    let n = stage.draw.below(cast::ALL);
    let mut endpoint = Endpoint::single(cast::address_of(n));
    if stage.draw.one_in(8) {
        endpoint = Endpoint::single(SocketAddr::from(([0, 0, 0, 0], 0)));
    }
    let near = stage.view_number();
    let view = ViewId(stage.draw.number(near));
    Membership { cluster, coordinator: cast::id_of(n), endpoint, view, isolated: stage.draw.one_in(4) }
}
