//! Finds this host's address on a given interface or subnet, so that all hosts can share settings.
//!
//! An interface often has several addresses, and the choice must be the same after each restart.
//! It must also be one that peers can use. [`Network::address`] gives the order of preference.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use ipnet::IpNet;

use crate::runtime::address::interfaces::{HostAddress, host_addresses, route_to};
use crate::runtime::address::lifetimes::Lifetimes;
use crate::seeds::DEFAULT_PORT;

/// The longest name of an interface (`IFNAMSIZ`, less the final NUL).
const NAME_BYTES_MAX: usize = 15;
/// How many of the host's addresses an error lists. A host with containers may have hundreds.
const SHOWN_MAX: usize = 8;

/// An interface or a subnet, with an optional port. It stands for this host's address there.
///
/// Write it as `eth1`, `eth1:7946`, `10.0.0.0/24`, `10.0.0.0/24:7946` or `fd00::/64:7946`. The
/// `bind` methods of the transports take the same text.
///
/// ```
/// let network: gms_core::Network = "127.0.0.0/8:7946".parse()?;
/// assert_eq!(network.address(&[])?.to_string(), "127.0.0.1:7946");
/// # Ok::<(), gms_core::NetworkError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Network {
    selector: Selector,
    port: Option<u16>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Selector {
    Interface(String),
    Subnet(IpNet),
}

/// An error returned when a [`Network`] is malformed, or this host has no address on it.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// The text names neither an interface nor a subnet.
    #[error("{0:?} is no interface or subnet: write it like eth1, eth1:7790 or 10.0.0.0/24")]
    Syntax(String),
    /// No address of this host matches.
    #[error(
        "this host has no address on {network}: name an interface or a subnet of one that it has ({present})"
    )]
    #[non_exhaustive]
    NoAddress {
        /// The interface or subnet.
        network: String,
        /// The host's addresses, each with its interface.
        present: String,
    },
    /// The system did not list its interfaces.
    #[error("can't list this host's interfaces ({0}): allow netlink sockets, or name an IP address")]
    System(String),
    /// The host name to advertise leads to no address that peers can use.
    #[error("{0}")]
    HostName(String),
}

impl Network {
    /// The port, if the text has one.
    pub const fn port(&self) -> Option<u16> {
        self.port
    }

    /// The name of the interface, unless this is a subnet.
    pub fn interface(&self) -> Option<&str> {
        if let Selector::Interface(name) = &self.selector { Some(name) } else { None }
    }

    /// Returns this host's address on the network. The port defaults to 7790.
    ///
    /// If several match, it prefers one of the `seeds`, then their family, and then the interface
    /// that leads to them. Next it prefers an interface that is up and not loopback, a lasting
    /// address, and IPv4. It never returns a link-local IPv6 address.
    ///
    /// # Errors
    ///
    /// Fails if no address matches.
    pub fn address(&self, seeds: &[SocketAddr]) -> Result<SocketAddr, NetworkError> {
        Ok(SocketAddr::new(self.ips(seeds, |_| true)?[0], self.port.unwrap_or(DEFAULT_PORT)))
    }

    /// Returns the matching addresses that the caller `can_use`, best first. There is at least one.
    pub(in crate::runtime) fn ips(
        &self,
        seeds: &[SocketAddr],
        can_use: impl Fn(IpAddr) -> bool,
    ) -> Result<Vec<IpAddr>, NetworkError> {
        let mut present = host_addresses().map_err(|error| NetworkError::System(error.to_string()))?;
        let lifetimes = Lifetimes::read();
        present.retain(|it| can_use(it.ip) && !lifetimes.is_tentative(it.ip));
        let away = seeds.iter().filter(|seed| !seed.ip().is_loopback());
        let sources = away.filter_map(|seed| route_to(*seed).filter(|source| *source != seed.ip()));
        self.rank(present, seeds, &sources.collect::<Vec<_>>(), &lifetimes)
    }

    /// Sorts the matching addresses. The routes to the other hosts' `seeds` leave from `sources`.
    //= docs/protocol.md#wr-23
    fn rank(
        &self,
        mut present: Vec<HostAddress>,
        seeds: &[SocketAddr],
        sources: &[IpAddr],
        lifetimes: &Lifetimes,
    ) -> Result<Vec<IpAddr>, NetworkError> {
        present.retain(|it| !matches!(it.ip, IpAddr::V6(ip) if ip.is_unicast_link_local()));
        let mut matching: Vec<_> =
            present.iter().filter(|it| self.selector.contains(&it.interface, it.ip)).collect();
        let routed: Vec<_> =
            present.iter().filter(|it| sources.contains(&it.ip)).map(|it| &it.interface).collect();
        // Many hosts resolve their own name to loopback, which says nothing about the network.
        let seeds = || seeds.iter().map(SocketAddr::ip).filter(|seed| !seed.is_loopback());
        // The sort is stable, so an interface's primary address stays ahead of later ones.
        matching.sort_by_key(|HostAddress { interface, ip, link }| {
            let is_listed = seeds().any(|seed| seed == *ip);
            let has_family = seeds().any(|seed| seed.is_ipv4() == ip.is_ipv4());
            let is_second_best = lifetimes.most_lasting(*ip) != *ip;
            (
                !is_listed,
                !has_family,
                ip.is_loopback(),
                !routed.contains(&interface),
                *link,
                lifetimes.is_short_lived(*ip),
                ip.is_ipv6(),
                is_second_best,
            )
        });
        if matching.is_empty() {
            let shown = present.iter().take(SHOWN_MAX).map(|it| format!("{} {}", it.interface, it.ip));
            let present = shown.collect::<Vec<_>>().join(", ");
            return Err(NetworkError::NoAddress { network: self.selector.to_string(), present });
        }
        Ok(matching.iter().map(|it| it.ip).collect())
    }
}

