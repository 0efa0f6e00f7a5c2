//! Converts the core's [`Status`] into the answers to `/v1/view` and `/v1/seeds`.
//!
//! Each vote is a *seat*. Either fixed addresses (*seeds*) vote, or *replicas* choose their own
//! voters. A *warning* needs an operator, while a *note* is only advice.

use std::borrow::Cow;
use std::collections::BTreeMap;

use gms_core::config::plain_name;
use gms_core::config::{self, HeartbeatRecipients};
use gms_core::event::{self, MemberRow, SeedAnswer, SeedRow, Status};
use gms_core::followers::{Service, Shown, services_of};
use gms_core::member::closed_port;
use gms_core::member::{MemberId, SERVICE_TAG};
use gms_core::roles::{Failover, label};
use gms_core::{Timestamp, view};
use gms_text::argument;

use super::{micros, replicas, variant_name};
use crate::health::NAMED_MAX;
use crate::health::services::OPEN_THE_PORT;
use crate::values::some;
use crate::values::{Unknown, whole_millis};
use crate::warning::{Code, Protocol, Subject};
use crate::{
    AnswerKind, Member, MemberService, Office, Quorum, Recipients, Seat, Seed, Seeds, Timing, View, Voters,
    Warning, WireVersions,
};

/// The value of `schedules` if they are not stored on disk.
const IN_MEMORY: &str = "in_memory";
/// How many waiting handovers get a note.
const WAITS_SHOWN: usize = 5;

/// The whole status. `cluster` is the configured name, which a process has before it is in a view.
pub fn view(cluster: &str, status: &Status, warnings: &[event::Warning]) -> View {
    let (view, quorum) = (status.view.as_deref(), &status.quorum);
    let seat = |seed: &SeedRow| Seat { name: seed.name.to_string(), member: seed.member.clone() };
    let warning = |it: &event::Warning| {
        Warning::spelled(variant_name(it), format!("{it}."), advice(it)).about(subject(status, it))
    };
    let mut problems: Vec<_> =
        warnings.iter().filter(|it| !blames_tcp_for_silence(status, it)).map(warning).collect();
    let voters = replicas::voters(status);
    if voters.is_some() {
        problems.extend(view.and_then(replicas::trust_differs));
    }
    View {
        cluster: plain_name(cluster).unwrap_or(cluster).into(),
        members_only: view.is_some_and(is_members_only),
        cluster_id: view.map(|v| v.cluster().to_string()),
        me: status.me.name.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        id: status.me.id.to_string(),
        state: variant_name(status.state).into(),
        stale: Some(status.is_stale()),
        pending: status.is_pending,
        partial: None,
        view: view.map_or_default(view::View::number),
        digest: view.map(|v| v.digest().to_string()),
        coordinator: view.map(|v| v.coordinator().name.clone()),
        token: view.map(|v| v.token().0),
        wire_version: view.map(|v| v.wire_version().0),
        seeds: status.seeds.iter().map(seat).collect(),
        quorum: Quorum {
            seeds: quorum.seeds_total,
            needed: quorum.seeds_needed,
            reachable: quorum.seeds_reachable,
            may_lose: Failover::of(status, warnings).spare_hosts(),
        },
        rest_left_ms: whole_millis(status.startup_grace_left),
        rejoin_in_ms: None,
        connected_for_ms: match status.lease {
            // Nothing ends the lease of a member that is a majority by itself.
            Some(lease) if lease.until == Timestamp::FAR_FUTURE => None,
            Some(_) => Some(whole_millis(status.connected_for)),
            None => Some(0),
        },
        timing: timing(&status.timing),
        members: status.members.iter().map(|row| member(view, row)).collect(),
        warnings: Some(problems),
        transport: None,
        certificate_expires: None,
        notes: notes(status, voters.as_ref()),
        voters,
        schedules: view.and_then(schedules).map(String::from),
        unknown: Unknown::default(),
    }
}

pub(super) fn is_members_only(view: &view::View) -> bool {
    plain_name(view.cluster_name()).is_some()
}

/// Whether a warning says that only UDP works, although the member sends nothing at all.
fn blames_tcp_for_silence(status: &Status, warning: &event::Warning) -> bool {
    let event::Warning::OneChannel { member, has_streams: false, .. } = warning else { return false };
    // Longer than a healthy member is silent, but before its removal.
    let patience = status.timing.member_timeout * 3 / 4;
    status.members.iter().any(|row| row.member.name == *member && row.silent_for > patience)
}

