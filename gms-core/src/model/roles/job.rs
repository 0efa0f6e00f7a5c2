//! The replicated state of a job, and the updates that change it.
//!
//! The view keeps a [`JobRecord`] for each job, so that a new owner can continue where the last one
//! stopped. For a scheduled job it includes a [`Progress`]. The owner changes that with an
//! [`Entry`], and an operator with an [`Order`]. A failure queues a [`Notice`].
//!
//! A *turn* is one term of ownership, identified by its fencing token. A *slot* is the scheduled
//! time of one run. All times are milliseconds since 1970, in UTC.
//!
//! `wire/roles/v3.rs` encodes all of this for other members. The public types also have a serde form for
//! programs. It stays as it was released, so later fields are marked `serde(skip)`.

mod merge;
mod orders;
mod steps;
mod stop;

use serde::{Deserialize, Serialize};

use crate::model::token::Token;

use super::crontab::{Generation, Hold, Hosts, LineOrigin, Listing};

pub(crate) use orders::OrderStamps;

/// What a view keeps of a job: its last owner, its schedule and its runs. Locks and shards have
/// none.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobRecord {
    /// When the present turn began, or else when the last one ended, in milliseconds since 1970.
    pub since_ms: u64,
    /// The member whose turn ended last.
    pub last_owner: Option<String>,
    /// Why the last turn ended.
    pub cause: Option<Cause>,
    /// The schedule of the newest turn.
    pub schedule: Option<String>,
    /// The state of the schedule's runs.
    pub progress: Option<Progress>,
    /// The member that started the newest run.
    #[serde(skip)]
    pub ran_on: Option<String>,
    /// Whether the job has had candidates on two hosts at once, and is still expected to.
    #[serde(skip)]
    pub(crate) had_standby: bool,
    /// Whether it has one host because the others have finished. That host is missed if it fails.
    #[serde(skip)]
    pub(crate) others_finished: bool,
    /// The fields that only a later build can read.
    #[serde(skip)]
    pub(crate) unknown: Vec<u8>,
    /// For a job of a crontab: which hosts have it, and whether it is held back or hidden.
    #[serde(skip)]
    pub(crate) listing: Option<Listing>,
    /// For a job of a crontab: which other jobs came only after it had gone.
    #[serde(skip)]
    pub(crate) generation: Option<Generation>,
    /// What a snapshot of 0.1.4 has instead: the file and version that last had the job's line.
    #[serde(skip)]
    pub(crate) origin: Option<LineOrigin>,
    /// For the role that stands for a whole crontab: its hosts.
    #[serde(skip)]
    pub(crate) hosts: Option<Box<Hosts>>,
    /// Whether the pending handover serves to balance the load, and was not an operator's request.
    #[serde(skip)]
    pub(crate) is_spreading: bool,
    /// When operators' commands last reached a scheduled job.
    #[serde(skip)]
    pub(crate) orders: OrderStamps,
}

impl JobRecord {
    /// Whether the job is a line of a crontab.
    pub const fn is_from_crontab(&self) -> bool {
        self.listing.is_some() || self.origin.is_some()
    }

    /// Whether the job has left its crontab. Only its state stays, in case it returns.
    pub(crate) fn is_hidden(&self) -> bool {
        self.listing.is_some_and(|it| it.hidden_ms == Some(self.since_ms))
    }

    /// Whether both are states of one schedule, and differ only in what runs and operators' commands change.
    pub(crate) fn differs_only_in_runs(&self, other: &Self) -> bool {
        let with_own_runs = Self {
            progress: self.progress,
            ran_on: self.ran_on.clone(),
            orders: self.orders,
            ..other.clone()
        };
        self.progress.is_some() && other.progress.is_some() && with_own_runs == *self
    }

    /// Whether the job's crontab holds it back. An operator ends that by ending its pause.
    pub(crate) fn hold(&self) -> Hold {
        self.progress.and_then(|it| it.paused_ms).and(self.listing).map_or(Hold::Free, |it| it.hold)
    }
}

