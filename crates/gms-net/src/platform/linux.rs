//! Linux's socket calls: above all, batches of datagrams and the count of receive buffer overflows.
//!
//! It uses two crates, because only nix has `recvmmsg` and can name a source address, and only
//! rustix has a `sendmmsg` that needs no headers on the heap.

use std::cell::RefCell;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::sync::atomic::{AtomicU64, Ordering};

use arrayvec::ArrayVec;
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg, setsockopt,
    sockopt,
};
use rustix::net::addr::SocketAddrArg as _;
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, sendmmsg};
use socket2::Socket;

use super::BATCH;
use crate::error_queue::socket_addr;

thread_local! {
    /// Cached `recvmmsg` headers, and the id of the receiver that last used them. They are
    /// thread-local because a receiver must be `Send`, and they are not.
    ///
    /// The kernel shrinks a header's room for the address and for control messages to what it
    /// wrote, and nix does not restore that. So headers fit only the socket that has used them.
    static HEADERS: RefCell<Option<(u64, MultiHeaders<SockaddrStorage>)>> = const { RefCell::new(None) };

    /// Cached `sendmmsg` headers with room for an IPv4 source, and others for an IPv6 source. The
    /// kernel parses all of that room, so it must fit exactly.
    static SOURCE_HEADERS: RefCell<[MultiHeaders<SockaddrStorage>; 2]> = RefCell::new(
        [nix::cmsg_space!(in_pktinfo), nix::cmsg_space!(in6_pktinfo)]
            .map(|room| MultiHeaders::preallocate(BATCH, Some(room))),
    );
}

/// Reads datagrams together with the count of those that did not fit into the receive buffer
/// (`SO_RXQ_OVFL`).
#[derive(Debug)]
pub(crate) struct Receiver {
    id: u64,
    /// The last value of the kernel's drop counter, which wraps around.
    seen: u32,
    /// Drops that the caller has not collected yet.
    pub(crate) overflows: usize,
}

impl Receiver {
    pub(crate) fn new(socket: BorrowedFd<'_>) -> Self {
        static IDS: AtomicU64 = AtomicU64::new(0);
        if let Err(error) = setsockopt(&socket, sockopt::RxqOvfl, &1) {
            tracing::debug!(%error, "the kernel does not tell how many datagrams it drops");
        }
        Self { id: IDS.fetch_add(1, Ordering::Relaxed), seen: 0, overflows: 0 }
    }

    /// Reads a datagram into each slot while there are any, and appends their sources and lengths
    /// to `arrived`. Returns whether more may be waiting.
    pub(crate) fn read<'a>(
        &mut self,
        socket: BorrowedFd<'_>,
        slots: impl Iterator<Item = &'a mut [u8]>,
        arrived: &mut Vec<(Option<SocketAddr>, usize)>,
    ) -> io::Result<bool> {
        HEADERS.with_borrow_mut(|kept| {
            kept.take_if(|(id, _)| *id != self.id);
            let (_, headers) = kept.get_or_insert_with(|| {
                (self.id, MultiHeaders::preallocate(BATCH, Some(nix::cmsg_space!(u32))))
            });
            let mut slots = slots.map(IoSliceMut::new);
            let mut slices: [_; BATCH] = std::array::from_fn(|_| [slots.next().expect("each has a slot")]);
            let mut lacks_room = false;
            for message in recvmmsg(socket.as_raw_fd(), headers, &mut slices, MsgFlags::empty(), None)? {
                arrived.push((message.address.and_then(socket_addr), message.bytes));
                match message.cmsgs() {
                    Ok(controls) => controls.for_each(|control| self.count(&control)),
                    Err(_) => lacks_room = true,
                }
            }
            // A control message did not fit into the shrunken headers, so allocate new ones. This
            // happens once: the kernel attaches the counter to every datagram after the first drop.
            // The counter is cumulative, so the next datagram makes up for the missed value.
            if lacks_room {
                *kept = None;
            }
            // A short batch means that the socket is empty, or that an ICMP error interrupted the
            // call. That error raises a new event, so the caller can wait in both cases.
            Ok(arrived.len() == BATCH)
        })
    }

    fn count(&mut self, control: &ControlMessageOwned) {
        // Two processors can queue their datagrams out of order, so the count may step back.
        if let ControlMessageOwned::RxqOvfl(count) = *control
            && let Ok(more) = usize::try_from(count.wrapping_sub(self.seen).cast_signed())
        {
            self.overflows += more;
            self.seen = count;
        }
    }
}

