//! Builds the answer of `gms why MEMBER` from the stored events: a summary, a timeline (the *story*) and
//! advice.
//!
//! The summary begins with the [present], and then tells the last trouble in short.
//!
//! The story starts shortly before the member's last removal. It includes the pauses and isolation of the
//! member that answers, since those can make a healthy peer look dead.

use std::sync::{Arc, PoisonError};

use gms_api::internal::AFTER_OUTAGE;
use gms_api::{Absence, Connection, Event, EventKind as Kind, Story, Verdict};
use gms_core::followers::Service;
use gms_text::argument;
use jiff::SignedDuration;

use super::line::Line;
use super::present::{self, Now, Words};
use super::story::{tell, time, verdict};
use super::{Archive, Memory};

/// How long before its end a member's troubles are part of the story.
const TROUBLES_BEFORE: SignedDuration = SignedDuration::from_mins(1);
/// How long before and after a story the troubles of the member asked are part of it.
const OWN_TROUBLES_WITHIN: SignedDuration = SignedDuration::from_secs(10);

/// The story of `name`: from its last removal on, or all that is remembered if it never was removed. `None` if nothing is known.
pub(crate) fn explain(archive: &Archive, name: &str, now: Now<'_>) -> Option<Story> {
    let memory = archive.memory.lock().unwrap_or_else(PoisonError::into_inner);
    let mut events = events_about(&memory, name, now.me);
    let is_lost = memory.roster.lost.contains_key(name);
    let absences = memory.absences.of(name, &memory.isolations());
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
        add_last_outage(&memory, &mut lines);
    }
    for line in present::services::lines(&memory, name) {
        let place = lines.iter().position(|it| it.at > line.at).unwrap_or(lines.len());
        lines.insert(place, line);
    }
    // It came back, and this member has been away since. So that departure says nothing of the latest one.
    let is_end_outdated = name != now.me
        && has_returned(name, &events[..entered])
        && !events[entered..].iter().any(|it| is_departure(name, it));
    let end = last_end.as_deref();
    let words = if now.joined_in.is_some() {
        let refusal = refusal(open_doubts(&events[entered..]));
        let mut words = present::of_member(&memory, name, refusal, now);
        let is_untroubled =
            now.service.is_none_or(|it| it == Service::Serving) && now.doubted_after_ms.is_none();
        // Old troubles would distract from a present one.
        if is_untroubled && !now.is_in_doubt() {
            let past = match end {
                Some(_) if is_end_outdated => Words::new(String::new(), None),
                Some(end) => return_after(name, end, &absences, now),
                None => Words::new(past_without_removal(&events, entered, now), None),
            };
            words.text += &past.text;
            words.advice.extend(past.advice);
        }
        words
    } else {
        let end = end.filter(|_| !is_end_outdated);
        present::of_missing(&memory, name, now).unwrap_or_else(|| not_back(&memory, name, end, now))
    };
    let mut story = Story::default();
    story.member = name.into();
    story.is_member = now.joined_in.is_some();
    story.summary = words.text + &memory.absences.summary(name);
    story.advice = words.advice;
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
    entry.map_or_default(|view| events.partition_point(|event| event.at < view.at))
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

/// Whether `name` has joined in the last view among `events`.
fn has_returned(name: &str, events: &[Arc<Event>]) -> bool {
    let last = events.iter().rev().find_map(|event| match &event.kind {
        Kind::ViewInstalled { changes, .. } => Some(changes),
        _ => None,
    });
    last.is_some_and(|changes| changes.joined.iter().any(|it| it == name))
}

/// The events since a member last came, went or was found alive.
fn open_doubts(events: &[Arc<Event>]) -> &[Arc<Event>] {
    let settled = events.iter().rposition(|event| {
        matches!(
            event.kind,
            Kind::ViewInstalled { .. } | Kind::MemberCleared { .. } | Kind::FinalCheckPassed(_)
        )
    });
    &events[settled.map_or_default(|index| index + 1)..]
}

