//! A member's own evidence for the early warning: the peers that have fallen silent.
//!
//! One missing heartbeat is usually packet loss. So once a heartbeat is a *step* late (a tenth of
//! an interval), we send eight requests, half a step apart. If the peer still sends nothing, it is
//! *silent* after 1.5 intervals. A member that may not ask waits for three missed heartbeats instead.
//!
//! The hard case is a fault of our own, which makes all peers seem silent. So a pause of this process
//! restarts the count, and the last request must follow a *witness*: another host that we hear.
//! Overload makes all peers late too, and requests would add to it. So those have a budget, and
//! without a witness only one peer is asked again. In a large view, a view or a false warning costs
//! every member work, so both count against that budget, and beyond it no peer is asked.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::NoteBody;
use crate::time::Timestamp;
use crate::view::reach;

use super::polls::Polls;
use super::{request, step};

/// Number of requests. At 20 % loss, a heartbeat and all of them fail once in 18 000 intervals.
const ATTEMPTS: u8 = 8;
/// For how many intervals the budget of requests can be saved up.
pub(super) const BUDGET_INTERVALS: usize = 8;
/// How many heartbeats a peer must miss if we can't afford requests to rule out packet loss.
const MISSED_WITHOUT_REQUESTS: u32 = 3;
/// For how many steps we time no peer after a member of a large view has come or gone.
const VIEW_STEPS: u32 = 7;
/// The view that removes this many members exceeds the budget too.
const MANY_CRASHES: usize = BUDGET_INTERVALS + 2;
/// How many peers we ask at once to be the witness, when single ones have not responded.
const WITNESSES_MAX: usize = 32;

/// A peer whose heartbeat is late.
#[derive(Debug)]
struct LatePeer {
    id: MemberId,
    /// The attempts pass at the same pace whether or not they send a request.
    attempts: u8,
    requests: u8,
    may_ask: bool,
    next_at: Timestamp,
    /// A witness must be heard after this time.
    witness_after: Timestamp,
    /// Whether the newest attempt followed a witness.
    is_witnessed: bool,
}

/// The peers that are late or silent.
#[derive(Debug, Default)]
pub(super) struct Lateness {
    /// Whether late peers get requests.
    asks: bool,
    pub(super) polls: Polls,
    /// The peers that can become late before our own next heartbeat, the earliest last.
    deadlines: Vec<(Timestamp, MemberId)>,
    /// The longest late first.
    late: Vec<LatePeer>,
    silent: BTreeSet<MemberId>,
    /// The end of our own last fault. Earlier silence does not count.
    counts_from: Timestamp,
    /// Since when no witness has been heard. No peer becomes late meanwhile.
    pub(super) deaf_since: Option<Timestamp>,
    /// Recent requests to peers that turned out to be alive. Each interval forgives some.
    wasted: usize,
    forgiven_at: Timestamp,
    has_many_crashes: bool,
    /// The size of the newest view.
    size: Option<usize>,
    /// Until when the timers wait for the members to install that view.
    waits_until: Timestamp,
    /// The sender of the newest message. It is usually a witness, which saves a search.
    last_sender: Option<MemberId>,
}

impl Lateness {
    pub(super) fn new(needs_handshakes: bool) -> Self {
        Self { polls: Polls::new(needs_handshakes), ..Self::default() }
    }

    pub(super) const fn silent(&self) -> &BTreeSet<MemberId> {
        &self.silent
    }

    /// Returns the late peers that have had most of their attempts.
    pub(super) fn overdue(&self) -> impl Iterator<Item = MemberId> {
        self.late.iter().filter(|peer| peer.attempts > ATTEMPTS / 2).map(|peer| peer.id)
    }

    /// Returns the late peers that are past their first attempt.
    pub(super) fn still_late(&self) -> impl Iterator<Item = MemberId> {
        self.late.iter().filter(|peer| peer.attempts > 1).map(|peer| peer.id)
    }

    /// Whether `id` is silent, or has missed a request. A sound link is sometimes late too, but misses none.
    pub(super) fn has_missed(&self, id: &MemberId) -> bool {
        self.silent.contains(id) || self.still_late().any(|late| late == *id)
    }

