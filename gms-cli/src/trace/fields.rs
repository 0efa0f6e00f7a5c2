//! Picks the JSON fields that `--trace` records for each protocol message. Large payloads are only
//! summarised.
//!
//! A change applies to the view `base`, and `makes` the next one.

use gms_api::Millis;
use gms_api::convert::{Names, variant_name};
use gms_core::member::MemberId;
use gms_core::protocol::message::{
    Answers, Ballot, ChangeRequest, ClusterInfo, DatagramBody, Decided, FrameBody, Installation, Refusal,
    SuspectRequest, UnfinishedReason,
};
use gms_core::roles::Move;
use gms_core::seeds::{SeedChange, SeedName};
use gms_core::view::{Change, Expelled};
use serde_json::{Value, json};

/// A line, whose fields keep their order.
pub(super) type Object = serde_json::Map<String, Value>;

pub(super) fn datagram_fields(object: &mut Object, body: &DatagramBody, names: &Names) {
    let fields = match body {
        DatagramBody::Heartbeat { answers } => match answers {
            Answers::Nothing => json!({ "answers": "nothing" }),
            Answers::Request(id) => json!({ "answers": "request", "request": hex(id.0) }),
            Answers::Accusation(id) => json!({ "answers": "accusation", "accusation": hex(id.0) }),
        },
        DatagramBody::HeartbeatRequest { target, request, reason } => {
            json!({ "member": names.of(target), "request": hex(request.0), "reason": variant_name(*reason) })
        }
        DatagramBody::SuspectMembers { accusation, requests } => suspects(accusation.0, requests, names),
        DatagramBody::FinalCheckPassed { member } => json!({ "member": names.of(member) }),
        DatagramBody::VerifyRequest { check, suspect } => {
            json!({ "member": names.of(suspect), "check": hex(check.0) })
        }
        DatagramBody::VerifyReply { check, suspect, finding } => {
            json!({ "member": names.of(suspect), "check": hex(check.0), "finding": finding.to_string() })
        }
        DatagramBody::FindCoordinator { cluster_name, .. } => json!({ "cluster": cluster_name }),
        DatagramBody::Coordinator(info) => cluster(info, names),
        DatagramBody::NotAMember { view } => json!({ "held": view.0 }),
    };
    extend(object, fields);
}

/// Adds the fields of a *frame*, a message on a reliable stream, to `object`.
pub(super) fn frame_fields(object: &mut Object, body: &FrameBody, names: &Names) {
    let fields = match body {
        FrameBody::SuspectMembers { accusation, requests } => suspects(accusation.0, requests, names),
        FrameBody::RequestRemovalVote { base, members, .. } => {
            let list: Vec<_> = members.iter().map(|m| names.of(&m.member)).collect();
            json!({ "base": base.0, "members": list })
        }
        FrameBody::RemovalVote { base, member, check } | FrameBody::Heard { base, member, check } => {
            json!({ "base": base.0, "member": names.of(member), "check": hex(check.0) })
        }
        FrameBody::NotYet { base, member, check, left } => json!({
            "base": base.0, "member": names.of(member), "check": hex(check.0), "left_ms": Millis::from(*left),
        }),
        FrameBody::FindCoordinator { cluster_name, .. } => json!({ "cluster": cluster_name }),
        FrameBody::Coordinator(info) => cluster(info, names),
        FrameBody::Join { cluster_name, member, .. } => {
            json!({ "cluster": cluster_name, "member": member.name })
        }
        FrameBody::Admitted { view, giver, .. } => json!({ "view": view.0, "giver": names.of(giver) }),
        FrameBody::JoinRefused { reason } => json!({ "why": reason.to_string() }),
        FrameBody::Request(request) => change_request(request, names),
        FrameBody::Installed { view } => json!({ "installed": view.0 }),
        FrameBody::Install(installation) => install(installation, names),
        FrameBody::ViewRequest { held } => json!({ "held": held.0 }),
        other => ballots(other, names),
    };
    extend(object, fields);
}

