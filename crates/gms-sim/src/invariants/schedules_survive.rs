//! Invariant: a cron job's history survives the loss of its cluster, or the loss is reported.
//!
//! GMS has no durable log. If most voters (`seeds`) restart, they bootstrap, or *found*, a new
//! cluster from their snapshots. A snapshot is intact if its process kept running, or if
//! the option for durable schedules synced it to disk.
//!
//! With intact snapshots at a majority, no scheduled time may be lost, unless the wait for those
//! voters runs out. Otherwise the job's replicated record, `Progress`, must show the lost period as
//! a gap, if any voter present remembers the job (sc-8 and sc-9 in `docs/protocol.md`).

use std::collections::{BTreeMap, BTreeSet};

use gms_core::member::{ClusterId, Member};
use gms_core::roles::Progress;
use gms_core::seeds::SeedList;
use gms_core::{Timestamp, View};

use crate::client::job::{JOB, period_ms, through_ms};
use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

use super::progress::quiet_since;

/// For how many member timeouts a schedule waits for missing snapshots: without and with durability.
pub(crate) const WAITS: [u32; 2] = [12, 60];

/// The newest progress that any member has installed.
#[derive(Debug)]
struct Newest {
    cluster: ClusterId,
    schedule: String,
    progress: Progress,
    is_durable: bool,
    seeds: SeedList,
}

/// Judges the first progress of each cluster.
#[derive(Debug, Default)]
pub(crate) struct SchedulesSurvive {
    newest: Option<Newest>,
    /// The seeds that have held the schedule under the newest seed list. Each has the start time of
    /// its process, which reveals a restart.
    witnesses: BTreeMap<Host, Timestamp>,
    clusters: BTreeSet<ClusterId>,
    /// The start times of the clusters that were founded since the newest progress.
    foundings: Vec<Timestamp>,
    tally: Tally,
}

impl Observer for SchedulesSurvive {
    reported_as!("a schedule survives a founding, or shows its gap");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let has_job = || look.truth.clients.iter().any(|client| client.job.is_some());
        let Some(view) = process.view().filter(|_| has_job()) else { return Ok(()) };
        if self.clusters.insert(view.cluster()) {
            self.foundings.push(look.now);
        }
        // The job's record is part of the replicated state (the view).
        let record = view.role_mark(JOB).unwrap_or_default();
        let Some((schedule, progress)) = record.schedule.zip(record.progress) else { return Ok(()) };
        if self.newest.as_ref().is_none_or(|old| {
            (old.progress.version, old.seeds.stamp()) <= (progress.version, view.seeds().stamp())
        }) {
            let (cluster, seeds) = (view.cluster(), view.seeds().clone());
            let new = Newest { cluster, schedule, progress, is_durable: view.has_durable_schedules(), seeds };
            let old = self.newest.take();
            if let Some(old) = old.as_ref().filter(|old| old.cluster != cluster) {
                self.judge(look, view, old, &new).map_err(|text| look.truth.conditions.explain(text))?;
            }
            if old.as_ref().is_none_or(|old| old.cluster != cluster) {
                self.foundings.clear();
            }
            if old.is_some_and(|old| !old.seeds.has_names_of(&new.seeds)) {
                self.witnesses.clear();
            }
            self.newest = Some(new);
            if view.is_voter(&process.member.id) {
                self.witnesses.insert(process.host, process.born_at);
            }
        }
        Ok(())
    }
}

impl SchedulesSurvive {
    fn judge(&mut self, look: Look<'_>, view: &View, old: &Newest, new: &Newest) -> Result<(), String> {
        let period = period_ms(&new.schedule);
        let lost = (new.progress.from_ms / period).saturating_sub(through_ms(&old.progress) / period);
        let (are_replicas, is_same_list) =
            (look.truth.replicas.is_some(), old.seeds.has_names_of(&new.seeds));
        let has_changed = old.schedule != new.schedule || !is_same_list && !are_replicas;
        if self.tally.admit(Exemption::Churn.when(has_changed)).is_none() || lost == 0 {
            return Ok(());
        }
        let runs_on = |host: &Host| {
            let born_at = self.witnesses.get(host).copied();
            look.processes.iter().any(|it| it.host == *host && it.exists() && Some(it.born_at) == born_at)
        };

        let was_turned_off = look.has_had(|fault| matches!(fault, Fault::DurableSchedules { on: false, .. }));
        let is_durable = old.is_durable && !was_turned_off;
        let is_intact = |host: &Host| runs_on(host) || is_durable && look.truth.disks.has_schedules(*host);
        let host_of = |member: &Member| look.process_of(&member.id).map(|index| look.processes[index].host);
        // A replica founds a cluster alone. `gms bootstrap` must not do that beside an intact majority.
        let is_founded = !is_same_list && new.seeds.len() == 1;
        let seeds = if is_founded { &old.seeds } else { &new.seeds };
        let saw_command = |host: &Host| {
            let process = look.processes.iter().rfind(|it| it.host == *host && it.exists());
            process.is_some_and(|it| {
                look.faults_since(it.born_at).any(|it| matches!(it, Fault::Bootstrap { .. }))
            })
        };
        let intact =
            look.hosts_of(seeds).filter(|host| is_intact(host) && (!is_founded || saw_command(host))).count();
        // A joiner's snapshot comes too late for the view that lets it in.
        let earlier = || view.members().iter().filter(|m| m.joined_in < view.id()).map(|m| &*m.member);
        let present =
            earlier().filter(|it| view.is_voter(&it.id)).filter_map(host_of).filter(is_intact).count();
        let t = look.scenario.member_timeout;
        // Subtract an eighth for clocks that drift.
        let wait = t * WAITS[usize::from(is_durable)] * 7 / 8;
        let has_waited = self.foundings.first().is_some_and(|first| look.now >= *first + wait);
        let could_fetch =
            2 * present > seeds.len() && quiet_since(look).is_ok_and(|since| look.now > since + t * 6);
        if 2 * intact > seeds.len() && (!has_waited || could_fetch) {
            let all = seeds.len();
            return Err(format!("{lost} slots are lost, though {intact} of {all} seeds remember them"));
        }
        // A replica keeps its copy when it loses its vote.
        let has_copy = are_replicas
            && is_durable
            && earlier().filter_map(host_of).any(|host| look.truth.disks.had_schedules(host));
        // A cluster in between may have known nothing, and its snapshots say so.
        let is_known = (present > 0 || has_copy) && self.foundings.len() == 1;
        if new.progress.gap.is_some_and(|gap| gap.until_ms >= new.progress.from_ms) {
            Ok(())
        } else if is_known {
            Err(format!("{lost} slots are lost, and no gap shows it: {:?}", new.progress))
        } else {
            self.tally.exempt(Exemption::NoSnapshot);
            Ok(())
        }
    }
}
