//! Versions of the wire format. They let members of different builds form one cluster while it is
//! upgraded.
//!
//! Each member advertises a range of versions in its *record*, its entry in the membership view.
//! The cluster uses the newest version that all members support. Processes that share no view yet,
//! such as a joiner and its contact, use [`WireVersion::COMMON`].

pub(crate) mod container;
pub(crate) mod decode;
pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod v4;
pub(crate) mod words;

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
    const V2: Self = Self(2);
    const V3: Self = Self(3);
    pub(crate) const V4: Self = Self(4);

    /// Whether members that use this version may rely on the feature.
    pub(crate) fn has(self, feature: Feature) -> bool {
        use Feature::*;
        self >= match feature {
            ProofOfDeath | FramesInDatagrams | Clients | Requests | Jobs | LargeRecords => Self::V2,
            Notes | Snapshots => Self::V3,
            Crontabs | Deltas | Stops | Segments | ClientReleases => Self::V4,
        }
    }
}

/// A capability that only newer versions have. Protocol code tests features, never version numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Feature {
    /// Watch connections (idle TCP connections that close on a crash) start with a handshake. So a
    /// report that one has closed (`Disconnected`) counts as proof that the peer has died.
    ProofOfDeath,
    /// A frame, which normally travels on a stream, can arrive in a datagram.
    FramesInDatagrams,
    /// Every member that proposes views distinguishes roles (jobs, locks and shards) held by
    /// external clients from roles held by members.
    Clients,
    /// Records carry details of role requests: weights, addresses, would-be owners and job updates.
    Requests,
    /// Views remember jobs and their schedules.
    Jobs,
    /// A record can request many roles, and its request extension can be long.
    LargeRecords,
    /// Members exchange notes (auxiliary messages). Datagrams and streams are fallbacks for each
    /// other.
    Notes,
    /// Voting members store snapshots, from which a new cluster restores its schedules.
    Snapshots,
    /// Every member that proposes views tracks edits to crontabs, and balances scheduled jobs
    /// across hosts.
    Crontabs,
    /// A frame can carry a large record as its difference from the one in the view.
    Deltas,
    /// An operator can stop a run.
    Stops,
    /// A message of any length can go in datagrams.
    Segments,
    /// Any member accepts a client's report that it has stopped working in a role.
    ClientReleases,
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
        planted!(NextBuild => return Self { oldest: WireVersion(1), newest: WireVersion(5) });
        Self { oldest: WireVersion(1), newest: WireVersion::V4 }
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

/// `1`, or `1 to 3`
impl fmt::Display for WireVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            return self.newest.fmt(f);
        }
        write!(f, "{} to {}", self.oldest, self.newest)
    }
}
