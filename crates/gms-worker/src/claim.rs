//! The worker's side of one open claim, a job's registration for a role at one member.
//!
//! The member offers a *turn* (one term of ownership), and the worker takes it by naming its token
//! in a renewal. Each renewal grants a limited time, counted from when it was sent. So the job
//! stops in time even if the member is unreachable. A claim renews by itself, or together with
//! others in a *session*.
//!
//! Responses can arrive late or out of order, so a turn that has expired or was released never
//! resumes.
//!
//! Renewals may pass over an old connection while no new one opens. The job could then keep its turn for
//! ever without working, so it drops a claim whose other calls keep failing.
//!
//! The claim also carries health reports and *entries*. It stays open between turns, so that the
//! cluster also sees a host that is unfit to run the job. Throughout, `t` is the member timeout,
//! and a *watch* is a long poll for the claim's status.

use std::time::Duration;

use super::calls::{Answer, Call, Obstacle, Reason, Status, TurnStatus};
use super::context::{Context, SentRequest, WallClockSample};
use super::outbox::UpdateOutbox;
use super::session::{renewal_interval, retry_pause};
use gms_core::engine::roles::TurnDeadline;
use gms_core::roles::{ClaimId, Progress, Report, TurnSecret};
use gms_core::{ClaimError, Timestamp, Token, planted};

/// How often a service reports that it has finished, before it closes its claim anyway.
const FINISH_TRIES_MAX: u8 = 3;

/// Most claims that long-poll one member without a session. Each needs a connection. The others get
/// their updates with the next renewal.
const WATCHES_MAX: usize = 32;

#[derive(Debug)]
pub(super) struct OpenClaim {
    pub(super) id: ClaimId,
    pub(super) member: usize,
    /// The newest status from the member.
    status: Status,
    pub(super) heard_at: Timestamp,
    /// The turn that was taken. It is kept until its work has stopped.
    pub(super) lease: Option<TurnLease>,
    /// The newest turn that was given up. A late response may still show it.
    pub(super) released: Token,
    is_releasing: bool,
    /// The newest turn that came with a secret, which lets the worker release it at any member.
    pub(super) secret: Option<(Token, TurnSecret)>,
    /// The error that has made this claim unusable.
    pub(super) lost: Option<Obstacle>,
    /// The turn that was extended when a session's response last listed this claim.
    pub(super) session_turn: Option<Token>,
    /// The report that the member is known to have.
    reported: Option<Report>,
    report_at: Timestamp,
    /// Whether an entry, report or release is in flight. They go one at a time, to keep their
    /// order.
    is_busy: bool,
    /// Since when those calls have failed without a break.
    failures: Option<Failures>,
    /// The error of the call that has just made those failures last for `t`.
    pub(super) stuck: Option<Obstacle>,
    /// Whether the report that the service has finished is in flight. A close could overtake it.
    pub(super) is_finishing: bool,
    /// How often that report has been sent.
    finish_tries: u8,
    /// Without a session: the turn that the last renewal named, and when the next is due.
    renewal: (Option<Token>, Timestamp),
    is_watching: bool,
    may_watch: bool,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    first_sent: Timestamp,
    last_failed: Timestamp,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TurnLease {
    pub(super) token: Token,
    deadline: TurnDeadline,
    pub(super) handover_asked: bool,
    pub(super) is_over: bool,
}

impl TurnLease {
    /// Returns when the granted time ends. If the turn ends early, the program still has until then
    /// to shut down.
    pub(super) fn deadline(&self) -> Timestamp {
        Timestamp::ZERO + self.deadline.remaining(Timestamp::ZERO)
    }
}

impl OpenClaim {
    pub(super) fn new(
        cx: &mut Context,
        id: ClaimId,
        sent: &SentRequest,
        reported: Option<Report>,
        status: Status,
    ) -> Self {
        let mut claim = Self {
            id,
            member: sent.member,
            status: status.clone(),
            heard_at: cx.now,
            lease: None,
            released: Token::NONE,
            is_releasing: false,
            secret: None,
            lost: None,
            session_turn: None,
            reported,
            report_at: Timestamp::ZERO,
            is_busy: false,
            failures: None,
            stuck: None,
            is_finishing: false,
            finish_tries: 0,
            renewal: (None, sent.at + status.member_timeout / 4),
            is_watching: false,
            may_watch: true,
        };
        claim.handle_status(cx, sent.at, Ok(status));
        // The driver may have opened it with a request that also counts as the first renewal.
        if let Some(lease) = claim.lease {
            let pause = renewal_interval(lease.deadline().since(cx.now), claim.member_timeout());
            claim.renewal = (Some(lease.token), cx.now + pause);
        }
        claim
    }

