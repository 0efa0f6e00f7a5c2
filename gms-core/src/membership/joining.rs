//! The joiner's side of joining: finds a cluster through the seeds, or bootstraps one.
//!
//! The process polls its seeds, the configured addresses that each have one vote (a seat). If a
//! seed reports a working cluster, the process sends join requests to its coordinator. If none does
//! and the process is itself a seed, it tries to bootstrap. It has joined once it receives a view
//! that contains it; the caller handles that message.
//!
//! The coordinator may be dead or stuck. If it does not respond, the request also goes to the other
//! seeds, which replace a coordinator that leaves work undone. T is the member timeout.

use std::collections::VecDeque;
use std::time::Duration;

use fastrand::Rng;

use crate::config::{Config, TimingOverrides};
use crate::diagnosis::Clues;
use crate::event::{Event, JoinFailure, Search, SeedAnswer};
use crate::io::outbox::Outbox;
use crate::io::{FrameToken, SendFailure};
use crate::member::{ClusterId, Endpoint, Member, MemberId};
use crate::message::{Asked, ClusterInfo, JoinRefusal, Membership};
use crate::roles::RoleRequest;
use crate::seeds::{RecoveryRefusal, SeedList, SeedName};
use crate::time::timer::WakeReason;
use crate::time::{Timestamp, WallClock};
use crate::view::{View, ViewId};

use super::bootstrap::{self, Bootstrap, FirstView};
use super::joiner::Joiner;
use super::past::Past;
use super::seed_table::{Channel, SeedTable, time_of};
use super::{recovery, shedding, stored_seeds};

/// The bounds of the back-off between polls. A process that is a seed backs off to T/20 instead,
/// and any other to T at most.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The delay before the application is notified of what the process is waiting for.
const NOTIFY_AFTER: Duration = Duration::from_secs(2);

/// How joining ended, other than by receiving a view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum JoinOutcome {
    /// This process bootstraps a cluster.
    Bootstrapped(Box<FirstView>),
    /// It could not join.
    Failed(JoinFailure),
}

/// The joining machine.
///
/// Pass inputs to the `handle_*` methods, and check [`Joining::outcome`] after each. The machine
/// stops once it has an outcome.
#[derive(Debug)]
pub(crate) struct Joining {
    pub(crate) joiner: Joiner,
    /// A replica needs permission to bootstrap, and a fixed seed does not.
    pub(crate) may_bootstrap: bool,
    /// What a replica reports in place of its seeds' responses.
    pub(crate) found_replicas: Option<Search>,
    rng: Rng,
    started: Timestamp,
    deadline: Option<Timestamp>,
    bootstrap: Bootstrap,
    join_at: Option<Timestamp>,
    first_cluster_at: Option<Timestamp>,
    request: Option<SentJoin>,
    /// When a coordinator last responded, or else when the first join request was sent.
    last_response_at: Option<Timestamp>,
    /// The least time between two requests; zero unless the seeds answer slowly.
    back_off: Duration,
    /// The longest time between two polls of a process that is no seed.
    poll_interval_max: Duration,
    sent: SentFrames,
    rejection: Option<JoinRefusal>,
    /// The last `Waiting` event, kept to suppress duplicates.
    last_notified: Option<Event>,
    notify_at: Timestamp,
    reported_skew: bool,
    outcome: Option<JoinOutcome>,
    is_over: bool,
}

