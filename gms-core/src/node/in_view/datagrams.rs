//! Validates incoming datagrams, and routes them to the state machines.
//!
//! Any process may send discovery requests. Other datagrams must name this cluster and this member.
//! The header is handled first. It is a sign of life, and shows the sender's view. It also carries
//! an ack, which renews our *lease*, the right to act. The body of a duplicate or reordered
//! datagram (one that is not `fresh`) is normally dropped, because senders repeat whatever matters.

use std::net::SocketAddr;

use crate::facts::contacts::Contact;
use crate::io::DropCause;
use crate::io::outbox::Outbox;
use crate::message::{Answers, Datagram, DatagramBody, Header, MemberDatagram};
use crate::time::Timestamp;

use super::InView;

impl InView {
    pub(in crate::node) fn handle_datagram(
        &mut self,
        from: SocketAddr,
        received_at: Timestamp,
        datagram: &Datagram,
        out: &mut Outbox,
    ) {
        let Datagram { header, body } = datagram;
        if self.handle_discovery_datagram(from, body, out) {
            return;
        }
        if let Some(cause) = self.reason_to_drop(header) {
            return out.drop_message(cause);
        }
        if self.leaving.is_decided() {
            return self.early_warning.handle_while_departing(&self.facts, header, out);
        }
        let Some(index) = self.facts.contacts.index_of(header.sender) else {
            return self.handle_non_member(from, header, body, out);
        };
        self.channels.handle_datagram(&self.facts.contacts.at(index).id());
        self.handle_member_datagram(index, received_at, datagram, out);
    }

    /// Handles the copy of a datagram that a member sent on a stream.
    //= docs/protocol.md#wr-14
    pub(super) fn handle_datagram_on_stream(
        &mut self,
        received_at: Timestamp,
        datagram: &Datagram,
        out: &mut Outbox,
    ) {
        if let Some(cause) = self.reason_to_drop(&datagram.header) {
            return out.drop_message(cause);
        }
        if self.leaving.is_decided() {
            return self.early_warning.handle_while_departing(&self.facts, &datagram.header, out);
        }
        if let Some(index) = self.facts.contacts.index_of(datagram.header.sender) {
            let contact = self.handle_member_datagram(index, received_at, datagram, out);
            if contact.fresh {
                self.channels.handle_datagram_on_stream(&self.facts, contact.from);
            }
        }
    }

    fn handle_member_datagram(
        &mut self,
        index: usize,
        received_at: Timestamp,
        datagram: &Datagram,
        out: &mut Outbox,
    ) -> Contact {
        let (header, body) = (&datagram.header, datagram.body.meaning());
        let answers = match body {
            MemberDatagram::Heartbeat(answers) => answers,
            _ => Answers::Nothing,
        };
        let was_deaf = self.skips_acks(index);
        let contact = self.facts.contacts.handle_datagram(index, header, answers, received_at);
        //= docs/protocol.md#vw-26
        if was_deaf && !self.skips_acks(index) {
            // The sender hears us again, and needs an ack for a new lease.
            out.datagram(contact.from, DatagramBody::Heartbeat { answers: Answers::Nothing });
        }
        self.handle_contact(&contact, header, out);
        if contact.fresh || is_accepted_late(body) {
            self.handle_body(&contact, header, body, out);
        } else {
            out.drop_message(DropCause::OldNumber);
        }
        contact
    }

    /// Returns a reason if the message is not addressed to this member.
    pub(in crate::node) fn reason_to_drop(&self, header: &Header) -> Option<DropCause> {
        let me = self.facts.me.id.short();
        if header.cluster != self.facts.view.cluster().tag() {
            Some(DropCause::OtherCluster)
        } else if header.recipient != me || header.sender == me {
            Some(DropCause::OtherRecipient)
        } else {
            None
        }
    }

