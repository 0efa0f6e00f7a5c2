//! Reads and writes messages on a *link*, the long-lived QUIC connection to a peer.
//!
//! Datagrams travel as QUIC datagrams, or on their own stream if they don't fit a packet. *Frames*
//! are reliable, length-prefixed messages, and share one unidirectional stream per direction. A
//! stream's first byte states its purpose. If a frame times out half written, the writer resets
//! that stream and opens another, so the link survives.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use gms_core::transport::{
    DATAGRAM_BYTES_MAX, DropReason, FRAME_BYTES_MAX, Incoming, ReplyHandle, SendFailure,
};
use gms_core::{Timestamp, clock};
use gms_net::frames::Assembler;
use quinn::{Connection, ConnectionError, ReadError, RecvStream, SendStream, VarInt, WriteError};
use tokio::time::timeout;

use crate::charge::BufferCharge;
use crate::close_code::CloseCode;
use crate::limits::{CONNECTION_WINDOW, RETIRED_FOR};
use crate::link::Link;
use crate::outbox::QueuedFrame;
use crate::shared::Shared;

/// First byte of a stream that carries frames.
const LEAD_FRAMES: u8 = b'F';
/// The only byte of the stream with which the server confirms that it has accepted the client.
const LEAD_WELCOME: u8 = b'H';
/// First byte of a stream that carries one datagram, which is too large for a packet.
const LEAD_DATAGRAM: u8 = b'D';
/// Maximum number of datagrams that are delivered in one batch.
const DATAGRAMS_PER_BATCH: usize = 64;
/// Maximum size of one read from a stream.
const READ_BYTES: usize = 64 << 10;

/// Notifies the client that it was accepted.
pub(crate) async fn send_welcome(connection: &Connection) {
    // If this fails, the connection is over, and reading from it says why.
    if let Ok(mut stream) = connection.open_uni().await {
        let _ = stream.write_all(&[LEAD_WELCOME]).await;
        let _ = stream.finish();
    }
}

/// Waits until the server has accepted us. In TLS 1.3 the client finishes before the server has
/// checked its certificate, so anything sent earlier might never be read.
pub(crate) async fn wait_for_welcome(connection: &Connection) -> Result<(), ConnectionError> {
    let mut stream = connection.accept_uni().await?;
    let mut said = [0];
    let is_welcome = stream.read_exact(&mut said).await.is_ok() && said[0] == LEAD_WELCOME;
    if is_welcome {
        return Ok(());
    }
    connection.close(CloseCode::Cut.code(), b"no welcome");
    Err(connection.close_reason().unwrap_or(ConnectionError::Reset))
}

/// Reads until the connection ends, and returns why it did.
pub(crate) async fn read(shared: &Arc<Shared>, link: &Arc<Link>) -> ConnectionError {
    let mut is_retired = false;
    loop {
        tokio::select! {
            datagram = link.connection.read_datagram() => match datagram {
                Ok(first) => {
                    prove(shared, link);
                    let mut datagrams = vec![first];
                    let lost = more_datagrams(link, &mut datagrams).await;
                    deliver_datagrams(shared, link, datagrams);
                    if let Some(error) = lost {
                        return error;
                    }
                }
                Err(error) => return error,
            },
            stream = link.connection.accept_uni() => match stream {
                Ok(stream) => {
                    tokio::spawn(read_stream(Arc::clone(shared), Arc::clone(link), stream));
                }
                Err(error) => {
                    // The peer's last datagrams may have come together with its close.
                    while let Ok(datagram) = link.connection.read_datagram().await {
                        deliver_datagrams(shared, link, vec![datagram]);
                    }
                    return error;
                }
            },
            // Another link to the same peer has replaced this one.
            () = link.retired.notified(), if !is_retired => {
                is_retired = true;
                let (shared, link) = (Arc::clone(shared), Arc::clone(link));
                tokio::spawn(async move { close_retired(&shared, &link).await });
            }
            // Admission control evicts this link to make room for a new connection.
            () = link.cut.notified() => {
                shared.counters.cut(DropReason::TooManyConnections);
                link.connection.close(CloseCode::Cut.code(), b"");
            }
        }
    }
}

