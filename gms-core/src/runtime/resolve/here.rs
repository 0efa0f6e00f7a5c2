//! Picks one address for a seed whose name has several, and notices when they are not one process.
//!
//! Resolvers sort the addresses of the own host first (RFC 6724, section 6, rule 9). So if a name leads to three hosts and each
//! took the first address, each would believe that it is that seed.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};

use crate::event::SharedSeedName;
use crate::runtime::advertise::is_local;
use crate::seeds::SeedName;

/// Where this member is.
#[derive(Debug)]
pub(in crate::runtime) struct Here {
    pub(in crate::runtime) bound: SocketAddr,
    pub(in crate::runtime) advertised: SocketAddr,
    /// The seed that the user says this member is, whatever its addresses look like.
    pub(in crate::runtime) seat: Option<SeedName>,
}

impl Here {
    /// A member that is reached where it is bound.
    #[cfg(test)]
    pub(in crate::runtime) const fn at(addr: SocketAddr) -> Self {
        Self { bound: addr, advertised: addr, seat: None }
    }

    /// The address at which to ask `seed`. `addresses` is not empty.
    //= docs/protocol.md#wr-5
    pub(super) fn choose(
        &self,
        seed: &SeedName,
        mut addresses: Vec<SocketAddr>,
    ) -> Result<SocketAddr, SharedSeedName> {
        let is_own_family = |addr: &SocketAddr| addr.is_ipv4() == self.advertised.is_ipv4();
        if addresses.iter().any(is_own_family) {
            addresses.retain(is_own_family);
        }
        let chosen = if addresses.contains(&self.advertised) { self.advertised } else { addresses[0] };
        addresses.sort_unstable();
        addresses.dedup();
        let is_shared = addresses.len() > 1
            && self.seat.as_ref() != Some(seed)
            && addresses.iter().any(|addr| self.is_at(*addr))
            && addresses.iter().any(|addr| !self.is_at(*addr) && self.is_another_at(*addr));
        if is_shared { Err(SharedSeedName { seed: seed.clone(), addresses }) } else { Ok(chosen) }
    }

    fn is_at(&self, addr: SocketAddr) -> bool {
        // Many systems list loopback for their own name, beside a public address that is on no interface.
        let is_interface =
            || self.listens_everywhere(addr.port()) && !addr.ip().is_loopback() && is_local(addr);
        addr == self.advertised || addr == self.bound || is_interface()
    }

    /// Whether another host has the address, or another process of this host listens there.
    fn is_another_at(&self, addr: SocketAddr) -> bool {
        let is_taken = || UdpSocket::bind(addr).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
        !is_local(addr) || !self.listens_everywhere(addr.port()) && is_taken()
    }

    const fn listens_everywhere(&self, port: u16) -> bool {
        self.bound.ip().is_unspecified() && self.bound.port() == port
    }
}
