//! Records every protocol step of a member: see [`Builder::trace`](crate::Builder::trace).
//!
//! A *frame* is a message on a reliable stream. A *probe* checks a member over a new connection. A
//! *watch* is an idle connection whose end signals a crash.

use std::net::SocketAddr;
use std::time::SystemTime;

use crate::event::Event;
use crate::evidence::ProbeOutcome;
use crate::io::{CheckTarget, Destination, SendFailure};
use crate::member::Member;
use crate::message::{CheckAnswer, CheckRequest, Datagram, Frame};
use crate::model::proof::WatchEnd;
use crate::time::Timestamp;

/// Receives the steps of one member, in order.
pub trait TraceSink: Send + 'static {
    /// Records one step. It runs on the member's event loop, so it must not block or panic.
    fn record(&mut self, step: TraceStep<'_>);
}

/// One step of a member.
#[derive(Clone, Debug)]
pub struct TraceStep<'a> {
    /// The time of the step, on the member's clock.
    pub at: Timestamp,
    /// The time of the step, on the wall clock.
    pub wall: SystemTime,
    /// The incarnation whose step it is.
    pub me: &'a Member,
    /// What happened in this step.
    pub kind: StepKind<'a>,
}

/// Kinds of steps.
#[derive(Clone, Debug)]
pub enum StepKind<'a> {
    /// A datagram goes out.
    SentDatagram {
        /// The datagram's destination address.
        to: SocketAddr,
        /// The outgoing datagram.
        datagram: &'a Datagram,
    },
    /// A datagram came in.
    ReceivedDatagram {
        /// The sender's address.
        from: SocketAddr,
        /// The received datagram.
        datagram: &'a Datagram,
    },
    /// A frame is handed to the transport.
    SentFrame {
        /// The frame's destination.
        to: Destination,
        /// The outgoing frame.
        frame: &'a Frame,
    },
    /// A frame could not be delivered.
    FrameFailed {
        /// The frame's destination.
        to: Destination,
        /// The message's name.
        name: &'static str,
        /// Why delivery failed.
        failure: SendFailure,
    },
    /// A frame came in.
    ReceivedFrame {
        /// The sender's address.
        from: SocketAddr,
        /// The received frame.
        frame: &'a Frame,
    },
    /// A probe started on a new connection.
    ProbeStarted {
        /// The probe's address and request.
        target: &'a CheckTarget,
    },
    /// A probe ended.
    ProbeDone {
        /// The probe's address and request.
        target: &'a CheckTarget,
        /// The probe's result.
        outcome: ProbeOutcome,
    },
    /// A watch connection is opened.
    WatchStarted {
        /// The watched member's address.
        address: SocketAddr,
    },
    /// A watch connection ended, or could not be opened.
    WatchEnded {
        /// The watched member's address.
        address: SocketAddr,
        /// How the connection ended.
        end: WatchEnd,
    },
    /// The network reported a datagram's destination as unreachable.
    Unreachable {
        /// The datagram's destination address.
        to: SocketAddr,
    },
    /// A check of another member came in.
    CheckAsked {
        /// The checker's address.
        from: SocketAddr,
        /// The check request.
        request: &'a CheckRequest,
    },
    /// This member answered a check.
    CheckAnswered {
        /// The answer.
        answer: CheckAnswer,
    },
    /// An event was emitted to the application.
    Event(&'a Event),
}

/// The sink, if there is one.
#[derive(Default)]
pub(super) struct Tracer(pub(super) Option<Box<dyn TraceSink>>);

impl Tracer {
    pub(super) fn record(&mut self, at: Timestamp, me: &Member, kind: StepKind<'_>) {
        if let Some(sink) = &mut self.0 {
            sink.record(TraceStep { at, wall: crate::clock::wall(), me, kind });
        }
    }
}

impl std::fmt::Debug for Tracer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Tracer").field(&self.0.is_some()).finish()
    }
}
