//! The queue of client programs that want the same role, lock or shards from one member.
//!
//! The cluster assigns roles to members, not to clients. So the queue merges its clients' claims
//! (registrations) into one role request, and offers each turn (term of ownership) that the member
//! wins to one client. Clients rank by fitness, priority and arrival. Shards go to the client with
//! the fewest.
//!
//! One client may claim a name as a lock, and another as a *job*: a long-lived role, which may have
//! a schedule. But the member's request has only one kind. A turn goes only to a client of that
//! kind, or else back to the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::io::RoleCommand;
use crate::model::roles::claim::{ClaimId, ClaimRequest};
use crate::model::small_map::SmallMap;
use crate::node::Node;
use crate::roles::{RequestOptions, Trouble, moves_max};
use crate::time::Timestamp;

use super::claim::{Claim, is_wanted_elsewhere};
use super::refusals::obstacle;

/// Most clients for one role that a member lists in the view.
const LISTED_MAX: usize = 8;

type Claims = BTreeMap<ClaimId, Claim>;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// For a group: its number of shards.
    pub(super) shards: Option<u16>,
    /// Whether it is a role or group of the member's own process. Then it has one claim.
    pub(super) is_own_role: bool,
    /// The claim that has waited longest comes first.
    pub(super) claims: Vec<ClaimId>,
    /// The claim that holds each role.
    pub(super) holders: SmallMap<String, ClaimId>,
    /// Roles with a new turn that has not been offered yet.
    pub(super) fresh: Vec<String>,
    /// Whether any client has had options (such as a priority) or a health report. If not, clients
    /// are served in order of arrival.
    pub(super) is_ranked: bool,
    /// The options that were last passed to the node.
    request_options: Option<RequestOptions>,
}

impl Queue {
    pub(super) fn new(first: &ClaimRequest) -> Self {
        Self { shards: first.shards, is_own_role: first.is_own_role(), ..Self::default() }
    }

