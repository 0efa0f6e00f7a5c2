//! The routes that list a scheduled job's last runs, return their output, and store the runs of clients.
//!
//! Output may hold secrets. Only operators may read it, and the processes that run this job for the same
//! user.

use gms_api::{OutputRequest, PastRun, RunOutput, Runs};

use super::call::Call;
use crate::problem::Problem;

const OUTCOMES: [&str; 5] = [PastRun::RUNNING, "timed_out", "cancelled", "interrupted", "stopped"];
const OUTCOMES_WITH_CODE: [&str; 2] = ["exited", "killed"];
const RUN_SHAPE: &str = "send output, and a run with slot_ms, attempt, token, started_ms, ended_ms and an \
                         outcome: running, timed_out, cancelled, interrupted, stopped, or exited or killed with an exit_code";

pub(super) async fn list(call: Call) -> Result<Runs, Problem> {
    let mut all = call.app.runs.list(&call.name).await?;
    let past = call.app.archive.job(&call.name);
    crate::runs::add_lost(&mut all.runs, &past);
    crate::runs::add_missed(&mut all.missed, &past);
    Ok(all)
}

pub(super) async fn output(call: Call<OutputRequest>) -> Result<RunOutput, Problem> {
    let request = call.body(r#"send {"member": "NAME", "id": "ID"}, as the list of runs has them"#)?;
    let (runs, caller) = (&call.app.runs, call.caller);
    if caller.is_operator {
        return runs.output(&call.name, &request).await;
    }
    // A supervisor passes the output of a run that failed on another host to `--on-failure`.
    let party = caller.party(&call.app).await;
    if caller.pid.is_some_and(|pid| runs.has_candidate(&call.name, &party, pid)) {
        let kept = runs.output(&call.name, &request).await?;
        // The name may have been another party's job.
        if kept.run.claimant == Some(party.code()) {
            return Ok(kept);
        }
    }
    Err(caller.refuse(&call.app).await)
}

pub(super) async fn keep(call: Call<RunOutput>) -> Result<PastRun, Problem> {
    let told = call.body(RUN_SHAPE)?;
    let known: &[_] = if told.run.exit_code.is_some() { &OUTCOMES_WITH_CODE } else { &OUTCOMES };
    if !known.contains(&told.run.outcome.as_str()) {
        return Err(Problem::invalid(RUN_SHAPE));
    }
    if !gms_core::member::is_name(&call.name) {
        return Err(Problem::invalid("a role has 1 to 64 bytes and no control characters"));
    }
    let party = call.caller.party(&call.app).await;
    if !call.caller.is_operator {
        call.app.runs.check_keeper(&call.name, &party, told.run.token).await?;
    }
    Ok(call.app.runs.keep_for(&party, &call.name, told))
}
