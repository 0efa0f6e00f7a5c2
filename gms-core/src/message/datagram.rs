//! The messages that travel as datagrams: failure detection and discovery.
//!
//! A member that misses a peer's heartbeats sends it a heartbeat request. Without a response, it
//! sends an accusation to the coordinator. The coordinator runs a final check, and has other
//! members verify the suspect, like SWIM's indirect probes.
//!
//! For discovery, a joiner asks the seeds (the configured voters) for the coordinator.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::MEMBER_TIMEOUT_MAX;
use crate::evidence::{Finding, Reason};
use crate::member::{ClusterId, Endpoint, MemberId};
use crate::model::token::Token;
use crate::seeds::SeedList;
use crate::view::ViewId;

use super::{AccusationId, CheckId, Header, RequestId, Zeros};

/// A message of the datagram channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datagram {
    /// The header: sender, recipient and the sender's state.
    pub header: Header,
    /// The message's type and payload.
    pub body: DatagramBody,
}

/// What a heartbeat answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Answers {
    /// The heartbeat is periodic, and answers nothing.
    Nothing,
    /// The heartbeat answers this request.
    Request(RequestId),
    /// The heartbeat acknowledges this accusation.
    Accusation(AccusationId),
}

/// One suspect in [`DatagramBody::SuspectMembers`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SuspectRequest {
    /// The suspect.
    pub member: MemberId,
    /// Why the member is suspected.
    pub reason: Reason,
    /// How long the accuser has not heard from the suspect.
    pub silent_for: Duration,
    /// The incarnation that answered at its address, for [`Reason::Replaced`].
    pub replaced_by: Option<MemberId>,
}

/// The send time of a discovery request, on the requester's clock.
///
/// The response repeats it, which shows how fresh that is. It is 0 in an unsolicited response.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize)]
pub struct Asked(pub u64);

/// A process's description of itself and its cluster, sent in reply to discovery.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// Name of the cluster that the sender is in or wants to be in.
    pub cluster_name: String,
    /// The sender's own incarnation.
    pub sender: MemberId,
    /// The send time of the request to which this responds.
    pub asked: Asked,
    /// The sender's vote, as an index into `seeds`, or `None` if it is not a seed.
    pub seat: Option<u8>,
    /// The sender's seed list.
    pub seeds: SeedList,
    /// The largest fencing token that the sender knows.
    pub token: Token,
    /// The sender's wall clock, in microseconds since 1970.
    pub unix_us: u64,
    /// How long members of the sender's previous cluster may still hold a lease. A sender that
    /// [stays out](Self::stays_out) for a working cluster knows no end to that, and gives the maximum.
    pub lease_left: Duration,
    /// The sender's cluster, if it is in one.
    pub membership: Option<Membership>,
}

impl ClusterInfo {
    /// The largest `lease_left` that peers accept. A cluster that has ended leaves far less.
    pub(crate) const LEASE_LEFT_MAX: Duration = MEMBER_TIMEOUT_MAX.saturating_mul(2);

    /// Whether the sender would be a voter of its list, but waits for a working cluster with other voters.
    //= docs/protocol.md#st-25
    pub fn stays_out(&self) -> bool {
        self.lease_left == Self::LEASE_LEFT_MAX
    }

    /// Returns the name of the sender's seat.
    pub(crate) fn seat_name(&self) -> Option<&crate::seeds::SeedName> {
        self.seeds.names().get(usize::from(self.seat?))
    }

    /// Whether the sender is in a cluster, and in contact with its majority.
    pub(crate) fn is_working(&self) -> bool {
        self.membership.as_ref().is_some_and(|membership| !membership.isolated)
    }
}

/// The part of [`ClusterInfo`] that a member adds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Membership {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The cluster's coordinator as the sender sees it.
    pub coordinator: MemberId,
    /// The coordinator's addresses.
    pub endpoint: Endpoint,
    /// Number of the sender's view.
    pub view: ViewId,
    /// Whether the sender has lost contact with a majority of the voters.
    pub isolated: bool,
}

/// Bodies of datagrams.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum DatagramBody {
    /// A sign of life, sent every `heartbeat_interval` and on request. It has no response.
    ///
    /// In Geode, it is `HeartbeatMessage`.
    Heartbeat {
        /// The request or accusation that the heartbeat responds to, if any.
        answers: Answers,
    },
    /// Requests a heartbeat. The target responds if it is healthy.
    ///
    /// In Geode, it is `HeartbeatRequestMessage`.
    HeartbeatRequest {
        /// The incarnation asked.
        target: MemberId,
        /// The request's id.
        request: RequestId,
        /// Why the sender asks for a heartbeat.
        reason: Reason,
    },
    /// An accusation, sent to the likely coordinators and to the suspects. The coordinator
    /// acknowledges it with a heartbeat that names the accusation. Live suspects send a heartbeat
    /// too.
    ///
    /// In Geode, it is `SuspectMembersMessage`.
    SuspectMembers {
        /// The accusation's id.
        accusation: AccusationId,
        /// The suspects, at most
        /// [`SUSPECT_REQUESTS_PER_DATAGRAM`](super::SUSPECT_REQUESTS_PER_DATAGRAM).
        requests: Vec<SuspectRequest>,
    },
    /// The coordinator's announcement that a suspect is alive. Being second-hand, it does not count
    /// as contact with that member. It has no response.
    FinalCheckPassed {
        /// The suspect that answered.
        member: MemberId,
    },
    /// The coordinator's request that another member test a suspect. The response is
    /// [`DatagramBody::VerifyReply`].
    VerifyRequest {
        /// The final check.
        check: CheckId,
        /// The member to check.
        suspect: MemberId,
    },
    /// The result of a `VerifyRequest`. It has no response.
    ///
    /// No check has id 0, so that id marks a different message: a report to the voters that
    /// `suspect` can't work on the jobs and locks that it owns. The largest id marks a hint that the
    /// sender has proof of `suspect`'s death.
    VerifyReply {
        /// The final check.
        check: CheckId,
        /// The member that the verifier checked.
        suspect: MemberId,
        /// The result of the verifier's check.
        finding: Finding,
    },
    /// A discovery request to a seed. The response is [`DatagramBody::Coordinator`].
    FindCoordinator {
        /// The name of the cluster that the joiner looks for.
        cluster_name: String,
        /// The joiner.
        asker: MemberId,
        /// When the joiner asked, on its own clock.
        asked: Asked,
        /// The joiner's seed list.
        seeds: SeedList,
        /// Padding to the size of the response, which prevents amplification attacks.
        padding: Zeros,
    },
    /// The response to a discovery request.
    Coordinator(Box<ClusterInfo>),
    /// Notifies a process that it is not in the sender's view. This is only a hint to fetch that
    /// view. It is rate limited, and has no response.
    NotAMember {
        /// The sender's view.
        view: ViewId,
    },
}

impl DatagramBody {
    /// Returns the message's name in traces.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}