impl Joining {
    /// Starts joining. A process that is its own only seed bootstraps at once.
    ///
    /// # Panics
    ///
    /// If `config` was not validated.
    pub(crate) fn new(config: &Config, me: &Member, past: Past, seed: u64, now: Timestamp) -> Self {
        let timing = config.timing.resolve().expect("a validated configuration has valid timing");
        // Prefer the seed list of our last cluster to the configured one if we keep lists on disk,
        // if the two differ by at most one entry ("near"), or if it supersedes the configured one.
        let is_replica = me.replica().is_some();
        let newest = past.seeds.clone().filter(|list| {
            if is_replica {
                // The node passes a list of personal seats on once it is stored.
                return !list.has_personal_seat();
            }
            me.stores_seeds() || list.is_near(&config.seeds) || list.supersedes(&config.seeds)
        });
        let list = newest.unwrap_or_else(|| config.seeds.clone());
        let mut seeds = SeedTable::new(me, &config.cluster_name, &list, config.seat.clone());
        if !is_replica {
            seeds.keep_polling(&config.seeds);
            seeds.allows_few_voters = config.allows_few_voters;
            seeds.is_local = config.is_local(me.endpoint.addr);
        }
        seeds.restart_polling(now);
        let poll_interval_max = POLL_INTERVAL_MAX.min(timing.member_timeout);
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
            may_bootstrap: true,
            found_replicas: None,
            rng: Rng::with_seed(seed),
            started: now,
            deadline: config.join_timeout.map(|timeout| now + timeout),
            bootstrap: Bootstrap::default(),
            join_at: None,
            first_cluster_at: None,
            request: None,
            last_response_at: None,
            back_off: Duration::ZERO,
            poll_interval_max,
            sent: SentFrames::default(),
            rejection: None,
            last_notified: None,
            notify_at: now + NOTIFY_AFTER,
            reported_skew: false,
            outcome: None,
            is_over: false,
        }
    }

    /// Polls at least once per `member_timeout` of the last cluster, which this process may only
    /// have adopted. Otherwise it would return late from an outage that interrupts its join.
    //= docs/protocol.md#vw-9
    pub(crate) fn poll_within(&mut self, member_timeout: Duration) {
        self.poll_interval_max = self.poll_interval_max.min(member_timeout);
    }

    /// Takes the outcome, if there is one.
    pub(crate) const fn outcome(&mut self) -> Option<JoinOutcome> {
        self.outcome.take()
    }

    /// When to call [`Joining::handle_timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        if self.is_over {
            return None;
        }
        let next = self.join_at.or_else(|| self.bootstrap.poll_timeout());
        let due = [self.deadline, Some(self.joiner.seeds.next_round_at()), next, Some(self.notify_at)];
        Some((due.into_iter().flatten().min()?, WakeReason::Joining))
    }

    /// Handles newly resolved addresses of the seeds' host names.
    pub(crate) fn handle_seed_addresses(
        &mut self,
        now: Timestamp,
        found: &[(SeedName, std::net::SocketAddr)],
        out: &mut Outbox,
    ) {
        if self.joiner.seeds.resolve(found) {
            self.joiner.seeds.restart_polling(now);
        }
        self.handle_timeout(now, out);
    }

    /// Continues without the seeds that an operator has declared permanently lost.
    //= docs/protocol.md#st-13
    pub(crate) fn recover(&mut self, now: Timestamp, lost: &[SeedName], out: &mut Outbox) {
        if let Ok(list) = self.list_without(now, lost) {
            self.adopt(now, &list);
            self.handle_timeout(now, out);
        }
    }

    /// Returns the seed list without the `lost` seeds, or why that recovery is not allowed.
    pub(crate) fn list_without(
        &self,
        now: Timestamp,
        lost: &[SeedName],
    ) -> Result<SeedList, RecoveryRefusal> {
        recovery::list_without(lost, &self.joiner.seeds, (now, &self.joiner.timing), self.joiner.past().token)
    }

    /// Handles our own discovery request arriving here, which shows that we are that seed.
    pub(crate) fn handle_own_question(&mut self, now: Timestamp, asked: Asked, out: &mut Outbox) {
        self.joiner.seeds.handle_own_question(asked);
        self.handle_timeout(now, out);
    }

    /// Handles a discovery response or a redirect.
    //= docs/protocol.md#vw-9
    pub(crate) fn handle_coordinator(
        &mut self,
        now: Timestamp,
        info: &ClusterInfo,
        channel: Channel,
        out: &mut Outbox,
    ) {
        self.joiner.seeds.note_channel(info, channel);
        // A redirect answers no question, so it shows nothing about the way back.
        if info.asked != Asked::default() {
            self.joiner.seeds.channels_seen.note(now, channel);
        }
        if let Some(request) = &mut self.request {
            request.handle_coordinator(info);
        }
        if self.joiner.seeds.record(now, info) {
            self.compare_clocks(now, info, out);
            self.follow(now, info);
            self.adjust_back_off(now, info.asked);
        }
        self.handle_timeout(now, out);
    }

    /// Backs off after a slow response, which suggests overload, and stops after a quick one.
    //= docs/protocol.md#lv-9
    fn adjust_back_off(&mut self, now: Timestamp, asked: Asked) {
        let Joiner { me, seeds, timing, .. } = &mut self.joiner;
        // A seed never backs off, because the cluster may need its vote for a majority.
        let took = if me.seat.is_none() { now.since(time_of(asked)) } else { Duration::ZERO };
        let before = std::mem::replace(&mut self.back_off, shedding::back_off(took, timing));
        // Over QUIC, the first responses wait for a handshake. The poll that they postponed would
        // find a new cluster seconds late.
        if self.back_off.is_zero() && !before.is_zero() && self.first_cluster_at.is_none() {
            seeds.poll_by(now + timing.request_interval());
        }
    }

    /// Takes over the list of a cluster that has changed its seeds without this process, or that
    /// `--join` names only in part.
    fn follow(&mut self, now: Timestamp, info: &ClusterInfo) {
        let Joiner { me, seeds, cluster_name, timing, .. } = &mut self.joiner;
        if info.cluster_name != *cluster_name || me.replica().is_some() {
            return;
        }
        if !seeds.follows(now, info) || seeds.best_cluster(now, timing).is_some() {
            return;
        }
        if !me.stores_seeds() {
            seeds.learn(now, &info.seeds);
        }
        self.adopt(now, &info.seeds);
        self.joiner.seeds.restart_polling(now);
    }

    /// Warns once if our wall clock differs from a seed's. A new cluster derives its first fencing
    /// token from the wall clock, so skew could make tokens go backwards.
    //= docs/protocol.md#st-10
    fn compare_clocks(&mut self, now: Timestamp, info: &ClusterInfo, out: &mut Outbox) {
        let own = self.joiner.clock.unix_us(now);
        let other = info.unix_us;
        // The seed has read its clock at some time since the question, so it may seem behind by that much.
        let age = if other < own { now.since(time_of(info.asked)) } else { Duration::ZERO };
        let by = Duration::from_micros(own.abs_diff(other)).saturating_sub(age);
        let seed = info.seat_name();
        let is_off =
            self.joiner.clock.is_set() && other != 0 && by > self.joiner.timing.removal_silence() / 4;
        if is_off
            && !self.reported_skew
            && let Some(seed) = seed
        {
            self.reported_skew = true;
            out.event(Event::ClockDiffers { seed: seed.clone(), by });
        }
    }

    /// Handles a join request from another process that has no cluster yet.
    pub(crate) fn handle_join(
        &mut self,
        now: Timestamp,
        (cluster_name, member): (&str, &Member),
        timing: &TimingOverrides,
        out: &mut Outbox,
    ) {
        if cluster_name == self.joiner.cluster_name && member.fault().is_none() {
            self.bootstrap.handle_join(member, timing);
            self.handle_timeout(now, out);
        }
    }

    /// Handles a rejection. Joining fails unless a retry may succeed.
    pub(crate) fn handle_join_refused(&mut self, now: Timestamp, reason: &JoinRefusal, out: &mut Outbox) {
        if self.is_over {
            return;
        }
        self.rejection = Some(reason.clone());
        // `Unreachable` counts as no response. Another coordinator may be able to reach us, so the
        // other seeds must learn that we are waiting.
        if !matches!(reason, JoinRefusal::Unreachable(_)) {
            self.last_response_at = Some(now);
        }
        // If no cluster exists, the rejection came from a seed that is trying to bootstrap. If we
        // are a seed too, don't fail: we may still bootstrap with other seeds.
        //= docs/protocol.md#st-5
        let is_from_cluster = self.joiner.seeds.best_cluster(now, &self.joiner.timing).is_some();
        if !is_from_cluster && self.joiner.me.seat.is_some() && !reason.is_retriable() {
            // Continuing at once would make both processes reject each other in an endless loop.
            return;
        }
        // A retry with the same id can't fix `IdInUse`. The caller must pick a new id.
        if !reason.is_retriable() || *reason == JoinRefusal::IdInUse {
            self.fail(now);
            return;
        }
        if *reason == JoinRefusal::Isolated
            && let Some(request) = self.request
        {
            self.joiner.seeds.mark_isolated(request.cluster);
        }
        self.handle_timeout(now, out);
    }

    /// Handles the transport's report that a frame was not delivered.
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
                self.joiner
                    .seeds
                    .restart_polling(self.joiner.seeds.next_round_at().min(now + POLL_INTERVAL_MIN));
            }
            None => return,
        }
        self.handle_timeout(now, out);
    }

    /// Whether this process may install `view`. It must come from the cluster that we asked to
    /// join, or be the first view of a cluster with our seeds.
    //= docs/protocol.md#st-5
    pub(crate) fn accepts(&self, now: Timestamp, view: &View) -> bool {
        let is_requested = self.request.is_some_and(|request| request.cluster == view.cluster());
        let seeds = &self.joiner.seeds;
        let is_first = view.number() == 1 && view.seeds().has_names_of(seeds.list()) && !seeds.has_rival();
        // A replica has promised to use no list that is older than its own.
        let is_first =
            is_first && !(view.seeds().has_personal_seat() && seeds.list().is_newer_than(view.seeds()));
        view.cluster_name() == self.joiner.cluster_name
            && (is_requested || is_first)
            && view
                .member(&self.joiner.me.id)
                .is_some_and(|m| m.name == self.joiner.me.name && m.endpoint == self.joiner.me.endpoint)
            && view.is_plausible()
            && (is_requested
                || !bootstrap::is_outdated(view) && !bootstrap::can_do_better(now, &self.joiner, view))
    }

    /// Polls, joins or bootstraps as due. Also runs after most other inputs.
    pub(crate) fn handle_timeout(&mut self, now: Timestamp, out: &mut Outbox) {
        if self.is_over {
            return;
        }
        if self.deadline.is_some_and(|deadline| now >= deadline) {
            return self.fail(now);
        }
        if self.joiner.seeds.give_up_learned_list(now) {
            // The seed indexes of earlier frames refer to the old list.
            self.sent = SentFrames::default();
            // A guest's record names its cluster's list, which the next cluster would call outdated.
            self.joiner.me.started_with = self.joiner.seeds.list().tag();
        }
        if let Some(newer) = self.joiner.seeds.newer_list(now, &self.joiner.timing)
            && stored_seeds::may_adopt(&self.joiner.me, self.joiner.seeds.list(), &newer)
        {
            self.adopt(now, &newer);
        }
        self.joiner.me.seat = self.joiner.seeds.own_name().cloned();
        if now >= self.joiner.seeds.next_round_at() {
            self.send_requests(now, out);
        }
        if self.joiner.seeds.best_cluster(now, &self.joiner.timing).is_some() {
            self.bootstrap.cancel();
            self.join(now, out);
        } else {
            self.join_at = None;
            self.try_bootstrap(now, out);
        }
        self.notify_waiting(now, out);
    }

    /// Starts a cluster in which `seat` is the only one. Returns `false` if a cluster was just found.
    //= docs/protocol.md#rp-9
    pub(crate) fn found(&mut self, now: Timestamp, seat: &SeedName, out: &mut Outbox) -> bool {
        if self.is_over || self.joiner.seeds.best_cluster(now, &self.joiner.timing).is_some() {
            return false;
        }
        self.adopt(now, &SeedList::only(seat.clone()));
        (self.joiner.me.seat, self.may_bootstrap) = (Some(seat.clone()), true);
        self.try_bootstrap(now, out);
        self.is_over
    }

    /// Returns whom this process asks, and what they last answered.
    pub(crate) fn search(&self, now: Timestamp) -> Search {
        match &self.found_replicas {
            // Before a conversion, a replica waits for fixed seeds as any member does.
            Some(found) if self.joiner.seeds.list().has_personal_seat() => found.clone(),
            _ => Search::Seeds(self.joiner.seeds.responses(now)),
        }
    }

    /// Returns what this process knows about why it is in no cluster.
    pub(crate) fn clues(&self, now: Timestamp) -> Clues {
        let Joiner { me, seeds, .. } = &self.joiner;
        let mut clues = seeds.clues(now, me);
        clues.founders = Some(seeds.founders());
        clues.lists = clues.lists.or_else(|| self.bootstrap.explain_wait(now, &self.joiner));
        clues
    }

    pub(crate) fn adopt(&mut self, now: Timestamp, list: &SeedList) {
        self.joiner.seeds.adopt(now, list);
        // The seed indexes of earlier frames refer to the old list.
        self.sent = SentFrames::default();
    }

    /// The cluster that this process asked to be let in.
    #[cfg(test)]
    pub(super) fn requested_cluster(&self) -> Option<ClusterId> {
        self.request.map(|request| request.cluster)
    }

    fn try_bootstrap(&mut self, now: Timestamp, out: &mut Outbox) {
        // If our stored list is far from the `--join` option, the seeds that only `--join` names
        // ("outsiders") may run a cluster. Give them time to respond. If we are the only seed in
        // the stored list, we would otherwise bootstrap a second cluster at once.
        //= docs/protocol.md#st-16
        let is_early = now.since(self.started) < self.joiner.timing.request_interval() * 2;
        let awaits_outsiders =
            is_early && self.joiner.me.stores_seeds() && self.joiner.seeds.has_distant_join();
        if !self.may_bootstrap || awaits_outsiders {
            return self.bootstrap.cancel();
        }
        if let Some(first) = self.bootstrap.advance(now, &self.joiner, &mut self.rng, out) {
            self.outcome = Some(JoinOutcome::Bootstrapped(Box::new(first)));
            self.is_over = true;
        }
        if let Some(voter) = self.bootstrap.refused.take() {
            self.joiner.seeds.refused_voter = Some(voter);
        }
    }

    /// Polls every seed. A seed polls more often, because bootstrapping needs fresh responses.
    fn send_requests(&mut self, now: Timestamp, out: &mut Outbox) {
        let longest = if self.joiner.me.seat.is_some() {
            self.joiner.timing.request_interval()
        } else {
            self.poll_interval_max
        };
        let wait = POLL_INTERVAL_MIN.saturating_mul(1 << self.joiner.seeds.rounds().min(8)).min(longest);
        let wait = wait.max(self.back_off);
        let next_at = now + wait * 3 / 4 + (wait / 2).mul_f64(self.rng.f64());
        let sent = self.joiner.seeds.send_requests(now, next_at, out);
        self.sent.remember(sent.into_iter().map(|(token, seat)| (token, Purpose::Seed(seat))));
    }

    /// Notifies the application of what this process is waiting for, whenever that changes.
    fn notify_waiting(&mut self, now: Timestamp, out: &mut Outbox) {
        if now < self.notify_at || self.is_over {
            return;
        }
        // A cluster that was found a moment ago has had no time to let this process in.
        let admitted_by = self.first_cluster_at.map(|at| at + NOTIFY_AFTER / 2);
        if let Some(at) = admitted_by.filter(|at| now < *at && self.last_notified.is_none()) {
            self.notify_at = at;
            return;
        }
        self.notify_at = now + NOTIFY_AFTER;
        let search = self.search(now);
        let waiting = Event::Waiting {
            refusal: self.rejection_to_report(&search).or_else(|| self.bootstrap.outdated.clone()),
            search,
        };
        if self.last_notified.as_ref() != Some(&waiting) {
            self.last_notified = Some(waiting.clone());
            out.event(waiting);
        }
    }

    /// Returns the last rejection, unless it would mislead. With mismatched transport settings,
    /// the cluster reports us as unreachable, but the mismatch is the real cause.
    fn rejection_to_report(&self, search: &Search) -> Option<JoinRefusal> {
        let is_mismatch =
            search.answers().iter().any(|(_, response)| matches!(response, SeedAnswer::Misfit(_)));
        let is_known_better =
            |rejection: &&JoinRefusal| is_mismatch && matches!(rejection, JoinRefusal::Unreachable(_));
        self.rejection.as_ref().filter(|rejection| !is_known_better(rejection)).cloned()
    }

    fn fail(&mut self, now: Timestamp) {
        self.is_over = true;
        let search = self.search(now);
        self.outcome = Some(JoinOutcome::Failed(JoinFailure {
            refusal: self.rejection_to_report(&search),
            search: Box::new(search),
            tried_for: now.since(self.started),
        }));
    }

    /// Sets the roles (jobs and locks) that the application wants to own, one request for each.
    pub(crate) fn set_roles(&mut self, roles: Vec<RoleRequest>) {
        self.joiner.me.roles = roles;
    }

    /// Fetches the view from `giver`, to which a large cluster's coordinator has delegated the
    /// transfer. If that fails, we ask the coordinator again, and it names another member.
    //= docs/protocol.md#lv-5
    pub(crate) fn handle_admitted(
        &mut self,
        now: Timestamp,
        giver: MemberId,
        endpoint: Endpoint,
        out: &mut Outbox,
    ) {
        if self.is_over {
            return;
        }
        let Some(request) = &mut self.request else { return };
        request.giver = Some(giver);
        self.last_response_at = Some(now);
        let seeds = self.joiner.seeds.list().clone();
        let token = self.joiner.send_join(endpoint.check_addr, giver, seeds, out);
        self.sent.remember([(token, Purpose::Giver)]);
    }

    /// Sends a join request to the coordinator of the newest working cluster, if one is due.
    fn join(&mut self, now: Timestamp, out: &mut Outbox) {
        self.join_at = None;
        let Some((info, best)) = self.joiner.seeds.best_cluster(now, &self.joiner.timing) else {
            return;
        };
        // Two one-entry lists may spell the same seed differently. Use the cluster's spelling.
        let own = self.joiner.seeds.list();
        let seeds = if info.seeds.is_near(own) { own.clone() } else { info.seeds.clone() };
        let (best, list) = (best.clone(), info.seeds.clone());
        if let Some(tag) = self.joiner.seeds.guest_tag(&list) {
            self.joiner.me.started_with = tag;
        }
        let first = *self.first_cluster_at.get_or_insert(now);
        let again = match self.rejection {
            // Retry slowly: nothing changes until a process is restarted with other settings.
            Some(JoinRefusal::Seeds { .. } | JoinRefusal::SeatTaken(_)) => self.joiner.timing.member_timeout,
            _ => self.joiner.timing.retry_interval().max(AGAIN_MIN).max(self.back_off),
        };
        let due = match self.request {
            None if self.joiner.seeds.all_responded() => now,
            None => first + SETTLE,
            Some(request) if (request.cluster, request.coordinator) == (best.cluster, best.coordinator) => {
                let took_over = request.deferred_in.is_some_and(|view| best.view > view);
                request.at + if request.is_urgent || took_over { REDIRECT_MIN } else { again }
            }
            Some(request) => request.at + REDIRECT_MIN,
        };
        let due = due.max(self.joiner.seeds.may_join_from(best.cluster));
        if now < due {
            self.join_at = Some(due);
            return;
        }
        let Membership { cluster, coordinator, .. } = best;
        self.request = Some(SentJoin {
            cluster,
            coordinator,
            at: now,
            giver: None,
            is_urgent: false,
            deferred_in: None,
        });
        let token = self.joiner.send_join(best.endpoint.check_addr, coordinator, seeds.clone(), out);
        let mut sent = vec![(token, Purpose::Join)];
        let last_response_at = *self.last_response_at.get_or_insert(now);
        if now.since(last_response_at) >= self.joiner.timing.retry_interval() {
            // The coordinator is silent. Notify the other seeds, so that one can take over.
            //= docs/protocol.md#st-8
            for (addr, member) in self.joiner.seeds.members_besides(coordinator) {
                sent.push((self.joiner.send_join(addr, member, seeds.clone(), out), Purpose::Join));
            }
        }
        self.sent.remember(sent);
        self.join_at = Some(now + again);
    }
}

