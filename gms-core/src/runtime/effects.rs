//! Performs the protocol's network I/O without blocking the event loop.
//!
//! Datagrams are sent in one batch for each iteration. Everything that waits for a peer is a
//! background task: *frames* (messages on streams), *probes* (checks over a new connection) and
//! *watches* (idle connections whose end signals a crash). Results come back as [`Completion`]s.
//!
//! Frames in flight are limited. Those to dead hosts pile up until they time out, so each
//! destination has a small reserve that keeps live peers reachable.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::{AbortHandle, JoinError, JoinSet};
use tokio::time::timeout;

use crate::evidence::ProbeOutcome;
use crate::io::{CheckHandle, CheckTarget, Destination, FrameToken, ProbeId, SendFailure, WatchId};
use crate::member::MemberId;
use crate::message::codec::{self, EncodeError};
use crate::message::{CheckAnswer, CheckRequest, DATAGRAM_BYTES_MAX, Datagram, Frame, Note};
use crate::model::proof::{NoProof, WatchReport};
use crate::model::small_map::SmallMap;
use crate::transport::{Outgoing, ProbeReply, Transport, TransportError, Watch, WatchEnd};

/// The limit on frames in flight: two proposals to each member of the largest cluster.
const FRAMES_IN_FLIGHT_MAX: usize = 2048;
/// Frames that each destination may have in flight despite that limit. Each lock operation sends
/// frames, so under load those to two dead hosts can use up the limit within a second.
const FRAMES_RESERVED: usize = 8;
/// The limit on bytes in flight: a whole view for each of a thousand members.
const FRAME_BYTES_IN_FLIGHT_MAX: usize = 256 << 20;
/// The limit on check responses in flight. A checker retries if its request is dropped.
const RESPONSES_IN_FLIGHT_MAX: usize = 1024;
/// How far a transport may overrun a deadline before the call is cancelled.
const SLACK: Duration = Duration::from_millis(100);
/// How long to keep a watch whose end can't prove that the peer's jobs have stopped (see `hold`).
const UNSHARED_WATCH_MAX: Duration = Duration::from_secs(5);

/// The result of I/O that the protocol requested.
#[derive(Debug)]
pub(super) enum Completion {
    /// A frame was not delivered.
    FrameFailed { token: FrameToken, to: Destination, name: &'static str, failure: SendFailure },
    /// A probe ended.
    ProbeDone { probe: ProbeId, target: CheckTarget, outcome: ProbeOutcome },
    /// A watch connection ended.
    WatchEnded { watch: WatchId, address: SocketAddr, report: WatchReport },
}

/// The result of a background task.
enum Done {
    Frame { to: Destination, bytes: usize, failed: Option<Completion> },
    Probe { probe: ProbeId, report: Completion },
    Watch { watch: WatchId, report: Completion },
    Answer,
    FreshFrame,
}

/// All of a member's network I/O in progress.
pub(super) struct Effects {
    transport: Arc<dyn Transport>,
    tasks: JoinSet<Done>,
    /// The running probes. Ids are never reused, so an insert replaces nothing.
    probes: SmallMap<ProbeId, AbortHandle>,
    watches: SmallMap<WatchId, AbortHandle>,
    frames: usize,
    frames_to: SmallMap<Destination, usize>,
    frame_bytes: usize,
    responses: usize,
    /// Frames that could not be queued. They are reported in the next iteration.
    rejected: Vec<Completion>,
    /// This iteration's encoded datagrams, concatenated.
    datagrams: Vec<u8>,
    /// The destination and byte range of each one.
    ranges: Vec<(SocketAddr, Range<usize>)>,
    batch: Vec<Outgoing>,
}

impl Effects {
    pub(super) fn new(transport: Arc<dyn Transport>) -> Self {
        Self {
            transport,
            tasks: JoinSet::new(),
            probes: SmallMap::new(),
            watches: SmallMap::new(),
            frames: 0,
            frames_to: SmallMap::new(),
            frame_bytes: 0,
            responses: 0,
            rejected: Vec::new(),
            datagrams: Vec::new(),
            ranges: Vec::new(),
            batch: Vec::new(),
        }
    }

