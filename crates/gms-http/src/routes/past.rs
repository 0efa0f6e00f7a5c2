//! The routes behind `gms why MEMBER` and `gms history`, which answer from this member's stored events.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use gms_api::convert::{damped, explain_damping, whole_millis};
use gms_api::internal::own_checks;
use gms_api::{History, HistoryQuery, Story};
use gms_core::NamedService;
use gms_core::event::{MemberStatus, State, Status};
use gms_core::followers::{Service, services_of};
use gms_core::member::{Member, SERVICE_TAG, closed_port, named_services};

use super::call::Call;
use super::service_story;
use crate::app::App;
use crate::archive::{Archive, Now, explain};
use crate::caller::Caller;
use crate::problem::Problem;

/// How many other members of an address an answer names.
const NAMED_MAX: usize = 8;

pub(super) async fn why(Call { app, name, head, .. }: Call) -> Result<Story, Problem> {
    let mut story = story_of(Arc::clone(&app), name).await?;
    let mut failing = app.extras.remarks.as_ref().map_or_default(|it| it.borrow().failing.clone());
    failing
        .retain(|(service, report)| !report.is_empty() && [service, &story.asked].contains(&&story.member));
    // A check's output may hold secrets, so only an operator on this host gets it.
    let caller = Caller::of(&app.extras.accounts, &head, false).await;
    if caller.is_operator && caller.uid.is_some() {
        let me = &story.asked;
        story
            .advice
            .splice(..0, failing.iter().map(|(service, report)| format!("For {service} on {me}, {report}")));
    }
    Ok(story)
}

async fn story_of(app: Arc<App>, name: String) -> Result<Story, Problem> {
    let status = app.status().await?;
    let waits_for = app.majority_advice().await?;
    let mut names = names_for(&name, &status, &app.archive)?.into_iter();
    let name = names.next().unwrap_or(name);
    let former = Vec::from_iter(names.take(NAMED_MAX)).join(", ");
    let row = status.members.iter().find(|row| row.member.name == name || row.member.id.to_string() == name);
    let name = row.map_or(name, |row| row.member.name.clone());
    let doubted = row.filter(|row| row.status != MemberStatus::Alive);
    let known = app.control.member_list();
    let shown = known.shown();
    let held = shown.list.as_ref().and_then(|list| list.by_name(&name));
    let service = match row {
        Some(row) => Some(Service::as_heard(&row.member, known.quiet(), &shown.leaving)),
        None => held.map(|member| Service::as_heard(member, &shown.quiet, &shown.leaving)),
    };
    let named = row.map_or_default(|row| {
        let state =
            |it: &NamedService| Service::as_heard(&it.entry(&row.member), known.quiet(), &shown.leaving);
        Vec::from_iter(named_services(&row.member.tags).iter().map(|it| (it.name().to_owned(), state(it))))
    });
    let closed_ports = row.map_or_default(|row| closed_ports(&row.member));
    let distrusted = status.members.iter().filter(|row| shown.distrusted.contains(&row.member.id));
    let peers = app.control.peer_report();
    let now = Now {
        at_us: gms_core::clock::unix_us().try_into().unwrap_or(i64::MAX),
        me: &status.me.name,
        joined_in: row.map(|row| row.joined_in.0),
        doubted_after_ms: doubted.map(|row| whole_millis(row.silent_for)),
        service,
        short_form: row.and_then(|row| row.member.tag(SERVICE_TAG)).filter(|it| !it.is_empty()),
        named_services: &named,
        closed_ports: &closed_ports,
        is_gray: row.is_some_and(|row| shown.is_gray(&row.member.id)),
        alone_for_ms: distrusted.map(|row| whole_millis(row.silent_for)).min(),
        has_split_off: peers.may_be_cut_off && !peers.held.is_empty(),
        is_outside: status.view.is_none(),
        // A lease outlasts the majority for a moment, but no check can remove a member then.
        is_cut_off: status.state == State::Isolated || waits_for.is_some(),
    };
    let namesake = service_story::tell(&app, &status, &name).await?;
    let is_job = status.view.as_ref().is_some_and(|view| view.is_job(&name));
    let Some(mut story) = explain(&app.archive, &name, now) else {
        // `gms why` asks for the job next, whose story has the service's too.
        let has_job = is_job || !app.archive.job(&name).is_empty();
        return namesake.filter(|_| !has_job).ok_or_else(|| never_seen(now.me, &name));
    };
    if let Some(note) = explain_damping(damped(&status).filter(|it| it.name == name)) {
        story.summary += &format!(" {}", note.what);
    }
    match waits_for {
        Some(advice) if story.is_member => story.advice = advice,
        Some(advice) => story.advice.extend(advice),
        None => {}
    }
    super::commands::tell(&app.archive, &mut story.story, |it| it.member.as_ref() == Some(&name));
    if let Some(service) = namesake {
        service_story::add_to(service, &mut story.summary, &mut story.story, &mut story.advice);
    }
    if is_job {
        story.advice.push("A job has this name too: add --role to see it.".into());
    }
    if !former.is_empty() {
        story.advice.push(format!("Other members had this address before: {former}."));
    }
    if name == now.me {
        add_own(&app, &status, now, &mut story);
    }
    Ok(story)
}

