//! The early warning: reports a peer as *quiet* long before the cluster could remove it.
//!
//! A removal must be certain, so it takes over six heartbeat intervals. A load balancer would
//! rather avoid a lost host sooner, and risk a brief mistake. There are two kinds of evidence:
//!
//! - A member's own: a peer's heartbeat is late, and requests bring no response ([`lateness`]).
//! - The voters': above 32 members, only they hear everybody. Each sends its own evidence to all
//!   members, which believe what most voters say ([`lists`]).
//!
//! The voters can't see a broken link between two other members. So a member whose list a program
//! follows also [`polls`] its peers, and tests the links that lose packets ([`gray`]). This module weighs
//! the evidence, and reports the result. It also notes the peers that say that they leave ([`leavers`]).
//!
//! That is advice for the application. No lease, vote or removal depends on it.

mod gray;
mod lateness;
mod leavers;
mod lists;
mod polls;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::event::Event;
use crate::evidence::Reason;
use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::followers::Hearing;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{Answers, DatagramBody, Header, QuietList, RequestId};
use crate::time::Timestamp;
use crate::view::reach;

use gray::LinkTests;
use lateness::Lateness;
use leavers::Leavers;
use lists::{Announcer, QuietLists};

/// The shortest step. An ordinary scheduler delays a process by several milliseconds.
const STEP_MIN: Duration = Duration::from_millis(10);

/// The warnings in effect, and their evidence.
#[derive(Debug, Default)]
pub(crate) struct EarlyWarning {
    /// Whether a program reads who is quiet from this member's list.
    pub(crate) is_followed: bool,
    own: Lateness,
    announcer: Announcer,
    lists: QuietLists,
    link_tests: LinkTests,
    leavers: Leavers,
    warned: BTreeSet<MemberId>,
    /// Our last round in a view that needed no lists.
    last_without_lists: Option<Timestamp>,
}

impl EarlyWarning {
    pub(crate) fn new(is_followed: bool, needs_handshakes: bool) -> Self {
        let own = Lateness::new(needs_handshakes);
        Self { is_followed, own, leavers: Leavers::new(needs_handshakes), ..Self::default() }
    }

    /// Plans the next interval. Call it with each round of our own heartbeats.
    pub(crate) fn handle_round(&mut self, facts: &Facts, out: &mut Outbox) {
        let view = &facts.view;
        if !lists::are_needed(view) {
            self.last_without_lists = Some(facts.now);
        }
        // If a voter is only slow, requests from a thousand members would overload it.
        let asks = view.is_voter(&facts.me.id) || !reach::is_large(view) && self.trusts_itself(facts);
        let polls = reach::is_medium(view) && self.is_followed;
        self.own.poll_peers(facts, polls, out);
        self.own.plan(facts, asks);
        gray::ask_for_tests(facts, &mut self.own, out);
        if self.tests_links(facts) {
            self.link_tests.judge(facts, &self.own);
        } else {
            self.link_tests = LinkTests::default();
        }
        self.leavers.handle_round(facts, out);
        self.review(facts, out);
    }

    /// Handles any message from a peer.
    pub(crate) fn handle_contact(&mut self, facts: &Facts, contact: &Contact, out: &mut Outbox) {
        self.leavers.handle_contact(contact);
        // A response that a heartbeat has overtaken has still arrived.
        if self.tests_links(facts) && !contact.flags.sick {
            self.link_tests.handle_contact(facts, contact, &self.own, out);
        }
        // An isolated peer counts: its service may well work while the seeds are down.
        if !contact.fresh || contact.flags.sick {
            return;
        }
        // Followers avoid an unproven peer anyway, and each further warning would end with its next poll.
        let is_trusted = self.tests_links(facts) && !self.link_tests.is_unproven(&contact.from);
        if is_trusted && self.own.needs_response(facts, contact) {
            self.own.demand_response(facts, contact.from);
        } else if self.own.handle_contact(facts, contact) {
            self.announcer.handle_return(facts, contact.from);
        }
        self.lists.handle_contact(&contact.from);
        self.end_warning(facts, contact.from, out);
    }

    /// Ends the warning of a message's sender. A member that has decided its own leave keeps no
    /// contacts any more, but its readers still see the warnings.
    pub(crate) fn handle_while_departing(&mut self, facts: &Facts, header: &Header, out: &mut Outbox) {
        if let Some(sender) = facts.view.by_short(header.sender).filter(|_| !header.flags.sick) {
            self.end_warning(facts, sender.id, out);
        }
    }

    /// Handles a list of quiet members.
    pub(crate) fn handle_quiet(&mut self, facts: &Facts, from: MemberId, list: &QuietList, out: &mut Outbox) {
        if self.lists.receive(facts, from, list) {
            self.review(facts, out);
        }
    }

