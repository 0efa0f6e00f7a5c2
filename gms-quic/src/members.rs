//! What the transport knows about the members of the last view, by their addresses.
//!
//! Links come and go, as at each renewal of a certificate. So this knowledge belongs to a member's
//! *incarnation*, its id, and ends when that leaves the view. The next process at the address may differ.
//!
//! **Whether TCP works.** A new link needs two round trips to find that out, and a member may die sooner.
//!
//! **Whether the address is hushed.** Without TCP, a check needs ICMP errors as evidence of a crash. Linux
//! sends a host six of them, and then one a second. Heartbeats and quinn's paired resends would use them
//! up. So after "port unreachable", the shared socket briefly sends that address nothing. Checks have their
//! own sockets. The error may be false, so any sign of life ends the hush, and the next one must wait.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gms_core::Timestamp;
use gms_core::config::CrashDetection;
use gms_core::member::{Member, canonical};
use gms_core::view::View;

use crate::limits::HUSH_MAX;

/// The knowledge of one transport.
#[derive(Debug, Default)]
pub(crate) struct Members(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    view: Option<Arc<View>>,
    known: BTreeMap<SocketAddr, Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// Whether it has answered over TCP on an earlier link.
    has_open_tcp: bool,
    hush: Option<Hush>,
}

#[derive(Clone, Copy, Debug)]
struct Hush {
    ends: Timestamp,
    /// No other hush starts before this.
    next_from: Timestamp,
}

/// The addresses that have lost or got an incarnation. A restart within one view does both.
#[derive(Debug, Default)]
pub(crate) struct Turnover {
    pub(crate) departed: BTreeSet<SocketAddr>,
    pub(crate) arrived: BTreeSet<SocketAddr>,
}

impl Members {
    /// Switches to `view`, and forgets those who have departed.
    pub(crate) fn install(&self, view: &Arc<View>) -> Turnover {
        let Some(old) = self.table().view.clone() else {
            self.table().view = Some(Arc::clone(view));
            return Turnover::default();
        };
        // Each packet needs the lock, so the views are compared without it.
        let turnover = Turnover { departed: only_in(&old, view), arrived: only_in(view, &old) };
        let mut table = self.table();
        table.view = Some(Arc::clone(view));
        table.known.retain(|addr, _| !turnover.departed.contains(addr));
        turnover
    }

    pub(crate) fn contains(&self, at: SocketAddr) -> bool {
        self.table().member_at(at).is_some()
    }

    pub(crate) fn has_open_tcp(&self, at: SocketAddr) -> bool {
        self.table().known.get(&at).is_some_and(|known| known.has_open_tcp)
    }

    pub(crate) fn set_open_tcp(&self, at: SocketAddr, is_open: bool) {
        if let Some(known) = self.table().member_at(at) {
            known.has_open_tcp = is_open;
        }
    }

    /// Hushes the member at `at`, unless it was hushed within a member timeout.
    //= docs/protocol.md#wr-33
    pub(crate) fn hush(&self, now: Timestamp, at: SocketAddr) {
        let mut table = self.table();
        let Some(timing) = table.view.as_ref().map(|view| view.timing().clone()) else { return };
        // A strict cluster needs no errors, and starts no check that would expose a false one.
        if timing.crash_detection == CrashDetection::Strict {
            return;
        }
        let Some(known) = table.member_at(at) else { return };
        if known.hush.is_none_or(|last| last.next_from <= now) {
            // At any timing, a false error costs at most one heartbeat.
            let span = HUSH_MAX.min(timing.heartbeat_interval);
            known.hush = Some(Hush { ends: now + span, next_from: now + timing.member_timeout });
        }
    }

    pub(crate) fn is_hushed(&self, now: Timestamp, at: SocketAddr) -> bool {
        self.table().known.get(&at).and_then(|known| known.hush).is_some_and(|hush| now < hush.ends)
    }

    /// Notes that a packet has come from `at`. It need not be authentic, because it only ends a hush.
    pub(crate) fn note_heard(&self, at: SocketAddr) {
        if let Some(Known { hush: Some(hush), .. }) = self.table().known.get_mut(&at) {
            hush.ends = Timestamp::ZERO;
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Returns the entry for `at` if a member is there, so that strangers can't fill the table.
    fn member_at(&mut self, at: SocketAddr) -> Option<&mut Known> {
        let is_member = self.known.contains_key(&at)
            || self.view.as_ref()?.records().flat_map(addresses).any(|addr| addr == at);
        is_member.then(|| self.known.entry(at).or_default())
    }
}

/// Returns the addresses of the members of `view` that `other` lacks.
fn only_in(view: &View, other: &View) -> BTreeSet<SocketAddr> {
    view.records().filter(|member| !other.contains(&member.id)).flat_map(addresses).collect()
}

fn addresses(member: &Member) -> [SocketAddr; 2] {
    [member.endpoint.addr, member.endpoint.check_addr].map(canonical)
}
