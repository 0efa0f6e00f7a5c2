//! The record of one member: every clock about it, and what it last showed.

use std::time::Duration;

use crate::config::Timing;
use crate::member::MemberId;
use crate::message::{Answers, Echo, Flags, Head};
use crate::reach::DISTANT_ROUNDS;
use crate::time::Timestamp;
use crate::view::ViewId;

use super::exchange::{Exchange, Proof, Shown};
use super::links::Link;

/// What one message from a member of the view means for the machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Contact {
    /// Who.
    pub(crate) from: MemberId,
    /// When it was read from the socket.
    pub(crate) at: Timestamp,
    /// Whether it is a contact: newer than all before, and neither isolated nor sick.
    pub(crate) counts: bool,
    /// Whether it is newer than all before, flagged or not.
    pub(crate) fresh: bool,
    /// The sender's state.
    pub(crate) flags: Flags,
    /// What a heartbeat answers.
    pub(crate) answers: Answers,
    /// What the echo in it proves, if there is one.
    pub(crate) proof: Option<Proof>,
}

impl Contact {
    /// The message was sent after this moment, as far as that is proved.
    pub(crate) fn sent_after(&self) -> Option<Timestamp> {
        self.proof.map(|proof| proof.sent)
    }
}

/// What is known of a member with which nothing was exchanged.
static NOTHING: Exchange = Exchange::new(0);

/// Everything known first-hand about one member. Small until something is exchanged with it: in a large view that
/// happens with few.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    id: MemberId,
    /// When it came into the installed view here, or began to send heartbeats here, or to send all of them.
    since: Timestamp,
    /// Whether it sends its heartbeats here: else nothing follows from its silence.
    expected: bool,
    /// Whether it may leave this member out of most rounds.
    is_distant: bool,
    /// Last contact, moved by own pauses; begins at `since`.
    last_contact: Timestamp,
    /// See [`Exchange::new`].
    numbered: u64,
    exchange: Option<Box<Exchange>>,
}

impl Record {
    /// A record that begins at `now`. What is sent to the member has numbers above `numbered`.
    pub(crate) const fn new(id: MemberId, now: Timestamp, numbered: u64) -> Self {
        Self {
            id,
            since: now,
            expected: true,
            is_distant: false,
            last_contact: now,
            numbered,
            exchange: None,
        }
    }

    /// The same for a member that comes in again. What was read of it `before` is no news now.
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

    /// The last number that anything sent to it had, and zero if there was nothing.
    pub(super) fn last_used_number(&self) -> u64 {
        self.exchange.as_ref().map_or(0, |exchange| exchange.last_used())
    }

    /// Whose record this is.
    pub(crate) const fn id(&self) -> MemberId {
        self.id
    }

    /// Last contact, moved by own pauses; the moment at which it joined if there was none.
    pub(crate) const fn last_contact(&self) -> Timestamp {
        self.last_contact
    }

    /// Last contact, not moved by anything.
    pub(crate) fn contact_unmoved(&self) -> Option<Timestamp> {
        self.exchange().contact_unmoved
    }

    /// Time since the last contact. One that sends no heartbeats here is never silent.
    pub(crate) fn silence(&self, now: Timestamp) -> Duration {
        if self.expected { now.since(self.last_contact) } else { Duration::ZERO }
    }

    /// From when a checker that has asked it since `asked` counts its silence: it owes an answer, if no heartbeats.
    pub(crate) fn silent_since(&self, asked: Timestamp) -> Timestamp {
        if self.expected { self.last_contact } else { self.last_contact.max(asked) }
    }

    /// Whether it sends its heartbeats here.
    pub(crate) const fn is_expected(&self) -> bool {
        self.expected
    }

    /// Notes whether it sends its heartbeats here. Silence counts from when it begins to; returns whether it does.
    //= docs/protocol.md#fd-5
    //= docs/protocol.md#lv-4
    pub(crate) fn expect(&mut self, expected: bool, now: Timestamp) -> bool {
        let begins = expected && !self.expected;
        if begins {
            self.since = now;
            self.last_contact = now;
        }
        self.expected = expected;
        begins
    }

    /// Whether the two members may leave each other out of most rounds of heartbeats.
    pub(crate) const fn is_distant(&self) -> bool {
        self.is_distant
    }

    pub(crate) const fn set_distant(&mut self, is_distant: bool, now: Timestamp) {
        if self.is_distant && !is_distant {
            // Its echoes are old for a good reason. Otherwise all members would doubt UDP, and connect to each other.
            self.since = now;
        }
        self.is_distant = is_distant;
    }

