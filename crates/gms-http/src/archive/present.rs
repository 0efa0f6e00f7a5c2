//! The first sentence of `gms why MEMBER`: whether it serves now, and if not, why and since when.
//!
//! The list says how things stand, and the stored absences say since when. A member without a majority has
//! only an old view. So it vouches for nobody, and reports only what it has seen itself.

pub(super) mod services;

use gms_api::{Event, EventKind as Kind};
use gms_core::followers::Service;

use super::Memory;
use super::line::spoken;
use super::story::time;

/// How things stand at this moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Now<'a> {
    /// The Unix time in microseconds.
    pub(crate) at_us: i64,
    /// The name of the member that answers.
    pub(crate) me: &'a str,
    /// The first view that contains the member asked about, if it is one now.
    pub(crate) joined_in: Option<u64>,
    /// How many milliseconds it has been silent, if it is suspected or being checked.
    pub(crate) doubted_after_ms: Option<u64>,
    /// Whether it should get requests, if it is a member or followers still hold it.
    pub(crate) service: Option<Service>,
    /// The service in its tag `service`, which has the member's own check and drain.
    pub(crate) short_form: Option<&'a str>,
    /// Its named services, with their states.
    pub(crate) named_services: &'a [(String, Service)],
    /// The services in either form whose port is closed, with the words for that.
    pub(crate) closed_ports: &'a [(String, String)],
    /// Whether it is quiet because it misses too many tests of its link.
    pub(crate) is_gray: bool,
    /// Whether the member that answers has no contact with a majority.
    pub(crate) is_cut_off: bool,
    /// For how many milliseconds the member that answers has heard nobody, if that makes it distrust its warnings.
    pub(crate) alone_for_ms: Option<u64>,
    /// Whether the member that answers has gone on without half of a members-only cluster.
    pub(crate) has_split_off: bool,
    /// Whether the member that answers is in no cluster.
    pub(crate) is_outside: bool,
}

impl Now<'_> {
    /// Whether the member that answers can't vouch for the members of its view.
    pub(super) const fn is_in_doubt(self) -> bool {
        self.is_cut_off || self.alone_for_ms.is_some() || self.has_split_off
    }

    /// Says how long it is since a Unix time in microseconds.
    pub(super) fn since(self, then_us: i64) -> String {
        spoken(u64::try_from(self.at_us.saturating_sub(then_us) / 1000).unwrap_or(0))
    }

    /// The same since an event.
    pub(super) fn age(self, event: &Event) -> String {
        self.since(time(event).map_or(self.at_us, |at| at.as_microsecond()))
    }
}

/// Some sentences, and what to do about them.
pub(super) struct Words {
    pub(super) text: String,
    pub(super) advice: Vec<String>,
}

impl Words {
    pub(super) fn new(text: String, advice: impl IntoIterator<Item = String>) -> Self {
        Self { text, advice: advice.into_iter().collect() }
    }
}

/// The present of a member of the view. `refusal` is a failed check that met a closed port, and still stands.
pub(super) fn of_member(memory: &Memory, name: &str, refusal: Option<&Event>, now: Now<'_>) -> Words {
    let absence = out_of_service(memory, name, now);
    if now.is_cut_off {
        return without_majority(memory, name, absence, refusal, now);
    }
    if let (None, Some(ms)) = (&absence, now.alone_for_ms) {
        let me = now.me;
        let text = format!(
            "{me} has heard no other member for {}, so it can't know whether {}.",
            spoken(ms),
            unknown(name, me)
        );
        return Words::new(text, Some(check_own_network(me)));
    }
    if absence.is_none() && now.has_split_off {
        return split_off(memory, name, now);
    }
    let check = now.doubted_after_ms.map(|ms| format!("is being checked, after {} of silence", spoken(ms)));
    let mut words = match (absence, check) {
        (Some(absence), Some(check)) => Words { text: format!("{} It {check}.", absence.text), ..absence },
        (Some(absence), None) => absence,
        (None, Some(check)) => Words::new(format!("{name} may have failed: it {check}."), None),
        (None, None) => Words::new(services::serves(name, now), None),
    };
    services::add_reasons(memory, name, now, &mut words);
    words
}

/// The present of a member that the view lacks, if the member that answers may be wrong about it.
pub(super) fn of_missing(memory: &Memory, name: &str, now: Now<'_>) -> Option<Words> {
    let me = now.me;
    Some(match now.service {
        _ if name == me => return None,
        // Its list stays as it was when it lost its cluster.
        _ if now.is_outside => Words::new(
            format!("{me} can't know whether {name} serves, because {me} is in no cluster."),
            Some(format!("To see what keeps {me} out, run gms status there.")),
        ),
        Some(Service::Quiet) => {
            let text = format!("{}, but {me} itself may be cut off.", silence(memory, name, now));
            Words::new(text, Some(check_own_network(me)))
        }
        Some(Service::Serving) => {
            Words::new(format!("{name} serves: the followers of {me} keep it while it may rejoin."), None)
        }
        _ if now.is_cut_off => without_majority(memory, name, None, None, now),
        _ => return None,
    })
}

