//! The errors of opening a transport, which binds a UDP socket and a TCP listener to the same port.

use std::io;
use std::net::SocketAddr;

use gms_core::NetworkError;
use gms_net::accounts::Unprotected;
use thiserror::Error;

/// Which of the two sockets failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// The socket for datagrams.
    Udp,
    /// The listener for reliable messages and liveness checks.
    Tcp,
}

impl std::fmt::Display for Protocol {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Udp => "UDP",
            Self::Tcp => "TCP",
        })
    }
}

/// An error returned when a transport fails to open. No socket stays open.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// The address is neither `IP:PORT`, nor an interface or a subnet.
    #[error(
        "{0:?} is no address: write IP:PORT, such as 0.0.0.0:7790, [::]:7790, or 127.0.0.1:0 for any port, or an interface or a subnet"
    )]
    Syntax(String),
    /// The port is already in use.
    #[error("address {addr} is in use over {protocol}: choose another port, or 0 for any")]
    InUse {
        /// The requested address.
        addr: SocketAddr,
        /// The socket that failed.
        protocol: Protocol,
    },
    /// No interface of this machine has the address.
    #[error(
        "address {addr} belongs to no interface of this machine: use one that does, or 0.0.0.0 or [::] for all"
    )]
    NotHere {
        /// The requested address.
        addr: SocketAddr,
    },
    /// The process lacks permission to bind the address.
    #[error(
        "address {addr} is forbidden over {protocol}: choose a port above 1023, or run with the right to bind it"
    )]
    Forbidden {
        /// The requested address.
        addr: SocketAddr,
        /// The socket that failed.
        protocol: Protocol,
    },
    /// No port was free over both protocols in several tries.
    #[error("no port of {addr} was free over both UDP and TCP in {tries} tries: name a free port")]
    NoCommonPort {
        /// The requested address, with port 0.
        addr: SocketAddr,
        /// The number of attempts.
        tries: u32,
    },
    /// The system refused for another reason.
    #[error("address {addr} can't be opened over {protocol}: {reason}")]
    System {
        /// The requested address.
        addr: SocketAddr,
        /// The socket that failed.
        protocol: Protocol,
        /// The operating system's error message.
        reason: String,
    },
    /// The transport's thread or poller could not be created.
    #[error("the event loop can't start: {0}: raise the limits of threads and descriptors (ulimit -n)")]
    Loop(String),
    /// This host has no address on the interface or subnet.
    #[error(transparent)]
    Network(NetworkError),
    /// The address is beyond loopback, and the transport has no credentials.
    #[error(
        "anyone who reaches {addr} could join: give the builder keys, or call insecure(true) if only trusted machines reach it"
    )]
    Exposed {
        /// The requested address.
        addr: SocketAddr,
    },
    /// The transport has no credentials, and the system does not say which user owns a socket.
    #[error(
        "every local user could join, because this system can't tell them apart: give the builder keys, or call insecure(true) if you trust them"
    )]
    UsersUnknown,
}

impl BindError {
    pub(crate) const fn unprotected(addr: SocketAddr, why: Unprotected) -> Self {
        match why {
            Unprotected::BeyondLoopback => Self::Exposed { addr },
            Unprotected::UsersUnknown => Self::UsersUnknown,
        }
    }

    pub(crate) fn from_io(addr: SocketAddr, protocol: Protocol, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { addr, protocol },
            io::ErrorKind::AddrNotAvailable => Self::NotHere { addr },
            io::ErrorKind::PermissionDenied => Self::Forbidden { addr, protocol },
            _ => Self::System { addr, protocol, reason: error.to_string() },
        }
    }
}
