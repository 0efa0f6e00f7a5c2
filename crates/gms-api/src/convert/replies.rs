//! Constructors for the API's short answers. The types are non-exhaustive, so the server can't build them
//! itself.

use gms_core::roles::ClaimState;

use super::whole_millis;
use crate::{
    Accepted, Checked, Claim, ClientTurn, Drains, EndedClaim, Healthy, Left, LimitAccepted, MemberAccepted,
    MoveAccepted, Problem, Ready, Renewal, SeedsStep, State, Tags, TagsAccepted,
};

/// A change has begun.
pub fn accepted() -> Accepted {
    Accepted { accepted: true }
}

/// How far a change of the seeds has come.
pub const fn seeds_step(done: bool, detail: String) -> SeedsStep {
    SeedsStep { done, detail }
}

/// A change to `member` has begun.
pub fn member_accepted(member: String) -> MemberAccepted {
    MemberAccepted { accepted: true, member, untold: None, was_service: None, drains: None }
}

/// `member` has these drains after an order.
pub fn drain_accepted(member: String, drains: gms_core::Drains) -> MemberAccepted {
    let gms_core::Drains { host, services, unstored, .. } = drains;
    MemberAccepted { drains: Some(Drains { host, services, unstored }), ..member_accepted(member) }
}

/// A handover has begun.
pub fn move_accepted(role: String, owner: Option<String>, to: String) -> MoveAccepted {
    MoveAccepted { accepted: true, role, owner, to }
}

/// `member` will have these tags.
pub fn tags_accepted(member: String, tags: Tags) -> TagsAccepted {
    TagsAccepted { accepted: true, member, tags }
}

/// `member` limits the wire version.
pub fn limit_accepted(member: String, limit: Option<u8>) -> LimitAccepted {
    LimitAccepted { accepted: true, member, limit }
}

/// A check has ended.
pub fn checked(member: String, verdict: gms_core::evidence::Verdict) -> Checked {
    Checked { member, verdict: verdict.to_string().as_str().into() }
}

/// The member has left.
pub fn left() -> Left {
    Left { stopped: "left".into() }
}

/// The process works.
pub fn healthy() -> Healthy {
    Healthy { healthy: true }
}

/// The member holds a lease.
pub fn ready() -> Ready {
    Ready { ready: true, state: State::Member }
}

/// A request failed.
pub fn problem(status: u16, title: &str, detail: String, code: Option<&str>) -> Problem {
    Problem {
        reason: None,
        r#type: "about:blank".into(),
        title: title.into(),
        status,
        detail,
        code: code.map(String::from),
    }
}

/// A claim. Its times are rounded down, so a client never gets more than the member gave.
pub fn claim(id: String, state: ClaimState) -> Claim {
    let turn = |turn: gms_core::roles::ClientTurn| ClientTurn {
        role: turn.role,
        token: turn.token.0,
        shard: turn.shard,
        valid_for_ms: turn.valid_for.map(whole_millis),
        handover_asked: turn.handover_asked,
        progress: turn.progress.map(Into::into),
        cluster_time_ms: turn.cluster_time_ms,
        secret: turn.secret.map(gms_core::roles::TurnSecret::to_hex),
    };
    Claim {
        id,
        version: state.version,
        renew_within_ms: whole_millis(state.renew_within),
        obstacle_detail: state.obstacle.as_ref().map(ToString::to_string),
        obstacle: state.obstacle.map(|obstacle| obstacle.code().into()),
        turns: state.turns.into_iter().map(turn).collect(),
    }
}

/// The answer to a session's renewal, as yet without its claims.
pub fn renewal(session: String, version: u64, renewed: &gms_core::engine::roles::Renewed) -> Renewal {
    Renewal {
        session,
        version,
        renew_within_ms: whole_millis(renewed.renew_within),
        valid_for_ms: renewed.valid_for.map(whole_millis),
        cluster_time_ms: renewed.cluster_time_ms,
        claims: Vec::new(),
        ended: Vec::new(),
    }
}

/// A claim of a session has ended.
pub fn ended_claim(id: String, status: u16, why: &gms_core::ClaimError) -> EndedClaim {
    EndedClaim { id, status, code: why.code().into(), detail: why.to_string() }
}
