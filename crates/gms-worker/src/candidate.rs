//! Keeps one job's claim (its registration for a role) open, and fails over between members.
//!
//! The worker tries its members in order, and moves on if one is down, draining or cut off. It
//! closes a claim only after the work in its turn (term of ownership) has stopped.
//!
//! If the member dies during a turn, the cluster waits until that turn has certainly expired. To
//! shorten the wait, the worker releases the turn at any member. It names the turn by its fencing
//! token, and proves ownership with a secret that came with the turn. It must deliver the last
//! run's result first, or the next owner would repeat that run.

use std::collections::BTreeSet;
use std::time::Duration;

use super::calls::{Answer, Call, Obstacle, Reason};
use super::claim::OpenClaim;
use super::context::{Context, SentRequest};
use super::io::Event;
use super::outbox::UpdateOutbox;
use super::spec::JobSpec;
use gms_core::roles::{ClaimId, Report, TurnSecret, Unfit};
use gms_core::{Timestamp, Token};

/// The pause after all members were tried.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
/// The same for the jobs of a crontab, which may be a thousand.
const CRONTAB_PAUSE: Duration = Duration::from_secs(1);
/// How long a finishing job searches for a member that accepts the release of a lost turn.
const LEAVE_MAX: Duration = Duration::from_millis(500);
/// How many logged warnings a job remembers, for each of its members.
const WARNED_MAX: usize = 16;
/// How long a member may be unavailable after a drain, before that gets a warning.
const RESTART_MAX: Duration = Duration::from_secs(30);
/// How long the first member may take to start beside the job, before that gets a warning.
const START_MAX: Duration = Duration::from_secs(3);

/// One job as a candidate for its role, the name that the cluster gives to one owner at a time.
#[derive(Debug, Default)]
pub(super) struct Claimant {
    pub(super) claim: Option<OpenClaim>,
    pub(super) outbox: UpdateOutbox,
    /// The final error, after which no further claim is opened.
    pub(super) rejection: Option<Obstacle>,
    /// The member to ask next, and when.
    member: usize,
    open_at: Timestamp,
    is_opening: bool,
    searches_since: Option<Timestamp>,
    has_had_claim: bool,
    /// How often the job has left a starting member, since it last met one that works.
    moves_at_start: usize,
    /// The latest reason why the job has no turn.
    obstacle: Option<Obstacle>,
    /// The warnings that were logged since a member last reported no trouble.
    warned: BTreeSet<String>,
    drain: Option<Drain>,
    /// The claims that are being closed, each with its last turn.
    closing: Vec<(ClaimId, Option<LostTurn>)>,
    lost_turn: Option<LostTurn>,
    is_releasing: bool,
    /// Since when the job has only been waiting to deliver its last result.
    delivers_since: Option<Timestamp>,
}

/// The last news of a member that drains, as it does before each planned stop.
#[derive(Clone, Copy, Debug)]
struct Drain {
    member: usize,
    seen_at: Timestamp,
}

/// A turn whose work has stopped, but whose member may never report that to the cluster.
#[derive(Debug)]
struct LostTurn {
    token: Token,
    secret: TurnSecret,
    member_timeout: Duration,
    since: Timestamp,
    first_member: usize,
    tries: usize,
    again_at: Timestamp,
}

