//! The bounded receive queue between a transport's event loop and its *reader*, the protocol code
//! that calls `Transport::receive`.
//!
//! The loop appends a batch per iteration, and the reader takes everything at once. Datagrams,
//! frames (stream messages) and checks (liveness probes) have separate quotas. When a quota is used
//! up, the loop drops datagrams or pauses connections. The reader must then wake the loop after it
//! has emptied the queue.

use std::mem;
use std::sync::{Mutex, PoisonError};

use gms_core::transport::{Incoming, TransportError};
use tokio::sync::Notify;

/// The remaining capacity of the reader's queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Room {
    /// Free slots for datagrams, and for reports of unreachable or incompatible peers.
    pub datagrams: usize,
    /// Free slots for check requests.
    pub checks: usize,
    /// Free slots for frames.
    pub frames: usize,
    /// Free space for frames, in bytes.
    pub frame_bytes: usize,
}

impl Room {
    /// Returns whether another frame may be delivered. The last frame may overshoot the byte quota.
    pub fn for_frame(&self) -> bool {
        self.frames > 0 && self.frame_bytes > 0
    }

    /// Returns whether another check may be delivered. Checks have their own quota, so that a
    /// backlog of frames can't delay them.
    pub fn for_check(&self) -> bool {
        self.checks > 0
    }

    /// Whether there is room for both a frame and a check, so that paused connections can resume.
    pub fn for_both(&self) -> bool {
        self.for_frame() && self.for_check()
    }

    /// Deducts a received message from its quota.
    pub fn take(&mut self, incoming: &Incoming) {
        match incoming {
            // `Misfit` reports a peer with an incompatible configuration, such as another key.
            Incoming::Datagram { .. } | Incoming::Unreachable { .. } | Incoming::Misfit { .. } => {
                self.datagrams = self.datagrams.saturating_sub(1);
            }
            Incoming::Check { .. } => self.checks = self.checks.saturating_sub(1),
            Incoming::Frame { bytes, .. } => {
                self.frames = self.frames.saturating_sub(1);
                self.frame_bytes = self.frame_bytes.saturating_sub(bytes.len());
            }
        }
    }
}

#[derive(Debug)]
struct Inner {
    items: Vec<Incoming>,
    room: Room,
    /// Whether the loop has paused connections, and must be woken when there is room.
    loop_waits: bool,
    end: Option<TransportError>,
}

/// The queue between the loop and the reader.
#[derive(Debug)]
pub struct Inbox {
    inner: Mutex<Inner>,
    arrived: Notify,
    empty: Room,
}

