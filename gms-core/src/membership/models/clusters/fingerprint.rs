//! Hashes a state of the model of successive clusters, so that the checker can merge equivalent states.
//!
//! Times, ids and fencing tokens never repeat, so a search of the raw states would never end. The
//! fingerprint keeps only what can affect a later decision. A time becomes its distance from now, an
//! id its order of appearance, and a token its rank among the tokens that still matter.

use std::collections::BTreeSet;

use super::process::{MemberState, Process};
use super::setting::{Joins, Setting, at, ticks};
use super::world::World;
use crate::membership::models::{digest_of, number_of};
use crate::testing::*;

impl World {
    pub(super) fn compute_fingerprint(&self, setting: &Setting) -> u64 {
        let (clusters, changes, tokens) = (Vec::new(), Vec::new(), Vec::new());
        let mut hasher = StateHasher { world: self, setting, now: at(self.tick), clusters, changes, tokens };
        hasher.tokens = hasher.relevant_tokens().into_iter().collect();
        hasher.hash_world()
    }
}

struct StateHasher<'a> {
    world: &'a World,
    setting: &'a Setting,
    now: Timestamp,
    // An index into one of these lists replaces each id or token.
    clusters: Vec<ClusterId>,
    changes: Vec<DigestTag>,
    tokens: Vec<Token>,
}

/// A voter's ack that supports a member's lease, or may do so in a later view.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
struct LiveAck {
    voter: usize,
    views_ahead: u64,
    accepted_change: Option<usize>,
    age_ticks: u64,
    is_after_grace: bool,
}

