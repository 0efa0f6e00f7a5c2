//! The member list as a stream of additions, updates and removals.
//!
//! It compares the newest view with the last one that the reader saw. Unlike the event stream, it
//! has no buffer that could overflow. A view does not say why members went, so the event loop
//! publishes the latest departures with it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tokio::sync::watch;

use crate::clock;
use crate::event::{State, ViewChange};
use crate::evidence::{Evidence, Verdict};
use crate::member::{Member, MemberId};
use crate::roster::Shown;
use crate::runtime::followers::{Followers, Following};
use crate::serving::{Choice, Ledger};
use crate::view::View;

/// How many departures a reader may be behind before their reasons are lost.
const DEPARTURES_MAX: usize = 1024;
/// For how many pools the serving list is cached.
const CACHED_POOLS_MAX: usize = 32;

/// The tags of each pool, with its serving list.
type Choices = Vec<(Vec<(String, String)>, Choice)>;

/// One change to the member list, from a [`MemberStream`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MemberChange {
    /// This member is new to the reader.
    Added(Arc<Member>),
    /// This member's `tags`, `seat` (its vote) or `drains` have changed. Roles and locks cause no
    /// update.
    Updated(Arc<Member>),
    /// This member is no longer in the list. [`MemberStream::departure`] says why.
    Removed(Arc<Member>),
    /// The reader's member has lost contact with the majority of the seeds (the voting members), or
    /// has to rejoin. The list may keep dead members and lack living ones, until [`Current`](Self::Current).
    Stale,
    /// The reader's member is in contact again, so the list is no longer [`Stale`](Self::Stale).
    Current,
    /// This member has missed a heartbeat and does not respond, so you may want to avoid it. It
    /// stays in the list. Only reported [on request](MemberStream::with_quiet).
    Quiet(Arc<Member>),
    /// This member is no longer [`Quiet`](Self::Quiet). A removed member is never heard again.
    /// A reader whose member hears nobody gets this too, because the fault is probably its own.
    HeardAgain(Arc<Member>),
}

/// Why a member was [removed](MemberChange::Removed) from the list.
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

/// What the event loop publishes for member streams.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberList {
    pub(super) view: Option<Arc<View>>,
    is_stale: bool,
    /// Whether this member is leaving. Its change wakes no reader.
    pub(super) is_leaving: bool,
    /// The newest comes first.
    departures: Arc<VecDeque<(MemberId, Departure)>>,
    /// The quiet members of `view`.
    pub(super) quiet: Vec<MemberId>,
    /// Who serves, by the last view that was current.
    pub(super) ledger: Option<Ledger>,
    pub(super) shown: Arc<Shown>,
    /// The results of `choose` for this `ledger` and these `departures`. An old member has a thousand
    /// entries in both, which each request would otherwise read. Only readers take the lock.
    choices: Arc<Mutex<Choices>>,
}

impl MemberList {
    /// Remembers why members went. Call it before [`take`](Self::take) removes them.
    pub(super) fn record_departures(&mut self, change: &ViewChange) {
        let left = change.left.iter().map(|it| (it.id, Departure::Left));
        let crashed =
            change.crashed.iter().map(|it| (it.member.id, Departure::Crashed(Arc::clone(&it.evidence))));
        let expelled =
            change.expelled.iter().map(|it| (it.member.id, Departure::Expelled(it.reason.clone())));
        for departure in left.chain(crashed).chain(expelled) {
            let departures = Arc::make_mut(&mut self.departures);
            departures.truncate(DEPARTURES_MAX - 1);
            departures.push_front(departure);
            self.choices = Arc::default();
        }
    }

    /// Takes over the member's view, state and roster. Returns whether the list has changed.
    pub(super) fn take(&mut self, view: Option<&Arc<View>>, state: State, shown: &Arc<Shown>) -> bool {
        self.is_leaving = state == State::Leaving;
        let is_stale = match state {
            State::Isolated => true,
            State::Member => false,
            State::Joining | State::Excluded if self.view.is_some() && view.is_none() => true,
            // A stale list also stays so in a new cluster's grace period, while the others rejoin.
            _ => self.is_stale,
        };
        let has_changed = is_stale != self.is_stale
            || !Arc::ptr_eq(shown, &self.shown)
            || view.map(Arc::as_ptr) != self.view.as_ref().map(Arc::as_ptr);
        if has_changed {
            (self.view, self.is_stale, self.shown) = (view.cloned(), is_stale, Arc::clone(shown));
            self.quiet =
                shown.quiet.iter().copied().filter(|id| view.is_some_and(|view| view.contains(id))).collect();
            self.update_ledger();
        }
        has_changed
    }

    pub(super) const fn is_outdated(&self) -> bool {
        self.is_stale || self.view.is_none()
    }

