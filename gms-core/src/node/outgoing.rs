//! Turns the state machines' queued actions into outputs for the *driver*, which does the I/O.
//!
//! Each message gets a [`Header`] with this member's view and flags. Datagrams and
//! *frames* (stream messages) to a member also get a sequence number and an ack. *Notes*, the
//! auxiliary messages, get neither.
//!
//! If datagrams or streams to a member seem blocked (are *in doubt*), a copy takes the other
//! channel.

use std::net::SocketAddr;

use crate::config::AUTO_RECIPIENTS_VIEW_MAX;
use crate::io::outbox::Action;
use crate::io::{Destination, FrameToken, Output};
use crate::member::{Endpoint, MemberId, ShortId};
use crate::message::codec;
use crate::message::{
    Answers, DATAGRAM_BYTES_MAX, Datagram, DatagramBody, Frame, FrameBody, Header, Installation, Note,
    NoteBody, RequestId,
};
use crate::node::channels::{needs_segments, pieces};

use super::{Node, Phase};

/// Minimum capacity that the empty output queue keeps: enough for a round of all-to-all heartbeats.
const OUTPUTS_KEPT: usize = AUTO_RECIPIENTS_VIEW_MAX + 32;

/// Which counter a header's number comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HeaderCounter {
    Datagram,
    Stream,
}

impl Node {
    /// Takes the next output. Once the queue is empty, frees the memory that a burst needed.
    #[doc(hidden)]
    pub fn next_output(&mut self) -> Option<Output> {
        let output = self.outputs.pop_front();
        let kept = self.outputs_of_a_round.max(OUTPUTS_KEPT);
        if output.is_none() && self.outputs.capacity() > kept {
            self.outputs.shrink_to(kept);
        }
        output
    }

    /// Turns queued actions into outputs. Frames to oneself are handled on the spot; returns
    /// whether there were any.
    pub(super) fn drain_actions(&mut self) -> bool {
        let mut looped = false;
        self.follow_repeats();
        while let Some(action) = self.out.pop() {
            let output = match action {
                Action::Datagram { to, body } => {
                    let Some((addr, header)) = self.member_header(&to, HeaderCounter::Datagram) else {
                        continue;
                    };
                    self.send_datagram(addr, Datagram { header, body });
                    continue;
                }
                Action::DatagramTo { to, recipient, body } => {
                    let mut header = self.base_header(recipient);
                    //= docs/protocol.md#wr-4
                    // Omit our Paxos vote: a non-member must not get more bytes than it sent.
                    header.accepted = None;
                    Output::Send { to, datagram: Datagram { header, body } }
                }
                Action::Frame { to, body, .. } if to == self.me.id => {
                    looped = true;
                    if let Phase::InView(member) = &mut self.phase {
                        member.handle_own_frame(body, &mut self.out);
                    }
                    continue;
                }
                Action::Frame { to, body, token } => {
                    let Some((addr, header)) = self.member_header(&to, HeaderCounter::Stream) else {
                        continue;
                    };
                    let frame = Frame { header, body };
                    self.also_in_datagrams(&frame);
                    self.stream(Destination::Address(addr.check_addr), frame, token)
                }
                Action::FrameTo { to, recipient, body, token } => {
                    let frame = Frame { header: self.reply_header(recipient), body };
                    // Don't copy a reply, which stays on its request's channel, or the first test
                    // of a stream.
                    if matches!(to, Destination::Address(_))
                        && !matches!(frame.body, FrameBody::FindCoordinator { .. })
                    {
                        self.also_in_datagrams(&frame);
                    }
                    self.stream(to, frame, token)
                }
                Action::Note { to, body } if body.goes_in_datagram() => {
                    let Some((to, note)) = self.note_for(&to, body) else { continue };
                    Output::SendNoteInDatagram { to: to.addr, note }
                }
                Action::Note { body: NoteBody::NoDatagrams, .. } if self.is_multiplexed => continue,
                Action::Note { to, body } => {
                    let Some((to, note)) = self.note_for(&to, body) else { continue };
                    let mut bytes = Vec::new();
                    if let Some((member, _)) = self.without_streams(&note.header)
                        && codec::encode_note(&note, &mut bytes).is_ok()
                    {
                        self.send_in_parts(&member, bytes);
                    }
                    Output::SendNote { to: to.check_addr, note, deadline: self.member_timeout() }
                }
                Action::Output(output) => output,
            };
            self.outputs.push_back(output);
        }
        looped
    }

