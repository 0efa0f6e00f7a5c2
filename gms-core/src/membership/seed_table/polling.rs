//! Sends discovery requests, which ask a seed who it is and which cluster it belongs to.
//!
//! Joiners and members without a quorum poll all seeds. Voters also poll vacant seats (entries of
//! the seed list that no member fills). Each request carries an [`Asked`] value, which packs the
//! send time and the seed's index. The response repeats it, so it serves as timestamp and nonce.
//!
//! A datagram's source can be forged. To prevent amplification, requests are padded to the size of
//! the response. T is the member timeout.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use crate::config::Timing;
use crate::event::Event;
use crate::facts::Facts;
use crate::io::FrameToken;
use crate::io::outbox::Outbox;
use crate::member::{MemberId, ShortId};
use crate::message::{Asked, ClusterInfo, DatagramBody, FrameBody, Zeros};
use crate::seeds::{SEEDS_MAX, SeedList};
use crate::time::Timestamp;

use super::{Occupant, SeedTable};

/// The most bytes by which a response exceeds its request, not counting names and padding.
//= docs/protocol.md#wr-4
pub(super) const RESPONSE_EXTRA: usize = 132;
/// The size to which a request's names are padded, so that it matches the longest response.
pub(super) const PADDING_MAX: usize = 1_080;
/// How many requests to remember: T's worth, if every seed is polled each T/20.
const REQUESTS_MAX: usize = SEEDS_MAX * 20;
/// One in this many rounds uses streams as well as datagrams.
const ROUNDS_PER_STREAM: u32 = 4;
/// Allows for a TCP retransmission between two responses.
const RESPONSE_GAP_MIN: Duration = Duration::from_millis(400);

/// The polling state.
#[derive(Clone, Default, Debug)]
pub(super) struct Polling {
    /// The recent requests. A response must match one of them.
    asked: VecDeque<Asked>,
    /// When all seeds are asked next, if there is a reason to.
    next_at: Timestamp,
    /// The time between the last round and the next.
    interval: Duration,
    /// The number of rounds since the back-off was reset.
    rounds: u32,
    /// Per seat, the earliest time at which [`SeedTable::poll_back`] may send again.
    poll_back_from: [Timestamp; SEEDS_MAX],
}

impl SeedTable {
    /// Resets the back-off, and schedules the next round for `at`.
    pub(crate) const fn restart_polling(&mut self, at: Timestamp) {
        (self.polling.next_at, self.polling.rounds) = (at, 0);
    }

    /// Brings the next round forward to `at`, unless it is due sooner.
    pub(crate) fn poll_by(&mut self, at: Timestamp) {
        self.polling.next_at = self.polling.next_at.min(at);
    }

    /// Returns when the next round is due.
    pub(crate) const fn next_round_at(&self) -> Timestamp {
        self.polling.next_at
    }

    /// Returns the number of rounds since the back-off was reset.
    pub(crate) const fn rounds(&self) -> u32 {
        self.polling.rounds
    }

    /// Returns the longest time between two responses of a live seed, even if only streams reach it.
    pub(super) fn response_gap(&self) -> Duration {
        self.polling.interval.saturating_mul(2 * ROUNDS_PER_STREAM).max(RESPONSE_GAP_MIN)
    }

    /// Polls every other seed. Returns the frames sent on streams, each with its seed's index.
    pub(crate) fn send_requests(
        &mut self,
        now: Timestamp,
        next_at: Timestamp,
        out: &mut Outbox,
    ) -> Vec<(FrameToken, usize)> {
        // Datagrams may be blocked, and a refused connection shows at once that a seed is down.
        let on_streams = self.polling.rounds % ROUNDS_PER_STREAM == 1;
        self.polling.rounds = self.polling.rounds.saturating_add(1);
        self.polling.next_at = next_at;
        self.polling.interval = next_at.since(now);
        let mut sent = Vec::new();
        let own = self.own_seat();
        let listed = (0..self.outsider_numbers().end).filter(|seat| Some(*seat) != own);
        for seat in listed.chain(self.caller_numbers(|caller| caller.is_rival)) {
            self.poll_seat(now, seat, out);
            if on_streams {
                sent.extend(self.poll_on_stream(asked(now, seat), out).map(|token| (token, seat)));
            }
        }
        // Another host may have a seed's earlier address by now. So the request names no seat, and
        // the response counts like a redirect: it can only point to a working cluster.
        //= docs/protocol.md#st-18
        for addr in self.seeds.iter().filter_map(|seed| seed.last_addr).filter(|addr| *addr != self.my_addr) {
            self.ask(addr, Asked::default(), out);
        }
        sent
    }

