//! Validates incoming *frames*, the messages on reliable streams, and routes them.
//!
//! Most frames serve the Paxos round that decides the next view. Each names its *base*, the view to
//! be changed, and counts only if that is our view.
//!
//! - `RequestPromise` and `Promised` are phase 1, and `RequestAccept` and `Accepted` are phase 2.
//! - `Install` carries the decision.
//! - `RequestRemovalVote` requests a vote to remove a silent member. `RemovalVote` grants it,
//!   `NotYet` defers it, and `Heard` says that the member is alive.
//!
//! A view has one *record* for each member.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::facts::Facts;
use crate::io::ReplyHandle;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::{ChangeRequest, Frame, FrameBody, MemberRequest, Refusal};
use crate::node::channels;
use crate::time::Timestamp;
use crate::view::{Digest, ViewId};

use super::InView;

impl InView {
    pub(in crate::node) fn handle_frame(
        &mut self,
        (from, reply): (SocketAddr, ReplyHandle),
        received_at: Timestamp,
        frame: Frame,
        out: &mut Outbox,
    ) {
        let Frame { header, body } = frame;
        if let Some(member) = channels::stream_test_responder(&self.facts, &body) {
            return self.channels.trust_streams(&member);
        }
        if self.handle_discovery_frame((from, reply), &header, &body, out) {
            return;
        }
        if let Some(cause) = self.reason_to_drop(&header) {
            return out.drop_message(cause);
        }
        if self.leaving.is_decided() {
            return self.handle_while_departing(&header, &body, out);
        }
        let Some(index) = self.facts.contacts.index_of(header.sender) else {
            return self.handle_non_member_frame(reply, header, body, out);
        };
        let contact = self.facts.contacts.handle_frame(index, &header, received_at);
        self.handle_contact(&contact, &header, out);
        if !self.is_late_move(header.view, &body) {
            self.handle_member_frame(contact.from, Some(reply), body, out);
        }
    }

    /// Handles a frame that came in datagrams, because the sender's streams seem blocked.
    ///
    /// It does not count as a sign of life, since the copy on the stream has the same number.
    //= docs/protocol.md#wr-13
    pub(super) fn handle_frame_in_datagram(&mut self, Frame { header, body }: Frame, out: &mut Outbox) {
        if let Some(cause) = self.reason_to_drop(&header) {
            return out.drop_message(cause);
        }
        let Some(from) = self.facts.view.by_short(header.sender).map(|m| m.id) else { return };
        if self.leaving.is_decided() {
            self.handle_while_departing(&header, &body, out);
        } else if !self.is_late_move(header.view, &body) {
            // This makes the response go in datagrams too.
            self.channels.doubt_streams(&self.facts, from, out);
            self.handle_member_frame(from, None, body, out);
        }
    }

    fn is_late_move(&self, sent_in: ViewId, body: &FrameBody) -> bool {
        let FrameBody::Request(ChangeRequest::MoveRole(wanted)) = body else { return false };
        wanted.may_be_late(sent_in, &self.facts.view)
    }

    /// Handles a frame that this member sent to itself, as both proposer and acceptor.
    pub(in crate::node) fn handle_own_frame(&mut self, body: FrameBody, out: &mut Outbox) {
        let me = self.facts.me.id;
        self.handle_member_frame(me, None, body, out);
    }

    /// Routes a member's frame to its state machine.
    fn handle_member_frame(
        &mut self,
        from: MemberId,
        reply: Option<ReplyHandle>,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let installed = self.facts.view.id();
        // A request about the next view may overtake that view. Keep it until `Install` arrives.
        self.catch_up.keep_if_early(installed, from, &body);
        match body {
            FrameBody::SuspectMembers { accusation, requests } => {
                let flags = self.facts.contacts.get(&from).map_or_default(|r| r.flags());
                self.health.handle_suspect_members(&self.facts, from, flags, accusation, &requests, out);
            }
            FrameBody::RequestRemovalVote { base, base_digest, members } => {
                let is_base = self.check_base(from, base, base_digest, out);
                if is_base && self.facts.view.is_voter(&self.facts.me.id) {
                    self.agreement.removal_votes.handle_request_removal_vote(
                        &self.facts,
                        from,
                        &members,
                        out,
                    );
                }
            }
            FrameBody::RemovalVote { base, member, check } if base == installed => {
                self.agreement.removal_vote_requests.handle_removal_vote(from, &member, check);
            }
            FrameBody::NotYet { base, member, check, left } if base == installed => {
                let vote_request = (&member, check);
                self.agreement.removal_vote_requests.handle_not_yet(&self.facts, from, vote_request, left);
            }
            FrameBody::Heard { base, member, .. } if base == installed => {
                self.health.handle_heard(&self.facts, member, from, out);
            }
            FrameBody::Request(request) => self.handle_request(from, request.into_meaning(from), out),
            FrameBody::Install(installation) => {
                self.handle_install(Some(from), installation, out);
                for (requester, question) in self.catch_up.take_early(&self.facts) {
                    if self.end.is_none() {
                        self.handle_member_frame(requester, None, question, out);
                    }
                }
            }
            FrameBody::Installed { view } => self.handle_installed(from, view, out),
            FrameBody::ViewRequest { held } => {
                if let Some(reply) = reply {
                    self.views.respond_to_member(&self.facts, (from, reply), held, out);
                } else {
                    self.views.send_newer(&self.facts, from, held, out);
                }
            }
            body => self.handle_ballot_frame(from, reply, body, out),
        }
    }

