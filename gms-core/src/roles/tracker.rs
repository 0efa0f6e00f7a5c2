//! Keeps the history that a member needs to assign roles, in case it has to propose a view.
//!
//! A *role* is named work that one member owns at a time, for a *turn* with its own fencing token.
//! If an owner loses a role but may still be working, the role is *blocked* until the owner's lease
//! has expired. That takes the removal silence (R, 1.25 member timeouts).
//!
//! A view shows only the present. So the tracker records when this member installed each view, who
//! lost each role, and which client programs have reported that they stopped. It also schedules a
//! recheck when time alone may free a role.
//!
//! It also collects the roles that the next recheck and the next [plan](super::plan()) must look at.
//!
//! A member that skipped a view can't know a blocked role's last owner, so it waits the full time.

use std::time::Duration;

use crate::facts::Facts;
use crate::member::{Member, MemberId};
use crate::model::roles::job::JobUpdate;
use crate::model::roles::scope::Scope;
use crate::model::roles::secret::{StoppedTurn, TurnKey};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::time::Timestamp;
use crate::view::roles::table::{Owner, RoleRow};
use crate::view::{Change, Digest, View, ViewId};

use super::absence::{Absences, is_heard};
use super::restore::Restorer;
use super::spread::Steadiness;

/// What one member remembers about the roles.
#[derive(Debug, Default)]
pub(crate) struct RoleTracker {
    pub(crate) absences: Absences,
    pub(crate) restorer: Restorer,
    pub(super) steadiness: Steadiness,
    /// The voters that other members hear, and this one does not.
    pub(crate) voters_behind_cuts: Vec<MemberId>,
    /// When the recent views were installed, oldest first.
    recent: Vec<(ViewId, Timestamp)>,
    /// The newest view that was installed R ago or earlier.
    settled: ViewId,
    /// For blocked roles: the last owner and its turn, if this member saw the change.
    deposed: SmallMap<String, LastTurn>,
    /// For each role, the newest turn whose client has said that it has stopped.
    released: SmallMap<String, Token>,
    /// For each member that was isolated: its turns up to this view have ended. They stay ended
    /// when contact returns.
    lapsed: SmallMap<MemberId, ViewId>,
    /// Since when each role has waited for a change.
    waiting: SmallMap<String, Timestamp>,
    /// The earliest time in `waiting`, or when this member voted for the next view, if earlier.
    waiting_since: Option<Timestamp>,
    /// When to recheck, if the next heartbeat may be too late.
    recheck_at: Option<Timestamp>,
    is_due: bool,
    /// When to recheck all roles, if a view has brought the round of heartbeats forward that would have.
    recheck_all_at: Option<Timestamp>,
    /// The roles that views have touched since the last recheck, and those that time may soon change.
    unchecked: Scope,
    /// The roles that were rechecked since the last plan.
    unplanned: Scope,
    /// The result of the last plan.
    planned: Planned,
}

/// What a plan of the roles leaves for the next one.
#[derive(Debug, Default)]
pub(crate) struct Planned {
    /// If the plan changes a role: the digest of its view, and the roles that it has looked at.
    pub(super) proposal: Option<(Digest, Scope)>,
    /// Whether scheduled jobs were spread unevenly, as of the last plan of all roles.
    pub(super) is_uneven: bool,
}

#[derive(Clone, Copy, Debug)]
struct LastTurn {
    owner: MemberId,
    token: Token,
    /// Verifies a client's release. It is copied here, because the owner may leave the view.
    key: Option<TurnKey>,
}

impl LastTurn {
    fn of(view: &View, role: &RoleRow) -> Option<Self> {
        let owner = role.member()?;
        Some(Self {
            owner,
            token: view.turn_token(role),
            key: view.member(&owner).and_then(Member::extension),
        })
    }
}