    /// Puts a datagram into this iteration's batch.
    pub(super) fn send(&mut self, to: SocketAddr, datagram: &Datagram) -> Result<(), EncodeError> {
        let start = self.datagrams.len();
        codec::encode_datagram(datagram, &mut self.datagrams)?;
        self.ranges.push((to, start..self.datagrams.len()));
        Ok(())
    }

    /// Puts a frame into this iteration's batch, if it fits into a datagram.
    pub(super) fn send_frame_in_datagram(&mut self, to: SocketAddr, frame: &Frame) {
        let start = self.datagrams.len();
        match codec::encode_frame(frame, &mut self.datagrams) {
            Ok(()) if self.datagrams.len() - start <= DATAGRAM_BYTES_MAX => {
                self.ranges.push((to, start..self.datagrams.len()));
            }
            _ => self.datagrams.truncate(start),
        }
    }

    /// Puts a note into this iteration's batch.
    pub(super) fn send_note_in_datagram(&mut self, to: SocketAddr, note: &Note) {
        let start = self.datagrams.len();
        if codec::encode_note(note, &mut self.datagrams).is_ok() {
            self.ranges.push((to, start..self.datagrams.len()));
        }
    }

    /// Hands this iteration's batch to the transport.
    pub(super) async fn flush(&mut self) -> Result<(), TransportError> {
        if self.ranges.is_empty() {
            return Ok(());
        }
        let capacity = self.datagrams.len();
        let bytes = Bytes::from(std::mem::replace(&mut self.datagrams, Vec::with_capacity(capacity)));
        let outgoing = self.ranges.drain(..).map(|(to, range)| Outgoing { to, bytes: bytes.slice(range) });
        self.batch.extend(outgoing);
        self.transport.send(&mut self.batch).await
    }

    /// Sends a frame in the background. Tasks first run in the order in which they were spawned, so
    /// that frames to one destination reach the transport in order.
    pub(super) fn send_frame(
        &mut self,
        token: FrameToken,
        to: Destination,
        frame: &Frame,
        deadline: Duration,
    ) {
        let name = frame.body.name();
        let failed = move |failure| Completion::FrameFailed { token, to, name, failure };
        if let Err(failure) =
            self.stream(to, deadline, |out| codec::encode_frame(frame, out), move |why| Some(failed(why)))
        {
            self.rejected.push(failed(failure));
        }
    }

    /// Sends a frame over a new connection. A replica sends one in each round, so the deadline limits
    /// their number. Failures are not reported.
    pub(super) fn send_frame_fresh(&mut self, to: SocketAddr, frame: &Frame, deadline: Duration) {
        let (transport, mut encoded) = (Arc::clone(&self.transport), Vec::new());
        if codec::encode_frame(frame, &mut encoded).is_ok() {
            self.tasks.spawn(async move {
                let _ = timeout(deadline, transport.send_frame_fresh(to, encoded.into(), deadline)).await;
                Done::FreshFrame
            });
        }
    }

    /// Sends a note (an auxiliary message) in order with frames. Failures are not reported.
    pub(super) fn send_note(&mut self, to: SocketAddr, note: &Note, deadline: Duration) {
        let _ =
            self.stream(Destination::Address(to), deadline, |out| codec::encode_note(note, out), |_| None);
    }

    /// Sends a copy of a datagram on a stream. Failures are not reported.
    pub(super) fn send_datagram_on_stream(
        &mut self,
        to: SocketAddr,
        datagram: &Datagram,
        deadline: Duration,
    ) {
        let _ = self.stream(
            Destination::Address(to),
            deadline,
            |out| codec::encode_datagram(datagram, out),
            |_| None,
        );
    }

