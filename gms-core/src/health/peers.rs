//! The health monitor's state for each peer: suspicions, running checks, verdicts and rate limits.
//!
//! A silent peer first gets heartbeat requests from its *watcher*, its predecessor in the ring.
//! Then it is suspected, and the coordinator's *final check* either *clears* it or leaves a
//! verdict. Only peers with recent trouble have a record, so scanning all records is cheap.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::Timing;
use crate::evidence::Reason;
use crate::health::final_check::FinalCheck;
use crate::health::heartbeat_request::HeartbeatRequest;
use crate::health::received_accusations::ReceivedAccusations;
use crate::health::verdict::VerdictInForce;
use crate::member::MemberId;
use crate::message::AccusationId;
use crate::time::Timestamp;
use crate::view::View;

/// What this member knows and does about the health of one other.
#[derive(Debug)]
pub(super) struct Peer {
    /// Our running heartbeat request to it, as its watcher.
    pub(super) check: Option<HeartbeatRequest>,
    /// Why this member suspects it.
    pub(super) suspicion: Option<Suspicion>,
    /// Other members' accusations about it.
    pub(super) accusations: ReceivedAccusations,
    /// Whether the application was told that it is suspected, and not yet that it is cleared.
    pub(super) is_announced: bool,
    /// When it was last cleared, until it has been heard for long enough.
    pub(super) clearing: Option<Clearing>,
    /// The final check of it that runs here.
    pub(super) final_check: Option<Box<FinalCheck>>,
    /// A final check that runs here in advance, after its watcher's hint.
    pub(super) head_start: Option<HeadStart>,
    /// Our verdict that it should be removed.
    pub(super) verdict: Option<VerdictInForce>,
    /// Whether the link to it has high packet loss.
    pub(super) is_link_degraded: bool,
    /// A probe whose connection was reset, and when to retry it.
    pub(super) probe_retry: Option<(Timestamp, CrashProbe)>,
    /// The earliest time at which a crash signal, such as an ICMP error, starts another probe.
    pub(super) next_probe_at: Timestamp,
    /// The earliest time at which an accusation starts another final check.
    pub(super) next_check_at: Timestamp,
    /// The earliest time to suspect it again because another process has its address.
    pub(super) next_address_report_at: Timestamp,
    /// The earliest time to check it again because a joiner wants its name.
    pub(super) next_name_check_at: Timestamp,
    /// A final check that starts before this time assumes that the peer died with its watcher.
    pub(super) unwatched_until: Timestamp,
}

/// Stands in for a peer without a record.
static NOTHING: Peer = Peer::new();

impl Peer {
    const fn new() -> Self {
        Self {
            check: None,
            suspicion: None,
            accusations: ReceivedAccusations::new(),
            is_announced: false,
            clearing: None,
            final_check: None,
            head_start: None,
            verdict: None,
            is_link_degraded: false,
            probe_retry: None,
            next_probe_at: Timestamp::ZERO,
            next_check_at: Timestamp::ZERO,
            next_address_report_at: Timestamp::ZERO,
            next_name_check_at: Timestamp::ZERO,
            unwatched_until: Timestamp::ZERO,
        }
    }

    /// Whether this member suspects it or holds a verdict against it.
    pub(super) const fn is_suspect(&self) -> bool {
        self.suspicion.is_some() || self.verdict.is_some()
    }

    /// Whether any member suspects it, or we check it. It then can't verify another suspect.
    pub(super) fn is_in_question(&self) -> bool {
        let is_checked = self.final_check.is_some() || self.head_start.is_some();
        self.is_suspect() || self.accusations.is_any_in_force() || is_checked
    }

    /// Whether the record can be dropped.
    fn is_blank(&self, now: Timestamp) -> bool {
        let is_checked = self.check.is_some() || self.probe_retry.is_some();
        let is_remembered = self.clearing.is_some() || !self.accusations.is_empty();
        let is_reported = self.is_announced || self.is_link_degraded;
        let waits = [
            self.next_probe_at,
            self.next_check_at,
            self.next_address_report_at,
            self.next_name_check_at,
            self.unwatched_until,
        ];
        !(self.is_in_question() || is_checked || is_remembered || is_reported)
            && waits.into_iter().all(|from| from <= now)
    }