/// How long to wait for other seeds after the first response, in case one has a newer cluster.
const SETTLE: Duration = Duration::from_millis(50);
/// The least time before a join request is repeated to the same coordinator.
const AGAIN_MIN: Duration = Duration::from_millis(200);
/// The least time before a join request to a different coordinator, or before an early retry.
const REDIRECT_MIN: Duration = Duration::from_millis(20);

/// The newest join sent.
#[derive(Clone, Copy, Debug)]
struct SentJoin {
    cluster: ClusterId,
    coordinator: MemberId,
    at: Timestamp,
    /// The member from which the coordinator told us to fetch the view, after admitting us.
    giver: Option<MemberId>,
    /// Whether the giver could not help: the coordinator is asked for another one soon.
    is_urgent: bool,
    /// The recipient's view number, if it responded by naming itself as coordinator instead of
    /// admitting us. It may still be taking over, so we retry early once we see a newer view.
    deferred_in: Option<ViewId>,
}

impl SentJoin {
    /// Notes whether a response from the giver or the coordinator calls for an early retry.
    fn handle_coordinator(&mut self, info: &ClusterInfo) {
        self.is_urgent |= self.giver == Some(info.sender);
        let is_its_own = |m: &&Membership| m.cluster == self.cluster && m.coordinator == self.coordinator;
        if info.sender == self.coordinator && self.deferred_in.is_none() {
            self.deferred_in = info.membership.as_ref().filter(is_its_own).map(|membership| membership.view);
        }
    }
}

/// How many sent frames to remember. Failures are reported within T, so old ones can go.
const SENT_MAX: usize = 256;

/// What a frame was sent for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    /// A discovery request to the seed with this index.
    Seed(usize),
    Join,
    /// To the member that holds the view which contains this process.
    Giver,
}

/// The newest frames sent.
#[derive(Debug, Default)]
struct SentFrames {
    frames: VecDeque<(FrameToken, Purpose)>,
}

impl SentFrames {
    fn remember(&mut self, sent: impl IntoIterator<Item = (FrameToken, Purpose)>) {
        self.frames.extend(sent);
        let surplus = self.frames.len().saturating_sub(SENT_MAX);
        self.frames.drain(..surplus);
    }

    /// Forgets the frame and returns its purpose.
    fn take(&mut self, token: FrameToken) -> Option<Purpose> {
        let found = self.frames.iter().position(|(t, _)| *t == token)?;
        self.frames.remove(found).map(|(_, purpose)| purpose)
    }
}

#[cfg(test)]
mod tests;
