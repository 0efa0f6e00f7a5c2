//! The causes that several problems of jobs share.
//!
//! One `gms cron` has many jobs, so what happens to it happens to all of them. And a scheduled job
//! without an owner soon has an overdue run too.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::roles::label;

use super::{Facts, Grouping, Words};
use crate::health::{CORRECT_CRONTAB, NAMED_MAX};
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{CRONTAB_PREFIX, JobState};

/// The problems that follow when a job has no owner.
const SYMPTOMS: [Code; 4] = [Code::JobOwnerless, Code::JobStarting, Code::RunOverdue, Code::RunsMissed];

/// Jobs have no owner for the same reason.
pub(super) fn ownerless(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for role in facts.roles.roles.iter().filter(|it| it.lock != Some(true)) {
        let Some(job) = &role.job else { continue };
        let Some(problem) = job.problems.iter().find(|it| it.is(&[Code::JobOwnerless, Code::JobStarting]))
        else {
            continue;
        };
        let reason_and_step = match job.state {
            JobState::Orphaned if problem.subject == Subject::Crontab => {
                ("a crontab is wrong", CORRECT_CRONTAB)
            }
            JobState::Orphaned => (
                "no candidate is left",
                "start gms cron (with the package: systemctl start gms-cron) or whatever ran them; or retire each with gms jobs forget",
            ),
            JobState::Moving => ("they wait for a takeover", "wait; gms jobs shows who takes them"),
            JobState::Drained => ("their hosts are drained", "run gms undrain on one of those hosts"),
            JobState::Unhealthy => ("their health checks fail", problem.next.as_str()),
            _ => ("they are only starting", problem.next.as_str()),
        };
        let name = label(role.shard_of.as_ref().unwrap_or(&role.role)).into_owned();
        groups.entry(reason_and_step).or_default().push((name, problem, job));
    }
    for ((reason, step), jobs) in groups {
        // A crontab's own role shares the fate of its jobs, but is none.
        let names: BTreeSet<_> =
            jobs.iter().map(|(name, ..)| name.clone()).filter(|it| !it.starts_with(CRONTAB_PREFIX)).collect();
        let (_, first, job) = &jobs[0];
        let Words { mut summary, mut details, mut next } = Words::of(first);
        if names.len() > 1 {
            summary =
                format!("{} jobs don't run, because {reason}: {}.", names.len(), some(names.iter().cloned()));
            next = step.into();
        }
        let examples: BTreeSet<_> = jobs.iter().map(|(_, problem, _)| &problem.what).collect();
        details.extend(examples.into_iter().filter(|it| **it != summary).take(2).cloned());
        if job.state == JobState::Drained {
            let drained = facts.view.members.iter().filter(|it| it.drains).map(|it| it.name.clone());
            details = vec![format!("A drain keeps new work away from {}.", some(drained))];
        }
        let all = jobs.iter().flat_map(|(.., job)| &job.problems);
        let symptoms: BTreeSet<_> = all.filter(|it| it.is(&SYMPTOMS)).map(|it| &it.what).collect();
        grouping.add(Words { summary, details, next }, |it| symptoms.contains(&it.what));
    }
}

/// Several jobs have a problem that comes from an outage or from their host, rather than from each job.
pub(super) fn alike(grouping: &mut Grouping<'_>) {
    for (code, what) in [
        (Code::RunsMissed, "have missed runs"),
        (Code::ScheduleGap, "may have missed runs"),
        (Code::AlarmFailing, "can't report their failures"),
        (Code::TurnsLapsing, "keep being stopped"),
        (Code::CandidateUnhealthy, "have a host whose health check fails"),
    ] {
        let problems = grouping.find(&[code]);
        if problems.len() < 2 {
            continue;
        }
        let named = &problems[..problems.len().min(NAMED_MAX)];
        let details = named.iter().map(|it| it.what.clone()).collect();
        let mut known = BTreeSet::new();
        let steps: Vec<_> =
            named.iter().map(|it| it.next.as_str()).filter(|step| known.insert(*step)).collect();
        let mut next = steps.join("; ");
        if problems.iter().any(|it| !known.contains(it.next.as_str())) {
            next += "; gms status --verbose has the steps for the other jobs";
        }
        let words = Words { summary: format!("{} jobs {what}.", problems.len()), details, next };
        grouping.add(words, |it| it.code == code);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::sample;

    #[test]
    fn like_problems_give_each_distinct_step_once() {
        let problems = [("a", "ack a"), ("b", "ack b"), ("c", "ack a")]
            .map(|(what, next)| json!({ "kind": "runs_missed", "what": what, "next": next }));
        let health = sample(json!({ "problems": problems }));
        let mut grouping = Grouping::new(&health);
        alike(&mut grouping);
        assert_eq!(grouping.causes[0].next, "ack a; ack b");
    }
}
