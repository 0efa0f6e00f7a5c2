//! Watching: the first member after this one in the ring that it does not suspect, and the checks of those that fell
//! silent.

use std::time::Duration;

use fastrand::Rng;

use crate::contacts::Record;
use crate::evidence::Reason;
use crate::facts::Facts;
use crate::health::inquiry::{Inquiry, TIMES};
use crate::health::peers::Peers;
use crate::member::{Member, MemberId};
use crate::outbox::Outbox;
use crate::reach;
use crate::ring;
use crate::time::Timestamp;

/// Repeats requests and ends checks. Returns those who failed and are to be suspected.
pub(super) fn end_checks(facts: &Facts, peers: &mut Peers, out: &mut Outbox) -> Vec<MemberId> {
    let mut ended = Vec::new();
    for (id, peer) in peers.iter_mut() {
        let Some(check) = &mut peer.check else { continue };
        if facts.now >= check.ends {
            ended.push(*id);
        } else if facts.now >= check.next_at && check.sent < TIMES {
            check.ask(facts.now, out);
        }
    }
    let failed: Vec<MemberId> = ended.iter().copied().filter(|id| has_failed(facts, peers, id)).collect();
    let is_accusable = |id: &MemberId| can_judge(facts) && would_hear(facts, peers, id);
    let accused: Vec<MemberId> = failed.iter().copied().filter(is_accusable).collect();
    let subject = subject(facts, peers).map(|place| facts.contacts.at(place).id());
    for id in ended {
        let is_watched =
            failed.contains(&id) && !accused.contains(&id) && subject == Some(id) && !rests(facts);
        let check = &mut peers.of_mut(id).check;
        match check.as_mut().filter(|_| is_watched) {
            Some(check) => {
                check.restart(facts);
                check.ask(facts.now, out);
            }
            None => *check = None,
        }
    }
    accused
}

/// Begins the checks that are due: of the watched member, once it has been silent for T. Plans the next look.
//= docs/protocol.md#fd-8
pub(super) fn begin_checks(facts: &Facts, peers: &mut Peers, rng: &mut Rng, out: &mut Outbox) {
    let mut silent_at = Timestamp::FAR_FUTURE;
    if rests(facts) {
        silent_at = facts.now + facts.timing().member_timeout;
    } else if let Some(place) = subject(facts, peers) {
        let record = facts.contacts.at(place);
        let patience = peers.patience(&record.id(), facts.timing());
        let is_checked = peers.of(&record.id()).check.is_some();
        if facts.is_on_its_way_back(&record.id()) {
            silent_at = facts.now + facts.timing().member_timeout / 2;
        } else if !is_checked && silence(facts, peers, place) >= patience {
            begin(facts, peers, record.id(), rng, out);
            begin_beside(facts, peers, place, rng, out);
        } else if !is_checked {
            silent_at = peers.watched_since(record) + patience;
        }
    }
    peers.timers.watch = silent_at.min(next_check(peers));
}

/// Begins a check of `id` whose silence is not old: a sign says that something is wrong, and a look could not tell
/// what.
//= docs/protocol.md#fd-29
pub(super) fn begin_at_once(facts: &Facts, peers: &mut Peers, id: MemberId, rng: &mut Rng, out: &mut Outbox) {
    if peers.of(&id).check.is_none() && !peers.is_suspect(&id) {
        begin(facts, peers, id, rng, out);
        peers.timers.watch = peers.timers.watch.min(next_check(peers));
    }
}

/// Whether this member asks nobody. When seeds stall, all members are isolated and seem silent to each other. Their questions would
/// double the load, and none of them could accuse.
//= docs/protocol.md#lv-11
fn rests(facts: &Facts) -> bool {
    facts.isolated && facts.is_one_of_many()
}

fn silence(facts: &Facts, peers: &Peers, place: usize) -> Duration {
    facts.now.since(peers.watched_since(facts.contacts.at(place)))
}

fn next_check(peers: &Peers) -> Timestamp {
    let checks = peers.iter().filter_map(|(_, peer)| peer.check.as_ref());
    checks
        .map(|check| if check.sent < TIMES { check.ends.min(check.next_at) } else { check.ends })
        .min()
        .unwrap_or(Timestamp::FAR_FUTURE)
}

