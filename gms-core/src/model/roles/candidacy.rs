//! What a candidate for a role publishes about itself: its priority, schedule and health.
//!
//! A candidate is a member's own application, or a client program that takes roles through the
//! member. The view carries each [`Candidacy`], and the proposer of the next view picks owners by
//! it.
//!
//! A candidate may preempt an owner with a lower priority, but only after it has been fit for a set
//! time without a break. So a flapping host can't keep interrupting a working owner.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::Timestamp;

use super::crontab::CrontabReport;
use super::job::Cause;

/// Longest [`Report::detail`], in bytes.
pub(crate) const DETAIL_BYTES_MAX: usize = 100;

/// One candidate for a role, as every member sees it: a member's application, or one of its
/// clients.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Candidacy {
    /// A name that distinguishes it from other clients of its member.
    pub label: Option<String>,
    /// A free role goes to the candidate with the highest priority.
    pub priority: i32,
    /// Whether it has been fit for long enough to take the role from a lower priority.
    pub preempts: bool,
    /// The schedule by which it would run the job.
    pub schedule: Option<String>,
    /// The candidate's newest report.
    pub report: Report,
}

/// How a candidate and its program are doing. Only `unfit` keeps it from the role.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// Why the candidate should not have the role now. An owner that says so is asked to hand over.
    pub unfit: Option<Unfit>,
    /// A few words for operators. The member keeps the first 100 bytes.
    pub detail: Option<String>,
    /// How often the candidate has restarted the program.
    pub restarts: u32,
    /// The program's last exit code.
    pub last_exit: Option<i32>,
    /// Whether the program keeps failing.
    pub failing: bool,
    /// Whether a signal such as SIGSTOP has suspended the program.
    pub stopped: bool,
    /// The version of its crontab. Only for `gms cron`.
    #[serde(skip)]
    pub crontab: Option<Arc<CrontabReport>>,
    /// What `gms` knows about the job on its host.
    #[serde(skip)]
    pub findings: JobFindings,
}

/// What `gms` knows about a job on its host. Rules read this, and people read [`Report::detail`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct JobFindings {
    /// One bit for each [`Trouble`].
    pub(crate) troubles: u32,
    /// The user who runs the job, if its line names none.
    pub user: Option<String>,
    /// For the role that stands for a crontab: a checksum of this host's copy.
    pub crontab_version: Option<u32>,
    /// Whether the job has a hook here, which reports its failures.
    pub has_hook: bool,
}

impl JobFindings {
    pub(crate) const NONE: Self = Self { troubles: 0, user: None, crontab_version: None, has_hook: false };

    /// Whether the host has this trouble.
    pub const fn has(&self, trouble: Trouble) -> bool {
        self.troubles & (1 << trouble as u32) != 0
    }

    /// Returns the host's troubles, the worst first.
    pub fn troubles(&self) -> impl Iterator<Item = Trouble> {
        Trouble::ALL.into_iter().filter(|trouble| self.has(*trouble))
    }

    /// Records that the host has this trouble.
    pub const fn add(&mut self, trouble: Trouble) {
        self.troubles |= 1 << trouble as u32;
    }
}

/// Why a candidate should not have its role now.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum Unfit {
    /// The candidate's health check fails.
    Unhealthy,
    /// The candidate waits before it restarts a program that failed.
    Pausing,
}

impl Unfit {
    /// Returns the name of the variant in snake case, for programs to read.
    pub fn code(self) -> &'static str {
        self.into()
    }
}

/// What `gms` has found wrong on a job's host, the worst first.
///
/// Each travels as the bit with its number, so the order can't change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Trouble {
    /// The job's program is missing, or is not executable.
    NoProgram,
    /// The program was stopped because its turn ran out of time.
    Lapse,
    /// The program of `on-failure`, or `sendmail`, is missing.
    NoAlarm,
    /// The last try of `on-failure` has failed.
    Notice,
    /// The last try of `sendmail` has failed.
    Mail,
}

