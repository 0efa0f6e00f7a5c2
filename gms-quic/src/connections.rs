//! Sends messages over *links*, the long-lived QUIC connections to peers, and dials those on
//! demand.
//!
//! Datagrams and frames (reliable messages) wait in [`Peers`] until their link is up. After a
//! membership change, both members of a pair want to send at once. So the one with the higher
//! address waits briefly for the other to dial.
//!
//! A busy peer is slow to shake hands, and starting over would make it busier. So a dial gives up
//! early only if the peer has not answered at all.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use gms_core::member::canonical;
use gms_core::transport::{DATAGRAM_BYTES_MAX, Incoming, Misfit, Outgoing, SendFailure};
use gms_core::{Timestamp, clock};
use quinn::{Connecting, Connection, ConnectionError, SendDatagramError};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::end::{self, LinkEnd};
use crate::limits::{BACKOFF_MIN, LARGE_DATAGRAMS_MAX, SLOW_HANDSHAKE};
use crate::link::Link;
use crate::mtu;
use crate::outbox::QueuedFrame;
use crate::peers::{Dial, Item, Offered, Peers};
use crate::shared::Shared;
use crate::streams;
use crate::tcp;
use crate::tls::Tls;
use crate::users;

/// Sends or queues all datagrams in `batch`. Returns `None` if the transport is closing.
//= docs/protocol.md#fd-6
pub(crate) fn send(shared: &Arc<Shared>, batch: &mut Vec<Outgoing>) -> Option<()> {
    if shared.shutdown.is_closing() {
        return None;
    }
    let now = clock::now();
    let mut peers = shared.peers();
    let (mut sent, mut bytes, mut unsent) = (0, 0, 0);
    for datagram in batch.drain(..) {
        let length = datagram.bytes.len();
        let (to, item) = (canonical(datagram.to), Item::Datagram(datagram.bytes));
        if length <= DATAGRAM_BYTES_MAX && offer(shared, &mut peers, now, to, item) {
            sent += 1;
            bytes += length;
        } else {
            unsent += 1;
        }
    }
    drop(peers);
    shared.counters.datagrams_sent.add(sent);
    shared.counters.datagram_bytes_sent.add(bytes);
    shared.counters.datagrams_unsent.add(unsent);
    Some(())
}

pub(crate) fn send_frame(shared: &Arc<Shared>, to: SocketAddr, frame: QueuedFrame) {
    if shared.shutdown.is_closing() {
        return frame.settle(Err(SendFailure::NotQueued));
    }
    offer(shared, &mut shared.peers(), clock::now(), to, Item::Frame(frame));
}

/// Queues a reply on the link that carried the request. `serial` is that link's id.
pub(crate) fn send_reply(shared: &Arc<Shared>, serial: u64, frame: QueuedFrame) {
    let link = shared.peers().by_serial(serial);
    match link {
        Some(link) => queue(shared, &link, frame),
        None => frame.settle(Err(SendFailure::Broken)),
    }
}

/// Waits for the link to `to`, and dials if needed. The caller is a *watcher*: it sends nothing,
/// and monitors the link to notice a crash of the peer.
pub(crate) async fn link_to(shared: &Arc<Shared>, to: SocketAddr) -> Result<Arc<Link>, SendFailure> {
    if shared.shutdown.is_closing() {
        return Err(SendFailure::NotQueued);
    }
    let (watcher, link) = oneshot::channel();
    offer(shared, &mut shared.peers(), clock::now(), to, Item::Watcher(watcher));
    link.await.unwrap_or(Err(SendFailure::NotQueued))
}

/// Sends `item` over the connection to `to`, or keeps it until there is one. Returns whether it was
/// taken. `peers` stays locked meanwhile, which keeps frames to one address in order.
fn offer(shared: &Arc<Shared>, peers: &mut Peers, now: Timestamp, to: SocketAddr, item: Item) -> bool {
    match peers.offer(now, to, item) {
        Offered::Linked(link, Item::Datagram(bytes)) => return send_datagram(shared, &link, bytes),
        Offered::Linked(link, Item::Frame(frame)) => queue(shared, &link, frame),
        // The caller may have stopped waiting.
        Offered::Linked(link, Item::Watcher(watcher)) => drop(watcher.send(Ok(link))),
        Offered::Waits => {}
        Offered::Dials(attempt) => {
            shared.runtime.spawn(dial(Arc::clone(shared), to, attempt));
        }
        Offered::Dropped => return false,
    }
    true
}

