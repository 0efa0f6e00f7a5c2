//! Decides how long a process waits before it rejoins a cluster that has excluded it.
//!
//! A healthy host should serve again as soon as its network works. But a flapping one would take jobs
//! and shards from healthy owners at each return, and then lose them. The cluster can't recognise it,
//! because each join uses a new id (a new *incarnation*). So the process counts its own flaps, and backs
//! off longer with each. A voter backs off only briefly, because the majority may need it.
//!
//! The process usually spends that time inside the cluster, *damped*: it serves, and takes free
//! roles, but only a damped owner hands one over to it. It waits outside only where damping is not enough.
//!
//! Only the member's own removals count. It also rejoins after all seeds have restarted or its address
//! has changed, which says nothing about its links.
//!
//! The event loop asks for the delay before it creates the next [`Node`](crate::engine::Node).
//! T is the member timeout.

use std::time::Duration;

use fastrand::Rng;

use crate::config::Timing;
use crate::event::StopReason;
use crate::message::JoinRefusal;
use crate::time::Timestamp;
use crate::view::{View, reach};

/// A member that fails again within this many T of its return *flaps*. Status counts flaps by this too.
pub const FLAPS_WITHIN: u32 = 24;
/// Longest wait after the first flap, in T. It doubles with each further flap.
const FIRST_LONG_WAIT: u32 = 12;
/// Longest wait of all, in T: five minutes at the default.
const LONG_WAIT_MAX: u32 = 60;
/// Longest backoff of a voter, and longest wait outside of a damped member, in T.
const SEEDS_WAIT_MAX: u32 = 2;
/// Limit of the flap count. More would not lengthen the wait.
const FLAPS_MAX: u32 = 8;
/// Maximum number of consecutive retries after an id collision.
const ID_RETRIES_MAX: u32 = 30;
/// Bounds of the backoff between those retries. The first retry is immediate.
const ID_RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const ID_RETRY_DELAY_MAX: Duration = Duration::from_secs(1);

/// What a removed incarnation knew at its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Removal {
    /// Whether it had lasted for a while, and then lost the majority. Other causes, such as a firewall
    /// that refuses connections, could remove the next incarnation within milliseconds.
    follows_outage: bool,
    /// In a large view, each crowd of joiners delays the early warnings of all members.
    is_large: bool,
}

impl Removal {
    pub(crate) fn new(view: &View, follows_outage: bool) -> Self {
        let mut is_large = reach::is_large(view);
        planted!(RacksSkipTheWait => is_large = false);
        Self { follows_outage, is_large }
    }
}

/// The waits of one process, over all its incarnations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct RejoinBackoff {
    /// Incarnations in a row that were in no view.
    tries: u32,
    /// Consecutive flaps.
    flaps: u32,
    /// Consecutive rejoins that failed because the name or address was taken.
    clashes: u32,
    /// Whether the process is in a view.
    is_in: bool,
    /// Whether it has lost its membership and not yet rejoined.
    is_out: bool,
    /// Whether it is out because the cluster removed it.
    is_removed: bool,
    /// When it last returned from a removal, or when the damping after that return ends.
    back_since: Option<Timestamp>,
    /// When the backoff of its last flap ends, if it has rejoined before that.
    pub(super) damping_ends: Option<Timestamp>,
    /// Consecutive id collisions.
    draws: u32,
}

impl RejoinBackoff {
    /// A process that was never excluded.
    pub(crate) const fn new() -> Self {
        Self {
            tries: 0,
            flaps: 0,
            clashes: 0,
            is_in: false,
            is_out: false,
            is_removed: false,
            back_since: None,
            damping_ends: None,
            draws: 0,
        }
    }

    /// Whether the process was excluded and has not rejoined yet.
    pub(crate) const fn is_out(&self) -> bool {
        self.is_out
    }

    /// Whether a rejoin has failed because the name or address was taken.
    pub(crate) const fn has_clashed(&self) -> bool {
        self.clashes > 0
    }

    /// Records a successful join. Returns whether it is a rejoin.
    pub(crate) const fn joined(&mut self, now: Timestamp) -> bool {
        self.tries = 0;
        self.draws = 0;
        self.clashes = 0;
        self.is_in = true;
        if std::mem::replace(&mut self.is_removed, false) {
            self.back_since = match self.damping_ends {
                Some(end) if end.as_nanos() > now.as_nanos() => Some(end),
                _ => Some(now),
            };
        }
        std::mem::replace(&mut self.is_out, false)
    }

