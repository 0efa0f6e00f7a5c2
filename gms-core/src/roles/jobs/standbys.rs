//! Decides whether status should miss a job's hosts when they go.
//!
//! A job that had two hosts is a problem once it has fewer. The view records the second host as
//! soon as it appears, because a power cut can take all hosts at once and leaves no time for that.
//!
//! The hard case is a host that withdraws in good order. A program that closes its own role has
//! finished, and must raise no alarm. But a bad deployment also stops `gms lead` in good order, on
//! one host after another. So `gms lead` declares its job a *service*, which is missed unless it
//! reports that its program has finished.

use std::collections::BTreeMap;

use crate::member::{Member, MemberId};
use crate::model::roles::candidacy::Report;
use crate::model::roles::crontab::{CRONTAB_PREFIX, Hold};
use crate::model::roles::job::{Cause, JobRecord};
use crate::roles::failover::has_two_hosts;

use super::{JobInputs, NextJobs};

impl<'a> NextJobs<'a> {
    /// Returns the jobs that have a standby after the change, and whose state does not say so yet.
    //= docs/protocol.md#ro-17
    pub(super) fn new_standbys(&self) -> Vec<&'a str> {
        planted!(StandbysAreNotedLate => return Vec::new());
        let view = &self.facts.view;
        // A job that is leaving its crontab needs no standby.
        let lacks_it = |record: &JobRecord| !record.had_standby && record.hold() == Hold::Free;
        // Count the candidates in one pass. Searching all members for each job would slow every view.
        let mut counts = BTreeMap::<&str, usize>::new();
        for &host in &self.hosts {
            let requests = self.requests.of(&host.id);
            for (index, request) in host.roles.iter().enumerate() {
                // A service has no state while all its hosts have been unfit from the start.
                let is_service = || {
                    requests.details().get(&index).is_some_and(|it| it.is_service)
                        && !request.role.starts_with(CRONTAB_PREFIX)
                };
                if view.job_record(&request.role).map_or_else(is_service, lacks_it) {
                    *counts.entry(request.role.as_str()).or_default() += requests.candidates(index).len();
                }
            }
        }
        counts
            .into_iter()
            .filter(|(role, count)| *count > 1 && self.has_standby(role))
            .map(|it| it.0)
            .collect()
    }

    /// Records whether the job should have a standby. `is_wanted` means that it keeps a candidate.
    //= docs/protocol.md#ro-17
    pub(super) fn follow_standbys(
        &self,
        role: &str,
        record: &mut JobRecord,
        inputs: &JobInputs<'_>,
        is_wanted: bool,
    ) {
        let forgets = inputs.updates.values().any(|update| update.forgets_standbys);
        let is_recorded = (record.had_standby || inputs.inherited == Some(true)) && !forgets;
        // The job's record may not show the standby yet that this change takes away.
        let had_one = is_recorded || self.facts.view.has_standby(role);
        // A close may be a mere restart, and must not hide that another host has failed.
        let is_planned = self.ends_as_planned(role, record, inputs)
            && (forgets || !self.facts.view.has_lost_standbys(role));
        record.had_standby = had_one && !is_planned || self.has_standby(role);
        record.others_finished =
            !record.had_standby && if is_planned { is_wanted } else { record.others_finished };
    }

    fn has_standby(&self, role: &str) -> bool {
        has_two_hosts(self.hosts.iter().copied(), self.requests, role)
    }

    /// Whether members quit the job in this change, and all of them have finished.
    fn ends_as_planned(&self, role: &str, record: &JobRecord, inputs: &JobInputs<'_>) -> bool {
        if inputs.quitters.is_empty() || record.schedule.is_some() || role.starts_with(CRONTAB_PREFIX) {
            return false;
        }
        let view = &self.facts.view;
        // A client also closes its claim after it has lost its turn. While another member keeps the
        // role, the cause is that of an earlier turn, and says nothing about the quitters.
        let goes_on = view.owner_record(role).is_some_and(|owner| !inputs.quitters.contains(&owner.id));
        let has_ended_badly = matches!(
            record.cause,
            Some(Cause::Failed | Cause::Unhealthy | Cause::ClientLost | Cause::Crashed | Cause::Unreachable)
        );
        let has_finished = |id: &MemberId| {
            !self.is_lost(id, inputs)
                && view.member(id).is_some_and(|old| self.has_finished(old, role, inputs))
        };
        (goes_on || !has_ended_badly) && inputs.quitters.iter().all(has_finished)
    }

    /// Whether a member that withdraws has finished. `old` is its last record with the job.
    fn has_finished(&self, old: &Member, role: &str, inputs: &JobInputs<'_>) -> bool {
        let Some(index) = old.job_index(role) else { return false };
        let requests = self.facts.view.requests().of(&old.id);
        let candidates = requests.candidates(index);
        if candidates.first().is_some_and(|it| it.report == Report::finished())
            || inputs.updates.get(&old.id).is_some_and(|update| update.forgets_standbys)
        {
            return true;
        }
        let is_client = old.kind_at(index).is_client;
        // A client can't set that flag, but `gms lead --at` gives a label.
        let is_service = requests.details().get(&index).is_some_and(|details| details.is_service)
            || is_client && candidates.iter().any(|it| it.label.is_some());
        // A client whose member goes has not chosen to stop.
        let is_stranded = is_client && (self.change.removes(&old.id) || self.is_leaving(&old.id));
        !is_service
            && !is_stranded
            && candidates.iter().all(|it| it.schedule.is_none() && it.report.cause().is_none())
    }
}