/// Records that the peer has delivered a whole message. That protects the link from eviction, and
/// opens its full receive window.
fn prove(shared: &Shared, link: &Link) {
    if !link.proven.swap(true, Ordering::Relaxed) {
        shared.gate().prove(link.peer.ip(), link.serial);
        link.connection.set_receive_window(VarInt::from_u32(CONNECTION_WINDOW));
    }
}

/// Collects the datagrams that are already waiting. Waking the protocol for each would cost more
/// than the datagram itself.
async fn more_datagrams(link: &Link, into: &mut Vec<Bytes>) -> Option<ConnectionError> {
    while into.len() < DATAGRAMS_PER_BATCH {
        let mut next = pin!(link.connection.read_datagram());
        match poll_fn(|cx| Poll::Ready(next.as_mut().poll(cx))).await {
            Poll::Ready(Ok(bytes)) => into.push(bytes),
            Poll::Ready(Err(error)) => return Some(error),
            Poll::Pending => break,
        }
    }
    None
}

/// Closes a replaced link after a grace period for messages in flight. Only the side that dialled
/// does this, or one that has renewed its certificate.
pub(crate) async fn close_retired(shared: &Shared, link: &Link) {
    tokio::time::sleep(RETIRED_FOR).await;
    if !shared.peers().is_in_use(link) {
        link.connection.close(CloseCode::Replaced.code(), b"");
    }
}

//= docs/protocol.md#fd-1
fn deliver_datagrams(shared: &Shared, link: &Link, datagrams: Vec<Bytes>) {
    let received_at = clock::now();
    shared.counters.datagrams_received.add(datagrams.len());
    shared.counters.datagram_bytes_received.add(datagrams.iter().map(Bytes::len).sum());
    let room = shared.inbox.room().datagrams;
    let arrived = datagrams.len();
    let fitting = datagrams.into_iter().filter(|bytes| bytes.len() <= DATAGRAM_BYTES_MAX).take(room);
    let mut fitting: Vec<Incoming> = fitting
        // Copy, because quinn's slice keeps the whole packet alive, or many packets with receive
        // offload.
        .map(|bytes| Bytes::copy_from_slice(&bytes))
        .map(|bytes| Incoming::Datagram { from: link.peer, received_at, bytes })
        .collect();
    shared.counters.datagrams_dropped.add(arrived - fitting.len());
    (fitting.len()..arrived).for_each(|_| shared.counters.dropped.add(DropReason::Backlog));
    shared.inbox.deliver(&mut fitting, false);
}

async fn read_stream(shared: Arc<Shared>, link: Arc<Link>, mut stream: RecvStream) {
    let mut lead = [0];
    let first = timeout(shared.limits.half_frame, stream.read_exact(&mut lead)).await;
    match (first, lead[0]) {
        (Ok(Ok(())), LEAD_FRAMES) => read_frames(&shared, &link, stream).await,
        (Ok(Ok(())), LEAD_DATAGRAM) => {
            let whole = timeout(shared.limits.half_frame, stream.read_to_end(DATAGRAM_BYTES_MAX)).await;
            match whole {
                Ok(Ok(bytes)) => deliver_datagrams(&shared, &link, vec![bytes.into()]),
                _ => shared.counters.datagrams_dropped.add(1),
            }
        }
        (Ok(Ok(())), _) => cut(&shared, &link, DropReason::Malformed),
        // The stream ended or timed out before its first byte.
        _ => {}
    }
}

/// Closes the link to a peer that is too slow or violates the protocol.
fn cut(shared: &Shared, link: &Link, reason: DropReason) {
    shared.counters.frames_dropped.add(1);
    shared.counters.cut(reason);
    link.connection.close(CloseCode::Cut.code(), reason.name().as_bytes());
}

