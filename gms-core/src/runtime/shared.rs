//! What the loop and the handles share. Handles read where the member stands without a lock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::watch;

use crate::clock;
use crate::event::{Lease, State, StopReason};
use crate::member::{Member, MemberId};
use crate::roles::{names_max, overlaps};
use crate::runtime::alarm;
use crate::runtime::errors::RoleError;
use crate::runtime::events::Subscriptions;
use crate::runtime::kill_timer::{Cover, KillTimer};
use crate::runtime::stats::Counters;
use crate::seat_clocks::owners_time;
use crate::time::WallClock;
use crate::token::Token;
use crate::transport::Transport;
use crate::view::View;

/// Where the member stands: one value, so that nobody sees the view of one moment with the lease of another.
#[derive(Clone, Debug)]
pub(super) struct Published {
    pub(super) me: Arc<Member>,
    /// `None` while the member is in none.
    pub(super) view: Option<Arc<View>>,
    pub(super) state: State,
    pub(super) lease: Option<Lease>,
    pub(super) cluster_time: Option<WallClock>,
    /// Set once, at the end.
    pub(super) stopped: Option<StopReason>,
}

impl Published {
    /// Whether the lease lasts at this moment. A loop that is held up publishes nothing when it runs out.
    pub(super) fn has_lease(&self) -> bool {
        self.lease.is_some_and(|lease| clock::now() < lease.until)
    }

    /// Names the lease in force for good: each incarnation counts its own.
    pub(super) fn lease_name(&self) -> Option<(MemberId, u64)> {
        self.lease.map(|lease| (self.me.id, lease.number))
    }

    fn cover(&self) -> Option<Cover> {
        // Others wait a check timeout beyond the lease. The second half is for clocks that drift, and for the kernel.
        let grace = self.view.as_ref()?.timing().check_timeout / 2;
        Some(Cover { name: self.lease_name()?, until: self.lease?.until, grace })
    }
}

/// The names that this process asks for, each with its number of shards.
///
/// [`Gms::role`](crate::Gms::role) answers without waiting for the driver, so it can't ask the engine.
#[derive(Default)]
pub(super) struct Names {
    /// The application's roles and groups. Handles enter a name before its claim opens, and remove it after the claim's end is queued.
    pub(super) own_roles: BTreeMap<String, Option<u16>>,
    /// Those of locks and clients. The driver keeps this copy of the engine's.
    pub(super) others: BTreeMap<String, Option<u16>>,
}

/// Everything that handles read.
pub(super) struct Shared {
    published: ArcSwap<Published>,
    /// Wakes those who wait for a view, for the end of a lease, or until the member has stopped.
    changes: watch::Sender<()>,
    /// The view once more, for those who wait for the next one. The loop has the sender, so waiting ends with the member.
    views: watch::Receiver<Option<Arc<View>>>,
    names: Mutex<Names>,
    pub(super) counters: Counters,
    pub(super) kill_timer: KillTimer,
    pub(super) subscriptions: Arc<Subscriptions>,
    pub(super) transport: Arc<dyn Transport>,
}

impl Shared {
    pub(super) fn new(
        me: Arc<Member>,
        subscriptions: Arc<Subscriptions>,
        transport: Arc<dyn Transport>,
        views: watch::Receiver<Option<Arc<View>>>,
    ) -> Self {
        let published = Published {
            me,
            view: None,
            state: State::Joining,
            lease: None,
            cluster_time: None,
            stopped: None,
        };
        Self {
            published: ArcSwap::from_pointee(published),
            changes: watch::Sender::new(()),
            views,
            names: Mutex::default(),
            counters: Counters::default(),
            kill_timer: KillTimer::default(),
            subscriptions,
            transport,
        }
    }

    pub(super) fn publish(&self, new: Published) {
        let old = self.published.load();
        let is_awaited = new.stopped.is_some()
            || new.view.is_some() != old.view.is_some()
            || new.lease_name() != old.lease_name();
        drop(old);
        self.kill_timer.follow(new.cover());
        self.published.store(Arc::new(new));
        if is_awaited {
            self.changes.send_replace(());
        }
    }

    /// Where the member stands at this moment.
    pub(super) fn published(&self) -> arc_swap::Guard<Arc<Published>> {
        self.published.load()
    }

    /// Hold it only for a look-up: the driver needs it too.
    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a name for a role or group of the application.
    //= docs/protocol.md#ro-10
    pub(super) fn reserve(&self, name: &str, shards: Option<u16>) -> Result<(), RoleError> {
        let published = self.published();
        if published.stopped.is_some() {
            return Err(RoleError::Stopped);
        }
        let limit = names_max(published.view.as_deref(), &published.me.id);
        let Names { own_roles, others } = &mut *self.names();
        if [&*own_roles, others].iter().any(|taken| overlaps(taken, |shards| *shards, (name, shards))) {
            return Err(RoleError::Taken(name.to_owned()));
        }
        if own_roles.len() + others.len() >= limit {
            return Err(RoleError::TooMany(name.to_owned()));
        }
        own_roles.insert(name.to_owned(), shards);
        Ok(())
    }

    /// Says when the view changes from now on.
    pub(super) fn watch_view(&self) -> watch::Receiver<Option<Arc<View>>> {
        let mut views = self.views.clone();
        views.mark_unchanged();
        views
    }

    /// Waits until the view names none of these turns, at most T/4.
    pub(super) async fn wait_until_released(&self, turns: &[(String, Token)]) {
        let mut views = self.views.clone();
        let Some(patience) = views.borrow().as_ref().map(|view| view.timing().member_timeout / 4) else {
            return;
        };
        let names_one = |view: &View| {
            turns
                .iter()
                .any(|(role, token)| view.role(role).is_some_and(|role| view.turn_token(role) == *token))
        };
        tokio::select! {
            _ = views.wait_for(|view| !view.as_deref().is_some_and(names_one)) => {}
            () = alarm::sleep(patience) => {}
        }
    }

    /// The time by which this host's schedules are due.
    pub(super) fn cluster_time_ms(&self) -> Option<u64> {
        let published = self.published();
        // The loop reads its two clocks one after the other, so what it publishes can be a little ahead.
        let [told, own] =
            [published.cluster_time?.unix_us(clock::now()), clock::unix_us()].map(Duration::from_micros);
        Some(owners_time(told, own, published.view.as_ref()?.timing().member_timeout).as_millis() as u64)
    }

    /// Waits until `find` finds something in where the member stands.
    pub(super) async fn wait_for<T>(&self, find: impl Fn(&Published) -> Option<T>) -> T {
        let mut changes = self.changes.subscribe();
        loop {
            if let Some(found) = find(&self.published()) {
                return found;
            }
            changes.changed().await.expect("this keeps the sender");
        }
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let published = self.published();
        f.debug_struct("Shared")
            .field("me", &published.me.name)
            .field("view", &published.view.as_ref().map(|view| view.id()))
            .field("state", &published.state)
            .finish_non_exhaustive()
    }
}