impl Claimant {
    /// Opens a claim if it has none, and sends what is due.
    pub(super) fn advance(&mut self, cx: &mut Context, spec: &JobSpec, report: Option<Report>) {
        self.follow_drain(cx.now);
        if self.moves_at_start > 0
            && self.claim.as_ref().is_some_and(|it| !it.is_queued() || it.obstacle().reason == Reason::Held)
        {
            self.moves_at_start = 0;
        }
        if let Some(claim) = self.claim.as_ref().filter(|claim| claim.lease.is_none()) {
            let obstacle = claim.lost.clone().unwrap_or_else(|| claim.obstacle());
            // One member may start beside others that work. But if the whole cluster starts, each
            // move only costs two views.
            let is_starting = obstacle.reason == Reason::Starting;
            let stays =
                self.stays(cx, obstacle.reason) || is_starting && self.moves_at_start >= cx.members.len();
            if claim.lost.is_some() && obstacle.reason != Reason::Unavailable && claim.released != Token::NONE
            {
                // The member has ended a claim that had turns before. That need not mean that it
                // rejects the job, so open a new claim instead of treating the error as final.
                self.start_over(cx);
            } else if claim.lost.is_some() || claim.is_queued() && !self.outbox.is_urgent && !stays {
                self.moves_at_start += usize::from(is_starting);
                self.close(cx);
                self.fail_over(cx, spec, obstacle);
            } else {
                self.note(cx, spec, obstacle);
            }
        }
        if let Some(claim) = &mut self.claim {
            claim.send(cx, report, &self.outbox);
        } else if self.rejection.is_none() && !self.is_opening && cx.is_due(self.open_at) {
            self.is_opening = true;
            self.searches_since.get_or_insert(cx.now);
            let call = Call::Open(ClaimId(cx.next_id()), cx.job.expect("a job is being advanced"), report);
            cx.call(self.member, cx.open_timeout, call);
        }
        self.release_lost_turn(cx, spec);
    }

    /// Closes the claim of a finishing job. Returns `true` once nothing is left to deliver.
    pub(super) fn leave(&mut self, cx: &mut Context, spec: &JobSpec, mut report: Report) -> bool {
        if self.claim.as_ref().is_some_and(|claim| claim.is_finishing) {
            return false;
        }
        if self.keeps_delivering(cx) {
            // Report as unfit, so that the claim gets no further turn.
            report.unfit = Some(Unfit::Pausing);
            self.advance(cx, spec, Some(report));
            return false;
        }
        self.close(cx);
        let has_tried = |turn: &LostTurn| turn.tries >= cx.members.len() && cx.now >= turn.since + LEAVE_MAX;
        // A release without the result would only make the next owner repeat the run sooner.
        self.lost_turn.take_if(|turn| has_tried(turn) || self.outbox.has_undelivered_result());
        self.release_lost_turn(cx, spec);
        self.closing.is_empty() && self.lost_turn.is_none() && !self.is_releasing
    }

    /// Whether a finishing job should keep trying to deliver its result. It tries for as long as
    /// the cluster waits for the turn.
    //= docs/protocol.md#sc-17
    fn keeps_delivering(&mut self, cx: &mut Context) -> bool {
        // If the member runs in this process, there is no restart or other member to wait for.
        if !self.outbox.has_only_copy() || cx.is_own_member {
            return false;
        }
        let t = cx.members.iter().map(|member| member.member_timeout).max().unwrap_or_default();
        let since = *self.delivers_since.get_or_insert(cx.now);
        if self.rejection.is_some() || cx.is_stopped_twice || cx.is_due(since + t * 5 / 4) {
            cx.log(Event::ResultLost);
            (self.outbox, self.lost_turn) = (UpdateOutbox::default(), None);
            return false;
        }
        // At first, insist on a member that reaches a majority. Only that one can forward the
        // result before the next owner starts. Later (`is_urgent`), any member will do.
        (self.outbox.is_last, self.outbox.is_urgent) = (true, cx.is_due(since + t / 4));
        true
    }

    /// Closes its claim, and begins again with the first member.
    pub(super) fn start_over(&mut self, cx: &mut Context) {
        self.close(cx);
        (self.member, self.open_at) = (0, cx.now);
    }

    fn close(&mut self, cx: &mut Context) {
        let Some(claim) = self.claim.take() else { return };
        assert!(claim.lease.is_none(), "a claim is closed only after its work has stopped");
        let (t, member) = (claim.member_timeout(), &mut cx.members[claim.member]);
        member.session.remove(claim.id);
        cx.claims.remove(&claim.id);
        cx.call(claim.member, t / 2, Call::Close(claim.id));
        let turn = claim.secret.map(|(token, secret)| LostTurn {
            token,
            secret,
            member_timeout: t,
            since: cx.now,
            first_member: claim.member,
            tries: 0,
            again_at: cx.now,
        });
        self.closing.push((claim.id, turn));
        self.outbox.start_over();
    }

