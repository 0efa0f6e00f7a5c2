//! Decides whether a removed owner has certainly stopped working.
//!
//! Two owners of a role must never overlap, but waiting for a lease to expire is slow. The role
//! passes on at once in three cases: the owner released it, the owner was removed for silence, or
//! there is proof of its death. The proof is an accusation that its watch connection closed. A
//! member keeps that connection to its ring successor, and the kernel closes it when the process
//! dies.
//!
//! The proof does not cover a client, another program that has the role through the dead member.
//! Without proof, the role is blocked until the lease has expired.

use crate::config::CrashDetection;
use crate::event::{Event, Subject};
use crate::evidence::{Reason, Verdict};
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::model::proof::NoProof;
use crate::model::token::Token;
use crate::view::ring_order;
use crate::view::roles::table::Owner;
use crate::view::{Change, Crashed, View};

/// Whether an owner that `change` removes has certainly stopped working. `turn` is the token of its
/// term of ownership.
//= docs/protocol.md#ro-6
pub(super) fn has_stopped(
    facts: &Facts,
    change: &Change,
    (owner, role, turn): (MemberId, &str, Token),
) -> bool {
    planted!(RemovedHasStopped => return true);
    let crashed = change.crashed.iter().find(|crashed| crashed.member == owner);
    // A silent member lost its lease before the voters agreed to remove it.
    crashed.is_some_and(|c| c.evidence.verdict == Verdict::Silent || proof(&facts.view, c, role).is_ok())
        || facts.view.member(&owner).is_some_and(|record| record.has_given_up(role, turn))
}

/// Checks that the evidence of a crash proves that the work on `role` has ended.
fn proof(view: &View, crashed: &Crashed, role: &str) -> Result<(), NoProof> {
    if view.timing().crash_detection == CrashDetection::Strict {
        return Err(NoProof::Strict);
    }
    if serves_client(view, &crashed.member, role) {
        return Err(NoProof::Client);
    }
    let mut reports = crashed.evidence.accusations.iter();
    if reports.any(|a| a.reason == Reason::Disconnected) { Ok(()) } else { Err(NoProof::Unreported) }
}

/// Whether `member` has `role` for a client, which may outlive it.
//= docs/protocol.md#cl-5
fn serves_client(view: &View, member: &MemberId, role: &str) -> bool {
    planted!(ClientsDieWithMember => return false);
    view.member(member).is_some_and(|record| record.kind_of(role).is_client)
}

/// Reports to the application why `change` blocks the roles of crashed owners. `seen_here` returns
/// why this member's own watch connection gave no proof.
pub(crate) fn explain_waits(
    base: &View,
    change: &Change,
    seen_here: impl Fn(&MemberId) -> NoProof,
    out: &mut Outbox,
) {
    for crashed in &change.crashed {
        let blocked = change.roles.iter().filter(|role| role.owner == Some(Owner::Blocked));
        let lost = blocked.filter(|role| base.turn_of(&crashed.member, &role.role).is_some());
        // Clients' roles normally wait, so prefer to explain another role.
        let Some(lost) = lost.min_by_key(|role| base.is_client_turn(&role.role)) else { continue };
        let why = match proof(base, crashed, &lost.role) {
            Ok(()) | Err(NoProof::Unreported) => seen_here(&crashed.member),
            Err(why) => why,
        };
        let subject = |index: usize| Subject::from(&*base.at(index).member);
        if let Some(index) = base.place(&crashed.member)
            && let Some(watcher) = ring_order::before(base.len(), index).next()
        {
            out.event(Event::TakeoverWaits { member: subject(index), watcher: subject(watcher), why });
        }
    }
}
