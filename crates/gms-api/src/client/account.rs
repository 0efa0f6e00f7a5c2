//! Keeps a client to the Unix account that first answered at an address of this host.
//!
//! While a member is down, any user can listen at its port. A follower would then take that user's list, and a
//! client would send it the secret. So the client asks the kernel who listens, before it sends anything.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use gms_net::accounts::{SocketOwners, identified};
use tokio::net::{TcpStream, UnixStream};

/// The uid that first answered at one address. Clones share it.
#[derive(Clone, Default)]
pub(super) struct FirstAccount(Arc<Mutex<Option<u32>>>);

impl FirstAccount {
    /// Checks a new connection to a port.
    pub(super) fn check_port(&self, stream: &TcpStream) -> io::Result<()> {
        let listener = SocketOwners::open().ok().and_then(|owners| owners.of_listener(stream));
        // The listener of another host is always unknown.
        if listener.is_none() && !stream.peer_addr()?.ip().to_canonical().is_loopback() {
            return Ok(());
        }
        self.check(listener)
    }

    /// Checks a new connection to a Unix socket, whose path may be in a shared folder.
    pub(super) fn check_socket(&self, stream: &UnixStream) -> io::Result<()> {
        self.check(stream.peer_cred().ok().and_then(|listener| identified(listener.uid())))
    }

    fn check(&self, listener: Option<u32>) -> io::Result<()> {
        let mut first = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match (*first, listener) {
            // Root could act as any user anyway.
            (Some(first), Some(uid)) if uid != first && uid != 0 => Err(io::Error::other(format!(
                "the user with uid {uid} listens there now, and not the one with uid {first} that answered first: \
                 stop that program, or restart this one"
            ))),
            // A program may have accepted the connection, and closed its listener to stay unknown.
            (Some(_), None) => Err(io::ErrorKind::ConnectionReset.into()),
            _ => {
                *first = first.or(listener);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_account_and_root_are_accepted() {
        let account = FirstAccount::default();
        let listeners = [None, Some(7), Some(8), None, Some(7), Some(0), Some(7)];
        let accepted = listeners.map(|listener| account.check(listener).is_ok());
        assert_eq!(accepted, [true, true, false, false, true, true, true]);
    }
}
