//! The JSON with which other programs take jobs (*roles*), locks and shards through a member.
//!
//! A client opens a *claim*, and waits until it is offered a *turn*: exclusive ownership with a fencing
//! token. It may work only for the time that each renewal grants. A *session* renews many claims in one
//! request. With a *proof*, the member watches a local client's process, and passes its turns on as soon as
//! it dies.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Progress, Report};

/// What a client claims. Give one of `role`, `lock` and `shards`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClaimRequest {
    /// The name of a role. The claim gets one turn after another.
    pub role: Option<String>,
    /// The name of a lock. The claim gets one turn.
    pub lock: Option<String>,
    /// The name of a group. The claim gets a turn for each shard in its share.
    pub shards: Option<String>,
    /// The number of shards in the group.
    pub count: Option<u16>,
    /// Get one turn now, or fail. Not for shards.
    #[serde(default, rename = "try")]
    pub is_try: bool,
    /// Text to publish with each turn, such as the client's address.
    pub address: Option<String>,
    /// A free role goes to the fit candidate with the highest. The default is 0.
    pub priority: Option<i32>,
    /// Take the role from a lower priority after being fit for this long.
    pub preempt_after_ms: Option<u64>,
    /// The role's schedule, as text that all its candidates share.
    pub schedule: Option<String>,
    /// A name for this candidate, such as its host.
    pub label: Option<String>,
    /// The candidate's first report.
    pub report: Option<Report>,
    /// The id of the client's proof of death.
    pub proof: Option<String>,
    /// How long the answer may wait for an offer. The default and the limit are `renew_within_ms`.
    pub wait_ms: Option<u64>,
}

/// A client's place in the queue, and its turns.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Claim {
    /// Names the claim at this member.
    pub id: String,
    /// Grows when there is news.
    pub version: u64,
    /// How often to renew: a quarter of the member timeout.
    pub renew_within_ms: u64,
    /// Why no new turn comes: `starting`, `no_majority`, `draining`, `undecided` or `schedule_conflict`.
    pub obstacle: Option<String>,
    /// The obstacle as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle_detail: Option<String>,
    /// The turns that are offered or running. A missing turn has ended.
    pub turns: Vec<ClientTurn>,
}

/// A turn that a member offers or has lent to a client.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ClientTurn {
    /// The role, lock or shard.
    pub role: String,
    /// The fencing token.
    pub token: u64,
    /// The shard's number.
    pub shard: Option<u16>,
    /// How long the client may work, from before it sent the renewal that named this turn.
    pub valid_for_ms: Option<u64>,
    /// Whether the client should finish its work and release the turn.
    pub handover_asked: bool,
    /// How far the schedule has come, if the claim has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The time by which the schedule is due, as of this answer, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_time_ms: Option<u64>,
    /// Lets the client release the turn at any member. Keep it private.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

/// Names one turn.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TurnId {
    /// The role, lock or shard.
    pub role: String,
    /// The fencing token.
    pub token: u64,
}

impl TurnId {
    /// Names the turn in `role` that has this token.
    pub fn new(role: impl Into<String>, token: u64) -> Self {
        Self { role: role.into(), token }
    }
}

/// Which turns to renew or release.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TurnsRequest {
    /// The turns. A waiting client names none.
    #[serde(default)]
    pub turns: Vec<TurnId>,
}

/// Renews all claims of a session, and waits for news of any.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RenewalRequest {
    /// The `session` of the last answer. Without it, a new session begins.
    pub session: Option<String>,
    /// The `version` of the last answer.
    #[serde(default)]
    pub after: u64,
    /// The claims that join the session, or name other turns than before.
    #[serde(default)]
    pub claims: Vec<ClaimTurns>,
    /// The ids of claims that leave the session.
    #[serde(default)]
    pub forget: Vec<String>,
    /// How long to wait for news, if the request changes nothing. The default and the limit are `renew_within_ms`.
    pub wait_ms: Option<u64>,
}

/// A claim, and the turns that its session renews from now on.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ClaimTurns {
    /// The id of the claim.
    pub id: String,
    /// The turns. A waiting client names none.
    #[serde(default)]
    pub turns: Vec<TurnId>,
}

impl ClaimTurns {
    /// Names these turns of the claim with this id.
    pub fn new(id: impl Into<String>, turns: Vec<TurnId>) -> Self {
        Self { id: id.into(), turns }
    }
}