impl Trouble {
    pub(crate) const ALL: [Self; 5] = [Self::NoProgram, Self::Lapse, Self::NoAlarm, Self::Notice, Self::Mail];
}

impl Candidacy {
    /// The default: a candidate without options.
    pub(crate) const BARE: Self = Self {
        label: None,
        priority: 0,
        preempts: false,
        schedule: None,
        report: Report {
            unfit: None,
            detail: None,
            restarts: 0,
            last_exit: None,
            failing: false,
            stopped: false,
            crontab: None,
            findings: JobFindings::NONE,
        },
    };

    /// Whether it can own the role while `schedule` is in force.
    //= docs/protocol.md#ro-13
    pub(crate) fn is_eligible(&self, schedule: Option<&str>) -> bool {
        self.report.unfit.is_none() && self.schedule.as_deref() == schedule
    }

    /// Whether it should get a job whose owner can't deliver the waiting notices.
    ///
    /// A full disk may break both the hook and the program. Such a host must not win the job back
    /// after each of its own failures.
    //= docs/protocol.md#sc-11
    pub(crate) const fn has_working_hook(&self) -> bool {
        let Report { findings, failing, .. } = &self.report;
        findings.has_hook && !findings.has(Trouble::Notice) && !*failing
    }
}

impl Report {
    /// The last report of a service whose program has done its work, and will not be restarted.
    pub fn finished() -> Self {
        Self { last_exit: Some(0), ..Self::default() }
    }

    /// Returns the cause to record if the candidate gives its role up now.
    pub(crate) fn cause(&self) -> Option<Cause> {
        match self.unfit {
            Some(Unfit::Unhealthy) => Some(Cause::Unhealthy),
            Some(Unfit::Pausing) => Some(Cause::Failed),
            None => self.failing.then_some(Cause::Failed),
        }
    }
}

/// A candidate as its own member keeps it: the published part, and the preemption timer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Candidate {
    pub(crate) candidacy: Candidacy,
    pub(crate) preempt_after: Option<Duration>,
    preempts_at: Option<Timestamp>,
}

impl Candidate {
    /// Whether it has neither options nor a report.
    pub(crate) fn is_plain(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn set_report(&mut self, mut report: Report) {
        for text in report.detail.iter_mut().chain(&mut report.findings.user) {
            *text = text[..text.floor_char_boundary(DETAIL_BYTES_MAX)].replace(char::is_control, " ");
        }
        if !may_preempt(&report) {
            (self.preempts_at, self.candidacy.preempts) = (None, false);
        }
        self.candidacy.report = report;
    }

    /// Updates the preemption timer. `stands_by` means that the candidate lacks the role, and its
    /// member could take it.
    //= docs/protocol.md#ro-14
    pub(crate) fn count_standby(&mut self, now: Timestamp, stands_by: bool) {
        let after = if stands_by && may_preempt(&self.candidacy.report) { self.preempt_after } else { None };
        self.preempts_at = after.map(|after| self.preempts_at.unwrap_or_else(|| now + after));
        self.candidacy.preempts = self.preempts_at.is_some_and(|at| at <= now);
    }

    pub(crate) const fn preempts_at(&self) -> Option<Timestamp> {
        self.preempts_at
    }
}

/// Whether this report allows preemption. A host whose program keeps failing would stop a working
/// owner again and again.
const fn may_preempt(report: &Report) -> bool {
    report.unfit.is_none() && !report.failing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    //= docs/protocol.md#ro-14
    fn a_failing_candidate_does_not_preempt() {
        for failing in [false, true] {
            let mut candidate =
                Candidate { preempt_after: Some(Duration::from_secs(1)), ..Candidate::default() };
            candidate.set_report(Report { failing, ..Report::default() });
            [0, 1_000].into_iter().for_each(|ms| candidate.count_standby(Timestamp::from_millis(ms), true));
            assert_eq!(candidate.candidacy.preempts, !failing);
        }
    }
}
