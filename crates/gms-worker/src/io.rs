//! The inputs and outputs of the worker, the state machine that runs a process's jobs.
//!
//! Its driver does the I/O: it calls members, and starts and stops programs. A *claim* is a job's
//! registration for a role at a member, and a *turn* is one term of ownership. A *guardian* is a
//! separate process that stops the program at the turn's deadline, even if the worker hangs. A
//! *notice* is a failure notification, which the user's hook command delivers.

use std::time::Duration;

use super::calls::{Answer, JobId, Obstacle, Request, Status};
use super::spec::JobSpec;
use gms_core::roles::{ClaimId, CrontabReport, Notice, Outcome, Progress, Run, Trouble};
use gms_core::{Timestamp, Token};

/// What has happened.
#[derive(Clone, Debug)]
pub enum Input {
    /// The time of [`Worker::poll_timeout`](super::Worker::poll_timeout) has come.
    Timeout,
    /// The time in milliseconds since 1970: the cluster time of a member in this process, or else
    /// the wall clock.
    ///
    /// Send it first, and then every second. A worker with remote members schedules by the time
    /// that they report. It uses this clock instead if it is slightly behind theirs, so that no run
    /// starts early on this host.
    Clock(u64),
    /// Adds a job. It retires an earlier one with the same name, and begins when that has finished.
    Add(JobId, JobSpec),
    /// Stops all jobs. Another `Stop`, at least a second later, also stops the runs that were
    /// allowed to finish.
    Stop,
    /// The member with this index runs on the worker's host.
    Local(usize),
    /// The response to the request with this id.
    Answer(u64, Result<Answer, Obstacle>),
    /// An update to an open claim, from the member in this process.
    News(ClaimId, Result<Status, Obstacle>),
    /// Something has happened to one job.
    Job(JobId, JobInput),
}

/// What has happened to one job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JobInput {
    /// Its line has left the crontab. A run may finish, and then the cluster drops the job.
    Remove,
    /// Its line can't be read any more. A run may finish, and the cluster remembers the job.
    Retire,
    /// Its crontab has a new version.
    Crontab(CrontabReport),
    /// The verdict of the health checks has changed.
    Health(Result<(), String>),
    /// The text for the health report if there is no other trouble. An error counts as failing.
    Detail(Result<String, String>),
    /// The driver has found this trouble, and these words complete its detail. `None` ends it.
    Trouble(Trouble, Option<String>),
    /// The program was stopped for this reason, because its turn ran out of time. This comes just
    /// before `Ended`.
    Lapsed(&'static str),
    /// Whether a signal has suspended a process of the program.
    Suspended(bool),
    /// The program left work in the background, and the driver has killed it. This comes just
    /// before `Ended`.
    Daemonized,
    /// The program and all its descendants have ended. Each start gets exactly one.
    Ended(Ended),
    /// The driver has finished with [`JobOutput::Record`].
    Recorded,
    /// The hook for a notice has ended.
    Notified(Result<(), String>),
}

/// What reading the crontab has shown about one job.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Reload {
    /// The copy with this report lacks the job's line.
    LineGone(CrontabReport),
    /// The line names no user, so the job runs as this one.
    RunsAs(String),
    /// For the job that stands for the crontab: a checksum of the copy, or what is wrong with it.
    Version(Result<u32, String>),
}

/// How one run of the program ended. The numbers are exit codes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// It exited without being stopped.
    ByItself(i32),
    /// The worker or a guardian stopped it.
    Told(i32),
    /// A guardian died, and took the program with it.
    WithGuardian(i32),
    /// It was stopped after its run timeout.
    TimedOut,
    /// It had to stop before it had started.
    NotStarted,
    /// The system could not start it.
    Unstartable(i32),
}

/// What the driver has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Call a member.
    Request(Request),
    /// Act for one job.
    Job(JobId, JobOutput),
}

/// What the driver has to do for one job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JobOutput {
    /// Whether a scheduled run is near, so that the driver should prepare it now. Many runs may be
    /// due at once, and preparing them only then would delay them all.
    Standby(bool),
    /// Start the program.
    Start(Start),
    /// The running program may work until then.
    Extend(Timestamp),
    /// Stop the program.
    Stop,
    /// Store the run's output at its member. The turn lasts until that is done, because the next
    /// owner may fetch it.
    Record(Run, RunEnd),
    /// Run the hook for this notice. The member with this index can find the run's output. The
    /// notice's number is 0 if it only warns that a long run delays the next one.
    Notify(Notice, usize),
    /// Kill that hook, and don't report its end. The next owner repeats the notice.
    CancelNotice,
    /// Log this.
    Log(Event),
    /// The job is over, and nothing follows for it.
    Finished(Finish),
}

/// The parameters of one run of the program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Start {
    /// The index of the member that granted the turn.
    pub member: usize,
    /// The claim that has the turn.
    pub claim: ClaimId,
    /// The fencing token.
    pub token: Token,
    /// The cluster's member timeout.
    pub member_timeout: Duration,
    /// When the program must have ended, even if the worker is frozen. With a member in this
    /// process, that member's lease applies instead.
    pub deadline: Timestamp,
    /// The attempt, if the job has a schedule.
    pub run: Option<Run>,
}

/// What the end of a scheduled run means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunEnd {
    /// It has a result.
    Finished(Outcome),
    /// The worker was told to stop.
    Stopped,
    /// The turn ended, the host became unhealthy, or a guardian died.
    Interrupted,
}

/// Why a job is over.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finish {
    /// It was stopped, removed or replaced.
    Stopped,
    /// It ends with its program, which had this exit code.
    Exited(i32),
    /// It got no turn, and has stopped trying.
    GaveUp(Obstacle),
    /// No member answered while it waited for its lock.
    Unanswered,
    /// The lock ended before its program was known to have ended.
    LockLost,
}

/// An event for a job's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A turn has begun.
    TurnBegan(Token),
    /// The worker stops the program for this reason.
    Stopping(String),
    /// The worker stops a service for a planned handover.
    HandingOver,
    /// The job waits because of this trouble.
    StillWaiting(String),
    /// A member has rejected a job of a crontab, which will try again.
    Refused(String),
    /// The schedule's progress has changed.
    Progress(Box<Progress>),
    /// The program has ended with this code, and this host pauses for this long.
    Backoff(i32, Duration),
    /// The worker is stopping, and the run gets this long to finish.
    Finishing(Duration),
    /// The job ends, and no member is known to have the result of its last run.
    ResultLost,
    /// The hook has delivered a notice.
    NoticeSent,
    /// The hook has failed for this reason, and runs again.
    NoticeFailed(String),
    /// The hook has failed this many times, and is not retried for this notice.
    NoticeDropped(String, u32),
    /// The last run of a removed job is over.
    Removed,
}