    fn update_ledger(&mut self) {
        let view =
            if self.is_outdated() { self.ledger.as_ref().map(|it| &it.view) } else { self.view.as_ref() };
        if let Some(view) = self.shown.list.as_ref().or(view).cloned() {
            self.note_services(view);
        }
    }

    pub(super) fn note_services(&mut self, view: Arc<View>) {
        let now = clock::now();
        let mut ledger = self.ledger.take().unwrap_or_else(|| Ledger::new(now, Arc::clone(&view)));
        let quiet = self.quiet_in(&view, &ledger.quiet);
        if !Arc::ptr_eq(&view, &ledger.view) || quiet != ledger.quiet {
            self.choices = Arc::default();
        }
        ledger.observe(now, view, quiet);
        self.ledger = Some(ledger);
    }

    /// Returns the quiet members of a view that may be an earlier one. The early warning needs no
    /// majority, but it covers only this member's present list. Others stay as they were `before`.
    fn quiet_in(&self, kept: &View, before: &[MemberId]) -> Vec<MemberId> {
        let covered = self.view.as_ref().map(|view| self.shown.list.as_ref().unwrap_or(view));
        let is_covered = |id: &&MemberId| covered.is_some_and(|view| view.contains(id));
        let quiet =
            before.iter().filter(|id| !is_covered(id)).chain(self.shown.quiet.iter().filter(is_covered));
        quiet.filter(|id| kept.contains(id)).copied().collect()
    }

    /// Applies the serving rule. Returns `None` before the first view.
    pub(super) fn choose(&self, tags: &[(String, String)], listed: &[u32]) -> Option<Choice> {
        let mut choices = self.choices.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, choice)) = choices.iter().find(|(pool, _)| pool.as_slice() == tags) {
            return Some(choice.clone());
        }
        let is_silent =
            |why: &Departure| matches!(why, Departure::Crashed(it) if it.verdict == Verdict::Silent);
        let silent: Vec<_> =
            self.departures.iter().filter(|(_, why)| is_silent(why)).map(|it| it.0).collect();
        let choice = self.ledger.as_ref()?.choose(clock::now(), tags, listed, &silent);
        // While no member serves, the answer also depends on the time and on the follower.
        if !choice.members.is_empty() && choice.warning.is_none() && choices.len() < CACHED_POOLS_MAX {
            choices.push((tags.to_vec(), choice.clone()));
        }
        Some(choice)
    }

    pub(super) fn departure(&self, member: MemberId) -> Departure {
        let unrecorded = if self.view.is_some() { Departure::Unknown } else { Departure::NotInCluster };
        self.departures.iter().find(|(id, _)| *id == member).map_or(unrecorded, |(_, why)| why.clone())
    }
}

/// The changes to the member list, from [`Gms::watch_members`](crate::Gms::watch_members). Call
/// [`next`](Self::next), or use it as a [`Stream`].
///
/// The changes add up to [`Gms::view`](crate::Gms::view), which includes this member. So all
/// members are removed while this one is in no cluster, and before the stream ends.
/// To route requests by the list, use [`Gms::watch_serving`](crate::Gms::watch_serving).
///
/// A slow reader skips to the latest list. A member that restarts is removed before it is added
/// again, so you can keep members by id, name or address.
pub struct MemberStream {
    /// What the reader knows once it has taken all of `unread`.
    known: MemberList,
    unread: VecDeque<MemberChange>,
    waiting: Option<NextLists>,
    reports_quiet: bool,
    keeps_last: bool,
    /// Where the stream counts as a follower, once it reports quietness.
    followers: Option<Arc<Followers>>,
    following: Option<Following>,
}

pub(super) type Lists = watch::Receiver<MemberList>;
pub(super) type NextLists = Pin<Box<dyn Future<Output = Option<Lists>> + Send + Sync>>;

/// Waits for another list. A receiver can't be polled, so this future owns it and hands it back.
fn wait(mut lists: Lists) -> NextLists {
    Box::pin(async move { lists.changed().await.is_ok().then_some(lists) })
}

impl MemberStream {
    pub(super) fn new(mut lists: Lists) -> Self {
        lists.mark_changed();
        Self {
            known: MemberList::default(),
            unread: VecDeque::new(),
            waiting: Some(wait(lists)),
            reports_quiet: false,
            keeps_last: false,
            followers: None,
            following: None,
        }
    }

    pub(super) fn counted_in(self, followers: &Arc<Followers>) -> Self {
        Self { followers: Some(Arc::clone(followers)), ..self }
    }

