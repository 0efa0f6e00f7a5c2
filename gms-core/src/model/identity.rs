//! How members and clusters are told apart: names, ids and addresses.

use std::cmp::Ordering;
use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// Longest name of a member, a cluster or a tag key, in bytes. Keeps every record small enough that a view of
/// 10 000 members fits one frame.
pub const NAME_BYTES_MAX: usize = 64;
/// Whether a text can name a member, a cluster or a role: 1 to [`NAME_BYTES_MAX`] bytes without control characters.
pub fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}

/// One incarnation of a process: a random 128-bit id drawn at start. A restart is a new member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberId([u8; 16]);

impl MemberId {
    /// The id with these bytes; draw them from the system's randomness.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The id's bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// The first 8 bytes, as heads of messages carry them. Unique within a view: a joiner that clashes is refused.
    pub const fn short(&self) -> ShortId {
        let b = &self.0;
        ShortId([b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]])
    }
}

/// The first 8 bytes of a [`MemberId`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct ShortId(pub [u8; 8]);

/// Random 128-bit number drawn when a cluster is founded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    /// The id with these bytes.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The id's bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// The first 8 bytes, as heads of messages carry them.
    pub const fn tag(&self) -> ClusterTag {
        let b = &self.0;
        ClusterTag([b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]])
    }
}

/// The first 8 bytes of a [`ClusterId`]; all zero in messages of a process that is in no cluster yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ClusterTag(pub [u8; 8]);

impl ClusterTag {
    /// The tag of a process that is in no cluster.
    pub const NONE: Self = Self([0; 8]);
}

/// Orders ids by their bytes. The derived order can call `memcmp`, and ids are the keys of most maps.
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

/// An IPv4-mapped IPv6 address is the IPv4 address; every address that enters the protocol passes through here.
//= docs/protocol.md#wr-5
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_the_order_of_their_bytes() {
        let id = |at: usize| MemberId(std::array::from_fn(|place| if place == at { 0x80 } else { 1 }));
        for (a, b) in (0..16).flat_map(|a| (0..16).map(move |b| (id(a), id(b)))) {
            assert_eq!(a.cmp(&b), a.0.cmp(&b.0));
            assert_eq!(a.short().cmp(&b.short()), a.0[..8].cmp(&b.0[..8]));
        }
    }
}
