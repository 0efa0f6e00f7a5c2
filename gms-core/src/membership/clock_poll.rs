//! Polls the wall clocks of the voting members while scheduled jobs exist.
//!
//! Schedules follow the time of a majority of the voters, so that one wrong clock can't start a
//! job early. This module collects the readings, and `seat_clocks` evaluates them. It reuses the
//! joiners' discovery request: the response carries a clock, and every release supports it.
//!
//! A wall clock may jump (a "step"), as when an operator sets it. Periodic rounds would notice that
//! too late. So a member whose clock has stepped polls at once, and tags its requests with
//! `PollTag::ClockAfterStep`. If it is a voter, the recipients then poll it back.

use std::collections::VecDeque;

use crate::facts::Facts;
use crate::facts::seat_clocks::Reading;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId, ShortId};
use crate::message::{Asked, ClusterInfo, FrameBody};
use crate::model::small_map::SmallMap;
use crate::time::{Timestamp, WallClock};
use crate::view::Having;

use super::seed_table::{PollTag, SeedTable, time_of};

/// The polling period, in member timeouts. It can be long, because it only has to catch drift.
const ROUND_EVERY: u32 = 12;
/// The shorter period while a clock seems wrong. If an operator is setting all clocks one after
/// another, they soon agree again.
const ROUND_EVERY_IF_WRONG: u32 = 2;
/// Outstanding requests remembered per voter. By default they span more than a member timeout.
const OPEN_MAX: usize = 8;

/// A voter whose response is outstanding.
#[derive(Debug, Default)]
struct Awaited {
    /// Only a response to a request sent at or after this time ends the wait.
    since: Timestamp,
    /// When our clock stepped. Cleared once the voter has received a tagged request.
    stepped_at: Option<Timestamp>,
    next_at: Timestamp,
    tries: u32,
    open: VecDeque<Asked>,
}

impl Awaited {
    /// Sends the request as a datagram, and returns it as a frame for use on a stream.
    fn send_request(
        &mut self,
        voter: &Member,
        asked: Asked,
        seeds: &SeedTable,
        out: &mut Outbox,
    ) -> FrameBody {
        self.open.truncate(OPEN_MAX - 1);
        self.open.push_front(asked);
        let (datagram, frame) = seeds.requests_to_member(asked);
        out.datagram_to(voter.endpoint.addr, ShortId::default(), datagram);
        frame
    }
}

/// The polling schedule and the outstanding requests.
#[derive(Debug, Default)]
pub(crate) struct ClockPoll {
    /// When the next round is due. `None` while polling is off.
    round_at: Option<Timestamp>,
    /// The wall clock after its last step.
    last_step: WallClock,
    awaited: SmallMap<MemberId, Awaited>,
}

impl ClockPoll {
    /// Turns polling on or off. A member polls if `record`, its own newest entry for the member
    /// list, has a scheduled job. A voter also polls if the cluster has any scheduled job.
    //= docs/protocol.md#sc-12
    pub(crate) fn follow(&mut self, facts: &Facts, record: &Member) {
        let view = &facts.view;
        let in_view = || {
            view.schedule_count() > 0
                || view.records_having(Having::Roles).any(Member::has_schedule)
                || view.is_restoring_schedules()
        };
        if !(record.has_schedule() || view.is_voter(&facts.me.id) && in_view()) {
            *self = Self::default();
            return;
        }
        let round_at = self.round_at.get_or_insert(facts.now);
        if record.clock_error_ms().is_some() || awaits_correction(facts) {
            *round_at = (*round_at).min(facts.now + facts.timing().member_timeout * ROUND_EVERY_IF_WRONG);
        }
        self.awaited.retain(|id, _| view.is_voter(id));
        for voter in other_voters(facts) {
            let reading = voter.seat.as_ref().and_then(|seat| facts.seat_clocks.get(seat));
            if reading.is_none_or(|reading| reading.voter != voter.id) {
                self.awaited.entry(voter.id).or_default();
            }
        }
    }

    /// Whether this member keeps its readings up to date.
    pub(crate) const fn is_on(&self) -> bool {
        self.round_at.is_some()
    }

