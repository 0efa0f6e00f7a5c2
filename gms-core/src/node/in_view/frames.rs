//! Frames that reach a member, and frames that it sends to itself as one of those who vote.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::facts::Facts;
use crate::io::ReplyHandle;
use crate::member::{Member, MemberId};
use crate::message::{Asked, ChangeRequest, Frame, FrameBody, Refusal};
use crate::outbox::Outbox;
use crate::time::Timestamp;
use crate::view::{Digest, ViewId};
use crate::wire::Feature;

use super::InView;

impl InView {
    /// Takes one frame.
    pub(in crate::node) fn handle_frame(
        &mut self,
        (from, reply): (SocketAddr, ReplyHandle),
        received_at: Timestamp,
        frame: Frame,
        out: &mut Outbox,
    ) {
        let Frame { head, body } = frame;
        if let FrameBody::Coordinator(info) = &body
            && info.asked == Asked::default()
            && self.facts.view.contains(&info.sender)
        {
            // The answer to a test of the stream.
            return self.channels.trust_streams(&info.sender);
        }
        if self.handle_discovery_frame((from, reply), &head, &body, out) {
            return;
        }
        if let Some(cause) = self.reason_to_drop(&head) {
            return out.drop_message(cause);
        }
        if self.leaving.is_decided() {
            return self.handle_while_departing(&head, &body, out);
        }
        let Some(place) = self.facts.contacts.place_of(head.sender) else {
            return self.handle_stranger_frame(reply, head, body, out);
        };
        let contact = self.facts.contacts.handle_frame(place, &head, received_at);
        self.handle_contact(&contact, &head, out);
        self.handle_member_frame(contact.from, Some(reply), body, out);
    }

    /// Takes a frame that came in datagrams. It is no contact, because its copy on the stream has the same number.
    //= docs/protocol.md#wr-13
    pub(super) fn handle_frame_in_datagram(&mut self, Frame { head, body }: Frame, out: &mut Outbox) {
        if let Some(cause) = self.reason_to_drop(&head) {
            return out.drop_message(cause);
        }
        let Some(from) = self.facts.view.by_short(head.sender).map(|m| m.id) else { return };
        if self.leaving.is_decided() {
            self.handle_while_departing(&head, &body, out);
        } else if self.facts.view.has(Feature::Notes) && head.wire.has(Feature::Notes) {
            // So that the answer goes by the channel that brought the question.
            self.channels.doubt_streams(&self.facts, from, out);
            self.handle_member_frame(from, None, body, out);
        } else {
            self.take_help(from, &head, body, out);
        }
    }

    /// A frame that this member sent to itself: it votes like everybody else.
    pub(in crate::node) fn handle_own_frame(&mut self, body: FrameBody, out: &mut Outbox) {
        let me = self.facts.me.id;
        self.handle_member_frame(me, None, body, out);
    }

    /// A frame of a member: each kind is taken by those who know it.
    fn handle_member_frame(
        &mut self,
        from: MemberId,
        reply: Option<ReplyHandle>,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let installed = self.facts.view.id();
        self.catch_up.keep_if_early(installed, from, &body);
        match body {
            FrameBody::SuspectMembers { accusation, requests } => {
                let flags = self.facts.contacts.get(&from).map_or_else(Default::default, |r| r.flags());
                self.health.handle_suspect_members(&self.facts, from, flags, accusation, &requests, out);
            }
            FrameBody::Fence { base, base_digest, members } => {
                let is_base = self.check_base(from, base, base_digest, out);
                if is_base && self.facts.view.is_holder(&self.facts.me.id) {
                    self.agreement.fence_votes.handle_fence(&self.facts, from, &members, out);
                }
            }
            FrameBody::Fenced { base, member, check } if base == installed => {
                self.agreement.fence_requests.handle_fenced(from, &member, check);
            }
            FrameBody::NotYet { base, member, check, left } if base == installed => {
                let fence = (&member, check);
                self.agreement.fence_requests.handle_not_yet(&self.facts, from, fence, left);
            }
            FrameBody::Heard { base, member, .. } if base == installed => {
                self.health.handle_heard(&self.facts, member, from, out);
            }
            FrameBody::Request(ChangeRequest::Update(delta)) if delta.is_delta() && delta.id == from => {
                self.handle_delta(delta);
            }
            FrameBody::Request(request) if request.may_come_from(&from) => {
                //= docs/protocol.md#vw-23
                if let ChangeRequest::Unfinished { base, .. } = request {
                    // It may only lack the view that finished its own.
                    self.views.send_newer(&self.facts, from, base, out);
                }
                self.requests.add(&self.facts, request);
            }
            ref body if let Some(seat) = body.offered_seat(&self.facts.me.id) => self.handle_seat_offer(seat),
            FrameBody::Install(installation) => {
                self.handle_installation(Some(from), installation, out);
                for (asker, question) in self.catch_up.take_early(&self.facts) {
                    if self.end.is_none() {
                        self.handle_member_frame(asker, None, question, out);
                    }
                }
            }
            FrameBody::Installed { view } => self.handle_installed(from, view, out),
            FrameBody::ViewRequest { held } => {
                if let Some(reply) = reply {
                    self.views.answer_member(&self.facts, (from, reply), held, out);
                } else {
                    self.views.send_newer(&self.facts, from, held, out);
                }
            }
            body => self.handle_ballot_frame(from, reply, body, out),
        }
    }