impl Selector {
    fn parse(text: &str) -> Option<Self> {
        if let Ok(subnet) = text.parse() {
            return Some(Self::Subnet(subnet));
        }
        // The kernel allows more, but then a mistyped address would pass for a name.
        let is_name = text.len() <= NAME_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
            && text != "localhost";
        is_name.then(|| Self::Interface(text.into()))
    }

    fn contains(&self, interface: &str, ip: IpAddr) -> bool {
        match self {
            Self::Interface(name) => interface == name,
            Self::Subnet(subnet) => subnet.contains(&ip),
        }
    }
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        let with_port = || {
            let (selector, port) = text.rsplit_once(':')?;
            // People put IPv6 into brackets before a port, though a subnet needs none.
            let bare = selector.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
            Some(Self {
                selector: Selector::parse(bare.unwrap_or(selector))?,
                port: Some(port.parse().ok()?),
            })
        };
        let without_port = Selector::parse(text).map(|selector| Self { selector, port: None });
        without_port.or_else(with_port).ok_or_else(|| NetworkError::Syntax(text.into()))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interface(name) => f.write_str(name),
            Self::Subnet(subnet) => write!(f, "{subnet}"),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.selector)?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::address::interfaces::LinkState;

    #[test]
    fn only_interfaces_and_subnets_parse() {
        for text in ["eth1", "eth0.100:7946", "10.0.0.0/24", "10.0.0.0/24:0", "fd00::/64", "fd00::/64:7946"] {
            assert_eq!(text.parse::<Network>().unwrap().to_string(), text);
        }
        assert_eq!("[fd00::/64]:1".parse::<Network>().unwrap().to_string(), "fd00::/64:1");
        let wrong = ["", "7790", "10.0.0.1", "fd00::1", "localhost:1", "eth1:", "eth1:70000", "eth 1", "/8"];
        for text in wrong.into_iter().chain(["10.0.0.0/33", "fd00::/129", "eth1/24", "web1.example.org"]) {
            assert_eq!(text.parse::<Network>(), Err(NetworkError::Syntax(text.into())));
        }
    }

    #[test]
    //= docs/protocol.md#wr-23
    fn the_best_address_of_a_network_wins() {
        let best = |network: &str, seeds: &[&str]| {
            let present = [
                ("lo", "127.0.0.1"),
                ("eth1", "fe80::1"),
                ("eth1", "fd00::7"),
                ("eth1", "fd00::1"),
                ("eth1", "10.0.0.9"),
                ("eth1", "10.0.0.2"),
                ("eth10", "10.0.1.1"),
                ("eth2", "fe80::2"),
            ];
            let present = present
                .map(|(name, ip)| HostAddress {
                    interface: name.into(),
                    ip: ip.parse().unwrap(),
                    link: LinkState::Up,
                })
                .into();
            let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
            let lifetimes = Lifetimes::parse("fd000000000000000000000000000007 02 40 00 01 eth1");
            let ips = network.parse::<Network>().unwrap().rank(present, &seeds, &[], &lifetimes);
            ips.map_or_else(|error| error.to_string(), |ips| ips[0].to_string())
        };
        assert_eq!(best("eth1", &[]), "10.0.0.9");
        assert_eq!(best("eth1", &["10.0.0.2:1"]), "10.0.0.2", "it is listed");
        assert_eq!(best("eth1", &["[fd00::2]:1", "127.0.1.1:1"]), "fd00::1", "the seeds have only IPv6");
        assert_eq!(best("10.0.1.0/24", &["10.0.0.2:1"]), "10.0.1.1");
        assert_eq!(best("10.0.1.77/24", &[]), "10.0.1.1", "the host's bits don't count");
        assert_eq!(best("0.0.0.0/0", &[]), "10.0.0.9");
        assert_eq!(best("fd00::/8", &[]), "fd00::1");
        assert!(best("eth2:1", &[]).starts_with("this host has no address on eth2: "));
        assert!(best("10.0.2.0/23", &[]).contains("(lo 127.0.0.1, eth1 fd00::7, "));
    }
}
