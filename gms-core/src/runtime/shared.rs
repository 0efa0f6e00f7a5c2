//! The state that the event loop (the driver) shares with the application's handles.
//!
//! The loop publishes the view and the lease as one atomic snapshot. Handles read it without a
//! lock, so they can't delay the loop. The loop may be stuck when the lease expires, so readers
//! compare the expiry with the clock themselves.
//!
//! The *lease* is the member's time-limited right to work on its *roles*: jobs and locks with one
//! owner at a time. *Shards* are a group of numbered roles.

pub(super) mod roles;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::watch;

use crate::clock;
use crate::config::plain_name;
use crate::diagnosis::addresses::AdvertiseHint;
use crate::diagnosis::{JoinCause, JoinEvidence, OwnSettings, PeerReport};
use crate::event::{JoinRefusal, Search};
use crate::event::{LeaseStatus, State, StopReason};
use crate::facts::seat_clocks::owners_time;
use crate::followers::list::MemberList;
use crate::member::{Member, MemberId};
use crate::membership::replicas::report::ReplicaReport;
use crate::model::token::Token;
use crate::roles::{names_max, overlaps};
use crate::runtime::alarm;
use crate::runtime::errors::RoleError;
use crate::runtime::observe::stats::{Counters, Stats};
use crate::runtime::shared::roles::{KillTimer, LeaseWindow};
use crate::runtime::streams::choices::Choices;
use crate::runtime::streams::events::Subscriptions;
use crate::runtime::streams::followers::Followers;
use crate::time::{Timestamp, WallClock};
use crate::transport::Transport;
use crate::view::View;

/// A snapshot of the member's state. It is one value, so that the view and the lease always match.
#[derive(Clone, Debug)]
pub(super) struct Published {
    pub(super) me: Arc<Member>,
    /// `None` while the member is not in a cluster.
    pub(super) view: Option<Arc<View>>,
    pub(super) state: State,
    pub(super) lease: Option<LeaseStatus>,
    pub(super) cluster_time: Option<WallClock>,
    /// Set while the member waits to rejoin.
    pub(super) rejoin_at: Option<Timestamp>,
    /// Set once, at the end.
    pub(super) stopped: Option<StopReason>,
}

impl Published {
    /// Returns whether the lease is still valid by the clock.
    pub(super) fn has_lease(&self) -> bool {
        self.lease.is_some_and(|lease| clock::now() < lease.until)
    }

    /// Returns a unique id of the lease. It includes the member id, because lease numbers restart
    /// at a rejoin.
    pub(super) fn lease_id(&self) -> Option<(MemberId, u64)> {
        self.lease.map(|lease| (self.me.id, lease.number))
    }

    /// Returns the deadlines for the timer that kills a process if it works on past its lease.
    fn lease_window(&self) -> Option<LeaseWindow> {
        // The next owner waits one check timeout beyond the lease. The application gets half of
        // that to stop. The rest covers clock drift and the kill itself.
        let grace = self.view.as_ref()?.timing().check_timeout / 2;
        Some(LeaseWindow { id: self.lease_id()?, until: self.lease?.until, grace })
    }
}

/// The role and lock names in use at this member, each with its number of shards.
///
/// [`Gms::role`](crate::Gms::role) answers without waiting for the driver, so it can't ask the
/// engine.
#[derive(Default)]
pub(super) struct Names {
    /// The application's roles and shard groups. A handle adds a name before it registers with the
    /// engine, and removes it after queueing the release.
    pub(super) own_roles: BTreeMap<String, Option<u16>>,
    /// The names of locks and of other programs' roles. The driver copies them from the engine.
    pub(super) others: BTreeMap<String, Option<u16>>,
}

/// Everything that handles read.
pub(super) struct Shared {
    published: ArcSwap<Published>,
    /// Wakes waiters when the member joins, drops out or stops, or a lease starts or ends.
    changes: watch::Sender<()>,
    /// Signals each new view. The loop owns the sender, so the channel closes when the member
    /// stops.
    views: watch::Receiver<Option<Arc<View>>>,
    pub(super) members: watch::Receiver<MemberList>,
    pub(super) followers: Arc<Followers>,
    pub(super) replica_report: ArcSwapOption<ReplicaReport>,
    /// Renewed with each request for the status, and before each event `Waiting`.
    pub(super) peer_report: ArcSwap<PeerReport>,
    pub(super) advertise_hint: ArcSwapOption<AdvertiseHint>,
    /// The cluster's name as in messages, with the mark of a members-only one.
    cluster_name: String,
    pub(super) members_only: bool,
    /// Whether the application has called `set_health`.
    pub(super) sets_health: AtomicBool,
    pub(super) choices: Mutex<Choices>,
    names: Mutex<Names>,
    pub(super) counters: Counters,
    pub(super) kill_timer: KillTimer,
    pub(super) subscriptions: Arc<Subscriptions>,
    pub(super) transport: Arc<dyn Transport>,
}

