//! The answer of `gms why SERVICE`: where it serves, which hosts it has lost, and what happened on each.
//!
//! A job or a member may have a service's name. Scripts expect their answer, so the service's is added to it.

use std::sync::Arc;

use gms_api::convert::Vacancy;
use gms_api::internal::{FROZEN, lost_hosts, own_checks, some, whereabouts};
use gms_api::{Story, StoryLine};
use gms_core::event::Status;
use gms_core::member::has_service;
use gms_text::argument;

use crate::app::{Age, App};
use crate::problem::Problem;

/// Returns the story of the service `name`, if this member knows of one.
pub(super) async fn tell(app: &Arc<App>, status: &Status, name: &str) -> Result<Option<Story>, Problem> {
    let hosts = status.members.iter().map(|row| &row.member).filter(|it| has_service(it, name));
    let hosts = Vec::from_iter(hosts.map(|it| it.name.as_str()));
    let mut story = app.archive.service_story(name, &hosts);
    let vacancy = || app.archive.with_services(|catalog, _| catalog.vacancies().get(name).cloned());
    if hosts.is_empty() && story.story.is_empty() && vacancy().is_none() {
        return Ok(None);
    }
    // Another member may know that the loss was planned.
    if vacancy().as_ref().is_some_and(Vacancy::is_accident) {
        app.survey(Age::Seconds).await?;
    }
    let (local, now_ms) = (app.local_state().await?, gms_core::clock::unix_us() / 1000);
    let (view, me) = (&local.view, &local.view.me);
    let mut lost = lost_hosts(&view.members, &local.history, now_ms).remove(name).unwrap_or_default();
    let more = match lost.first() {
        Some(host) => format!("gms why {} has more about that host.", argument(host.name)),
        None => "gms why HOST has more about each host.".into(),
    };
    // A service that is only drained needs no more than its whereabouts.
    let vacancy = local.vacancies.get(name).filter(|it| it.is_accident() || hosts.is_empty());
    let mut sentences = Vec::new();
    if let Some(vacancy) = vacancy {
        let explained = vacancy.explain(name, view, now_ms);
        sentences.push(explained.what);
        lost.retain(|it| it.name != vacancy.host());
        if vacancy.is_accident() && view.voters.is_none() {
            story.advice.push(format!("Next: {}", explained.next));
        }
    }
    sentences.extend(whereabouts(&view.members, name));
    if sentences.is_empty() {
        sentences.push(format!("No member has {name} now."));
    }
    if !lost.is_empty() {
        let hosts = if lost.len() == 1 { "Its host" } else { "Of its hosts," };
        sentences.push(format!("{hosts} {}.", some(lost.into_iter().map(|it| it.phrase))));
    }
    if local.status.is_stale() {
        let doubt = format!("{me} has no contact with a majority of the voters. {FROZEN}");
        let outdated = String::from("The rest may be outdated.");
        let failing = local.failing_here.iter().filter(|it| *it == name).cloned();
        let own = own_checks(me, &Vec::from_iter(failing));
        sentences.splice(..0, own.into_iter().chain([doubt, outdated]));
    }
    story.summary = sentences.join(" ");
    story.advice.extend(unwatched_ports(app, Some(name)));
    story.advice.push(more);
    story.asked.clone_from(me);
    super::commands::tell(&app.archive, &mut story.story, |it| it.member.as_deref() == Some(name));
    Ok(Some(story))
}

/// Adds the story of a `service` to that of the job or the member with its name.
pub(super) fn add_to(
    service: Story,
    summary: &mut String,
    lines: &mut Vec<StoryLine>,
    advice: &mut Vec<String>,
) {
    *summary = format!("{summary} A service has this name too. {}", service.summary).trim_start().into();
    for line in service.story {
        if !lines.contains(&line) {
            let place = lines.iter().position(|it| it.at > line.at).unwrap_or(lines.len());
            lines.insert(place, line);
        }
    }
    advice.extend(service.advice);
}

/// Says which ports of this host can't be watched: that of one `service`, or all.
pub(super) fn unwatched_ports(app: &App, service: Option<&str>) -> Vec<String> {
    let notes = app.extras.remarks.as_ref().map_or_default(|it| it.borrow().notes.clone());
    let is_asked =
        |note: &gms_api::Warning| service.is_none_or(|name| note.about.iter().any(|it| it == name));
    notes.into_iter().filter(|it| it.kind == "port_not_watched" && is_asked(it)).map(|it| it.what).collect()
}
