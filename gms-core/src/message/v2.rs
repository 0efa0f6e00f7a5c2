//! The messages of later wire versions that travel as special cases of version 1 messages.
//!
//! Wire version 4 has no kinds of their own for them. Each reuses another variant, with values that
//! mean nothing there. A member decodes what it receives into a [`MemberDatagram`] or a
//! [`MemberRequest`], which have one variant for each meaning.

use std::sync::Arc;

use crate::evidence::Finding;
use crate::member::{Member, MemberId};
use crate::seeds::SeedName;
use crate::view::ViewId;

use super::change_request::ChangeRequest;
use super::datagram::{Answers, DatagramBody, SuspectRequest};
use super::frame::FrameBody;
use super::ids::{AccusationId, CheckId, RequestId};

/// No check has this id, so the reply answers none.
const UNSOLICITED: CheckId = CheckId(0);
/// Nor has any check this one, since ids are random.
const DEATH_HINT: CheckId = CheckId(u64::MAX);

/// What a datagram between members means. [`DatagramBody`] documents the variants that it shares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MemberDatagram<'a> {
    Heartbeat(Answers),
    HeartbeatRequest { target: MemberId, request: RequestId },
    SuspectMembers { accusation: AccusationId, requests: &'a [SuspectRequest] },
    FinalCheckPassed { member: MemberId },
    VerifyRequest { check: CheckId, suspect: MemberId },
    VerifyReply { check: CheckId, suspect: MemberId, finding: Finding },
    AbsenceReport { owner: MemberId },
    DeathHint { member: MemberId },
    NotAMember { view: ViewId },
    Discovery,
}

/// What a [`ChangeRequest`] from a member means.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum MemberRequest {
    /// A request for the next view, whose sender has yet to be checked.
    Change(ChangeRequest),
    /// The sender's new record, as its difference from an earlier one.
    RecordDelta(Arc<Member>),
    /// A request that the member `to` become a voter.
    SeatOffer { to: MemberId, seat: SeedName },
}

impl DatagramBody {
    /// Builds a report to a voter that `owner` can't work on its roles (jobs and locks).
    pub(crate) const fn absence_report(owner: MemberId) -> Self {
        Self::VerifyReply { check: UNSOLICITED, suspect: owner, finding: Finding::Silent }
    }

    /// Builds a watcher's hint that it has proof of `member`'s death. Its finding is no refusal.
    pub(crate) const fn death_hint(member: MemberId) -> Self {
        Self::VerifyReply { check: DEATH_HINT, suspect: member, finding: Finding::Silent }
    }

    pub(crate) fn meaning(&self) -> MemberDatagram<'_> {
        match *self {
            Self::Heartbeat { answers } => MemberDatagram::Heartbeat(answers),
            Self::HeartbeatRequest { target, request, .. } => {
                MemberDatagram::HeartbeatRequest { target, request }
            }
            Self::SuspectMembers { accusation, ref requests } => {
                MemberDatagram::SuspectMembers { accusation, requests }
            }
            Self::FinalCheckPassed { member } => MemberDatagram::FinalCheckPassed { member },
            Self::VerifyRequest { check, suspect } => MemberDatagram::VerifyRequest { check, suspect },
            Self::VerifyReply { check, suspect, finding } => {
                if check == UNSOLICITED && finding == Finding::Silent {
                    MemberDatagram::AbsenceReport { owner: suspect }
                } else if check == DEATH_HINT {
                    MemberDatagram::DeathHint { member: suspect }
                } else {
                    MemberDatagram::VerifyReply { check, suspect, finding }
                }
            }
            Self::NotAMember { view } => MemberDatagram::NotAMember { view },
            Self::FindCoordinator { .. } | Self::Coordinator(_) => MemberDatagram::Discovery,
        }
    }
}

impl FrameBody {
    /// Builds a request that `member` take a seat: an entry in the seed list.
    ///
    /// It is encoded as an update of the recipient's record. That has no other meaning, because a
    /// sender may update only its own record.
    pub(crate) fn seat_offer(member: &Member, seat: &SeedName) -> Self {
        let offer =
            Member { seat: Some(seat.clone()), ..Member::new(member.id, &member.name, member.endpoint) };
        Self::Request(ChangeRequest::Update(offer.into()))
    }
}

impl ChangeRequest {
    pub(crate) fn into_meaning(self, sender: MemberId) -> MemberRequest {
        if let Self::Update(record) = &self {
            if record.id == sender && record.is_delta() {
                return MemberRequest::RecordDelta(Arc::clone(record));
            }
            if record.id != sender
                && let Some(seat) = &record.seat
            {
                return MemberRequest::SeatOffer { to: record.id, seat: seat.clone() };
            }
        }
        MemberRequest::Change(self)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::testing::{id, member};

    #[test]
    fn only_a_reply_to_no_check_reports_an_absence() {
        let reply = |check| DatagramBody::VerifyReply {
            check: CheckId(check),
            suspect: id(1),
            finding: Finding::Silent,
        };
        assert_eq!(DatagramBody::absence_report(id(1)), reply(0));
        assert_eq!(reply(0).meaning(), MemberDatagram::AbsenceReport { owner: id(1) });
        assert_matches!(reply(1).meaning(), MemberDatagram::VerifyReply { .. });
    }

    #[test]
    fn a_seat_is_offered_to_one_member() {
        let seat = SeedName::parse("a:1").unwrap();
        let FrameBody::Request(offer) = FrameBody::seat_offer(&member(1), &seat) else {
            panic!("no request")
        };
        assert_eq!(offer.clone().into_meaning(id(2)), MemberRequest::SeatOffer { to: id(1), seat });
        assert!(matches!(offer.into_meaning(id(1)), MemberRequest::Change(_)), "the sender's own record");
    }
}