/// Why a turn ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// The owner gave the role up without being asked.
    Released,
    /// An operator moved the role.
    Moved,
    /// A better candidate took over. It has a higher priority, or it has a schedule, a correct
    /// clock or a hook for a waiting notice that the owner lacked.
    Preempted,
    /// The member was drained.
    Drained,
    /// The owner's health check failed.
    Unhealthy,
    /// The owner's program failed.
    Failed,
    /// The client died or stopped renewing.
    ClientLost,
    /// The member was removed as dead or silent.
    Crashed,
    /// The member left.
    Left,
    /// An operator removed the member.
    Removed,
    /// The member lost contact with the cluster.
    Unreachable,
    /// The owner had more scheduled jobs than another host.
    Spread,
}

impl Cause {
    /// Returns the name of the variant in snake case, for programs to read.
    pub fn code(self) -> &'static str {
        self.into()
    }
}

/// The changes that a member requests to one job's state.
///
/// They are separate from its request for the role, so a member that withdraws can still report its
/// last result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct JobUpdate {
    pub(crate) entry: Option<Entry>,
    /// A turn that was given up, and why.
    pub(crate) ended: Option<(Token, Cause)>,
    /// Whether the member withdrew because its last client was lost.
    pub(crate) is_orphaned: bool,
    pub(crate) forget: bool,
    /// The member's view when an operator asked to forget the job.
    pub(crate) forget_given_in: Option<Token>,
    /// An operator accepts that the job has one host, or this member's service has finished.
    pub(crate) forgets_standbys: bool,
    /// An operator's command, with a sequence number that distinguishes it from the member's
    /// previous one.
    pub(crate) order: Option<(u32, Order)>,
    /// The member's view when an operator gave that command.
    pub(crate) order_given_in: Option<Token>,
}

/// An operator's command for a scheduled job, for [`Gms::control_job`](crate::Gms::control_job).
// The order of the variants is on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Order {
    /// Requests one extra run, after any current one. If a scheduled run is due by then, it counts
    /// as that run.
    Run,
    /// No scheduled run starts until the job is resumed.
    Pause,
    /// Ends a pause, and skips the runs that fell into it. If the job is not paused, but a wrong
    /// clock has marked future runs as done, this reopens them, so those runs repeat.
    Resume,
    /// The last failure, the missed runs and the gap need no attention any more.
    Acknowledge,
    /// Ends the open run without a further attempt. Its owner sees that in
    /// [`Progress::is_stopping`].
    Stop {
        /// The run's slot. The command affects no other run.
        slot_ms: u64,
    },
}

/// The limit that a remembered job counts towards.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Class {
    Job,
    /// A job without a schedule whose last candidate crashed.
    Orphan,
    Schedule,
    /// Not a job: the row that holds the [`Terms`].
    Terms,
}

/// The cluster's durability setting: whether runs wait until a majority has their state on disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Terms {
    pub(crate) is_durable: bool,
    /// The view that turned that on or off. `NONE` once a majority has synced that it is off.
    pub(crate) since: Token,
}

