//! Remembers which services the cluster has had, because a view shows only those that it has.
//!
//! A service is *live* while it has an instance that is not drained. When the last one goes or drains, the catalog
//! notes a [`Vacancy`]. Every member derives that from its own views.
//!
//! The hard case is a member that has missed some views, or joins later. So members exchange their vacancies, and
//! the account that vouches for the latest view wins. Planned losses stay too: they overrule an older accident.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gms_core::event::ViewChange;
use gms_core::followers::services_of;
use gms_core::member::{Member, MemberId, SERVICE_TAG, TAG_VALUE_BYTES_MAX, has_service, is_name};
use gms_core::view::View;
use serde::{Deserialize, Serialize};

use crate::health::vacancies::{Ending, Vacancies, Vacancy};
use crate::values::whole_millis;

/// For how many member timeouts a service may be away: long enough for a restart.
const GRACE_TIMEOUTS: u32 = 6;
/// A shorter member timeout makes no restart faster.
const GRACE_MIN: Duration = Duration::from_secs(10);
/// For how long an operator may repeat the command that gives a service up.
const REPEATS_FOR: Duration = Duration::from_mins(10);
/// A tag `service` is free text, and each member may have another.
const VACANCIES_MAX: usize = 128;

/// Why a member is about to go. Views don't show that, and a stop with jobs looks like a drain there.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Farewell {
    /// A signal, while nobody has drained it.
    Stop,
    /// `gms leave`.
    Leave,
}

/// The live services and the vacancies, as one member knows them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Catalog {
    live: BTreeMap<String, Sighting>,
    vacancies: Vacancies,
    #[serde(skip)]
    farewells: BTreeMap<MemberId, Farewell>,
    /// The last view that this process has seen.
    #[serde(skip)]
    view: Option<Arc<View>>,
    #[serde(skip)]
    has_changed: bool,
}

/// One member on which a service is live, and the token of a view that showed it.
#[derive(Debug, Serialize, Deserialize)]
struct Sighting {
    host: String,
    token: u64,
}

impl Catalog {
    /// Whether the cluster has never had a service.
    pub fn is_empty(&self) -> bool {
        self.live.is_empty() && self.vacancies.is_empty()
    }

    /// Returns the services that were live, and are not now.
    pub const fn vacancies(&self) -> &Vacancies {
        &self.vacancies
    }

    /// Whether it needs storing, since the last call.
    pub fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// Takes the next view, at this Unix time.
    pub fn follow(&mut self, change: &ViewChange, now_ms: u64) {
        let view = &*change.view;
        let before = self.view.replace(Arc::clone(&change.view));
        match before.as_deref() {
            Some(before) => {
                before.records_apart_from(view).for_each(|old| self.lose(old, before, change, now_ms));
                view.records_apart_from(before).for_each(|new| self.find(new, view));
            }
            None => {
                self.resume(view, now_ms);
                view.records().for_each(|new| self.find(new, view));
            }
        }
        // After an outage, the hosts need a new grace time to start.
        let has_changed_clusters = before.is_some_and(|before| before.cluster() != view.cluster());
        if view.number() == 1 || has_changed_clusters {
            let due_ms = self.grace_ends(now_ms);
            self.vacancies.values_mut().for_each(|it| it.due_ms = due_ms);
        }
        self.farewells.retain(|id, _| view.contains(id));
        trim(&mut self.vacancies);
    }

    /// Takes another member's vacancies.
    pub fn hear(&mut self, vacancies: &Vacancies, now_ms: u64) {
        let latest_ms = self.grace_ends(now_ms);
        for (name, heard) in vacancies {
            if self.live.contains_key(name) || name.len() > TAG_VALUE_BYTES_MAX || !is_name(&heard.host) {
                continue;
            }
            // A peer's clock may be ahead, which must not put the alarm off.
            let due_ms = heard.due_ms.min(latest_ms);
            self.has_changed |= offer(&mut self.vacancies, name, Vacancy { due_ms, ..heard.clone() });
            // The peer may know of a new grace time.
            if let Some(own) = self.vacancies.get_mut(name).filter(|_| heard.due_ms <= latest_ms) {
                own.due_ms = own.due_ms.max(heard.due_ms);
            }
        }
        trim(&mut self.vacancies);
    }

