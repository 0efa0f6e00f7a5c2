//! The life cycle of one job in a worker: a service, a scheduled job, or a command under a lock.
//!
//! The job keeps a claim (a registration for its role) open at a member, and waits for a *turn*,
//! one term of ownership. It runs its program in that turn, releases the turn, and then waits
//! again, backs off or finishes.
//!
//! Two hosts must never run the job at once. So the program starts only within a turn, is stopped
//! when the turn ends, and must have exited before the turn is released.

use super::calls::{Answer, Obstacle, Reason};
use super::candidate::Claimant;
use super::claim::{OpenClaim, TurnLease};
use super::context::{Context, SentRequest};
use super::fitness::Fitness;
use super::io::{Ended, Event, Finish, JobInput, Reload};
use super::program::{AfterTurn, Program, TIMED_OUT};
use super::scheduler::{Parts, Scheduler};
use super::spec::{JobKind, JobSpec};
use gms_core::Timestamp;
use gms_core::roles::Trouble;

#[derive(Debug)]
pub(super) struct WorkerJob {
    pub(super) spec: JobSpec,
    /// Keeps the job's claim open, and fails over between members.
    pub(super) candidate: Claimant,
    /// Whether it waits for an earlier job with its name.
    pub(super) is_queued: bool,
    /// When it wants to be advanced, apart from the end of its lease.
    pub(super) wakes_at: Timestamp,
    /// Its entries among the worker's timers (monotonic) and a member's alarms (wall clock).
    pub(super) timer: Timestamp,
    pub(super) alarm: Option<(usize, u64)>,
    added_at: Timestamp,
    fitness: Fitness,
    has_turn: bool,
    program: Program,
    scheduler: Option<Box<Scheduler>>,
    /// Whether the running program has left its work to a background process.
    is_daemonizing: bool,
    /// Set once it wants no further turn.
    finish: Option<Finish>,
    /// Whether it finishes because its line has left the crontab.
    is_removed: bool,
}

