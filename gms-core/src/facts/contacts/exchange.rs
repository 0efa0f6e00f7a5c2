//! Tracks the sequence numbers and acks exchanged with one peer.
//!
//! Our *lease*, the right to act for the cluster, depends on when peers last heard us. To learn
//! that without comparing clocks, we number our datagrams and remember their send times. The peer's
//! headers carry an [`Ack`]: the newest number that it received, and how long ago. That also
//! gives the round trip and the packet loss.
//!
//! The hard case is a peer with a newer view than ours. That view may remove us, so the peer's acks
//! count for our lease only once we have caught up. We therefore keep the newest ack for each of
//! several states that the peer has [`ShownView`].

use std::time::Duration;

use crate::message::{Ack, Flags, Header};
use crate::time::Timestamp;
use crate::view::{DigestTag, ViewId};

use super::links::Link;

/// Number of send times kept. At the default of five heartbeats per member timeout, plus requests
/// and responses, they cover more than that timeout.
const SENT_MEMORY: usize = 32;
/// Allowance for scheduling delays. A datagram counts as lost after two slow round trips plus this.
const TRANSIT_MARGIN: Duration = Duration::from_millis(20);
/// Lower bound on the ratio of two clocks' rates, if each is off by at most a tenth.
const SLOWEST_CLOCK: f64 = 0.8;
/// Number of peer states whose newest ack is kept: an older view, our view with and without an
/// accepted change, the next view, and one spare.
const ACK_MEMORY: usize = 5;

/// The sender's state in a header: its view, and the next change that it has accepted in Paxos.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ShownView {
    pub(crate) view: ViewId,
    pub(crate) accepted: Option<DigestTag>,
}

/// What an ack proves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Proof {
    /// When we sent the acked datagram. The peer was alive after that.
    pub(crate) sent: Timestamp,
    /// Time that our clock missed. If the peer says that it waited longer before acking than we
    /// measured for the whole round trip, our clock must have stopped. Normally zero.
    pub(crate) uncounted: Duration,
}

/// The newest datagram that the peer acked while in one state.
#[derive(Clone, Copy, Debug)]
struct Acked {
    shown: ShownView,
    /// When it was sent.
    sent: Timestamp,
}

/// The state for one peer. The lists grow on demand, so a rarely used peer costs little.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    /// The last contact, not shifted by our own pauses.
    pub(super) real_last_contact: Option<Timestamp>,
    /// Number and arrival time of the newest datagram, whatever its flags.
    pub(super) newest: Option<(u64, Timestamp)>,
    newest_frame: u64,
    /// Arrival time of the newest datagram that we have acked.
    pub(super) newest_acked: Option<Timestamp>,
    /// The number before the first: see [`Exchange::new`].
    before_first: u64,
    last_number: u64,
    last_frame_number: u64,
    /// A ring buffer of our send times, indexed by [`Exchange::slot`].
    sent: Vec<Timestamp>,
    /// The newest ack for each state of the peer, newest state last.
    acks: Vec<Acked>,
    newest_ack_number: u64,
    /// The newest send time that the peer acked while it had a quorum and was not sick.
    pub(super) proved: Option<Timestamp>,
    pub(super) newest_view: ViewId,
    /// The flags of the newest message.
    pub(super) flags: Option<Flags>,
    pub(super) link: Link,
}

impl Exchange {
    /// Creates an empty state whose sequence numbers start above `before_first`.
    ///
    /// A peer that is admitted twice may still receive our earlier messages. It would then reject
    /// lower numbers as replays.
    pub(super) const fn new(before_first: u64) -> Self {
        Self {
            real_last_contact: None,
            newest: None,
            newest_frame: 0,
            newest_acked: None,
            before_first,
            last_number: before_first,
            last_frame_number: before_first,
            sent: Vec::new(),
            acks: Vec::new(),
            newest_ack_number: 0,
            proved: None,
            newest_view: ViewId::NONE,
            flags: None,
            link: Link::new(),
        }
    }

    /// Keeps the received numbers of a readmitted peer, so that replays are still rejected.
    pub(super) const fn go_on_from(&mut self, before: &Self) {
        (self.newest, self.newest_frame) = (before.newest, before.newest_frame);
    }

    /// Returns the newest send time that the peer acked in a state that satisfies `counts`.
    pub(super) fn acked(&self, mut counts: impl FnMut(ShownView) -> bool) -> Option<Timestamp> {
        self.acks.iter().filter(|e| counts(e.shown)).map(|e| e.sent).max()
    }

    /// Discards all acks received so far.
    pub(super) fn forget_acks(&mut self) {
        self.acks.clear();
    }

    /// Assigns the next datagram's number, and records its send time.
    pub(super) fn next_number(&mut self, now: Timestamp) -> u64 {
        self.last_number += 1;
        let slot = self.slot(self.last_number);
        match self.sent.get_mut(slot) {
            Some(sent) => *sent = now,
            None => self.sent.push(now),
        }
        self.last_number
    }

