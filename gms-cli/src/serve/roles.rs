//! The requests about roles, and about what the member says of itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use gms_core::roles::{Owner, Role, label};
use gms_core::view::View;
use serde::Deserialize;
use serde_json::{Value, json};

use super::App;
use super::handlers::{Answer, Name, find, status};
use super::problem::Problem;

/// A change of the member's tags.
#[derive(Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(super) struct TagsBody {
    #[serde(default)]
    set: BTreeMap<String, String>,
    #[serde(default)]
    remove: Vec<String>,
}

/// Who should get a role.
#[derive(Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(super) struct MoveBody {
    to: String,
}

/// `GET /v1/roles`
pub(super) async fn list(State(app): State<Arc<App>>) -> Answer {
    let status = status(&app).await?;
    let (view, is_stale) = (&status.view, status.is_stale());
    let roles: Vec<Value> = view
        .iter()
        .flat_map(|view| view.roles().iter().map(|role| role_json(view, role, is_stale)))
        .collect();
    Ok((StatusCode::OK, Json(json!({ "roles": roles, "stale": is_stale }))))
}

/// `GET /v1/roles/{name}`
pub(super) async fn one(State(app): State<Arc<App>>, Name(name): Name) -> Answer {
    let status = status(&app).await?;
    let (view, is_stale) = (&status.view, status.is_stale());
    let found = view.as_deref().and_then(|view| Some(role_json(view, view.role(&name)?, is_stale)));
    let Some(role) = found else {
        let detail = if is_stale {
            format!(
                "this member knows no role {name:?}, but it is not in contact with the cluster: ask another"
            )
        } else {
            format!("no member wants the role {name:?}: GET /v1/roles lists those there are")
        };
        return Err(Problem::new(StatusCode::NOT_FOUND, detail));
    };
    Ok((StatusCode::OK, Json(role)))
}

/// A stale view names no owner: a script that reads only `owner` must not find two.
fn role_json(view: &View, role: &Role, is_stale: bool) -> Value {
    let named = role.member().and_then(|owner| view.member(&owner));
    let (owner, last_owner) = if is_stale { (None, named) } else { (named, None) };
    let candidates = view.candidates(&role.name).map(|m| m.name.as_str());
    let to = role.to.filter(|_| !is_stale).and_then(|to| view.member(&to));
    json!({
        "role": role.name,
        "owner": owner.map(|owner| owner.name.as_str()),
        "addr": owner.map(|owner| owner.endpoint.addr.to_string()),
        "token": owner.map(|_| view.turn_token(role).0),
        "state": match role.owner {
            _ if is_stale => "unknown",
            Owner::Member(_) => "owned",
            Owner::Free => "free",
            Owner::Blocked => "blocked",
        },
        "moves_to": to.map(|to| to.name.as_str()),
        "since_view": role.since.0,
        "candidates": candidates.collect::<Vec<_>>(),
        "label": label(&role.name),
        "stale": is_stale,
        "last_owner": last_owner.map(|owner| owner.name.as_str()),
    })
}

/// `POST /v1/roles/{name}/move`
pub(super) async fn move_role(
    State(app): State<Arc<App>>,
    Name(role): Name,
    body: Result<Json<MoveBody>, JsonRejection>,
) -> Answer {
    let Json(MoveBody { to }) = body.map_err(|error| {
        Problem::new(error.status(), format!("{}: send {{\"to\": \"MEMBER\"}}", error.body_text()))
    })?;
    let status = status(&app).await?;
    let to = &find(&status, &to)?.member;
    app.control.move_role(role.clone(), to.id).await?;
    let owner = status.view.as_deref().and_then(|view| view.member(&view.role(&role)?.member()?));
    let owner = owner.map(|owner| owner.name.as_str());
    let answer = json!({ "accepted": true, "role": role, "owner": owner, "to": to.name });
    Ok((StatusCode::ACCEPTED, Json(answer)))
}

/// `POST /v1/drain`
pub(super) async fn drain(State(app): State<Arc<App>>) -> Answer {
    set_drains(&app, true).await
}

/// `POST /v1/undrain`
pub(super) async fn undrain(State(app): State<Arc<App>>) -> Answer {
    set_drains(&app, false).await
}

async fn set_drains(app: &App, drains: bool) -> Answer {
    app.control.drain(drains).await?;
    let name = status(app).await?.me.name;
    Ok((StatusCode::ACCEPTED, Json(json!({ "accepted": true, "member": name }))))
}

/// `POST /v1/tags`
pub(super) async fn tags(State(app): State<Arc<App>>, body: Result<Json<TagsBody>, JsonRejection>) -> Answer {
    const SHAPE: &str = r#"send {"set": {"KEY": "VALUE"}} or {"remove": ["KEY"]}"#;
    let Json(body) =
        body.map_err(|error| Problem::new(error.status(), format!("{}: {SHAPE}", error.body_text())))?;
    if body.set.is_empty() && body.remove.is_empty() {
        return Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, format!("no tag is named: {SHAPE}")));
    }
    let me = status(&app).await?.me;
    let mut tags = me.tags;
    tags.retain(|(key, _)| !body.remove.contains(key) && !body.set.contains_key(key));
    tags.extend(body.set);
    app.control.set_tags(tags.clone()).await?;
    let tags: serde_json::Map<String, Value> =
        tags.into_iter().map(|(key, value)| (key, json!(value))).collect();
    Ok((StatusCode::ACCEPTED, Json(json!({ "accepted": true, "member": me.name, "tags": tags }))))
}
