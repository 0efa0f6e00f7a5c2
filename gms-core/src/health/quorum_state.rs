//! Tracks whether this member has a quorum, and derives its lease: the right to act for the
//! cluster.
//!
//! A member is *in contact* while a majority of the voters has acked something that it sent within
//! the member timeout (T). Otherwise it is *isolated*. A lease needs contact, and also the end of
//! the *startup grace period*, in which a new cluster waits for an earlier one's leases to expire.
//! Acks normally ride on heartbeats. The owner of a role (a job or lock) requests extra ones, so
//! that its lease survives a short outage.
//!
//! The hard case is a clock that stops, as while a virtual machine migrates. Expired acks then seem
//! fresh. Each ack says how long the peer held it, which reveals the missing time.

use std::sync::Arc;
use std::time::Duration;

use crate::event::{ContactReport, Event, LeaseStatus, ViewChange};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::isolation::{self, Isolation, IsolationChange, Pending};
use crate::health::lease::Leases;
use crate::health::quorum_watch::{self, QuorumWatch};
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::time::Timestamp;

/// This member's contact with the majority, and its lease.
#[derive(Debug)]
pub(crate) struct QuorumState {
    isolation: Isolation,
    /// Whether contact has lapsed without an event so far.
    is_lapse_untold: bool,
    leases: Leases,
    quorum: QuorumWatch,
    /// Whether the startup grace period was still running at the last timeout.
    is_in_grace_period: bool,
    /// Until when leases may last in the cluster that this replica has left for the present one.
    pub(crate) former_leases_end: Timestamp,
    /// When a stopped clock was last detected. Acks of earlier datagrams don't count.
    acks_count_from: Timestamp,
    /// The earliest time to request acks again. `None` unless this member owns a role.
    renews_from: Option<Timestamp>,
}

impl QuorumState {
    /// Creates the state of a member that has just installed its first view.
    pub(crate) fn new(now: Timestamp) -> Self {
        Self {
            isolation: Isolation::new(now),
            is_lapse_untold: false,
            leases: Leases::default(),
            quorum: QuorumWatch::default(),
            is_in_grace_period: true,
            former_leases_end: Timestamp::ZERO,
            acks_count_from: Timestamp::ZERO,
            renews_from: None,
        }
    }

    /// Whether there ever was contact with a majority. Only then does the application see the join.
    //= docs/protocol.md#st-5
    pub(crate) const fn has_joined(&self) -> bool {
        self.isolation.ever_connected()
    }

    /// Whether there is contact at `now`.
    pub(crate) fn is_connected(&self, now: Timestamp) -> bool {
        self.isolation.is_connected(now)
    }

    /// For how long there has been no contact.
    pub(crate) fn alone_for(&self, now: Timestamp) -> Duration {
        self.isolation.lasted(now)
    }

    /// The right to act, if this member has it.
    pub(crate) fn lease(&self, now: Timestamp) -> Option<LeaseStatus> {
        self.leases.current(now)
    }

    /// Whether this member gets a lease once a majority of the voters acks it.
    fn may_get_lease(&self, facts: &Facts) -> bool {
        facts.now >= facts.startup_grace_ends.max(self.former_leases_end)
            && facts.is_established
            && !facts.leaving
    }

    /// Whether acks are urgent: contact is lost or about to lapse, or a lease only lacks acks.
    pub(crate) fn needs_acks(&self, facts: &Facts) -> bool {
        let may_act = self.may_get_lease(facts);
        self.isolation.runs_out(facts.now, facts.timing()) || may_act && self.lease(facts.now).is_none()
    }

