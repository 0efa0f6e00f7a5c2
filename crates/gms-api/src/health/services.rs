//! The services of the whole cluster: where each serves, which are down, and which depend on one host.
//!
//! Scripts wait for a healthy cluster, so only a sure fault is a problem. A service is *down* if it serves nowhere,
//! and its check fails on a member that nobody has drained. A drain is an operator's wish, and a missing first result
//! says nothing. A silent member has its own problem.
//!
//! A tag `service` is free text, and each member may have another. So every sentence names only a few.

use std::collections::BTreeMap;

use gms_text::argument;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::some;
use crate::warning::Code;
use crate::{Member, MemberService, MemberStatus, Service, Warning};

/// The step for a service whose port is closed.
pub const OPEN_THE_PORT: &str = "start it, or correct the address at which it listens; if other hosts do reach it there, set watch_port = false";

/// Services that the summary names.
const SUMMARY_MAX: usize = 12;

/// How many members have a service, and how it is doing there.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ServiceCount {
    /// The members that have it.
    pub members: usize,
    /// Those where it serves.
    pub serving: usize,
    /// Those where its check fails outside a drain.
    pub failing: usize,
    /// True if its last instance went without a drain, and has stayed away.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missing: bool,
}

impl ServiceCount {
    pub(super) const fn is_down(&self) -> bool {
        self.serving == 0 && self.failing > 0
    }
}

/// Counts each service of `members`.
pub(super) fn count(members: &[Member]) -> BTreeMap<String, ServiceCount> {
    let mut counts = BTreeMap::<String, ServiceCount>::new();
    for service in members.iter().flat_map(|it| &it.services) {
        let count = counts.entry(service.name.clone()).or_default();
        count.members += 1;
        count.serving += usize::from(service.state == Service::Serving);
        count.failing += usize::from(service.state == Service::Failing);
    }
    counts
}

/// Returns a line such as `redis 0 of 5, web 5 of 5`. The worst come first, so a cut hides only the others.
pub(super) fn summary(counts: &BTreeMap<String, ServiceCount>) -> Option<String> {
    let mut all = Vec::from_iter(counts);
    all.sort_by_key(|(_, it)| (!it.is_down() && !it.missing, it.serving > 0 && it.serving == it.members));
    let named = all.iter().take(SUMMARY_MAX);
    let phrases = Vec::from_iter(named.map(|(name, it)| format!("{name} {} of {}", it.serving, it.members)));
    let line = phrases.join(", ");
    match all.len() - phrases.len() {
        _ if all.is_empty() => None,
        0 => Some(line),
        more => Some(format!("{line}, and {more} more")),
    }
}

/// Returns a problem for each service that is down.
pub(super) fn problems(members: &[Member], counts: &BTreeMap<String, ServiceCount>) -> Vec<Warning> {
    let places = places(members);
    let problem = |name: &String| {
        let places = places.get(name.as_str())?;
        let (host, _) = places.iter().find(|(_, it)| it.state == Service::Failing)?;
        let repair = match closed_port(places) {
            Some(_) => OPEN_THE_PORT.into(),
            None => format!(
                "repair it: on that host, gms why {} shows an operator the check's output",
                argument(host)
            ),
        };
        let next = format!("{repair}; if it is down on purpose, drain it");
        Some(Warning::new(Code::ServiceDown, sentence(name, places), next))
    };
    counts.iter().filter(|(_, count)| count.is_down()).filter_map(|(name, _)| problem(name)).collect()
}

/// Says where the service `name` serves, and why it does not elsewhere. `None` if no member has it.
pub fn whereabouts(members: &[Member], name: &str) -> Option<String> {
    places(members).get(name).map(|places| sentence(name, places))
}

/// A member's name, and a service there.
type Place<'a> = (&'a str, &'a MemberService);

fn places(members: &[Member]) -> BTreeMap<&str, Vec<Place<'_>>> {
    let mut places = BTreeMap::<&str, Vec<Place<'_>>>::new();
    for member in members {
        for service in &member.services {
            places.entry(&service.name).or_default().push((member.name.as_str(), service));
        }
    }
    places
}

