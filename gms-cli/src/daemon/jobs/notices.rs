//! Runs the user's `--on-failure` command when a scheduled run has failed, was missed or is overdue.
//!
//! A [`Notice`] describes the failure. The command gets its details in environment variables, and the
//! run's output on stdin. The job may have moved to this host since the failure, so the output may
//! have to be fetched from the cluster first.

use std::process::Stdio;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::roles::Notice;
use tokio::process::Command;

use super::job::Job;
use super::member::Member;
use crate::daemon::hook::Hook;
use crate::schedule::timestamp;
use crate::shell::bash;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the job's `--on-failure` command once for `notice`. An error says why that command failed.
///
/// `local_failure` is the job's last run on this host, if it failed. `member` fetches any other run.
pub(super) async fn deliver(
    job: &Job,
    notice: Notice,
    local_failure: Option<RunOutput>,
    member: &Member,
) -> Result<(), String> {
    let script = job.scheduled().and_then(|it| it.on_failure.clone()).expect("only such a job has notices");
    let crontab_line = job.task();
    // A run is identified by its scheduled time (`slot_ms`) and its attempt number.
    let mut failed_run =
        local_failure.filter(|own| (own.run.slot_ms, own.run.attempt) == (notice.slot_ms, notice.attempt));
    // Attempts count from 1. A notice with 0 is about no known attempt, so there is no output.
    let has_started = notice.attempt > 0;
    if failed_run.is_none() && has_started {
        failed_run = member.fetch(&job.spec.name, notice.slot_ms, notice.attempt).await;
    }
    // If no run is found, the command gets an empty stdin and an empty `GMS_RAN_ON`.
    let RunOutput { run, output, .. } = failed_run.unwrap_or_default();
    let outcome = if notice.is_gap() {
        // The cluster does not know whether the runs from `slot_ms` to `until_ms` took place.
        "gap"
    } else if notice.is_overdue() {
        // The previous run is still going, and delays this one.
        "overdue"
    } else {
        notice.outcome.code()
    };
    let variables = [
        // `gms` kills the processes that a job leaves behind. It spares those that have `GMS_EVENT`
        // and lack `GMS_ROLE`.
        ("GMS_EVENT", "run_failed".into()),
        ("GMS_JOB", job.spec.name.clone()),
        ("GMS_SCHEDULED_AT", timestamp(notice.slot_ms).to_string()),
        ("GMS_ATTEMPT", notice.attempt.to_string()),
        ("GMS_UNTIL", notice.until_ms.map(|ms| timestamp(ms).to_string()).unwrap_or_default()),
        ("GMS_OUTCOME", outcome.into()),
        ("GMS_EXIT_CODE", notice.outcome.exit_code().map(|code| code.to_string()).unwrap_or_default()),
        ("GMS_COUNT", notice.count.to_string()),
        ("GMS_RAN_ON", run.member),
    ];
    // A line's hook starts in `/`. It changes to the home itself, so that a hung file system can't block `gms`.
    let script = if crontab_line.is_some() { format!("cd 2>/dev/null; {script}") } else { script };
    let words = bash::correct(&[bash::SH.into(), "-c".into(), script.into()]);
    let mut command = if let Some(line) = crontab_line {
        // This shell has the line's user and environment.
        line.hook(words[0].as_ref())
    } else {
        let mut shell = Command::new(&words[0]);
        // Restore the variables that the dynamic loader hid from `gms`.
        shell.envs(crate::daemon::inherited::lost_variables()).process_group(0);
        shell.envs(crate::daemon::own_member::variables());
        shell
    };
    command.args(&words[1..]);
    command.envs(variables).env_remove("GMS_ROLE").stdin(Stdio::piped());
    let hook = Hook { timeout: COMMAND_TIMEOUT, input: Some(&output) };
    hook.run(&mut command).await.map_err(|failed| failed.logged("on-failure", &job.spec.name))
}
