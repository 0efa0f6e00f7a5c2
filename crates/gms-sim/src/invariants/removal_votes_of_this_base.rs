//! Invariant: votes to remove a silent member are not reused after the member list has changed.
//!
//! With such a vote, a voter promises to stop renewing the member's lease. The promise
//! holds only for the current version of the list, the proposal's *base* (vw-21 in
//! `docs/protocol.md`). So older votes could remove a member whose lease is valid again.

use gms_core::MemberId;
use gms_core::evidence::Verdict;
use gms_core::member::ClusterTag;
use gms_core::protocol::message::FrameBody;
use gms_core::trace::StepKind;
use gms_core::view::{Change, ViewId};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

use super::recent::Recent;

/// Records the removal votes by cluster, base, suspect and voter. The member that checked the
/// suspect votes without a message, so its removal vote is assumed.
#[derive(Debug, Default)]
pub(crate) struct RemovalVotesOfThisBase {
    granted: Recent<(ClusterTag, ViewId, MemberId, MemberId)>,
    tally: Tally,
}

impl RemovalVotesOfThisBase {
    fn proposed(&mut self, look: Look<'_>, cluster: ClusterTag, change: &Change) -> Result<(), String> {
        let name = |id: &MemberId| look.process_of(id).map(|index| &look.processes[index].member().name);
        for removed in change.crashed.iter().filter(|c| c.evidence.verdict == Verdict::Silent) {
            self.tally.check();
            let subject = removed.member;
            // Each removal lists its voters and the member that probed the suspect (`checker`).
            let voters = removed.evidence.removal_votes.iter().filter(|id| **id != removed.evidence.checker);
            let mut missing =
                voters.filter(|id| !self.granted.contains_key(&(cluster, change.base, subject, **id)));
            if let Some(missing) = missing.next() {
                let (voter, subject, base) = (name(missing), name(&subject), change.base);
                return Err(format!("{voter:?} is said to have voted in view {base} to remove {subject:?}"));
            }
        }
        Ok(())
    }
}

impl Observer for RemovalVotesOfThisBase {
    reported_as!("fences count in their base");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::SentFrame { frame, .. } = kind else { return Ok(()) };
        let cluster = frame.header.cluster;
        match &frame.body {
            FrameBody::RemovalVote { base, member, .. } => {
                self.granted.note((cluster, *base, *member, look.processes[by].member().id), ());
                Ok(())
            }
            FrameBody::RequestAccept { change, .. } => self.proposed(look, cluster, change),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{assert_breaks, evidence, formed, id, removal, view};
    use super::*;

    #[test]
    fn a_vote_that_nobody_cast_is_seen() {
        let world = formed(4);
        let base = view(&world);
        let change = removal(&world, evidence(&world, Verdict::Silent));
        let cluster = base.cluster().tag();
        let mut observer = RemovalVotesOfThisBase::default();
        assert_breaks(observer.proposed(world.look(), cluster, &change), "is said to have voted");
        for voter in 1..3 {
            observer.granted.note((cluster, base.id(), id(&world, 3), id(&world, voter)), ());
        }
        assert_eq!(observer.proposed(world.look(), cluster, &change), Ok(()));
    }
}