    pub(super) const fn member_timeout(&self) -> Duration {
        self.status.member_timeout
    }

    pub(super) fn progress(&self) -> Option<Progress> {
        self.status.turn.as_ref()?.progress
    }

    /// The turn that the member shows, unless this claim has given it up.
    fn offer(&self) -> Option<&TurnStatus> {
        self.status.turn.as_deref().filter(|turn| turn.token > self.released)
    }

    /// Returns the turn to name in the next renewal.
    //= docs/protocol.md#cl-2
    fn wanted(&self) -> Option<Token> {
        match self.lease {
            Some(lease) => (!lease.is_over).then_some(lease.token),
            None => self.offer().map(|turn| turn.token),
        }
    }

    /// When its turn ends without a renewal.
    pub(super) fn expires_at(&self) -> Timestamp {
        self.lease.filter(|lease| !lease.is_over).map_or(Timestamp::FAR_FUTURE, |lease| lease.deadline())
    }

    /// Whether the claim only waits, with no turn, offer or pending release.
    pub(super) fn is_queued(&self) -> bool {
        self.lease.is_none() && !self.is_releasing && self.offer().is_none()
    }

    /// Why it has no turn.
    pub(super) fn obstacle(&self) -> Obstacle {
        match &self.status.obstacle {
            Some(obstacle) => obstacle.clone(),
            None if self.status.turn.is_none() => Obstacle::new(Reason::Held, "it is held"),
            None => ClaimError::Undecided.into(),
        }
    }

    /// Handles a status that was requested at `sent`, or the end of the claim.
    pub(super) fn handle_status(
        &mut self,
        cx: &mut Context,
        sent: Timestamp,
        update: Result<Status, Obstacle>,
    ) {
        let status = match update {
            Ok(status) => status,
            Err(end) => return self.lose(end),
        };
        self.heard_at = cx.now;
        cx.members[self.member].member_timeout = status.member_timeout;
        let mut given = None;
        if let Some(turn) = status.turn.as_ref().filter(|turn| turn.valid_for.is_some() && !cx.is_own_member)
        {
            given = turn.valid_for.map(|time| (turn.token, time));
            // Only the response to a renewal has a fresh clock reading.
            if turn.progress.is_some() || turn.cluster_time_ms.is_some() {
                cx.members[self.member].cluster_time =
                    turn.cluster_time_ms.map(|ms| WallClockSample(ms, cx.now));
            }
        }
        // Responses can arrive out of order.
        if status.version >= self.status.version {
            self.status = status;
        }
        if let Some(TurnStatus { token, secret: Some(secret), .. }) = self.offer() {
            self.secret = Some((*token, *secret));
        }
        if let Some((token, time)) = given {
            self.extend(cx.now, sent, token, time);
        }
    }

    /// Applies the time that a renewal has granted. The first grant starts the turn.
    //= docs/protocol.md#cl-1
    pub(super) fn extend(&mut self, now: Timestamp, sent: Timestamp, token: Token, time: Duration) {
        if self.lost.is_none() && self.wanted() == Some(token) {
            let new =
                TurnLease { token, deadline: TurnDeadline::default(), handover_asked: false, is_over: false };
            self.lease.get_or_insert(new).deadline.extend(sent, now, time);
        }
    }

