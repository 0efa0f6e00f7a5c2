//! What the tests of the transport share: generous deadlines, raw peers, and waiting for arrivals.
// Each test binary uses a part, and clippy knows this file for no test.
#![allow(dead_code, unreachable_pub, unused_imports, reason = "each test file uses a part of this")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::net::SocketAddr;
use std::time::Duration;

pub use gms_conformance::shared::*;
pub use gms_conformance::tools::{LONG, addr, bytes, datagram, in_time, receive, receive_one, to, until};
use gms_core::transport::Transport;
use gms_udp::{Key, KeyRing, Limits, UdpTransport};
use tokio::io::{AsyncReadExt, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Time that a test wants to see pass.
pub const SHORT: Duration = Duration::from_millis(100);

pub async fn open() -> UdpTransport {
    UdpTransport::bind("127.0.0.1:0").await.unwrap()
}

pub async fn open_with(change: impl FnOnce(&mut Limits)) -> UdpTransport {
    let mut limits = Limits::default();
    change(&mut limits);
    UdpTransport::builder().limits(limits).bind("127.0.0.1:0").await.unwrap()
}

pub fn new_key() -> KeyRing {
    KeyRing::from(Key::generate().unwrap().parse::<Key>().unwrap())
}

pub async fn open_keyed(keys: &KeyRing) -> UdpTransport {
    UdpTransport::builder().keys(keys.clone()).bind("127.0.0.1:0").await.unwrap()
}

/// A raw connection to `transport`, on which `words` were sent.
pub async fn connect(transport: &impl Transport, words: &[u8]) -> TcpStream {
    let mut raw = TcpStream::connect(addr(transport)).await.unwrap();
    raw.write_all(words).await.unwrap();
    raw
}

/// `transport` must close a connection that says `words`, without an answer.
pub async fn is_cut_after(transport: &impl Transport, words: &[u8]) {
    assert_eq!(read_to_end(&mut connect(transport, words).await).await, b"", "{words:?}");
}

pub fn framed(frame: &[u8]) -> Vec<u8> {
    [&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame].concat()
}

/// A listener that the test serves by hand.
pub async fn raw_listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    (listener, addr)
}

pub async fn accept(listener: &TcpListener) -> TcpStream {
    in_time(listener.accept()).await.unwrap().0
}

/// Waits until the other side has closed; what it sent before is returned. A reset counts as closed.
pub async fn read_to_end(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = in_time(stream.read_to_end(&mut bytes)).await;
    bytes
}

pub async fn read_exact(stream: &mut TcpStream, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    in_time(stream.read_exact(&mut bytes)).await.unwrap();
    bytes
}

/// Shows that a transport still does everything: datagrams, frames, checks.
pub async fn works(transport: &impl Transport) {
    works_with(&open().await, transport).await;
}
