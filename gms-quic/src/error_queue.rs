//! Reads ICMP "port unreachable" errors from the endpoint's UDP socket (Linux only).
//!
//! quinn ignores them, but they are an early hint that a peer has crashed. Each one fails a pending
//! connection attempt to that address, and is reported to the failure detector. It may also hush
//! the address (`members.rs`).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use gms_core::clock;
use gms_core::member::canonical;
use gms_core::transport::Incoming;
use gms_net::error_queue::ErrorReader;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use crate::shared::Shared;

/// Errors read before yielding to other tasks. Losing 128 members at once takes two batches.
const ERRORS_PER_BATCH: usize = 64;

/// Reads the queue for as long as the transport is open.
//= docs/protocol.md#fd-30
pub(crate) async fn read(shared: Arc<Shared>, io: Arc<UdpSocket>) {
    let is_v6 = io.local_addr().is_ok_and(|addr| addr.is_ipv6());
    let mut reader = ErrorReader::new(&*io, is_v6);
    let note_absent = |host| shared.rations.note_absent(clock::now(), host);
    while io.ready(Interest::ERROR).await.is_ok() {
        for _ in 0..ERRORS_PER_BATCH {
            match io.try_io(Interest::ERROR, || reader.read_with(&*io, note_absent)) {
                Ok(Some(to)) => report(&shared, canonical(to)),
                Ok(None) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break,
            }
        }
        tokio::task::yield_now().await;
    }
}

/// Reports that the port at `to` is closed.
pub(crate) fn report(shared: &Shared, to: SocketAddr) {
    shared.note_closed_port(to);
    shared.peers().refuse(to);
    if shared.inbox.room().datagrams > 0 {
        shared.inbox.deliver(&mut vec![Incoming::Unreachable { to }], false);
    }
}