/// Sends a datagram in a packet or, if it is too large for one, on a stream of its own.
fn send_datagram(shared: &Arc<Shared>, link: &Arc<Link>, bytes: Bytes) -> bool {
    match link.connection.send_datagram(bytes.clone()) {
        Ok(()) => true,
        Err(SendDatagramError::ConnectionLost(_)) => false,
        Err(_) => {
            if shared.large_datagrams.fetch_add(1, Ordering::Relaxed) >= LARGE_DATAGRAMS_MAX {
                shared.large_datagrams.fetch_sub(1, Ordering::Relaxed);
                return false;
            }
            let (on_thread, link) = (Arc::clone(shared), Arc::clone(link));
            shared.runtime.spawn(async move {
                streams::write_datagram(link, bytes).await;
                on_thread.large_datagrams.fetch_sub(1, Ordering::Relaxed);
            });
            true
        }
    }
}

/// Adds a frame to the link's send queue, and starts the writer task for the first one.
pub(crate) fn queue(shared: &Arc<Shared>, link: &Arc<Link>, frame: QueuedFrame) {
    match link.outbox.push(frame, &shared.limits) {
        Ok(true) => drop(shared.runtime.spawn(streams::write(Arc::clone(shared), Arc::clone(link)))),
        Ok(false) => {}
        Err(frame) => frame.settle(Err(SendFailure::Broken)),
    }
}

/// Connects to `to` and serves the link until it ends. Does nothing if the peer connects first.
async fn dial(shared: Arc<Shared>, to: SocketAddr, attempt: Arc<Dial>) {
    if shared.own().is_some_and(|own| own > to) {
        let_peer_dial(&shared, to, &attempt).await;
    }
    if !shared.peers().is_dialling(to, &attempt) {
        return;
    }
    let (tls, started) = (shared.tls(), clock::now());
    let made = async {
        let connecting = shared.connect(to)?;
        tokio::select! {
            made = shake_hands(&shared, connecting, &attempt) => made.map_err(|error| {
                shared.mismatches.note_failure(&shared.counters, to, &error);
                end::dial_failure(&error)
            }),
            () = attempt.refused.notified() => Err(SendFailure::Refused),
            never = explain_slow_handshake(&shared, to) => never,
        }
    };
    match made.await {
        Ok(connection) => {
            let link = Link::new(shared.new_serial(), to, connection, true, Arc::default());
            serve(&shared, Arc::new(link), tls, started).await;
        }
        Err(failure) => {
            tracing::trace!(%to, %failure, "no connection was made");
            let lost = shared.peers().dial_failed(started, to, &attempt).fail(failure);
            shared.counters.datagrams_unsent.add(lost);
            // A datagram has no result of its own. A member whose certificate is no longer trusted
            // would take its seeds for silent.
            if let (SendFailure::Misfit(misfit), 1..) = (failure, lost) {
                notify_mismatch(&shared, to, misfit);
            }
        }
    }
}

/// Waits briefly for the peer to dial, and longer while its handshake is under way.
async fn let_peer_dial(shared: &Shared, to: SocketAddr, attempt: &Dial) {
    // Anyone can start a handshake from a forged address, so that wait has a limit too.
    let (mut pause, since) = (shared.limits.dial_wait, clock::now());
    while timeout(pause, attempt.hurry.notified()).await.is_err()
        && shared.peers().accepting.values().any(|from| *from == to)
        && clock::now().since(since) < shared.limits.connect
    {
        pause = pause.max(BACKOFF_MIN);
    }
}

