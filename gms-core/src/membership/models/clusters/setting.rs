//! The fixed parameters of the model of successive clusters: seeds, durations, clocks, and the
//! injected bug (the "flaw") that the checker must find.
//!
//! T is the member timeout, for which an ack supports a lease. R is the longer removal timeout. A
//! process is "free" while it is in no cluster, and "lets go" when it abandons its cluster's view.

use crate::planted::Planted;
use crate::testing::*;

/// The length of a tick. It is long enough to make the real code's short delays negligible.
pub(super) const TICK: Duration = Duration::from_secs(100);
/// What the clocks show when time begins, in microseconds since 1970.
const BEGINNING_US: u64 = 1_000_000_000_000;

/// A bug injected into the model. The production code is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flaw {
    None,
    /// A process that gives its view up goes on serving it.
    GoesOnServing,
    /// A process that gives its view up forgets that others may still act.
    ForgetsLeases,
    /// Acks of datagrams sent during a new cluster's startup grace period count towards a lease.
    OldEchoesEndRest,
    /// A member never gives its view up.
    NeverLetsGo,
}

/// Whether a cluster lets in processes that restarted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Joins {
    Never,
    /// A view is decided as soon as it is proposed.
    AtOnce,
    /// Votes take any time.
    Late,
}

/// What does not change during a run.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) seeds: SeedList,
    /// T and R of new clusters, in ticks.
    pub(super) spans: (u64, u64),
    /// T and R of the cluster in which all processes are when a run begins. `None`: all begin free.
    pub(super) first: Option<(u64, u64)>,
    /// By how many ticks the clock of each host is behind.
    pub(super) behind: [u64; 3],
    /// The most restarts of processes; `None` for any number.
    pub(super) restarts: Option<u8>,
    /// The most ticks; `None` for runs of any length.
    pub(super) ticks: Option<u64>,
    pub(super) joins: Joins,
    /// Whether members give their views up at any time, and not only for the reasons in the rules.
    pub(super) lets_go_any_time: bool,
    pub(super) flaw: Flaw,
    /// Bugs injected into the production code.
    pub(super) planted: &'static [Planted],
}

/// Three seeds in one cluster. T is a tick, and R is two.
pub(super) fn three() -> Setting {
    Setting {
        seeds: seeds_of(3),
        spans: (1, 2),
        first: Some((1, 2)),
        behind: [0; 3],
        restarts: None,
        ticks: None,
        joins: Joins::Never,
        lets_go_any_time: false,
        flaw: Flaw::None,
        planted: &[],
    }
}

impl Setting {
    /// The tick in which a run begins: there is time before it.
    pub(super) const fn first_tick(&self) -> u64 {
        10 * self.spans.0
    }

    pub(super) fn timing(&self) -> Timing {
        let ticks = |ticks: u64| TICK * u32::try_from(ticks).expect("few ticks");
        let (member_timeout, check_timeout) = (ticks(self.spans.0), ticks(self.spans.1 - self.spans.0));
        Timing { member_timeout, check_timeout, ..timing() }
    }

    /// The wall clock of `host`, in microseconds since 1970.
    pub(super) fn unix_us(&self, host: usize, tick: u64) -> u64 {
        let behind = self.behind.get(host).copied().unwrap_or_default();
        BEGINNING_US + TICK.as_secs() * 1_000_000 * (tick - behind)
    }
}

pub(super) fn at(tick: u64) -> Timestamp {
    Timestamp::ZERO + TICK * u32::try_from(tick).expect("short runs")
}

/// The number of ticks that have begun in `span`.
pub(super) fn ticks(span: Duration) -> u64 {
    u64::try_from(span.as_nanos().div_ceil(TICK.as_nanos())).expect("few ticks")
}
