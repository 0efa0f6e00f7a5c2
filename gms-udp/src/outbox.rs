//! The bounded send queue of one TCP connection.
//!
//! It writes frames (length-prefixed messages) without blocking, and reports each result to the
//! sender. A frame that expires or is cancelled can be withdrawn until its first byte is written.
//! After that, it must be finished or the connection closed.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Write};

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::SendFailure;
use tokio::sync::oneshot;

use crate::frames::{self, HEADER_BYTES};
use crate::limits::Limits;

/// A queued frame. Its sender gets exactly one result.
#[derive(Debug)]
pub(crate) struct QueuedFrame {
    header: [u8; HEADER_BYTES],
    bytes: Bytes,
    deadline: Timestamp,
    done: Option<oneshot::Sender<Result<(), SendFailure>>>,
    /// Whether it was already moved here from a broken connection. A frame gets one retry.
    pub(crate) retried: bool,
}

impl QueuedFrame {
    /// Creates a frame whose result goes to `done`. Returns `None` if it is empty or longer than
    /// `max`.
    pub(crate) fn new(
        bytes: Bytes,
        max: usize,
        deadline: Timestamp,
        done: Option<oneshot::Sender<Result<(), SendFailure>>>,
    ) -> Option<Self> {
        let header = frames::header(&bytes, max)?;
        Some(Self { header, bytes, deadline, done, retried: false })
    }

    /// Bytes of the frame, without the length.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Reports the result to the sender.
    pub(crate) fn settle(self, result: Result<(), SendFailure>) {
        if let Some(done) = self.done {
            // The caller may have stopped waiting.
            let _ = done.send(result);
        }
    }

    fn is_cancelled(&self) -> bool {
        self.done.as_ref().is_some_and(oneshot::Sender::is_closed)
    }
}

/// The reason why [`Outbox::write`] stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Written {
    /// Nothing is left.
    All,
    /// The kernel takes no more for the moment.
    Blocked,
    /// The byte budget of this event loop iteration is spent.
    BudgetSpent,
}

/// The frames of one connection, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The byte that says what the connection is for, until it is written.
    lead: Option<u8>,
    /// Whether to write `lead` without waiting for a frame.
    alone: bool,
    queue: VecDeque<QueuedFrame>,
    /// How many bytes of the first frame were written, including its length prefix.
    begun: usize,
    bytes: usize,
}

impl Outbox {
    /// Creates an outbox that writes `lead` before its first frame.
    pub(crate) fn with_lead(lead: u8) -> Self {
        Self { lead: Some(lead), ..Self::default() }
    }