/// Completes an outgoing handshake.
//= docs/protocol.md#wr-6
pub(crate) async fn shake_hands(
    shared: &Shared,
    mut connecting: Connecting,
    attempt: &Dial,
) -> Result<Connection, ConnectionError> {
    // QUIC doubles its pause after each lost packet, so still longer attempts would prolong an outage.
    let patience = shared.limits.connect.saturating_mul(if attempt.is_retry { 2 } else { 1 });
    tokio::select! {
        biased;
        answered = async { connecting.handshake_data().await.map(drop) } => answered?,
        // The peer can't be using a connection whose answer we have not read.
        () = attempt.overtaken.notified() => return Err(ConnectionError::LocallyClosed),
        () = sleep(patience) => return Err(ConnectionError::TimedOut),
    }
    let let_in = async {
        let connection = connecting.await?;
        users::check(shared, &connection)?;
        // Our handshake ends before the server has checked us, so wait for its confirmation.
        streams::wait_for_welcome(&connection).await?;
        Ok(connection)
    };
    timeout(shared.limits.answered_handshake(), let_in).await.unwrap_or(Err(ConnectionError::TimedOut))
}

/// Tests the path to `to` once a handshake has taken long. Never returns.
async fn explain_slow_handshake<T>(shared: &Shared, to: SocketAddr) -> T {
    sleep(SLOW_HANDSHAKE).await;
    if mtu::is_too_small(shared.source.towards(to), to).await {
        shared.mismatches.warn(to, &format!("it {}", Misfit::Mtu), None);
        notify_mismatch(shared, to, Misfit::Mtu);
    }
    pending().await
}

/// Tells the protocol why the peer at `at` can't be reached, for its status and errors.
fn notify_mismatch(shared: &Shared, at: SocketAddr, misfit: Misfit) {
    if shared.inbox.room().datagrams > 0 {
        shared.inbox.deliver(&mut vec![Incoming::Misfit { at, misfit }], false);
    }
}

/// Serves a connection until it closes. Its handshake began at `started`, with the configuration `tls`.
pub(crate) async fn serve(shared: &Arc<Shared>, link: Arc<Link>, tls: Arc<Tls>, started: Timestamp) {
    register(shared, &link, started);
    // A certificate reload rechecks only registered links. If one ran during the handshake, it
    // missed this link, so recheck the link now.
    shared.review(&link, &tls);
    // Find out whether the peer's TCP port is reachable, because TCP reveals a crash sooner.
    tokio::spawn(tcp::test_reachability(Arc::clone(shared), Arc::clone(&link)));
    let error = streams::read(shared, &link).await;
    tracing::trace!(peer = %link.peer, %error, "a connection ended");
    unregister(shared, &link);
    link.set_end(LinkEnd::of(&error));
}

/// Adds a new connection, and sends what waited for it.
fn register(shared: &Arc<Shared>, link: &Arc<Link>, started: Timestamp) {
    // Hold the lock until the waiting messages are queued, so that newer ones can't overtake them.
    let mut peers = shared.peers();
    remember_tcp(shared, &peers, link.peer);
    // If both sides dialled at once, `used` may be the other link to this peer.
    let (waiting, used) = peers.link(started, link, shared.limits.connect);
    for bytes in waiting.datagrams {
        send_datagram(shared, &used, bytes);
    }
    for frame in waiting.frames {
        queue(shared, &used, frame);
    }
    drop(peers);
    shared.mismatches.forget(link.peer);
    shared.linked.notify_waiters();
    for watcher in waiting.watchers {
        // The caller may have stopped waiting.
        let _ = watcher.send(Ok(Arc::clone(&used)));
    }
}

/// Keeps what the active link to `peer` has found out about TCP, before another link takes its place.
fn remember_tcp(shared: &Shared, peers: &Peers, peer: SocketAddr) {
    if peers.active(peer).is_some_and(|link| link.tcp.is_open() && !link.is_in_doubt()) {
        shared.members.set_open_tcp(peer, true);
    }
}

/// Removes a closed connection. Its unwritten frames get one retry on another.
fn unregister(shared: &Arc<Shared>, link: &Link) {
    let mut peers = shared.peers();
    remember_tcp(shared, &peers, link.peer);
    peers.unlink(link);
    for mut frame in link.outbox.close() {
        if frame.may_retry && !shared.shutdown.is_closing() {
            frame.may_retry = false;
            offer(shared, &mut peers, clock::now(), link.peer, Item::Frame(frame));
        } else {
            frame.settle(Err(SendFailure::Broken));
        }
    }
}
