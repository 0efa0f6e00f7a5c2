//! Compares two views, and lists what happened to each job.
//!
//! Views hold only state, so events and `gms why` get their moves, runs and failures from this comparison. A
//! *turn* is one period of ownership, known by its token. A *role* is a job's internal name, and a *slot* is
//! the time for which a run is scheduled.
//!
//! A *missed* slot never started. Usually the next run counts it, in `Run::missed`. A *passed* slot
//! is a missed one that no run records, such as one that the owner skipped during a long run.

use std::collections::BTreeMap;

use gms_core::event::ViewChange;
use gms_core::member::Member;
use gms_core::roles::{Cause, JobStatus, Outcome, Progress, Report, Run, Trouble, Unfit, label};
use gms_core::view::View;

use super::words;
use crate::values::some;
use crate::{JobChange, JobChangeKind as Kind, MissedTimes, PastRun};

/// Compares a view with the one that this member had `before`, if it had one.
pub fn job_changes(before: Option<&View>, change: &ViewChange, at: &str) -> Vec<JobChange> {
    let view = &*change.view;
    let mut list = Vec::new();
    let Some(before) = before else {
        for role in view.job_names().iter().filter(|role| view.group_of(role).is_none()) {
            let mut diff = JobDiff { role, job: view.job(role), at, list: &mut list };
            diff.record_current_owner();
            diff.record_gap(None);
        }
        return list;
    };
    // For each group of shards: how many made each move.
    let mut groups: BTreeMap<&str, BTreeMap<String, usize>> = BTreeMap::new();
    for role in view.jobs_changed(before) {
        let (old, new) = (before.job(role), view.job(role));
        let has_moved = old.token != new.token;
        let cause = old.owner.and_then(|owner| cause(change, before, role, owner));
        if let Some(group) = view.group_of(role).or_else(|| before.group_of(role)) {
            if has_moved {
                *groups.entry(group).or_default().entry(shard_move(&old, &new, cause)).or_default() += 1;
            }
            continue;
        }
        let mut diff = JobDiff { role, job: new, at, list: &mut list };
        diff.record_health(&old);
        diff.record_schedule(&old, before.is_restoring_schedules());
        // A turn with an older token began in a view that this member missed.
        if has_moved && diff.job.token.is_some_and(|token| token != view.token()) {
            diff.record_current_owner();
        } else if has_moved {
            diff.record_move(&old, cause);
        } else if old.owner.is_none() && old.record.is_some() && diff.job.record.is_none() {
            diff.record(Kind::Forgotten, format!("the cluster forgot {}", label(role)));
        }
    }
    list.extend(groups.into_iter().map(|(group, moves)| {
        let moves = some(moves.into_iter().map(|(way, count)| format!("{count} {way}")));
        entry(at, group, Kind::Shards, format!("shards of {} moved: {moves}", label(group)))
    }));
    list
}

/// The missed times that a view still shows.
pub fn missed_times(progress: Progress) -> impl Iterator<Item = MissedTimes> {
    let runs = progress.running.into_iter().chain(progress.last_result().map(|(run, _)| run));
    let passed = progress.passed_ms.map(|slot_ms| MissedTimes { slot_ms, before: false, count: 1 });
    runs.map(missed_at).filter(|missed| missed.count > 0).chain(passed)
}

/// The times that were missed just before `run`. Without an attempt, it was missed too.
fn missed_at(run: Run) -> MissedTimes {
    let was_attempted = run.attempt > 0;
    let count = u64::from(run.missed) + u64::from(!was_attempted);
    MissedTimes { slot_ms: run.slot_ms, before: was_attempted, count }
}

/// Why a turn ended. Without the job's record, the views show the common causes.
fn cause(change: &ViewChange, before: &View, role: &str, owner: &Member) -> Option<Cause> {
    if let Some(record) = change.view.role_mark(role) {
        let is_about_owner = record.last_owner.as_ref() == Some(&owner.name);
        return if is_about_owner { record.cause } else { None };
    }
    let causes = [
        (change.crashed.iter().any(|it| it.member.id == owner.id), Cause::Crashed),
        (change.expelled.iter().any(|it| it.member.id == owner.id), Cause::Removed),
        (change.left.iter().any(|it| it.id == owner.id), Cause::Left),
        (owner.drains, Cause::Drained),
        // Shards also move to even out the load.
        // The `?` never returns early: `owner` has this role in `before`.
        (before.role(role)?.to.is_some() && before.group_of(role).is_none(), Cause::Moved),
    ];
    causes.into_iter().find_map(|(applies, cause)| applies.then_some(cause))
}

