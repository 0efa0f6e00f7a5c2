//! The seed list: the cluster's contact addresses, which are also its set of voters.
//!
//! Every member has the same list. Each entry is a seat, worth one vote, and the process at that
//! address is a voting member. A quorum is a majority of all seats, including vacant ones.
//!
//! The list changes by one entry at a time, so that old and new majorities overlap. A restarted
//! process may bring an old list. To tell which is newer, each list is stamped with the fencing
//! token of the view that decided it.

mod answers;
pub(crate) mod founders;
pub(crate) mod join;
mod label;
mod malformed;
pub(crate) mod personal;
pub(crate) mod quorum;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::token::Token;

pub use answers::{BootstrapError, Bootstrapped, RecoveryRefusal, SeedChangeRefusal, SeedProgress};
pub use founders::Founders;
pub use join::{AnyOf, Join, parse_join};
pub use malformed::SeedFlaw;
pub use personal::{ListOrigin, Mode};

/// The port of a seed whose name has no port.
pub const DEFAULT_PORT: u16 = 7790;
/// The maximum number of seeds. More voters would slow every decision down.
pub const SEEDS_MAX: usize = 9;
/// Longest name of a seed with its port, in bytes: a list of nine fits one datagram.
pub const SEED_BYTES_MAX: usize = 96;

/// The name of a seed as the user wrote it: host and port, in lower case.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SeedName(String);

impl SeedName {
    /// Parses `HOST:PORT`, `IP:PORT` or `[IPV6]:PORT`. The port defaults to [`DEFAULT_PORT`].
    ///
    /// # Errors
    ///
    /// [`SeedError::Malformed`], with the reason.
    pub fn parse(text: &str) -> Result<Self, SeedError> {
        let error = |why| SeedError::Malformed { seed: text.into(), why };
        if text.starts_with("dns:") {
            return Err(error(SeedFlaw::Pool));
        }
        let lower = text.trim().to_lowercase();
        if let Ok(ip) = lower.trim_matches(['[', ']']).parse::<std::net::IpAddr>() {
            return Self::of_address(std::net::SocketAddr::new(ip, DEFAULT_PORT))
                .ok_or_else(|| error(SeedFlaw::Unusable));
        }
        if let Ok(addr) = lower.parse::<std::net::SocketAddr>() {
            return Self::of_address(addr).ok_or_else(|| error(SeedFlaw::Unusable));
        }
        if lower.trim_start_matches('[').starts_with("fe80:") && lower.contains('%') {
            return Err(error(SeedFlaw::LinkLocal));
        }
        let (host, port) =
            lower.rsplit_once(':').map_or((lower.as_str(), None), |(host, port)| (host, Some(port)));
        let port = port.map_or(Some(DEFAULT_PORT), |port| port.parse().ok().filter(|port| *port != 0));
        let Some(port) = port else { return Err(error(SeedFlaw::Port)) };
        let is_name = |c: char| c.is_alphanumeric() || matches!(c, '-' | '.' | '_');
        if host.is_empty() || !host.chars().all(is_name) {
            return Err(error(SeedFlaw::Host));
        }
        let name = Self(format!("{host}:{port}"));
        if name.0.len() > SEED_BYTES_MAX { Err(error(SeedFlaw::TooLong)) } else { Ok(name) }
    }

