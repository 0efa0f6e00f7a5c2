//! `gms drain`: takes a member out of service, as before maintenance. It hands its jobs, locks and
//! shards (its *roles*) to others.
//!
//! With a name, it takes only that service out. With `--wait`, it polls until followers can know of the drain, and
//! the member owns no role.

use std::time::Duration;

use gms_api::client::{Blocking, Client};
use gms_api::groups::{self, Row};
use gms_api::{Drains, JobState, Member, MemberAccepted, Service, State, View};
use gms_core::clock;
use gms_core::member::SERVICE_TAG;
use gms_core::roles::label;

use crate::args::{At, DrainArgs, DrainWaitArgs};
use crate::exit::{Code, Failure};
use crate::render::words;
use crate::{output, remote};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn command(args: &DrainWaitArgs) -> Result<Code, Failure> {
    let DrainArgs { service, at, secret } = &args.member;
    let member = remote::writer(at, secret)?;
    let MemberAccepted { member: name, drains, .. } = match service {
        Some(service) => member.ask(async |client| client.drain_service(service).await)?,
        None => member.ask(Client::drain)?,
    };
    // A service in the short form takes its member's roles along.
    let named = service.as_ref().filter(|service| short_form(&member).as_ref() != Some(*service));
    let effect = match named {
        Some(service) => {
            if args.wait {
                wait_for_service(&name, service, at)?;
            }
            format!("{service} on {name} drains, so it gets no requests")
        }
        None if args.wait => {
            wait(&name, at)?;
            format!("{name} has no work left, and gets no requests or new work")
        }
        None => format!("{name} drains, so it gets no requests or new work"),
    };
    super::last_host::warn(&member, service.as_deref());
    output::one_line(&format!("{effect}{}", end_of_drain(service.as_deref(), drains))).map(|()| Code::Success)
}

/// Says what ends the drain of this `service`, or else of the member. It promises only what the member has.
fn end_of_drain(service: Option<&str>, drains: Option<Drains>) -> String {
    let undrain = service.map_or_else(|| "gms undrain".into(), |name| format!("gms undrain {name}"));
    match drains {
        None => String::new(),
        Some(Drains { unstored: Some(why), .. }) => format!(" until {undrain} or a restart, because {why}"),
        Some(_) if service.is_some() => format!(" until {undrain}"),
        Some(_) => format!(" until {undrain} or a clean stop"),
    }
}

/// `gms undrain`: ends the drain of a member or of one service, and says which drain remains.
pub(crate) fn undrain(args: &DrainArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let MemberAccepted { member: name, drains, .. } = match &args.service {
        Some(service) => member.ask(async |client| client.undrain_service(service).await)?,
        None => member.ask(Client::undrain)?,
    };
    let drains = drains.unwrap_or_default();
    if let Some(why) = &drains.unstored {
        output::warn(&format!("a restart may bring the drain back, because {why}"));
    }
    let line = match &args.service {
        Some(service) if drains.host => {
            format!("{service} has no drain of its own any more, but {name} drains until gms undrain")
        }
        Some(service) => format!("{service} on {name} no longer drains"),
        None => left_after_undrain(&name, &drains, own_record(&member)),
    };
    output::one_line(&line).map(|()| Code::Success)
}

/// Says which services of the member `name` still drain.
fn left_after_undrain(name: &str, drains: &Drains, own: Option<Member>) -> String {
    let short_form = own.as_ref().and_then(|own| own.tags.get(SERVICE_TAG));
    if let Some(service) = short_form.filter(|service| drains.services.contains(service)) {
        return format!(
            "{name} has no drain of its own any more, but gets no work until gms undrain {service}"
        );
    }
    let services = own.iter().flat_map(|own| &own.services).filter(|it| drains.services.contains(&it.name));
    let left = services.map(|it| format!("; {0} drains until gms undrain {0}", it.name));
    format!("{name} no longer drains{}", String::from_iter(left))
}