    /// Whether we would find `id` silent after a single missed heartbeat.
    pub(super) fn is_prompt_about(&self, facts: &Facts, id: &MemberId) -> bool {
        self.asks && facts.contacts.get(id).is_some_and(|it| it.is_expected() && !is_new(it))
    }

    /// Whether so many living peers were late that the cluster is probably overloaded.
    pub(super) fn is_over_budget(&self, facts: &Facts) -> bool {
        self.wasted > budget(facts) * BUDGET_INTERVALS
    }

    /// Charges another rule's request to the budget, unless that of `intervals` is spent. Returns whether it did.
    pub(super) fn spend_request(&mut self, facts: &Facts, intervals: usize) -> bool {
        let is_affordable = self.wasted < budget(facts) * intervals;
        self.wasted += usize::from(is_affordable);
        is_affordable
    }

    fn must_stop_asking(&self, facts: &Facts) -> bool {
        self.has_many_crashes || reach::is_large(&facts.view) && self.is_over_budget(facts)
    }

    /// Whether this round starts an interval. Views cause early rounds, which earn no requests.
    fn is_new_interval(&self, facts: &Facts) -> bool {
        facts.now.since(self.forgiven_at) >= facts.timing().heartbeat_interval * 9 / 10
    }

    /// Sends this round's polls if they are wanted, and otherwise forgets the polled peers.
    pub(super) fn poll_peers(&mut self, facts: &Facts, are_wanted: bool, out: &mut Outbox) {
        let due = if are_wanted { self.polls.take_due(facts) } else { Vec::new() };
        if !are_wanted {
            self.polls.stop();
            self.forget_untimed(facts);
        }
        due.iter().for_each(|id| request(*id, out));
        let may_ask_again = self.is_new_interval(facts) && !self.is_over_budget(facts);
        for record in self.silent.iter().filter_map(|id| facts.contacts.get(id)) {
            if record.is_expected() || due.contains(&record.id()) {
                request_copies(facts, record.id(), out);
            } else if may_ask_again && record.last_heard().is_some() {
                // Only a request shows that a polled peer is back. One that was never heard keeps
                // to the polls, because each request may cost a handshake.
                //= docs/protocol.md#fd-39
                request(record.id(), out);
            }
        }
    }

    /// Lists the deadlines of the next interval. Call it with each round of our own heartbeats.
    ///
    /// A peer that we hear from now on can't be late before the next call. So a heartbeat only
    /// removes deadlines, and no timer of this module fires while all peers are on time.
    pub(super) fn plan(&mut self, facts: &Facts, asks: bool) {
        let interval = facts.timing().heartbeat_interval;
        if self.is_new_interval(facts) {
            self.forgiven_at = facts.now;
            // The cap lets warnings be prompt again soon after a long overload.
            self.wasted = self.wasted.min(budget(facts) * BUDGET_INTERVALS * 2).saturating_sub(budget(facts));
        }
        self.size = Some(facts.view.len());
        self.asks = asks && !self.must_stop_asking(facts);
        if let Some(since) = self.deaf_since {
            let Some(heard) = self.last_witness(facts).filter(|at| *at > since) else { return };
            (self.deaf_since, self.counts_from) = (None, heard.max(self.counts_from));
        }
        let mut deadlines = std::mem::take(&mut self.deadlines);
        deadlines.clear();
        let all =
            self.timed(facts).filter_map(|(_, record)| Some((self.deadline(facts, record)?, record.id())));
        deadlines.extend(all.filter(|(at, id)| *at <= facts.now + interval && self.is_on_time(id)));
        deadlines.sort_unstable_by_key(|deadline| Reverse(*deadline));
        self.deadlines = deadlines;
    }

    /// Whether the sender must respond, or become silent. Otherwise a deaf peer's own polls would keep
    /// putting its deadline off.
    pub(super) fn needs_response(&self, facts: &Facts, contact: &Contact) -> bool {
        let may_ask = self.asks && self.deaf_since.is_none();
        may_ask && !self.silent.contains(&contact.from) && self.polls.may_be_deaf(facts, contact)
    }

    /// Makes a peer late at once, unless it is late already.
    pub(super) fn demand_response(&mut self, facts: &Facts, id: MemberId) {
        self.drop_met_deadlines(facts);
        if self.is_on_time(&id) {
            self.make_late(facts, id);
        }
    }