/// The agreed state of a scheduled job: its open run, last result and next slot. A slot is a
/// scheduled time.
///
/// Each slot after `from_ms`, up to the newest that was started, is running or counts as exactly
/// one of `finished`, `missed` and `interrupted`. Manual runs are not counted. A change of schedule
/// keeps the counts and runs.
/// Times are milliseconds since 1970, in UTC.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Progress {
    /// The token of the view that last changed the job's runs. An [`Entry`] names it.
    pub version: Token,
    /// No new run starts for a slot up to this time. Those slots were missed or skipped, or an
    /// earlier cluster or schedule may have run them.
    pub from_ms: u64,
    /// The first slot that is not started yet, once an owner has announced it.
    pub next_ms: Option<u64>,
    /// The run that has no outcome yet. If its turn has ended, it waits for a retry.
    pub running: Option<Run>,
    /// The newest run that has an outcome.
    pub last: Option<(Run, Outcome)>,
    /// How many slots ran to their end, with any exit code, or timed out.
    pub finished: u64,
    /// How many slots never started, because a newer one was due.
    pub missed: u64,
    /// How many slots were started and given up.
    pub interrupted: u64,
    /// The token of the view that last changed any field.
    #[serde(skip)]
    pub revision: Token,
    /// When an operator paused the job, if it is paused.
    #[serde(skip)]
    pub paused_ms: Option<u64>,
    /// When an operator asked for a run that has not started yet.
    #[serde(skip)]
    pub requested_ms: Option<u64>,
    /// The slot whose run an operator has stopped, until that run has ended.
    #[serde(skip)]
    pub stop_ms: Option<u64>,
    /// Scheduled runs that may or may not have happened. The gap stays until a run succeeds or an
    /// operator acknowledges it.
    #[serde(skip)]
    pub gap: Option<Gap>,
    /// Whether an operator has acknowledged the last result.
    #[serde(skip)]
    pub is_acknowledged: bool,
    /// The last result from before a gap or a pause. Read it with [`Self::last_result`]. It is kept
    /// apart from `last`, from which owners continue the schedule.
    #[serde(skip)]
    pub earlier: Option<(Run, Outcome)>,
    /// Why the open run waits, and until when.
    #[serde(skip)]
    pub retry: Option<Retry>,
    /// When a run last succeeded.
    #[serde(skip)]
    pub succeeded_ms: Option<u64>,
    /// The failures that no owner has reported yet, oldest first.
    #[serde(skip)]
    pub notices: [Option<Notice>; 4],
    /// The newest slot that was missed since the last run began, unless `last` shows it or an
    /// operator has acknowledged it.
    #[serde(skip)]
    pub passed_ms: Option<u64>,
    /// What an operator has acknowledged of the newest run while it was open.
    #[serde(skip)]
    pub(crate) accepted: Option<Accepted>,
    /// How many notices there have been.
    #[serde(skip)]
    pub(crate) notices_made: u32,
}

/// An acknowledgement of a run that had no outcome yet. It covers the slots that were missed before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Accepted {
    /// The run's slot.
    pub(crate) slot_ms: u64,
    /// Whether an operator had stopped the run by then.
    pub(crate) covers_stop: bool,
}

/// A span of scheduled times whose results were lost with an earlier cluster. They may have run, so
/// the new cluster skips them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Gap {
    /// The first scheduled time in the gap, in milliseconds since 1970.
    pub from_ms: u64,
    /// The end of the gap, in milliseconds since 1970.
    pub until_ms: u64,
}

/// A failed attempt that is to be repeated.
///
/// The owner requests a delay, in an [`EntryAction`]. The cluster adds its own time, and stores the due time
/// in the job's [`Progress`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Retry {
    /// A time in a [`Progress`], but a delay in an [`EntryAction`]. Read it with [`Self::due_ms`] or
    /// [`Self::delay_ms`].
    pub at_ms: u64,
    /// How the last attempt ended. It is the run's outcome if a newer slot comes first.
    pub outcome: Outcome,
}

impl Retry {
    /// Creates a retry of an attempt that ended with `outcome`. In an [`EntryAction`], `at_ms` is the
    /// delay.
    pub const fn new(at_ms: u64, outcome: Outcome) -> Self {
        Self { at_ms, outcome }
    }

    /// Creates the retry of an [`EntryAction`], which asks to wait for `delay_ms`.
    pub(crate) const fn after(delay_ms: u64, outcome: Outcome) -> Self {
        Self::new(delay_ms, outcome)
    }

    /// Turns the retry of an [`EntryAction`] into that of a [`Progress`], whose delay starts at `now_ms`.
    const fn scheduled_from(self, now_ms: u64) -> Self {
        Self::new(now_ms.saturating_add(self.delay_ms()), self.outcome)
    }

    /// Returns when the next attempt is due, for the retry of a [`Progress`].
    pub const fn due_ms(&self) -> u64 {
        self.at_ms
    }

    /// Returns how long the next attempt waits once the cluster has the entry, for the retry of an
    /// [`EntryAction`].
    pub const fn delay_ms(&self) -> u64 {
        self.at_ms
    }
}