    /// Brings the lease up to date with the status and the time.
    pub(super) fn refresh(&mut self, cx: &Context) {
        // A member in this process says when a turn ends, so the turn needs no deadline.
        if cx.is_own_member
            && let Some(token) = self.wanted()
        {
            self.extend(cx.now, cx.now, token, Duration::MAX);
        }
        let Some(lease) = &mut self.lease else { return };
        assert!(lease.token > self.released, "a turn that was given up never begins again");
        let shown = self.status.turn.as_ref().filter(|turn| turn.token == lease.token);
        lease.handover_asked |= shown.is_some_and(|turn| turn.handover_asked);
        lease.is_over |= shown.is_none() || self.lost.is_some() || cx.now >= lease.deadline();
    }

    /// Queues the release of the turn, whose work must have stopped.
    pub(super) const fn release(&mut self) {
        self.released = self.lease.take().expect("only a turn that was taken is released").token;
        self.is_releasing = true;
    }

    /// Tells the member that the service has done its work.
    pub(super) fn report_finished(&mut self, cx: &mut Context) {
        self.is_finishing = true;
        self.finish_tries += 1;
        cx.call(self.member, self.member_timeout() / 2, Call::Report(self.id, Report::finished()));
    }

    pub(super) fn lose(&mut self, why: Obstacle) {
        self.lost.get_or_insert(why);
    }

    /// Handles a failed renewal. If the member is unreachable, a turn lasts until its deadline, but
    /// a waiting claim fails over.
    pub(super) fn fail(&mut self, sent: Timestamp, error: Obstacle) {
        let is_lost = match error.reason {
            Reason::Unavailable => self.lease.is_none() && self.heard_at <= sent,
            // These may come from a proxy while the member still has the claim.
            Reason::Denied => self.lease.is_none(),
            _ => true,
        };
        if is_lost {
            self.lose(error);
        }
    }

    pub(super) fn handle_response(
        &mut self,
        cx: &mut Context,
        sent: SentRequest,
        response: Result<Answer, Obstacle>,
    ) {
        let t = self.member_timeout();
        if matches!(sent.call, Call::Report(..) | Call::Propose(..)) {
            self.count_failure(cx.now, sent.at, response.as_ref().err());
        }
        match (sent.call, response) {
            (Call::Renew(_, named), Ok(Answer::Status(status))) => {
                self.handle_status(cx, sent.at, Ok(status));
                if named == self.renewal.0 {
                    self.renewal.1 = cx.now + renewal_interval(self.expires_at().since(cx.now), t);
                }
                self.may_watch = true;
            }
            (Call::Watch(..), Ok(Answer::Status(status))) => {
                self.is_watching = false;
                // If nothing has changed, the member repeats an old status.
                if status.version > self.status.version {
                    self.handle_status(cx, sent.at, Ok(status));
                }
            }
            (call @ (Call::Renew(..) | Call::Watch(..)), Err(error)) => {
                if matches!(call, Call::Watch(..)) {
                    (self.is_watching, self.may_watch) = (false, false);
                }
                self.renewal.1 = self.renewal.1.min(cx.now + retry_pause(t));
                self.fail(sent.at, error);
            }
            (Call::Report(_, report), response) if report == Report::finished() => {
                self.is_finishing = false;
                // Without this report, status would take the finished service for a lost one.
                let may_pass = response.is_err_and(|error| error.reason == Reason::Unavailable);
                if may_pass && self.finish_tries < FINISH_TRIES_MAX {
                    self.report_finished(cx);
                }
            }
            (Call::Report(_, report), Ok(_)) => (self.is_busy, self.reported) = (false, Some(report)),
            // The request may or may not have arrived, so send the current report again soon.
            (Call::Report(..), Err(_)) => {
                (self.is_busy, self.reported, self.report_at) = (false, None, cx.now + t / 20)
            }
            (Call::Propose(..), _) => self.is_busy = false,
            (Call::Release(_, token), Ok(_)) => {
                self.is_busy = false;
                self.is_releasing &= token != self.released;
            }
            (Call::Release(..), Err(error)) => self.lose(error),
            (call, response) => unreachable!("{response:?} is no answer to {call:?}"),
        }
    }

