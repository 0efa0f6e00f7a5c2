//! Clients: other programs that take roles, locks and shards through a member.
//!
//! A *role* has one owner at a time. It is a lock, a shard of a group, or else a *job*, which may
//! have a schedule. A client registers for a role with a *claim*. The view names the member as the
//! owner, and the member lends each *turn* (one term of ownership) to one client. A turn is
//! identified by its fencing token.
//!
//! A client may be cut off from its member, or outlive it. So each renewal grants a limited time
//! within the member's own lease, and the client enforces that deadline itself. The member keeps
//! the turn until the client releases it, is proved dead, or has run out of time.
//!
//! ```text
//!  open ─▶ waiting ─▶ offered ── renew, naming the turn ─▶ running ── release, or time is up ─┐
//!             ▲                                                                                │
//!             └───────────────────────────── unless it is a lock ──────────────────────────────┘
//! ```
//!
//! The roles and locks of the member's own process are claims too. They have no deadline, because
//! their work dies with the member. The driver (the caller that does the I/O) takes each offer for
//! them.
//!
//! A server gets all this from [`Gms::claim`](crate::Gms::claim). A driver of the engine calls
//! [`Engine::open_claim`](crate::engine::Engine::open_claim).

mod claim;
mod queue;
mod refusals;
mod sessions;
mod stopped;

use std::collections::{BTreeMap, BTreeSet};

use crate::io::RoleCommand;
use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState};
use crate::model::roles::refusals::ClaimError;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::node::Node;
use crate::roles::{Entry, OptionError, Report};
use crate::time::Timestamp;
use crate::view::View;

use claim::{Claim, ClientLease, valid_turn};
use queue::Queue;
use refusals::Attempt;
use sessions::Sessions;
use stopped::StoppedTurns;

pub use claim::TurnDeadline;
pub use sessions::{Renewal, Renewed, SessionId};

/// Most claims that one member serves, including the locks that its own tasks hold or wait for.
pub const CLAIMS_MAX: usize = 8_192;

/// The claims that one member serves. Like its [`Node`], this is a state machine without I/O.
///
/// The engine keeps it across the incarnations of the process, and advances it after each batch of inputs.
#[derive(Debug, Default)]
pub struct Clients {
    claims: BTreeMap<ClaimId, Claim>,
    queues: BTreeMap<String, Queue>,
    /// How many claims are for roles and groups of the member's own process. Each has a queue to
    /// itself.
    own_roles: usize,
    /// The claims that fail instead of waiting, such as try-locks, until they get an offer.
    attempts: SmallMap<ClaimId, Attempt>,
    sessions: Sessions,
    /// Releases from clients that have lost their member. This member forwards them.
    stopped: StoppedTurns,
    timers: BTreeSet<(Timestamp, ClaimId)>,
    /// The names whose queues need a recheck.
    dirty: BTreeSet<String>,
    /// The claims that have an update, with the reason if they have ended.
    updates: BTreeMap<ClaimId, Option<ClaimError>>,
    /// As of the last recheck: the view's token, and why the member gets no turns.
    view: Token,
    obstacle: Option<ClaimError>,
}

impl Clients {
    /// Puts a client into the queue for a name.
    ///
    /// # Errors
    ///
    /// The request is malformed, clashes with others or exceeds a limit. Nothing has changed.
    ///
    /// # Panics
    ///
    /// If `id` is in use.
    pub(crate) fn open(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        request: ClaimRequest,
    ) -> Result<(), ClaimError> {
        assert!(!self.claims.contains_key(&id), "the caller uses each id once");
        if let Some(rejection) = self.rejection(node, &request) {
            return Err(rejection);
        }
        if !request.waits {
            let deadline = now + node.member_timeout() / 2;
            self.attempts.insert(id, Attempt { version: node.request_fresh_view(), deadline });
        }
        let name = request.name.clone();
        let queue = self.queues.entry(name.clone()).or_insert_with(|| Queue::new(&request));
        queue.is_ranked |= !queue.is_own_role && !request.options.candidate.is_plain();
        self.own_roles += usize::from(queue.is_own_role);
        self.claims.insert(id, Claim::new(now, node, request));
        queue.claims.push(id);
        if queue.claims.len() == 1 {
            // Request the name at once, so that it counts towards the limit for the next claim.
            queue.request_role(node, &self.claims, &name);
        }
        if queue.is_own_role {
            // An own role is notified only of turns and conflicts. Force one recheck of the view,
            // which finds the conflicts of all new roles.
            self.view = Token::NONE;
        } else {
            self.dirty.insert(name);
            self.announce(id);
        }
        Ok(())
    }

