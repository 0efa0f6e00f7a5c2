//! One claim: a client program's registration with a member for a role, a lock or shards.
//!
//! The member lends the client *turns*: terms of ownership, each identified by a fencing token. The
//! client must stop before another owner starts, even if it is cut off. So each renewal grants a
//! duration within the member's own lease.
//!
//! Their clocks need not agree, and a response may be delayed. So the client counts from before it
//! sent the request ([`TurnDeadline`]). The member counts from the request's arrival, and adds a
//! margin ([`ClientLease`]).
//!
//! A *job* is a role that is neither a lock nor a shard. An *own role* is claimed by the member's
//! own process, and needs no renewals.

use std::time::Duration;

use crate::model::roles::claim::{ClaimRequest, ClaimState, ClientTurn};
use crate::model::roles::refusals::ClaimError;
use crate::model::roles::request::RequestKind;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::node::Node;
use crate::roles::{Cause, Progress, shard_of};
use crate::time::Timestamp;

use super::refusals::{obstacle, wait_reason};

impl ClaimRequest {
    /// A role or a share of a group for the member's own process.
    pub(crate) fn own_role(name: impl Into<String>, shards: Option<u16>) -> Self {
        Self { kind: RequestKind::default(), shards, ..Self::role(name) }
    }

    pub(crate) fn is_own_role(&self) -> bool {
        self.kind == RequestKind::default()
    }
}

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) request: ClaimRequest,
    /// Grows with each change, so that the client can order the states that it receives.
    pub(super) version: u64,
    /// Until when the client gets offers without another renewal. `None` if it seems gone.
    pub(super) waits_until: Option<Timestamp>,
    /// Why the claim has ended. An ended claim is kept while its client may still be working.
    pub(super) end: Option<ClaimError>,
    pub(super) leases: SmallMap<String, ClientLease>,
    /// When the client was last heard.
    pub(super) renewed_at: Timestamp,
    /// Whether the client died or fell silent.
    pub(super) is_lost: bool,
    /// As of the last notification: why the client waits, and the revision of its scheduled job's
    /// state that it was shown.
    pub(super) wait_status: (Option<ClaimError>, Option<Token>),
    /// Its entry among the timers.
    pub(super) timer: Timestamp,
}

/// A turn of the member that is reserved for one client.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientLease {
    pub(super) token: Token,
    /// When the granted time ends. `None` while the turn is only offered.
    pub(super) until: Option<Timestamp>,
    /// When the member gives the turn up if the client stays silent.
    pub(super) free_at: Timestamp,
    /// Whether another client of this member should have it.
    pub(super) is_recalled: bool,
}

impl Claim {
    pub(super) fn new(now: Timestamp, node: &Node, request: ClaimRequest) -> Self {
        let mut claim = Self {
            request,
            version: 1,
            waits_until: None,
            end: None,
            leases: SmallMap::new(),
            renewed_at: now,
            is_lost: false,
            wait_status: (None, None),
            timer: Timestamp::FAR_FUTURE,
        };
        claim.keep_alive((now, now), node);
        claim
    }

    //= docs/protocol.md#cl-7
    pub(super) fn keep_alive(&mut self, (arrived, now): (Timestamp, Timestamp), node: &Node) {
        let lapses = (arrived + node.member_timeout() * 5 / 4).max(self.waits_until.unwrap_or(arrived));
        self.waits_until = Some(if self.request.kind.is_client { lapses } else { Timestamp::FAR_FUTURE });
        (self.renewed_at, self.is_lost) = (now, false);
    }

    /// Whether the client would take a turn.
    pub(super) const fn is_waiting(&self) -> bool {
        self.waits_until.is_some()
    }

    //= docs/protocol.md#cl-3
    pub(super) fn offer(&mut self, now: Timestamp, node: &Node, role: String, token: Token) {
        let free_at = now + node.member_timeout() / 2;
        self.leases.insert(role, ClientLease { token, until: None, free_at, is_recalled: false });
    }

    /// Whether the client can take a turn under this schedule.
    pub(super) fn is_eligible(&self, schedule: Option<&str>) -> bool {
        !self.request.is_job() || self.request.options.candidate.candidacy.is_eligible(schedule)
    }

    /// Returns the cause to record if the turn is given up now.
    pub(super) fn cause(&self) -> Option<Cause> {
        // Health reports for an own role go straight to the node, so the copy here may be stale.
        let reported = if self.request.is_own_role() {
            None
        } else {
            self.request.options.candidate.candidacy.report.cause()
        };
        if self.is_lost && self.request.is_job() { Some(Cause::ClientLost) } else { reported }
    }

    /// Returns whether the wait status has changed.
    pub(super) fn refresh_wait_status(&mut self, node: &Node) -> bool {
        let new = (wait_reason(node, &self.request), self.progress(node).map(|it| it.revision));
        std::mem::replace(&mut self.wait_status, new) != self.wait_status
    }