impl RoleTracker {
    /// Notes that a view has taken the place of `old`, or is the first.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, old: Option<&View>) {
        let view = &facts.view;
        self.restorer.handle_view_installed(facts);
        // Only voters recheck and plan, so others need not compare the views.
        let old_as_voter = old.filter(|_| view.is_voter(&facts.me.id));
        let touched = old_as_voter.map_or(Scope::All, |old| view.touched_since(old));
        if touched == Scope::All {
            self.steadiness.follow(facts);
        }
        self.unchecked.merge(&touched);
        // If another change has won, the work of our proposal is still to be done.
        if let Some((_, scope)) = self.planned.proposal.take().filter(|(digest, _)| *digest != view.digest())
        {
            self.unplanned.merge(&scope);
        }
        let r = facts.timing().removal_silence();
        let settled = self.recent.iter().take_while(|(_, at)| facts.now.since(*at) >= r).count();
        self.settled = self.recent.drain(..settled).map(|(id, _)| id).next_back().unwrap_or(self.settled);
        self.recent.push((view.id(), facts.now));
        let known = std::mem::take(&mut self.deposed);
        // A view that this member skipped may have named another owner.
        if let Some(old) = old.filter(|old| old.id().next() == view.id()) {
            for role in view.blocked_roles().filter_map(|role| old.role(&role.name)) {
                if let Some(last) = LastTurn::of(old, role).or_else(|| known.get(&role.name).copied()) {
                    self.deposed.insert(role.name.clone(), last);
                }
            }
        }
        self.released.retain(|role, _| view.role(role).is_some());
        self.lapsed.retain(|id, _| view.contains(id));
        // Keep the waiting time of a role that this view leaves unchanged. Other roles and locks
        // may cause many views.
        //= docs/protocol.md#st-8
        self.waiting.retain(|name, _| old.is_some_and(|old| old.role(name) == view.role(name)));
        // The next recheck finds out whether they still wait.
        self.waiting_since = None;
        self.is_due = view.has_roles();
        self.recheck_at = (self.is_due && view.is_voter(&facts.me.id)).then_some(facts.now);
    }

    /// Stores the clients' releases that carry the secret of a role's last turn.
    //= docs/protocol.md#ro-16
    pub(crate) fn handle_stopped(&mut self, facts: &Facts, turns: &[StoppedTurn]) {
        for turn in turns {
            let owned = facts.view.role(&turn.role).and_then(|role| LastTurn::of(&facts.view, role));
            let Some(last) = owned.or_else(|| self.deposed.get(&turn.role).copied()) else { continue };
            if last.token == turn.token
                && self.released.get(&turn.role) != Some(&turn.token)
                && last.key.is_some_and(|key| key.verifies(turn))
            {
                self.released.insert(turn.role.clone(), turn.token);
                self.recheck_now(facts);
            }
        }
    }

    /// Whether the client of this turn has said that it has stopped.
    pub(super) fn is_released(&self, role: &str, turn: Token) -> bool {
        planted!(WordOutlivesTurn => return self.released.contains_key(role));
        self.released.get(role) == Some(&turn)
    }

    /// Notes that `member` reports itself cut off from the majority, in the view `shown`.
    pub(crate) fn handle_isolated(&mut self, facts: &Facts, member: MemberId, shown: ViewId) {
        // Ignore turns that started in very recent views: a new owner may be about to get its lease.
        self.lapsed.insert(member, shown.min(self.expected(facts)));
    }

    /// Keeps the next recheck of all roles at `planned`, although a view brings that round of heartbeats forward.
    ///
    /// A busy lock makes hundreds of views a second, and each would cost a pass over all jobs.
    //= docs/protocol.md#ro-1
    pub(crate) fn keep_pace(&mut self, facts: &Facts, planned: Timestamp) {
        if facts.view.has_roles() && facts.view.is_voter(&facts.me.id) {
            self.recheck_all_at.get_or_insert(planned);
        }
    }

    /// Returns whether a recheck is due. Once in each heartbeat interval it covers all roles, as time may have
    /// changed any of them. `beats` says that a round of heartbeats is due.
    pub(crate) fn handle_timeout(&mut self, now: Timestamp, beats: bool) -> bool {
        let covers_all = self.recheck_all_at.map_or(beats, |at| at <= now);
        if covers_all {
            self.recheck_all_at = None;
            self.unchecked = Scope::All;
        }
        covers_all || beats || self.recheck_at.is_some_and(|at| at <= now)
    }

    /// Returns the roles to recheck, if `change` has the records that members have asked for.
    pub(crate) fn scope_of_recheck(&self, facts: &Facts, change: &Change) -> Scope {
        let mut scope = self.unchecked.clone();
        if scope != Scope::All {
            scope.merge(&facts.view.touched_by(change));
        }
        scope
    }

    /// Returns the roles to plan for `change`.
    pub(super) fn scope_of_plan(&self, facts: &Facts, change: &Change) -> Scope {
        let mut scope = self.scope_of_recheck(facts, change);
        scope.merge(&self.unplanned);
        if let Some((_, proposed)) = &self.planned.proposal {
            scope.merge(proposed);
        }
        scope
    }

    pub(crate) fn handle_planned(&mut self, planned: Planned) {
        self.unplanned = Scope::NONE;
        self.planned = planned;
    }

    pub(super) const fn is_uneven(&self) -> bool {
        self.planned.is_uneven
    }

    /// Notes which roles in `scope` are `waiting` for the next view. `voted_at` says when this member
    /// voted for a change.
    pub(crate) fn recheck(
        &mut self,
        facts: &Facts,
        scope: &Scope,
        waiting: Vec<String>,
        voted_at: Option<Timestamp>,
    ) {
        self.unplanned.merge(scope);
        self.is_due = facts.view.has_roles();
        let known = std::mem::take(&mut self.waiting);
        if !self.is_due {
            return;
        }
        let since = |name: &String| known.get(name).copied().unwrap_or(facts.now);
        let waiting = waiting.into_iter().map(|name| (since(&name), name));
        self.waiting = waiting.map(|(since, name)| (name, since)).collect();
        // Once a voter has voted for a change, it renews the leases of only those owners that voted
        // for it too. Others lose their leases if the view stays undecided, so that is urgent too.
        self.waiting_since = self.waiting.values().copied().chain(voted_at).min();
        self.unchecked = self.roles_in_doubt(facts, scope);
        let is_calm = self.waiting_since.is_none() && self.unchecked == Scope::NONE;
        let next_slot_due = self.watch_proposed_runs(facts, scope);
        // A recheck that was planned for a scheduled run may be a whole member timeout away.
        let latest = facts.now + facts.timing().request_interval();
        let planned = self.recheck_at.filter(|at| *at > facts.now);
        let soon = (!is_calm).then(|| planned.map_or(latest, |at| at.min(latest)));
        self.recheck_at = soon.into_iter().chain(next_slot_due).chain(self.next_unblocking(facts)).min();
    }

    /// Returns the roles in `scope` that wait, or that time alone may soon change. Trouble with a job
    /// may spread to others, so only locks are named.
    fn roles_in_doubt(&self, facts: &Facts, scope: &Scope) -> Scope {
        if !self.is_settled(facts, ViewId::NONE.next()) {
            return Scope::All;
        }
        let mut in_doubt = Scope::NONE;
        let uneasy = facts.view.roles_in(scope).filter(|role| !is_calm(facts, role)).map(|role| &role.name);
        for name in uneasy.chain(self.waiting.keys()) {
            if facts.view.is_job(name) {
                return Scope::All;
            }
            in_doubt.add(name);
        }
        in_doubt
    }

    /// Keeps the jobs in `scope` marked whose owner waits for a run. Returns when the first of these
    /// comes due, at most one member timeout from now.
    fn watch_proposed_runs(&mut self, facts: &Facts, scope: &Scope) -> Option<Timestamp> {
        let view = &facts.view;
        let mut updates: Vec<(&String, &JobUpdate)> = Vec::new();
        if let Some(names) = scope.names() {
            for job in names.iter().filter(|name| view.remembered_job(name).is_some()) {
                updates.extend(view.requests().updates_of(job).map(|(_, update)| (job, update)));
            }
        } else {
            updates.extend(view.requests().all_updates());
        }
        let now_ms = facts.schedule_clock_ms();
        let mut waits = Vec::new();
        for (job, update) in updates {
            let Some(entry) = update.entry else { continue };
            let Some(due_ms) = entry.action.due_ms() else { continue };
            let wait_ms = due_ms.saturating_sub(now_ms);
            // A run that is due may still wait, for example for another version of its line.
            let progress = view.job_record(job).and_then(|job_record| job_record.progress);
            if wait_ms > 0 || progress.is_some_and(|it| it.version == entry.after) {
                self.unchecked.add(job);
            }
            waits.extend((wait_ms > 0).then(|| Duration::from_millis(wait_ms)));
        }
        Some(facts.now + waits.into_iter().min()?.min(facts.timing().member_timeout))
    }

    /// Returns when the next blocked role has waited R. The periodic recheck alone would be late.
    fn next_unblocking(&self, facts: &Facts) -> Option<Timestamp> {
        let since = facts
            .view
            .blocked_roles()
            .map(|role| role.since)
            .filter(|it| !self.is_settled(facts, *it))
            .min()?;
        let (_, installed_at) = self.recent.iter().find(|(view, _)| *view >= since)?;
        Some(*installed_at + facts.timing().removal_silence())
    }

    /// Schedules an immediate recheck of all roles, if this member is a voter and the view has any.
    pub(crate) fn recheck_now(&mut self, facts: &Facts) {
        self.unchecked = Scope::All;
        if facts.view.has_roles() && facts.view.is_voter(&facts.me.id) {
            self.recheck_at = Some(facts.now);
        }
    }

    /// When to call [`RoleTracker::recheck`] between two heartbeats.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.recheck_at.into_iter().chain(self.recheck_all_at).min()
    }

    /// Since when a role has waited for the next view, as of the last recheck.
    pub(crate) const fn waiting_since(&self) -> Option<Timestamp> {
        self.waiting_since
    }

    /// Whether the proposer should check if roles need another owner.
    pub(crate) const fn is_due(&self) -> bool {
        self.is_due
    }

    /// Makes the proposer check whether the previous cluster's schedules can be restored.
    pub(crate) const fn recheck_snapshots(&mut self) {
        self.is_due |= self.restorer.is_restoring();
    }

    /// Notes that the proposer has checked the roles.
    pub(crate) const fn rechecked(&mut self) {
        self.is_due = false;
    }

    /// Whether `view`, or a later one, was installed here at least R ago. A member that still lacks
    /// it has lost its lease.
    //= docs/protocol.md#ro-6
    pub(super) fn is_settled(&self, facts: &Facts, view: ViewId) -> bool {
        view <= self.installed_ago(facts, facts.timing().removal_silence())
    }

    /// Who had a blocked role last, and in which turn.
    pub(super) fn deposed(&self, role: &str) -> Option<(MemberId, Token)> {
        self.deposed.get(role).map(|last| (last.owner, last.token))
    }

    /// Whether the owner of `role` can't be working on it.
    //= docs/protocol.md#ro-7
    pub(super) fn is_absent(&self, facts: &Facts, owner: &Member, role: &RoleRow) -> bool {
        let since = role.since;
        let has_lapsed = self.lapsed.get(&owner.id).is_some_and(|view| since <= *view);
        let is_behind = facts.contacts.get(&owner.id).is_some_and(|record| {
            record.newest_view() < since
                && since <= self.expected(facts)
                && record.is_heard(facts.now, time_to_follow(facts))
        });
        !facts.isolated
            && (has_lapsed
                || is_behind
                || self.absences.is_stuck(owner, &role.name)
                || self.absences.is_missed(facts, &owner.id))
    }

    /// Returns the newest view that every member with working links has confirmed by now.
    pub(super) fn expected(&self, facts: &Facts) -> ViewId {
        self.installed_ago(facts, time_to_follow(facts))
    }

    /// The newest view that was installed at least `span` ago, for spans up to R.
    fn installed_ago(&self, facts: &Facts, span: Duration) -> ViewId {
        let old = self.recent.partition_point(|(_, at)| facts.now.since(*at) >= span);
        self.recent[..old].last().map_or(self.settled, |(id, _)| *id)
    }
}

