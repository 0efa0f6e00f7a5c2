//! The coordinator's side of joining: who is refused and why, who waits, and who has shown that it lives.
//!
//! A joiner goes through three stages: its join is refused or queued; it answers a datagram and a fresh connection;
//! it is admissible and stays queued until a view contains it. Every member has this machine; only the acting
//! coordinator queues, the others tell a joiner whom to ask.

mod candidate;
mod refusal;
mod roster;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::config::TimingOverrides;
use crate::event::{Event, Subject};
use crate::evidence::ProbeOutcome;
use crate::facts::Facts;
use crate::io::{ProbeId, ReplyHandle};
use crate::member::{Member, MemberId, ShortId, canonical};
use crate::message::{ClusterInfo, FrameBody, JoinRefusal, RequestId};
use crate::outbox::Outbox;
use crate::seeds::SeedList;
use crate::time::Timestamp;
use crate::view::Crashed;

use candidate::{Candidate, Progress};

pub(crate) use refusal::{clash, clashes};
pub(crate) use roster::Roster;

/// Joiners without a seat that are queued at once; others ask again. This bounds the coordinator's work for each input, which
/// delays its heartbeats. Joiners with a seat have as many places again.
const QUEUE_MAX: usize = 256;
/// Of them, those that name another host than they speak from, and have not answered there. Over QUIC, asking one sends that host 2.4 KB
/// in a second.
const CLAIMS_MAX: usize = 32;
/// With this many joiners queued, more are likely to follow.
const CROWD: usize = 16;
/// Joiners gather for another T/20 for each time that the view has this many members.
const MEMBERS_PER_GATHERING: usize = 64;
/// Joiners remembered by a member that is not the coordinator.
const WAITING_MAX: usize = 64;
/// Joiners of which the application was told why they are refused, so that a repetition is no news.
const TOLD_MAX: usize = 64;

/// A join that arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Join<'a> {
    /// The other end of its connection.
    pub(crate) from: SocketAddr,
    pub(crate) reply: ReplyHandle,
    pub(crate) cluster_name: &'a str,
    pub(crate) member: &'a Member,
    pub(crate) timing: &'a TimingOverrides,
    pub(crate) seeds: &'a SeedList,
}

impl Join<'_> {
    /// Whether it was sent from the host at which the joiner says it is reached. Then that host has asked for an answer.
    //= docs/protocol.md#vw-12
    pub(crate) fn is_from_its_host(&self) -> bool {
        let endpoint = &self.member.endpoint;
        [endpoint.addr, endpoint.check_addr].map(|addr| canonical(addr).ip()) == [self.from.ip(); 2]
    }
}

/// What the node does about a join beyond what was put into the outbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AfterJoin {
    /// It is queued, refused or sent elsewhere.
    Nothing,
    /// It is in the view already, and may have missed that.
    SendView,
    /// This member has its name or its seat, and may be gone.
    LookAt(MemberId),
}

/// Whom the next change may take in.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Admissible {
    /// In the order of arrival.
    pub(crate) joiners: Vec<Arc<Member>>,
    /// Members whose restart is among the joiners: they leave in the same change.
    pub(crate) replaced: Vec<Crashed>,
}

/// A joiner that asked a member that can't admit it.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    joiner: MemberId,
    since: Timestamp,
    last: Timestamp,
}

/// The admission machine.
#[derive(Debug)]
pub(crate) struct Admission {
    rng: Rng,
    queue: Vec<Candidate>,
    waiting: Vec<Waiting>,
    told: VecDeque<(MemberId, JoinRefusal)>,
    /// Until when joiners without a seat gather, because others have just come in or keep coming.
    gather_until: Option<Timestamp>,
    /// The size at which the cluster takes only seeds.
    pub(crate) members_max: usize,
}