    /// The longest time between two of its heartbeats.
    //= docs/protocol.md#lv-13
    pub(crate) fn period(&self, timing: &Timing) -> Duration {
        timing.heartbeat_interval * if self.is_distant { DISTANT_ROUNDS } else { 1 }
    }

    /// The silence after which its heartbeat is a whole interval late.
    pub(crate) fn short_silence(&self, timing: &Timing) -> Duration {
        self.period(timing) + timing.heartbeat_interval
    }

    /// Whether there was contact within `span`, not moved by anything; counts one that just joined as in contact.
    pub(crate) fn is_in_contact(&self, now: Timestamp, span: Duration) -> bool {
        let last = self.contact_unmoved().map_or(self.since, |at| at.max(self.since));
        now.since(last) <= span
    }

    /// Whether anything was read from it within `span`, flagged or not.
    pub(crate) fn is_heard(&self, now: Timestamp, span: Duration) -> bool {
        self.exchange().newest.is_some_and(|(_, at)| now.since(at) <= span)
    }

    /// Whether a contact is known to have been sent after `moment`: it echoes what this member sent later than that.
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

    /// Newest send time that it echoed under a head for which `counts` holds.
    pub(crate) fn echoed(&self, counts: impl FnMut(Shown) -> bool) -> Option<Timestamp> {
        self.exchange().echoed(counts)
    }

    /// When the newest datagram that it has echoed was sent, or when it began to send heartbeats here.
    pub(crate) fn unechoed_since(&self) -> Timestamp {
        self.echoed(|_| true).map_or(self.since, |sent| sent.max(self.since))
    }

    /// Arrival of the newest datagram of it that was ever echoed.
    pub(crate) fn newest_echoed(&self) -> Option<Timestamp> {
        self.exchange().newest_echoed
    }

    /// Whether it was never given an echo although there is something to echo.
    pub(crate) fn awaits_first_echo(&self) -> bool {
        let exchange = self.exchange();
        exchange.newest.is_some() && exchange.newest_echoed.is_none()
    }

    /// What it echoed does not count any more.
    pub(crate) fn forget_echoes(&mut self) {
        if let Some(exchange) = &mut self.exchange {
            exchange.forget_echoes();
        }
    }

    /// Takes the number of the next datagram to it and remembers when it was sent.
    pub(crate) fn next_number(&mut self, now: Timestamp) -> u64 {
        self.exchange_mut().next_number(now)
    }

    /// Takes the number of the next frame to it.
    pub(crate) fn next_frame_number(&mut self) -> u64 {
        self.exchange_mut().next_frame_number()
    }

    /// The echo to put into a message to it, noted as given.
    pub(crate) fn take_echo(&mut self, now: Timestamp) -> Option<Echo> {
        self.exchange.as_mut()?.take_echo(now)
    }

    /// Moves the last contact by a pause, at most to `now`.
    pub(crate) fn move_by(&mut self, now: Timestamp, pause: Duration) {
        self.last_contact = now.min(self.last_contact + pause);
    }

    /// Takes a datagram from it into account.
    //= docs/protocol.md#fd-1
    //= docs/protocol.md#fd-3
    pub(crate) fn handle_datagram(
        &mut self,
        head: &Head,
        installed: ViewId,
        answers: Answers,
        received_at: Timestamp,
    ) -> Contact {
        let fresh = self.exchange_mut().take_number(head.number, received_at);
        planted!(StaleIsContact => return self.handle_head(head, installed, answers, true, received_at));
        self.handle_head(head, installed, answers, fresh, received_at)
    }

    /// Takes a frame from it into account. Streams have numbers of their own.
    pub(crate) fn handle_frame(&mut self, head: &Head, installed: ViewId, received_at: Timestamp) -> Contact {
        let fresh = self.exchange_mut().take_frame_number(head.number);
        self.handle_head(head, installed, Answers::Nothing, fresh, received_at)
    }

    fn handle_head(
        &mut self,
        head: &Head,
        installed: ViewId,
        answers: Answers,
        fresh: bool,
        at: Timestamp,
    ) -> Contact {
        let counts = fresh && !head.flags.isolated && !head.flags.sick;
        let exchange = self.exchange_mut();
        let mut proof = None;
        if fresh {
            proof = exchange.handle_echo(head, installed, at);
            exchange.flags = Some(head.flags);
            exchange.newest_view = exchange.newest_view.max(head.view);
        }
        if counts {
            exchange.contact_unmoved = exchange.contact_unmoved.max(Some(at));
            exchange.proved = exchange.proved.max(proof.map(|proof| proof.sent));
            self.last_contact = self.last_contact.max(at);
        }
        Contact { from: self.id, at, counts, fresh, flags: head.flags, answers, proof }
    }
}