/// A warning or a note of the view.
pub fn warning(kind: &str, what: &str, next: &str) -> Warning {
    Warning::spelled(kind, what, next)
}

/// Returns the advice on a job's problem for a reader who has just run `gms why`.
pub fn step_after_why(problem: &Warning) -> &str {
    problem.after_why.as_deref().unwrap_or(&problem.next)
}

/// Returns what a warning concerns, if it may share its cause with another.
fn subject(status: &Status, warning: &event::Warning) -> Subject {
    let me = &status.me.name;
    match warning {
        event::Warning::SeedsNotStored(_)
        | event::Warning::SnapshotNotStored(_)
        | event::Warning::UnusedSeeds(_)
        | event::Warning::DistantJoin { .. }
        | event::Warning::FewVoters { .. } => Subject::member(me),
        event::Warning::SeedsLag(lagging) => {
            let is_named = |it: &&SeedRow| lagging.contains(&it.name) || lagging.contains(&it.shown_name());
            let voters = status.seeds.iter().filter(is_named).filter_map(|it| it.member.clone());
            Subject::members(&Vec::from_iter(voters))
        }
        event::Warning::OneChannel { member, has_streams, .. } => {
            Subject::link(me, member, Some(if *has_streams { Protocol::Udp } else { Protocol::Tcp }))
        }
        event::Warning::CertificateExpiring { member, .. }
        | event::Warning::CertificateExpired { member, .. }
        | event::Warning::RenewalRefused { member, .. } => Subject::member(member),
        event::Warning::AuthorityExpiring { subject, .. } => Subject::Authority(subject.clone()),
        _ => Subject::Unnamed,
    }
}

/// The warning's own advice, with the job that it concerns.
fn advice(warning: &event::Warning) -> String {
    match warning {
        event::Warning::ScheduleInFuture { role, .. } => format!(
            "if the voters' clocks are right now, go on from the present with `gms jobs resume {}`",
            argument(role)
        ),
        _ => warning.advice().into(),
    }
}

/// Notes on the handovers that wait by design.
fn planned_waits(view: &view::View) -> impl Iterator<Item = Warning> {
    view.handovers().filter(|role| view.lets_work_finish(role)).take(WAITS_SHOWN).filter_map(|role| {
        let (owner, name) = (&view.member(&role.member()?)?.name, label(&role.name));
        let (what, next) = if view.is_lock(&role.name) {
            (format!("the holder of the lock {name} to finish"), "end that program".into())
        } else {
            let stop = format!("end the run with gms jobs stop {}", argument(&role.name));
            (format!("the run of {name} to end, and then hands the job over"), stop)
        };
        Some(Warning::new(
            Code::HandoverWaits,
            format!("{owner} waits for {what}."),
            format!("wait, or {next}"),
        ))
    })
}

/// A note on a host whose loss would stop the other members, even with all seeds running.
fn single_point(view: &view::View) -> Option<Warning> {
    if view.seats() == 1 && view.len() > 1 {
        let name = &view.voters_by_seat().flatten().next()?.name;
        let what = format!("{name} is the only voter, so the cluster stops when it fails.");
        let next = "stop all members, and start them with the same three hosts in --join, or with \
                    --join any:HOST if no host is permanent; if they have a --state-dir, use gms seeds set instead";
        return Some(Warning::new(Code::OneSeed, what, next));
    }
    let ips = || view.voters_by_seat().flatten().map(|voter| voter.endpoint.addr.ip());
    // Two seeds have their own note, and a cluster on loopback is only a trial.
    let ip = ips()
        .filter(|ip| view.seats() > 2 && !ip.is_loopback())
        .find(|ip| ips().filter(|it| it == ip).count() * 2 >= view.seats())?;
    let what = format!("At least half of the voters run at {ip}, so the cluster stops when that host fails.");
    Some(Warning::new(Code::SeedsShareHost, what, "give each voter its own host, with gms seeds set"))
}

