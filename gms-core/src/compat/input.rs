//! The inputs of a [`Node`](crate::protocol::Node): messages, I/O results and commands.
//!
//! A *frame* is a message on a reliable stream. A *probe* checks a member over a new connection. A
//! *watch* is an idle connection whose end signals a crash.
//!
//! Your event loop (the *driver*) passes these to the node. A new variant would break programs that
//! match on `Input`, so the node converts it to an internal enum that can grow.

use std::net::SocketAddr;

use crate::evidence::ProbeOutcome;
use crate::io::{self, FrameToken, ProbeId, WatchId};
use crate::message::{CheckRequest, Datagram, Frame};
use crate::time::Timestamp;

pub use crate::io::{
    CheckHandle, Command, CommandToken, DropCause, Misfit, ReplyHandle, RoleCommand, SendFailure,
};
pub use crate::model::proof::WatchEnd;

/// An input to the protocol: a message, an I/O result or a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// A datagram was read.
    Datagram {
        /// The packet's source.
        from: SocketAddr,
        /// When it was read from the socket. Must not be later than the call's `now`.
        received_at: Timestamp,
        /// The decoded datagram.
        datagram: Datagram,
    },
    /// A frame was read.
    Frame {
        /// The connection's remote address.
        from: SocketAddr,
        /// The connection on which to reply.
        reply: ReplyHandle,
        /// When the frame was read from the connection.
        received_at: Timestamp,
        /// The decoded frame.
        frame: Frame,
    },
    /// A frame could not be delivered.
    FrameFailed {
        /// The token of the frame.
        token: FrameToken,
        /// Why the frame was not delivered.
        failure: SendFailure,
    },
    /// A probe ended.
    ProbeDone {
        /// The id of the probe.
        probe: ProbeId,
        /// How the probe ended.
        outcome: ProbeOutcome,
    },
    /// A watch connection ended, or could not be opened.
    WatchEnded {
        /// The id of the connection.
        watch: WatchId,
        /// How the watch connection ended.
        end: WatchEnd,
    },
    /// The network reported a datagram's destination as unreachable. This is only a hint: such
    /// reports are rate-limited and can be forged.
    Unreachable {
        /// The datagram's destination address.
        to: SocketAddr,
    },
    /// A peer with an incompatible configuration is at this address. Use it for diagnostics only:
    /// it can be forged.
    Misfit {
        /// The incompatible peer's address.
        at: SocketAddr,
        /// Why the peer is incompatible.
        misfit: Misfit,
    },
    /// Another member's probe asks whether this member is alive.
    CheckAsked {
        /// The handle with which to answer the check.
        handle: CheckHandle,
        /// The checker's request.
        request: CheckRequest,
    },
    /// A command from the application or the driver.
    Command(Command),
}

impl Input {
    pub(super) fn into_current(self) -> io::Input {
        match self {
            Self::Datagram { from, received_at, datagram } => {
                io::Input::Datagram { from, received_at, datagram }
            }
            Self::Frame { from, reply, received_at, frame } => {
                io::Input::Frame { from, reply, received_at, frame }
            }
            Self::FrameFailed { token, failure } => io::Input::FrameFailed { token, failure },
            Self::ProbeDone { probe, outcome } => io::Input::ProbeDone { probe, outcome },
            Self::WatchEnded { watch, end } => io::Input::WatchEnded { watch, report: end.into() },
            Self::Unreachable { to } => io::Input::Unreachable { to },
            Self::Misfit { at, misfit } => io::Input::Misfit { at, misfit },
            Self::CheckAsked { handle, request } => io::Input::CheckAsked { handle, request },
            Self::Command(command) => io::Input::Command(command),
        }
    }
}