fn change_request(request: &ChangeRequest, names: &Names) -> Value {
    match request {
        ChangeRequest::Leave(member) => json!({ "member": names.of(member) }),
        ChangeRequest::Remove(Expelled { member, reason, by }) => {
            json!({ "member": names.of(member), "reason": reason, "by": by })
        }
        ChangeRequest::Update(record) => {
            json!({ "member": record.name, "seed": record.seat.as_ref().map(SeedName::as_str) })
        }
        ChangeRequest::MoveRole(Move { role, to, .. }) => json!({ "role": role, "to": names.of(to) }),
        ChangeRequest::ChangeSeeds { change, .. } => match change {
            SeedChange::Add(seed) => json!({ "add": seed.as_str() }),
            SeedChange::Remove(seed) => json!({ "remove": seed.as_str() }),
        },
        ChangeRequest::Unfinished { base, why } => json!({
            "base": base.0,
            "why": match why {
                UnfinishedReason::Accepted => "accepted",
                UnfinishedReason::RemovalVote => "fenced",
                UnfinishedReason::Isolated => "isolated",
            },
        }),
    }
}

/// The fields of the consensus messages that decide the next view. Other messages get none.
fn ballots(body: &FrameBody, names: &Names) -> Value {
    match body {
        FrameBody::RequestPromise { ballot: b, base, .. } => json!({ "ballot": ballot(*b), "base": base.0 }),
        FrameBody::Promised { ballot: b, base, accepted } => {
            json!({ "ballot": ballot(*b), "base": base.0, "accepted": accepted.as_ref().map(|(b, _)| ballot(*b)) })
        }
        FrameBody::RequestAccept { ballot: b, change: c } => {
            let mut fields = change(c, names);
            fields["ballot"] = ballot(*b);
            fields
        }
        FrameBody::Accepted { ballot: b, base } => json!({ "ballot": ballot(*b), "base": base.0 }),
        FrameBody::Refused { ballot: b, base, why } => json!({
            "ballot": ballot(*b),
            "base": base.0,
            "why": match why {
                Refusal::Promised(_) => "promised",
                Refusal::OtherView(_) => "other_view",
            },
        }),
        _ => json!({}),
    }
}

fn ballot(ballot: Ballot) -> Value {
    json!([ballot.round, ballot.place])
}

fn suspects(accusation: u64, requests: &[SuspectRequest], names: &Names) -> Value {
    let members: Vec<_> = requests.iter().map(|r| names.of(&r.member)).collect();
    json!({ "accusation": hex(accusation), "members": members })
}

fn cluster(info: &ClusterInfo, names: &Names) -> Value {
    let membership = info.membership.as_ref();
    json!({
        "cluster": info.cluster_name,
        "coordinator": membership.map(|m| names.of(&m.coordinator)),
        "view": membership.map(|m| m.view.0),
        "isolated": membership.map(|m| m.isolated),
    })
}

fn change(change: &Change, names: &Names) -> Value {
    let of = |ids: &mut dyn Iterator<Item = &MemberId>| ids.map(|id| names.of(id)).collect::<Vec<_>>();
    json!({
        "base": change.base.0,
        "makes": change.makes().0,
        "joined": change.joined.iter().map(|m| m.name.clone()).collect::<Vec<_>>(),
        "left": of(&mut change.left.iter()),
        "crashed": of(&mut change.crashed.iter().map(|c| &c.member)),
        "expelled": of(&mut change.expelled.iter().map(|e| &e.member)),
    })
}

fn install(installation: &Installation, names: &Names) -> Value {
    match installation {
        Installation::Changes(changes) => match changes.as_slice() {
            [.., Decided { change: last, .. }] => {
                let mut fields = change(last, names);
                fields["changes"] = changes.len().into();
                fields
            }
            [] => json!({ "changes": 0 }),
        },
        Installation::Whole { view, startup_grace } => {
            let members: Vec<_> = view.members().iter().map(|m| m.member.name.clone()).collect();
            json!({ "makes": view.number(), "whole": true, "rest_ms": Millis::from(*startup_grace), "members": members })
        }
    }
}

fn hex(number: u64) -> String {
    format!("{number:016x}")
}

fn extend(object: &mut Object, fields: Value) {
    if let Value::Object(fields) = fields {
        object.extend(fields);
    }
}
