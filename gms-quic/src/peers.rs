//! The connection state of each peer address: dialling, connected, or backing off after a failure.
//!
//! Each address has at most one active *link*, a long-lived QUIC connection. Messages queue here
//! while it is dialled. During a backoff, datagrams are dropped, but a frame (a reliable message)
//! or a watcher (a task that monitors the link for a crash) dials at once.
//!
//! If two members dial each other at the same time, both must keep the same link. They keep the one
//! with the lower rank, a random value that both ends derive from its TLS session. In any other
//! case, a second link means that the peer has lost the first or that one end has a new certificate, so
//! the new one wins.

use std::collections::BTreeMap;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::SendFailure;
use tokio::sync::{Notify, oneshot};

use crate::close_code::CloseCode;
use crate::end::LinkEnd;
use crate::limits::{BACKOFF_ENTRIES_MAX, BACKOFF_MAX, BACKOFF_MIN, WAITING_DATAGRAMS_MAX};
use crate::link::Link;
use crate::outbox::QueuedFrame;
use crate::tcp_access::TcpAccess;

/// The messages and watchers that wait for a dial to finish.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) datagrams: Vec<Bytes>,
    pub(crate) frames: Vec<QueuedFrame>,
    pub(crate) watchers: Vec<oneshot::Sender<Result<Arc<Link>, SendFailure>>>,
}

/// The connection state of one address.
#[derive(Debug)]
enum Peer {
    /// A dial is in progress.
    Dialling { waiting: Waiting, dial: Arc<Dial>, failures: u32 },
    /// This link is active.
    Linked(Arc<Link>),
    /// The last dial failed. Datagrams trigger no new one before `until`.
    Backoff { failures: u32, until: Timestamp },
}

/// Signals to the task that dials.
#[derive(Debug, Default)]
pub(crate) struct Dial {
    /// An ICMP error reported that the peer's port is closed.
    pub(crate) refused: Notify,
    /// Stop waiting for the peer to dial us: a frame is queued, or the peer has connected.
    pub(crate) hurry: Notify,
    /// The peer's own dial has succeeded.
    pub(crate) overtaken: Notify,
    /// Whether the last dial to this address failed.
    pub(crate) is_retry: bool,
}

/// A message or watcher that needs a link.
#[derive(Debug)]
pub(crate) enum Item {
    Datagram(Bytes),
    Frame(QueuedFrame),
    Watcher(oneshot::Sender<Result<Arc<Link>, SendFailure>>),
}

impl Dial {
    /// Ends the wait for the peer to dial if `item` is a frame, whose sender waits for the result.
    fn handle_item(&self, item: &Item) {
        if matches!(item, Item::Frame(_)) {
            self.hurry.notify_one();
        }
    }
}

/// The result of [`Peers::offer`].
#[derive(Debug)]
pub(crate) enum Offered {
    /// A link exists, and the caller must send the item on it.
    Linked(Arc<Link>, Item),
    /// The item is queued for a dial in progress.
    Waits,
    /// The item is queued, and the caller must dial.
    Dials(Arc<Dial>),
    /// The datagram was dropped, because the queue is full or the address is in backoff.
    Dropped,
}

/// All connections of a transport.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    by_addr: BTreeMap<SocketAddr, Peer>,
    links: BTreeMap<u64, Arc<Link>>,
    in_backoff: usize,
    /// The source of each incoming handshake that is under way, by serial number.
    pub(crate) accepting: BTreeMap<u64, SocketAddr>,
}

impl Peers {
    /// Returns the link for `item`, or queues the item until there is one.
    pub(crate) fn offer(&mut self, now: Timestamp, to: SocketAddr, item: Item) -> Offered {
        let failures = match self.by_addr.get_mut(&to) {
            Some(Peer::Linked(link)) => return Offered::Linked(Arc::clone(link), item),
            Some(Peer::Dialling { waiting, dial, .. }) => {
                dial.handle_item(&item);
                return waiting.add(item);
            }
            Some(Peer::Backoff { until, .. }) if *until > now && matches!(item, Item::Datagram(_)) => {
                return Offered::Dropped;
            }
            Some(Peer::Backoff { failures, .. }) => *failures,
            None => 0,
        };
        let dial = Arc::new(Dial { is_retry: failures > 0, ..Dial::default() });
        dial.handle_item(&item);
        let mut waiting = Waiting::default();
        let _ = waiting.add(item);
        self.set(to, Peer::Dialling { waiting, dial: Arc::clone(&dial), failures });
        Offered::Dials(dial)
    }

