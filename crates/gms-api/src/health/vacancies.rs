//! Judges the services that the view no longer has, apart from drained instances.
//!
//! Each has a *vacancy*, which says how its last instance went. After an accident, the service is *missing* once a
//! grace time is over, so that a restart alarms nobody. What an operator has ordered is at most a note. So is
//! everything among replicas, which are scaled down without a word.

use std::collections::BTreeMap;

use gms_text::argument;
use serde::{Deserialize, Serialize};

use super::NAMED_MAX;
use super::cluster::{MISSED_FOR, remove_command};
use super::services::ServiceCount;
use crate::warning::{Code, Subject};
use crate::{Service, View, Warning};

/// The vacancies by their services' names.
pub type Vacancies = BTreeMap<String, Vacancy>;

/// How a service has lost its last instance that was not drained.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Vacancy {
    pub(crate) ending: Ending,
    /// The member that had that instance.
    pub(crate) host: String,
    /// The token of the last view for which this account vouches.
    pub(crate) token: u64,
    /// When the loss was noticed, in Unix milliseconds.
    pub(crate) at_ms: u64,
    /// When the grace time ends.
    pub(crate) due_ms: u64,
}

/// Members may know more or less of the same loss. A later variant here is the better informed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ending {
    /// It went in an outage, or in a view that this member missed.
    Unseen,
    Failed,
    Stopped,
    /// Its member runs on without it, as after a reload.
    Dropped,
    Drained,
    /// `gms leave` or `gms remove` took its member out.
    Dismissed,
    /// `gms tag` took its name away.
    Retagged,
    /// An operator has given it up. An ending of a later release raises no alarm either.
    #[serde(other)]
    GivenUp,
}

impl Vacancy {
    /// Whether nobody has ordered the loss, or accepted it since.
    pub const fn is_accident(&self) -> bool {
        matches!(self.ending, Ending::Unseen | Ending::Failed | Ending::Stopped | Ending::Dropped)
    }

    /// Returns the member that had the last instance.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Says what has happened to the service `name`, and what to do.
    pub fn explain(&self, name: &str, view: &View, now_ms: u64) -> Warning {
        let (host, ago) = (&self.host, gms_text::age(now_ms.saturating_sub(self.at_ms)));
        let runs = view.members.iter().any(|it| it.name == *host);
        let how = match self.ending {
            Ending::Unseen => format!("its host {host} was found missing {ago} ago"),
            Ending::Failed => format!("its last host, {host}, failed {ago} ago"),
            Ending::Stopped => format!("its last host, {host}, stopped {ago} ago without a drain"),
            Ending::Dropped => format!("its last host, {host}, dropped it {ago} ago without a drain"),
            Ending::Drained => format!("its last host, {host}, was drained {ago} ago"),
            Ending::Dismissed => format!("an operator took its last host, {host}, out {ago} ago"),
            Ending::Retagged => format!("its last host, {host}, changed its tags {ago} ago"),
            Ending::GivenUp => format!("an operator gave it up {ago} ago"),
        };
        let what = match self.ending {
            Ending::Unseen if runs => format!("{name} serves nowhere: {host} has started without it."),
            Ending::Failed | Ending::Stopped if runs => {
                format!("{name} serves nowhere: {how}, and is back without it.")
            }
            _ => format!("{name} serves nowhere: {how}."),
        };
        let next = if self.is_accident() && view.voters.is_none() {
            let cure = if runs {
                format!("restore it in the settings of {host} and its other hosts, and reload them")
            } else {
                format!("start or reconnect {host}")
            };
            format!("{cure}; if the service has gone on purpose, run {}", remove_command(name))
        } else {
            format!("if you did not expect that, see gms why {}", argument(name))
        };
        Warning::new(Code::ServiceMissing, what, next).about(Subject::Service(name.into()))
    }
}

/// What the vacancies add to a verdict.
#[derive(Default)]
pub(super) struct Judged {
    pub(super) problems: Vec<Warning>,
    pub(super) notes: Vec<Warning>,
}

/// Also gives the services that are expected back a count, so that their metrics stay.
pub(super) fn judge(
    view: &View,
    vacancies: &Vacancies,
    counts: &mut BTreeMap<String, ServiceCount>,
    now_ms: u64,
) -> Judged {
    let mut judged = Judged::default();
    for (name, vacancy) in vacancies.iter().filter(|(name, _)| !is_back(view, name)) {
        let found = vacancy.explain(name, view, now_ms);
        if vacancy.is_accident() && view.voters.is_none() {
            let count = counts.entry(name.clone()).or_default();
            count.missing = now_ms >= vacancy.due_ms;
            if count.missing { &mut judged.problems } else { &mut judged.notes }.push(found);
        } else if !matches!(vacancy.ending, Ending::Drained | Ending::GivenUp)
            && now_ms.saturating_sub(vacancy.at_ms) / 1000 < MISSED_FOR
        {
            judged.notes.push(found);
        }
    }
    judged.notes.truncate(NAMED_MAX);
    judged
}

/// The view may be a step ahead of the vacancies.
fn is_back(view: &View, name: &str) -> bool {
    let mut instances = view.members.iter().flat_map(|it| &it.services);
    instances.any(|it| it.name == name && it.state != Service::Draining)
}
