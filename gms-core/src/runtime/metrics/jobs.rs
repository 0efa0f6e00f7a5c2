//! The metrics of each job. Their label is `role`, because Prometheus sets `job` itself.

use std::collections::BTreeMap;

use super::{CONTACTS_VIEW_MAX, Kind, List, Value, flag, number};
use crate::event::Status;
use crate::roles::JobStatus;

impl List {
    pub(super) fn jobs(&mut self, status: &Status) {
        // An outdated view must neither raise an alert nor name a second owner.
        let view = status.view.as_deref().filter(|_| !status.is_stale());
        let is_mine = |job: &JobStatus<'_>| job.owner.is_some_and(|owner| owner.id == status.me.id);
        let mut jobs = Vec::new();
        if let Some(view) = view {
            let tells_all = view.len() <= CONTACTS_VIEW_MAX || view.is_holder(&status.me.id);
            let labelled = |name: String| (view.group_of(&name).unwrap_or(&name).to_owned(), view.job(&name));
            jobs.extend(
                view.job_names().into_iter().map(labelled).filter(|(_, job)| tells_all || is_mine(job)),
            );
        }
        let mut each = |name, kind, help, value: &dyn Fn(&JobStatus<'_>) -> Option<f64>| {
            // The shards of a group add up to one sample.
            let mut sums = BTreeMap::new();
            for (role, value) in jobs.iter().filter_map(|(role, job)| Some((role, value(job)?))) {
                *sums.entry(role).or_insert(0.0) += value;
            }
            let samples = sums.into_iter().map(|(role, sum)| (role.clone(), Value::Number(sum)));
            self.many((name, kind, "role"), help, samples.collect());
        };
        each("gms_job_owned", Kind::Gauge, "1 if this member owns the job.", &|job| Some(flag(is_mine(job))));
        each("gms_job_ownerless", Kind::Gauge, "1 if no member owns the job.", &|job| {
            Some(flag(job.owner.is_none()))
        });
        each(
            "gms_job_failing",
            Kind::Gauge,
            "1 if the program keeps failing or is suspended, or if its last scheduled run failed.",
            &|job| Some(flag(job.is_failing())),
        );
        each("gms_job_restarts", Kind::Gauge, "Restarts of the program by its present candidates.", &|job| {
            Some(number(job.restarts()))
        });
        each(
            "gms_job_next_run_timestamp_seconds",
            Kind::Gauge,
            "When the next scheduled run is due, in Unix time.",
            &|job| Some(number(job.progress()?.next_ms?) / 1e3),
        );
        each(
            "gms_job_missed_runs_total",
            Kind::Counter,
            "Scheduled runs that were skipped since the schedule began.",
            &|job| Some(number(job.progress()?.missed)),
        );
    }
}