    /// Registers a new link. Returns the items that waited, and the link that is now active.
    ///
    /// Opposite dials count as simultaneous if this one `started` before the other was `overlap` old,
    /// however long it then took.
    pub(crate) fn link(
        &mut self,
        started: Timestamp,
        link: &Arc<Link>,
        overlap: Duration,
    ) -> (Waiting, Arc<Link>) {
        self.links.insert(link.serial, Arc::clone(link));
        let peer = link.peer;
        match self.by_addr.get(&peer) {
            // Equal ranks mean that we dialled ourselves, and hold both ends of one connection.
            Some(Peer::Linked(old)) if old.rank == link.rank => return (Waiting::default(), Arc::clone(old)),
            Some(Peer::Linked(old)) => {
                let old = Arc::clone(old);
                // A link that brings its dialler's new certificate wins, however young the old one is.
                let is_successor =
                    if link.dialled { old.is_outdated() } else { link.has_other_certificate_than(&old) };
                // After simultaneous dials, both sides keep the lower rank. Otherwise the peer has
                // lost the old link.
                let together = old.dialled != link.dialled && started.since(old.since) < overlap;
                let keeps_old = together && !is_successor && old.rank < link.rank;
                let (kept, other) = if keeps_old { (&old, link) } else { (link, &old) };
                other.set_end(if together || is_successor { LinkEnd::Replaced } else { LinkEnd::Broken });
                // The side that dialled the losing link closes it, after a grace period.
                if other.dialled {
                    other.retired.notify_one();
                }
                let kept = Arc::clone(kept);
                self.set(peer, Peer::Linked(Arc::clone(&kept)));
                return (Waiting::default(), kept);
            }
            Some(Peer::Dialling { .. } | Peer::Backoff { .. }) | None => {}
        }
        let waiting = match self.set(peer, Peer::Linked(Arc::clone(link))) {
            // Wake our dial task if it still waits for the peer, which has now connected.
            Some(Peer::Dialling { waiting, dial, .. }) => {
                dial.hurry.notify_one();
                dial.overtaken.notify_one();
                waiting
            }
            _ => Waiting::default(),
        };
        (waiting, Arc::clone(link))
    }

    /// Removes a closed link. Another link to the same address, if any, becomes active.
    pub(crate) fn unlink(&mut self, link: &Link) {
        self.links.remove(&link.serial);
        if !self.is_in_use(link) {
            return;
        }
        let spare =
            self.links.values().rev().find(|other| other.peer == link.peer && other.rank != link.rank);
        match spare.cloned() {
            Some(spare) => {
                // Clear its recorded end, or every new watcher would see it as closed at once.
                spare.reinstate();
                self.set(link.peer, Peer::Linked(spare));
            }
            None => drop(self.by_addr.remove(&link.peer)),
        }
    }

    /// Starts the exponential backoff after a failed dial. Returns the items that waited.
    ///
    /// The backoff counts from the start of the dial. One that timed out has waited long enough,
    /// and a further pause would prolong an outage.
    pub(crate) fn dial_failed(&mut self, started: Timestamp, to: SocketAddr, attempt: &Arc<Dial>) -> Waiting {
        if !self.is_dialling(to, attempt) {
            return Waiting::default();
        }
        let Some(Peer::Dialling { waiting, failures, .. }) = self.by_addr.get_mut(&to) else {
            return Waiting::default();
        };
        let (waiting, failures) = (mem::take(waiting), *failures);
        let backoff = BACKOFF_MIN.saturating_mul(1 << failures.min(10)).min(BACKOFF_MAX);
        self.set(to, Peer::Backoff { failures: failures + 1, until: started + backoff });
        self.prune_backoff(started);
        waiting
    }