    /// Returns the name for a socket address, or `None` if its IP is unspecified or its port is 0.
    pub fn of_address(addr: std::net::SocketAddr) -> Option<Self> {
        let addr = crate::model::identity::canonical(addr);
        (!addr.ip().is_unspecified() && addr.port() != 0).then(|| Self(addr.to_string()))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the socket address, if the name is an IP address with a port.
    pub fn address(&self) -> Option<std::net::SocketAddr> {
        self.0.parse().ok()
    }

    /// Splits the name into its host and its port.
    pub fn host_and_port(&self) -> (&str, u16) {
        let (host, port) = self.0.rsplit_once(':').unwrap_or((&self.0, ""));
        (host, port.parse().unwrap_or(DEFAULT_PORT))
    }

    /// Whether the host is `localhost` or a loopback address.
    pub fn is_loopback(&self) -> bool {
        self.address().map_or_else(|| self.host_and_port().0 == "localhost", |addr| addr.ip().is_loopback())
    }

    /// Validates a received name: whether [`SeedName::parse`] could have produced it.
    pub(crate) fn is_plausible(&self) -> bool {
        Self::parse(&self.0).is_ok_and(|parsed| parsed == *self)
    }
}

/// Joins names with commas, for error messages.
pub(crate) fn names(seeds: &[SeedName]) -> String {
    seeds.iter().map(SeedName::as_str).collect::<Vec<_>>().join(", ")
}

impl fmt::Display for SeedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for SeedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One step from one seed list to the next.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SeedChange {
    /// Add this seed to the list.
    Add(SeedName),
    /// Remove this seed from the list.
    Remove(SeedName),
}

/// A short hash of a seed list's names, for comparing lists.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub struct SeedsTag([u8; 4]);

/// Why a seed list can't be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SeedError {
    /// One seed is malformed.
    #[error(
        "seed {seed:?} {why}: {}",
        why.cure().unwrap_or("write HOST:PORT, IP:PORT or [IPV6]:PORT")
    )]
    Malformed {
        /// The rejected seed, as given.
        seed: String,
        /// Why the seed is malformed.
        why: SeedFlaw,
    },
    /// There are more than [`SEEDS_MAX`].
    #[error("{0} seeds are too many: name 1, 3 or 5 (9 at most); other members need no seat")]
    TooMany(usize),
    /// The prefix `any:` has no host after it.
    #[error("`any:` names no host: write any:HOST, with a name or an address that leads to the replicas")]
    NoHost,
    /// This entry has the prefix `any:`, and the first one does not.
    #[error(
        "{0:?} follows a fixed seed: put `any:` before the first host, where it covers all, or leave it out"
    )]
    LatePrefix(String),
    /// `any:` has this many hosts, which is more than a cluster has members.
    #[error("{0} hosts are too many for `any:`: list a few replicas, or one name that leads to all")]
    TooManyHosts(usize),
}

/// A set of seeds, with a stamp that orders it among earlier and later lists.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct SeedList {
    /// Sorted, without duplicates.
    names: Vec<SeedName>,
    /// The token of the view that decided the list; [`Token::NONE`] for one from a command line.
    stamp: Token,
    /// Whether this list supersedes older ones, however different they are. [`Self::origin`] tells
    /// the two kinds of such lists apart.
    is_recovered: bool,
}

impl SeedList {
    /// Creates a list without a stamp. Order and duplicates don't matter.
    ///
    /// # Errors
    ///
    /// [`SeedError::TooMany`].
    pub fn new(names: impl IntoIterator<Item = SeedName>) -> Result<Self, SeedError> {
        let mut names: Vec<SeedName> = names.into_iter().collect();
        names.sort_unstable();
        names.dedup();
        if names.len() > SEEDS_MAX {
            Err(SeedError::TooMany(names.len()))
        } else {
            Ok(Self { names, stamp: Token::NONE, is_recovered: false })
        }
    }

    /// Returns a copy stamped with the token of the view that decided it.
    #[must_use]
    pub fn decided_by(&self, stamp: Token) -> Self {
        Self { stamp, ..self.clone() }
    }

    /// Restores the stamp and the recovery flag that were stored on disk.
    #[cfg(feature = "runtime")]
    pub(crate) fn restored(self, stamp: Token, is_recovered: bool) -> Self {
        Self { stamp, is_recovered, ..self }
    }

    /// The names, sorted.
    pub fn names(&self) -> &[SeedName] {
        &self.names
    }

    /// The token of the view that decided the list.
    pub const fn stamp(&self) -> Token {
        self.stamp
    }

    /// Whether it comes from a cluster, and not from a command line.
    pub(crate) fn is_decided(&self) -> bool {
        self.stamp != Token::NONE
    }

    pub(crate) const fn is_recovered(&self) -> bool {
        self.is_recovered
    }

    /// The number of seeds, and so of seats.
    pub const fn len(&self) -> usize {
        self.names.len()
    }

    /// Whether the list has no seeds. A list in use is never empty.
    pub const fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns the index of the seat (the vote) with this name.
    pub fn seat(&self, name: &SeedName) -> Option<usize> {
        self.names.binary_search(name).ok()
    }

