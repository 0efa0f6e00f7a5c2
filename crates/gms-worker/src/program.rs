//! Tracks a job's program during one turn (term of ownership of the job's role).
//!
//! The worker does no I/O, so this emits the outputs that make its driver start the program, extend
//! its deadline and stop it. Assertions check that no program starts or is extended after its
//! deadline.

use super::claim::OpenClaim;
use super::context::Context;
use super::io::{Ended, Finish, JobOutput, Start};
use gms_core::Timestamp;
use gms_core::roles::Run;

/// The exit code after a run timeout, as `timeout(1)` has it.
pub(super) const TIMED_OUT: i32 = 124;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Program {
    #[default]
    Idle,
    Running {
        deadline: Timestamp,
        is_stopping: bool,
    },
    Ended(Ended, Timestamp),
    /// The driver is storing the output of a scheduled run.
    Recording,
}

/// What a job does after a turn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum AfterTurn {
    /// Wait for the next turn.
    Wait,
    /// A scheduled run has failed, so another host should try the next.
    StepAside,
    /// Pause before the next turn, because the program has ended with this code.
    BackOff(i32),
    Finish(Finish),
}

impl Program {
    pub(super) const fn is_running(self) -> bool {
        matches!(self, Self::Running { .. })
    }

    pub(super) fn start(&mut self, cx: &mut Context, claim: &OpenClaim, run: Option<Run>) {
        let lease = claim.lease.expect("a program starts in a turn");
        let (token, deadline) = (lease.token, lease.deadline());
        assert_eq!(*self, Self::Idle, "a job runs one program at a time");
        assert!(!lease.is_over && cx.now < deadline, "a program starts only with time left");
        assert!(run.is_none_or(|run| run.turn == token), "a run belongs to the turn that the view names");
        *self = Self::Running { deadline, is_stopping: false };
        let (member, member_timeout) = (claim.member, claim.member_timeout());
        cx.emit(JobOutput::Start(Start { member, claim: claim.id, token, member_timeout, deadline, run }));
    }

    pub(super) fn extend(&mut self, cx: &mut Context, until: Timestamp) {
        if let Self::Running { deadline, .. } = self
            && until > *deadline
        {
            assert!(cx.now < *deadline, "no renewal revives a turn");
            *deadline = until;
            cx.emit(JobOutput::Extend(until));
        }
    }

    pub(super) fn stop(&mut self, cx: &mut Context) {
        if let Self::Running { is_stopping: is_stopping @ false, .. } = self {
            *is_stopping = true;
            cx.emit(JobOutput::Stop);
        }
    }
}
