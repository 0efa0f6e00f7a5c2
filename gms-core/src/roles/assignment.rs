//! Decides who owns each role in the next view.
//!
//! The proposer of a view change runs this and puts the result into the change, so builds with
//! different rules still agree. Its input is the members' records (their entries in the view),
//! which list their role requests.
//!
//! Each role first gets a [`Fate`]: it stays, opens or is blocked. Open roles go to the best
//! candidate. Finally, owners with too many shards or scheduled jobs are asked to hand some over.
//!
//! The hard case is an owner that loses a role but may still be working in its turn (its term of
//! ownership). The role is then blocked, with no owner, until that work has certainly stopped.
//!
//! A role is a *job*, a lock, or a *shard*: one of a group of numbered roles. Its *candidates* are
//! the programs that request it. A turn is identified by its fencing token.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::facts::Facts;
use crate::member::{Member, MemberId};
use crate::model::roles::request::{ROLES_MAX, shard_of};
use crate::model::roles::scope::Scope;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::roles::requests::RequestTable;
use crate::view::roles::table::{Move, Owner, RoleChange, RoleRow, shard_count};
use crate::view::{Change, ViewId};

use super::absence::is_heard;
use super::loads::{HeldRole, Loads, even_out};
use super::ranking::{Merit, Ranking};
use super::spread::{Spread, Spreading};
use super::stopped::has_stopped;
use super::tracker::RoleTracker;

/// What a view change does to a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    /// It stays as it is.
    Stays,
    /// Its last owner has stopped: a candidate may have it.
    Open,
    /// Its owner loses it, but may still be at work.
    Blocked,
}

/// How good a member is for an open role. The smallest wins, field by field.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    priority: Reverse<Option<Merit>>,
    /// Its crontab has missed an edit, so it may have an old command.
    is_stale: bool,
    /// It has flapped recently, so it may soon lose the role again.
    is_damped: bool,
    /// How many shards of the role's group it has. The last owner has just lost one, so the shard
    /// usually stays with its data.
    shards: usize,
    /// A program that fails on the last owner may do better elsewhere.
    was_owner: bool,
    /// The role urgently needs an owner, and this member is not the proposer. The proposer can be
    /// sure only of its own links, so it prefers itself.
    may_fail: bool,
    roles: usize,
    /// The member that gave the role up longest ago comes first, so that each gets a try.
    given_up: Option<Token>,
}

/// The role changes that go with a view change.
#[derive(Default)]
pub(super) struct Assignment {
    pub(super) changes: Vec<RoleChange>,
    /// Whether a scheduled job would move to a host with fewer jobs, if it were idle.
    pub(super) is_uneven: bool,
}

/// The owners of the next view, before any balancing.
#[derive(Default)]
struct Draft<'n> {
    changes: BTreeMap<&'n str, RoleChange>,
    loads: Loads<'n>,
    /// The shards that keep their owner, by group.
    shards: SmallMap<&'n str, Vec<HeldRole<'n>>>,
    /// The groups that have a blocked shard.
    blocked_groups: BTreeSet<&'n str>,
    /// The scheduled jobs that keep their owner.
    scheduled: Vec<HeldRole<'n>>,
}

