//! The names that the faults of random days use.
//!
//! Scenario files write them in kebab case, such as `lost-host`. `run/rows.rs` has the deadlines, in
//! member timeouts (T).

use serde::{Deserialize, Serialize};

/// A fault with a promised time in `docs/guarantees.md` or `docs/job-guarantees.md`, for
/// [`Fault::Stopwatch`](super::Fault::Stopwatch).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::Display, strum::VariantArray)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum Row {
    /// The owner is killed.
    Crash,
    /// The owner dies with its watcher.
    CrashWithoutProof,
    /// One or two members freeze or are cut off.
    LostHost,
    /// The owner drains.
    Drain,
    /// The owner leaves, or is expelled.
    Removal,
    /// A client dies with proof.
    ClientDies,
    /// A client dies without proof, freezes or is cut off.
    ClientFallsSilent,
    /// A client's member is killed.
    ClientOutlivesMember,
    /// A client's member freezes or is cut off.
    ClientLosesHost,
    /// One or two members receive nothing.
    Deaf,
    /// The owner loses its links to all voters.
    CutFromVoters,
    /// The owner loses its link to one voter.
    CutFromMinority,
    /// The owner loses UDP or TCP.
    OneChannel,
    /// The owner loses its network for up to 0.55 T.
    BriefOutage,
    /// A host returns three times, and is then lost.
    Flapping,
    /// Most voters restart.
    VotersRestart,
    /// Most voters stop, and one stays away while the schedules wait for it.
    SchedulesWait,
    /// After a loss, a voter restarts.
    NewVoter,
    /// After a loss, a second host is lost.
    SecondLoss,
    /// After a loss, the coordinator is lost.
    CoordinatorFollows,
    /// Beside a loss, another member is in trouble.
    BadLinks,
    /// The coordinator has long not heard the member that is lost.
    FalseSuspicions,
    /// During a loss, the voters of over 128 members stall.
    VotersStall,
    /// The owner dies behind a proxy.
    HiddenCrash,
    /// All but the only voter die.
    LoneSurvivor,
    /// A lost host returns without its member.
    HostReturns,
    /// The owner restarts, and the majority needs a voter without TCP.
    VoterWithoutTcp,
    /// A member is expelled twice.
    RepeatedRemoval,
    /// One of three zones is cut off two to four times.
    ZoneOutages,
    /// The rack of all workers is cut off two to four times.
    RackOutages,
    /// A backend loses half of its packets or more, steadily or in bursts.
    LossyBackend,
    /// A backend repeatedly receives nothing, or nothing from the follower's member.
    DeafBackend,
    /// A host or all links lose 10 %.
    MildLoss,
    /// The follower's host, its whole pool or all links lose 30 to 45 %.
    SharedLoss,
    /// A third of the backends repeatedly stall or lose their network.
    FlappingRack,
    /// The health checks of a pool fail in turn.
    FailingChecks,
    /// The follower's member restarts together with another.
    JointRestart,
}

/// A moment at which a crash does most harm, for [`Fault::CrashOn`](super::Fault::CrashOn).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Moment {
    /// A replica writes its list of voters.
    ListWrite,
    /// A member writes its snapshot.
    #[serde(rename = "memo-write")]
    SnapshotWrite,
    /// A new cluster starts.
    Founding,
    /// The voters change.
    Step,
}
