//! Handles discovery and join requests, which may come from processes outside the cluster.
//!
//! A process finds the cluster by sending `FindCoordinator` to the *seeds*, the configured
//! addresses of the voters. The response, a [`ClusterInfo`], names the coordinator, and the process
//! sends it `Join`. Members query the seeds too, to read their clocks and to detect restarts.
//!
//! A request also says something about its sender. If we receive our own request, that seed's
//! address is ours, and so is its vote (*seat*). If a new process speaks from a member's address,
//! that member has probably died.

use std::net::SocketAddr;

use crate::io::outbox::Outbox;
use crate::io::{Input, ReplyHandle};
use crate::member::{MemberId, canonical};
use crate::membership::admission::{AfterJoin, JoinRequest};
use crate::membership::seed_table::Channel;
use crate::message::{Asked, ClusterInfo, DatagramBody, FrameBody, Header, Membership};
use crate::view::ViewId;

use super::InView;

impl InView {
    /// Whether to drop `input` under overload. Only requests from non-members are dropped.
    pub(super) fn sheds(&mut self, input: &Input) -> bool {
        let (asker, received_at) = match input {
            Input::Datagram { from, received_at, datagram } => match &datagram.body {
                DatagramBody::FindCoordinator { asker, .. }
                    if self.seeds.seat_at(canonical(*from)).is_none() =>
                {
                    (asker, received_at)
                }
                _ => return false,
            },
            Input::Frame { received_at, frame, .. } => match &frame.body {
                FrameBody::FindCoordinator { asker, .. } => (asker, received_at),
                FrameBody::Join { member, .. } if member.seat.is_none() => (&member.id, received_at),
                _ => return false,
            },
            _ => return false,
        };
        !self.facts.view.contains(asker) && self.shedding.sheds(self.facts.now, *received_at)
    }

    /// Handles a discovery datagram. Returns `false` for any other kind.
    pub(super) fn handle_discovery_datagram(
        &mut self,
        from: SocketAddr,
        body: &DatagramBody,
        out: &mut Outbox,
    ) -> bool {
        match body {
            DatagramBody::FindCoordinator { asker, asked, .. } if *asker == self.facts.me.id => {
                self.seeds.handle_own_question(*asked);
                self.request_seat();
            }
            DatagramBody::FindCoordinator { asker, asked, cluster_name, seeds, padding } => {
                // Respond only to a request that is padded to the response's size, so that a forged
                // source address can't amplify traffic.
                let may_answer = self.seeds.may_answer((cluster_name, seeds), *padding);
                if may_answer {
                    let info = Box::new(self.cluster_info(*asked));
                    out.datagram_to(from, asker.short(), DatagramBody::Coordinator(info));
                }
                self.clock_poll.handle_find_coordinator(&self.facts, &self.seeds, (*asker, *asked), out);
                self.resend_first_view(*asker, out);
                // Query the sender in return. If our proposal for the next view is stuck, we may
                // have to bootstrap a new cluster with it. That needs a stream, so test one too.
                let on_stream = may_answer && !self.agreement.proposer.is_idle();
                self.seeds.poll_back(&self.facts, from, *asker, on_stream, out);
                if !self.facts.view.contains(asker) {
                    let time = (self.facts.now, self.facts.timing());
                    self.seeds.handle_caller(time, (from, *asked), (cluster_name, seeds, *padding), out);
                }
                self.check_address(from, *asker, out);
            }
            DatagramBody::Coordinator(info) => self.handle_coordinator(info, Channel::Datagram),
            _ => return false,
        }
        true
    }

    /// Handles a discovery or join message on a stream. Returns `false` for any other kind.
    pub(super) fn handle_discovery_frame(
        &mut self,
        (from, reply): (SocketAddr, ReplyHandle),
        header: &Header,
        body: &FrameBody,
        out: &mut Outbox,
    ) -> bool {
        match body {
            FrameBody::FindCoordinator { asker, asked, .. } if *asker == self.facts.me.id => {
                self.seeds.handle_own_question(*asked);
                self.request_seat();
            }
            FrameBody::FindCoordinator { asker, asked, .. } => {
                self.clock_poll.handle_find_coordinator(&self.facts, &self.seeds, (*asker, *asked), out);
                out.reply(reply, header.sender, FrameBody::Coordinator(self.cluster_info(*asked)));
            }
            FrameBody::Coordinator(info) => self.handle_coordinator(info, Channel::Stream),
            FrameBody::Join { cluster_name, member, timing, seeds } => {
                self.handle_join(JoinRequest { from, reply, cluster_name, member, timing, seeds }, out);
            }
            FrameBody::JoinRefused { .. } | FrameBody::Admitted { .. } => {}
            _ => return false,
        }
        true
    }

