//! The table of services that the dashboard and `gms top` begin with: where each serves, and why it does not elsewhere.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::outages::{LostHost, lost_hosts};
use super::services::ServiceCount;
use crate::values::{some, words};
use crate::warning::{Code, Subject};
use crate::{History, MemberService, Service, View, Warning};

/// A tag `service` is free text, and each member may have another.
const ROWS_MAX: usize = 200;

words! {
    /// How a service is doing on all its hosts.
    ServiceGrade {
        /// It serves nowhere, and nobody has ordered that.
        Down = "down",
        /// It serves, but a host fails or has failed.
        Degraded = "degraded",
        /// It serves nowhere, because it is drained or starting.
        Idle = "idle",
        /// The member that answers has no majority.
        Stale = "stale",
        Serving = "serving",
    }
}

/// One service, in words for people.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ServiceRow {
    /// Its name.
    pub name: String,
    /// How it is doing.
    pub state: ServiceGrade,
    /// On how many of its members it serves, such as `4 of 5`.
    pub count: String,
    /// The first few of those.
    pub hosts: String,
    /// Why it does not serve on others, or no longer does.
    pub out: Vec<String>,
}

/// What is known of one service.
#[derive(Default)]
struct Known<'a> {
    /// Each with the name of its member.
    instances: Vec<(&'a String, &'a MemberService)>,
    lost: Vec<LostHost<'a>>,
    vacancy: Option<&'a Warning>,
}

/// Returns the rows, the worst first. `found` are the verdict's problems and notes.
pub(super) fn rows<'a>(
    view: &'a View,
    history: &'a History,
    counts: &BTreeMap<String, ServiceCount>,
    found: impl Iterator<Item = &'a Warning>,
    now_ms: u64,
) -> Vec<ServiceRow> {
    let mut all = BTreeMap::<&str, Known<'_>>::new();
    for member in &view.members {
        for service in &member.services {
            all.entry(&service.name).or_default().instances.push((&member.name, service));
        }
    }
    for warning in found.filter(|it| it.code == Code::ServiceMissing) {
        // A loss that was planned has a note, but no count.
        if let Subject::Service(name) = &warning.subject
            && counts.get(name).is_some_and(|it| it.members == 0 || it.missing)
        {
            all.entry(name).or_default().vacancy = Some(warning);
        }
    }
    for (name, lost) in lost_hosts(&view.members, history, now_ms) {
        all.entry(name).and_modify(|known| known.lost = lost);
    }
    let mut rows = Vec::from_iter(all.into_iter().map(|(name, known)| known.row(name, view)));
    let order = [ServiceGrade::Down, ServiceGrade::Degraded, ServiceGrade::Idle];
    rows.sort_by_key(|row| order.iter().position(|it| *it == row.state).unwrap_or(order.len()));
    rows.truncate(ROWS_MAX);
    rows
}

impl Known<'_> {
    fn row(mut self, name: &str, view: &View) -> ServiceRow {
        self.instances.sort_by_key(|(host, _)| *host);
        let mut by_state = BTreeMap::<&str, Vec<String>>::new();
        for (host, service) in &self.instances {
            by_state.entry(service.state.as_str()).or_default().push((*host).clone());
        }
        let serving = by_state.remove(Service::Serving.as_str()).unwrap_or_default();
        let states =
            by_state.into_iter().map(|(state, hosts)| format!("{state} on {}", some(hosts.into_iter())));
        let mut failing = self.instances.iter().filter(|(_, it)| it.state == Service::Failing);
        let cause = failing.find_map(|(host, it)| Some(format!("on {host}, {}", it.closed_port.as_ref()?)));
        let lost = match self.vacancy {
            Some(vacancy) => vacancy.what.clone(),
            None => some(self.lost.iter().map(|it| it.phrase.clone())),
        };
        ServiceRow {
            name: name.into(),
            state: self.grade(view, !serving.is_empty()),
            count: format!("{} of {}", serving.len(), self.instances.len()),
            hosts: some(serving.into_iter()),
            out: states.chain(cause).chain([lost]).filter(|it| !it.is_empty()).collect(),
        }
    }

    fn grade(&self, view: &View, serves: bool) -> ServiceGrade {
        let fails =
            self.instances.iter().any(|(_, it)| matches!(it.state, Service::Failing | Service::Quiet));
        // Another replica takes the place of a failed one.
        let has_lost = view.voters.is_none() && self.lost.iter().any(|it| it.has_failed);
        match serves {
            _ if view.stale == Some(true) => ServiceGrade::Stale,
            true if fails || has_lost => ServiceGrade::Degraded,
            true => ServiceGrade::Serving,
            false if fails || self.vacancy.is_some() => ServiceGrade::Down,
            false => ServiceGrade::Idle,
        }
    }
}
