//! The routes that list and command *roles*: jobs, locks and shards, each with one owner at a time.

use gms_api::{
    Accepted, Forgotten, MoveAccepted, MoveRequest, Ordered, Role, Roles, RolesQuery, TurnId, convert,
};
use gms_core::roles::Order;

use super::call::Call;
use super::members::find;
use crate::app::in_time;
use crate::problem::Problem;

pub(super) async fn list(call: Call<RolesQuery>) -> Result<Roles, Problem> {
    let query = call.query("ask for ?candidates=false, or leave it out")?;
    let list = if query.candidates == Some(false) { convert::owners } else { convert::roles };
    Ok(list(&call.app.status().await?, now_ms()))
}

pub(super) async fn one(Call { app, name, .. }: Call) -> Result<Role, Problem> {
    let status = app.status().await?;
    let mut role = convert::role(&status, &name, now_ms());
    if let Some(job) = role.as_mut().and_then(|role| role.job.as_mut()) {
        job.results.extend(app.archive.job(&name).into_iter().filter_map(|change| change.result));
        job.results.sort_by_key(|result| result.slot_ms);
        job.results.dedup_by_key(|result| result.slot_ms);
    }
    role.ok_or_else(|| {
        let detail = if status.is_stale() {
            format!(
                "this member knows no role {name:?}, but it is not in contact with the cluster: ask another"
            )
        } else {
            format!("no member wants the role {name:?}: GET /v1/roles lists those there are")
        };
        Problem::not_found(detail)
    })
}

pub(super) async fn show(call: Call) -> Result<gms_api::Definitions, Problem> {
    call.app.runs.definitions(&call.name).await
}

/// Succeeds only while this member or one of its clients owns the role, as a load balancer's check needs.
pub(super) async fn active(Call { app, name, .. }: Call) -> Result<TurnId, Problem> {
    let Some(token) = in_time(async { Ok(app.control.active_turn(&name).await) }).await? else {
        let detail = format!("no turn in {name:?} runs here now: GET /v1/roles shows the owners");
        return Err(Problem::unavailable(detail));
    };
    Ok(TurnId::new(name, token.0))
}

pub(super) async fn move_role(call: Call<MoveRequest>) -> Result<MoveAccepted, Problem> {
    let request = call.body(r#"send {"to": "MEMBER"}"#)?;
    let status = call.app.status().await?;
    let to = &find(&status, &request.to)?.member;
    call.app.control.move_role(call.name.clone(), to.id).await?;
    let owner = status.view.as_deref().and_then(|view| view.member(&view.role(&call.name)?.member()?));
    Ok(convert::move_accepted(call.name, owner.map(|owner| owner.name.clone()), to.name.clone()))
}

pub(super) async fn forget_standbys(Call { app, name, .. }: Call) -> Result<Accepted, Problem> {
    app.control.forget_standbys(name).await?;
    Ok(convert::accepted())
}

pub(super) async fn forget(Call { app, name, .. }: Call) -> Result<Forgotten, Problem> {
    app.control.forget_role(name.clone()).await?;
    let mut answer = Forgotten::default();
    answer.forgotten = name;
    Ok(answer)
}

/// Commands a scheduled job. For a manual run, `after_ms` lets the caller recognise it: its time is later.
pub(super) async fn order(Call { app, name, .. }: Call, order: Order) -> Result<Ordered, Problem> {
    let progress = app.control.order(name.clone(), order).await?;
    let newest_ms =
        progress.running.or_else(|| Some(progress.last?.0)).map_or(progress.from_ms, |run| run.slot_ms);
    // If no request waits, the newest run has served it already.
    let after_ms = newest_ms.saturating_sub(progress.requested_ms.is_none().into());
    let mut answer = Ordered::default();
    (answer.role, answer.after_ms) = (name, (order == Order::Run).then_some(after_ms));
    Ok(answer)
}

pub(super) fn now_ms() -> u64 {
    gms_core::clock::unix_us() / 1000
}
