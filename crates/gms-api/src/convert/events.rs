//! Converts the core's events into those of the API, with members' names in place of their ids.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::Path;
use std::time::SystemTime;

use gms_core::diagnosis::{OwnSettings, advice, is_outdated, misfit};
use gms_core::event::{
    ContactReport, Event as Core, ExclusionCause, JoinRefusal, LinkReport, QuorumReport, Removed, Search,
    SeedAnswer, StopReason, Subject, ViewChange,
};
use gms_core::evidence::{self, Verdict};
use gms_core::followers::{new_check_result, new_drain, service_news, services_of};
use gms_core::member::{Member, RESULT_TAGS, failure_cause, is_services_tag};
use gms_core::view::View;

use super::names::Names;
use super::{micros, variant_name};
use crate::event::parts::NAMED_MAX;
use crate::values::{Unknown, whole_millis};
use crate::{
    Accusation, Changes, CheckResult, Contact, Event, EventKind as Kind, Evidence, Expulsion, Link,
    QuorumChange, Removal, Retagged, SeedReply, ServiceChange, Turn, Verifier, ViewSummary,
};

/// Formats a time in RFC 3339, in UTC and with microseconds.
pub fn stamp(at: SystemTime) -> String {
    format!("{:.6}", jiff::Timestamp::try_from(at).unwrap_or(jiff::Timestamp::UNIX_EPOCH))
}

/// What the member `me` reports.
pub fn event(at: SystemTime, me: &str, kind: Kind) -> Event {
    Event { at: stamp(at), me: me.into(), kind, text: None, unknown: Unknown::default() }
}

/// This process has started.
pub fn started(me: &Member, http: Option<SocketAddr>, socket: Option<&Path>) -> Kind {
    Kind::Started {
        name: me.name.clone(),
        id: me.id.to_string(),
        addr: me.endpoint.addr.to_string(),
        http: http.map(|addr| addr.to_string()),
        pid: std::process::id(),
        socket: socket.map(|path| path.display().to_string()),
    }
}

/// A reader has missed events.
pub fn lagged(missed: u64, restarted: bool) -> Kind {
    Kind::Lagged { missed, restarted }
}

/// Converts an event. Notes, vitals and jobs stay empty, because the event doesn't carry them.
pub fn event_kind(event: &Core, names: &Names) -> Kind {
    let turn = |role: &String, token: &gms_core::Token| Turn { role: role.clone(), token: token.0 };
    match event {
        Core::Joined { view } => Kind::Joined(summary(view)),
        Core::Rejoined { view } => Kind::Rejoined(summary(view)),
        Core::ViewInstalled(change) => {
            let changes = changes(change, removals(&change.crashed, names));
            Kind::ViewInstalled { view: summary(&change.view), changes }
        }
        Core::Excluded { view, cause } => excluded(view.0, cause, names),
        Core::QuorumLost(report) => Kind::QuorumLost(quorum(report)),
        Core::QuorumRegained(report) => Kind::QuorumRegained(quorum(report)),
        Core::Isolated(report) => Kind::Isolated { contact: contact(report), vitals: None },
        Core::Connected(report) => Kind::Connected(contact(report)),
        Core::Paused { lasted } => Kind::Paused { for_ms: whole_millis(*lasted), vitals: None },
        Core::LinkDegraded(report) => Kind::LinkDegraded(link(report)),
        Core::LinkRecovered(report) => Kind::LinkRecovered(link(report)),
        Core::CoordinatorChanged { from, to } => Kind::CoordinatorChanged { from: name(from), to: name(to) },
        Core::Stopped { reason } => stopped(reason),
        Core::Lagged(missed) => lagged(*missed, false),
        Core::RoleAcquired { role, token } => Kind::RoleAcquired(turn(role, token)),
        Core::RoleLost { role, token } => Kind::RoleLost(turn(role, token)),
        Core::HandoverAsked { role, token } => Kind::HandoverAsked(turn(role, token)),
        Core::LeaseStarted { token } => Kind::LeaseStarted { token: token.0 },
        Core::LeaseEnded { token } => Kind::LeaseEnded { token: token.0 },
        Core::Waiting { search, refusal } => Kind::Waiting {
            seeds: seed_replies(search, &OwnSettings::default()),
            refusal: refusal.as_ref().map(ToString::to_string),
            unreachable: refusal.as_ref().and_then(unreachable_address),
            advice: advice(search),
            routine: is_outdated(refusal.as_ref(), search).then_some(true),
        },
        Core::JoinerRefused { joiner, address, reason } => Kind::JoinerRefused {
            member: name(joiner),
            addr: address.to_string(),
            reason: reason.to_string(),
            routine: (*reason == JoinRefusal::Isolated).then_some(true),
        },
        Core::SeedMisfit { seed, answer } => Kind::SeedMisfit(reply(seed, answer, &OwnSettings::default())),
        Core::AddressChanged { from, to, .. } => {
            Kind::AddressChanged { from: from.to_string(), to: to.to_string() }
        }
        Core::ClockDiffers { seed, by } => {
            Kind::ClockDiffers { seed: seed.to_string(), by_ms: whole_millis(*by) }
        }
        Core::Reunited(reunion) => Kind::Reunited {
            cluster_id: reunion.cluster.to_string(),
            token: reunion.token.0,
            former_cluster_id: reunion.former.to_string(),
            former_token: reunion.former_token.0,
            overlap_ms: whole_millis(reunion.overlap),
        },
        other => about_a_suspect(other, names),
    }
}

