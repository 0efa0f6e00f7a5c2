//! What is wrong with a job. The member says it, so that `gms status` and the dashboard agree.
//!
//! A job is a *role* that one of its *candidates* owns at a time. Each candidate reports its health in
//! its `Candidacy`. The job's record in the view has its last owner and its schedule.
//! A *slot* is one scheduled time.
//!
//! A job's *alarm* is the command that reports its failures: `on-failure` or `sendmail`. In a
//! *lapse*, a host stops the program because its time-limited right to run it was not renewed.

use gms_core::roles::{
    Candidacy, Cause, JobRecord, JobState, JobStatus, Outcome, Progress, ScheduleConflict, Trouble, Unfit,
    label,
};
use gms_core::view::View;

use super::{crontab, words};
use crate::health::CORRECT_CRONTAB;
use crate::values::{some, whole_millis};
use crate::warning::{Code, Subject};
use crate::{CRONTAB_PREFIX, Warning};

/// Member timeouts after which a run is overdue: longer than a takeover.
const OVERDUE_TIMEOUTS: u32 = 3;
const REPAIR_PROGRAM: &str = "read the program's log there, and repair it";
/// The least time until a manual run is overdue, because the command that asks for it fails then.
const REQUEST_PATIENCE_MS: u64 = 5_000;
const REPAIR_HEALTH: &str = "run the --health-cmd there, and repair what it checks";
/// How `gms cron` begins the detail of a job whose line names no user. The user's name follows.
#[doc(hidden)]
pub const RUNS_AS: &str = gms_core::roles::RUNS_AS;

pub(super) fn of(view: &View, role: &str, job: &JobStatus<'_>, now_ms: u64) -> Vec<Warning> {
    if let Some(name) = role.strip_prefix(CRONTAB_PREFIX) {
        return crontab::problems(name, job, now_ms);
    }
    if job.state == JobState::Dropped {
        return crontab::line_problem(role, job).into_iter().collect();
    }
    // All shards of a group get the same words, so that readers can drop the repeats.
    let group = view.group_of(role);
    let name = group.map_or_else(|| label(role).into(), |group| format!("A shard of {}", label(group)));
    let argument = gms_text::argument(group.unwrap_or(role));
    let why = format!("gms why --role {argument}");
    let mut found = Problems { name, argument, why, list: Vec::new() };
    // Three methods share the failing hosts. `troubles` names those with a known cause. Of the
    // rest, `state` names them if they make the job fail, and `candidates` if not.
    found.state(view, job);
    found.troubles(job);
    found.list.extend(crontab::line_problem(role, job));
    found.users(job);
    found.candidates(view, role, job);
    if let Some(progress) = job.progress() {
        let grace_ms = whole_millis(view.timing().member_timeout * OVERDUE_TIMEOUTS);
        found.past(job, progress, now_ms);
        found.schedule(job, progress, now_ms, grace_ms);
    }
    found.list
}

struct Problems {
    /// The job as sentences name it.
    name: String,
    /// Its name, quoted for a shell.
    argument: String,
    /// The `gms why` command for it.
    why: String,
    list: Vec<Warning>,
}

