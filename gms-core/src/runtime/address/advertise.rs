//! Chooses the address at which others reach this member.
//!
//! A transport that is bound to a wildcard has no address to advertise. A voter takes the address
//! under which it is listed, if its host has it. Any other member asks the kernel which source
//! address it would use to reach the seeds. It falls back to the default route, and then to
//! loopback. If the kernel names a temporary IPv6 address, the member takes a lasting one. A
//! cluster's only seed has no peer to find a route to, so it prefers any interface to loopback.
//!
//! The choice may be repeated, because a host can start before its network does. A change forces a
//! rejoin, so the current address stays as long as it leads to any seed.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use crate::member::{Endpoint, canonical};
use crate::runtime::address::interfaces::{LinkState, host_addresses, route_to};
use crate::runtime::address::lifetimes::Lifetimes;
use crate::runtime::address::network::{Network, NetworkError};

/// Where peers reach this member, if not at the address that its transport is bound to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Advertise {
    /// The IP address to advertise.
    pub ip: IpAddr,
    /// The external port, if NAT maps it. It applies to both datagrams and connections.
    pub port: Option<u16>,
}

/// Port 0 stands for the transport's own port.
impl From<SocketAddr> for Advertise {
    fn from(addr: SocketAddr) -> Self {
        Self { ip: addr.ip(), port: (addr.port() != 0).then_some(addr.port()) }
    }
}

/// Documentation addresses (RFC 5737, RFC 3849). No network uses them, so they select the default
/// route.
pub(in crate::runtime) const ANYWHERE_V4: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9);
pub(in crate::runtime) const ANYWHERE_V6: SocketAddr =
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9);

/// The endpoint of a member whose transport is bound to `bound`.
pub(in crate::runtime) fn choose(
    bound: Endpoint,
    advertise: Option<Advertise>,
    seeds: &[SocketAddr],
) -> Endpoint {
    match listed_ips(bound.addr, seeds).first() {
        Some(listed) if advertise.is_none() => fill(bound, |_| *listed),
        _ => choose_with(bound, advertise, seeds, &lasting_route_to),
    }
}

/// Picks any working interface for a cluster's only seed, if no route names one. The seed list has
/// `names` entries, which resolve to `seeds`.
//= docs/protocol.md#wr-23
pub(in crate::runtime) fn guess(bound: Endpoint, names: usize, seeds: &[SocketAddr]) -> Option<Endpoint> {
    let wildcard = bound.addr.ip();
    // Debian resolves the host's own name to 127.0.1.1. But 127.0.0.1 asks for a cluster on one host.
    let is_own_name = |seed: &SocketAddr| matches!(seed.ip(), IpAddr::V4(ip) if ip.is_loopback() && ip != Ipv4Addr::LOCALHOST);
    let is_only_seed = names <= 1 && seeds.len() >= names && seeds.iter().all(is_own_name);
    if !is_only_seed || !wildcard.is_unspecified() || !choose(bound, None, seeds).addr.ip().is_loopback() {
        return None;
    }
    let lifetimes = Lifetimes::read();
    let is_usable = |ip: &IpAddr| {
        // A host gives itself an address in 169.254.0.0/16 while DHCP fails.
        let is_link_local = matches!(ip, IpAddr::V4(ip) if ip.is_link_local());
        speaks(wildcard, *ip) && !is_stopgap(*ip) && !is_link_local && !lifetimes.is_tentative(*ip)
    };
    let ips = host_addresses().ok()?.into_iter().filter(|it| it.link == LinkState::Up).map(|it| it.ip);
    let best = ips.filter(is_usable).min_by_key(|ip| (ip.is_ipv6(), lifetimes.is_short_lived(*ip)))?;
    Some(fill(bound, |_| best))
}

/// The endpoints on `network` that a transport bound to `bound` can have, best first.
pub(in crate::runtime) fn on_network(
    bound: Endpoint,
    network: &Network,
    seeds: &[SocketAddr],
) -> Result<Vec<Endpoint>, NetworkError> {
    let mut ips = network.ips(seeds, |ip| speaks(bound.addr.ip(), ip))?;
    // A transport that is bound to one of these addresses receives nothing at the others.
    ips.sort_by_key(|ip| *ip != bound.addr.ip());
    let port = network.port().filter(|port| *port != 0);
    Ok(ips.into_iter().map(|ip| choose(bound, Some(Advertise { ip, port }), &[])).collect())
}

