//! Builds the answer of `gms why MEMBER` from the stored events: a summary, a timeline (the *story*) and
//! advice.
//!
//! The story starts shortly before the member's last removal. It includes the pauses and isolation of the
//! member that answers, since those can make a healthy peer look dead.

use std::sync::{Arc, PoisonError};

use gms_api::{Absence, Connection, Event, EventKind as Kind, Story, Verdict};
use gms_core::internal::Service;
use jiff::SignedDuration;

use super::line::{Line, spoken};
use super::story::{expelled, tell, time, verdict};
use super::{Archive, Memory};

/// How long before its end a member's troubles are part of the story.
const TROUBLES_BEFORE: SignedDuration = SignedDuration::from_secs(60);
/// How long before and after a story the troubles of the member asked are part of it.
const OWN_TROUBLES_WITHIN: SignedDuration = SignedDuration::from_secs(10);

/// How things stand at this moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Now<'a> {
    /// The name of the member that answers.
    pub(crate) me: &'a str,
    /// The first view that contains the member asked about, if it is one now.
    pub(crate) joined_in: Option<u64>,
    /// How many milliseconds it has been silent, if it is suspected or being checked.
    pub(crate) doubted_after_ms: Option<u64>,
    /// Whether it should get requests, if it is a member.
    pub(crate) service: Option<Service>,
    /// Whether it is quiet because its link loses too many packets.
    pub(crate) is_gray: bool,
    /// Whether the member that answers has no contact with a majority.
    pub(crate) is_cut_off: bool,
}

/// The story of `name`: from its last removal on, or all that is remembered if it never was removed. `None` if nothing is known.
pub(crate) fn explain(archive: &Archive, name: &str, now: Now<'_>) -> Option<Story> {
    let memory = archive.memory.lock().unwrap_or_else(PoisonError::into_inner);
    let mut events = events_about(&memory, name, now.me);
    let is_lost = memory.roster.lost.contains_key(name);
    let absences = memory.absences.of(name);
    if events.is_empty() && absences.is_empty() && now.joined_in.is_none() && !is_lost {
        return None;
    }
    let ended = events.iter().rposition(|event| is_departure(name, event));
    let last_end = ended.map(|ended| Arc::clone(&events[ended]));
    if let Some(ended) = ended {
        events.drain(..start_of(&events, ended));
    }
    let entered = last_entry(&memory, now.me, &events);
    let mut lines = tell(name, &events);
    if name != now.me {
        add_own_troubles(&memory, now.me, &mut lines);
        add_last_gap(&memory, now.me, &mut lines);
    }
    let (summary, advice) = match &last_end {
        _ if is_lost => (
            format!("{name} went missing while the cluster was down, so no member checked it."),
            vec![format!("Look at the log of {name} and of its machine for the reason.")],
        ),
        Some(event) => ended_how(name, event, now.me),
        None => (summary_without_removal(name, &events, entered, &absences, now), Vec::new()),
    };
    let back = match (&last_end, now.joined_in) {
        (Some(_), Some(view)) => format!(" It is a member again, since view {view}."),
        (Some(_), None) => String::from(" It has not come back."),
        (None, _) => String::new(),
    };
    let doubt = now.doubted_after_ms.map_or_else(String::new, |silence| {
        format!(" It is being checked at the moment, after {} of silence.", spoken(silence))
    });
    let mut story = Story::default();
    story.member = name.into();
    story.is_member = now.joined_in.is_some();
    story.summary = summary + &back + &doubt;
    story.advice = advice;
    if name == now.me && !story.is_member {
        story.advice.push(format!("To see what keeps {name} out, run gms status there."));
    } else if !story.is_member {
        story
            .advice
            .push(format!("If {name} is running, run gms status here and there to see what keeps it out."));
    }
    if now.is_cut_off && story.is_member {
        (story.summary, story.advice) = cut_off(name, now.me);
    }
    if now.is_cut_off && now.service == Some(Service::Quiet) && was_refused(open_doubts(&events[entered..])) {
        story.summary += &format!(
            " {name} refused a connection, so its process has probably ended. Only a majority can remove it."
        );
    } else if let Some((what, next)) = not_serving(name, now) {
        story.summary += &format!(" {name} does not serve: {what}.");
        story.advice.extend(next);
    }
    story.summary += &memory.absences.summary(name);
    story.absences = absences;
    story.story = lines.into_iter().map(Into::into).collect();
    story.asked = now.me.into();
    story.since.clone_from(&memory.since);
    Some(story)
}

