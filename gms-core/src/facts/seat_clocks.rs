//! Derives cluster time from the voters' wall clocks, so that one wrong clock can't misfire a job.
//!
//! Each seed (a configured address) has a seat, worth one vote, and the member there is its voter.
//! This module keeps the last clock reading per seat. Cluster time is the latest time that a
//! majority of the seats has reached: with clocks at 10:00, 10:01 and 15:00, it is 10:01. So a
//! minority of fast clocks can't start a scheduled run early.
//!
//! When a voter is down, one wrong clock among the rest could hold cluster time back. So a lost
//! voter's reading still counts for a while, provided that it matches cluster time.
//!
//! Times are microseconds since 1970. Clocks agree if they are within the member timeout (T).

use std::time::Duration;

use crate::config::Timing;
use crate::member::MemberId;
use crate::model::small_map::SmallMap;
use crate::seeds::quorum;
use crate::seeds::{SEEDS_MAX, SeedName};
use crate::time::{Timestamp, WallClock};
use crate::view::View;

/// A reading's lifetime, in member timeouts: long enough for a seed to reboot.
const KEPT_FOR: u32 = 120;

/// Returns the time by which a job's owner starts scheduled runs.
///
/// The job's program reads the host's clock, and a run at midnight must not see yesterday's date.
/// So the owner also waits for its `own` clock, unless that lags by more than `tolerance`. Such a
/// clock is reported as wrong, and delays no run.
//= docs/protocol.md#sc-16
pub fn owners_time(cluster: Duration, own: Duration, tolerance: Duration) -> Duration {
    if cluster.saturating_sub(own) <= tolerance { cluster.min(own) } else { cluster }
}

/// One sample of a voter's clock. It advances with our monotonic clock, so a step of our wall
/// clock does not move it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) voter: MemberId,
    pub(crate) requested_at: Timestamp,
    /// Bounds on the voter's clock, which it read at some point during the round trip.
    earliest: WallClock,
    latest: WallClock,
}

impl Reading {
    pub(crate) const fn new(voter: MemberId, unix_us: u64, requested_at: Timestamp, now: Timestamp) -> Self {
        let (earliest, latest) = (WallClock::new(unix_us, now), WallClock::new(unix_us, requested_at));
        Self { voter, requested_at, earliest, latest }
    }

    /// Estimates the voter's clock at `now`.
    fn unix_us(&self, now: Timestamp, own_us: u64) -> u64 {
        let earliest = self.earliest.unix_us(now);
        // If our clock is within the bounds, use it, so that runs are not late by a round trip.
        // Otherwise use the lower bound: clamping would let a fast local clock pull the result up.
        if (earliest..=self.latest.unix_us(now)).contains(&own_us) { own_us } else { earliest }
    }
}

/// The newest reading of each other seat.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeatClocks(SmallMap<SeedName, Reading>);

impl SeatClocks {
    /// Returns readings in which every voter's clock always matches ours.
    #[cfg(test)]
    pub(crate) fn in_sync(view: &View) -> Self {
        let reading = |voter| Reading {
            voter,
            requested_at: Timestamp::FAR_FUTURE,
            earliest: WallClock::default(),
            latest: WallClock::new(u64::MAX, Timestamp::ZERO),
        };
        Self(view.voters().filter_map(|m| Some((m.seat.clone()?, reading(m.id)))).collect())
    }

    pub(crate) fn get(&self, seat: &SeedName) -> Option<&Reading> {
        self.0.get(seat)
    }

    /// Stores a reading, unless one from a later request has already arrived.
    pub(crate) fn record(&mut self, seat: &SeedName, reading: Reading) {
        if self.get(seat).is_none_or(|known| known.requested_at <= reading.requested_at) {
            self.0.insert(seat.clone(), reading);
        }
    }

    /// Drops the readings of removed seats, and wrong readings of voters that we no longer hear.
    ///
    /// Such a clock may have been corrected since. Its stale reading could form a majority with
    /// the next clock that goes wrong.
    //= docs/protocol.md#sc-12
    pub(crate) fn forget_wrong(
        &mut self,
        view: &View,
        clocks: &Clocks,
        is_heard: impl Fn(&MemberId) -> bool,
    ) {
        self.0.retain(|seat, reading| {
            let is_right = || clocks.is_near_cluster_time(reading.unix_us(clocks.now, clocks.own_us));
            view.seeds().seat(seat).is_some() && (is_heard(&reading.voter) || is_right())
        });
    }

