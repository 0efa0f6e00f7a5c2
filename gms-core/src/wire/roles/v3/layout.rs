//! The layouts in which wire version 2 encodes a job's state, its updates and its candidates.
//!
//! The public types keep growing, but 0.2.0 and stored snapshots have these bytes. So the
//! layouts are private structs that never change. Whatever they lack follows them in tagged fields.
//!
//! The writers in `v3.rs` take the public types apart without `..`. A new field therefore fails to
//! compile until somebody has decided how it travels.

use serde::{Deserialize, Serialize};

use crate::model::roles::candidacy::{self, Unfit};
use crate::model::roles::job::{self, Cause, EntryAction, Outcome};
use crate::model::token::Token;

#[derive(Serialize, Deserialize)]
pub(super) struct JobRecord {
    pub(super) since_ms: u64,
    pub(super) last_owner: Option<String>,
    pub(super) cause: Option<Cause>,
    pub(super) schedule: Option<String>,
    pub(super) progress: Option<Progress>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) version: Token,
    pub(super) from_ms: u64,
    pub(super) next_ms: Option<u64>,
    pub(super) running: Option<Run>,
    pub(super) last: Option<(Run, Outcome)>,
    pub(super) finished: u64,
    pub(super) missed: u64,
    pub(super) interrupted: u64,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) slot_ms: u64,
    pub(super) attempt: u32,
    pub(super) turn: Token,
    pub(super) missed: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct JobUpdate {
    /// The owner's turn, the version that the action applies to, and the action.
    pub(super) entry: Option<(Token, Token, EntryAction)>,
    pub(super) ended: Option<(Token, Cause)>,
    pub(super) is_orphaned: bool,
    pub(super) forget: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub(super) label: Option<String>,
    pub(super) priority: i32,
    pub(super) preempts: bool,
    pub(super) schedule: Option<String>,
    pub(super) report: Report,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) unfit: Option<Unfit>,
    pub(super) detail: Option<String>,
    pub(super) restarts: u32,
    pub(super) last_exit: Option<i32>,
    pub(super) failing: bool,
    pub(super) stopped: bool,
}

impl JobRecord {
    pub(super) fn into_model(self) -> job::JobRecord {
        let Self { since_ms, last_owner, cause, schedule, progress } = self;
        let progress = progress.map(Progress::into_model);
        job::JobRecord { since_ms, last_owner, cause, schedule, progress, ..Default::default() }
    }
}

impl Progress {
    fn into_model(self) -> job::Progress {
        let Self { version, from_ms, next_ms, running, last, finished, missed, interrupted } = self;
        job::Progress {
            version,
            // Unless a field says otherwise, the last change was one to the runs.
            revision: version,
            from_ms,
            next_ms,
            running: running.map(Run::into_model),
            last: last.map(|(run, outcome)| (run.into_model(), outcome)),
            finished,
            missed,
            interrupted,
            ..Default::default()
        }
    }
}

impl Run {
    pub(super) fn into_model(self) -> job::Run {
        let Self { slot_ms, attempt, turn, missed } = self;
        job::Run { slot_ms, attempt, turn, missed, ..Default::default() }
    }
}

impl JobUpdate {
    pub(super) fn into_model(self) -> job::JobUpdate {
        let Self { entry, ended, is_orphaned, forget } = self;
        let entry = entry.map(|(turn, after, action)| job::Entry::new(turn, after, action));
        job::JobUpdate { entry, ended, is_orphaned, forget, ..Default::default() }
    }
}

impl Candidacy {
    pub(super) fn into_model(self) -> candidacy::Candidacy {
        let Self { label, priority, preempts, schedule, report } = self;
        let Report { unfit, detail, restarts, last_exit, failing, stopped } = report;
        let report =
            candidacy::Report { unfit, detail, restarts, last_exit, failing, stopped, ..Default::default() };
        candidacy::Candidacy { label, priority, preempts, schedule, report }
    }
}
