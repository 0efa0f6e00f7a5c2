//! Starts and ends this member's turns. A *turn* is one term of ownership of a role.
//!
//! Two members must never work in one role at once. So a turn starts only when the member has a
//! lease, and its view names it as the owner with an unused fencing token. The turn ends when
//! either condition fails, or when the member votes for a view that takes the role away.
//!
//! The application may still be working then. So an ended turn is kept until the application *gives
//! it up*, even across a rejoin, and no new turn in that role starts meanwhile.
//!
//! This module also holds what the member must publish in its record (its entry in the view): role
//! requests, *entries* and operators' *orders*. They come from its own application, or from
//! clients, which are other programs that take roles through it. Either is a *candidate* for the
//! role. A client's registration is called a *claim*.

mod follow;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{Event, LeaseStatus};
use crate::member::{Member, MemberId};
use crate::model::roles::candidacy::{Candidacy, Report};
use crate::model::roles::job::{Cause, Entry, JobUpdate, Order, Progress};
use crate::model::roles::options::RoleOptions;
use crate::model::roles::request::{RequestKind, shard_names, shard_of};
use crate::model::roles::scope::Scope;
use crate::model::roles::secret::TurnKey;
use crate::model::token::Token;
use crate::time::Timestamp;
use crate::view::roles::table::Owner;
use crate::view::{Change, View};

use super::limits::overlaps;
use follow::LastPass;
use record::RecordDraft;

/// A turn that the application has not given up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct HeldTurn {
    /// The incarnation whose turn it is.
    me: MemberId,
    token: Token,
    /// The number of the lease under which it started.
    lease: u64,
    /// When it ended. The application may still be at work.
    ended: Option<Timestamp>,
    /// Whether the application was asked to hand over.
    is_requested: bool,
}

/// One role that the application wants, or wanted once.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Wanted {
    is_wanted: bool,
    /// The newest turn that was given up or declined.
    done: Token,
    turn: Option<HeldTurn>,
    /// The address of the client that took the turn.
    address: Option<String>,
    /// The newest state of the schedule that the turn may act on.
    progress: Option<Box<Progress>>,
}

/// The roles that a process asks for, and its turns in them. They survive a rejoin, so an
/// application that still works in an old turn takes no new one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Turns {
    /// Single roles, and the shards that it has owned.
    roles: BTreeMap<String, Wanted>,
    /// The groups that it wants a share of.
    groups: BTreeMap<String, Group>,
    /// The single roles and the groups that it asks for now.
    requested: BTreeMap<String, RequestOptions>,
    /// Claimed roles whose turn started, ended or should be handed over, until `Clients` polls
    /// them.
    changed: BTreeSet<String>,
    /// The job updates to publish, by role.
    updates: BTreeMap<String, JobUpdate>,
    /// How many commands operators have issued at this member.
    orders: u32,
    /// Derives the secrets with which clients release turns. A node without an engine has no key.
    pub(crate) key: Option<TurnKey>,
    /// Until when a process that has flapped takes no role from a steady owner.
    pub(crate) damping_ends: Option<Timestamp>,
    /// The roles that calls have changed since the last pass of [`Turns::follow`].
    marked: Scope,
    /// The roles that every pass visits.
    watched: BTreeSet<String>,
    /// The roles that passes have visited, until `Clients` takes them.
    visited: Scope,
    last_pass: Option<LastPass>,
    draft: RecordDraft,
}

/// A group that the application wants a share of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Group {
    /// How many shards it has.
    count: u16,
    /// Whether the application takes no further shards. It may still work on those that it has.
    is_closed: bool,
}

/// What turns depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TurnFacts<'a> {
    pub(crate) me: MemberId,
    pub(crate) view: &'a Arc<View>,
    pub(crate) lease: Option<LeaseStatus>,
    /// The change that this member has voted for.
    pub(crate) accepted: Option<&'a Change>,
    /// This member's newest record, if no view has taken it yet.
    pub(crate) pending: Option<&'a Member>,
}

