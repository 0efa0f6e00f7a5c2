//! The routes that show the cluster's members, and that suspect, check or remove one.

use std::net::SocketAddr;

use gms_api::{Checked, Member, MemberAccepted, ReasonRequest, View, convert};
use gms_core::event::{MemberRow, Status};
use gms_core::member::MemberId;

use super::call::Call;
use super::lists::{followed_view, held_row, unknown};
use super::past::names_for;
use crate::app::App;
use crate::problem::Problem;

/// Longest reason, in bytes: it travels in a view's change to every member.
const REASON_BYTES_MAX: usize = 512;

#[derive(serde::Deserialize)]
struct ViewQuery {
    follows: Option<bool>,
    #[serde(default)]
    held: bool,
}

pub(super) async fn view(call: Call) -> Result<View, Problem> {
    let call = call.taking::<ViewQuery>();
    let query = call.query("send follows=false and held=true, or leave them out")?;
    let app = call.into_app();
    // The answer says who is quiet, so only the caller knows that it is no follower.
    let follows = query.follows.unwrap_or(true);
    if follows {
        app.control.note_follower();
    }
    if follows || query.held {
        return Ok(followed_view(&app).await?.0);
    }
    Ok(app.present_state().await?.view)
}

pub(super) async fn one(call: Call) -> Result<Member, Problem> {
    call.app.control.note_follower();
    let status = call.app.status().await?;
    if status.members.is_empty() {
        // A 404 would say that the member is gone.
        return Err(unknown("this member is in no cluster"));
    }
    if call.app.withholds_list() {
        return Err(unknown("this member has changed clusters"));
    }
    let known = call.app.control.member_list();
    let shown = known.shown();
    let held = || {
        let list = shown.list.as_ref()?;
        Some(held_row(list, list.members().iter().find(|it| it.member.name == call.name)?))
    };
    let mut member = match find(&status, &call.name) {
        Ok(row) => convert::member(status.view.as_deref(), row),
        Err(problem) => held().ok_or(problem)?,
    };
    member.stale = Some(status.is_stale());
    convert::mark_shown(std::slice::from_mut(&mut member), shown);
    Ok(member)
}

pub(super) async fn suspect(call: Call<ReasonRequest>) -> Result<MemberAccepted, Problem> {
    let reason = reason(&call)?;
    let (id, name) = other_member(&call.app, &call.name, "accuse").await?;
    call.app.control.suspect(id, reason).await?;
    Ok(convert::member_accepted(name))
}

pub(super) async fn check(call: Call) -> Result<Checked, Problem> {
    let (id, name) = other_member(&call.app, &call.name, "check").await?;
    Ok(convert::checked(name, call.app.control.check(id).await?))
}

pub(super) async fn remove(call: Call<ReasonRequest>) -> Result<MemberAccepted, Problem> {
    let reason = reason(&call)?;
    if reason.trim().is_empty() {
        return Err(wrong_reason());
    }
    let status = call.app.status().await?;
    let name = name_for(&call.app, &status, &call.name)?;
    let has_failed = || call.app.archive.has_failed(&name) || call.app.archive.lost().contains(&name);
    let mut answer = convert::member_accepted(name.clone());
    // A missing service goes before a running member of its name, because status advises this command for it.
    answer.was_service = call.app.runs.give_up_service(&name).await.then_some(true);
    if find(&status, &name).is_err() && has_failed() {
        // The member is gone already. Recording this command makes status stop reporting it as missing.
        answer.untold = Some(call.app.runs.tell_removal(&status, &name).await);
    }
    if answer.was_service.is_some() || answer.untold.is_some() {
        return Ok(answer);
    }
    let (id, name) = other_member(&call.app, &name, "remove").await?;
    call.app.control.remove(id, reason).await?;
    Ok(convert::member_accepted(name))
}

pub(super) fn find<'a>(status: &'a Status, name: &str) -> Result<&'a MemberRow, Problem> {
    let mut rows = status.members.iter();
    rows.find(|row| row.member.name == name || row.member.id.to_string() == name).ok_or_else(|| {
        let known: Vec<_> = status.members.iter().map(|row| row.member.name.as_str()).collect();
        let known = if known.is_empty() { String::from("none yet") } else { known.join(", ") };
        Problem::not_found(format!("there is no member {name:?}; members are: {known}"))
    })
}

/// Returns the name of the member that `asked` stands for, if that is an address.
///
/// Unlike `gms why`, a command must not guess which of a host's members is meant.
fn name_for(app: &App, status: &Status, asked: &str) -> Result<String, Problem> {
    let names = names_for(asked, status, &app.archive)?;
    let port = asked.parse::<SocketAddr>().ok().map(|addr| addr.port());
    let has_other_port = |name: &str| {
        find(status, name).is_ok_and(|row| port.is_some_and(|port| port != row.member.endpoint.addr.port()))
    };
    match &names[..] {
        [only] if !has_other_port(only) => Ok(only.clone()),
        [one, another, ..] => Err(Problem::conflict(format!(
            "several members have had the address {asked}: name one, such as {one} or {another}"
        ))),
        _ => Ok(asked.into()),
    }
}

async fn other_member(app: &App, name: &str, verb: &str) -> Result<(MemberId, String), Problem> {
    let status = app.status().await?;
    let member = &find(&status, &name_for(app, &status, name)?)?.member;
    if member.id == status.me.id {
        let detail = format!("{name:?} is the member asked, which can't {verb} itself: ask another member");
        return Err(Problem::conflict(detail));
    }
    Ok((member.id, member.name.clone()))
}

fn wrong_reason() -> Problem {
    let detail = format!("a reason of 1 to {REASON_BYTES_MAX} bytes is needed: send {{\"reason\": \"…\"}}");
    Problem::invalid(detail)
}

/// The reason in the body, which may be empty.
fn reason(call: &Call<ReasonRequest>) -> Result<String, Problem> {
    let ask = call.body(r#"send {"reason": "…"} as application/json"#)?;
    if ask.reason.len() > REASON_BYTES_MAX {
        return Err(Problem::invalid(format!(
            "the reason is longer than {REASON_BYTES_MAX} bytes: shorten it"
        )));
    }
    Ok(ask.reason)
}
