//! One record a member: what this one suspects it of, asks it, and has found out. When it was heard stands in its contact record.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::Timing;
use crate::evidence::Reason;
use crate::health::accusations::Accusations;
use crate::health::final_check::FinalCheck;
use crate::health::inquiry::Inquiry;
use crate::health::verdict::VerdictInForce;
use crate::member::MemberId;
use crate::message::AccusationId;
use crate::time::Timestamp;
use crate::view::View;

/// What this member knows and does about the health of one other.
#[derive(Debug)]
pub(super) struct Peer {
    /// The watcher's check of it.
    pub(super) check: Option<Inquiry>,
    /// Why this member suspects it.
    pub(super) suspicion: Option<Suspicion>,
    /// What others accuse it of.
    pub(super) accusations: Accusations,
    /// Whether the application was told that it is suspected, and not yet that it is cleared.
    pub(super) is_announced: bool,
    /// When it was last cleared, until it has been heard for long enough.
    pub(super) clearing: Option<Clearing>,
    /// The final check of it that runs here.
    pub(super) final_check: Option<Box<FinalCheck>>,
    /// The verdict of this member that stands against it.
    pub(super) verdict: Option<VerdictInForce>,
    /// Whether the link to it loses much.
    pub(super) is_link_degraded: bool,
    /// A look at it that was reset: when to repeat it, and how often it was reset.
    pub(super) repeated_look: Option<(Timestamp, Look)>,
    /// From when on a sign of its death brings another look.
    pub(super) look_from: Timestamp,
    /// From when on an accusation begins another final check of it.
    pub(super) accusable_from: Timestamp,
    /// From when on it is accused again because another process answers at its address.
    pub(super) replaceable_from: Timestamp,
    /// From when on it is looked at again because a joiner wants its name.
    pub(super) nameable_from: Timestamp,
    /// Until when its death counts as one with that of its watcher.
    pub(super) unwatched_until: Timestamp,
}

/// What is known of a member of which nothing is.
static NOTHING: Peer = Peer::new();

impl Peer {
    const fn new() -> Self {
        Self {
            check: None,
            suspicion: None,
            accusations: Accusations::new(),
            is_announced: false,
            clearing: None,
            final_check: None,
            verdict: None,
            is_link_degraded: false,
            repeated_look: None,
            look_from: Timestamp::ZERO,
            accusable_from: Timestamp::ZERO,
            replaceable_from: Timestamp::ZERO,
            nameable_from: Timestamp::ZERO,
            unwatched_until: Timestamp::ZERO,
        }
    }

    /// Whether this member suspects it or holds a verdict against it.
    pub(super) const fn is_suspect(&self) -> bool {
        self.suspicion.is_some() || self.verdict.is_some()
    }

    /// Whether there is nothing in it that still matters.
    fn is_blank(&self, now: Timestamp) -> bool {
        let is_checked = self.check.is_some() || self.final_check.is_some() || self.repeated_look.is_some();
        let is_remembered = self.clearing.is_some() || !self.accusations.is_empty();
        let is_told = self.is_announced || self.is_link_degraded;
        let waits = [
            self.look_from,
            self.accusable_from,
            self.replaceable_from,
            self.nameable_from,
            self.unwatched_until,
        ];
        !(self.is_suspect() || is_checked || is_remembered || is_told)
            && waits.into_iter().all(|from| from <= now)
    }

    /// Moves the clocks by a pause of this process: what runs gets more time, and nobody is silent for longer than since `now`.
    fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        self.look_from = self.look_from + pause;
        if let Some(check) = &mut self.check {
            check.move_by(pause);
        }
        if let Some(suspicion) = &mut self.suspicion {
            suspicion.since = now.min(suspicion.since + pause);
        }
        if let Some(clearing) = &mut self.clearing {
            clearing.at = now.min(clearing.at + pause);
        }
        if let Some(check) = &mut self.final_check {
            check.move_by(pause);
        }
        if let Some(verdict) = &mut self.verdict {
            verdict.late_from = verdict.late_from + pause;
        }
    }
}

/// That this member suspects another.
//= docs/protocol.md#fd-32
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspicion {
    pub(super) since: Timestamp,
    pub(super) reason: Reason,
    pub(super) replaced_by: Option<MemberId>,
    pub(super) round: AccusationId,
}