/// The order is given, so a failure here only makes the message shorter.
fn own_record(member: &Blocking) -> Option<Member> {
    let view = member.ask(gms_api::internal::peek_view).ok()?;
    view.members.into_iter().find(|it| it.id == view.id)
}

fn short_form(member: &Blocking) -> Option<String> {
    own_record(member)?.tags.get(SERVICE_TAG).cloned()
}

/// Returns the member `name` as followers can know it. They take no list from a new cluster that still fills.
//= docs/protocol.md#fd-46
fn as_followed<'a>(view: &'a View, name: &str) -> Option<&'a Member> {
    let is_current = view.state == State::Member && view.stale != Some(true) && !view.pending;
    view.members.iter().find(|it| is_current && it.name == name)
}

fn unconfirmed(drained: &str) -> Failure {
    Failure::fault(format!("the cluster has not confirmed the drain of {drained}: see gms status"))
}

/// Waits until followers can know of the drain of `service` on the member `name`.
fn wait_for_service(name: &str, service: &str, at: &At) -> Result<(), Failure> {
    let member = remote::first_reader(at)?;
    let mut since = clock::now();
    loop {
        let view = member.ask(gms_api::internal::peek_view)?;
        let row = |own: &Member| own.services.iter().find(|it| it.name == service).map(|it| it.state.clone());
        // A service that a reload has removed gets no requests either.
        if as_followed(&view, name).is_some_and(|own| row(own).is_none_or(|state| state == Service::Draining))
        {
            return Ok(());
        }
        if view.rest_left_ms > 0 {
            since = clock::now();
        } else if clock::now().since(since) > at.timeout {
            return Err(unconfirmed(&format!("{service} on {name}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Waits until `name` owns no role. The timeout runs only while the drain can't be confirmed.
fn wait(name: &str, at: &At) -> Result<(), Failure> {
    let (member, mut confirmed_at, mut last_printed) = (remote::first_reader(at)?, clock::now(), Vec::new());
    loop {
        // Read the member list (view) before the roles. Once it shows the drain, the member gets no new role.
        let view = member.ask(gms_api::internal::peek_view)?;
        let is_drained = as_followed(&view, name).map(|own| own.drains);
        let roles = member.ask(Client::owners)?;
        let is_stale = roles.stale == Some(true);
        if is_drained == Some(true) && !is_stale {
            let own = roles.roles.iter().filter(|role| role.owner.as_deref() == Some(name));
            if own.clone().next().is_none() {
                return Ok(());
            }
            let left: Vec<_> =
                groups::fold(&own.cloned().collect::<Vec<_>>()).iter().filter_map(awaited).collect();
            if left != last_printed && !left.is_empty() {
                output::one_line(&format!("{name} waits for {}", words::names(&left)))?;
                last_printed = left;
            }
            confirmed_at = clock::now();
        } else if view.rest_left_ms > 0 {
            confirmed_at = clock::now();
        } else if clock::now().since(confirmed_at) > at.timeout {
            let why = match is_drained {
                _ if is_stale => "is not in contact with the cluster, so it can't hand over: see gms status",
                Some(_) => "is not drained any more: somebody ran gms undrain, or it has restarted",
                None => return Err(unconfirmed(name)),
            };
            return Err(Failure::fault(format!("{name} {why}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Describes what the drain waits for. Returns `None` for a scheduled job between runs, which moves at once.
fn awaited(row: &Row<'_>) -> Option<String> {
    let name = label(row.group.as_ref().map_or(&row.worst.role, |(group, _)| group));
    match &row.worst.job {
        _ if row.worst.lock == Some(true) => Some(format!("the holder of the lock {name}")),
        Some(job) if job.schedule.is_some() => {
            (job.state == JobState::Running).then(|| format!("the run of {name}"))
        }
        _ => Some(format!("{name} to stop")),
    }
}
