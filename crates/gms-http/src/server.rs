//! The server's own thread, on which it can never hold up the protocol's loop.

pub(crate) mod listen;
pub(crate) mod listener;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixListener;
use std::thread::JoinHandle;

use axum::Router;
use tokio::sync::{mpsc, watch};

use crate::app::Limits;
use crate::tls::Identity;
use listener::{Kind, Listener};

/// A running server. Dropping it stops the server in the background.
#[derive(Debug)]
#[must_use = "the server stops when this is dropped"]
pub struct Server {
    addr: SocketAddr,
    pub(crate) serving: Serving,
    /// The thread that records events. It ends when `serving` drops the routes.
    pub(crate) recorder: Option<JoinHandle<()>>,
}

impl Server {
    pub(crate) fn start(
        listener: TcpListener,
        identity: Option<Identity>,
        router: Router,
        limits: Limits,
    ) -> io::Result<Self> {
        let addr = listener.local_addr()?;
        let kind = identity.map(Identity::follow).transpose()?.map_or(Kind::Tcp, Kind::Tls);
        Ok(Self { addr, serving: Serving::start(listener.into(), kind, router, limits)?, recorder: None })
    }

    /// Returns the address that the server listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// Lets open requests finish, closes the port and completes the history file. Blocks for up to a second.
    pub fn stop(self) {
        self.serving.stop();
        drop(self.recorder.map(JoinHandle::join));
    }
}

/// The thread that serves one listener of any kind.
#[derive(Debug)]
pub struct Serving {
    stop: watch::Sender<bool>,
    successors: mpsc::UnboundedSender<OwnedFd>,
    thread: JoinHandle<()>,
}

impl Serving {
    pub(crate) fn start(listener: OwnedFd, kind: Kind, router: Router, limits: Limits) -> io::Result<Self> {
        // After a restart all clients come at once, and the standard library queues only 128.
        rustix::net::listen(&listener, i32::MAX)?;
        let (stop, stopped) = watch::channel(false);
        let (successors, next) = mpsc::unbounded_channel();
        let serve = async move {
            match Listener::new(listener, next) {
                Ok(listener) => listen::serve(listener, kind, router, &limits, stopped).await,
                Err(error) => tracing::error!(target: "gms::http", %error, "the http interface can't listen"),
            }
        };
        Ok(Self { stop, successors, thread: crate::thread::spawn("gms-http", Box::pin(serve))? })
    }

    /// Returns a function that moves the server of a Unix socket to a new one. Open connections stay.
    pub fn mover(&self) -> impl Fn(UnixListener) + Send + use<> {
        let successors = self.successors.clone();
        // An error means that the server has stopped.
        move |socket| drop(successors.send(socket.into()))
    }

    /// Like [`Server::stop`].
    pub fn stop(self) {
        self.stop.send_replace(true);
        drop(self.thread.join());
    }
}