/// What has changed in a session since its last answer.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Renewal {
    /// Names the session at this member.
    pub session: String,
    /// What to send as `after` in the next renewal.
    pub version: u64,
    /// How often to renew: a quarter of the member timeout.
    pub renew_within_ms: u64,
    /// The time for the running turns of all claims that this answer leaves out. Null gives them none.
    pub valid_for_ms: Option<u64>,
    /// The time by which schedules are due, as of this answer, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_time_ms: Option<u64>,
    /// The claims that the request listed, and those with news.
    pub claims: Vec<Claim>,
    /// The claims that have ended, and so left the session.
    pub ended: Vec<EndedClaim>,
}

/// A claim that has ended, with the error that a request for it would get.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct EndedClaim {
    /// The id of the claim.
    pub id: String,
    /// The HTTP status of the error.
    pub status: u16,
    /// The reason for programs, such as `expired`.
    pub code: String,
    /// The reason as a sentence.
    pub detail: String,
}

/// An empty object: the session's renewal stops waiting.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Woken {}

/// What a client says about its work once it has begun.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PublishRequest {
    /// At most 128 bytes. It replaces the claim's `address` in the running turns.
    pub text: String,
}

/// What to wait for.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClaimQuery {
    /// Wait for a version above this one.
    #[serde(default)]
    pub after: u64,
    /// Wait at most this long. The default and the limit are `renew_within_ms`.
    pub wait_ms: Option<u64>,
}

/// Which turns have stopped, whichever member lent them.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ReleaseRequest {
    /// The turns.
    pub turns: Vec<StoppedTurn>,
}

/// A turn whose work has stopped for good.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StoppedTurn {
    /// The role, lock or shard.
    pub role: String,
    /// The fencing token.
    pub token: u64,
    /// The secret that came with the turn.
    pub secret: String,
}

impl StoppedTurn {
    /// Names the turn in `role` that has this token.
    pub fn new(role: impl Into<String>, token: u64, secret: impl Into<String>) -> Self {
        Self { role: role.into(), token, secret: secret.into() }
    }
}

/// The turns may pass on.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Released {
    /// True if the member does not know the claim, and so has freed nothing. Release its turns by their secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown_claim: Option<bool>,
}

/// Who the client is. A client that attaches its pidfd needs none of these fields.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ProofRequest {
    /// What `getpid` returns in the client.
    pub pid: Option<u32>,
    /// The target of the client's link `/proc/self/ns/pid`, such as `pid:[4026531836]`.
    pub pid_namespace: Option<String>,
    /// The text of the client's `/proc/sys/kernel/random/boot_id`. It tells hosts apart.
    pub boot_id: Option<String>,
}

/// The member watches the client's process and connection.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Proof {
    /// What to send as `proof` in claims.
    pub id: String,
}

/// Implements `Debug` without the fields after `hides`. A new field does not compile until it is in one list.
macro_rules! redacted_debug {
    ($($name:ident { $($shown:ident),+ } hides { $($hidden:ident),+ })+) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let Self { $($shown,)+ $($hidden: _,)+ } = self;
                f.debug_struct(stringify!($name))$(.field(stringify!($shown), $shown))+.finish_non_exhaustive()
            }
        }
    )+};
}

// With a secret, or the id of a claim or session, a reader of the log could release a turn whose work still runs.
redacted_debug! {
    Claim { version, renew_within_ms, obstacle, obstacle_detail, turns } hides { id }
    ClientTurn { role, token, shard, valid_for_ms, handover_asked, progress, cluster_time_ms } hides { secret }
    RenewalRequest { after, claims, wait_ms } hides { session, forget }
    ClaimTurns { turns } hides { id }
    Renewal { version, renew_within_ms, valid_for_ms, cluster_time_ms, claims, ended } hides { session }
    EndedClaim { status, code, detail } hides { id }
    StoppedTurn { role, token } hides { secret }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn debug_prints_nothing_that_releases_a_turn() {
        let turns = json!([{ "role": "backup", "token": 7, "handover_asked": false, "secret": "sesame" }]);
        let claims = json!([{ "id": "sesame", "version": 1, "renew_within_ms": 1, "turns": turns }]);
        let ended = json!([{ "id": "sesame", "status": 410, "code": "expired", "detail": "" }]);
        let request = json!({ "session": "sesame", "claims": claims, "forget": ["sesame"] });
        let answer = json!({ "session": "sesame", "version": 1, "renew_within_ms": 1, "claims": claims, "ended": ended });
        for text in [
            format!("{:?}", from_value::<RenewalRequest>(request).unwrap()),
            format!("{:?}", from_value::<Renewal>(answer).unwrap()),
            format!("{:?}", from_value::<ReleaseRequest>(json!({ "turns": turns })).unwrap()),
        ] {
            assert!(text.contains("backup") && !text.contains("sesame"), "{text}");
        }
    }
}
