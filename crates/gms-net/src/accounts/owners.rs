//! Asks the kernel whether this host has a socket, and which user owns it.
//!
//! One request of `sock_diag(7)` finds a socket by its addresses, without privileges, and at a cost that does
//! not grow with the number of sockets. Only Linux has it. Elsewhere, every owner is unknown.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Mutex, PoisonError};

use gms_core::member::canonical;
use gms_text::permissions::identified;
use rustix::net::{RecvFlags, SendFlags, recv, send};
use socket2::SockRef;

// These numbers and layouts are those of the kernel's `linux/netlink.h` and `linux/inet_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const TCP: u8 = 6;
const UDP: u8 = 17;
const TCP_LISTEN: u8 = 10;
/// An `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// An `nlmsghdr` and an `inet_diag_msg`, and where they have the fields that we read.
const ANSWER_BYTES: usize = 88;
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;

const LOOPBACKS: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), 0),
];

/// Finds the owners of sockets, in the network namespace in which it was opened.
#[derive(Debug)]
pub struct SocketOwners(Mutex<OwnedFd>);

/// A socket of this host.
struct Found {
    /// `None` once its process has closed it, and until a listener has accepted it.
    uid: Option<u32>,
    is_listener: bool,
    /// Whether this user namespace can tell its user from others.
    is_identified: bool,
}

impl SocketOwners {
    /// Opens the channel to the kernel.
    ///
    /// # Errors
    ///
    /// Fails on other systems than Linux, in a sandbox without netlink, or for lack of descriptors.
    pub fn open() -> io::Result<Self> {
        Ok(Self(Mutex::new(crate::platform::sock_diag()?)))
    }

    /// Returns the user who has opened a TCP connection that this process has accepted.
    pub fn of_caller(&self, connection: &impl AsFd) -> Option<u32> {
        let (own, peer) = local_ends(connection)?;
        let found = self.find(TCP, peer, own)?;
        // After a reset, another user's connection may have taken the same addresses.
        let is_still_connected = SockRef::from(connection).peer_addr().is_ok();
        // If no connection has these addresses, the kernel returns a listener at the peer's port.
        if is_still_connected && !found.is_listener { found.uid } else { None }
    }

    /// Returns the user who listens where this process has opened a TCP connection to.
    ///
    /// The other end of the connection itself has no owner until the listener accepts it.
    pub fn of_listener(&self, connection: &impl AsFd) -> Option<u32> {
        let (_, peer) = local_ends(connection)?;
        self.listener_at(peer)?.uid
    }

    /// Returns whether this host has the other end of a TCP connection, even if that is closed.
    ///
    /// A NAT rule can lead a connection from loopback into a container.
    pub fn ends_here(&self, connection: &impl AsFd) -> bool {
        local_ends(connection)
            .is_some_and(|(own, peer)| self.find(TCP, peer, own).is_some_and(|it| it.is_identified))
    }

    /// Returns whether a TCP or UDP socket of any user would get what is sent to `at`.
    pub fn has_receiver(&self, at: SocketAddr) -> bool {
        self.listener_at(at).is_some() || self.find(UDP, nowhere(at), at).is_some()
    }

    /// Tries both lookups of [`has_receiver`](Self::has_receiver), because a kernel may lack their modules.
    pub fn knows_receivers(&self) -> bool {
        let socket = UdpSocket::bind(&LOOPBACKS[..]);
        let is_found = |socket: &UdpSocket| {
            socket.local_addr().is_ok_and(|at| self.find(UDP, nowhere(at), at).is_some())
        };
        self.own_listener().is_some() && socket.as_ref().is_ok_and(is_found)
    }

    /// Tries a lookup, because a kernel may lack the module `tcp_diag`.
    pub(super) fn knows_tcp(&self) -> bool {
        self.own_listener().is_some_and(|it| it.is_identified)
    }

    fn own_listener(&self) -> Option<Found> {
        let listener = TcpListener::bind(&LOOPBACKS[..]).ok()?;
        self.listener_at(listener.local_addr().ok()?)
    }

    fn listener_at(&self, at: SocketAddr) -> Option<Found> {
        self.find(TCP, at, nowhere(at))
    }

    /// Returns the user who receives the UDP datagrams that `own` sends to `peer`.
    pub fn of_udp_peer(&self, own: SocketAddr, peer: SocketAddr) -> Option<u32> {
        // For UDP, the kernel takes the addresses of a packet, and not those of the socket.
        self.find(UDP, canonical(own), canonical(peer))?.uid
    }

