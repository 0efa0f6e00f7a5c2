//! Collects crash signals, which the network gives long before a timeout would expire.
//!
//! Each member holds an idle *watch connection* to its successor in the ring. The signals are that
//! this connection breaks, or that a datagram causes an ICMP error.
//!
//! A signal alone proves nothing: middleboxes drop idle connections, and ICMP errors can be forged.
//! So it only starts a *probe*, a request on a new connection, whose outcome is evidence.
//!
//! A watch connection starts with a handshake that identifies the process at the other end. If
//! the kernel there later closes it, that can be [proof of death](crate::model::proof). This member then
//! passes the proof to the coordinator, in its accusation of the successor.

use std::time::Duration;

use crate::evidence::{Finding, ProbeOutcome};
use crate::facts::Facts;
use crate::health::heartbeat_request::{check_target, finding};
use crate::health::peers::{CrashProbe, Peer, Peers};
use crate::io::outbox::Outbox;
use crate::io::{ProbeId, WatchId};
use crate::member::MemberId;
use crate::model::proof::{NoProof, WatchEnd, WatchReport};
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;

/// Maximum number of concurrent probes. It covers most mass failures, but keeps forged ICMP errors
/// from making a member connect to a whole large cluster.
const PROBES_MAX: usize = 64;

/// Delays between the retries of a probe that was reset.
///
/// A kernel closes a killed process's connections before its listener, and resets those that it
/// accepted in between. So the first retry usually finds the port closed.
const RETRY_DELAYS_MS: [u64; 7] = [0, 1, 2, 4, 8, 16, 32];

/// The watched member and the connection to it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Watched {
    member: MemberId,
    /// `None` while it waits to be opened again.
    watch: Option<WatchId>,
    reopen_at: Timestamp,
}

/// The watch connection, and the probes that crash signals have started.
#[derive(Debug, Default)]
pub(super) struct CrashSignals {
    watched: Option<Watched>,
    probes: SmallMap<ProbeId, CrashProbe>,
    /// What ended watch connections prove about members that have not responded since.
    proofs: SmallMap<MemberId, Result<(), NoProof>>,
}

impl CrashSignals {
    /// Points the watch connection at `subject`, and reopens it when that is due.
    //= docs/protocol.md#fd-29
    pub(super) fn follow(&mut self, facts: &Facts, subject: Option<MemberId>, out: &mut Outbox) {
        if self.watched.map(|w| w.member) != subject {
            if let Some(watch) = self.watched.and_then(|w| w.watch) {
                out.stop_watch(watch);
            }
            self.watched = subject.map(|member| Watched { member, watch: None, reopen_at: facts.now });
        }
        let Some(watched) = &mut self.watched else { return };
        if watched.watch.is_none()
            && facts.now >= watched.reopen_at
            && let Some(member) = facts.view.member(&watched.member)
        {
            watched.watch = Some(out.start_watch(member.endpoint.check_addr, member.id));
        }
    }

    /// The member to which a watch connection is open, or being opened.
    pub(super) fn connected_to(&self) -> Option<MemberId> {
        self.watched.filter(|w| w.watch.is_some()).map(|w| w.member)
    }

    /// Returns the member that must respond to the handshake of `watch`.
    pub(super) fn handshake_of(&self, watch: WatchId) -> Option<MemberId> {
        self.watched.filter(|w| w.watch == Some(watch)).map(|w| w.member)
    }

    /// What this member's own watch connection proves about the death of `member`.
    pub(super) fn proof(&self, member: &MemberId) -> Result<(), NoProof> {
        self.proofs.get(member).copied().unwrap_or(Err(NoProof::Unreported))
    }

    /// Records the end of a watch connection. Returns the member if it may have crashed.
    //= docs/protocol.md#fd-29
    pub(super) fn handle_watch_ended(
        &mut self,
        facts: &Facts,
        watch: WatchId,
        report: WatchReport,
    ) -> Option<MemberId> {
        let watched = self.watched.as_mut().filter(|w| w.watch == Some(watch))?;
        watched.watch = None;
        watched.reopen_at = facts.now + facts.timing().heartbeat_interval;
        let proof = report.proof;
        // A failed attempt to reopen must not hide how the connection before it ended.
        if proof != Err(NoProof::NoHandshake) || !self.proofs.contains_key(&watched.member) {
            self.proofs.insert(watched.member, proof);
        }
        match report.end {
            WatchEnd::Broken | WatchEnd::Refused => Some(watched.member),
            // A leaver announces itself, and the member timeout covers an unreachable host.
            WatchEnd::Goodbye | WatchEnd::Failed => None,
        }
    }