/// Assigns all roles for `change`. `moves` are the handovers that operators have requested.
//= docs/protocol.md#ro-1
pub(super) fn assign(facts: &Facts, change: &Change, tracker: &RoleTracker, moves: &[Move]) -> Assignment {
    if !facts.view.has_roles() && change.updated.iter().all(|m| m.roles.is_empty()) {
        return Assignment::default();
    }
    let requests = facts.view.requests_after(change);
    let scope = Scope::All;
    let next = Assigner::new(facts, change, &requests, tracker, &scope);
    let new = next.new_roles();
    let Draft { mut changes, mut loads, shards, blocked_groups, scheduled } =
        next.draft(&new, Loads::new(&next.records, &requests), moves);
    // Don't rebalance a group with blocked shards. Assigning those may even it out anyway.
    for group in next.counts.keys().filter(|group| !blocked_groups.contains(*group)) {
        let candidates: Vec<&Member> =
            next.records.iter().copied().filter(|m| next.shares(m, group)).collect();
        let held = shards.get(group).map_or(&[][..], Vec::as_slice);
        changes.extend(even_out(group, &candidates, held, &mut loads));
    }
    let mut is_uneven = false;
    // The loads omit jobs that get an owner in this change, so rebalance only if there are none.
    if changes.values().all(|change| change.owner.is_none() || !next.rankings.contains_key(&*change.role)) {
        let spread = next.spread(&scheduled);
        is_uneven = spread.is_uneven;
        changes.extend(spread.moves.into_iter().map(|(job, to)| (job, RoleChange::to(job, Some(to)))));
    }
    Assignment { changes: changes.into_values().collect(), is_uneven }
}

/// Assigns the roles in `scope`. Returns `None` if one changes that is not merely a lock, because
/// only a lock's owner does not depend on the members' loads.
pub(super) fn assign_locks(
    facts: &Facts,
    change: &Change,
    tracker: &RoleTracker,
    scope: &Scope,
) -> Option<Vec<RoleChange>> {
    let requests = facts.view.requests_after(change);
    let next = Assigner::new(facts, change, &requests, tracker, scope);
    let new = next.new_roles();
    let changes = next.draft(&new, Loads::default(), &[]).changes;
    let is_job = |name: &&str| facts.view.is_job(name) || facts.view.remembered_job(name).is_some();
    if changes.keys().any(is_job) { None } else { Some(changes.into_values().collect()) }
}

/// The roles in `scope` that `change` would take from their owners, or give to a candidate.
pub(crate) fn waiting_roles(
    facts: &Facts,
    change: &Change,
    tracker: &RoleTracker,
    scope: &Scope,
) -> Vec<String> {
    if !facts.view.has_roles() {
        return Vec::new();
    }
    let requests = facts.view.requests_after(change);
    let next = Assigner::new(facts, change, &requests, tracker, scope);
    let new = next.new_roles();
    let waits = |name: &&String| match next.fate(name) {
        Fate::Stays => false,
        Fate::Open => next.records.iter().any(|m| next.suits(m, name) && next.is_able(m)),
        Fate::Blocked => true,
    };
    facts.view.roles_in(scope).map(|role| &role.name).chain(&new).filter(waits).cloned().collect()
}

/// Whether a requested role has no working owner. Unlike in [`waiting_roles`], the requesting
/// member may be isolated.
pub(crate) fn has_idle_role(
    facts: &Facts,
    change: &Change,
    tracker: &RoleTracker,
    condemned: &[MemberId],
) -> bool {
    let requests = facts.view.requests_after(change);
    let scope = Scope::All;
    let next = Assigner::new(facts, change, &requests, tracker, &scope);
    let new = next.new_roles();
    let mut names = facts.view.each_role().map(|role| &role.name).chain(&new);
    // Also count owners that the caller judges unable to work (`condemned`), as too few voters
    // may be left to report their absence.
    let is_orphan = |name| {
        facts.view.role(name).and_then(RoleRow::member).is_some_and(|owner| condemned.contains(&owner))
    };
    let is_idle = |name| next.fate(name) != Fate::Stays || is_orphan(name);
    names.any(|name| is_idle(name) && next.records.iter().any(|m| next.would_take(m, name)))
}

/// The inputs of an assignment: the remaining members' records, and each group's shard count.
/// Joiners are left out, because they have no view yet.
struct Assigner<'a> {
    facts: &'a Facts,
    change: &'a Change,
    tracker: &'a RoleTracker,
    /// The roles that it may be asked about.
    scope: &'a Scope,
    records: Vec<&'a Member>,
    requests: &'a RequestTable,
    counts: SmallMap<&'a str, u16>,
    rankings: SmallMap<&'a str, Ranking<'a>>,
    stale_versions: OnceCell<BTreeSet<(u32, u32)>>,
}

