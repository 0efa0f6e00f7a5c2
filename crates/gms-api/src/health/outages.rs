//! Says what keeps the instances of a service out, beside their checks: drains, lost hosts and a lost majority.

use std::collections::BTreeMap;

use gms_text::argument;

use super::NAMED_MAX;
use super::services::ServiceCount;
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{Member, Service, Warning};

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
        hosts.sort_by_key(|it| &it.name);
        let hosts = some(hosts.iter().map(|it| it.name.clone()));
        let effect = if is_served(name) { "" } else { ", and serves nowhere" };
        let named = if has_own_drain { format!(" {}", argument(name)) } else { String::new() };
        let what = format!("{name} is drained on {hosts}{effect}.");
        let next = format!("to let it serve again, run gms undrain{named} there");
        Some(Warning::new(Code::ServiceDrained, what, next).about(Subject::Service(name.clone())))
    };
    let mut drained = Vec::from_iter(drained);
    drained.sort_by_key(|(name, _)| is_served(name));
    drained.into_iter().filter_map(note).take(NAMED_MAX).collect()
}