    /// Applies `change`. Returns `None` if the result would be empty, too long or unchanged.
    //= docs/protocol.md#st-12
    pub fn changed(&self, change: &SeedChange) -> Option<Self> {
        let mut names = self.names.clone();
        match change {
            SeedChange::Add(name) => names.push(name.clone()),
            SeedChange::Remove(name) => names.retain(|known| known != name),
        }
        let list = Self::new(names).ok()?;
        (!list.is_empty() && !list.has_names_of(self)).then_some(list)
    }

    /// Returns a recovered list without the `lost` seeds, stamped above the `newest` known token.
    //= docs/protocol.md#st-13
    pub(crate) fn recovered(&self, lost: &[SeedName], newest: Token) -> Self {
        let names = self.names.iter().filter(|name| !lost.contains(name)).cloned().collect::<Vec<_>>();
        let stamp = Token(newest.0.saturating_add(1));
        Self { names, stamp, is_recovered: true }
    }

    /// Whether this list replaces `other`. It must be newer, and either recovered or
    /// [near](Self::is_near).
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.stamp > other.stamp && (self.is_recovered || self.is_near(other))
    }

    /// Whether both have the same names.
    pub fn has_names_of(&self, other: &Self) -> bool {
        self.names == other.names
    }

    /// Whether the lists are equal, or one has a single extra entry. Majorities of two such lists
    /// always overlap.
    //= docs/protocol.md#st-1
    pub fn is_near(&self, other: &Self) -> bool {
        let lacks = |a: &Self, b: &Self| a.names.iter().filter(|name| b.seat(name).is_none()).count();
        lacks(self, other) + lacks(other, self) <= 1
    }

    /// A four-byte hash of the seed names.
    pub fn tag(&self) -> SeedsTag {
        let digest = blake3::hash(self.to_string().as_bytes());
        let [a, b, c, d, ..] = *digest.as_bytes();
        SeedsTag([a, b, c, d])
    }

    /// Bytes of all names, for the size of messages.
    pub(crate) fn bytes(&self) -> usize {
        self.names.iter().map(|name| name.0.len() + 1).sum()
    }

    /// Validates a received list: its length, its names and their order.
    pub(crate) fn is_plausible(&self) -> bool {
        (1..=SEEDS_MAX).contains(&self.names.len())
            && self.names.iter().all(SeedName::is_plausible)
            && self.names.array_windows().all(|[a, b]| a < b)
    }
}

impl fmt::Display for SeedList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.names.iter().map(SeedName::as_str).collect();
        f.write_str(&names.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(names: &[&str]) -> SeedList {
        SeedList::new(names.iter().map(|name| SeedName::parse(name).unwrap())).unwrap()
    }

    #[test]
    fn a_name_gets_its_port_and_lower_case() {
        let parsed = |text: &str| SeedName::parse(text).map(|name| name.to_string());
        assert_eq!(parsed("Orders-1").unwrap(), "orders-1:7790");
        assert_eq!(parsed("orders-1:80").unwrap(), "orders-1:80");
        assert_eq!(parsed("10.0.0.1").unwrap(), "10.0.0.1:7790");
        assert_eq!(parsed("[FD00::1]:80").unwrap(), "[fd00::1]:80");
        assert_eq!(parsed("::ffff:10.0.0.1").unwrap(), "10.0.0.1:7790");
        for wrong in ["", ":80", "a:", "a:0", "a b:1", "0.0.0.0:1", "dns:a:1", &"x".repeat(97)] {
            assert!(parsed(wrong).is_err(), "{wrong:?}");
        }
    }

    //= docs/protocol.md#st-1
    #[test]
    fn neighbouring_lists_differ_in_one_entry() {
        let abc = list(&["a", "b", "c"]);
        assert_eq!(abc, list(&["C", "b:7790", "a", "a"]), "order, case and repetition do not matter");
        assert!(
            abc.is_near(&abc) && abc.is_near(&list(&["a", "b"])) && abc.is_near(&list(&["a", "b", "c", "d"]))
        );
        assert!(!abc.is_near(&list(&["a", "b", "d"])), "one entry replaced is two steps");
        assert!(!abc.is_near(&list(&["a"])));
    }

    #[test]
    fn more_than_nine_seeds_are_refused() {
        let names = (0..10).map(|n| SeedName::parse(&format!("s{n}")).unwrap());
        assert_eq!(SeedList::new(names), Err(SeedError::TooMany(10)));
    }
}
