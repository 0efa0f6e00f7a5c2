//! Encodes a state of the model of successive clusters, so that the checker can merge equivalent
//! states. It keeps only the ages and the order of fencing tokens that can affect a decision.
//!
//! A `Service` is a process's state as a member, and an "invitation" is a view (a member list) in
//! flight to a joiner. A member may "act" while it has a lease, which rests on acks ("echoes") from
//! the voters ("holders").

use super::process::{Process, Service};
use super::setting::{Joins, Setting, at, ticks};
use super::world::World;
use crate::membership::models::{digest_of, number_of};
use crate::testing::*;

/// Replaces ids and tokens by their indexes in these lists, so that their values don't matter.
struct Names {
    clusters: Vec<ClusterId>,
    changes: Vec<DigestTag>,
    /// Tokens that may still be compared with others, by size.
    tokens: Vec<Token>,
}

/// The place of `item`, which is added if it is new.
fn place<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|known| *known == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

impl World {
    /// Puts everything that matters for the future into one number.
    pub(super) fn encode(&mut self, setting: &Setting) {
        let tokens = self.tokens(setting);
        let mut names = Names { clusters: Vec::new(), changes: Vec::new(), tokens };
        let processes: Vec<u64> =
            self.processes.iter().map(|p| self.code_of(setting, p, &mut names)).collect();
        let mut invitations = Vec::new();
        for i in &self.invitations {
            let rest = ticks(i.startup_grace_ends.since(at(self.tick)));
            let cluster = place(&mut names.clusters, i.view.cluster());
            invitations.push((i.host, cluster, names.tokens.binary_search(&i.view.token()), rest));
        }
        invitations.sort_by_key(|(host, ..)| *host);
        let newest = self.newest.map(|(token, cluster)| {
            let serves = names.clusters.iter().position(|id| *id == cluster);
            (names.tokens.binary_search(&token), self.youth(setting, token), serves)
        });
        let left = setting.restarts.map(|most| most - self.restarts);
        let seen = (self.went_back, self.has_later_acted, self.acting.len());
        let ticks = setting.ticks.map(|_| self.tick);
        self.code = digest_of(&(processes, invitations, newest, left, ticks, seen));
    }

    fn tokens(&self, setting: &Setting) -> Vec<Token> {
        let matters = |(id, service): &(&MemberId, &Service)| {
            setting.joins != Joins::Never || self.may_ever_act(id, service)
        };
        let served = self.processes.iter().flat_map(|p| p.services()).filter(matters);
        let known = self.processes.iter().map(|p| p.token()).filter(|token| self.youth(setting, *token) > 0);
        let sent = self.invitations.iter().map(|i| i.view.token());
        let newest = self.newest.map(|(token, _)| token);
        let mut tokens: Vec<Token> =
            served.map(|(_, service)| service.view.token()).chain(known).chain(sent).chain(newest).collect();
        tokens.sort_unstable();
        tokens.dedup();
        tokens
    }

    /// Returns the ticks until the slowest wall clock reaches `token`. A new cluster derives its
    /// tokens from the clock, so after that, remembering `token` makes no difference.
    fn youth(&self, setting: &Setting, token: Token) -> u64 {
        let slowest = (0..self.processes.len()).map(|host| setting.unix_us(host, self.tick)).min();
        ticks(Duration::from_micros(token.0.saturating_sub(slowest.unwrap_or_default())))
    }

    fn may_ever_act(&self, me: &MemberId, service: &Service) -> bool {
        service.is_in_contact(at(self.tick), me) || self.is_alive(&service.view)
    }

    fn code_of(&self, setting: &Setting, process: &Process, names: &mut Names) -> u64 {
        let token = Some(process.token()).filter(|token| self.youth(setting, *token) > 0);
        let token = token.map(|token| names.tokens.binary_search(&token));
        // Every new cluster waits for the removal timeout (`spans.1`) before it acts. Only the part
        // of an old lease beyond that matters.
        let lease = ticks(process.past.leases_end.since(at(self.tick))).saturating_sub(setting.spans.1);
        let mut services = Vec::new();
        for (id, service) in process.services() {
            services.push(self.code_of_service(id, service, names));
            if setting.joins != Joins::Never {
                services.push(self.code_of_votes(service, names));
            }
        }
        digest_of(&(token, lease, process.service.is_some(), services))
    }

    fn code_of_service(&self, me: &MemberId, service: &Service, names: &mut Names) -> u64 {
        let now = at(self.tick);
        let view = &service.view;
        let alone_for =
            ticks(service.isolation(now, me).lasted(now)).min(ticks(view.timing().member_timeout));
        let is_here =
            |(holder, process): (Option<&Member>, &Arc<Process>)| holder.map(|h| h.id == process.me.id);
        let holders: Vec<_> = view.holders().zip(&self.processes).map(is_here).collect();
        let left = |end: Timestamp| ticks(end.since(now));
        let contact = left(service.heard_until(me, Timestamp::ZERO));
        let lease = self.may_ever_act(me, service).then(|| {
            let token = names.tokens.binary_search(&view.token());
            (
                token,
                left(service.startup_grace_ends),
                left(service.heard_until(me, service.startup_grace_ends)),
            )
        });
        digest_of(&(place(&mut names.clusters, view.cluster()), alone_for, holders, contact, lease))
    }

    /// Encodes the Paxos state and the acks, which matter only if further views can be decided.
    fn code_of_votes(&self, service: &Service, names: &mut Names) -> u64 {
        let Service { view, acceptor, proposal, .. } = service;
        let mut change = |change: &Change| {
            let is_here = |id: MemberId| self.processes[number_of(&id)].me.id == id;
            let joined: Vec<_> = change.joined.iter().map(|m| (number_of(&m.id), is_here(m.id))).collect();
            (joined, number_of(&change.coordinator), place(&mut names.changes, change.digest().tag()))
        };
        let accepted = acceptor.accepted().map(|a| (a.ballot, change(&a.change)));
        let proposed = proposal
            .as_ref()
            .map(|p| (p.ballot, change(&p.change), p.votes.iter().map(number_of).collect::<Vec<_>>()));
        let office: Vec<_> = view.voters().map(|m| number_of(&m.id)).collect();
        let token = names.tokens.binary_search(&view.token());
        let echoes = self.echoes(service, names);
        digest_of(&(token, office, acceptor.promised(), accepted, proposed, echoes))
    }

    /// Whose echoes count, or may come to count: by holder, what the echo showed, and its age.
    fn echoes(&self, service: &Service, names: &mut Names) -> Vec<(usize, u64, Option<usize>, u64, bool)> {
        let Service { view, contacts, .. } = service;
        let mut echoes = Vec::new();
        for record in view.holders().flatten().filter_map(|holder| contacts.get(&holder.id)) {
            let mut all_shown = Vec::new();
            record.acked(|shown| {
                all_shown.push(shown);
                false
            });
            for shown in all_shown {
                let sent = record.acked(|other| other == shown).unwrap_or(Timestamp::ZERO);
                let age = ticks(at(self.tick).since(sent));
                // What an older view showed makes no difference.
                let accepted = if shown.view >= view.id() { shown.accepted } else { None };
                let accepted = accepted.map(|tag| place(&mut names.changes, tag));
                let newer = shown.view.0.saturating_sub(view.id().0);
                if age < ticks(view.timing().member_timeout) {
                    let is_after_rest = sent >= service.startup_grace_ends;
                    echoes.push((number_of(&record.id()), newer, accepted, age, is_after_rest));
                }
            }
        }
        echoes.sort_unstable();
        echoes.dedup();
        echoes
    }
}