    /// Probes `member`, at most once per heartbeat interval.
    pub(super) fn probe(&mut self, facts: &Facts, peers: &mut Peers, member: MemberId, out: &mut Outbox) {
        let peer = peers.of_mut(member);
        let is_probing = self.is_probing(&member);
        // The rate limit guards against forged signals, so proof of death bypasses it.
        if !is_probing && self.has_room() && (facts.now >= peer.next_probe_at || self.proof(&member).is_ok())
        {
            peer.next_probe_at = facts.now + facts.timing().heartbeat_interval;
            self.connect(facts, CrashProbe { member, resets: 0 }, out);
        }
    }

    fn has_room(&self) -> bool {
        self.probes.len() < PROBES_MAX
    }

    pub(super) fn is_probing(&self, member: &MemberId) -> bool {
        self.probes.values().any(|probe| probe.member == *member)
    }

    /// Opens a probe's connection, unless too many are open or the member already has one.
    pub(super) fn connect(&mut self, facts: &Facts, probe: CrashProbe, out: &mut Outbox) {
        if !self.has_room() || self.is_probing(&probe.member) {
            return;
        }
        let Some(target) = check_target(facts, &probe.member) else { return };
        let id = out.start_probe(target, facts.timing().check_timeout);
        self.probes.insert(id, probe);
    }

    /// Returns the probed member and the finding, or `None` if the probe was started elsewhere.
    //= docs/protocol.md#fd-29
    pub(super) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        peers: &mut Peers,
        id: ProbeId,
        outcome: ProbeOutcome,
    ) -> Option<(MemberId, Option<Finding>)> {
        let CrashProbe { member, resets } = self.probes.remove(&id)?;
        if outcome == ProbeOutcome::Reset
            && let Some(pause) = RETRY_DELAYS_MS.get(resets)
        {
            let at = facts.now + Duration::from_millis(*pause);
            peers.of_mut(member).probe_retry = Some((at, CrashProbe { member, resets: resets + 1 }));
        }
        if outcome == ProbeOutcome::Ok
            && let Some(watched) = self.watched.as_mut().filter(|w| w.member == member)
        {
            watched.reopen_at = watched.reopen_at.min(facts.now);
        }
        // The process has responded, even if it is sick, so any proof of death was wrong.
        if matches!(outcome, ProbeOutcome::Ok | ProbeOutcome::Sick | ProbeOutcome::Joining) {
            self.proofs.remove(&member);
        }
        Some((member, finding(facts, outcome)))
    }

    /// Returns when to reopen the watch connection or retry a probe.
    pub(super) fn poll_timeout(&self, peers: &Peers) -> Option<Timestamp> {
        let reopen = self.watched.filter(|w| w.watch.is_none()).map(|w| w.reopen_at);
        peers.iter().filter_map(|(_, peer)| peer.probe_retry).map(|(at, _)| at).chain(reopen).min()
    }

    /// Drops the connections and proofs of removed members.
    pub(super) fn handle_view_installed(&mut self, facts: &Facts, out: &mut Outbox) {
        self.probes.retain(|id, probe| {
            let stays = facts.view.contains(&probe.member);
            if !stays {
                out.stop_probe(*id);
            }
            stays
        });
        self.proofs.retain(|member, _| facts.view.contains(member));
        let gone = self.watched.is_some_and(|w| !facts.view.contains(&w.member));
        if gone {
            self.follow(facts, None, out);
        }
    }
}

/// Takes the probes whose retry is due.
//= docs/protocol.md#fd-29
pub(super) fn take_due(now: Timestamp, peers: &mut Peers) -> Vec<CrashProbe> {
    let due = |(_, peer): (&MemberId, &mut Peer)| {
        peer.probe_retry.take_if(|(at, _)| *at <= now).map(|(_, probe)| probe)
    };
    peers.iter_mut().filter_map(due).collect()
}

#[cfg(test)]
mod tests;
