//! `gms drain`: takes a member out of service, as before maintenance. It hands its jobs, locks and
//! shards (its *roles*) to others.
//!
//! With `--wait`, it polls until the member owns none. With a name, it takes only that service out.

use std::time::Duration;

use gms_api::client::{Blocking, Client};
use gms_api::groups::{self, Row};
use gms_api::{JobState, Service};
use gms_core::member::{SERVICE_TAG, named_services};
use gms_core::roles::label;
use gms_core::{NamedService, clock};

use crate::args::{At, DrainArgs, DrainWaitArgs};
use crate::exit::{Code, Failure};
use crate::render::words;
use crate::{output, remote};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn command(args: &DrainWaitArgs) -> Result<Code, Failure> {
    let DrainArgs { service, at, secret } = &args.member;
    let member = remote::writer(at, secret)?;
    let name = match service {
        Some(service) => member.ask(async |client| client.drain_service(service).await)?.member,
        None => member.ask(Client::drain)?.member,
    };
    // A service in the short form has no drain but its member's.
    let is_named = |service: &&String| own_drains(&member).unwrap_or_default().is_named(service);
    let line = if let Some(service) = service.as_ref().filter(is_named) {
        if args.wait {
            wait_for_service(&name, service, at)?;
        }
        format!(
            "{service} on {name} drains, so it gets no requests until gms undrain {service} or a clean stop"
        )
    } else if args.wait {
        wait(&name, at)?;
        format!("{name} has no work left, and gets no requests or new work until gms undrain or a clean stop")
    } else {
        format!("{name} drains, so it gets no requests or new work until gms undrain or a clean stop")
    };
    output::one_line(&line).map(|()| Code::Success)
}

/// `gms undrain`: ends the drain of a member or of one service, and says which drain remains.
pub(crate) fn undrain(args: &DrainArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let name = match &args.service {
        Some(service) => member.ask(async |client| client.undrain_service(service).await)?.member,
        None => member.ask(Client::undrain)?.member,
    };
    let drains = own_drains(&member).unwrap_or_default();
    let line = match args.service.as_ref().filter(|service| drains.is_named(service)) {
        Some(service) if drains.of_member => {
            format!("{service} has no drain of its own any more, but {name} drains until gms undrain")
        }
        Some(service) => format!("{service} on {name} no longer drains"),
        None => {
            let left = drains.services.iter().filter(|it| it.drains());
            let left = left.map(|it| format!("; {0} drains until gms undrain {0}", it.name()));
            format!("{name} no longer drains{}", String::from_iter(left))
        }
    };
    output::one_line(&line).map(|()| Code::Success)
}

/// A member's drain and named services, as its view has them.
#[derive(Default)]
struct Drains {
    of_member: bool,
    short_form: Option<String>,
    services: Vec<NamedService>,
}

impl Drains {
    fn is_named(&self, service: &str) -> bool {
        self.short_form.as_deref() != Some(service)
    }
}

/// The order is given, so a failure here only makes the message shorter.
fn own_drains(member: &Blocking) -> Option<Drains> {
    let view = member.ask(gms_api::internal::peek_view).ok()?;
    let own = view.members.into_iter().find(|it| it.id == view.id)?;
    let short_form = own.tags.get(SERVICE_TAG).cloned();
    Some(Drains { of_member: own.drains, short_form, services: named_services(&Vec::from_iter(own.tags)) })
}

/// Waits until a view shows the drain of `service` on the member `name`.
fn wait_for_service(name: &str, service: &str, at: &At) -> Result<(), Failure> {
    let member = remote::first_reader(at)?;
    let end = clock::now() + at.timeout;
    loop {
        let view = member.ask(gms_api::internal::peek_view)?;
        let mut services = view.members.iter().filter(|it| it.name == name).flat_map(|it| &it.services);
        if services.any(|it| it.name == service && it.state == Service::Draining) {
            return Ok(());
        }
        if clock::now() > end {
            return Err(Failure::fault(format!(
                "the cluster has not confirmed the drain of {service} on {name}: see gms status"
            )));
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
        let is_drained = view.members.iter().any(|it| it.name == name && it.drains);
        let roles = member.ask(Client::owners)?;
        let is_stale = roles.stale == Some(true);
        if is_drained && !is_stale {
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
        } else if clock::now().since(confirmed_at) > at.timeout {
            return Err(Failure::fault(if is_stale {
                format!("{name} is not in contact with the cluster, so it can't hand over: see gms status")
            } else {
                format!("{name} is not drained any more: somebody ran gms undrain, or it has restarted")
            }));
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