    /// Returns why `request` must be rejected, if it must.
    fn rejection(&self, node: &Node, request: &ClaimRequest) -> Option<ClaimError> {
        let taken = || ClaimError::Taken(request.name.clone());
        if request.is_own_role() {
            // The application's call has already returned, so a request that does not fit the
            // cluster waits until it does.
            return node.turns().overlaps((&request.name, request.shards)).then(taken);
        }
        refusals::malformed(request)
            .or_else(|| refusals::conflict(node.view()?, request))
            .or_else(|| {
                (self.claims.len() - self.own_roles >= CLAIMS_MAX).then_some(ClaimError::TooManyClaims)
            })
            .or_else(|| match self.queues.get(&request.name) {
                Some(queue) if queue.is_own_role => Some(taken()),
                Some(queue) => refusals::mismatch(request, queue.shards),
                None => refusals::no_room(node, request),
            })
            .or_else(|| if request.waits { None } else { refusals::obstacle(node) })
    }

    /// Keeps a claim alive, and extends the client's time in the `named` turns. Read `now` after
    /// the request arrived.
    ///
    /// # Errors
    ///
    /// The claim has ended.
    //= docs/protocol.md#cl-6
    pub(crate) fn renew(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        named: &[(String, Token)],
    ) -> Result<ClaimState, ClaimError> {
        self.renew_from((now, now), node, id, named)
    }

    /// Renews a claim. Time counts from when the request `arrived`, so a long poll gives a dead
    /// client no extra time.
    fn renew_from(
        &mut self,
        (arrived, now): (Timestamp, Timestamp),
        node: &mut Node,
        id: ClaimId,
        named: &[(String, Token)],
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get_mut(&id).ok_or(ClaimError::Expired)?;
        let mut state = claim.state(now, node)?;
        if !claim.is_waiting() || claim.request.options.candidate.preempt_after.is_some() {
            self.dirty.insert(claim.request.name.clone());
        }
        claim.keep_alive((arrived, now), node);
        for (role, token) in named {
            let found = state.turns.binary_search_by(|turn| (&turn.role, turn.token).cmp(&(role, *token)));
            let (Ok(index), Some(lease)) = (found, claim.leases.get_mut(role)) else { continue };
            if lease.until.is_none()
                && let Some(address) = &claim.request.options.address
            {
                node.turns_mut().publish(role, address);
            }
            state.turns[index].valid_for = Some(lease.extend(arrived, node));
            if !claim.request.kind.is_client {
                // A task of this process reads the member's lease itself.
                (lease.until, lease.free_at) = (Some(Timestamp::FAR_FUTURE), Timestamp::FAR_FUTURE);
            }
        }
        if claim.request.kind.is_lock && claim.refresh_wait_status(node) {
            // The cluster can be late to confirm the member's request for the lock. That changes
            // why the client waits, but no new view announces it.
            self.announce(id);
        }
        self.arm(id);
        Ok(state)
    }

    /// Releases the `named` turns, in which the client has stopped working. Returns those that it
    /// had.
    //= docs/protocol.md#cl-6
    pub(crate) fn release(
        &mut self,
        node: &mut Node,
        id: ClaimId,
        named: &[(String, Token)],
    ) -> Vec<(String, Token)> {
        let Some(claim) = self.claims.get(&id) else { return Vec::new() };
        let is_meant = |(role, token): &&(String, Token)| {
            planted!(ReleaseIgnoresToken => return claim.leases.contains_key(role));
            claim.leases.get(role).is_some_and(|lease| lease.token == *token)
        };
        let turns: Vec<_> = named.iter().filter(is_meant).cloned().collect();
        let roles: Vec<String> = turns.iter().map(|(role, _)| role.clone()).collect();
        if !roles.is_empty() {
            self.finish_turns(node, id, &roles, ClaimError::Closed);
        }
        turns
    }

