//! Tests that a dial does not wait for Linux to repeat a lost SYN. A listener with a full queue drops it.

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::transport::{Destination, ProbeReply, Transport, WatchEnd};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

use crate::support::*;

/// Linux sends its second SYN after a second.
const BEFORE_LINUX: Duration = Duration::from_millis(900);

/// Returns a listener, its address, and the connection that fills its queue.
async fn full_listener() -> (TcpListener, SocketAddr, TcpStream) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let at = listener.local_addr().unwrap();
    (listener, at, TcpStream::connect(at).await.unwrap())
}

/// Closes the listener after it has dropped the first SYN. Nothing signals that drop.
async fn close_soon(listener: TcpListener) {
    sleep(SHORT).await;
    drop(listener);
}

//= docs/protocol.md#wr-32
#[gms_lab::test]
async fn a_probe_is_refused_in_time() {
    let transport = open().await;
    let (listener, at, _filler) = full_listener().await;
    let (reply, ()) = tokio::join!(transport.probe(at, "who?".into(), BEFORE_LINUX), close_soon(listener));
    assert_eq!(reply, ProbeReply::Refused);
}

//= docs/protocol.md#wr-32
#[gms_lab::test]
async fn a_watch_is_refused_in_time() {
    let transport = open().await;
    let (listener, at, _filler) = full_listener().await;
    let (end, ()) = tokio::join!(timeout(BEFORE_LINUX, transport.watch(at)), close_soon(listener));
    assert_eq!(end, Ok(WatchEnd::Refused));
}

//= docs/protocol.md#wr-32
#[gms_lab::test]
async fn a_frame_arrives_in_time_and_once() {
    let transport = open().await;
    let (listener, at, _filler) = full_listener().await;
    let make_room = async {
        sleep(SHORT).await;
        accept(&listener).await
    };
    let sending = transport.send_frame(Destination::Address(at), "view".into(), BEFORE_LINUX);
    assert_eq!(tokio::join!(sending, make_room).0, Ok(()));
    let mut stream = accept(&listener).await;
    assert_eq!(read_exact(&mut stream, 9).await, b"F\0\0\0\x04view");
    assert!(timeout(BEFORE_LINUX * 2, listener.accept()).await.is_err(), "the first socket still dials");
}
