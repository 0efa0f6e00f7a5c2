//! When an excluded member comes back under a new id: soon at first, ever later while it does not last.
//!
//! The cluster cannot tell a member that comes and goes from newcomers, since each incarnation has an id of its own; the
//! process can. Whatever drives [`Node`](crate::protocol::Node)s asks this how long to wait before it makes the next one.

use std::time::Duration;

use fastrand::Rng;

use crate::config::Timing;
use crate::event::StopReason;
use crate::message::JoinRefusal;
use crate::time::Timestamp;

/// A return shorter than so many T did not last.
const LASTING: u32 = 24;
/// Longest wait after the first return that did not last, in T. It doubles with each further one.
const FIRST_LONG_WAIT: u32 = 12;
/// Longest wait of all, in T: five minutes at the default.
const LONG_WAIT_MAX: u32 = 60;
/// Longest wait of a seed, in T.
const SEEDS_WAIT_MAX: u32 = 2;
/// Returns that did not last, beyond which counting them changes nothing.
const SHORT_MAX: u32 = 8;
/// How often in a row an id that may have been used is drawn anew.
const DRAWS_MAX: u32 = 30;
/// Waits between such draws: none before the first, then from the one to the other.
const DRAW_AFTER_MIN: Duration = Duration::from_millis(50);
const DRAW_AFTER_MAX: Duration = Duration::from_secs(1);

/// The waits of one process, over all its incarnations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RejoinBackoff {
    /// Incarnations in a row that were in no view.
    tries: u32,
    /// Returns in a row that did not last, or that another process with the same name prevented.
    short: u32,
    /// Whether the process is in a view, and whether it was in one and is in none.
    is_in: bool,
    is_out: bool,
    /// When its last return began.
    back_since: Option<Timestamp>,
    /// Incarnations in a row that were refused for their ids.
    draws: u32,
}

impl RejoinBackoff {
    /// A process that was never excluded.
    pub const fn new() -> Self {
        Self { tries: 0, short: 0, is_in: false, is_out: false, back_since: None, draws: 0 }
    }

    /// Whether the process was excluded and is in no view since.
    pub const fn is_out(&self) -> bool {
        self.is_out
    }

    /// A view contains the process. Returns whether that is a return after an exclusion.
    pub const fn joined(&mut self, now: Timestamp) -> bool {
        self.tries = 0;
        self.draws = 0;
        self.is_in = true;
        if self.is_out {
            self.back_since = Some(now);
        }
        std::mem::replace(&mut self.is_out, false)
    }

    /// The delay before rejoining after an incarnation ended for `reason`, or `None` to stay stopped.
    /// `rejoin` says whether the process rejoins after an exclusion, and `is_seed` whether it has a vote.
    pub fn after(
        &mut self,
        now: Timestamp,
        reason: &StopReason,
        (rejoin, is_seed): (bool, bool),
        timing: &Timing,
        rng: &mut Rng,
    ) -> Option<Duration> {
        let most = timing.member_timeout * LONG_WAIT_MAX;
        // The majority may need it meanwhile.
        let longest = if is_seed { timing.member_timeout * SEEDS_WAIT_MAX } else { most };
        self.wait(now, reason, rejoin, timing, rng).map(|wait| wait.min(longest))
    }

    fn wait(
        &mut self,
        now: Timestamp,
        reason: &StopReason,
        rejoin: bool,
        timing: &Timing,
        rng: &mut Rng,
    ) -> Option<Duration> {
        if let StopReason::JoinFailed(failure) = reason
            && failure.refusal == Some(JoinRefusal::IdInUse)
            && let Some(wait) = self.id_in_use()
        {
            return Some(wait);
        }
        match reason {
            StopReason::Excluded if rejoin => Some(self.excluded(now, timing, rng)),
            // Nobody put it out, and the others may need it to found a cluster.
            StopReason::LetGo if rejoin || !self.is_in => {
                self.is_out |= std::mem::take(&mut self.is_in);
                self.back_since = None;
                Some(Duration::ZERO)
            }
            StopReason::JoinFailed(failure) if self.is_out => Some(match failure.refusal {
                // Another process has taken this one's place: it has to end before this one can come back.
                Some(JoinRefusal::NameInUse(_) | JoinRefusal::AddressInUse(_)) => self.long_wait(timing, rng),
                _ => self.next_try(timing, rng),
            }),
            _ => None,
        }
    }

    /// An incarnation was refused for its id: how long to wait before the next one begins, with another. `None` once that was so
    /// too often.
    //= docs/protocol.md#vw-11
    fn id_in_use(&mut self) -> Option<Duration> {
        let wait = match self.draws {
            0 => Duration::ZERO,
            n if n < DRAWS_MAX => DRAW_AFTER_MIN.saturating_mul(1 << n.min(8)).min(DRAW_AFTER_MAX),
            _ => return None,
        };
        self.draws += 1;
        Some(wait)
    }

    /// An incarnation ended by an exclusion: how long to wait before the next one begins.
    //= docs/protocol.md#vw-24
    fn excluded(&mut self, now: Timestamp, timing: &Timing, rng: &mut Rng) -> Duration {
        let lasting = timing.member_timeout * LASTING;
        let is_short = self.back_since.take().is_some_and(|since| now.since(since) < lasting);
        self.is_out = true;
        self.is_in = false;
        if is_short {
            return self.long_wait(timing, rng);
        }
        self.short = 0;
        self.next_try(timing, rng)
    }

    /// Longer each time, for a process that others would only have to look at again and again.
    fn long_wait(&mut self, timing: &Timing, rng: &mut Rng) -> Duration {
        self.short = (self.short + 1).min(SHORT_MAX);
        let doubled = FIRST_LONG_WAIT << (self.short - 1);
        let most = timing.member_timeout * doubled.min(LONG_WAIT_MAX);
        most / 2 + (most / 2).mul_f64(rng.f64())
    }

    /// An incarnation after an exclusion did not get in: how long to wait before the next one begins. At least a
    /// heartbeat interval, growing to T, randomised so that many excluded at once do not return at once.
    //= docs/protocol.md#vw-18
    fn next_try(&mut self, timing: &Timing, rng: &mut Rng) -> Duration {
        self.tries = self.tries.saturating_add(1);
        let least = timing.heartbeat_interval;
        let doubled = least.saturating_mul(1 << self.tries.min(16));
        let most = doubled.min(timing.member_timeout).max(least);
        least + (most - least).mul_f64(rng.f64())
    }
}

#[cfg(test)]
mod tests;
