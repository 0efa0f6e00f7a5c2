//! Decides how long a program's descendants may run on after its own exit.
//!
//! Its [work](tree::work) gets the job's time for that, and the run has failed if that is not enough. A *daemon*, such
//! as gpg's agent, would never end, and has nothing to finish. So once only daemons are left, the guardian stops them,
//! and the program's exit code stands. They can't stay for the next run, because no guardian would watch them.

use std::time::Duration;

use gms_core::Timestamp;
use rustix::process::Pid;
use signal_hook::consts::{SIGINT, SIGTERM};

use super::link::Permission;
use super::{caller, tree};

/// The variable that tells guardians how many milliseconds the work may outlive the program.
pub(super) const LIMIT: &str = "GMS_GUARD_LINGER";
/// The variable that tells them that daemons are no work.
pub(super) const ONLY_WORK: &str = "GMS_GUARD_ONLY_WORK";
/// Daemons get this time before SIGTERM, and again before SIGKILL. Some end by themselves, as a mail's delivery does.
const DAEMON_GRACE: Duration = Duration::from_millis(500);
/// No signal tells that a process has left the session, so the guardian looks this often.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

pub(super) struct Linger {
    limit: Duration,
    counts_daemons: bool,
    /// When the work's time is over. `None` until the program has exited.
    until: Option<Timestamp>,
    /// Since when only daemons are left. No process can return to the session.
    work_ended_at: Option<Timestamp>,
}

impl Linger {
    pub(super) fn from_environment() -> Self {
        let limit_ms = std::env::var(LIMIT).ok().and_then(|ms| ms.parse().ok());
        Self {
            limit: limit_ms.map_or_default(Duration::from_millis),
            counts_daemons: std::env::var_os(ONLY_WORK).is_none(),
            until: None,
            work_ended_at: None,
        }
    }

    /// Looks at what the `program` has left after its exit with `code`. Returns whether that has used up its time.
    pub(super) fn is_over(&mut self, now: Timestamp, program: Pid, code: i32) -> bool {
        if self.has_only_daemons() {
            return false;
        }
        if !self.counts_daemons && tree::work(program).is_ok_and(|mut work| work.next().is_none()) {
            self.work_ended_at = Some(now);
            return false;
        }
        // A service manager may have signalled all processes at once. Then the member's stop is on its way.
        // A script may trap the signal and exit with any code, so only another signal rules that out.
        let stop_may_follow = code <= 128 || matches!(code - 128, SIGINT | SIGTERM);
        let limit = if stop_may_follow { self.limit.max(caller::SIGNAL_LAG) } else { self.limit };
        now >= *self.until.get_or_insert(now + limit)
    }

    pub(super) const fn has_only_daemons(&self) -> bool {
        self.work_ended_at.is_some()
    }

    /// Brings the signals forward if only daemons are left.
    pub(super) fn shorten(&self, permission: Permission) -> Permission {
        let Some(at) = self.work_ended_at else { return permission };
        Permission {
            term_at: permission.term_at.min(at + DAEMON_GRACE),
            kill_at: permission.kill_at.min(at + DAEMON_GRACE * 2),
            ..permission
        }
    }

    /// When to call [`Self::is_over`] again.
    pub(super) fn next_look(&self, now: Timestamp) -> Timestamp {
        match self.until {
            Some(until) if !self.has_only_daemons() => until.min(now + LOOK_AGAIN),
            _ => Timestamp::FAR_FUTURE,
        }
    }
}
