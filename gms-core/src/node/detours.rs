//! Frames that travel as datagrams, so that an owner whose streams are cut still gets its views.

use std::net::SocketAddr;

use crate::message::Frame;
use crate::outbox::DETOUR;
use crate::output::FrameToken;
use crate::time::Timestamp;

use super::{Node, Phase};

impl Node {
    /// The address to which this frame should go as a datagram, in place of a stream.
    ///
    /// Ask on [`Output::SendStream`](crate::protocol::Output::SendStream), and drop such a frame if
    /// it doesn't fit into a datagram. A driver that sends every frame on a stream works too, but its
    /// owners lose their roles while their streams are cut.
    pub fn detour(&self, token: FrameToken, frame: &Frame) -> Option<SocketAddr> {
        let view = self.view_in_place().filter(|_| token == DETOUR)?;
        Some(view.by_short(frame.head.recipient)?.endpoint.addr)
    }

    /// Takes a frame that came as a datagram.
    ///
    /// [`decode_datagram`](crate::protocol::codec::decode_datagram) refuses its bytes with
    /// [`OtherChannel`](crate::protocol::codec::DecodeError::OtherChannel).
    pub fn handle_detour(&mut self, now: Timestamp, frame: Frame) {
        self.begin(now);
        if let Phase::InView(member) = &mut self.phase {
            member.handle_detour(frame, &mut self.out);
        }
        self.settle();
    }
}
