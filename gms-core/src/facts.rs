//! The context that all of a member's state machines read: the time, the member's own state, the
//! view, and when each peer was last heard. The node keeps it up to date.
//!
//! Only some members vote. Each vote is a *seat*. The *coordinator* is the voter that leads. The
//! others stand in line to succeed it, oldest first.

pub(crate) mod contacts;
pub(crate) mod seat_clocks;

use std::sync::Arc;
use std::time::Duration;

use crate::config::Timing;
use crate::event::Subject;
use crate::facts::contacts::Contacts;
use crate::facts::seat_clocks::{Clocks, SeatClocks};
use crate::member::{Member, MemberId};
use crate::time::{Timestamp, WallClock};
use crate::view::reach;
use crate::view::{View, ViewId};

/// The facts at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) now: Timestamp,
    pub(crate) clock: WallClock,
    /// Readings of the voters' wall clocks.
    pub(crate) seat_clocks: SeatClocks,
    pub(crate) me: Member,
    pub(crate) view: Arc<View>,
    pub(crate) contacts: Contacts,
    /// Whether this member lacks recent acks from a majority of the voters.
    pub(crate) isolated: bool,
    /// When it last stopped being isolated.
    pub(crate) regained_at: Option<Timestamp>,
    /// Whether it still received messages from a majority at the last heartbeat, even from isolated
    /// voters.
    pub(crate) hears_majority: bool,
    /// When it was last [cut off](Self::is_cut_off).
    pub(crate) cut_off_at: Option<Timestamp>,
    /// Whether the application is hung: it has not fed its watchdog.
    pub(crate) sick: bool,
    /// Whether this member asks to leave.
    pub(crate) leaving: bool,
    /// The end of the startup grace period, in which a new cluster gives no leases.
    pub(crate) startup_grace_ends: Timestamp,
    /// Whether any installed view has shown that the cluster [is established](View::is_established).
    pub(crate) is_established: bool,
    /// Whether the cluster only lists its members. Its leases promise nothing, so they stay hidden.
    pub(crate) is_members_only: bool,
    /// How many live voters ahead of us in the coordinator succession we may skip. It grows by one
    /// for every two member timeouts in which they leave work undone.
    pub(crate) passed_over: usize,
    /// Whether datagrams or streams to the coordinator seemed broken at the last heartbeat.
    pub(crate) doubts_coordinator: bool,
}

impl Facts {
    /// Creates the facts of `me`, which has just installed its first view.
    pub(crate) fn new(now: Timestamp, me: Member, view: Arc<View>) -> Self {
        let mut contacts = Contacts::default();
        contacts.install(&view, now);
        Self {
            now,
            clock: WallClock::default(),
            seat_clocks: SeatClocks::default(),
            me,
            is_established: view.is_established(),
            view,
            contacts,
            is_members_only: false,
            isolated: true,
            regained_at: None,
            hears_majority: false,
            cut_off_at: None,
            sick: false,
            leaving: false,
            startup_grace_ends: now,
            passed_over: 0,
            doubts_coordinator: false,
        }
    }

    /// The cluster's timing.
    pub(crate) fn timing(&self) -> &Timing {
        self.view.timing()
    }

    /// Sets the time that is left of the startup grace period.
    //= docs/protocol.md#st-7
    pub(crate) fn set_startup_grace(&mut self, length: Duration) {
        planted!(JoinersSkipGrace => if self.view.number() > 1 { return; });
        self.startup_grace_ends = self.now + length;
    }

    /// Returns cluster time, if known: the latest time that a majority of the voters' clocks has
    /// reached.
    pub(crate) fn cluster_time_ms(&self) -> Option<u64> {
        Some(self.clocks().cluster_time_us()? / 1_000)
    }

    /// Cluster time, or else that of this member's clock.
    pub(crate) fn schedule_clock_ms(&self) -> u64 {
        self.cluster_time_ms().unwrap_or_else(|| self.clock.unix_us(self.now) / 1_000)
    }

    /// Returns the start time for a job schedule without history, if a majority's clocks agree.
    pub(crate) fn schedules_start_ms(&self) -> Option<u64> {
        Some(self.clocks().schedules_start_us()? / 1_000)
    }

    fn clocks(&self) -> Clocks {
        self.seat_clocks.read(self.now, &self.view, &self.me.id, self.clock)
    }

    /// Whether `id` is this member.
    pub(crate) fn is_me(&self, id: &MemberId) -> bool {
        self.me.id == *id
    }

    /// Whether the view names this member as its coordinator.
    pub(crate) fn is_coordinator(&self) -> bool {
        self.is_me(&self.view.coordinator().id)
    }

    /// Whether this member is a non-voter in a view of more than 128 members. Such a member must
    /// send sparingly, because hundreds of others may react to the same event at once.
    //= docs/protocol.md#lv-8
    pub(crate) fn is_non_voter_in_large_view(&self) -> bool {
        reach::is_large(&self.view) && !self.view.is_voter(&self.me.id)
    }

    /// Whether this member is isolated and does not hear a majority either. A peer's silence then
    /// says nothing about that peer.
    pub(crate) const fn is_cut_off(&self) -> bool {
        self.isolated && !self.hears_majority
    }

    /// Whether `id` is probably recovering from the same loss of quorum as we just did.
    //= docs/protocol.md#lv-11
    pub(crate) fn is_reconnecting(&self, id: &MemberId) -> bool {
        let timeout = self.timing().member_timeout;
        self.regained_at.is_some_and(|at| self.now.since(at) < timeout)
            && reach::is_large(&self.view)
            && !self.view.is_voter(id)
            && self.contacts.get(id).is_some_and(|record| record.is_heard(self.now, timeout))
    }

    /// Whether `id` is another member of the view.
    pub(crate) fn is_other(&self, id: &MemberId) -> bool {
        !self.is_me(id) && self.contacts.get(id).is_some()
    }

    /// Whether the next heartbeat from `id` is at most one interval late.
    pub(crate) fn is_heard_lately(&self, id: &MemberId) -> bool {
        self.contacts.get(id).is_some_and(|r| r.silence(self.now) <= self.timing().short_silence())
    }

    /// Whether `id` was seen to hold the installed view.
    pub(crate) fn has_shown_view(&self, id: &MemberId) -> bool {
        self.contacts.get(id).is_some_and(|record| record.newest_view() >= self.view.id())
    }

    /// Whether `id` was seen to hold a view, and so is no longer joining.
    pub(crate) fn has_shown_any_view(&self, id: &MemberId) -> bool {
        self.contacts.get(id).is_some_and(|record| record.newest_view() != ViewId::NONE)
    }

    /// Returns the id and name of a member, for an event.
    pub(crate) fn subject(&self, id: &MemberId) -> Subject {
        Subject { id: *id, name: self.view.name_of(id) }
    }

    /// All other members, in view order.
    pub(crate) fn others(&self) -> impl Iterator<Item = &Member> {
        self.view.records().filter(|m| !self.is_me(&m.id))
    }
}