fn about_a_suspect(event: &Core, names: &Names) -> Kind {
    let result = |member, verdict: Verdict, found| CheckResult {
        member: name(member),
        verdict: word(verdict),
        evidence: evidence(found, names),
    };
    match event {
        Core::MemberSuspected { member, by, reason, silent_for } => Kind::MemberSuspected {
            member: name(member),
            by: name(by),
            reason: variant_name(reason).into(),
            silent_for_ms: whole_millis(*silent_for),
            note: None,
        },
        Core::FinalCheckStarted { member, reason } => {
            Kind::FinalCheckStarted { member: name(member), reason: variant_name(reason).into() }
        }
        Core::FinalCheckPassed { member, evidence } => {
            Kind::FinalCheckPassed(result(member, Verdict::Alive, evidence))
        }
        Core::FinalCheckFailed { member, verdict, evidence } => {
            Kind::FinalCheckFailed(result(member, *verdict, evidence))
        }
        Core::Quiet { member } => Kind::MemberQuiet { member: member.name.clone() },
        Core::HeardAgain { member } => Kind::MemberHeard { member: member.name.clone() },
        Core::MemberCleared { member, by } => Kind::MemberCleared { member: name(member), by: name(by) },
        Core::TakeoverWaits { member, watcher, why, .. } => Kind::TakeoverWaits {
            member: name(member),
            watcher: name(watcher),
            cause: variant_name(why).into(),
            reason: why.to_string(),
        },
        _ => Kind::Unknown,
    }
}

fn summary(view: &View) -> ViewSummary {
    let members = view.records().map(|it| it.name.clone()).collect();
    ViewSummary { members, unlisted: 0, ..brief_summary(view) }
}

/// Converts a new view without its evidence, and only counts its members if no sentence would name them. The caller
/// adds both to the JSON.
#[doc(hidden)]
pub fn brief_view(change: &ViewChange) -> Kind {
    let view = &change.view;
    let view = if view.len() > NAMED_MAX { brief_summary(view) } else { summary(view) };
    let silent = change.crashed.iter().filter(|it| it.evidence.verdict == Verdict::Silent);
    let silent = silent.map(|it| name(&it.member)).collect();
    Kind::ViewInstalled { view, changes: Changes { silent, ..changes(change, Vec::new()) } }
}

