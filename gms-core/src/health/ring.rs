//! The ring: each member watches the next member in view order that it does not suspect.
//!
//! If all members watched each other, one death would cause a check from each of them. In the ring
//! it causes one. When the watched member has been silent for the member timeout (T), its watcher
//! starts a *check*, a series of heartbeat requests. If that fails too, the member becomes a
//! suspect and the watcher moves on. [`ring_order`] has the index arithmetic.
//!
//! The hard case is a watcher whose own network has failed: it would suspect the whole ring. So it
//! must have heard another member meanwhile, and be neither sick nor *isolated* (without a quorum).

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::Reason;
use crate::facts::Facts;
use crate::facts::contacts::Record;
use crate::health::heartbeat_request::{ATTEMPTS, HeartbeatRequest};
use crate::health::peers::Peers;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::time::Timestamp;
use crate::view::reach;
use crate::view::ring_order;

/// Repeats requests, and ends the checks that have timed out. Returns the new suspects.
pub(super) fn end_checks(facts: &Facts, peers: &mut Peers, out: &mut Outbox) -> Vec<MemberId> {
    let mut ended = Vec::new();
    for (id, peer) in peers.iter_mut() {
        let Some(check) = &mut peer.check else { continue };
        if facts.now >= check.ends {
            ended.push(*id);
        } else if facts.now >= check.next_at && check.sent < ATTEMPTS {
            check.send(facts.now, out);
        }
    }
    let failed: Vec<MemberId> = ended.iter().copied().filter(|id| has_failed(facts, peers, id)).collect();
    let may_accuse = |id: &MemberId| can_judge(facts) && would_hear(facts, peers, id);
    let accused: Vec<MemberId> = failed.iter().copied().filter(may_accuse).collect();
    let watched = watched_index(facts, peers).map(|index| facts.contacts.at(index).id());
    for id in ended {
        let is_watched =
            failed.contains(&id) && !accused.contains(&id) && watched == Some(id) && !is_suspended(facts);
        let check = &mut peers.of_mut(id).check;
        match check {
            // The member is still silent, but the fault may be ours. Check it again.
            Some(check) if is_watched => {
                check.restart(facts);
                check.send(facts.now, out);
            }
            _ => *check = None,
        }
    }
    accused
}

/// Starts a check of the watched member if it has been silent too long, and sets the next timer.
//= docs/protocol.md#fd-8
pub(super) fn start_checks(facts: &Facts, peers: &mut Peers, rng: &mut Rng, out: &mut Outbox) {
    let mut silent_at = Timestamp::FAR_FUTURE;
    if is_suspended(facts) {
        silent_at = facts.now + facts.timing().member_timeout;
    } else if let Some(index) = watched_index(facts, peers) {
        let record = facts.contacts.at(index);
        let timeout = peers.timeout(&record.id(), facts.timing());
        let is_checked = peers.of(&record.id()).check.is_some();
        if facts.is_reconnecting(&record.id()) {
            // It is probably recovering from the same loss of quorum as we just did, so wait.
            silent_at = facts.now + facts.timing().member_timeout / 2;
        } else if !is_checked && silence(facts, peers, index) >= timeout {
            start_check(facts, peers, record.id(), rng, out);
            check_silent_successors(facts, peers, index, rng, out);
        } else if !is_checked {
            silent_at = peers.watched_since(record) + timeout;
        }
    }
    peers.timers.watch = silent_at.min(next_check(peers));
}

/// Starts a check of `id` without waiting for T, after an inconclusive sign of a crash.
//= docs/protocol.md#fd-29
pub(super) fn start_check_now(
    facts: &Facts,
    peers: &mut Peers,
    id: MemberId,
    rng: &mut Rng,
    out: &mut Outbox,
) {
    if peers.of(&id).check.is_none() && !peers.is_suspect(&id) {
        start_check(facts, peers, id, rng, out);
        peers.timers.watch = peers.timers.watch.min(next_check(peers));
    }
}

/// Whether checks are suspended, as they are for an isolated non-voter in a large cluster.
///
/// When the voters stall, all members are isolated and seem silent to each other. Their requests
/// would double the load, and none of them could accuse a member.
//= docs/protocol.md#lv-11
fn is_suspended(facts: &Facts) -> bool {
    facts.isolated && facts.is_non_voter_in_large_view()
}

fn silence(facts: &Facts, peers: &Peers, index: usize) -> Duration {
    facts.now.since(peers.watched_since(facts.contacts.at(index)))
}

