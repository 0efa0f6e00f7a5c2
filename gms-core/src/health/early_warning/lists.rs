//! The voters' lists of quiet members, which bring the early warning to a sparse view.
//!
//! Only the voters hear all members there. While a voter misses some, its [`Announcer`] sends their
//! list to the others. Nobody acks or forwards a list, so a voter repeats it, and it expires.
//!
//! A voter errs now and then, and one with a bad link errs often. So [`QuietLists`] counts a member as
//! *listed* only if most of the voters that we hear name it.

use std::collections::{BTreeMap, BTreeSet};

use crate::facts::Facts;
use crate::facts::contacts::Record;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{NoteBody, QuietList};
use crate::time::Timestamp;
use crate::view::{View, reach};

use super::step;

/// How often a changed list is sent in quick succession.
const REPEATS: u8 = 3;
/// How many early rounds a voter can save. It earns one in each heartbeat interval.
const SAVED_ROUNDS: u32 = 8;
/// If more members than this come off the list of a large view together, they were only slow.
const RETURNS_MAX: usize = 8;
/// For how many intervals lists go on after the last round in a view that needs them.
const HANDOVER_INTERVALS: u32 = 3;
/// The places that fit a datagram. Only simulated clusters have more.
const PLACES_MAX: usize = 8192;

/// Whether some members of the view can't notice a lost host promptly by themselves.
pub(super) fn are_needed(view: &View) -> bool {
    reach::predecessors(view).is_some() || reach::is_large(view)
}

/// Returns what [`QuietList::roster`] must be for the bits to fit `view`.
fn roster(view: &View) -> (u64, u64) {
    (view.len() as u64, view.at(view.len() - 1).joined_in.0)
}

/// Sends this member's own list, if it is a voter.
#[derive(Debug, Default)]
pub(super) struct Announcer {
    round: u64,
    sent_at: Timestamp,
    next_at: Option<Timestamp>,
    repeats_left: u8,
    /// When all early rounds so far will have been earned.
    paid_at: Timestamp,
    /// When members came off the list. They get none for a while: a partition heals member by
    /// member, and the first to return would be warned of the rest of its side.
    returned: BTreeMap<MemberId, Timestamp>,
    /// Until when no names are sent. Each wrong one would give all members more work.
    withholds_until: Timestamp,
    /// Until when lists go on after the view has shrunk to 32. Members are patient with the peers
    /// that they start to time then, and would warn late of one that was already lost.
    needed_until: Timestamp,
}

impl Announcer {
    fn is_active(&self, facts: &Facts) -> bool {
        let is_needed = are_needed(&facts.view) || facts.now < self.needed_until;
        is_needed && facts.view.is_voter(&facts.me.id)
    }

    pub(super) fn handle_change(&mut self, facts: &Facts) {
        if self.is_active(facts) {
            self.repeats_left = REPEATS;
            self.next_at = Some(facts.now.max(self.sent_at + step(facts) * 2));
        }
    }

    /// Handles a member that has come off the list.
    pub(super) fn handle_return(&mut self, facts: &Facts, id: MemberId) {
        if self.is_active(facts) {
            self.returned.insert(id, facts.now);
            self.handle_change(facts);
        }
    }

    pub(super) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.next_at
    }

    /// Sends the list of `silent` members if a round is due. Under overload, no round is early.
    //= docs/protocol.md#fd-38
    pub(super) fn handle_timeout(
        &mut self,
        facts: &Facts,
        silent: &BTreeSet<MemberId>,
        is_overloaded: bool,
        out: &mut Outbox,
    ) {
        if are_needed(&facts.view) {
            self.needed_until = facts.now + facts.timing().heartbeat_interval * HANDOVER_INTERVALS;
        }
        if silent.is_empty() && self.repeats_left == 0 || !self.is_active(facts) {
            (self.next_at, self.repeats_left) = (None, 0);
            return;
        }
        let (now, interval) = (facts.now, facts.timing().heartbeat_interval);
        if self.next_at > Some(now) {
            return;
        }
        if now < self.sent_at + interval {
            if is_overloaded || self.paid_at.since(now) > interval * (SAVED_ROUNDS - 1) {
                self.next_at = Some(self.sent_at + interval);
                return;
            }
            self.paid_at = self.paid_at.max(now) + interval;
        }
        (self.round, self.sent_at) = (self.round + 1, now);
        self.repeats_left = self.repeats_left.saturating_sub(1);
        self.next_at = Some(now + if self.repeats_left > 0 { step(facts) * 2 } else { interval });
        self.returned.retain(|_, at| !silent.is_empty() && now.since(*at) < facts.timing().short_silence());
        if reach::is_large(&facts.view) && self.returned.len() > RETURNS_MAX {
            self.withholds_until = now + facts.timing().member_timeout;
        }
        if now < self.withholds_until && !silent.is_empty() {
            return;
        }

        let list = encode(&facts.view, self.round, silent);
        for to in facts.others().filter(|it| !silent.contains(&it.id) && !self.returned.contains_key(&it.id))
        {
            planted!(QuietListsStayHome => if !facts.view.is_voter(&to.id) { continue; });
            out.note(to.id, NoteBody::Quiet(list.clone()));
        }
    }
}

