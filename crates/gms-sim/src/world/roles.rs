//! The simulated application inside each member, which competes for locks (*roles*) and shards.
//!
//! The application asks for every role, works while it holds one, and stops when it is told to.
//! Handovers would be rare if only faults caused them. So it also ends some of its *turns* as the
//! holder by itself, and an operator ends others by moving the role. T is the member timeout.

use std::time::Duration;

use gms_core::Token;
use gms_core::engine::roles::{ClaimCall, ClaimRelease};
use gms_core::engine::{Command, Input};
use gms_core::roles::ClaimId;

use crate::client::PREFIX;
use crate::network::Host;
use crate::scenario::SHARDS;
use crate::truth::Phase;

use super::{Item, News, World};

/// The application ends one turn in this many by itself.
const DONE_EACH: u32 = 3;
/// An operator moves the role during one turn in this many.
const MOVED_EACH: u32 = 8;

/// The id of the request (claim) for the shards. The roles `r0`, `r1` and so on have the next ids,
/// and clients have lower ones.
pub(super) const OWN_SHARDS: ClaimId = ClaimId(1 << 63);

fn claim_for(role: &str) -> ClaimId {
    let group = role.split_once('/').map_or(role, |(group, _)| group);
    let number = group.strip_prefix('r').and_then(|number| number.parse::<u64>().ok());
    ClaimId(OWN_SHARDS.0 + number.map_or_default(|number| number + 1))
}

impl World {
    /// Claims all roles, and a share of the shards, for a new process.
    pub(super) fn take_roles(&mut self, index: usize) {
        let roles = (0..self.scenario.roles).map(|role| (format!("r{role}"), None));
        let shards = (self.scenario.shards > 0).then(|| (SHARDS.to_owned(), Some(self.scenario.shards)));
        roles.chain(shards).for_each(|(name, shards)| self.claim(index, name, shards));
    }

    fn claim(&mut self, index: usize, name: String, shards: Option<u16>) {
        let process = &mut self.processes[index];
        let opened =
            process.engine.open_own_role(process.clock.local(self.now), claim_for(&name), name, shards);
        opened.expect("the process has no such claim yet");
        self.drain(index);
    }

    /// Names a role that no member wants yet.
    pub(crate) fn new_role(&mut self) -> String {
        self.added_roles += 1;
        format!("r{}", self.scenario.roles + self.added_roles - 1)
    }

    pub(crate) fn want_role(&mut self, host: Host, role: &str) {
        self.truth.note_change(self.now);
        if let Some(index) = self.resident(host) {
            self.claim(index, role.to_owned(), None);
        }
    }

    /// Asks for a share of `count` shards. The name of their `group` comes from [`Self::new_role`].
    pub(crate) fn want_shards(&mut self, host: Host, group: &str, count: u16) {
        self.truth.note_change(self.now);
        if let Some(index) = self.resident(host) {
            self.claim(index, group.to_owned(), Some(count));
        }
    }

    /// Whether the application on `host` works on `role`, or for a role of clients, one of those.
    pub(crate) fn owns(&self, host: Host, role: &str) -> bool {
        if role.starts_with(PREFIX) {
            let last = self.truth.work.iter().rfind(|work| work.role == role);
            return last
                .is_some_and(|work| work.ends > self.now && self.truth.clients[work.client].host == host);
        }
        let process = self.process_on(host).map(|index| &self.processes[index]);
        process.is_some_and(|it| it.may_act(self.now) && it.node().turn(role).is_some())
    }

    /// The application takes each turn that it is offered, as the runtime does. Events tell it when
    /// to work.
    pub(super) fn take_offers(&mut self, index: usize, id: ClaimId, state: News) {
        let turns = state.expect("the application never ends its claims").turns;
        let renew = ClaimCall::Renew(turns.into_iter().map(|turn| (turn.role, turn.token)).collect());
        let process = &mut self.processes[index];
        process.engine.call_claim(process.clock.local(self.now), id, renew).expect("the claim is open");
    }

    /// Starts a turn's work, and draws whether the application or an operator ends it early.
    pub(super) fn begin_work(&mut self, index: usize, role: &str, token: Token) {
        if self.truth.phase != Phase::Healed && self.rng.u32(0..DONE_EACH) == 0 {
            let t = self.scenario.member_timeout;
            let lasts = t.mul_f64(0.1 + 3.0 * self.rng.f64());
            self.end_work_in(lasts, index, role, token);
        }
        if self.rng.u32(0..MOVED_EACH) == 0 && self.elapsed() < self.scenario.run_for {
            let lasts = self.scenario.member_timeout.mul_f64(self.rng.f64());
            self.queue.push(self.now + lasts, Item::Move { role: role.to_owned() });
        }
    }

    /// Asks a random member to move `role` to a random member.
    pub(super) fn move_role(&mut self, role: String) {
        let up: Vec<usize> =
            (0..self.processes.len()).filter(|index| self.processes[*index].is_up()).collect();
        let (Some(asker), Some(to)) = (self.rng.choice(&up), self.rng.choice(&up)) else { return };
        if !self.processes[*asker].is_held(self.now) {
            let to = self.processes[*to].member().id;
            self.handle(*asker, Input::Command(Command::MoveRole { role, to }));
        }
    }

    /// The application is told to stop, and does so within T/4.
    pub(super) fn stop_work(&mut self, index: usize, role: &str, token: Token) {
        let lasts = (self.scenario.member_timeout / 4).mul_f64(self.rng.f64());
        self.end_work_in(lasts, index, role, token);
    }

    fn end_work_in(&mut self, lasts: Duration, process: usize, role: &str, token: Token) {
        self.queue.push(self.now + lasts, Item::WorkEnds { process, role: role.to_owned(), token });
    }

    /// Releases a turn whose work has stopped. The application belongs to the process, so this
    /// applies even if the member has rejoined under a new id since.
    pub(super) fn end_work(&mut self, process: usize, role: String, token: Token) {
        let Some(index) = self.owner_of(process) else { return };
        if self.processes[index].is_held(self.now) {
            return self.end_work_in(self.scenario.member_timeout / 20, process, &role, token);
        }
        (self.enter)(self.processes[index].host);
        let (claim, turns) = (claim_for(&role), vec![(role, token)]);
        self.processes[index].engine.release_claim(claim, ClaimRelease::Turns(turns));
        self.drain(index);
    }

    /// The newest incarnation of the process in which `index` lived, if that still exists.
    pub(super) fn owner_of(&self, index: usize) -> Option<usize> {
        let first = &self.processes[index];
        let newest = self.resident(first.host)?;
        (self.processes[newest].born_at == first.born_at).then_some(newest)
    }
}