    /// Returns all known voters' clocks at `now`. If `me` is a voter, its seat uses `own`.
    pub(crate) fn read(&self, now: Timestamp, view: &View, me: &MemberId, own: WallClock) -> Clocks {
        let (own_us, timing) = (own.unix_us(now), view.timing());
        let times = view.seeds().names().iter().zip(view.voters_by_seat()).filter_map(|(seat, voter)| {
            if voter.is_some_and(|voter| voter.id == *me) {
                return Some(own_us);
            }
            let reading =
                self.get(seat).filter(|it| now.since(it.requested_at) < timing.member_timeout * KEPT_FOR);
            reading.map(|reading| reading.unix_us(now, own_us))
        });
        let mut clocks = Clocks::new(now, own_us, quorum::needed(view.seats()), timing);
        for (cell, time) in clocks.latest_first.iter_mut().zip(times) {
            *cell = Some(time);
        }
        clocks.latest_first.sort_unstable_by(|one, other| other.cmp(one));
        clocks
    }
}

/// The seats' clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    now: Timestamp,
    own_us: u64,
    /// Unknown ones come last.
    latest_first: [Option<u64>; SEEDS_MAX],
    majority: usize,
    /// How far clocks may differ and still agree: T.
    tolerance_us: u64,
    /// The safety margin for a schedule's start: the removal timeout, which exceeds T.
    margin_us: u64,
}

impl Clocks {
    fn new(now: Timestamp, own_us: u64, majority: usize, timing: &Timing) -> Self {
        let micros = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
        let (tolerance_us, margin_us) = (micros(timing.member_timeout), micros(timing.removal_silence()));
        Self { now, own_us, latest_first: [None; SEEDS_MAX], majority, tolerance_us, margin_us }
    }

    /// The latest time that a majority of the seats has reached.
    //= docs/protocol.md#sc-12
    pub(crate) fn cluster_time_us(&self) -> Option<u64> {
        planted!(OwnClockIsClusterTime => return Some(self.own_us));
        self.latest_first[self.majority - 1]
    }

    /// Returns cluster time as adjusted by [`owners_time`] for jobs on this host.
    pub(crate) fn owners_time_us(&self) -> Option<u64> {
        let [cluster, own, t] =
            [self.cluster_time_us()?, self.own_us, self.tolerance_us].map(Duration::from_micros);
        Some(owners_time(cluster, own, t).as_micros() as u64)
    }

    /// Returns a start time for a schedule without history, late enough to repeat no run.
    //= docs/protocol.md#sc-12
    pub(crate) fn schedules_start_us(&self) -> Option<u64> {
        // If most clocks are right, the agreeing majority includes a right one. No other right
        // clock is more than T ahead of that, so no run beyond the margin can have started.
        Some(self.latest_agreed()?.saturating_add(self.margin_us))
    }

    /// Whether the clocks of a majority lie within T.
    pub(crate) fn agree(&self) -> bool {
        self.latest_agreed().is_some()
    }

    /// How far this member's clock is ahead of the others, or behind if negative.
    //= docs/protocol.md#sc-13
    pub(crate) fn own_error_us(&self, is_voter: bool) -> Option<i64> {
        let reference = match self.cluster_time_us()? {
            time if self.agree() => time,
            // No majority agrees, so we can't tell which clock is right. A non-voter reports no
            // error, and a voter compares itself with a clock that disagrees.
            _ if !is_voter => self.own_us,
            _ if self.is_near_cluster_time(self.own_us) => self.latest_first[0]?,
            time => time,
        };
        let error = i64::try_from(self.own_us.abs_diff(reference)).unwrap_or(i64::MAX);
        Some(if self.own_us < reference { -error } else { error })
    }

    fn is_near_cluster_time(&self, unix_us: u64) -> bool {
        self.cluster_time_us().is_some_and(|time| time.abs_diff(unix_us) <= self.tolerance_us)
    }

    /// Returns the latest clock that belongs to a majority of agreeing clocks.
    fn latest_agreed(&self) -> Option<u64> {
        self.latest_first.windows(self.majority).find_map(|clocks| {
            let (latest, earliest) = clocks[0].zip(clocks[self.majority - 1])?;
            (latest - earliest <= self.tolerance_us).then_some(latest)
        })
    }
}

#[cfg(test)]
mod tests;
