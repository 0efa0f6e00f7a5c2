//! The early warning: reports a peer as *quiet* long before the cluster could remove it.
//!
//! A removal must be certain, so it takes over six heartbeat intervals. A load balancer would
//! rather avoid a lost host sooner, and risk a brief mistake. One missing heartbeat is usually
//! packet loss. So once a heartbeat is a *step* late (a tenth of an interval), we send four
//! requests, a step apart. If the peer still sends nothing, it is quiet after 1.5 intervals.
//!
//! The hard case is a fault of our own, which makes all peers seem quiet. So a pause of this process
//! restarts the count, and a warning needs a *witness*: another host that we hear meanwhile.
//! Overload makes all peers late too, and requests would add to it. So those have a budget.
//!
//! This is advice for the application. No other rule reads the state in this module.

use std::cmp::Reverse;
use std::time::Duration;

use crate::event::Event;
use crate::evidence::Reason;
use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{DatagramBody, Head, RequestId};
use crate::time::Timestamp;
use crate::view::reach;

/// Number of requests. At 5 % loss, a heartbeat and all of them fail once in 220 000 intervals.
const ATTEMPTS: u8 = 4;
/// For how many intervals the budget of requests can be saved up.
const BUDGET_INTERVALS: usize = 8;
/// The shortest step. An ordinary scheduler delays a process by several milliseconds.
const STEP_MIN: Duration = Duration::from_millis(10);
/// How many heartbeats a peer must miss if we can't afford requests to rule out packet loss.
const MISSED_WITHOUT_REQUESTS: u32 = 3;

/// A peer whose heartbeat is late.
#[derive(Debug)]
struct LatePeer {
    id: MemberId,
    attempts: u8,
    next_at: Timestamp,
    /// A witness must be heard after this time.
    witness_after: Timestamp,
}

/// The peers that are late or quiet.
#[derive(Debug, Default)]
pub(crate) struct EarlyWarning {
    /// The peers that can become late before our own next heartbeat, the earliest last.
    deadlines: Vec<(Timestamp, MemberId)>,
    late: Vec<LatePeer>,
    quiet: Vec<MemberId>,
    /// The end of our own last fault. Earlier silence does not count.
    counts_from: Timestamp,
    /// Since when no witness has been heard. Nothing is sent or reported meanwhile.
    deaf_since: Option<Timestamp>,
    /// Recent requests to peers that turned out to be alive. Each interval forgives some.
    wasted: usize,
}

impl EarlyWarning {
    /// Lists the deadlines of the next interval. Call it with each round of our own heartbeats.
    ///
    /// A peer that we hear from now on can't be late before the next call. So a heartbeat only
    /// removes deadlines, and no timer of this module fires while all peers are on time.
    pub(crate) fn plan(&mut self, facts: &Facts) {
        // The cap lets warnings be prompt again soon after a long overload.
        self.wasted = self.wasted.min(budget(facts) * BUDGET_INTERVALS * 2).saturating_sub(budget(facts));
        if let Some(since) = self.deaf_since {
            let heard = witnesses(facts).filter_map(Record::last_heard).max();
            let Some(heard) = heard.filter(|at| *at > since) else { return };
            (self.deaf_since, self.counts_from) = (None, heard.max(self.counts_from));
        }
        self.deadlines.clear();
        let next_call = facts.now + facts.timing().heartbeat_interval;
        for (_, record) in facts.contacts.expected() {
            let (at, id) = (self.deadline(facts, record), record.id());
            if at <= next_call && !facts.is_me(&id) && self.is_on_time(&id) {
                self.deadlines.push((at, id));
            }
        }
        self.deadlines.sort_unstable_by_key(|deadline| Reverse(*deadline));
    }

    /// Handles any message from a peer.
    pub(crate) fn handle_contact(&mut self, facts: &Facts, contact: &Contact, out: &mut Outbox) {
        // An isolated peer counts: its service may well work while the seeds are down.
        if !contact.fresh || contact.flags.sick {
            return;
        }
        if let Some(index) = self.late.iter().position(|peer| peer.id == contact.from) {
            self.wasted += usize::from(self.late.remove(index).attempts);
        }
        self.end_warnings(facts, |id| *id == contact.from, out);
        if self.deadlines.last().is_some_and(|(_, id)| *id == contact.from) {
            self.drop_met_deadlines(facts);
        }
    }

