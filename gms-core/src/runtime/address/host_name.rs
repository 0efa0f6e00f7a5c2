//! Finds the address to advertise from a host name, and keeps it current.
//!
//! The name may lead to an address that this host lacks, as behind NAT. So the member can't check the
//! answer, but it refuses two that are common mistakes: loopback, which Debian gives a host's own name,
//! and a pool of other hosts.
//!
//! A word such as `wg0` counts as a host name only until an interface of that name has an address. The
//! interface may start late, and a wildcard in the search domain resolves any word.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::member::Endpoint;
use crate::runtime::address::advertise::{self, Advertise, RouteOrder};
use crate::runtime::address::interfaces::{bridge_ips, has_interface, is_interface_name};
use crate::runtime::address::network::{Network, NetworkError};
use crate::runtime::address::resolve::{LocalAddresses, Lookup, Resolver, is_unanswered};
use crate::seeds::{SeedError, SeedFlaw, SeedName};

/// A host name in `--advertise`, with an optional port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HostName {
    name: SeedName,
    /// Without a port, the member advertises that of its transport.
    has_port: bool,
    /// The interface that the same text names, if the host lacked it at the start.
    interface: Option<Network>,
}

impl HostName {
    /// Parses `HOST` or `HOST:PORT`.
    ///
    /// # Errors
    ///
    /// Fails if the name is malformed or too long.
    pub fn parse(text: &str) -> Result<Self, SeedError> {
        let name = SeedName::parse(text)?;
        // The system's resolver takes `7790`, `10.1` and `0x7f` for IP addresses.
        let last_label = name.host_and_port().0.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
        let is_number = last_label.bytes().all(|it| it.is_ascii_digit()) || last_label.starts_with("0x");
        if is_number || name.address().is_some() {
            return Err(SeedError::Malformed { seed: text.into(), why: SeedFlaw::Host });
        }
        Ok(Self { name, has_port: text.contains(':'), interface: None })
    }

    /// Reads the name of an interface as a host name, if this host has no such interface.
    pub fn in_place_of(network: &Network) -> Option<Self> {
        if has_interface(network.interface()?) {
            return None;
        }
        let host = Self::parse(&network.to_string()).ok()?;
        Some(Self { interface: Some(network.clone()), ..host })
    }

    /// Returns the name with a port, for a lookup.
    pub fn as_str(&self) -> &str {
        self.name.as_str()
    }

    /// Returns the error for a lookup that no name server has answered.
    pub fn unanswered(&self) -> NetworkError {
        NetworkError::HostName(format!(
            "{self} does not resolve, because DNS does not answer: check the network and the name servers in \
             /etc/resolv.conf, or name an IP address"
        ))
    }

    /// Picks one of the addresses that a lookup has `found`, for a socket on `bound`.
    ///
    /// # Errors
    ///
    /// Fails if none suits.
    //= docs/protocol.md#wr-23
    pub fn choose(
        &self,
        found: &[SocketAddr],
        bound: IpAddr,
        seeds: &[SocketAddr],
    ) -> Result<Advertise, NetworkError> {
        let mistake = |why: &str| NetworkError::HostName(format!("{self} {why}"));
        let Some(first) = found.first().map(SocketAddr::ip) else {
            return Err(mistake("does not resolve: add it to DNS or /etc/hosts, or name an IP address"));
        };
        let mut usable: Vec<SocketAddr> = found.iter().copied().filter(|it| self.suits(it.ip())).collect();
        if usable.is_empty() {
            return Err(mistake(&format!(
                "resolves only to {first}, which other hosts can't reach: correct /etc/hosts or DNS, or name an IP \
                 address or an interface"
            )));
        }
        usable.retain(|it| advertise::speaks(bound, it.ip()));
        let routes = routes_to(seeds, bound);
        let bridges = bridge_ips();
        // The last key keeps the choice the same in whichever order DNS answers.
        usable.sort_by_cached_key(|addr| {
            let ip = addr.ip();
            let has_family = seeds.iter().any(|it| !it.ip().is_loopback() && it.is_ipv4() == ip.is_ipv4());
            let is_listed = seeds.iter().any(|it| it.ip() == ip);
            let is_second_best = (!is_listed, routes.key(ip), bridges.contains(&ip));
            (ip != bound, !has_family, ip.is_ipv6(), !advertise::is_local(*addr), is_second_best, ip)
        });
        let Some(&best) = usable.first() else {
            return Err(mistake(&format!("has no address in the IP family of {bound}: use --bind [::]")));
        };
        let other = usable.iter().find(|it| **it != best && it.is_ipv4() == best.is_ipv4());
        if let Some(other) = other.filter(|_| !advertise::is_local(best)) {
            let both = format!("{} and {}", best.ip(), other.ip());
            return Err(mistake(&format!("leads to several hosts, such as {both}: name only this one")));
        }
        Ok(Advertise { ip: best.ip(), port: self.has_port.then(|| self.name.host_and_port().1) })
    }

    fn suits(&self, ip: IpAddr) -> bool {
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        // `localhost` asks for a cluster on one host.
        let is_stray_loopback = ip.is_loopback() && !self.name.is_loopback();
        !(ip.is_unspecified() || ip.is_multicast() || is_link_local || is_stray_loopback)
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.host_and_port().0)
    }
}

/// Orders this host's addresses by its routes to the other hosts among `seeds`.
///
/// The default route has no say. A sole voter may have a second network there, which its peers can't reach.
fn routes_to(seeds: &[SocketAddr], bound: IpAddr) -> RouteOrder {
    let mut away: Vec<SocketAddr> = seeds.iter().copied().filter(|it| !advertise::is_local(*it)).collect();
    // The choice must not depend on which name resolves first.
    away.sort_unstable();
    RouteOrder::new(bound, &away)
}