    /// Fails a dial in progress, because ICMP reported that the port is closed.
    pub(crate) fn refuse(&self, to: SocketAddr) {
        if let Some(Peer::Dialling { dial, .. }) = self.by_addr.get(&to) {
            dial.refused.notify_one();
        }
    }

    /// Whether this attempt is still needed.
    pub(crate) fn is_dialling(&self, to: SocketAddr, attempt: &Arc<Dial>) -> bool {
        matches!(self.by_addr.get(&to), Some(Peer::Dialling { dial, .. }) if Arc::ptr_eq(dial, attempt))
    }

    pub(crate) fn by_serial(&self, serial: u64) -> Option<Arc<Link>> {
        self.links.get(&serial).cloned()
    }

    /// Finds the TCP credentials of the link that has this password. Peers hold an idle TCP
    /// connection to detect our crash, and authenticate it with a password derived from their link.
    pub(crate) fn tcp_access(&self, password: &[u8; 16]) -> Option<Arc<TcpAccess>> {
        self.links.values().find(|link| link.tcp.is_opened_by(password)).map(|link| Arc::clone(&link.tcp))
    }

    /// Returns the active link to this address.
    pub(crate) fn active(&self, to: SocketAddr) -> Option<&Arc<Link>> {
        if let Some(Peer::Linked(link)) = self.by_addr.get(&to) { Some(link) } else { None }
    }

    /// Returns whether `link` is the active one for its address.
    pub(crate) fn is_in_use(&self, link: &Link) -> bool {
        matches!(self.by_addr.get(&link.peer), Some(Peer::Linked(used)) if used.serial == link.serial)
    }

    /// Returns whether the active link to this address shows our current certificate.
    pub(crate) fn has_current_link(&self, to: SocketAddr) -> bool {
        matches!(self.by_addr.get(&to), Some(Peer::Linked(used)) if !used.is_outdated())
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.links.values()
    }

    /// Closes every connection. The next message to each address makes a new one.
    pub(crate) fn close_links(&self) {
        self.links.values().for_each(|link| link.connection.close(CloseCode::Replaced.code(), b""));
    }

    /// Empties the table, and returns all waiting items and links.
    pub(crate) fn clear(&mut self) -> (Vec<Waiting>, Vec<Arc<Link>>) {
        let waiting = mem::take(&mut self.by_addr).into_values().filter_map(|peer| match peer {
            Peer::Dialling { waiting, .. } => Some(waiting),
            Peer::Linked(_) | Peer::Backoff { .. } => None,
        });
        (waiting.collect(), mem::take(&mut self.links).into_values().collect())
    }

    fn set(&mut self, to: SocketAddr, peer: Peer) -> Option<Peer> {
        let backs_off = |peer: &Peer| usize::from(matches!(peer, Peer::Backoff { .. }));
        self.in_backoff += backs_off(&peer);
        let old = self.by_addr.insert(to, peer);
        self.in_backoff -= old.as_ref().map_or_default(backs_off);
        old
    }

    /// Prunes the expired backoff entries, if there are too many entries.
    fn prune_backoff(&mut self, now: Timestamp) {
        if self.in_backoff > BACKOFF_ENTRIES_MAX {
            self.by_addr.retain(|_, peer| !matches!(peer, Peer::Backoff { until, .. } if *until <= now));
            self.in_backoff =
                self.by_addr.values().filter(|peer| matches!(peer, Peer::Backoff { .. })).count();
        }
    }
}

impl Waiting {
    fn add(&mut self, item: Item) -> Offered {
        match item {
            Item::Datagram(_) if self.datagrams.len() >= WAITING_DATAGRAMS_MAX => {
                return Offered::Dropped;
            }
            Item::Datagram(bytes) => self.datagrams.push(bytes),
            Item::Frame(frame) => self.frames.push(frame),
            Item::Watcher(watcher) => self.watchers.push(watcher),
        }
        Offered::Waits
    }

    /// Fails all waiting frames and watchers. Returns the number of lost datagrams.
    pub(crate) fn fail(self, failure: SendFailure) -> usize {
        for frame in self.frames {
            frame.settle(Err(failure));
        }
        for watcher in self.watchers {
            // The caller may have stopped waiting.
            let _ = watcher.send(Err(failure));
        }
        self.datagrams.len()
    }
}