impl TurnFacts<'_> {
    /// Returns the roles that this member can't own if the change that it voted for is decided.
    //= docs/protocol.md#ro-4
    fn taken(&self) -> BTreeSet<&str> {
        planted!(VoterKeepsItsTurn => return BTreeSet::new());
        let changes = self.accepted.iter().flat_map(|change| &change.roles);
        let is_taken = |owner: Owner| owner != Owner::Member(self.me);
        changes.filter(|new| new.owner.is_some_and(is_taken)).map(|new| new.role.as_str()).collect()
    }

    /// Whether a record that was already sent gives this turn up. That happens if the application
    /// quit the role and took it again, or had a larger token in an earlier cluster.
    //= docs/protocol.md#ro-4
    fn is_withdrawn(&self, role: &str, token: Token) -> bool {
        planted!(UsedTurnsBeginAgain => return false);
        let in_view = self.view.member(&self.me).filter(|record| record.cover(role).is_some());
        in_view.into_iter().chain(self.pending).any(|record| record.has_given_up(role, token))
    }

    /// Whether the current and the pending record both show correctly if the turn is a client's.
    /// Proposers rely on that, because a client may outlive its member.
    //= docs/protocol.md#cl-5
    fn is_marked(&self, role: &str, kind: RequestKind) -> bool {
        let mut records = self.view.member(&self.me).into_iter().chain(self.pending);
        records.all(|record| record.kind_of(role).is_client == kind.is_client)
    }

    /// Whether the owner of a role should hand it over.
    //= docs/protocol.md#ro-8
    fn is_wanted_elsewhere(&self, role: &str) -> bool {
        let drains = || self.view.member(&self.me).is_some_and(|me| me.drains);
        self.view.role(role).is_some_and(|role| role.to.is_some()) || drains()
    }
}

