//! The framework for the invariants about scheduled crontab jobs.
//!
//! There are two accounts of a job. The simulator's log has a `Record` of what programs, on-failure
//! hooks and operators really did. The cluster's replicated state, the *view*, has the job's
//! *progress*: its current run, last result and counts.
//!
//! `EachJob` feeds both to one `Rule` for each job. It checks the rule's deadlines only during a
//! `Calm`, a period in which nothing could hold the job up.

mod accounts;
mod backups;
mod copies;
mod edits;
mod history;
mod notices;
mod orders;
mod runs;
mod stuck;

use std::collections::BTreeMap;
use std::fmt::Debug;

use gms_core::member::ClusterId;
use gms_core::{Timestamp, Token, View};

use crate::client::job::period_ms;
use crate::coverage::Tally;
use crate::jobs::{Logged, Record, role_of};
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

use backups::Backups;
use history::{Calm, History, Seen};

pub(super) use accounts::NoTimeVanishes;
pub(super) use copies::MajorityOfCopies;
pub(super) use edits::EditsRunOnce;
pub(super) use notices::FailuresAreReported;
pub(super) use orders::OrdersHold;
pub(super) use runs::RunsFollowOptions;
pub(super) use stuck::StuckOwnersGiveWay;

/// Describes a scheduled job that has neither started nor ended a run since `since`, though it is not
/// paused and its hosts agree on its line.
pub(crate) fn stalled_job(look: Look<'_>, since: Timestamp) -> Option<String> {
    let (view, jobs) = (look.acting_view().or(look.truth.newest.as_ref())?, &look.truth.jobs);
    let is_stalled = |job: &u8| {
        let mut recent = jobs.log.iter().rev().take_while(|it| it.at >= since);
        history::common_line(look, *job).is_ok_and(|line| line.every.is_some())
            && view.job_record(&role_of(*job)).and_then(|it| it.progress?.paused_ms).is_none()
            && !recent.any(|it| it.job == *job && matches!(it.record, Record::Started(..) | Record::Ended(_)))
    };
    let job = jobs.hosts.values().flat_map(|host| host.crontab.keys().copied()).find(is_stalled)?;
    Some(format!("{} stands still", role_of(job)))
}

/// The context of one check. `history` does not yet include the record or progress under test.
pub(super) struct Case<'a> {
    look: Look<'a>,
    history: &'a History,
    tally: &'a mut Tally,
}

/// One invariant, with what it remembers of one job.
pub(super) trait Rule: Debug + Default {
    const NAME: &'static str;
    /// Whether its time limits apply only to jobs that report their failures.
    const NEEDS_HOOK: bool = false;

    /// Checks an action of a program, a hook or an operator.
    fn record(&mut self, _: Case<'_>, _: Timestamp, _: Record) -> Result<(), String> {
        Ok(())
    }

    /// Checks the job's progress when a view changes it.
    fn progress(&mut self, _: Case<'_>, _: &Seen) -> Result<(), String> {
        Ok(())
    }

    /// Looks for what should have happened by now. `None` if the rule has no time limits.
    const OVERDUE: Option<Overdue<Self>> = None;
}

type Overdue<R> = fn(&mut R, &History, Calm, Timestamp) -> Result<(), String>;

/// Applies a rule to each job.
#[derive(Debug, Default)]
pub(super) struct EachJob<R> {
    jobs: BTreeMap<u8, (History, R)>,
    records_read: usize,
    newest: BTreeMap<ClusterId, Token>,
    /// When each process first had a lease, the right to act for its cluster.
    acts_since: BTreeMap<usize, Timestamp>,
    next_look: Timestamp,
    tally: Tally,
}

impl<R: Rule> Observer for EachJob<R> {
    reported_as!(R::NAME);

    fn inflicted(&mut self, _: Look<'_>, fault: &Fault) {
        match fault {
            Fault::Job(line) => {
                let (history, _) = self.jobs.entry(line.job).or_default();
                history.had_hook |= line.on_failure;
                history.lacked_hook |= !line.on_failure;
                history.was_service |= line.every.is_none();
                history.calm = None;
            }
            Fault::RemoveJob { job, .. } => self.jobs.entry(*job).or_default().0.calm = None,
            // No command excuses a delay.
            Fault::Roles { .. } => {}
            _ => self.jobs.values_mut().for_each(|(history, _)| history.calm = None),
        }
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if self.jobs.is_empty() {
            return Ok(());
        }
        self.judge(look, by)
            .map_err(|(job, text)| look.truth.conditions.explain(format!("{}: {text}", role_of(job))))
    }
}

impl<R: Rule> EachJob<R> {
    fn judge(&mut self, look: Look<'_>, by: usize) -> Result<(), (u8, String)> {
        for Logged { at, job, record, .. } in
            look.truth.jobs.unread(&mut self.records_read, look.lineage_of(by))
        {
            let (history, rule) = self.jobs.entry(job).or_default();
            rule.record(Case { look, history, tally: &mut self.tally }, at, record)
                .map_err(|text| (job, text))?;
            history.note(at, record);
        }
        if !self.acts_since.contains_key(&by) && look.processes[by].may_act(look.now) {
            self.acts_since.insert(by, look.now);
        }
        if let Some(view) = look.processes[by].view()
            && self.newest.get(&view.cluster()) < Some(&view.token())
        {
            self.newest.insert(view.cluster(), view.token());
            self.judge_view(look, view)?;
        }
        if let Some(overdue) = R::OVERDUE
            && look.now >= self.next_look
        {
            self.next_look = look.now + look.scenario.member_timeout / 4;
            for (job, (history, rule)) in &mut self.jobs {
                if R::NEEDS_HOOK && !history.had_hook {
                    continue;
                }
                if let Some(calm) = self.tally.admit(history.follow_calm(look, *job)) {
                    overdue(rule, history, calm, look.now).map_err(|text| (*job, text))?;
                }
            }
        }
        Ok(())
    }

    fn judge_view(&mut self, look: Look<'_>, view: &View) -> Result<(), (u8, String)> {
        let proposer = look.process_of(&view.coordinator().id);
        let acts_since = proposer.and_then(|index| self.acts_since.get(&index).copied());
        for (job, (history, rule)) in &mut self.jobs {
            let job_record = view.job_record(&role_of(*job)).cloned().unwrap_or_default();
            let Some((schedule, progress)) = job_record.schedule.zip(job_record.progress) else {
                // A new cluster may still restore the job, so its first progress is judged instead.
                if history.seen.take_if(|old| old.cluster == view.cluster()).is_some()
                    && self.tally.admit(history.keeps_state(look, view.cluster())).is_some()
                {
                    return Err((*job, "the cluster has lost its pause and its counts".into()));
                }
                continue;
            };
            if history
                .seen
                .is_some_and(|old| old.progress == progress || old.progress.version > progress.version)
            {
                if history.seen.is_some_and(|old| old.cluster == view.cluster()) {
                    history.backups = Backups::now(look, view);
                }
                continue;
            }
            let new = Seen {
                job: *job,
                cluster: view.cluster(),
                period_ms: period_ms(&schedule),
                progress,
                acts_since,
                // The status hides the pause with which a crontab holds a job back.
                has_operators_pause: view
                    .job(&role_of(*job))
                    .progress()
                    .is_some_and(|it| it.paused_ms.is_some()),
                taken_ms: edits::taken_by_another(view, *job),
            };
            rule.progress(Case { look, history, tally: &mut self.tally }, &new)
                .map_err(|text| (*job, text))?;
            history.see(look.now, new);
            history.backups = Backups::now(look, view);
        }
        Ok(())
    }
}