    fn handle_body(
        &mut self,
        contact: &Contact,
        header: &Header,
        body: MemberDatagram<'_>,
        out: &mut Outbox,
    ) {
        let from = contact.from;
        planted!(HearsayIsContact => if let MemberDatagram::FinalCheckPassed { member } = body
            && let Some(record) = self.facts.contacts.get_mut(&member) {
            record.move_by(self.facts.now, std::time::Duration::MAX);
        });
        match body {
            MemberDatagram::Heartbeat(Answers::Nothing) => {
                let responds = self.heartbeats.handle_heartbeat(&self.facts, from);
                if responds {
                    out.datagram(from, DatagramBody::Heartbeat { answers: Answers::Nothing });
                }
            }
            MemberDatagram::Heartbeat(Answers::Request(_) | Answers::Accusation(_))
            | MemberDatagram::Discovery => {}
            MemberDatagram::HeartbeatRequest { target, request } => {
                self.health.handle_heartbeat_request(&self.facts, from, target, request, out);
            }
            MemberDatagram::SuspectMembers { accusation, requests } => {
                let flags = contact.flags;
                self.health.handle_suspect_members(&self.facts, from, flags, accusation, requests, out);
            }
            MemberDatagram::FinalCheckPassed { member } => {
                self.health.handle_final_check_passed(&self.facts, from, member, out);
            }
            MemberDatagram::VerifyRequest { check, suspect } => {
                self.health.handle_verify_request(&self.facts, contact, check, suspect, out);
            }
            MemberDatagram::AbsenceReport { owner } => {
                // The sender reports that the owner of a job or lock is absent. Ignore a report
                // from another view, since the owner's entry in the view may have changed.
                if header.view == self.facts.view.id() {
                    self.roles.absences.handle_report(&self.facts, from, owner);
                }
            }
            MemberDatagram::DeathHint { member } => {
                if self.health.handle_death_hint(&self.facts, from, member, out) {
                    self.views.open_connections(&self.facts, &member, out);
                }
            }
            MemberDatagram::VerifyReply { check, suspect, finding } => {
                self.health.handle_verify_reply(&self.facts, from, check, suspect, finding, out);
            }
            MemberDatagram::NotAMember { view } => {
                if view >= self.facts.view.id() {
                    self.catch_up.note(&self.facts, view, Some(from));
                    // The sender has removed us, so its acks must no longer support our lease. They
                    // have normally expired by now, but not if our clock was stopped.
                    //= docs/protocol.md#fd-26
                    if let Some(record) = self.facts.contacts.get_mut(&from) {
                        record.forget_acks();
                    }
                    self.update_quorum_state(out);
                }
            }
        }
    }

    /// Handles the header of any datagram or frame from a member.
    pub(super) fn handle_contact(&mut self, contact: &Contact, header: &Header, out: &mut Outbox) {
        self.health.handle_contact(&self.facts, *contact, out);
        self.early_warning.handle_contact(&self.facts, contact, out);
        self.agreement.removal_votes.handle_contact(&self.facts, contact, out);
        if header.flags.leaving && self.facts.view.is_voter(&contact.from) {
            self.leaving.handle_goodbye(&self.facts, contact.from);
            self.stop_if_needed(out);
        }
        if !contact.fresh {
            return;
        }
        if header.flags.isolated {
            self.roles.handle_isolated(&self.facts, contact.from, header.view);
        }
        //= docs/protocol.md#vw-4
        if header.view > self.facts.view.id() {
            self.catch_up.note(&self.facts, header.view, Some(contact.from));
        }
        // A new member needs acks for its first lease, so don't make it wait for our next
        // heartbeat.
        if self.facts.contacts.get(&contact.from).is_some_and(|record| record.awaits_first_ack())
            && !self.agreement.removal_votes.withholds_ack(&contact.from)
        {
            out.datagram(contact.from, DatagramBody::Heartbeat { answers: Answers::Nothing });
        }
        if self.quorum_state.check_clock(&self.facts, contact, out) {
            self.update_quorum_state(out);
            self.health.request_acks(&self.facts, out);
        }
        // The header had an ack (`proof`). Apply it at once if our lease is waiting for one.
        if contact.proof.is_some()
            && (self.quorum_state.needs_acks(&self.facts) || self.quorum_state.renews(&self.facts))
        {
            self.update_quorum_state(out);
        }
    }

    /// Handles a datagram from outside our view: from a joiner, a member of a newer view, or a
    /// removed member.
    fn handle_non_member(
        &mut self,
        from: SocketAddr,
        header: &Header,
        body: &DatagramBody,
        out: &mut Outbox,
    ) {
        if let DatagramBody::Heartbeat { answers: Answers::Request(request) } = body {
            self.admission.handle_heartbeat_response(&self.facts, header.sender, *request);
        }
        if header.view > self.facts.view.id() {
            return self.catch_up.note_non_member(&self.facts, header.view, from, header.sender);
        }
        self.views.notify_non_member(&self.facts, from, header, out);
    }
}

/// Whether `body` is accepted even with an old sequence number.
///
/// The sender of `NotAMember` does not know us, so it can't number the message. Verification
/// messages name their check, so a late one is harmless. They also come in bursts, and dropping a
/// reordered one would delay a removal. An absence report counts only in the view in which it was sent.
//= docs/protocol.md#fd-3
const fn is_accepted_late(body: MemberDatagram<'_>) -> bool {
    matches!(
        body,
        MemberDatagram::NotAMember { .. }
            | MemberDatagram::VerifyRequest { .. }
            | MemberDatagram::VerifyReply { .. }
            | MemberDatagram::AbsenceReport { .. }
    )
}
