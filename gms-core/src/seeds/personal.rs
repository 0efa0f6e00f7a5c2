//! Personal seats: votes that belong to one replica, wherever it runs.
//!
//! A personal seat travels and is stored as an ordinary seed name, such as
//! `9f3c0a17b2d4e856.invalid:1`. RFC 6761 reserves that domain, so the name leads to no host.

use crate::model::token::Token;

use super::{SeedList, SeedName};

const SUFFIX: &str = ".invalid:1";
const DIGITS: usize = 16;

impl SeedName {
    /// Returns the personal seat with this random number.
    //= docs/protocol.md#rp-1
    pub(crate) fn personal(random: u64) -> Self {
        Self(format!("{:016x}{SUFFIX}", random.max(1)))
    }

    /// Returns the personal seat that no replica has.
    pub(crate) fn nobody() -> Self {
        Self(format!("{:016x}{SUFFIX}", 0))
    }

    /// Returns how a report names this seat: a personal one by the member that holds it.
    pub(crate) fn shown(&self, holder: Option<&str>) -> Self {
        if self.is_personal() { Self(holder.unwrap_or("a lost voter").to_owned()) } else { self.clone() }
    }

    pub(crate) fn is_personal(&self) -> bool {
        self.0
            .strip_suffix(SUFFIX)
            .is_some_and(|id| id.len() == DIGITS && id.bytes().all(|b| b.is_ascii_hexdigit()))
    }
}

impl SeedList {
    /// Returns the list of a replica that knows no cluster. It can't have a majority.
    pub(crate) fn placeholder() -> Self {
        Self::only(SeedName::nobody())
    }

    pub(crate) fn only(seat: SeedName) -> Self {
        Self { names: vec![seat], stamp: Token::NONE, is_recovered: false }
    }

    /// Returns the list with which a founder puts all older ones out of use.
    pub(crate) fn call(seat: SeedName, stamp: Token) -> Self {
        Self { stamp, is_recovered: true, ..Self::only(seat) }
    }

    pub(crate) fn has_personal_seat(&self) -> bool {
        self.names.iter().any(SeedName::is_personal)
    }

    /// Whether a replica replaces `other` with this list. Two founders may pick the same stamp.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        self.is_decided()
            && self.stamp <= Token::MAX
            && (self.stamp, &self.names) > (other.stamp, &other.names)
    }

    /// Describes the list to a process with another `--join`.
    pub(crate) fn as_join(&self) -> String {
        if self.has_personal_seat() { "replicas (any:HOST)".to_owned() } else { self.to_string() }
    }
}
