//! The outputs of a [`Node`](crate::protocol::Node): actions that your event loop (the *driver*)
//! performs in order.
//!
//! A *frame* is a message on a reliable stream. A *probe* checks a member over a new connection. A
//! *watch* is an idle connection whose end signals a crash.

use std::net::SocketAddr;
use std::time::Duration;

use crate::event::Event;
use crate::io::{CheckHandle, CommandToken};
use crate::message::{CheckAnswer, Datagram, Frame};

pub use crate::io::{CheckTarget, CommandResult, Destination, FrameToken, ProbeId, WatchId};

/// An action that the protocol asks its driver to perform.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Send a datagram, best effort.
    Send {
        /// The destination.
        to: SocketAddr,
        /// The datagram to send.
        datagram: Datagram,
    },
    /// Send a frame; report [`Input::FrameFailed`](crate::protocol::Input::FrameFailed) if it can't
    /// be delivered.
    SendStream {
        /// The destination.
        to: Destination,
        /// The message. It is boxed, so that heartbeats, which are nearly all outputs, stay small.
        frame: Box<Frame>,
        /// Give up after this time.
        deadline: Duration,
        /// Identifies the frame when the driver reports a failure.
        token: FrameToken,
    },
    /// Open a new connection and send a check request; report
    /// [`Input::ProbeDone`](crate::protocol::Input::ProbeDone).
    StartProbe {
        /// Identifies the probe when the driver reports its outcome.
        probe: ProbeId,
        /// The address to probe and the request to send.
        target: CheckTarget,
        /// Report `TimedOut` after this time.
        deadline: Duration,
    },
    /// Cancel a probe, and report no result.
    StopProbe {
        /// The id of the probe.
        probe: ProbeId,
    },
    /// Open a connection to a member's check address and keep it open; report
    /// [`Input::WatchEnded`](crate::protocol::Input::WatchEnded) when it ends or can't be opened.
    /// For fast takeovers, see [`Node::watched_member`](crate::protocol::Node::watched_member).
    StartWatch {
        /// Identifies the watch connection when the driver reports its end.
        watch: WatchId,
        /// The address of the member to watch.
        address: SocketAddr,
    },
    /// Close a watch connection, and don't report its end.
    StopWatch {
        /// The id of the connection.
        watch: WatchId,
    },
    /// Answer an incoming check.
    AnswerCheck {
        /// The check to answer.
        handle: CheckHandle,
        /// The answer to send to the checker.
        answer: CheckAnswer,
    },
    /// Pass this event to the application.
    Event(Event),
    /// A command's result.
    CommandDone {
        /// The token of the command.
        token: CommandToken,
        /// The command's result.
        result: CommandResult,
    },
}
