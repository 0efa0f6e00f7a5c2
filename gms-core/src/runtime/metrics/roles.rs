//! The metrics of each job. Their label is `role`, because Prometheus sets `job` itself.
//!
//! They come from the view. A *gap* is a period for which a restarted cluster can't tell whether
//! scheduled runs took place.
//!
//! A job runs on one member at a time, its *owner*. The *candidates* are those that offer to run
//! it. A *notice* reports a failed run, a missed run or a gap.

use super::{CONTACTS_VIEW_MAX, Kind, List, Value, flag, number};
use crate::event::Status;
use crate::model::small_map::SmallMap;
use crate::roles::{JobStatus, Progress};
use crate::view::View;

/// Each job with the value of its label.
type LabeledJobs<'a> = [(String, JobStatus<'a>)];

impl List {
    pub(super) fn jobs(&mut self, status: &Status) {
        // An outdated view must neither raise an alert nor name a second owner.
        let view = if status.is_stale() { None } else { status.view.as_deref() };
        let is_mine = |job: &JobStatus<'_>| job.owner.is_some_and(|owner| owner.id == status.me.id);
        let mut jobs = Vec::new();
        if let Some(view) = view {
            // To limit the time series of a large cluster, only its voters export every job. Other
            // members export the jobs that they own.
            let exports_all = view.len() <= CONTACTS_VIEW_MAX || view.is_voter(&status.me.id);
            let labelled = |name: String| (view.group_of(&name).unwrap_or(&name).to_owned(), view.job(&name));
            jobs.extend(
                view.job_names().into_iter().map(labelled).filter(|(_, job)| exports_all || is_mine(job)),
            );
        }
        let mut gauge = |name, help, value: &dyn Fn(&JobStatus<'_>) -> f64| {
            self.each(&jobs, (name, Kind::Gauge), help, &|job| Some(value(job)));
        };
        gauge("gms_job_owned", "1 if this member owns the job.", &|job| flag(is_mine(job)));
        gauge("gms_job_ownerless", "1 if no member owns the job.", &|job| flag(job.owner.is_none()));
        gauge(
            "gms_job_failing",
            "1 if the program keeps failing or is suspended, or has a failed last run or a gap that nobody has acknowledged.",
            &|job| flag(job.is_failing()),
        );
        gauge("gms_job_restarts", "Restarts of the program by its present candidates.", &|job| {
            number(job.restarts())
        });
        self.schedules(&jobs);
        self.one(
            "gms_schedules_durable",
            "1 if schedules survive the restart of all hosts.",
            flag(status.view.as_deref().is_some_and(View::has_durable_schedules)),
        );
    }

    fn schedules(&mut self, jobs: &LabeledJobs<'_>) {
        self.each(
            jobs,
            ("gms_job_missed_runs_total", Kind::Counter),
            "Scheduled runs that were skipped since the schedule began.",
            &|job| Some(number(job.progress()?.missed)),
        );
        self.each(
            jobs,
            ("gms_job_notices_total", Kind::Counter),
            "Failures, misses and gaps since the schedule began. A later good run hides none.",
            &|job| Some(job.progress()?.notices_made.into()),
        );
        let mut gauge = |name, help, value: fn(&Progress) -> Option<f64>| {
            self.each(jobs, (name, Kind::Gauge), help, &|job| value(&job.progress()?));
        };
        gauge(
            "gms_job_next_run_timestamp_seconds",
            "When the next scheduled run is due, in Unix time. Absent while the job is paused.",
            |it| if it.paused_ms.is_none() { it.next_ms.map(seconds) } else { None },
        );
        gauge("gms_job_run_start_timestamp_seconds", "When the attempt that is going started.", |it| {
            it.running
                .filter(|run| run.started_ms > 0 && run.ended_ms == 0)
                .map(|run| seconds(run.started_ms))
        });
        gauge("gms_job_last_success_timestamp_seconds", "When a run last succeeded.", |it| {
            it.succeeded_ms.map(seconds)
        });
        gauge("gms_job_last_duration_seconds", "How long the last attempt of the last run took.", |it| {
            it.last_result()?.0.duration_ms().map(seconds)
        });
        gauge("gms_job_paused", "1 if an operator has paused the schedule.", |it| {
            Some(flag(it.paused_ms.is_some()))
        });
        gauge(
            "gms_job_gap",
            "1 if a new cluster can't tell whether a scheduled time ran, until a good run or an acknowledgement.",
            |it| Some(flag(it.gap.is_some())),
        );
        gauge(
            "gms_job_known_since_timestamp_seconds",
            "The cluster can't tell what became of scheduled times up to this one.",
            |it| Some(seconds(it.from_ms)),
        );
    }

    fn each(
        &mut self,
        jobs: &LabeledJobs<'_>,
        (name, kind): (&'static str, Kind),
        help: &'static str,
        value: &dyn Fn(&JobStatus<'_>) -> Option<f64>,
    ) {
        // The shards of a group add up to one sample.
        let mut sums = SmallMap::new();
        for (role, value) in jobs.iter().filter_map(|(role, job)| Some((role, value(job)?))) {
            *sums.entry(role).or_insert(0.0) += value;
        }
        let samples = sums.into_iter().map(|(role, sum)| (role.clone(), Value::Number(sum)));
        self.many((name, kind, "role"), help, samples.collect());
    }
}

fn seconds(ms: u64) -> f64 {
    number(ms) / 1e3
}
