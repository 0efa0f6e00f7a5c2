//! Says what is to be checked on this host, from its settings and its member's address and tags.

use std::net::{IpAddr, SocketAddr};

use gms_core::member::{HEALTH_TAG, ShortForm, TAGS_MAX};
use gms_core::{Builder, NamedService};

use crate::args::services::ServiceSettings;
use crate::args::{HealthArgs, RunArgs};
use crate::daemon::jobs::Port;
use crate::daemon::run::binding;
use crate::exit::Failure;

/// What is checked of one service, or of the member itself.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Plan {
    /// `None` for the member's own result, which is that of the short form.
    pub(super) named: Option<String>,
    /// The service's name in either form.
    pub(super) service: Option<String>,
    pub(super) health: HealthArgs,
    pub(super) address: Option<SocketAddr>,
    pub(super) watches_port: bool,
}

/// The settings that the plans follow from.
pub(in crate::daemon::run) struct Wishes {
    own: HealthArgs,
    watch_port: bool,
    /// Whoever starts a member with the tag of the result reports that itself.
    is_reported_by_hand: bool,
    pub(super) named: Vec<ServiceSettings>,
}

impl Wishes {
    pub(in crate::daemon::run) fn new(args: &RunArgs) -> Self {
        Self {
            own: args.service.health(),
            watch_port: args.service.watch_port,
            is_reported_by_hand: args.member.tag.iter().any(|(key, _)| key == HEALTH_TAG),
            named: args.services(),
        }
    }

    /// Returns a plan for all that has a check or a port to watch, on a member with the address `ip`.
    pub(super) fn plans(&self, ip: IpAddr, short: &ShortForm) -> Vec<Plan> {
        let address = |port: Option<u16>| port.map(|port| SocketAddr::new(ip, port));
        let own = Plan {
            named: None,
            service: short.name.clone(),
            health: self.own.clone(),
            address: address(short.port),
            watches_port: self.watches_short_form(short),
        };
        let named = self.named.iter().map(|it| Plan {
            named: Some(it.name.clone()),
            service: Some(it.name.clone()),
            health: it.health.clone(),
            address: address(it.port),
            watches_port: self.watches(it),
        });
        std::iter::once(own).chain(named).filter(|it| it.watches_port || it.health.has_check()).collect()
    }

    /// Each service with a plan begins as unchecked, so that an untested one gets no requests.
    pub(super) fn declared(&self) -> Vec<NamedService> {
        let has_plan = |it: &ServiceSettings| self.watches(it) || it.health.has_check();
        self.named
            .iter()
            .map(|it| if has_plan(it) { it.service().reports_health() } else { it.service() })
            .collect()
    }

    fn watches(&self, service: &ServiceSettings) -> bool {
        service.port.is_some() && service.watch_port.unwrap_or(self.watch_port)
    }

    pub(in crate::daemon::run) const fn watches_port_in_tags(&self) -> bool {
        self.watch_port && !self.is_reported_by_hand
    }

    const fn watches_short_form(&self, short: &ShortForm) -> bool {
        self.watches_port_in_tags() && short.is_whole()
    }
}

/// Gives a starting member its services, and keeps it out until its first result.
pub(in crate::daemon::run) fn add_services(builder: Builder, args: &RunArgs) -> Result<Builder, Failure> {
    let wishes = Wishes::new(args);
    let short = ShortForm::new(&args.member.tag);
    let has_check = wishes.own.has_check();
    wishes.own.refuse(short.port.is_none().then_some("add the tag port")).map_err(Failure::usage)?;
    let builder = wishes.declared().into_iter().fold(builder, Builder::service);
    if has_check && wishes.is_reported_by_hand {
        return Err(Failure::usage(format!(
            "--tag sets {HEALTH_TAG}, which the health check sets: remove that tag"
        )));
    }
    if has_check && args.member.tag.len() >= TAGS_MAX {
        let most = TAGS_MAX - 1;
        return Err(Failure::usage(format!(
            "--tag leaves no room for the health check's tag: give at most {most} tags"
        )));
    }
    // Nobody has asked for the watch, so a member without room for its result must still start.
    // One tag holds at least three named services.
    let has_room = args.member.tag.len() + wishes.named.len().div_ceil(3) < TAGS_MAX;
    let is_watched = wishes.watches_short_form(&short) && has_room;
    Ok(if has_check || is_watched { builder.reports_health() } else { builder })
}

/// Names each service that a member with these settings would take out now for its port, or for the host's check.
pub(crate) async fn check_services(args: &RunArgs) -> Vec<String> {
    let wishes = Wishes::new(args);
    let short = ShortForm::new(&args.member.tag);
    let mut remarks = Vec::new();
    if wishes.own.has_check() && short.name.is_none() && !wishes.named.is_empty() {
        remarks.push("while the member's own health check fails, none of its named services serves".into());
    }
    if wishes.named.is_empty() && short.port.is_none() {
        return remarks;
    }
    let Ok(ip) = binding::published_ip(args).await else { return remarks };
    for plan in wishes.plans(ip, &short).into_iter().filter(|it| it.watches_port) {
        let port = plan.address.and_then(|it| Port::watch(it, plan.health.health_interval, drop).ok());
        if let Some(mut port) = port
            && let Some(cause) = port.look(false).await
        {
            let service = gms_text::escape(plan.service.as_deref().unwrap_or_default()).to_string();
            remarks.push(format!(
                "{service} would be out now: {}; {}",
                cause.words(plan.address),
                gms_api::convert::OPEN_THE_PORT
            ));
        }
    }
    remarks
}
