//! The errors of claims, schedules and role moves.
//!
//! A *claim* is a client program's registration with a member for a role, a lock or shards. A
//! *turn* is one term of ownership, and the *seeds* are the addresses of the voters.

use super::options::OptionError;

/// Why a lock or a client's claim was rejected, has to wait, or has ended.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum ClaimError {
    /// The name is empty, too long or contains control characters.
    #[error("invalid name {0:?}: use 1 to 64 bytes (59 for shards) without control characters")]
    Name(String),
    /// The address is empty, too long or contains control characters.
    #[error("invalid address {0:?}: use 1 to 128 bytes without control characters")]
    Address(String),
    /// The number of shards is not between 1 and 4096.
    #[error("a group has 1 to 4096 shards, not {0}")]
    NoShardCount(u16),
    /// Others use a different number of shards for this group.
    #[error(
        "{group:?} has {there} shards in this cluster, not {asked}: use the same number, or stop the others first"
    )]
    #[non_exhaustive]
    ShardCount {
        /// The name of the group.
        group: String,
        /// The number that the client asked for.
        asked: u16,
        /// The number that the others use.
        there: u16,
    },
    /// The member asks for that name itself, or a role and a group would overlap.
    #[error(
        "{0:?} clashes with a role or group of shards that this member asks for: use another name or member"
    )]
    Taken(String),
    /// The member serves [`CLAIMS_MAX`](crate::engine::roles::CLAIMS_MAX) claims.
    #[error("a member serves at most 8192 claims: use another member")]
    TooManyClaims,
    /// The member has reached its limit of requested names.
    #[error("this member can ask for at most {limit} roles, locks and groups: release some, or use shards")]
    #[non_exhaustive]
    TooManyRoles {
        /// The limit in this cluster.
        limit: usize,
    },
    /// The cluster has no room for the new roles.
    #[error("a cluster has at most 4096 roles, shards and held locks: release some")]
    TableFull,
    /// Another client or member has the lock or role.
    #[error("{}", held(by.as_deref()))]
    #[non_exhaustive]
    Held {
        /// The holder's member. `None` if the holder is lost and may still be at work.
        by: Option<String>,
    },
    /// The member has just started, or the cluster is so new that an earlier one may still be at
    /// work.
    #[error("the cluster is still starting: try again in a moment")]
    Starting,
    /// The member can't reach a majority of the voters, so it can't tell who has the lock.
    #[error("this member can't reach a majority of the voters: try again later, or use another member")]
    NoMajority,
    /// The member drains or leaves.
    #[error("this member drains or leaves, and takes no roles or locks: use another member")]
    Draining,
    /// The client did not renew, or did not take a turn, in time.
    #[error("the claim was not renewed in time: stop its work and make a new one")]
    Expired,
    /// The client closed the claim or released its only turn.
    #[error("the claim is closed: make a new one")]
    Closed,
    /// The member has stopped.
    #[error("the member has stopped")]
    Stopped,
    /// The lock has no known holder, but no view has granted it yet.
    #[error("nobody is known to hold it, but the coordinator has not granted it yet: try again in a moment")]
    Undecided,
    /// An option is invalid.
    #[error(transparent)]
    Options(#[from] OptionError),
    /// The client's schedule, or its lack of one, keeps it waiting.
    #[error(transparent)]
    ScheduleConflict(#[from] ScheduleConflict),
    /// The cluster keeps only a member list.
    #[error(
        "this member runs with --members-only, so it has no roles, locks, jobs or leases: use a cluster without that setting"
    )]
    MembersOnly,
}

impl ClaimError {
    /// Returns the name of the variant in snake case, for programs to read.
    pub fn code(&self) -> &'static str {
        self.into()
    }
}

fn held(by: Option<&str>) -> String {
    by.map_or_else(
        || "its last holder may still be at work".to_owned(),
        |member| format!("it is held on {member}"),
    )
}

/// Why a candidate's schedule, or its lack of one, keeps it waiting.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleConflict {
    /// Other candidates came first with another schedule.
    #[error(
        "the role has {} in this cluster, but this candidate has {}: use the same, or stop the others",
        describe(there.as_deref()),
        describe(asked.as_deref())
    )]
    #[non_exhaustive]
    Differs {
        /// The candidate's schedule.
        asked: Option<String>,
        /// The schedule in force.
        there: Option<String>,
    },
    /// The view has no room for another schedule.
    #[error("a cluster has at most 1024 schedules: forget some that nobody runs")]
    TooMany,
}

fn describe(schedule: Option<&str>) -> String {
    schedule.map_or_else(|| "no schedule".to_owned(), |schedule| format!("the schedule {schedule:?}"))
}

/// Why a role can't be moved to a member.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MoveRefusal {
    /// No member wants a role of that name.
    #[error("there is no role {role:?}; {known}")]
    NoSuchRole {
        /// The role's name.
        role: String,
        /// A sentence that lists the existing roles.
        known: String,
    },
    /// The member is not in the view.
    #[error("no member of the view has that id")]
    NoSuchMember,
    /// The role has no owner.
    #[error("nobody owns {0:?} at the moment: a candidate gets it as soon as that is safe")]
    NotOwned(String),
    /// The member already owns the role.
    #[error("{member} owns {role:?} already")]
    IsOwner {
        /// The role's name.
        role: String,
        /// The member's name.
        member: String,
    },
    /// The member drains.
    #[error("{0} drains and takes no roles: run `gms undrain` there first")]
    Drains(String),
    /// The member does not want the role.
    #[error(
        "{member} does not ask for {role:?}: start the program that does this job there, or choose another member"
    )]
    NotWanted {
        /// The role's name.
        role: String,
        /// The member's name.
        member: String,
    },
    /// The member asks for the role, but is unfit or has another schedule.
    #[error("{0} is unfit for the role or has another schedule: see `gms roles`, or choose another member")]
    NotEligible(String),
    /// No view has shown the handover within the member timeout. One still may, but not after a later move.
    #[error(
        "the cluster has not confirmed the move, and may still carry it out: see `gms status` and `gms roles`"
    )]
    Unconfirmed,
    /// The cluster keeps only a member list.
    #[error("{}", ClaimError::MembersOnly)]
    MembersOnly,
}