fn brief_summary(view: &View) -> ViewSummary {
    ViewSummary {
        view: view.number(),
        token: view.token().0,
        coordinator: view.coordinator().name.clone(),
        members: Vec::new(),
        unlisted: view.len(),
        digest: view.digest().to_string(),
    }
}

pub(super) fn removals(crashed: &[Removed], names: &Names) -> Vec<Removal> {
    crashed
        .iter()
        .map(|it| Removal { member: name(&it.member), evidence: evidence(&it.evidence, names) })
        .collect()
}

fn changes(change: &ViewChange, removals: Vec<Removal>) -> Changes {
    let expelled = change.expelled.iter();
    Changes {
        joined: change.joined.iter().map(name).collect(),
        left: change.left.iter().map(name).collect(),
        crashed: change.crashed.iter().map(|it| name(&it.member)).collect(),
        expelled: expelled.clone().map(|it| name(&it.member)).collect(),
        gone: change.gone.iter().map(name).collect(),
        removals,
        silent: Vec::new(),
        expulsions: expelled
            .map(|it| Expulsion { member: name(&it.member), reason: it.reason.clone(), by: it.by.clone() })
            .collect(),
        jobs: Vec::new(),
        more_jobs: None,
        retagged: Vec::new(),
        drained: Vec::new(),
        undrained: Vec::new(),
        departed_services: BTreeMap::new(),
    }
}

/// The members of `view` that had other tags or services `before`.
pub fn retagged(before: Option<&View>, view: &View) -> Vec<Retagged> {
    let Some(before) = before else { return Vec::new() };
    let records = view.records_apart_from(before);
    records.filter_map(|new| tag_change(before.member(&new.id)?, new)).collect()
}

fn tag_change(old: &Member, new: &Member) -> Option<Retagged> {
    if old.tags == new.tags {
        return None;
    }
    let has_same_own_tags = own_tags(old).eq(own_tags(new));
    // A new cause of the same failure is no news.
    let has_same_result = new_check_result(old, new).is_none() && new_check_result(new, old).is_none();
    let only_services = has_same_own_tags && has_same_result;
    let services = service_news(old, new).into_iter();
    let services = services.map(|(service, news, cause)| ServiceChange {
        service,
        change: variant_name(news).into(),
        cause,
    });
    Some(Retagged {
        member: new.name.clone(),
        tags: new.tags.iter().cloned().collect(),
        check_passes: new_check_result(old, new).filter(|_| has_same_own_tags),
        cause: failure_cause(new),
        drains: new.drains.then_some(true),
        services: services.collect(),
        only_services: only_services.then_some(true),
    })
}

/// Adds the members of `view` that have begun or ended a drain since the view `before`.
pub fn add_drains(changes: &mut Changes, before: Option<&View>, view: &View) {
    let Some(before) = before else { return };
    for new in view.records_apart_from(before) {
        match before.member(&new.id).and_then(|old| new_drain(old, new)) {
            Some(true) => changes.drained.push(new.name.clone()),
            Some(false) => changes.undrained.push(new.name.clone()),
            None => {}
        }
    }
}

/// Adds the services that the departed members had in the view `before`.
pub fn add_departed_services(changes: &mut Changes, before: Option<&View>) {
    let departed = BTreeSet::from_iter(changes.departed().cloned());
    let Some(before) = before.filter(|_| !departed.is_empty()) else { return };
    for member in before.records().filter(|it| departed.contains(&it.name)) {
        let services = Vec::from_iter(services_of(member).into_iter().map(|(name, _)| name));
        if !services.is_empty() {
            changes.departed_services.insert(member.name.clone(), services);
        }
    }
}

/// The tags of a member, without those of its health check and its named services.
fn own_tags(member: &Member) -> impl Iterator<Item = &(String, String)> {
    member.tags.iter().filter(|(key, _)| !is_services_tag(key) && !RESULT_TAGS.contains(&key.as_str()))
}

