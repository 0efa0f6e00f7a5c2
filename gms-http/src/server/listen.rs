//! The loop that accepts connections. Their number is bounded, and whoever comes is served: with all seats taken, the
//! connection that deserves its seat least gives way, so that clients which hold connections without using them can
//! neither use up the process's descriptors nor keep a health check out.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use futures_util::FutureExt as _;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::listener::{Kind, accept};
use crate::app::Limits;
use crate::peer::Peer;
use crate::seat::Seat;

/// How long open requests may take to end when the server stops.
const DRAIN: Duration = Duration::from_millis(500);
/// Wait before accepting is tried again where the system has no descriptors or memory.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);
/// The largest head of a request. hyper would buffer 400 KiB for each of thousands of connections.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// Serves until told to stop, and a little longer what is open then.
pub(crate) async fn serve(
    listener: AsyncFd<OwnedFd>,
    kind: Kind,
    router: Router,
    limits: &Limits,
    stopped: watch::Receiver<bool>,
) {
    let mut seats = Seats::new(*limits);
    let http = http(limits);
    let mut stops = pin!(stop(stopped.clone()));
    loop {
        let stream = tokio::select! {
            accepted = accept(&listener) => match accepted {
                Ok(stream) => stream,
                Err(error) => {
                    rest_after(&error).await;
                    continue;
                }
            },
            () = &mut stops => break,
        };
        let mut seat = Seat::new();
        seat.address = rustix::net::getpeername(&stream).ok().flatten().and_then(|it| it.try_into().ok());
        let (http, router, stopped) = (http.clone(), router.clone(), stopped.clone());
        let (kind, patience, own_seat) = (kind.clone(), limits.request_takes, seat.clone());
        let task = async move {
            if let Some((stream, peer)) = kind.open(stream, patience).await {
                converse(http, stream, router, own_seat, peer, stopped).await;
            }
        };
        seats.take(seat, task).await;
        // In a burst, each client gets to show its secret before later ones push it out.
        tokio::task::yield_now().await;
    }
    drop(listener);
    seats.drain().await;
}

/// How HTTP is spoken on each connection.
pub(crate) fn http(limits: &Limits) -> http1::Builder {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(limits.request_takes).max_buf_size(HEAD_BYTES_MAX);
    http
}

/// A client that gave up before it was accepted is no reason to wait; anything else has to pass first.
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
    // An error says that nobody is left who could say so.
    drop(stopped.wait_for(|stop| *stop).await);
}

/// One connection, to its end.
pub(crate) async fn converse(
    http: http1::Builder,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    router: Router,
    seat: Seat,
    peer: Option<Arc<Peer>>,
    stopped: watch::Receiver<bool>,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        seat.asked();
        request.extensions_mut().insert(seat.clone());
        if let Some(peer) = &peer {
            request.extensions_mut().insert(Arc::clone(peer));
        }
        let (answer, seat) = (router.call(request), seat.clone());
        async move {
            let answer: Result<Response, Infallible> = answer.await;
            seat.answered();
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
struct Seats {
    /// Each returns its key in `taken`.
    tasks: JoinSet<u64>,
    /// By the order in which they came.
    taken: BTreeMap<u64, (Seat, AbortHandle)>,
    came: u64,
    /// Those that were strangers at the last look.
    strangers: BTreeSet<u64>,
    limits: Limits,
}

impl Seats {
    fn new(limits: Limits) -> Self {
        Self { tasks: JoinSet::new(), taken: BTreeMap::new(), came: 0, strangers: BTreeSet::new(), limits }
    }

    /// Gives a seat to a connection, that of another one where all are taken.
    async fn take(&mut self, seat: Seat, task: impl Future<Output = ()> + Send + 'static) {
        while let Some(ended) = self.tasks.try_join_next() {
            if let Ok(came) = ended {
                self.taken.remove(&came);
                self.strangers.remove(&came);
            }
        }
        while let Some(came) = self.in_the_way() {
            self.strangers.remove(&came);
            if let Some((_, task)) = self.taken.remove(&came) {
                task.abort();
                // Its descriptor is free when the task has had its turn.
                tokio::task::yield_now().await;
            }
        }
        self.came += 1;
        let came = self.came;
        self.strangers.insert(came);
        self.taken.insert(came, (seat, self.tasks.spawn(task.map(move |()| came))));
    }

    /// The connection that must give way to a new one.
    fn in_the_way(&mut self) -> Option<u64> {
        if self.strangers.len() >= self.limits.strangers {
            self.strangers.retain(|came| self.taken[came].0.is_stranger());
        }
        let merit = |came: &u64| (self.taken[came].0.used_for(), *came);
        if self.strangers.len() >= self.limits.strangers {
            self.strangers.iter().copied().min_by_key(merit)
        } else if self.taken.len() >= self.limits.connections {
            self.taken.keys().copied().min_by_key(merit)
        } else {
            None
        }
    }

    /// Lets open requests end, for a bounded time.
    async fn drain(mut self) {
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        // Whoever takes longer is cut off.
        drop(tokio::time::timeout(DRAIN, ended).await);
    }
}