impl Problems {
    fn state(&mut self, view: &View, job: &JobStatus<'_>) {
        let Self { name, argument, why, list } = self;
        let ownerless = |because: &str, next: &str| {
            warning(Code::JobOwnerless, &format!("{name} has no owner: {because}"), next)
        };
        list.push(match job.state {
            JobState::Starting if job.owner.is_some() => {
                warning(Code::JobStarting, &format!("{name} waits until the new cluster may act"), "gms wait")
            }
            JobState::Starting => warning(
                Code::JobStarting,
                &format!("{name} waits for its first owner"),
                "wait, or repair the other problems",
            ),
            JobState::Moving => ownerless("it waits for a takeover", &format!("wait; {why} tells more")),
            JobState::Unhealthy => {
                ownerless(&format!("the health check fails on {}", hosts(job, is_unhealthy)), REPAIR_HEALTH)
            }
            JobState::Drained => ownerless("its candidates are drained", "run gms undrain on one of them"),
            JobState::Orphaned if let Some(mistake) = wrong_line(view, job) => {
                warning(Code::JobOwnerless, &format!("{name} does not run: {mistake}"), CORRECT_CRONTAB)
                    .about(Subject::Crontab)
            }
            JobState::Orphaned => {
                let last = job
                    .record
                    .as_ref()
                    .and_then(|it| Some(words::reason(it.cause?, it.last_owner.as_ref()?)));
                let has_line = job.record.as_ref().is_some_and(JobRecord::is_from_crontab);
                let line = if has_line { " or correct its line" } else { "" };
                ownerless(
                    &format!("{}no candidate is left", last.map(|last| last + ", and ").unwrap_or_default()),
                    &format!("start it again{line}, or retire it with gms jobs forget {argument}"),
                )
            }
            JobState::Suspended => warning(
                Code::JobSuspended,
                &format!("{name} is suspended on {}", hosts(job, |it| it.report.stopped)),
                "send its program SIGCONT",
            ),
            JobState::Failing if hosts_make_it_fail(job) => {
                let hosts = hosts(job, |it| {
                    (it.report.failing || it.report.unfit == Some(Unfit::Pausing)) && !is_explained(it)
                });
                // `troubles` names the others, with their cause.
                if hosts.is_empty() {
                    return;
                }
                warning(Code::JobFailing, &format!("{name} is failing on {hosts}"), REPAIR_PROGRAM)
            }
            _ => return,
        });
    }

    /// What the job's hosts have found wrong with themselves.
    fn troubles(&mut self, job: &JobStatus<'_>) {
        let Self { name, argument, list, .. } = self;
        let having = |trouble: Trouble| {
            let failing = serving(job).filter(|(_, it)| it.report.failing);
            some(failing.filter_map(|(member, it)| words::host_with(member, it, |it| it == trouble)))
        };
        let (lacking, lapsing) = (having(Trouble::NoProgram), having(Trouble::Lapse));
        if !lacking.is_empty() {
            let next = format!(
                "install the program there, and make it executable; gms jobs show {argument} names it"
            );
            list.push(warning(Code::ProgramMissing, &format!("{name} can't run on {lacking}"), &next));
        }
        if !lapsing.is_empty() {
            let next = "if gms got no CPU time, raise or remove the job's CPU limit; if not, repair that host's network";
            list.push(warning(Code::TurnsLapsing, &format!("{name} keeps being stopped on {lapsing}"), next));
        }
        let staying = job.candidacies.iter().filter(|(member, _)| !member.drains);
        let broken = some(staying.filter_map(|(member, it)| words::host_with(member, it, words::is_alarm)));
        if !broken.is_empty() {
            let next =
                "repair that command there; then run systemctl reload gms-cron, or restart the job's gms";
            list.push(warning(Code::AlarmFailing, &format!("The alarm of {name} fails on {broken}"), next));
        }
    }

    /// Two users with the same line have two jobs, but GMS gives them one name.
    fn users(&mut self, job: &JobStatus<'_>) {
        let users = job
            .candidacies
            .iter()
            .filter_map(|(member, it)| Some((it.report.findings.user.as_deref()?, member, it)));
        // A host that has no name for the user reports its number, and "0" may well be "root".
        let is_name = |user: &str| user.parse::<u32>().is_err();
        let has_names = users.clone().any(|(user, ..)| is_name(user));
        let mut users = users.filter(|(user, ..)| is_name(user) == has_names);
        let Some(first) = users.next() else { return };
        let Some(other) = users.find(|other| other.0 != first.0) else { return };
        let [one, other] =
            [first, other].map(|(user, member, it)| format!("{user} on {}", words::host(member, it)));
        let what = format!("{} is the job of both {one} and {other}, so only one of them runs it", self.name);
        let next = "run gms cron as the same user everywhere, or give one job its own name with \"# gms: name=NAME\"";
        self.list.push(warning(Code::JobClash, &what, next));
    }

