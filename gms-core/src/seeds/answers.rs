//! The progress reports and errors of an operator's changes to the seed list.
//!
//! Each seed has a seat, worth one vote. A working cluster changes the list one entry at a time.
//! Recovery instead drops seeds without a vote, after a majority of them is permanently lost.

use std::fmt;
use std::net::SocketAddr;

use crate::model::identity::MemberId;

use super::{SEEDS_MAX, SeedChange, SeedName, names};

/// The progress of [`Gms::step_seeds`](crate::Gms::step_seeds). It prints as a sentence.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SeedProgress {
    /// The cluster has the list, and its members have stored it.
    Done,
    /// The given member was asked to take the given seat (vote), before the seat is added.
    Offering(MemberId, SeedName),
    /// The cluster was asked for this change.
    Changing(SeedChange),
    /// A member has just joined, and may not have exchanged heartbeats with all others.
    Settling,
    /// The next step was rejected for a reason that may be temporary.
    Waiting(SeedChangeRefusal),
}

impl fmt::Display for SeedProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("the cluster has these seeds"),
            Self::Offering(_, seat) if seat.is_personal() => {
                f.write_str("a replica has not taken its seat yet")
            }
            Self::Changing(SeedChange::Add(seat) | SeedChange::Remove(seat)) if seat.is_personal() => {
                f.write_str("the cluster has not moved a replica's vote yet")
            }
            Self::Offering(_, seat) => write!(f, "the member at {seat} has not taken its seat yet"),
            Self::Changing(SeedChange::Add(seed)) => write!(f, "the cluster has not added {seed} yet"),
            Self::Changing(SeedChange::Remove(seed)) => write!(f, "the cluster has not removed {seed} yet"),
            Self::Settling => f.write_str("members are still joining"),
            Self::Waiting(rejection) => rejection.fmt(f),
        }
    }
}

/// Why a change of the seed list was rejected.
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
    /// These members were started with a list that differs from the cluster's.
    #[error(
        "started with another --join than the cluster has: {}; restart them with the new list first",
        .0.join(", ")
    )]
    Outdated(Vec<String>),
    /// These seeds are down, so the operator must confirm that they won't start with an old list.
    #[error("not running, so nobody sees their configuration: {}. If they are permanently off, have a state directory, or will start with the new list, repeat this with --confirm HOST:PORT,…", names(.0))]
    Unconfirmed(Vec<SeedName>),
    /// The running seeds would not be a majority of the new list.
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
        "without --state-dir: {}. Restart them with --state-dir, or change one seed at a time with \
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
    #[error("{}", same_member(.0, .1))]
    SameMember(SeedName, SeedName),
    /// These members were started with fixed seeds, so the voters can't replace themselves yet.
    #[error("not started with `--join any:HOST`: {}; restart them with it, one at a time", .0.join(", "))]
    NotReplicas(Vec<String>),
    /// No replica can take the vote of the last fixed seed.
    #[error("no other member can take this vote: start another replica, without --voters 0")]
    NoSpare,
    /// The cluster chooses its voters itself.
    #[error(
        "this cluster chooses its own voters: see --voters, or go back to fixed seeds with `gms seeds set A,B,C`"
    )]
    Automatic,
    /// The cluster keeps only a member list.
    #[error(
        "with --members-only, the cluster always chooses and replaces its own voters: for fixed seeds, restart all members without it"
    )]
    MembersOnly,
}

fn same_member(first: &SeedName, second: &SeedName) -> String {
    // A replica's seat has a random name, which the operator has never seen.
    if first.is_personal() {
        format!(
            "{second} is the only voter, and another must vote while it becomes a seed: list a second \
             running replica too, which you can remove afterwards"
        )
    } else {
        format!(
            "{first} and {second} are the same member: keep one of the two names; to rename the only seed, \
             add another seed too"
        )
    }
}

/// Why a request to continue without lost seeds was rejected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryRefusal {
    /// There is a cluster in contact with a majority of the voters.
    #[error("a majority of the voters works: to change the list, use `gms seeds add` and `gms seeds remove`")]
    NotNeeded,
    /// The list has no such seeds.
    #[error("not in the seed list: {}", names(.0))]
    Unknown(Vec<SeedName>),
    /// A process still answers at each of these seeds.
    #[error("not lost, since a process answers there: {}", names(.0))]
    Answering(Vec<SeedName>),
    /// No seed would remain.
    #[error(
        "no seed would be left: start a process under the name of one of them, and the cluster recovers by itself"
    )]
    NobodyLeft,
    /// These remaining seeds don't respond either, and a majority needs them.
    #[error("silent too, and needed for a majority: {}; start them, or name them as lost as well", names(.0))]
    NoMajority(Vec<SeedName>),
    /// The cluster chooses its voters itself.
    #[error("replicas have no fixed seeds: `gms status` says whether they need `gms bootstrap --lost`")]
    Automatic,
}

/// The result of [`Gms::bootstrap`](crate::Gms::bootstrap).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Bootstrapped {
    /// Whether this call started the cluster. Otherwise one works already.
    pub is_new: bool,
    /// The known addresses at which no replica answered. The new cluster started without them.
    pub silent: Vec<SocketAddr>,
}

/// Why a bootstrap started no cluster.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The cluster has fixed seeds.
    #[error(
        "only replicas with `--join any:HOST` need a bootstrap. Fixed seeds start by themselves; if most of them \
         are permanently lost, use `gms recover`"
    )]
    FixedSeeds,
    /// This member never votes.
    #[error("this member has --voters 0, so it can't start a cluster: run this at another replica")]
    NoVote,
    /// A cluster worked when the request came, and is now out of reach.
    #[error(
        "a cluster worked a moment ago, and may only be cut off: see `gms status`, and repeat this if its voters \
         are permanently gone"
    )]
    JustLost,
    /// The bootstrap waited in vain, for the given reason.
    #[error("no cluster was started: {0}")]
    Blocked(String),
    /// The member is leaving, or has stopped.
    #[error("the member is stopping")]
    Stopped,
    /// No replica answers at these addresses, and the caller has not named them as lost.
    #[error(
        "no cluster was started: no replica answers at {}. A cluster may work there, so check the network and the \
         firewall. Name an address with --lost only if its replica is permanently off",
        .0.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    Silent(Vec<SocketAddr>),
}