/// A notification of a failed or missed run. The cluster keeps it until an owner of the job has
/// delivered it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Notice {
    /// The sequence number among the job's notices, from 1.
    pub number: u32,
    /// The scheduled time. Missed runs were due at or just before it, unless `until_ms` is set.
    pub slot_ms: u64,
    /// The last attempt, or 0 for missed times and for a gap, whose outcome is `Interrupted`.
    pub attempt: u32,
    /// The outcome to report.
    pub outcome: Outcome,
    /// How many scheduled times the notice covers: those that were missed, and those that found the
    /// queue full. It is 0 only in a warning that a long run delays the next.
    pub count: u32,
    /// Set for a gap, and for runs dropped by a pause or a change of schedule. The notice then
    /// covers all runs from `slot_ms` to this time. The cluster can't parse schedules, so it counts
    /// them as one.
    #[serde(skip)]
    pub until_ms: Option<u64>,
}

impl Notice {
    /// Creates the notice with this sequence number, about the run scheduled for `slot_ms`.
    pub const fn new(number: u32, slot_ms: u64, attempt: u32, outcome: Outcome, count: u32) -> Self {
        Self { number, slot_ms, attempt, outcome, count, until_ms: None }
    }

    /// Creates a warning that a long run delays the run of `slot_ms`. Nothing is missed yet.
    pub const fn overdue(slot_ms: u64) -> Self {
        Self { number: 0, slot_ms, attempt: 0, outcome: Outcome::Missed, count: 0, until_ms: None }
    }

    /// Returns whether this only warns that a long run delays the next one. The worker creates such
    /// notices locally, and no progress has them.
    pub const fn is_overdue(&self) -> bool {
        self.count == 0
    }

    /// Returns whether the notice reports a [`Gap`].
    pub const fn is_gap(&self) -> bool {
        self.attempt == 0 && matches!(self.outcome, Outcome::Interrupted)
    }
}

/// One attempt at one scheduled time. It compares equal before and after its end.
#[derive(Clone, Copy, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    /// The scheduled time, in milliseconds since 1970.
    pub slot_ms: u64,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The token of the turn that may run this attempt.
    pub turn: Token,
    /// How many slots were missed just before this one.
    pub missed: u32,
    /// Whether an operator asked for this run. Its slot is then the time of the request, or just
    /// after the previous slot.
    #[serde(skip)]
    pub is_manual: bool,
    /// How many earlier attempts failed.
    #[serde(skip)]
    pub failures: u32,
    /// How many earlier attempts were stopped as planned.
    #[serde(skip)]
    pub stops: u32,
    /// When the cluster granted this attempt, or 0 if that is unknown.
    #[serde(skip)]
    pub started_ms: u64,
    /// When the cluster learned that the attempt had ended, or 0.
    #[serde(skip)]
    pub ended_ms: u64,
    /// How long the attempt took, if its owner has reported that.
    #[serde(skip)]
    pub took_ms: Option<u32>,
}

impl PartialEq for Run {
    // Programs look for the run that they started in `Progress::last`.
    fn eq(&self, other: &Self) -> bool {
        let key =
            |it: &Self| (it.slot_ms, it.attempt, it.turn, it.missed, it.is_manual, it.failures, it.stops);
        key(self) == key(other)
    }
}

/// How a run ended. Its slot never runs again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
#[serde(into = "WireOutcome")]
pub enum Outcome {
    /// The program ended with this exit code.
    Exited(i32),
    /// The owner ended the run for taking too long.
    TimedOut,
    /// The owner's turn ended during the run, so the result is unknown.
    Interrupted,
    /// The run was too late to start.
    Missed,
    /// The program succeeded with this exit code, but its owner killed work that it had left in the
    /// background.
    #[serde(skip)]
    Killed(i32),
    /// An operator stopped the run.
    #[serde(skip)]
    Cancelled,
}

/// The outcomes of the base encoding. It has `Interrupted` for the others, which travel in fields.
#[derive(Serialize)]
#[serde(rename = "Outcome")]
enum WireOutcome {
    Exited(i32),
    TimedOut,
    Interrupted,
    Missed,
}

