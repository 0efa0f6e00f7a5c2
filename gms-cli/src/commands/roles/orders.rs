//! `gms jobs run`, `stop` and `ack`: start an extra run of a scheduled job, cancel one, or accept a failure.
//!
//! The cluster only records the command, and the host that owns the job carries it out. So `--wait` polls for
//! the result, which it recognises by the run's scheduled time (`slot_ms`).

use std::time::Duration;

use gms_api::client::{Blocking, Client, Error, ErrorKind};
use gms_api::{Job, JobResult, JobState, Ordered, Role};
use gms_core::clock;
use gms_core::roles::label;

use crate::args::OrderArgs;
use crate::exit::{Code, Failure};
use crate::render::words;
use crate::{output, remote};

/// How often `--wait` asks.
const PERIOD: Duration = Duration::from_millis(100);
/// How long `--wait` keeps asking a member that is restarting or cut off.
const SILENCE_MAX: Duration = Duration::from_mins(1);
/// How long an owner gets to start a run, even if the job was overdue before.
const START_PATIENCE: Duration = Duration::from_secs(5);
/// The exit code if the run has no known result: `EX_TEMPFAIL`, which `gms lock` also uses.
const NO_RESULT: Code = Code::OfProgram(75);
/// The exit code if the run or its work in the background timed out, as in `timeout(1)` and `gms lock`.
const TIMED_OUT: Code = Code::OfProgram(124);

pub(super) fn acknowledge(args: &OrderArgs) -> Result<(), Failure> {
    order(args, Client::acknowledge_role)?;
    output::one_line(&format!("acknowledged: {} is no problem until it fails again", label(&args.role)))
}

pub(super) fn run(args: &OrderArgs, waits: bool) -> Result<Code, Failure> {
    let member = remote::reader(&args.at)?;
    // A wrong clock may have left results whose times lie in the future. Note them, so that none passes for ours.
    let known = if waits { member.ask(async |client| client.role(&args.role).await).ok() } else { None };
    let known = known.and_then(|role| role.job).map(|job| job.results).unwrap_or_default();
    let (after_ms, name) = (order(args, Client::run_role)?.after_ms.unwrap_or(0), label(&args.role));
    if !waits {
        confirm_start(&member, &args.role)?;
        output::one_line(&format!("{name} runs as soon as it can; gms jobs shows the result"))?;
        return Ok(Code::Success);
    }
    let result = wait(&member, &args.role, after_ms, &known).map_err(|why| Failure {
        code: NO_RESULT,
        sentence: format!("the result of {name} is unknown: {why}"),
    })?;
    let took = result.duration_ms.map(|ms| format!(" after {}", words::took(ms)));
    let (code, how) = match (result.exit_code, result.outcome.as_str()) {
        (_, "killed") => (TIMED_OUT, "left work in the background, which gms killed".into()),
        (Some(0), _) => {
            output::one_line(&format!("{name} succeeded{}", took.unwrap_or_default()))?;
            return Ok(Code::Success);
        }
        (Some(code), _) => {
            (Code::OfProgram(code.try_into().unwrap_or(u8::MAX)), format!("exited with {code}"))
        }
        (None, "timed_out") => (TIMED_OUT, "timed out".into()),
        (None, other) => (NO_RESULT, format!("was {other}")),
    };
    Err(Failure {
        code,
        sentence: format!("{name} {how}{}: gms jobs logs shows its output", took.unwrap_or_default()),
    })
}

pub(super) fn stop(args: &OrderArgs, waits: bool) -> Result<(), Failure> {
    let (member, name) = (remote::reader(&args.at)?, label(&args.role));
    // Name the current run in the request, so that a delayed request can't stop a later one.
    let seen = match member.ask(async |client| client.role(&args.role).await) {
        Err(Error { kind: ErrorKind::Refused(problem), .. }) if problem.status == 404 => None,
        role => role?.job.and_then(|job| job.progress?.running),
    };
    // If nothing is running, send 0, which matches no run. The member then says why it refuses.
    let slot_ms = seen.map_or_default(|run| run.slot_ms);
    order(args, async |client, role| client.stop_run(role, Some(slot_ms)).await)?;
    let run = format!("its run of {:.0}", crate::schedule::timestamp(slot_ms));
    if !waits {
        return output::one_line(&format!("{name} stops {run}, and won't repeat it"));
    }
    wait(&member, &args.role, slot_ms.saturating_sub(1), &[]).map_err(|why| Failure {
        code: NO_RESULT,
        sentence: format!("{name} may not have ended {run}: {why}"),
    })?;
    output::one_line(&format!("{name} has ended {run}, and won't repeat it"))
}