impl Shared {
    pub(super) fn new(
        me: &Arc<Member>,
        subscriptions: Arc<Subscriptions>,
        transport: Arc<dyn Transport>,
        views: watch::Receiver<Option<Arc<View>>>,
        members: watch::Receiver<MemberList>,
        cluster_name: &str,
    ) -> Self {
        let followers = Arc::clone(&subscriptions.followers);
        let published = Published {
            me: Arc::clone(me),
            view: None,
            state: State::Joining,
            rejoin_at: None,
            lease: None,
            cluster_time: None,
            stopped: None,
        };
        Self {
            published: ArcSwap::from_pointee(published),
            changes: watch::Sender::new(()),
            views,
            members,
            followers,
            replica_report: ArcSwapOption::empty(),
            peer_report: ArcSwap::default(),
            advertise_hint: ArcSwapOption::empty(),
            cluster_name: cluster_name.into(),
            members_only: plain_name(cluster_name).is_some(),
            sets_health: AtomicBool::new(false),
            choices: Mutex::default(),
            names: Mutex::default(),
            counters: Counters::default(),
            kill_timer: KillTimer::default(),
            subscriptions,
            transport,
        }
    }

    pub(super) fn advertise_hint(&self) -> Option<AdvertiseHint> {
        self.advertise_hint.load().as_deref().cloned()
    }

    pub(super) fn own_settings(&self) -> OwnSettings {
        let published = self.published();
        let name = plain_name(&self.cluster_name).unwrap_or(&self.cluster_name);
        OwnSettings {
            address: Some(published.me.endpoint.addr),
            cluster: Some((name.into(), self.members_only)),
            transport: Some(self.transport.name().into()),
            is_replica: published.me.replica().is_some(),
            is_alone: published.view.as_ref().is_none_or(|view| view.len() == 1),
        }
    }

    /// Explains an event `Waiting`. Returns `None` for the wait of a replica, which has a line of its own.
    pub(super) fn why_outside(
        &self,
        search: &Search,
        refusal: Option<&JoinRefusal>,
    ) -> Option<(JoinCause, String)> {
        // Before a conversion, a replica waits for fixed seeds as any member does.
        let own = &OwnSettings { is_replica: search.is_for_replicas(), ..self.own_settings() };
        let peers = self.peer_report.load();
        let stage = self.replica_report.load().as_ref().and_then(|it| it.stage());
        let cause = JoinCause::of(&JoinEvidence { own, search, refusal, clues: &peers.clues, stage });
        let usual = cause.advice(own).to_string();
        // The voters of a restarting cluster answer each other for a while, which needs no warning.
        let has_own_line =
            own.is_replica && matches!(cause, JoinCause::ReplicaWaits(_) | JoinCause::NoStart(_));
        match self.advertise_hint() {
            Some(hint) => Some((cause, hint.advice_or(&usual))),
            None => (!has_own_line).then_some((cause, usual)),
        }
    }

    pub(super) fn publish(&self, new: Published) {
        let old = self.published.load();
        let is_awaited = new.stopped.is_some()
            || new.view.is_some() != old.view.is_some()
            || new.lease_id() != old.lease_id();
        drop(old);
        self.kill_timer.follow(new.lease_window());
        self.published.store(Arc::new(new));
        if is_awaited {
            self.changes.send_replace(());
        }
    }

    /// Returns the latest snapshot.
    pub(super) fn published(&self) -> arc_swap::Guard<Arc<Published>> {
        self.published.load()
    }

    pub(super) fn stats(&self) -> Stats {
        self.counters.snapshot(self.transport.stats())
    }

    /// Locks the names. Hold the guard only briefly, because the driver needs it too.
    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reserves a name for one of the application's roles or shard groups.
    //= docs/protocol.md#ro-10
    pub(super) fn reserve(&self, name: &str, shards: Option<u16>) -> Result<(), RoleError> {
        let published = self.published();
        if published.stopped.is_some() {
            return Err(RoleError::Stopped);
        }
        if self.members_only {
            return Err(RoleError::MembersOnly);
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

    /// Returns a receiver that signals later changes of the view.
    pub(super) fn watch_view(&self) -> watch::Receiver<Option<Arc<View>>> {
        let mut views = self.views.clone();
        views.mark_unchanged();
        views
    }

    /// Waits until the view shows none of these turns (terms of ownership), for at most a quarter
    /// of the member timeout.
    pub(super) async fn wait_until_released(&self, turns: &[(String, Token)]) {
        let mut views = self.views.clone();
        let Some(timeout) = views.borrow().as_ref().map(|view| view.timing().member_timeout / 4) else {
            return;
        };
        let names_one = |view: &View| {
            turns
                .iter()
                .any(|(role, token)| view.role(role).is_some_and(|role| view.turn_token(role) == *token))
        };
        tokio::select! {
            _ = views.wait_for(|view| !view.as_deref().is_some_and(names_one)) => {}
            () = alarm::sleep(timeout) => {}
        }
    }

    /// Returns the cluster's wall-clock time, which decides when scheduled runs are due on this
    /// host.
    pub(super) fn cluster_time_ms(&self) -> Option<u64> {
        let published = self.published();
        // The published time is extrapolated, and can be slightly ahead of this host's clock. A job
        // must not seem to start early, so `owners_time` takes the earlier of the two. It ignores
        // the host's clock if that lags by more than a member timeout.
        let [cluster, own] =
            [published.cluster_time?.unix_us(clock::now()), clock::unix_us()].map(Duration::from_micros);
        Some(owners_time(cluster, own, published.view.as_ref()?.timing().member_timeout).as_millis() as u64)
    }

    /// Waits until `find` returns a value for the published state.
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
