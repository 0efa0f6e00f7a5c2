//! The bookkeeping of simulated TCP connections: where replies go, and in-order delivery.
//!
//! The receiver of a *frame* (a message on a stream) gets a handle, through which it can reply on
//! the same connection. A *probe* opens a new connection to ask whether a member is alive. Its
//! receiver sees it as a *check*, and also answers through a handle.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use gms_core::Timestamp;
use gms_core::engine::ProbeId;
use gms_core::transport::{CheckHandle, ReplyHandle};

/// The most open handles of each kind. Beyond that the oldest close, as at a real listener.
const HANDLES_MAX: usize = 4_096;

/// The connections that await an answer. Processes are identified by their index.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    last: u64,
    replies: BTreeMap<u64, usize>,
    checks: BTreeMap<u64, (usize, ProbeId)>,
    ordered: BTreeMap<(usize, usize), Timestamp>,
    probes: BTreeMap<(usize, ProbeId), SocketAddr>,
}

impl Streams {
    /// A handle by which the receiver of a frame answers process `sender`.
    pub(crate) fn open_reply(&mut self, sender: usize) -> ReplyHandle {
        self.last += 1;
        self.replies.insert(self.last, sender);
        if self.replies.len() > HANDLES_MAX {
            self.replies.pop_first();
        }
        ReplyHandle(self.last)
    }

    /// The process that a handle leads to.
    pub(crate) fn reply_to(&self, handle: ReplyHandle) -> Option<usize> {
        self.replies.get(&handle.0).copied()
    }

    /// A handle by which a check of process `asker` is answered.
    pub(crate) fn open_check(&mut self, asker: usize, probe: ProbeId) -> CheckHandle {
        self.last += 1;
        self.checks.insert(self.last, (asker, probe));
        if self.checks.len() > HANDLES_MAX {
            self.checks.pop_first();
        }
        CheckHandle(self.last)
    }

    /// Closes a check's handle, and returns the process and the probe that wait for the answer.
    pub(crate) fn take_check(&mut self, handle: CheckHandle) -> Option<(usize, ProbeId)> {
        self.checks.remove(&handle.0)
    }

    /// Remembers that a process waits for a probe's result.
    pub(crate) fn open_probe(&mut self, asker: usize, probe: ProbeId, to: SocketAddr) {
        self.probes.insert((asker, probe), to);
    }

    /// Closes a probe, and returns its address if it was still open. Only its first result counts.
    pub(crate) fn close_probe(&mut self, asker: usize, probe: ProbeId) -> Option<SocketAddr> {
        self.probes.remove(&(asker, probe))
    }

    /// Returns the arrival time of a frame: `at`, or later if an earlier frame in the same
    /// direction is still in flight.
    pub(crate) fn in_order(&mut self, from: usize, to: usize, at: Timestamp) -> Timestamp {
        let last = self.ordered.entry((from, to)).or_insert(at);
        *last = at.max(*last);
        *last
    }

    /// When the last of the bytes that are on their way arrives.
    pub(crate) fn all_arrived(&self) -> Timestamp {
        self.ordered.values().copied().max().unwrap_or(Timestamp::ZERO)
    }

    /// Forgets the streams of a process that is gone.
    pub(crate) fn forget(&mut self, process: usize) {
        self.replies.retain(|_, sender| *sender != process);
        self.checks.retain(|_, (asker, _)| *asker != process);
        self.probes.retain(|(asker, _), _| *asker != process);
        self.ordered.retain(|(from, to), _| *from != process && *to != process);
    }
}
