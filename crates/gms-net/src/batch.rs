//! Many datagrams in one system call: `recvmmsg` and `sendmmsg` on Linux, and a loop elsewhere.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;

pub use crate::platform::BATCH;
use crate::platform::{Receiver, send_some};
use crate::socket::send_past_errors;
use crate::source::serves;

/// Reads the datagrams of one socket, which must not block.
#[derive(Debug)]
pub struct Reader {
    /// A slot of `slot_bytes` for each datagram of a batch.
    buffer: Box<[u8]>,
    slot_bytes: usize,
    /// The source and length of each datagram in the last batch.
    arrived: Vec<(Option<SocketAddr>, usize)>,
    kernel: Receiver,
}

impl Reader {
    /// Creates a reader for `socket` that cuts datagrams to `slot_bytes`.
    pub fn new(socket: &impl AsFd, slot_bytes: usize) -> Self {
        Self {
            buffer: vec![0; BATCH * slot_bytes].into_boxed_slice(),
            slot_bytes,
            arrived: Vec::with_capacity(BATCH),
            kernel: Receiver::new(socket.as_fd()),
        }
    }

    /// Reads the next batch. Returns whether to read again before waiting for the socket's next
    /// event.
    ///
    /// # Errors
    ///
    /// `WouldBlock` if no datagram waits, or the operating system's error. The batch is then empty.
    pub fn read(&mut self, socket: &impl AsFd) -> io::Result<bool> {
        self.arrived.clear();
        self.kernel.read(socket.as_fd(), self.buffer.chunks_exact_mut(self.slot_bytes), &mut self.arrived)
    }

    /// The source and bytes of each datagram in the last batch.
    pub fn datagrams(&mut self) -> impl Iterator<Item = (SocketAddr, &mut [u8])> {
        let slots = self.arrived.iter().zip(self.buffer.chunks_exact_mut(self.slot_bytes));
        // Skip datagrams without a source address, because we could not respond to them.
        slots.filter_map(|(&(from, length), slot)| Some((from?, &mut slot[..length])))
    }

    /// How many datagrams the kernel has reported as lost since the last call. It reports them with
    /// later datagrams, and only on Linux.
    pub fn take_overflows(&mut self) -> usize {
        std::mem::take(&mut self.kernel.overflows)
    }
}

/// Sends `count` datagrams in order, and skips those that the kernel rejects. `datagram` gives the
/// destination and bytes for an index. Returns how many datagrams and bytes were sent.
pub fn send<'a>(
    socket: &impl AsFd,
    count: usize,
    datagram: impl Fn(usize) -> (SocketAddr, &'a [u8]),
) -> (usize, usize) {
    send_from(socket, None, count, datagram)
}

/// Like [`send`], for a socket on a wildcard address. On Linux, each datagram leaves from the
/// address `from`, if that can reach its destination.
//= docs/protocol.md#wr-23
pub fn send_from<'a>(
    socket: &impl AsFd,
    from: Option<IpAddr>,
    count: usize,
    datagram: impl Fn(usize) -> (SocketAddr, &'a [u8]),
) -> (usize, usize) {
    let source = |index| from.filter(|from| serves(*from, datagram(index).0));
    let (mut next, mut sent, mut bytes) = (0, 0, 0);
    while next < count {
        // All datagrams of one system call share their source.
        let from = source(next);
        let end = (next..count).find(|index| source(*index) != from).unwrap_or(count);
        // If a datagram fails in mid-batch, the kernel only returns how many it sent before. The
        // next call starts with the failed one. If that call fails too, we skip the datagram.
        let taken =
            send_past_errors(|| send_some(socket.as_fd(), from, (next..end).map(&datagram))).unwrap_or(0);
        sent += taken;
        bytes += (next..next + taken).map(|index| datagram(index).1.len()).sum::<usize>();
        next += taken.max(1);
    }
    (sent, bytes)
}

#[cfg(test)]
mod tests;