/// Makes one system call, and returns how many datagrams it took.
pub(crate) fn send_some<'a>(
    socket: BorrowedFd<'_>,
    from: Option<IpAddr>,
    datagrams: impl ExactSizeIterator<Item = (SocketAddr, &'a [u8])>,
) -> io::Result<usize> {
    match from {
        Some(from) => send_from(socket, from, datagrams),
        None if datagrams.len() > 1 => send(socket, datagrams),
        // For a single datagram, `sendto` is cheaper than building `sendmmsg` headers.
        None => super::send_first(socket, datagrams),
    }
}

/// Sends up to a batch of datagrams, and returns how many the kernel took.
#[inline(never)] // A single datagram would pay for the pages of this stack frame.
fn send<'a>(
    socket: BorrowedFd<'_>,
    datagrams: impl Iterator<Item = (SocketAddr, &'a [u8])>,
) -> io::Result<usize> {
    let mut parts = ArrayVec::<_, BATCH>::new();
    let mut headers = ArrayVec::<_, BATCH>::new();
    for (to, bytes) in datagrams.take(BATCH) {
        parts.push((to.as_any(), [IoSlice::new(bytes)], SendAncillaryBuffer::default()));
    }
    for (to, bytes, control) in &mut parts {
        headers.push(MMsgHdr::new_with_addr(to, bytes, control));
    }
    Ok(sendmmsg(socket, &mut headers, SendFlags::empty())?)
}

/// Like [`send`], from the local address `from` (`IP_PKTINFO`).
#[inline(never)]
fn send_from<'a>(
    socket: BorrowedFd<'_>,
    from: IpAddr,
    datagrams: impl Iterator<Item = (SocketAddr, &'a [u8])>,
) -> io::Result<usize> {
    let (mut addresses, mut slices) = (ArrayVec::<_, BATCH>::new(), ArrayVec::<_, BATCH>::new());
    for (to, bytes) in datagrams.take(BATCH) {
        addresses.push(Some(SockaddrStorage::from(to)));
        slices.push([IoSlice::new(bytes)]);
    }
    let (v4, v6);
    // Interface 0 leaves the route to the kernel.
    let source = match from {
        IpAddr::V4(ip) => {
            let ipi_spec_dst = in_addr { s_addr: ip.to_bits().to_be() };
            v4 = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: in_addr { s_addr: 0 } };
            ControlMessage::Ipv4PacketInfo(&v4)
        }
        IpAddr::V6(ip) => {
            v6 = in6_pktinfo { ipi6_ifindex: 0, ipi6_addr: in6_addr { s6_addr: ip.octets() } };
            ControlMessage::Ipv6PacketInfo(&v6)
        }
    };
    SOURCE_HEADERS.with_borrow_mut(|headers| {
        let (fd, headers) = (socket.as_raw_fd(), &mut headers[usize::from(from.is_ipv6())]);
        Ok(nix::sys::socket::sendmmsg(fd, headers, &slices, &addresses, [source], MsgFlags::empty())?.count())
    })
}

/// Lets `connect` pick the port of a socket that binds to port 0.
pub(crate) fn defer_port(socket: &Socket) {
    let _ = setsockopt(socket, sockopt::IpBindAddressNoPort, &true);
}

/// Resets a connection, even if copies of the socket are open.
pub(crate) fn disconnect(socket: &Socket) {
    let _ = rustix::net::connect_unspec(socket);
}
