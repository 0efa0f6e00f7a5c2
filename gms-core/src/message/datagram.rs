//! The datagrams: heartbeats, accusations, verification, discovery.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::evidence::{Finding, Reason};
use crate::member::{ClusterId, Endpoint, MemberId};
use crate::seeds::SeedList;
use crate::token::Token;
use crate::view::ViewId;

use super::{AccusationId, CheckId, Head, RequestId, Zeros};

/// A message of the datagram channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datagram {
    /// The header: sender, recipient and the sender's state.
    pub head: Head,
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
    /// The heartbeat confirms that this accusation arrived.
    Accusation(AccusationId),
}

/// One accused member in [`DatagramBody::SuspectMembers`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SuspectRequest {
    /// The accused.
    pub member: MemberId,
    /// Why the member is suspected.
    pub reason: Reason,
    /// How long the accuser has not heard from the accused.
    pub silent_for: Duration,
    /// The incarnation that answered at its address, for [`Reason::Replaced`].
    pub replaced_by: Option<MemberId>,
}

/// When a question was asked, on the asker's clock: it comes back with the answer, so that the asker knows how old that is and
/// need not remember its questions. Nothing where nobody asked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize)]
pub struct Asked(pub u64);

/// A process's description of itself and its cluster, sent in reply to discovery.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// Name of the cluster that the sender is in or wants to be in.
    pub cluster_name: String,
    /// The sender's own incarnation.
    pub sender: MemberId,
    /// When the question was asked that this answers.
    pub asked: Asked,
    /// The seat in which the sender sits.
    pub seat: Option<u8>,
    /// The sender's seed list, in which `seat` counts.
    pub seeds: SeedList,
    /// The largest token that the sender knows.
    pub token: Token,
    /// The sender's wall clock, in microseconds since 1970.
    pub unix_us: u64,
    /// How long others may still act on the lease of the cluster that the sender left last.
    pub lease_left: Duration,
    /// The sender's cluster, if it is in one.
    pub membership: Option<Membership>,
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
    /// Whether the sender is without contact to a majority of the seats.
    pub isolated: bool,
}

/// Bodies of datagrams.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum DatagramBody {
    /// Member to its recipients every `heartbeat_interval`; asked member to the asker. Not answered.
    Heartbeat {
        /// The request or accusation that the heartbeat answers, if any.
        answers: Answers,
    },
    /// Checker to suspect. That incarnation answers with a heartbeat, if it is healthy.
    HeartbeatRequest {
        /// The incarnation asked.
        target: MemberId,
        /// The question's id.
        request: RequestId,
        /// Why the sender asks for a heartbeat.
        reason: Reason,
    },
    /// Accuser to probable coordinators and to the suspects. The coordinator answers with a heartbeat that names
    /// the accusation, the suspects with a heartbeat.
    SuspectMembers {
        /// The accusation's id.
        accusation: AccusationId,
        /// The accused, at most [`SUSPECT_REQUESTS_PER_DATAGRAM`](super::SUSPECT_REQUESTS_PER_DATAGRAM) in a datagram.
        requests: Vec<SuspectRequest>,
    },
    /// Coordinator to all: a suspicion is cleared. Never counts as contact with the member. Not answered.
    FinalCheckPassed {
        /// The suspect that answered.
        member: MemberId,
    },
    /// Coordinator to verifier: look for yourself. Answered by [`DatagramBody::VerifyReply`].
    VerifyRequest {
        /// The final check.
        check: CheckId,
        /// The member to check.
        suspect: MemberId,
    },
    /// Verifier to coordinator. With check 0, a report to the holders about an owner. Not answered.
    VerifyReply {
        /// The final check.
        check: CheckId,
        /// The member that the verifier checked.
        suspect: MemberId,
        /// The result of the verifier's check.
        finding: Finding,
    },
    /// Joiner to seed, padded to the answer's size. Answered by [`DatagramBody::Coordinator`].
    FindCoordinator {
        /// The name of the cluster that the joiner looks for.
        cluster_name: String,
        /// The joiner.
        asker: MemberId,
        /// When the joiner asked, on its own clock.
        asked: Asked,
        /// The joiner's seed list.
        seeds: SeedList,
        /// Zeros, so that an answer is never larger than the question.
        padding: Zeros,
    },
    /// Anyone asked, to the asker. Not answered.
    Coordinator(Box<ClusterInfo>),
    /// Member to a stranger that speaks as a member: a reason to ask, no verdict. Rate limited. Not answered.
    NotAMember {
        /// The sender's view.
        view: ViewId,
    },
}

impl DatagramBody {
    /// The message's name, as in the catalogue.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}
