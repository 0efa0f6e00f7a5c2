//! Runs `--on-failure` for one [`Notice`], the report of a failed, missed or overdue run.
//!
//! The command gets the details in variables, and the run's output on stdin. If the run was on another host,
//! the output is fetched first.

use std::process::Stdio;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::roles::Notice;
use tokio::process::Command;

use super::job::Job;
use super::member::Member;
use crate::daemon::hook::Hook;
use crate::schedule::timestamp;

const COMMAND_MAX: Duration = Duration::from_secs(30);

/// `failed` is the last run of this host, if that has failed.
pub(super) async fn deliver(
    job: &Job,
    notice: Notice,
    failed: Option<RunOutput>,
    member: &Member,
) -> Result<(), String> {
    let text = job.scheduled().and_then(|it| it.on_failure.clone()).expect("only such a job has notices");
    let (role, task) = (job.spec.name.clone(), job.task());
    let mut kept =
        failed.filter(|own| (own.run.slot_ms, own.run.attempt) == (notice.slot_ms, notice.attempt));
    // A time that never started has no output.
    if kept.is_none() && notice.attempt > 0 {
        kept = member.fetch(&role, notice.slot_ms, notice.attempt).await;
    }
    let RunOutput { run, output, .. } = kept.unwrap_or_default();
    let outcome = match notice.outcome {
        _ if notice.is_gap() => "gap",
        _ if notice.is_overdue() => "overdue",
        outcome => outcome.code(),
    };
    let variables = [
        // With this set and `GMS_ROLE` unset, the command is not killed as a leftover of the job's program.
        ("GMS_EVENT", "run_failed".into()),
        ("GMS_JOB", role),
        ("GMS_SCHEDULED_AT", timestamp(notice.slot_ms).to_string()),
        ("GMS_ATTEMPT", notice.attempt.to_string()),
        ("GMS_UNTIL", notice.until_ms.map(|ms| timestamp(ms).to_string()).unwrap_or_default()),
        ("GMS_OUTCOME", outcome.into()),
        ("GMS_EXIT_CODE", notice.outcome.exit_code().map(|code| code.to_string()).unwrap_or_default()),
        ("GMS_COUNT", notice.count.to_string()),
        ("GMS_RAN_ON", run.member),
    ];
    let text = if task.is_some() { format!("cd 2>/dev/null; {text}") } else { text };
    let mut command = Command::new("/bin/sh");
    match task {
        Some(task) => command = task.hook("/bin/sh".as_ref()),
        None => _ = command.envs(crate::daemon::inherited::lost_variables()),
    }
    command.args(["-c", &text]);
    command.envs(variables).env_remove("GMS_ROLE").process_group(0).stdin(Stdio::piped());
    let hook = Hook { timeout: COMMAND_MAX, input: Some(&output), kills_leftovers: false };
    hook.run(&mut command).await.map_err(|failed| failed.logged("on-failure", &job.spec.name))
}