    /// Records whether this member owns a role now.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts) {
        let owns = facts.view.roles_of(facts.me.id).next().is_some();
        self.renews_from = owns.then(|| self.renews_from.unwrap_or(facts.now));
    }

    /// Whether this member is an owner that waits for fresher acks.
    pub(crate) fn renews(&self, facts: &Facts) -> bool {
        self.renews_from.is_some() && self.stale_at(facts).is_some_and(|at| at <= facts.now)
    }

    /// When an owner asks for acks next.
    pub(crate) fn renewal_at(&self, facts: &Facts) -> Option<Timestamp> {
        Some(self.renews_from?.max(self.stale_at(facts)?))
    }

    /// Whether an owner is to ask for acks now; if so, plans the next time.
    pub(crate) fn is_renewal_due(&mut self, facts: &Facts) -> bool {
        let is_due = self.renewal_at(facts).is_some_and(|at| at <= facts.now);
        if is_due {
            self.renews_from = Some(facts.now + facts.timing().member_timeout / 20);
        }
        is_due
    }

    /// Returns when an owner has used 0.15 T of its lease, and should renew it.
    ///
    /// A fresh lease lasts T. If an outage of 0.55 T starts just before the renewal, and the next
    /// request follows T/20 later, T/4 of the lease is still left. With heartbeats alone, the owner
    /// could already have used 0.4 T when the outage starts.
    //= docs/protocol.md#st-3
    fn stale_at(&self, facts: &Facts) -> Option<Timestamp> {
        let lease = self.lease(facts.now).filter(|lease| lease.until < Timestamp::FAR_FUTURE)?;
        Some(lease.until - facts.timing().member_timeout * 17 / 20)
    }

    /// Recomputes contact and the lease, and reports changes.
    //= docs/protocol.md#st-3
    pub(crate) fn update(&mut self, facts: &mut Facts, pending: Option<Pending>, out: &mut Outbox) {
        let heard_until =
            |since| isolation::heard_until(&facts.view, &facts.me.id, &facts.contacts, pending, since);
        let in_contact_until = heard_until(self.acks_count_from);
        let lease_until = heard_until(self.may_act_from(facts));
        let change = self.isolation.update(facts.now, in_contact_until, facts.timing());
        facts.isolated = !self.isolation.is_connected(facts.now);
        if facts.is_cut_off() {
            facts.cut_off_at = Some(facts.now);
        }
        let may_act = self.may_get_lease(facts) && !facts.isolated;
        if change == Some(IsolationChange::Connected) {
            facts.regained_at = Some(facts.now);
        }
        if let Some(change) = self.news(facts, change) {
            out.event(event_of(facts, change));
            if change == IsolationChange::FirstContact {
                out.event(Event::ViewInstalled(Arc::new(ViewChange::first(&facts.view))));
            }
        }
        if self.has_joined() {
            let lease_until = if may_act { lease_until } else { Timestamp::ZERO };
            let out = if facts.is_members_only { &mut Outbox::default() } else { out };
            // A lease keeps its first token, which a lift has made useless.
            if self.lease(facts.now).is_some_and(|lease| lease.token.0 <= facts.view.epoch) {
                self.leases.update(facts.now, Timestamp::ZERO, facts.view.token(), out);
            }
            self.leases.update(facts.now, lease_until, facts.view.token(), out);
        }
    }

    /// Returns the change of contact that the application should learn now.
    ///
    /// While the voters change and let a leaver go, too few of their acks may count for it. It has
    /// no lease any more, so that is trouble only if they fall silent too.
    fn news(&mut self, facts: &Facts, change: Option<IsolationChange>) -> Option<IsolationChange> {
        let was_untold = std::mem::take(&mut self.is_lapse_untold);
        if change == Some(IsolationChange::Isolated) || was_untold && change.is_none() {
            self.is_lapse_untold =
                facts.leaving && quorum_watch::hears_majority(facts, facts.timing().member_timeout / 2);
            return (!self.is_lapse_untold).then_some(IsolationChange::Isolated);
        }
        if was_untold { None } else { change }
    }

    /// Reports a lost or regained quorum. `missing` names the voters that a stuck proposal lacks.
    //= docs/protocol.md#vw-16
    pub(crate) fn watch_quorum(&mut self, facts: &mut Facts, missing: Option<&[MemberId]>, out: &mut Outbox) {
        // Half of T: a member that is cut off stops hearing well before it becomes isolated.
        facts.hears_majority = quorum_watch::hears_majority(facts, facts.timing().member_timeout / 2);
        if self.has_joined()
            && let Some(event) = self.quorum.update(facts, missing)
        {
            out.event(event);
        }
    }

    /// Returns the earliest send time whose ack counts for a lease.
    //= docs/protocol.md#st-7
    fn may_act_from(&self, facts: &Facts) -> Timestamp {
        planted!(OldAcksEndGrace => return self.acks_count_from);
        facts.startup_grace_ends.max(self.acks_count_from)
    }

    /// Returns whether an ack shows that our clock stopped. If so, voids all earlier acks.
    //= docs/protocol.md#fd-26
    pub(crate) fn check_clock(&mut self, facts: &Facts, contact: &Contact, out: &mut Outbox) -> bool {
        planted!(StoppedClockUnnoticed => return false);
        // `sent` is when we sent the acked datagram. `uncounted` is the time that our clock missed.
        let proof = contact.proof.filter(|proof| proof.sent >= self.acks_count_from);
        let uncounted = proof.map_or_default(|proof| proof.uncounted);
        let has_stopped = uncounted > facts.timing().request_interval();
        if has_stopped {
            self.acks_count_from = facts.now;
            out.event(Event::Paused { lasted: uncounted });
        }
        has_stopped
    }

    /// Records that the time for which [`QuorumState::poll_timeout`] asked has come.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts) {
        self.is_in_grace_period &= facts.now < facts.startup_grace_ends;
    }

    /// Returns when to call [`QuorumState::update`]: contact runs out, or the grace period ends.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        let grace_ends = self.is_in_grace_period.then_some(facts.startup_grace_ends);
        // If the voters are only slow, requests from a thousand members would overload them.
        //= docs/protocol.md#lv-8
        let is_patient = facts.is_non_voter_in_large_view() && self.renews_from.is_none();
        let timing = facts.timing();
        let request_every = if is_patient { timing.member_timeout / 8 } else { timing.request_interval() };
        [self.isolation.poll_timeout(timing, request_every), grace_ends].into_iter().flatten().min()
    }
}

fn event_of(facts: &Facts, change: IsolationChange) -> Event {
    let report = |span| {
        let (heard_from, heard_by) =
            isolation::heard(&facts.view, &facts.me.id, &facts.contacts, facts.now, span);
        ContactReport { heard_from, heard_by }
    };
    let timeout = facts.timing().member_timeout;
    match change {
        // We become isolated less than T after the network fails. A report on the whole last T
        // would list members that we heard only before the failure.
        IsolationChange::Isolated => Event::Isolated(report(timeout / 2)),
        IsolationChange::Connected => Event::Connected(report(timeout)),
        IsolationChange::FirstContact => Event::Joined { view: Arc::clone(&facts.view) },
    }
}
