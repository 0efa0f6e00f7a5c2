//! Charges one stream's buffered bytes against the transport's memory limit.
//!
//! The task that reads a stream updates the charge after each read. If the total exceeds the limit,
//! it closes the connections that the shared table picks.

use std::sync::Arc;

use gms_core::transport::DropReason;
use gms_core::{Timestamp, clock};

use crate::buffered::StreamBuffer;
use crate::close_code::CloseCode;
use crate::link::Link;
use crate::shared::Shared;

/// A guard for one stream's charge. Dropping it releases the charge.
#[derive(Debug)]
pub(crate) struct BufferCharge<'a> {
    shared: &'a Shared,
    link: &'a Arc<Link>,
    /// This stream's key in the shared table.
    stream: u64,
    /// When the stream's buffer last became non-empty. Older buffers are evicted first.
    since: Timestamp,
}

impl<'a> BufferCharge<'a> {
    pub(crate) fn new(shared: &'a Shared, link: &'a Arc<Link>) -> Self {
        Self { shared, link, stream: shared.new_serial(), since: clock::now() }
    }

    /// Sets the number of bytes that the stream buffers. Closes connections if the total is over
    /// the limit.
    pub(crate) fn set(&mut self, bytes: usize) {
        let mut buffered = self.shared.buffered();
        let before = buffered.remove(self.stream);
        // A closed connection may still yield its last bytes. Don't charge those again.
        if bytes == 0 || self.link.connection.close_reason().is_some() {
            return;
        }
        if before.is_none() {
            self.since = clock::now();
        }
        buffered.add(self.stream, StreamBuffer { bytes, since: self.since, link: Arc::clone(self.link) });
        let surplus = buffered.surplus(self.shared.limits.buffered_bytes);
        drop(buffered);
        for link in surplus {
            self.shared.counters.cut(DropReason::TooManyBytes);
            link.connection.close(CloseCode::Cut.code(), b"too many bytes");
        }
    }
}

impl Drop for BufferCharge<'_> {
    fn drop(&mut self) {
        self.shared.buffered().remove(self.stream);
    }
}