    fn find(&self, protocol: u8, source: SocketAddr, destination: SocketAddr) -> Option<Found> {
        if source.is_ipv4() != destination.is_ipv4() {
            return None;
        }
        let mut answer = [0; ANSWER_BYTES];
        let socket = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        send(&*socket, &request(protocol, source, destination), SendFlags::empty()).ok()?;
        // The kernel has answered when `send` returns.
        let (length, _) = recv(&*socket, &mut answer, RecvFlags::DONTWAIT).ok()?;
        let has_found =
            length == ANSWER_BYTES && answer[TYPE_AT..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        let number = |at: usize| answer[at..].first_chunk().copied().map(u32::from_ne_bytes);
        if !has_found {
            return None;
        }
        let uid = identified(number(UID_AT)?);
        // A socket that its process has closed has no inode, and the kernel then reports root as its owner.
        let is_held = number(INODE_AT)? != 0;
        let is_listener = answer[STATE_AT] == TCP_LISTEN;
        Some(Found { uid: uid.filter(|_| is_held), is_listener, is_identified: uid.is_some() })
    }
}

/// Returns an address in the family of `like` that no connection has, so that the kernel finds only listeners.
fn nowhere(like: SocketAddr) -> SocketAddr {
    if like.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() }
}

/// Returns this end and the peer's, if that is on this host.
fn local_ends(connection: &impl AsFd) -> Option<(SocketAddr, SocketAddr)> {
    let connection = SockRef::from(connection);
    let own = canonical(connection.local_addr().ok()?.as_socket()?);
    let peer = canonical(connection.peer_addr().ok()?.as_socket()?);
    // The socket of a transparent proxy is on this host too, but has its remote client's address.
    (peer.ip().is_loopback() || peer.ip() == own.ip()).then_some((own, peer))
}

fn request(protocol: u8, source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let padded = |address: SocketAddr| {
        let mut bytes = [0; 16];
        match address.ip() {
            IpAddr::V4(ip) => bytes[..4].copy_from_slice(&ip.octets()),
            IpAddr::V6(ip) => bytes = ip.octets(),
        }
        bytes
    };
    let family = if source.is_ipv4() { AF_INET } else { AF_INET6 };
    let (sequence_and_port, no_extensions, any_interface) = ([0; 8], [0; 2], [0; 4]);
    let (all_states, no_cookie) = ([0xff; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port,
        &[family, protocol],
        &no_extensions,
        &all_states,
        &source.port().to_be_bytes(),
        &destination.port().to_be_bytes(),
        &padded(source),
        &padded(destination),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{Shutdown, TcpStream};

    use super::*;

    fn own_uid() -> Option<u32> {
        Some(rustix::process::geteuid().as_raw())
    }

    #[test]
    fn a_caller_is_known_only_while_it_holds_its_socket() {
        let owners = SocketOwners::open().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert_eq!(owners.of_listener(&client), own_uid(), "before the accept");
        let (server, _) = listener.accept().unwrap();
        assert_eq!(owners.of_caller(&server), own_uid());
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(owners.of_caller(&server), own_uid(), "it still waits for an answer");
        drop(listener);
        assert_eq!(owners.of_listener(&client), None);
        assert!(owners.ends_here(&client));
        drop(client);
        assert_eq!(owners.of_caller(&server), None);
    }

    #[test]
    fn a_udp_peer_is_known_only_while_it_holds_its_socket() {
        let owners = SocketOwners::open().unwrap();
        // Nothing is bound here, so the kernel finds nothing if the two addresses are swapped.
        let own = "127.0.0.1:1".parse().unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let peer = socket.local_addr().unwrap();
        assert_eq!(owners.of_udp_peer(own, peer), own_uid());
        drop(socket);
        assert_eq!(owners.of_udp_peer(own, peer), None);
    }

    #[test]
    #[ignore = "needs IPv6"]
    fn owners_are_known_over_both_ip_versions() {
        let owners = SocketOwners::open().unwrap();
        let listener = TcpListener::bind("[::]:0").unwrap();
        for ip in ["::1", "127.0.0.1", "::ffff:127.0.0.1"] {
            let client = TcpStream::connect((ip, listener.local_addr().unwrap().port())).unwrap();
            let (server, _) = listener.accept().unwrap();
            assert_eq!(owners.of_caller(&server), own_uid(), "{ip}");
            assert_eq!(owners.of_listener(&client), own_uid(), "{ip}");
        }
    }
}
