//! `gms drain`: takes a member out of service, as before maintenance. It hands its jobs, locks and
//! shards (its *roles*) to others.
//!
//! With `--wait`, it polls until the member owns none. With a name, it takes only that service out.

use std::time::Duration;

use gms_api::client::Client;
use gms_api::groups::{self, Row};
use gms_api::{JobState, Service};
use gms_core::clock;
use gms_core::roles::label;

use crate::args::{At, DrainWaitArgs};
use crate::exit::{Code, Failure};
use crate::render::words;
use crate::{output, remote};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn command(args: &DrainWaitArgs) -> Result<Code, Failure> {
    if let Some(service) = &args.member.service {
        return drain_service(args, service).map(|()| Code::Success);
    }
    let name = remote::writer(&args.member.at, &args.member.secret)?.ask(Client::drain)?.member;
    if args.wait {
        wait(&name, &args.member.at)?;
        output::one_line(&format!(
            "{name} has no work left, and gets no requests or new work until gms undrain or a restart"
        ))?;
    } else {
        output::one_line(&format!(
            "{name} drains, so it gets no requests or new work until gms undrain or a restart"
        ))?;
    }
    Ok(Code::Success)
}

fn drain_service(args: &DrainWaitArgs, service: &str) -> Result<(), Failure> {
    let member = remote::writer(&args.member.at, &args.member.secret)?;
    let name = member.ask(async |client| client.drain_service(service).await)?.member;
    if args.wait {
        wait_for_service(&name, service, &args.member.at)?;
    }
    output::one_line(&format!(
        "{service} on {name} drains, so it gets no requests until gms undrain {} or a restart",
        gms_text::argument(service)
    ))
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
