//! What has changed between two records of a member, and the sentence for it.
//!
//! The library's log and the API's events both tell of checks, drains and services. Both get them here, so they agree.

use crate::member::Member;
use crate::member::checks::{HEALTH_TAG, failure_cause};
use crate::member::services::{NamedService, named_services};

use super::serving::Service;

/// What has happened to a named service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ServiceNews {
    /// The member has it from now on.
    Added,
    /// The member no longer has it.
    Removed,
    /// It has another port.
    NewPort,
    /// Its check passes.
    Passing,
    /// Its check fails.
    Failing,
    /// Its check fails during a drain, of the service or of its member. That is no fault.
    DownInDrain,
    /// Its own drain has begun.
    Drained,
    /// Its own drain has ended.
    Undrained,
}

impl ServiceNews {
    /// Every kind.
    pub const ALL: [Self; 8] = [
        Self::Added,
        Self::Removed,
        Self::NewPort,
        Self::Passing,
        Self::Failing,
        Self::DownInDrain,
        Self::Drained,
        Self::Undrained,
    ];

    /// Returns the kind for a new result of a check.
    const fn of_check(passes: bool, drains: bool) -> Self {
        match (passes, drains) {
            (true, _) => Self::Passing,
            (false, false) => Self::Failing,
            (false, true) => Self::DownInDrain,
        }
    }

    /// Whether a drain begins or ends.
    pub const fn is_drain(self) -> bool {
        matches!(self, Self::Drained | Self::Undrained)
    }

    /// Says that this has happened to `service` on `member`. A failure may have a [`cause`](failure_cause).
    pub fn sentence(self, member: &str, service: &str, cause: Option<&str>) -> String {
        let subject = format!("{service} on {member}");
        match self {
            Self::Added => format!("{member} has added the service {service}"),
            Self::Removed => format!("{member} has removed the service {service}"),
            Self::NewPort => format!("{subject} has another port"),
            Self::Passing => format!("{subject} passes its health check"),
            Self::Failing if let Some(cause) = cause => format!("{subject} is out: {cause}"),
            Self::Failing => format!("{subject} fails its health check"),
            Self::DownInDrain => format!("{subject} is down during its drain"),
            Self::Drained => format!("{subject} drains, so it gets no requests"),
            Self::Undrained => format!("{subject} no longer drains"),
        }
    }
}

/// Returns what has happened to a member's named services between its `old` and its `new` record, with their names,
/// and the causes of failures.
pub fn service_news(old: &Member, new: &Member) -> Vec<(String, ServiceNews, Option<String>)> {
    let before = named_services(&old.tags);
    let after = named_services(&new.tags);
    let mut all = Vec::new();
    for service in &after {
        let mut tell = |news| all.push((service.name.clone(), news, None));
        let Some(former) = before.iter().find(|it| it.name == service.name) else {
            tell(ServiceNews::Added);
            continue;
        };
        if former.port != service.port {
            tell(ServiceNews::NewPort);
        }
        // A drain of the whole member has its own sentence.
        if former.drains != service.drains {
            tell(if service.drains { ServiceNews::Drained } else { ServiceNews::Undrained });
        }
        let entry = service.entry(new);
        if let Some(passes) = new_check_result(&former.entry(old), &entry) {
            let news = ServiceNews::of_check(passes, entry.drains);
            all.push((service.name.clone(), news, failure_cause(&entry)));
        }
    }
    let is_removed = |former: &NamedService| after.iter().all(|it| it.name != former.name);
    all.extend(before.into_iter().filter(is_removed).map(|it| (it.name, ServiceNews::Removed, None)));
    all
}

/// Returns whether a member's health check passes, if its `new` record has another result than the `old` one.
pub fn new_check_result(old: &Member, new: &Member) -> Option<bool> {
    let result = |member: &Member| match Service::of_check(member) {
        Service::Unchecked => None,
        service => member.tag(HEALTH_TAG).map(|_| service == Service::Serving),
    };
    result(new).filter(|passes| result(old) != Some(*passes))
}

/// Says that the own health check of the member `name` has a new result. `service` is its tag of that name.
pub fn check_result(
    name: &str,
    service: Option<&str>,
    passes: bool,
    drains: bool,
    cause: Option<&str>,
) -> String {
    if let Some(service) = service.filter(|it| !it.is_empty()) {
        return ServiceNews::of_check(passes, drains).sentence(name, service, cause);
    }
    match (passes, drains) {
        (true, _) => format!("{name} passes its health check"),
        (false, false) => format!("{name} fails its health check"),
        // A deploy stops the service on purpose.
        (false, true) => format!("the service of {name} is down during its drain"),
    }
}

/// Returns whether a member drains, if its `new` record starts or ends a drain.
pub fn new_drain(old: &Member, new: &Member) -> Option<bool> {
    if old.drains {
        return (!new.drains).then_some(false);
    }
    (Service::of(new, &[]) == Service::Draining).then_some(true)
}

/// Says that the member `name` has started or ended a drain.
pub fn drain_change(name: &str, drains: bool) -> String {
    if drains {
        format!("{name} drains, so it gets no requests or new work")
    } else {
        format!("{name} no longer drains")
    }
}