    fn waiting<'a>(&'a self, claims: &'a Claims) -> impl Iterator<Item = (ClaimId, &'a Claim)> {
        self.claims.iter().map(|id| (*id, &claims[id])).filter(|(_, claim)| claim.is_waiting())
    }

    /// The holder, and then the waiting clients in the order in which they would get the role.
    //= docs/protocol.md#ro-14
    fn ranked<'a>(&self, claims: &'a Claims, schedule: Option<&str>) -> Vec<(ClaimId, &'a Claim)> {
        let all = self.claims.iter().map(|id| (*id, &claims[id]));
        let mut line: Vec<_> =
            all.filter(|(_, claim)| claim.is_waiting() || !claim.leases.is_empty()).collect();
        line.sort_by_key(|(_, claim)| {
            let candidacy = &claim.request.options.candidate.candidacy;
            (
                claim.leases.is_empty(),
                candidacy.report.unfit.is_some(),
                !claim.is_eligible(schedule),
                candidacy.report.findings.has(Trouble::NoProgram),
                Reverse(candidacy.priority),
            )
        });
        line
    }

    /// The clients that would take a fresh turn, in order.
    fn takers<'a>(&'a self, node: &Node, claims: &'a Claims) -> Vec<(ClaimId, &'a Claim)> {
        let (true, Some(role)) = (self.is_ranked, self.fresh.first()) else {
            return self.waiting(claims).collect();
        };
        let schedule = node.view().and_then(|view| view.role_mark(role)?.schedule);
        let mut line = self.ranked(claims, schedule.as_deref());
        line.retain(|(_, claim)| claim.is_waiting() && claim.is_eligible(schedule.as_deref()));
        // Keep only the clients of the kind that `request_role` requested. It may have ranked them
        // by a local schedule that the view lacks, so another kind can come first here. `offer`
        // would then decline the turn, and the member would win the same kind of turn again.
        line.retain(|(_, claim)| {
            self.request_options
                .as_ref()
                .is_some_and(|request_options| request_options.kind == claim.request.kind)
        });
        // The turn may have come for the sake of a notice. A client without a hook would be asked to
        // hand over again, and the job would never run.
        //= docs/protocol.md#sc-11
        if node.view().is_some_and(|view| view.has_waiting_notice(role)) {
            line.sort_by_key(|(_, claim)| !claim.request.options.candidate.candidacy.has_working_hook());
        }
        line
    }

    /// Updates how long each client has stood by without the role. A client may be configured to
    /// preempt the owner after such a wait. This runs on each renewal of that client.
    pub(super) fn count_standby(&self, now: Timestamp, node: &Node, claims: &mut Claims, role: &str) {
        if !self.is_ranked {
            return;
        }
        let may_challenge = node.view().is_some_and(|view| node.turns().may_challenge(now, view, role));
        let is_able = obstacle(node).is_none() && may_challenge;
        for id in &self.claims {
            let claim = claims.get_mut(id).expect("it is in the queue");
            claim.request.options.candidate.count_standby(now, is_able && claim.leases.is_empty());
        }
    }

    /// Offers each new turn to the first client with the fewest turns. Returns the clients that got
    /// offers.
    //= docs/protocol.md#cl-6
    pub(super) fn offer(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        claims: &mut Claims,
    ) -> BTreeSet<ClaimId> {
        let mut served = BTreeSet::new();
        if self.fresh.is_empty() {
            return served;
        }
        let kind = self.request_options.as_ref().map(|request_options| request_options.kind);
        let takers =
            self.takers(node, claims).into_iter().take_while(|(_, claim)| Some(claim.request.kind) == kind);
        let mut takers: BTreeSet<_> =
            takers.enumerate().map(|(index, (id, claim))| (kept(node, claim).count(), index, id)).collect();
        for role in std::mem::take(&mut self.fresh) {
            let Some((token, _)) = node.turns().held(&role) else { continue };
            // Lend a turn only if the view marks it as a client's. Otherwise the cluster would
            // assume that the work dies with this member.
            //= docs/protocol.md#cl-5
            let is_marked = node.view().is_some_and(|view| view.is_client_turn(&role));
            let may_lend =
                node.turn(&role).is_some() && (is_marked || kind.is_some_and(|kind| !kind.is_client));
            let Some((load, index, id)) = may_lend.then(|| takers.pop_first()).flatten() else {
                node.handle_role_command(&role, RoleCommand::GiveUp(token));
                continue;
            };
            takers.insert((load + 1, index, id));
            self.holders.insert(role.clone(), id);
            claims.get_mut(&id).expect("it is in the queue").offer(now, node, role, token);
            served.insert(id);
        }
        served
    }

    /// Recalls shards from clients that have at least two more than another. Returns those clients.
    //= docs/protocol.md#cl-8
    pub(super) fn even_out(&self, node: &Node, claims: &mut Claims) -> Vec<ClaimId> {
        if self.shards.is_none() || self.claims.len() < 2 {
            return Vec::new();
        }
        let mut loads: BTreeSet<_> =
            self.waiting(claims).map(|(id, claim)| (kept(node, claim).count(), id)).collect();
        let give_one = |loads: &mut BTreeSet<(usize, ClaimId)>| {
            let poorest = loads.pop_first();
            loads.extend(poorest.map(|(load, id)| (load + 1, id)));
        };
        // Count the shards that are already moving as if the least loaded clients had them. Those
        // are the recalled ones, and those that the view gives to this member but no client has.
        let recalled =
            self.claims.iter().flat_map(|id| claims[id].leases.values()).filter(|lease| lease.is_recalled);
        (0..recalled.count() + self.returning(node, claims)).for_each(|_| give_one(&mut loads));
        let mut requested = Vec::new();
        while let Some((load, id)) = loads.pop_last()
            && loads.first().is_some_and(|(fewest, _)| load > fewest + 1)
        {
            let claim = claims.get_mut(&id).expect("it is in the queue");
            let moving = claim.leases.values().filter(|lease| lease.is_recalled).count();
            let has_room = moving < moves_max(claim.leases.len());
            let role = if has_room { kept(node, claim).next().cloned() } else { None };
            if let Some(lease) = role.and_then(|role| claim.leases.get_mut(&role)) {
                lease.is_recalled = true;
                give_one(&mut loads);
                loads.insert((load - 1, id));
                requested.push(id);
            }
        }
        requested
    }

    /// How many shards the view gives to this member that no client has yet.
    fn returning(&self, node: &Node, claims: &Claims) -> usize {
        let Some((view, first)) = node.view().zip(self.claims.first()) else { return 0 };
        let shards = view.shards(&claims[first].request.name);
        let mine = shards.filter(|(_, role)| role.to.or_else(|| role.member()) == Some(node.me().id));
        mine.filter(|(_, role)| !self.holders.contains_key(&role.name)).count()
    }

    /// Updates the clients that the member's request lists as would-be owners. This can't wait:
    /// after giving a turn up, the member could win the next one for a client that is gone.
    pub(super) fn rerank(&mut self, node: &mut Node, claims: &Claims, name: &str) {
        if self.is_ranked {
            self.request_role(node, claims, name);
        }
    }

    /// Makes the node request `name` for the client that holds it, or else for the next in line.
    //= docs/protocol.md#cl-7
    pub(super) fn request_role(&mut self, node: &mut Node, claims: &Claims, name: &str) {
        let Some(first) = self.holders.values().chain(&self.claims).next() else { return };
        let weight = self
            .shards
            .map_or_default(|_| self.waiting(claims).count())
            .try_into()
            .expect("claims are limited");
        let mut request_options = RequestOptions {
            kind: claims[first].request.kind,
            is_claimed: true,
            weight,
            ..RequestOptions::default()
        };
        if self.is_own_role {
            // The node stores an own role's health report with its options. The options here never
            // change, so they are passed only once and don't overwrite that report.
            request_options.options = claims[first].request.options.clone();
        }
        request_options.options.is_service =
            !request_options.kind.is_lock && self.claims.iter().any(|id| claims[id].request.is_service());
        if self.is_ranked {
            // While the member requests the name as a lock, the view lists none of its clients'
            // schedules. By the view alone, a client without a schedule could then rank first
            // again, and turn the lock request back into a job request. So if some local clients
            // have a schedule and others have none, fall back on the first local schedule.
            let schedules = || {
                self.waiting(claims)
                    .filter(|(_, it)| it.request.is_job())
                    .map(|(_, it)| it.request.schedule())
            };
            let own = || {
                let first = schedules().flatten().next()?;
                if schedules().any(|it| it.is_none()) { Some(first.to_owned()) } else { None }
            };
            let schedule = node.view().and_then(|view| view.schedule_in_force(name)).or_else(own);
            let line = self.ranked(claims, schedule.as_deref());
            request_options.kind = line.first().map_or(request_options.kind, |(_, claim)| claim.request.kind);
            let jobs =
                line.iter().filter(|(_, claim)| !request_options.kind.is_lock && claim.request.is_job());
            request_options.clients = jobs
                .take(LISTED_MAX)
                .map(|(_, claim)| claim.request.options.candidate.candidacy.clone())
                .collect();
        }
        if self.request_options.as_ref() == Some(&request_options) {
            return;
        }
        let command = match self.shards {
            None => RoleCommand::Take,
            Some(_) if weight == 0 => RoleCommand::CloseShards,
            Some(count) => RoleCommand::TakeShards(count),
        };
        node.handle_role_command(name, command);
        if self.request_options.is_none()
            && request_options.kind.is_lock
            && let Some(token) = node.view().map(|view| view.token())
        {
            node.turns_mut().queue_after(name, token);
        }
        node.turns_mut().set_options(name, request_options.clone());
        self.request_options = Some(request_options);
    }
}

/// Returns the roles that a client has and need not hand over.
fn kept<'a>(node: &'a Node, claim: &'a Claim) -> impl Iterator<Item = &'a String> {
    let kept =
        claim.leases.iter().filter(|(role, lease)| !lease.is_recalled && !is_wanted_elsewhere(node, role));
    kept.map(|(role, _)| role)
}
