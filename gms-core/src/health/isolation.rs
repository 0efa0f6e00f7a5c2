//! Detects that this member is *isolated*: a majority of the voters no longer hears it.
//!
//! A member that is cut off must stop acting before the others remove it, and they can't notify it.
//! So message headers carry acks, and a member is *in contact* only while a majority has acked
//! something that it sent within the member timeout (T). A voter agrees to a removal for silence
//! only 1.25 T after it received the last datagram that it acked. The two majorities overlap, so
//! the member notices first.
//!
//! The hard case is an ack from a voter that has accepted or installed a view that we don't know.
//! That view may remove us, so the ack does not count.

use std::time::Duration;

use crate::config::Timing;
use crate::facts::contacts::{Contacts, Record, ShownView};
use crate::member::MemberId;
use crate::seeds::quorum;
use crate::time::Timestamp;
use crate::view::{DigestTag, View};

/// A view change that this member has accepted in Paxos, but not yet installed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    /// The change's digest, as headers carry it.
    pub(crate) tag: DigestTag,
    /// Whether it removes this member, which did not ask to leave.
    pub(crate) removes_me: bool,
}

/// Returns when contact lapses, counting only acks of datagrams sent from `since` on.
//= docs/protocol.md#st-3
pub(crate) fn heard_until(
    view: &View,
    me: &MemberId,
    contacts: &Contacts,
    pending: Option<Pending>,
    since: Timestamp,
) -> Timestamp {
    if votes_itself_out(pending) {
        return Timestamp::ZERO;
    }
    let accepted = pending.map(|p| p.tag);
    // The voter must be in an older view, or in ours with no accepted change that we lack.
    let counts = |shown: ShownView| {
        planted!(NewerAcksCount => if shown.view > view.id() { return true; });
        planted!(OtherAcceptedCounts => if shown.view == view.id() { return true; });
        let agrees = shown.accepted.is_none() || shown.accepted == accepted;
        shown.view < view.id() || shown.view == view.id() && agrees
    };
    let until = |voter: &MemberId| {
        if voter == me {
            return Some(Timestamp::FAR_FUTURE);
        }
        let sent = contacts.get(voter)?.acked(counts)?;
        (sent >= since).then(|| sent + view.timing().member_timeout)
    };
    quorum::lasts_until(view.seats(), view.voters_by_seat().flatten().filter_map(|m| until(&m.id)))
}

fn votes_itself_out(pending: Option<Pending>) -> bool {
    planted!(VictimStaysConnected => return false);
    pending.is_some_and(|p| p.removes_me)
}

/// Tracks whether this member is in contact, and reports each change.
#[derive(Default, Debug)]
pub(crate) struct Isolation {
    until: Timestamp,
    updated_at: Timestamp,
    /// The last moment of contact before the latest update, or else when the first view came.
    last_contact: Timestamp,
    ever_connected: bool,
    is_reported: bool,
}

/// A change of state to report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum IsolationChange {
    /// There is contact for the first time.
    FirstContact,
    /// Contact has lapsed.
    Isolated,
    /// Contact is back.
    Connected,
}

impl Isolation {
    /// The state of a member whose first view was installed at `started_at`.
    pub(crate) fn new(started_at: Timestamp) -> Self {
        Self { updated_at: started_at, last_contact: started_at, ..Self::default() }
    }

    /// Sets when contact lapses. Returns the resulting change of state, if any.
    pub(crate) fn update(
        &mut self,
        now: Timestamp,
        until: Timestamp,
        timing: &Timing,
    ) -> Option<IsolationChange> {
        // `until` jumps into the past when a view removes the voter whose acks gave us contact. The
        // isolation starts only now, so the rules that wait for a long one must not apply yet.
        self.last_contact = self.last_contact.max(self.until.min(now));
        (self.until, self.updated_at) = (until, now);
        if self.is_reported && self.runs_out(now, timing) {
            // An old ack came late. Stay isolated, or the state would flap with each lost packet.
            self.until = until.min(now);
        }
        if self.is_connected(now) {
            if !std::mem::replace(&mut self.ever_connected, true) {
                return Some(IsolationChange::FirstContact);
            }
            return std::mem::take(&mut self.is_reported).then_some(IsolationChange::Connected);
        }
        (self.ever_connected && !std::mem::replace(&mut self.is_reported, true))
            .then_some(IsolationChange::Isolated)
    }

    /// Whether there ever was contact.
    pub(crate) const fn ever_connected(&self) -> bool {
        self.ever_connected
    }

    /// Whether contact is certain at `now`.
    pub(crate) fn is_connected(&self, now: Timestamp) -> bool {
        self.until > now
    }

    /// For how long there has been no contact; zero while there is.
    pub(crate) fn lasted(&self, now: Timestamp) -> Duration {
        now.since(self.until.max(self.last_contact))
    }

    /// Whether contact lapses within T/4, which is the time to request acks explicitly.
    //= docs/protocol.md#st-3
    pub(crate) fn runs_out(&self, now: Timestamp, timing: &Timing) -> bool {
        self.until <= now + timing.member_timeout / 4
    }

    /// Returns when to update next: every `request_every` during the last T/4, and when contact lapses.
    pub(crate) fn poll_timeout(&self, timing: &Timing, request_every: Duration) -> Option<Timestamp> {
        if !self.ever_connected || self.is_reported || self.until == Timestamp::FAR_FUTURE {
            return None;
        }
        let runs_out = self.until - timing.member_timeout / 4;
        Some(runs_out.max(self.updated_at + request_every).min(self.until))
    }
}

/// Returns the names of the members that we heard within `span`, and of those that heard us.
pub(crate) fn heard(
    view: &View,
    me: &MemberId,
    contacts: &Contacts,
    now: Timestamp,
    span: Duration,
) -> (Vec<String>, Vec<String>) {
    let names = |holds: &dyn Fn(&Record) -> bool| {
        let indices =
            (0..view.len()).filter(|index| holds(contacts.at(*index)) && contacts.at(*index).id() != *me);
        indices.map(|index| view.at(index).member.name.clone()).collect()
    };
    let from = names(&|r| r.real_last_contact().is_some_and(|at| now.since(at) <= span));
    let by = names(&|r| r.acked(|_| true).is_some_and(|sent| now.since(sent) <= span));
    (from, by)
}

#[cfg(test)]
mod tests;
