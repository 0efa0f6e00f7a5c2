//! The member list as a stream of additions, updates and removals.
//!
//! It compares the newest view (the agreed member list) with the last one that the reader saw.
//! Unlike the event stream, it has no buffer that could overflow.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tokio::sync::watch;

use crate::member::Member;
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
    /// This member is no longer in the list.
    Removed(Arc<Member>),
}

/// The changes to the member list, from [`Gms::watch_members`](crate::Gms::watch_members). Call
/// [`next`](Self::next), or use it as a [`Stream`].
///
/// The changes add up to [`Gms::view`](crate::Gms::view), which includes this member. So all
/// members are removed while this one is in no cluster, and before the stream ends.
///
/// A slow reader skips to the latest list. A member that restarts is removed before it is added
/// again, so you can keep members by id, name or address.
pub struct MemberStream {
    /// What the reader knows once it has taken all of `unread`.
    known: Option<Arc<View>>,
    unread: VecDeque<MemberChange>,
    waiting: Option<NextViews>,
}

type Views = watch::Receiver<Option<Arc<View>>>;
type NextViews = Pin<Box<dyn Future<Output = Option<Views>> + Send + Sync>>;

/// Waits for another view. A receiver can't be polled, so this future owns it and hands it back.
fn wait(mut views: Views) -> NextViews {
    Box::pin(async move { views.changed().await.is_ok().then_some(views) })
}

impl MemberStream {
    pub(super) fn new(mut views: Views) -> Self {
        views.mark_changed();
        Self { known: None, unread: VecDeque::new(), waiting: Some(wait(views)) }
    }

    /// The next change, or `None` once the member has stopped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<MemberChange> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    fn move_to(&mut self, view: Option<Arc<View>>) {
        let (old, new) = (self.known.as_deref(), view.as_deref());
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
        self.known = view;
    }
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
            let mut views = ready!(waiting.as_mut().poll(context));
            let view = views.as_mut().and_then(|views| views.borrow_and_update().clone());
            self.move_to(view);
            self.waiting = views.map(wait);
        }
        Poll::Ready(self.unread.pop_front())
    }
}

impl std::fmt::Debug for MemberStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemberStream").field("unread", &self.unread.len()).finish_non_exhaustive()
    }
}
