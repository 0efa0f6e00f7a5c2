//! Heads, numbers and echoes: how actions of the machines become outputs.

use std::net::SocketAddr;

use crate::config::AUTO_RECIPIENTS_VIEW_MAX;
use crate::io::{Destination, FrameToken, Output};
use crate::member::{Endpoint, MemberId, ShortId};
use crate::message::{Answers, Datagram, DatagramBody, Frame, Head, Note, NoteBody, RequestId};
use crate::outbox::Action;
use crate::wire::Feature;

use super::{Node, Phase};

/// Room for outputs that is kept when none waits, at least: that of the heartbeats in the largest view in which everybody
/// gets them, and some more. What a change of a larger view took is given back, up to what a round of heartbeats takes.
const OUTPUTS_KEPT: usize = AUTO_RECIPIENTS_VIEW_MAX + 32;

/// Which counter a head's number comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Channel {
    Datagram,
    Stream,
}

impl Node {
    /// The next thing to do, in order.
    pub(crate) fn next_output(&mut self) -> Option<Output> {
        let output = self.outputs.pop_front();
        let kept = self.outputs_of_a_round.max(OUTPUTS_KEPT);
        if output.is_none() && self.outputs.capacity() > kept {
            self.outputs.shrink_to(kept);
        }
        output
    }

    /// Turns queued actions into outputs. Frames to oneself are handled on the spot; returns whether there were any.
    pub(super) fn drain_actions(&mut self) -> bool {
        let mut looped = false;
        while let Some(action) = self.out.pop() {
            let output = match action {
                Action::Datagram { to, body } => {
                    let Some((addr, head)) = self.member_head(&to, Channel::Datagram) else { continue };
                    Output::Send { to: addr.addr, datagram: Datagram { head, body } }
                }
                Action::DatagramTo { to, recipient, body } => {
                    let mut head = self.stranger_head(recipient);
                    //= docs/protocol.md#wr-4
                    // What is accepted is no stranger's business, and would make the answer longer than what it answers.
                    head.accepted = None;
                    Output::Send { to, datagram: Datagram { head, body } }
                }
                Action::Frame { to, body, .. } if to == self.me.id => {
                    looped = true;
                    if let Phase::InView(member) = &mut self.phase {
                        member.handle_own_frame(body, &mut self.out);
                    }
                    continue;
                }
                Action::Frame { to, body, token } => {
                    let Some((addr, head)) = self.member_head(&to, Channel::Stream) else { continue };
                    self.stream(Destination::Address(addr.check_addr), Frame { head, body }, token)
                }
                Action::FrameInDatagram { to, body } => {
                    let Some((to, head)) = self.member_head(&to, Channel::Stream) else { continue };
                    Output::SendFrameInDatagram { to, frame: Box::new(Frame { head, body }) }
                }
                Action::FrameTo { to, recipient, body, token } => {
                    let head = self.reply_head(recipient);
                    self.stream(to, Frame { head, body }, token)
                }
                Action::Note { to, body } => {
                    let Some((to, note)) = self.note_for(&to, body) else { continue };
                    Output::SendNote { to: to.check_addr, note, deadline: self.member_timeout() }
                }
                Action::Output(output) => output,
            };
            self.outputs.push_back(output);
        }
        looped
    }

    /// The periodic heartbeats, straight to outputs: the hot path of a large view.
    //= docs/protocol.md#fd-4
    pub(super) fn send_heartbeats(&mut self) {
        let mut head = self.stranger_head(ShortId::default());
        let Phase::InView(member) = &mut self.phase else { return };
        let view = std::sync::Arc::clone(&member.facts.view);
        let few = member.recipients().map(<[usize]>::to_vec);
        head.wire = view.wire_version();
        let all = if few.is_none() { 0..view.len() } else { 0..0 };
        for place in few.unwrap_or_default().into_iter().chain(all) {
            let m = &view.members()[place];
            if m.member.id == self.me.id {
                continue;
            }
            head.recipient = m.member.id.short();
            head.echo = member.take_echo(place);
            head.number = member.facts.contacts.at_mut(place).next_number(self.now);
            let body = DatagramBody::Heartbeat { answers: Answers::Nothing };
            let datagram = Datagram { head: head.clone(), body };
            self.outputs.push_back(Output::Send { to: m.member.endpoint.addr, datagram });
        }
        self.outputs_of_a_round = self.outputs.len();
    }

    /// A joiner's answer to the member that lets it in: it is in no cluster yet, so it speaks in the asker's.
    pub(super) fn answer_as_joiner(&mut self, to: SocketAddr, asked: &Head, request: RequestId) {
        let mut head = self.stranger_head(asked.sender);
        head.cluster = asked.cluster;
        let body = DatagramBody::Heartbeat { answers: Answers::Request(request) };
        self.outputs.push_back(Output::Send { to, datagram: Datagram { head, body } });
    }

    fn stream(&self, to: Destination, frame: Frame, token: FrameToken) -> Output {
        // Whatever a frame asks is asked again before T has passed.
        Output::SendStream { to, frame: Box::new(frame), deadline: self.member_timeout(), token }
    }

    /// Endpoint and note for another member of a view that has notes.
    fn note_for(&self, to: &MemberId, body: NoteBody) -> Option<(Endpoint, Box<Note>)> {
        let view = self.view_in_place().filter(|view| view.has(Feature::Notes) && *to != self.me.id)?;
        let head = Head { wire: view.wire_version(), ..self.stranger_head(to.short()) };
        Some((view.member(to)?.endpoint, Box::new(Note { head, body })))
    }

    /// Endpoint and head for a member of the view; `None` if it is none.
    fn member_head(&mut self, to: &MemberId, channel: Channel) -> Option<(Endpoint, Head)> {
        let mut head = self.stranger_head(to.short());
        let Phase::InView(member) = &mut self.phase else { return None };
        let place = member.facts.contacts.place_of(to.short())?;
        let endpoint = member.facts.view.members().get(place).filter(|m| m.member.id == *to)?.member.endpoint;
        head.wire = member.facts.view.wire_version();
        head.echo = member.take_echo(place);
        let record = member.facts.contacts.at_mut(place);
        head.number = match channel {
            Channel::Datagram => record.next_number(self.now),
            Channel::Stream => record.next_frame_number(),
        };
        Some((endpoint, head))
    }

    /// A head for a frame that goes to an address or back on a connection: to a member it is numbered like any other frame to it.
    fn reply_head(&mut self, recipient: ShortId) -> Head {
        let member = match &self.phase {
            Phase::InView(member) => member.facts.view.by_short(recipient).map(|m| m.id),
            Phase::Joining(_) | Phase::Stopped(..) => None,
        };
        let known = member.and_then(|id| self.member_head(&id, Channel::Stream));
        known.map_or_else(|| self.stranger_head(recipient), |(_, head)| head)
    }

    /// What is in every head. To a stranger this is all.
    fn stranger_head(&self, recipient: ShortId) -> Head {
        let mut head = Head { sender: self.me.id.short(), recipient, ..Head::default() };
        if let Phase::InView(member) = &self.phase {
            head.cluster = member.facts.view.cluster().tag();
            head.view = member.facts.view.id();
            head.accepted = member.accepted_tag();
            head.flags = member.flags();
        }
        head
    }
}
