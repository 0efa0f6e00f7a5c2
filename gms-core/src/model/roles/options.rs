//! The options with which a candidate requests a role, and their validation.
//!
//! A candidate is a member's own application, or a client program that takes roles through a
//! member. A *turn* is one term of ownership of the role.

use std::net::SocketAddr;
use std::time::Duration;

use super::candidacy::{Candidate, Report};
use crate::model::identity::is_name;

/// Longest text of a schedule, in bytes.
pub const SCHEDULE_BYTES_MAX: usize = 128;
/// Longest address that an owner can publish, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 128;

/// Optional settings of one candidate for a role, a lock or a group of shards.
///
/// Locks and shards take only an address and [`kill_if_late`](Self::kill_if_late).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RoleOptions {
    pub(crate) address: Option<String>,
    pub(crate) candidate: Candidate,
    pub(crate) kill_if_late: bool,
    pub(crate) is_service: bool,
}

/// What is wrong with a candidate's options.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OptionError {
    /// The schedule is empty, too long or contains control characters.
    #[error("invalid schedule {0:?}: use 1 to 128 bytes without control characters")]
    Schedule(String),
    /// The label is empty, too long or contains control characters.
    #[error("invalid label {0:?}: use 1 to 64 bytes without control characters")]
    Label(String),
    /// A lock or a group of shards has an option that only roles have.
    #[error("locks and shards have no priority, preemption, schedule, label or report: use a role")]
    OnlyForRoles,
    /// A client without a schedule sent an entry.
    #[error("the claim has no schedule: open one with a schedule to send entries")]
    NoSchedule,
    /// [`RoleOptions::kill_if_late`] can't work here, for this reason.
    #[error("can't use kill_if_late: {0}")]
    CannotKill(String),
}

impl RoleOptions {
    /// Returns the default settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Publishes `address` with each turn, for [`View::role_address`](crate::View::role_address).
    ///
    /// It is any text of 1 to 128 bytes without control characters, such as `HOST:PORT` or a URL.
    #[must_use]
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = Some(address.into());
        self
    }

    /// Publishes a [`SocketAddr`] with each turn, like [`address`](Self::address).
    #[must_use]
    pub fn socket_addr(self, addr: SocketAddr) -> Self {
        self.address(addr.to_string())
    }

    /// Sets the priority, which is 0 by default. A free role goes to the fit candidate with the
    /// highest.
    #[must_use]
    pub const fn priority(mut self, priority: i32) -> Self {
        self.candidate.candidacy.priority = priority;
        self
    }

    /// Asks an owner with a lower priority to hand over, once this candidate has been fit for
    /// `time`.
    ///
    /// The time starts again after each of its turns, and when its member drains or loses its
    /// lease.
    #[must_use]
    pub const fn preempt_after(mut self, time: Duration) -> Self {
        self.candidate.preempt_after = Some(time);
        self
    }

    /// Makes the cluster keep the [`Progress`](crate::roles::Progress) of a schedule, for a
    /// [`Planner`](crate::roles::Planner).
    ///
    /// The cluster only compares the text, of 1 to 128 bytes. While a different schedule is in
    /// force for the role, this candidate waits.
    #[must_use]
    pub fn schedule(mut self, schedule: impl Into<String>) -> Self {
        self.candidate.candidacy.schedule = Some(schedule.into());
        self
    }

    /// Names this candidate for operators, with 1 to 64 bytes. It tells the clients of one member
    /// apart.
    #[must_use]
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.candidate.candidacy.label = Some(label.into());
        self
    }

    /// Declares that the role should run for good, as `gms lead` does. Locks and shards ignore this.
    ///
    /// By default, a candidate that withdraws in good order has finished, and is not missed. For a
    /// service that had two hosts, `gms status` also reports such a stop.
    #[must_use]
    pub const fn service(mut self) -> Self {
        self.is_service = true;
        self
    }

    /// Sets the first report, so that a candidate can start as unfit.
    #[must_use]
    pub fn report(mut self, report: Report) -> Self {
        self.candidate.set_report(report);
        self
    }

    /// Makes the kernel kill this process if it still holds a turn shortly after that turn has
    /// ended.
    ///
    /// The SIGKILL comes half a check timeout after the end, an eighth of the member timeout by
    /// default, and so before the next owner may begin. It also comes if the process is stopped or
    /// its executor is blocked. Dropping the turn in time prevents it.
    ///
    /// Taking the role or lock fails with [`OptionError::CannotKill`] outside Linux, in process 1
    /// of a PID namespace, if the kernel refuses a timer, and in a claim for another program.
    #[must_use]
    pub const fn kill_if_late(mut self) -> Self {
        self.kill_if_late = true;
        self
    }

    /// Validates all options but the address. `is_job` is false for locks and shards.
    pub(crate) fn fault(&self, is_job: bool) -> Option<OptionError> {
        if !is_job {
            return (!self.candidate.is_plain()).then_some(OptionError::OnlyForRoles);
        }
        let candidacy = &self.candidate.candidacy;
        let schedule =
            candidacy.schedule.clone().filter(|text| !is_schedule(text)).map(OptionError::Schedule);
        schedule.or_else(|| candidacy.label.clone().filter(|label| !is_name(label)).map(OptionError::Label))
    }

    /// Returns the address if it is invalid.
    pub(crate) fn bad_address(&self) -> Option<String> {
        self.address.clone().filter(|address| !is_address(address))
    }
}

pub(crate) fn is_address(text: &str) -> bool {
    (1..=ADDRESS_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}

pub(crate) fn is_schedule(text: &str) -> bool {
    (1..=SCHEDULE_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}