impl Inbox {
    /// Creates an empty queue with the capacity `empty`.
    pub fn new(empty: Room) -> Self {
        let inner = Inner { items: Vec::new(), room: empty, loop_waits: false, end: None };
        Self { inner: Mutex::new(inner), arrived: Notify::new(), empty }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        // No panic can leave an update half done, so poisoning is harmless.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the free capacity, which can only grow until the next delivery.
    pub fn room(&self) -> Room {
        self.lock().room
    }

    /// Moves `arrived` into the queue. Pass `waits` if connections are paused for lack of room.
    ///
    /// Returns whether they can resume now. If not, [`receive`](Self::receive) reports when they
    /// can.
    pub fn deliver(&self, arrived: &mut Vec<Incoming>, waits: bool) -> bool {
        if arrived.is_empty() && !waits {
            return false;
        }
        let mut inner = self.lock();
        for incoming in arrived.iter() {
            inner.room.take(incoming);
        }
        let notify = !arrived.is_empty();
        inner.items.append(arrived);
        let resume = waits && inner.room.for_both();
        // Over QUIC many tasks deliver, and one that does not wait must not cancel the wake-up of another.
        inner.loop_waits |= waits && !resume;
        drop(inner);
        if notify {
            self.arrived.notify_one();
        }
        resume
    }

    /// Waits for messages, and appends all of them to `into`. Returns whether the caller must wake
    /// the loop.
    ///
    /// # Errors
    ///
    /// The error that was passed to [`end`](Self::end).
    pub async fn receive(&self, into: &mut Vec<Incoming>) -> Result<bool, TransportError> {
        loop {
            // Register before checking the queue, so that a delivery in between is not missed.
            let arrived = self.arrived.notified();
            if let Some(result) = self.take(into) {
                return result;
            }
            arrived.await;
        }
    }

    fn take(&self, into: &mut Vec<Incoming>) -> Option<Result<bool, TransportError>> {
        let mut inner = self.lock();
        if inner.items.is_empty() {
            return inner.end.clone().map(Err);
        }
        if into.is_empty() {
            mem::swap(&mut inner.items, into);
        } else {
            into.append(&mut inner.items);
        }
        inner.room = self.empty;
        Some(Ok(mem::take(&mut inner.loop_waits)))
    }

    /// Closes the queue and discards its contents. Readers get the `error` of the first call.
    pub fn end(&self, error: TransportError) {
        let mut inner = self.lock();
        inner.items = Vec::new();
        inner.end.get_or_insert(error);
        drop(inner);
        self.arrived.notify_waiters();
        self.arrived.notify_one();
    }

    /// The error that ended the queue, or `Closed` if none was recorded.
    pub fn why_ended(&self) -> TransportError {
        self.lock().end.clone().unwrap_or(TransportError::Closed)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use gms_core::Timestamp;
    use gms_core::transport::ReplyHandle;

    use super::*;

    fn frame(len: usize) -> Incoming {
        Incoming::Frame {
            from: "127.0.0.1:1".parse().unwrap(),
            reply: ReplyHandle(1),
            received_at: Timestamp::ZERO,
            bytes: Bytes::from(vec![0; len]),
        }
    }

    fn inbox(frames: usize, bytes: usize) -> Inbox {
        Inbox::new(Room { datagrams: 10, checks: 10, frames, frame_bytes: bytes })
    }

    #[tokio::test]
    async fn the_reader_gets_everything_in_one_go_and_in_order() {
        let inbox = inbox(10, 100);
        inbox.deliver(&mut vec![frame(1), frame(2)], false);
        inbox.deliver(&mut vec![frame(3)], false);
        let mut into = vec![frame(9)];
        assert_eq!(inbox.receive(&mut into).await, Ok(false));
        assert_eq!(into, [frame(9), frame(1), frame(2), frame(3)]);
    }

    #[tokio::test]
    async fn a_loop_that_waits_for_room_is_woken_by_the_reader_only_if_there_was_none() {
        let inbox = inbox(10, 5);
        assert!(inbox.deliver(&mut vec![frame(4)], true), "one byte is left");
        assert!(!inbox.deliver(&mut vec![frame(4)], true), "nothing is left");
        assert!(!inbox.room().for_frame());
        let mut into = Vec::new();
        assert_eq!(inbox.receive(&mut into).await, Ok(true));
        assert!(inbox.room().for_frame());
    }

    #[tokio::test]
    async fn a_later_delivery_keeps_the_wake_up() {
        let inbox = inbox(1, 5);
        assert!(!inbox.deliver(&mut vec![frame(4)], true));
        inbox.deliver(&mut vec![frame(1)], false);
        assert_eq!(inbox.receive(&mut Vec::new()).await, Ok(true));
    }

    #[test]
    fn waiting_frames_leave_room_for_checks() {
        let inbox = inbox(1, 1);
        inbox.deliver(&mut vec![frame(1)], false);
        let room = inbox.room();
        assert!(!room.for_frame());
        assert!(room.for_check());
        assert!(!room.for_both());
    }

    #[tokio::test]
    async fn after_the_end_every_reader_gets_the_first_error() {
        let inbox = inbox(1, 1);
        inbox.deliver(&mut vec![frame(1)], false);
        inbox.end(TransportError::Closed);
        inbox.end(TransportError::Failed("late".into()));
        for _ in 0..2 {
            assert_eq!(inbox.receive(&mut Vec::new()).await, Err(TransportError::Closed));
        }
    }
}