    /// Ends the warning of a message's sender. A member that has decided its own leave keeps no
    /// contacts any more, but its readers still see the warnings.
    pub(crate) fn handle_while_departing(&mut self, facts: &Facts, header: &Head, out: &mut Outbox) {
        self.end_warnings(facts, |id| id.short() == header.sender && !header.flags.sick, out);
    }

    /// Forgets the peers that were removed, or that no longer send us heartbeats.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, out: &mut Outbox) {
        self.late.retain(|peer| expected(facts, &peer.id).is_some());
        self.end_warnings(facts, |id| expected(facts, id).is_none(), out);
        self.drop_met_deadlines(facts);
    }

    /// Restarts the count, because this process was paused and could hear no peer.
    pub(crate) fn handle_pause(&mut self, facts: &Facts, out: &mut Outbox) {
        // `planted!` lets a test inject a bug here.
        planted!(QuietAfterOwnPause => facts.others().for_each(|peer| self.warn(facts, peer.id, out)));
        self.restart(facts.now);
    }

    /// Returns when to call [`Self::handle_timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.late.iter().map(|peer| peer.next_at).chain(self.deadlines.last().map(|(at, _)| *at)).min()
    }

    /// Sends the requests and warnings that are due.
    //= docs/protocol.md#fd-36
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        let now = facts.now;
        if self.poll_timeout().is_none_or(|at| at > now) {
            return;
        }
        self.find_late_peers(facts);
        let witness = witnesses(facts).filter_map(|record| Some((record.last_heard()?, record.id()))).max();
        let mut attempts_without_witness = 0;
        for mut peer in std::mem::take(&mut self.late) {
            let has_witness = witness.is_some_and(|(heard, _)| heard > peer.witness_after);
            // If our timer fired late, this host stalled, and a response may still be in a queue.
            let has_stalled = now.since(peer.next_at) > step(facts);
            if peer.next_at > now {
                self.late.push(peer);
            } else if peer.attempts < ATTEMPTS + u8::from(has_stalled) {
                peer.ask(facts, out);
                if !has_witness {
                    attempts_without_witness = peer.attempts.max(attempts_without_witness);
                }
                self.late.push(peer);
            } else if has_witness || witnesses(facts).all(|record| record.id() == peer.id) {
                self.warn(facts, peer.id, out);
            } else {
                self.deaf_since = Some(now);
                return self.restart(now);
            }
        }
        // Heartbeats tend to arrive together, so none may be due in time to be the witness. Ask the
        // peer that we heard last. That one may be lost too, so ask all with the last attempt.
        let is_asked = |id: &MemberId| match attempts_without_witness {
            0 | 1 => false,
            ATTEMPTS.. => true,
            _ => witness.is_some_and(|(_, last)| last == *id),
        };
        for id in witnesses(facts).map(Record::id).filter(|id| is_asked(id) && self.is_on_time(id)) {
            request(facts, id, out);
        }
    }

    fn find_late_peers(&mut self, facts: &Facts) {
        let interval = facts.timing().heartbeat_interval;
        let (mut next_at, mut witness_after) = (facts.now, facts.now);
        if reach::is_large(&facts.view) {
            // Witnesses in a large view get no requests, so their regular heartbeats must do.
            witness_after = facts.now - interval;
        } else if self.wasted > budget(facts) * BUDGET_INTERVALS {
            next_at = facts.now + interval * (MISSED_WITHOUT_REQUESTS - 1);
            witness_after = next_at;
        }
        while let Some((_, id)) = self.deadlines.pop_if(|(at, _)| *at <= facts.now) {
            self.late.push(LatePeer { id, attempts: 0, next_at, witness_after });
            self.drop_met_deadlines(facts);
        }
    }

    /// Drops deadlines until the earliest one is that of a peer which is still silent.
    fn drop_met_deadlines(&mut self, facts: &Facts) {
        while let Some((at, id)) = self.deadlines.last()
            && expected(facts, id).is_none_or(|record| self.deadline(facts, record) > *at)
        {
            self.deadlines.pop();
        }
    }

    /// Returns when the peer's heartbeat will be a step late.
    fn deadline(&self, facts: &Facts, record: &Record) -> Timestamp {
        let interval = facts.timing().heartbeat_interval;
        // A new peer may first need the view that has us both, and a connection.
        let heard = record.last_heard().unwrap_or_else(|| record.last_contact() + interval);
        let silent_since = heard.max(record.last_contact()).max(self.counts_from);
        let missed = if reach::is_large(&facts.view) { MISSED_WITHOUT_REQUESTS } else { 1 };
        let mut due = silent_since.max(record.expected_since()) + record.period(facts.timing()) * missed;
        // A view that raises the peer's rate restarts the count. The heartbeat that the peer owed
        // at the lower rate is still due.
        due = due.min(silent_since + interval * reach::DISTANT_ROUNDS * missed);
        planted!(QuietIsLate => due = due + interval);
        due + step(facts)
    }

    fn is_on_time(&self, id: &MemberId) -> bool {
        !self.quiet.contains(id) && self.late.iter().all(|peer| peer.id != *id)
    }

    fn restart(&mut self, now: Timestamp) {
        self.counts_from = now;
        self.deadlines.clear();
        self.late.clear();
    }

    fn warn(&mut self, facts: &Facts, id: MemberId, out: &mut Outbox) {
        if let Some(member) = facts.view.record(&id).cloned() {
            self.quiet.push(id);
            out.event(Event::Quiet { member });
        }
    }

    fn end_warnings(&mut self, facts: &Facts, ends: impl Fn(&MemberId) -> bool, out: &mut Outbox) {
        for id in self.quiet.extract_if(.., |id| ends(id)) {
            if let Some(member) = facts.view.record(&id).cloned() {
                self.wasted += usize::from(ATTEMPTS);
                out.event(Event::HeardAgain { member });
            }
        }
    }
}