/// Says why a member should get no requests, and what to do.
fn out_of_service(memory: &Memory, name: &str, now: Now<'_>) -> Option<Words> {
    let me = now.me;
    let failure;
    let (what, advice) = match now.service? {
        Service::Serving => return None,
        Service::Draining => {
            ("it has been draining", Some(format!("To end that, run gms undrain on {name}.")))
        }
        Service::Leaving => ("it has been shutting down", None),
        Service::Quiet if now.is_gray => {
            let lasting = lasting(memory, name, now);
            let text = format!(
                "{name} does not serve: it has been quiet{lasting}, because it misses too many tests: packet loss or overload."
            );
            let advice = format!("Check the load of {name}, and both directions between it and {me}.");
            return Some(Words::new(text, Some(advice)));
        }
        Service::Quiet => ("it has been quiet", Some(format!("Look at its host, and at its link to {me}."))),
        Service::Unchecked => ("its health check has had no result", None),
        Service::Failing => {
            failure = services::failure(name, now.short_form, now);
            (failure.0.as_str(), Some(failure.1.clone()))
        }
    };
    let is_check = matches!(now.service, Some(Service::Failing | Service::Unchecked));
    let service = now.short_form.filter(|_| is_check).map_or_default(|service| format!(" {service}"));
    Some(Words::new(format!("{name} does not serve{service}: {what}{}.", lasting(memory, name, now)), advice))
}

/// Says what a member that may be cut off has seen of a quiet one.
fn silence(memory: &Memory, name: &str, now: Now<'_>) -> String {
    let me = now.me;
    match memory.absences.unheard_since(name) {
        Some(since) => format!("{me} has not heard {name} since {since}"),
        None => format!("{me} misses heartbeats from {name}"),
    }
}

/// Returns ` for 3.0 s`, or nothing if the start of the present state is not recorded.
fn lasting(memory: &Memory, name: &str, now: Now<'_>) -> String {
    let Some(start) = now.service.and_then(|service| memory.absences.start_of(name, service)) else {
        return String::new();
    };
    let bound = if start.is_late { "at least " } else { "" };
    format!(" for {bound}{}", now.since(start.at_us))
}

/// The present of a serving member, on a side that has gone on without half of a members-only cluster.
fn split_off(memory: &Memory, name: &str, now: Now<'_>) -> Words {
    let me = now.me;
    let split = memory.own.iter().rfind(|event| matches!(event.kind, Kind::Excluded { .. }));
    let ago = split.map_or_default(|split| format!(" {} ago", now.age(split)));
    let doubt = format!("{me} went on without the others{ago}, so it can't know whether they still send");
    let text = if name == me {
        format!("{doubt} it requests.")
    } else {
        format!("{name} serves on this side. But {doubt} {name} requests.")
    };
    Words::new(text, Some(check_own_network(me)))
}

fn without_majority(
    memory: &Memory,
    name: &str,
    absence: Option<Words>,
    refusal: Option<&Event>,
    now: Now<'_>,
) -> Words {
    let me = now.me;
    let lasting = majority_lost(memory).map_or_default(|lost| format!(" for {}", now.age(lost)));
    let cut = format!("{me} has had no contact with a majority of the voters{lasting}");
    let text = match (refusal, absence) {
        (Some(refusal), _) => format!(
            "{name} does not serve: it refused a connection {} ago, so its process has probably ended. \
             It stays listed, because {cut}.",
            now.age(refusal)
        ),
        // From the small side of a cut, the healthy members are the quiet ones.
        (None, Some(_)) if now.service == Some(Service::Quiet) => {
            format!("{}, but {cut}.", silence(memory, name, now))
        }
        (None, Some(absence)) => format!("{} That may be outdated, because {cut}.", absence.text),
        (None, None) => format!("{cut}, so it can't know whether {}.", unknown(name, me)),
    };
    // Dead voters and a partition can look the same from here.
    let advice = "gms status names the voters that it misses. If they are down, start them. \
                  If one still runs, ask on its host.";
    Words::new(text, Some(advice.into()))
}

/// What the member `me` can't know about `name` without contact.
fn unknown(name: &str, me: &str) -> String {
    if name == me { "the others still send it requests".into() } else { format!("{name} serves") }
}

fn check_own_network(me: &str) -> String {
    format!("Check the network of {me} first: run gms status there.")
}

/// Returns the first sign that this member has lost its majority, since it last had one.
fn majority_lost(memory: &Memory) -> Option<&Event> {
    memory.isolations().pop().filter(|it| it.end.is_none()).map(|it| it.start)
}
