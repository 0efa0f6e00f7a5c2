//! What every rule of a member may read while it decides: the time, the member itself, the view, and what is known of the others.

use std::sync::Arc;
use std::time::Duration;

use crate::config::Timing;
use crate::contacts::Contacts;
use crate::event::Subject;
use crate::member::{Member, MemberId};
use crate::reach;
use crate::seat_clocks::{Clocks, SeatClocks};
use crate::time::{Timestamp, WallClock};
use crate::view::View;

/// The facts at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) now: Timestamp,
    pub(crate) clock: WallClock,
    pub(crate) seat_clocks: SeatClocks,
    pub(crate) me: Member,
    pub(crate) view: Arc<View>,
    pub(crate) contacts: Contacts,
    /// Whether this member has no two-way contact to a majority of the seats.
    pub(crate) isolated: bool,
    /// When it last got that contact back.
    pub(crate) regained_at: Option<Timestamp>,
    /// Whether it hears a majority all the same, as of the last heartbeat: messages flagged `isolated` are heard too.
    pub(crate) hears_majority: bool,
    /// Whether this member's application is sick.
    pub(crate) sick: bool,
    /// Whether this member asks to leave.
    pub(crate) leaving: bool,
    /// Until when nobody in this cluster may act.
    pub(crate) rest_ends: Timestamp,
    /// How many members before this one in office may be passed over although they are in contact: one for each 2 T for which
    /// work has been left undone.
    pub(crate) passed_over: usize,
    /// Whether a channel to the coordinator was in doubt at the last heartbeat.
    pub(crate) doubts_coordinator: bool,
}

impl Facts {
    /// Those of `me`, which has just installed `view`.
    pub(crate) fn new(now: Timestamp, me: Member, view: Arc<View>) -> Self {
        let mut contacts = Contacts::default();
        contacts.install(&view, now);
        Self {
            now,
            clock: WallClock::default(),
            seat_clocks: SeatClocks::default(),
            me,
            view,
            contacts,
            isolated: true,
            regained_at: None,
            hears_majority: false,
            sick: false,
            leaving: false,
            rest_ends: now,
            passed_over: 0,
            doubts_coordinator: false,
        }
    }

    /// The cluster's timing.
    pub(crate) fn timing(&self) -> &Timing {
        self.view.timing()
    }

    /// Nobody in this cluster may act for so long.
    //= docs/protocol.md#st-7
    pub(crate) fn rest_for(&mut self, rest: Duration) {
        planted!(JoinersDontRest => if self.view.number() > 1 { return; });
        self.rest_ends = self.now + rest;
    }

    /// The latest time that the clocks of a majority of the seats have reached, if this member knows enough of them.
    pub(crate) fn cluster_time_ms(&self) -> Option<u64> {
        Some(self.clocks().cluster_time_us()? / 1_000)
    }

    /// Cluster time, or else that of this member's clock.
    pub(crate) fn schedule_clock_ms(&self) -> u64 {
        self.cluster_time_ms().unwrap_or_else(|| self.clock.unix_us(self.now) / 1_000)
    }

    /// Where a schedule without a known past begins, if the clocks of a majority agree.
    pub(crate) fn schedules_begin_ms(&self) -> Option<u64> {
        Some(self.clocks().beginning_us()? / 1_000)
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

    /// Whether this member has no seat in a large view. Hundreds of others then do the same as it does, at the same moment.
    //= docs/protocol.md#lv-8
    pub(crate) fn is_one_of_many(&self) -> bool {
        reach::is_large(&self.view) && !self.view.is_holder(&self.me.id)
    }

    /// Whether `id` is heard, and most likely lost contact together with this member, which has only just got it back.
    //= docs/protocol.md#lv-11
    pub(crate) fn is_on_its_way_back(&self, id: &MemberId) -> bool {
        let timeout = self.timing().member_timeout;
        self.regained_at.is_some_and(|at| self.now.since(at) < timeout)
            && reach::is_large(&self.view)
            && !self.view.is_holder(id)
            && self.contacts.get(id).is_some_and(|record| record.is_heard(self.now, timeout))
    }

    /// Whether `id` is another member of the view.
    pub(crate) fn is_other(&self, id: &MemberId) -> bool {
        !self.is_me(id) && self.contacts.get(id).is_some()
    }

    /// Whether `id` was heard so lately that nothing is wrong with the link.
    pub(crate) fn is_heard_lately(&self, id: &MemberId) -> bool {
        self.contacts.get(id).is_some_and(|r| r.silence(self.now) <= r.short_silence(self.timing()))
    }

    /// Whether `id` was seen to hold the installed view.
    pub(crate) fn has_shown_view(&self, id: &MemberId) -> bool {
        self.contacts.get(id).is_some_and(|record| record.newest_view() >= self.view.id())
    }

    /// `id`, as the application is told of it.
    pub(crate) fn subject(&self, id: &MemberId) -> Subject {
        Subject { id: *id, name: self.view.name_of(id) }
    }

    /// All other members, in view order.
    pub(crate) fn others(&self) -> impl Iterator<Item = &Member> {
        self.view.records().filter(|m| !self.is_me(&m.id))
    }
}