impl Turns {
    /// Whether the application wants no role and remembers none.
    pub(crate) fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.groups.is_empty() && self.updates.is_empty()
    }

    /// Requests a role.
    pub(crate) fn take(&mut self, role: &str) {
        self.marked.add(role);
        self.roles.entry(role.to_owned()).or_default().is_wanted = true;
        self.requested.entry(role.to_owned()).or_default();
    }

    /// Sets the options of a requested role or group.
    pub(crate) fn set_options(&mut self, name: &str, requested_as: RequestOptions) {
        self.marked.add(name);
        if let Some(requested) = self.requested.get_mut(name) {
            *requested = requested_as;
        }
    }

    /// Queues a new lock request behind those made before the view with this token.
    //= docs/protocol.md#ro-11
    pub(crate) fn queue_after(&mut self, lock: &str, token: Token) {
        self.marked.add(lock);
        if let Some(wanted) = self.roles.get_mut(lock).filter(|wanted| wanted.turn.is_none()) {
            wanted.done = wanted.done.max(token);
        }
    }

    /// Publishes an address until the present turn is given up.
    pub(crate) fn publish(&mut self, role: &str, address: &str) {
        self.marked.add(role);
        if let Some(wanted) = self.roles.get_mut(role) {
            wanted.address = Some(address.to_owned());
        }
    }

    /// Requests a share of a group of shards.
    pub(crate) fn take_shards(&mut self, group: &str, count: u16) {
        self.marked = Scope::All;
        self.groups.insert(group.to_owned(), Group { count, is_closed: false });
        self.requested.entry(group.to_owned()).or_default();
        for (role, wanted) in self.roles.range_mut(shard_names(group)) {
            wanted.is_wanted |= shard_of(role).is_some_and(|(of, shard)| of == group && shard < count);
        }
    }

    /// Stops taking further shards of a group.
    pub(crate) fn close_shards(&mut self, name: &str) {
        self.marked = Scope::All;
        let Some(group) = self.groups.get_mut(name) else { return };
        group.is_closed = true;
        for (role, wanted) in self.roles.range_mut(shard_names(name)) {
            wanted.is_wanted &= request_name(&self.groups, role) != name;
        }
    }

    /// Withdraws the request for a role or group. The application must have stopped working on it.
    pub(crate) fn quit(&mut self, name: &str, events: &mut Vec<Event>) {
        self.marked.add(name);
        if self.groups.contains_key(name) || self.request_name(name) != name {
            self.marked = Scope::All;
        }
        let near = self.roles.range(shard_names(name)).map(|(role, _)| role.as_str());
        let shards = near.filter(|role| request_name(&self.groups, role) == name);
        for role in [name].into_iter().chain(shards).map(str::to_owned).collect::<Vec<_>>() {
            let Some(wanted) = self.roles.get_mut(&role) else { continue };
            wanted.is_wanted = false;
            if let Some(turn) = wanted.turn {
                self.give_up(&role, turn.token, events);
            }
        }
        self.groups.remove(name);
        // The last report may not have reached a view, and it goes with the request.
        //= docs/protocol.md#ro-17
        if self.requested.remove(name).is_some_and(|it| it.candidacies()[0].report == Report::finished()) {
            self.forget_standbys(name);
        }
    }

    /// Gives a turn up, once the application has stopped working in it.
    //= docs/protocol.md#ro-5
    pub(crate) fn give_up(&mut self, role: &str, token: Token, events: &mut Vec<Event>) {
        self.marked.add(role);
        let Some(wanted) = self.roles.get_mut(role) else { return };
        let Some(turn) = wanted.turn.take_if(|turn| turn.token == token) else { return };
        (wanted.done, wanted.address) = (wanted.done.max(token), None);
        if turn.ended.is_none() && !self.kind(role).is_lock {
            events.push(Event::RoleLost { role: role.to_owned(), token });
        }
        if let Some(requested_as) = self.requested.get(role).filter(|requested_as| !requested_as.kind.is_lock)
        {
            // If the view still names a turn that has ended, the lease ran out.
            let lapsed = turn.ended.map(|_| Cause::Unreachable);
            self.blame(
                role,
                token,
                lapsed.or_else(|| requested_as.options.candidate.candidacy.report.cause()),
            );
        }
    }

    /// Returns the next claimed role whose turn has changed.
    pub(crate) fn poll_changed(&mut self) -> Option<String> {
        self.changed.pop_first()
    }

    /// How many single roles and groups are asked for.
    pub(crate) fn names(&self) -> usize {
        self.requested.len()
    }

    /// Whether a role or group has its name or a shard in common with one that is asked for.
    pub(crate) fn overlaps(&self, request: (&str, Option<u16>)) -> bool {
        overlaps(&self.requested, |_| None, request)
            || overlaps(&self.groups, |group| Some(group.count), request)
    }

    /// The name under which `role` is asked for: its own, or that of its group.
    pub(crate) fn request_name<'a>(&self, role: &'a str) -> &'a str {
        request_name(&self.groups, role)
    }

    fn kind(&self, name: &str) -> RequestKind {
        kind_of(&self.requested, name)
    }

    /// Returns the turn in `role` that is not given up, even if it has ended, and whether a
    /// handover is requested.
    pub(crate) fn held(&self, role: &str) -> Option<(Token, bool)> {
        self.roles.get(role)?.turn.map(|turn| (turn.token, turn.is_requested))
    }

    /// Returns the active turn in `role`.
    pub(crate) fn current(&self, role: &str) -> Option<Token> {
        let turn = self.roles.get(role)?.turn.filter(|turn| turn.ended.is_none())?;
        Some(turn.token)
    }

    /// The progress on which this turn may act.
    pub(crate) fn progress(&self, role: &str, turn: Token) -> Option<Progress> {
        let progress = self.roles.get(role)?.progress.as_deref()?;
        if self.current(role) == Some(turn) { Some(*progress) } else { None }
    }

    /// Queues an operator's command, which was given in the view with the token `given_in`. Returns `false`
    /// if one for this role is still pending.
    pub(crate) fn order(&mut self, role: &str, order: Order, given_in: Token) -> bool {
        let is_free = !self.has_order(role);
        if is_free {
            self.orders = self.orders.wrapping_add(1);
            self.update(role).order = Some((self.orders, order));
            self.update(role).order_given_in = Some(given_in);
        }
        is_free
    }

    /// Whether this member's last command for `role` still waits for a view.
    pub(crate) fn has_order(&self, role: &str) -> bool {
        self.updates.get(role).is_some_and(|update| update.order.is_some())
    }

    /// Stores a health report of the member's own application.
    pub(crate) fn report(&mut self, role: &str, report: Report) {
        self.marked.add(role);
        if let Some(requested_as) = self.requested.get_mut(role) {
            requested_as.options.candidate.set_report(report);
        }
    }

    /// Queues an entry for a turn that is not given up, unless a newer update is queued.
    pub(crate) fn propose(&mut self, role: &str, entry: Entry) {
        if self.held(role).is_some_and(|(turn, _)| turn == entry.turn) {
            let known = &mut self.update(role).entry;
            if known.is_none_or(|known| !entry.is_outdated_by(known)) {
                *known = Some(entry);
            }
        }
    }

    /// Queues the result of a turn that this member does not hold. The client has lost its claim or
    /// its member.
    //= docs/protocol.md#sc-2
    pub(crate) fn propose_late(&mut self, view: &View, role: &str, entry: Entry) {
        if is_awaited(view, role, &entry) && self.held(role).is_none_or(|(turn, _)| turn != entry.turn) {
            self.update(role).entry = Some(entry);
        }
    }

    /// Keeps a result while the member is in no view. Its next view tells whether that still
    /// counts.
    //= docs/protocol.md#sc-17
    pub(crate) fn keep_result(&mut self, role: &str, entry: Entry) {
        let is_held = self.held(role).is_some_and(|(turn, _)| turn == entry.turn);
        // Without a view, a turn held elsewhere can't be verified, so its result replaces no other
        // result.
        let gives_way = |known: Entry| {
            if known.turn == entry.turn {
                !entry.is_outdated_by(known)
            } else {
                is_held || !known.action.is_result()
            }
        };
        let known = &mut self.update(role).entry;
        if entry.action.is_result() && known.is_none_or(gives_way) {
            *known = Some(entry);
        }
    }

    /// The results that the cluster may lack, by role.
    pub(crate) fn open_results(&self, view: Option<&View>) -> Vec<(String, Entry)> {
        let entries = self.updates.iter().filter_map(|(role, update)| Some((role, update.entry?)));
        entries
            .filter(|(role, entry)| {
                entry.action.is_result() && view.is_none_or(|view| is_awaited(view, role, entry))
            })
            .map(|(role, entry)| (role.clone(), entry))
            .collect()
    }

    /// Whether this member has the result of a turn's run, and no view has taken it yet.
    pub(crate) fn has_late_result(&self, view: &View, role: &str, turn: Token) -> bool {
        let entry = self.updates.get(role).and_then(|update| update.entry);
        entry.is_some_and(|entry| entry.turn == turn && is_awaited(view, role, &entry))
    }

    /// The key for the secrets of clients' turns.
    pub(crate) const fn key(&self) -> Option<TurnKey> {
        self.key
    }

    /// Records why a turn is given up, for causes that the proposer can't see.
    pub(crate) fn blame(&mut self, role: &str, turn: Token, cause: Option<Cause>) {
        if let Some(cause) = cause {
            self.update(role).ended = Some((turn, cause));
        }
    }

    /// Says that this member's last client for a role was lost.
    pub(crate) fn orphan(&mut self, role: &str) {
        self.update(role).is_orphaned = true;
    }

    /// Whether this member wants a role. The view may not show that yet.
    pub(crate) fn requests(&self, role: &str) -> bool {
        self.requested.contains_key(role)
    }

    /// Asks the cluster to drop the stored state of a role that no member requests.
    pub(crate) fn forget(&mut self, role: &str, given_in: Token) {
        let update = self.update(role);
        update.forget = true;
        update.forget_given_in = Some(given_in);
    }

    /// Asks the cluster to accept that a job has one host.
    pub(crate) fn forget_standbys(&mut self, role: &str) {
        self.update(role).forgets_standbys = true;
    }

    fn is_damped(&self, now: Timestamp) -> bool {
        self.damping_ends.is_some_and(|end| now < end)
    }

    /// Whether flap damping lets this member's candidates count the time towards preempting `role`.
    pub(crate) fn may_challenge(&self, now: Timestamp, view: &View, role: &str) -> bool {
        !self.is_damped(now) || has_damped_owner(view, role)
    }

    fn update(&mut self, role: &str) -> &mut JobUpdate {
        self.marked.add(role);
        self.updates.entry(role.to_owned()).or_default()
    }
}

