//! Tells this host's lasting IPv6 addresses from its short-lived ones.
//!
//! With privacy extensions (RFC 8981), the kernel prefers a temporary address as the source of new
//! traffic, and removes it within days. A member that advertised it would then lose its place.

use std::net::{IpAddr, Ipv6Addr};
use std::path::Path;

/// Linux's table of IPv6 addresses. `getifaddrs` does not show their flags. Unlike `/proc/net`,
/// this path also exists under systemd's `ProcSubset=pid`.
const TABLE: &str = "/proc/thread-self/net/if_inet6";

// The flags of that table, from `linux/if_addr.h`.
const TEMPORARY: u8 = 0x01;
const DEPRECATED: u8 = 0x20;
const TENTATIVE: u8 = 0x40;
const PERMANENT: u8 = 0x80;

/// One line of [`TABLE`].
struct AddressEntry {
    ip: Ipv6Addr,
    interface: u32,
    prefix: u32,
    flags: u8,
}

impl AddressEntry {
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split_whitespace().map(|field| u128::from_str_radix(field, 16).ok());
        Some(Self {
            ip: fields.next()??.into(),
            interface: fields.next()??.try_into().ok()?,
            prefix: fields.next()??.try_into().ok()?,
            // The scope comes in between.
            flags: fields.nth(1)??.try_into().ok()?,
        })
    }

    const fn is_short_lived(&self) -> bool {
        self.flags & (TEMPORARY | DEPRECATED) != 0
    }
}

/// What the kernel knows about the lifetimes of this host's addresses.
pub(in crate::runtime) struct Lifetimes(Vec<AddressEntry>);

impl Lifetimes {
    /// Reads the kernel's table. Without it, every address counts as lasting.
    pub(in crate::runtime) fn read() -> Self {
        Self::parse(&gms_text::read_plain(Path::new(TABLE), gms_text::limits::TEXT).unwrap_or_default())
    }

    pub(in crate::runtime) fn parse(table: &str) -> Self {
        Self(table.lines().filter_map(AddressEntry::parse).collect())
    }

    /// Returns whether `ip` is temporary or deprecated.
    pub(in crate::runtime) fn is_short_lived(&self, ip: IpAddr) -> bool {
        self.0.iter().any(|entry| entry.ip == ip && entry.is_short_lived())
    }

    /// Returns whether the kernel still checks that no other host has `ip`, or has found one.
    pub(in crate::runtime) fn is_tentative(&self, ip: IpAddr) -> bool {
        self.0.iter().any(|entry| entry.ip == ip && entry.flags & TENTATIVE != 0)
    }

    /// Returns the kernel's choice `ip`, or if that is short-lived, the most lasting address of the
    /// same interface.
    //= docs/protocol.md#wr-23
    pub(in crate::runtime) fn most_lasting(&self, ip: IpAddr) -> IpAddr {
        // A lasting choice stays: a configured address beside it may be a service's, and move away.
        let Some(chosen) = self.0.iter().find(|it| it.ip == ip && it.is_short_lived()) else { return ip };
        let in_subnet =
            |it: &AddressEntry| (it.ip.to_bits() ^ chosen.ip.to_bits()).leading_zeros() >= chosen.prefix;
        let is_usable = |it: &&AddressEntry| {
            it.interface == chosen.interface
                && it.flags & TENTATIVE == 0
                && it.ip.is_unicast_link_local() == chosen.ip.is_unicast_link_local()
        };
        // Another subnet may not reach the peers, so it wins only against a short-lived address.
        // Within a subnet, a configured address outlasts one that a router has leased.
        let rank = |it: &&AddressEntry| {
            (it.is_short_lived(), !in_subnet(it), it.flags & PERMANENT == 0, it.ip != ip)
        };
        self.0.iter().filter(is_usable).min_by_key(rank).map_or(ip, |best| best.ip.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    //= docs/protocol.md#wr-23
    fn a_lasting_address_replaces_a_temporary_one() {
        let lifetimes = Lifetimes::parse(
            "fe800000000000000000000000000001 02 40 20 80 eth0
             fd000000000000000000000000000007 02 40 00 01 eth0
             fd000000000000000000000000000006 02 40 00 a0 eth0
             fd000000000000000000000000000005 02 40 00 c0 eth0
             fd010000000000000000000000000001 02 40 00 80 eth0
             fd000000000000000000000000000001 02 40 00 00 eth0
             fd010000000000000000000000000002 02 40 00 00 eth0
             fd020000000000000000000000000007 02 40 00 01 eth0
             fd030000000000000000000000000007 03 40 00 01 eth1",
        );
        for (chosen, lasting, why) in [
            ("fd00::7", "fd00::1", "temporary"),
            ("fd00::6", "fd00::1", "deprecated"),
            ("fd00::1", "fd00::1", "the best of its subnet"),
            ("fd01::2", "fd01::2", "leased, beside a configured one"),
            ("fd02::7", "fd01::1", "alone in its subnet"),
            ("fd03::7", "fd03::7", "alone on its interface"),
            ("fe80::1", "fe80::1", "link-local"),
            ("10.0.0.1", "10.0.0.1", "not in the table"),
        ] {
            assert_eq!(lifetimes.most_lasting(chosen.parse().unwrap()).to_string(), lasting, "{why}");
        }
    }
}