/// The events about a member, oldest first. For `me`, they include local events such as pauses.
fn events_about(memory: &Memory, name: &str, me: &str) -> Vec<Arc<Event>> {
    let story = memory.members.get(name);
    let views = story.iter().flat_map(|story| &story.changes).map(|view| Arc::new(view.whole().into_event()));
    let doubts = story.iter().flat_map(|story| &story.doubts);
    let mut events: Vec<_> = views.chain(doubts.cloned()).collect();
    if name == me {
        events.extend(memory.own.iter().cloned());
    }
    events.sort_by_key(|event| time(event));
    events
}

/// Returns how many of `events` came before `me` last joined. While it was out, it saw no removal or return.
fn last_entry(memory: &Memory, me: &str, events: &[Arc<Event>]) -> usize {
    let mut views = memory.members.get(me).into_iter().flat_map(|story| &story.changes).map(|it| &it.brief);
    let entry = views.rfind(|view| view.changes.joined.iter().any(|it| it == me));
    entry.map_or(0, |view| events.partition_point(|event| event.at < view.at))
}

/// Returns the index of the first event within `TROUBLES_BEFORE` of the departure at index `ended`.
fn start_of(events: &[Arc<Event>], ended: usize) -> usize {
    let Some(at) = time(&events[ended]) else { return ended };
    let is_near = |event: &Arc<Event>| time(event).is_some_and(|it| it >= at - TROUBLES_BEFORE);
    events[..ended].iter().position(is_near).unwrap_or(ended)
}

fn is_departure(name: &str, event: &Event) -> bool {
    match &event.kind {
        Kind::ViewInstalled { changes, .. } => changes.departed().any(|it| it == name),
        other => matches!(other, Kind::Excluded { .. }),
    }
}

/// The events since a member last came, went or was found alive.
fn open_doubts(events: &[Arc<Event>]) -> &[Arc<Event>] {
    let settled = events.iter().rposition(|event| {
        matches!(
            event.kind,
            Kind::ViewInstalled { .. } | Kind::MemberCleared { .. } | Kind::FinalCheckPassed(_)
        )
    });
    &events[settled.map_or(0, |index| index + 1)..]
}

/// Whether the last failed check among `events` met a refused connection.
fn was_refused(events: &[Arc<Event>]) -> bool {
    let last = events.iter().rev().find_map(|event| match &event.kind {
        Kind::FinalCheckFailed(result) => Some(&result.evidence),
        _ => None,
    });
    last.is_some_and(|evidence| evidence.connection == Some(Connection::Refused))
}

/// Adds this member's own pauses and losses of contact, during which healthy peers seem silent.
fn add_own_troubles(memory: &Memory, me: &str, lines: &mut Vec<Line>) {
    let (Some(first), Some(last)) = (lines.first(), lines.last()) else { return };
    let window = (first.at - OWN_TROUBLES_WITHIN)..=(last.at + OWN_TROUBLES_WITHIN);
    let is_trouble = |event: &&Arc<Event>| {
        matches!(
            event.kind,
            Kind::Paused { .. } | Kind::Isolated { .. } | Kind::Connected(_) | Kind::QuorumLost(_)
        )
    };
    let own: Vec<Arc<Event>> = memory.own.iter().filter(is_trouble).cloned().collect();
    lines.extend(tell(me, &own).into_iter().filter(|line| window.contains(&line.at)));
    lines.sort_by_key(|line| line.at);
}

/// Adds the last time that this member dropped events. Even long after the story, they may include a removal.
fn add_last_gap(memory: &Memory, me: &str, lines: &mut Vec<Line>) {
    let gap = memory.own.iter().rfind(|event| matches!(event.kind, Kind::Lagged { .. })).cloned();
    let start = lines.first().map(|first| first.at - TROUBLES_BEFORE);
    lines.extend(tell(me, gap.as_slice()).into_iter().filter(|line| Some(line.at) >= start));
    lines.sort_by_key(|line| line.at);
}

