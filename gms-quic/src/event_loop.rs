//! Starts and stops the transport's thread.
//!
//! It runs quinn and the transport's background tasks on a private tokio runtime, so a busy
//! application can't delay them. On shutdown it sends each peer a goodbye, so that the close does
//! not look like a crash.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::transport::TransportError;
use gms_net::accounts::Keyless;
use gms_net::rate_limiter::RateLimiter;
use gms_net::watch::Sharing;
use quinn::Endpoint;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use crate::accept;
use crate::close_code::CloseCode;
use crate::dates;
use crate::expiry::Reminders;
use crate::limits::{CLOSE_MAX, DATAGRAM_BUFFER, Limits};
use crate::renewal;
use crate::shared::Shared;
use crate::socket::SharedSocket;
use crate::tcp;
use crate::timers::QuietRuntime;
use crate::tls::{Keys, Tls};

/// The sockets and settings with which the thread starts.
pub(crate) struct Startup {
    pub(crate) socket: std::net::UdpSocket,
    /// The TCP listener on the same port number, if that was free. Peers use it to detect a crash.
    pub(crate) listener: Option<TcpListener>,
    /// Whether `socket` is dual-stack, and needs IPv4-mapped addresses.
    pub(crate) mapped: bool,
    /// The address that peers use for this transport, or the wildcard that it is bound to.
    pub(crate) own: SocketAddr,
    pub(crate) keys: Keys,
    pub(crate) tls: Tls,
    pub(crate) keyless: Option<Keyless>,
    pub(crate) limits: Limits,
    /// Passes accepted TCP connections to the other processes of this member.
    pub(crate) sharing: Sharing,
}

/// Holds the runtime until its thread has it. After an error, a plain drop would panic in an async caller.
struct Unstarted(Option<Runtime>);

impl Drop for Unstarted {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

pub(crate) fn start(startup: Startup) -> io::Result<Arc<Shared>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (runtime, mut unstarted) = (runtime.handle().clone(), Unstarted(Some(runtime)));
    let entered = runtime.enter();
    let Startup { socket, listener, mapped, own, keys, tls, keyless, limits, sharing } = startup;
    let socket = Arc::new(SharedSocket::new(socket, RateLimiter::new(limits.answers_per_second))?);
    let io = socket.io();
    let server = Some(tls.server.clone());
    let abstract_socket: Arc<dyn quinn::AsyncUdpSocket> = Arc::<SharedSocket>::clone(&socket);
    let config = keys.endpoint_config();
    let endpoint =
        Endpoint::new_with_abstract_socket(config, server, abstract_socket, Arc::new(QuietRuntime))?;
    let mut shared = Shared::new(endpoint.clone(), &socket, mapped, own, tls, limits, sharing);
    shared.keyless = keyless;
    let shared = Arc::new(shared);
    runtime.spawn(accept::accept(Arc::clone(&shared), endpoint));
    runtime.spawn(renewal::replace_outdated_links(Arc::clone(&shared)));
    runtime.spawn(warn_of_expiry(Arc::clone(&shared)));
    runtime.spawn(crate::error_queue::read(Arc::clone(&shared), io));
    if let Some(listener) = listener {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        runtime.spawn(tcp::accept(Arc::clone(&shared), listener));
    }
    drop(entered);
    let on_thread = Arc::clone(&shared);
    let thread = std::thread::Builder::new().name("gms-quic".into());
    thread.spawn(move || {
        let _end_guard = EndGuard(Arc::clone(&on_thread));
        let runtime = unstarted.0.take().expect("only this thread takes it");
        run(&runtime, &on_thread);
        // Drops every task, and the socket with the last of them.
        drop(runtime);
    })?;
    Ok(shared)
}

fn run(runtime: &Runtime, shared: &Shared) {
    runtime.block_on(async {
        shared.shutdown.close_requested().await;
        let _ = timeout(CLOSE_MAX, flush(shared)).await;
        let endpoint = shared.shut_down(TransportError::Closed);
        shared.shutdown.say_goodbye();
        if let Some(endpoint) = endpoint {
            endpoint.close(CloseCode::Goodbye.code(), b"goodbye");
            // Wait long enough to send the goodbyes, but not for QUIC's whole draining period.
            let _ = timeout(CLOSE_MAX, endpoint.wait_idle()).await;
        }
    });
}

/// Lets the connections send what is queued, which closing them would discard.
async fn flush(shared: &Shared) {
    // Quinn reserves the room for one entry, even in an empty queue.
    let empty = DATAGRAM_BUFFER - size_of::<Bytes>();
    loop {
        sleep(Duration::from_millis(1)).await;
        if shared.peers().links().all(|link| link.connection.datagram_send_buffer_space() >= empty) {
            return;
        }
    }
}

/// Warns of certificates that expire soon or have expired.
async fn warn_of_expiry(shared: Arc<Shared>) {
    loop {
        let mut reminders = Reminders::new(shared.tls().in_use.clone());
        loop {
            let now = dates::now();
            for warning in reminders.due(now) {
                tracing::warn!(target: "gms::quic", "{warning}");
            }
            tokio::select! {
                () = sleep(reminders.pause(now)) => {}
                () = shared.replaced.notified() => break,
            }
        }
    }
}

/// A guard that signals the end of the thread when it is dropped, even in a panic.
struct EndGuard(Arc<Shared>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            drop(self.0.shut_down(TransportError::Failed("the transport's thread panicked".into())));
        }
        self.0.shutdown.ended.set();
    }
}
