//! Looks for former members, so that none starts a second cluster when it restarts.
//!
//! A host whose `--join` is its own address asks nobody, and founds a cluster. If that host was a
//! voter, the others find it when they poll its vacant seat. But no list names a non-voter. So voters
//! remember the last members that have gone, and keep sending them a discovery request, a *call*.
//! A process that gets one asks back, and gives way before it acts (`seed_table/callers.rs`).
//!
//! The address may pass to an unrelated process, as a pod's address or an ephemeral port does. So a
//! call is addressed to a hash of the member's name, and a process with another name drops it. So
//! does a process without a seat: it can't found a cluster, and may have been moved to another one.

use std::collections::VecDeque;
use std::net::SocketAddr;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, ShortId, canonical};
use crate::message::{Asked, Datagram, DatagramBody};
use crate::time::Timestamp;
use crate::view::View;

use super::seed_table::{SeedTable, discovery_request, outsider_interval};

/// For how many member timeouts a former member is called. By default, that outlasts a reboot.
const REMEMBERED: u32 = 120;
/// The limit on former members, which bounds the traffic after a large scale-down.
const FORMER_MAX: usize = 8;

#[derive(Debug)]
struct Former {
    addr: SocketAddr,
    name: ShortId,
    forget_at: Timestamp,
}

/// The members that a voter has last seen go, oldest first.
#[derive(Debug, Default)]
pub(crate) struct FormerMembers {
    members: VecDeque<Former>,
    call_at: Timestamp,
}

impl FormerMembers {
    /// Notes who has gone since the view `old`, and who is back.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, old: &View) {
        let view = &facts.view;
        // Replicas have no list that could be wrong, and reunite by their own rules.
        if facts.me.replica().is_some() || !view.is_voter(&facts.me.id) {
            self.members.clear();
            return;
        }
        let forget_at = facts.now + facts.timing().member_timeout * REMEMBERED;
        for member in old.records_apart_from(view).filter(|member| !view.contains(&member.id)) {
            let addr = canonical(member.endpoint.addr);
            self.members.push_back(Former { addr, name: name_hash(&member.name), forget_at });
            self.call_at = facts.now;
        }
        for member in view.records_apart_from(old).filter(|member| !old.contains(&member.id)) {
            let addr = canonical(member.endpoint.addr);
            let name = name_hash(&member.name);
            self.members.retain(|former| former.addr != addr && former.name != name);
        }
        let surplus = self.members.len().saturating_sub(FORMER_MAX);
        self.members.drain(..surplus);
    }

    /// Sends the calls if they are due. Call it once per heartbeat interval.
    //= docs/protocol.md#st-22
    pub(crate) fn tick(&mut self, facts: &Facts, seeds: &SeedTable, out: &mut Outbox) {
        planted!(FormerMembersAreForgotten => return);
        self.members.retain(|former| facts.now < former.forget_at);
        if self.members.is_empty() || facts.now < self.call_at {
            return;
        }
        self.call_at = facts.now + outsider_interval(facts);
        // A vacant seat is polled anyway.
        for former in self.members.iter().filter(|former| seeds.seat_at(former.addr).is_none()) {
            // The call has no nonce, because only the request that comes back matters.
            let call =
                discovery_request(facts.view.cluster_name(), facts.me.id, Asked::default(), seeds.list());
            out.datagram_to(former.addr, former.name, call);
        }
    }
}

/// Whether `datagram` is a call that does not concern `me`, which has another name or no seat.
//= docs/protocol.md#st-22
pub(crate) fn calls_another(datagram: &Datagram, me: &Member) -> bool {
    let DatagramBody::FindCoordinator { asked, .. } = datagram.body else { return false };
    let recipient = datagram.head.recipient;
    let is_call = asked == Asked::default() && recipient != ShortId::default();
    planted!(CallersSwayAll => return is_call && recipient != name_hash(&me.name));
    is_call && (me.seat.is_none() || recipient != name_hash(&me.name))
}

fn name_hash(name: &str) -> ShortId {
    let mut hash = [0; 8];
    hash.copy_from_slice(&blake3::hash(name.as_bytes()).as_bytes()[..8]);
    ShortId(hash)
}
