//! Accepts HTTP connections, and bounds their number.
//!
//! Refusing new ones at the limit would let idle clients lock out a health check. So the server always
//! accepts, and closes the least useful connection, the oldest idle one first. *Strangers*, which have not
//! shown that they may write, have a limit of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use futures_util::FutureExt as _;
use gms_net::accounts::SocketOwners;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::listener::{Kind, Listener};
use crate::app::Limits;
use crate::connection::ConnectionState;
use crate::peer::Peer;

/// How long open requests may take to end when the server stops.
const DRAIN: Duration = Duration::from_millis(500);
/// Wait before accepting is tried again where the system has no descriptors or memory.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);
/// The largest head of a request. hyper would buffer 400 KiB for each of thousands of connections.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// Serves until told to stop, and a little longer what is open then.
pub(crate) async fn serve(
    mut listener: Listener,
    kind: Kind,
    router: Router,
    limits: &Limits,
    stopped: watch::Receiver<bool>,
) {
    let mut connections = Connections::new(*limits);
    let http = http(limits);
    let owners = if matches!(kind, Kind::Unix) { None } else { SocketOwners::open().ok() };
    let mut stops = pin!(stop(stopped.clone()));
    loop {
        let stream = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok(stream) => stream,
                Err(error) => {
                    rest_after(&error).await;
                    continue;
                }
            },
            () = &mut stops => break,
        };
        let mut state = ConnectionState::new();
        state.address = rustix::net::getpeername(&stream).ok().flatten().and_then(|it| it.try_into().ok());
        state.uid = owners.as_ref().and_then(|owners| owners.of_caller(&stream));
        let (http, router, stopped) = (http.clone(), router.clone(), stopped.clone());
        let (kind, patience, own_state) = (kind.clone(), limits.request_takes, state.clone());
        let task = async move {
            if let Some((stream, peer)) = kind.open(stream, patience).await {
                converse(http, stream, router, own_state, peer, stopped).await;
            }
        };
        connections.admit(state, task).await;
        // In a burst, each client gets to show its secret before later ones push it out.
        tokio::task::yield_now().await;
    }
    drop(listener);
    connections.drain().await;
}

/// How HTTP is spoken on each connection.
pub(crate) fn http(limits: &Limits) -> http1::Builder {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(limits.request_takes).max_buf_size(HEAD_BYTES_MAX);
    http
}

/// Pauses after a failed accept, unless the client merely gave up.
async fn rest_after(error: &std::io::Error) {
    let of_the_client =
        [ErrorKind::ConnectionRefused, ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset];
    if !of_the_client.contains(&error.kind()) {
        tracing::warn!(target: "gms::http", %error, "the http interface can't accept a connection");
        tokio::time::sleep(ACCEPT_AGAIN).await;
    }
}

/// Returns when the interface is to stop.
async fn stop(mut stopped: watch::Receiver<bool>) {
    // An error means that the server was dropped.
    drop(stopped.wait_for(|stop| *stop).await);
}

/// Serves one connection until it ends.
pub(crate) async fn converse(
    http: http1::Builder,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    router: Router,
    state: ConnectionState,
    peer: Option<Arc<Peer>>,
    stopped: watch::Receiver<bool>,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        state.asked();
        request.extensions_mut().insert(state.clone());
        if let Some(peer) = &peer {
            request.extensions_mut().insert(Arc::clone(peer));
        }
        let (answer, state) = (router.call(request), state.clone());
        async move {
            let answer: Result<Response, Infallible> = answer.await;
            state.answered();
            answer
        }
    });
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        // How a client ended its connection is its own affair.
        ended = &mut connection => drop(ended),
        () = stop(stopped) => {
            connection.as_mut().graceful_shutdown();
            drop(connection.await);
        }
    }
}

/// The connections that are served.
struct Connections {
    /// Each returns its key in `open`.
    tasks: JoinSet<u64>,
    /// By the order in which they came.
    open: BTreeMap<u64, (ConnectionState, AbortHandle)>,
    /// The key of the newest connection.
    number: u64,
    /// The keys of possible strangers. `next_to_evict` drops those that have since shown their rights.
    strangers: BTreeSet<u64>,
    limits: Limits,
}

impl Connections {
    fn new(limits: Limits) -> Self {
        Self { tasks: JoinSet::new(), open: BTreeMap::new(), number: 0, strangers: BTreeSet::new(), limits }
    }

    /// Starts serving a connection. At a limit, it first closes another.
    async fn admit(&mut self, state: ConnectionState, task: impl Future<Output = ()> + Send + 'static) {
        while let Some(ended) = self.tasks.try_join_next() {
            if let Ok(number) = ended {
                self.open.remove(&number);
                self.strangers.remove(&number);
            }
        }
        while let Some(number) = self.next_to_evict() {
            self.strangers.remove(&number);
            if let Some((_, task)) = self.open.remove(&number) {
                task.abort();
                // Its descriptor is free when the task has had its turn.
                tokio::task::yield_now().await;
            }
        }
        self.number += 1;
        let number = self.number;
        self.strangers.insert(number);
        self.open.insert(number, (state, self.tasks.spawn(task.map(move |()| number))));
    }

    /// The connection that must give way to a new one.
    fn next_to_evict(&mut self) -> Option<u64> {
        if self.strangers.len() >= self.limits.strangers {
            self.strangers.retain(|number| self.open[number].0.is_stranger());
        }
        let merit = |number: &u64| (self.open[number].0.used_for(), *number);
        if self.strangers.len() >= self.limits.strangers {
            self.strangers.iter().copied().min_by_key(merit)
        } else if self.open.len() >= self.limits.connections {
            self.open.keys().copied().min_by_key(merit)
        } else {
            None
        }
    }

    /// Lets open requests end, for a bounded time.
    async fn drain(mut self) {
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        // Slower requests are cut off.
        drop(tokio::time::timeout(DRAIN, ended).await);
    }
}
