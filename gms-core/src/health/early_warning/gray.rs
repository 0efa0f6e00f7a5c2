//! Finds the *gray* peers: those that we hear, but whose link is too poor for requests.
//!
//! Heartbeats are too few to tell heavy loss from mild loss, and one of them ends an early warning. So
//! after any sign of loss, a followed member *tests* the link with four heartbeat requests per interval.
//! Each miss raises the peer's score, and each response lowers it. At zero the tests end, and at the top
//! the peer is gray until zero. This is Wald's sequential test (1945), between 20 % and 50 % loss each way.
//!
//! Three rules keep it from doing harm:
//!
//! - An outage is no loss. Tests begin when the peer is heard again, and stop soon if it falls silent.
//! - If most links look bad, the fault is probably ours, and nobody is gray.
//! - Tests get only what the early warning's own requests leave of their budget.
//!
//! Heavy loss often gets a member removed, and it rejoins under a new id. So the verdict passes to the
//! next incarnation. Only the followers' list reads it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::followers::serving::service_key;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::{Answers, DatagramBody, RequestId};
use crate::time::Timestamp;
use crate::view::reach;

use super::lateness::{BUDGET_INTERVALS, Lateness};
use super::{request, request_as, step};

/// What a missed test adds to the score, and what a response takes off. So the score climbs if fewer than
/// three of seven round trips succeed, which is at 35 % loss each way.
const MISS: u8 = 3;
const RESPONSE: u8 = 4;
/// What a gray peer's response takes off, so that it needs more responses than misses. Copies on a stream let
/// about two in five tests succeed even at 80 % loss in one direction, and a lucky run would end the verdict.
const GRAY_RESPONSE: u8 = MISS;
/// The score after a sign of loss. Two responses clear it.
const DOUBTED: u8 = 6;
/// From this score on, a link looks bad.
const SUSPECT: u8 = 12;
/// The score after a silence. Four responses clear it.
const AFTER_SILENCE: u8 = 15;
/// The highest score while the fault is probably ours. Otherwise the last peer to recover would be gray.
const EXCUSED_MAX: u8 = 18;
/// The score of a gray peer's next incarnation. Nine responses clear it.
const REJOINED_GRAY: u8 = 27;
/// The highest score. At 10 % loss each way, one in ten million doubts reaches it.
const GRAY: u8 = 36;
/// How many tests may follow the peer's last message. An outage then can't add more than half of [`GRAY`].
const UNHEARD_TESTS_MAX: u8 = 6;
/// After how many steps without trouble a doubt ends, even if there was no budget for tests.
const LAPSE_STEPS: u32 = 70;
/// For how many steps nobody is gray after most links have looked bad.
const OWN_FAULT_STEPS: u32 = 50;
/// For how many member timeouts the verdict on a removed member awaits its next incarnation.
const REJOINS_WITHIN: u32 = 12;
/// Tests stop when this many intervals of the budget are spent. The last one is kept for suspect links.
const SPENT_MAX: usize = 4;

/// A request that awaits its response.
#[derive(Debug)]
struct Test {
    /// Each test has its own, because a poor link also delivers old responses, as copies on a stream.
    id: RequestId,
    sent_at: Timestamp,
    /// What its miss has added to the score. A slow response still takes that back.
    charged: Option<u8>,
}

/// A link that has shown a sign of loss.
#[derive(Debug, Default)]
struct LinkDoubt {
    /// Names the peer across its incarnations.
    service: u32,
    score: u8,
    is_gray: bool,
    /// Whether it is a polled peer that was silent, and has not responded since.
    is_unproven: bool,
    pending: Vec<Test>,
    /// When we sent the last test, or else began to doubt.
    tested_at: Timestamp,
    unheard_tests: u8,
    /// No test leaves before this.
    rests_until: Timestamp,
    /// The last sign of loss, or missed test.
    troubled_at: Timestamp,
}

/// The links in doubt. It is empty in a healthy cluster.
#[derive(Debug, Default)]
pub(super) struct LinkTests {
    doubts: BTreeMap<MemberId, LinkDoubt>,
    /// The doubts about removed members, by their service, and when each was removed.
    removed: BTreeMap<u32, (LinkDoubt, Timestamp)>,
    /// When to count the misses, and send the next tests.
    next_at: Option<Timestamp>,
    tests_sent: u64,
    own_fault_until: Timestamp,
    /// A bit for each of the last judgements, set if most links were in doubt.
    widely_doubted: u16,
}

