//! Records the worst delays of the last day, from which status advises on the member timeout.
//!
//! A *stall* is the time by which the event loop runs late. The *delay to a majority* is the round
//! trip to a majority of the voters, or the time by which their heartbeats or acks are overdue. Both
//! are sampled when the loop runs anyway, so they cost no packet and no wake-up. The price is that the
//! part of a delay before the next heartbeat goes unseen.
//!
//! The hard case is a restart or a new address, which no timeout would have bridged. So a delay counts
//! only once it has ended, and only among the same incarnations. An *outage*, such as a pulled
//! cable or a frozen host, does not count either: the timeout is there to detect it.

use std::time::Duration;

use crate::event::{Delays, State};
use crate::facts::Facts;
use crate::node::Node;
use crate::seeds::SEEDS_MAX;
use crate::seeds::quorum;
use crate::time::Timestamp;

/// A whole day, and the hour that has begun.
const HOURS: u64 = 25;
const DAY: Duration = Duration::from_hours(24);
/// A busy host can stall this long, so a shorter stall is no outage, whatever the timeout.
const USUAL_STALL_MAX: Duration = Duration::from_secs(5);
/// For this many member timeouts after an outage, its late acks inflate the smoothed round trips.
const RECOVERY_TIMEOUTS: u32 = 6;
/// The least time between two samples, and so the most by which they miss a delay's peak.
const SAMPLE_GAP: Duration = Duration::from_millis(5);

/// The path to a majority at one moment.
#[derive(Clone, Copy, Debug)]
struct Sample {
    /// The sum of the ids of this member and the voters.
    parties: u128,
    delay: Duration,
    round_trip: Duration,
    /// Whether the member is still waiting for a majority's heartbeats or acks.
    is_overdue: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Hour {
    number: u64,
    stall: Duration,
    to_majority: Duration,
    round_trip: Option<Duration>,
}

/// The worst values of each hour. They outlast a rejoin, because a stall may have caused it.
#[derive(Debug, Default)]
pub(in crate::runtime) struct DelayLog {
    /// When the member first had a lease. Delays during its start say little about its host.
    since: Option<Timestamp>,
    last_run: Timestamp,
    next_sample_at: Timestamp,
    /// The member timeout of the last view.
    timeout: Duration,
    /// When delays count again after an outage.
    recovered_at: Timestamp,
    /// The peak of a delay that has not ended yet.
    ongoing: Option<Sample>,
    hours: [Hour; HOURS as usize],
}

impl DelayLog {
    /// Takes a sample. Call it before the node gets new input, when delays are at their peak.
    pub(in crate::runtime) fn observe(&mut self, now: Timestamp, deadline: Timestamp, node: &Node) {
        let stall = now.since(deadline.max(std::mem::replace(&mut self.last_run, now)));
        let state = node.state();
        if self.since.is_some() || state == State::Member {
            let facts = node.facts().filter(|_| matches!(state, State::Member | State::Isolated));
            self.timeout = facts.map_or(self.timeout, |facts| facts.timing().member_timeout);
            let sample = facts.and_then(|facts| self.sample_if_due(facts, now));
            self.record(now, stall, sample);
        }
    }

    fn sample_if_due(&mut self, facts: &Facts, now: Timestamp) -> Option<Sample> {
        // Heartbeats arrive in bursts, and a sample for each is costly in a large cluster.
        if now < self.next_sample_at {
            return None;
        }
        self.next_sample_at = now + SAMPLE_GAP;
        Sample::take(facts, now)
    }

    fn record(&mut self, now: Timestamp, stall: Duration, sample: Option<Sample>) {
        let number = now.since(*self.since.get_or_insert(now)).as_secs() / 3600;
        let hour = &mut self.hours[(number % HOURS) as usize];
        if hour.number != number {
            *hour = Hour { number, ..Hour::default() };
        }
        if stall <= self.timeout.max(USUAL_STALL_MAX) {
            hour.stall = hour.stall.max(stall);
        }
        let Some(sample) = sample else { return };
        hour.round_trip = Some(hour.round_trip.unwrap_or(Duration::MAX).min(sample.round_trip));
        let delay = match self.ongoing.take() {
            // That makes it an outage.
            Some(before) if before.parties != sample.parties => Duration::MAX,
            Some(before) => before.delay.max(sample.delay),
            None => sample.delay,
        };
        if sample.is_overdue {
            self.ongoing = Some(Sample { delay, ..sample });
        } else if delay > self.timeout {
            self.recovered_at = now + self.timeout * RECOVERY_TIMEOUTS;
        } else if now >= self.recovered_at {
            hour.to_majority = hour.to_majority.max(delay);
        }
    }

