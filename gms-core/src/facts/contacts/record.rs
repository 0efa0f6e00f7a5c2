//! What this member knows first-hand about one peer: when each last heard the other.
//!
//! Failure detection measures silence from the last *contact*. A message counts as contact only if
//! its sequence number is new, and its sender is neither `isolated` (without a quorum) nor `sick`.
//! Its [`Ack`] shows when the peer last heard us.
//!
//! In big clusters, silence can be normal. A peer that is not *expected* sends us no heartbeats.

use std::time::Duration;

use crate::config::Timing;
use crate::member::MemberId;
use crate::message::{Ack, Answers, Flags, Header};
use crate::time::Timestamp;
use crate::view::ViewId;
use crate::view::reach::POLL_INTERVALS;

use super::exchange::{Exchange, Proof, ShownView};
use super::links::Link;

/// What one received message says about its sender's health.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Contact {
    pub(crate) from: MemberId,
    /// When it was read from the socket.
    pub(crate) at: Timestamp,
    /// Whether it is a contact: newer than all before, and neither isolated nor sick.
    pub(crate) counts: bool,
    /// Whether its sequence number is the highest so far.
    pub(crate) fresh: bool,
    /// The sender's state.
    pub(crate) flags: Flags,
    /// The request or accusation that the message responds to, if any.
    pub(crate) answers: Answers,
    /// What the ack in it proves, if there is one.
    pub(crate) proof: Option<Proof>,
}

impl Contact {
    /// Returns a time after which the message was certainly sent, if its ack gives one.
    pub(crate) fn sent_after(&self) -> Option<Timestamp> {
        self.proof.map(|proof| proof.sent)
    }
}

/// Stands in for a peer that we have exchanged no messages with.
static NOTHING: Exchange = Exchange::new(0);

/// The record of one peer. It stays small until the first message, as most do in a large view.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    id: MemberId,
    /// When the peer joined, became expected, or began to get our heartbeats.
    since: Timestamp,
    /// Whether it sends us heartbeats. Otherwise its silence means nothing.
    expected: bool,
    /// Whether it gets our heartbeats. This is kept up to date only while it is expected.
    is_recipient: bool,
    /// The last contact, shifted forward by our own pauses. It starts at `since`.
    last_contact: Timestamp,
    /// Our sequence numbers for the peer start above this. See [`Exchange::new`].
    numbered: u64,
    exchange: Option<Box<Exchange>>,
}

impl Record {
    /// A record that starts at `now`. What is sent to the member has numbers above `numbered`.
    pub(crate) const fn new(id: MemberId, now: Timestamp, numbered: u64) -> Self {
        Self {
            id,
            since: now,
            expected: true,
            is_recipient: true,
            last_contact: now,
            numbered,
            exchange: None,
        }
    }

    /// Creates the record of a readmitted peer. Messages received `before` still count as replays.
    //= docs/protocol.md#fd-3
    pub(super) fn again(before: &Self, now: Timestamp, numbered: u64) -> Self {
        let mut record = Self::new(before.id, now, numbered);
        record.exchange_mut().go_on_from(before.exchange());
        record
    }

    fn exchange(&self) -> &Exchange {
        self.exchange.as_deref().unwrap_or(&NOTHING)
    }

    fn exchange_mut(&mut self) -> &mut Exchange {
        self.exchange.get_or_insert_with(|| Box::new(Exchange::new(self.numbered)))
    }

    /// Returns the highest sequence number sent to the peer, or zero without any exchange.
    pub(super) fn last_used_number(&self) -> u64 {
        self.exchange.as_ref().map_or_default(|exchange| exchange.last_used())
    }

    /// Whose record this is.
    pub(crate) const fn id(&self) -> MemberId {
        self.id
    }

    /// Returns the last contact, or else the join, shifted forward by our own pauses.
    pub(crate) const fn last_contact(&self) -> Timestamp {
        self.last_contact
    }