/// Returns the time that a member needs to learn of a view from a heartbeat, request it twice, and
/// confirm it.
fn time_to_follow(facts: &Facts) -> Duration {
    facts.timing().reaction_time() + facts.timing().member_timeout / 10
}

/// Whether time alone can't change anything about `role` soon.
fn is_calm(facts: &Facts, role: &RoleRow) -> bool {
    let Some(owner) = role.member() else { return role.owner == Owner::Free };
    let knows = facts.contacts.get(&owner).is_some_and(|record| record.newest_view() >= role.since);
    facts.is_me(&owner) || knows && is_heard(facts, &owner, facts.timing().member_timeout)
}

#[cfg(test)]
mod tests {
    use crate::model::roles::scope::Scope;
    use crate::roles::RoleRequest;
    use crate::roles::testing::Fixture;

    #[test]
    fn a_distant_slot_does_not_delay_a_waiting_role() {
        let mut test = Fixture::new(3, &RoleRequest::new("job"));
        let now = test.facts.now;
        test.tracker.recheck_at = Some(now + test.facts.timing().member_timeout);
        test.tracker.recheck(&test.facts, &Scope::All, Vec::new(), Some(now));
        assert_eq!(test.tracker.poll_timeout(), Some(now + test.facts.timing().request_interval()));
    }

    //= docs/protocol.md#ro-1
    #[test]
    fn views_keep_the_pace_of_full_rechecks() {
        let Fixture { facts, mut tracker, .. } = Fixture::new(3, &RoleRequest::new("job"));
        let interval = facts.timing().heartbeat_interval;
        let planned = facts.now + interval;
        tracker.recheck_at = None;
        tracker.unchecked = Scope::NONE;
        for early in [facts.now, facts.now + interval / 2] {
            tracker.keep_pace(&facts, early + interval);
            assert!(tracker.handle_timeout(early, true));
            assert_eq!(tracker.unchecked, Scope::NONE);
        }
        assert_eq!(tracker.poll_timeout(), Some(planned));
        assert!(tracker.handle_timeout(planned, false));
        assert_eq!(tracker.unchecked, Scope::All);
        assert_eq!(tracker.poll_timeout(), None, "without views, the heartbeats are the only timer");
    }
}