    /// Assigns the number of the next frame, a message on a stream.
    pub(super) const fn next_frame_number(&mut self) -> u64 {
        self.last_frame_number += 1;
        self.last_frame_number
    }

    /// Returns the ack of the newest datagram, and records it as sent.
    pub(super) fn take_ack(&mut self, now: Timestamp) -> Option<Ack> {
        let (number, received) = self.newest?;
        self.newest_acked = Some(received);
        let age = u32::try_from(now.since(received).as_micros()).unwrap_or(u32::MAX);
        Some(Ack { number, age_us: age })
    }

    /// Records a received datagram's number. Returns whether it is the highest so far. The peer
    /// sends a heartbeat once per `period`.
    pub(super) fn take_number(&mut self, number: u64, at: Timestamp, period: Duration) -> bool {
        let (newest, newest_at) = self.newest.unwrap_or((0, at));
        let fresh = number > newest;
        if fresh {
            if newest > 0 {
                // This datagram may itself be a heartbeat that is slightly late.
                let silence = at.since(newest_at).saturating_sub(period / 20);
                self.link.count_received(number - newest, silence.div_duration_f32(period) as u32);
            }
            self.newest = Some((number, at));
        } else {
            self.link.count_overtaken(newest - number);
        }
        fresh
    }

    /// Records a received frame's number. Returns whether it is the highest so far.
    pub(super) const fn take_frame_number(&mut self, number: u64) -> bool {
        let fresh = number > self.newest_frame;
        if fresh {
            self.newest_frame = number;
        }
        fresh
    }

    /// Records the ack in `header`, and returns what it proves.
    pub(super) fn handle_ack(&mut self, header: &Header, installed: ViewId, at: Timestamp) -> Option<Proof> {
        let ack = header.ack?;
        let known = ack.number > self.before_first
            && ack.number <= self.last_number
            && self.last_number - ack.number < SENT_MEMORY as u64;
        if !known {
            return None;
        }
        let sent = self.sent[self.slot(ack.number)];
        let held = Duration::from_micros(u64::from(ack.age_us));
        if ack.number > self.newest_ack_number {
            self.newest_ack_number = ack.number;
            self.link.measure_rtt(at.since(sent).saturating_sub(held));
        }
        // Date the ack by when it was written. We may have read it much later.
        self.sample_outbound_loss(ack.number, at.min(sent + held));
        let shown = ShownView { view: header.view, accepted: header.accepted };
        planted!(AckCountsFromArrival => self.remember_ack(Acked { shown, sent: at }, installed));
        self.remember_ack(Acked { shown, sent }, installed);
        Some(Proof { sent, uncounted: held.mul_f64(SLOWEST_CLOCK).saturating_sub(at.since(sent)) })
    }

    /// Samples outbound loss: checks that the ack covers the newest datagram that should have
    /// arrived.
    fn sample_outbound_loss(&mut self, acked: u64, at: Timestamp) {
        let before = at - self.link.slowest_rtt() * 2 - TRANSIT_MARGIN;
        let oldest = self.last_number.saturating_sub(SENT_MEMORY as u64 - 1).max(self.before_first + 1);
        let due = (oldest..=self.last_number).rev().find(|n| self.sent[self.slot(*n)] <= before);
        if let Some(number) = due {
            self.link.count_ack(number, acked >= number);
        }
    }

    fn remember_ack(&mut self, acked: Acked, installed: ViewId) {
        if let Some(newest) = self.acks.iter_mut().find(|e| e.shown == acked.shown) {
            if acked.sent >= newest.sent {
                *newest = acked;
            }
            return;
        }
        if self.acks.len() == ACK_MEMORY {
            // The list is full. Our lease needs the newest ack that counts in our installed view,
            // and will need those of the next views as we catch up. So if several acks count, evict
            // the oldest of them. Otherwise evict the last ack that does not count yet.
            let counts = |e: &Acked| {
                e.shown.view < installed || e.shown == ShownView { view: installed, accepted: None }
            };
            let counting = || (0..ACK_MEMORY).filter(|index| counts(&self.acks[*index]));
            let oldest = counting().min_by_key(|index| self.acks[*index].sent);
            let spare = if counting().count() > 1 { oldest } else { None };
            let furthest = (0..ACK_MEMORY).rfind(|index| !counts(&self.acks[*index]));
            self.acks.remove(spare.or(furthest).expect("each ack counts or does not"));
        }
        // Most members show one state or two.
        self.acks.reserve_exact(1);
        self.acks.push(acked);
    }

    /// Returns the highest sequence number sent to the peer.
    pub(super) fn last_used(&self) -> u64 {
        self.last_number.max(self.last_frame_number)
    }

    /// Where the send time of datagram `number` is remembered.
    const fn slot(&self, number: u64) -> usize {
        ((number - self.before_first - 1) % SENT_MEMORY as u64) as usize
    }
}
