//! The requests that a worker (which runs a process's jobs) sends to members, and their responses.
//!
//! A *claim* is a job's registration for a *role*, a name with one owner at a time. The member
//! offers it *turns* (terms of ownership), which the worker takes and extends by naming their
//! fencing token in a renewal. A *session* renews many claims at once. The *driver*, which does the
//! worker's I/O, carries these calls to a remote member or to the member in its own process.

use std::time::Duration;

use gms_core::roles::{ClaimId, ClaimState, Entry, Progress, Report, TurnSecret};
use gms_core::{ClaimError, Token};

/// Names a job. The driver picks it, and uses it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct JobId(pub u64);

/// A call to a member. The driver responds to each exactly once, with an error if the timeout
/// passes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// Matches the response to this request.
    pub id: u64,
    /// The member's index in the worker's list.
    pub member: usize,
    /// How long the driver waits for the response.
    pub timeout: Duration,
    /// The operation to perform.
    pub call: Call,
}

/// The steps of the client protocol. Ids of claims and sessions are unique only within one worker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Call {
    /// Opens a claim for this job, with its first health report unless it is a lock. Returns a
    /// status, which may grant time as that of a renewal does.
    Open(ClaimId, JobId, Option<Report>),
    /// Keeps a claim alive, and extends this turn. Returns a status.
    Renew(ClaimId, Option<Token>),
    /// Long-polls for up to this duration, until the claim's status has a version above this
    /// number. Returns a status.
    Watch(ClaimId, u64, Duration),
    /// Renews all claims of a session, and waits for updates to them.
    RenewAll(Renewal),
    /// Makes this session's waiting renewal return now.
    Wake(u64),
    /// Replaces the claim's health report.
    Report(ClaimId, Report),
    /// Sends an update to a scheduled job's state.
    Propose(ClaimId, Entry),
    /// Gives a turn up. It fails as [`Reason::Lapsed`] if the member does not know the claim.
    Release(ClaimId, Token),
    /// Ends a claim, and fails like a release. It is the last call for each claim that was opened.
    Close(ClaimId),
    /// Gives a turn up whose claim is lost: the role, the token and the turn's secret.
    ReleaseBySecret(String, Token, TurnSecret),
}

/// One renewal of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Renewal {
    /// The session's number. A new number starts a new session.
    pub session: u64,
    /// The claims that are new to the session, or name another turn.
    pub claims: Vec<(ClaimId, Option<Token>)>,
    /// The claims that leave the session.
    pub forget: Vec<ClaimId>,
    /// How long the member may wait for updates.
    pub wait: Duration,
}

/// The response to a call that has succeeded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// The member has accepted the call.
    Done,
    /// The claim's current state.
    Status(Status),
    /// The response to [`Call::RenewAll`].
    Renewed(Renewed),
}

/// What a session has renewed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Renewed {
    /// The time granted to the claims that are not in `claims`. It extends a claim's turn only if
    /// the last response that listed the claim also extended that turn.
    pub valid_for: Option<Duration>,
    /// The cluster's wall-clock time, which decides when runs are due.
    pub cluster_time_ms: Option<u64>,
    /// The claims that the renewal listed, and those that have changed or ended.
    pub claims: Vec<(ClaimId, Result<Status, Obstacle>)>,
}

/// The current state of a claim.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Grows with each update.
    pub version: u64,
    /// The cluster's member timeout.
    pub member_timeout: Duration,
    /// The turn that is offered or running.
    pub turn: Option<Box<TurnStatus>>,
    /// Why no new turn comes, unless the role is simply taken.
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
    /// The state of a scheduled job's runs. With durable schedules, it is `None` until a majority
    /// of the voters has it on disk.
    pub progress: Option<Progress>,
    /// The cluster's wall-clock time, which decides when runs are due.
    pub cluster_time_ms: Option<u64>,
    /// What lets the holder release the turn at any member.
    pub secret: Option<TurnSecret>,
}

/// An error: why a call has failed, or why a job has no turn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Obstacle {
    /// The kind of error, which decides what the worker does next.
    pub reason: Reason,
    /// The message for people.
    pub sentence: String,
}

/// The kinds of [`Obstacle`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// Another client or member has the role.
    Held,
    /// The role has no known owner, but the cluster has not granted it yet.
    Undecided,
    /// The role has another schedule.
    Conflict,
    /// The cluster is still starting.
    Starting,
    /// The member has forgotten the claim, the session or the client's authentication, and would
    /// accept a new one.
    Lapsed,
    /// The member drains or leaves.
    Draining,
    /// The member is down, silent or cut off.
    Unavailable,
    /// The member has reached a limit of its own.
    Full,
    /// A rejection without a GMS error code, such as HTTP 403 or 404. One address or a proxy may be at
    /// fault.
    Denied,
    /// The request was rejected, and a retry would not help.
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