/// Whether `entry` is the result of a run that is still open in the view, or may yet be restored.
//= docs/protocol.md#sc-2
fn is_awaited(view: &View, role: &str, entry: &Entry) -> bool {
    let running = view.job_record(role).and_then(|job_record| job_record.progress?.running);
    entry.action.is_result()
        && (running.is_some_and(|run| run.turn == entry.turn) || view.is_restoring_schedules())
}

fn request_name<'a>(groups: &BTreeMap<String, Group>, role: &'a str) -> &'a str {
    let shard = shard_of(role).filter(|(group, shard)| groups.get(*group).is_some_and(|g| *shard < g.count));
    shard.map_or(role, |(group, _)| group)
}

fn kind_of(requested: &BTreeMap<String, RequestOptions>, name: &str) -> RequestKind {
    requested.get(name).map(|requested_as| requested_as.kind).unwrap_or_default()
}

impl Wanted {
    /// Ends or starts this role's turn. `safe` is the newest revision of a schedule that no longer
    /// waits for the voters' disks.
    fn follow(
        &mut self,
        now: Timestamp,
        (role, kind, requested_as): (&str, impl Fn() -> RequestKind, Option<&RequestOptions>),
        facts: Option<TurnFacts<'_>>,
        safe: Token,
        events: &mut Vec<Event>,
    ) {
        // `done` releases all turns up to its token. A value above the view's token comes from an
        // earlier cluster, and would release each new turn before it starts.
        //= docs/protocol.md#ro-2
        if facts.is_some_and(|facts| self.done > facts.view.token()) {
            self.done = Token::NONE;
        }
        let owned = facts.and_then(|facts| Some((facts.view.turn_of(&facts.me, role)?, facts.lease?.number)));
        if let Some(turn) =
            self.turn.as_mut().filter(|t| t.ended.is_none() && owned != Some((t.token, t.lease)))
        {
            turn.ended = Some(now);
            events.push(Event::RoleLost { role: role.to_owned(), token: turn.token });
        }
        let Some((facts, (token, lease))) = facts.zip(owned) else { return };
        let is_scheduled = requested_as
            .is_some_and(|it| it.candidacies().iter().any(|candidacy| candidacy.schedule.is_some()));
        let progress = if is_scheduled { facts.view.progress(role, token) } else { None };
        //= docs/protocol.md#sc-9
        let unsafe_progress = progress.filter(|progress| progress.revision > safe);
        if unsafe_progress.is_none() && progress.as_ref() != self.progress.as_deref() {
            self.progress = progress.map(Box::new);
        }
        if self.may_start(token) && unsafe_progress.is_none() {
            // The proposer may have chosen this member by an outdated health report or schedule. So
            // check again, and decline the turn by marking it as done.
            let schedule = facts.view.job_record(role).and_then(|job_record| job_record.schedule.as_deref());
            let is_eligible = requested_as.is_none_or(|requested_as| requested_as.is_eligible(schedule));
            if !is_eligible || facts.is_withdrawn(role, token) || !facts.is_marked(role, kind()) {
                self.done = self.done.max(token);
                return;
            }
            self.turn = Some(HeldTurn { me: facts.me, token, lease, ended: None, is_requested: false });
            events.push(Event::RoleAcquired { role: role.to_owned(), token });
        }
        let is_unfit =
            requested_as.is_some_and(|requested_as| requested_as.candidacies()[0].report.unfit.is_some());
        // A run may be granted to this turn but still wait for the voters' disks. Delay a handover
        // meanwhile, or the run would use up an attempt without ever starting.
        let awaits_run = unsafe_progress.and_then(|it| it.running).is_some_and(|run| run.turn == token);
        //= docs/protocol.md#ro-8
        if let Some(turn) = self.turn.as_mut().filter(|turn| turn.ended.is_none() && !turn.is_requested)
            && !awaits_run
            && (is_unfit || facts.is_wanted_elsewhere(role))
        {
            turn.is_requested = true;
            events.push(Event::HandoverAsked { role: role.to_owned(), token });
        }
    }

