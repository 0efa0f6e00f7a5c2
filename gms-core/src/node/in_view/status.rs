//! A member's account of itself.

use crate::event::{MemberRow, MemberStatus, SeedRow, State, Status};
use crate::health::quorum_watch;
use crate::member::Member;
use crate::ring;
use crate::time::Timestamp;

use super::InView;

impl InView {
    /// Where the member stands.
    pub(in crate::node) fn state(&self) -> State {
        if self.facts.leaving {
            State::Leaving
        } else if !self.has_joined() {
            State::Joining
        } else if self.facts.isolated {
            State::Isolated
        } else if self.lease().is_some() {
            State::Member
        } else {
            State::Resting
        }
    }

    /// The whole account.
    pub(in crate::node) fn status(&self, now: Timestamp) -> Status {
        let members = self.facts.view.members();
        let names: Vec<&str> = members.iter().map(|m| m.member.name.as_str()).collect();
        let is_suspect = |place: usize| self.health.is_suspect(&members[place].member.id);
        let rows = members.iter().enumerate().map(|(place, m)| {
            let is_me = m.member.id == self.facts.me.id;
            let record = self.facts.contacts.at(place);
            let link = record.link();
            MemberRow {
                member: Member::clone(&m.member),
                joined_in: m.joined_in,
                status: if is_me { MemberStatus::Alive } else { self.health.status_of(&m.member.id) },
                silent_for: if is_me { std::time::Duration::ZERO } else { record.silence(now) },
                watched_by: ring::watcher(members.len(), place, is_suspect).map(|p| names[p].to_owned()),
                rtt: link.rtt(),
                loss_in: link.loss_in(),
                loss_out: link.loss_out(),
            }
        });
        let lease = self.standing.lease(now);
        let quorum = quorum_watch::report(&self.facts, |id| self.health.is_suspect(id));
        let seeds =
            self.facts.view.holders().zip(self.seeds.answers(now)).map(|(holder, (name, answer))| SeedRow {
                member: holder.map(|m| m.name.clone()),
                // Who has another key may be heard all the same, and does not hear this member.
                is_reachable: !(quorum.unreachable.contains(&name)
                    || self.facts.isolated && answer.is_misfit()),
                name,
                answer,
            });
        let has_list = |m: &Member| m.stores_seeds() || m.started_with == self.facts.view.seeds().tag();
        let outdated = members.iter().map(|m| &*m.member).filter(|m| !has_list(m));
        Status {
            me: self.facts.me.clone(),
            state: match self.state() {
                // After a pause, the question may come before the node has looked at the clock.
                State::Member if lease.is_none() => State::Isolated,
                state => state,
            },
            view: Some(std::sync::Arc::clone(&self.facts.view)),
            seeds: seeds.collect(),
            outdated: outdated.map(|m| m.name.clone()).collect(),
            quorum,
            rest_left: self.facts.rest_ends.since(now),
            lease,
            connected_for: lease.map_or(std::time::Duration::ZERO, |lease| lease.until.since(now)),
            timing: self.facts.timing().clone(),
            members: rows.collect(),
        }
    }
}
