//! Questions to the seeds: who is there? Each carries what its answer brings back, the time and the seat, and is as long as the answer.

use std::collections::VecDeque;
use std::net::SocketAddr;

use crate::config::Timing;
use crate::event::Event;
use crate::facts::Facts;
use crate::io::FrameToken;
use crate::member::{MemberId, ShortId};
use crate::message::{Asked, ClusterInfo, DatagramBody, FrameBody, Zeros};
use crate::outbox::Outbox;
use crate::seeds::{SEEDS_MAX, SeedList};
use crate::time::Timestamp;

use super::{Occupant, SeedTable};

/// How much longer an answer is at most than its question, names and zeros aside. A question carries as many zeros, so that nobody
/// gets back more than he sent.
//= docs/protocol.md#wr-4
pub(super) const ANSWER_EXTRA: usize = 132;
/// Zeros of a question whose own names are short. With them it is as long as the longest answer.
pub(super) const PADDING_MAX: usize = 1_080;
/// Questions remembered: those of the last T to nine seeds that are asked every T/20.
const QUESTIONS_MAX: usize = SEEDS_MAX * 20;
/// How many rounds go by datagram alone before one goes on streams too.
const ROUNDS_PER_STREAM: u32 = 4;

/// The questions of this process.
#[derive(Clone, Debug)]
pub(super) struct Questions {
    /// The newest: an answer must bring one of them back.
    asked: VecDeque<Asked>,
    /// When all seeds are asked next, if there is a reason to.
    next_at: Timestamp,
    /// How often they were since something new was learned.
    rounds: u32,
    /// From when on a question of each seat is answered by another one again.
    ask_back_from: [Timestamp; SEEDS_MAX],
}

impl Questions {
    pub(super) const fn new() -> Self {
        Self {
            asked: VecDeque::new(),
            next_at: Timestamp::ZERO,
            rounds: 0,
            ask_back_from: [Timestamp::ZERO; SEEDS_MAX],
        }
    }
}

impl SeedTable {
    /// Something new was learned: the next round of questions is the first again, and due at `at`.
    pub(crate) const fn ask_anew(&mut self, at: Timestamp) {
        (self.questions.next_at, self.questions.rounds) = (at, 0);
    }

    /// When the next round of questions is due.
    pub(crate) const fn next_round_at(&self) -> Timestamp {
        self.questions.next_at
    }

    /// How many rounds of questions there were since something new was learned.
    pub(crate) const fn rounds(&self) -> u32 {
        self.questions.rounds
    }

    /// Asks every seed but this process itself, and in some rounds on streams too: a seed may be reachable by one of
    /// them only, and a refused connection tells at once that nobody is there. Returns the frames, with the seat asked.
    pub(crate) fn ask(
        &mut self,
        now: Timestamp,
        next_at: Timestamp,
        out: &mut Outbox,
    ) -> Vec<(FrameToken, usize)> {
        let on_streams = self.questions.rounds % ROUNDS_PER_STREAM == 1;
        self.questions.rounds = self.questions.rounds.saturating_add(1);
        self.questions.next_at = next_at;
        let mut sent = Vec::new();
        let own = self.own_seat();
        for seat in (0..self.outsider_numbers().end).filter(|seat| Some(*seat) != own) {
            self.ask_seat(now, seat, out);
            if on_streams {
                sent.extend(self.ask_on_stream(asked(now, seat), out).map(|token| (token, seat)));
            }
        }
        sent
    }

    /// A member without contact asks its seeds.
    //= docs/protocol.md#st-6
    pub(crate) fn look_around(&mut self, facts: &Facts, out: &mut Outbox) {
        if !facts.isolated {
            self.questions.rounds = 0;
        } else if facts.now >= self.questions.next_at {
            let timing = facts.timing();
            // Overloaded seeds cost everybody the contact, and a flood of questions would keep them overloaded.
            let wait = if facts.is_one_of_many() { timing.member_timeout / 2 } else { timing.ask_interval() };
            // What becomes of the frames does not matter: their answers do.
            self.ask(facts.now, facts.now + wait, out);
        }
    }