fn sentence(name: &str, places: &[Place<'_>]) -> String {
    let mut by_state = BTreeMap::<&str, Vec<String>>::new();
    for (member, service) in places {
        by_state.entry(service.state.as_str()).or_default().push((*member).into());
    }
    by_state.values_mut().for_each(|members| members.sort_unstable());
    let serving = by_state.remove(Service::Serving.as_str());
    let others =
        by_state.into_iter().map(|(state, members)| format!("{state} on {}", some(members.into_iter())));
    let others = Vec::from_iter(others).join("; ");
    let cause = closed_port(places).unwrap_or_default();
    match serving.map(|members| some(members.into_iter())) {
        None => format!("{name} serves nowhere: it is {others}.{cause}"),
        Some(serving) if others.is_empty() => format!("{name} serves on {serving}."),
        Some(serving) => format!("{name} serves on {serving}. It is {others}.{cause}"),
    }
}

/// Returns a further sentence on the first place that fails for its closed port.
fn closed_port(places: &[Place<'_>]) -> Option<String> {
    let mut failing = places.iter().filter(|(_, it)| it.state == Service::Failing);
    failing.find_map(|(member, it)| Some(format!(" On {member}, {}.", it.closed_port.as_ref()?)))
}

/// Returns a phrase on the services that fail or drain by themselves, which the state of their member does not show.
pub(super) fn partly_out(members: &[Member], counts: &BTreeMap<String, ServiceCount>) -> Option<String> {
    let mut out = BTreeMap::<&String, &ServiceCount>::new();
    for member in members {
        let own = member.services.iter().filter(|it| member.service.as_ref() != Some(&it.state));
        let troubled = own.filter(|it| matches!(it.state, Service::Failing | Service::Draining));
        out.extend(troubled.filter_map(|it| counts.get_key_value(&it.name)));
    }
    let (name, count) = out.first_key_value()?;
    if out.len() == 1 {
        return Some(format!("{name} serves on {} of {} members", count.serving, count.members));
    }
    Some(format!("{} are out of service on some members", some(out.into_keys().cloned())))
}

/// Returns a phrase on the services that have lost all their members, and may yet come back.
pub(super) fn without_members(counts: &BTreeMap<String, ServiceCount>) -> Option<String> {
    let names = some(counts.iter().filter(|(_, it)| it.members == 0).map(|(name, _)| name.clone()));
    (!names.is_empty()).then(|| format!("no member has {names} now"))
}

/// Names the services that serve on exactly one member.
pub(super) fn on_one_member(counts: &BTreeMap<String, ServiceCount>) -> Option<String> {
    let names = Vec::from_iter(counts.iter().filter(|(_, it)| it.serving == 1).map(|(name, _)| name.clone()));
    (!names.is_empty()).then(|| some(names.into_iter()))
}

/// Returns the services that would serve nowhere without the members whose ids are `lost`.
pub(crate) fn stopped_without(members: &[Member], lost: &[String]) -> Vec<String> {
    let mut is_stopped = BTreeMap::<&String, bool>::new();
    for member in members.iter().filter(|it| lost.contains(&it.id)) {
        // A missed heartbeat must not make the last one look dispensable.
        let at_stake =
            member.services.iter().filter(|it| matches!(it.state, Service::Serving | Service::Quiet));
        is_stopped.extend(at_stake.map(|it| (&it.name, true)));
    }
    for member in members.iter().filter(|it| !lost.contains(&it.id) && it.status == MemberStatus::Alive) {
        let serving = member.services.iter().filter(|it| it.state == Service::Serving);
        is_stopped.extend(serving.map(|it| (&it.name, false)));
    }
    is_stopped.into_iter().filter(|(_, is_stopped)| *is_stopped).map(|(name, _)| name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::sample;

    /// Members h1, h2 and so on, each from words such as `web:serving`.
    fn hosts(lines: &[&str]) -> Vec<Member> {
        let member = |(n, line): (usize, &&str)| {
            let services = line.split(' ').filter_map(|word| word.split_once(':'));
            let services: Value =
                services.map(|(name, state)| json!({ "name": name, "state": state })).collect();
            let name = format!("h{n}");
            sample(
                json!({ "name": name, "id": name, "status": "alive", "service": "serving", "services": services }),
            )
        };
        (1..).zip(lines).map(member).collect()
    }

    #[test]
    fn only_a_sure_fault_is_a_problem() {
        let found = |lines: &[&str]| {
            let members = hosts(lines);
            Vec::from_iter(problems(&members, &count(&members)).into_iter().map(|it| it.what))
        };
        for harmless in [
            ["web:failing", "web:serving"],
            ["web:draining", "web:draining"],
            ["web:unchecked", "web:unchecked"],
            ["web:draining", "web:unchecked"],
            ["web:quiet", "web:leaving"],
        ] {
            assert!(found(&harmless).is_empty(), "{harmless:?}");
        }
        assert_eq!(
            found(&["web:serving redis:failing", "redis:draining", "redis:failing"]),
            ["redis serves nowhere: it is draining on h2; failing on h1, h3."]
        );
    }

    #[test]
    fn the_summary_of_hundreds_is_short_and_has_the_worst() {
        let mut lines = Vec::from_iter((0..300).map(|n| format!("app{n:03}:serving web:serving")));
        lines.push("web:draining zoo:failing".into());
        let members = hosts(&Vec::from_iter(lines.iter().map(String::as_str)));
        let line = summary(&count(&members)).unwrap();
        assert!(line.starts_with("zoo 0 of 1, web 300 of 301, app000 1 of 1, "), "{line}");
        assert!(line.ends_with(", app009 1 of 1, and 290 more"), "{line}");
        assert_eq!(summary(&count(&hosts(&[""]))), None);
    }

    #[test]
    fn a_host_is_needed_for_what_only_it_serves() {
        let mut members = hosts(&[
            "web:serving worker:serving redis:serving mail:quiet old:draining",
            "web:serving redis:failing",
        ]);
        assert_eq!(stopped_without(&members, &["h1".into()]), ["mail", "redis", "worker"]);
        assert!(stopped_without(&members, &["h2".into()]).is_empty());
        assert!(stopped_without(&members, &["h1".into(), "h2".into()]).contains(&"web".into()));
        members[1].status = MemberStatus::Suspect;
        assert!(stopped_without(&members, &["h1".into()]).contains(&"web".into()));
    }
}
