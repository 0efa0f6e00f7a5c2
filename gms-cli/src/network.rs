//! What this host's network offers: loopback, routes and names.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::sync::LazyLock;
use std::time::Duration;

use gms_core::address::is_unanswered;
use gms_core::member::canonical;
use gms_core::seeds::SeedName;
use rustix::io::Errno;

use crate::blocking::off_the_runtime;

/// `127.0.0.1`, or `::1` on a host that has only that.
pub(crate) fn loopback() -> IpAddr {
    static LOOPBACK: LazyLock<IpAddr> = LazyLock::new(|| {
        let both = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
        both.into_iter().find(|ip| is_own(*ip)).unwrap_or(both[0])
    });
    *LOOPBACK
}

/// The default of `--http` and `--at`.
pub(crate) fn default_http() -> &'static str {
    if loopback().is_ipv4() { "127.0.0.1:7780" } else { "[::1]:7780" }
}

/// Returns the address, as `--at` spells it, at which this host reaches a member that `listens` there.
pub(crate) fn http_address(listens: SocketAddr, is_https: bool) -> String {
    let ip = match listens.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        // That serves IPv4 too.
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => loopback(),
        ip => ip,
    };
    let scheme = if is_https { "https://" } else { "" };
    format!("{scheme}{}", SocketAddr::new(ip, listens.port()))
}

/// Turns `[::]` into `0.0.0.0` on a kernel without IPv6, so that one setting suits every host.
pub(crate) fn supported(addr: SocketAddr) -> SocketAddr {
    let lacks_ipv6 = || {
        UdpSocket::bind((addr.ip(), 0))
            .is_err_and(|error| Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT))
    };
    if addr.ip() == Ipv6Addr::UNSPECIFIED && lacks_ipv6() {
        (Ipv4Addr::UNSPECIFIED, addr.port()).into()
    } else {
        addr
    }
}

/// Whether an interface of this host has the address.
pub(crate) fn is_own(ip: IpAddr) -> bool {
    connects(ip, ip)
}

/// Whether this host knows a way to the address.
pub(crate) fn has_route(to: IpAddr) -> bool {
    connects(if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }, to)
}

/// Connecting a datagram socket sends nothing. Binding alone would not do, because some hosts allow any address there.
fn connects(from: IpAddr, to: IpAddr) -> bool {
    // Any port would do. 9 is that of the discard service.
    UdpSocket::bind((from, 0)).and_then(|socket| socket.connect((to, 9))).is_ok()
}

/// The addresses of a seed; none if its name does not resolve in time.
pub(crate) async fn look_up(seed: &str, patience: Duration) -> Vec<SocketAddr> {
    try_look_up(seed, patience).await.unwrap_or_default()
}

/// The same, but `None` if DNS does not answer, and no addresses if it knows no such name.
pub(crate) async fn try_look_up(seed: &str, patience: Duration) -> Option<Vec<SocketAddr>> {
    let Ok(name) = SeedName::parse(seed) else { return Some(Vec::new()) };
    if let Some(address) = name.address() {
        return Some(vec![canonical(address)]);
    }
    let found =
        tokio::time::timeout(patience, off_the_runtime(move || name.as_str().to_socket_addrs())).await;
    match found.ok()?? {
        Err(error) if is_unanswered(&error) => None,
        found => Some(found.into_iter().flatten().map(canonical).collect()),
    }
}
