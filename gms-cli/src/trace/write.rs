//! `--trace`: records each message, probe and event of a member as a line of JSON.
//!
//! The protocol's thread only formats the lines. Another writes them, so that a slow disk delays no
//! heartbeat.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use gms_api::convert::{Names, event_kind, stamp, variant_name};
use gms_core::engine::CheckTarget;
use gms_core::event::Event;
use gms_core::evidence::ProbeOutcome;
use gms_core::member::{Member, MemberId, ShortId};
use gms_core::protocol::message::{CheckAnswer, Datagram, Frame, FrameBody, Header};
use gms_core::trace::{StepKind, TraceSink, TraceStep};
use gms_core::transport::{Destination, SendFailure};
use gms_http::daemon::{LineSink, Lines};
use serde_json::Value;

use super::fields::{Object, datagram_fields, frame_fields};

/// Lines that wait for the disk; a few hundred bytes each.
const QUEUE_LINES: usize = 16_384;

/// A trace that is being written.
#[derive(Debug)]
pub(crate) struct JsonTrace<L = LineSink> {
    sink: L,
    names: Names,
    /// The id that the trace last introduced. A member that rejoins has a new one: a new *incarnation*.
    me: Option<MemberId>,
}

impl JsonTrace {
    /// Creates the file at `path`; the second value flushes it at the end.
    ///
    /// # Errors
    ///
    /// The file can't be created, or no thread can be started.
    pub(crate) fn to_file(path: &Path) -> io::Result<(Self, LineSink)> {
        let file = TraceFile { file: gms_text::create(path)?, path: path.into() };
        let lost = |count| format!("{{\"step\":\"lost\",\"count\":{count}}}\n");
        let sink = LineSink::spawn("gms-trace", QUEUE_LINES, file, lost)?;
        Ok((Self::new(sink.clone(), Names::default()), sink))
    }
}

/// Follows its path when logrotate renames or empties the file.
struct TraceFile {
    file: File,
    path: PathBuf,
}

impl Write for TraceFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        if gms_text::is_rotated(&self.file, &self.path) {
            self.file = File::options().create(true).append(true).open(&self.path)?;
        }
        // A pipe has no end to seek.
        let _ = self.file.seek(SeekFrom::End(0));
        self.file.write(lines)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<L: Lines> JsonTrace<L> {
    /// Writes to `sink`; `names` are known from before.
    pub(crate) const fn new(sink: L, names: Names) -> Self {
        Self { sink, names, me: None }
    }

    fn write(&self, object: &Object) {
        if let Ok(line) = serde_json::to_vec(object) {
            self.sink.push(line);
        }
    }

    /// Writes an `incarnation` line with the member's addresses, before the first step under each new id.
    fn introduce(&mut self, step: &TraceStep<'_>) {
        if self.me == Some(step.me.id) {
            return;
        }
        self.me = Some(step.me.id);
        self.names.learn(step.me);
        let mut object = begin(step, "incarnation");
        put(&mut object, "addr", step.me.endpoint.addr.to_string());
        put(&mut object, "check_addr", step.me.endpoint.check_addr.to_string());
        self.write(&object);
    }

    /// Remembers the names in this step, because most messages identify members only by id.
    fn learn(&mut self, kind: &StepKind<'_>) {
        match kind {
            StepKind::Event(event) => self.names.learn_event(event),
            StepKind::ReceivedFrame { frame, .. } => {
                if let FrameBody::Join { member, .. } = &frame.body {
                    self.names.learn(member);
                }
            }
            _ => {}
        }
    }
}

impl<L: Lines + Send + 'static> TraceSink for JsonTrace<L> {
    fn record(&mut self, step: TraceStep<'_>) {
        self.introduce(&step);
        self.learn(&step.kind);
        let object = match &step.kind {
            StepKind::SentDatagram { to, datagram } => self.datagram(&step, "sent", *to, datagram),
            StepKind::ReceivedDatagram { from, datagram } => {
                self.datagram(&step, "received", *from, datagram)
            }
            StepKind::SentFrame { to, frame } => self.frame(&step, "sent", address(*to), frame),
            StepKind::ReceivedFrame { from, frame } => self.frame(&step, "received", Some(*from), frame),
            StepKind::FrameFailed { to, name, failure } => failed(&step, *to, name, *failure),
            StepKind::ProbeStarted { target } => self.probe(&step, target, None),
            StepKind::ProbeDone { target, outcome } => self.probe(&step, target, Some(*outcome)),
            StepKind::WatchStarted { address } => self.at_address(&step, "watch", *address),
            StepKind::WatchEnded { address, end } => {
                let mut object = self.at_address(&step, "watch_ended", *address);
                put(&mut object, "end", variant_name(*end));
                object
            }
            StepKind::Unreachable { to } => self.at_address(&step, "unreachable", *to),
            StepKind::CheckAsked { from, request } => {
                let mut object = begin(&step, "check_asked");
                put(&mut object, "peer_addr", from.to_string());
                put(&mut object, "member", self.names.of(&request.target));
                put(&mut object, "target", request.target.short().to_string());
                put(&mut object, "view", request.view.0);
                object
            }
            StepKind::CheckAnswered { answer } => self.answered(&step, *answer),
            StepKind::Event(event) => self.event(&step, event),
        };
        self.write(&object);
    }
}

