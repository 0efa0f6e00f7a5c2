//! Brings this member's turns into line with its view and its lease.
//!
//! This runs after each vote, view and call of the application. With a thousand jobs, a pass over all
//! of them would cost more than the change itself. So a pass visits the roles that a view or a call has
//! touched, and those that are *watched* because time or a disk may change them.
//!
//! A role that a pass misses could keep a turn that has ended. So a new lease, or any view that is not
//! only about locks and runs, visits all roles. Debug builds also compare each pass with a full one.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::event::Event;
use crate::member::MemberId;
use crate::model::roles::job::{JobRecord, JobUpdate};
use crate::model::roles::request::RequestKind;
use crate::model::roles::scope::{COMPARED_MAX, Scope};
use crate::model::token::Token;
use crate::time::Timestamp;
use crate::view::View;

use super::{TurnFacts, Turns, Wanted, has_damped_owner, is_awaited, kind_of, request_name};

/// The facts of the last pass.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct LastPass {
    me: MemberId,
    view: Arc<View>,
    lease: Option<u64>,
}

impl Turns {
    /// Ends and starts turns to match the view and the lease. `facts` is `None` outside a view.
    pub(crate) fn follow(&mut self, now: Timestamp, facts: Option<TurnFacts<'_>>, events: &mut Vec<Event>) {
        let scope = self.start_pass(facts);
        let is_compared = cfg!(debug_assertions) && scope != Scope::All && self.roles.len() <= COMPARED_MAX;
        let unchanged = is_compared.then(|| (self.clone(), events.clone()));
        self.follow_scope(now, facts, &scope, events);
        if let Some((mut full, mut full_events)) = unchanged {
            full.follow_scope(now, facts, &Scope::All, &mut full_events);
            assert_eq!(
                (&self.roles, &self.requested, &*events),
                (&full.roles, &full.requested, &full_events)
            );
            assert_eq!((&self.updates, &self.changed), (&full.updates, &full.changed));
        }
        self.draft.stale.merge(&scope);
        self.visited.merge(&scope);
    }

    /// Takes the roles that passes have visited since the last call. It has all that a view has touched.
    pub(crate) const fn take_visited(&mut self) -> Scope {
        self.visited.take()
    }

    /// Returns the end time of each ended turn that the application has not given up, as of the last pass.
    pub(crate) fn ends(&self) -> impl Iterator<Item = Timestamp> {
        self.watched.iter().filter_map(|role| self.roles.get(role)?.turn?.ended)
    }

    /// When the application's candidates begin to preempt, as of the last pass.
    pub(crate) fn preemptions(&self) -> impl Iterator<Item = Timestamp> {
        self.watched.iter().filter_map(|role| self.requested.get(role)?.options.candidate.preempts_at())
    }

    /// Returns the roles that may have changed since the last pass.
    fn start_pass(&mut self, facts: Option<TurnFacts<'_>>) -> Scope {
        let mut scope = self.marked.take();
        let last = self.last_pass.take();
        let Some(facts) = facts else { return Scope::All };
        let lease = facts.lease.map(|lease| lease.number);
        self.last_pass = Some(LastPass { me: facts.me, view: Arc::clone(facts.view), lease });
        let Some(last) = last.filter(|last| last.me == facts.me && last.lease == lease) else {
            return Scope::All;
        };
        if !Arc::ptr_eq(&last.view, facts.view) {
            scope.merge(&facts.view.touched_since(&last.view));
        }
        self.watched.iter().for_each(|role| scope.add(role));
        facts
            .taken()
            .into_iter()
            .filter(|role| self.roles.contains_key(*role))
            .for_each(|role| scope.add(role));
        scope
    }

    fn follow_scope(
        &mut self,
        now: Timestamp,
        facts: Option<TurnFacts<'_>>,
        scope: &Scope,
        events: &mut Vec<Event>,
    ) {
        self.damping_ends.take_if(|end| now >= *end);
        let all: BTreeSet<String>;
        let roles = if let Some(names) = scope.names() {
            names
        } else {
            facts.iter().for_each(|facts| self.note_shards(facts));
            all = self.roles.keys().chain(self.updates.keys()).cloned().collect();
            &all
        };
        let taken = facts.as_ref().map(TurnFacts::taken).unwrap_or_default();
        let safe = facts.map_or(Token::NONE, |facts| facts.view.safe_revision());
        self.watched.clear();
        for role in roles {
            let is_taken = taken.contains(role.as_str());
            self.follow_turn(now, role, facts.filter(|_| !is_taken), safe, events);
            self.forget_if_unwanted(role, facts);
            self.count_standby(now, role, facts);
            self.follow_update(role, facts);
            // The vote may be for a change that is never decided.
            if is_taken || self.needs_watching(role, facts, safe) {
                self.watched.insert(role.clone());
            }
        }
    }