    /// Polls a voter back if its request says that its clock has stepped.
    pub(crate) fn handle_find_coordinator(
        &mut self,
        facts: &Facts,
        seeds: &SeedTable,
        (requester, request): (MemberId, Asked),
        out: &mut Outbox,
    ) {
        let is_new = PollTag::ClockAfterStep.is_on(request) && self.is_on();
        let Some(voter) = other_voters(facts).find(|voter| is_new && voter.id == requester) else { return };
        let next_at = facts.now + facts.timing().retry_interval();
        let awaited =
            self.awaited.entry(requester).or_insert_with(|| Awaited { next_at, ..Awaited::default() });
        // Never `PollTag::ClockAfterStep`, or two voters with stepped clocks would poll each other forever.
        let asked = PollTag::Clock.at(facts.now);
        awaited.since = time_of(asked);
        awaited.send_request(voter, asked, seeds, out);
    }

    /// Records the clock in a response. Returns whether the response belongs to this poll.
    pub(crate) fn handle_response(&mut self, facts: &mut Facts, info: &ClusterInfo) -> bool {
        let awaited = self.awaited.get_mut(&info.sender).filter(|it| it.open.contains(&info.asked));
        let seat = facts.view.member(&info.sender).and_then(|voter| voter.seat.as_ref());
        let Some((awaited, seat)) = awaited.zip(seat) else { return false };
        let requested_at = time_of(info.asked);
        facts.seat_clocks.record(seat, Reading::new(info.sender, info.unix_us, requested_at, facts.now));
        awaited.stepped_at.take_if(|at| PollTag::ClockAfterStep.is_on(info.asked) && requested_at >= *at);
        if requested_at >= awaited.since && awaited.stepped_at.is_none() {
            self.awaited.remove(&info.sender);
        }
        true
    }

    /// Detects a step of our own clock, and sends the requests that are due.
    //= docs/protocol.md#sc-12
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, seeds: &SeedTable, out: &mut Outbox) {
        let (now, timing) = (facts.now, facts.timing());
        let Some(round_at) = &mut self.round_at else { return };
        if facts.isolated {
            // Cut off from the majority, we may miss a step. Poll as soon as contact returns.
            *round_at = now;
            return;
        }
        let step_us = facts.clock.unix_us(now).abs_diff(self.last_step.unix_us(now));
        let has_stepped = u128::from(step_us) > timing.request_interval().as_micros();
        if has_stepped || *round_at <= now {
            *round_at = now + timing.member_timeout * ROUND_EVERY;
            for voter in other_voters(facts) {
                let awaited = self.awaited.entry(voter.id).or_default();
                (awaited.since, awaited.next_at) = (time_of(PollTag::Clock.at(now)), now);
                awaited.stepped_at = has_stepped.then_some(awaited.since).or(awaited.stepped_at);
            }
        }
        if has_stepped {
            self.last_step = facts.clock;
        }
        for (id, awaited) in self.awaited.iter_mut().filter(|(_, awaited)| awaited.next_at <= now) {
            awaited.next_at = now + timing.retry_interval();
            let Some(voter) = facts.view.member(id) else { continue };
            let tag = if awaited.stepped_at.is_some() { PollTag::ClockAfterStep } else { PollTag::Clock };
            let frame = awaited.send_request(voter, tag.at(now), seeds, out);
            awaited.tries = awaited.tries.wrapping_add(1);
            // Datagrams to this voter may be blocked, so sometimes try a stream too.
            if awaited.tries % 4 == 2 {
                out.frame_to(voter.endpoint.check_addr, ShortId::default(), frame);
            }
        }
    }

    /// When to call [`ClockPoll::handle_timeout`]. Heartbeats wake the member often enough to
    /// notice a step.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        if facts.isolated {
            return None;
        }
        let round_at = self.round_at?;
        Some(self.awaited.values().map(|awaited| awaited.next_at).fold(round_at, Timestamp::min))
    }
}

/// Whether the voters' clocks disagree and this member is not a voter. A voter announces a step
/// only to other voters, so this member must poll to learn that the wrong clock was corrected.
fn awaits_correction(facts: &Facts) -> bool {
    if facts.view.is_voter(&facts.me.id) {
        return false;
    }
    let clocks = facts.seat_clocks.read(facts.now, &facts.view, &facts.me.id, facts.clock);
    clocks.cluster_time_us().is_some() && !clocks.agree()
}

fn other_voters(facts: &Facts) -> impl Iterator<Item = &Member> {
    facts.view.voters().filter(|voter| !facts.is_me(&voter.id))
}
