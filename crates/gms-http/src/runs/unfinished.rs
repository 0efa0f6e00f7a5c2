//! Completes a job's list of runs with those that no host has a final record of.
//!
//! A host that dies leaves its run marked as running, or takes the record with it. A missed run has no host
//! at all. The view and this member's history fill these in. A run is known by its scheduled time (*slot*),
//! its attempt, and the fencing token of its owner.

use std::cmp::Reverse;

use gms_api::{JobChange, MissedTimes, PastRun, Runs, convert};
use gms_core::clock;
use gms_core::roles::Outcome;
use gms_core::view::View;

use super::store::RUNS_PER_JOB;

/// Gives an outcome to a run that its host lists as running, if the view shows that it is over.
///
/// Read `view` before the run, which may end in between.
pub(super) fn settle(view: Option<&View>, role: &str, run: &mut PastRun) {
    if !run.is_running() || view.is_some_and(|view| may_be_running(view, role, run)) {
        return;
    }
    let last = view.and_then(|view| view.role_mark(role)?.progress?.last_result());
    // Use the cluster's last result if it is this run's. Otherwise the run counts as interrupted.
    let own = last.filter(|(last, _)| (last.slot_ms, last.attempt) == (run.slot_ms, run.attempt));
    let outcome = own.map_or(Outcome::Interrupted, |(_, outcome)| outcome);
    (run.outcome, run.exit_code) = (outcome.code().into(), outcome.exit_code());
}

/// Whether a run that its host lists as running may still be, according to the view.
fn may_be_running(view: &View, role: &str, run: &PastRun) -> bool {
    let job = view.job(role);
    if job.token.is_none_or(|turn| turn.0 != run.token) {
        // The run's owner has lost the job, unless its token is too new for this member's view.
        return run.token > view.token().0;
    }
    let newest = job.progress().and_then(|it| it.running.or_else(|| Some(it.last_result()?.0)));
    newest.is_none_or(|newest| {
        // The result may overtake the last output, so a run counts as going for a member timeout after its end.
        let age_ms = (clock::unix_us() / 1000).saturating_sub(newest.ended_ms);
        let has_end_time = newest.ended_ms != 0;
        let is_fresh = !has_end_time || u128::from(age_ms) < view.timing().member_timeout.as_millis();
        let (in_view, at_host) = ((newest.slot_ms, newest.attempt), (run.slot_ms, run.attempt));
        in_view < at_host || (in_view == at_host && is_fresh)
    })
}

/// Adds the view's unfinished run to those of the hosts, sorts them, and moves the current one to `all.running`.
pub(super) fn complete(view: Option<&View>, all: &mut Runs) {
    add(&mut all.runs, view.and_then(|view| convert::open_run(&view.role_mark(&all.role)?)));
    all.runs.iter_mut().for_each(|run| settle(view, &all.role, run));
    all.running = all.runs.iter().find(|run| run.is_running()).cloned();
    all.runs.retain(|run| !run.is_running());
    let progress = view.and_then(|view| view.role_mark(&all.role)?.progress);
    all.missed.extend(progress.into_iter().flat_map(convert::missed_times));
}

/// Adds the missed times of a job's history to those that the view still shows.
pub(crate) fn add_missed(missed: &mut Vec<MissedTimes>, past: &[JobChange]) {
    missed.extend(past.iter().filter_map(|change| change.missed.as_deref()));
    // Only the history has the whole count of the times that passed during a run.
    missed.sort_by_key(|it| Reverse((it.slot_ms, it.count)));
    missed.dedup_by_key(|it| it.slot_ms);
}

/// Adds the runs that died with their hosts, from a job's history.
pub(crate) fn add_lost(runs: &mut Vec<PastRun>, past: &[JobChange]) {
    // If the list is nearly full, add no older runs: a healthy host may just have dropped their records.
    let oldest = runs.get(RUNS_PER_JOB - 3).map(PastRun::key);
    let lost =
        past.iter().filter_map(|change| change.lost_run.as_deref()).filter(|run| Some(run.key()) > oldest);
    let with_result = |mut run: PastRun| {
        let mut results = past.iter().filter_map(|change| change.result.as_ref());
        if let Some(late) = results.find(|it| (it.slot_ms, it.attempt) == (run.slot_ms, run.attempt)) {
            (run.outcome, run.exit_code) = (late.outcome.clone(), late.exit_code);
        }
        run
    };
    add(runs, lost.cloned().map(with_result));
}

/// Merges runs, newest first. Only a host's own record has an id. The sort is stable, so that record wins.
fn add(runs: &mut Vec<PastRun>, more: impl IntoIterator<Item = PastRun>) {
    runs.extend(more);
    runs.sort_by_key(|run| Reverse(run.key()));
    runs.dedup_by(|run, earlier| run.id.is_empty() && run.key() == earlier.key());
}
