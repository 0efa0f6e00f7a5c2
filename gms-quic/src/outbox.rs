//! The bounded queue of frames (reliable messages) to send on one connection.
//!
//! Callers push from any thread. One writer task, started with the first frame, drains the queue
//! and reports each result to the sender.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::{FRAME_BYTES_MAX, SendFailure};
use gms_net::frames::{self, HEADER_BYTES};
use tokio::sync::{Notify, oneshot};

use crate::limits::Limits;

/// A queued frame. Its sender gets exactly one result.
#[derive(Debug)]
pub(crate) struct QueuedFrame {
    pub(crate) header: [u8; HEADER_BYTES],
    pub(crate) bytes: Bytes,
    pub(crate) deadline: Timestamp,
    done: oneshot::Sender<Result<(), SendFailure>>,
    /// Whether to retry on another connection if this one closes before the frame is written. It is
    /// false after one retry, and for replies, which are tied to their connection.
    pub(crate) may_retry: bool,
}

impl QueuedFrame {
    /// Creates a frame whose result goes to `done`. Returns `None` if it is empty or too long.
    pub(crate) fn new(
        bytes: Bytes,
        deadline: Timestamp,
        may_retry: bool,
        done: oneshot::Sender<Result<(), SendFailure>>,
    ) -> Option<Self> {
        let header = frames::header(&bytes, FRAME_BYTES_MAX)?;
        Some(Self { header, bytes, deadline, done, may_retry })
    }

    /// Reports the result to the sender.
    pub(crate) fn settle(self, result: Result<(), SendFailure>) {
        // The caller may have stopped waiting.
        let _ = self.done.send(result);
    }

    /// Returns whether the sender has stopped waiting.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.done.is_closed()
    }
}

#[derive(Debug, Default)]
struct Queue {
    frames: VecDeque<QueuedFrame>,
    bytes: usize,
    closed: bool,
    has_writer: bool,
}

/// The frames of one connection, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: Mutex<Queue>,
    filled: Notify,
}

impl Outbox {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a frame, and returns whether the caller must start the writer task.
    ///
    /// A closed queue returns the frame as `Err`. A full queue fails it with `NotQueued`. One frame
    /// always fits an empty queue.
    pub(crate) fn push(&self, frame: QueuedFrame, limits: &Limits) -> Result<bool, QueuedFrame> {
        let mut queue = self.lock();
        if queue.closed {
            return Err(frame);
        }
        let bytes = frame.bytes.len();
        let fits = queue.frames.len() < limits.queue_frames && queue.bytes + bytes <= limits.queue_bytes;
        if !fits && !queue.frames.is_empty() {
            drop(queue);
            frame.settle(Err(SendFailure::NotQueued));
            return Ok(false);
        }
        queue.bytes += bytes;
        queue.frames.push_back(frame);
        let needs_writer = !std::mem::replace(&mut queue.has_writer, true);
        drop(queue);
        self.filled.notify_one();
        Ok(needs_writer)
    }

    /// Waits for the next frame, and skips cancelled ones.
    pub(crate) async fn next(&self) -> QueuedFrame {
        loop {
            {
                let mut queue = self.lock();
                while let Some(frame) = queue.frames.pop_front() {
                    queue.bytes -= frame.bytes.len();
                    if !frame.is_cancelled() {
                        return frame;
                    }
                }
            }
            self.filled.notified().await;
        }
    }

    /// Closes the queue, and returns the unwritten frames.
    pub(crate) fn close(&self) -> Vec<QueuedFrame> {
        let mut queue = self.lock();
        queue.closed = true;
        queue.bytes = 0;
        queue.frames.drain(..).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(bytes: usize) -> (QueuedFrame, oneshot::Receiver<Result<(), SendFailure>>) {
        let (done, result) = oneshot::channel();
        (QueuedFrame::new(vec![1; bytes].into(), Timestamp::FAR_FUTURE, true, done).unwrap(), result)
    }

    #[tokio::test]
    async fn the_oldest_wanted_frame_comes_first_and_a_closed_outbox_takes_none() {
        let outbox = Outbox::default();
        let limits = Limits::default();
        let ((one, _), (two, _two), (three, _three)) = (frame(1), frame(2), frame(3));
        assert!(outbox.push(one, &limits).unwrap(), "nobody writes yet");
        assert!(!outbox.push(two, &limits).unwrap());
        assert_eq!(outbox.next().await.bytes.len(), 2, "nobody waits for the first");
        assert!(!outbox.push(three, &limits).unwrap());
        assert_eq!(outbox.close().len(), 1);
        assert!(outbox.push(frame(4).0, &limits).is_err());
    }

    #[test]
    fn the_queue_is_bounded_in_frames_and_bytes_but_one_frame_always_fits() {
        let limits = Limits { queue_frames: 2, queue_bytes: 4, ..Limits::default() };
        let outbox = Outbox::default();
        outbox.push(frame(9).0, &limits).unwrap();
        let (second, mut result) = frame(1);
        outbox.push(second, &limits).unwrap();
        assert_eq!(result.try_recv(), Ok(Err(SendFailure::NotQueued)), "no bytes left");
        assert!(QueuedFrame::new(Bytes::new(), Timestamp::ZERO, true, oneshot::channel().0).is_none());
    }
}