/// Reads frames until the stream ends; a part of one is never delivered.
//= docs/protocol.md#wr-1
async fn read_frames(shared: &Shared, link: &Arc<Link>, mut stream: RecvStream) {
    // Counts this stream's buffered bytes against the memory limit of the whole transport.
    let mut charge = BufferCharge::new(shared, link);
    let mut reader = Assembler::new(FRAME_BYTES_MAX);
    let mut begun_at: Option<Timestamp> = None;
    loop {
        loop {
            match reader.next_frame() {
                Ok(Some(bytes)) => {
                    begun_at = None;
                    prove(shared, link);
                    shared.counters.frames_received.add(1);
                    let (from, reply) = (link.peer, ReplyHandle(link.serial));
                    charge.set(bytes.len() + reader.len());
                    shared.room_for_frame().await;
                    let received_at = clock::now();
                    let frame = Incoming::Frame { from, reply, received_at, bytes };
                    shared.inbox.deliver(&mut vec![frame], false);
                }
                Ok(None) => break,
                Err(_) => return cut(shared, link, DropReason::Malformed),
            }
        }
        charge.set(reader.len());
        // A stream may idle between frames, but a begun frame must complete within `half_frame`.
        let waits_for = match reader.is_empty() {
            true => Duration::MAX,
            false => {
                let begun = *begun_at.get_or_insert_with(clock::now);
                (begun + shared.limits.half_frame).since(clock::now())
            }
        };
        let chunk = match timeout(waits_for, stream.read_chunk(READ_BYTES, true)).await {
            Ok(Ok(Some(chunk))) => chunk,
            Ok(Ok(None) | Err(ReadError::Reset(_) | ReadError::ConnectionLost(_))) => {
                if !reader.is_empty() {
                    shared.counters.frames_dropped.add(1);
                }
                return;
            }
            Ok(Err(_)) => return cut(shared, link, DropReason::Malformed),
            Err(_) => return cut(shared, link, DropReason::TooSlow),
        };
        reader.extend(&chunk.bytes);
    }
}

/// Writes frames until the connection closes. A partly written frame then fails.
pub(crate) async fn write(shared: Arc<Shared>, link: Arc<Link>) {
    let mut stream = None;
    loop {
        let frame = tokio::select! {
            frame = link.outbox.next() => frame,
            _ = link.connection.closed() => return,
        };
        let time_left = frame.deadline.since(clock::now());
        let written = timeout(time_left, write_frame(&link, &mut stream, &frame)).await;
        match written {
            Ok(Ok(())) => {
                shared.counters.frames_sent.add(1);
                frame.settle(Ok(()));
            }
            Ok(Err(_)) if link.connection.close_reason().is_none() => {
                // The peer stopped this stream, so the next frame opens a new one.
                stream = None;
                frame.settle(Err(SendFailure::Broken));
            }
            Ok(Err(_)) => return frame.settle(Err(SendFailure::Broken)),
            Err(_) => {
                // Reset the stream, so that the peer discards the partial frame.
                if let Some(mut begun) = stream.take() {
                    shared.counters.connections_cut.add(1);
                    let _ = begun.reset(VarInt::from_u32(0));
                }
                frame.settle(Err(SendFailure::TimedOut));
            }
        }
    }
}

async fn write_frame(
    link: &Link,
    stream: &mut Option<SendStream>,
    frame: &QueuedFrame,
) -> Result<(), WriteError> {
    if stream.is_none() {
        let mut fresh = link.connection.open_uni().await?;
        // The stream needs no lower priority, because datagrams never wait for it.
        fresh.write_all(&[LEAD_FRAMES]).await?;
        *stream = Some(fresh);
    }
    let Some(stream) = stream else { return Ok(()) };
    stream.write_all(&frame.header).await?;
    stream.write_chunk(frame.bytes.clone()).await
}

/// Sends an empty stream, which the peer acknowledges and ignores. quinn offers no bare ping.
pub(crate) async fn write_nothing(link: Arc<Link>) {
    // If this fails, the connection is over.
    if let Ok(mut stream) = link.connection.open_uni().await {
        let _ = stream.finish();
    }
}

/// Sends a datagram that is too large for a packet over a stream of its own.
pub(crate) async fn write_datagram(link: Arc<Link>, bytes: Bytes) {
    let written = async {
        let mut stream = link.connection.open_uni().await?;
        stream.write_all(&[LEAD_DATAGRAM]).await?;
        stream.write_chunk(bytes).await?;
        Ok::<_, WriteError>(stream.finish())
    };
    if let Err(error) = written.await {
        tracing::trace!(%error, "a large datagram was lost");
    }
}