/// Advice that changes no grade. `voters` is `None` if the voters are fixed seeds.
fn notes(status: &Status, voters: Option<&Voters>) -> Vec<Warning> {
    let mut notes = Vec::new();
    // Until it has joined, a non-voter only knows two addresses of any members.
    let knows_voters = status.view.is_some() || status.me.seat.is_some();
    if status.quorum.seeds_total == 2 && voters.is_none() && knows_voters {
        let what = "With two voters, the cluster stops when either fails.";
        notes.push(Warning::new(
            Code::TwoSeeds,
            what,
            "add a third voter on any small host, with gms seeds set",
        ));
    }
    if let Some(view) = status.view.as_deref()
        && !status.is_stale()
    {
        match voters {
            // No loss of voters stops such a cluster.
            Some(_) if is_members_only(view) => {}
            Some(voters) => notes.extend(replicas::note(view, voters)),
            None => notes.extend(single_point(view).into_iter().chain(replicas::unconverted(view))),
        }
    }
    let has_scheduled_job = |view: &&view::View| view.job_records().any(|(_, it)| it.progress.is_some());
    if status.view.as_deref().filter(has_scheduled_job).and_then(schedules) == Some(IN_MEMORY) {
        let all = if voters.is_some() { "replicas" } else { "voters" };
        let what = "Schedules live in memory, so a run can be lost when most voters restart together.";
        let next = format!("start the {all} with --state-dir, and without --durable-schedules=false");
        notes.push(Warning::new(Code::SchedulesInMemory, what, next));
    }
    if !status.is_stale() {
        notes.extend(status.view.iter().flat_map(|view| planned_waits(view)));
        notes.extend(failing_services(status));
    }
    notes
}

/// A note for each of the first few services whose check fails somewhere.
fn failing_services(status: &Status) -> Vec<Warning> {
    // A check without a service has no name.
    let mut failing = BTreeMap::<Option<String>, Vec<Cow<'_, gms_core::Member>>>::new();
    for member in status.members.iter().map(|row| &row.member) {
        let has_short_form = member.tag(SERVICE_TAG).is_some_and(|name| !name.is_empty());
        let nameless = (!has_short_form).then_some((None, Cow::Borrowed(member)));
        let named = services_of(member).into_iter().map(|(name, entry)| (Some(name), entry));
        for (name, entry) in named.chain(nameless) {
            if Service::of_check(&entry) == Service::Failing {
                failing.entry(name).or_default().push(entry);
            }
        }
    }
    let mut notes =
        Vec::from_iter(failing.iter().take(NAMED_MAX).map(|(name, at)| failing_service(name.as_deref(), at)));
    if failing.len() > NAMED_MAX {
        let what =
            format!("The health checks of {} more services fail on some members.", failing.len() - NAMED_MAX);
        notes.push(Warning::new(Code::ServiceFailing, what, "gms members shows them"));
    }
    notes
}

fn failing_service(name: Option<&str>, entries: &[Cow<'_, gms_core::Member>]) -> Warning {
    let hosts = some(entries.iter().map(|it| it.name.clone()));
    let closed = entries.iter().filter(|it| !it.drains).find_map(|it| Some((&it.name, closed_port(it)?)));
    // A deploy stops a drained service on purpose.
    let (what, next) = if entries.iter().all(|it| it.drains) {
        let named = name.map_or_default(|name| format!(" {name}"));
        (
            format!("The service{named} is down during a drain of {hosts}."),
            "start the service before gms undrain",
        )
    } else if let (Some(name), Some((host, cause))) = (name, closed) {
        let place = if entries.len() == 1 { ":".into() } else { format!(". On {host},") };
        (format!("The service {name} is out on {hosts}{place} {cause}."), OPEN_THE_PORT)
    } else {
        let of_service = name.map_or_default(|name| format!(" of {name}"));
        (
            format!("The health check{of_service} fails on {hosts}."),
            "read the member's log there, and repair the service",
        )
    };
    Warning::new(Code::ServiceFailing, what, next)
        .about(name.map_or(Subject::Unnamed, |name| Subject::Service(name.into())))
}

/// Where the cluster keeps its schedules.
fn schedules(view: &view::View) -> Option<&'static str> {
    if view.is_restoring_schedules() {
        Some("restoring")
    } else if view.has_durable_schedules() {
        Some("durable")
    } else {
        view.job_records().any(|(_, record)| record.schedule.is_some()).then_some(IN_MEMORY)
    }
}

