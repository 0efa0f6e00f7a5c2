//! The routes that act on this member itself: its settings, wire version, drain and leave.

use axum::http::StatusCode;
use gms_api::convert::{self, variant_name};
use gms_api::{Config, Left, LimitAccepted, LimitRequest, MemberAccepted};
use gms_core::CommandError;
use gms_core::event::StopReason;
use gms_core::followers::services_of;
use gms_core::member::{SERVICE_TAG, ServiceFault};
use gms_core::wire::WireVersion;

use super::call::Call;
use crate::problem::Problem;

pub(super) async fn config(Call { app, .. }: Call) -> Result<Config, Problem> {
    let Some(mut config) = app.extras.config.clone() else {
        let detail = "this member is embedded in a program, and has no flags: GET /v1/view shows its timing";
        return Err(Problem::not_found(detail));
    };
    let status = app.status().await?;
    config.timing = convert::timing(&status.timing);
    config.addr = status.me.endpoint.addr.to_string();
    Ok(config)
}

/// Answers when the member has left.
pub(super) async fn leave(call: Call) -> Result<Left, Problem> {
    call.app.runs.announce_leave().await;
    match call.app.control.leave().await {
        StopReason::Left => Ok(convert::left()),
        StopReason::LeaveTimedOut => Err(Problem::new(
            StatusCode::GATEWAY_TIMEOUT,
            "no view without this member was decided in time: it ends, and the others may remove it as failed",
        )),
        other => Err(Problem::conflict(format!(
            "the member stopped for another reason: {}",
            variant_name(&other).replace('_', " ")
        ))),
    }
}

pub(super) async fn drain(Call { app, .. }: Call, drains: bool) -> Result<MemberAccepted, Problem> {
    let ordered = app.control.drain(None, drains).await.map_err(refusal)?;
    Ok(convert::drain_accepted(app.status().await?.me.name, ordered))
}

pub(super) async fn drain_service(
    Call { app, name, .. }: Call,
    drains: bool,
) -> Result<MemberAccepted, Problem> {
    let drained = app.control.drain(Some(name.clone()), drains).await;
    let me = app.status().await?.me;
    if drained != Err(CommandError::Record(ServiceFault::Unknown.into())) {
        return Ok(convert::drain_accepted(me.name, drained.map_err(refusal)?));
    }
    if me.tag(SERVICE_TAG) == Some(&name) {
        return Err(Problem::conflict(format!(
            "{name} is only a tag of {}, and has no drain of its own: run gms drain or gms undrain without a name, or make it a named service",
            me.name
        )));
    }
    let names = Vec::from_iter(services_of(&me).into_iter().map(|(name, _)| name));
    let known = if names.is_empty() { "none".into() } else { names.join(", ") };
    Err(Problem::not_found(format!("{} has no service {name:?}: it has {known}", me.name)))
}

pub(super) async fn limit_wire_version(call: Call<LimitRequest>) -> Result<LimitAccepted, Problem> {
    let limit = call.body(r#"send {"limit": NUMBER} or {"limit": null}"#)?.limit;
    call.app.control.limit_wire_version(limit.map(WireVersion)).await?;
    Ok(convert::limit_accepted(call.app.status().await?.me.name, limit))
}

/// The usual advice is to ask another member. Here that would drain or tag the wrong host.
pub(super) fn refusal(error: CommandError) -> Problem {
    if error != CommandError::NotNow {
        return error.into();
    }
    Problem::conflict(
        "this member is in no working cluster now, so the change would reach no balancer: follow gms status here, and \
         try again; if it can't wait, change the balancer by hand",
    )
}
