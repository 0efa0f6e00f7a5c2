//! Versions of the wire format. They let members of different builds form one cluster while it is
//! upgraded.
//!
//! Each member advertises a range of versions in its *record*, its entry in the membership view.
//! The cluster uses the newest version that all members support. Processes that share no view yet,
//! such as a joiner and its contact, use [`WireVersion::COMMON`].
//!
//! Members speak version 4. It consists of layers: `roles` has versions 2 and 3, and `v4` the last.

pub(crate) mod container;
pub(crate) mod decode;
pub(crate) mod extension;
mod fields;
pub(crate) mod roles;
pub(crate) mod v4;

use std::fmt;

use serde::{Deserialize, Serialize};

/// A version of the wire format: the first byte of every message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct WireVersion(pub u8);

impl WireVersion {
    /// The version for messages between processes that share no view. Every past and future release
    /// understands it.
    //= docs/protocol.md#wr-7
    pub const COMMON: Self = Self(1);
}

impl Default for WireVersion {
    fn default() -> Self {
        Self::COMMON
    }
}

impl fmt::Display for WireVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The range of wire versions that a member supports.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct WireVersions {
    /// The oldest supported version.
    pub oldest: WireVersion,
    /// The newest supported version, or the limit that an operator has set.
    pub newest: WireVersion,
}

impl WireVersions {
    /// The wire versions that this build supports.
    pub fn of_this_build() -> Self {
        // A test can pose as a future release here.
        planted!(NextBuild => return Self { oldest: WireVersion(4), newest: WireVersion(5) });
        Self { oldest: WireVersion(4), newest: WireVersion(4) }
    }

    /// Returns whether `version` is in this range.
    pub fn contain(self, version: WireVersion) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// Returns the intersection of both ranges, which may be [empty](Self::is_empty).
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { oldest: self.oldest.max(other.oldest), newest: self.newest.min(other.newest) }
    }

    /// Returns whether the range contains no version.
    pub fn is_empty(self) -> bool {
        self.oldest > self.newest
    }
}

/// `4`, or `4 to 5`
impl fmt::Display for WireVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            return self.newest.fmt(f);
        }
        write!(f, "{} to {}", self.oldest, self.newest)
    }
}