fn order(
    args: &OrderArgs,
    send: impl AsyncFn(&Client, &str) -> Result<Ordered, Error>,
) -> Result<Ordered, Failure> {
    let answer = remote::writer(&args.at, &args.secret)?.ask(async |client| send(client, &args.role).await);
    Ok(answer?)
}

/// Waits until an idle owner has started the run. That is the only way to detect a client that ignores
/// the request. A job that only waits for a takeover is no failure.
fn confirm_start(member: &Blocking, role: &str) -> Result<(), Failure> {
    let asked_at = clock::now();
    while let Ok(Role { owner, job: Some(job), .. }) = member.ask(async |client| client.role(role).await)
        && awaits_start(&job)
    {
        if job.state == JobState::Orphaned {
            let name = label(role);
            return Err(Failure::fault(format!("no host has {name}. The request stays until one starts it")));
        }
        if owner.is_none() {
            break;
        }
        let waited = clock::now().since(asked_at);
        if waited >= START_PATIENCE
            && let Some(why) = why_not_started(&job)
        {
            return Err(Failure::fault(why));
        }
        if waited >= SILENCE_MAX {
            output::complain("the run has not started yet: see gms status");
            break;
        }
        std::thread::sleep(PERIOD);
    }
    Ok(())
}

/// Whether a run is requested, but none is going.
fn awaits_start(job: &Job) -> bool {
    job.progress.as_ref().is_some_and(|it| it.requested_ms.is_some() && it.running.is_none())
}

fn why_not_started(job: &Job) -> Option<String> {
    let problem = job.problems.iter().find(|it| it.kind == "run_overdue" && awaits_start(job))?;
    Some(format!("{} The request stays. Next: {}", problem.what, problem.next))
}

/// Waits for the result of the first run after `after_ms`, ignoring the `known` results.
fn wait(member: &Blocking, role: &str, after_ms: u64, known: &[JobResult]) -> Result<JobResult, String> {
    let (mut last_seen_pending, mut has_warned) = (clock::now(), false);
    loop {
        let answer =
            member.ask(async |client| client.role(role).await).map_err(|it| Failure::from(it).sentence);
        let job = answer
            .and_then(|role| role.job.ok_or_else(|| "the member has no contact with the cluster".into()));
        let trouble: Option<String> = match job {
            Ok(job) => {
                let is_ours =
                    |it: &&JobResult| it.slot_ms > after_ms && it.outcome != "missed" && !known.contains(it);
                if let Some(result) = job.results.iter().find(is_ours) {
                    return Ok(result.clone());
                }
                let ownerless = job.problems.iter().find(|it| it.kind == "job_ownerless");
                if !has_warned
                    && let Some(why) = ownerless.map(|it| it.what.clone()).or_else(|| why_not_started(&job))
                {
                    output::complain(&format!("still waiting: {why}"));
                    has_warned = true;
                }
                (!is_pending(&job, after_ms)).then(|| "the cluster has lost the request".into())
            }
            Err(why) => Some(why),
        };
        match trouble {
            None => last_seen_pending = clock::now(),
            // A new cluster may still restore the request.
            Some(why) if clock::now().since(last_seen_pending) > SILENCE_MAX => return Err(why),
            Some(_) => {}
        }
        std::thread::sleep(PERIOD);
    }
}

/// Whether the awaited run is still requested or going.
fn is_pending(job: &Job, after_ms: u64) -> bool {
    job.progress.as_ref().is_some_and(|progress| {
        progress.requested_ms.is_some() || progress.running.as_ref().is_some_and(|run| run.slot_ms > after_ms)
    })
}
