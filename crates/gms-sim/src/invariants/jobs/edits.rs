//! Invariant: an edit of an unnamed line, host by host, runs nothing twice (sc-19 in `docs/protocol.md`).
//!
//! The edit makes a second job. No scheduled time may start under both names, and their runs must not overlap.
//!
//! The cluster can tell that the two are *versions* of one line only if it knew that the hosts had the old
//! one. So the check begins once all hosts have had the same version for a while. It ends when the cluster may
//! have lost that knowledge, or a host gets a new name.

use std::collections::BTreeSet;

use gms_core::member::ClusterId;
use gms_core::roles::Order;
use gms_core::{Timestamp, View};

use crate::coverage::{Exemption, Tally};
use crate::jobs::{Logged, Record, UNNAMED, role_of};
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

use super::history::{can_schedule, common_line, limit};

#[derive(Debug, Default)]
pub(in crate::invariants) struct EditsRunOnce {
    /// Since when all hosts have had one version, without a fault.
    agrees_since: Option<Timestamp>,
    /// The cluster that must know which version each host has had.
    informed: Option<ClusterId>,
    /// The newest slot that has started, and its version.
    newest: Option<(u64, u8)>,
    running: BTreeSet<u8>,
    has_line: bool,
    records_read: usize,
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for EditsRunOnce {
    reported_as!("an edit runs nothing twice");

    fn inflicted(&mut self, _: Look<'_>, fault: &Fault) {
        self.agrees_since = None;
        match fault {
            Fault::Job(line) => self.has_line |= UNNAMED.contains(&line.job),
            Fault::NameHost { .. } => self.informed = None,
            _ => {}
        }
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if !self.has_line {
            return Ok(());
        }
        if look.now >= self.next_look {
            self.next_look = look.now + look.scenario.member_timeout / 4;
            self.follow(look);
        }
        let mut records =
            look.truth.jobs.unread(&mut self.records_read, look.lineage_of(by)).collect::<Vec<_>>();
        records.retain(|it| UNNAMED.contains(&it.job));
        records.into_iter().try_for_each(|logged| self.note(logged))
    }
}

impl EditsRunOnce {
    fn follow(&mut self, look: Look<'_>) {
        let cluster = look.acting_view().map(|view| view.cluster());
        if cluster.is_some() && cluster != self.informed {
            self.informed = None;
        }
        if have_one_version(look).is_err() {
            self.agrees_since = None;
            return;
        }
        let since = *self.agrees_since.get_or_insert(look.now);
        if look.now > since + limit(look, since, 4) {
            self.informed = cluster;
        }
    }

    fn note(&mut self, Logged { job, record, .. }: Logged) -> Result<(), String> {
        match record {
            // Either makes the cluster forget who has removed the job.
            Record::Ordered(Order::Resume) | Record::Forgot => self.informed = None,
            Record::Ended(_) => _ = self.running.remove(&job),
            Record::Started(run, _) if !run.is_manual => {
                let repeated = self.newest.filter(|(slot_ms, _)| *slot_ms == run.slot_ms).map(|(_, job)| job);
                let rival = self.running.iter().copied().chain(repeated).find(|other| *other != job);
                self.newest = self.newest.max(Some((run.slot_ms, job)));
                self.running.insert(job);
                if self.tally.admit(Exemption::Unlisted.when(self.informed.is_none())).is_some()
                    && let Some(rival) = rival
                {
                    return Err(format!("{} repeats or overlaps {}: {run:?}", role_of(job), role_of(rival)));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Whether every host reports a crontab with the same version of the line, and is heard.
fn have_one_version(look: Look<'_>) -> Result<(), Exemption> {
    can_schedule(look, |_| true)?;
    let jobs = &look.truth.jobs;
    Exemption::NoWorker.when(jobs.daemons.len() != jobs.hosts.len())?;
    let mut version = None;
    for daemon in jobs.daemons.values() {
        Exemption::Unlisted.when(daemon.name.is_none())?;
        Exemption::NoWorker.when(!look.serves(daemon.members[0]))?;
        Exemption::UnequalFiles.when(daemon.tasks.values().any(|task| task.is_retired))?;
        let own = daemon.tasks.values().map(|task| task.line.job).find(|job| UNNAMED.contains(job));
        version = Some(own.ok_or(Exemption::UnequalFiles)?);
    }
    common_line(look, version.ok_or(Exemption::NoWorker)?).map(drop)
}

/// For a version of the unnamed line, returns the newest slot that another version has taken.
pub(super) fn taken_by_another(view: &View, job: u8) -> Option<u64> {
    if !UNNAMED.contains(&job) {
        return None;
    }
    let others =
        UNNAMED.filter(|other| *other != job).filter_map(|other| view.job_record(&role_of(other))?.progress);
    others.filter_map(|it| it.running.or_else(|| Some(it.last_result()?.0))).map(|run| run.slot_ms).max()
}