    /// Sends a round of heartbeats. It bypasses the action queue, as the hot path of a large view.
    //= docs/protocol.md#fd-4
    pub(super) fn send_heartbeats(&mut self) {
        let mut header = self.base_header(ShortId::default());
        let Phase::InView(member) = &mut self.phase else { return };
        let view = std::sync::Arc::clone(&member.facts.view);
        let few = member.recipients().map(<[usize]>::to_vec);
        // These members already got this round's heartbeat, as a response to their own.
        let responded_to = member.heartbeats.take_responded_to();
        header.wire = view.wire_version();
        let all = if few.is_none() { 0..view.len() } else { 0..0 };
        for index in few.unwrap_or_default().into_iter().chain(all) {
            let m = view.at(index);
            if m.member.id == self.me.id || responded_to.contains(&m.member.id) {
                continue;
            }
            let is_doubted = !self.is_multiplexed && member.channels.doubts_datagrams(&member.facts, index);
            header.recipient = m.member.id.short();
            header.ack = member.take_ack(index);
            header.number = member.facts.contacts.at_mut(index).next_number(self.now);
            let body = DatagramBody::Heartbeat { answers: Answers::Nothing };
            let datagram = Datagram { header: header.clone(), body };
            let copy = is_doubted.then(|| Box::new(datagram.clone()));
            self.outputs.push_back(Output::Send { to: m.member.endpoint.addr, datagram });
            let (to, deadline) = (m.member.endpoint.check_addr, view.timing().member_timeout);
            self.outputs.extend(copy.map(|datagram| Output::SendDatagramOnStream { to, datagram, deadline }));
        }
        self.outputs_of_a_round = self.outputs.len();
    }

    /// Responds to a heartbeat request during admission. A joiner has no cluster id, so it uses the
    /// sender's.
    pub(super) fn respond_as_joiner(&mut self, to: SocketAddr, asked: &Header, request: RequestId) {
        let mut header = self.base_header(asked.sender);
        header.cluster = asked.cluster;
        let body = DatagramBody::Heartbeat { answers: Answers::Request(request) };
        self.outputs.push_back(Output::Send { to, datagram: Datagram { header, body } });
    }

    /// Puts streams in doubt for each member that needed a retry.
    fn follow_repeats(&mut self) {
        while let Some(to) = self.out.pop_repeated() {
            if let Phase::InView(member) = &mut self.phase {
                member.channels.doubt_streams(&member.facts, to, &mut self.out);
            }
        }
    }

    /// Sends a datagram to a member, and a copy on a stream if datagrams are in doubt. Both have
    /// the same sequence number, so the receiver treats the second as a duplicate.
    fn send_datagram(&mut self, to: Endpoint, datagram: Datagram) {
        let Phase::InView(member) = &self.phase else { return };
        let index = member.facts.contacts.index_of(datagram.header.recipient);
        let is_doubted = !self.is_multiplexed
            && index.is_some_and(|index| member.channels.doubts_datagrams(&member.facts, index));
        let copy = is_doubted.then(|| Box::new(datagram.clone()));
        self.outputs.push_back(Output::Send { to: to.addr, datagram });
        let (to, deadline) = (to.check_addr, self.member_timeout());
        self.outputs.extend(copy.map(|datagram| Output::SendDatagramOnStream { to, datagram, deadline }));
    }

    /// The recipient, if it is a member whose streams are in doubt.
    fn without_streams(&self, header: &Header) -> Option<(MemberId, Endpoint)> {
        let Phase::InView(member) = &self.phase else { return None };
        let to = member.facts.view.by_short(header.recipient)?;
        member.channels.doubts_streams(&to.id).then_some((to.id, to.endpoint))
    }

