//! The state that all jobs of a worker share: clocks, members and requests in flight.
//!
//! Each job has a *claim* (a registration for its role) at one member. The worker advances one job
//! at a time, and passes it this context. The job uses it to send requests, emit outputs and set
//! its next wake-up.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::calls::{Call, JobId, Request};
use super::io::{Event, JobOutput, Output};
use super::session::WorkerSession;
use gms_core::Timestamp;
use gms_core::roles::{ClaimId, owners_time};
use litemap::LiteMap;

#[derive(Debug, Default)]
pub(super) struct Context {
    pub(super) now: Timestamp,
    /// The last reading of the wall clock that the worker's caller passed in.
    pub(super) clock: WallClockSample,
    /// Whether the worker's only member runs in this process.
    pub(super) is_own_member: bool,
    pub(super) uses_sessions: bool,
    pub(super) open_timeout: Duration,
    pub(super) members: Vec<MemberState>,
    /// When the worker was first told to stop.
    pub(super) stopped_at: Option<Timestamp>,
    /// Whether a second stop signal came. It also stops the runs that were allowed to finish.
    pub(super) is_stopped_twice: bool,
    /// The job of each open claim.
    pub(super) claims: LiteMap<ClaimId, JobId>,
    pub(super) in_flight: LiteMap<u64, SentRequest>,
    pub(super) outputs: VecDeque<Output>,
    /// The job that is being advanced.
    pub(super) job: Option<JobId>,
    /// The earliest wake-up that this job has requested.
    pub(super) wakes_at: Timestamp,
    /// Its wake-up by wall clock: a member's index, and a time on that member's schedule clock.
    pub(super) alarm: Option<(usize, u64)>,
    pub(super) last_id: u64,
}

/// What the worker knows of one member.
#[derive(Debug, Default)]
pub(super) struct MemberState {
    /// Whether the member runs on the worker's host.
    pub(super) is_local: bool,
    /// Until when each claim renews by itself, because the member has rejected a session (a batched
    /// renewal).
    pub(super) lacks_sessions_until: Timestamp,
    pub(super) member_timeout: Duration,
    /// The last reported cluster time: the wall-clock time that a majority of voters has reached.
    pub(super) cluster_time: Option<WallClockSample>,
    pub(super) session: WorkerSession,
    /// How many long polls for single claims are open at this member.
    pub(super) watches: usize,
    /// When jobs are due, in wall-clock milliseconds. The cluster time may jump, so these are
    /// converted to monotonic time only on use.
    pub(super) alarms: BTreeSet<(u64, JobId)>,
}

/// A wall-clock time in milliseconds since 1970, and the monotonic time at which it was received.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WallClockSample(pub(super) u64, pub(super) Timestamp);

/// A request in flight.
#[derive(Debug)]
pub(super) struct SentRequest {
    pub(super) job: Option<JobId>,
    pub(super) member: usize,
    pub(super) at: Timestamp,
    pub(super) call: Call,
}

impl Context {
    pub(super) const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn call(&mut self, member: usize, timeout: Duration, call: Call) {
        let id = self.next_id();
        self.in_flight.insert(id, SentRequest { job: self.job, member, at: self.now, call: call.clone() });
        self.outputs.push_back(Output::Request(Request { id, member, timeout, call }));
    }

    pub(super) fn emit(&mut self, output: JobOutput) {
        self.outputs.push_back(Output::Job(self.job.expect("only a job has such outputs"), output));
    }

    pub(super) fn log(&mut self, event: Event) {
        self.emit(JobOutput::Log(event));
    }

    /// Whether that time has come. If not, the job is advanced again when it has.
    pub(super) fn is_due(&mut self, at: Timestamp) -> bool {
        if self.now < at {
            self.wake_at(at);
        }
        self.now >= at
    }

    pub(super) fn wake_at(&mut self, at: Timestamp) {
        self.wakes_at = self.wakes_at.min(at);
    }

    pub(super) const fn is_stopped(&self) -> bool {
        self.stopped_at.is_some()
    }

    /// Returns the clock that decides when runs are due: the cluster time, or the local clock if
    /// that is slightly behind.
    fn schedule_clock(&self, member: &MemberState) -> WallClockSample {
        let Some(reported) = member.cluster_time else { return self.clock };
        let [cluster, own] = [reported, self.clock]
            .map(|WallClockSample(ms, at)| Duration::from_millis(ms) + self.now.since(at));
        // The member may be on another host, and a run must not start early by this host's clock.
        // A clock that lags by more than the member timeout counts as wrong, and delays no run.
        if owners_time(cluster, own, member.member_timeout) == own { self.clock } else { reported }
    }

    pub(super) fn now_ms(&self, member: usize) -> u64 {
        let WallClockSample(ms, at) = self.schedule_clock(&self.members[member]);
        ms.saturating_add(self.now.since(at).as_millis() as u64)
    }

    /// The first alarm at this member: when it rings, and for which job.
    pub(super) fn next_alarm(&self, member: &MemberState) -> Option<(Timestamp, JobId)> {
        let WallClockSample(ms, at) = self.schedule_clock(member);
        let (due_ms, job) = member.alarms.first()?;
        Some((at + Duration::from_millis(due_ms.saturating_sub(ms)), *job))
    }
}