/// Chooses the address as a starting member does, for `gms doctor`. `seeds` has the addresses of
/// each name. Also returns the source for [`Transport::send_from`](crate::Transport::send_from).
pub fn choose_address(
    bound: SocketAddr,
    advertise: Option<Advertise>,
    seeds: impl Iterator<Item = Vec<SocketAddr>>,
    prefers_ipv4: bool,
) -> (SocketAddr, Option<IpAddr>) {
    let names: Vec<_> = seeds.map(|found| if prefers_ipv4 { prefer_ipv4(found) } else { found }).collect();
    let (bound, seeds) = (Endpoint::single(bound), names.concat());
    let guess = guess(bound, names.len(), &seeds).filter(|_| advertise.is_none());
    let addr = guess.unwrap_or_else(|| choose(bound, advertise, &seeds)).addr;
    (addr, is_local(addr).then(|| addr.ip()))
}

/// Returns the addresses of `seeds` that lead to a transport on the wildcard `bound`, best first.
//= docs/protocol.md#wr-23
fn listed_ips(bound: SocketAddr, seeds: &[SocketAddr]) -> Vec<IpAddr> {
    let (here, away): (Vec<SocketAddr>, Vec<_>) = seeds.iter().partition(|seed| is_local(**seed));
    let leads_here = |seed: &&SocketAddr| {
        seed.port() == bound.port() && speaks(bound.ip(), seed.ip()) && !is_stopgap(seed.ip())
    };
    let mut listed: Vec<IpAddr> = here.iter().filter(leads_here).map(SocketAddr::ip).collect();
    if listed.len() > 1 {
        // A host may resolve its own name to all of its addresses, even that of a container bridge.
        let order = RouteOrder::new(bound.ip(), &[&away[..], &[ANYWHERE_V4, ANYWHERE_V6]].concat());
        listed.sort_by_key(|ip| order.key(*ip));
    }
    listed
}

/// Orders this host's addresses: lasting ones first, and then by the first target that they lead to.
pub(super) struct RouteOrder {
    sources: Vec<IpAddr>,
    lifetimes: Lifetimes,
}

impl RouteOrder {
    /// The `targets` must be on other hosts, because each of this host's addresses leads to itself.
    pub(super) fn new(bound: IpAddr, targets: &[SocketAddr]) -> Self {
        Self { sources: sources(bound, targets, &lasting_route_to), lifetimes: Lifetimes::read() }
    }

    /// Returns a key by which the best address sorts first.
    pub(super) fn key(&self, ip: IpAddr) -> (bool, usize) {
        let place = self.sources.iter().position(|source| *source == ip).unwrap_or(usize::MAX);
        (self.lifetimes.is_short_lived(ip), place)
    }

    /// Whether the route to any target leaves from `ip`.
    pub(super) fn is_source(&self, ip: IpAddr) -> bool {
        self.sources.contains(&ip)
    }
}

fn choose_with(
    bound: Endpoint,
    advertise: Option<Advertise>,
    seeds: &[SocketAddr],
    route: &dyn Fn(SocketAddr) -> Option<IpAddr>,
) -> Endpoint {
    if let Some(Advertise { ip, port }) = advertise {
        let set = |addr: SocketAddr| canonical(SocketAddr::new(ip, port.unwrap_or_else(|| addr.port())));
        return Endpoint { addr: set(bound.addr), check_addr: set(bound.check_addr) };
    }
    fill(bound, |unspecified| reachable_ip(unspecified, seeds, route))
}

fn fill(bound: Endpoint, ip: impl Fn(IpAddr) -> IpAddr) -> Endpoint {
    let fill = |addr: SocketAddr| {
        canonical(if addr.ip().is_unspecified() { SocketAddr::new(ip(addr.ip()), addr.port()) } else { addr })
    };
    Endpoint { addr: fill(bound.addr), check_addr: fill(bound.check_addr) }
}

/// The endpoint to advertise in place of `current`, if the routes of this moment give a better one.
pub(in crate::runtime) fn choose_again(
    bound: Endpoint,
    current: SocketAddr,
    seeds: &[SocketAddr],
    is_settled: bool,
) -> Option<Endpoint> {
    let usable = (!is_lost(current)).then(|| current.ip());
    let listed = listed_ips(bound.addr, seeds);
    if usable.is_some_and(|ip| listed.contains(&ip)) {
        return None;
    }
    let routed = better_ip(bound.addr.ip(), usable, seeds, &lasting_route_to);
    // A member that has joined others keeps a working address, even if its host gains that of a seed.
    let may_move = routed.is_some() || usable.is_none() || !is_settled;
    let ip = if may_move { listed.first().copied().or(routed)? } else { routed? };
    Some(fill(bound, |_| ip)).filter(|endpoint| endpoint.addr != current)
}

