//! Converts a member's HTTP responses and errors into the input types of the jobs' state machine.
//!
//! A *claim* is this client's request for a job, and a *turn* is the granted right to run it. An [`Obstacle`]
//! says why a request can't succeed now. Its [`Reason`] decides whether the client tries again.

use std::time::Duration;

use gms_api::client::{Error, ErrorKind};
use gms_api::{Claim, Released};
use gms_core::roles::TurnSecret;
use gms_core::{ClaimError, Token};
use gms_worker::{Answer, Obstacle, Reason, Status, TurnStatus};

use crate::exit::Failure;

pub(super) fn status(claim: Claim) -> Status {
    let obstacle = claim.obstacle.as_deref().map(|code| match code {
        "undecided" => ClaimError::Undecided.into(),
        "schedule_conflict" => {
            Obstacle::new(Reason::Conflict, claim.obstacle_detail.as_deref().unwrap_or(code))
        }
        "starting" => ClaimError::Starting.into(),
        "draining" => ClaimError::Draining.into(),
        "no_majority" => ClaimError::NoMajority.into(),
        newer => Obstacle::new(Reason::Unavailable, format!("the member reports {newer:?}")),
    });
    let turn = claim.turns.into_iter().next().map(|turn| TurnStatus {
        token: Token(turn.token),
        valid_for: turn.valid_for_ms.map(Duration::from_millis),
        handover_asked: turn.handover_asked,
        progress: turn.progress.map(Into::into),
        cluster_time_ms: turn.cluster_time_ms,
        secret: turn.secret.as_deref().and_then(TurnSecret::from_hex),
    });
    // Members ask for four renewals per member timeout. All pauses follow from it, so it must not be zero.
    let member_timeout = Duration::from_millis(claim.renew_within_ms.max(1)) * 4;
    Status { version: claim.version, member_timeout, turn: turn.map(Box::new), obstacle }
}

/// Whether the member drains. Only a claim without a turn shows that.
pub(super) fn shows_drain(answer: &Answer) -> Option<bool> {
    let waits = |status: &&Status| status.turn.is_none();
    let status = match answer {
        Answer::Status(status) => Some(status).filter(waits),
        Answer::Renewed(renewed) => renewed.claims.iter().flat_map(|(_, status)| status).find(waits),
        Answer::Done => None,
    }?;
    Some(status.obstacle.as_ref().is_some_and(|it| it.reason == Reason::Draining))
}

/// Converts the response to a release. A restarted member does not know the claim, and has released nothing.
pub(super) fn released(answer: Result<Released, Error>) -> Result<Answer, Obstacle> {
    match answer.map_err(obstacle)?.unknown_claim {
        Some(true) => Err(ClaimError::Expired.into()),
        _ => Ok(Answer::Done),
    }
}

pub(super) fn obstacle(error: Error) -> Obstacle {
    tracing::debug!(%error, "a request has failed");
    let ErrorKind::Refused(problem) = &error.kind else {
        return Obstacle::new(Reason::Unavailable, Failure::from(error));
    };
    Obstacle::new(reason(problem.status, problem.code.as_deref()), error)
}

pub(super) fn reason(status: u16, code: Option<&str>) -> Reason {
    match (status, code) {
        (_, Some("held")) => Reason::Held,
        (_, Some("starting")) => Reason::Starting,
        (_, Some("draining")) => Reason::Draining,
        (_, Some("too_many_claims" | "too_many_roles")) => Reason::Full,
        // The member no longer knows the claim, or something else that the request names.
        (410, _) => Reason::Lapsed,
        (408 | 500.., _) | (_, Some("too_many_requests")) => Reason::Unavailable,
        // The route is missing, as behind a misconfigured proxy.
        (404, _) => Reason::Denied,
        (409, _) | (_, Some(_)) => Reason::Refused,
        (_, None) => Reason::Denied,
    }
}
