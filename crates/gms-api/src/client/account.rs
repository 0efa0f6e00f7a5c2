//! Keeps a client to the Unix account that first answered at an address of this host.
//!
//! While a member is down, any user can listen at its port. A follower would then take that user's list, and a
//! client would send it the secret. So the client asks the kernel who listens, before it sends anything.
//!
//! A new client has no first account to go by. If nobody has chosen its address, and it runs as root, it at least
//! refuses the accounts that people log in to. A user's trial would otherwise hand out root's locks.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use gms_net::accounts::{SocketOwners, socket_peer};
use tokio::net::{TcpStream, UnixStream};

use super::Client;

/// The uid that first answered at one address. Clones share it.
#[derive(Clone, Default)]
pub(super) struct FirstAccount {
    uid: Arc<Mutex<Option<u32>>>,
    refuses_logins: bool,
}

/// Tells the client that its port is only the default, which nobody has asked for.
pub fn at_default_port(mut client: Client) -> Client {
    for endpoint in client.fallbacks.iter_mut().chain([&mut client.endpoint]) {
        endpoint.account.refuses_logins = rustix::process::geteuid().is_root();
    }
    client
}

/// Whether this is an account for services: a system's, one of systemd's `DynamicUser=`, an image's `nonroot`,
/// or `nobody`. Higher numbers belong to the users of directories, and to users' containers.
const fn is_service(uid: u32) -> bool {
    matches!(uid, ..1000 | 61_184..=65_534)
}

impl FirstAccount {
    /// Checks a new connection to a port.
    pub(super) fn check_port(&self, stream: &TcpStream) -> io::Result<()> {
        let owners = SocketOwners::open().ok();
        let listener = owners.as_ref().and_then(|owners| owners.of_listener(stream));
        if self.refuses_logins {
            match listener {
                Some(uid) if !is_service(uid) => {
                    return Err(io::Error::other(format!(
                        "the user with uid {uid} listens there, and root trusts no login account by default: \
                         stop that program, or name the address in --at or GMS_AT"
                    )));
                }
                // A program may have accepted the connection, and closed its listener to stay unknown.
                None if owners.as_ref().is_some_and(|owners| owners.ends_here(stream)) => {
                    return Err(io::ErrorKind::ConnectionReset.into());
                }
                _ => {}
            }
        }
        // The listener of another host is always unknown.
        if listener.is_none() && !stream.peer_addr()?.ip().to_canonical().is_loopback() {
            return Ok(());
        }
        self.check(listener)
    }

    /// Checks a new connection to a Unix socket, whose path may be in a shared folder.
    pub(super) fn check_socket(&self, stream: &UnixStream) -> io::Result<()> {
        self.check(stream.peer_cred().ok().and_then(|listener| socket_peer(listener.uid(), listener.pid())))
    }

    fn check(&self, listener: Option<u32>) -> io::Result<()> {
        let mut first = self.uid.lock().unwrap_or_else(PoisonError::into_inner);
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