fn next_check(peers: &Peers) -> Timestamp {
    let checks = peers.iter().filter_map(|(_, peer)| peer.check.as_ref());
    checks
        .map(|check| if check.sent < ATTEMPTS { check.ends.min(check.next_at) } else { check.ends })
        .min()
        .unwrap_or(Timestamp::FAR_FUTURE)
}

fn start_check(facts: &Facts, peers: &mut Peers, id: MemberId, rng: &mut Rng, out: &mut Outbox) {
    let mut check = HeartbeatRequest::new(facts, rng, id, Reason::Silent);
    check.send(facts.now, out);
    peers.of_mut(id).check = Some(check);
}

/// Starts checks of the silent members that follow `first` in the ring.
///
/// Neighbours often fail together. Checking them one after another would cost a timeout each.
//= docs/protocol.md#fd-9
//= docs/protocol.md#lv-4
fn check_silent_successors(facts: &Facts, peers: &mut Peers, first: usize, rng: &mut Rng, out: &mut Outbox) {
    // An isolated or sick member can't trust the silence, and might check the whole ring.
    if facts.isolated || facts.sick {
        return;
    }
    let len = facts.view.len();
    let Some(me) = facts.view.place(&facts.me.id) else { return };
    let is_suspect = |index: usize| peers.is_suspect(&facts.contacts.at(index).id());
    let is_expected = |index: usize| facts.contacts.at(index).is_expected();
    let is_silent = |index| {
        let is_quiet = silence(facts, peers, index) > facts.timing().short_silence();
        is_suspect(index) || is_expected(index) && is_quiet
    };
    let run: Vec<usize> = if is_expected(first) {
        ring_order::silent_run(len, me, first, is_silent).collect()
    } else {
        // In a large cluster these members send us no heartbeats, so their silence says nothing.
        // Check as many as there are suspects between us and `first`. If those fail too, the next
        // batch is twice as large.
        let passed = (first + len - me - 1) % len;
        let width = passed.max(reach::predecessors(&facts.view).unwrap_or(1));
        let unheard = ring_order::after(len, first).take_while(|index| *index != me).take(width - 1);
        unheard.filter(|index| !is_expected(*index)).collect()
    };
    for id in run.into_iter().map(|index| facts.contacts.at(index).id()) {
        if !peers.is_suspect(&id) && peers.of(&id).check.is_none() && !facts.is_reconnecting(&id) {
            start_check(facts, peers, id, rng, out);
        }
    }
}

/// Whether `id` is not yet a suspect, and was neither heard nor cleared since its check started.
//= docs/protocol.md#fd-10
fn has_failed(facts: &Facts, peers: &Peers, id: &MemberId) -> bool {
    let started_at = peers.of(id).check.as_ref().map_or(Timestamp::ZERO, |check| check.started_at);
    let heard = facts.contacts.get(id).is_none_or(|record| peers.watched_since(record) > started_at);
    !heard && !peers.is_suspect(id)
}

//= docs/protocol.md#fd-18
fn can_judge(facts: &Facts) -> bool {
    planted!(IsolatedAccuses => return !facts.sick);
    !facts.isolated && !facts.sick
}

/// Whether our own network works: we have heard another member since `id` fell silent.
//= docs/protocol.md#fd-18
//= docs/protocol.md#fd-27
pub(super) fn would_hear(facts: &Facts, peers: &Peers, id: &MemberId) -> bool {
    planted!(DeafAccuses => return true);
    let Some(record) = facts.contacts.get(id) else { return false };
    let mut fell_silent = record.last_contact() + facts.timing().member_timeout / 2;
    if let (false, Some(check)) = (record.is_expected(), &peers.of(id).check) {
        // It sends us no heartbeats, so its silence only counts from the start of the check.
        fell_silent = fell_silent.max(check.started_at);
    }
    let is_heard_since = |m: &Member| {
        m.id != *id
            && facts
                .contacts
                .get(&m.id)
                .and_then(Record::real_last_contact)
                .is_some_and(|at| at > fell_silent)
    };
    // A cluster of two has no other member to hear, and a sole voter trusts itself.
    facts.view.len() == 2
        || facts.view.is_majority(|id| facts.is_me(id))
        || facts.others().any(is_heard_since)
}

/// Returns the view index of the member that we watch.
//= docs/protocol.md#fd-7
pub(super) fn watched_index(facts: &Facts, peers: &Peers) -> Option<usize> {
    let me = facts.view.place(&facts.me.id)?;
    ring_order::watched(facts.view.len(), me, |index| peers.is_suspect(&facts.contacts.at(index).id()))
}

#[cfg(test)]
mod tests;
