//! Detects crashes through the TCP port with the same number as the QUIC port. It carries no
//! messages.
//!
//! When a process dies, its kernel closes its TCP connections and refuses every new one. For QUIC
//! it only sends ICMP errors, which are rate-limited. So a member *watches* a peer by holding an
//! idle TCP connection to it. If a firewall blocks TCP, detection falls back to ICMP.
//!
//! Both ends authenticate with passwords derived from the keys of their QUIC connection (their
//! *link*): the watcher sends `hello`, and gets `welcome` back. A live process ends a confirmed
//! watch only with a third password, `goodbye`, or with a reset. So a bare FIN proves its death.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use gms_core::member::{MemberId, canonical};
use gms_core::transport::{DropReason, NoProof, Watch, WatchEnd, WatchReport};
use gms_net::fault::Fault;
use gms_net::source::SPARE_AFTER;
use gms_net::strangers::LEAD_QUIC;
use gms_net::watch::{self, Handshake};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::limits::SINGLE_USE_LASTS;
use crate::link::Link;
use crate::shared::Shared;
use crate::tcp_access::{Password, TcpAccess};

/// Maximum number of unauthenticated connections. The oldest is evicted, since a real member sends
/// its password within a round trip.
const UNAUTHENTICATED_MAX: usize = 256;
/// Idle time before a TCP keepalive probe.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
/// The first pause before a port that did not answer is tried again. Each failure doubles it.
const TRY_AGAIN_MIN: Duration = Duration::from_secs(1);
const TRY_AGAIN_MAX: Duration = Duration::from_mins(1);
/// The pause after a failed `accept`, to avoid spinning.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts TCP connections, and starts a task to authenticate each.
//= docs/protocol.md#wr-4
pub(crate) async fn accept(shared: Arc<Shared>, listener: TcpListener) {
    let mut unauthenticated: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        if unauthenticated.len() >= UNAUTHENTICATED_MAX
            && let Some(oldest) = unauthenticated.pop_front()
        {
            // Usually this task finished long ago, and aborting does nothing.
            oldest.abort();
        }
        unauthenticated.push_back(tokio::spawn(greet(Arc::clone(&shared), stream, peer)).abort_handle());
    }
}

/// Authenticates an incoming connection by its password, and then holds it open.
async fn greet(shared: Arc<Shared>, mut stream: TcpStream, peer: SocketAddr) {
    let asked = async {
        if stream.read_u8().await.ok()? != LEAD_QUIC {
            // The peer uses the plain UDP transport. Notify it that we use QUIC.
            let _ = stream.write_u8(LEAD_QUIC).await;
            return None;
        }
        let mut password = Password::default();
        stream.read_exact(&mut password).await.ok()?;
        Some(access(&shared, &password).await)
    };
    match timeout(shared.limits.first_words, asked).await {
        Ok(Some(access)) => drop(tokio::spawn(hold(shared, access, stream, peer))),
        // This is no error: liveness checks connect only to see whether the port is open.
        Ok(None) => {}
        Err(_) => {
            tracing::debug!(peer = %canonical(peer), "a stranger's TCP connection was cut");
            shared.counters.cut(DropReason::TooSlow);
        }
    }
}

/// Waits for the QUIC connection with this password. The last packet of its handshake may still be
/// on its way.
async fn access(shared: &Shared, password: &Password) -> Arc<TcpAccess> {
    loop {
        let mut linked = pin!(shared.linked.notified());
        // Register before checking, so that a new link in between is not missed.
        linked.as_mut().enable();
        if let Some(access) = shared.peers().tcp_access(password) {
            return access;
        }
        linked.await;
    }
}

/// Keeps a connection until the other side closes it or this process ends.
async fn hold(shared: Arc<Shared>, access: Arc<TcpAccess>, mut stream: TcpStream, peer: SocketAddr) {
    let Ok(_permit) = access.permits.try_acquire() else {
        shared.counters.cut(DropReason::TooManyConnections);
        return;
    };
    let _ = SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_IDLE));
    // Registered first, so that a goodbye in between is not missed.
    let goodbye = shared.shutdown.goodbye();
    if stream.write_all(&access.welcome).await.is_err() {
        return;
    }
    // Once the watch is confirmed, `_guard` resets the connection when this task ends. The reset
    // would discard a goodbye that Nagle's algorithm still holds back, so send without delay.
    let _ = stream.set_nodelay(true);
    let mut _guard = None;
    // The watcher names the member id that it expects, and we confirm it. A plain
    // `Transport::watch` skips this, so the first read lasts until the connection closes.
    let held = async {
        let mut question = Handshake::default();
        stream.read_exact(&mut question).await?;
        let answer;
        (answer, _guard) = shared.responder.answer(&SockRef::from(&stream), peer, &question);
        stream.write_all(&answer).await?;
        stream.read_u8().await
    };
    tokio::select! {
        _ = held => {}
        () = goodbye => {
            // If this is lost, the watcher rechecks this member.
            let _ = stream.write_all(&access.goodbye).await;
        }
    }
}

/// Opens an authenticated TCP connection to the peer of `link`. Returns `None` on any failure.
///
/// The peer's kernel accepts it at once, however busy the peer is. Its process then has `patience` to answer.
async fn connect(shared: &Shared, link: &Link, patience: Duration) -> Option<TcpStream> {
    let (access, mut answer) = (&link.tcp, Password::default());
    let hello = [&[LEAD_QUIC][..], &access.hello].concat();
    let mut stream = watch::connect_from(&shared.source, link.peer).and_then(TcpStream::from_std).ok()?;
    timeout(shared.limits.connect, stream.write_all(&hello)).await.ok()?.ok()?;
    timeout(patience, stream.read_exact(&mut answer)).await.ok()?.ok()?;
    if answer != access.welcome {
        return None;
    }
    access.set_open();
    Some(stream)
}

