//! Renews all of a worker's claims (registrations for roles) at one member with a single request.
//!
//! A crontab may have a thousand claims, too many to renew one by one. In a *session*, the member
//! remembers which turn (term of ownership) each claim renews, so requests and responses carry only
//! changes. A request without changes is a long poll for updates.
//!
//! A lost response would hide some changes. So if a response is overdue, the worker starts a new
//! session and lists all claims again. Throughout, `t` is the member timeout.

use std::time::Duration;

use super::calls::{Call, Renewal};
use gms_core::roles::ClaimId;
use gms_core::{Timestamp, Token};
use litemap::LiteMap;

/// Keeps renewals below the member's limit on requests, however short the member timeout is.
const PAUSE_MIN: Duration = Duration::from_millis(3);
/// The longest pause before a retry. A killed member is back after about 100 ms, and its roles pass
/// on as soon as their clients notice.
const RETRY_MAX: Duration = Duration::from_millis(50);
/// A busy member may need this long for each claim that a renewal lists.
const TIME_PER_CLAIM: Duration = Duration::from_millis(1);

/// The pause after a renewal has failed.
pub(super) fn retry_pause(t: Duration) -> Duration {
    (t / 50).clamp(PAUSE_MIN, RETRY_MAX)
}

/// Returns how long the next renewal can wait, if the turn has `remaining` time left. The last `t /
/// 4` is reserved for stopping the job's program. Waiting a third of the rest leaves room for two
/// lost renewals.
pub(super) fn renewal_interval(remaining: Duration, t: Duration) -> Duration {
    (remaining.saturating_sub(t / 4) / 3).min(t / 4).max(t / 50).max(PAUSE_MIN)
}

#[derive(Debug, Default)]
pub(super) struct WorkerSession {
    /// Counts the sessions at this member.
    pub(super) number: u64,
    /// Whether the member has responded in this session.
    pub(super) is_established: bool,
    /// The fencing token of the turn that each claim renews, or `None` if it renews no turn.
    pub(super) claims: LiteMap<ClaimId, Option<Token>>,
    /// The changes that have not been sent yet.
    changed: LiteMap<ClaimId, Option<Token>>,
    forget: Vec<ClaimId>,
    /// Whether a change should interrupt the long poll.
    is_urgent: bool,
    in_flight: Option<InFlight>,
    send_at: Timestamp,
    /// No turn ends before this.
    pub(super) earliest_deadline: Timestamp,
    /// When `earliest_deadline` was last computed from all turns.
    pub(super) scanned_at: Timestamp,
    pub(super) heard_at: Timestamp,
    /// How long the last response took, beyond its requested wait.
    pub(super) latency: Duration,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    overdue_at: Timestamp,
    can_wake: bool,
}

impl WorkerSession {
    /// Adds a claim to the session, or sets the turn that it renews.
    pub(super) fn name(&mut self, claim: ClaimId, turn: Option<Token>) {
        let before = self.claims.insert(claim, turn);
        if before != Some(turn) {
            self.changed.insert(claim, turn);
            self.is_urgent |= before.is_none() || turn.is_some();
        }
    }

    pub(super) fn remove(&mut self, claim: ClaimId) {
        if self.claims.remove(&claim).is_some() {
            self.changed.remove(&claim);
            // Otherwise, if the request to close the claim got lost, the session would renew its
            // turn for ever.
            self.forget.push(claim);
            if self.claims.is_empty() {
                self.restart(Timestamp::ZERO);
            }
        }
    }

    /// Starts a new session at `at`, whose first request lists all claims.
    pub(super) fn restart(&mut self, at: Timestamp) {
        self.number += 1;
        (self.is_established, self.in_flight, self.send_at) = (false, None, at);
        (self.changed, self.forget) = (self.claims.clone(), Vec::new());
    }

    pub(super) const fn handle_response(&mut self) {
        (self.is_established, self.in_flight) = (true, None);
    }

    /// Returns the call that is due, and its timeout.
    pub(super) fn poll_call(&mut self, now: Timestamp, t: Duration) -> Option<(Call, Duration)> {
        if now < self.wakes_at() {
            let waiting = self.in_flight.as_mut()?;
            let wakes = self.is_urgent && std::mem::take(&mut waiting.can_wake);
            return wakes.then_some((Call::Wake(self.number), t / 2));
        }
        if self.in_flight.is_some() {
            // The response is overdue, and the turns could expire before the request times out. So
            // start a new session now. The old request stays open, in case the path is only slow.
            self.restart(now);
        }
        let claims: Vec<_> = std::mem::take(&mut self.changed).into_iter().collect();
        let forget = std::mem::take(&mut self.forget);
        let waits = claims.is_empty() && forget.is_empty();
        let wait =
            if waits { renewal_interval(self.earliest_deadline.since(now), t) } else { Duration::ZERO };
        let expected = wait + TIME_PER_CLAIM * claims.len() as u32;
        let overdue_at = now + expected + t / 8 + self.latency.min(t / 4);
        self.in_flight = Some(InFlight { overdue_at, can_wake: waits });
        (self.is_urgent, self.send_at) = (false, now + PAUSE_MIN);
        Some((Call::RenewAll(Renewal { session: self.number, claims, forget, wait }), expected + t * 3 / 4))
    }

    pub(super) fn wakes_at(&self) -> Timestamp {
        if self.claims.is_empty() {
            return Timestamp::FAR_FUTURE;
        }
        self.in_flight.map_or(self.send_at, |request| request.overdue_at)
    }
}
