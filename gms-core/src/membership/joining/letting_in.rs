//! The part of joining between knowing a cluster and holding its view: asking the coordinator, and whom it names.

use std::time::Duration;

use crate::member::{ClusterId, Endpoint, MemberId};
use crate::message::{ClusterInfo, JoinRefusal, Membership};
use crate::outbox::Outbox;
use crate::roles::RoleWish;
use crate::time::Timestamp;
use crate::view::ViewId;

use super::Joining;
use super::sent::Purpose;

/// How long the first answer waits for those of other seeds, so that the better of two clusters is chosen.
const SETTLE: Duration = Duration::from_millis(50);
/// Shortest time between two joins: to the same coordinator, and to one that another named.
const AGAIN_MIN: Duration = Duration::from_millis(200);
const REDIRECT_MIN: Duration = Duration::from_millis(20);

/// The newest join sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) cluster: ClusterId,
    coordinator: MemberId,
    at: Timestamp,
    /// Who was asked for the view, once the coordinator said that this process is in it.
    giver: Option<MemberId>,
    /// Whether the giver could not help: the coordinator is asked for another one soon.
    pub(super) is_urgent: bool,
    /// The view in which the one asked named itself as coordinator instead of letting this process in: it may be about to
    /// come into office.
    put_off_in: Option<ViewId>,
}

impl Request {
    /// Takes what somebody says of the cluster.
    pub(super) fn handle_cluster_info(&mut self, info: &ClusterInfo) {
        self.is_urgent |= self.giver == Some(info.sender);
        let is_its_own = |m: &&Membership| m.cluster == self.cluster && m.coordinator == self.coordinator;
        let said = info.membership.as_ref().filter(|_| info.sender == self.coordinator).filter(is_its_own);
        self.put_off_in = self.put_off_in.or_else(|| said.map(|membership| membership.view));
    }
}

impl Joining {
    /// Sets the roles that the application wants.
    pub(crate) fn set_roles(&mut self, roles: Vec<RoleWish>) {
        self.joiner.me.roles = roles;
    }

    /// Takes the news that a view contains this process, and asks `giver` for it. Where that can't give it, the coordinator
    /// is asked again and names another one.
    //= docs/protocol.md#lv-5
    pub(crate) fn handle_admitted(
        &mut self,
        now: Timestamp,
        giver: MemberId,
        endpoint: Endpoint,
        out: &mut Outbox,
    ) {
        let Some(request) = self.request.as_mut().filter(|_| !self.is_over) else { return };
        request.giver = Some(giver);
        self.last_word = Some(now);
        let seeds = self.joiner.seeds.list().clone();
        let token = self.joiner.ask_to_join(endpoint.check_addr, giver, seeds, out);
        self.sent.remember([(token, Purpose::Giver)]);
    }

    /// Asks the coordinator of the best cluster to be let in, if it is time.
    pub(super) fn join(&mut self, now: Timestamp, out: &mut Outbox) {
        self.join_at = None;
        let Some((info, best)) = self.joiner.seeds.best_cluster(now, &self.joiner.timing) else {
            return;
        };
        // Where each has one entry for the same process, the cluster's way to write it counts.
        let own = self.joiner.seeds.list();
        let seeds = if info.seeds.is_near(own) { own.clone() } else { info.seeds.clone() };
        let best = best.clone();
        let first = *self.first_cluster_at.get_or_insert(now);
        let again = match self.refusal {
            // Until somebody is started with other settings the answer stays the same.
            Some(JoinRefusal::Seeds { .. } | JoinRefusal::SeatTaken(_)) => self.joiner.timing.member_timeout,
            _ => self.joiner.timing.retry_interval().max(AGAIN_MIN).max(self.back_off),
        };
        let due = match self.request {
            None if self.joiner.seeds.all_answered() => now,
            None => first + SETTLE,
            Some(request) if (request.cluster, request.coordinator) == (best.cluster, best.coordinator) => {
                let took_office = request.put_off_in.is_some_and(|view| best.view > view);
                request.at + if request.is_urgent || took_office { REDIRECT_MIN } else { again }
            }
            Some(request) => request.at + REDIRECT_MIN,
        };
        if now < due {
            self.join_at = Some(due);
            return;
        }
        let Membership { cluster, coordinator, .. } = best;
        self.request =
            Some(Request { cluster, coordinator, at: now, giver: None, is_urgent: false, put_off_in: None });
        let token = self.joiner.ask_to_join(best.endpoint.check_addr, coordinator, seeds.clone(), out);
        let mut sent = vec![(token, Purpose::Join)];
        let last_word = *self.last_word.get_or_insert(now);
        if now.since(last_word) >= self.joiner.timing.retry_interval() {
            // The coordinator does not say a word. The other seeds must know, so that it can be succeeded.
            //= docs/protocol.md#st-8
            for (addr, member) in self.joiner.seeds.members_besides(coordinator) {
                sent.push((self.joiner.ask_to_join(addr, member, seeds.clone(), out), Purpose::Join));
            }
        }
        self.sent.remember(sent);
        self.join_at = Some(now + again);
    }
}
