//! The fixed parameters of the model of successive clusters: seeds, durations, clocks, and the
//! injected bug (the "flaw") that the checker must find.
//!
//! A process is *free* while it is in no cluster.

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
    OldAcksEndGracePeriod,
    /// A member never gives its view up.
    NeverAbandons,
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

/// A cluster's timeouts, in ticks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    /// T, for which an ack supports a lease.
    pub(super) member: u64,
    /// R, for which a new cluster waits before it acts.
    pub(super) removal: u64,
}

/// What does not change during a run.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) seeds: SeedList,
    /// The timeouts of new clusters.
    pub(super) timeouts: Timeouts,
    /// The timeouts of the cluster in which all processes begin. `None`: all begin free.
    pub(super) first_cluster: Option<Timeouts>,
    /// By how many ticks the clock of each host is behind.
    pub(super) behind: [u64; 3],
    /// The most restarts of processes; `None` for any number.
    pub(super) restarts: Option<u8>,
    /// The most ticks; `None` for runs of any length.
    pub(super) ticks: Option<u64>,
    pub(super) joins: Joins,
    /// Whether members give their views up at any time, and not only for the reasons in the rules.
    pub(super) abandons_freely: bool,
    pub(super) flaw: Flaw,
    /// Bugs injected into the production code.
    pub(super) planted: &'static [Planted],
}

/// Three seeds in one cluster.
pub(super) fn three() -> Setting {
    Setting {
        // A list that has worked lets a majority found a cluster, while the third seed may still act in the old one.
        seeds: seeds_of(3).decided_by(Token(1)),
        timeouts: Timeouts { member: 1, removal: 2 },
        first_cluster: Some(Timeouts { member: 1, removal: 2 }),
        behind: [0; 3],
        restarts: None,
        ticks: None,
        joins: Joins::Never,
        abandons_freely: false,
        flaw: Flaw::None,
        planted: &[],
    }
}

impl Setting {
    /// The tick in which a run begins: there is time before it.
    pub(super) const fn first_tick(&self) -> u64 {
        10 * self.timeouts.member
    }

    pub(super) fn timing(&self) -> Timing {
        let ticks = |ticks: u64| TICK * u32::try_from(ticks).expect("few ticks");
        let Timeouts { member, removal } = self.timeouts;
        Timing { member_timeout: ticks(member), check_timeout: ticks(removal - member), ..timing() }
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
