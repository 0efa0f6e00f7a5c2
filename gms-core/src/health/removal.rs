//! The removal: hands the members that failed a final check to the proposer of the next view.
//!
//! The proposer reads [`verdicts`], and a majority of the voters decides the view without those
//! members ([`crate::membership::agreement`]). Members that failed together should cost one view
//! change, so the proposer briefly waits for other checks that are about to end.
//!
//! The verdict `Gone` needs nothing more. But a `Silent` member may be alive behind a partition,
//! and still hold its lease. So a majority must first give *removal votes*: each voter stops acking
//! the member, and waits until its last ack has expired. If a voter has heard the member since the
//! check started, or we hear it ourselves, the verdict is [revoked](revoke).

use std::sync::Arc;

use crate::evidence::{Finding, Verdict, VerifierReport};
use crate::facts::Facts;
use crate::health::final_check::verifiers;
use crate::health::peers::{Peer, Peers};
use crate::health::verdict::{FinishedCheck, VerdictInForce};
use crate::member::MemberId;
use crate::time::Timestamp;

/// Returns the members to remove, with their verdicts.
pub(super) fn verdicts(peers: &Peers) -> impl Iterator<Item = (&MemberId, &VerdictInForce)> {
    peers.iter().filter_map(|(id, peer)| Some((id, peer.verdict.as_ref()?)))
}

/// Returns the latest time, not after `limit`, at which a running check may end as silent.
//= docs/protocol.md#vw-1
pub(super) fn latest_end_before(facts: &Facts, peers: &Peers, limit: Timestamp) -> Option<Timestamp> {
    peers.official_checks().map(|check| check.silent_at(facts)).filter(|end| *end <= limit).max()
}

/// Returns the latest time until which another check is likely to prove that its member is gone.
//= docs/protocol.md#vw-1
pub(super) fn proof_expected_until(facts: &Facts, peers: &Peers) -> Option<Timestamp> {
    peers.official_checks().filter_map(|check| check.proof_expected_until(facts)).max()
}

/// Revokes the verdict on `member` after a sign of life. `by` is the voter that heard it, if any.
pub(super) fn revoke(
    facts: &Facts,
    member: MemberId,
    peer: &mut Peer,
    by: Option<MemberId>,
) -> Option<FinishedCheck> {
    let mut evidence = Arc::unwrap_or_clone(peer.verdict.take()?.evidence);
    evidence.verdict = Verdict::Alive;
    evidence.silent_for = facts.contacts.get(&member).map_or_default(|r| r.silence(facts.now));
    if let Some(by) = by {
        let report = VerifierReport { by, finding: Some(Finding::Alive) };
        verifiers::note_report(&mut evidence.verifiers, report);
    }
    Some(FinishedCheck {
        suspect: member,
        evidence: Arc::new(evidence),
        is_official: true,
        is_surely_dead: false,
        tokens: Vec::new(),
        in_force: None,
    })
}
