//! The one value from which all followers of a process get their lists.
//!
//! The driver, be it the runtime or the simulator, feeds it the member's view and what the roster shows.
//! It keeps what those forget: why members went, the last list that was current, and who served when.
//! It is no part of the engine, so that readers can take a copy and apply the serving rule on their own time.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::event::{State, ViewChange};
use crate::evidence::{Evidence, Verdict};
use crate::member::MemberId;
use crate::time::Timestamp;
use crate::view::View;

use super::Shown;
use super::serving::{Ledger, PoolChoice};

/// How many departures a reader may be behind before their reasons are lost.
const DEPARTURES_MAX: usize = 1024;

/// Why a member was removed from the list.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Departure {
    /// It left gracefully.
    Left,
    /// The failure detector removed it, on this evidence.
    Crashed(Arc<Evidence>),
    /// An operator removed it, for this reason.
    Expelled(String),
    /// The reader's own member is out of the cluster, so its list is empty. The other member may
    /// well be alive.
    NotInCluster,
    /// The reader's member missed the view that removed it, or the reader is over 1024 departures
    /// behind.
    Unknown,
}

/// A process's member list, over all its incarnations. Clones are cheap.
#[derive(Clone, Debug, Default)]
pub struct MemberList {
    pub(crate) view: Option<Arc<View>>,
    pub(crate) is_stale: bool,
    /// Whether this member is leaving. Its change wakes no reader.
    pub(crate) is_leaving: bool,
    /// Whether the list has ever been more than that of a new cluster which still fills.
    was_current: bool,
    /// The newest comes first.
    departures: Arc<VecDeque<(MemberId, Departure)>>,
    /// The quiet members of `view`.
    pub(crate) quiet: Vec<MemberId>,
    /// Who serves, by the last view that was current.
    pub(crate) ledger: Option<Ledger>,
    pub(crate) shown: Arc<Shown>,
    /// A new pointer for each change of `ledger` or `departures`, by which a reader can cache its choices.
    pub(crate) edition: Arc<()>,
}

impl MemberList {
    /// Remembers why members went. Call it before [`take`](Self::take) removes them.
    pub fn record_departures(&mut self, change: &ViewChange) {
        let left = change.left.iter().map(|it| (it.id, Departure::Left));
        let crashed =
            change.crashed.iter().map(|it| (it.member.id, Departure::Crashed(Arc::clone(&it.evidence))));
        let expelled =
            change.expelled.iter().map(|it| (it.member.id, Departure::Expelled(it.reason.clone())));
        for departure in left.chain(crashed).chain(expelled) {
            let departures = Arc::make_mut(&mut self.departures);
            departures.truncate(DEPARTURES_MAX - 1);
            departures.push_front(departure);
            self.edition = Arc::default();
        }
    }

    /// Takes over the member's view, state and roster. Returns whether the list has changed.
    pub fn take(
        &mut self,
        now: Timestamp,
        view: Option<&Arc<View>>,
        state: State,
        shown: &Arc<Shown>,
    ) -> bool {
        self.is_leaving = state == State::Leaving;
        self.was_current |= state == State::Member || shown.list.is_some();
        let is_stale = match state {
            State::Isolated => true,
            State::Member => false,
            State::Joining | State::Excluded if self.view.is_some() && view.is_none() => true,
            // A stale list also stays so in a new cluster's grace period, while the others rejoin.
            _ => self.is_stale,
        };
        let is_same_view = view.map(Arc::as_ptr) == self.view.as_ref().map(Arc::as_ptr);
        if is_same_view && is_stale == self.is_stale && Arc::ptr_eq(shown, &self.shown) {
            return false;
        }
        self.view = view.cloned();
        self.is_stale = is_stale;
        self.shown = Arc::clone(shown);
        self.quiet.clone_from(&shown.quiet);
        self.quiet.retain(|id| view.is_some_and(|view| view.contains(id)));
        if let Some(listed) = self.listed().cloned() {
            self.note_services(now, listed);
        }
        true
    }