impl StateHasher<'_> {
    fn hash_world(&mut self) -> u64 {
        let (world, setting) = (self.world, self.setting);
        let processes: Vec<u64> = world.processes.iter().map(|process| self.hash_process(process)).collect();
        let mut invitations = Vec::new();
        for invitation in &world.invitations {
            let cluster = intern(&mut self.clusters, invitation.view.cluster());
            let grace_left = self.ticks_until(invitation.startup_grace_ends);
            invitations.push((invitation.host, cluster, self.rank(invitation.view.token()), grace_left));
        }
        invitations.sort_by_key(|(host, ..)| *host);
        let largest_used = world.largest_used.map(|(token, cluster)| {
            let cluster = self.clusters.iter().position(|id| *id == cluster);
            (self.rank(token), self.ticks_ahead_of_clocks(token), cluster)
        });
        let restarts_left = setting.restarts.map(|most| most - world.restarts);
        let tick_if_bounded = setting.ticks.map(|_| world.tick);
        let properties = (world.token_went_back, world.has_later_acted, world.acting.len());
        digest_of(&(processes, invitations, largest_used, restarts_left, tick_if_bounded, properties))
    }

    fn hash_process(&mut self, process: &Process) -> u64 {
        let token = self.remembered_token(process).map(|token| self.rank(token));
        // An old lease matters only beyond the removal timeout, for which every new cluster waits.
        let old_lease =
            self.ticks_until(process.past.leases_end).saturating_sub(self.setting.timeouts.removal);
        let mut memberships = Vec::new();
        for (id, member) in process.memberships() {
            memberships.push(self.hash_member(id, member));
            // Without joins, a cluster never decides another view.
            if self.setting.joins != Joins::Never {
                memberships.push(self.hash_paxos(member));
            }
        }
        digest_of(&(token, old_lease, process.member.is_some(), memberships))
    }

    fn hash_member(&mut self, id: &MemberId, member: &MemberState) -> u64 {
        let (view, grace_ends) = (&member.view, member.startup_grace_ends);
        let cluster = intern(&mut self.clusters, view.cluster());
        let isolated_for = member.isolation(self.now, id).lasted(self.now).min(view.timing().member_timeout);
        let voters = view.voters_by_seat().zip(&self.world.processes);
        let still_running: Vec<_> =
            voters.map(|(voter, process)| voter.map(|it| it.id == process.me.id)).collect();
        let contact_left = self.ticks_until(member.heard_until(id, Timestamp::ZERO));
        let lease = self.may_get_lease(id, member).then(|| {
            let lease_left = self.ticks_until(member.heard_until(id, grace_ends));
            (self.rank(view.token()), self.ticks_until(grace_ends), lease_left)
        });
        digest_of(&(cluster, ticks(isolated_for), still_running, contact_left, lease))
    }

    fn hash_paxos(&mut self, member: &MemberState) -> u64 {
        let MemberState { view, acceptor, proposal, .. } = member;
        let accepted = acceptor.accepted().map(|it| (it.ballot, self.hash_change(&it.change)));
        let proposed = proposal.as_ref().map(|it| {
            let votes: Vec<_> = it.votes.iter().map(number_of).collect();
            (it.ballot, self.hash_change(&it.change), votes)
        });
        let succession: Vec<_> = view.voters().map(|voter| number_of(&voter.id)).collect();
        let acks = self.live_acks(member);
        digest_of(&(self.rank(view.token()), succession, acceptor.promised(), accepted, proposed, acks))
    }

    fn hash_change(&mut self, change: &Change) -> u64 {
        let is_running = |id: MemberId| self.world.processes[number_of(&id)].me.id == id;
        let joined: Vec<_> = change.joined.iter().map(|it| (number_of(&it.id), is_running(it.id))).collect();
        digest_of(&(joined, number_of(&change.coordinator), intern(&mut self.changes, change.digest().tag())))
    }

    fn live_acks(&mut self, member: &MemberState) -> BTreeSet<LiveAck> {
        let view = &member.view;
        let mut acks = BTreeSet::new();
        for record in view.voters_by_seat().flatten().filter_map(|voter| member.contacts.get(&voter.id)) {
            // Each ack shows its sender's view and accepted change. Only this filter gets to see them all.
            let mut all_shown = Vec::new();
            record.acked(|shown| {
                all_shown.push(shown);
                false
            });
            for shown in all_shown {
                let sent = record.acked(|other| other == shown).unwrap_or(Timestamp::ZERO);
                // A change that the voter accepted in an older view no longer matters.
                let accepted = shown.accepted.filter(|_| shown.view >= view.id());
                acks.insert(LiveAck {
                    voter: number_of(&record.id()),
                    views_ahead: shown.view.0.saturating_sub(view.id().0),
                    accepted_change: accepted.map(|tag| intern(&mut self.changes, tag)),
                    age_ticks: ticks(self.now.since(sent)),
                    is_after_grace: sent >= member.startup_grace_ends,
                });
            }
        }
        acks.retain(|ack| ack.age_ticks < ticks(view.timing().member_timeout));
        acks
    }

    /// The tokens that a process or a property may still compare with others.
    fn relevant_tokens(&self) -> BTreeSet<Token> {
        let mut tokens: BTreeSet<Token> = self.world.invitations.iter().map(|it| it.view.token()).collect();
        tokens.extend(self.world.largest_used.map(|(token, _)| token));
        for process in &self.world.processes {
            tokens.extend(self.remembered_token(process));
            for (id, member) in process.memberships() {
                if self.setting.joins != Joins::Never || self.may_get_lease(id, member) {
                    tokens.insert(member.view.token());
                }
            }
        }
        tokens
    }

    /// A new cluster derives its tokens from a wall clock. So a process's largest token matters only
    /// until all clocks have passed it.
    fn remembered_token(&self, process: &Process) -> Option<Token> {
        Some(process.token()).filter(|token| self.ticks_ahead_of_clocks(*token) > 0)
    }

    fn ticks_ahead_of_clocks(&self, token: Token) -> u64 {
        let clocks = (0..self.world.processes.len()).map(|host| self.setting.unix_us(host, self.world.tick));
        ticks(Duration::from_micros(token.0.saturating_sub(clocks.min().unwrap_or_default())))
    }

    fn may_get_lease(&self, id: &MemberId, member: &MemberState) -> bool {
        member.is_in_contact(self.now, id) || self.world.is_alive(&member.view)
    }

    fn rank(&self, token: Token) -> usize {
        self.tokens.binary_search(&token).expect("only relevant tokens are hashed")
    }

    fn ticks_until(&self, end: Timestamp) -> u64 {
        ticks(end.since(self.now))
    }
}

/// Returns the index of `item`, and appends it if it is new.
fn intern<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|known| *known == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}