    /// When to call [`SeedTable::look_around`].
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        facts.isolated.then_some(self.questions.next_at)
    }

    /// Another process than the holder asks from a seat's address: only its answer to a question of this member counts.
    //= docs/protocol.md#st-6
    pub(crate) fn ask_back(
        &mut self,
        facts: &Facts,
        from: SocketAddr,
        asker: MemberId,
        on_stream: bool,
        out: &mut Outbox,
    ) {
        let Some(seat) = self.seat_at(from).filter(|_| !facts.view.contains(&asker)) else { return };
        // Two members that ask each other back without a limit would never end.
        if facts.now >= self.questions.ask_back_from[seat] {
            self.questions.ask_back_from[seat] = facts.now + facts.timing().ask_interval();
            self.ask_seat(facts.now, seat, out);
            if on_stream {
                self.ask_on_stream(asked(facts.now, seat), out);
            }
        }
    }

    /// Asks who is at a seat without a holder. A process of another cluster may have its name, and the application is told so.
    //= docs/protocol.md#st-5
    pub(crate) fn ask_vacant_seats(&mut self, facts: &Facts, out: &mut Outbox) {
        // A member acts on a rival's answer when it comes. Remembering it would only keep old news in the status.
        self.asked_mut().for_each(|seed| seed.is_rival = false);
        if !facts.view.is_holder(&facts.me.id) {
            return;
        }
        if facts.now < facts.rest_ends {
            self.ask_outsiders(facts.now, out);
        }
        // Its own name leads elsewhere. Whoever answers there needs the seat, and would wait for it for ever.
        //= docs/protocol.md#st-6
        let held = facts.me.seat.as_ref().and_then(|name| self.list.seat(name));
        if let Some(seat) = held.filter(|seat| self.own_seat() != Some(*seat)) {
            self.ask_seat(facts.now, seat, out);
        }
        for (seat, _) in facts.view.holders().enumerate().filter(|(_, holder)| holder.is_none()) {
            self.ask_seat(facts.now, seat, out);
            if let Some((seed, answer)) = self.take_misfit(seat) {
                out.event(Event::SeedMisfit { seed, answer });
            }
        }
    }

    /// Asks who is at one seat by datagram.
    pub(crate) fn ask_seat(&mut self, now: Timestamp, seat: usize, out: &mut Outbox) {
        let Some(addr) = self.asked().nth(seat).and_then(|seed| seed.addr) else { return };
        let asked = asked(now, seat);
        self.note_question(asked);
        let body = DatagramBody::FindCoordinator {
            cluster_name: self.cluster_name.clone(),
            asker: self.me,
            asked,
            seeds: self.list.clone(),
            padding: Zeros(PADDING_MAX.saturating_sub(self.list.bytes() + self.cluster_name.len())),
        };
        out.datagram_to(addr, ShortId::default(), body);
    }

    /// A question to a member of the view, for each channel. That member has the same names, so its answer needs few zeros.
    pub(crate) fn questions_to_member(&self, asked: Asked) -> (DatagramBody, FrameBody) {
        let (name, asker, list) = (&self.cluster_name, self.me, &self.list);
        let padding = Zeros(ANSWER_EXTRA);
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

    /// Remembers a question, in place of the oldest one.
    pub(crate) fn note_question(&mut self, asked: Asked) {
        if self.questions.asked.len() == QUESTIONS_MAX {
            self.questions.asked.pop_front();
        }
        self.questions.asked.push_back(asked);
    }

    /// Takes an answer as if its question had been asked, and answered on both channels.
    #[cfg(test)]
    pub(crate) fn hear(&mut self, now: Timestamp, info: &ClusterInfo) {
        self.note_question(info.asked);
        self.note_channel(info, Channel::Datagram);
        self.note_channel(info, Channel::Stream);
        let _ = self.record(now, info);
    }

    /// Whether this process has asked that a moment ago. Who was not asked would have to guess the time to sixteen nanoseconds.
    //= docs/protocol.md#wr-9
    pub(super) fn has_asked(&self, asked: Asked) -> bool {
        self.questions.asked.contains(&asked)
    }

    /// Whether a question with `padding` zeros may be answered by datagram: the answer is no longer.
    //= docs/protocol.md#wr-4
    pub(crate) fn may_answer(&self, asked_by: (&str, &SeedList), padding: Zeros) -> bool {
        let question = asked_by.0.len() + asked_by.1.bytes() + padding.0;
        question >= self.cluster_name.len() + self.list.bytes() + ANSWER_EXTRA
    }
}

/// How an answer came. A founding needs both channels: streams carry the view, and datagrams the contact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channel {
    Datagram,
    Stream,
}

/// For each channel: who answered last, and when it was asked.
pub(super) type Answered = [Option<(MemberId, Timestamp)>; 2];

impl SeedTable {
    /// Notes the channel of an answer. Unlike its content, that is news even if a later question was answered first.
    pub(crate) fn note_channel(&mut self, info: &ClusterInfo, channel: Channel) {
        let is_answer = self.has_asked(info.asked) && time_of(info.asked) >= self.numbered_at;
        if let Some(seed) = self.seeds.get_mut(seat_of(info.asked)).filter(|_| is_answer) {
            seed.answered[channel as usize] = Some((info.sender, time_of(info.asked)));
        }
    }

    /// Whether `occupant` has answered on `channel` what was asked within T/2.
    pub(crate) fn answers_on(
        &self,
        now: Timestamp,
        timing: &Timing,
        occupant: &Occupant<'_>,
        channel: Channel,
    ) -> bool {
        self.seeds[occupant.seat].answered[channel as usize].is_some_and(|(id, asked)| {
            id == occupant.info.sender && now.since(asked) < timing.member_timeout / 2
        })
    }

    /// Whether it has done so on both.
    //= docs/protocol.md#st-5
    pub(crate) fn answers_on_both(&self, now: Timestamp, timing: &Timing, occupant: &Occupant<'_>) -> bool {
        [Channel::Datagram, Channel::Stream]
            .into_iter()
            .all(|channel| self.answers_on(now, timing, occupant, channel))
    }

    /// Repeats a question on a stream.
    pub(crate) fn ask_on_stream(&self, asked: Asked, out: &mut Outbox) -> Option<FrameToken> {
        let to = self.asked().nth(seat_of(asked))?.addr?;
        let (cluster_name, asker, seeds) = (self.cluster_name.clone(), self.me, self.list.clone());
        Some(out.frame_to(
            to,
            ShortId::default(),
            FrameBody::FindCoordinator { cluster_name, asker, asked, seeds },
        ))
    }
}

/// The bits of a question's time that name the seat asked: sixteen nanoseconds matter to nobody.
const SEAT_BITS: u64 = 0xf;
/// How many seats those bits can name.
pub(super) const SEATS_ASKED_MAX: usize = SEAT_BITS as usize + 1;

/// What a question to `seat` at `now` carries.
pub(crate) fn asked(now: Timestamp, seat: usize) -> Asked {
    Asked(now.as_nanos() & !SEAT_BITS | seat as u64 & SEAT_BITS)
}

/// The seat that was asked.
pub(crate) const fn seat_of(asked: Asked) -> usize {
    (asked.0 & SEAT_BITS) as usize
}

/// When it was asked.
pub(crate) const fn time_of(asked: Asked) -> Timestamp {
    Timestamp::from_nanos(asked.0 & !SEAT_BITS)
}