impl LatePeer {
    fn ask(&mut self, facts: &Facts, out: &mut Outbox) {
        request(facts, self.id, out);
        self.attempts += 1;
        let mut wait = step(facts);
        if self.attempts >= ATTEMPTS
            && let Some(rtt) = facts.contacts.get(&self.id).and_then(|record| record.link().rtt())
        {
            // A pause can inflate the measured round trip, so limit it.
            wait = wait.max((rtt * 2).min(facts.timing().heartbeat_interval));
        }
        self.next_at = facts.now + wait;
    }
}

/// Returns how many requests per interval may go to peers that are alive.
fn budget(facts: &Facts) -> usize {
    facts.view.len() / 4 + usize::from(ATTEMPTS)
}

fn step(facts: &Facts) -> Duration {
    (facts.timing().heartbeat_interval / 10).max(STEP_MIN)
}

/// Returns the record of `id`, if that member sends us heartbeats.
fn expected<'a>(facts: &'a Facts, id: &MemberId) -> Option<&'a Record> {
    facts.contacts.get(id).filter(|record| record.is_expected())
}

/// Returns the peers whose messages show that our network works: those on other hosts, if any.
fn witnesses(facts: &Facts) -> impl Iterator<Item = &Record> {
    let is_remote =
        move |index| facts.view.at(index).member.endpoint.addr.ip() != facts.me.endpoint.addr.ip();
    let has_remote = facts.contacts.expected().any(|(index, _)| is_remote(index));
    let peers = facts.contacts.expected().filter(move |(index, _)| is_remote(*index) == has_remote);
    peers.map(|(_, record)| record).filter(move |record| !facts.is_me(&record.id()))
}

fn request(facts: &Facts, target: MemberId, out: &mut Outbox) {
    // If a voter is only slow, requests from a thousand members would overload it.
    if !reach::is_large(&facts.view) {
        out.datagram(
            target,
            DatagramBody::HeartbeatRequest {
                target,
                request: RequestId::EARLY_WARNING,
                reason: Reason::Requested,
            },
        );
    }
}

#[cfg(test)]
mod tests;