    /// Ends a claim whose work has stopped for certain: the client says so.
    /// Returns the turns that it had.
    //= docs/protocol.md#cl-4
    pub(crate) fn close(&mut self, node: &mut Node, id: ClaimId) -> Vec<(String, Token)> {
        let leases = self.claims.get(&id).into_iter().flat_map(|claim| &claim.leases);
        let turns: Vec<_> = leases.map(|(role, lease)| (role.clone(), lease.token)).collect();
        self.release(node, id, &turns);
        self.end(node, id, ClaimError::Closed);
        turns
    }

    /// Ends a claim whose client may still be at work. Its turns pass on when their time has run
    /// out.
    //= docs/protocol.md#cl-4
    pub(crate) fn abandon(&mut self, node: &mut Node, id: ClaimId) {
        planted!(HangUpIsDeath => self.close(node, id););
        if self.claims.get(&id).is_some_and(|claim| !claim.request.kind.is_client) {
            // A task of this process keeps its claim for as long as it works.
            self.close(node, id);
        }
        self.end(node, id, ClaimError::Closed);
    }

    /// Stops offering turns to a claim. The claim ends with its last turn.
    pub(crate) fn stop_waiting(&mut self, node: &mut Node, id: ClaimId) {
        let Some(claim) = self.claims.get_mut(&id) else { return };
        claim.waits_until = None;
        let name = claim.request.name.clone();
        // Update the request at once, or the member could win back a turn that it gives up.
        self.queues.entry(name.clone()).and_modify(|queue| queue.request_role(node, &self.claims, &name));
        self.give_up(node, id, &[]);
    }

    /// Takes the next claim that has an update: its state, or why it has ended.
    pub(crate) fn poll_news(
        &mut self,
        now: Timestamp,
        node: &Node,
    ) -> Option<(ClaimId, Result<ClaimState, ClaimError>)> {
        let (id, end) = self.updates.pop_first()?;
        if let Some(claim) = self.claims.get_mut(&id).filter(|claim| !claim.request.is_own_role()) {
            claim.refresh_wait_status(node);
        }
        Some((id, end.map_or_else(|| self.claims[&id].state(now, node), Err)))
    }