    /// Resends the cluster's first view to a member that missed it. The majority may need that
    /// member.
    //= docs/protocol.md#st-5
    fn resend_first_view(&mut self, requester: MemberId, out: &mut Outbox) {
        let has_seen_none =
            |id| self.facts.contacts.get(id).is_some_and(|record| record.newest_view() == ViewId::NONE);
        if self.facts.view.number() == 1 && self.facts.is_coordinator() && has_seen_none(&requester) {
            let body = self.welcome(&requester);
            out.frame(requester, body);
        }
    }

    /// Returns the message that notifies `joiner` of its admission.
    fn welcome(&mut self, joiner: &MemberId) -> FrameBody {
        // The message may refer the joiner to a healthy member that can send it the view.
        let is_apt = |id: &MemberId| self.facts.has_shown_view(id) && !self.health.is_suspect(id);
        self.views.welcome(&self.facts, joiner, &is_apt)
    }

    //= docs/protocol.md#vw-11
    fn handle_join(&mut self, join: JoinRequest<'_>, out: &mut Outbox) {
        let (reply, member) = (join.reply, join.member);
        // Only the coordinator, or the voter that stands in for it, admits joiners.
        let is_acting = !self.leaving.is_decided() && self.health.is_acting_checker(&self.facts);
        if join.is_from_its_host() {
            self.check_address(member.endpoint.addr, member.id, out);
        }
        let redirect = (!is_acting).then(|| self.cluster_info(Asked::default()));
        match self.admission.handle_join(&self.facts, join, redirect, out) {
            AfterJoin::Nothing => {}
            AfterJoin::SendView => {
                let body = self.welcome(&member.id);
                out.reply(reply, member.id.short(), body);
            }
            AfterJoin::Check(namesake) => {
                // A member already has the joiner's name. It may have died and restarted.
                self.health.handle_name_wanted(&self.facts, namesake, out);
            }
        }
    }

    /// Suspects the member at the address `from` if another process, `id`, speaks from there.
    //= docs/protocol.md#vw-12
    fn check_address(&mut self, from: SocketAddr, id: MemberId, out: &mut Outbox) {
        let occupant = self.facts.view.records().find(|m| m.endpoint.addr == from);
        let Some(occupant) = occupant.filter(|m| m.id != id && m.id != self.facts.me.id) else { return };
        let replaced = occupant.id;
        self.health.handle_replaced(&self.facts, replaced, id, out);
    }

    /// Handles a discovery response. Unsolicited ones are ignored.
    //= docs/protocol.md#wr-9
    fn handle_coordinator(&mut self, info: &ClusterInfo, channel: Channel) {
        self.handle_clock_response(info);
        self.seeds.note_channel(info, channel);
        if !self.seeds.record(self.facts.now, info) {
            return;
        }
        self.note_newer_view(info);
        self.consider_abandoning_view();
    }

    /// Starts to catch up if a response shows a newer view of our cluster.
    pub(in crate::node) fn note_newer_view(&mut self, info: &ClusterInfo) {
        if let Some(other) = &info.membership
            && other.cluster == self.facts.view.cluster()
            && other.view > self.facts.view.id()
        {
            if self.facts.view.contains(&other.coordinator) && info.seeds.has_personal_seat() {
                // Most other members of our view may have been replaced since.
                self.catch_up.note(
                    &self.facts,
                    other.view,
                    Some(other.coordinator).filter(|id| !self.facts.is_me(id)),
                );
            } else if self.facts.view.contains(&other.coordinator) {
                // We have missed a view. Don't fetch it from that coordinator in particular: it may
                // be dead, and `catch_up` tries the members of our view anyway.
                self.catch_up.note(&self.facts, other.view, None);
            } else {
                let (address, id) = (other.endpoint.check_addr, other.coordinator.short());
                self.catch_up.note_non_member(&self.facts, other.view, address, id);
            }
        }
    }

    /// Builds the response to a discovery request.
    //= docs/protocol.md#vw-9
    pub(super) fn cluster_info(&self, asked: Asked) -> ClusterInfo {
        let first = self.health.acting_coordinator(&self.facts);
        let coordinator = self.facts.view.member(&first).unwrap_or(&self.facts.me);
        let membership = Membership {
            cluster: self.facts.view.cluster(),
            coordinator: coordinator.id,
            endpoint: coordinator.endpoint,
            view: self.facts.view.id(),
            isolated: self.facts.isolated,
        };
        ClusterInfo {
            token: self.past.token.max(self.facts.view.token()),
            unix_us: self.facts.clock.unix_us(self.facts.now),
            ..self.seeds.describe(asked, Some(membership))
        }
    }
}
