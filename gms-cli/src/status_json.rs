//! A member's account of itself and its cluster as JSON, as `GET /v1/view` answers.

use gms_core::Timestamp;
use gms_core::config::{HeartbeatRecipients, Timing};
use gms_core::event::{MemberRow, SeedAnswer, Status, Warning};
use gms_core::seeds::SeedName;
use gms_core::view::View;
use serde_json::{Value, json};

use crate::event_json::{millis, variant_name, whole_millis};

/// The whole status. `cluster` is the configured name, which a process also has before it is in a view.
pub(crate) fn status_json(cluster: &str, status: &Status) -> Value {
    let view = status.view.as_deref();
    let quorum = &status.quorum;
    let members: Vec<Value> = status.members.iter().map(|row| member_json(view, row)).collect();
    json!({
        "cluster": cluster,
        "cluster_id": view.map(|v| v.cluster().to_string()),
        "me": status.me.name,
        "version": env!("CARGO_PKG_VERSION"),
        "id": status.me.id.to_string(),
        "state": variant_name(status.state),
        "stale": status.is_stale(),
        "view": view.map_or(0, View::number),
        "digest": view.map(|v| v.digest().to_string()),
        "coordinator": view.map(|v| v.coordinator().name.clone()),
        "token": view.map(|v| v.token().0),
        "wire_version": view.map(|v| v.wire_version().0),
        "seeds": status.seeds.iter().map(|seed| json!({ "name": seed.name.as_str(), "member": seed.member })).collect::<Vec<_>>(),
        "quorum": {
            "seeds": quorum.seeds_total,
            "needed": quorum.seeds_needed,
            "reachable": quorum.seeds_reachable,
            "may_lose": quorum.seeds_reachable.saturating_sub(quorum.seeds_needed),
        },
        "rest_left_ms": whole_millis(status.rest_left),
        "connected_for_ms": match status.lease {
            // Nothing ends the lease of a member that is a majority by itself.
            Some(lease) if lease.until == Timestamp::FAR_FUTURE => None,
            _ => Some(whole_millis(status.connected_for)),
        },
        "timing": timing_json(&status.timing),
        "members": members,
    })
}

/// The seeds with what is known of each, as `GET /v1/seeds` answers.
pub(crate) fn seeds_json(status: &Status) -> Value {
    let seeds: Vec<Value> = status
        .seeds
        .iter()
        .map(|seed| {
            json!({
                "name": seed.name.as_str(),
                "member": seed.member,
                "reachable": seed.is_reachable,
                "answer": (!seed.is_reachable).then(|| seed.answer.to_string()),
                "misfit": !seed.is_reachable && seed.answer.is_misfit(),
                "waits": status.view.is_none() && matches!(seed.answer, SeedAnswer::ThisProcess | SeedAnswer::NotInCluster),
            })
        })
        .collect();
    json!({
        "state": variant_name(status.state),
        "needed": status.quorum.seeds_needed,
        "seeds": seeds,
        "outdated": status.outdated,
    })
}

/// What is wrong, and what to do.
pub(crate) fn warning_json(warning: &Warning) -> Value {
    json!({ "kind": variant_name(warning), "what": format!("{warning}."), "next": warning.advice() })
}

/// One member's row.
pub(crate) fn member_json(view: Option<&View>, row: &MemberRow) -> Value {
    let member = &row.member;
    let role = match view {
        Some(view) if view.coordinator().id == member.id => "coordinator",
        _ => "member",
    };
    let tags: serde_json::Map<String, Value> =
        member.tags.iter().map(|(k, v)| (k.clone(), Value::from(v.as_str()))).collect();
    json!({
        "name": member.name,
        "id": member.id.to_string(),
        "addr": member.endpoint.addr.to_string(),
        "check_addr": member.endpoint.check_addr.to_string(),
        "seed": member.seat.as_ref().filter(|_| view.is_none_or(|v| v.is_holder(&member.id))).map(SeedName::as_str),
        "role": role,
        "tags": tags,
        "build": member.build,
        "wire_versions": { "oldest": member.wire.oldest.0, "newest": member.wire.newest.0 },
        "joined_in_view": row.joined_in.0,
        "status": variant_name(row.status),
        "drains": member.drains,
        "silent_for_ms": whole_millis(row.silent_for),
        "watched_by": row.watched_by,
        "rtt_us": row.rtt.map(|rtt| u64::try_from(rtt.as_micros()).unwrap_or(u64::MAX)),
        "loss_in": row.loss_in,
        "loss_out": row.loss_out,
    })
}

/// The timing in force, in milliseconds.
pub(crate) fn timing_json(timing: &Timing) -> Value {
    let Timing {
        member_timeout,
        heartbeat_interval,
        check_timeout,
        refused_grace,
        heartbeat_recipients,
        crash_detection,
    } = timing;
    json!({
        "member_timeout_ms": millis(*member_timeout),
        "heartbeat_interval_ms": millis(*heartbeat_interval),
        "check_timeout_ms": millis(*check_timeout),
        "refused_grace_ms": millis(*refused_grace),
        "heartbeat_recipients": match heartbeat_recipients {
            HeartbeatRecipients::Auto | HeartbeatRecipients::All => heartbeat_recipients.to_string().into(),
            HeartbeatRecipients::Predecessors(n) => Value::from(*n),
        },
        "crash_detection": crash_detection.to_string(),
    })
}

#[cfg(test)]
pub(crate) mod tests;
