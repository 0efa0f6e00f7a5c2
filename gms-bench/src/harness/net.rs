//! Gives each host of a test cluster an address, in its own network namespace or on loopback.
//!
//! Namespaces (a `Lab`) need root, but allow cutting links and counting each host's traffic. A
//! *place* is the index of a host, from 0. The `Lab` numbers its hosts from 1.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicU16, Ordering};

use gms_lab::{Lab, Network};

use super::Failure;
use super::routed::Routed;

/// The members' port in namespaces, and the lowest one on loopback.
const PORT: u16 = 7946;
/// Clusters on loopback rotate through this many ports, so that late packets for one cluster do not
/// reach the next.
const PORTS: u16 = 1000;
/// How many addresses a cluster has on loopback.
const ADDRESSES: usize = 254;

/// Returns why namespaces can't be used, or `None` if they can. `loopback` is the flag
/// `--loopback`.
pub fn lab_obstacle(loopback: bool) -> Option<String> {
    if loopback { Some("--loopback says so".into()) } else { Lab::obstacle() }
}

/// The network of one cluster.
#[derive(Debug)]
pub enum Net {
    /// Each member has its own network namespace.
    Lab(Lab),
    /// The same, with delay and loss between them.
    Routed(Routed),
    /// Each member has its own loopback address.
    Loopback {
        /// The port of every member.
        port: u16,
    },
}

impl Net {
    /// Creates a network for `members` hosts, with namespaces if `in_lab` is set.
    pub fn new(members: usize, in_lab: bool) -> Result<Self, Failure> {
        static COUNT: AtomicU16 = AtomicU16::new(0);
        if in_lab {
            return Ok(Self::Lab(Lab::new(members)?));
        }
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        Ok(Self::Loopback { port: PORT + count % PORTS })
    }

    /// Configures newly created namespaces as this kind of network.
    pub fn set_network(&mut self, network: Network) -> Result<(), Failure> {
        Ok(self.lab()?.set_network(network, PORT)?)
    }

    /// Where the member at this place, from 0, listens.
    pub fn address(&self, place: usize) -> SocketAddr {
        match self {
            Self::Lab(lab) => SocketAddr::new(lab.listed_addr(place + 1).ip(), PORT),
            Self::Routed(_) => SocketAddr::new(Routed::ip(place), PORT),
            Self::Loopback { port } => {
                // The subnet 127.x.y.0/24 comes from the process id, so concurrent runs rarely
                // collide.
                let [high, low] = u16::try_from(std::process::id() % (1 << 15)).unwrap_or(0).to_be_bytes();
                let host = (place % ADDRESSES + 1) as u8;
                // After `ADDRESSES` hosts the addresses repeat. Each repeat moves up by `3 * PORTS`,
                // past the member ports and HTTP ports of the earlier hosts.
                let port = port + (place / ADDRESSES) as u16 * 3 * PORTS;
                SocketAddr::from((Ipv4Addr::new(127, 64 + high, low, host), port))
            }
        }
    }

    /// Wraps the command line `words` so that it runs on the host at `place`.
    pub fn words_at(&self, place: usize, words: Vec<OsString>) -> Vec<OsString> {
        if let Self::Routed(routed) = self {
            return [routed.entry(place), words].concat();
        }
        let (Self::Lab(lab), Some(program)) = (self, words.first()) else { return words };
        let command = lab.command_on(place + 1, Path::new(program));
        let before = std::iter::once(command.get_program()).chain(command.get_args());
        before.map(OsString::from).chain(words.iter().skip(1).cloned()).collect()
    }

    /// Returns the namespaces, or an error on loopback.
    pub fn lab(&mut self) -> Result<&mut Lab, Failure> {
        match self {
            Self::Lab(lab) => Ok(lab),
            _ => Err(Failure::fault("this scenario needs network namespaces, thus root")),
        }
    }

    /// Returns the network with delay and loss, or an error if this is another.
    pub fn routed(&mut self) -> Result<&mut Routed, Failure> {
        match self {
            Self::Routed(routed) => Ok(routed),
            _ => Err(Failure::fault("this scenario needs a network with a router")),
        }
    }
}