    /// Takes a member's new record. If its base is outdated, the member sends another delta with its next view.
    //= docs/protocol.md#wr-21
    fn handle_delta(&mut self, delta: Arc<Member>) {
        let view = &self.facts.view;
        if let Some(record) = view.expand_record(&delta) {
            self.requests.add(&self.facts, ChangeRequest::Update(record));
        } else if view.member(&delta.id).is_some_and(|known| delta.is_delta_beyond(known)) {
            self.catch_up.keep_for_next_view(
                view.id(),
                delta.id,
                FrameBody::Request(ChangeRequest::Update(delta)),
            );
        }
    }

    /// Questions of proposers, and answers to this member's own. What is left is over: answers about another base, and requests that make no sense.
    fn handle_ballot_frame(
        &mut self,
        from: MemberId,
        reply: Option<ReplyHandle>,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let installed = self.facts.view.id();
        match body {
            FrameBody::Promise { ballot, base, base_digest } => {
                let answer = if self.check_base(from, base, base_digest, out) {
                    self.agreement.acceptor.handle_prepare(&self.facts.view, &from, ballot)
                } else {
                    Some(FrameBody::Refused { ballot, base, why: Refusal::OtherView(installed) })
                };
                send_vote(from, reply, answer, out);
            }
            FrameBody::Promised { ballot, base, accepted } if base == installed => {
                self.agreement.proposer.handle_promise(from, ballot, accepted);
            }
            FrameBody::Prepare { ballot, change } => {
                if !self.check_base(from, change.base, change.base_digest, out) {
                    return;
                }
                let Facts { now, view, .. } = &self.facts;
                let Some(change) = view.expand(change) else { return };
                let answer = self.agreement.acceptor.handle_accept(*now, view, &from, ballot, change);
                if matches!(answer, Some(FrameBody::Accepted { .. })) {
                    // Whoever accepts its own removal stops acting before that counts.
                    self.update_standing(out);
                }
                send_vote(from, reply, answer, out);
            }
            FrameBody::Accepted { ballot, base } if base == installed => {
                self.agreement.proposer.handle_accepted(from, ballot);
            }
            FrameBody::Refused { ballot, base, why } if base == installed => {
                self.agreement.handle_refused(&self.facts, ballot, &why);
            }
            _ => {}
        }
    }

    /// Whether a request is about the installed view. If not, one of the two is behind: the other one is sent what is newer, or
    /// this member asks for it.
    //= docs/protocol.md#vw-2
    fn check_base(&mut self, from: MemberId, base: ViewId, digest: Digest, out: &mut Outbox) -> bool {
        let installed = self.facts.view.id();
        if base < installed {
            self.views.send_newer(&self.facts, from, base, out);
        } else if base > installed {
            self.catch_up.ask_now(&self.facts, base, from, out);
        }
        base == installed && digest == self.facts.view.digest()
    }
}

/// Answers on the connection that brought the question. That one works, and this member's own to the proposer may not.
//= docs/protocol.md#vw-2
fn send_vote(proposer: MemberId, reply: Option<ReplyHandle>, vote: Option<FrameBody>, out: &mut Outbox) {
    let Some(vote) = vote else { return };
    if let Some(reply) = reply {
        out.reply(reply, proposer.short(), vote);
    } else {
        out.frame(proposer, vote);
    }
}