/// Returns whether the peer of `link` has answered over TCP, or does now.
async fn is_reachable(shared: &Shared, link: &Link) -> bool {
    link.tcp.is_open() || connect(shared, link, shared.limits.answered_handshake()).await.is_some()
}

/// Tests whether the peer of a new link is reachable over TCP, and retries until it is or the link
/// closes.
pub(crate) async fn test_reachability(shared: Arc<Shared>, link: Arc<Link>) {
    if is_reachable(&shared, &link).await || link.connection.close_reason().is_some() {
        return;
    }
    // A connection for a single frame comes from a port without TCP, and says nothing of a firewall.
    if !link.dialled && timeout(SINGLE_USE_LASTS * 2, link.connection.closed()).await.is_ok() {
        return;
    }
    shared.links_without_tcp.fetch_add(1, Ordering::Relaxed);
    if !shared.logged_missing_tcp.swap(true, Ordering::Relaxed) {
        tracing::info!(
            target: "gms::quic",
            peer = %link.peer,
            "no TCP connection to this port: open it, and crashes are noticed faster"
        );
    }
    // The peer may only have been busy.
    let retries = async {
        let mut pause = TRY_AGAIN_MIN;
        let acks_before = link.acks();
        sleep(pause).await;
        while !is_reachable(&shared, &link).await {
            // A peer that lives on without TCP has got a firewall, whose refusals must not count.
            if link.acks() > acks_before {
                shared.members.set_open_tcp(link.peer, false);
            }
            pause = (pause * 2).min(TRY_AGAIN_MAX);
            sleep(pause).await;
        }
    };
    tokio::select! {
        () = retries => {}
        _ = link.connection.closed() => {}
    }
    shared.links_without_tcp.fetch_sub(1, Ordering::Relaxed);
}

/// Holds a TCP connection to the peer of `link` until it closes. Never returns if the peer was
/// never reachable over TCP.
//= docs/protocol.md#fd-29
pub(crate) async fn watch(shared: Arc<Shared>, link: Arc<Link>) -> WatchEnd {
    let (access, peer) = (Arc::clone(&link.tcp), link.peer);
    let stream = connect(&shared, &link, shared.limits.connect).await;
    drop(link);
    let stream = match stream {
        Some(stream) => stream,
        // The port was reachable before, so this failure may be a crash. Connect again to find out.
        None if access.is_open() || shared.has_open_tcp(peer) => {
            return if fault(dial(&shared, peer).await).await == Fault::Refused {
                WatchEnd::Refused
            } else {
                WatchEnd::Broken
            };
        }
        None => pending().await,
    };
    ended(stream, access.goodbye).await.end
}

/// Opens a watch whose handshake confirms that the peer is `member`, so that its closing can prove
/// a death. Returns `None` if the connection or the exchange fails.
pub(crate) async fn open_watch(shared: &Shared, link: &Link, member: MemberId) -> Option<Watch<'static>> {
    let mut stream = connect(shared, link, shared.limits.connect).await?;
    stream.write_all(&watch::question(member)).await.ok()?;
    let mut answer = Handshake::default();
    timeout(shared.limits.connect, stream.read_exact(&mut answer)).await.ok()?.ok()?;
    let handshake = watch::check_answer(&SockRef::from(&stream), &answer);
    Some(Watch::new(handshake, ended(stream, link.tcp.goodbye)))
}

/// Waits for a watch to end, and reports whether that proves a death.
//= docs/protocol.md#fd-34
async fn ended(mut stream: TcpStream, goodbye: Password) -> WatchReport {
    // Only end of file without any data proves a death. Even a truncated goodbye comes from a
    // process that closed on purpose, so peek before reading.
    if matches!(stream.peek(&mut [0]).await, Ok(0)) {
        return watch::end_of_file(&SockRef::from(&stream));
    }
    let mut received = Password::default();
    let end = match stream.read_exact(&mut received).await {
        Ok(_) if received == goodbye => WatchEnd::Goodbye,
        _ => WatchEnd::Broken,
    };
    WatchReport::unproved(end, NoProof::Reset)
}

/// Connects to `to` for a liveness check, and waits until the connection is refused or closed.
//= docs/protocol.md#fd-21
//= docs/protocol.md#wr-32
pub(crate) async fn check(shared: &Shared, to: SocketAddr) -> Fault {
    // Linux repeats a lost SYN only after a second.
    let spare = async {
        sleep(SPARE_AFTER).await;
        match dial(shared, to).await {
            Err(error) if Fault::of(&error) != Fault::Refused => pending().await,
            answered => answered,
        }
    };
    // The other connection is closed, so a check counts only one refusal.
    let first_answer = tokio::select! {
        biased;
        dialled = dial(shared, to) => dialled,
        dialled = spare => dialled,
    };
    fault(first_answer).await
}

async fn dial(shared: &Shared, to: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::from_std(shared.source.connect(to)?)?;
    stream.writable().await?;
    stream.take_error()?.map_or(Ok(stream), Err)
}

/// Returns the refusal of a dial, or waits until its connection is closed.
async fn fault(dialled: io::Result<TcpStream>) -> Fault {
    match dialled {
        // The kernel also accepts for a paused process, and closes the connection if that process
        // dies.
        Ok(mut stream) => {
            let _ = stream.read_u8().await;
            Fault::Broken
        }
        Err(error) if Fault::of(&error) == Fault::Refused => Fault::Refused,
        // Other errors reveal nothing about the process, and QUIC may still get through.
        Err(_) => pending().await,
    }
}
