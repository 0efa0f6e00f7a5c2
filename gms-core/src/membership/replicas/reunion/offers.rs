//! Saves the schedules of a cluster that fell apart before it could meet this one.
//!
//! Its replicas return one by one, as after a power cut, and join the cluster that works. Only their
//! snapshots still have its pauses and open runs. So each joiner *offers* those jobs to the coordinator,
//! which [copies](super::schedules) them as in a reunion.
//!
//! The hard case is a snapshot that is merely old, because this cluster has continued the joiner's.
//! The records of the earlier members show that: their seats, and where they last had a lease.

use std::collections::BTreeMap;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::Member;
use crate::message::NoteBody;
use crate::model::roles::job::{Class, JobRecord};
use crate::model::token::Token;
use crate::seeds::{SeedList, SeedName};
use crate::snapshot::{Snapshot, Summary};
use crate::time::Timestamp;
use crate::view::roles::decoded::{JobChange, SCHEDULES_MAX};
use crate::view::{View, ViewId};

use super::FRESH_FOR;
use super::schedules::CopiedSchedules;

/// For how many member timeouts a joiner repeats its offer.
const OFFERS_FOR: u32 = 12;

/// The jobs that a joiner offers, or that the coordinator has been offered.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    jobs: BTreeMap<String, JobRecord>,
    copied: CopiedSchedules,
    until: Timestamp,
    send_at: Timestamp,
}

impl Offer {
    /// Returns what a new member has to offer. `voters` are those of the cluster that its `snapshot` is from.
    //= docs/protocol.md#rp-42
    pub(crate) fn of(facts: &Facts, snapshot: &Snapshot, voters: &SeedList) -> Option<Self> {
        planted!(JoinersDropPauses => return None);
        let (view, former) = (&facts.view, snapshot.last_lease?.cluster);
        let schedules = snapshot.schedules.as_ref().filter(|it| !it.is_distrusted())?;
        let former_token =
            |it: &Member| Some(it.lineage().last_lease.filter(|it| it.cluster == former)?.token);
        let was_voter = |it: &Member| {
            it.seat_number().is_some_and(|seat| voters.seat(&SeedName::personal(seat)).is_some())
        };
        let earlier = (0..view.place(&facts.me.id)?).map(|place| view.at(place));

        // Such a voter has already brought its snapshot here, or to a cluster in between.
        let has_gone_on =
            earlier.clone().any(|it| was_voter(&it.member) && former_token(&it.member).is_none());
        // The voters restore the newest schedules.
        let newest = view.records().max_by_key(|it| Summary::schedules_token(it))?;
        let will_restore = !view.has_own_schedules() && former_token(newest).is_some();
        if view.cluster() == former || will_restore {
            return None;
        }
        let known = earlier.clone().filter_map(|it| former_token(&it.member)).max().unwrap_or(Token::NONE);
        // Founders from that cluster have continued its runs, or have reported a gap.
        let only_pauses = has_gone_on
            || earlier.clone().any(|it| it.joined_in == ViewId(1) && former_token(&it.member).is_some());
        let may_lack_runs = only_pauses || schedules.is_from_disk && !schedules.is_durable;
        // A pause from after this cluster's start shows that the two ran side by side.
        let pauses_from_ms = if has_gone_on { view.cluster().birth()? / 1000 } else { 0 };
        let jobs = schedules.rows.iter().filter_map(|row| {
            let (role, mut record) = JobChange::read_schedule(row)?;
            let progress = record.progress.as_mut().filter(|it| it.revision > known)?;
            if may_lack_runs {
                progress.restart_after_gap(facts.clock.unix_us(facts.now) / 1000);
            }
            (!only_pauses || progress.paused_ms >= Some(pauses_from_ms)).then(|| (role.to_owned(), record))
        });
        let until = facts.now + facts.timing().member_timeout * OFFERS_FOR;
        Some(Self { jobs: jobs.collect(), until, ..Self::default() })
    }

    /// Sends the coordinator the jobs that the view still lacks, in whole or in part.
    pub(crate) fn send(&mut self, facts: &Facts, out: &mut Outbox) {
        let missing = self.missing(facts.now, &facts.view);
        if missing.is_empty() || facts.now < self.send_at {
            return;
        }
        self.send_at = facts.now + facts.timing().member_timeout / 2;
        for JobChange { role, .. } in missing {
            let state = Some((Class::Schedule, self.jobs[&role].clone()));
            if let Some(row) = (JobChange { role, state }).row() {
                out.note(facts.view.coordinator().id, NoteBody::Schedule(row));
            }
        }
    }

    /// Adds a job that a joiner has sent.
    pub(crate) fn handle_row(&mut self, facts: &Facts, row: &str) {
        let Some((role, record)) = JobChange::read_schedule(row) else { return };
        if self.jobs.len() < SCHEDULES_MAX {
            self.jobs.insert(role.into(), record);
        }
        self.until = self.until.max(facts.now + facts.timing().member_timeout * FRESH_FOR);
    }

    /// Returns the changes that the view after `view` needs. Call it for each view.
    pub(crate) fn missing(&mut self, now: Timestamp, view: &View) -> Vec<JobChange> {
        if now >= self.until {
            *self = Self::default();
            return Vec::new();
        }
        self.copied.missing(view, self.jobs.iter().map(|(role, record)| (role.as_str(), record)))
    }
}