fn better_ip(
    unspecified: IpAddr,
    usable: Option<IpAddr>,
    seeds: &[SocketAddr],
    route: &dyn Fn(SocketAddr) -> Option<IpAddr>,
) -> Option<IpAddr> {
    let sources = sources(unspecified, seeds, route);
    // Keep an address that leads to any seed. Otherwise, on a host with two networks, the choice
    // would change with the order of DNS results.
    if usable.is_some_and(|ip| sources.is_empty() || sources.contains(&ip)) {
        return None;
    }
    Some(reachable_ip(unspecified, seeds, route)).filter(|ip| !ip.is_loopback())
}

/// Picks an address for a socket bound to the wildcard `unspecified`, in a family that it supports.
fn reachable_ip(
    unspecified: IpAddr,
    seeds: &[SocketAddr],
    route: &dyn Fn(SocketAddr) -> Option<IpAddr>,
) -> IpAddr {
    let loopbacks = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
    let works = |ip: &IpAddr| speaks(unspecified, *ip) && route(SocketAddr::new(*ip, 9)).is_some();
    // Loopback seeds count only if there are no others: many hosts resolve their own name to
    // loopback.
    let chosen = if !seeds.is_empty() && seeds.iter().all(|seed| loopbacks.contains(&seed.ip())) {
        seeds.iter().map(SocketAddr::ip).find(works)
    } else {
        sources(unspecified, &[seeds, &[ANYWHERE_V4, ANYWHERE_V6]].concat(), route).first().copied()
    };
    chosen.or_else(|| loopbacks.into_iter().find(works)).unwrap_or(loopbacks[0])
}

/// Returns this host's source addresses for the non-loopback `targets`.
fn sources(
    unspecified: IpAddr,
    targets: &[SocketAddr],
    route: &dyn Fn(SocketAddr) -> Option<IpAddr>,
) -> Vec<IpAddr> {
    let away = targets.iter().filter(|target| !target.ip().is_loopback() && speaks(unspecified, target.ip()));
    // While an IPv6 interface has a route but no confirmed address, the kernel picks a loopback or
    // link-local source.
    away.copied().filter_map(route).filter(|ip| !is_stopgap(*ip)).collect()
}