impl WorkerJob {
    pub(super) fn new(now: Timestamp, spec: JobSpec, is_queued: bool) -> Self {
        let fitness = Fitness::new(&spec);
        Self {
            spec,
            candidate: Claimant::default(),
            is_queued,
            wakes_at: Timestamp::FAR_FUTURE,
            timer: Timestamp::FAR_FUTURE,
            alarm: None,
            added_at: now,
            fitness,
            has_turn: false,
            program: Program::Idle,
            scheduler: None,
            is_daemonizing: false,
            finish: None,
            is_removed: false,
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        self.program.is_running()
    }

    /// Ends the job once a scheduled run has finished. The cluster remembers it.
    pub(super) fn retire(&mut self) {
        self.finish.get_or_insert(Finish::Stopped);
        self.is_removed = false;
    }

    pub(super) fn handle(&mut self, cx: &mut Context, input: JobInput) {
        match input {
            JobInput::Remove if self.finish.is_some() => {}
            JobInput::Remove => {
                self.finish = Some(Finish::Stopped);
                self.is_removed = true;
            }
            JobInput::Retire => self.retire(),
            JobInput::Crontab(report) => self.fitness.crontab = Some(report.into()),
            JobInput::Health(verdict) => self.fitness.unhealthy = verdict.err(),
            JobInput::Detail(detail) => self.fitness.detail = Some(detail),
            JobInput::Trouble(trouble, words) => self.fitness.set_trouble(trouble, words.as_deref()),
            JobInput::Lapsed(why) => {
                let claim = self.candidate.claim.as_ref().expect("a program runs only in a turn");
                self.fitness.count_lapse(cx.now, claim.member_timeout(), why);
            }
            JobInput::Suspended(is_suspended) => self.fitness.is_suspended = is_suspended,
            JobInput::Daemonized => self.is_daemonizing = true,
            JobInput::Ended(ended) => {
                assert!(self.program.is_running(), "each start has one end");
                self.program = Program::Ended(ended, cx.now);
                self.fitness.is_suspended = false;
                let has_killed_work = std::mem::take(&mut self.is_daemonizing);
                match &mut self.scheduler {
                    Some(scheduler) => scheduler.has_killed_work = has_killed_work,
                    None => self.fitness.has_daemonized = has_killed_work && ended == Ended::ByItself(0),
                }
            }
            JobInput::Recorded => {
                assert_eq!(self.program, Program::Recording, "each run is recorded once");
                self.program = Program::Idle;
            }
            JobInput::Notified(result) => {
                self.fitness.set_trouble(Trouble::Notice, result.as_ref().err().map(String::as_str));
                if let Some(scheduler) = &mut self.scheduler {
                    scheduler.notified(cx, result);
                }
            }
        }
    }

    pub(super) fn reload(&mut self, cx: &mut Context, reload: Reload) {
        match reload {
            Reload::LineGone(copy) => {
                // A line in a file that can't be read was not deleted, so the job keeps its state.
                let is_deleted = self.fitness.crontab.as_ref().is_none_or(|line| copy.vouches_for(line));
                self.handle(cx, if is_deleted { JobInput::Remove } else { JobInput::Retire });
            }
            Reload::RunsAs(user) => self.fitness.findings.user = Some(user),
            Reload::Version(version) => {
                self.fitness.findings.crontab_version = version.as_ref().ok().copied();
                self.fitness.detail = version.err().map(Err);
            }
        }
    }

    pub(super) fn handle_response(
        &mut self,
        cx: &mut Context,
        sent: SentRequest,
        response: Result<Answer, Obstacle>,
    ) {
        self.candidate.handle_response(cx, &self.spec, sent, response);
    }

    /// Advances the job after an input or a timeout. Returns why the job is over, if it is.
    pub(super) fn advance(&mut self, cx: &mut Context) -> Option<Finish> {
        if cx.is_stopped() {
            self.retire();
        }
        if self.is_queued {
            return None;
        }
        self.fitness.advance(cx, self.has_turn);
        while let Some(next) = self.work(cx) {
            self.end_turn(cx, next);
        }
        // Again, for the timers of a turn that has just begun or ended.
        self.fitness.advance(cx, self.has_turn);
        assert!(self.has_turn || self.program == Program::Idle, "a program runs only in a turn");
        if self.has_turn || self.finish.is_none() {
            let report = self.spec.lock().is_none().then(|| self.fitness.report());
            self.candidate.advance(cx, &self.spec, report);
        }
        if self.has_turn {
            return None;
        }
        if self.finish.is_none() {
            self.finish = self.reason_to_give_up(cx);
        }
        let finish = self.finish.clone()?;
        if !self.candidate.leave(cx, &self.spec, self.fitness.report()) {
            return None;
        }
        if self.is_removed {
            cx.log(Event::Removed);
        }
        Some(finish)
    }

    fn reason_to_give_up(&self, cx: &mut Context) -> Option<Finish> {
        if let Some(rejection) = &self.candidate.rejection {
            return Some(Finish::GaveUp(rejection.clone()));
        }
        let has_waited = cx.is_due(self.added_at + self.spec.lock()?.wait);
        has_waited.then(|| self.candidate.last_obstacle(cx.now).map_or(Finish::Unanswered, Finish::GaveUp))
    }

    /// Drives the program in the current turn, if there is one. Returns the next step once the turn
    /// should be released.
    fn work(&mut self, cx: &mut Context) -> Option<AfterTurn> {
        let claim = self.candidate.claim.as_mut()?;
        // A program that runs needs only the renewals, so it goes on.
        //= docs/protocol.md#cl-11
        if let Some(error) = claim.stuck.take()
            && !self.program.is_running()
        {
            claim.lose(error);
        }
        claim.refresh(cx);
        let (lease, claim) = (claim.lease?, &*claim);
        if !std::mem::replace(&mut self.has_turn, true) {
            cx.log(Event::TurnBegan(lease.token));
            self.fitness.start_turn(cx.now);
        }
        self.program.extend(cx, lease.deadline());
        let (is_unfit, is_leaving, exits) = (self.fitness.is_unfit(), self.finish.is_some(), self.spec.exits);
        let must_stop = lease.is_over || is_unfit || is_leaving;
        if matches!(self.program, Program::Running { is_stopping: false, .. })
            && let Some(why) = reason_to_stop(&self.spec.kind, claim, lease, is_unfit)
        {
            cx.log(why);
        }
        let program = &mut self.program;
        match &self.spec.kind {
            // This job has no program. It only reports which crontab this host has.
            JobKind::Crontab => (must_stop || lease.handover_asked).then_some(AfterTurn::Wait),
            JobKind::Service => {
                let ended = run_once(cx, program, claim, must_stop || lease.handover_asked)?;
                Some(after_service(cx, ended, exits))
            }
            // The holder of a lock finishes its work, even if a handover is asked.
            JobKind::Lock(_) => {
                run_once(cx, program, claim, must_stop).map(|ended| after_lock(cx, ended, lease))
            }
            JobKind::Scheduled(spec) => {
                let scheduler =
                    self.scheduler.get_or_insert_with(|| Box::new(Scheduler::new(cx.now, spec, lease.token)));
                let outbox = &mut self.candidate.outbox;
                scheduler
                    .advance(cx, Parts { spec, claim, lease, outbox, program, exits, is_unfit, is_leaving })
            }
        }
    }

    fn end_turn(&mut self, cx: &mut Context, next: AfterTurn) {
        assert_eq!(self.program, Program::Idle, "a turn is given up only after its work has stopped");
        (self.has_turn, self.scheduler) = (false, None);
        match next {
            AfterTurn::Finish(finish) => {
                // A program that has done its work is no lost service.
                //= docs/protocol.md#ro-17
                if matches!((&self.spec.kind, &finish), (JobKind::Service, Finish::Exited(0)))
                    && self.finish.is_none()
                    && let Some(claim) = &mut self.candidate.claim
                {
                    claim.report_finished(cx);
                }
                self.finish = Some(finish);
            }
            _ if self.finish.is_some() => {}
            AfterTurn::Wait => {}
            AfterTurn::StepAside => self.fitness.step_aside(cx.now),
            AfterTurn::BackOff(code) => self.fitness.back_off(cx, code),
        }
        self.fitness.end_turn(cx.now);
        self.candidate.claim.as_mut().expect("a turn has a claim").release();
        self.candidate.outbox.start_over();
        if self.spec.lock().is_some() {
            // A lock's claim lasts for only one turn.
            self.candidate.start_over(cx);
        }
    }
}

/// Returns the log event for a stop that the user has not requested.
fn reason_to_stop(kind: &JobKind, claim: &OpenClaim, lease: TurnLease, is_unfit: bool) -> Option<Event> {
    Some(Event::Stopping(match (kind, &claim.lost) {
        // `Finish::LockLost` reports this instead.
        (JobKind::Lock(_), _) => return None,
        (_, Some(lost)) if lost.reason == Reason::Lapsed => {
            "its member has restarted, or got no renewal in time".into()
        }
        (_, Some(lost)) => {
            format!("its member has stopped or ended the claim ({})", lost.sentence)
        }
        _ if lease.is_over => "its turn was not renewed".into(),
        _ if is_unfit => "this host is unhealthy".into(),
        (JobKind::Service, _) if lease.handover_asked => return Some(Event::HandingOver),
        _ => return None,
    }))
}

/// Runs the program of a service or a lock. Returns how it has ended.
fn run_once(cx: &mut Context, program: &mut Program, claim: &OpenClaim, must_stop: bool) -> Option<Ended> {
    match *program {
        Program::Idle if must_stop => return Some(Ended::NotStarted),
        Program::Idle => program.start(cx, claim, None),
        Program::Ended(ended, _) => {
            *program = Program::Idle;
            return Some(ended);
        }
        _ if must_stop => program.stop(cx),
        _ => {}
    }
    None
}

/// Decides what follows a service's turn. With `exits`, the job finishes with its program.
///
/// `Told` means that the worker or the guardian stopped the program. The guardian is a separate
/// process that enforces the turn's deadline. `WithGuardian` means that both died together.
const fn after_service(cx: &Context, ended: Ended, exits: bool) -> AfterTurn {
    let code = match ended {
        // The user has stopped the worker. Pass the exit code on, so that an interrupted program
        // does not look like a successful one.
        Ended::Told(code) if cx.is_stopped() => code,
        Ended::Told(_) | Ended::NotStarted => return AfterTurn::Wait,
        Ended::Unstartable(code) => return AfterTurn::BackOff(code),
        Ended::ByItself(code) | Ended::WithGuardian(code) => code,
        Ended::TimedOut => TIMED_OUT,
    };
    if exits { AfterTurn::Finish(Finish::Exited(code)) } else { AfterTurn::BackOff(code) }
}

fn after_lock(cx: &Context, ended: Ended, lease: TurnLease) -> AfterTurn {
    // If this process was frozen past the deadline, it can't know whether the program ended in
    // time.
    let in_time = cx.now < lease.deadline();
    AfterTurn::Finish(match ended {
        Ended::NotStarted => return AfterTurn::Wait,
        Ended::Unstartable(code) => Finish::Exited(code),
        Ended::ByItself(code) | Ended::WithGuardian(code) if in_time => Finish::Exited(code),
        Ended::Told(code) if in_time && cx.is_stopped() => Finish::Exited(code),
        _ => Finish::LockLost,
    })
}
