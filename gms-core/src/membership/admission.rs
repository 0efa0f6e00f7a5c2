//! The coordinator's side of joining: validates, tests and batches join requests.
//!
//! An unreachable joiner would have to be removed again, and each new view costs every member work.
//! So a valid request is first queued. The joiner must respond to a datagram and to a fresh
//! connection. It is then admissible, and stays queued until a view contains it. Members other than
//! the acting coordinator only redirect joiners.
//!
//! When many processes start at once, they are batched into a few views. A joiner with a seat
//! (one of the cluster's votes) skips that delay, because the quorum may depend on it. T is the
//! member timeout.
//!
//! The code calls a queued joiner a "candidate", which has nothing to do with elections. It is
//! "proved" once it has passed both tests.

mod candidate;
mod rejection;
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
use crate::io::outbox::Outbox;
use crate::io::{ProbeId, ReplyHandle};
use crate::member::{Member, MemberId, ShortId, canonical};
use crate::message::{ClusterInfo, FrameBody, JoinRefusal, RequestId};
use crate::seeds::SeedList;
use crate::time::Timestamp;
use crate::view::{Crashed, reach};

use candidate::{QueueAction, QueuedJoiner};

pub(crate) use rejection::{clash, clashes, fits_list, of_release};
pub(crate) use roster::JoinRoster;

/// The queue limit for non-voting joiners; the rest must retry. It bounds the coordinator's work
/// per input, which delays its heartbeats. The limit for voters is twice as high.
const QUEUE_MAX: usize = 256;
/// The limit on queued joiners whose advertised host is unverified: they neither connected from it
/// nor responded there. Over QUIC, testing one sends that host about 7 KB in a second.
const UNVERIFIED_MAX: usize = 32;
/// With this many joiners queued, more are likely to follow.
const BURST: usize = 16;
/// The batching delay grows by T/20 per this many members.
const MEMBERS_PER_DELAY_STEP: usize = 64;
/// In a small cluster, the first batching delay of a series is T/20 divided by this.
const FIRST_DELAY_DIVISOR: u32 = 16;
/// Where peers cost handshakes, the shortened delays lead only to views of up to this many members.
const QUICK_VIEW_MAX: usize = 12;
/// Joiners remembered by a member that is not the coordinator.
const WAITING_MAX: usize = 64;
/// How many reported rejections are remembered, to suppress duplicate events.
const REPORTED_MAX: usize = 64;

/// A received join request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JoinRequest<'a> {
    /// The other end of its connection.
    pub(crate) from: SocketAddr,
    pub(crate) reply: ReplyHandle,
    pub(crate) cluster_name: &'a str,
    pub(crate) member: &'a Member,
    pub(crate) timing: &'a TimingOverrides,
    pub(crate) seeds: &'a SeedList,
}

impl JoinRequest<'_> {
    /// Whether the request came from the host that the joiner advertises. If not, our tests of
    /// the joiner could hit an unrelated host.
    //= docs/protocol.md#vw-12
    pub(crate) fn is_from_its_host(&self) -> bool {
        let endpoint = &self.member.endpoint;
        [endpoint.addr, endpoint.check_addr].map(|addr| canonical(addr).ip()) == [self.from.ip(); 2]
    }
}

/// What the caller still has to do after [`Admission::handle_join`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AfterJoin {
    /// The joiner was queued, rejected or redirected.
    Nothing,
    /// The joiner is already in the view, but may not have received it.
    SendView,
    /// Check the given member: it has the joiner's name or seat, and may have died.
    Check(MemberId),
}

/// The joiners that the next view change may admit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Admissible {
    /// In the order of arrival.
    pub(crate) joiners: Vec<Arc<Member>>,
    /// Members that have restarted as one of the joiners. The same change removes them.
    pub(crate) replaced: Vec<Crashed>,
}

/// A joiner that asked a member that can't admit it.
#[derive(Clone, Copy, Debug)]
struct WaitingJoiner {
    joiner: MemberId,
    since: Timestamp,
    last: Timestamp,
}

