//! The member list as a stream of additions, updates and removals.
//!
//! It compares the newest view with the last one that the reader saw. Unlike the event stream, it
//! has no buffer that could overflow. A view does not say why members went, so the event loop
//! publishes the latest departures with it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tokio::sync::watch;

use crate::followers::list::{Departure, MemberList};
use crate::member::{Member, MemberId};
use crate::runtime::streams::followers::{Followers, Following};
use crate::view::View;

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
    /// The reader's member has lost contact with the majority of the voters, or has to rejoin. The list may
    /// keep dead members and lack living ones, until [`Current`](Self::Current).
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
    /// The members that say that they leave, if the reader wants to know.
    leaving: Option<Vec<MemberId>>,
    /// Where the stream counts as a follower, once it reports quietness.
    followers: Option<Arc<Followers>>,
    following: Option<Following>,
}

pub(in crate::runtime) type ListReceiver = watch::Receiver<MemberList>;
pub(in crate::runtime) type NextLists = Pin<Box<dyn Future<Output = Option<ListReceiver>> + Send + Sync>>;

/// Waits for another list. A receiver can't be polled, so this future owns it and hands it back.
fn wait(mut lists: ListReceiver) -> NextLists {
    Box::pin(async move { lists.changed().await.is_ok().then_some(lists) })
}

impl MemberStream {
    pub(in crate::runtime) fn new(mut lists: ListReceiver) -> Self {
        lists.mark_changed();
        Self {
            known: MemberList::default(),
            unread: VecDeque::new(),
            waiting: Some(wait(lists)),
            reports_quiet: false,
            keeps_last: false,
            leaving: None,
            followers: None,
            following: None,
        }
    }

    pub(in crate::runtime) fn counted_in(self, followers: &Arc<Followers>) -> Self {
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

    /// Also reports a member as updated when it begins or ceases to count as leaving.
    pub fn with_leavers(self) -> Self {
        Self { leaving: Some(Vec::new()), ..self }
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

    fn report_leavers(&mut self, now: &[MemberId]) {
        let Some(before) = self.leaving.as_mut().filter(|it| *it != now) else { return };
        let begun = now.iter().filter(|id| before.binary_search(id).is_err());
        let ended = before.iter().filter(|id| now.binary_search(id).is_err());
        let records = begun.chain(ended).filter_map(|id| self.known.view.as_ref()?.record(id).cloned());
        self.unread.extend(records.map(MemberChange::Updated));
        *before = now.to_vec();
    }

    fn move_to(&mut self, mut list: MemberList) {
        self.report_leavers(&list.shown.leaving);
        if self.keeps_last && (list.is_stale || (list.view.is_none() && self.known.view.is_some())) {
            let quiet =
                self.known.view.iter().flat_map(|kept| list.quiet_in(kept, &self.known.quiet)).collect();
            list = self.known.clone();
            list.is_stale = true;
            list.quiet = quiet;
        } else if self.keeps_last && list.view.is_some() && list.shown.list.is_some() {
            list.view.clone_from(&list.shown.list);
            list.quiet.clone_from(&list.shown.quiet);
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
                None => self.known.emptied(),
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