    /// Whether to stay with the current member despite this error.
    fn stays(&self, cx: &Context, reason: Reason) -> bool {
        match reason {
            Reason::Held | Reason::Undecided | Reason::Conflict => true,
            // An operator who drains this host wants no work here, whichever member lends the turn.
            Reason::Draining | Reason::Lapsed if cx.members[self.member].is_local => true,
            _ => cx.members.len() == 1,
        }
    }

    /// Picks the member to try next, or gives up if the error is final.
    fn fail_over(&mut self, cx: &mut Context, spec: &JobSpec, obstacle: Obstacle) {
        let reason = obstacle.reason;
        self.note(cx, spec, obstacle.clone());
        let is_final = matches!(reason, Reason::Held | Reason::Refused);
        if !is_final && !self.stays(cx, reason) && self.member + 1 < cx.members.len() {
            (self.member, self.open_at) = (self.member + 1, cx.now);
            return;
        }
        (self.member, self.open_at) = (0, cx.now + round_pause(spec));
        let is_out_of_time = spec.lock().is_some_and(|lock| {
            lock.is_try && !matches!(reason, Reason::Starting | Reason::Lapsed)
                || self
                    .searches_since
                    .is_some_and(|started_at| cx.now.since(started_at) >= lock.connect_timeout)
        });
        if is_final || matches!(reason, Reason::Full | Reason::Denied) || is_out_of_time {
            if !spec.is_in_crontab {
                self.rejection = Some(obstacle);
            } else if self.record_warning(cx, &obstacle) {
                cx.log(Event::Refused(obstacle.sentence));
            }
        }
    }

    /// Records why the job waits, and logs each warning once.
    fn note(&mut self, cx: &mut Context, spec: &JobSpec, obstacle: Obstacle) {
        let is_trouble = match obstacle.reason {
            Reason::Conflict => true,
            // The crontab's own claim warns once for all its jobs.
            Reason::Unavailable | Reason::Draining if spec.is_in_crontab => false,
            Reason::Unavailable if spec.lock().is_none() && self.has_just_started(cx.now) => false,
            // A user waits for a lock, and wants to know why.
            Reason::Unavailable | Reason::Draining => spec.lock().is_some() || !self.is_maintenance(cx),
            // A rejection by the last address is reported as an error instead.
            Reason::Denied => !spec.is_in_crontab && self.member + 1 < cx.members.len(),
            _ => false,
        };
        let waits = spec.lock().is_none_or(|lock| !lock.is_try);
        if is_trouble && waits && self.record_warning(cx, &obstacle) {
            cx.log(Event::StillWaiting(obstacle.sentence.clone()));
        } else if obstacle.reason == Reason::Held {
            self.warned.clear();
        }
        self.obstacle = Some(obstacle);
    }

    /// Notes whether the claim's member drains, or works again.
    fn follow_drain(&mut self, now: Timestamp) {
        let Some(claim) = &self.claim else { return };
        match claim.obstacle().reason {
            Reason::Draining => self.drain = Some(Drain { member: claim.member, seen_at: now }),
            Reason::Unavailable => {}
            _ => self.drain = None,
        }
    }

    fn has_just_started(&self, now: Timestamp) -> bool {
        !self.has_had_claim && self.searches_since.is_some_and(|since| now.since(since) < START_MAX)
    }

    /// Whether the current member drains, or may be restarting after that.
    fn is_maintenance(&self, cx: &mut Context) -> bool {
        let Some(drain) = self.drain.filter(|it| it.member == self.member) else { return false };
        !cx.is_due(drain.seen_at + RESTART_MAX)
    }

    /// Remembers a warning, and returns whether it is new.
    fn record_warning(&mut self, cx: &Context, obstacle: &Obstacle) -> bool {
        // Sentences come from outside, and may differ each time.
        if self.warned.len() > WARNED_MAX * cx.members.len() {
            self.warned.clear();
        }
        self.warned.insert(obstacle.sentence.clone())
    }