fn shard_move(old: &JobStatus<'_>, new: &JobStatus<'_>, cause: Option<Cause>) -> String {
    let [from, to] = [old.owner, new.owner].map(|owner| owner.map_or("nobody", |owner| &owner.name));
    let why = cause.map(|cause| format!(" ({})", words::reason(cause, from)));
    format!("from {from} to {to}{}", why.unwrap_or_default())
}

fn entry(at: &str, role: &str, change: Kind, text: String) -> JobChange {
    JobChange {
        at: at.into(),
        role: role.into(),
        change,
        from: None,
        owner: None,
        token: None,
        cause: None,
        result: None,
        lost_run: None,
        missed: None,
        text,
    }
}

/// Appends the changes of one job to `list`.
struct JobDiff<'a> {
    role: &'a str,
    job: JobStatus<'a>,
    at: &'a str,
    list: &'a mut Vec<JobChange>,
}

impl JobDiff<'_> {
    fn entry(&self, change: Kind, text: String) -> JobChange {
        let (owner, token) = (self.job.owner.map(|it| it.name.clone()), self.job.token.map(|it| it.0));
        JobChange { owner, token, ..entry(self.at, self.role, change, text) }
    }

    fn record(&mut self, change: Kind, text: String) {
        self.list.push(self.entry(change, text));
    }

    fn record_missed(&mut self, missed: MissedTimes, text: String) {
        self.list.push(JobChange { missed: Some(missed.into()), ..self.entry(Kind::RunsMissed, text) });
    }

    /// Records the current owner of a job whose last move this member did not see.
    fn record_current_owner(&mut self) {
        if self.job.owner.is_none() && self.job.record.is_none() {
            return;
        }
        // After an outage, the record of a job without an owner still tells when and why its last turn began.
        let record = self.job.record.as_ref().filter(|_| self.job.owner.is_some());
        let owner = self.job.owner.map_or("nobody", |owner| &owner.name);
        let why = record
            .and_then(|it| Some(format!(" after {}", words::reason(it.cause?, it.last_owner.as_ref()?))));
        let text = format!("{owner} had {}{}", label(self.role), why.unwrap_or_default());
        let at = record.map_or_else(|| self.at.into(), |record| words::time(record.since_ms));
        self.list.push(JobChange { at, ..self.entry(Kind::Found, text) });
    }

    fn record_move(&mut self, old: &JobStatus<'_>, cause: Option<Cause>) {
        let name = label(self.role);
        let [from, to] = [old.owner, self.job.owner].map(|owner| owner.map(|owner| owner.name.clone()));
        let mut text = match (&from, &to) {
            (Some(from), Some(to)) if from == to => format!("{name} began a new turn on {to}"),
            (Some(from), Some(to)) => format!("{name} moved from {from} to {to}"),
            (Some(_), None) if cause.is_some() => format!("{name} lost its owner"),
            (Some(from), None) => format!("{name} lost its owner {from}"),
            (None, Some(to)) => format!("{name} went to {to}"),
            (None, None) => return,
        };
        if let Some((cause, from)) = cause.zip(from.as_ref()) {
            let why = self.trouble_behind(cause, from).unwrap_or_else(|| words::reason(cause, from));
            text.push_str(&format!(", because {why}"));
        }
        let cause = cause.map(|cause| cause.code().into());
        let open = self.job.record.as_ref().and_then(super::open_run);
        let lost_run = open.filter(|run| old.token.is_some_and(|turn| turn.0 == run.token));
        let lost_run =
            lost_run.map(|run| Box::new(PastRun { outcome: Outcome::Interrupted.code().into(), ..run }));
        self.list.push(JobChange { from, cause, lost_run, ..self.entry(Kind::Owner, text) });
    }

    /// What the former owner's host says about the end of its turn. It knows more than the view's cause.
    fn trouble_behind(&self, cause: Cause, from: &str) -> Option<String> {
        let mut own = self.job.candidacies.iter().filter(|(member, _)| member.name == from);
        own.find_map(|(_, it)| match (it.report.findings.troubles().next()?, cause) {
            // A lapse means that the host stopped the program because its turn ran out of time. The
            // view sees only a release, a failure if lapses repeat, or lost contact.
            (Trouble::Lapse, Cause::Released | Cause::Failed | Cause::Unreachable) => {
                Some(words::trouble(&it.report, Trouble::Lapse).into())
            }
            // A host without the program reports that it is failing. For a scheduled job, it also
            // ranks below the hosts that have the program.
            (Trouble::NoProgram, Cause::Preempted | Cause::Failed) => {
                Some(format!("{from} lacks its program"))
            }
            _ => None,
        })
    }

    fn record_schedule(&mut self, old: &JobStatus<'_>, is_restored: bool) {
        let Some(now) = self.job.progress() else { return };
        let (name, from, before) = (label(self.role), words::time(now.from_ms), old.progress());
        let schedule =
            self.job.record.as_ref().and_then(|record| record.schedule.clone()).unwrap_or_default();
        let follows = format!("{name} follows the schedule {schedule:?} after {from}");
        match before {
            // The state comes from the previous cluster, which has reported these runs already.
            _ if is_restored => {
                let paused = if now.paused_ms.is_some() { ". It is paused" } else { "" };
                let text = format!(
                    "{name} keeps the schedule {schedule:?}, and knows its runs after {from}{paused}"
                );
                self.record(Kind::Restored, text);
            }
            None => {
                self.record(Kind::Schedule, format!("{follows}. Earlier times are unknown, and don't run"))
            }
            Some(before) => {
                // Another schedule has come into force, as after an edit of the crontab (sc-5).
                let has_new_text =
                    old.record.as_ref().is_some_and(|record| record.schedule.as_ref() != Some(&schedule));
                // `from_ms` is the time after which runs start, and `version` changes with the runs.
                // A resume between runs changes both fields. A skip during a run also moves
                // `from_ms`, but keeps the version, and is no new start (sc-14).
                let has_new_start = before.from_ms != now.from_ms && before.version != now.version;
                // A resume rewinds a schedule that a wrong clock has put ahead. During a run it
                // keeps the version, so only the step back shows it (sc-10).
                let starts_over = has_new_start || now.from_ms < before.from_ms;
                // `record_commands` reports the end of a pause. That leaves the resume of a job that was not paused.
                let has_same_pause = before.paused_ms.is_some() == now.paused_ms.is_some();
                if has_new_text || (starts_over && has_same_pause) {
                    self.record(Kind::Schedule, format!("{follows}. Earlier times start no new run"));
                }
                self.record_commands(&before, &now);
                self.record_runs(&before, &now);
            }
        }
        self.record_gap(before.and_then(|before| before.gap));
    }

    /// Records a new period in which runs may have been lost.
    fn record_gap(&mut self, known: Option<gms_core::roles::Gap>) {
        if let Some(gap) = self.job.progress().and_then(|now| now.gap).filter(|gap| Some(*gap) != known) {
            self.record(Kind::Gap, words::gap(&label(self.role), gap));
        }
    }

    fn record_commands(&mut self, before: &Progress, now: &Progress) {
        let name = label(self.role);
        let begins = |field: fn(&Progress) -> bool| field(now) && !field(before);
        let news = [
            (begins(|it| it.paused_ms.is_some()), Kind::Paused, "an operator paused"),
            (begins(|it| it.paused_ms.is_none()), Kind::Resumed, "an operator resumed"),
            (begins(|it| it.requested_ms.is_some()), Kind::Requested, "an operator asked for a run of"),
            (
                // The flag may still be set from before a gap or a missed run. A second acknowledgement
                // then shows only in that it clears those.
                begins(|it| it.is_acknowledged && it.gap.is_none() && it.open_miss().is_none()),
                Kind::Acknowledged,
                "an operator acknowledged the failure of",
            ),
        ];
        for (_, kind, text) in news.into_iter().filter(|(applies, ..)| *applies) {
            self.record(kind, format!("{text} {name}"));
        }
    }

    fn record_runs(&mut self, before: &Progress, now: &Progress) {
        let name = label(self.role);
        // Other fields come and go with the wire version.
        let id = |run: Run| (run.slot_ms, run.attempt);
        let is_new =
            |(run, _): &(Run, Outcome)| before.last_result().is_none_or(|(known, _)| id(known) != id(*run));
        if let Some((run, outcome)) = now.last_result().filter(is_new) {
            let ended = format!("{name} ended {}: {}", words::run(run), words::outcome(outcome));
            let (kind, text) = match outcome {
                Outcome::Exited(0) => (Kind::RunSucceeded, ended),
                Outcome::Missed => (Kind::RunsMissed, format!("{name} missed {}", words::run(run))),
                _ => (Kind::RunFailed, ended),
            };
            let missed = (outcome == Outcome::Missed).then(|| missed_at(run).into());
            let result = Some(words::result((run, outcome)));
            self.list.push(JobChange { result, missed, ..self.entry(kind, text) });
        }
        if let Some(slot_ms) = now.passed_ms
            && now.passed_ms != before.passed_ms
        {
            let count = now.missed.saturating_sub(before.missed).max(1);
            self.record_missed(MissedTimes { slot_ms, before: false, count }, words::passed(&name, slot_ms));
        }
        let Some(run) = now.running else { return };
        if let Some(retry) = now.retry
            && now.retry != before.retry
        {
            let (outcome, at) = (words::outcome(retry.outcome), words::time(retry.due_ms()));
            self.record(
                Kind::RunRetries,
                format!("{name} failed {} ({outcome}), and tries again at {at}", words::run(run)),
            );
        }
        if before.running.map(id) != Some(id(run)) {
            if run.missed > 0 && before.running.is_none_or(|known| known.slot_ms != run.slot_ms) {
                self.record_missed(missed_at(run), words::missed(&name, run));
            }
            let on = self.job.owner.map(|owner| format!(" on {}", owner.name)).unwrap_or_default();
            let again = if run.attempt > 1 { format!(", attempt {}", run.attempt) } else { String::new() };
            self.record(Kind::RunStarted, format!("{name} began {}{on}{again}", words::run(run)));
        }
    }

    /// Records changes in the health that each candidate reports.
    fn record_health(&mut self, old: &JobStatus<'_>) {
        let name = label(self.role);
        let mut known: BTreeMap<_, Vec<&Report>> = BTreeMap::new();
        for (member, it) in &old.candidacies {
            known.entry((member.id, it.label.as_ref())).or_default().push(&it.report);
        }
        for (member, candidacy) in &self.job.candidacies {
            let now = &candidacy.report;
            // Clients without a label can't be told apart, and change places.
            let before = known.get(&(member.id, candidacy.label.as_ref())).filter(|all| !all.contains(&now));
            let Some(before) = before.and_then(|all| all.first()) else { continue };
            let (host, troubled) =
                (words::host(member, candidacy), words::host_in_trouble(member, candidacy));
            let is_unhealthy = |report: &Report| report.unfit == Some(Unfit::Unhealthy);
            let troubles = || now.findings.troubles();
            let new_trouble = troubles().find(|it| !before.findings.has(*it));
            let check = format!("the health check of {name}");
            let news = [
                (is_unhealthy(now) && !is_unhealthy(before), format!("{check} failed on {troubled}")),
                (is_unhealthy(before) && !is_unhealthy(now), format!("{check} passed on {host}")),
                (now.restarts > before.restarts, format!("the program of {name} ended on {troubled}")),
                (
                    now.failing && !before.failing && troubles().next().is_none(),
                    format!("{name} kept failing on {host}"),
                ),
                (
                    new_trouble.is_some(),
                    format!(
                        "{name} had trouble on {host}: {}",
                        new_trouble.map_or("", |it| words::trouble(now, it))
                    ),
                ),
                (now.stopped && !before.stopped, format!("{name} was suspended on {host}")),
                (before.stopped && !now.stopped, format!("{name} was no longer suspended on {host}")),
            ];
            for (_, text) in news.into_iter().filter(|(applies, _)| *applies) {
                self.list.push(self.entry(Kind::Report, text));
            }
        }
    }
}
