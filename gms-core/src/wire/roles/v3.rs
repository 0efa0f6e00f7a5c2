//! Encodes what wire version 3 adds to job state and to candidates.
//!
//! A [`JobRecord`] travels in the membership view, and builds of different ages must all read it.
//! So a value starts with its version 2 encoding, whose readers ignore trailing bytes. Then come
//! optional *fields*, each with a one-byte tag, a one-byte length and a value. Job updates and
//! candidates (would-be owners of a role) grow in the same way.
//!
//! An older build may propose the next view, and so rewrite the state. It copies unknown fields
//! unchanged, so a new field needs no new version. But that field must stay correct when the older
//! build changes the data around it.
//!
//! A job's *progress* tracks the scheduled runs. An *entry* is the owner's update to it, an *order*
//! is an operator's command, and a *notice* is a queued failure notification.

mod ends;
mod layout;

use crate::model::roles::candidacy::{Candidacy, JobFindings, Report};
use crate::model::roles::crontab::{CrontabEdit, CrontabReport, FLAWED_MAX, HOSTS_MAX};
use crate::model::roles::job::{
    Accepted, Cause, Entry, Gap, JobRecord, JobUpdate, Notice, OrderStamps, Outcome, Progress, Retry, Run,
};
use crate::wire::decode::{read_large_value, read_value, value_bytes};
use crate::wire::fields::{fields, value_of, write_field};

/// Maximum size of a job's encoded state, with all fields, in the view's role table.
pub(crate) const JOB_ROW_BYTES_MAX: usize = 1_536;

// The tags of a job record's fields. `job_record_bytes` shows which value each one carries.
const REVISION: u8 = 1;
const PAUSED: u8 = 2;
const REQUESTED: u8 = 3;
const GAP: u8 = 4;
const ACKNOWLEDGED: u8 = 5;
const EARLIER: u8 = 6;
const RETRY: u8 = 7;
const SUCCEEDED: u8 = 8;
const NOTICES: u8 = 9;
const RUNNING: u8 = 10;
const LAST: u8 = 11;
const RAN_ON: u8 = 12;
const PASSED: u8 = 13;
/// The end of the period that each queued notification covers. It is keyed by the notification's
/// number, because a snapshot of 0.1.3 may have spans of notifications that are gone.
const NOTICE_SPANS: u8 = 14;
const HAD_STANDBY: u8 = 20;
const OTHERS_FINISHED: u8 = 21;
/// An older proposer leaves it alone when it applies an order. That only lets a late order pass, as it does itself.
const ORDER_STAMPS: u8 = 22;
/// An older proposer leaves it out of new jobs, so that none of them counts as an edit.
const GENERATION: u8 = 23;
/// It names its run, because an older proposer keeps it through later runs.
const ACCEPTED: u8 = 24;

// Snapshots of 0.1.4 record crontabs in these three.
const ORIGIN: u8 = 30;
const OLD_VERSIONS: u8 = 31;
const OLD_HOSTS: u8 = 32;
/// Whether the job is being moved, and whether it was last moved, to balance jobs across hosts.
const SPREAD: u8 = 33;
const LISTING: u8 = 34;
const HOSTS: u8 = 35;

const CANDIDATE_CRONTAB: u8 = 1;
const CANDIDATE_EDIT: u8 = 2;
const CANDIDATE_FINDINGS: u8 = 3;

/// The number of the notification that the owner confirms as delivered.
const UPDATE_NOTICED: u8 = 1;
const UPDATE_ORDER: u8 = 2;
const UPDATE_FORGETS_STANDBYS: u8 = 10;
const UPDATE_ORDER_GIVEN_IN: u8 = 11;
const UPDATE_FORGET_GIVEN_IN: u8 = 12;

/// The fields of a [`Run`] that version 2 does not encode.
type Details = (bool, u32, u32, u64, u64);

const fn split_run(run: Run) -> (layout::Run, Details) {
    // `ends` writes `took_ms`.
    let Run { slot_ms, attempt, turn, missed, is_manual, failures, stops, started_ms, ended_ms, took_ms: _ } =
        run;
    (layout::Run { slot_ms, attempt, turn, missed }, (is_manual, failures, stops, started_ms, ended_ms))
}

/// A [`Notice`] in its field: the number, scheduled time, attempt, outcome and count.
type PlainNotice = (u32, u64, u32, Outcome, u32);

fn split_notice(notice: Notice) -> (PlainNotice, Option<(u32, u64)>) {
    let Notice { number, slot_ms, attempt, outcome, count, until_ms } = notice;
    ((number, slot_ms, attempt, outcome, count), until_ms.map(|ms| (number, ms)))
}

