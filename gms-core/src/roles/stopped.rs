//! Whether a removed owner has stopped for certain. If not, its roles wait.

use crate::config::CrashDetection;
use crate::event::{Event, Subject};
use crate::evidence::{Reason, Verdict};
use crate::facts::Facts;
use crate::member::MemberId;
use crate::outbox::Outbox;
use crate::proof::NoProof;
use crate::ring;
use crate::token::Token;
use crate::view::table::Owner;
use crate::view::{Change, Crashed, View};
use crate::wire::Feature;

/// Whether an owner that the change removes has stopped working for certain.
//= docs/protocol.md#ro-6
pub(super) fn has_stopped(
    facts: &Facts,
    change: &Change,
    (owner, role, turn): (MemberId, &str, Token),
) -> bool {
    planted!(RemovedHasStopped => return true);
    let crashed = change.crashed.iter().find(|crashed| crashed.member == owner);
    // A silent member lost its lease before the holders granted their fences.
    crashed.is_some_and(|c| c.evidence.verdict == Verdict::Silent || proof(&facts.view, c, role).is_ok())
        || facts.view.member(&owner).is_some_and(|record| record.has_given_up(role, turn))
}

/// Whether the evidence proves that the work on `role` of a member that is `gone` has ended.
fn proof(view: &View, crashed: &Crashed, role: &str) -> Result<(), NoProof> {
    if view.timing().crash_detection == CrashDetection::Strict {
        return Err(NoProof::Strict);
    }
    if !view.has(Feature::ProofOfDeath) {
        return Err(NoProof::OldWire);
    }
    if serves_client(view, &crashed.member, role) {
        return Err(NoProof::Client);
    }
    // A verdict outlives views, so an accuser that has left may have been an old build.
    let mut accusations = crashed.evidence.accusations.iter().filter(|a| view.contains(&a.by));
    if accusations.any(|a| a.reason == Reason::Disconnected) { Ok(()) } else { Err(NoProof::Unreported) }
}

/// A member's death says nothing about its clients.
//= docs/protocol.md#cl-5
fn serves_client(view: &View, member: &MemberId, role: &str) -> bool {
    planted!(ClientsDieWithMember => return false);
    view.member(member).is_some_and(|record| record.kind_of(role).is_client)
}

/// Tells the application why `change` blocks the roles of crashed owners. `seen_here` gives what
/// this member's own watch connection lacked.
pub(crate) fn explain_waits(
    base: &View,
    change: &Change,
    seen_here: impl Fn(&MemberId) -> NoProof,
    out: &mut Outbox,
) {
    for crashed in &change.crashed {
        let blocked = change.roles.iter().filter(|role| role.owner == Some(Owner::Blocked));
        let lost = blocked.filter(|role| base.turn_of(&crashed.member, &role.role).is_some());
        // That clients' roles wait is normal, so the reason for another role says more.
        let Some(lost) = lost.min_by_key(|role| base.is_client_turn(&role.role)) else { continue };
        let why = match proof(base, crashed, &lost.role) {
            Ok(()) | Err(NoProof::Unreported) => seen_here(&crashed.member),
            Err(why) => why,
        };
        let subject = |place: usize| Subject::from(&*base.at(place).member);
        if let Some(place) = base.place(&crashed.member)
            && let Some(watcher) = ring::before(base.len(), place).next()
        {
            out.event(Event::TakeoverWaits { member: subject(place), watcher: subject(watcher), why });
        }
    }
}