    /// When to call [`advance`](Self::advance), if nothing else happens.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.stopped.repeat_at).min()
    }

    /// The turn in which work on `role` may run here now: in the member's process, or in a client
    /// that has time left.
    pub fn active_turn(&self, now: Timestamp, node: &Node, role: &str) -> Option<Token> {
        // `request_name` is the name under which the role was requested: for a shard, its group.
        let Some(queue) = self.queues.get(node.turns().request_name(role)) else {
            return valid_turn(now, node, role);
        };
        let claim = &self.claims[queue.holders.get(role)?];
        let lease = claim.leases.get(role)?;
        (claim.end.is_none() && lease.until.is_some() && lease.runs(now, node, role)).then_some(lease.token)
    }

    /// How many roles and groups the member's own process asks for.
    #[cfg(feature = "runtime")]
    pub(crate) const fn own_roles(&self) -> usize {
        self.own_roles
    }

    /// The names of all other claims: how many there are, and each in order.
    #[cfg(feature = "runtime")]
    pub(crate) fn other_names(&self) -> (usize, impl Iterator<Item = &String>) {
        let others = self.queues.iter().filter(|(_, queue)| !queue.is_own_role);
        (self.queues.len() - self.own_roles, others.map(|(name, _)| name))
    }

    /// Replaces the client's health report. It renews nothing.
    ///
    /// # Errors
    ///
    /// The claim has ended, or is for a lock or shards.
    pub(crate) fn report(
        &mut self,
        now: Timestamp,
        node: &Node,
        id: ClaimId,
        report: Report,
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get_mut(&id).ok_or(ClaimError::Expired)?;
        if !claim.request.is_job() {
            return Err(OptionError::OnlyForRoles.into());
        }
        claim.request.options.candidate.set_report(report);
        self.queues.entry(claim.request.name.clone()).and_modify(|queue| queue.is_ranked = true);
        self.dirty.insert(claim.request.name.clone());
        claim.state(now, node)
    }

    /// Publishes a text with the turns in which the client works.
    pub(crate) fn publish(
        &self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        text: &str,
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get(&id).ok_or(ClaimError::Expired)?;
        if !crate::model::roles::options::is_address(text) {
            return Err(ClaimError::Address(text.into()));
        }
        let state = claim.state(now, node)?;
        let has_started = |role: &String| claim.leases.get(role).is_some_and(|lease| lease.until.is_some());
        for turn in state.turns.iter().filter(|turn| has_started(&turn.role)) {
            node.turns_mut().publish(&turn.role, text);
        }
        Ok(state)
    }

    /// Like [`report`](Self::report), for any claim. A role of the member's own process has only
    /// one candidate, so the node stores its report.
    pub(crate) fn pass_report(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        report: Report,
    ) -> Result<ClaimState, ClaimError> {
        let Some(claim) = self.claims.get(&id).filter(|claim| claim.request.is_own_role()) else {
            return self.report(now, node, id, report);
        };
        node.turns_mut().report(&claim.request.name, report);
        claim.state(now, node)
    }

    /// Forwards an entry, such as a run's start or result, to the cluster. It renews nothing.
    ///
    /// # Errors
    ///
    /// The claim has ended, or has no schedule.
    pub(crate) fn propose(
        &self,
        now: Timestamp,
        node: &mut Node,
        id: ClaimId,
        entry: Entry,
    ) -> Result<ClaimState, ClaimError> {
        let claim = self.claims.get(&id).ok_or(ClaimError::Expired)?;
        claim.request.schedule().ok_or(OptionError::NoSchedule)?;
        let role = &claim.request.name;
        // `entry.after` names the view that the update builds on. The member keeps only the newest
        // update, so one that names a future view would shut out all others.
        let is_known = node.view().is_some_and(|view| entry.after <= view.token());
        if is_known && claim.leases.get(role).is_some_and(|lease| lease.token == entry.turn) {
            node.turns_mut().propose(role, entry);
        } else if is_known && let Some(view) = node.view().cloned() {
            // The client no longer has that turn here, but the result of its run may still count.
            node.turns_mut().propose_late(&view, role, entry);
        } else if node.view().is_none() {
            node.turns_mut().keep_result(role, entry);
        }
        claim.state(now, node)
    }

    /// Like [`close`](Self::close), for a client that is provably dead. The cluster remembers its
    /// job, even if no other client wants it.
    pub(crate) fn close_dead(&mut self, node: &mut Node, id: ClaimId) -> Vec<(String, Token)> {
        self.claims.entry(id).and_modify(|claim| claim.is_lost = true);
        self.close(node, id)
    }

    /// Returns the claims whose wait status may depend on any role of `view`.
    fn sensitive_claims(&self, view: &View) -> Vec<ClaimId> {
        let scheduled = view.scheduled_roles();
        // Most views are about other names, and must cost a plain role next to nothing.
        let sensitive = self.claims.iter().filter(|(_, claim)| {
            claim.request.kind.is_lock
                || claim.request.shards.is_some()
                || claim.request.schedule().is_some()
                || scheduled.contains(claim.request.name.as_str())
                || claim.wait_status != (None, None)
        });
        sensitive.map(|(id, _)| *id).collect()
    }

    /// Notifies those of these clients whose schedule or reason for waiting has changed with the view.
    fn follow_wait_statuses(&mut self, node: &Node, ids: Vec<ClaimId>) {
        for id in ids {
            let claim = self.claims.get_mut(&id).expect("the caller has just found it");
            if claim.refresh_wait_status(node) {
                // Clients may disagree on a job's schedule. The one that the cluster uses decides
                // which of them are eligible, so rank them again.
                self.dirty.extend(claim.request.is_job().then(|| claim.request.name.clone()));
                self.announce(id);
            }
        }
    }

    /// Handles expired timers and the effects of earlier calls.
    pub(crate) fn advance(&mut self, now: Timestamp, node: &mut Node) {
        while let Some(&(_, id)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.expire(now, node, id);
        }
        self.stopped.pass_on(now, node);
        loop {
            let is_new = self.follow_member(node) | !self.dirty.is_empty();
            self.follow_turns(node);
            self.serve(now, node);
            if is_new {
                for id in self.attempts.keys().copied().collect::<Vec<_>>() {
                    self.check_attempt(now, node, id);
                }
                self.serve(now, node);
            }
            if !node.apply_role_requests(now) {
                break;
            }
        }
    }

    //= docs/protocol.md#cl-3
    fn expire(&mut self, now: Timestamp, node: &mut Node, id: ClaimId) {
        let overdue = self.leases(id, |_, lease| lease.free_at <= now);
        let claim = self.claims.get_mut(&id).expect("a timer ends with its claim");
        // Another offer to a dead client would only hold the role up.
        let is_silent = now.since(claim.renewed_at) >= node.member_timeout() / 2;
        if overdue.iter().any(|role| is_silent || claim.leases[role].until.is_none()) {
            claim.waits_until = None;
        }
        claim.waits_until.take_if(|until| *until <= now);
        claim.is_lost = !claim.is_waiting();
        if overdue.is_empty() {
            self.give_up(node, id, &[]);
        } else {
            self.finish_turns(node, id, &overdue, ClaimError::Expired);
        }
        self.check_attempt(now, node, id);
    }

    fn check_attempt(&mut self, now: Timestamp, node: &mut Node, id: ClaimId) {
        let Some(attempt) = self.attempts.get(&id) else { return };
        let request = &self.claims[&id].request;
        if let Some(failure) = attempt.failure(now, node, request) {
            self.end(node, id, failure);
        }
    }

    /// Notifies clients of a new view, or of a change in the member's ability to take turns.
    /// Returns whether anything changed.
    fn follow_member(&mut self, node: &mut Node) -> bool {
        if self.claims.is_empty() {
            return false;
        }
        let obstacle = refusals::obstacle(node);
        let is_new = obstacle != self.obstacle;
        if is_new {
            self.obstacle = obstacle;
            let ranked = self.queues.iter().filter(|(_, queue)| queue.is_ranked);
            self.dirty.extend(ranked.map(|(name, _)| name.clone()));
            let notified = self.claims.iter().filter(|(_, claim)| !claim.request.is_own_role());
            notified.map(|(id, _)| *id).collect::<Vec<_>>().into_iter().for_each(|id| self.announce(id));
        }
        let Some(view) = node.view().filter(|view| view.token() != self.view).cloned() else { return is_new };
        let is_forced = self.view == Token::NONE;
        self.view = view.token();
        let touched = node.take_touched_roles();
        if let Some(names) = touched.names().filter(|_| !is_forced) {
            let queues = names.iter().filter_map(|name| self.queues.get(name));
            let ids = queues.flat_map(|queue| queue.claims.iter().copied()).collect();
            self.follow_wait_statuses(node, ids);
            return true;
        }
        // A shard that was expected here may have gone elsewhere.
        let shared = self.queues.iter().filter(|(_, queue)| queue.shards.is_some() && queue.claims.len() > 1);
        self.dirty.extend(shared.map(|(name, _)| name.clone()));
        let conflicts = self
            .claims
            .iter()
            .filter(|(_, claim)| !claim.request.is_own_role())
            .filter_map(|(id, claim)| Some((*id, refusals::conflict(&view, &claim.request)?)));
        for (id, conflict) in conflicts.collect::<Vec<_>>() {
            self.end(node, id, conflict);
        }
        self.follow_wait_statuses(node, self.sensitive_claims(&view));
        true
    }

    /// Updates the queues and claims for turns that started, ended or should be handed over.
    fn follow_turns(&mut self, node: &mut Node) {
        let mut holders = BTreeSet::new();
        while let Some(role) = node.poll_changed_role() {
            let name = node.turns().request_name(&role);
            let Some(queue) = self.queues.get_mut(name) else { continue };
            self.dirty.insert(name.to_owned());
            match queue.holders.get(&role) {
                Some(id) => drop(holders.insert(*id)),
                None => queue.fresh.push(role),
            }
        }
        for id in holders {
            // Take back only offers. A client that was granted time may not know that its turn has
            // ended.
            //= docs/protocol.md#cl-3
            let unused = self.leases(id, |role, lease| {
                planted!(ClientsStopAtOnce => return node.turn(role).is_none());
                node.turn(role).is_none() && lease.until.is_none()
            });
            if unused.is_empty() || self.claims[&id].request.waits {
                self.give_up(node, id, &unused);
            } else {
                self.finish_turns(node, id, &unused, ClaimError::NoMajority);
            }
        }
    }

    /// Offers new turns to clients, and updates the node's role requests.
    fn serve(&mut self, now: Timestamp, node: &mut Node) {
        while let Some(name) = self.dirty.pop_first() {
            let Some(queue) = self.queues.get_mut(&name) else { continue };
            let mut served = queue.offer(now, node, &mut self.claims);
            served.extend(queue.even_out(node, &mut self.claims));
            queue.count_standby(now, node, &mut self.claims, &name);
            queue.request_role(node, &self.claims, &name);
            for id in served {
                self.attempts.remove(&id);
                self.announce(id);
            }
        }
    }

    /// Gives these turns up and requeues the client. A claim for a single turn ends with `why`
    /// instead.
    fn finish_turns(&mut self, node: &mut Node, id: ClaimId, roles: &[String], why: ClaimError) {
        let request = &self.claims[&id].request;
        if request.kind.is_lock || !request.waits {
            self.end(node, id, why);
        } else if let Some(queue) = self.queues.get_mut(&request.name) {
            queue.claims.retain(|other| *other != id);
            queue.claims.push(id);
        }
        self.give_up(node, id, roles);
    }

    /// Ends a claim, and takes back its offers.
    fn end(&mut self, node: &mut Node, id: ClaimId, why: ClaimError) {
        let Some(claim) = self.claims.get_mut(&id).filter(|claim| claim.end.is_none()) else { return };
        (claim.end, claim.waits_until) = (Some(why), None);
        self.give_up(node, id, &self.leases(id, |_, lease| lease.until.is_none()));
    }

    /// Gives these turns of a claim up, and forgets the claim if it neither waits nor works.
    //= docs/protocol.md#cl-7
    fn give_up(&mut self, node: &mut Node, id: ClaimId, roles: &[String]) {
        let Some(claim) = self.claims.get_mut(&id) else { return };
        let name = claim.request.name.clone();
        let queue = self.queues.get_mut(&name).expect("a queue lasts as long as its claims");
        let (cause, is_orphaned) = (claim.cause(), claim.is_lost && claim.request.is_job());
        for (role, lease) in roles.iter().filter_map(|role| Some((role, claim.leases.remove(role)?))) {
            queue.holders.remove(role);
            node.handle_role_command(role, RoleCommand::GiveUp(lease.token));
            node.turns_mut().blame(role, lease.token, cause);
        }
        self.dirty.insert(name.clone());
        if claim.is_waiting() || !claim.leases.is_empty() {
            queue.rerank(node, &self.claims, &name);
            return self.announce(id);
        }
        let end = claim.end.take().or(Some(ClaimError::Expired));
        self.sessions.note(id, end.clone());
        self.updates.insert(id, end);
        self.timers.remove(&(claim.timer, id));
        self.attempts.remove(&id);
        self.claims.remove(&id);
        queue.claims.retain(|other| *other != id);
        queue.rerank(node, &self.claims, &name);
        if queue.claims.is_empty() {
            self.own_roles -= usize::from(queue.is_own_role);
            self.queues.remove(&name);
            node.handle_role_command(&name, RoleCommand::Quit);
            if is_orphaned {
                node.turns_mut().orphan(&name);
            }
        }
    }

    /// The roles of those leases of a claim that `pick` selects.
    fn leases(&self, id: ClaimId, pick: impl Fn(&str, &ClientLease) -> bool) -> Vec<String> {
        let picked = self.claims[&id].leases.iter().filter(|(role, lease)| pick(role, lease));
        picked.map(|(role, _)| role.clone()).collect()
    }

    /// Notes that a claim has changed.
    fn announce(&mut self, id: ClaimId) {
        self.claims.entry(id).and_modify(|claim| claim.version += 1);
        self.updates.insert(id, None);
        self.sessions.note(id, None);
        self.arm(id);
    }

    /// Sets the timer of a claim.
    fn arm(&mut self, id: ClaimId) {
        let Some(claim) = self.claims.get_mut(&id) else { return };
        self.timers.remove(&(claim.timer, id));
        claim.timer = self.attempts.get(&id).map_or_else(|| claim.deadline(), |attempt| attempt.deadline);
        if claim.timer < Timestamp::FAR_FUTURE {
            self.timers.insert((claim.timer, id));
        }
    }
}

#[cfg(test)]
mod tests;