    fn progress(&self, node: &Node) -> Option<Progress> {
        let (role, lease) = self.request.schedule().and_then(|_| self.leases.first())?;
        node.turns().progress(role, lease.token)
    }

    /// Returns when the claim or one of its leases next expires.
    pub(super) fn deadline(&self) -> Timestamp {
        if self.request.is_own_role() {
            return Timestamp::FAR_FUTURE;
        }
        let deadlines = self.leases.values().map(|lease| lease.free_at).chain(self.waits_until);
        deadlines.min().unwrap_or(Timestamp::FAR_FUTURE)
    }

    /// Returns the state to send to the client. This grants no time.
    pub(super) fn state(&self, now: Timestamp, node: &Node) -> Result<ClaimState, ClaimError> {
        if let Some(end) = &self.end {
            return Err(end.clone());
        }
        let key = if self.request.kind.is_client { node.turns().key() } else { None };
        let running = self.leases.iter().filter(|(role, lease)| lease.runs(now, node, role));
        let turns = running.map(|(role, lease)| ClientTurn {
            role: role.clone(),
            shard: self.request.shards.and_then(|_| shard_of(role)).map(|(_, shard)| shard),
            token: lease.token,
            secret: key.map(|key| key.secret(role, lease.token)),
            valid_for: None,
            handover_asked: lease.is_recalled || is_wanted_elsewhere(node, role),
            progress: self.progress(node),
            cluster_time_ms: self.request.schedule().and_then(|_| node.cluster_time_ms(now)),
        });
        Ok(ClaimState {
            version: self.version,
            turns: turns.collect(),
            renew_within: node.member_timeout() / 4,
            obstacle: if self.request.is_own_role() {
                // An own role can't fail over to another member, so only a conflict with the last
                // view matters.
                self.wait_status.0.clone()
            } else {
                obstacle(node).or_else(|| wait_reason(node, &self.request))
            },
        })
    }
}

impl ClientLease {
    /// Whether the turn goes on, both for the member and for the client.
    //= docs/protocol.md#cl-2
    pub(super) fn runs(&self, now: Timestamp, node: &Node, role: &str) -> bool {
        valid_turn(now, node, role) == Some(self.token) && now < self.until.unwrap_or(self.free_at)
    }

    /// Gives the client more time in a turn that runs.
    //= docs/protocol.md#cl-3
    pub(super) fn extend(&mut self, now: Timestamp, node: &Node) -> Duration {
        let time = time_to_give(now, node);
        // A lease can get shorter, but time that was given can't be taken back.
        let until = (now + time).max(self.until.unwrap_or(now));
        (self.until, self.free_at) = (Some(until), until + node.member_timeout() / 4);
        time
    }
}

/// Returns the time that a renewal grants: the rest of the member's lease, up to one member
/// timeout.
///
/// Before other members reassign the role, they wait only for that lease to end. The cap matters in
/// a cluster with one voter, whose lease never ends: there the wait is 1.25 member timeouts.
//= docs/protocol.md#cl-1
pub(super) fn time_to_give(now: Timestamp, node: &Node) -> Duration {
    planted!(TimeOutlastsLease => return node.member_timeout());
    node.lease().map_or_default(|lease| lease.until.since(now)).min(node.member_timeout())
}

/// Returns the member's turn in `role`. Also checks the lease, because the node may not have seen
/// `now` yet.
pub(super) fn valid_turn(now: Timestamp, node: &Node, role: &str) -> Option<Token> {
    let token = node.turn(role)?;
    if node.lease().is_some_and(|lease| now < lease.until) { Some(token) } else { None }
}

/// Whether this member has been asked to hand the role over.
pub(super) fn is_wanted_elsewhere(node: &Node, role: &str) -> bool {
    node.turns().held(role).is_some_and(|(_, is_requested)| is_requested)
}

/// When a client's work in one turn must have stopped, by the client's clock.
///
/// That clock must also count while the machine sleeps. A new deadline has no time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TurnDeadline(Option<Timestamp>);

impl TurnDeadline {
    /// Applies the response to a renewal. The client read `sent` from its clock before it sent the
    /// request.
    ///
    /// Once the deadline has passed, no response extends it.
    //= docs/protocol.md#cl-1
    //= docs/protocol.md#cl-2
    pub fn extend(&mut self, sent: Timestamp, now: Timestamp, valid_for: Duration) {
        if self.0.is_none_or(|deadline| now < deadline) {
            planted!(TimeCountsFromAnswer => self.0 = Some(now + valid_for));
            self.0 = self.0.max(Some(sent + valid_for));
        }
    }

    /// Returns how long the client may still work.
    pub fn remaining(&self, now: Timestamp) -> Duration {
        self.0.map_or_default(|deadline| deadline.since(now))
    }
}