/// Returns the last failed check among `events`, if it met a refused connection.
fn refusal(events: &[Arc<Event>]) -> Option<&Event> {
    let last = events.iter().rfind(|event| matches!(event.kind, Kind::FinalCheckFailed(_)))?;
    let Kind::FinalCheckFailed(result) = &last.kind else { return None };
    (result.evidence.connection == Some(Connection::Refused)).then_some(last)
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

/// Adds the last crash or power cut of this member, if the story has begun before it.
fn add_last_outage(memory: &Memory, lines: &mut Vec<Line>) {
    let Some(start) = memory.starts_after_crashes().pop() else { return };
    let Some(at) = time(start).filter(|at| lines.first().is_some_and(|first| first.at < *at)) else { return };
    let place = lines.partition_point(|line| line.at <= at);
    lines.insert(place, Line::new(at, format!("{} {AFTER_OUTAGE}.", start.me)));
}

/// Says why `name` is no member. `end` is its last departure.
fn not_back(memory: &Memory, name: &str, end: Option<&Event>, now: Now<'_>) -> Words {
    // An earlier process of this member may have seen that departure.
    let start = memory.last_start().filter(|start| name == now.me && end.is_none_or(|end| end.at < start.at));
    let mut words = if let Some(noticed) = memory.roster.lost.get(name) {
        let ago = now.since(i64::try_from(*noticed).unwrap_or(0).saturating_mul(1_000_000));
        let text = format!("it went missing at least {ago} ago, while the cluster was down");
        Words::new(text, Some(look_at_log(name)))
    } else if let Some(start) = start {
        Words::new(format!("it has been waiting to join for {}", now.age(start)), None)
    } else if let Some(end) = end {
        ended_how(name, end, now)
    } else if let Some(start) = memory.last_start() {
        let text = format!("it has been missing since {} started, {} ago", now.me, now.age(start));
        Words::new(text, Some("Another member may have seen why: ask on its host.".into()))
    } else {
        Words::new("it is not in the cluster".into(), None)
    };
    words.text = format!("{name} does not serve: {}.", words.text);
    let evidence = end.and_then(|end| verdict(name, end));
    let is_silence_told = evidence.is_some_and(|it| it.verdict != Verdict::Gone);
    words.text += &memory.absences.before_departure(name, is_silence_told, now.at_us);
    // A member that has left is rarely meant to be running.
    if name == now.me {
        words.advice.push(format!("To see what keeps {name} out, run gms status there."));
    } else if !end.is_some_and(|end| has_left(name, end)) {
        words
            .advice
            .push(format!("If {name} is running, run gms status here and there to see what keeps it out."));
    }
    words
}

/// The sentences on a member that is back after the departure `end`, each after a space.
fn return_after(name: &str, end: &Event, absences: &[Absence], now: Now<'_>) -> Words {
    let view = now.joined_in.unwrap_or_default();
    // The member that answers may have been away itself, while this one stayed in the cluster.
    let may_have_stayed =
        matches!(&end.kind, Kind::ViewInstalled { changes, .. } if changes.gone.iter().any(|it| it == name));
    let (again, lead) = if may_have_stayed { ("", "But") } else { (" again,", "Before that,") };
    let back = format!(" It is a member{again} since view {view}.");
    let has_newer_trouble = absences.last().is_some_and(|it| it.at > end.at);
    if has_left(name, end) || has_newer_trouble {
        return Words::new(back, None);
    }
    let how = ended_how(name, end, now);
    Words { text: format!("{back} {lead} {}.", how.text), ..how }
}

fn has_left(name: &str, event: &Event) -> bool {
    matches!(&event.kind, Kind::ViewInstalled { changes, .. } if changes.left.iter().any(|it| it == name))
}

fn look_at_log(name: &str) -> String {
    format!("Look at the log of {name} and of its machine for the reason.")
}

/// Returns a clause on how and when a member's time in the cluster ended, and what to look at.
fn ended_how(name: &str, event: &Event, now: Now<'_>) -> Words {
    let (me, ago) = (now.me, now.age(event));
    let expelled = |by: &str, reason: &str| format!("an operator at {by} removed it {ago} ago ({reason})");
    let plain = match &event.kind {
        _ if has_left(name, event) => Some(format!("it left the cluster {ago} ago")),
        Kind::ViewInstalled { changes, .. } => changes.expulsion(name).map(|it| expelled(&it.by, &it.reason)),
        Kind::Excluded { by: Some(by), reason: Some(reason), .. } => Some(expelled(by, reason)),
        Kind::Excluded { cause, evidence: None, .. } => Some(format!(
            "it dropped out of its cluster {ago} ago, because {}",
            gms_api::internal::excluded(cause)
        )),
        _ => None,
    };
    if let Some(text) = plain {
        return Words::new(text, None);
    }
    match verdict(name, event) {
        Some(evidence) if evidence.verdict == Verdict::Gone => {
            let firewall = "If the process was still running, a firewall refused connections in its name: \
                            make it drop packets instead.";
            let text = format!("it was removed {ago} ago, because its process ended");
            let is_replaced = evidence.connection == Some(Connection::Replaced);
            Words::new(text, [look_at_log(name)].into_iter().chain((!is_replaced).then(|| firewall.into())))
        }
        // A member learns of its own removal only later.
        Some(evidence) if name == me => {
            let silence = gms_text::millis(evidence.silent_for_ms);
            let advice = "If it stood still, look for a lack of CPU or memory. If not, look at its network.";
            let text = format!("it learned {ago} ago that it was removed, after {silence} without an answer");
            Words::new(text, Some(advice.into()))
        }
        Some(evidence) => {
            let removed_us = time(event).map_or(now.at_us, |at| at.as_microsecond());
            let silent_us = removed_us.saturating_sub_unsigned(evidence.silent_for_ms.saturating_mul(1000));
            let text = format!("it stopped answering {} ago, and was removed", now.since(silent_us));
            Words::new(text, after_silence(name, evidence.connection.as_ref()))
        }
        // Members-only replicas also start a new cluster when they are cut off, while the old one goes on.
        None if matches!(&event.kind, Kind::ViewInstalled { view, .. } if view.view == 1) => Words::new(
            format!("it was out of reach {ago} ago, when {me} went on in a new cluster"),
            Some(format!("Look at the log of {name}. If it kept running, look at its network to {me}.")),
        ),
        None => Words::new(
            format!("it was missing from the member list that {me} got {ago} ago"),
            Some("Another member may have seen why: ask on its host.".into()),
        ),
    }
}

/// What to look at after a removal for silence. `connection` is the result of the last attempt to connect.
fn after_silence(name: &str, connection: Option<&Connection>) -> Vec<String> {
    if connection == Some(&Connection::Garbage) {
        let advice = "Something runs at its address and can't be understood. It may have another key (see gms key \
                      status) or a refused certificate (see the log), or be another program.";
        return vec![advice.into()];
    }
    vec![
        "Look for a pause, a lost network or an overloaded machine.".into(),
        format!("{name} knows its own pauses: run gms why {} on its machine.", argument(name)),
    ]
}

/// The sentences on a member that nobody has seen removed, each after a space.
fn past_without_removal(events: &[Arc<Event>], entered: usize, now: Now<'_>) -> String {
    let is_suspicion = |event: &Arc<Event>| matches!(event.kind, Kind::MemberSuspected { .. });
    let view = now.joined_in.unwrap_or_default();
    // Without a majority, a dead member is never removed. It just joins the next cluster.
    let joined = events.iter().rposition(|event| matches!(event.kind, Kind::ViewInstalled { .. }));
    let before = open_doubts(&events[..joined.unwrap_or(0)]);
    // A member that joins late has no view in which the others returned.
    let unresolved = &events[..entered];
    let back = format!(" It is a member again, since view {view}. Before that,");
    let stayed = format!(" It is a member since view {view}");
    match events.iter().filter(|event| is_suspicion(event)).count() {
        _ if refusal(before).is_some() || refusal(open_doubts(unresolved)).is_some() => {
            format!("{back} its process had probably ended.")
        }
        _ if before.iter().any(is_suspicion) => format!("{back} it was suspected and not cleared."),
        _ if unresolved.iter().any(is_suspicion) => {
            format!(
                "{stayed}. It was suspected before {} last joined, and may have been gone meanwhile.",
                now.me
            )
        }
        0 => format!("{stayed}."),
        1 => format!("{stayed}. It was suspected once and never removed."),
        n => format!("{stayed}. It was suspected {n} times and never removed."),
    }
}
