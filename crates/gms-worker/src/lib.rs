//! Runs all jobs of one process, each only while this process owns the job's role.
//!
//! A *role* is a name that the cluster gives to one owner at a time. For each job, the worker keeps
//! a *claim* (a registration for the role) open at a member. The member grants *turns*: terms of
//! ownership with a fencing token and a deadline. The worker renews them, starts and stops the
//! job's program, and reports its results. One *session* per member can renew all claims with one
//! request.
//!
//! The worker is a state machine without I/O. `gms lead`, `gms lock`, `gms cron` and the simulator
//! drive it, so the tested code is the code that ships. It is meant for them, and promises no
//! stable API.
//!
//! The *driver* is the caller that does the I/O. It calls [`Worker::handle`] for each input, and
//! then drains [`Worker::poll_output`]. It sends [`Input::Timeout`] at [`Worker::poll_timeout`]. An
//! input advances only the jobs that it concerns.

mod calls;
mod candidate;
mod claim;
mod context;
mod fitness;
mod io;
mod job;
mod notices;
mod outbox;
mod program;
mod scheduler;
mod session;
mod spec;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::roles::ClaimId;
use litemap::LiteMap;

use claim::OpenClaim;
use context::{Context, MemberState, SentRequest, WallClockSample};
use job::WorkerJob;

pub use calls::{Answer, Call, JobId, Obstacle, Reason, Renewal, Renewed, Request, Status, TurnStatus};
pub use io::{Ended, Event, Finish, Input, JobInput, JobOutput, Output, Reload, RunEnd, Start};
pub use spec::{Calendar, JobKind, JobSpec, LockSpec, Members, ScheduleSpec};

/// Stop signals within this time count as one, because service managers and shells may send two.
const SAME_STOP: Duration = Duration::from_secs(1);
/// How many member timeouts to wait before asking again for a session that a member has rejected.
/// By then the member may have room, or have been upgraded.
const SESSION_AGAIN: u32 = 12;

/// The state machine that takes turns and runs jobs in them.
#[derive(Debug)]
pub struct Worker {
    cx: Context,
    jobs: LiteMap<JobId, Box<WorkerJob>>,
    /// The jobs with each name, oldest first. Only the first is at work.
    names: LiteMap<String, VecDeque<JobId>>,
    timers: BTreeSet<(Timestamp, JobId)>,
}

impl Worker {
    /// Returns a worker without jobs.
    ///
    /// # Panics
    ///
    /// If a client has no members.
    pub fn new(members: Members) -> Self {
        let (count, open_timeout, uses_sessions) = match members {
            Members::Own => (1, Duration::MAX, false),
            Members::Remote { count, open_timeout, uses_sessions } => (count, open_timeout, uses_sessions),
        };
        assert!(count > 0, "a client has a member to ask");
        let cx = Context {
            is_own_member: members == Members::Own,
            uses_sessions,
            open_timeout,
            members: (0..count).map(|_| MemberState::default()).collect(),
            ..Context::default()
        };
        Self { cx, jobs: LiteMap::new(), names: LiteMap::new(), timers: BTreeSet::new() }
    }

    /// Handles an input, and everything that is due.
    ///
    /// # Panics
    ///
    /// If the driver uses a job's id twice, or responds to a request that the worker has not made.
    pub fn handle(&mut self, now: Timestamp, input: Input) {
        self.cx.now = self.cx.now.max(now);
        match input {
            Input::Timeout => {}
            Input::Clock(ms) => self.cx.clock = WallClockSample(ms, now),
            Input::Add(id, spec) => self.add(id, spec),
            Input::Stop => {
                let first = *self.cx.stopped_at.get_or_insert(now);
                self.cx.is_stopped_twice |= now.since(first) >= SAME_STOP;
                for id in self.jobs.keys().copied().collect::<Vec<_>>() {
                    self.update(id, |_, _| {});
                }
            }
            Input::Local(member) => self.cx.members[member].is_local = true,
            Input::Answer(id, response) => self.handle_response(id, response),
            Input::News(claim, update) => {
                self.update_claim(claim, |claim, cx| claim.handle_status(cx, now, update))
            }
            Input::Job(id, input) => self.update(id, |job, cx| job.handle(cx, input)),
        }
        while let Some((_, id)) = self.next_timer().filter(|(at, _)| *at <= now) {
            self.update(id, |_, _| {});
        }
        for index in 0..self.cx.members.len() {
            let member = &mut self.cx.members[index];
            if let Some((call, timeout)) = member.session.poll_call(now, member.member_timeout) {
                self.cx.call(index, timeout, call);
            }
        }
    }

