//! Knows whether anyone routes requests by this member's list.
//!
//! Such a *follower* must learn of its own broken links, which the voters can't see. That costs
//! messages, so the log, metrics and status don't count.
//!
//! Nothing here wakes the event loop. It looks in each iteration, and so within a heartbeat interval.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use crate::clock;
use crate::time::Timestamp;

/// How long a read counts. It covers a program that polls once a minute.
const LINGER: Duration = Duration::from_secs(90);

/// The readers of who is quiet or serving.
#[derive(Debug, Default)]
pub(in crate::runtime) struct Followers {
    streams: AtomicUsize,
    /// Until when the last read counts, in nanoseconds.
    polled_until: AtomicU64,
}

impl Followers {
    pub(in crate::runtime) fn note_read(&self) {
        self.polled_until.fetch_max((clock::now() + LINGER).as_nanos(), SeqCst);
    }

    pub(in crate::runtime) fn follow(self: &Arc<Self>) -> Following {
        self.streams.fetch_add(1, SeqCst);
        Following(Arc::clone(self))
    }

    pub(in crate::runtime) fn exist(&self, now: Timestamp) -> bool {
        self.streams.load(SeqCst) > 0 || now.as_nanos() < self.polled_until.load(SeqCst)
    }
}

/// Counts as a follower while it lives, and as a read when it is dropped.
#[derive(Debug)]
pub(in crate::runtime) struct Following(Arc<Followers>);

impl Drop for Following {
    fn drop(&mut self) {
        self.0.note_read();
        self.0.streams.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_counts_while_it_lives_and_then_lingers() {
        let followers = Arc::<Followers>::default();
        let seen = || [Duration::ZERO, LINGER].map(|later| followers.exist(clock::now() + later));
        assert_eq!(seen(), [false, false]);
        let [first, second] = [followers.follow(), followers.follow()];
        drop(first);
        assert_eq!(seen(), [true, true]);
        drop(second);
        assert_eq!(seen(), [true, false]);
    }
}