    /// Whether a role may change although no view or call touches it.
    fn needs_watching(&self, role: &str, facts: Option<TurnFacts<'_>>, safe: Token) -> bool {
        let wanted = self.roles.get(role);
        let has_ended = wanted.and_then(|it| it.turn).is_some_and(|turn| turn.ended.is_some());
        let may_preempt =
            self.requested.get(role).is_some_and(|it| it.options.candidate.preempt_after.is_some());
        let forgets = self.updates.get(role).is_some_and(|update| update.forget);
        let revision = || Some(facts?.view.job_record(role)?.progress?.revision);
        let awaits_disks = wanted.is_some() && safe != Token::MAX && revision() > Some(safe);
        has_ended || may_preempt || forgets || awaits_disks
    }

    /// Remembers the shards that this member owns now. What it has never owned takes no room.
    fn note_shards(&mut self, facts: &TurnFacts<'_>) {
        for (name, group) in self.groups.iter().filter(|(_, group)| !group.is_closed) {
            let shards = facts.view.shards(name);
            let mine = shards.filter(|(shard, role)| *shard < group.count && role.member() == Some(facts.me));
            for (_, role) in mine {
                match self.roles.get_mut(&role.name) {
                    Some(wanted) => wanted.is_wanted = true,
                    None => {
                        let wanted = Wanted { is_wanted: true, ..Wanted::default() };
                        self.roles.insert(role.name.clone(), wanted);
                    }
                }
            }
        }
    }

    /// Ends or starts the turn in one role. `facts` is `None` if this member can't own it.
    fn follow_turn(
        &mut self,
        now: Timestamp,
        role: &str,
        facts: Option<TurnFacts<'_>>,
        safe: Token,
        events: &mut Vec<Event>,
    ) {
        let Some(wanted) = self.roles.get_mut(role) else { return };
        let kind = || kind_of(&self.requested, request_name(&self.groups, role));
        let before = events.len();
        wanted.follow(now, (role, kind, self.requested.get(role)), facts, safe, events);
        let is_claimed =
            || self.requested.get(request_name(&self.groups, role)).is_some_and(|it| it.is_claimed);
        if events.len() > before && (kind() != RequestKind::default() || is_claimed()) {
            self.changed.insert(role.to_owned());
            if kind().is_lock {
                events.truncate(before);
            }
        }
    }

    /// Forgets an unwanted role that has left the view. If it returns, it has a newer token anyway.
    //= docs/protocol.md#ro-11
    fn forget_if_unwanted(&mut self, role: &str, facts: Option<TurnFacts<'_>>) {
        let is_unwanted =
            self.roles.get(role).is_some_and(|wanted| !wanted.is_wanted && wanted.turn.is_none());
        if is_unwanted && facts.is_none_or(|facts| facts.view.role(role).is_none()) {
            self.roles.remove(role);
        }
    }

    /// Updates the timer after which a candidate preempts the role's owner.
    fn count_standby(&mut self, now: Timestamp, role: &str, facts: Option<TurnFacts<'_>>) {
        let is_damped = self.is_damped(now);
        let candidate = self.requested.get_mut(role).map(|it| &mut it.options.candidate);
        let Some(candidate) = candidate.filter(|it| it.preempt_after.is_some()) else { return };
        let me = facts.and_then(|facts| facts.view.member(&facts.me));
        let is_able = facts.is_some_and(|facts| facts.lease.is_some()) && me.is_some_and(|me| !me.drains);
        let waits = self.roles.get(role).is_some_and(|wanted| wanted.turn.is_none());
        let may_challenge = !is_damped || facts.is_some_and(|facts| has_damped_owner(facts.view, role));
        candidate.count_standby(now, is_able && waits && may_challenge);
    }

    /// Drops the parts of a job update that the view has made obsolete.
    fn follow_update(&mut self, role: &str, facts: Option<TurnFacts<'_>>) {
        let Some(update) = self.updates.get_mut(role) else { return };
        let me = facts.and_then(|facts| facts.view.member(&facts.me));
        let Some((TurnFacts { view, .. }, me)) = facts.zip(me) else {
            // The last incarnation's record may have reached a view, and a command must not apply
            // twice.
            update.order = None;
            return;
        };
        // Keep an applied entry until the next one replaces it, or the turn ends. Removing it
        // would change this member's record, which takes another round of consensus.
        let turn = view.turn_of(&me.id, role);
        update.entry.take_if(|entry| Some(entry.turn) != turn && !is_awaited(view, role, entry));
        let sent_order = || view.requests().of(&me.id).updates().get(role)?.order;
        update.order.take_if(|order| Some(*order) == sent_order());
        update.order_given_in = update.order.and(update.order_given_in);
        update.ended.take_if(|(ended, _)| Some(*ended) != turn);
        let is_quitting = !self.requested.contains_key(role) && me.job_index(role).is_some();
        update.is_orphaned &= is_quitting;
        let withdrawn = (!self.requested.contains_key(role)).then_some(me.id);
        let is_late = |record: &JobRecord| record.orders.have_overtaken(update.forget_given_in, view.token());
        update.forget = update.forget
            && view.can_forget_without(role, withdrawn)
            && !view.job_record(role).is_some_and(is_late);
        update.forget_given_in = update.forget_given_in.filter(|_| update.forget);
        update.forgets_standbys = update.forgets_standbys && (is_quitting || view.has_lost_standbys(role));
        if *update == JobUpdate::default() {
            self.updates.remove(role);
        }
    }
}