    /// Notes why `member` is about to go.
    pub fn hear_farewell(&mut self, member: MemberId, farewell: Farewell) {
        if self.view.as_ref().is_some_and(|view| view.contains(&member)) {
            self.farewells.insert(member, farewell);
        }
    }

    /// Accepts the loss of the service `name`. Returns whether that was an accident until now, or until lately.
    pub fn give_up(&mut self, name: &str, now_ms: u64) -> bool {
        let Some(vacancy) = self.vacancies.get_mut(name) else { return false };
        if !vacancy.is_accident() {
            // A repeated command must not go on to remove a running member of that name.
            return vacancy.ending == Ending::GivenUp
                && now_ms.saturating_sub(vacancy.at_ms) < whole_millis(REPEATS_FOR);
        }
        let token = self.view.as_ref().map_or_default(|view| view.token().0);
        vacancy.ending = Ending::GivenUp;
        vacancy.token = vacancy.token.max(token);
        vacancy.at_ms = now_ms;
        self.has_changed = true;
        true
    }

    /// Expects the services of the last process. Only founders do: a joiner may have missed a drain.
    fn resume(&mut self, view: &View, now_ms: u64) {
        let stored = std::mem::take(&mut self.live);
        self.has_changed |= !stored.is_empty();
        if view.number() == 1 {
            for (name, Sighting { host, token }) in stored {
                let vacancy = Vacancy { ending: Ending::Unseen, host, token, at_ms: now_ms, due_ms: now_ms };
                offer(&mut self.vacancies, &name, vacancy);
            }
        }
    }

    /// Looks for the services of a record that the view `before` had, and the new one has not.
    fn lose(&mut self, old: &Member, before: &View, change: &ViewChange, now_ms: u64) {
        let view = &*change.view;
        for name in self.live_on(old) {
            let is_live = |it: &Member| has_service(it, &name) && self.live_on(it).contains(&name);
            let is_elsewhere = self.live.get(&name).is_some_and(|it| it.host != old.name);
            if is_elsewhere || view.by_name(&old.name).is_some_and(is_live) {
                continue;
            }
            let successor = view.records().find(|it| is_live(it));
            self.has_changed = true;
            if let Some(successor) = successor {
                self.live.insert(name, Sighting { host: successor.name.clone(), token: view.token().0 });
                continue;
            }
            self.live.remove(&name);
            let vacancy = Vacancy {
                ending: self.ending(&name, old, change),
                host: old.name.clone(),
                token: before.token().0,
                at_ms: now_ms,
                due_ms: self.grace_ends(now_ms),
            };
            offer(&mut self.vacancies, &name, vacancy);
        }
    }

    fn ending(&self, name: &str, old: &Member, change: &ViewChange) -> Ending {
        match change.view.member(&old.id) {
            Some(new) if has_service(new, name) => Ending::Drained,
            Some(_) if old.tag(SERVICE_TAG) == Some(name) => Ending::Retagged,
            Some(_) => Ending::Dropped,
            None if self.farewells.get(&old.id) == Some(&Farewell::Leave) => Ending::Dismissed,
            None if change.expelled.iter().any(|it| it.member.id == old.id) => Ending::Dismissed,
            None if change.left.iter().any(|it| it.id == old.id) => Ending::Stopped,
            None if change.crashed.iter().any(|it| it.member.id == old.id) => Ending::Failed,
            None => Ending::Unseen,
        }
    }

    /// Notes the services of a record that is new in `view`.
    fn find(&mut self, new: &Member, view: &View) {
        let token = view.token().0;
        for name in self.live_on(new) {
            self.vacancies.remove(&name);
            self.has_changed |= !self.live.contains_key(&name);
            self.live.entry(name).or_insert_with(|| Sighting { host: new.name.clone(), token });
        }
        // A host that is back with its service drained has ended the accident too.
        for (name, vacancy) in &mut self.vacancies {
            if vacancy.is_accident() && vacancy.host == new.name && has_service(new, name) {
                vacancy.ending = Ending::Drained;
                vacancy.token = token;
                self.has_changed = true;
            }
        }
    }