    /// Returns `None` until the member has had a lease.
    pub(in crate::runtime) fn worst(&self, now: Timestamp) -> Option<Delays> {
        let age = now.since(self.since?);
        let hours = || self.hours.iter().filter(|hour| hour.number + HOURS > age.as_secs() / 3600);
        let newest = hours().filter_map(|hour| Some((hour.number, hour.round_trip?))).max();
        Some(Delays {
            observed: age.min(DAY),
            stall: hours().map(|hour| hour.stall).max()?,
            to_majority: hours().map(|hour| hour.to_majority).max()?,
            round_trip: newest.unwrap_or_default().1,
        })
    }
}

impl Sample {
    /// Returns `None` unless a majority has ever acked this member.
    fn take(facts: &Facts, now: Timestamp) -> Option<Self> {
        let of_voter = |id| {
            if facts.is_me(id) {
                return Some((Duration::ZERO, Duration::ZERO));
            }
            let record = facts.contacts.get(id)?;
            let round_trip = record.acked(|_| true).and_then(|_| record.link().rtt())?;
            // Members shift their rounds by up to a fiftieth, to send at the same moments.
            let period = facts.timing().heartbeat_interval * 51 / 50;
            // An ack waits up to one period for a heartbeat, and the next follows a period later.
            let unacked = now.since(record.unacked_since()).saturating_sub(period * 2);
            Some((record.silence(now).saturating_sub(period).max(unacked), round_trip))
        };
        let mut columns = [[Duration::MAX; SEEDS_MAX]; 3];
        for (n, (overdue, round_trip)) in
            facts.view.voters_by_seat().flatten().filter_map(|it| of_voter(&it.id)).enumerate()
        {
            (columns[0][n], columns[1][n], columns[2][n]) = (overdue, round_trip, overdue.max(round_trip));
        }
        let [overdue, round_trip, delay] = columns.map(|mut times| {
            times.sort_unstable();
            times[quorum::needed(facts.view.seats()) - 1]
        });
        let ids = facts.view.voters_by_seat().flatten().map(|it| it.id).chain([facts.me.id]);
        (delay < Duration::MAX).then(|| Self {
            parties: ids.map(|id| u128::from_le_bytes(*id.as_bytes())).fold(0, u128::wrapping_add),
            delay,
            round_trip,
            is_overdue: overdue > round_trip,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::message::{Ack, Answers, Header};
    use crate::testing::{at, large_view, member};

    const HOUR_MS: u64 = 3_600_000;
    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_stall_is_remembered_for_a_day() {
        let mut log = DelayLog::default();
        assert_eq!(log.worst(at(0)), None);
        for hour in 0..60 {
            log.record(at(hour * HOUR_MS), if hour == 3 { MS * 700 } else { MS }, None);
            let worst = log.worst(at(hour * HOUR_MS)).unwrap();
            assert_eq!(worst.stall, if (3..=27).contains(&hour) { MS * 700 } else { MS }, "{hour}");
            assert_eq!(worst.observed.as_secs(), hour.min(24) * 3600);
        }
    }

    #[test]
    fn a_restart_is_no_delay() {
        for (last_parties, expected) in [(1, 9000), (2, 2)] {
            let mut log = DelayLog { timeout: MS * 10_000, ..DelayLog::default() };
            let samples = [(1, 2), (1, 2), (1, 4000), (1, 3900), (1, 9000), (last_parties, 2)];
            for (parties, delay) in samples {
                let sample = Sample { parties, delay: MS * delay, round_trip: MS * 2, is_overdue: delay > 2 };
                log.record(at(0), MS, Some(sample));
            }
            assert_eq!(log.worst(at(0)).unwrap().to_majority, MS * expected);
        }
    }

    #[test]
    fn an_outage_is_neither_stall_nor_delay() {
        let mut log = DelayLog { timeout: MS * 5000, ..DelayLog::default() };
        for (now, stall, delay, is_overdue) in [
            (14_000, 14_000, 13_000, true),
            (14_001, 1, 2, false),
            (15_000, 1, 1700, false),
            (60_000, 30, 40, false),
        ] {
            log.record(
                at(now),
                MS * stall,
                Some(Sample { parties: 1, delay: MS * delay, round_trip: MS, is_overdue }),
            );
        }
        let worst = log.worst(at(60_000)).unwrap();
        assert_eq!((worst.stall, worst.to_majority), (MS * 30, MS * 40));
    }

    #[test]
    fn a_burst_is_sampled_once() {
        let facts = Facts::new(at(0), member(0), Arc::new(large_view(5, 1, 3)));
        let mut log = DelayLog::default();
        let sampled = [100, 101, 104, 105].map(|now| log.sample_if_due(&facts, at(now)).is_some());
        assert_eq!(sampled, [true, false, false, true]);
    }

    #[test]
    fn only_the_fastest_majority_counts() {
        let mut facts = Facts::new(at(0), member(4), Arc::new(large_view(5, 3, 3)));
        for (voter, round_trip) in [(0, 10), (1, 150), (2, 30)] {
            assert_eq!(Sample::take(&facts, at(150)).is_some(), voter == 2);
            let number = facts.contacts.at_mut(voter).next_number(at(0));
            let header = Header { number: 1, ack: Some(Ack { number, age_us: 0 }), ..Header::default() };
            facts.contacts.handle_datagram(voter, &header, Answers::Nothing, at(round_trip));
        }
        assert_eq!(Sample::take(&facts, at(150)).unwrap().delay, MS * 30);
        let due = at(30) + facts.timing().heartbeat_interval * 51 / 50;
        let late = Sample::take(&facts, due + MS * 500).unwrap();
        assert_eq!((late.delay, late.round_trip), (MS * 500, MS * 30));
    }
}
