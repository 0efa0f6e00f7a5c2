//! What `gms why` says about services: those of one member, or one service on all its members.
//!
//! The stored views already have each change of a named service. Each member's story keeps its latest ones, so they
//! need no file of their own.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use gms_api::{Absence, PastView, ServiceChange, ServiceChangeKind};
use gms_core::followers::Service;
use jiff::Timestamp;

use super::{Now, Words};
use crate::archive::line::Line;
use crate::archive::{Archive, Memory, push};

/// How many changes of its services each member keeps, and how many the story of a service has.
const CHANGES_MAX: usize = 32;

/// A change of a service, and when this member saw it.
pub(in crate::archive) type PastChange = (Timestamp, ServiceChange);

impl Memory {
    pub(in crate::archive) fn take_service_changes(&mut self, view: &PastView) {
        for member in view.changes.retagged.iter().filter(|it| !it.services.is_empty()) {
            let Ok(at) = view.at.parse::<Timestamp>() else { return };
            let story = self.story(&member.member);
            member
                .services
                .iter()
                .for_each(|change| push(&mut story.services, &(at, change.clone()), CHANGES_MAX));
        }
    }

    /// Returns when `name` last came or went.
    fn last_move(&self, name: &str) -> Option<Timestamp> {
        self.members.get(name)?.changes.back()?.brief.at.parse().ok()
    }
}

/// Returns the timeline of the services of the member `name`.
pub(in crate::archive) fn lines(memory: &Memory, name: &str) -> Vec<Line> {
    let changes = memory.members.get(name).into_iter().flat_map(|story| &story.services);
    changes.map(|change| line(name, change)).collect()
}

fn line(member: &str, (at, change): &PastChange) -> Line {
    Line::new(*at, format!("{}.", change.sentence(member)))
}

impl Archive {
    /// Returns the latest changes of one service and of its hosts. `hosts` are the members that have it now.
    pub(crate) fn service_story(&self, service: &str, hosts: &[&str]) -> gms_api::Story {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut lines, mut hosts) = (Vec::new(), BTreeSet::from_iter(hosts.iter().copied()));
        for (member, story) in &memory.members {
            let changes = story.services.iter().filter(|(_, it)| it.service == service);
            lines.extend(changes.map(|change| line(member, change)));
            let moves = moves(story.changes.iter().map(|it| &it.brief), member, service);
            if !moves.is_empty() {
                hosts.insert(member);
            }
            lines.extend(moves);
        }
        let isolations = memory.isolations();
        let mut absences = Vec::from_iter(hosts.iter().flat_map(|it| memory.absences.of(it, &isolations)));
        absences.retain(says_more_than_a_move);
        absences.sort_by(|one, other| one.at.cmp(&other.at));
        lines.sort_by_key(|line| line.at);

        let mut story = gms_api::Story::default();
        story.member = service.into();
        story.story = lines.drain(lines.len().saturating_sub(CHANGES_MAX)..).map(Into::into).collect();
        story.absences = absences.split_off(absences.len().saturating_sub(CHANGES_MAX / 2));
        story.since.clone_from(&memory.since);
        story
    }
}

/// Tells when `member` went with `service`, and when it came back. The `views` are those in which it came or went.
fn moves<'a>(views: impl Iterator<Item = &'a PastView>, member: &str, service: &str) -> Vec<Line> {
    let (mut lines, mut is_away) = (Vec::new(), false);
    for PastView { at, view, changes, .. } in views {
        let Ok(at) = at.parse() else { continue };
        let had_it =
            changes.departed_services.get(member).is_some_and(|all| all.iter().any(|it| it == service));
        if let Some(how) = changes.departure(member).filter(|_| had_it) {
            lines.push(Line::new(at, format!("{member} {how}, and took {service} with it (view {view}).")));
            is_away = true;
        }
        if is_away && changes.joined.iter().any(|it| it == member) {
            lines.push(Line::new(at, format!("{member} joined again (view {view}).")));
            is_away = false;
        }
    }
    lines
}