    /// Handles a new message from a peer. Returns whether that peer was silent.
    pub(super) fn handle_contact(&mut self, facts: &Facts, contact: &Contact) -> bool {
        self.last_sender = Some(contact.from);
        self.polls.handle_contact(facts, contact);
        if let Some(index) = self.late.iter().position(|peer| peer.id == contact.from) {
            self.wasted += usize::from(self.late.remove(index).requests);
        }
        if self.deadlines.last().is_some_and(|(_, id)| *id == contact.from) {
            self.drop_met_deadlines(facts);
        }
        let was_silent = self.silent.remove(&contact.from);
        if was_silent {
            self.wasted += if reach::is_large(&facts.view) { budget(facts) } else { usize::from(ATTEMPTS) };
        }
        was_silent
    }

    pub(super) fn handle_view_installed(&mut self, facts: &Facts) {
        let changed =
            self.size.replace(facts.view.len()).map_or_default(|size| size.abs_diff(facts.view.len()));
        if changed > 0 && reach::is_large(&facts.view) {
            // While many members come or go, all are busy with views, and lateness says little.
            self.wasted += budget(facts) * (changed - 1);
            // Even one view makes members late where they share CPUs, and asking them would delay it.
            // Waits must not follow each other at once, or steady churn would stop all warnings.
            if facts.now >= self.waits_until + step(facts) {
                self.waits_until = facts.now + step(facts) * VIEW_STEPS;
            }
        }
        self.forget_untimed(facts);
    }

    /// Stops the requests while many `crashes` await their removal. Every member would otherwise
    /// handle a warning for each, and get that view seconds later.
    pub(super) fn count_crashes(&mut self, facts: &Facts, crashes: impl Fn() -> usize) {
        if self.has_many_crashes || self.poll_timeout().is_some_and(|at| at <= facts.now) {
            self.has_many_crashes = reach::is_large(&facts.view) && crashes() >= MANY_CRASHES;
        }
    }

    /// Forgets the peers that were removed, or that owe us nothing any more.
    fn forget_untimed(&mut self, facts: &Facts) {
        let is_polled = |id: &MemberId| self.polls.due(facts, id, facts.now).is_some();
        let is_timed =
            |id: &MemberId| facts.contacts.get(id).is_some_and(|it| it.is_expected() || is_polled(id));
        self.late.retain(|peer| is_timed(&peer.id));
        self.silent.retain(is_timed);
        self.drop_met_deadlines(facts);
    }

