//! A bounded history of each job, for `gms why JOB` and the dashboard.
//!
//! Changes of owner (*moves*), failures and routine runs have separate limits, so runs push out only runs.

use std::collections::{BTreeMap, VecDeque};

use gms_api::{JobChange, JobChangeKind};

/// Jobs that have a past at once. The one that was longest without news is forgotten first.
const JOBS_MAX: usize = 1024;
/// For each job: changes of owner.
const MOVES_MAX: usize = 64;
/// For each job: failures and reports.
const TROUBLES_MAX: usize = 16;
/// For each job: starts and successes of runs.
const RUNS_MAX: usize = 6;
/// Moves of all jobs in one answer.
const TIMELINE_MAX: usize = 2048;

#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The changes of each job, with numbers that order them across jobs.
    changes: BTreeMap<String, VecDeque<(u64, JobChange)>>,
    count: u64,
}

impl Jobs {
    pub(super) fn take(&mut self, change: &JobChange) {
        if !self.changes.contains_key(&change.role) && self.changes.len() >= JOBS_MAX {
            let oldest = self.changes.iter().min_by_key(|(_, past)| past.back().map(|(number, _)| *number));
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.changes.remove(&oldest);
            }
        }
        let past = self.changes.entry(change.role.clone()).or_default();
        // After a rejoin, the member reports the current owner again. Skip the duplicate.
        let last_move = past.iter().map(|(_, it)| it).rfind(|it| it.is_move());
        let is_same = |last: &JobChange| last.owner == change.owner && last.token == change.token;
        if change.change == JobChangeKind::Found && last_move.is_some_and(is_same) {
            return;
        }
        // The same goes for a gap, a span of runs whose results are unknown.
        if change.change == JobChangeKind::Gap && past.iter().any(|(_, it)| it.text == change.text) {
            return;
        }
        let class = |it: &JobChange| (it.is_move(), it.is_routine());
        let most = match class(change) {
            (true, _) => MOVES_MAX,
            (_, true) => RUNS_MAX,
            _ => TROUBLES_MAX,
        };
        // If this class is at its limit, its oldest change makes room.
        let alike = past.iter().enumerate().filter(|(_, (_, it))| class(it) == class(change));
        if let Some(oldest) = alike.map(|(place, _)| place).nth_back(most - 1) {
            past.remove(oldest);
        }
        self.count += 1;
        past.push_back((self.count, change.clone()));
    }

    /// What happened to one job, oldest first.
    pub(super) fn of(&self, role: &str) -> Vec<JobChange> {
        self.changes.get(role).into_iter().flatten().map(|(_, change)| change.clone()).collect()
    }

    /// The last moves of all jobs, oldest first.
    pub(super) fn moves(&self) -> Vec<JobChange> {
        let mut moves: Vec<_> = self.changes.values().flatten().filter(|(_, it)| it.is_move()).collect();
        moves.sort_by_key(|(number, _)| *number);
        moves[moves.len().saturating_sub(TIMELINE_MAX)..].iter().map(|(_, change)| change.clone()).collect()
    }
}
