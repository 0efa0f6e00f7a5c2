//! Helpers for `gms-bench nemesis --status` and `--crontabs`: observe which jobs really run, and
//! ask `gms status` what it claims.
//!
//! Each job in those modes only appends a line to the file `ran-JOB`, so it is running if that file
//! grows. A *stall* is a period in which the test machine was too busy to run processes on time.
//! GMS is not blamed for those. A *place* is a host's index.

use std::time::Duration;

use gms_api::Health;
use serde::de::DeserializeOwned;

use super::Outages;
use crate::harness::{Failure, GMS, nanos, now};
use crate::nemesis::report::Verdict;
use crate::nemesis::stalls::STALLED;

/// The time between two runs of a scheduled job.
pub(super) const PERIOD: Duration = Duration::from_secs(2);

impl Outages {
    /// The lines of a crontab for such a job.
    pub(super) fn line_of(&self, job: &str) -> String {
        format!("# gms: name={job}\n@every {PERIOD:?} {} -c 'echo >>ran-{job}'\n", self.site.program())
    }

    /// How many lines a job has written so far.
    pub(super) fn work_of(&self, job: &str) -> usize {
        self.site.cluster.text_of(&format!("ran-{job}")).len()
    }

    /// Waits for each job to run, for at most `timeouts` member timeouts plus one period. Returns
    /// the jobs that did not.
    pub(super) fn idle<'a>(&mut self, jobs: &[&'a str], timeouts: f64) -> Result<Vec<&'a str>, Failure> {
        let mut idle: Vec<_> = jobs.iter().map(|job| (*job, self.work_of(job))).collect();
        self.until(self.t.mul_f64(timeouts) + PERIOD, |this| {
            idle.retain(|(job, before)| this.work_of(job) == *before);
            idle.is_empty()
        })?;
        Ok(idle.into_iter().map(|(job, _)| job).collect())
    }

    /// Waits until `is_done` holds or `limit` has passed. Stalls extend the limit.
    pub(super) fn until(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&Self) -> bool,
    ) -> Result<(), Failure> {
        let start = now();
        while !is_done(self) && now() < start + nanos(limit) + self.stalls.since(start) {
            self.wait(0.25)?;
        }
        Ok(())
    }

    /// What `gms` prints on a host with `--json`, whatever its exit code.
    pub(super) fn ask<T: DeserializeOwned>(&self, place: usize, command: &str) -> Option<T> {
        let at = self.site.cluster.http(place);
        let line = format!("sh -c './{GMS} {command} --json --at={at} --timeout=3s || true'");
        serde_json::from_str(&self.site.cluster.run(place, &line).ok()?).ok()
    }

    pub(super) fn health(&self, place: usize) -> Option<Health> {
        self.ask(place, "status")
    }

    /// Records whether a timing guarantee `holds`. A long stall since `start` excuses a failure.
    pub(super) fn judge(&mut self, promise: &'static str, start: u64, holds: bool, fault: String) {
        // Short stalls can't make an owner lose its job, however many there are.
        let is_long =
            |stall: &std::ops::Range<u64>| stall.end > start && stall.end - stall.start > nanos(self.t / 4);
        let has_stalled = self.stalls.so_far().iter().any(is_long);
        let verdict = if has_stalled { Verdict::Exempt(STALLED) } else { Verdict::Broken(fault) };
        self.report.add_probe(promise, if holds { Verdict::Held(0.0) } else { verdict });
    }
}