/// Whether peers are more likely to reach this host's address `new` than its address `old`. At boot, a
/// host's own name may lead only to a container bridge, or the seeds may not resolve yet.
pub(in crate::runtime) fn is_better(
    new: SocketAddr,
    old: SocketAddr,
    bound: IpAddr,
    seeds: &[SocketAddr],
) -> bool {
    if new == old || !advertise::is_local(new) || !advertise::is_local(old) {
        return false;
    }
    let routes = routes_to(seeds, bound);
    let bridges = bridge_ips();
    let flaws = |ip: IpAddr| (!routes.is_source(ip), bridges.contains(&ip));
    flaws(new.ip()) < flaws(old.ip())
}

/// A member's own name, which a thread keeps resolving.
#[derive(Debug)]
pub(in crate::runtime) struct FollowedName {
    host: HostName,
    resolver: Resolver,
}

impl FollowedName {
    /// Resolves the name, and returns the endpoint that it gives a transport on `bound`. Blocks meanwhile.
    pub(in crate::runtime) fn start(
        host: HostName,
        lookup: Lookup,
        bound: Endpoint,
        seeds: &[SocketAddr],
    ) -> Result<(Self, Endpoint), NetworkError> {
        let (name, port) = host.name.host_and_port();
        let found = match lookup(name, port) {
            Err(error) if is_unanswered(&error) => return Err(host.unanswered()),
            found => found.unwrap_or_default(),
        };
        let endpoint = advertise::choose(bound, Some(host.choose(&found, bound.addr.ip(), seeds)?), &[]);
        if host.interface.is_some() && !advertise::is_local(endpoint.addr) {
            let ip = endpoint.addr.ip();
            tracing::info!(target: "gms::address", "this host has no interface {host}, so --advertise takes it for a host name, which leads to {ip}");
        }
        let local = LocalAddresses { bound: bound.addr, advertised: endpoint.addr, seat: None };
        Ok((Self { host, resolver: Resolver::new(local, lookup) }, endpoint))
    }

    /// Takes in the newest answer. If it `is_urgent`, asks for the next one at once.
    pub(in crate::runtime) fn refresh(&mut self, is_urgent: bool) {
        if let Err(error) = self.resolver.follow(std::slice::from_ref(&self.host.name)) {
            tracing::error!(target: "gms::seed_unresolved", %error, "the system gives no thread to resolve names");
        }
        self.resolver.addresses();
        if is_urgent {
            self.resolver.refresh_all();
        }
    }

    /// Returns the interface of the same name, once it has an address.
    pub(in crate::runtime) fn interface(&self) -> Option<&Network> {
        let network = self.host.interface.as_ref()?;
        (is_interface_name(network.interface()?) && network.address(&[]).is_ok()).then_some(network)
    }

    /// Whether the name has stopped leading to `ip`. A failed lookup does not show that.
    pub(in crate::runtime) fn has_left(&self, ip: IpAddr) -> bool {
        let found = self.resolver.all_of(&self.host.name);
        !found.is_empty() && found.iter().all(|it| it.ip() != ip)
    }

    /// Returns one of the name's addresses, whether or not it suits. The order of DNS does not change it.
    pub(in crate::runtime) fn lowest_address(&self) -> Option<SocketAddr> {
        self.resolver.all_of(&self.host.name).into_iter().min()
    }

    /// Returns the endpoint to which the name leads now, or why it gives none.
    pub(in crate::runtime) fn endpoint(
        &self,
        bound: Endpoint,
        seeds: &[SocketAddr],
    ) -> Result<Endpoint, NetworkError> {
        let chosen = self.host.choose(&self.resolver.all_of(&self.host.name), bound.addr.ip(), seeds)?;
        Ok(advertise::choose(bound, Some(chosen), &[]))
    }
}

impl fmt::Display for FollowedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_address_is_no_host_name() {
        for text in ["web1.example.org", "web1.example.org.:7946", "3f2a1b", "localhost"] {
            assert!(HostName::parse(text).is_ok(), "{text}");
        }
        for text in
            ["", "7790", "10.1", "10.0.0.256", "10.0.0.1", "0x7f", "web:0", "web:", "a b", "10.0.0.0/33"]
        {
            assert!(HostName::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    //= docs/protocol.md#wr-23
    fn a_name_gives_one_reachable_address() {
        let chosen = |name: &str, found: &[&str], bound: &str| {
            let found: Vec<_> = found.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 7790)).collect();
            match HostName::parse(name).unwrap().choose(&found, bound.parse().unwrap(), &[]) {
                Ok(Advertise { ip, port }) => format!("{ip} {port:?}"),
                Err(error) => error.to_string(),
            }
        };
        assert_eq!(
            chosen("web", &["127.0.1.1"], "::").split(',').next(),
            Some("web resolves only to 127.0.1.1")
        );
        assert_eq!(chosen("localhost:9", &["::1", "127.0.0.1"], "::"), "127.0.0.1 Some(9)");
        assert_eq!(chosen("localhost", &["127.0.0.1", "127.0.0.2"], "127.0.0.2"), "127.0.0.2 None");
        assert!(chosen("localhost", &["::1"], "0.0.0.0").contains("no address in the IP family of 0.0.0.0"));
        assert!(chosen("web", &[], "::").starts_with("web does not resolve"));
    }
}