    /// Notes whether an entry or a report has reached the member.
    //= docs/protocol.md#cl-11
    fn count_failure(&mut self, now: Timestamp, sent: Timestamp, error: Option<&Obstacle>) {
        let (t, earlier) = (self.member_timeout(), self.failures.take());
        let Some(error) = error.filter(|error| error.reason == Reason::Unavailable) else { return };
        // A failed call is repeated at once. After a longer pause, the job had nothing to send.
        let earlier = earlier.filter(|it| sent.since(it.last_failed) < t);
        let first_sent = earlier.map_or(sent, |it| it.first_sent);
        self.failures = Some(Failures { first_sent, last_failed: now });
        planted!(StuckOwnersStay => return);
        if now.since(first_sent) >= t {
            self.stuck = Some(error.clone());
        }
    }

    /// Sends what the member does not know yet.
    pub(super) fn send(&mut self, cx: &mut Context, report: Option<Report>, outbox: &UpdateOutbox) {
        if self.lost.is_some() {
            return cx.members[self.member].session.remove(self.id);
        }
        if !self.is_busy
            && let Some(call) = self.next_call(cx, report, outbox)
        {
            self.is_busy = true;
            cx.call(self.member, self.member_timeout() / 2, call);
        }
        if cx.uses_sessions && cx.now >= cx.members[self.member].lacks_sessions_until {
            cx.members[self.member].session.name(self.id, self.wanted());
        } else if !cx.is_own_member {
            self.renew_alone(cx, outbox.has_entry() && self.lease.is_some());
        }
    }

    fn next_call(&self, cx: &mut Context, report: Option<Report>, outbox: &UpdateOutbox) -> Option<Call> {
        // A member without a majority can't forward an entry yet.
        let is_cut_off = |it: &Obstacle| matches!(it.reason, Reason::Starting | Reason::Unavailable);
        let takes_entries = self.lease.is_some()
            || outbox.is_urgent
            || !self.is_releasing && !self.status.obstacle.as_ref().is_some_and(is_cut_off);
        if takes_entries && let Some(entry) = outbox.due(cx, self.lease.is_some()) {
            return Some(Call::Propose(self.id, entry));
        }
        // Send the health report before a release. It tells the cluster why the turn ends, and
        // keeps the role from coming straight back to an unfit host.
        if report != self.reported
            && let Some(report) = report
            && cx.is_due(self.report_at)
        {
            return Some(Call::Report(self.id, report));
        }
        self.is_releasing.then_some(Call::Release(self.id, self.released))
    }

    /// Renews and long-polls this claim without a session.
    fn renew_alone(&mut self, cx: &mut Context, expects_update: bool) {
        let (t, wanted) = (self.member_timeout(), self.wanted());
        if wanted.is_some() && wanted != self.renewal.0 || cx.is_due(self.renewal.1) {
            // Neither a lost packet nor a slow path may cost the turn. So send the next request
            // before this one times out.
            let (again, timeout) = if wanted.is_some() { (t / 8, t / 2) } else { (t / 2, t) };
            self.renewal = (wanted, cx.now + again);
            cx.wake_at(self.renewal.1);
            cx.call(self.member, timeout, Call::Renew(self.id, wanted));
        }
        let is_taking = wanted.is_some() && self.lease.is_none();
        let has_room = expects_update || cx.members[self.member].watches < WATCHES_MAX;
        if self.may_watch && !self.is_watching && !is_taking && has_room {
            self.is_watching = true;
            cx.members[self.member].watches += 1;
            cx.call(self.member, t, Call::Watch(self.id, self.status.version, t / 4));
        }
    }
}