impl From<Outcome> for WireOutcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Exited(code) => Self::Exited(code),
            Outcome::TimedOut => Self::TimedOut,
            Outcome::Interrupted | Outcome::Killed(_) | Outcome::Cancelled => Self::Interrupted,
            Outcome::Missed => Self::Missed,
        }
    }
}

impl Outcome {
    /// Returns the name of the variant in snake case, for programs to read.
    pub fn code(self) -> &'static str {
        self.into()
    }

    /// Returns the exit code, if the program ended by itself.
    pub const fn exit_code(self) -> Option<i32> {
        if let Self::Exited(code) | Self::Killed(code) = self { Some(code) } else { None }
    }

    /// Whether it is a failure that another attempt or another host may avoid.
    pub const fn is_worth_retrying(self) -> bool {
        !matches!(self, Self::Exited(0) | Self::Interrupted | Self::Killed(_) | Self::Cancelled)
    }
}

/// The owner's request to change a scheduled job's [`Progress`], such as to start or end a run. A
/// [`Planner`](crate::roles::Planner) creates entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// The token of the owner's turn.
    pub turn: Token,
    /// The [`Progress::version`] that this entry applies to. It has no effect on any other, so
    /// repeating it is harmless.
    pub after: Token,
    /// The change to make to the progress.
    pub action: EntryAction,
    /// The notices up to this number are delivered.
    #[serde(skip)]
    pub noticed: u32,
    /// How long the attempt took, if the entry reports a result.
    #[serde(skip)]
    pub took_ms: Option<u32>,
}

impl Entry {
    /// Creates an entry in which the owner of `turn` applies `action` to version `after` of the
    /// progress.
    pub const fn new(turn: Token, after: Token, action: EntryAction) -> Self {
        Self { turn, after, action, noticed: 0, took_ms: None }
    }

    /// Whether `other` was made later, and has overtaken this one.
    pub fn is_outdated_by(self, other: Self) -> bool {
        if (self.turn, self.after) != (other.turn, other.after) {
            return (self.turn, self.after) < (other.turn, other.after);
        }
        // A skip during a run keeps the version, so it ties with the run's result, which is later.
        matches!(self.action, EntryAction::Skip { .. }) && other.action.is_result()
    }
}

/// What an [`Entry`] does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EntryAction {
    /// Announces the next scheduled time, if there is one.
    Announce(Option<u64>),
    /// Starts a newer slot, or retries one that an earlier turn left running.
    Start {
        /// The scheduled time to run, in milliseconds since 1970.
        slot_ms: u64,
        /// How many slots lie between the last one that was started and this one.
        missed: u32,
        /// The next scheduled time after `slot_ms`, if there is one.
        next_ms: Option<u64>,
    },
    /// Ends the open run with this outcome.
    End(Outcome),
    /// Starts the run that an operator has asked for.
    Manual {
        /// A time after the last slot, and before the next.
        slot_ms: u64,
    },
    /// Counts a slot as missed, because it is too late to start it. The owner's own run goes on.
    Skip {
        /// The scheduled time to skip, in milliseconds since 1970.
        slot_ms: u64,
        /// How many slots lie between the last one and this one.
        missed: u32,
        /// The next scheduled time after `slot_ms`, if there is one.
        next_ms: Option<u64>,
    },
    /// Ends a failed attempt, and keeps the run open.
    Retry(Retry),
    /// Ends an attempt that was stopped as planned, and keeps the run open.
    Stop,
}

impl EntryAction {
    /// Returns the slot that must be due before this action applies.
    pub(crate) const fn due_ms(self) -> Option<u64> {
        match self {
            Self::Start { slot_ms, .. } | Self::Manual { slot_ms } | Self::Skip { slot_ms, .. } => {
                Some(slot_ms)
            }
            Self::Announce(_) | Self::End(_) | Self::Retry(_) | Self::Stop => None,
        }
    }

    /// Whether it says how an attempt ended.
    pub const fn is_result(self) -> bool {
        matches!(self, Self::End(_) | Self::Retry(_) | Self::Stop)
    }
}