const fn with_details(run: Run, (is_manual, failures, stops, started_ms, ended_ms): Details) -> Run {
    Run { is_manual, failures, stops, started_ms, ended_ms, ..run }
}

/// Appends the fields of a schedule's progress, and returns the rest of it.
fn split_progress(bytes: &mut Vec<u8>, progress: Progress) -> layout::Progress {
    let Progress {
        version,
        from_ms,
        next_ms,
        running,
        last,
        finished,
        missed,
        interrupted,
        revision,
        paused_ms,
        requested_ms,
        gap,
        is_acknowledged,
        earlier,
        retry,
        succeeded_ms,
        notices,
        notices_made,
        // These come later, in `job_record_bytes`.
        accepted: _,
        passed_ms: _,
        stop_ms: _,
    } = progress;
    let notices = notices.into_iter().flatten().map(split_notice);
    let spans: Vec<_> = notices.clone().filter_map(|(_, span)| span).collect();
    let notices: Vec<_> = notices.map(|(plain, _)| plain).collect();
    let (running, running_details) = running.map(split_run).unzip();
    let [last, earlier] = [last, earlier].map(|it| it.map(|(run, outcome)| (split_run(run), outcome)));
    // `version` names the view that last changed the runs, and `revision` the view that last
    // changed any field. Readers take them as equal unless this field is present.
    write_field(bytes, REVISION, (revision > version).then_some(revision));
    write_field(bytes, PAUSED, paused_ms);
    write_field(bytes, REQUESTED, requested_ms);
    write_field(bytes, GAP, gap.map(|Gap { from_ms, until_ms }| (from_ms, until_ms)));
    write_field(bytes, ACKNOWLEDGED, is_acknowledged.then_some(true));
    write_field(bytes, EARLIER, earlier.map(|((run, details), outcome)| (run, outcome, details)));
    write_field(bytes, RETRY, retry.map(|Retry { at_ms, outcome }| (at_ms, outcome)));
    write_field(bytes, SUCCEEDED, succeeded_ms);
    write_field(bytes, NOTICES, (notices_made > 0).then_some((notices_made, notices)));
    write_field(bytes, NOTICE_SPANS, (!spans.is_empty()).then_some(spans));
    write_field(bytes, RUNNING, running_details);
    write_field(bytes, LAST, last.map(|((_, details), outcome)| (outcome, details)));
    // The base encoding lacks this outcome.
    let known = |outcome| if outcome == Outcome::Missed { Outcome::Interrupted } else { outcome };
    let last = last.map(|((run, _), outcome)| (run, known(outcome)));
    layout::Progress { version, from_ms, next_ms, running, last, finished, missed, interrupted }
}

/// Encodes a job's state with its fields, including the unknown ones that it was read with.
//= docs/protocol.md#wr-20
pub(in crate::wire) fn job_record_bytes(record: &JobRecord) -> Vec<u8> {
    let JobRecord {
        since_ms,
        last_owner,
        cause,
        schedule,
        progress,
        ran_on,
        had_standby,
        others_finished,
        unknown,
        listing,
        origin,
        hosts,
        is_spreading,
        orders,
        generation,
    } = record.clone();
    let bytes = &mut Vec::new();
    let plain_progress = progress.map(|it| split_progress(bytes, it));
    write_field(bytes, RAN_ON, ran_on);
    write_field(bytes, PASSED, progress.and_then(|it| it.passed_ms));
    write_field(bytes, HAD_STANDBY, had_standby.then_some(true));
    write_field(bytes, OTHERS_FINISHED, others_finished.then_some(true));
    progress.into_iter().for_each(|progress| ends::write_progress(bytes, progress));
    write_field(bytes, ORIGIN, origin);
    // Readers, also those of 0.2.0, drop a crontab's hosts unless this field comes first, even empty.
    write_field(bytes, OLD_VERSIONS, hosts.as_ref().map(|it| &it.old_versions));
    write_field(bytes, OLD_HOSTS, hosts.as_ref().map(|it| &it.old_hosts));
    let was_spread = cause == Some(Cause::Spread);
    write_field(bytes, SPREAD, (is_spreading || was_spread).then_some((is_spreading, was_spread)));
    write_field(bytes, LISTING, listing);
    write_field(bytes, HOSTS, hosts.as_ref().map(|it| &it.list).filter(|list| !list.is_empty()));
    // 0.2.0 writes it here too. Otherwise each change of proposer would rewrite the row.
    let has_stamps = orders != OrderStamps::default();
    write_field(bytes, ORDER_STAMPS, has_stamps.then_some((orders.newest, orders.dropped)));
    write_field(bytes, GENERATION, generation);
    let accepted = progress.and_then(|it| it.accepted);
    write_field(bytes, ACCEPTED, accepted.map(|Accepted { slot_ms, covers_stop }| (slot_ms, covers_stop)));
    bytes.extend(unknown);
    // The base encoding lacks that cause.
    let cause = if was_spread { Some(Cause::Released) } else { cause };
    let mut whole =
        value_bytes(&layout::JobRecord { since_ms, last_owner, cause, schedule, progress: plain_progress });
    whole.append(bytes);
    whole
}

