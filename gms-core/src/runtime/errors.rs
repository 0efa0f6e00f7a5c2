//! The errors that the builder and the handles return.
//!
//! A *seed* is a voter's address. A *role* is a job or lock with one owner at a time, and *shards*
//! are a group of numbered roles.

use std::io;

use crate::config::ConfigError;
use crate::engine::SetupError;
use crate::event::{JoinFailure, StopReason};
use crate::member::RecordFault;
use crate::model::roles::refusals::ClaimError;
use crate::roles::OptionError;
use crate::runtime::address::network::NetworkError;
use crate::seeds::SeedError;

/// An error returned by [`Builder::start`](crate::Builder::start) and
/// [`Builder::check`](crate::Builder::check).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A seed is malformed.
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// The member's name, tags or address are invalid.
    #[error("member {name:?}: {fault}")]
    Member {
        /// The member's name.
        name: String,
        /// Why the member's record is invalid.
        fault: RecordFault,
    },
    /// The token file can't be used.
    #[error("the token file {path} can't be used: {error}")]
    TokenFile {
        /// The path of the file.
        path: String,
        /// The underlying error.
        error: io::Error,
    },
    /// The operating system could not provide a thread or random numbers.
    #[error("can't get a thread or random numbers from the system: {0}")]
    System(#[from] io::Error),
    /// The state directory can't be used.
    #[error("the state directory {path} can't be used: {error}")]
    #[non_exhaustive]
    StateDir {
        /// The path of the directory.
        path: String,
        /// The underlying error.
        error: io::Error,
    },
    /// This host has no address on the network that it is to advertise.
    #[error(transparent)]
    Network(#[from] NetworkError),
}

impl StartError {
    pub(super) fn of(error: SetupError) -> Self {
        match error {
            SetupError::Config(error) => Self::Config(error),
            SetupError::Member { name, fault } => Self::Member { name, fault },
        }
    }
}

/// An error returned by [`Gms::joined`](crate::Gms::joined).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The cluster refused the member, or the join timeout passed.
    #[error("{0}")]
    Failed(JoinFailure),
    /// The member stopped for another reason.
    #[error("the member stopped before it joined: {0}")]
    Stopped(StopReason),
}

/// An error returned by [`Gms::role`](crate::Gms::role), [`Gms::shards`](crate::Gms::shards) and
/// [`Shards::next`](crate::Shards::next).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RoleError {
    /// The name is empty, too long or contains control characters.
    #[error("invalid role name {0:?}: use 1 to 64 bytes (59 for shards) without control characters")]
    Name(String),
    /// This member already has a [`Role`](crate::Role), [`Shards`](crate::Shards) or
    /// [`Turn`](crate::Turn) that covers the name.
    #[error("this process has taken the role {0:?} already: drop the first `Role` before you take it again")]
    Taken(String),
    /// This member already asks for as many roles, locks and groups of shards as it may.
    #[error("{0:?} is one role too many: a member takes at most 2048, and all members together 16384")]
    TooMany(String),
    /// The number of shards is not between 1 and 4096.
    #[error("a group has 1 to 4096 shards, not {0}")]
    NoShardCount(u16),
    /// The cluster uses a different number of shards for this group.
    #[error(
        "{group:?} has {there} shards in this cluster, not {asked}: use the same number, or stop the other members first"
    )]
    ShardCount {
        /// The name of the group.
        group: String,
        /// The number that this member asked for.
        asked: u16,
        /// The number that the cluster uses.
        there: u16,
    },
    /// The member has stopped.
    #[error("the member has stopped")]
    Stopped,
    /// The address is empty, too long or contains control characters.
    #[error("invalid address {0:?}: use 1 to 128 bytes without control characters")]
    Address(String),
    /// Another option is invalid.
    #[error(transparent)]
    Options(OptionError),
    /// The cluster keeps only a member list.
    #[error("{}", ClaimError::MembersOnly)]
    MembersOnly,
}
