//! A test fixture that assigns roles as the proposer of a view would.

use std::collections::BTreeMap;

use super::*;
use crate::testing::*;

/// The state of member 0 in a cluster whose members all make the same role request. The
/// first three members are voters.
pub(crate) struct Fixture {
    pub(crate) facts: Facts,
    pub(crate) tracker: RoleTracker,
    pub(crate) moves: Vec<Move>,
}

impl Fixture {
    pub(crate) fn new(members: u8, request: &RoleRequest) -> Self {
        let view = view_with(members, 3, timing());
        let wants = |m: &Member| Arc::new(Member { version: 1, roles: vec![request.clone()], ..m.clone() });
        let updated = view.members().iter().map(|m| wants(&m.member)).collect();
        let view = changed(&view, |change| change.updated = updated);
        let mut test = Self { facts: Facts::of(view, 0), tracker: RoleTracker::default(), moves: Vec::new() };
        test.tracker.handle_view_installed(&test.facts, None);
        test
    }

    /// Sets the time, and delivers a datagram from every other member. The member numbered
    /// `isolated` reports that it is cut off from the majority.
    pub(crate) fn hear(&mut self, millis: u64, isolated: Option<u8>) {
        self.facts.at(millis);
        let others: Vec<MemberId> = self.facts.others().map(|m| m.id).collect();
        for other in others {
            let n = other.as_bytes()[0];
            let flags = Flags { isolated: isolated == Some(n), ..Flags::default() };
            let header = Header { flags, ..header(n, 0, &self.facts.view, millis) };
            self.facts.contacts.hear(&header, at(millis));
            if flags.isolated {
                self.tracker.handle_isolated(&self.facts, other, header.view);
            }
        }
    }

    pub(crate) fn empty(&self) -> Change {
        Change::empty(&self.facts.view, id(0))
    }

    /// Returns the role assignments that go with `change`.
    pub(crate) fn assign(&self, change: &Change) -> Vec<RoleChange> {
        assignment::assign(&self.facts, change, &self.tracker, &self.moves).changes
    }

    pub(crate) fn install(&mut self, change: Change) {
        let view: View = self.facts.view.apply(&change).unwrap();
        self.facts.contacts.install(&view, self.facts.now);
        let old = std::mem::replace(&mut self.facts.view, Arc::new(view));
        self.tracker.handle_view_installed(&self.facts, Some(&old));
        self.hear(self.facts.now.since(Timestamp::ZERO).as_millis() as u64 + 1, None);
    }

    /// Installs `change` together with its role assignments, and returns those.
    pub(crate) fn decide(&mut self, change: Change) -> Vec<RoleChange> {
        let roles = self.assign(&change);
        self.install(Change { roles: roles.clone(), ..change });
        roles
    }

    /// Returns a view change that edits one member's entry.
    pub(crate) fn amended(&self, member: &MemberId, change: impl FnOnce(&mut Member)) -> Change {
        let mut record = self.facts.view.member(member).unwrap().clone();
        record.version += 1;
        change(&mut record);
        Change { updated: vec![record.into()], ..self.empty() }
    }

    pub(crate) fn owner(&self, role: &str) -> MemberId {
        self.facts.view.role(role).and_then(RoleRow::member).unwrap()
    }

    /// How many roles each member owns.
    pub(crate) fn shares(&self) -> BTreeMap<MemberId, usize> {
        let mut shares: BTreeMap<MemberId, usize> =
            self.facts.view.members().iter().map(|m| (m.member.id, 0)).collect();
        for owner in self.facts.view.roles().iter().filter_map(RoleRow::member) {
            *shares.get_mut(&owner).unwrap() += 1;
        }
        shares
    }
}

/// The request for all shards of `tenants`.
pub(crate) fn tenants(count: u16) -> RoleRequest {
    let shards = Some(ShardsRequest { count, ..ShardsRequest::default() });
    RoleRequest { role: "tenants".into(), done: Token::NONE, shards }
}