    /// Shifts the times by a pause of this process. Past events move at most to `now`.
    fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        self.next_probe_at = self.next_probe_at + pause;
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

/// This member's own suspicion of a peer.
//= docs/protocol.md#fd-32
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspicion {
    pub(super) since: Timestamp,
    pub(super) reason: Reason,
    /// The other process that was found at the peer's address, if any.
    pub(super) replaced_by: Option<MemberId>,
    /// The id of the accusation in which we send this suspicion.
    pub(super) accusation: AccusationId,
}

/// A final check that no accusation has asked for yet.
#[derive(Debug)]
pub(super) struct HeadStart {
    pub(super) check: Box<FinalCheck>,
    /// The member whose accusation is awaited.
    pub(super) watcher: MemberId,
    /// Older refusals must not decide a later check.
    pub(super) expires_at: Timestamp,
}

/// Records that a peer passed a final check. Kept until we hear the peer steadily.
#[derive(Debug)]
pub(super) struct Clearing {
    pub(super) at: Timestamp,
    /// How often it was cleared while we did not hear it. Repeats lengthen our timeout for it.
    pub(super) times: u32,
    /// The start and end of the current period of steady contact.
    pub(super) contact: Option<(Timestamp, Timestamp)>,
    /// Whether the link was reported as degraded.
    pub(super) is_degraded: bool,
}

/// A test connection that a crash signal caused, and how often it has been reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct CrashProbe {
    pub(super) member: MemberId,
    pub(super) resets: usize,
}

/// When to scan the records next, for each purpose.
///
/// A timer may fire early but never late. Updating it after each message would cost too much.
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

    /// Returns the record of `id`, if it has one.
    pub(super) fn known(&mut self, id: &MemberId) -> Option<&mut Peer> {
        self.records.get_mut(id)
    }

    /// Returns the record of `id`, creating it if needed.
    pub(super) fn of_mut(&mut self, id: MemberId) -> &mut Peer {
        self.records.entry(id).or_insert_with(Peer::new)
    }

    /// All records, in the order of ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&MemberId, &Peer)> {
        self.records.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&MemberId, &mut Peer)> {
        self.records.iter_mut()
    }

    /// Returns the running final checks whose verdicts may remove a member.
    pub(super) fn official_checks(&self) -> impl Iterator<Item = &FinalCheck> {
        self.records
            .values()
            .filter_map(|peer| peer.final_check.as_deref())
            .filter(|check| check.is_official())
    }

    pub(super) fn has_official_check(&self) -> bool {
        self.official_checks().next().is_some()
    }

    /// Returns the members whose records satisfy `holds`.
    pub(super) fn those(&self, holds: impl Fn(&Peer) -> bool) -> Vec<MemberId> {
        self.records.iter().filter(|(_, peer)| holds(peer)).map(|(id, _)| *id).collect()
    }

    /// Whether this member suspects `id` or holds a verdict against it.
    pub(super) fn is_suspect(&self, id: &MemberId) -> bool {
        self.of(id).is_suspect()
    }

    /// Drops empty records, to keep the scan after each message short.
    pub(super) fn drop_blank(&mut self, now: Timestamp, timing: &Timing) {
        self.records.retain(|_, peer| {
            peer.accusations.expire(now, timing.member_timeout);
            !peer.is_blank(now)
        });
    }

    /// Drops the accusations of removed members, and takes their records out. Returns those records.
    pub(super) fn handle_view_installed(&mut self, view: &View) -> Vec<Peer> {
        let dropped = self.records.extract_if(.., |id, _| !view.contains(id)).map(|(_, peer)| peer).collect();
        self.records.values_mut().for_each(|peer| peer.accusations.handle_view_installed(view));
        self.reconsider();
        dropped
    }

    /// Makes the next timeout recompute which member to watch.
    pub(super) const fn reconsider(&mut self) {
        self.timers.watch = Timestamp::ZERO;
    }

    /// Makes sure that the timer for final checks fires by `at`.
    pub(super) fn continue_final_checks(&mut self, at: Timestamp) {
        self.timers.final_checks = self.timers.final_checks.min(at);
    }

    /// Shifts all records by a pause of this process.
    //= docs/protocol.md#fd-26
    pub(super) fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        self.records.values_mut().for_each(|peer| peer.handle_pause(now, pause));
        self.reconsider();
        if self.timers.final_checks < Timestamp::FAR_FUTURE {
            self.timers.final_checks = now;
        }
    }
}