/// Decodes a job's state. A snapshot from a cluster at wire version 2 has no fields.
pub(in crate::wire) fn read_job_record(bytes: &[u8]) -> Option<JobRecord> {
    let (record, rest) = read_value::<layout::JobRecord>(bytes)?;
    let mut record = record.into_model();
    read_job_record_fields(&mut record, rest);
    Some(record)
}

fn read_job_record_fields(record: &mut JobRecord, bytes: &[u8]) {
    for (tag, field) in fields(bytes) {
        match (tag, &mut record.progress) {
            (HAD_STANDBY, _) => record.had_standby = value_of(field) == Some(true),
            (OTHERS_FINISHED, _) => record.others_finished = value_of(field) == Some(true),
            (ORDER_STAMPS, _) => {
                let (newest, dropped) = value_of(field).unwrap_or_default();
                record.orders = OrderStamps { newest, dropped };
            }
            (GENERATION, _) => record.generation = value_of(field),
            (RAN_ON, _) => record.ran_on = value_of(field),
            (REVISION..=LAST | PASSED | NOTICE_SPANS | ACCEPTED, Some(progress)) => {
                read_progress_field(progress, tag, field);
            }
            (ends::STOP..=ends::TOOK, Some(progress)) => drop(ends::read_progress(progress, tag, field)),
            (ORIGIN..=HOSTS, _) => drop(read_crontab_field(record, tag, field)),
            _ => record.unknown.extend(field),
        }
    }
}

fn read_crontab_field(record: &mut JobRecord, tag: u8, field: &[u8]) -> Option<()> {
    match tag {
        ORIGIN => record.origin = value_of(field),
        OLD_VERSIONS => record.hosts.get_or_insert_default().old_versions = value_of(field)?,
        OLD_HOSTS => record.hosts.as_mut()?.old_hosts = value_of(field)?,
        LISTING => record.listing = value_of(field),
        HOSTS => record.hosts.as_mut()?.list = value_of(field).filter(|it: &Vec<_>| it.len() <= HOSTS_MAX)?,
        _ => {
            let was_spread: bool;
            (record.is_spreading, was_spread) = value_of(field)?;
            // `cause` says why the last owner lost the job, and `job_record_bytes` wrote `Spread`
            // as `Released`. In a stored row, an older build may have set another cause since.
            if was_spread && record.cause == Some(Cause::Released) {
                record.cause = Some(Cause::Spread);
            }
        }
    }
    Some(())
}

pub(in crate::wire) fn candidate_bytes(candidate: &Candidacy) -> Vec<u8> {
    let Candidacy { label, priority, preempts, schedule, report } = candidate.clone();
    let findings = JobFindings::write(&report);
    let Report { unfit, detail, restarts, last_exit, failing, stopped, crontab, findings: _ } = report;
    let report = layout::Report { unfit, detail, restarts, last_exit, failing, stopped };
    let mut bytes = value_bytes(&layout::Candidacy { label, priority, preempts, schedule, report });
    write_field(&mut bytes, CANDIDATE_CRONTAB, crontab.as_deref());
    let edit = crontab.as_ref().and_then(|it| it.edit.as_ref());
    write_field(&mut bytes, CANDIDATE_EDIT, edit.filter(|it| it.is_plain()));
    // A member limits a user's name only in its own clients' reports.
    write_field(&mut bytes, CANDIDATE_FINDINGS, findings.filter(|it| it.len() <= 200));
    bytes
}

pub(in crate::wire) fn read_candidate(bytes: &[u8]) -> Option<Candidacy> {
    let (candidate, rest) = read_value::<layout::Candidacy>(bytes)?;
    let mut candidate = candidate.into_model();
    let field = |wanted| fields(rest).find(|(tag, _)| *tag == wanted).map(|(_, field)| field);
    let edit = field(CANDIDATE_EDIT).and_then(value_of).filter(CrontabEdit::is_plain);
    let report = field(CANDIDATE_CRONTAB).and_then(value_of);
    candidate.report.crontab = report.map(|report| CrontabReport { edit, ..report }.into());
    let findings: Option<Vec<u8>> = field(CANDIDATE_FINDINGS).and_then(value_of);
    JobFindings::read(&mut candidate.report, findings.as_deref());
    Some(candidate)
}