    /// Counts all silence from `now`.
    pub(super) fn restart(&mut self, now: Timestamp) {
        self.counts_from = now;
        self.deadlines.clear();
        self.late.clear();
    }

    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        let times = self.late.iter().map(|peer| peer.next_at).chain(self.deadlines.last().map(|(at, _)| *at));
        Some(times.min()?.max(self.waits_until))
    }

    /// Sends the requests that are due. Returns whether a peer has become silent.
    //= docs/protocol.md#fd-36
    pub(super) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        let (now, silent_before) = (facts.now, self.silent.len());
        if self.poll_timeout().is_none_or(|at| at > now) {
            return false;
        }
        if self.must_stop_asking(facts) {
            self.asks = false;
            self.drop_met_deadlines(facts);
            // Our next round gives these peers the longer deadline.
            self.late.retain(|peer| !peer.may_ask);
        }
        self.find_late_peers(facts);
        let last_witness = self.last_witness(facts);
        // A peer needs no witness if no other could be one.
        let first_two: Vec<MemberId> = self.witnesses(facts).map(Record::id).take(2).collect();
        // How many peers wait for a witness, and the attempt that the first of them has just had.
        let (mut waiting, mut leading_attempt) = (0, None);
        for mut peer in std::mem::take(&mut self.late) {
            let has_witness =
                last_witness > Some(peer.witness_after) || first_two.iter().all(|id| *id == peer.id);
            waiting += usize::from(!has_witness && peer.witness_after <= now);
            // If our timer fired late, this host stalled, and a response may still be in a queue.
            let has_stalled = now.since(peer.next_at) > step(facts);
            if peer.next_at > now {
                self.late.push(peer);
            } else if peer.attempts < ATTEMPTS + u8::from(has_stalled) || has_witness && !peer.is_witnessed {
                let leads = !has_witness && waiting == 1;
                peer.attempt(facts, has_witness, leads, out);
                if leads && peer.may_ask {
                    leading_attempt = Some(peer.attempts);
                }
                self.late.push(peer);
            } else if has_witness {
                self.silent.insert(peer.id);
            } else {
                self.deaf_since = Some(now);
                self.restart(now);
                return self.silent.len() > silent_before;
            }
        }
        // A single lost heartbeat should cost a single request. In a large view, a witness comes by itself.
        let is_urgent = waiting > 1 && !reach::is_large(&facts.view);
        if let Some(attempt) = leading_attempt.filter(|attempt| *attempt > 1 || is_urgent) {
            self.request_witness(facts, attempt, out);
        }
        self.silent.len() > silent_before
    }

    /// Asks for a witness, since heartbeats tend to arrive together and none may be due in time.
    fn request_witness(&self, facts: &Facts, attempt: u8, out: &mut Outbox) {
        let mut peers: Vec<&Record> = self.witnesses(facts).collect();
        peers.sort_by_cached_key(|it| Reverse((it.last_heard(), it.id())));
        let on_time = peers.iter().map(|it| it.id()).filter(|id| self.is_on_time(id));
        // The peers that we heard last may be lost too. So take turns, and ask many before the last attempt.
        if attempt == ATTEMPTS - 1 {
            on_time.take(WITNESSES_MAX).for_each(|id| request(id, out));
        } else if let Some(id) = on_time.cycle().nth(usize::from(attempt) - 1) {
            request(id, out);
        }
    }

    fn find_late_peers(&mut self, facts: &Facts) {
        while let Some((_, id)) = self.deadlines.pop_if(|(at, _)| *at <= facts.now) {
            self.make_late(facts, id);
            self.polls.handle_late(&id);
            self.drop_met_deadlines(facts);
        }
    }

    fn make_late(&mut self, facts: &Facts, id: MemberId) {
        let interval = facts.timing().heartbeat_interval;
        let (mut next_at, mut witness_after, mut attempts) = (facts.now, facts.now, 0);
        if !self.asks {
            // Witnesses get no requests either, so their regular heartbeats must do.
            witness_after = facts.now - interval;
        } else if self.is_over_budget(facts) {
            // The missed heartbeats stand in for half of the requests.
            next_at = facts.now + interval * (MISSED_WITHOUT_REQUESTS - 1);
            (witness_after, attempts) = (next_at, ATTEMPTS / 2);
        }
        let may_ask = self.asks;
        self.late.push(LatePeer {
            id,
            attempts,
            requests: 0,
            may_ask,
            next_at,
            witness_after,
            is_witnessed: false,
        });
    }

    /// Drops deadlines until the earliest one is that of a peer which is still unheard.
    fn drop_met_deadlines(&mut self, facts: &Facts) {
        while let Some((at, id)) = self.deadlines.last()
            && facts.contacts.get(id).and_then(|it| self.deadline(facts, it)).is_none_or(|due| due > *at)
        {
            self.deadlines.pop();
        }
    }

    /// Returns when the peer will be a step late, if it owes us a heartbeat or a response to a poll.
    fn deadline(&self, facts: &Facts, record: &Record) -> Option<Timestamp> {
        let heard = record.last_heard().unwrap_or_default().max(self.counts_from);
        // A new peer may first need the view that has us both, and a connection. That takes long
        // while a big cluster forms.
        let is_patient = !self.asks || record.last_heard().is_none() && !reach::is_small(&facts.view);
        let mut missed = if is_patient { MISSED_WITHOUT_REQUESTS } else { 1 };
        missed += u32::from(is_new(record));
        planted!(QuietIsLate => missed += 1);
        let heartbeat = heard.max(record.last_contact()) + facts.timing().heartbeat_interval * missed;
        let owed = [record.is_expected().then_some(heartbeat), self.polls.due(facts, &record.id(), heard)];
        Some(owed.into_iter().flatten().min()? + step(facts))
    }

    fn is_on_time(&self, id: &MemberId) -> bool {
        !self.silent.contains(id) && self.late.iter().all(|peer| peer.id != *id)
    }

    /// Returns the view index and record of each peer that sends us heartbeats, or that we poll.
    fn timed<'a>(&'a self, facts: &'a Facts) -> impl Iterator<Item = (usize, &'a Record)> {
        let polled = self
            .polls
            .peers()
            .filter_map(|id| facts.view.place(id))
            .map(|index| (index, facts.contacts.at(index)));
        let expected = facts.contacts.expected().filter(|(_, record)| !facts.is_me(&record.id()));
        expected.chain(polled.filter(|(_, record)| !record.is_expected()))
    }

    /// Returns the peers whose messages show that our network works: those on other hosts, if any.
    pub(super) fn witnesses<'a>(&'a self, facts: &'a Facts) -> impl Iterator<Item = &'a Record> {
        let has_remote = self.timed(facts).any(|(index, _)| is_remote(facts, index));
        self.timed(facts)
            .filter(move |(index, _)| is_remote(facts, *index) == has_remote)
            .map(|(_, record)| record)
    }

    fn last_witness(&self, facts: &Facts) -> Option<Timestamp> {
        let sender = self.last_sender.and_then(|id| facts.view.place(&id)).filter(|it| is_remote(facts, *it));
        let heard = sender.and_then(|index| facts.contacts.at(index).last_heard());
        heard.or_else(|| self.witnesses(facts).filter_map(Record::last_heard).max())
    }
}