/// Returns whether `ip` is loopback or link-local, so that other hosts may not reach it.
const fn is_stopgap(ip: IpAddr) -> bool {
    ip.is_loopback() || matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// Whether a socket that is bound to `bound` can send to `target`: `::` also speaks IPv4.
pub(in crate::runtime) fn speaks(bound: IpAddr, target: IpAddr) -> bool {
    bound == Ipv6Addr::UNSPECIFIED || bound.to_canonical().is_ipv4() == target.is_ipv4()
}

/// Drops the IPv6 addresses of a name if this host has a route to one of its IPv4 addresses.
pub(in crate::runtime) fn prefer_ipv4(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let is_localhost = addresses.iter().all(|addr| addr.ip().is_loopback());
    let counts = |addr: &SocketAddr| addr.is_ipv4() && addr.ip().is_loopback() == is_localhost;
    if addresses.iter().any(|addr| counts(addr) && route_to(*addr).is_some()) {
        addresses.retain(SocketAddr::is_ipv4);
    }
    addresses
}

/// Returns whether `addr` is useless to other hosts: it is loopback, or this host no longer has it.
pub(in crate::runtime) fn is_lost(addr: SocketAddr) -> bool {
    addr.ip().is_loopback() || !is_local(addr)
}

/// Returns whether this host has the address. Sends nothing.
pub(in crate::runtime) fn is_local(addr: SocketAddr) -> bool {
    let mut any_port = addr;
    any_port.set_port(0);
    // Also connect, because with `ip_nonlocal_bind` any address can be bound. Over IPv6 that
    // succeeds too, but the kernel picks an address as its own source only if the host has it.
    UdpSocket::bind(any_port).and_then(|socket| socket.connect(addr)).is_ok()
        && (addr.is_ipv4() || route_to(addr) == Some(addr.ip()))
}

/// Like [`route_to`], but avoids short-lived addresses.
fn lasting_route_to(target: SocketAddr) -> Option<IpAddr> {
    route_to(target).map(|ip| if ip.is_ipv4() { ip } else { Lifetimes::read().most_lasting(ip) })
}

/// The source of the route to `target`, if other hosts can reach it and it has the family of `own`.
pub(in crate::runtime) fn routed_source(own: IpAddr, target: SocketAddr) -> Option<IpAddr> {
    sources(own, &[target], &lasting_route_to).pop()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(addr: &str) -> Endpoint {
        Endpoint::single(addr.parse().unwrap())
    }

    fn by_table(target: SocketAddr) -> Option<IpAddr> {
        let source = match target.to_string().as_str() {
            "10.0.0.1:7790" => "10.0.0.9",
            "[fd00::1]:7790" => "fd00::9",
            "192.0.2.1:9" => "192.168.1.9",
            _ => return None,
        };
        Some(source.parse().unwrap())
    }

    #[test]
    fn what_is_set_wins() {
        let set = Advertise { ip: "203.0.113.5".parse().unwrap(), port: None };
        assert_eq!(choose(endpoint("0.0.0.0:7790"), Some(set), &[]), endpoint("203.0.113.5:7790"));
        let mapped = Advertise { port: Some(80), ..set };
        assert_eq!(choose(endpoint("10.0.0.1:7790"), Some(mapped), &[]), endpoint("203.0.113.5:80"));
    }

    #[test]
    fn a_bound_address_is_taken_as_it_is() {
        assert_eq!(choose(endpoint("127.0.0.1:7790"), None, &[]), endpoint("127.0.0.1:7790"));
        assert_eq!(choose(endpoint("[::ffff:10.0.0.1]:1"), None, &[]), endpoint("10.0.0.1:1"));
    }

    #[test]
    fn an_unspecified_address_becomes_a_usable_one() {
        let chosen = |bound: &str, seeds: &[&str]| {
            let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
            choose_with(endpoint(bound), None, &seeds, &by_table).addr.to_string()
        };
        assert_eq!(chosen("0.0.0.0:7790", &["10.0.0.1:7790"]), "10.0.0.9:7790");
        assert_eq!(chosen("[::]:7790", &["10.0.0.1:7790"]), "10.0.0.9:7790");
        assert_eq!(chosen("[::]:7790", &["[fd00::1]:7790"]), "[fd00::9]:7790");
        assert_eq!(chosen("0.0.0.0:7790", &["[fd00::1]:7790"]), "192.168.1.9:7790", "no IPv6 on that socket");
        assert_eq!(chosen("0.0.0.0:7790", &["10.9.9.9:1"]), "192.168.1.9:7790", "no way to the seed");
        assert_eq!(chosen("0.0.0.0:7790", &[]), "192.168.1.9:7790");
        let nowhere = choose_with(endpoint("0.0.0.0:7790"), None, &[], &|_| None);
        assert_eq!(nowhere, endpoint("127.0.0.1:7790"));
    }

    #[test]
    fn a_loopback_host_name_hides_no_interface() {
        let own_name: SocketAddr = "127.0.1.1:7790".parse().unwrap();
        let other = "10.0.0.1:7790".parse().unwrap();
        let chosen = |seeds: &[SocketAddr]| choose_with(endpoint("0.0.0.0:1"), None, seeds, &by_table);
        assert_eq!(chosen(&[own_name, other]), endpoint("10.0.0.9:1"));
        assert_eq!(chosen(&[own_name]), endpoint("192.168.1.9:1"), "the others do not resolve yet");
        assert_eq!(chosen(&["127.0.0.1:7790".parse().unwrap()]), endpoint("127.0.0.1:1"), "all are here");
    }

    #[test]
    //= docs/protocol.md#wr-11
    fn only_a_better_address_replaces_one() {
        let better = |usable: Option<&str>, seeds: &[&str]| {
            let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
            better_ip(Ipv6Addr::UNSPECIFIED.into(), usable.map(|ip| ip.parse().unwrap()), &seeds, &by_table)
        };
        let towards_seed = "10.0.0.9".parse().ok();
        assert_eq!(better(None, &["10.0.0.1:7790"]), towards_seed);
        assert_eq!(better(Some("192.168.1.9"), &["10.0.0.1:7790"]), towards_seed, "a second network came up");
        let both_families = ["10.0.0.1:7790", "[fd00::1]:7790"];
        assert_eq!(better(Some("fd00::9"), &both_families), None, "it leads to one seed");
        assert_eq!(better(Some("10.0.0.9"), &["10.9.9.9:1"]), None, "the default route is only a guess");
        assert_eq!(better(None, &["127.0.0.1:7790"]), None, "the cluster is on this host");
    }

    #[test]
    fn a_link_local_address_is_never_advertised() {
        let seeds = ["[fd00::1]:7790".parse().unwrap()];
        let route = |target: SocketAddr| target.is_ipv6().then(|| "fe80::9".parse().unwrap());
        assert_eq!(choose_with(endpoint("[::]:1"), None, &seeds, &route), endpoint("[::1]:1"));
    }
}
