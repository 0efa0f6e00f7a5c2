//! The released ways to drive a [`Node`]. Each forwards to its one step, or to its one queue of outputs.

use std::net::SocketAddr;

use super::input::Input;
use super::output::Output;
use crate::event::Event;
use crate::io::{self, Destination, FrameToken, WatchId};
use crate::member::MemberId;
use crate::message::{Frame, NoteBody};
use crate::node::Node;
use crate::proof::WatchReport;
use crate::time::Timestamp;

/// The released [`Output`] has no variant for a frame in a datagram, so this token marks one. Others begin at 1.
const IN_DATAGRAM: FrameToken = FrameToken(0);

impl Node {
    /// Takes one arrival, result or command. `now` must not be before that of an earlier call.
    pub fn handle_input(&mut self, now: Timestamp, input: Input) {
        self.step(now, input.into_current());
    }

    /// Does what is due at `now`: the clock's reading, not the deadline's.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.step(now, io::Input::Timeout);
    }

    /// Takes a frame that came as a datagram.
    ///
    /// [`decode_datagram`](crate::protocol::codec::decode_datagram) refuses its bytes with
    /// [`OtherChannel`](crate::protocol::codec::DecodeError::OtherChannel).
    pub fn handle_detour(&mut self, now: Timestamp, frame: Frame) {
        self.step(now, io::Input::FrameInDatagram(frame));
    }

    /// Takes the end of a watch connection, and what it proves.
    /// [`Input::WatchEnded`] does the same without proof.
    pub fn handle_watch_report(&mut self, now: Timestamp, watch: WatchId, report: WatchReport) {
        self.step(now, io::Input::WatchEnded { watch, report });
    }

    /// The next thing to do, in order.
    pub fn poll_output(&mut self) -> Option<Output> {
        while let Some(output) = self.next_output() {
            if let Some(output) = self.released(output) {
                return Some(output);
            }
        }
        None
    }

    /// `None` for what the released [`Output`] can't say. The protocol does without it.
    fn released(&mut self, output: io::Output) -> Option<Output> {
        Some(match output {
            io::Output::SendNote { note, .. } if matches!(note.body, NoteBody::Stuck(_)) => {
                self.report_own_absence(note.head.recipient);
                return None;
            }
            io::Output::SendNote { .. }
            | io::Output::SendNoteInDatagram { .. }
            | io::Output::SendDatagramOnStream { .. }
            | io::Output::Told { .. } => return None,
            io::Output::Send { to, datagram } => Output::Send { to, datagram },
            io::Output::SendStream { to, frame, deadline, token } => {
                Output::SendStream { to, frame, deadline, token }
            }
            io::Output::SendFrameInDatagram { to, frame } => {
                let to = Destination::Address(to.check_addr);
                Output::SendStream { to, frame, deadline: self.member_timeout(), token: IN_DATAGRAM }
            }
            io::Output::StartProbe { probe, target, deadline } => {
                Output::StartProbe { probe, target, deadline }
            }
            io::Output::StopProbe { probe } => Output::StopProbe { probe },
            io::Output::StartWatch { watch, address, .. } => Output::StartWatch { watch, address },
            io::Output::StopWatch { watch } => Output::StopWatch { watch },
            io::Output::AnswerCheck { handle, answer } => Output::AnswerCheck { handle, answer },
            io::Output::Event(event) => Output::Event(event),
            io::Output::CommandDone { token, result } => Output::CommandDone { token, result },
            io::Output::Ended(reason) => Output::Event(Event::Stopped { reason }),
            io::Output::StoreSeeds(_)
            | io::Output::StoreMemo(_)
            | io::Output::Claim(..)
            | io::Output::Stopped(_) => {
                unreachable!("only the engine makes these")
            }
        })
    }

    /// The address to which this frame should go as a datagram, in place of a stream.
    ///
    /// Ask on [`Output::SendStream`], and drop such a frame if
    /// it doesn't fit into a datagram. A driver that sends every frame on a stream works too, but its
    /// owners lose their roles while their streams are cut.
    #[doc(alias = "datagram fallback")]
    pub fn detour(&self, token: FrameToken, frame: &Frame) -> Option<SocketAddr> {
        let view = self.view_in_place().filter(|_| token == IN_DATAGRAM)?;
        Some(view.by_short(frame.head.recipient)?.endpoint.addr)
    }

    /// The incarnation that the handshake of a new watch connection must reach.
    ///
    /// Ask on [`Output::StartWatch`], and report the end with
    /// [`Node::handle_watch_report`]. On `None`, open the connection without a handshake: the
    /// cluster uses wire version 1, or the watch is about to be stopped.
    pub fn watched_member(&self, watch: WatchId) -> Option<MemberId> {
        self.handshake_of(watch)
    }
}