    /// Polls the seeds while this member is cut off from the majority.
    //= docs/protocol.md#st-6
    pub(crate) fn poll_if_isolated(&mut self, facts: &Facts, out: &mut Outbox) {
        if !facts.isolated {
            self.polling.rounds = 0;
        } else if facts.now >= self.polling.next_at {
            let timing = facts.timing();
            // Overloaded seeds isolate all members at once. In a large cluster, poll slowly so
            // that they can recover.
            let wait = if facts.is_non_voter_in_large_view() {
                timing.member_timeout / 2
            } else {
                timing.request_interval()
            };
            // Only responses matter here, so delivery failures are not tracked.
            self.send_requests(facts.now, facts.now + wait, out);
        }
    }

    /// When to call [`SeedTable::poll_if_isolated`].
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        facts.isolated.then_some(self.polling.next_at)
    }

    /// Polls a seed's address after a non-member sent a request from it. The voter there may have
    /// restarted, but only a response to our own request proves that.
    //= docs/protocol.md#st-6
    pub(crate) fn poll_back(
        &mut self,
        facts: &Facts,
        from: SocketAddr,
        requester: MemberId,
        on_stream: bool,
        out: &mut Outbox,
    ) {
        if facts.view.contains(&requester) {
            return;
        }
        let Some(seat) = self.seat_at(from) else { return };
        // Two members that ask each other back without a limit would never end.
        if facts.now >= self.polling.poll_back_from[seat] {
            self.polling.poll_back_from[seat] = facts.now + facts.timing().request_interval();
            self.poll_seat(facts.now, seat, out);
            if on_stream {
                self.poll_on_stream(asked(facts.now, seat), out);
            }
        }
    }

    /// Polls outsiders and vacant seats, and notifies the application of mismatched processes at the seats.
    //= docs/protocol.md#st-5
    pub(crate) fn poll_vacant_seats(&mut self, facts: &Facts, out: &mut Outbox) {
        // `is_rival` marks a seed that responded from a second cluster with our name. A member acts
        // on that as soon as the response arrives. Clear the flag, or the status shown to operators
        // would keep reporting the old response.
        self.polled_mut().for_each(|seed| seed.is_rival = false);
        self.poll_outsiders(facts, out);
        if !facts.view.is_voter(&facts.me.id) {
            return;
        }
        // If our own seed name now leads elsewhere, a process there may be waiting for our seat.
        //= docs/protocol.md#st-6
        let held = facts.me.seat.as_ref().and_then(|name| self.list.seat(name));
        if let Some(seat) = held.filter(|seat| self.own_seat() != Some(*seat)) {
            self.poll_seat(facts.now, seat, out);
        }
        for (seat, _) in facts.view.voters_by_seat().enumerate().filter(|(_, voter)| voter.is_none()) {
            self.poll_seat(facts.now, seat, out);
            if let Some((seed, answer)) = self.take_mismatch(seat) {
                out.event(Event::SeedMisfit { seed, answer });
            }
        }
    }

    /// Asks who is at one seat by datagram.
    pub(crate) fn poll_seat(&mut self, now: Timestamp, seat: usize, out: &mut Outbox) {
        let Some(seed) = self.polled_mut().nth(seat) else { return };
        let Some(addr) = seed.addr else { return };
        seed.asked_at = now;
        let asked = asked(now, seat);
        self.note_request(asked);
        self.ask(addr, asked, out);
    }

    pub(crate) fn ask(&self, addr: SocketAddr, asked: Asked, out: &mut Outbox) {
        let body = discovery_request(&self.cluster_name, self.me, asked, &self.list);
        out.datagram_to(addr, ShortId::default(), body);
    }

    /// Builds a request to a fellow member, as a datagram and as a frame. It needs little padding,
    /// because the response has the same cluster name and seed list.
    pub(crate) fn requests_to_member(&self, asked: Asked) -> (DatagramBody, FrameBody) {
        let (name, asker, list) = (&self.cluster_name, self.me, &self.list);
        let padding = Zeros(RESPONSE_EXTRA);
        (
            DatagramBody::FindCoordinator {
                cluster_name: name.clone(),
                asker,
                asked,
                seeds: list.clone(),
                padding,
            },
            FrameBody::FindCoordinator { cluster_name: name.clone(), asker, asked, seeds: list.clone() },
        )
    }

    /// Makes the responses to all earlier requests stale, because the seeds' indexes change.
    pub(super) fn renumber(&mut self, now: Timestamp) {
        let first = asked(now, 0);
        // A request of this very instant could not be told from a new one with the same index.
        let has_just_asked = self.polling.asked.back().is_some_and(|last| time_of(*last) == time_of(first));
        self.numbered_at = time_of(if has_just_asked { next_nonce(first) } else { first });
    }

    /// Remembers a request, evicting the oldest if necessary.
    pub(crate) fn note_request(&mut self, asked: Asked) {
        if self.polling.asked.len() == REQUESTS_MAX {
            self.polling.asked.pop_front();
        }
        self.polling.asked.push_back(asked);
    }

    /// Records `info` as if it had been requested, and had arrived on both channels.
    #[cfg(test)]
    pub(crate) fn hear(&mut self, now: Timestamp, info: &ClusterInfo) {
        self.note_request(info.asked);
        self.note_channel(info, Channel::Datagram);
        self.note_channel(info, Channel::Stream);
        let _ = self.record(now, info);
    }

    /// Whether we recently sent this request. A forger would have to guess its time to 16 ns.
    //= docs/protocol.md#wr-9
    pub(super) fn has_sent_request(&self, asked: Asked) -> bool {
        self.polling.asked.contains(&asked)
    }

    /// Whether a datagram request is padded to at least the size of our response.
    //= docs/protocol.md#wr-4
    pub(crate) fn may_answer(&self, requested_by: (&str, &SeedList), padding: Zeros) -> bool {
        let request = requested_by.0.len() + requested_by.1.bytes() + padding.0;
        request >= self.cluster_name.len() + self.list.bytes() + RESPONSE_EXTRA
    }

    /// Whether a request is about our cluster, and as long as the one that we would send back.
    pub(crate) fn may_ask_back(&self, (name, seeds): (&str, &SeedList), padding: Zeros) -> bool {
        name == self.cluster_name && name.len() + seeds.bytes() + padding.0 >= PADDING_MAX
    }
}