    /// Hosts that could not take over.
    fn candidates(&mut self, view: &View, role: &str, job: &JobStatus<'_>) {
        let Self { name, argument, list, .. } = self;
        if view.has_lost_standbys(role) {
            let next =
                format!("start it on another host, or accept that with gms jobs forget-standbys {argument}");
            list.push(warning(Code::StandbyLost, &format!("{name} has lost its last standby"), &next));
        }
        let unhealthy = hosts(job, is_unhealthy);
        if !unhealthy.is_empty() && job.state != JobState::Unhealthy {
            let what = format!("The health check of {name} fails on {unhealthy}");
            list.push(warning(Code::CandidateUnhealthy, &what, REPAIR_HEALTH));
        }
        let failing = hosts(job, |it| it.report.failing && !is_explained(it));
        if !failing.is_empty() && !hosts_make_it_fail(job) {
            // Without any restart, the cause may be a missing program, so claim no repeated
            // failures.
            let how = if job.restarts() == 0 { "does not work" } else { "has just failed repeatedly" };
            let what = format!("{name} {how} on {failing}");
            list.push(warning(Code::CandidateFailing, &what, REPAIR_PROGRAM));
        }
        let mut conflicts = job
            .candidacies
            .iter()
            .filter_map(|(member, it)| Some((member, it, conflict(view, role, job, it)?)));
        if let Some((member, candidacy, conflict)) = conflicts.next() {
            let host = words::host(member, candidacy);
            let (what, next) = match other_zone(&conflict) {
                // All jobs of the host get the same words, so that readers drop the repeats.
                Some((own, usual)) => (
                    format!("{host}'s time zone is {own}; the others use {usual}"),
                    format!(
                        "run timedatectl set-timezone {usual} there, or correct its CRON_TZ or --time-zone"
                    ),
                ),
                None => {
                    (format!("{name} can't run on {host}, because of its schedule"), conflict.to_string())
                }
            };
            list.push(warning(Code::OtherSchedule, &what, &next));
        }
    }

    /// What has gone wrong, until a good run or an acknowledgement.
    fn past(&mut self, job: &JobStatus<'_>, progress: Progress, now_ms: u64) {
        let Self { name, argument, why, list } = self;
        let rerun_or_ack = format!("gms jobs run {argument}, or accept it with gms jobs ack {argument}");
        if let Some(gap) = progress.gap {
            list.push(warning(
                Code::ScheduleGap,
                &words::gap(name, gap),
                &format!("catch up with {rerun_or_ack}"),
            ));
        }
        match progress.open_failure() {
            Some((run, Outcome::Missed)) => {
                let what = format!("{name} missed {}: it could not start in time", words::run(run));
                list.push(investigate(Code::JobFailing, &what, why, &rerun_or_ack));
            }
            Some((run, Outcome::Killed(code))) => {
                let run = words::run(run);
                let what =
                    format!("{name} left work in the background in {run} (exit {code}), and gms killed it");
                let cure = "keep the work in the foreground, or set the job's wait-for-background to true";
                list.push(warning(Code::JobFailing, &what, &format!("{cure}; then {rerun_or_ack}")));
            }
            Some((run, Outcome::Cancelled)) => {
                let what = format!("{name} did not finish {}: an operator stopped it", words::run(run));
                list.push(warning(Code::JobFailing, &what, &rerun_or_ack));
            }
            Some((run, outcome)) => {
                // The stored run of an early release has no end time.
                let when = if run.ended_ms > 0 { words::ago(run.ended_ms, now_ms) } else { words::run(run) };
                let place = match job.record.as_ref().and_then(|record| record.ran_on.as_ref()) {
                    // That is the host of the newest run, which may be a later one.
                    Some(host) if progress.running.is_none() => format!(" on {host}"),
                    _ => String::new(),
                };
                let what = format!("{name} failed {when}{place} ({})", words::outcome(outcome));
                list.push(warning(
                    Code::JobFailing,
                    &what,
                    &format!("gms jobs logs {argument}; then {rerun_or_ack}"),
                ));
            }
            None => {}
        }
    }

