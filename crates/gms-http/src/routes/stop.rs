//! The route behind `gms jobs stop`: cancels a scheduled job's current run, known by its scheduled time
//! (*slot*).
//!
//! The cluster records the stop, and the job's owner carries it out. A custom client may ignore it, so the
//! route checks the owner first.

use std::time::Duration;

use axum::http::StatusCode;
use gms_api::{Ordered, StopRequest};
use gms_core::roles::{Order, Outcome, label};
use gms_core::{CommandError, OrderError};
use tokio::time::{Instant, sleep};

use super::call::Call;
use crate::app::App;
use crate::problem::Problem;

/// How long a run that has just started may take to show at its member.
const SHOWS_WITHIN: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn stop(call: Call<StopRequest>) -> Result<Ordered, Problem> {
    let advice = r#"send {"slot_ms": N}, as the list of runs has it, or {}"#;
    let meant = if call.body.is_empty() { None } else { call.body(advice)?.slot_ms };
    let Call { app, name, .. } = call;
    let slot_ms = running_slot(&app, &name, meant).await?;
    let silent_host = check_owner(&app, &name, slot_ms).await?;
    let progress = app.control.order(name.clone(), Order::Stop { slot_ms }).await?;
    let result = progress.last_result().map(|(run, outcome)| (run.slot_ms, outcome));
    // A stop that took effect is either still pending, or has cancelled the run.
    if progress.stop_ms != Some(slot_ms) && result != Some((slot_ms, Outcome::Cancelled)) {
        return Err(no_run(format!("the run of {} has just ended by itself", label(&name))));
    }
    if let Some(host) = silent_host {
        let detail =
            format!("the run won't be repeated, but may still be going, because {host} does not answer");
        return Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, detail).with_code("host_unreachable"));
    }
    let mut answer = Ordered::default();
    (answer.role, answer.slot_ms) = (name, Some(slot_ms));
    Ok(answer)
}

/// Returns the slot of the current run. Fails if the client `meant` another.
async fn running_slot(app: &App, name: &str, meant: Option<u64>) -> Result<u64, Problem> {
    let (status, shown) = (app.status().await?, label(name));
    let current_view = if status.is_stale() { None } else { status.view.as_ref() };
    let view = current_view.ok_or(CommandError::NotNow)?;
    let Some(progress) = view.role_mark(name).and_then(|record| record.progress) else {
        view.role(name).ok_or_else(|| OrderError::NoSchedule(name.into()))?;
        let detail =
            format!("{shown} has no schedule, and so no run to stop: stop its program where it was started");
        return Err(Problem::conflict(detail).with_code("no_schedule"));
    };
    match progress.running {
        Some(run) if meant.is_none_or(|slot_ms| slot_ms == run.slot_ms) => Ok(run.slot_ms),
        Some(_) => Err(no_run(format!("another run of {shown} is going by now"))),
        None => Err(no_run(format!("no run of {shown} is going"))),
    }
}

/// Fails unless the owner supports stops. Those that do also report a run in progress, which gives it an id.
///
/// Returns the name of the owner's host if that does not answer. The stop then goes ahead, because the run
/// itself may have brought the host down, and must not be repeated on another.
async fn check_owner(app: &App, name: &str, slot_ms: u64) -> Result<Option<String>, Problem> {
    let deadline = Instant::now() + SHOWS_WITHIN;
    loop {
        let all = app.runs.list(name).await?;
        let Some(run) = all.running.filter(|run| run.slot_ms == slot_ms && run.id.is_empty()) else {
            return Ok(None);
        };
        if Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            continue;
        }
        if all.silent.contains(&run.member) {
            return Ok(Some(run.member));
        }
        let detail = format!(
            "{} runs on {}, but its owner takes no stops, or has not begun yet: try again, or end the \
             program by hand",
            label(name),
            run.member
        );
        return Err(Problem::conflict(detail).with_code("old_owner"));
    }
}

fn no_run(what: String) -> Problem {
    Problem::conflict(format!("{what}, so nothing was stopped")).with_code("no_run")
}
