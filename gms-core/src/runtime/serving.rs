//! The members that should get requests, as whole lists, and this member's own health.
//!
//! The module `followers::serving` has the rule. It runs in the reader's task, and only after a change, so a
//! router can ask for each request.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;

use crate::clock;
use crate::diagnosis::{JoinCause, OwnSettings, PeerReport};
use crate::event::{JoinRefusal, Search};
use crate::followers::list::MemberList;
use crate::followers::serving::{PoolChoice, service_key};
use crate::io::CommandError;
use crate::member::Member;
use crate::member::checks::{CheckResult, RESULT_TAGS};
use crate::runtime::alarm;
use crate::runtime::handle::Gms;
use crate::runtime::streams::followers::Following;
use crate::runtime::streams::members::{ListReceiver, NextLists};
use crate::time::Timestamp;
use crate::view::View;

/// How often a stream looks whether its pool is still awaited. No view marks the end of that.
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// The members that should get requests, from a [`ServingStream`]. Clones are cheap.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ServingList {
    /// The members, in the view's order.
    pub members: Arc<[Arc<Member>]>,
    /// Says why the list is only a best guess, for your log. Use the list anyway.
    pub warning: Option<String>,
}

impl ServingList {
    /// Roles and locks change a record too, but mean nothing to a router.
    fn is_like(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|list| list.members.iter().map(|it| (it.id, &it.tags)));
        self.warning == other.warning && own.eq(others)
    }
}

/// Follows the members that should get requests, from [`Gms::watch_serving`].
///
/// Call [`next`](Self::next), or use it as a [`Stream`]. Or share it in an [`Arc`], and call
/// [`current`](Self::current) for each request. Keep a [`Gms`] beside it, or the member leaves.
pub struct ServingStream {
    pool: Mutex<Pool>,
    /// The last list that the stream gave, or the one from before the first view.
    given: ServingList,
    waiting: Option<NextLists>,
    _following: Option<Following>,
}

struct Pool {
    tags: Vec<(String, String)>,
    lists: ListReceiver,
    list: ServingList,
    is_awaited: bool,
    /// When the rule last ran.
    chosen_at: Timestamp,
}

impl Pool {
    fn refresh(&mut self) {
        let is_due = self.is_awaited && clock::now().since(self.chosen_at) >= LOOK_AGAIN;
        // A closed channel tells only through its value whether that is new.
        if !is_due && !self.lists.has_changed().unwrap_or_else(|_| self.lists.borrow().has_changed()) {
            return;
        }
        self.chosen_at = clock::now();
        // The event loop needs the channel's lock, so work on a copy.
        let known = self.lists.borrow_and_update().clone();
        let listed: Vec<_> = self.list.members.iter().map(|it| service_key(it)).collect();
        let Some(choice) = known.choose(self.chosen_at, &self.tags, &listed) else { return };
        self.is_awaited = choice.is_awaited;
        if !choice.is_awaited {
            self.list.members = choice.members.into();
        }
        let stale = || known.is_outdated().then(|| "this member has no current list".into());
        self.list.warning = choice.warning.or_else(stale);
    }
}

impl ServingStream {
    pub(super) fn new(mut lists: ListReceiver, tags: Vec<(String, String)>) -> Self {
        lists.mark_changed();
        let given =
            ServingList { members: Arc::new([]), warning: Some("this member has not joined yet".into()) };
        let pool = Mutex::new(Pool {
            tags,
            lists: lists.clone(),
            list: given.clone(),
            is_awaited: false,
            chosen_at: clock::now(),
        });
        Self { pool, given, waiting: Some(wait(lists, false)), _following: None }
    }

    /// Returns the list without waiting. It is empty until this member has first joined.
    ///
    /// Once the member has stopped, you get its last list, with a warning that says so.
    pub fn current(&self) -> ServingList {
        let pool = self.refreshed();
        let mut list = pool.list.clone();
        if pool.lists.has_changed().is_err() {
            list.warning = Some("this member has stopped, so its list no longer changes".into());
        }
        list
    }

    /// Returns the list once this member has joined, and then after each change. Returns `None` once
    /// the member has stopped.
    ///
    /// A slow reader skips to the latest list. This method is cancel safe.
    pub async fn next(&mut self) -> Option<ServingList> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// Returns the list, and whether the pool is awaited.
    fn look(&self) -> (ServingList, bool) {
        let pool = self.refreshed();
        (pool.list.clone(), pool.is_awaited)
    }

    fn refreshed(&self) -> MutexGuard<'_, Pool> {
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        pool.refresh();
        pool
    }
}