    /// Returns what the roster shows.
    pub fn shown(&self) -> &Shown {
        &self.shown
    }

    /// Returns the quiet members of the view. [`Shown::quiet`] has the held ones too.
    pub fn quiet(&self) -> &[MemberId] {
        &self.quiet
    }

    /// Returns the list of now, or else the last one that was current.
    pub fn last_current(&self) -> Option<&Arc<View>> {
        if self.was_current { self.listed() } else { None }
    }

    /// Returns the members from which the serving rule chooses.
    fn listed(&self) -> Option<&Arc<View>> {
        if self.shown.list.is_some() {
            self.shown.list.as_ref()
        } else if self.is_outdated() {
            self.ledger.as_ref().map(|it| &it.view)
        } else {
            self.view.as_ref()
        }
    }

    pub(crate) const fn is_outdated(&self) -> bool {
        self.is_stale || self.view.is_none()
    }

    /// Returns the list of a member that has stopped.
    pub(crate) fn emptied(&self) -> Self {
        Self { view: None, quiet: Vec::new(), ..self.clone() }
    }

    /// Lets the serving rule go by `view`.
    pub(crate) fn note_services(&mut self, now: Timestamp, view: Arc<View>) {
        let mut ledger = self.ledger.take().unwrap_or_else(|| Ledger::new(now, Arc::clone(&view)));
        let quiet = self.quiet_in(&view, &ledger.quiet);
        let is_same_advice =
            quiet == ledger.quiet && self.shown.gray == ledger.gray && self.shown.leaving == ledger.leaving;
        if !Arc::ptr_eq(&view, &ledger.view) || !is_same_advice {
            self.edition = Arc::default();
        }
        ledger.observe(now, view, quiet, self.shown.leaving.clone());
        ledger.gray.clone_from(&self.shown.gray);
        self.ledger = Some(ledger);
    }

    /// Returns the quiet members of a view that may be an earlier one. The early warning needs no
    /// majority, but it covers only this member's present list. Others stay as they were `before`.
    pub(crate) fn quiet_in(&self, kept: &View, before: &[MemberId]) -> Vec<MemberId> {
        let covered = self.view.as_ref().map(|view| self.shown.list.as_ref().unwrap_or(view));
        let is_covered = |id: &&MemberId| covered.is_some_and(|view| view.contains(id));
        let old = before.iter().filter(|id| !is_covered(id));
        let new = self.shown.quiet.iter().filter(is_covered);
        old.chain(new).filter(|id| kept.contains(id)).copied().collect()
    }

    /// Applies the serving rule to the pool with these `tags`. `listed` has the keys of the follower's
    /// last list. Returns `None` before the first view.
    pub fn choose(&self, now: Timestamp, tags: &[(String, String)], listed: &[u32]) -> Option<PoolChoice> {
        let is_silent =
            |why: &Departure| matches!(why, Departure::Crashed(it) if it.verdict == Verdict::Silent);
        let silent: Vec<_> =
            self.departures.iter().filter(|(_, why)| is_silent(why)).map(|(id, _)| *id).collect();
        Some(self.ledger.as_ref()?.choose(now, tags, listed, &silent))
    }

    /// Corrects a `choice` for a follower in another process, which may know more than the member `me`.
    pub fn spare_follower(
        &self,
        me: &MemberId,
        tags: &[(String, String)],
        listed: &[u32],
        choice: &mut PoolChoice,
    ) {
        if let Some(ledger) = &self.ledger
            && self.shown.partial.is_some()
        {
            ledger.spare_follower(me, tags, listed, self.shown.is_filling, choice);
        }
    }

    pub(crate) fn departure(&self, member: MemberId) -> Departure {
        let unrecorded = if self.view.is_some() { Departure::Unknown } else { Departure::NotInCluster };
        self.departures.iter().find(|(id, _)| *id == member).map_or(unrecorded, |(_, why)| why.clone())
    }
}