/// The join queue. Every member has one, but only the acting coordinator fills it.
#[derive(Debug)]
pub(crate) struct Admission {
    rng: Rng,
    queue: Vec<QueuedJoiner>,
    waiting: Vec<WaitingJoiner>,
    reported: VecDeque<(MemberId, JoinRefusal)>,
    /// The end of the current batching delay for non-voting joiners.
    batch_until: Option<Timestamp>,
    /// When a view last admitted joiners of this queue, and the batching delay that followed.
    last_batch: Option<(Timestamp, Duration)>,
    /// The size at which the cluster takes only seeds.
    pub(crate) members_max: usize,
    /// Whether two members must shake hands before they can exchange heartbeats.
    pub(crate) needs_handshakes: bool,
}

impl Admission {
    /// Creates an empty queue. `seed` initializes the random number generator.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::with_seed(seed),
            queue: Vec::new(),
            waiting: Vec::new(),
            reported: VecDeque::new(),
            batch_until: None,
            last_batch: None,
            members_max: usize::MAX,
            needs_handshakes: false,
        }
    }

    /// Handles a join request. `redirect` is set if this member is not the acting coordinator.
    //= docs/protocol.md#vw-9
    //= docs/protocol.md#vw-11
    pub(crate) fn handle_join(
        &mut self,
        facts: &Facts,
        join: JoinRequest<'_>,
        redirect: Option<ClusterInfo>,
        out: &mut Outbox,
    ) -> AfterJoin {
        let recipient = join.member.id.short();
        if let Some(rejection) = rejection::of_request(facts, &join) {
            self.report_rejection(join.member, &rejection, out);
            reject(join.reply, recipient, rejection, out);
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
        let since = known.map_or(facts.now, |index| self.queue[index].arrived);
        let rejection = rejection::of_joiner(facts, join.member, since);
        // A "namesake" is a member at another address with the joiner's name or seat. The joiner
        // may be its restart, so have the caller check whether the namesake is still alive.
        let needs_check = rejection.as_ref().is_none_or(|r| matches!(r, JoinRefusal::NameHeldBySilent(_)));
        let namesake = if needs_check { rejection::namesake(facts, join.member).map(|m| m.id) } else { None };
        match rejection {
            Some(rejection) => {
                if let Some(index) = known {
                    self.queue.remove(index).stop(out);
                }
                self.report_rejection(join.member, &rejection, out);
                reject(join.reply, recipient, rejection, out);
            }
            None if known.is_some_and(|index| self.queue[index].is_same_record(join.member)) => {
                let index = known.expect("the pattern's guard found it");
                self.queue[index].handle_join_again(facts, join.reply, &mut self.rng, out);
            }
            None if self.is_full_for(facts, &join) => reject(join.reply, recipient, JoinRefusal::Busy, out),
            None => {
                if let Some(index) = known {
                    self.queue.remove(index).stop(out);
                }
                self.enqueue(facts, join, out);
            }
        }
        namesake.map_or(AfterJoin::Nothing, AfterJoin::Check)
    }

    /// Handles a non-member's response to a heartbeat request.
    //= docs/protocol.md#vw-12
    pub(crate) fn handle_heartbeat_response(&mut self, facts: &Facts, sender: ShortId, request: RequestId) {
        for candidate in self.queue.iter_mut().filter(|c| c.member.id.short() == sender) {
            candidate.handle_heartbeat(facts, request);
        }
    }

    /// Handles the result of a test connection. Returns whether it was made to a queued joiner.
    //= docs/protocol.md#vw-12
    pub(crate) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let Some(index) = self.queue.iter().position(|c| c.is_probed_by(probe)) else { return false };
        let progress = self.queue[index].handle_probe_done(facts, outcome);
        self.handle_progress(index, progress, out);
        true
    }

    /// Retries the tests of joiners, and rejects those that have not responded in time.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        self.batch_until = self.batch_until.filter(|until| *until > facts.now);
        for index in (0..self.queue.len()).rev() {
            let progress = match self.queue[index].recheck_name(facts) {
                QueueAction::Waits => self.queue[index].handle_timeout(facts, &mut self.rng, out),
                refused => refused,
            };
            self.handle_progress(index, progress, out);
        }
    }

    /// When to call [`Admission::handle_timeout`]. More joiners may be admissible after that.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.queue.iter().map(QueuedJoiner::due).chain(self.batch_until).min()
    }

    /// Returns the joiners that the next change may admit, oldest request first.
    ///
    /// Admitting all at once is safe. The quorum size depends on the number of seats, which
    /// includes vacant ones, so no joiner changes it.
    //= docs/protocol.md#st-11
    pub(crate) fn admissible(&self, facts: &Facts) -> Admissible {
        let mut found = Admissible::default();
        if facts.isolated {
            return found;
        }
        let mut roster = JoinRoster::default();
        for candidate in self.ready(facts) {
            if roster.add(&candidate.member) {
                found.joiners.push(Arc::clone(&candidate.member));
                found.replaced.extend(candidate.replaced(facts));
            }
        }
        found
    }

    /// Drops the joiners that the new view contains, and validates the others again. If this
    /// member is no longer the coordinator, it redirects them instead.
    pub(crate) fn handle_view_installed(
        &mut self,
        facts: &Facts,
        redirect: Option<&ClusterInfo>,
        out: &mut Outbox,
    ) {
        self.waiting.retain(|w| !facts.view.contains(&w.joiner));
        if self.queue.iter().any(|candidate| facts.view.contains(&candidate.member.id)) {
            // More joiners may follow, so batch them.
            let delay = self.batch_delay(facts);
            self.batch_until = Some(facts.now + delay);
            self.last_batch = Some((facts.now, delay));
        }
        for mut candidate in std::mem::take(&mut self.queue) {
            let (reply, recipient) = (candidate.reply, candidate.member.id.short());
            if facts.view.contains(&candidate.member.id) {
                candidate.stop(out);
            } else if let Some(info) = redirect {
                candidate.stop(out);
                out.reply(reply, recipient, FrameBody::Coordinator(info.clone()));
            } else if let Some(rejection) = rejection::of_joiner(facts, &candidate.member, candidate.arrived)
            {
                candidate.stop(out);
                reject(reply, recipient, rejection, out);
            } else {
                candidate.follow_view(facts, &mut self.rng, out);
                self.queue.push(candidate);
            }
        }
        self.spare_handshakes(facts);
    }

    /// Whether no joiner is ready for a view.
    pub(crate) fn is_idle(&self, facts: &Facts) -> bool {
        self.ready(facts).next().is_none()
    }

    /// Returns the batching delay between two views. It grows with the cluster, as a view's cost does.
    //= docs/protocol.md#st-11
    fn batch_delay(&self, facts: &Facts) -> Duration {
        let timing = facts.timing();
        let steps = facts.view.len().div_ceil(MEMBERS_PER_DELAY_STEP).min(4);
        let full = timing.request_interval() * u32::try_from(steps).expect("at most 4");
        if !reach::is_small(&facts.view) {
            return full;
        }
        // A few joiners should not wait as long as a crowd. But a crowd may begin as a few, so the delay
        // doubles while they keep coming.
        match self.last_batch {
            Some((at, delay)) if facts.now.since(at) < timing.member_timeout / 4 => full.min(delay * 2),
            _ => full / FIRST_DELAY_DIVISOR,
        }
    }

    /// Restores the full batching delay if the next view would connect many pairs.
    ///
    /// In a small view, all members connect to each other. A crowd soon outgrows it, and then needs
    /// few of those connections. With a longer delay, it skips that view.
    //= docs/protocol.md#st-11
    fn spare_handshakes(&mut self, facts: &Facts) {
        let Some((admitted_at, _)) = self.last_batch else { return };
        let until = admitted_at + facts.timing().request_interval();
        let is_costly = self.needs_handshakes && facts.view.len() + self.queue.len() > QUICK_VIEW_MAX;
        if is_costly && until > facts.now {
            self.batch_until = self.batch_until.max(Some(until));
        }
    }

    fn ready(&self, facts: &Facts) -> impl Iterator<Item = &QueuedJoiner> {
        let is_batching = self.batch_until.is_some_and(|until| until > facts.now);
        let waits = move |c: &QueuedJoiner| is_batching && c.member.seat.is_none();
        self.queue.iter().filter(move |c| !c.is_blocked && c.is_proved(facts) && !waits(c))
    }

    /// Returns when the oldest pending join arrived. If that is too long ago, another voter takes
    /// over from the coordinator. A member that only redirects joiners counts a join as pending if
    /// the joiner asks it again.
    //= docs/protocol.md#st-8
    pub(crate) fn oldest_pending_request(&self, facts: &Facts) -> Option<Timestamp> {
        let proved = self.queue.iter().filter(|c| c.is_proved(facts)).map(|c| c.arrived);
        let timeout = facts.timing().member_timeout;
        let returned = |w: &&WaitingJoiner| w.last > w.since && facts.now.since(w.last) <= timeout;
        proved.chain(self.waiting.iter().filter(returned).map(|w| w.since)).min()
    }

    /// Notifies the application of a rejection, once per joiner and reason.
    fn report_rejection(&mut self, joiner: &Member, reason: &JoinRefusal, out: &mut Outbox) {
        if self.reported.iter().any(|(id, reported)| *id == joiner.id && reported == reason) {
            return;
        }
        if self.reported.len() == REPORTED_MAX {
            self.reported.pop_front();
        }
        self.reported.push_back((joiner.id, reason.clone()));
        out.event(Event::JoinerRefused {
            joiner: Subject::from(joiner),
            address: joiner.endpoint.addr,
            reason: reason.clone(),
        });
    }

    //= docs/protocol.md#lv-6
    fn is_full_for(&self, facts: &Facts, join: &JoinRequest<'_>) -> bool {
        let unverified = || self.queue.iter().filter(|candidate| !candidate.is_reached).count();
        let room = self.members_max.saturating_sub(facts.view.len()).min(QUEUE_MAX);
        // Each joiner must be introduced to each member, so a larger cluster admits fewer joiners
        // per view.
        let room = room.min((QUEUE_MAX * QUEUE_MAX / facts.view.len()).max(QUEUE_MAX / 4));
        // The quorum may need a voter, so neither a burst nor a full cluster keeps one out.
        let room = if join.member.seat.is_some() { 2 * QUEUE_MAX } else { room };
        self.queue.len() >= room || !join.is_from_its_host() && unverified() >= UNVERIFIED_MAX
    }

    fn enqueue(&mut self, facts: &Facts, join: JoinRequest<'_>, out: &mut Outbox) {
        // An earlier joiner at the same address may have died, so test it again.
        let is_there =
            |c: &&mut QueuedJoiner| c.is_reached && rejection::share_address(&c.member, join.member);
        for older in self.queue.iter_mut().filter(is_there) {
            older.start_over(facts, &mut self.rng, out);
        }
        let mut candidate = QueuedJoiner::new(facts.now, &join);
        candidate.follow_view(facts, &mut self.rng, out);
        self.queue.push(candidate);
        self.spare_handshakes(facts);
        //= docs/protocol.md#st-11
        if self.queue.len() >= BURST {
            // Wait for the rest of the burst. In a small cluster, every member contacts every other
            // after each view. Admitting the burst in many views would repeat that work.
            let timeout = facts.timing().member_timeout;
            let until = (facts.now + timeout / 10).min(self.queue[0].arrived + timeout / 2);
            self.batch_until = self.batch_until.max(Some(until));
        }
    }

    fn handle_progress(&mut self, index: usize, progress: QueueAction, out: &mut Outbox) {
        match progress {
            QueueAction::Waits => {}
            QueueAction::Vanished => self.queue.remove(index).stop(out),
            QueueAction::Refused(rejection) => {
                let mut candidate = self.queue.remove(index);
                candidate.stop(out);
                // That joiner exits, so it can't tell status itself.
                if matches!(rejection, JoinRefusal::NameInUse(_)) {
                    self.report_rejection(&candidate.member, &rejection, out);
                }
                reject(candidate.reply, candidate.member.id.short(), rejection, out);
            }
        }
    }

    fn note_waiting(&mut self, facts: &Facts, joiner: MemberId) {
        let timeout = facts.timing().member_timeout;
        self.waiting.retain(|w| facts.now.since(w.last) <= timeout);
        if let Some(waiting) = self.waiting.iter_mut().find(|w| w.joiner == joiner) {
            waiting.last = facts.now;
        } else if self.waiting.len() < WAITING_MAX {
            self.waiting.push(WaitingJoiner { joiner, since: facts.now, last: facts.now });
        }
    }
}

fn reject(reply: ReplyHandle, recipient: ShortId, reason: JoinRefusal, out: &mut Outbox) {
    out.reply(reply, recipient, FrameBody::JoinRefused { reason });
}

#[cfg(test)]
mod tests;