    pub(crate) fn with_lead_alone(lead: u8) -> Self {
        Self { lead: Some(lead), alone: true, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Queues a frame, or gives it back when the queue is full. One frame always fits an empty
    /// queue.
    pub(crate) fn push(&mut self, frame: QueuedFrame, limits: &Limits) -> Result<(), QueuedFrame> {
        let fits = self.queue.len() < limits.queue_frames && self.bytes + frame.len() <= limits.queue_bytes;
        if !fits && !self.queue.is_empty() {
            return Err(frame);
        }
        self.bytes += frame.len();
        self.queue.push_back(frame);
        Ok(())
    }

    /// The earliest deadline of the queued frames.
    pub(crate) fn deadline(&self) -> Timestamp {
        self.queue.iter().map(|f| f.deadline).min().unwrap_or(Timestamp::FAR_FUTURE)
    }

    /// Returns whether a partly written frame has missed its deadline.
    pub(crate) fn is_stuck(&self, now: Timestamp) -> bool {
        self.begun > 0 && self.queue.front().is_some_and(|f| f.deadline <= now)
    }

    /// Fails and removes the expired frames, except one that is partly written.
    pub(crate) fn withdraw_late(&mut self, now: Timestamp) {
        let mut kept = VecDeque::with_capacity(self.queue.len());
        for (i, frame) in self.queue.drain(..).enumerate() {
            if frame.deadline > now || (i == 0 && self.begun > 0) {
                kept.push_back(frame);
            } else {
                self.bytes -= frame.len();
                frame.settle(Err(SendFailure::TimedOut));
            }
        }
        self.queue = kept;
    }

    /// Writes until the queue is empty, the socket would block, or `budget` is spent. Calls
    /// `on_sent` for each finished frame, before its sender gets the result.
    pub(crate) fn write(
        &mut self,
        mut to: impl Write,
        budget: &mut usize,
        mut on_sent: impl FnMut(),
    ) -> io::Result<Written> {
        loop {
            while self.begun == 0 && self.queue.front().is_some_and(QueuedFrame::is_cancelled) {
                self.pop();
            }
            let front = self.queue.front();
            if front.is_none() && !(self.alone && self.lead.is_some()) {
                return Ok(Written::All);
            }
            if *budget == 0 {
                return Ok(Written::BudgetSpent);
            }
            let lead = self.lead.as_slice();
            let header = front.map_or_default(|front| &front.header[self.begun.min(HEADER_BYTES)..]);
            let body = front.map_or_default(|front| &front.bytes[self.begun.saturating_sub(HEADER_BYTES)..]);
            let whole = front.map(|front| HEADER_BYTES + front.bytes.len());
            match to.write_vectored(&[IoSlice::new(lead), IoSlice::new(header), IoSlice::new(body)]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    *budget = budget.saturating_sub(n);
                    self.begun += n - lead.len();
                    self.lead = None;
                    if whole == Some(self.begun) {
                        self.begun = 0;
                        on_sent();
                        if let Some(frame) = self.pop() {
                            frame.settle(Ok(()));
                        }
                    }
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Written::Blocked),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
    }

    /// Empties the queue. Returns the partly written frame, if any, and the unwritten ones.
    pub(crate) fn drain(&mut self) -> (Option<QueuedFrame>, Vec<QueuedFrame>) {
        let begun = if self.begun > 0 { self.pop() } else { None };
        self.begun = 0;
        self.bytes = 0;
        (begun, self.queue.drain(..).collect())
    }

    fn pop(&mut self) -> Option<QueuedFrame> {
        let frame = self.queue.pop_front()?;
        self.bytes -= frame.len();
        Some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes `step` bytes at a time, and blocks after `room`.
    struct Sink {
        bytes: Vec<u8>,
        step: usize,
        room: usize,
    }

    impl Write for Sink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.bytes.len() >= self.room {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let n = bytes.len().min(self.step).min(self.room - self.bytes.len());
            self.bytes.extend_from_slice(&bytes[..n]);
            Ok(n)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn frame(
        bytes: &'static [u8],
        deadline_ms: u64,
    ) -> (QueuedFrame, oneshot::Receiver<Result<(), SendFailure>>) {
        let (done, result) = oneshot::channel();
        let deadline = Timestamp::from_millis(deadline_ms);
        (QueuedFrame::new(Bytes::from_static(bytes), 100, deadline, Some(done)).unwrap(), result)
    }

    #[test]
    fn frames_go_out_whole_behind_the_lead_however_little_is_taken_at_a_time() {
        for step in 1..12 {
            let mut outbox = Outbox::with_lead(b'F');
            let (one, mut result) = frame(b"one", 9);
            outbox.push(one, &Limits::default()).unwrap();
            outbox.push(frame(b"two", 9).0, &Limits::default()).unwrap();
            let mut sink = Sink { bytes: Vec::new(), step, room: 100 };
            let (mut budget, mut sent) = (100, 0);
            // The second frame's owner is gone: it is left out.
            assert_eq!(outbox.write(&mut sink, &mut budget, || sent += 1).unwrap(), Written::All);
            assert_eq!(sink.bytes, b"F\0\0\0\x03one");
            assert_eq!((budget, sent), (100 - 8, 1));
            assert_eq!(result.try_recv(), Ok(Ok(())));
        }
    }

    #[test]
    fn a_late_frame_is_taken_back_unless_it_has_begun() {
        let mut outbox = Outbox::default();
        let (one, _one) = frame(b"one", 5);
        let (two, mut two_fate) = frame(b"two", 5);
        let (three, mut three_fate) = frame(b"three", 50);
        for f in [one, two, three] {
            outbox.push(f, &Limits::default()).unwrap();
        }
        let mut sink = Sink { bytes: Vec::new(), step: 100, room: 5 };
        assert_eq!(outbox.write(&mut sink, &mut 100, || {}).unwrap(), Written::Blocked);
        assert_eq!(outbox.deadline(), Timestamp::from_millis(5));
        let now = Timestamp::from_millis(5);
        outbox.withdraw_late(now);
        assert!(outbox.is_stuck(now));
        assert_eq!(two_fate.try_recv(), Ok(Err(SendFailure::TimedOut)));
        assert!(three_fate.try_recv().is_err(), "still queued");
        let (begun, rest) = outbox.drain();
        assert_eq!(begun.unwrap().len(), 3);
        assert_eq!(rest.len(), 1);
    }

    #[test]
    fn the_queue_is_bounded_in_frames_and_bytes_but_one_frame_always_fits() {
        let limits = Limits { queue_frames: 2, queue_bytes: 4, ..Limits::default() };
        let mut outbox = Outbox::default();
        outbox.push(frame(b"more than four", 9).0, &limits).unwrap();
        assert!(outbox.push(frame(b"x", 9).0, &limits).is_err(), "no bytes left");
        let mut outbox = Outbox::default();
        outbox.push(frame(b"x", 9).0, &limits).unwrap();
        outbox.push(frame(b"x", 9).0, &limits).unwrap();
        assert!(outbox.push(frame(b"x", 9).0, &limits).is_err(), "no frames left");
    }
}