    /// Returns the real time of the last contact.
    pub(crate) fn real_last_contact(&self) -> Option<Timestamp> {
        self.exchange().real_last_contact
    }

    /// Returns when the peer was last heard. Unlike a contact, that includes an isolated peer.
    pub(crate) fn last_heard(&self) -> Option<Timestamp> {
        let newest = self.exchange().newest.filter(|_| !self.flags().sick);
        newest.map(|(_, at)| at).max(self.real_last_contact())
    }

    /// Returns since when the peer owes us heartbeats.
    pub(crate) const fn expected_since(&self) -> Timestamp {
        self.since
    }

    /// Returns the time since the last contact, or zero if the peer sends us no heartbeats.
    pub(crate) fn silence(&self, now: Timestamp) -> Duration {
        if self.expected { now.since(self.last_contact) } else { Duration::ZERO }
    }

    /// Returns when the silence started. Without heartbeats, it counts only from our request at
    /// `asked`.
    pub(crate) fn silent_since(&self, asked: Timestamp) -> Timestamp {
        if self.expected { self.last_contact } else { self.last_contact.max(asked) }
    }

    /// Whether it sends its heartbeats here.
    pub(crate) const fn is_expected(&self) -> bool {
        self.expected
    }

    /// Sets whether the peer sends us heartbeats. Returns whether it starts to, which resets its
    /// silence.
    //= docs/protocol.md#fd-5
    //= docs/protocol.md#lv-4
    pub(crate) fn expect(&mut self, expected: bool, now: Timestamp) -> bool {
        let starts = expected && !self.expected;
        if starts {
            self.since = now;
            self.last_contact = now;
        }
        self.expected = expected;
        starts
    }

    /// Whether heartbeats go both ways, so that each side gets acks.
    pub(crate) const fn is_mutual(&self) -> bool {
        self.expected && self.is_recipient
    }

    pub(crate) const fn set_recipient(&mut self, is_recipient: bool, now: Timestamp) {
        if is_recipient && !self.is_recipient {
            // The peer had nothing to ack. Without this reset, we would assume that UDP is blocked.
            self.since = now;
        }
        self.is_recipient = is_recipient;
    }

    /// Whether there was contact within `span` of real time. Joining counts as contact.
    pub(crate) fn is_in_contact(&self, now: Timestamp, span: Duration) -> bool {
        let last = self.real_last_contact().map_or(self.since, |at| at.max(self.since));
        now.since(last) <= span
    }

    /// Whether any new datagram arrived within `span`, whatever its flags.
    pub(crate) fn is_heard(&self, now: Timestamp, span: Duration) -> bool {
        self.exchange().newest.is_some_and(|(_, at)| now.since(at) <= span)
    }

    /// Whether a contact has acked a datagram that we sent after `moment`.
    pub(crate) fn is_proved_after(&self, moment: Timestamp) -> bool {
        self.exchange().proved.is_some_and(|at| at > moment)
    }

    /// The flags of its newest message.
    pub(crate) fn flags(&self) -> Flags {
        self.exchange().flags.unwrap_or_default()
    }

    /// The newest view that it was ever seen to show.
    pub(crate) fn newest_view(&self) -> ViewId {
        self.exchange().newest_view
    }

    /// Loss and round trip.
    pub(crate) fn link(&self) -> &Link {
        &self.exchange().link
    }

    #[cfg(test)]
    pub(crate) fn link_mut(&mut self) -> &mut Link {
        &mut self.exchange_mut().link
    }

    /// Returns the newest send time that the peer acked in a state that satisfies `counts`.
    pub(crate) fn acked(&self, counts: impl FnMut(ShownView) -> bool) -> Option<Timestamp> {
        self.exchange().acked(counts)
    }

    /// When the newest datagram that it has acked was sent, or when it started to send heartbeats
    /// here.
    pub(crate) fn unacked_since(&self) -> Timestamp {
        self.acked(|_| true).map_or(self.since, |sent| sent.max(self.since))
    }

