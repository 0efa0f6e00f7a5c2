//! Finds out which of a host's two source addresses the network admits.
//!
//! A member sends from its own address, which may not be the one that the kernel's route names.
//! Some firewalls admit only the first. Others admit only the second, as when the first is a NAT's
//! outer address on `lo`. Nothing on the host tells these cases apart.
//!
//! Silence does not tell either, because the seeds may just be down. So this module connects to
//! each seed from both addresses, and compares. It sends no data.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};

use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::runtime::address::advertise::{self, ANYWHERE_V4, ANYWHERE_V6};
use crate::runtime::address::interfaces::{LinkState, host_addresses};

/// How long a connection may take. The kernel repeats a lost first packet after one second.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A member's address that is not the source of its routes. Public only for `gms doctor`.
#[derive(Clone, Debug)]
pub struct TwoSources {
    own: SocketAddr,
    routed: SocketAddr,
    /// The seeds whose route has another source, each with that source.
    routes: Vec<(SocketAddr, IpAddr)>,
}

/// The sources from which a seed accepts connections. Among several seeds, the last kind decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::runtime) enum Admitted {
    Neither,
    Both,
    OnlyRouted,
    OnlyOwn,
}

impl TwoSources {
    /// Returns `None` if a member that listens on `bound` and advertises `own` has no such choice.
    pub fn find(bound: SocketAddr, own: SocketAddr, seeds: &[SocketAddr]) -> Option<Self> {
        if !bound.ip().is_unspecified() || advertise::is_lost(own) {
            return None;
        }
        let other_source = |to| advertise::routed_source(own.ip(), to).filter(|ip| *ip != own.ip());
        let away: Vec<_> = seeds.iter().copied().filter(|seed| !advertise::is_local(*seed)).collect();
        let routes: Vec<_> = away.iter().filter_map(|seed| Some((*seed, other_source(*seed)?))).collect();
        let is_on_loopback = || {
            host_addresses().iter().flatten().any(|it| it.ip == own.ip() && it.link == LinkState::Loopback)
        };
        let routed = match routes.first() {
            Some((_, source)) => *source,
            // The only seed has no peer to test, but its operator may need the advice.
            None if away.is_empty() && is_on_loopback() => {
                [ANYWHERE_V4, ANYWHERE_V6].into_iter().find_map(other_source)?
            }
            None => return None,
        };
        Some(Self { own, routed: SocketAddr::new(routed, bound.port()), routes })
    }

    /// The source of the route.
    pub const fn routed(&self) -> IpAddr {
        self.routed.ip()
    }

    /// The settings that make a member send from the source of the route.
    pub fn advice(&self) -> String {
        let Self { own, routed, .. } = self;
        format!("set --advertise {}, or behind NAT --bind {routed} --advertise {own}", routed.ip())
    }

    /// Tests whether the seeds accept connections only from the source of the route.
    pub async fn is_own_blocked(&self) -> bool {
        self.compare().await == Admitted::OnlyRouted
    }

    //= docs/protocol.md#wr-23
    pub(in crate::runtime) async fn compare(&self) -> Admitted {
        let tests: JoinSet<_> =
            self.routes.iter().map(|(seed, routed)| compare_at(*seed, self.own.ip(), *routed)).collect();
        tests.join_all().await.into_iter().max().unwrap_or(Admitted::Neither)
    }
}

impl fmt::Display for TwoSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (own, routed) = (self.own.ip(), self.routed());
        write!(f, "this member's source address is {own}, and that of its host's route is {routed}")
    }
}

async fn compare_at(seed: SocketAddr, own: IpAddr, routed: IpAddr) -> Admitted {
    match (connect(routed, seed).await.is_ok(), connect(own, seed).await.is_ok()) {
        (true, true) => Admitted::Both,
        (false, true) => Admitted::OnlyOwn,
        // The seed may have stopped between the two attempts.
        (true, false) if connect(routed, seed).await.is_ok() => Admitted::OnlyRouted,
        (_, false) => Admitted::Neither,
    }
}

async fn connect(from: IpAddr, to: SocketAddr) -> io::Result<()> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.bind(SocketAddr::new(from, 0))?;
    timeout(CONNECT_TIMEOUT, socket.connect(to)).await?.map(drop)
}