    fn may_start(&self, token: Token) -> bool {
        planted!(UsedTurnsBeginAgain => return self.is_wanted && self.turn.is_none());
        self.is_wanted && self.turn.is_none() && token > self.done
    }
}

/// The options with which this member requests a role or group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestOptions {
    pub(crate) kind: RequestKind,
    /// Whether `Clients` made the request, and so polls the changes of its turns.
    pub(crate) is_claimed: bool,
    /// For a group: how many clients share this member's shards.
    pub(crate) weight: u16,
    /// The options of the member's own application.
    pub(crate) options: RoleOptions,
    /// The client with the turn and the next in line, if any has options.
    pub(crate) clients: Vec<Candidacy>,
}

impl RequestOptions {
    /// Returns the candidates behind this request. There is at least one.
    fn candidacies(&self) -> &[Candidacy] {
        if self.clients.is_empty() {
            std::slice::from_ref(&self.options.candidate.candidacy)
        } else {
            &self.clients
        }
    }

    /// Whether a candidate here can take a turn under this schedule.
    fn is_eligible(&self, schedule: Option<&str>) -> bool {
        self.kind.is_lock || self.candidacies().iter().any(|candidacy| candidacy.is_eligible(schedule))
    }
}

//= docs/protocol.md#ro-18
fn has_damped_owner(view: &View, role: &str) -> bool {
    view.owner_record(role).is_some_and(Member::yields_to_damped)
}

#[cfg(test)]
mod tests;