/// How a member's time in the cluster ended, and what to look at.
fn ended_how(name: &str, event: &Event, me: &str) -> (String, Vec<String>) {
    let plain = match &event.kind {
        Kind::ViewInstalled { changes, .. } if changes.left.iter().any(|it| it == name) => {
            Some(format!("{name} left the cluster by itself."))
        }
        Kind::ViewInstalled { changes, .. } => {
            changes.expulsion(name).map(|order| expelled(name, &order.by, &order.reason))
        }
        Kind::Excluded { by: Some(by), reason: Some(reason), .. } => Some(expelled(name, by, reason)),
        Kind::Excluded { cause, evidence: None, .. } => {
            Some(format!("{name} is out of its cluster: {}.", cause.as_str().replace('_', " ")))
        }
        _ => None,
    };
    if let Some(summary) = plain {
        return (summary, Vec::new());
    }
    match verdict(name, event) {
        Some(evidence) if evidence.verdict == Verdict::Gone => (
            format!("{name} was removed because its process had ended."),
            vec![
                format!("Look at the log of {name} and of its machine for the reason."),
                String::from(
                    "If the process was still running, a firewall refused connections in its name: make it drop packets instead.",
                ),
            ],
        ),
        Some(evidence) => {
            let silence = spoken(evidence.silent_for_ms);
            let advice = if name == me {
                vec![String::from(
                    "If it stood still, look for a lack of CPU or memory. If not, look at its network.",
                )]
            } else if evidence.connection == Some(Connection::Garbage) {
                vec![String::from(
                    "Something runs at its address and can't be understood. It may have another key (see gms key status) or a \
                     refused certificate (see the log), or be another program.",
                )]
            } else {
                vec![
                    String::from("Look for a pause, a lost network or an overloaded machine."),
                    format!("{name} knows its own pauses: run gms why {name} on its machine."),
                ]
            };
            (format!("{name} was removed because nobody could reach it for {silence}."), advice)
        }
        // Members-only replicas also start a new cluster when they are cut off, while the old one goes on.
        None if matches!(&event.kind, Kind::ViewInstalled { view, .. } if view.view == 1) => (
            format!("{name} was out of reach when {me} went on in a new cluster."),
            vec![format!("Look at the log of {name}. If it kept running, look at its network to {me}.")],
        ),
        None => (
            format!("{name} was gone when {me} caught up with the others."),
            vec![String::from("Another member may have seen why: ask it with --at.")],
        ),
    }
}

/// A member without a majority has only an old view, so it can't say who is a member.
fn cut_off(name: &str, me: &str) -> (String, Vec<String>) {
    let unknown =
        if name == me { "the others have removed it".into() } else { format!("{name} is still a member") };
    let summary =
        format!("{me} has no contact with a majority of the voters, so it can't know whether {unknown}.");
    // Dead voters and a partition can look the same from here.
    let advice = "gms status names the voters that it misses. If they are down, start them. \
                  If one still runs, ask it with --at.";
    (summary, vec![advice.into()])
}

/// Says why a member should get no requests, and what to do.
fn not_serving(name: &str, now: Now<'_>) -> Option<(&'static str, Option<String>)> {
    let me = now.me;
    Some(match now.service? {
        Service::Serving => return None,
        Service::Draining => ("it drains", Some(format!("To end that, run gms undrain on {name}."))),
        Service::Leaving => ("it is shutting down", None),
        Service::Quiet if now.is_gray => (
            "its link loses too many packets",
            Some(format!("Check both directions between {name} and {me}.")),
        ),
        Service::Quiet => ("it is quiet", Some(format!("Look at its host, and at its link to {me}."))),
        Service::Unchecked => ("its health check has no result yet", None),
        Service::Failing => {
            ("its health check fails", Some(format!("Read the log of {name} for the reason.")))
        }
    })
}

fn summary_without_removal(
    name: &str,
    events: &[Arc<Event>],
    entered: usize,
    absences: &[Absence],
    now: Now<'_>,
) -> String {
    let is_suspicion = |event: &Arc<Event>| matches!(event.kind, Kind::MemberSuspected { .. });
    let suspicions = events.iter().filter(|event| is_suspicion(event)).count();
    let Some(view) = now.joined_in else { return format!("{name} is not in the cluster.") };
    // Without a majority, a dead member is never removed. It just joins the next cluster.
    let joined = events.iter().rposition(|event| matches!(event.kind, Kind::ViewInstalled { .. }));
    let before = open_doubts(&events[..joined.unwrap_or(0)]);
    // A member that joins late has no view in which the others returned.
    let unresolved = &events[..entered];
    match suspicions {
        _ if was_refused(before) || was_refused(open_doubts(unresolved)) => {
            format!(
                "{name} is a member again, since view {view}. Before that, its process had probably ended."
            )
        }
        _ if before.iter().any(is_suspicion) => {
            format!(
                "{name} is a member again, since view {view}. Before that, it was suspected and not cleared."
            )
        }
        _ if unresolved.iter().any(is_suspicion) => format!(
            "{name} is a member since view {view}. It was suspected before {} last joined, and may have been gone meanwhile.",
            now.me
        ),
        0 if !absences.is_empty()
            || now.doubted_after_ms.is_some()
            || now.service.is_some_and(|it| it != Service::Serving) =>
        {
            format!("{name} is a member since view {view}.")
        }
        0 => {
            format!("{name} is a member since view {view}. Nobody suspected it, as far as {} knows.", now.me)
        }
        1 => format!("{name} is a member since view {view}. It was suspected once and never removed."),
        n => format!("{name} is a member since view {view}. It was suspected {n} times and never removed."),
    }
}