impl LatePeer {
    /// Makes the next attempt. Of the peers without a witness, only the one that `leads` is asked again.
    fn attempt(&mut self, facts: &Facts, has_witness: bool, leads: bool, out: &mut Outbox) {
        if self.may_ask && (has_witness || leads || self.requests == 0) {
            request(self.id, out);
            self.requests += 1;
        }
        (self.attempts, self.is_witnessed) = (self.attempts + 1, has_witness);
        if has_witness && self.attempts == ATTEMPTS - 2 {
            request_copies(facts, self.id, out);
        }
        // Slightly late timers must not add up.
        self.next_at = (self.next_at + step(facts) / 2).max(facts.now + step(facts) / 3);
        if self.attempts >= ATTEMPTS
            && let Some(rtt) = facts.contacts.get(&self.id).and_then(|record| round_trip(facts, record))
        {
            // A pause can inflate the measured round trip, so limit it.
            self.next_at = self.next_at.max(facts.now + (rtt * 2).min(facts.timing().heartbeat_interval));
        }
    }
}

/// Returns the round trip to a peer, if it is known.
///
/// Only our own datagrams measure it. If the peer gets no heartbeats from us, the last sample may be
/// from a slow spell that is long over. The links to the voters are then a better guess.
fn round_trip(facts: &Facts, record: &Record) -> Option<Duration> {
    let rtt = record.link().rtt()?;
    let is_old = record.acked(|_| true).is_none_or(|at| facts.now.since(at) > facts.timing().member_timeout);
    if !is_old || !record.is_expected() || record.is_mutual() {
        return Some(rtt);
    }
    let to_voters = facts.view.voters().filter_map(|voter| facts.contacts.get(&voter.id)?.link().rtt());
    Some(to_voters.max().map_or(rtt, |longest| longest.min(rtt)))
}

fn is_remote(facts: &Facts, index: usize) -> bool {
    facts.view.at(index).member.endpoint.addr.ip() != facts.me.endpoint.addr.ip()
}

/// Whether the peer has not been heard since it owes us heartbeats.
fn is_new(record: &Record) -> bool {
    record.last_heard() < Some(record.expected_since())
}

/// Asks a peer to use streams too, if it gets no acks from which to see that UDP is blocked.
//= docs/protocol.md#wr-14
fn request_copies(facts: &Facts, id: MemberId, out: &mut Outbox) {
    if !reach::is_large(&facts.view)
        && facts.contacts.get(&id).is_some_and(|it| !it.is_mutual() && !it.flags().sick)
    {
        out.note(id, NoteBody::NoDatagrams);
    }
}

/// Returns how many requests per interval may go to peers that are alive.
fn budget(facts: &Facts) -> usize {
    facts.view.len() / 2 + usize::from(ATTEMPTS)
}