fn says_more_than_a_move(absence: &Absence) -> bool {
    absence.causes.iter().any(|it| ["quiet", "bad_link", "failing", "draining"].contains(&it.as_str()))
}

/// Says what a member serves, if nothing stands against the member itself.
pub(super) fn serves(name: &str, now: Now<'_>) -> String {
    if now.named_services.is_empty() {
        return format!("{name} serves.");
    }
    let served = Vec::from_iter(now.short_form.into_iter().chain(serving(now)));
    if served.is_empty() {
        return format!("{name} serves none of its services.");
    }
    format!("{name} serves {}.", served.join(", "))
}

fn serving(now: Now<'_>) -> impl Iterator<Item = &str> {
    now.named_services.iter().filter(|(_, state)| *state == Service::Serving).map(|(name, _)| name.as_str())
}

/// Adds why the named services of the member `name` don't serve, unless its own state takes all of them out.
pub(super) fn add_reasons(memory: &Memory, name: &str, now: Now<'_>, words: &mut Words) {
    let served = Vec::from_iter(serving(now));
    match now.service {
        Some(Service::Serving) => {}
        // Without the short form, the member's check is the host's, and takes all of them out.
        Some(Service::Failing | Service::Unchecked) if served.is_empty() && now.short_form.is_none() => {
            return;
        }
        Some(Service::Failing | Service::Unchecked) if served.is_empty() => {}
        Some(Service::Failing | Service::Unchecked) => {
            words.text += &format!(" It still serves {}.", served.join(", "));
        }
        _ => return,
    }
    for (service, state) in now.named_services {
        let (failed, repair) = failure(name, Some(service), now);
        let (what, start, advice) = match state {
            Service::Draining => {
                let advice = format!("To end the drain, run gms undrain {service} on {name}.");
                ("it has been draining", Some(ServiceChangeKind::Drained), Some(advice))
            }
            Service::Failing => (failed.as_str(), Some(ServiceChangeKind::Failing), Some(repair)),
            Service::Unchecked => ("its health check has had no result", None, None),
            Service::Serving | Service::Leaving | Service::Quiet => continue,
        };
        let since = start.and_then(|start| since(memory, name, service, &start, now.me));
        let lasting = since.map_or_default(|at| format!(" for {}", now.since(at.as_microsecond())));
        words.text += &format!(" It does not serve {service}: {what}{lasting}.");
        if let Some(advice) = advice.filter(|it| !words.advice.contains(it)) {
            words.advice.push(advice);
        }
    }
}

/// Says why a service of the member `name` fails, in words that a duration can follow. Also returns the step.
pub(super) fn failure(name: &str, service: Option<&str>, now: Now<'_>) -> (String, String) {
    match now.closed_ports.iter().find(|(it, _)| Some(it.as_str()) == service) {
        Some((service, cause)) => (
            format!("{cause}, so it is out"),
            format!("For {service} on {name}: {}.", gms_api::convert::OPEN_THE_PORT),
        ),
        None => (
            "its health check has failed".into(),
            format!("On {name} itself, gms why shows an operator the check's output."),
        ),
    }
}

/// Returns when the present drain or failure began with the change `start`, if the member `me` has seen that.
fn since(
    memory: &Memory,
    name: &str,
    service: &str,
    start: &ServiceChangeKind,
    me: &str,
) -> Option<Timestamp> {
    use ServiceChangeKind::{DownInDrain, Drained, Passing};
    // A check's results don't interrupt a drain.
    let is_aside = |change: &ServiceChangeKind| *start == Drained && matches!(change, DownInDrain | Passing);
    let changes = &memory.members.get(name)?.services;
    let (at, last) = changes.iter().rfind(|(_, it)| it.service == service && !is_aside(&it.change))?;
    // While either member was away, changes went unseen.
    let is_unbroken = [name, me].iter().all(|it| memory.last_move(it).is_none_or(|moved| moved <= *at));
    (last.change == *start && is_unbroken).then_some(*at)
}
