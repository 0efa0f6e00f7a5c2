//! The yardstick of the throughput benchmark: a plain UDP socket that returns each datagram.
//!
//! It decrypts, decodes and records nothing. So its rate shows what this machine charges for system
//! calls and wake-ups. It is no upper limit, because it makes two calls for each datagram, where a
//! member handles them in batches.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use gms_udp::UdpTransport;
use socket2::SockRef;

use super::ANY_PORT;
use crate::harness::{Binding, nanos, now, process_cpu};
use crate::measurements::limits::Rate;

/// Holds a heartbeat from each of a thousand peers.
const RECEIVE_BUFFER: usize = 4 << 20;
/// How often a loop without datagrams checks whether it is done.
const TICK: Duration = Duration::from_millis(50);
const PATIENCE: Duration = Duration::from_secs(30);

/// Opens a peer's transport. It has no key, so that it accepts its own datagrams.
pub(super) fn bind_peer(addr: SocketAddr) -> Binding {
    Box::pin(async move { Ok(Box::new(UdpTransport::builder().insecure(true).bind_addr(addr).await?) as _) })
}

/// Opens the measured socket.
pub(super) fn bind() -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(ANY_PORT)?;
    socket.set_read_timeout(Some(TICK))?;
    // A smaller buffer only loses some heartbeats, as it does for a member.
    let _ = SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER);
    Ok(socket)
}

/// Warms up, and then takes `count` samples of this length.
pub(super) fn rates(socket: &UdpSocket, count: usize, each: Duration) -> io::Result<Vec<Rate>> {
    sample(socket, 2 * each)?;
    (0..count).map(|_| sample(socket, each)).collect()
}

fn sample(socket: &UdpSocket, time: Duration) -> io::Result<Rate> {
    let begun = now();
    let cpu = process_cpu();
    let count = echo_until(socket, |count| count > 0 && now() >= begun + nanos(time))?;
    Ok(Rate::of_nanos(count, now() - begun, process_cpu() - cpu))
}

/// Sends datagrams back until `is_done`, which gets their number. Returns that number.
pub(super) fn echo_until(socket: &UdpSocket, is_done: impl Fn(u64) -> bool) -> io::Result<u64> {
    let deadline = now() + nanos(PATIENCE);
    let mut bytes = [0; 1500];
    let mut count = 0;
    while !is_done(count) {
        match socket.recv_from(&mut bytes) {
            Ok((length, peer)) => {
                socket.send_to(&bytes[..length], peer)?;
                count += 1;
            }
            Err(error) if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                return Err(error);
            }
            Err(_) if now() > deadline => {
                return Err(io::Error::other(format!("the bare loop got only {count} heartbeats")));
            }
            Err(_) => {}
        }
    }
    Ok(count)
}