fn wait(mut lists: ListReceiver, is_awaited: bool) -> NextLists {
    Box::pin(async move {
        tokio::select! {
            changed = lists.changed() => changed.ok()?,
            () = async { alarm::sleep(LOOK_AGAIN).await }, if is_awaited => {}
        }
        Some(lists)
    })
}

impl Stream for ServingStream {
    type Item = ServingList;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<ServingList>> {
        while let Some(waiting) = &mut self.waiting {
            let lists = ready!(waiting.as_mut().poll(context));
            let (list, is_awaited) = self.look();
            self.waiting = lists.map(|lists| wait(lists, is_awaited));
            if !list.is_like(&self.given) {
                self.given = list.clone();
                return Poll::Ready(Some(list));
            }
        }
        Poll::Ready(None)
    }
}

impl std::fmt::Debug for ServingStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServingStream").field("members", &self.given.members.len()).finish_non_exhaustive()
    }
}

impl Gms {
    /// Follows the members that have all these tags, and should get requests now.
    ///
    /// A member serves unless it drains, shuts down, is [quiet](crate::MemberChange::Quiet), or does not
    /// [pass its check](Self::set_health). If quietness and checks would leave none, those that served
    /// recently stay in. While this member is cut off or rejoins, it goes by its last view.
    ///
    /// The tag `service` also finds [named services](crate::Builder::service). Each member in the list then has the
    /// tags `service` and `port` of that service, and its [address](Member::service_addr).
    ///
    /// # Examples
    ///
    /// ```
    /// # async fn follow(gms: gms_core::Gms) {
    /// let mut backends = gms.watch_serving(&[("service", "web")]);
    /// while let Some(list) = backends.next().await {
    ///     println!("{} backends", list.members.len());
    /// }
    /// # }
    /// ```
    pub fn watch_serving(&self, tags: &[(&str, &str)]) -> ServingStream {
        let tags = tags.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        let (shared, _) = self.parts();
        let stream = ServingStream::new(shared.members.clone(), tags);
        ServingStream { _following: Some(shared.followers.follow()), ..stream }
    }

    /// Tells the cluster whether this member's service works. A failing member keeps its vote and its
    /// roles, but does not [serve](Self::watch_serving).
    ///
    /// Use [`Builder::reports_health`](crate::Builder::reports_health) to get no requests before the
    /// first call. The result is the tag `gms.health`, which [`set_tags`](Self::set_tags) keeps.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::set_tags`].
    pub async fn set_health(&self, passes: bool) -> Result<(), CommandError> {
        self.parts().0.sets_health.store(true, SeqCst);
        let details = RESULT_TAGS[1..].iter().map(|key| (*key).into()).collect();
        self.change_tags(CheckResult::of(passes).tags(), details).await.map(drop)
    }

    /// Returns which members of `view` with these tags serve. `listed` has the keys of the follower's last list.
    pub fn choose_serving(&self, view: Arc<View>, tags: &[(String, String)], listed: &[u32]) -> PoolChoice {
        let mut known = self.member_list();
        // The caller's view may be a step ahead of the published one, or behind it.
        known.note_services(clock::now(), view);
        let choices = &self.parts().0.choices;
        let mut choice = choices.lock().unwrap_or_else(PoisonError::into_inner).choose(&known, tags, listed);
        known.spare_follower(&self.me().id, tags, listed, &mut choice);
        choice
    }

    /// Returns what this member knew of its peers when it was last asked for its status.
    pub fn peer_report(&self) -> PeerReport {
        let shared = self.parts().0;
        PeerReport {
            advertise_hint: shared.advertise_hint(),
            ..PeerReport::clone(&shared.peer_report.load())
        }
    }

    /// Returns the settings with which this member compares other processes' answers.
    pub fn own_settings(&self) -> OwnSettings {
        self.parts().0.own_settings()
    }

    /// Explains this member's event `Waiting`, unless it is a replica that logs its wait by itself.
    pub fn why_outside(&self, search: &Search, refusal: Option<&JoinRefusal>) -> Option<(JoinCause, String)> {
        self.parts().0.why_outside(search, refusal)
    }

    /// Whether followers kept an earlier incarnation of `joiner` in service until it came.
    pub fn was_held_for(&self, joiner: &Member) -> bool {
        self.parts().0.members.borrow().ledger.as_ref().is_some_and(|it| it.was_held_for(joiner))
    }

    /// Returns this member's list, without counting as a follower of it.
    pub fn member_list(&self) -> MemberList {
        self.parts().0.members.borrow().clone()
    }
}