/// One member's row.
pub fn member(view: Option<&view::View>, row: &MemberRow) -> Member {
    let member = &row.member;
    // A seat is a vote. The one that a member names counts only if the view confirms it.
    let seat = member.seat.as_ref().filter(|_| view.is_none_or(|v| v.is_voter(&member.id)));
    let coordinates = view.is_some_and(|v| v.coordinator().id == member.id);
    Member {
        name: member.name.clone(),
        id: member.id.to_string(),
        addr: member.endpoint.addr.to_string(),
        check_addr: member.endpoint.check_addr.to_string(),
        seed: seat.map(ToString::to_string),
        role: if coordinates { Office::Coordinator } else { Office::Member },
        tags: member.tags.iter().cloned().collect(),
        build: member.build.clone(),
        wire_versions: WireVersions { oldest: member.wire.oldest.0, newest: member.wire.newest.0 },
        joined_in_view: row.joined_in.0,
        status: variant_name(row.status).into(),
        drains: member.drains,
        silent_for_ms: whole_millis(row.silent_for),
        watched_by: row.watched_by.clone(),
        rtt_us: row.rtt.map(micros),
        loss_in: row.loss_in.into(),
        loss_out: row.loss_out.into(),
        access: member.access().map(|access| format!("{access:?}").to_lowercase()),
        quiet: None,
        bad_link: None,
        service: Some(recorded_state(member)),
        service_addr: member.service_addr().map(|addr| addr.to_string()),
        services: services(member),
        stale: None,
        unknown: Unknown::default(),
    }
}

fn recorded_state(member: &gms_core::Member) -> crate::Service {
    variant_name(Service::of(member, &[])).into()
}

fn services(member: &gms_core::Member) -> Vec<MemberService> {
    let row = |(name, entry): (String, Cow<'_, gms_core::Member>)| MemberService {
        name,
        addr: entry.service_addr().map(|addr| addr.to_string()),
        state: recorded_state(&entry),
        closed_port: closed_port(&entry),
    };
    services_of(member).into_iter().map(row).collect()
}

/// Fills in which `members` are quiet: they have just missed a heartbeat. A [`Status`] does not say that.
pub fn mark_quiet(members: &mut [Member], quiet: &[MemberId]) {
    for member in members {
        member.quiet = Some(id_of(member).is_some_and(|id| quiet.contains(&id)));
        if member.quiet == Some(true) {
            member.withdraw(&crate::Service::Quiet);
        }
    }
}

/// Fills in which `members` are quiet for followers, which of them for a bad link, and which are leaving.
pub fn mark_shown(members: &mut [Member], shown: &Shown) {
    mark_quiet(members, &shown.quiet);
    for member in members {
        let id = id_of(member);
        member.bad_link = shown.gray.iter().any(|it| Some(it.id) == id).then_some(true);
        if id.is_some_and(|id| shown.leaving.binary_search(&id).is_ok()) {
            member.withdraw(&crate::Service::Leaving);
        }
    }
}

/// After a wave of leaves, the core's lists have far more ids than a view has members. Printing them all
/// would cost more than the rest of a request.
fn id_of(member: &Member) -> Option<MemberId> {
    member.id.parse().ok()
}

/// The seeds, with what is known of each.
pub fn seeds(status: &Status) -> Seeds {
    let seed = |seed: &SeedRow| {
        let answer = (!seed.is_reachable).then_some(&seed.answer);
        let is_outside = matches!(seed.answer, SeedAnswer::ThisProcess | SeedAnswer::NotInCluster);
        Seed {
            name: seed.name.to_string(),
            member: seed.member.clone(),
            reachable: seed.is_reachable,
            answer: answer.map(ToString::to_string),
            misfit: answer.is_some_and(SeedAnswer::is_misfit),
            waits: Some(status.view.is_none() && is_outside),
            answer_kind: answer.map(AnswerKind::of),
            value: answer.cloned(),
            unknown: Unknown::default(),
        }
    };
    Seeds {
        state: variant_name(status.state).into(),
        needed: status.quorum.seeds_needed,
        seeds: status.seeds.iter().map(seed).collect(),
        outdated: status.outdated.clone(),
        unknown: Unknown::default(),
    }
}

/// The timing in force.
pub fn timing(timing: &config::Timing) -> Timing {
    Timing {
        member_timeout_ms: timing.member_timeout.into(),
        heartbeat_interval_ms: timing.heartbeat_interval.into(),
        check_timeout_ms: timing.check_timeout.into(),
        refused_grace_ms: timing.refused_grace.into(),
        heartbeat_recipients: match timing.heartbeat_recipients {
            HeartbeatRecipients::Predecessors(count) => Recipients::Predecessors(count.into()),
            named => Recipients::Named(named.to_string()),
        },
        crash_detection: timing.crash_detection.to_string(),
        unknown: Unknown::default(),
    }
}

#[cfg(test)]
mod tests;