impl<'a> Assigner<'a> {
    fn new(
        facts: &'a Facts,
        change: &'a Change,
        requests: &'a RequestTable,
        tracker: &'a RoleTracker,
        scope: &'a Scope,
    ) -> Self {
        let records: Vec<&Member> =
            facts.view.records().filter_map(|m| facts.view.member_after(change, &m.id)).collect();
        let role_requests = records.iter().copied().flat_map(Member::group_requests);
        let groups: BTreeSet<&str> = role_requests.map(|request| request.role.as_str()).collect();
        let count = |group| Some((group, shard_count(&facts.view, records.iter().copied(), group)?));
        let counts = groups.into_iter().filter_map(count).collect();
        let rankings = Ranking::all(&facts.view, &records, requests, scope, facts.schedule_clock_ms());
        let stale_versions = OnceCell::new();
        Self { facts, change, tracker, scope, records, requests, counts, rankings, stale_versions }
    }

    /// Decides the fate of the roles in the scope and of the `new` ones, and gives the open ones an owner.
    fn draft<'n>(&'n self, new: &'n BTreeSet<String>, loads: Loads<'n>, moves: &[Move]) -> Draft<'n> {
        let view = &self.facts.view;
        let mut draft = Draft { loads, ..Draft::default() };
        let mut open = Vec::new();
        let known = view.roles_in(self.scope).map(|role| role.name.as_str());
        for name in known.chain(new.iter().map(String::as_str)) {
            let group = shard_of(name).map(|(group, _)| group);
            match self.fate(name) {
                Fate::Stays => {
                    let Some(role) = view.role(name) else { continue };
                    let Some(owner) = role.member() else {
                        draft.blocked_groups.extend(group);
                        continue;
                    };
                    let to = self.successor(role, moves).or_else(|| self.challenger(name, owner));
                    if to != role.to {
                        draft.changes.insert(name, RoleChange::to(name, to));
                    }
                    draft.loads.add(name, to.unwrap_or(owner));
                    let kept = HeldRole { role: name, owner, since: role.since, to };
                    draft.scheduled.extend(self.rankings.get(name).and_then(|it| it.schedule).map(|_| kept));
                    if let Some(group) = group {
                        draft.shards.entry(group).or_default().push(kept);
                    }
                }
                Fate::Blocked => {
                    draft.blocked_groups.extend(group);
                    draft.changes.insert(name, RoleChange::owner(name, Owner::Blocked));
                }
                Fate::Open => open.push(name),
            }
        }
        for name in open {
            if let Some(owner) = self.choose(&draft.loads, moves, name) {
                draft.loads.add(name, owner);
                draft.changes.insert(name, RoleChange::owner(name, Owner::Member(owner)));
            } else if view.role(name).is_some_and(|role| role.owner != Owner::Free || self.is_abandoned(name))
            {
                draft.changes.insert(name, RoleChange::owner(name, Owner::Free));
            }
        }
        draft
    }

    /// Whether the change withdraws the last request for a lock. A view drops unwanted roles only
    /// when some role changes, so the caller frees the lock again to trigger that.
    //= docs/protocol.md#ro-11
    fn is_abandoned(&self, name: &str) -> bool {
        self.records.iter().all(|m| m.cover(name).is_none()) && self.facts.view.is_lock(name)
    }

    /// Returns the requested roles in the scope that the view lacks, as many as fit.
    fn new_roles(&self) -> BTreeSet<String> {
        let view = &self.facts.view;
        let room = ROLES_MAX.saturating_sub(view.role_count());
        if let Some(names) = self.scope.names() {
            let is_requested =
                |name: &str| self.records.iter().any(|m| m.request_index((false, name)).is_some());
            let new = names.iter().filter(|name| view.role(name).is_none() && is_requested(name));
            return new.take(room).cloned().collect();
        }
        let mut new = BTreeSet::new();
        let single = self.records.iter().flat_map(|m| &m.roles).filter(|request| request.shards.is_none());
        new.extend(
            single.filter(|request| view.role(&request.role).is_none()).map(|request| request.role.clone()),
        );
        for (group, count) in &self.counts {
            if view.shards(group).filter(|(shard, _)| shard < count).count() < usize::from(*count) {
                let shards = (0..*count).map(|shard| format!("{group}/{shard}"));
                new.extend(shards.filter(|role| view.role(role).is_none()));
            }
        }
        new.into_iter().take(room).collect()
    }

    fn fate(&self, name: &str) -> Fate {
        let Self { facts, tracker, .. } = *self;
        // A view is settled once any member that missed it must have lost its lease.
        let opens = |since: ViewId| if tracker.is_settled(facts, since) { Fate::Open } else { Fate::Stays };
        let Some(role) = facts.view.role(name) else {
            // An earlier cluster may have had an owner, so the role counts as blocked since view 1.
            return opens(ViewId::NONE.next());
        };
        match role.owner {
            Owner::Free => Fate::Open,
            Owner::Blocked if tracker.deposed(name).is_some_and(|last| self.is_over(name, last)) => {
                Fate::Open
            }
            Owner::Blocked => opens(role.since),
            Owner::Member(owner) if self.is_over(name, (owner, facts.view.turn_token(role))) => Fate::Open,
            Owner::Member(owner) => match facts.view.member_after(self.change, &owner) {
                Some(record) if !tracker.is_absent(facts, record, role) => Fate::Stays,
                Some(_) | None => Fate::Blocked,
            },
        }
    }

    /// Whether the work of a turn has stopped for certain.
    fn is_over(&self, name: &str, (owner, turn): (MemberId, Token)) -> bool {
        //= docs/protocol.md#ro-16
        let is_released = self.tracker.is_released(name, turn);
        match self.facts.view.member_after(self.change, &owner) {
            // An owner that still has the role also receives the client's release, and gives the
            // turn up itself.
            Some(record) => {
                record.has_given_up(name, turn) || is_released && self.tracker.deposed(name).is_some()
            }
            None => is_released || has_stopped(self.facts, self.change, (owner, name, turn)),
        }
    }

    /// Whether `member` could start working now, as far as the proposer knows.
    //= docs/protocol.md#ro-2
    fn is_able(&self, member: &Member) -> bool {
        let Self { facts, tracker, .. } = *self;
        // A member is deaf if it has acknowledged no recent datagram. It could still get a lease
        // over a stream, but would lose it after one member timeout.
        let deaf_after = facts.timing().reaction_time() * 4;
        let is_deaf = |id: &MemberId| {
            let acked = facts.contacts.get(id).and_then(|record| record.acked(|_| true));
            acked.is_some_and(|sent| facts.now.since(sent) > deaf_after)
        };
        if facts.is_me(&member.id) {
            let renews = |id: &MemberId| facts.is_me(id) || is_heard(facts, id, deaf_after) && !is_deaf(id);
            return !facts.isolated && !facts.sick && facts.view.is_majority(renews);
        }
        facts.contacts.get(&member.id).is_some_and(|record| {
            let flags = record.flags();
            let is_mute = !record.is_heard(facts.now, facts.timing().short_silence());
            // A member that has just joined may also be silent or report `isolated`. So those signs
            // count only if there has been real contact with it before.
            let has_lost_contact = (flags.isolated || is_mute) && record.real_last_contact().is_some();
            record.is_in_contact(facts.now, facts.timing().short_silence())
                && !(has_lost_contact || is_deaf(&member.id) || flags.sick || flags.leaving)
                && record.newest_view() >= tracker.expected(facts)
                && !tracker.absences.is_outdated(member)
        })
    }

    /// Returns the target of the role's planned handover, if that member would still take it.
    //= docs/protocol.md#ro-8
    fn successor(&self, role: &RoleRow, moves: &[Move]) -> Option<MemberId> {
        let requested = moves.iter().find(|wanted| wanted.role == role.name).map(|wanted| wanted.to);
        requested.or(role.to).filter(|to| {
            self.facts.view.member_after(self.change, to).is_some_and(|m| self.suits(m, &role.name))
        })
    }

    /// Returns the best member that preempts `owner`. The oldest wins a tie.
    fn challenger(&self, role: &str, owner: MemberId) -> Option<MemberId> {
        let able = self.rankings.get(role)?.challengers(owner).filter(|(id, _)| {
            self.facts
                .view
                .member_after(self.change, id)
                .is_some_and(|m| self.suits(m, role) && self.is_able(m))
        });
        able.rev().max_by_key(|(_, priority)| *priority).map(|(id, _)| id)
    }

    /// Picks the owner of an open role: the handover's target if it is a candidate, or else the
    /// member with the smallest [`Preference`].
    //= docs/protocol.md#ro-3
    //= docs/protocol.md#ro-9
    fn choose(&self, loads: &Loads<'_>, moves: &[Move], name: &str) -> Option<MemberId> {
        let role = self.facts.view.role(name);
        let last = role.and_then(RoleRow::member).or_else(|| Some(self.tracker.deposed(name)?.0));
        let candidates = || self.records.iter().filter(|m| self.suits(m, name) && self.is_able(m));
        let chosen = role.and_then(|role| self.successor(role, moves));
        if let Some(chosen) = chosen.filter(|chosen| candidates().any(|m| m.id == *chosen)) {
            return Some(chosen);
        }
        let given_up = |m: &Member| m.request_index((false, name)).map(|index| m.roles[index].done);
        //= docs/protocol.md#ro-11
        if self.records.iter().any(|m| m.kind_of(name).is_lock) {
            // If a job has the lock's name, only its highest-priority candidates join the lock's
            // queue.
            let is_job = |m: &Member| m.job_index(name).is_some();
            let best = candidates().filter(|m| is_job(m)).map(|m| self.priority(m, name)).max();
            let queue = candidates().filter(|m| !is_job(m) || Some(self.priority(m, name)) == best);
            // Go by waiting time. By load, a member with many roles would never get a busy lock.
            return queue.min_by_key(|m| (last == Some(m.id), given_up(m))).map(|m| m.id);
        }
        // After a long wait, no time is left to try a member whose links may be cut. The proposer
        // is sure to get the view.
        let waited = self.tracker.waiting_since().map(|since| self.facts.now.since(since));
        // The same holds if other members' leases may depend on a voter that this change removes.
        // A dead voter has long stopped renewing them, but one behind a cut has not.
        let is_blocked = role.is_some_and(|role| role.owner == Owner::Blocked);
        let may_renew = |id: &MemberId| is_blocked || self.tracker.voters_behind_cuts.contains(id);
        let is_shaky =
            self.facts.view.voters().any(|voter| self.change.evicts(&voter.id) && may_renew(&voter.id));
        let is_late = last.is_some() && (is_shaky || waited > Some(self.facts.timing().reaction_time()));
        let preference = |m: &Member| {
            let (shards, roles) = loads.of(name, m.id);
            Preference {
                //= docs/protocol.md#ro-14
                priority: Reverse(self.priority(m, name)),
                is_stale: self.is_stale(m, name),
                is_damped: m.is_damped(),
                shards,
                was_owner: last == Some(m.id),
                may_fail: is_late && !self.facts.is_me(&m.id),
                roles,
                given_up: given_up(m),
            }
        };
        // A hash breaks ties, so that a role tends to come back to the same member.
        let best = candidates().min_by(|one, other| {
            let by_hash = || rank(name, &other.name).cmp(&rank(name, &one.name));
            preference(one).cmp(&preference(other)).then_with(by_hash)
        });
        best.map(|m| m.id)
    }

    fn is_stale(&self, member: &Member, role: &str) -> bool {
        let first =
            member.job_index(role).and_then(|index| self.requests.of(&member.id).candidates(index).first());
        let stale = || self.stale_versions.get_or_init(|| self.facts.view.stale_versions());
        let line = first.and_then(|candidacy| candidacy.report.crontab.as_ref());
        line.is_some_and(|line| stale().contains(&(line.crontab, line.version)))
    }

    fn spread<'j>(&self, jobs: &[HeldRole<'j>]) -> Spreading<'j> {
        let Self { facts, requests, tracker, .. } = *self;
        Spread { facts, records: &self.records, requests }.moves(jobs, |member, role| {
            let owner = facts.view.owner_record(role);
            owner.is_some_and(|owner| tracker.steadiness.is_steady(facts, &member.id, owner))
                && member.clock_error_ms().is_none()
                && self.suits(member, role)
                && self.is_able(member)
        })
    }

    /// Whether `member` would take `role`, and its schedule waits neither for the previous
    /// cluster's snapshots nor for the clocks.
    fn suits(&self, member: &Member, role: &str) -> bool {
        //= docs/protocol.md#sc-8
        let awaits_snapshots = self.tracker.restorer.awaits_snapshots(self.facts)
            && member.job_index(role).is_some_and(|index| member.is_scheduled_at(index));
        !awaits_snapshots
            && self.would_take(member, role)
            && !(member.job_index(role).is_some() && self.awaits_clocks(role))
    }

    /// Whether a new schedule must wait until the voters' clocks agree. Starting it by a slow clock
    /// could repeat a finished run.
    //= docs/protocol.md#sc-12
    fn awaits_clocks(&self, role: &str) -> bool {
        let Some(schedule) = self.rankings.get(role).and_then(|ranking| ranking.schedule) else {
            return false;
        };
        let job_record = self.facts.view.job_record(role).filter(|job_record| job_record.progress.is_some());
        job_record.is_none_or(|job_record| job_record.schedule.as_deref() != Some(schedule))
            && self.facts.schedules_start_ms().is_none()
    }

    fn would_take(&self, member: &Member, role: &str) -> bool {
        let count = shard_of(role).and_then(|(group, _)| self.counts.get(group).copied());
        // A request releases all turns up to its `done` token. One left from an earlier cluster may
        // exceed this view's token, and would release each new turn at once, view after view.
        //= docs/protocol.md#ro-2
        let is_ahead =
            member.cover(role).is_some_and(|(index, _)| member.roles[index].done > self.facts.view.token());
        member.suits(role, count) && !is_ahead && self.priority(member, role).is_some()
    }

    /// `None` if the member has no eligible candidate.
    fn priority(&self, member: &Member, role: &str) -> Option<Merit> {
        let priority =
            self.rankings.get(role).map_or(Some(Merit::PLAIN), |ranking| ranking.priority(member, role));
        planted!(PrioritiesIgnored => return priority.map(|_| Merit::PLAIN));
        priority
    }

    /// Whether a member gets its share of a group.
    fn shares(&self, member: &Member, group: &str) -> bool {
        member.group_request(group).is_some()
            && !member.drains
            && member.agrees(group, self.counts.get(group).copied())
            && self.is_able(member)
    }
}

/// Rendezvous hashing: each member's rank for a role.
fn rank(role: &str, member: &str) -> [u8; 32] {
    planted!(NextBuild => return *blake3::hash(member.as_bytes()).as_bytes());
    let mut hasher = blake3::Hasher::new();
    hasher.update(&(role.len() as u64).to_be_bytes()).update(role.as_bytes()).update(member.as_bytes());
    *hasher.finalize().as_bytes()
}

#[cfg(test)]
mod tests;
