//! Two-way contact to a majority of the seats: until when it is certain, and whether it has lapsed.
//!
//! A member is in contact as long as holders of a majority of the seats have echoed what it sent within T. Those who vote for
//! its removal for silence have not echoed it for R > T, so both can't be majorities at once: the member knows before the
//! others decide.

use std::time::Duration;

use crate::config::Timing;
use crate::contacts::{Contacts, Record, Shown};
use crate::member::MemberId;
use crate::quorum;
use crate::time::Timestamp;
use crate::view::{DigestTag, View};

/// A change that this member has accepted, as far as isolation is concerned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    /// How heads show that change.
    pub(crate) tag: DigestTag,
    /// Whether it removes this member other than by its own wish.
    pub(crate) removes_me: bool,
}

/// Until when holders of a majority of `view`'s seats are known to have heard what this member sent from `since` on.
///
/// An echo counts if its head shows that the sender has not gone beyond `view`: an older view, or `view` itself with nothing
/// accepted, or with the change accepted here too.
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
    let counts = |shown: Shown| {
        planted!(NewerEchoesCount => if shown.view > view.id() { return true; });
        planted!(OtherAcceptedCounts => if shown.view == view.id() { return true; });
        let is_of_one_mind = shown.accepted.is_none() || shown.accepted == accepted;
        shown.view < view.id() || shown.view == view.id() && is_of_one_mind
    };
    let until = |holder: &MemberId| {
        if holder == me {
            return Some(Timestamp::FAR_FUTURE);
        }
        let sent = contacts.get(holder)?.echoed(counts)?;
        (sent >= since).then(|| sent + view.timing().member_timeout)
    };
    quorum::lasts_until(view.seats(), view.holders().flatten().filter_map(|m| until(&m.id)))
}

fn votes_itself_out(pending: Option<Pending>) -> bool {
    planted!(VictimStaysConnected => return false);
    pending.is_some_and(|p| p.removes_me)
}

/// Follows the state and says when it changes.
#[derive(Debug)]
pub(crate) struct Isolation {
    until: Timestamp,
    updated_at: Timestamp,
    /// When this member came into its first view.
    began: Timestamp,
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
    /// The state of a member whose first view was installed at `began`.
    pub(crate) const fn new(began: Timestamp) -> Self {
        Self { until: Timestamp::ZERO, updated_at: began, began, ever_connected: false, is_reported: false }
    }

    /// Takes a newly computed deadline.
    pub(crate) fn update(
        &mut self,
        now: Timestamp,
        until: Timestamp,
        timing: &Timing,
    ) -> Option<IsolationChange> {
        (self.until, self.updated_at) = (until, now);
        if self.is_reported && self.runs_out(now, timing) {
            // An old echo came late. The next lost packet would end such contact, and the application would see it come and go.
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
        now.since(self.until.max(self.began))
    }

    /// Whether contact lapses within T/4 unless more is echoed: the time to ask for echoes, as some may be lost.
    //= docs/protocol.md#st-3
    pub(crate) fn runs_out(&self, now: Timestamp, timing: &Timing) -> bool {
        self.until <= now + timing.member_timeout / 4
    }

    /// When to compute anew: after each `ask_every` while contact runs out, and when it lapses.
    pub(crate) fn poll_timeout(&self, timing: &Timing, ask_every: Duration) -> Option<Timestamp> {
        if !self.ever_connected || self.is_reported || self.until == Timestamp::FAR_FUTURE {
            return None;
        }
        let runs_out = self.until - timing.member_timeout / 4;
        Some(runs_out.max(self.updated_at + ask_every).min(self.until))
    }
}

/// Names of the members heard within `span`, and of those that showed within it that they heard this one.
pub(crate) fn heard(
    view: &View,
    me: &MemberId,
    contacts: &Contacts,
    now: Timestamp,
    span: Duration,
) -> (Vec<String>, Vec<String>) {
    let names = |holds: &dyn Fn(&Record) -> bool| {
        let places =
            (0..view.len()).filter(|place| holds(contacts.at(*place)) && contacts.at(*place).id() != *me);
        places.map(|place| view.at(place).member.name.clone()).collect()
    };
    let from = names(&|r| r.contact_unmoved().is_some_and(|at| now.since(at) <= span));
    let by = names(&|r| r.echoed(|_| true).is_some_and(|sent| now.since(sent) <= span));
    (from, by)
}

#[cfg(test)]
mod tests;
