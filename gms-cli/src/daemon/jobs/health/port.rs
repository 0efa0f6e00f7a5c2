//! Finds out that a service's port has closed, without troubling the service.
//!
//! A port is *closed* if the kernel has no TCP or UDP socket for the service's address, and a connection to it is
//! refused. The kernel comes first, because a server logs a connection that says nothing, and MySQL blocks a host after
//! enough of them. It answers in microseconds, so one thread asks it about all ports, twenty times a second. A
//! subscription to closed sockets would be faster, but slows down each TCP connection of the host.
//!
//! Behind address translation, a connection succeeds although no socket shows. Such a port is *hidden*, and never closed.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use gms_core::member::FailureCause;
use gms_core::{Timestamp, clock};
use gms_net::accounts::SocketOwners;
use socket2::SockRef;
use tokio::net::TcpSocket;
use tokio::sync::watch;

/// A death is noticed after half of this on average. Nearly all of the cost is that of waking up.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// This host answers at once, unless its firewall drops the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// The port of one service.
pub(in crate::daemon) struct Port {
    address: SocketAddr,
    kernel: &'static Kernel,
    /// Changes when a socket comes or goes.
    has_socket: watch::Receiver<bool>,
    /// The least time between two connections.
    interval: Duration,
    last_connection: Option<(Timestamp, Connection)>,
    is_closed: bool,
    is_hidden: bool,
    /// Hears why the port can't be watched, or that it can again.
    tell: Box<dyn Fn(Option<String>) + Send + Sync>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    Accepted,
    Refused,
    Unknown,
}

/// The way to the kernel, and to the thread that keeps asking it.
struct Kernel {
    sockets: Arc<SocketOwners>,
    watched: mpsc::Sender<Watched>,
}

type Watched = (SocketAddr, watch::Sender<bool>);

impl Port {
    /// Begins to watch `address`, or says why that can't be done.
    pub(in crate::daemon) fn watch(
        address: SocketAddr,
        interval: Duration,
        tell: impl Fn(Option<String>) + Send + Sync + 'static,
    ) -> Result<Self, String> {
        // Behind NAT, a connection from inside may be refused although others get through.
        if !crate::network::is_own(address.ip()) {
            return Err(format!("{} is no address of this host", address.ip()));
        }
        let kernel = Kernel::get().ok_or("this system does not show its sockets")?;
        let (sender, has_socket) = watch::channel(kernel.sockets.has_receiver(address));
        drop(kernel.watched.send((address, sender)));
        let tell = Box::new(tell);
        Ok(Self {
            address,
            kernel,
            has_socket,
            interval,
            last_connection: None,
            is_closed: false,
            is_hidden: false,
            tell,
        })
    }

    /// Returns in which way the port is closed, if it is. Only a check that `has_failed` gets a hidden port tried again.
    //= docs/protocol.md#fd-47
    pub(in crate::daemon) async fn look(&mut self, has_failed: bool) -> Option<FailureCause> {
        let (sockets, address) = (&self.kernel.sockets, self.address);
        let connection = if sockets.has_receiver(address) {
            None
        } else if self.is_hidden && !has_failed {
            Some(Connection::Accepted)
        } else {
            let outcome = self.connect().await;
            // The service may have begun to listen meanwhile.
            (!sockets.has_receiver(address)).then_some(outcome)
        };
        self.is_closed = connection == Some(Connection::Refused);
        let is_hidden = connection == Some(Connection::Accepted);
        if std::mem::replace(&mut self.is_hidden, is_hidden) != is_hidden {
            (self.tell)(
                is_hidden
                    .then(|| format!("{address} accepts connections, but this host has no socket for it")),
            );
        }
        self.is_closed.then(|| self.cause())
    }

    /// Returns the outcome of a new connection, or of the last one if that is recent.
    async fn connect(&mut self) -> Connection {
        let now = clock::now();
        if let Some((_, outcome)) = self.last_connection.filter(|(at, _)| now.since(*at) < self.interval) {
            return outcome;
        }
        let outcome = match tokio::time::timeout(CONNECT_TIMEOUT, knock(self.address)).await {
            Ok(Ok(())) => Connection::Accepted,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Connection::Refused,
            _ => Connection::Unknown,
        };
        // Otherwise the service's death within this interval would look like a hidden port.
        if !self.kernel.sockets.has_receiver(self.address) {
            self.last_connection = Some((now, outcome));
        }
        outcome
    }

    /// Looks for the service at the addresses that people often give it by mistake.
    fn cause(&self) -> FailureCause {
        let other_family: IpAddr =
            if self.address.is_ipv4() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        let places = [
            (other_family, FailureCause::OtherFamily),
            (Ipv4Addr::LOCALHOST.into(), FailureCause::Loopback),
            (Ipv6Addr::LOCALHOST.into(), FailureCause::Ipv6Loopback),
        ];
        let listens_on = |ip| self.kernel.sockets.has_receiver(SocketAddr::new(ip, self.address.port()));
        places.into_iter().find(|(ip, _)| listens_on(*ip)).map_or(FailureCause::Closed, |(_, cause)| cause)
    }
}

/// Returns when the port has closed or opened since the last look. Without a port, that is never.
pub(super) async fn change(port: &mut Option<Port>) {
    if let Some(port) = port {
        let was_closed = port.is_closed;
        while port.has_socket.changed().await.is_ok() {
            if port.look(false).await.is_some() != was_closed {
                return;
            }
        }
    }
    std::future::pending().await
}

/// Begins a connection, and resets it before the server's program gets it.
async fn knock(address: SocketAddr) -> io::Result<()> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    crate::platform::delay_acknowledgements(&SockRef::from(&socket));
    let stream = socket.connect(address).await?;
    // If the kernel picks the free port itself for this end, the socket connects to itself.
    if stream.local_addr()? == address { Err(ErrorKind::ConnectionRefused.into()) } else { Ok(()) }
}

impl Kernel {
    /// The first port starts the thread. A failure is not kept, because descriptors or threads may be short only now.
    fn get() -> Option<&'static Self> {
        static KERNEL: OnceLock<Kernel> = OnceLock::new();
        if let Some(kernel) = KERNEL.get() {
            return Some(kernel);
        }
        let sockets = Arc::new(SocketOwners::open().ok().filter(SocketOwners::knows_receivers)?);
        let (watched, new) = mpsc::channel();
        let asked = Arc::clone(&sockets);
        std::thread::Builder::new().name("gms-ports".into()).spawn(move || keep_asking(&asked, &new)).ok()?;
        Some(KERNEL.get_or_init(|| Self { sockets, watched }))
    }
}

fn keep_asking(sockets: &SocketOwners, new: &mpsc::Receiver<Watched>) {
    let mut watched: Vec<Watched> = Vec::new();
    loop {
        match new.recv_timeout(if watched.is_empty() { Duration::MAX } else { ASK_EVERY }) {
            Ok(port) => watched.push(port),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        watched.retain(|(_, has_socket)| !has_socket.is_closed());
        for (address, has_socket) in &watched {
            let present = sockets.has_receiver(*address);
            has_socket.send_if_modified(|last| std::mem::replace(last, present) != present);
        }
    }
}