    /// Why a wait has brought no turn, if any member has said so.
    pub(super) fn last_obstacle(&self, now: Timestamp) -> Option<Obstacle> {
        let obstacle = self.obstacle.clone()?;
        let is_silent = |claim: &OpenClaim| now > claim.heard_at + claim.member_timeout() / 2;
        // What a member said before it fell silent is no longer the reason.
        if obstacle.reason == Reason::Held && self.claim.as_ref().is_none_or(is_silent) {
            return Some(Obstacle::new(Reason::Unavailable, "the member stopped answering: see gms status"));
        }
        Some(obstacle)
    }

    /// Releases a turn whose member has died, so that the cluster need not wait for it to expire.
    //= docs/protocol.md#cl-10
    fn release_lost_turn(&mut self, cx: &mut Context, spec: &JobSpec) {
        // After 1.25 member timeouts the cluster no longer waits for the turn, so stop trying.
        self.lost_turn.take_if(|turn| cx.now >= turn.since + turn.member_timeout * 5 / 4);
        let Some(turn) = &mut self.lost_turn else { return };
        // Deliver the result first, or the next owner would repeat the run. The release then goes
        // to the same member, which forwards both in order.
        if self.is_releasing || self.outbox.has_undelivered_result() || !cx.is_due(turn.again_at) {
            return;
        }
        let count = cx.members.len();
        let member = if self.outbox.result().is_some() {
            self.member
        } else {
            (turn.first_member + turn.tries) % count
        };
        turn.tries += 1;
        if turn.tries.is_multiple_of(count) {
            turn.again_at = cx.now + round_pause(spec) / 2;
        }
        self.is_releasing = true;
        let call = Call::ReleaseBySecret(spec.name.clone(), turn.token, turn.secret);
        cx.call(member, turn.member_timeout / 8, call);
    }

    pub(super) fn handle_response(
        &mut self,
        cx: &mut Context,
        spec: &JobSpec,
        sent: SentRequest,
        response: Result<Answer, Obstacle>,
    ) {
        let lacks_response = response.as_ref().is_err_and(|error| error.reason == Reason::Unavailable);
        match sent.call {
            Call::Open(id, job, ref report) => {
                assert!(self.is_opening && self.claim.is_none(), "a job has one claim at a time");
                self.is_opening = false;
                match response {
                    Ok(Answer::Status(status)) => {
                        cx.claims.insert(id, job);
                        self.claim = Some(OpenClaim::new(cx, id, &sent, report.clone(), status));
                        self.searches_since = None;
                        self.has_had_claim = true;
                    }
                    Ok(other) => unreachable!("{other:?} opens no claim"),
                    Err(obstacle) => self.fail_over(cx, spec, obstacle),
                }
            }
            Call::Close(id) => {
                if response.is_err() {
                    self.outbox.handle_lost_claim(id);
                }
                let index =
                    self.closing.iter().position(|(claim, _)| *claim == id).expect("a claim is closed once");
                if let (_, Some(mut turn)) = self.closing.swap_remove(index)
                    && response.is_err()
                    && self.lost_turn.as_ref().is_none_or(|other| other.token < turn.token)
                {
                    turn.first_member += usize::from(lacks_response);
                    self.lost_turn = Some(turn);
                }
            }
            Call::ReleaseBySecret(_, token, _) => {
                self.is_releasing = false;
                self.lost_turn.take_if(|turn| turn.token == token && !lacks_response);
            }
            Call::Renew(id, _)
            | Call::Watch(id, ..)
            | Call::Report(id, _)
            | Call::Propose(id, _)
            | Call::Release(id, _) => {
                let Some(claim) = self.claim.as_mut().filter(|claim| claim.id == id) else { return };
                if let Call::Propose(_, entry) = sent.call {
                    let has_lapsed = response.as_ref().is_err_and(|error| error.reason == Reason::Lapsed);
                    self.outbox.handle_response(
                        cx.now,
                        claim.member_timeout(),
                        entry,
                        (!lacks_response && !has_lapsed).then_some(id),
                    );
                }
                claim.handle_response(cx, sent, response);
            }
            Call::RenewAll(_) | Call::Wake(_) => {
                unreachable!("no candidate makes these calls")
            }
        }
    }
}

const fn round_pause(spec: &JobSpec) -> Duration {
    if spec.is_in_crontab { CRONTAB_PAUSE } else { ROUND_PAUSE }
}