    fn handle_request(&mut self, from: MemberId, request: MemberRequest, out: &mut Outbox) {
        match request {
            MemberRequest::Change(request) => {
                if !request.may_come_from(&from) {
                    return;
                }
                //= docs/protocol.md#vw-23
                if let ChangeRequest::Unfinished { base, .. } = request {
                    // The sender asks for a new view to clear the votes of an unfinished round. It
                    // may just have missed the view that finished that round.
                    self.views.send_newer(&self.facts, from, base, out);
                }
                self.requests.add(&self.facts, request);
            }
            MemberRequest::RecordDelta(delta) => self.handle_delta(delta),
            MemberRequest::SeatOffer { to, seat } => {
                if self.facts.is_me(&to) {
                    self.handle_seat_offer(&seat);
                }
            }
        }
    }

    /// Handles an update of a member's record, sent as a delta against an earlier record.
    ///
    /// If we don't have that record yet, the delta waits for our next view. If ours is newer, we
    /// drop the delta: its sender makes a new one when it installs its next view.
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

    /// Handles Paxos messages. Ignores responses about another base, and all other frames.
    fn handle_ballot_frame(
        &mut self,
        from: MemberId,
        reply: Option<ReplyHandle>,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let installed = self.facts.view.id();
        match body {
            FrameBody::RequestPromise { ballot, base, base_digest } => {
                let response = if self.check_base(from, base, base_digest, out) {
                    self.agreement.acceptor.handle_request_promise(&self.facts.view, &from, ballot)
                } else {
                    Some(FrameBody::Refused { ballot, base, why: Refusal::OtherView(installed) })
                };
                send_vote(from, reply, response, out);
            }
            FrameBody::Promised { ballot, base, accepted } if base == installed => {
                self.agreement.proposer.handle_promised(from, ballot, accepted);
            }
            FrameBody::RequestAccept { ballot, change } => {
                planted!(VotesAhead => if change.base > installed {
                    return send_vote(from, reply, Some(FrameBody::Accepted { ballot, base: change.base }), out);
                });
                if !self.check_base(from, change.base, change.base_digest, out) {
                    return;
                }
                let Facts { now, view, .. } = &self.facts;
                let Some(change) = view.expand(change) else { return };
                let response =
                    self.agreement.acceptor.handle_request_accept(*now, view, &from, ballot, change);
                if matches!(response, Some(FrameBody::Accepted { .. })) {
                    // If the change removes us, our lease must end before the vote is sent.
                    self.update_quorum_state(out);
                }
                send_vote(from, reply, response, out);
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

    /// Returns whether a request is about our view. If not, helps the side that is behind to catch
    /// up.
    //= docs/protocol.md#vw-2
    fn check_base(&mut self, from: MemberId, base: ViewId, digest: Digest, out: &mut Outbox) -> bool {
        let installed = self.facts.view.id();
        if base < installed {
            self.views.send_newer(&self.facts, from, base, out);
        } else if base > installed {
            self.catch_up.request_now(&self.facts, base, from, out);
        }
        base == installed && digest == self.facts.view.digest()
    }
}

/// Responds on the request's connection. That one works, while our own to the proposer may not.
//= docs/protocol.md#vw-2
fn send_vote(proposer: MemberId, reply: Option<ReplyHandle>, vote: Option<FrameBody>, out: &mut Outbox) {
    let Some(vote) = vote else { return };
    if let Some(reply) = reply {
        out.reply(reply, proposer.short(), vote);
    } else {
        out.frame(proposer, vote);
    }
}
