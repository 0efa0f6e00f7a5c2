//! Accounts for the received bytes that all streams buffer.
//!
//! A stream buffers a message until it is complete and the inbox has room. Peers could exhaust our
//! memory by never finishing large messages. So when the total exceeds a limit, this table picks
//! connections to close.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use gms_core::Timestamp;

use crate::link::Link;

/// The buffered bytes, in total and per stream.
#[derive(Debug, Default)]
pub(crate) struct BufferedBytes {
    bytes: usize,
    streams: BTreeMap<u64, StreamBuffer>,
}

/// How many bytes one stream buffers, since when, and on which connection.
#[derive(Debug)]
pub(crate) struct StreamBuffer {
    pub(crate) bytes: usize,
    pub(crate) since: Timestamp,
    pub(crate) link: Arc<Link>,
}

impl BufferedBytes {
    /// Adds an entry for a stream that has none.
    pub(crate) fn add(&mut self, stream: u64, part: StreamBuffer) {
        self.bytes += part.bytes;
        self.streams.insert(stream, part);
    }

    /// Removes and returns a stream's entry.
    pub(crate) fn remove(&mut self, stream: u64) -> Option<StreamBuffer> {
        let part = self.streams.remove(&stream)?;
        self.bytes -= part.bytes;
        Some(part)
    }

    /// Removes and returns the connections that must close to bring the total down to `max`. Those
    /// that never delivered a whole message go first. Ties go to the one that has been buffering
    /// longest.
    //= docs/protocol.md#wr-4
    pub(crate) fn surplus(&mut self, max: usize) -> Vec<Arc<Link>> {
        let mut surplus = Vec::new();
        while self.bytes > max {
            let eviction_key = |part: &&StreamBuffer| (part.link.proven.load(Ordering::Relaxed), part.since);
            let Some(link) =
                self.streams.values().min_by_key(eviction_key).map(|part| Arc::clone(&part.link))
            else {
                break;
            };
            let streams = self.streams.iter().filter(|(_, part)| part.link.serial == link.serial);
            for stream in streams.map(|(stream, _)| *stream).collect::<Vec<_>>() {
                self.remove(stream);
            }
            surplus.push(link);
        }
        surplus
    }
}
