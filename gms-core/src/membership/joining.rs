//! A process that is in no view: it asks its seeds, joins the cluster that they name, or founds one with them.
//!
//! It is in when a view contains it; the view's arrival is the node's business.

use std::collections::VecDeque;
use std::time::Duration;

use fastrand::Rng;

use crate::config::{Config, TimingOverrides};
use crate::event::{Event, JoinFailure, SeedAnswer};
use crate::io::{FrameToken, SendFailure};
use crate::member::{ClusterId, Endpoint, Member, MemberId};
use crate::message::{Asked, ClusterInfo, JoinRefusal, Membership};
use crate::outbox::Outbox;
use crate::roles::RoleWish;
use crate::seeds::{RecoveryRefusal, SeedList, SeedName};
use crate::time::{Timestamp, WallClock};
use crate::timer::WakeReason;
use crate::view::{View, ViewId};

use super::founding::{self, FirstView, Founding};
use super::joiner::Joiner;
use super::past::Past;
use super::seed_table::{Channel, SeedTable, time_of};
use super::{recovery, shedding, stored_seeds};

/// First and longest wait between two rounds of questions to the seeds; seeds themselves ask every T/20.
const ASK_AFTER_MIN: Duration = Duration::from_millis(50);
const ASK_AFTER_MAX: Duration = Duration::from_secs(1);
/// After this time a process says what it is waiting for.
const SAYS_AFTER: Duration = Duration::from_secs(2);

/// How joining ended, where it did not end with a view of others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum JoinOutcome {
    /// This process founds a cluster.
    Found(Box<FirstView>),
    /// It could not join.
    Failed(JoinFailure),
}

/// The joining machine.
///
/// `handle_*` take what arrives, [`Joining::poll_timeout`] says when to call [`Joining::handle_timeout`], and
/// [`Joining::outcome`] is to be asked after each of them. Once it gave an outcome the machine does nothing.
#[derive(Debug)]
pub(crate) struct Joining {
    pub(crate) joiner: Joiner,
    rng: Rng,
    started: Timestamp,
    deadline: Option<Timestamp>,
    founding: Founding,
    join_at: Option<Timestamp>,
    first_cluster_at: Option<Timestamp>,
    request: Option<Request>,
    /// When a coordinator last said anything to this process's joins, or when the first join went out.
    last_word: Option<Timestamp>,
    /// The least time between two requests; zero unless the seeds answer slowly.
    back_off: Duration,
    sent: Sent,
    refusal: Option<JoinRefusal>,
    /// What the application was last told that this process waits for, and when to tell it more.
    told: Option<Event>,
    tell_at: Timestamp,
    told_clock: bool,
    outcome: Option<JoinOutcome>,
    is_over: bool,
}

impl Joining {
    /// A process that begins to join. One that is its own only seed founds a cluster at once.
    ///
    /// # Panics
    ///
    /// If `config` was not validated.
    pub(crate) fn new(config: &Config, me: &Member, past: Past, seed: u64, now: Timestamp) -> Self {
        let timing = config.timing.resolve().expect("a validated configuration has valid timing");
        let newest = past.seeds.clone().filter(|list| {
            me.stores_seeds() || list.is_near(&config.seeds) || list.supersedes(&config.seeds)
        });
        let list = newest.unwrap_or_else(|| config.seeds.clone());
        let mut seeds = SeedTable::new(me, &config.cluster_name, &list, config.seat.clone());
        if me.stores_seeds() {
            seeds.keep_asking(&config.seeds);
        }
        seeds.ask_anew(now);
        let joiner = Joiner {
            me: me.clone(),
            cluster_name: config.cluster_name.clone(),
            overrides: config.timing.clone(),
            timing,
            past,
            clock: WallClock::default(),
            seeds,
        };
        Self {
            joiner,
            rng: Rng::with_seed(seed),
            started: now,
            deadline: config.join_timeout.map(|timeout| now + timeout),
            founding: Founding::default(),
            join_at: None,
            first_cluster_at: None,
            request: None,
            last_word: None,
            back_off: Duration::ZERO,
            sent: Sent::default(),
            refusal: None,
            told: None,
            tell_at: now + SAYS_AFTER,
            told_clock: false,
            outcome: None,
            is_over: false,
        }
    }