impl LinkTests {
    /// Returns the gray peers, sorted.
    pub(super) fn gray(&self) -> impl Iterator<Item = MemberId> {
        self.doubts.iter().filter(|(_, doubt)| doubt.is_gray).map(|(id, _)| *id)
    }

    /// Returns the peers that are heard again, but may not hear us.
    pub(super) fn unproven(&self) -> impl Iterator<Item = MemberId> {
        self.doubts.iter().filter(|(_, doubt)| doubt.is_unproven).map(|(id, _)| *id)
    }

    pub(super) fn is_unproven(&self, id: &MemberId) -> bool {
        self.doubts.get(id).is_some_and(|doubt| doubt.is_unproven)
    }

    /// Handles any message from a peer. Call it before `own` has seen the message.
    pub(super) fn handle_contact(
        &mut self,
        facts: &Facts,
        contact: &Contact,
        own: &Lateness,
        out: &mut Outbox,
    ) {
        if let Some(score) = self.sign_of_loss(facts, contact, own)
            && let Some(member) = facts.view.member(&contact.from)
        {
            let doubt = self.doubts.entry(contact.from).or_insert_with(|| LinkDoubt::new(facts, member));
            doubt.score = doubt.score.max(score);
            doubt.troubled_at = facts.now;
        }
        let Some(doubt) = self.doubts.get_mut(&contact.from) else { return };
        if doubt.unheard_tests == UNHEARD_TESTS_MAX || own.has_missed(&contact.from) {
            doubt.rest(facts);
        }
        doubt.unheard_tests = 0;
        if let Answers::Request(id) = contact.answers {
            doubt.is_unproven = false;
            doubt.count_response(facts, id);
        } else if own.silent().contains(&contact.from) && is_polled(facts, &contact.from) {
            // A deaf peer asks many others to be its witness. Its next silence would take three intervals to show.
            doubt.is_unproven = true;
            request(contact.from, out);
        }
        self.next_at.get_or_insert(facts.now);
    }

    /// Returns the least score of the sender's link, if the message shows a sign of loss.
    fn sign_of_loss(&self, facts: &Facts, contact: &Contact, own: &Lateness) -> Option<u8> {
        let record = facts.contacts.get(&contact.from)?;
        let asks_for_tests = contact.answers == Answers::Request(RequestId::ASKS_FOR_TESTS);
        if own.silent().contains(&contact.from) {
            Some(AFTER_SILENCE)
        } else if asks_for_tests && !self.doubts.contains_key(&contact.from) {
            // It has already missed several heartbeats: see `ask_for_tests`.
            Some(SUSPECT)
        } else if own.has_missed(&contact.from) || misses_our_datagrams(facts, record) {
            Some(DOUBTED)
        } else {
            None
        }
    }

    /// Forgets the removed peers, but passes a verdict on to the same service's next incarnation.
    //= docs/protocol.md#fd-42
    pub(super) fn handle_view_installed(&mut self, facts: &Facts) {
        for (_, doubt) in self.doubts.extract_if(.., |id, _| !facts.is_other(id)) {
            if doubt.is_suspect() {
                self.removed.insert(doubt.service, (doubt, facts.now));
            }
        }
        self.removed
            .retain(|_, (_, at)| facts.now.since(*at) < facts.timing().member_timeout * REJOINS_WITHIN);
        if self.removed.is_empty() {
            return;
        }
        for member in facts.others() {
            if let Some((old, _)) = self.removed.remove(&service_key(member)) {
                let mut doubt = LinkDoubt::new(facts, member);
                // The link may have been repaired meanwhile, so fewer responses clear it.
                doubt.score = if old.is_gray { REJOINED_GRAY } else { EXCUSED_MAX };
                doubt.is_gray = old.is_gray;
                doubt.rest(facts);
                self.doubts.insert(member.id, doubt);
            }
        }
    }