/// Adds what the member that answers knows, or can't know, of itself.
fn add_own(app: &App, status: &Status, now: Now<'_>, story: &mut Story) {
    let me = now.me;
    if let Some(checks) = own_checks(me, &app.failing_here()).filter(|_| status.is_stale()) {
        story.summary += &format!(" {checks}");
    }
    story.advice.extend(service_story::unwatched_ports(app, None));
    if status.members.len() > 1 && !now.is_cut_off {
        story.advice.push(format!("Only other members see when {me} is quiet: ask on another host."));
    }
}

/// Returns the services of `member` whose port is closed, each with the words for that.
fn closed_ports(member: &Member) -> Vec<(String, String)> {
    services_of(member).into_iter().filter_map(|(name, it)| Some((name, closed_port(&it)?))).collect()
}

fn never_seen(me: &str, name: &str) -> Problem {
    let step = if name.parse::<SocketAddr>().is_ok() {
        "try the address without its port"
    } else {
        "check the name"
    };
    Problem::not_found(format!(
        "{me} has never seen a member {name:?}: {step}, or ask on a host whose member has run for longer"
    ))
}

/// Returns the members that an address stands for: the present one, and then former ones, the latest first.
/// The list is empty if `asked` is a name, which may well look like an address.
pub(super) fn names_for(asked: &str, status: &Status, archive: &Archive) -> Result<Vec<String>, Problem> {
    let members = status.members.iter().map(|row| &row.member);
    let is_name = archive.knows(asked) || members.clone().any(|it| it.name == asked);
    if is_name || status.view.as_ref().is_some_and(|view| view.is_job(asked)) {
        return Ok(Vec::new());
    }
    let socket = asked.parse::<SocketAddr>().ok();
    let ip = socket.map(|it| it.ip()).or_else(|| asked.trim_matches(['[', ']']).parse::<IpAddr>().ok());
    let Some(ip) = ip.map(|ip| ip.to_canonical()) else {
        // Status names a voter's address as `--join` spells it.
        let voters = status.seeds.iter().filter(|seed| seed.name.as_str() == asked);
        let voter = voters.filter_map(|seed| seed.member.clone()).chain(archive.last_voters().remove(asked));
        return Ok(voter.take(1).collect());
    };
    let mut all: Vec<_> = members.map(|it| (it.name.clone(), it.endpoint.addr, true)).collect();
    all.extend(archive.past_addresses().into_iter().map(|(name, addr)| (name, addr, false)));
    all.retain(|(_, addr, _)| addr.ip().to_canonical() == ip);
    // A balancer's log has the port of the service, so an unknown port stands for the host.
    if let Some(port) = socket.map(|it| it.port())
        && (ip.is_loopback() || all.iter().any(|(_, addr, _)| addr.port() == port))
    {
        all.retain(|(_, addr, _)| addr.port() == port);
    }
    let present = all.iter().filter(|(.., is_present)| *is_present).count();
    let mut names: Vec<_> = all.into_iter().map(|(name, ..)| name).collect();
    if present > 1 {
        let some = names[..present.min(NAMED_MAX)].join(", ");
        return Err(Problem::not_found(format!("{present} members run at {ip}: name one, such as {some}")));
    }
    // The present member may have a past too.
    if let Some(again) = names.iter().skip(1).position(|it| *it == names[0]) {
        names.remove(again + 1);
    }
    Ok(names)
}

pub(super) async fn history(call: Call<HistoryQuery>) -> Result<History, Problem> {
    let query = call.query("ask for ?views=20 or ?events=50")?;
    let mut history = call.app.archive.views(query.views.unwrap_or(usize::MAX));
    let events = call.app.backlog.last(query.events);
    history.events =
        events.iter().filter_map(|it| serde_json::from_slice(it.json().as_bytes()).ok()).collect();
    history.absences = call.app.archive.latest_absences();
    Ok(history)
}