/// That a member was cleared, until it has been heard for long enough.
#[derive(Debug)]
pub(super) struct Clearing {
    pub(super) at: Timestamp,
    /// How often this member's suspicion was cleared by what others saw, since its own contact last lasted.
    pub(super) times: u32,
    /// Begin and end of the own contact that runs.
    pub(super) contact: Option<(Timestamp, Timestamp)>,
    /// Whether it was told that the link is bad.
    pub(super) is_degraded: bool,
}

/// A fresh connection, and how often it was reset before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Look {
    /// Whom it is about.
    pub(super) member: MemberId,
    pub(super) resets: usize,
}

/// When to go through the records next, and what for. A moment may come too early, since contact puts things off, but never too
/// late: going through all records after each message would cost too much.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timers {
    /// To see whether the watched member is silent, and to go on with checks.
    pub(super) watch: Timestamp,
    /// To go on with final checks, or to conclude them.
    pub(super) final_checks: Timestamp,
    /// To see for whom a final check is due.
    pub(super) sweep: Timestamp,
}

impl Default for Timers {
    fn default() -> Self {
        Self { watch: Timestamp::ZERO, final_checks: Timestamp::FAR_FUTURE, sweep: Timestamp::ZERO }
    }
}

/// One record for each member about which anything is known.
#[derive(Debug, Default)]
pub(super) struct Peers {
    records: BTreeMap<MemberId, Peer>,
    pub(super) timers: Timers,
}

impl Peers {
    /// What is known of `id`.
    pub(super) fn of(&self, id: &MemberId) -> &Peer {
        self.records.get(id).unwrap_or(&NOTHING)
    }

    /// The record of `id`, to be changed, if there is one.
    pub(super) fn known(&mut self, id: &MemberId) -> Option<&mut Peer> {
        self.records.get_mut(id)
    }

    /// The record of `id`, to be filled.
    pub(super) fn of_mut(&mut self, id: MemberId) -> &mut Peer {
        self.records.entry(id).or_insert_with(Peer::new)
    }

    /// All records, in the order of ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&MemberId, &Peer)> {
        self.records.iter()
    }

    /// All records, to be changed.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&MemberId, &mut Peer)> {
        self.records.iter_mut()
    }

    /// The members for whose records `holds`.
    pub(super) fn those(&self, holds: impl Fn(&Peer) -> bool) -> Vec<MemberId> {
        self.records.iter().filter(|(_, peer)| holds(peer)).map(|(id, _)| *id).collect()
    }

    /// Whether this member suspects `id` or holds a verdict against it.
    pub(super) fn is_suspect(&self, id: &MemberId) -> bool {
        self.of(id).is_suspect()
    }

    /// Drops the records in which nothing is left: the others are gone through after each message.
    pub(super) fn drop_blank(&mut self, now: Timestamp, timing: &Timing) {
        self.records.retain(|_, peer| {
            peer.accusations.expire(now, timing.member_timeout);
            !peer.is_blank(now)
        });
    }

    /// Drops the records of members that are out, and what they accused others of. Returns the dropped ones.
    pub(super) fn handle_view_installed(&mut self, view: &View) -> Vec<Peer> {
        let dropped = self.records.extract_if(.., |id, _| !view.contains(id)).map(|(_, peer)| peer).collect();
        self.records.values_mut().for_each(|peer| peer.accusations.handle_view_installed(view));
        self.reconsider();
        dropped
    }

    /// Looks anew at whom to watch when time is next believed: suspects, clearings or the view are others.
    pub(super) const fn reconsider(&mut self) {
        self.timers.watch = Timestamp::ZERO;
    }

    /// A final check has something to do at `at`.
    pub(super) fn continue_final_checks(&mut self, at: Timestamp) {
        self.timers.final_checks = self.timers.final_checks.min(at);
    }

    /// This process stood still.
    //= docs/protocol.md#fd-26
    pub(super) fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        self.records.values_mut().for_each(|peer| peer.handle_pause(now, pause));
        self.reconsider();
        if self.timers.final_checks < Timestamp::FAR_FUTURE {
            self.timers.final_checks = now;
        }
    }
}