    /// How it ended, told once.
    pub(crate) const fn outcome(&mut self) -> Option<JoinOutcome> {
        self.outcome.take()
    }

    /// When to call [`Joining::handle_timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        if self.is_over {
            return None;
        }
        let next = self.join_at.or_else(|| self.founding.poll_timeout());
        let due = [self.deadline, Some(self.joiner.seeds.next_round_at()), next, Some(self.tell_at)];
        Some((due.into_iter().flatten().min()?, WakeReason::Joining))
    }

    /// Host names among the seeds lead to these addresses at the moment.
    pub(crate) fn handle_seed_addresses(
        &mut self,
        now: Timestamp,
        found: &[(SeedName, std::net::SocketAddr)],
        out: &mut Outbox,
    ) {
        if self.joiner.seeds.resolve(found) {
            self.joiner.seeds.ask_anew(now);
        }
        self.handle_timeout(now, out);
    }

    /// An operator gives up seeds that are off for good: this process goes on with the others.
    //= docs/protocol.md#st-13
    pub(crate) fn recover(&mut self, now: Timestamp, lost: &[SeedName], out: &mut Outbox) {
        if let Ok(list) = self.list_without(now, lost) {
            self.adopt(now, &list);
            self.handle_timeout(now, out);
        }
    }

    /// The list to go on with, without seeds that are off for good.
    pub(crate) fn list_without(
        &self,
        now: Timestamp,
        lost: &[SeedName],
    ) -> Result<SeedList, RecoveryRefusal> {
        recovery::list_without(lost, &self.joiner.seeds, (now, &self.joiner.timing), self.joiner.past().token)
    }

    /// A question of this process came back to it.
    pub(crate) fn handle_own_question(&mut self, now: Timestamp, asked: Asked, out: &mut Outbox) {
        self.joiner.seeds.handle_own_question(asked);
        self.handle_timeout(now, out);
    }

    /// Takes an answer to a question, or a redirect.
    //= docs/protocol.md#vw-9
    pub(crate) fn handle_cluster_info(
        &mut self,
        now: Timestamp,
        info: &ClusterInfo,
        channel: Channel,
        out: &mut Outbox,
    ) {
        self.joiner.seeds.note_channel(info, channel);
        if let Some(request) = &mut self.request {
            request.handle_cluster_info(info);
        }
        if self.joiner.seeds.record(now, info) {
            self.compare_clocks(now, info, out);
            self.follow(now, info);
            // The majority may need a seed, so a seed never backs off.
            let took = self.joiner.me.seat.is_none().then(|| now.since(time_of(info.asked)));
            self.back_off = shedding::back_off(took.unwrap_or_default(), &self.joiner.timing);
        }
        self.handle_timeout(now, out);
    }

    /// Takes over the list of a cluster that has changed its seeds without this process.
    fn follow(&mut self, now: Timestamp, info: &ClusterInfo) {
        let Joiner { me, seeds, cluster_name, timing, .. } = &self.joiner;
        if stored_seeds::follows(me, seeds.list(), info)
            && info.cluster_name == *cluster_name
            && seeds.best_cluster(now, timing).is_none()
        {
            self.adopt(now, &info.seeds);
            self.joiner.seeds.ask_anew(now);
        }
    }

    /// Reports the first seed whose wall clock is so far off that tokens may come to depend on it.
    //= docs/protocol.md#st-10
    fn compare_clocks(&mut self, now: Timestamp, info: &ClusterInfo, out: &mut Outbox) {
        let (own, other) = (self.joiner.clock.unix_us(now), info.unix_us);
        let by = Duration::from_micros(own.abs_diff(other));
        let seed = info.seat.and_then(|seat| info.seeds.names().get(usize::from(seat)));
        let is_off =
            self.joiner.clock.is_set() && other != 0 && by > self.joiner.timing.removal_silence() / 4;
        if let Some(seed) = seed.filter(|_| is_off && !self.told_clock) {
            self.told_clock = true;
            out.event(Event::ClockDiffers { seed: seed.clone(), by });
        }
    }

    /// Another process without a cluster wants to be in one with this process.
    pub(crate) fn handle_join(
        &mut self,
        now: Timestamp,
        (cluster_name, member): (&str, &Member),
        timing: &TimingOverrides,
        out: &mut Outbox,
    ) {
        if cluster_name == self.joiner.cluster_name && member.fault().is_none() {
            self.founding.handle_join(member, timing);
            self.handle_timeout(now, out);
        }
    }

    /// Takes a coordinator's refusal: the end, unless asking again may succeed.
    pub(crate) fn handle_join_refused(&mut self, now: Timestamp, reason: &JoinRefusal, out: &mut Outbox) {
        if self.is_over {
            return;
        }
        self.refusal = Some(reason.clone());
        if !matches!(reason, JoinRefusal::Unreachable(_)) {
            // This coordinator can't let the process in. Another one may, and the others must know of it.
            self.last_word = Some(now);
        }
        // A free process speaks for no cluster: the others may yet found one in which this process fits.
        //= docs/protocol.md#st-5
        let is_from_cluster = self.joiner.seeds.best_cluster(now, &self.joiner.timing).is_some();
        if !is_from_cluster && self.joiner.me.seat.is_some() && !reason.is_retriable() {
            // Going on at once would refuse the sender in turn, and so on without end.
            return;
        }
        // The same id asking again can't help: whoever made this process draws another.
        if !reason.is_retriable() || *reason == JoinRefusal::IdInUse {
            self.fail(now);
            return;
        }
        if let Some(request) = self.request.filter(|_| *reason == JoinRefusal::Isolated) {
            self.joiner.seeds.mark_isolated(request.cluster);
        }
        self.handle_timeout(now, out);
    }

    /// Takes the news that a frame of this process did not arrive.
    pub(crate) fn handle_frame_failed(
        &mut self,
        now: Timestamp,
        token: FrameToken,
        failure: SendFailure,
        out: &mut Outbox,
    ) {
        match self.sent.take(token) {
            Some(Purpose::Seed(seat)) => self.joiner.seeds.record_failure(now, seat, failure),
            Some(Purpose::Giver) => {
                if let Some(request) = &mut self.request {
                    request.is_urgent = true;
                }
            }
            // The coordinator is gone or cut off: the others may know another one soon.
            Some(Purpose::Join) => {
                self.joiner.seeds.ask_anew(self.joiner.seeds.next_round_at().min(now + ASK_AFTER_MIN));
            }
            None => return,
        }
        self.handle_timeout(now, out);
    }

    /// Whether this process may install `view`: a first view of its own seeds, or one of the cluster that it asked to be let in.
    //= docs/protocol.md#st-5
    pub(crate) fn accepts(&self, now: Timestamp, view: &View) -> bool {
        let is_asked = self.request.is_some_and(|request| request.cluster == view.cluster());
        let seeds = &self.joiner.seeds;
        let is_first = view.number() == 1 && view.seeds().has_names_of(seeds.list()) && !seeds.has_rival();
        view.cluster_name() == self.joiner.cluster_name
            && (is_asked || is_first)
            && view
                .member(&self.joiner.me.id)
                .is_some_and(|m| m.name == self.joiner.me.name && m.endpoint == self.joiner.me.endpoint)
            && view.is_plausible()
            && (is_asked || !founding::is_outdated(view) && !founding::can_do_better(now, &self.joiner, view))
    }

    /// Does what is due, or has become possible by what was learned.
    pub(crate) fn handle_timeout(&mut self, now: Timestamp, out: &mut Outbox) {
        if self.is_over {
            return;
        }
        if self.deadline.is_some_and(|deadline| now >= deadline) {
            return self.fail(now);
        }
        if let Some(newer) = self.joiner.seeds.newer_list(now, &self.joiner.timing)
            && stored_seeds::may_adopt(&self.joiner.me, self.joiner.seeds.list(), &newer)
        {
            self.adopt(now, &newer);
        }
        self.joiner.me.seat = self.joiner.seeds.own_name().cloned();
        if now >= self.joiner.seeds.next_round_at() {
            self.ask(now, out);
        }
        if self.joiner.seeds.best_cluster(now, &self.joiner.timing).is_some() {
            self.founding.stand_back();
            self.join(now, out);
        } else {
            self.join_at = None;
            self.found(now, out);
        }
        self.tell(now, out);
    }

    fn adopt(&mut self, now: Timestamp, list: &SeedList) {
        self.joiner.seeds.adopt(now, list);
        // What was sent before names other seats.
        self.sent = Sent::default();
    }

    /// The cluster that this process asked to be let in.
    #[cfg(test)]
    pub(super) fn asked_cluster(&self) -> Option<ClusterId> {
        self.request.map(|request| request.cluster)
    }

    fn found(&mut self, now: Timestamp, out: &mut Outbox) {
        // A sole seed would found before the seeds of its `--join` can answer.
        //= docs/protocol.md#st-16
        let is_early = now.since(self.started) < self.joiner.timing.ask_interval() * 2;
        if is_early && self.joiner.seeds.outsiders().next().is_some() {
            return self.founding.stand_back();
        }
        if let Some(first) = self.founding.advance(now, &self.joiner, &mut self.rng, out) {
            self.outcome = Some(JoinOutcome::Found(Box::new(first)));
            self.is_over = true;
        }
    }

    /// Asks every seed. A seed itself asks often, since a cluster is founded by those who answer.
    fn ask(&mut self, now: Timestamp, out: &mut Outbox) {
        let longest =
            if self.joiner.me.seat.is_some() { self.joiner.timing.ask_interval() } else { ASK_AFTER_MAX };
        let wait = ASK_AFTER_MIN.saturating_mul(1 << self.joiner.seeds.rounds().min(8)).min(longest);
        let wait = wait.max(self.back_off);
        let next_at = now + wait * 3 / 4 + (wait / 2).mul_f64(self.rng.f64());
        let sent = self.joiner.seeds.ask(now, next_at, out);
        self.sent.remember(sent.into_iter().map(|(token, seat)| (token, Purpose::Seed(seat))));
    }

    /// Says what this process is waiting for, when it has waited for long and whenever that changes.
    fn tell(&mut self, now: Timestamp, out: &mut Outbox) {
        if now < self.tell_at || self.is_over {
            return;
        }
        self.tell_at = now + SAYS_AFTER;
        let seeds = self.joiner.seeds.answers(now);
        let waiting = Event::Waiting {
            refusal: self.told_refusal(&seeds).or_else(|| self.founding.outdated.clone()),
            seeds,
        };
        if self.told.as_ref() != Some(&waiting) {
            self.told = Some(waiting.clone());
            out.event(waiting);
        }
    }

    /// The last refusal, if it says what is wrong. The cluster takes a process that does not understand its questions for one that
    /// nobody reaches.
    fn told_refusal(&self, seeds: &[(SeedName, SeedAnswer)]) -> Option<JoinRefusal> {
        let is_misfit = seeds.iter().any(|(_, answer)| matches!(answer, SeedAnswer::Misfit(_)));
        let is_known_better =
            |refusal: &&JoinRefusal| is_misfit && matches!(refusal, JoinRefusal::Unreachable(_));
        self.refusal.as_ref().filter(|refusal| !is_known_better(refusal)).cloned()
    }

    fn fail(&mut self, now: Timestamp) {
        self.is_over = true;
        let seeds = self.joiner.seeds.answers(now);
        self.outcome = Some(JoinOutcome::Failed(JoinFailure {
            refusal: self.told_refusal(&seeds),
            seeds,
            tried_for: now.since(self.started),
        }));
    }

    /// Sets the roles that the application wants.
    pub(crate) fn set_roles(&mut self, roles: Vec<RoleWish>) {
        self.joiner.me.roles = roles;
    }

    /// Takes the news that a view contains this process, and asks `giver` for it. Where that can't give it, the coordinator
    /// is asked again and names another one.
    //= docs/protocol.md#lv-5
    pub(crate) fn handle_admitted(
        &mut self,
        now: Timestamp,
        giver: MemberId,
        endpoint: Endpoint,
        out: &mut Outbox,
    ) {
        let Some(request) = self.request.as_mut().filter(|_| !self.is_over) else { return };
        request.giver = Some(giver);
        self.last_word = Some(now);
        let seeds = self.joiner.seeds.list().clone();
        let token = self.joiner.ask_to_join(endpoint.check_addr, giver, seeds, out);
        self.sent.remember([(token, Purpose::Giver)]);
    }

    /// Asks the coordinator of the best cluster to be let in, if it is time.
    fn join(&mut self, now: Timestamp, out: &mut Outbox) {
        self.join_at = None;
        let Some((info, best)) = self.joiner.seeds.best_cluster(now, &self.joiner.timing) else {
            return;
        };
        // Where each has one entry for the same process, the cluster's way to write it counts.
        let own = self.joiner.seeds.list();
        let seeds = if info.seeds.is_near(own) { own.clone() } else { info.seeds.clone() };
        let best = best.clone();
        let first = *self.first_cluster_at.get_or_insert(now);
        let again = match self.refusal {
            // Until somebody is started with other settings the answer stays the same.
            Some(JoinRefusal::Seeds { .. } | JoinRefusal::SeatTaken(_)) => self.joiner.timing.member_timeout,
            _ => self.joiner.timing.retry_interval().max(AGAIN_MIN).max(self.back_off),
        };
        let due = match self.request {
            None if self.joiner.seeds.all_answered() => now,
            None => first + SETTLE,
            Some(request) if (request.cluster, request.coordinator) == (best.cluster, best.coordinator) => {
                let took_office = request.put_off_in.is_some_and(|view| best.view > view);
                request.at + if request.is_urgent || took_office { REDIRECT_MIN } else { again }
            }
            Some(request) => request.at + REDIRECT_MIN,
        };
        if now < due {
            self.join_at = Some(due);
            return;
        }
        let Membership { cluster, coordinator, .. } = best;
        self.request =
            Some(Request { cluster, coordinator, at: now, giver: None, is_urgent: false, put_off_in: None });
        let token = self.joiner.ask_to_join(best.endpoint.check_addr, coordinator, seeds.clone(), out);
        let mut sent = vec![(token, Purpose::Join)];
        let last_word = *self.last_word.get_or_insert(now);
        if now.since(last_word) >= self.joiner.timing.retry_interval() {
            // The coordinator does not say a word. The other seeds must know, so that it can be succeeded.
            //= docs/protocol.md#st-8
            for (addr, member) in self.joiner.seeds.members_besides(coordinator) {
                sent.push((self.joiner.ask_to_join(addr, member, seeds.clone(), out), Purpose::Join));
            }
        }
        self.sent.remember(sent);
        self.join_at = Some(now + again);
    }
}

