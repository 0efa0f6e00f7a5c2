//! The names that the faults of random days use. `docs/reference/simulator.md` describes each.

#![expect(missing_docs, reason = "the reference has a table of these names")]

use serde::{Deserialize, Serialize};

/// A fault with a promised time in `docs/guarantees.md` or `docs/job-guarantees.md`, for
/// [`Fault::Stopwatch`](super::Fault::Stopwatch).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::Display, strum::VariantArray)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum Row {
    Crash,
    CrashWithoutProof,
    LostHost,
    Drain,
    Removal,
    ClientDies,
    ClientFallsSilent,
    ClientOutlivesMember,
    ClientLosesHost,
    Deaf,
    CutFromVoters,
    CutFromMinority,
    OneChannel,
    BriefOutage,
    Flapping,
    VotersRestart,
    SchedulesWait,
    NewVoter,
    SecondLoss,
    CoordinatorFollows,
    BadLinks,
    FalseSuspicions,
    VotersStall,
    HiddenCrash,
    LoneSurvivor,
    HostReturns,
    VoterWithoutTcp,
    RepeatedRemoval,
    ZoneOutages,
    RackOutages,
    LossyBackend,
    DeafBackend,
    MildLoss,
    SharedLoss,
    FlappingRack,
    FailingChecks,
    JointRestart,
}

/// A moment at which a crash does most harm, for [`Fault::CrashOn`](super::Fault::CrashOn).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Moment {
    ListWrite,
    MemoWrite,
    Founding,
    Step,
}