    /// Returns the services of `member` that nobody has drained.
    fn live_on(&self, member: &Member) -> Vec<String> {
        let undrained = |member: &Member| {
            let all = services_of(member).into_iter();
            Vec::from_iter(all.filter(|(_, entry)| !entry.drains).map(|(name, _)| name))
        };
        if !self.farewells.contains_key(&member.id) {
            return undrained(member);
        }
        // Its drain only hands its jobs over.
        let mut going = member.clone();
        going.drains = false;
        undrained(&going)
    }

    fn grace_ends(&self, now_ms: u64) -> u64 {
        let timeout = self.view.as_ref().map_or_default(|view| view.timing().member_timeout);
        now_ms.saturating_add(whole_millis((timeout * GRACE_TIMEOUTS).max(GRACE_MIN)))
    }
}

/// Keeps the better account of the service `name`. Returns whether that is the `offered` one.
pub(super) fn offer(all: &mut Vacancies, name: &str, offered: Vacancy) -> bool {
    let is_better = all.get(name).is_none_or(|it| (it.token, it.ending) < (offered.token, offered.ending));
    if is_better {
        all.insert(name.into(), offered);
    }
    is_better
}

/// Forgets the oldest vacancies beyond the limit, and accidents last.
pub(super) fn trim(all: &mut Vacancies) {
    let excess = all.len().saturating_sub(VACANCIES_MAX);
    if excess > 0 {
        let mut ranked =
            Vec::from_iter(all.iter().map(|(name, it)| (it.is_accident(), it.token, name.clone())));
        ranked.sort_unstable();
        for (.., name) in &ranked[..excess] {
            all.remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn web(ending: Ending, token: u64, due_ms: u64) -> Vacancies {
        Vacancies::from([("web".into(), Vacancy { ending, host: "h1".into(), token, at_ms: 0, due_ms })])
    }

    #[test]
    fn members_agree_in_whichever_order_they_hear() {
        for (worse, better) in [
            (web(Ending::Unseen, 7, 0), web(Ending::Drained, 7, 0)),
            (web(Ending::Stopped, 7, 0), web(Ending::Dismissed, 7, 0)),
            (web(Ending::Failed, 7, 0), web(Ending::Drained, 9, 0)),
            (web(Ending::GivenUp, 7, 0), web(Ending::Failed, 9, 0)),
        ] {
            for order in [[&worse, &better], [&better, &worse]] {
                let mut catalog = Catalog::default();
                order.iter().for_each(|heard| catalog.hear(heard, 0));
                assert_eq!(catalog.vacancies, better);
            }
        }
    }

    #[test]
    fn giving_a_service_up_can_be_repeated() {
        let mut catalog = Catalog::default();
        catalog.hear(&web(Ending::Failed, 7, 0), 0);
        assert_eq!([0, 60_000, 3_600_000].map(|now_ms| catalog.give_up("web", now_ms)), [true, true, false]);
    }

    #[test]
    fn a_clock_that_is_ahead_puts_no_alarm_off() {
        let mut catalog = Catalog::default();
        for now_ms in [0, 5_000, 60_000] {
            catalog.hear(&web(Ending::Failed, 7, u64::MAX), now_ms);
        }
        assert_eq!(catalog.vacancies["web"].due_ms, whole_millis(GRACE_MIN));
    }

    #[test]
    fn planned_losses_push_out_no_accident() {
        let mut catalog = Catalog::default();
        catalog.hear(&web(Ending::Failed, 1, 0), 0);
        let drained = &web(Ending::Drained, 2, 0)["web"];
        catalog.hear(&(0..1000).map(|n| (format!("app{n}"), drained.clone())).collect(), 0);
        assert!(catalog.vacancies.len() == VACANCIES_MAX && catalog.vacancies.contains_key("web"));
    }

    #[test]
    fn an_ending_of_a_later_release_is_no_accident() {
        assert_eq!(serde_json::from_str::<Ending>("\"moved\"").unwrap(), Ending::GivenUp);
    }
}