/// How long the first answer waits for those of other seeds, so that the better of two clusters is chosen.
const SETTLE: Duration = Duration::from_millis(50);
/// Shortest time between two joins: to the same coordinator, and to one that another named.
const AGAIN_MIN: Duration = Duration::from_millis(200);
const REDIRECT_MIN: Duration = Duration::from_millis(20);

/// The newest join sent.
#[derive(Clone, Copy, Debug)]
struct Request {
    cluster: ClusterId,
    coordinator: MemberId,
    at: Timestamp,
    /// Who was asked for the view, once the coordinator said that this process is in it.
    giver: Option<MemberId>,
    /// Whether the giver could not help: the coordinator is asked for another one soon.
    is_urgent: bool,
    /// The view in which the one asked named itself as coordinator instead of letting this process in: it may be about to
    /// come into office.
    put_off_in: Option<ViewId>,
}

impl Request {
    /// Takes what somebody says of the cluster.
    fn handle_cluster_info(&mut self, info: &ClusterInfo) {
        self.is_urgent |= self.giver == Some(info.sender);
        let is_its_own = |m: &&Membership| m.cluster == self.cluster && m.coordinator == self.coordinator;
        let said = info.membership.as_ref().filter(|_| info.sender == self.coordinator).filter(is_its_own);
        self.put_off_in = self.put_off_in.or_else(|| said.map(|membership| membership.view));
    }
}

/// Frames remembered; their fate is reported within T, so older ones have none.
const SENT_MAX: usize = 256;

/// What a frame was sent for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    /// To ask who is at this seat.
    Seed(usize),
    Join,
    /// To the member that holds the view which contains this process.
    Giver,
}

/// The newest frames sent.
#[derive(Debug, Default)]
struct Sent {
    frames: VecDeque<(FrameToken, Purpose)>,
}

impl Sent {
    fn remember(&mut self, sent: impl IntoIterator<Item = (FrameToken, Purpose)>) {
        self.frames.extend(sent);
        let surplus = self.frames.len().saturating_sub(SENT_MAX);
        self.frames.drain(..surplus);
    }

    /// What the frame was for, told once.
    fn take(&mut self, token: FrameToken) -> Option<Purpose> {
        let found = self.frames.iter().position(|(t, _)| *t == token)?;
        self.frames.remove(found).map(|(_, purpose)| purpose)
    }
}

#[cfg(test)]
mod tests;