    fn stream(
        &mut self,
        to: Destination,
        deadline: Duration,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
        failed: impl FnOnce(SendFailure) -> Option<Completion> + Send + 'static,
    ) -> Result<(), SendFailure> {
        let has_reserve = self.frames_to.get(&to).is_none_or(|frames| *frames < FRAMES_RESERVED);
        // A destination that is within its reserve gets a higher total limit, but still a limit.
        let frames_max = FRAMES_IN_FLIGHT_MAX * if has_reserve { FRAMES_RESERVED } else { 1 };
        if self.frames >= frames_max || self.frame_bytes >= FRAME_BYTES_IN_FLIGHT_MAX {
            return Err(SendFailure::NotQueued);
        }
        let mut encoded = Vec::new();
        if let Err(error) = encode(&mut encoded) {
            tracing::error!(target: "gms::frame_too_large", %error);
            return Err(SendFailure::Local);
        }
        let bytes = encoded.len();
        self.frames += 1;
        *self.frames_to.entry(to).or_default() += 1;
        self.frame_bytes += bytes;
        let transport = Arc::clone(&self.transport);
        self.tasks.spawn(async move {
            let sent = transport.send_frame(to, encoded.into(), deadline);
            let sent = timeout(deadline.saturating_add(SLACK), sent).await;
            let failure = sent.unwrap_or(Err(SendFailure::TimedOut)).err();
            Done::Frame { to, bytes, failed: failure.and_then(failed) }
        });
        Ok(())
    }

    /// Starts a probe in the background.
    pub(super) fn start_probe(&mut self, probe: ProbeId, target: CheckTarget, deadline: Duration) {
        let transport = Arc::clone(&self.transport);
        let request = Bytes::from(codec::encode_check_request(&target.request));
        let task = self.tasks.spawn(async move {
            let requested = transport.probe(target.address, request, deadline);
            let reply =
                timeout(deadline.saturating_add(SLACK), requested).await.unwrap_or(ProbeReply::TimedOut);
            let outcome = outcome_of(&reply, &target.request);
            Done::Probe { probe, report: Completion::ProbeDone { probe, target, outcome } }
        });
        self.probes.insert(probe, task);
    }

    /// Cancels a probe without reporting a result.
    pub(super) fn stop_probe(&mut self, probe: ProbeId) {
        if let Some(running) = self.probes.remove(&probe) {
            running.abort();
        }
    }

    /// Opens a watch connection in the background.
    pub(super) fn start_watch(&mut self, watch: WatchId, address: SocketAddr, member: MemberId) {
        let transport = Arc::clone(&self.transport);
        let task = self.tasks.spawn(async move {
            let report = hold(transport.open_watch(address, member).await).await;
            Done::Watch { watch, report: Completion::WatchEnded { watch, address, report } }
        });
        self.watches.insert(watch, task);
    }

    /// Closes a watch connection without reporting its end.
    pub(super) fn stop_watch(&mut self, watch: WatchId) {
        if let Some(open) = self.watches.remove(&watch) {
            open.abort();
        }
    }

    /// Responds to a check in the background. Returns `false` if too many responses are in flight.
    pub(super) fn answer_check(&mut self, handle: CheckHandle, response: &CheckAnswer) -> bool {
        if self.responses >= RESPONSES_IN_FLIGHT_MAX {
            return false;
        }
        self.responses += 1;
        let transport = Arc::clone(&self.transport);
        let response = Bytes::from(codec::encode_check_answer(response));
        self.tasks.spawn(async move {
            transport.answer_check(handle, response).await;
            Done::Answer
        });
        true
    }

    /// Whether [`Effects::take`] has something without waiting.
    pub(super) fn has_completions(&self) -> bool {
        !self.rejected.is_empty()
    }

