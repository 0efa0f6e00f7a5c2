//! The routes behind `gms why MEMBER` and `gms history`, which answer from this member's stored events.

use gms_api::convert::whole_millis;
use gms_api::{History, HistoryQuery, Story};
use gms_core::event::{MemberStatus, State};
use gms_core::internal::Service;

use super::call::Call;
use crate::archive::{Now, explain};
use crate::problem::Problem;

pub(super) async fn why(Call { app, name, .. }: Call) -> Result<Story, Problem> {
    let status = app.status().await?;
    let waits_for = app.majority_advice().await?;
    let mut rows = status.members.iter();
    let row = rows.find(|row| row.member.name == name || row.member.id.to_string() == name);
    let name = row.map_or(name, |row| row.member.name.clone());
    let doubted = row.filter(|row| row.status != MemberStatus::Alive);
    let now = Now {
        me: &status.me.name,
        joined_in: row.map(|row| row.joined_in.0),
        doubted_after_ms: doubted.map(|row| whole_millis(row.silent_for)),
        service: row.map(|row| Service::of(&row.member, &app.control.quiet_members())),
        // A lease outlasts the majority for a moment, but no check can remove a member then.
        is_cut_off: status.state == State::Isolated || waits_for.is_some(),
    };
    match explain(&app.archive, &name, now) {
        Some(mut story) => {
            match waits_for {
                Some(advice) if story.is_member => story.advice = advice,
                Some(advice) => story.advice.extend(advice),
                None => {}
            }
            super::commands::tell(&app.archive, &mut story.story, |it| it.member.as_ref() == Some(&name));
            if status.view.as_ref().is_some_and(|view| view.is_job(&name)) {
                story.advice.push("A job has this name too: add --role to see it.".into());
            }
            Ok(story)
        }
        None => Err(Problem::not_found(format!(
            "{} has never seen a member {name:?}: check the name, or ask a member that runs for longer, with --at",
            now.me
        ))),
    }
}

pub(super) async fn history(call: Call<HistoryQuery>) -> Result<History, Problem> {
    let query = call.query("ask for ?views=20 or ?events=50")?;
    let mut history = call.app.archive.views(query.views.unwrap_or(usize::MAX));
    let events = call.app.backlog.last(query.events);
    history.events =
        events.iter().filter_map(|it| serde_json::from_slice(it.json().as_bytes()).ok()).collect();
    Ok(history)
}