    /// Also reports [`Quiet`](MemberChange::Quiet) and [`HeardAgain`](MemberChange::HeardAgain),
    /// starting with the members that are quiet now.
    ///
    /// By default, a lost host is quiet after 1.5 s, and removed after 6.25 s. While this stream lives,
    /// the member [tests its own links](crate::Gms::quiet_members).
    #[must_use]
    pub fn with_quiet(mut self) -> Self {
        if !std::mem::replace(&mut self.reports_quiet, true) {
            self.following = self.followers.as_ref().map(Followers::follow);
            self.unread.extend(quiet_changes(&[], &self.known));
        }
        self
    }

    /// Keeps the last list while this member is cut off or rejoins, and when it stops.
    ///
    /// The stream then reports only [`Stale`](MemberChange::Stale), and early warnings if you
    /// [ask](Self::with_quiet). Once the member is back, it reports the differences, and
    /// [`Current`](MemberChange::Current). If half of a [members-only](crate::Builder::members_only)
    /// cluster falls silent together, those members stay for 12 member timeouts, as quiet ones.
    /// In any cluster, the members that rejoin together with this one stay while they answer.
    #[must_use]
    pub fn keep_last(self) -> Self {
        Self { keeps_last: true, ..self }
    }

    /// The next change, or `None` once the member has stopped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<MemberChange> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// Returns why `member` went. Call it when the stream has reported it as
    /// [`Removed`](MemberChange::Removed), before you take the next change.
    pub fn departure(&self, member: &Member) -> Departure {
        self.known.departure(member.id)
    }

    fn move_to(&mut self, mut list: MemberList) {
        if self.keeps_last && (list.is_stale || (list.view.is_none() && self.known.view.is_some())) {
            let quiet =
                self.known.view.iter().flat_map(|kept| list.quiet_in(kept, &self.known.quiet)).collect();
            list = MemberList { is_stale: true, quiet, ..self.known.clone() };
        } else if self.keeps_last && list.view.is_some() && list.shown.list.is_some() {
            (list.view, list.quiet) = (list.shown.list.clone(), list.shown.quiet.clone());
        }
        // The reader must know this before it acts on the changes.
        if list.is_stale && !self.known.is_stale {
            self.unread.push_back(MemberChange::Stale);
        }
        let (old, new) = (self.known.view.as_deref(), list.view.as_deref());
        for member in unshared(old, new) {
            if !new.is_some_and(|new| new.contains(&member.id)) {
                self.unread.push_back(MemberChange::Removed(member));
            }
        }
        for member in unshared(new, old) {
            match old.and_then(|old| old.member(&member.id)) {
                None => self.unread.push_back(MemberChange::Added(member)),
                Some(old) if is_update(old, &member) => self.unread.push_back(MemberChange::Updated(member)),
                Some(_) => {}
            }
        }
        if self.reports_quiet {
            self.unread.extend(quiet_changes(&self.known.quiet, &list));
        }
        if self.known.is_stale && !list.is_stale {
            self.unread.push_back(MemberChange::Current);
        }
        self.known = list;
    }
}

/// Returns the changes that lead from the quiet members `before` to those of `list`.
fn quiet_changes(before: &[MemberId], list: &MemberList) -> Vec<MemberChange> {
    let record = |id: &MemberId| list.view.as_ref()?.record(id).cloned();
    let heard = before.iter().filter(|id| !list.quiet.contains(id)).filter_map(record);
    let quiet = list.quiet.iter().filter(|id| !before.contains(id)).filter_map(record);
    heard.map(MemberChange::HeardAgain).chain(quiet.map(MemberChange::Quiet)).collect()
}

/// Returns the records of `view` that may differ in `other`. Each lock operation creates a view, so
/// comparing all records would be costly.
fn unshared(view: Option<&View>, other: Option<&View>) -> Vec<Arc<Member>> {
    let Some(view) = view else { return Vec::new() };
    let record = |member: &Member| view.record(&member.id).cloned();
    match other {
        Some(other) => view.records_apart_from(other).filter_map(record).collect(),
        None => view.records().filter_map(record).collect(),
    }
}

fn is_update(old: &Member, new: &Member) -> bool {
    old.tags != new.tags || old.seat != new.seat || old.drains != new.drains
}

impl Stream for MemberStream {
    type Item = MemberChange;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<MemberChange>> {
        while self.unread.is_empty() {
            let Some(waiting) = &mut self.waiting else { break };
            let mut lists = ready!(waiting.as_mut().poll(context));
            let list = match &mut lists {
                Some(lists) => lists.borrow_and_update().clone(),
                None => MemberList { view: None, quiet: Vec::new(), ..self.known.clone() },
            };
            self.move_to(list);
            self.waiting = lists.map(wait);
        }
        Poll::Ready(self.unread.pop_front())
    }
}

impl std::fmt::Debug for MemberStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemberStream").field("unread", &self.unread.len()).finish_non_exhaustive()
    }
}