    /// Whether tasks run.
    pub(super) fn is_busy(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// Waits until a task ends. This method is cancel safe.
    pub(super) async fn wait(&mut self) -> Option<Completion> {
        match self.tasks.join_next().await {
            Some(ended) => self.report(ended),
            None => std::future::pending().await,
        }
    }

    /// Waits for a result. Most tasks are frames that were sent, and have none. This method is cancel
    /// safe.
    pub(super) async fn next_completion(&mut self) -> Completion {
        loop {
            if let Some(completion) = self.wait().await {
                return completion;
            }
        }
    }

    /// Appends all available results to `into`, without waiting.
    pub(super) fn take(&mut self, into: &mut Vec<Completion>) {
        into.append(&mut self.rejected);
        while let Some(ended) = self.tasks.try_join_next() {
            into.extend(self.report(ended));
        }
    }

    /// Waits until all frames are handed over or failed.
    pub(super) async fn finish_frames(&mut self) {
        while self.frames > 0 {
            self.wait().await;
        }
    }

    /// Lets the frames in flight go on until their deadlines, even after a [reset](Self::reset).
    pub(super) fn detach_frames(&mut self) {
        self.probes.values().chain(self.watches.values()).for_each(AbortHandle::abort);
        self.tasks.detach_all();
    }

    /// Cancels all I/O without reporting results.
    pub(super) fn reset(&mut self) {
        *self = Self::new(Arc::clone(&self.transport));
    }

    fn report(&mut self, ended: Result<Done, JoinError>) -> Option<Completion> {
        let done = match ended {
            Ok(done) => done,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_cancelled) => return None,
        };
        match done {
            Done::Frame { to, bytes, failed } => {
                if let Some(frames @ 2..) = self.frames_to.remove(&to) {
                    self.frames_to.insert(to, frames - 1);
                }
                self.frames -= 1;
                self.frame_bytes -= bytes;
                failed
            }
            // Discard the result of a task that was cancelled just as it finished.
            Done::Probe { probe, report } => self.probes.remove(&probe).map(|_| report),
            Done::Watch { watch, report } => self.watches.remove(&watch).map(|_| report),
            Done::FreshFrame => None,
            Done::Answer => {
                self.responses -= 1;
                None
            }
        }
    }
}

impl std::fmt::Debug for Effects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Effects")
            .field("frames", &self.frames)
            .field("probes", &self.probes)
            .finish_non_exhaustive()
    }
}

/// Waits for the end of a watch.
async fn hold(watch: Watch<'_>) -> WatchReport {
    if watch.handshake() != Err(NoProof::NotShared) {
        return watch.ended().await;
    }
    // A peer normally shares the socket with its jobs' processes, so that it closes only when all
    // have died. This peer could not, so the end of the connection proves nothing. The cause may
    // be temporary, so close the connection early and let the protocol open another.
    let given_up = WatchReport::unproved(WatchEnd::Failed, NoProof::NotShared);
    timeout(UNSHARED_WATCH_MAX, watch.ended()).await.unwrap_or(given_up)
}

/// Decodes a probe's reply, and checks it against the request.
fn outcome_of(reply: &ProbeReply, request: &CheckRequest) -> ProbeOutcome {
    match reply {
        ProbeReply::Answer(bytes) => match codec::decode_check_answer(bytes) {
            Ok(CheckAnswer::Ok) => ProbeOutcome::Ok,
            Ok(CheckAnswer::Other(id)) if id == request.target => ProbeOutcome::Garbage,
            Ok(CheckAnswer::Other(id)) => ProbeOutcome::Other(id),
            Ok(CheckAnswer::Sick) => ProbeOutcome::Sick,
            Ok(CheckAnswer::Elsewhere) => ProbeOutcome::Elsewhere,
            Ok(CheckAnswer::Joining) => ProbeOutcome::Joining,
            Err(_) => ProbeOutcome::Garbage,
        },
        ProbeReply::Refused => ProbeOutcome::Refused,
        ProbeReply::Reset => ProbeOutcome::Reset,
        ProbeReply::TimedOut => ProbeOutcome::TimedOut,
        ProbeReply::Unreachable => ProbeOutcome::Unreachable,
        ProbeReply::LocalFault => ProbeOutcome::LocalFault,
        ProbeReply::Garbage => ProbeOutcome::Garbage,
    }
}

#[cfg(test)]
mod tests;
