//! One seed in the model of successive clusters: its state as a member, and what it remembers after
//! it abandons a view. The production code decides whether it has a lease, and so may act.

use super::admitting::Proposal;
use super::setting::{Flaw, Setting, at};
use crate::health::isolation::{self, Isolation, Pending};
use crate::membership::acceptor::Acceptor;
use crate::membership::models::numbered;
use crate::membership::past::Past;
use crate::testing::*;

/// A process's state as a member of one cluster.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub(super) view: Arc<View>,
    pub(super) contacts: Contacts,
    /// When it installed its first view.
    began: Timestamp,
    pub(super) startup_grace_ends: Timestamp,
    pub(super) acceptor: Acceptor,
    pub(super) proposal: Option<Proposal>,
}

impl MemberState {
    pub(super) fn new(now: Timestamp, view: Arc<View>, startup_grace_ends: Timestamp) -> Self {
        let contacts = Contacts::since(now, &view);
        Self { view, contacts, began: now, startup_grace_ends, acceptor: Acceptor::default(), proposal: None }
    }

    /// Takes the next view, as `node/in_view/install.rs` has it.
    pub(super) fn install(&mut self, now: Timestamp, view: &Arc<View>) {
        self.view = Arc::clone(view);
        self.contacts.install(view, now);
        self.acceptor = Acceptor::default();
        self.proposal = None;
    }

    /// Returns when contact with a majority expires, counting only acks of datagrams that `me` sent
    /// at or after `since`.
    pub(super) fn heard_until(&self, me: &MemberId, since: Timestamp) -> Timestamp {
        let accepted = self.acceptor.accepted();
        let pending = accepted.map(|a| Pending { tag: a.digest.tag(), removes_me: a.change.evicts(me) });
        isolation::heard_until(&self.view, me, &self.contacts, pending, since)
    }

    pub(super) fn is_in_contact(&self, now: Timestamp, me: &MemberId) -> bool {
        self.heard_until(me, Timestamp::ZERO) > now
    }

    /// A real member also remembers contact through voters that were since removed. Without that
    /// memory an isolation can only seem longer, so the model may abandon a view sooner.
    pub(super) fn isolation(&self, now: Timestamp, me: &MemberId) -> Isolation {
        let mut isolation = Isolation::new(self.began);
        isolation.update(now, self.heard_until(me, Timestamp::ZERO), self.view.timing());
        isolation
    }

    /// Whether `me` may act, as `health/quorum_state.rs` has it.
    pub(super) fn may_act(&self, now: Timestamp, me: &MemberId, flaw: Flaw) -> bool {
        let since =
            if flaw == Flaw::OldAcksEndGracePeriod { Timestamp::ZERO } else { self.startup_grace_ends };
        now >= self.startup_grace_ends && self.heard_until(me, since) > now
    }

    /// Sends a datagram to `by`, which reads it and answers. Reads the answer.
    pub(super) fn exchange(&mut self, now: Timestamp, me: &MemberId, by: &MemberId, other: &mut Self) {
        let question = self.header(now, me, by);
        other.contacts.hear(&question, now);
        let answer = other.header(now, by, me);
        self.contacts.hear(&answer, now);
    }

    fn header(&mut self, now: Timestamp, from: &MemberId, to: &MemberId) -> Header {
        let place = self.contacts.index_of(to.short()).expect("members write to members");
        Header {
            cluster: self.view.cluster().tag(),
            sender: from.short(),
            recipient: to.short(),
            view: self.view.id(),
            accepted: self.acceptor.accepted().map(|a| a.digest.tag()),
            number: self.contacts.at_mut(place).next_number(now),
            ack: self.contacts.take_ack(place, now),
            ..Header::default()
        }
    }
}

/// A process. Each of its incarnations has an id of its own and serves one cluster.
#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) me: Arc<Member>,
    pub(super) past: Past,
    pub(super) member: Option<MemberState>,
    /// The membership that it should have abandoned. Set only with `Flaw::GoesOnServing`.
    pub(super) old_member: Option<(MemberId, MemberState)>,
}

impl Process {
    /// A process that has just started at `host`.
    pub(super) fn new(host: usize, id: MemberId) -> Self {
        let me = Member { id, ..seated(numbered(host)) };
        Self { me: Arc::new(me), past: Past::default(), member: None, old_member: None }
    }

    pub(super) fn view(&self) -> Option<&Arc<View>> {
        self.member.as_ref().map(|member| &member.view)
    }

    /// The largest fencing token that it knows.
    pub(super) fn token(&self) -> Token {
        self.past.token.max(self.view().map(|view| view.token()).unwrap_or_default())
    }

    /// Its id and state in each cluster. Only a flaw gives it more than one.
    pub(super) fn memberships(&self) -> impl Iterator<Item = (&MemberId, &MemberState)> {
        let old = self.old_member.as_ref().map(|(id, member)| (id, member));
        self.member.as_ref().map(|member| (&self.me.id, member)).into_iter().chain(old)
    }

    /// Abandons its view and starts over under a new id.
    pub(super) fn abandon_view(&mut self, now: Timestamp, id: MemberId, flaw: Flaw) {
        let Some(member) = self.member.take() else { return };
        self.past = self.past.after(now, &member.view, member.startup_grace_ends);
        if flaw == Flaw::ForgetsLeases {
            self.past.leases_end = Timestamp::ZERO;
        }
        if flaw == Flaw::GoesOnServing {
            self.old_member = Some((self.me.id, member));
        }
        self.me = Arc::new(Member { id, ..Member::clone(&self.me) });
    }

    /// What it says about itself, as `node/in_view/discovery.rs` and `membership/joining.rs` have
    /// it.
    pub(super) fn describe(&self, setting: &Setting, host: usize, tick: u64, asked: Asked) -> ClusterInfo {
        let now = at(tick);
        let membership = self.member.as_ref().map(|member| Membership {
            cluster: member.view.cluster(),
            coordinator: member.view.coordinator().id,
            endpoint: member.view.coordinator().endpoint,
            view: member.view.id(),
            isolated: !member.is_in_contact(now, &self.me.id),
        });
        ClusterInfo {
            cluster_name: "test".into(),
            sender: self.me.id,
            asked,
            seat: u8::try_from(host).ok(),
            seeds: setting.seeds.clone(),
            token: self.token(),
            unix_us: setting.unix_us(host, tick),
            lease_left: self.past.leases_end.since(now),
            membership,
        }
    }

    /// The input of a member's state machines.
    pub(super) fn facts(&self, now: Timestamp, member: &MemberState) -> Facts {
        let isolated = !member.is_in_contact(now, &self.me.id);
        Facts { isolated, ..Facts::with_contacts(now, &self.me, &member.view, member.contacts.clone()) }
    }
}