fn excluded(view: u64, cause: &ExclusionCause, names: &Names) -> Kind {
    let (evidence, reason, by) = match cause {
        ExclusionCause::Crashed(found) => (Some(evidence(found, names)), None, None),
        ExclusionCause::Expelled { reason, by } => (None, Some(reason.clone()), Some(by.clone())),
        _ => (None, None, None),
    };
    Kind::Excluded { view, cause: variant_name(cause).into(), evidence, reason, by, vitals: None }
}

fn quorum(report: &QuorumReport) -> QuorumChange {
    QuorumChange {
        seeds_reachable: report.seeds_reachable,
        seeds_needed: report.seeds_needed,
        seeds_total: report.seeds_total,
        unreachable: report.unreachable.iter().map(ToString::to_string).collect(),
    }
}

fn contact(report: &ContactReport) -> Contact {
    Contact { heard_from: report.heard_from.clone(), heard_by: report.heard_by.clone() }
}

fn link(report: &LinkReport) -> Link {
    Link {
        member: name(&report.member),
        loss_in: report.loss_in.into(),
        loss_out: report.loss_out.into(),
        rtt_us: report.rtt.map(micros),
    }
}

fn stopped(reason: &StopReason) -> Kind {
    let failure = if let StopReason::JoinFailed(failure) = reason { Some(failure) } else { None };
    Kind::Stopped {
        reason: variant_name(reason).into(),
        refusal: failure.map(|it| it.refusal.as_ref().map(ToString::to_string)),
        seeds: failure.map(|it| seed_replies(&it.search, &OwnSettings::default())),
        tried_for_ms: failure.map(|it| whole_millis(it.tried_for)),
    }
}

/// The `seeds` of an event, with advice for the member that has the settings `own`.
pub fn seed_replies(search: &Search, own: &OwnSettings) -> Vec<SeedReply> {
    // The JSON has only this list, so the gist of a replica's search is its first entry.
    let gist = match search {
        Search::Replicas { hosts, gist, .. } => Some(reply(hosts, gist, own)),
        Search::Seeds(_) => None,
    };
    let answers = search.answers().iter().map(|(seed, answer)| reply(seed, answer, own));
    gist.into_iter().chain(answers).collect()
}

fn reply(seed: &impl Display, answer: &SeedAnswer, own: &OwnSettings) -> SeedReply {
    let advice = answer.is_misfit().then(|| misfit(seed, answer, own));
    SeedReply { seed: seed.to_string(), answer: answer.to_string(), advice }
}

fn evidence(evidence: &evidence::Evidence, names: &Names) -> Evidence {
    let accusations = evidence.accusations.iter().map(|it| Accusation {
        by: names.of(&it.by),
        reason: variant_name(it.reason).into(),
        silent_for_ms: whole_millis(it.silent_for),
        age_ms: whole_millis(it.age),
    });
    let verifiers =
        evidence.verifiers.iter().map(|it| Verifier { by: names.of(&it.by), finding: it.finding.map(word) });
    Evidence {
        sentence: evidence.sentence(&|id| names.of(id)),
        checker: names.of(&evidence.checker),
        reason: variant_name(evidence.reason).into(),
        accusations: accusations.collect(),
        more_accusations: evidence.more_accusations,
        silent_for_ms: whole_millis(evidence.silent_for),
        check_took_ms: whole_millis(evidence.check_took),
        requests_sent: evidence.requests_sent.into(),
        connection: evidence.probe.map(word),
        verifiers: verifiers.collect(),
        verdict: word(evidence.verdict),
        fenced_by: evidence.removal_votes.iter().map(|id| names.of(id)).collect(),
        unknown: Unknown::default(),
    }
}

fn name(member: &Subject) -> String {
    member.name.clone()
}

fn word<W: for<'a> From<&'a str>>(shown: impl ToString) -> W {
    shown.to_string().as_str().into()
}

fn unreachable_address(refusal: &JoinRefusal) -> Option<String> {
    if let JoinRefusal::Unreachable(address) = refusal { Some(address.clone()) } else { None }
}

#[cfg(test)]
mod tests;
