//! The last runs of a job, and their output.

use axum::http::StatusCode;
use gms_api::{OutputRequest, PastRun, RunOutput, Runs};

use super::call::Call;
use crate::problem::Problem;

const OUTCOMES: [&str; 4] = ["exited", "timed_out", "interrupted", "stopped"];
const RUN_SHAPE: &str = "send output, and a run with slot_ms, attempt, token, started_ms, ended_ms and an \
                         outcome: timed_out, interrupted, stopped, or exited with an exit_code";

pub(super) async fn list(call: Call) -> Result<Runs, Problem> {
    call.app.runs.list(&call.name).await
}

pub(super) async fn output(call: Call<OutputRequest>) -> Result<RunOutput, Problem> {
    let request = call.body(r#"send {"member": "NAME", "id": "ID"}, as the list of runs has them"#)?;
    call.app.runs.output(&call.name, &request).await
}

pub(super) async fn keep(call: Call<RunOutput>) -> Result<PastRun, Problem> {
    let told = call.body(RUN_SHAPE)?;
    let outcome = told.run.outcome.as_str();
    if !OUTCOMES.contains(&outcome) || (outcome == "exited") != told.run.exit_code.is_some() {
        return Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, RUN_SHAPE));
    }
    if !gms_core::member::is_name(&call.name) {
        return Err(Problem::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "a role has 1 to 64 bytes and no control characters",
        ));
    }
    Ok(call.app.runs.keep(&call.name, told))
}