impl Admission {
    /// A machine without joiners.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::with_seed(seed),
            queue: Vec::new(),
            waiting: Vec::new(),
            told: VecDeque::new(),
            gather_until: None,
            members_max: usize::MAX,
        }
    }

    /// Takes a join. `redirect` is what this member says about its cluster if it is not the acting coordinator.
    //= docs/protocol.md#vw-9
    //= docs/protocol.md#vw-11
    pub(crate) fn handle_join(
        &mut self,
        facts: &Facts,
        join: Join<'_>,
        redirect: Option<ClusterInfo>,
        out: &mut Outbox,
    ) -> AfterJoin {
        let recipient = join.member.id.short();
        if let Some(refusal) = refusal::of_stranger(facts, &join) {
            self.tell(join.member, &refusal, out);
            refuse(join.reply, recipient, refusal, out);
            return AfterJoin::Nothing;
        }
        if facts.view.contains(&join.member.id) {
            return AfterJoin::SendView;
        }
        if let Some(info) = redirect {
            self.note_waiting(facts, join.member.id);
            out.reply(join.reply, recipient, FrameBody::Coordinator(info));
            return AfterJoin::Nothing;
        }
        let known = self.queue.iter().position(|c| c.member.id == join.member.id);
        let since = known.map_or(facts.now, |place| self.queue[place].arrived);
        let refusal = refusal::of_joiner(facts, join.member, since);
        let looks = refusal.as_ref().is_none_or(|r| matches!(r, JoinRefusal::NameHeldBySilent(_)));
        let namesake = refusal::namesake(facts, join.member).filter(|_| looks).map(|m| m.id);
        match refusal {
            Some(refusal) => {
                if let Some(place) = known {
                    self.queue.remove(place).stop(out);
                }
                self.tell(join.member, &refusal, out);
                refuse(join.reply, recipient, refusal, out);
            }
            None if known.is_some_and(|place| self.queue[place].is_same_record(join.member)) => {
                let place = known.expect("the pattern's guard found it");
                self.queue[place].handle_join_again(facts, join.reply, &mut self.rng, out);
            }
            None if self.is_full_for(facts, &join) => refuse(join.reply, recipient, JoinRefusal::Busy, out),
            None => {
                if let Some(place) = known {
                    self.queue.remove(place).stop(out);
                }
                self.enqueue(facts, join, out);
            }
        }
        namesake.map_or(AfterJoin::Nothing, AfterJoin::LookAt)
    }

    /// Takes a heartbeat that answers a request, from a process that is not in the view.
    //= docs/protocol.md#vw-12
    pub(crate) fn handle_heartbeat_answer(&mut self, facts: &Facts, sender: ShortId, request: RequestId) {
        for candidate in self.queue.iter_mut().filter(|c| c.member.id.short() == sender) {
            candidate.handle_heartbeat(facts, request);
        }
    }

    /// Takes a probe's result; tells whether the probe was one of this machine's.
    //= docs/protocol.md#vw-12
    pub(crate) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let Some(place) = self.queue.iter().position(|c| c.is_probed_by(probe)) else { return false };
        let progress = self.queue[place].handle_probe_done(facts, outcome);
        self.handle_progress(place, progress, out);
        true
    }

    /// Repeats questions to joiners, and refuses those that do not answer.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        self.gather_until = self.gather_until.filter(|until| *until > facts.now);
        for place in (0..self.queue.len()).rev() {
            let progress = match self.queue[place].look_at_name(facts) {
                Progress::Waits => self.queue[place].handle_timeout(facts, &mut self.rng, out),
                refused => refused,
            };
            self.handle_progress(place, progress, out);
        }
    }

    /// When to call [`Admission::handle_timeout`]; after it the node asks for whom it may admit.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.queue.iter().map(Candidate::due).chain(self.gather_until).min()
    }

    /// Whom the next change may take in, oldest join first. All may come at once: a joiner without a seat has no vote, and one
    /// with a seat takes nothing away, because its seat counts already.
    //= docs/protocol.md#st-11
    pub(crate) fn admissible(&self, facts: &Facts) -> Admissible {
        let mut found = Admissible::default();
        if facts.isolated {
            return found;
        }
        let mut roster = Roster::default();
        for candidate in self.ready(facts) {
            if roster.add(&candidate.member) {
                found.joiners.push(Arc::clone(&candidate.member));
                found.replaced.extend(candidate.replaced(facts));
            }
        }
        found
    }

    /// A view is in place: those in it are done, the others are looked at once more. Without the office the queue is
    /// given up; its joiners ask the new coordinator.
    pub(crate) fn handle_view_installed(
        &mut self,
        facts: &Facts,
        redirect: Option<&ClusterInfo>,
        out: &mut Outbox,
    ) {
        self.waiting.retain(|w| !facts.view.contains(&w.joiner));
        for mut candidate in std::mem::take(&mut self.queue) {
            let (reply, recipient) = (candidate.reply, candidate.member.id.short());
            if facts.view.contains(&candidate.member.id) {
                // A crowd that starts at once makes a few views instead of one for every handful.
                self.gather_until = Some(facts.now + gathering(facts));
                candidate.stop(out);
            } else if let Some(info) = redirect {
                candidate.stop(out);
                out.reply(reply, recipient, FrameBody::Coordinator(info.clone()));
            } else if let Some(refusal) = refusal::of_joiner(facts, &candidate.member, candidate.arrived) {
                candidate.stop(out);
                refuse(reply, recipient, refusal, out);
            } else {
                candidate.follow_view(facts, &mut self.rng, out);
                self.queue.push(candidate);
            }
        }
    }

    /// Whether no joiner is ready for a view.
    pub(crate) fn is_idle(&self, facts: &Facts) -> bool {
        self.ready(facts).next().is_none()
    }

    fn ready(&self, facts: &Facts) -> impl Iterator<Item = &Candidate> {
        let gathers = self.gather_until.is_some_and(|until| until > facts.now);
        let waits = move |c: &Candidate| gathers && c.member.seat.is_none();
        self.queue.iter().filter(move |c| !c.is_blocked && c.is_proved(facts) && !waits(c))
    }

    /// When the oldest join arrived that waits for a view: here for the acting coordinator, elsewhere for somebody who
    /// came back after it had been told whom to ask.
    //= docs/protocol.md#st-8
    pub(crate) fn oldest_unanswered(&self, facts: &Facts) -> Option<Timestamp> {
        let proved = self.queue.iter().filter(|c| c.is_proved(facts)).map(|c| c.arrived);
        let patience = facts.timing().member_timeout;
        let returned = |w: &&Waiting| w.last > w.since && facts.now.since(w.last) <= patience;
        proved.chain(self.waiting.iter().filter(returned).map(|w| w.since)).min()
    }

    /// Tells the application of a joiner that is refused, once for each reason.
    fn tell(&mut self, joiner: &Member, reason: &JoinRefusal, out: &mut Outbox) {
        if self.told.iter().any(|(id, told)| *id == joiner.id && told == reason) {
            return;
        }
        if self.told.len() == TOLD_MAX {
            self.told.pop_front();
        }
        self.told.push_back((joiner.id, reason.clone()));
        out.event(Event::JoinerRefused {
            joiner: Subject::from(joiner),
            address: joiner.endpoint.addr,
            reason: reason.clone(),
        });
    }

    //= docs/protocol.md#lv-6
    fn is_full_for(&self, facts: &Facts, join: &Join<'_>) -> bool {
        let claims = || self.queue.iter().filter(|candidate| !candidate.is_reached).count();
        let room = self.members_max.saturating_sub(facts.view.len()).min(QUEUE_MAX);
        // Each joiner learns of each member, and each member of each joiner. That bounds what one view costs the cluster.
        let room = room.min((QUEUE_MAX * QUEUE_MAX / facts.view.len()).max(QUEUE_MAX / 4));
        // The majority may need a seed, so neither a crowd nor a full cluster keeps one out.
        let room = if join.member.seat.is_some() { 2 * QUEUE_MAX } else { room };
        self.queue.len() >= room || !join.is_from_its_host() && claims() >= CLAIMS_MAX
    }

    fn enqueue(&mut self, facts: &Facts, join: Join<'_>, out: &mut Outbox) {
        // Who sat at that address before has to show again that it is still there.
        let is_there = |c: &&mut Candidate| c.is_reached && refusal::share_address(&c.member, join.member);
        for older in self.queue.iter_mut().filter(is_there) {
            older.start_over(facts, &mut self.rng, out);
        }
        let mut candidate = Candidate::new(facts.now, &join);
        candidate.follow_view(facts, &mut self.rng, out);
        self.queue.push(candidate);
        //= docs/protocol.md#st-11
        if self.queue.len() >= CROWD {
            // A cluster that grows in small steps passes the sizes at which all greet all after each view.
            let timeout = facts.timing().member_timeout;
            let until = (facts.now + timeout / 10).min(self.queue[0].arrived + timeout / 2);
            self.gather_until = self.gather_until.max(Some(until));
        }
    }

    fn handle_progress(&mut self, place: usize, progress: Progress, out: &mut Outbox) {
        match progress {
            Progress::Waits => {}
            Progress::Vanished => self.queue.remove(place).stop(out),
            Progress::Refused(refusal) => {
                let mut candidate = self.queue.remove(place);
                candidate.stop(out);
                refuse(candidate.reply, candidate.member.id.short(), refusal, out);
            }
        }
    }

    fn note_waiting(&mut self, facts: &Facts, joiner: MemberId) {
        let patience = facts.timing().member_timeout;
        self.waiting.retain(|w| facts.now.since(w.last) <= patience);
        if let Some(waiting) = self.waiting.iter_mut().find(|w| w.joiner == joiner) {
            waiting.last = facts.now;
        } else if self.waiting.len() < WAITING_MAX {
            self.waiting.push(Waiting { joiner, since: facts.now, last: facts.now });
        }
    }
}

/// How long joiners gather between two views. Every member pays for each view, so a large cluster makes fewer.
//= docs/protocol.md#st-11
fn gathering(facts: &Facts) -> Duration {
    let steps = facts.view.len().div_ceil(MEMBERS_PER_GATHERING).min(4);
    facts.timing().ask_interval() * u32::try_from(steps).expect("at most 4")
}

fn refuse(reply: ReplyHandle, recipient: ShortId, reason: JoinRefusal, out: &mut Outbox) {
    out.reply(reply, recipient, FrameBody::JoinRefused { reason });
}

#[cfg(test)]
mod tests;
