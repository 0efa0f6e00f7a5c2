//! What a worker asks of a member, and what it hears back.

use std::time::Duration;

use crate::clients::{ClaimError, ClaimId, ClaimState, TurnSecret};
use crate::roles::{Entry, Progress, Report};
use crate::token::Token;

/// Names a job. The driver picks it, and uses it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct JobId(pub u64);

/// A call to a member. The driver answers each exactly once, with an error if the timeout passes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// The number that its answer names.
    pub id: u64,
    /// The member's place in the list.
    pub member: usize,
    /// How long the driver waits for the answer.
    pub timeout: Duration,
    /// What the member is asked.
    pub call: Call,
}

/// The steps of the client protocol. Ids of claims and sessions are unique only within one worker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Call {
    /// Opens a claim for this job, with its first report unless it is a lock. The answer is a status.
    Open(ClaimId, JobId, Option<Report>),
    /// Keeps a claim alive, and asks for time in this turn. The answer is a status.
    Renew(ClaimId, Option<Token>),
    /// Waits at most so long for a version above this one. The answer is a status.
    Watch(ClaimId, u64, Duration),
    /// Renews all claims of a session, and waits for their news.
    RenewAll(Renewal),
    /// Has the waiting renewal of this session answer now.
    Wake(u64),
    /// Replaces the claim's report.
    Report(ClaimId, Report),
    /// Sends an entry.
    Propose(ClaimId, Entry),
    /// Gives a turn up. It fails as [`Reason::Lapsed`] if the member does not know the claim.
    Release(ClaimId, Token),
    /// Ends a claim, and fails like a release. It is the last call for each claim that was opened.
    Close(ClaimId),
    /// Gives a turn up whose claim is lost: the role, the token and the turn's secret.
    ReleaseBySecret(String, Token, TurnSecret),
    /// Has the cluster forget the job with this name.
    Forget(String),
}

/// One renewal of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Renewal {
    /// The session. A new number begins one.
    pub session: u64,
    /// The claims that are new to the session, or name another turn.
    pub claims: Vec<(ClaimId, Option<Token>)>,
    /// The claims that leave the session.
    pub forget: Vec<ClaimId>,
    /// How long the member may wait for news.
    pub wait: Duration,
}

/// The answer to a call that has succeeded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// The member has taken the call.
    Done,
    /// Where the claim stands.
    Status(Status),
    /// The answer to [`Call::RenewAll`].
    Renewed(Renewed),
}

/// What a session has renewed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Renewed {
    /// The time for each turn that had time when the session last showed it, unless it is among `claims`.
    pub valid_for: Option<Duration>,
    /// The time by which schedules are due.
    pub cluster_time_ms: Option<u64>,
    /// The claims that were listed, have news or have ended.
    pub claims: Vec<(ClaimId, Result<Status, Obstacle>)>,
}

/// Where a claim stands.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Grows with each piece of news.
    pub version: u64,
    /// The cluster's member timeout.
    pub member_timeout: Duration,
    /// The turn that is offered or running.
    pub turn: Option<Box<TurnStatus>>,
    /// Why no new turn comes, if not because others have it.
    pub obstacle: Option<Obstacle>,
}

/// A turn as its member shows it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TurnStatus {
    /// The fencing token.
    pub token: Token,
    /// How long the client may work, counted from before it asked.
    pub valid_for: Option<Duration>,
    /// Whether the owner should finish and release the turn.
    pub handover_asked: bool,
    /// How far the schedule has come. A durable one has none until a majority has stored it.
    pub progress: Option<Progress>,
    /// The time by which the schedule is due.
    pub cluster_time_ms: Option<u64>,
    /// What lets the holder release the turn at any member.
    pub secret: Option<TurnSecret>,
}

/// Why a call has failed, or why a job has no turn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Obstacle {
    /// What the worker goes by.
    pub reason: Reason,
    /// What people are told.
    pub sentence: String,
}

/// Obstacles, sorted by what a worker does next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Another client or member has it.
    Held,
    /// Nobody is known to have it, but the cluster has not granted it yet.
    Undecided,
    /// The role has another schedule.
    Conflict,
    /// The cluster is new, which passes by itself.
    Starting,
    /// The member has forgotten the claim, the session or the proof, and would take a new one.
    Lapsed,
    /// The member drains or leaves.
    Draining,
    /// The member is down, silent or cut off.
    Unavailable,
    /// The member has reached a limit of its own.
    Full,
    /// The member is too old for this call.
    Unsupported,
    /// A refusal without a code, such as 403. It may be the fault of one address, or of a proxy.
    Denied,
    /// Asking again would not help.
    Refused,
}

impl Obstacle {
    /// Returns an obstacle with these fields.
    pub fn new(reason: Reason, sentence: impl ToString) -> Self {
        Self { reason, sentence: sentence.to_string() }
    }
}

impl From<ClaimError> for Obstacle {
    fn from(error: ClaimError) -> Self {
        let reason = match error {
            ClaimError::Held { .. } => Reason::Held,
            ClaimError::Undecided => Reason::Undecided,
            ClaimError::ScheduleConflict(_) => Reason::Conflict,
            ClaimError::Starting => Reason::Starting,
            ClaimError::Expired | ClaimError::Closed => Reason::Lapsed,
            ClaimError::Draining => Reason::Draining,
            ClaimError::NoMajority | ClaimError::Stopped => Reason::Unavailable,
            ClaimError::TooManyClaims | ClaimError::TooManyRoles { .. } => Reason::Full,
            _ => Reason::Refused,
        };
        Self::new(reason, error)
    }
}

impl From<ClaimState> for Status {
    fn from(state: ClaimState) -> Self {
        let turn = state.turns.first().map(|turn| TurnStatus {
            token: turn.token,
            valid_for: turn.valid_for,
            handover_asked: turn.handover_asked,
            progress: turn.progress,
            cluster_time_ms: turn.cluster_time_ms,
            secret: turn.secret,
        });
        Self {
            version: state.version,
            member_timeout: state.renew_within * 4,
            turn: turn.map(Box::new),
            obstacle: state.obstacle.map(Obstacle::from),
        }
    }
}
