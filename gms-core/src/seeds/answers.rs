//! What an operator is told who changes the seed list, or recovers without some seeds.

use std::fmt;

use crate::model::identity::MemberId;

use super::{SEEDS_MAX, SeedChange, SeedName, names};

/// How far [`Gms::step_seeds`](crate::Gms::step_seeds) has come. It prints as a sentence.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SeedProgress {
    /// The cluster has the list, and its members have stored it.
    Done,
    /// This member was asked to take this seat, before the seat is added.
    Offering(MemberId, SeedName),
    /// The cluster was asked for this change.
    Changing(SeedChange),
    /// A member has just joined, and may not have exchanged heartbeats with all others.
    Settling,
    /// The next step is refused for a reason that may pass by itself.
    Waiting(SeedChangeRefusal),
}

impl fmt::Display for SeedProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("the cluster has these seeds"),
            Self::Offering(_, seat) => write!(f, "the member at {seat} has not taken its seat yet"),
            Self::Changing(SeedChange::Add(seed)) => write!(f, "the cluster has not added {seed} yet"),
            Self::Changing(SeedChange::Remove(seed)) => write!(f, "the cluster has not removed {seed} yet"),
            Self::Settling => f.write_str("members are still joining"),
            Self::Waiting(refusal) => refusal.fmt(f),
        }
    }
}

/// Why the seed list can't be changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SeedChangeRefusal {
    /// The seed to add is in the list.
    #[error("{0} is in the list already; gms seeds shows it")]
    Known(SeedName),
    /// The seed to remove is not in the list.
    #[error("{0} is not in the list; gms seeds shows it")]
    Unknown(SeedName),
    /// The list would be empty or too long.
    #[error(
        "a list has 1 to {SEEDS_MAX} seeds: remove one before you add one, or add one before you remove the last"
    )]
    Length,
    /// Some members were started with another list than the cluster has now.
    #[error(
        "started with another --join than the cluster has: {}; restart them with the new list first",
        .0.join(", ")
    )]
    Outdated(Vec<String>),
    /// Nobody can see how these seeds are configured.
    #[error("not running, so nobody sees their configuration: {}. If they are off for good, have a state directory, or will start with the new list, repeat this with --confirm HOST:PORT,…", names(.0))]
    Unconfirmed(Vec<SeedName>),
    /// The members that hold seats of the new list are no majority of it.
    #[error(
        "only {up} of {seeds} seeds of the new list are running: start the others first, with the new --join"
    )]
    NoMajority {
        /// Seeds of the new list that are running.
        up: usize,
        /// Seeds in the new list.
        seeds: usize,
    },
    /// These members have not written the current list to their state directories yet.
    #[error("the current list is not stored yet at {}; if that lasts, run `gms status` there", .0.join(", "))]
    Unstored(Vec<String>),
    /// These members have no state directory, so they need a restart after each step.
    #[error(
        "without --state-dir, or of an older release: {}. Restart them with --state-dir, or change one seed at a time with \
         `gms seeds add` and `gms seeds remove`, and restart them with the new --join after each",
        .0.join(", ")
    )]
    NoStateDir(Vec<String>),
    /// No member advertises an address of these new seeds.
    #[error(
        "no member has the address of {}: start one there with the cluster's --join, and compare with `gms members`",
        names(.0)
    )]
    Absent(Vec<SeedName>),
    /// One member would hold both of these seats.
    #[error(
        "{0} and {1} are the same member: keep one of the two names; to rename the only seed, add another seed too"
    )]
    SameMember(SeedName, SeedName),
}

/// Why a process does not go on without some seeds.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryRefusal {
    /// There is a cluster in contact with a majority of the seeds.
    #[error("a majority of the seeds works: to change the list, use `gms seeds add` and `gms seeds remove`")]
    NotNeeded,
    /// The list has no such seeds.
    #[error("not in the seed list: {}", names(.0))]
    Unknown(Vec<SeedName>),
    /// A process still answers at each of these seeds.
    #[error("not lost, since a process answers there: {}", names(.0))]
    Answering(Vec<SeedName>),
    /// Nobody would be left to decide.
    #[error(
        "no seed would be left: start a process under the name of one of them, and the cluster recovers by itself"
    )]
    NobodyLeft,
    /// These don't answer either, and without them those that are left would be no majority.
    #[error("silent too, and needed for a majority: {}; start them, or name them as lost as well", names(.0))]
    NoMajority(Vec<SeedName>),
}