    /// Adds at most one problem with timing. A run may be `grace_ms` milliseconds late.
    fn schedule(&mut self, job: &JobStatus<'_>, progress: Progress, now_ms: u64, grace_ms: u64) {
        let Self { name, argument, why, list } = self;
        let accept = format!("wait for the next run, or accept it with gms jobs ack {argument}");
        let newest = progress.running.or_else(|| Some(progress.last?.0));
        // No new run starts for a slot up to `reached_ms`. `from_ms` is where the schedule began,
        // or where a resume or a skip has moved that beginning.
        let reached_ms = newest.map_or_default(|run| run.slot_ms).max(progress.from_ms);
        let is_overdue = |due: &u64| due.saturating_add(grace_ms) < now_ms && progress.paused_ms.is_none();
        // A new schedule may begin slightly in the future, but by less than `grace_ms`.
        if reached_ms > now_ms.saturating_add(grace_ms) {
            let what = format!(
                "{name} runs nothing until {}, because a clock was or is wrong",
                words::time(reached_ms)
            );
            let twice = if progress.paused_ms.is_some() {
                " twice, because the first only ends its pause"
            } else {
                ""
            };
            list.push(warning(
                Code::ScheduleAhead,
                &what,
                &format!("correct the clocks, then gms jobs resume {argument}{twice}"),
            ));
        } else if let Some(due) = progress.next_ms.filter(is_overdue) {
            let busy = if job.state == JobState::Running { ": the one before is still running" } else { "" };
            let what = format!("{name} has not started its run of {}{busy}", words::time(due));
            let next = if busy.is_empty() {
                String::from("repair what keeps it waiting")
            } else {
                format!("let that run end, or end it with gms jobs stop {argument}")
            };
            list.push(investigate(Code::RunOverdue, &what, why, &next));
        } else if request_waits_since(job, &progress)
            .is_some_and(|ms| ms.max(reached_ms).saturating_add(grace_ms.max(REQUEST_PATIENCE_MS)) < now_ms)
        {
            let what = format!("{name} has not started the run that an operator asked for");
            let next = "its owner may ignore such requests, so correct that program or move the job";
            let problem = warning(Code::RunOverdue, &what, &format!("{why}; {next}"));
            list.push(Warning { after_why: Some(next.into()), ..problem });
        // `passed_ms` is the newest missed slot that no run records, as after a skip during a run.
        // A snapshot of an older release may hold an outdated one, so it counts only if no later run has started.
        } else if let Some(slot_ms) =
            progress.passed_ms.filter(|ms| newest.is_none_or(|run| run.slot_ms < *ms))
        {
            let (busy, next) = if job.state == JobState::Running {
                let stop = format!("{accept}; if the run hangs, first end it with gms jobs stop {argument}");
                (": an earlier one is still running", stop)
            } else {
                ("", accept)
            };
            list.push(investigate(
                Code::RunsMissed,
                &format!("{}{busy}", words::passed(name, slot_ms)),
                why,
                &next,
            ));
        } else if let Some(run) = progress.open_miss() {
            list.push(investigate(Code::RunsMissed, &words::missed(name, run), why, &accept));
        }
    }
}

/// Since when an idle owner could have started the run that an operator has asked for.
fn request_waits_since(job: &JobStatus<'_>, progress: &Progress) -> Option<u64> {
    let ended_ms = progress.last_result().map_or_default(|(run, _)| run.ended_ms);
    let since_ms = progress.requested_ms?.max(ended_ms).max(job.record.as_ref()?.since_ms);
    (job.owner.is_some() && progress.running.is_none()).then_some(since_ms)
}

/// Why a candidate's schedule keeps it waiting.
///
/// The view's check reads all candidates, so this calls it only for a schedule that differs.
pub(super) fn conflict(
    view: &View,
    role: &str,
    job: &JobStatus<'_>,
    candidacy: &Candidacy,
) -> Option<ScheduleConflict> {
    let schedule = candidacy.schedule.as_deref();
    let differs = schedule != job.record.as_ref().and_then(|record| record.schedule.as_deref())
        || schedule.is_none() && job.candidacies.iter().any(|(_, other)| other.schedule.is_some());
    if differs { view.schedule_conflict(role, schedule) } else { None }
}