/// Builds a request with enough padding for any process to respond.
pub(crate) fn discovery_request(
    cluster_name: &str,
    asker: MemberId,
    asked: Asked,
    seeds: &SeedList,
) -> DatagramBody {
    DatagramBody::FindCoordinator {
        cluster_name: cluster_name.to_owned(),
        asker,
        asked,
        seeds: seeds.clone(),
        padding: Zeros(PADDING_MAX.saturating_sub(seeds.bytes() + cluster_name.len())),
    }
}

/// How a response arrived. Bootstrapping needs both: streams carry views, datagrams heartbeats.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channel {
    Datagram,
    Stream,
}

/// For each channel: who answered last, and when it was asked.
pub(super) type LastResponses = [Option<(MemberId, Timestamp)>; 2];

impl SeedTable {
    /// Records that `channel` works. A response proves that even if a newer one has overtaken it.
    pub(crate) fn note_channel(&mut self, info: &ClusterInfo, channel: Channel) {
        let is_response = self.has_sent_request(info.asked) && time_of(info.asked) >= self.numbered_at;
        if is_response && let Some(seed) = self.seeds.get_mut(seat_of(info.asked)) {
            let response = (info.sender, time_of(info.asked));
            seed.responded[channel as usize] = Some(response);
            let earlier = seed.only_on_streams.filter(|(id, _)| *id == info.sender);
            seed.only_on_streams = (channel == Channel::Stream).then_some(earlier.unwrap_or(response));
        }
    }