    /// Forgets the peers that were removed, or that we no longer hear.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, out: &mut Outbox) {
        self.own.handle_view_installed(facts);
        self.link_tests.handle_view_installed(facts);
        self.review(facts, out);
    }

    /// Restarts the count, because this process was paused and could hear no peer.
    pub(crate) fn handle_pause(&mut self, facts: &Facts, out: &mut Outbox) {
        planted!(QuietAfterOwnPause => facts.others().for_each(|peer| self.warn(facts, peer.id, out)));
        self.own.restart(facts.now);
        self.lists.handle_pause(facts);
        self.link_tests.handle_pause();
    }

    /// Returns when to call [`Self::handle_timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        let timers = [self.own.poll_timeout(), self.announcer.poll_timeout(), self.link_tests.poll_timeout()];
        timers.into_iter().flatten().min()
    }

    /// Sends the requests, lists and warnings that are due. `crashes` counts the members that are
    /// about to be removed, because their ports refuse.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, crashes: impl Fn() -> usize, out: &mut Outbox) {
        self.own.count_crashes(facts, crashes);
        if self.own.handle_timeout(facts, out) {
            self.announcer.handle_change(facts);
            self.review(facts, out);
        }
        self.announcer.handle_timeout(facts, self.own.silent(), self.own.is_over_budget(facts), out);
        self.link_tests.handle_timeout(facts, &mut self.own, out);
    }

    /// Returns who is unheard, for the roster.
    pub(crate) fn hearing(&self) -> Hearing<'_> {
        Hearing {
            warned: &self.warned,
            silent: self.own.silent(),
            gray: self.link_tests.gray().collect(),
            unproven: self.link_tests.unproven().collect(),
            overdue: self.own.overdue().collect(),
            late: self.own.still_late().collect(),
            leavers: self.leavers.heard(),
            deaf_since: self.own.deaf_since,
            is_followed: self.is_followed,
        }
    }

    /// Returns since when we have not heard a peer that we poll.
    pub(crate) fn polled_silent_since(&self, record: &Record) -> Option<Timestamp> {
        self.own.polls.silent_since(&record.id(), record.last_heard().unwrap_or_default())
    }

    /// Only followers read who is gray. In a large view, their members have no traffic with most peers.
    fn tests_links(&self, facts: &Facts) -> bool {
        self.is_followed && !reach::is_large(&facts.view)
    }

    /// Whether our own evidence is enough for a warning, whatever the voters say.
    fn trusts_itself(&self, facts: &Facts) -> bool {
        let view = &facts.view;
        // No list would name a sole voter.
        let needs_own = || self.is_followed || view.voters().count() == 1;
        reach::is_small(view)
            || reach::predecessors(view).is_none()
            || (!reach::is_large(view) && needs_own())
    }

    /// Starts and ends warnings, so that they match the evidence.
    //= docs/protocol.md#fd-38
    fn review(&mut self, facts: &Facts, out: &mut Outbox) {
        self.lists.count(facts, self.own.silent());
        if self.warned.is_empty() && self.own.silent().is_empty() && self.lists.listed().next().is_none() {
            return;
        }
        let trusts_itself = self.trusts_itself(facts);
        // The view has just grown past 32, and the first lists are still on their way.
        let awaits_lists =
            self.last_without_lists.is_some_and(|at| facts.now.since(at) < facts.timing().short_silence());
        let peers: BTreeSet<_> =
            self.warned.iter().chain(self.own.silent()).chain(self.lists.listed()).copied().collect();
        for id in peers {
            let is_warned = self.warned.contains(&id);
            let is_quiet = if self.own.silent().contains(&id) {
                is_warned || trusts_itself || self.lists.is_listed(&id) || !self.lists.have_a_say(facts, &id)
            } else if is_warned {
                awaits_lists || self.lists.stand_against(&id) || !self.lists.have_a_say(facts, &id)
            } else {
                // If we ask that peer ourselves, we know as soon as the voters, and better.
                self.lists.stand_against(&id) && !self.own.is_prompt_about(facts, &id)
            };
            if is_quiet && facts.is_other(&id) {
                self.warn(facts, id, out);
            } else {
                self.end_warning(facts, id, out);
            }
        }
    }

    fn warn(&mut self, facts: &Facts, id: MemberId, out: &mut Outbox) {
        if self.warned.insert(id)
            && let Some(member) = facts.view.record(&id).cloned()
        {
            out.event(Event::Quiet { member });
        }
    }

    fn end_warning(&mut self, facts: &Facts, id: MemberId, out: &mut Outbox) {
        if self.warned.remove(&id)
            && let Some(member) = facts.view.record(&id).cloned()
        {
            out.event(Event::HeardAgain { member });
        }
    }
}

/// Sends a heartbeat outside the rounds. It is marked as a response, so that it causes no further one.
pub(crate) fn respond(to: MemberId, out: &mut Outbox) {
    out.datagram(to, DatagramBody::Heartbeat { answers: Answers::Request(RequestId::EARLY_WARNING) });
}

fn request(target: MemberId, out: &mut Outbox) {
    request_as(RequestId::EARLY_WARNING, target, out);
}

fn request_as(request: RequestId, target: MemberId, out: &mut Outbox) {
    out.datagram(target, DatagramBody::HeartbeatRequest { target, request, reason: Reason::Requested });
}

/// Returns the unit of the early warning's waits: a tenth of the heartbeat interval.
fn step(facts: &Facts) -> Duration {
    (facts.timing().heartbeat_interval / 10).max(STEP_MIN)
}

#[cfg(test)]
mod tests;