    /// Whether the peer has lost its quorum, and our packets don't reach it although its own arrive.
    ///
    /// It stayed in contact long after the last datagram that it acked. A cut in both directions
    /// ends contact and acks together, so it does not match.
    pub(crate) fn is_deaf(&self, timing: &Timing) -> bool {
        let outlasts_acks = |at: Timestamp| at.since(self.unacked_since()) > timing.member_timeout / 2;
        self.flags().isolated && self.real_last_contact().is_some_and(outlasts_acks)
    }

    /// Returns the arrival time of the newest datagram that we have acked.
    pub(crate) fn newest_acked(&self) -> Option<Timestamp> {
        self.exchange().newest_acked
    }

    /// Whether we have received a datagram from the peer, but never acked one.
    pub(crate) fn awaits_first_ack(&self) -> bool {
        let exchange = self.exchange();
        exchange.newest.is_some() && exchange.newest_acked.is_none()
    }

    /// Discards all acks received so far.
    pub(crate) fn forget_acks(&mut self) {
        if let Some(exchange) = &mut self.exchange {
            exchange.forget_acks();
        }
    }

    /// Assigns the next datagram's number, and records its send time.
    pub(crate) fn next_number(&mut self, now: Timestamp) -> u64 {
        self.exchange_mut().next_number(now)
    }

    /// Assigns the number of the next frame, a message on a stream.
    pub(crate) fn next_frame_number(&mut self) -> u64 {
        self.exchange_mut().next_frame_number()
    }

    /// Returns the ack for the next message, and records it as sent.
    pub(crate) fn take_ack(&mut self, now: Timestamp) -> Option<Ack> {
        self.exchange.as_mut()?.take_ack(now)
    }

    /// Moves the last contact by a pause, at most to `now`.
    pub(crate) fn move_by(&mut self, now: Timestamp, pause: Duration) {
        self.last_contact = now.min(self.last_contact + pause);
    }

    /// Records a datagram from the peer.
    //= docs/protocol.md#fd-1
    //= docs/protocol.md#fd-3
    pub(crate) fn handle_datagram(
        &mut self,
        header: &Header,
        installed: ViewId,
        answers: Answers,
        received_at: Timestamp,
        interval: Duration,
    ) -> Contact {
        let period = if self.expected { interval } else { interval * POLL_INTERVALS };
        let fresh = self.exchange_mut().take_number(header.number, received_at, period);
        planted!(StaleIsContact => return self.handle_header(header, installed, answers, true, received_at));
        self.handle_header(header, installed, answers, fresh, received_at)
    }

    /// Records a frame from the peer. Frames are numbered separately from datagrams.
    pub(crate) fn handle_frame(
        &mut self,
        header: &Header,
        installed: ViewId,
        received_at: Timestamp,
    ) -> Contact {
        let fresh = self.exchange_mut().take_frame_number(header.number);
        self.handle_header(header, installed, Answers::Nothing, fresh, received_at)
    }

    fn handle_header(
        &mut self,
        header: &Header,
        installed: ViewId,
        answers: Answers,
        fresh: bool,
        at: Timestamp,
    ) -> Contact {
        let counts = fresh && !header.flags.isolated && !header.flags.sick;
        let exchange = self.exchange_mut();
        let mut proof = None;
        if fresh {
            proof = exchange.handle_ack(header, installed, at);
            exchange.flags = Some(header.flags);
            exchange.newest_view = exchange.newest_view.max(header.view);
        }
        if counts {
            exchange.real_last_contact = exchange.real_last_contact.max(Some(at));
            exchange.proved = exchange.proved.max(proof.map(|proof| proof.sent));
            self.last_contact = self.last_contact.max(at);
        }
        Contact { from: self.id, at, counts, fresh, flags: header.flags, answers, proof }
    }
}