    /// The delay before rejoining after an incarnation ended for `reason`, or `None` to stay
    /// stopped. `rejoin` says whether the process rejoins after an exclusion, and `is_seed` whether
    /// it has a vote.
    pub(crate) fn after(
        &mut self,
        now: Timestamp,
        reason: &StopReason,
        (rejoin, is_seed): (bool, bool),
        timing: &Timing,
        rng: &mut Rng,
    ) -> Option<Duration> {
        let most = timing.member_timeout * LONG_WAIT_MAX;
        // Cap a seed's wait, because the cluster may need its vote for a majority.
        let longest = if is_seed { timing.member_timeout * SEEDS_WAIT_MAX } else { most };
        self.wait(now, reason, rejoin, timing, rng).map(|wait| wait.min(longest))
    }

    /// Returns how much of the `backoff` after a removal the process spends outside the cluster. After a
    /// flap, it is damped for the rest.
    //= docs/protocol.md#vw-24
    pub(super) fn shorten(
        &mut self,
        now: Timestamp,
        backoff: Duration,
        removal: Removal,
        timing: &Timing,
    ) -> Duration {
        planted!(FlappersWaitOutside => return backoff);
        if removal.is_large {
            return backoff;
        }
        let is_flap = self.flaps > 0;
        // A replica that has become a voter backs off less, which must not end its damping early.
        self.damping_ends = self.damping_ends.max(is_flap.then_some(now + backoff));
        planted!(NoDamping => self.damping_ends = None);
        if removal.follows_outage {
            // A waiting process answers no probes, so the followers of its own zone would drop it.
            return Duration::ZERO;
        }
        backoff.min(timing.member_timeout * SEEDS_WAIT_MAX)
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
            // The process abandoned a defunct view by itself, which is no flap. It returns at once,
            // because the others may need it to bootstrap a new cluster.
            StopReason::Abandoned if rejoin || !self.is_in => {
                self.is_out |= std::mem::take(&mut self.is_in);
                Some(Duration::ZERO)
            }
            StopReason::JoinFailed(failure) if self.is_out => Some(match failure.refusal {
                // Another process has our name or address, and must end before we can rejoin.
                Some(JoinRefusal::NameInUse(_) | JoinRefusal::AddressInUse(_)) => {
                    Self::long_wait(&mut self.clashes, timing, rng)
                }
                _ => self.next_try(timing, rng),
            }),
            _ => None,
        }
    }

    /// Returns the delay after an id collision, or `None` after too many.
    //= docs/protocol.md#vw-11
    fn id_in_use(&mut self) -> Option<Duration> {
        let wait = match self.draws {
            0 => Duration::ZERO,
            n if n < ID_RETRIES_MAX => {
                ID_RETRY_DELAY_MIN.saturating_mul(1 << n.min(8)).min(ID_RETRY_DELAY_MAX)
            }
            _ => return None,
        };
        self.draws += 1;
        Some(wait)
    }

    /// Records an exclusion, and returns the delay before rejoining.
    //= docs/protocol.md#vw-24
    fn excluded(&mut self, now: Timestamp, timing: &Timing, rng: &mut Rng) -> Duration {
        let lasting = timing.member_timeout * FLAPS_WITHIN;
        let is_short = self.back_since.take().is_some_and(|since| now.since(since) < lasting);
        self.is_out = true;
        self.is_removed = true;
        self.is_in = false;
        if is_short {
            return Self::long_wait(&mut self.flaps, timing, rng);
        }
        self.flaps = 0;
        self.next_try(timing, rng)
    }

    /// Counts a flap or a clash, and returns an exponential backoff with jitter.
    fn long_wait(count: &mut u32, timing: &Timing, rng: &mut Rng) -> Duration {
        *count = (*count + 1).min(FLAPS_MAX);
        let doubled = FIRST_LONG_WAIT << (*count - 1);
        let most = timing.member_timeout * doubled.min(LONG_WAIT_MAX);
        most / 2 + (most / 2).mul_f64(rng.f64())
    }

    /// Returns the delay before an ordinary attempt, which grows from a heartbeat interval to T.
    //= docs/protocol.md#vw-18
    fn next_try(&mut self, timing: &Timing, rng: &mut Rng) -> Duration {
        self.tries = self.tries.saturating_add(1);
        let least = timing.heartbeat_interval;
        let doubled = least.saturating_mul(1 << self.tries.min(16));
        let most = doubled.min(timing.member_timeout).max(least);
        // Jitter keeps members that were excluded together from rejoining together.
        least + (most - least).mul_f64(rng.f64())
    }
}

#[cfg(test)]
mod tests;
