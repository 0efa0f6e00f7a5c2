//! What a member knows about itself and its cluster, for `gms status` and metrics.
//!
//! The *seeds* are the addresses of the voters.

use std::sync::Arc;
use std::time::Duration;

use crate::config::{Timing, plain_name};
use crate::member::Member;
use crate::model::token::Token;
use crate::seeds::SeedName;
use crate::time::Timestamp;
use crate::view::{View, ViewId};

use super::{QuorumReport, SeedAnswer};

/// The time-limited right to act for the cluster. An expired lease is never renewed, only replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaseStatus {
    /// The lease's sequence number under the current member id.
    pub number: u64,
    /// The fencing token of the view in which the lease started.
    pub token: Token,
    /// When the lease expires, unless further messages renew it.
    pub until: Timestamp,
}

/// What one member has measured in the last day.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Delays {
    /// How long it has measured, up to a day.
    pub observed: Duration,
    /// The longest time by which its event loop ran late.
    pub stall: Duration,
    /// The longest delay to a majority of the voters.
    pub to_majority: Duration,
    /// The shortest round trip to a majority, in the last hour in which it had one.
    pub round_trip: Duration,
}

/// A member's lifecycle state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum State {
    /// Not in a cluster yet.
    Joining,
    /// The cluster is in its startup grace period: no member may act until older leases have
    /// expired. Or a replica has changed clusters, and waits for its former members.
    Resting,
    /// The member is in a cluster, and has a lease to act for it. A members-only cluster has no leases.
    Member,
    /// The member is in a cluster, but lacks two-way contact with a majority of the voters.
    Isolated,
    /// The member was removed from the view.
    Excluded,
    /// The member is leaving or has left.
    Leaving,
}

/// Another member's health, as this member sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum MemberStatus {
    /// The member is neither suspected nor being checked.
    Alive,
    /// This member or another one suspects it.
    Suspect,
    /// A check or a final check of the member is under way.
    Checking,
}

/// One member's row in [`Status`].
#[derive(Clone, PartialEq, Debug)]
pub struct MemberRow {
    /// The member's record.
    pub member: Member,
    /// The first view that contains the member.
    pub joined_in: ViewId,
    /// The member's health, as the reporting member sees it.
    pub status: MemberStatus,
    /// Time since the last contact. Zero for this member, and for members that send it no
    /// heartbeats: in a large view, or soon after a join over QUIC. While this member is isolated,
    /// the heartbeats of other isolated members count too.
    pub silent_for: Duration,
    /// Name of the member that watches it, as the ring says.
    pub watched_by: Option<String>,
    /// Smoothed round trip, if measured.
    pub rtt: Option<Duration>,
    /// Share of datagrams from it that were lost, 0 to 1.
    pub loss_in: f32,
    /// Share of datagrams to it that were lost, 0 to 1.
    pub loss_out: f32,
}

/// One seed's row in [`Status`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SeedRow {
    /// The seed's name.
    pub name: SeedName,
    /// The name of the member that casts this seed's vote, if one is known.
    pub member: Option<String>,
    /// Whether that member is in contact.
    pub is_reachable: bool,
    /// The seed's last response while this process was out of contact with a cluster.
    pub answer: SeedAnswer,
}

impl SeedRow {
    /// Returns the name by which warnings call this seat: a personal one by the member that holds it.
    pub fn shown_name(&self) -> SeedName {
        self.name.shown(self.member.as_deref())
    }
}

/// A member's own account of itself and its cluster.
#[derive(Clone, PartialEq, Debug)]
pub struct Status {
    /// This incarnation's record.
    pub me: Member,
    /// Whether the view lacks this member's last change of its tags, services or drain.
    pub is_pending: bool,
    /// This member's lifecycle state.
    pub state: State,
    /// The installed view, if any.
    pub view: Option<Arc<View>>,
    /// How many seeds are in contact, and how many are needed.
    pub quorum: QuorumReport,
    /// The status of each seed.
    pub seeds: Vec<SeedRow>,
    /// Names of the members that were started with another seed list than the cluster has.
    pub outdated: Vec<String>,
    /// The time left of the cluster's startup grace period.
    pub startup_grace_left: Duration,
    /// The right to act for the cluster, if the member has it.
    pub lease: Option<LeaseStatus>,
    /// The time left of the lease, unless further messages renew it.
    pub connected_for: Duration,
    /// The timing in force.
    pub timing: Timing,
    /// One row for each member, in view order.
    pub members: Vec<MemberRow>,
}

impl Status {
    /// Whether the view may be out of date, because the cluster may have changed it without this
    /// member. The jobs and locks that it lists may then have other owners by now.
    pub fn is_stale(&self) -> bool {
        let needs_lease = match self.state {
            State::Member => self.view.as_ref().is_none_or(|view| plain_name(view.cluster_name()).is_none()),
            state => state != State::Resting,
        };
        needs_lease && self.lease.is_none()
    }
}