/// The candidate's time zone and the usual one, if its schedule differs in nothing else.
fn other_zone(conflict: &ScheduleConflict) -> Option<(&str, &str)> {
    let ScheduleConflict::Differs { asked: Some(asked), there: Some(there), .. } = conflict else {
        return None;
    };
    let ((times, own), (usual_times, usual)) = (asked.rsplit_once(' ')?, there.rsplit_once(' ')?);
    // A library's schedule may be any text, and the advice is meant to be pasted.
    let is_zone = |word: &str| word == "UTC" || word.contains('/') && word.starts_with(char::is_uppercase);
    (times == usual_times && is_zone(own) && is_zone(usual) && gms_text::argument(usual) == usual)
        .then_some((own, usual))
}

/// The mistake that has probably cost a scheduled job its last host.
fn wrong_line(view: &View, job: &JobStatus<'_>) -> Option<String> {
    // A host that loses a line releases its job. Any other cause, such as a crash, explains itself.
    job.record
        .as_ref()
        .filter(|record| record.schedule.is_some() && record.cause == Some(Cause::Released))?;
    let mut crontabs =
        view.roles().iter().filter_map(|role| Some((role, role.name.strip_prefix(CRONTAB_PREFIX)?)));
    // Each crontab has a role, whose candidates report its mistakes. Take the first line that is
    // wrong on all hosts. This is a guess: that line may belong to another job.
    crontabs.find_map(|(role, name)| crontab::common_mistake(name, &view.job(&role.name)))
}

/// Whether [`Problems::troubles`] says why the candidate fails.
fn is_explained(candidacy: &Candidacy) -> bool {
    candidacy.report.failing && candidacy.report.findings.troubles().any(|it| !words::is_alarm(it))
}

fn is_unhealthy(candidacy: &Candidacy) -> bool {
    candidacy.report.unfit == Some(Unfit::Unhealthy)
}

/// Names the candidates in this trouble. It skips drained standbys, where maintenance causes trouble.
fn hosts(job: &JobStatus<'_>, has_trouble: impl Fn(&Candidacy) -> bool) -> String {
    some(
        serving(job).filter(|(_, it)| has_trouble(it)).map(|(member, it)| words::host_in_trouble(member, it)),
    )
}

/// The candidates that have the job, or may get it.
fn serving<'a>(job: &'a JobStatus<'a>) -> impl Iterator<Item = &'a (&'a gms_core::Member, Candidacy)> {
    let owner = job.owner.map(|owner| owner.id);
    job.candidacies.iter().filter(move |(member, _)| !member.drains || owner == Some(member.id))
}

/// A problem whose advice is to run the command `why`, and then to take `step`.
fn investigate(code: Code, what: &str, why: &str, step: &str) -> Warning {
    Warning { after_why: Some(step.into()), ..warning(code, what, &format!("{why}; then {step}")) }
}

fn warning(code: Code, what: &str, next: &str) -> Warning {
    Warning::new(code, format!("{what}."), next)
}

/// Whether the job is `Failing` because of its hosts. With a schedule and an owner, that state means a
/// bad run or a gap instead.
fn hosts_make_it_fail(job: &JobStatus<'_>) -> bool {
    job.state == JobState::Failing && (job.progress().is_none() || job.owner.is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_job_names_its_failing_standby_once() {
        let status = crate::testing::alone();
        let view = status.view.as_deref().unwrap();
        let (mut standby, mut failing) = (status.me.clone(), Candidacy::default());
        (standby.name, failing.report.failing) = ("m2".into(), true);
        let mut job = view.job("backup");
        (job.state, job.owner) = (JobState::Failing, Some(&status.me));
        job.candidacies = vec![(&status.me, Candidacy::default()), (&standby, failing)];
        for (progress, kind) in [(Some(Progress::default()), "candidate_failing"), (None, "job_failing")] {
            job.record.get_or_insert_default().progress = progress;
            let naming = of(view, "backup", &job, 0).into_iter().filter(|it| it.what.contains("m2"));
            assert_eq!(naming.map(|it| it.kind).collect::<Vec<_>>(), [kind]);
        }
    }
}