fn read_progress_field(it: &mut Progress, tag: u8, field: &[u8]) -> Option<()> {
    match tag {
        REVISION => it.revision = it.version.max(value_of(field)?),
        PAUSED => it.paused_ms = value_of(field),
        REQUESTED => it.requested_ms = value_of(field),
        GAP => it.gap = value_of(field),
        ACKNOWLEDGED => it.is_acknowledged = value_of(field)?,
        EARLIER => {
            it.earlier = value_of(field)
                .map(|(run, outcome, more)| (with_details(layout::Run::into_model(run), more), outcome))
        }
        PASSED => it.passed_ms = value_of(field),
        ACCEPTED => {
            let (slot_ms, covers_stop) = value_of(field)?;
            it.accepted = Some(Accepted { slot_ms, covers_stop });
        }
        RETRY => it.retry = value_of(field),
        SUCCEEDED => it.succeeded_ms = value_of(field),
        NOTICES => {
            let (made, notices): (u32, Vec<PlainNotice>) = value_of(field)?;
            let mut notices = notices.into_iter().map(|it| Notice::new(it.0, it.1, it.2, it.3, it.4));
            (it.notices_made, it.notices) = (made, std::array::from_fn(|_| notices.next()));
        }
        NOTICE_SPANS => {
            let spans: Vec<(u32, u64)> = value_of(field)?;
            for notice in it.notices.iter_mut().flatten() {
                notice.until_ms =
                    spans.iter().find(|(number, _)| *number == notice.number).map(|(_, ms)| *ms);
            }
        }
        RUNNING => it.running = Some(with_details(it.running?, value_of(field)?)),
        _ => {
            let (outcome, more) = value_of(field)?;
            it.last = Some((with_details(it.last?.0, more), outcome));
        }
    }
    Some(())
}

pub(in crate::wire) fn update_bytes(update: &JobUpdate) -> Vec<u8> {
    let JobUpdate {
        entry,
        ended,
        is_orphaned,
        forget,
        forget_given_in,
        forgets_standbys,
        order,
        order_given_in,
    } = *update;
    // `ends` writes `took_ms`.
    let split = |Entry { turn, after, action, noticed, took_ms: _ }| ((turn, after, action), noticed);
    let (plain_entry, noticed) = entry.map(split).unzip();
    let mut bytes = value_bytes(&layout::JobUpdate { entry: plain_entry, ended, is_orphaned, forget });
    write_field(&mut bytes, UPDATE_NOTICED, noticed.filter(|noticed| *noticed > 0));
    write_field(&mut bytes, UPDATE_ORDER, order);
    write_field(&mut bytes, UPDATE_FORGETS_STANDBYS, forgets_standbys.then_some(true));
    write_field(&mut bytes, UPDATE_ORDER_GIVEN_IN, order_given_in);
    write_field(&mut bytes, UPDATE_FORGET_GIVEN_IN, forget_given_in);
    entry.into_iter().for_each(|entry| ends::write_entry(&mut bytes, entry));
    bytes
}

pub(in crate::wire) fn read_update(bytes: &[u8]) -> Option<JobUpdate> {
    let (update, rest) = read_value::<layout::JobUpdate>(bytes)?;
    let mut update = update.into_model();
    for (tag, field) in fields(rest) {
        match (tag, &mut update.entry) {
            (UPDATE_NOTICED, Some(entry)) => entry.noticed = value_of(field).unwrap_or(0),
            (UPDATE_FORGETS_STANDBYS, _) => update.forgets_standbys = value_of(field) == Some(true),
            (UPDATE_ORDER, _) => update.order = value_of(field),
            (UPDATE_ORDER_GIVEN_IN, _) => update.order_given_in = value_of(field),
            (UPDATE_FORGET_GIVEN_IN, _) => update.forget_given_in = value_of(field),
            (_, Some(entry)) => ends::read_entry(entry, tag, field),
            _ => {}
        }
    }
    Some(update)
}

impl CrontabReport {
    /// Encodes the report, for a client to send to its member.
    pub fn to_bytes(&self) -> Vec<u8> {
        [value_bytes(self), self.edit.as_ref().map(value_bytes).unwrap_or_default()].concat()
    }

    /// Decodes a report. Returns `None` if it is invalid.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let with_edit = read_large_value(bytes).map(|(report, edit)| Self { edit: Some(edit), ..report });
        with_edit
            .or_else(|| read_large_value::<Self>(bytes))
            .filter(|it| it.files().is_none_or(|files| files.flawed.len() <= FLAWED_MAX))
    }
}