pub(super) fn encode(view: &View, round: u64, members: &BTreeSet<MemberId>) -> QuietList {
    let mut bits = Vec::new();
    for place in members.iter().filter_map(|id| view.place(id)).filter(|place| *place < PLACES_MAX) {
        bits.resize(bits.len().max(place / 8 + 1), 0);
        bits[place / 8] |= 1 << (place % 8);
    }
    QuietList { round, roster: roster(view), bits }
}

/// Returns the members on a list, or `None` if its bits belong to a view with other members.
fn decode(view: &View, list: &QuietList) -> Option<BTreeSet<MemberId>> {
    let bytes = list.bits.iter().enumerate().filter(|(_, byte)| **byte != 0);
    let places = bytes
        .flat_map(|(at, byte)| (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| at * 8 + bit));
    let fits = list.roster == roster(view);
    places.map(|place| (fits && place < view.len()).then(|| view.at(place).member.id)).collect()
}

#[derive(Debug)]
struct ReceivedList {
    round: u64,
    at: Timestamp,
    members: BTreeSet<MemberId>,
}

/// The newest list of each voter, and what they add up to.
#[derive(Debug, Default)]
pub(super) struct QuietLists {
    by_voter: BTreeMap<MemberId, ReceivedList>,
    /// The listed members, and whether we have heard each since it was listed.
    listed: BTreeMap<MemberId, bool>,
    ignores_until: Timestamp,
}

impl QuietLists {
    /// Keeps a list if it is a voter's newest. Returns whether it differs from the last one.
    pub(super) fn receive(&mut self, facts: &Facts, from: MemberId, list: &QuietList) -> bool {
        let last = self.by_voter.get(&from);
        if facts.now < self.ignores_until
            || !facts.view.is_voter(&from)
            || last.is_some_and(|it| it.round >= list.round)
        {
            return false;
        }
        let Some(members) = decode(&facts.view, list) else { return false };
        let differs = last.is_none_or(|it| it.members != members);
        self.by_voter.insert(from, ReceivedList { round: list.round, at: facts.now, members });
        differs
    }

    /// Ignores the lists that have waited in the socket. Their corrections may have left us out.
    pub(super) fn handle_pause(&mut self, facts: &Facts) {
        self.ignores_until = facts.now + step(facts);
    }

    pub(super) fn handle_contact(&mut self, from: &MemberId) {
        if let Some(is_heard) = self.listed.get_mut(from) {
            *is_heard = true;
        }
    }

    /// Drops expired lists, and finds the listed members. If we are a voter, our list is `own`.
    pub(super) fn count(&mut self, facts: &Facts, own: &BTreeSet<MemberId>) {
        // A list expires only if its voter goes on without it. A lost voter has taken nothing back.
        self.by_voter.retain(|voter, list| {
            let outlived = |it: &Record| it.last_heard().unwrap_or_default().since(list.at);
            facts.view.is_voter(voter)
                && facts.contacts.get(voter).is_some_and(|it| outlived(it) < facts.timing().member_timeout)
        });
        if self.by_voter.is_empty() && own.is_empty() {
            return self.listed.clear();
        }
        let list_of = |voter: &MemberId| {
            if facts.is_me(voter) { Some(own) } else { self.by_voter.get(voter).map(|it| &it.members) }
        };
        let voters: Vec<MemberId> = self.heard_voters(facts).collect();
        let lists: Vec<_> = voters.iter().filter_map(list_of).collect();
        let has_majority = |id: &&MemberId| {
            planted!(OneListSuffices => return true);
            // A voter has no say about itself.
            lists.iter().filter(|list| list.contains(id)).count() * 2
                > voters.iter().filter(|it| it != id).count()
        };
        let listed = lists.iter().copied().flatten().filter(has_majority);
        self.listed = listed.map(|id| (*id, self.listed.get(id) == Some(&true))).collect();
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = &MemberId> {
        self.listed.keys()
    }

    /// Whether `id` is listed, and we have not heard it since.
    pub(super) fn stand_against(&self, id: &MemberId) -> bool {
        self.listed.get(id) == Some(&false)
    }

    pub(super) fn is_listed(&self, id: &MemberId) -> bool {
        self.listed.contains_key(id)
    }

    /// Whether we hear a voter that could list `id`.
    pub(super) fn have_a_say(&self, facts: &Facts, id: &MemberId) -> bool {
        self.heard_voters(facts).any(|voter| voter != *id)
    }

    fn heard_voters(&self, facts: &Facts) -> impl Iterator<Item = MemberId> {
        let timeout = facts.timing().member_timeout;
        facts.view.voters().map(|voter| voter.id).filter(move |id| {
            // A voter that we have only just met counts, or a joiner would believe the first one alone.
            let is_heard = facts
                .contacts
                .get(id)
                .is_some_and(|it| it.is_heard(facts.now, timeout) || it.silence(facts.now) <= timeout);
            is_heard
                || facts.is_me(id)
                || self.by_voter.get(id).is_some_and(|it| facts.now.since(it.at) <= timeout)
        })
    }
}