    /// Forgets the running tests, whose responses a pause of this process has delayed.
    pub(super) fn handle_pause(&mut self) {
        self.doubts.values_mut().for_each(|doubt| doubt.pending.clear());
    }

    pub(super) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.next_at
    }

    /// Counts the missed tests, and sends the next ones.
    //= docs/protocol.md#fd-42
    pub(super) fn handle_timeout(&mut self, facts: &Facts, own: &mut Lateness, out: &mut Outbox) {
        let Some(due) = self.next_at.take_if(|at| *at <= facts.now) else { return };
        // If our timer fired late, this host stalled, and responses may still be in a queue.
        if facts.now.since(due) > step(facts) {
            self.handle_pause();
        }
        for doubt in self.doubts.values_mut() {
            doubt.count_misses(facts);
        }
        self.judge(facts, own);
        self.send_tests(facts, own, out);
        if self.doubts.values().any(|doubt| doubt.wants_test() || !doubt.pending.is_empty()) {
            self.next_at = Some(facts.now + spacing(facts));
        }
    }

    /// Ends the doubts that are over, and decides who is gray. Call it also with each round of heartbeats.
    pub(super) fn judge(&mut self, facts: &Facts, own: &Lateness) {
        self.doubts.retain(|id, doubt| {
            let is_cleared = doubt.score == 0 && doubt.pending.is_empty();
            // A very poor link is often silent, and that is no recovery.
            let has_lapsed =
                facts.now.since(doubt.troubled_at) > step(facts) * LAPSE_STEPS && !own.silent().contains(id);
            !is_cleared && !has_lapsed
        });
        self.widely_doubted <<= 1;
        if !self.doubts.is_empty() && self.is_own_fault(facts, own) {
            self.own_fault_until = facts.now + step(facts) * OWN_FAULT_STEPS;
        }
        for doubt in self.doubts.values_mut() {
            if facts.now < self.own_fault_until {
                doubt.score = doubt.score.min(EXCUSED_MAX);
                doubt.is_gray = false;
            } else if doubt.score == GRAY {
                doubt.is_gray = true;
            }
        }
    }

    /// Whether most links look bad, or are usually in doubt. Silent peers don't count, because they may be dead.
    fn is_own_fault(&mut self, facts: &Facts, own: &Lateness) -> bool {
        let mut heard = 0;
        let mut doubted = 0;
        let mut bad = 0;
        for id in own.witnesses(facts).map(Record::id).filter(|id| !own.silent().contains(id)) {
            heard += 1;
            if let Some(doubt) = self.doubts.get(&id) {
                doubted += 1;
                bad += usize::from(doubt.looks_bad(facts));
            }
        }
        // At medium loss the scores wander, and one may reach the top while most are low.
        self.widely_doubted |= u16::from(doubted * 2 > heard);
        let is_usual = self.widely_doubted.count_ones() * 2 > u16::BITS;
        bad * 2 > heard || is_usual || own.deaf_since.is_some()
    }

    /// Tests the suspect links first, and among equals those that have waited longest.
    fn send_tests(&mut self, facts: &Facts, own: &mut Lateness, out: &mut Outbox) {
        let is_due = |doubt: &LinkDoubt| doubt.wants_test() && facts.now >= doubt.rests_until;
        let mut due: Vec<_> = self.doubts.iter_mut().filter(|(_, doubt)| is_due(doubt)).collect();
        due.sort_by_key(|(_, doubt)| (!doubt.is_suspect(), doubt.tested_at));
        for (id, doubt) in due {
            let spent_max = if doubt.is_suspect() { SPENT_MAX } else { SPENT_MAX - 1 };
            if !own.spend_request(facts, spent_max) {
                break;
            }
            self.tests_sent += 1;
            let test = Test { id: RequestId(self.tests_sent), sent_at: facts.now, charged: None };
            request_as(test.id, *id, out);
            doubt.pending.push(test);
            doubt.tested_at = facts.now;
            doubt.unheard_tests += 1;
        }
    }
}

impl LinkDoubt {
    fn new(facts: &Facts, member: &Member) -> Self {
        Self { service: service_key(member), tested_at: facts.now, troubled_at: facts.now, ..Self::default() }
    }