fn begin(facts: &Facts, peers: &mut Peers, id: MemberId, rng: &mut Rng, out: &mut Outbox) {
    let mut check = Inquiry::new(facts, rng, id, Reason::Silent);
    check.ask(facts.now, out);
    peers.of_mut(id).check = Some(check);
}

/// Adjacent losses are found together. A member that can't trust itself asks its subject alone: it would ask
/// everybody. Where the subject sends no heartbeats here, nothing is known of those after it either: it asks as many of
/// them as it has passed, so that each time twice as many are settled.
//= docs/protocol.md#fd-9
//= docs/protocol.md#lv-4
fn begin_beside(facts: &Facts, peers: &mut Peers, first: usize, rng: &mut Rng, out: &mut Outbox) {
    if facts.isolated || facts.sick {
        return;
    }
    let len = facts.view.len();
    let Some(me) = facts.view.place(&facts.me.id) else { return };
    let is_suspect = |place: usize| peers.is_suspect(&facts.contacts.at(place).id());
    let is_expected = |place: usize| facts.contacts.at(place).is_expected();
    let is_silent = |place| {
        let is_quiet = silence(facts, peers, place) > facts.contacts.at(place).short_silence(facts.timing());
        is_suspect(place) || is_expected(place) && is_quiet
    };
    let run: Vec<usize> = if is_expected(first) {
        ring::silent_run(len, me, first, is_silent).collect()
    } else {
        let passed = (first + len - me - 1) % len;
        let width = passed.max(reach::predecessors(&facts.view).unwrap_or(1));
        let unheard = ring::after(len, first).take_while(|place| *place != me).take(width - 1);
        unheard.filter(|place| !is_expected(*place)).collect()
    };
    for id in run.into_iter().map(|place| facts.contacts.at(place).id()) {
        if !peers.is_suspect(&id) && peers.of(&id).check.is_none() && !facts.is_on_its_way_back(&id) {
            begin(facts, peers, id, rng, out);
        }
    }
}

/// Looks once more: contact, or somebody's clearing, since the check began.
//= docs/protocol.md#fd-10
fn has_failed(facts: &Facts, peers: &Peers, id: &MemberId) -> bool {
    let began = peers.of(id).check.as_ref().map_or(Timestamp::ZERO, |check| check.began);
    let heard = facts.contacts.get(id).is_none_or(|record| peers.watched_since(record) > began);
    !heard && !peers.is_suspect(id)
}

//= docs/protocol.md#fd-18
fn can_judge(facts: &Facts) -> bool {
    planted!(IsolatedAccuses => return !facts.sick);
    !facts.isolated && !facts.sick
}

/// Whether `id` is silent, and not this member deaf: it heard somebody else since that one fell silent. A majority by itself
/// trusts itself, and so does a member of a view of two, whose loop ran on time.
//= docs/protocol.md#fd-18
//= docs/protocol.md#fd-27
pub(super) fn would_hear(facts: &Facts, peers: &Peers, id: &MemberId) -> bool {
    planted!(DeafAccuses => return true);
    let Some(record) = facts.contacts.get(id) else { return false };
    let mut fell_silent = record.last_contact() + facts.timing().member_timeout / 2;
    if let (false, Some(check)) = (record.is_expected(), &peers.of(id).check) {
        // Of one that sends no heartbeats here only the check itself is known.
        fell_silent = fell_silent.max(check.began);
    }
    let is_heard_since = |m: &Member| {
        m.id != *id
            && facts.contacts.get(&m.id).and_then(Record::contact_unmoved).is_some_and(|at| at > fell_silent)
    };
    facts.view.len() == 2
        || facts.view.is_majority(|id| facts.is_me(id))
        || facts.others().any(is_heard_since)
}

/// The place of the member that this one watches.
//= docs/protocol.md#fd-7
pub(super) fn subject(facts: &Facts, peers: &Peers) -> Option<usize> {
    let me = facts.view.place(&facts.me.id)?;
    ring::watched(facts.view.len(), me, |place| peers.is_suspect(&facts.contacts.at(place).id()))
}

#[cfg(test)]
mod tests;
