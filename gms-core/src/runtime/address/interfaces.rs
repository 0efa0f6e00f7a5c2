//! Asks the kernel for this host's addresses and routes. Nothing here sends a packet.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// One address of this host.
pub(in crate::runtime) struct HostAddress {
    pub(in crate::runtime) interface: String,
    pub(in crate::runtime) ip: IpAddr,
    pub(in crate::runtime) link: LinkState,
}

/// The state of an interface. Other hosts are most likely to reach the first kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::runtime) enum LinkState {
    Up,
    /// Routers may lead to an address on `lo`, but more often it is a load balancer's or a NAT's.
    Loopback,
    /// Switched off or without a carrier, like a container bridge without containers.
    Down,
}

/// Lists this host's addresses, in the kernel's order.
pub(in crate::runtime) fn host_addresses() -> io::Result<Vec<HostAddress>> {
    use nix::net::if_::InterfaceFlags;

    let entry = |it: nix::ifaddrs::InterfaceAddress| {
        let address = it.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        let ip = v4.or_else(|| address.as_sockaddr_in6().map(|v6| v6.ip().into()))?;
        let link = match it.flags {
            flags if flags.contains(InterfaceFlags::IFF_LOOPBACK) => LinkState::Loopback,
            flags if flags.contains(InterfaceFlags::IFF_RUNNING) => LinkState::Up,
            _ => LinkState::Down,
        };
        // An IPv4 address may carry a label, such as `eth1:0`, in place of the interface's name.
        Some(HostAddress { interface: it.interface_name.split(':').next()?.into(), ip, link })
    };
    Ok(nix::ifaddrs::getifaddrs()?.filter_map(entry).collect())
}

/// Whether this host has that interface, even without an address. If the system does not tell, it may.
pub(in crate::runtime) fn has_interface(name: &str) -> bool {
    nix::ifaddrs::getifaddrs().map_or(true, |mut all| all.any(|it| it.interface_name == name))
}

/// Whether the kernel knows that name. This is cheap even on a host with a thousand interfaces.
pub(super) fn is_interface_name(name: &str) -> bool {
    nix::net::if_::if_nametoindex(name).is_ok()
}

/// Returns the addresses of this host's bridges for containers and virtual machines. Every host with
/// the same software has the same ones.
pub(super) fn bridge_ips() -> Vec<IpAddr> {
    let all = host_addresses().unwrap_or_default();
    all.into_iter().filter(|it| is_inner_bridge(&it.interface)).map(|it| it.ip).collect()
}

/// Only the name tells such a bridge from one that has the host's real network, such as `br0` or `br-lan`.
fn is_inner_bridge(interface: &str) -> bool {
    const PREFIXES: [&str; 7] = ["docker", "podman", "cni", "virbr", "lxcbr", "lxdbr", "incusbr"];
    // Docker names the bridge of each further network after its id.
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|it| it.is_ascii_hexdigit());
    PREFIXES.iter().any(|it| interface.starts_with(it)) || interface.strip_prefix("br-").is_some_and(is_id)
}

/// The source address that the system would use towards `target`.
pub(in crate::runtime) fn route_to(target: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then_some(ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bridge_to_the_real_network_is_no_inner_one() {
        let names =
            ["docker0", "br-3f2a1b4c5d6e", "virbr0", "br0", "br-lan", "br-management1", "vmbr0", "eth0"];
        let inner: Vec<_> = names.into_iter().filter(|it| is_inner_bridge(it)).collect();
        assert_eq!(inner, ["docker0", "br-3f2a1b4c5d6e", "virbr0"]);
    }
}