    /// Returns the processes that have kept responding only on streams for `span`, and since when.
    pub(crate) fn only_on_streams(&self, span: Duration) -> impl Iterator<Item = (MemberId, Timestamp)> {
        self.seeds.iter().filter_map(move |seed| {
            // One response shows nothing: on a sound link, the stream's usually comes last.
            let (_, last) = seed.responded[Channel::Stream as usize]?;
            seed.only_on_streams.filter(|(_, first)| last.since(*first) >= span)
        })
    }

    /// Whether `occupant` has responded on `channel` to a request sent within T/2.
    pub(crate) fn responds_on(
        &self,
        now: Timestamp,
        timing: &Timing,
        occupant: &Occupant<'_>,
        channel: Channel,
    ) -> bool {
        self.seeds[occupant.seat].responded[channel as usize].is_some_and(|(id, asked)| {
            id == occupant.info.sender && now.since(asked) < timing.member_timeout / 2
        })
    }

    /// Whether `occupant` has recently responded on both channels.
    //= docs/protocol.md#st-5
    pub(crate) fn responds_on_both(&self, now: Timestamp, timing: &Timing, occupant: &Occupant<'_>) -> bool {
        [Channel::Datagram, Channel::Stream]
            .into_iter()
            .all(|channel| self.responds_on(now, timing, occupant, channel))
    }

    /// Repeats a request on a stream.
    pub(crate) fn poll_on_stream(&self, asked: Asked, out: &mut Outbox) -> Option<FrameToken> {
        let to = self.polled().nth(seat_of(asked))?.addr?;
        Some(self.ask_on_stream(to, asked, out))
    }

    pub(crate) fn ask_on_stream(&self, to: SocketAddr, asked: Asked, out: &mut Outbox) -> FrameToken {
        let (cluster_name, asker, seeds) = (self.cluster_name.clone(), self.me, self.list.clone());
        out.frame_to(to, ShortId::default(), FrameBody::FindCoordinator { cluster_name, asker, asked, seeds })
    }
}

/// The low bits of a request's timestamp, which hold the seed's index instead.
const SEAT_BITS: u64 = 0xf;
/// How many seeds those bits can name. The last index is also [`PollTag::Replicas`], but a replica polls
/// no seeds beyond its list.
pub(super) const SEATS_POLLED_MAX: usize = PollTag::Clock as usize;

/// What a request carries in place of a seed's index, if it asks no seed of the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PollTag {
    /// A replica looks for others.
    Replicas = 13,
    /// A member asks for a voter's wall clock.
    Clock = 14,
    /// The same, after the member's own wall clock has stepped.
    ClockAfterStep = 15,
}

const _: () = assert!(SEEDS_MAX <= PollTag::Replicas as usize && PollTag::ClockAfterStep as u64 <= SEAT_BITS);

impl PollTag {
    /// Packs a send time and this tag.
    pub(crate) fn at(self, now: Timestamp) -> Asked {
        asked(now, self as usize)
    }

    pub(crate) const fn is_on(self, asked: Asked) -> bool {
        seat_of(asked) == self as usize
    }
}

/// Packs a send time and a seed's index.
pub(crate) fn asked(now: Timestamp, seat: usize) -> Asked {
    Asked(now.as_nanos() & !SEAT_BITS | seat as u64 & SEAT_BITS)
}

/// Returns the next value with the same index, for several requests at one moment.
pub(crate) const fn next_nonce(asked: Asked) -> Asked {
    Asked(asked.0 + SEAT_BITS + 1)
}

/// The seat that was asked.
pub(crate) const fn seat_of(asked: Asked) -> usize {
    (asked.0 & SEAT_BITS) as usize
}

/// When it was asked.
pub(crate) const fn time_of(asked: Asked) -> Timestamp {
    Timestamp::from_nanos(asked.0 & !SEAT_BITS)
}