impl<L: Lines> JsonTrace<L> {
    fn datagram(
        &self,
        step: &TraceStep<'_>,
        step_name: &str,
        peer: SocketAddr,
        datagram: &Datagram,
    ) -> Object {
        let mut object = begin(step, step_name);
        put(&mut object, "channel", "datagram");
        put(&mut object, "message", datagram.body.name());
        self.header(&mut object, step_name, Some(peer), &datagram.header);
        datagram_fields(&mut object, &datagram.body, &self.names);
        object
    }

    fn frame(
        &self,
        step: &TraceStep<'_>,
        step_name: &str,
        peer: Option<SocketAddr>,
        frame: &Frame,
    ) -> Object {
        let mut object = begin(step, step_name);
        put(&mut object, "channel", "stream");
        put(&mut object, "message", frame.body.name());
        self.header(&mut object, step_name, peer, &frame.header);
        frame_fields(&mut object, &frame.body, &self.names);
        object
    }

    fn header(&self, object: &mut Object, step_name: &str, addr: Option<SocketAddr>, header: &Header) {
        let peer = if step_name == "sent" { header.recipient } else { header.sender };
        let known = self.names.find(peer).map(str::to_owned);
        put(object, "peer", known.or_else(|| addr.map(|a| a.to_string())));
        let has_peer_id = peer != ShortId::default();
        if has_peer_id {
            put(object, "peer_id", peer.to_string());
        }
        put(object, "peer_addr", addr.map(|a| a.to_string()));
        put(object, "view", header.view.0);
        put(object, "number", header.number);
        if let Some(ack) = header.ack {
            put(object, "echo", ack.number);
        }
        let flags: Vec<&str> = header.flags.names().collect();
        if !flags.is_empty() {
            put(object, "flags", flags);
        }
    }

    fn probe(&self, step: &TraceStep<'_>, target: &CheckTarget, outcome: Option<ProbeOutcome>) -> Object {
        let mut object = begin(step, if outcome.is_some() { "probe_done" } else { "probe" });
        put(&mut object, "peer", self.names.of(&target.request.target));
        put(&mut object, "peer_id", target.request.target.short().to_string());
        put(&mut object, "peer_addr", target.address.to_string());
        put(&mut object, "view", target.request.view.0);
        if let Some(outcome) = outcome {
            put(&mut object, "outcome", variant_name(outcome));
            if let ProbeOutcome::Other(id) = outcome {
                put(&mut object, "other", id.short().to_string());
            }
        }
        object
    }

    fn at_address(&self, step: &TraceStep<'_>, step_name: &str, address: SocketAddr) -> Object {
        let mut object = begin(step, step_name);
        put(&mut object, "peer_addr", address.to_string());
        object
    }

    fn answered(&self, step: &TraceStep<'_>, answer: CheckAnswer) -> Object {
        let mut object = begin(step, "check_answered");
        put(&mut object, "answer", variant_name(answer));
        object
    }

    fn event(&self, step: &TraceStep<'_>, event: &Event) -> Object {
        let mut object = begin(step, "event");
        object.extend(Object::from(&event_kind(event, &self.names)));
        object
    }
}

fn failed(step: &TraceStep<'_>, to: Destination, name: &str, failure: SendFailure) -> Object {
    let mut object = begin(step, "failed");
    put(&mut object, "channel", "stream");
    put(&mut object, "message", name);
    put(&mut object, "peer_addr", address(to).map(|a| a.to_string()));
    put(&mut object, "failure", failure.to_string());
    object
}

/// The fields that every line starts with.
fn begin(step: &TraceStep<'_>, step_name: &str) -> Object {
    let mut object = Object::new();
    let me: &Member = step.me;
    put(&mut object, "at_ns", step.at.as_nanos());
    put(&mut object, "wall", stamp(step.wall));
    put(&mut object, "me", me.name.as_str());
    put(&mut object, "id", me.id.short().to_string());
    put(&mut object, "step", step_name);
    object
}

fn put(object: &mut Object, key: &str, value: impl Into<Value>) {
    object.insert(key.to_owned(), value.into());
}

const fn address(to: Destination) -> Option<SocketAddr> {
    match to {
        Destination::Address(addr) => Some(addr),
        Destination::Reply(_) => None,
    }
}
