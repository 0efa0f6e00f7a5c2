//! Two messages of wire version 2, encoded as special cases of version 1 messages.
//!
//! The released message enums can't gain variants. Each new message therefore reuses an old variant
//! with values that older builds ignore.

use crate::evidence::Finding;
use crate::member::{Member, MemberId};
use crate::seeds::SeedName;

use super::change_request::ChangeRequest;
use super::datagram::DatagramBody;
use super::frame::FrameBody;
use super::ids::CheckId;

/// No check has this id, so an older build ignores the reply.
const UNSOLICITED: CheckId = CheckId(0);

impl DatagramBody {
    /// Builds a report to a voter that `owner` can't work on its roles (jobs and locks).
    pub(crate) const fn absence_report(owner: MemberId) -> Self {
        Self::VerifyReply { check: UNSOLICITED, suspect: owner, finding: Finding::Silent }
    }

    /// The owner, if this is an [absence report](Self::absence_report).
    pub(crate) const fn absent_owner(&self) -> Option<MemberId> {
        match self {
            Self::VerifyReply { check: UNSOLICITED, suspect, finding: Finding::Silent } => Some(*suspect),
            _ => None,
        }
    }
}

impl FrameBody {
    /// Builds a request that `member` take a seat: an entry in the list of voters (seeds).
    ///
    /// It is encoded as an update of the recipient's record. An older build ignores that, because a
    /// sender may update only its own record.
    pub(crate) fn seat_offer(member: &Member, seat: &SeedName) -> Self {
        let offer =
            Member { seat: Some(seat.clone()), ..Member::new(member.id, &member.name, member.endpoint) };
        Self::Request(ChangeRequest::Update(offer.into()))
    }

    /// The seat, if this is a [seat offer](Self::seat_offer) to `me`.
    pub(crate) fn offered_seat(&self, me: &MemberId) -> Option<&SeedName> {
        match self {
            Self::Request(ChangeRequest::Update(offer)) if offer.id == *me => offer.seat.as_ref(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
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
        assert_eq!([0, 1].map(|check| reply(check).absent_owner()), [Some(id(1)), None]);
    }

    #[test]
    fn a_seat_is_offered_to_one_member() {
        let seat = SeedName::parse("a:1").unwrap();
        let offer = FrameBody::seat_offer(&member(1), &seat);
        assert_eq!([1, 2].map(|n| offer.offered_seat(&id(n))), [Some(&seat), None]);
    }
}
