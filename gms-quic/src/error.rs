//! The errors of opening a QUIC transport: binding its port, starting its thread and loading its
//! certificates.

use std::io;
use std::net::SocketAddr;

use gms_core::NetworkError;
use gms_net::accounts::Unprotected;
use thiserror::Error;

use crate::tls_error::TlsError;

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
    #[error("address {addr} is in use: choose another port, or 0 for any")]
    InUse {
        /// The requested address.
        addr: SocketAddr,
    },
    /// No interface of this machine has the address.
    #[error(
        "address {addr} belongs to no interface of this machine: use one that does, or 0.0.0.0 or [::] for all"
    )]
    NotHere {
        /// The requested address.
        addr: SocketAddr,
    },
    /// The operating system refused for another reason, such as missing permission.
    #[error("address {addr} can't be opened: {reason}")]
    System {
        /// The requested address.
        addr: SocketAddr,
        /// The operating system's error message.
        reason: String,
    },
    /// The transport's thread or runtime could not start.
    #[error(
        "the transport's thread can't start: {0}: raise the limits of threads and descriptors (ulimit -n)"
    )]
    Thread(String),
    /// The certificates can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// This host has no address on the interface or subnet.
    #[error(transparent)]
    Network(NetworkError),
    /// The address is beyond loopback, and the transport has no credentials.
    #[error(
        "anyone who reaches {addr} could join: give the builder an identity with certificates, or call insecure(true) if only trusted machines reach it"
    )]
    Exposed {
        /// The requested address.
        addr: SocketAddr,
    },
    /// The transport has no credentials, and the system does not say which user owns a socket.
    #[error(
        "every local user could join, because this system can't tell them apart: give the builder an identity with certificates, or call insecure(true) if you trust them"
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

    pub(crate) fn from_io(addr: SocketAddr, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { addr },
            io::ErrorKind::AddrNotAvailable => Self::NotHere { addr },
            _ => Self::System { addr, reason: error.to_string() },
        }
    }
}
