//! The names, ids and addresses that identify members and clusters.
//!
//! Ids are random, so a restarted process or a new cluster is never mistaken for the old one.

use std::cmp::Ordering;
use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Longest name of a member, a cluster or a tag key, in bytes. It lets a view of 10 000 members fit
/// into one message.
pub const NAME_BYTES_MAX: usize = 64;
/// Whether a text can name a member, a cluster or a role: 1 to [`NAME_BYTES_MAX`] bytes without
/// control characters.
pub fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}

/// One incarnation of a process: a 128-bit id picked at random on start. A restart is a new member.
///
/// It prints and parses as 32 hexadecimal digits. That is also its form in JSON, where it can be a key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct MemberId([u8; 16]);

/// The text is no [`MemberId`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a member's id has 32 hexadecimal digits")]
#[non_exhaustive]
pub struct ParseIdError;

impl std::str::FromStr for MemberId {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        bytes_of_hex(text).map(Self).ok_or(ParseIdError)
    }
}

/// Reads exactly 32 hexadecimal digits.
pub(crate) fn bytes_of_hex(text: &str) -> Option<[u8; 16]> {
    let has_only_digits = text.len() == 32 && !text.starts_with('+');
    u128::from_str_radix(text, 16).ok().filter(|_| has_only_digits).map(u128::to_be_bytes)
}

impl Serialize for MemberId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for MemberId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// Programs have stored ids as 16 numbers too.
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "a member's id")]
        enum Readable {
            Hex(String),
            Bytes([u8; 16]),
        }
        if !deserializer.is_human_readable() {
            return Deserialize::deserialize(deserializer).map(Self);
        }
        match Readable::deserialize(deserializer)? {
            Readable::Hex(text) => text.parse().map_err(serde::de::Error::custom),
            Readable::Bytes(bytes) => Ok(Self(bytes)),
        }
    }
}

impl MemberId {
    /// Returns the id with these bytes. Take them from the system's random generator.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The id's bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Returns the first 8 bytes, which message headers carry. They are unique within a view,
    /// because a joiner that clashes is rejected.
    pub const fn short(&self) -> ShortId {
        let b = &self.0;
        ShortId([b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]])
    }
}

/// The first 8 bytes of a [`MemberId`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct ShortId(pub [u8; 8]);

/// A 128-bit id, picked at random when a cluster bootstraps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    /// Returns an id that also says with which epoch its cluster began. A checksum tells it from
    /// the wholly random ids of fixed seeds and of release 0.1.6.
    pub(crate) fn dated(mut self, epoch: u64) -> Self {
        self.0[8..].copy_from_slice(&epoch.to_be_bytes());
        let checksum = blake3::hash(&self.0[4..]);
        self.0[..4].copy_from_slice(&checksum.as_bytes()[..4]);
        self
    }

    /// Returns the first epoch of a [dated](Self::dated) cluster: its founder's time in microseconds.
    pub(crate) fn birth(self) -> Option<u64> {
        let epoch = u64::from_be_bytes(*self.0.last_chunk()?);
        (self.dated(epoch) == self).then_some(epoch)
    }

    /// Orders clusters for a reunion. Ids never change, so no two clusters yield to each other.
    //= docs/protocol.md#rp-23
    pub(crate) fn is_older_than(self, other: Self) -> bool {
        (self.birth(), self) < (other.birth(), other)
    }

    /// The id with these bytes.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The id's bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Returns the first 8 bytes, which message headers carry.
    pub const fn tag(&self) -> ClusterTag {
        let b = &self.0;
        ClusterTag([b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]])
    }
}

/// The first 8 bytes of a [`ClusterId`]; all zero in messages of a process that is in no cluster
/// yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ClusterTag(pub [u8; 8]);

impl ClusterTag {
    /// The tag of a process that is in no cluster.
    pub const NONE: Self = Self([0; 8]);
}

/// Orders ids by their bytes. The derived order can call `memcmp`, and ids are the keys of most
/// maps.
macro_rules! order_as_number {
    ($($name:ident: $number:ty),*) => {$(
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                <$number>::from_be_bytes(self.0).cmp(&<$number>::from_be_bytes(other.0))
            }
        }
        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
    )*};
}
order_as_number!(MemberId: u128, ShortId: u64);

macro_rules! hex_display {
    ($($name:ident)*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "("))?;
                self.0.iter().take(4).try_for_each(|byte| write!(f, "{byte:02x}"))?;
                f.write_str(")")
            }
        }
    )*};
}
hex_display!(MemberId ShortId ClusterId ClusterTag);

/// Converts an IPv4-mapped IPv6 address to IPv4. Every address that enters the protocol passes
/// through here.
//= docs/protocol.md#wr-5
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

/// Whether both addresses are on one host. A cluster on loopback is a trial, whose members stand for hosts.
pub fn is_one_host(one: SocketAddr, other: SocketAddr) -> bool {
    let ip = one.ip().to_canonical();
    !ip.is_loopback() && ip == other.ip().to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_the_order_of_their_bytes() {
        let id = |at: usize| MemberId(std::array::from_fn(|index| if index == at { 0x80 } else { 1 }));
        for (a, b) in (0..16).flat_map(|a| (0..16).map(move |b| (id(a), id(b)))) {
            assert_eq!(a.cmp(&b), a.0.cmp(&b.0));
            assert_eq!(a.short().cmp(&b.short()), a.0[..8].cmp(&b.0[..8]));
        }
    }
}
