//! Says what keeps the instances of a service out, beside their checks: drains, lost hosts and a lost majority.

use std::collections::{BTreeMap, BTreeSet};

use gms_text::argument;
use jiff::Timestamp;

use super::NAMED_MAX;
use super::cluster::MISSED_FOR;
use super::services::ServiceCount;
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{History, Member, Service, Warning};

/// Returns a note on each service that has a drain of its own, or serves nowhere because its hosts drain.
pub(super) fn drains(members: &[Member], counts: &BTreeMap<String, ServiceCount>) -> Vec<Warning> {
    let mut drained = BTreeMap::<&String, Vec<&Member>>::new();
    for member in members {
        for service in member.services.iter().filter(|it| it.state == Service::Draining) {
            drained.entry(&service.name).or_default().push(member);
        }
    }
    let is_served = |name: &String| counts.get(name).is_some_and(|it| it.serving > 0);
    let note = |(name, mut hosts): (&String, Vec<&Member>)| {
        let has_own_drain = hosts.iter().any(|it| !it.drains);
        if has_own_drain {
            hosts.retain(|it| !it.drains);
        } else if is_served(name) {
            // The note on the hosts' drains says enough.
            return None;
        }
        // A record does not say whether the short form was drained by its name, or with its host.
        let is_short_form = hosts.iter().any(|it| it.tags.get(gms_core::member::SERVICE_TAG) == Some(name));
        let or_named =
            if is_short_form { format!(", or gms undrain {},", argument(name)) } else { String::new() };
        hosts.sort_by_key(|it| &it.name);
        let hosts = some(hosts.iter().map(|it| it.name.clone()));
        let effect = if is_served(name) { "" } else { ", and serves nowhere" };
        let named = if has_own_drain { format!(" {}", argument(name)) } else { or_named };
        let what = format!("{name} is drained on {hosts}{effect}.");
        let next = format!("to let it serve again, run gms undrain{named} there");
        Some(Warning::new(Code::ServiceDrained, what, next).about(Subject::Service(name.clone())))
    };
    let mut drained = Vec::from_iter(drained);
    drained.sort_by_key(|(name, _)| is_served(name));
    drained.into_iter().filter_map(note).take(NAMED_MAX).collect()
}

/// A member that has gone with a service, and is not back.
#[derive(Debug)]
pub struct LostHost<'a> {
    /// Its name.
    pub name: &'a str,
    /// How and when it went, such as `h4 failed 3 min ago`.
    pub phrase: String,
    /// Whether it neither left nor was told to.
    pub has_failed: bool,
}

/// Returns the hosts that each service has lost within the last hour, the latest first.
pub fn lost_hosts<'a>(
    members: &[Member],
    history: &'a History,
    now_ms: u64,
) -> BTreeMap<&'a str, Vec<LostHost<'a>>> {
    let mut settled = BTreeSet::from_iter(members.iter().map(|it| it.name.as_str()));
    let mut lost = BTreeMap::<_, Vec<_>>::new();
    for past in history.views.iter().rev() {
        let Ok(at) = past.at.parse::<Timestamp>() else { continue };
        let (changes, ago_ms) = (&past.changes, now_ms.saturating_add_signed(-at.as_millisecond()));
        // With `gms remove`, an operator has given the member up.
        let removals = past.commands.iter().filter(|it| it.command == "remove");
        settled.extend(removals.filter_map(|it| it.member.as_deref()));
        for (name, services) in &changes.departed_services {
            let is_news = ago_ms / 1000 < MISSED_FOR && !settled.contains(name.as_str());
            let Some(how) = changes.departure(name).filter(|_| is_news) else { continue };
            let has_failed = changes.crashed.contains(name) || changes.gone.contains(name);
            for service in services {
                let phrase = format!("{name} {how} {} ago", gms_text::age(ago_ms));
                lost.entry(service.as_str()).or_default().push(LostHost { name, phrase, has_failed });
            }
        }
        settled.extend(changes.joined.iter().chain(changes.departed()).map(String::as_str));
    }
    lost
}

/// What the loss of the majority means for services.
pub const FROZEN: &str = "No failed check or drain reaches a balancer meanwhile.";

/// Names the checks of the member `me` that are `failing` now. Without a majority, no view shows that.
pub fn own_checks(me: &str, failing: &[String]) -> Option<String> {
    let names = some(failing.iter().cloned());
    (!names.is_empty()).then(|| format!("On {me} itself, the health check of {names} fails now."))
}