    /// Sends a copy of a frame in datagrams, if streams are in doubt.
    //= docs/protocol.md#wr-13
    fn also_in_datagrams(&mut self, frame: &Frame) {
        let Some((member, to)) = self.without_streams(&frame.header) else { return };
        let mut bytes = Vec::new();
        if codec::encode_frame(frame, &mut bytes).is_err() {
            return;
        }
        // A list of view changes can be sent in halves, unless it is long enough to need the
        // slower, acked segments. A short half could then overtake a long one that it builds on.
        let may_split = !self.view_in_place().is_some_and(|view| needs_segments(view, &bytes));
        match &frame.body {
            _ if bytes.len() <= DATAGRAM_BYTES_MAX => {
                self.outputs.push_back(Output::SendFrameInDatagram { to, frame: Box::new(frame.clone()) });
            }
            FrameBody::Install(Installation::Changes(changes)) if changes.len() > 1 && may_split => {
                for half in changes.chunks(changes.len().div_ceil(2)) {
                    let body = FrameBody::Install(Installation::Changes(half.to_vec()));
                    self.also_in_datagrams(&Frame { header: frame.header.clone(), body });
                }
            }
            _ => self.send_in_parts(&member, bytes),
        }
    }

    fn send_in_parts(&mut self, member: &MemberId, message: Vec<u8>) {
        self.last_in_pieces += 1;
        if let Phase::InView(me) = &mut self.phase
            && needs_segments(&me.facts.view, &message)
        {
            return me.channels.send_segments(
                &me.facts,
                *member,
                self.last_in_pieces,
                message,
                &mut self.out,
            );
        }
        for piece in pieces::cut(self.last_in_pieces, &message) {
            let Some((to, note)) = self.note_for(member, piece) else { return };
            self.outputs.push_back(Output::SendNoteInDatagram { to: to.addr, note });
        }
    }

    fn stream(&self, to: Destination, frame: Frame, token: FrameToken) -> Output {
        // Every request is retried within the member timeout, so a later delivery is useless.
        Output::SendStream { to, frame: Box::new(frame), deadline: self.member_timeout(), token }
    }

    /// Builds a note for another member. Returns `None` for a non-member.
    fn note_for(&self, to: &MemberId, body: NoteBody) -> Option<(Endpoint, Box<Note>)> {
        let view = self.view_in_place()?;
        if *to == self.me.id {
            return None;
        }
        let header = Header { wire: view.wire_version(), ..self.base_header(to.short()) };
        Some((view.member(to)?.endpoint, Box::new(Note { header, body })))
    }

    /// Returns the endpoint and next header for `to`, or `None` if it is not a member.
    fn member_header(&mut self, to: &MemberId, counter: HeaderCounter) -> Option<(Endpoint, Header)> {
        let mut header = self.base_header(to.short());
        let Phase::InView(member) = &mut self.phase else { return None };
        let index = member.facts.contacts.index_of(to.short())?;
        let endpoint = Some(member.facts.view.at(index)).filter(|m| m.member.id == *to)?.member.endpoint;
        header.wire = member.facts.view.wire_version();
        header.ack = member.take_ack(index);
        let record = member.facts.contacts.at_mut(index);
        header.number = match counter {
            HeaderCounter::Datagram => record.next_number(self.now),
            HeaderCounter::Stream => record.next_frame_number(),
        };
        Some((endpoint, header))
    }

    /// Builds the header of a frame for an address or connection. It is numbered if it goes to a
    /// member.
    fn reply_header(&mut self, recipient: ShortId) -> Header {
        let member = match &self.phase {
            Phase::InView(member) => member.facts.view.by_short(recipient).map(|m| m.id),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        };
        let known = member.and_then(|id| self.member_header(&id, HeaderCounter::Stream));
        known.map_or_else(|| self.base_header(recipient), |(_, header)| header)
    }

    /// Builds a header without a sequence number or ack, as non-members get it.
    fn base_header(&self, recipient: ShortId) -> Header {
        let mut header = Header { sender: self.me.id.short(), recipient, ..Header::default() };
        if let Phase::InView(member) = &self.phase {
            header.cluster = member.facts.view.cluster().tag();
            header.view = member.facts.view.id();
            header.accepted = member.accepted_tag();
            header.flags = member.flags();
        }
        header
    }
}