    /// Delays the next test. Those that follow the first message after a gap would fall between two bursts of loss.
    fn rest(&mut self, facts: &Facts) {
        self.rests_until = facts.now + spacing(facts) * 2;
        self.tested_at = facts.now;
    }

    const fn wants_test(&self) -> bool {
        self.score > 0 && self.unheard_tests < UNHEARD_TESTS_MAX
    }

    const fn is_suspect(&self) -> bool {
        self.is_gray || self.score >= SUSPECT
    }

    /// A link that we can't afford to test is no proof of our own network either.
    fn looks_bad(&self, facts: &Facts) -> bool {
        self.is_suspect() || facts.now.since(self.tested_at) > spacing(facts) * 4
    }

    /// Counts a response if it belongs to a test. The early warning repeats its own requests until one
    /// succeeds, so their responses say nothing of the loss.
    fn count_response(&mut self, facts: &Facts, id: RequestId) {
        self.drop_lost_tests(facts);
        let Some(place) = self.pending.iter().position(|test| test.id == id) else { return };
        let refund = self.pending.remove(place).charged.unwrap_or(0);
        let credit = if self.is_gray { GRAY_RESPONSE } else { RESPONSE };
        self.score = self.score.saturating_sub(credit + refund);
        if self.score == 0 {
            self.is_gray = false;
        }
    }

    fn count_misses(&mut self, facts: &Facts) {
        for test in &mut self.pending {
            if test.charged.is_none() && facts.now.since(test.sent_at) >= spacing(facts) {
                let charge = MISS.min(GRAY - self.score);
                test.charged = Some(charge);
                self.score += charge;
                self.troubled_at = facts.now;
            }
        }
        self.drop_lost_tests(facts);
    }

    /// A slow link is not a lossy one, unless a response takes a whole interval.
    fn drop_lost_tests(&mut self, facts: &Facts) {
        self.pending.retain(|test| facts.now.since(test.sent_at) < spacing(facts) * 4);
    }
}

fn is_polled(facts: &Facts, id: &MemberId) -> bool {
    facts.contacts.get(id).is_some_and(|record| !record.is_expected())
}

/// Whether the peer's acks show that our last datagram did not arrive.
fn misses_our_datagrams(facts: &Facts, record: &Record) -> bool {
    // The link's own sample allows for the slowest recent round trip, which is long after each outage.
    let ack_age_max =
        facts.timing().heartbeat_interval + step(facts) * 2 + record.link().rtt().unwrap_or_default() * 2;
    let has_had_time = facts.now.since(record.expected_since()) > facts.timing().short_silence();
    let is_ack_old = facts.now.since(record.unacked_since()) > ack_age_max;
    record.link().lacks_ack() || (record.is_mutual() && has_had_time && is_ack_old)
}

/// Asks our predecessors in the ring to test their links to us, if we have begun to miss most voters.
///
/// In a medium view they get our heartbeats and send us nothing, so they can't see that we hardly hear.
/// The message is a response that they have not asked for. Members without followers ignore it.
//= docs/protocol.md#fd-42
pub(super) fn ask_for_tests(facts: &Facts, own: &mut Lateness, out: &mut Outbox) {
    let view = &facts.view;
    if !reach::is_medium(view) || view.is_voter(&facts.me.id) {
        return;
    }
    let just_late = facts.timing().heartbeat_interval + step(facts)..facts.timing().member_timeout;
    let last_heard = view.voters().filter_map(|voter| facts.contacts.get(&voter.id)?.last_heard());
    let missed = last_heard.filter(|at| just_late.contains(&facts.now.since(*at))).count();
    if missed * 2 <= view.voters().count() {
        return;
    }
    let recipients = view.place(&facts.me.id).and_then(|me| reach::recipients(view, me));
    for record in recipients.into_iter().flatten().map(|index| facts.contacts.at(index)) {
        if !record.is_expected() && own.spend_request(facts, BUDGET_INTERVALS) {
            let answers = Answers::Request(RequestId::ASKS_FOR_TESTS);
            out.datagram(record.id(), DatagramBody::Heartbeat { answers });
        }
    }
}

/// Returns the time between two tests: a quarter of the interval. Tests that left together would often be lost together.
fn spacing(facts: &Facts) -> Duration {
    step(facts) * 5 / 2
}
