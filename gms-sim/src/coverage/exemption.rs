//! The reasons for which an invariant lets a case pass. `docs/reference/simulator.md` gives the limits of each.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why an invariant did not judge a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Exemption {
    /// A member's clock stood still.
    StoppedClock,
    /// A firewall or a dead proxy refused connections to a living member.
    FalseRefusal,
    /// Two clusters were started with different seed lists.
    DistantLists,
    /// Only a minority of the seeds heard the removed member.
    HeardByMinority,
    /// The network was cut, blocked, slow or very lossy.
    BadNetwork,
    /// A process got too little processor time.
    Starved,
    /// A member was sick.
    Sick,
    /// No majority of the seeds was running.
    NoMajority,
    /// The cluster was still recovering from the last fault.
    Settling,
    /// A removed member was waiting to rejoin, or had just begun to.
    Rejoining,
    /// A process had a seed list that the cluster refuses.
    WrongList,
    /// The lost member came back.
    Returned,
    /// Members were coming or going at the same time.
    Churn,
    /// Other members were lost at another moment or in another way.
    OtherLosses,
    /// Nothing could show the crash at once.
    NoSign,
    /// Packets were being lost.
    PacketLoss,
    /// The run ended before the deadline.
    RunEnded,
    /// The observing member had been paused.
    Paused,
    /// The member that sent the view was leaving too.
    SenderLeaves,
    /// The simulator could not see the step before.
    Unobserved,
    /// A process had settings that the cluster refuses.
    WrongSettings,
    /// No majority of the seeds was running with a right wall clock.
    WrongClocks,
    /// Some member was limited to a wire version without memos, or without the rules for crontabs.
    OldWire,
    /// No seed of a new cluster remembered the schedule.
    NoMemo,
    /// A new cluster was waiting for memos, or a disk was full.
    AwaitsMemos,
    /// No seed of a new cluster had, stored or remembered the member timeout.
    ForgottenTiming,
    /// Hosts had different lines for a job.
    UnequalFiles,
    /// A worker was in trouble, or none could run the schedule.
    NoWorker,
    /// An operator made the cluster forget the job.
    Forgotten,
    /// A host or a line was not part of the cluster's record of the crontab.
    Unlisted,
}

impl Exemption {
    /// Exempts a case if `applies`, for use with `?`.
    pub(crate) const fn when(self, applies: bool) -> Result<(), Self> {
        if applies { Err(self) } else { Ok(()) }
    }
}

impl fmt::Display for Exemption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StoppedClock => "a member's clock stood still",
            Self::FalseRefusal => "a firewall or a dead proxy refused connections to a living member",
            Self::DistantLists => "two clusters were started with different seed lists",
            Self::HeardByMinority => "only a minority of the seeds heard the removed member",
            Self::BadNetwork => "the network was cut, blocked, slow or very lossy",
            Self::Starved => "a process got too little processor time",
            Self::Sick => "a member was sick",
            Self::NoMajority => "no majority of the seeds was running",
            Self::Settling => "the cluster was still recovering from the last fault",
            Self::Rejoining => "a removed member was waiting to rejoin, or had just begun to",
            Self::WrongList => "a process had a seed list that the cluster refuses",
            Self::Returned => "the lost member came back",
            Self::Churn => "members were coming or going at the same time",
            Self::OtherLosses => "other members were lost at another moment or in another way",
            Self::NoSign => "nothing could show the crash at once",
            Self::PacketLoss => "packets were being lost",
            Self::RunEnded => "the run ended before the deadline",
            Self::Paused => "the observing member had been paused",
            Self::SenderLeaves => "the member that sent the view was leaving too",
            Self::Unobserved => "the simulator could not see the step before",
            Self::WrongSettings => "a process had settings that the cluster refuses",
            Self::WrongClocks => "no majority of the seeds was running with a right wall clock",
            Self::OldWire => "a member was limited to a wire version without memos",
            Self::NoMemo => "no seed of the new cluster remembered the schedule",
            Self::AwaitsMemos => "the schedule was waiting for memos or disks",
            Self::ForgottenTiming => "no seed of the new cluster knew the member timeout",
            Self::UnequalFiles => "hosts had different lines for the job",
            Self::NoWorker => "a worker was in trouble, or none could run the schedule",
            Self::Forgotten => "an operator made the cluster forget the job",
            Self::Unlisted => "a host or a line was outside the record of the crontab",
        })
    }
}
