//! The request that opens a claim, and the state that the member returns.
//!
//! A *claim* is a client program's registration with a member for a role, a lock or shards. The
//! member offers the client *turns*: terms of ownership, each with a fencing token. The client
//! takes and keeps a turn by renewing its claim.
//!
//! A *role* is named work that has one owner at a time. A *lock* is a role taken for a single turn,
//! and *shards* are numbered roles that the cluster spreads over the members.

use std::time::Duration;

use crate::model::token::Token;

use super::job::Progress;
use super::options::RoleOptions;
use super::refusals::ClaimError;
use super::request::RequestKind;
use super::secret::TurnSecret;

/// Identifies a claim (a client's registration for a role). The caller of
/// [`Engine::open_claim`](crate::engine::Engine::open_claim) picks it, and uses it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ClaimId(pub u64);

/// A client's registration for a role, a lock or a share of a group of shards.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClaimRequest {
    pub(crate) name: String,
    pub(crate) shards: Option<u16>,
    pub(crate) kind: RequestKind,
    pub(crate) waits: bool,
    pub(crate) options: RoleOptions,
}

impl ClaimRequest {
    /// Asks for a role. After each turn, the client waits for another.
    pub fn role(name: impl Into<String>) -> Self {
        let kind = RequestKind { is_client: true, is_lock: false };
        Self { name: name.into(), shards: None, kind, waits: true, options: RoleOptions::new() }
    }

    /// Asks for one turn, after the members that have waited longer.
    pub fn lock(name: impl Into<String>) -> Self {
        Self { kind: RequestKind { is_client: true, is_lock: true }, ..Self::role(name) }
    }

    /// Asks for a share of the `count` roles `group/0`, `group/1` and so on.
    pub fn shards(group: impl Into<String>, count: u16) -> Self {
        Self { shards: Some(count), ..Self::role(group) }
    }

    /// Asks for one turn, and only if the role or lock is free. A request for shards always waits.
    #[must_use]
    pub const fn without_waiting(mut self) -> Self {
        self.waits = self.shards.is_some();
        self
    }

    /// Sets further options.
    #[must_use]
    pub fn options(self, options: RoleOptions) -> Self {
        Self { options, ..self }
    }

    /// Whether it is for a role, and not for a lock or shards.
    pub(crate) const fn is_job(&self) -> bool {
        !self.kind.is_lock && self.shards.is_none()
    }

    /// Whether it is for a job that should run for good. A client says so with a label, which every
    /// release of `gms lead` sends and no client library does.
    pub(crate) fn is_service(&self) -> bool {
        let is_labelled = self.kind.is_client && self.options.candidate.candidacy.label.is_some();
        self.is_job() && self.schedule().is_none() && (self.options.is_service || is_labelled)
    }

    pub(crate) fn schedule(&self) -> Option<&str> {
        self.options.candidate.candidacy.schedule.as_deref()
    }

    /// A lock for a task of the member's own process, which needs no renewals and dies with it.
    #[cfg(any(test, feature = "runtime"))]
    pub(crate) fn own_lock(name: impl Into<String>) -> Self {
        Self { kind: RequestKind { is_client: false, is_lock: true }, ..Self::role(name) }
    }
}

/// The current state of a client's claim.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ClaimState {
    /// Grows whenever the client has an update to read.
    pub version: u64,
    /// The turns that are offered or running, by name. If one of the client's turns is missing, it
    /// has ended: the client stops its work and then releases it.
    pub turns: Vec<ClientTurn>,
    /// How soon the client should renew, also while it waits.
    pub renew_within: Duration,
    /// Why the client gets no new turn now, unless the role is simply taken. Another member may do
    /// better, except with [`ClaimError::Undecided`] and [`ClaimError::ScheduleConflict`].
    pub obstacle: Option<ClaimError>,
}

impl ClaimState {
    /// Whether a client that has just opened the claim should hear of this: an offer, or why none will come.
    pub const fn ends_first_wait(&self) -> bool {
        // Every free lock is undecided for a moment.
        !self.turns.is_empty() || !matches!(self.obstacle, None | Some(ClaimError::Undecided))
    }
}

/// A term of ownership that a member offers to a client, or that the client has taken.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ClientTurn {
    /// The name of the role. A shard's name ends with its number.
    pub role: String,
    /// The number of the shard, if the claim is for shards.
    pub shard: Option<u16>,
    /// The fencing token.
    pub token: Token,
    /// How long the client may work, counted from before it sent the renewal. Only the response to
    /// a renewal that named this turn has it.
    pub valid_for: Option<Duration>,
    /// Whether the client should finish its work and release the turn.
    pub handover_asked: bool,
    /// How far the schedule has come, if the claim has one.
    pub progress: Option<Progress>,
    /// The [cluster time](crate::engine::Node::cluster_time_ms) of this response, which decides
    /// when runs are due.
    pub cluster_time_ms: Option<u64>,
    /// Lets the client release the turn at any member. `None` below wire version 4.
    pub secret: Option<TurnSecret>,
}