    /// Returns the next action for the driver.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.outputs.pop_front()
    }

    /// Returns when to send [`Input::Timeout`].
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let renewals = self.cx.members.iter().map(|member| member.session.wakes_at());
        renewals.chain(self.next_timer().map(|(at, _)| at)).min().filter(|at| *at < Timestamp::FAR_FUTURE)
    }

    fn next_timer(&self) -> Option<(Timestamp, JobId)> {
        // Alarms are set by the wall clock, for scheduled runs. Timers use the monotonic clock.
        let alarms = self.cx.members.iter().filter_map(|member| self.cx.next_alarm(member));
        alarms.chain(self.timers.first().copied()).min()
    }

    fn add(&mut self, id: JobId, spec: JobSpec) {
        let namesakes = self.names.entry(spec.name.clone()).or_default();
        let earlier = namesakes.back().copied();
        namesakes.push_back(id);
        let known = self.jobs.insert(id, Box::new(WorkerJob::new(self.cx.now, spec, earlier.is_some())));
        assert!(known.is_none(), "the driver uses each id once");
        match earlier {
            Some(earlier) => self.update(earlier, |job, _| job.retire()),
            None => self.update(id, |_, _| {}),
        }
    }

    /// Changes a job unless it has finished, advances it, and sets its timers.
    fn update(&mut self, id: JobId, change: impl FnOnce(&mut WorkerJob, &mut Context)) {
        let (Some(job), cx) = (self.jobs.get_mut(&id), &mut self.cx) else { return };
        (cx.job, cx.wakes_at, cx.alarm) = (Some(id), Timestamp::FAR_FUTURE, None);
        change(job, cx);
        let finish = job.advance(cx);
        cx.job = None;
        if let Some((member, ms)) = job.alarm.take() {
            cx.members[member].alarms.remove(&(ms, id));
        }
        if let Some(finish) = finish {
            return self.finish(id, finish);
        }
        (job.wakes_at, job.alarm) = (cx.wakes_at, cx.alarm);
        if let Some((member, ms)) = job.alarm {
            cx.members[member].alarms.insert((ms, id));
        }
        arm(&mut self.timers, id, job);
        assert!(job.timer > cx.now, "a job that was advanced has nothing due");
    }

    fn update_claim(&mut self, id: ClaimId, change: impl FnOnce(&mut OpenClaim, &mut Context)) {
        if let Some(&job) = self.cx.claims.get(&id) {
            self.update(job, |job, cx| change(job.candidate.claim.as_mut().expect("it is open"), cx));
        }
    }

    fn finish(&mut self, id: JobId, finish: Finish) {
        let job = self.jobs.remove(&id).expect("a job finishes once");
        assert!(job.candidate.claim.is_none(), "a job leaves no claim behind");
        self.timers.remove(&(job.timer, id));
        self.cx.outputs.push_back(Output::Job(id, JobOutput::Finished(finish)));
        let namesakes = self.names.get_mut(&job.spec.name).expect("each job is listed by its name");
        let first = namesakes.pop_front();
        assert_eq!(first, Some(id), "only the oldest job with a name is at work");
        match namesakes.front() {
            Some(&next) => self.update(next, |job, _| job.is_queued = false),
            None => drop(self.names.remove(&job.spec.name)),
        }
    }

    fn handle_response(&mut self, id: u64, response: Result<Answer, Obstacle>) {
        let sent = self.cx.in_flight.remove(&id).expect("the driver answers each request once");
        self.cx.members[sent.member].watches -= usize::from(matches!(sent.call, Call::Watch(..)));
        if let Some(job) = sent.job.filter(|job| self.jobs.contains_key(job)) {
            return self.update(job, |job, cx| job.handle_response(cx, sent, response));
        }
        match (&sent.call, response) {
            (Call::RenewAll(renewal), Ok(Answer::Renewed(renewed))) => self.renewed(&sent, renewal, renewed),
            (Call::RenewAll(renewal), Err(error)) => self.renewal_failed(&sent, renewal, &error),
            // The job has finished meanwhile, so close the new claim.
            (Call::Open(claim, ..), Ok(_)) => {
                self.cx.call(sent.member, self.cx.open_timeout, Call::Close(*claim))
            }
            _ => {}
        }
    }

    /// Applies the response to a session's renewal.
    fn renewed(&mut self, sent: &SentRequest, renewal: &Renewal, renewed: Renewed) {
        let (now, member) = (self.cx.now, &mut self.cx.members[sent.member]);
        let session = &mut member.session;
        let is_current = renewal.session == session.number;
        (session.heard_at, session.latency) = (now, now.since(sent.at + renewal.wait));
        if is_current {
            member.cluster_time = renewed.cluster_time_ms.map(|ms| WallClockSample(ms, now));
            let is_scan_due = now.since(session.scanned_at) >= member.member_timeout / 16;
            session.handle_response();
            if renewed.valid_for.is_some() || is_scan_due {
                self.extend_all(sent, &renewed);
            }
        }
        for (id, update) in renewed.claims {
            self.update_claim(id, |claim, cx| {
                if is_current {
                    let turn = update.as_ref().ok().and_then(|status| status.turn.as_ref());
                    claim.session_turn = turn.filter(|turn| turn.valid_for.is_some()).map(|turn| turn.token);
                }
                claim.handle_status(cx, sent.at, update);
                let session = &mut cx.members[sent.member].session;
                session.earliest_deadline = session.earliest_deadline.min(claim.expires_at());
            });
        }
    }

    /// Extends the turns that a session's response omits because they are unchanged. An idle job
    /// only gets a new timer.
    fn extend_all(&mut self, sent: &SentRequest, renewed: &Renewed) {
        let shown: BTreeSet<ClaimId> = renewed.claims.iter().map(|(id, _)| *id).collect();
        let (now, mut earliest, mut running) = (self.cx.now, Timestamp::FAR_FUTURE, Vec::new());
        for (id, job) in &mut self.jobs {
            let Some(claim) = &mut job.candidate.claim else { continue };
            if claim.member != sent.member || shown.contains(&claim.id) {
                continue;
            }
            claim.heard_at = now;
            if claim.lease.is_some()
                && let Some((token, time)) = claim.session_turn.zip(renewed.valid_for)
            {
                claim.extend(now, sent.at, token, time);
            }
            earliest = earliest.min(claim.expires_at());
            arm(&mut self.timers, *id, job);
            if job.is_running() {
                running.push(*id);
            }
        }
        let session = &mut self.cx.members[sent.member].session;
        (session.earliest_deadline, session.scanned_at) = (earliest, now);
        running.into_iter().for_each(|id| self.update(id, |_, _| {}));
    }

    fn renewal_failed(&mut self, sent: &SentRequest, renewal: &Renewal, error: &Obstacle) {
        let (now, member) = (self.cx.now, &mut self.cx.members[sent.member]);
        let session = &mut member.session;
        if renewal.session == session.number {
            // A reused connection or a session may end while the member is healthy, so retry at
            // once.
            if session.is_established {
                return session.restart(now);
            }
            session.restart(now + session::retry_pause(member.member_timeout));
        } else if session.heard_at > sent.at || error.reason != Reason::Unavailable {
            // An earlier session's failure matters only if the member has been silent ever since.
            return;
        }
        let claims: Vec<ClaimId> = session.claims.keys().copied().collect();
        match error.reason {
            // The member has forgotten the session. The restart above is enough.
            Reason::Lapsed => {}
            Reason::Unavailable => {
                for id in claims {
                    self.update_claim(id, |claim, _| claim.fail(sent.at, error.clone()));
                }
            }
            // The member has no room for a session. Each claim renews by itself.
            _ => {
                member.lacks_sessions_until = now + member.member_timeout * SESSION_AGAIN;
                for id in claims {
                    self.update_claim(id, |claim, cx| {
                        // The next session must not extend a turn that it does not know yet.
                        claim.session_turn = None;
                        cx.members[sent.member].session.remove(id);
                    });
                }
            }
        }
    }
}

impl Reload {
    /// Passes this to a job, as [`Worker::handle`] does with an input.
    pub fn apply(self, worker: &mut Worker, now: Timestamp, id: JobId) {
        worker.cx.now = worker.cx.now.max(now);
        worker.update(id, |job, cx| job.reload(cx, self));
        worker.handle(now, Input::Timeout);
    }
}

/// Sets the job's timer to its next wake-up or the end of its turn, whichever is first.
fn arm(timers: &mut BTreeSet<(Timestamp, JobId)>, id: JobId, job: &mut WorkerJob) {
    let at =
        job.candidate.claim.as_ref().map_or(Timestamp::FAR_FUTURE, OpenClaim::expires_at).min(job.wakes_at);
    if at != job.timer {
        timers.remove(&(job.timer, id));
        timers.insert((at, id));
        job.timer = at;
    }
}

#[cfg(test)]
mod tests;
