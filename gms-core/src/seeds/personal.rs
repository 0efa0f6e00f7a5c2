//! Personal seats: votes that belong to one replica, wherever it runs.
//!
//! A personal seat travels and is stored as an ordinary seed name, such as
//! `9f3c0a17b2d4e856.invalid:1`. RFC 6761 reserves that domain, so the name leads to no host.
//!
//! Names and lists have no field for their kind, because their bytes are the same in all releases.
//! Only this module decodes them: into a [`Seat`], a [`Mode`] and an [`ListOrigin`].

use crate::model::token::Token;

use super::{SeedList, SeedName};

/// What a message shows in place of a list of personal seats.
pub(crate) const REPLICAS_JOIN: &str = "replicas (any:HOST)";
const SUFFIX: &str = ".invalid:1";
const DIGITS: usize = 16;

/// Whose vote an entry of a list is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Seat {
    /// That of whichever process runs at the named address.
    Fixed,
    /// That of the one replica which drew the name.
    Personal,
    /// Nobody's. It stands in for a personal seat whose name is unknown: in the list of a replica
    /// that knows no cluster, and in an offer, which the spare answers with its own seat.
    Placeholder,
}

/// Who chooses the voters of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// The operator: every seat names an address.
    Fixed,
    /// The operator, who has begun a conversion: the list has seats of both kinds.
    Converting,
    /// The coordinator: no seat names an address.
    Automatic,
}

/// Where a list comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListOrigin {
    /// The process started with it, and knows no cluster.
    Settings,
    /// A cluster decided it, so its seats have had voters.
    Cluster,
    /// An operator dropped lost fixed seeds with `gms recover`.
    Recovery,
    /// A replica spreads it before it founds a cluster. No process has its one seat.
    Call,
}

impl SeedName {
    /// Returns the random number of a personal seat.
    pub(crate) fn number(&self) -> Option<u64> {
        if !self.is_personal() {
            return None;
        }
        u64::from_str_radix(self.0.strip_suffix(SUFFIX)?, 16).ok()
    }

    /// Returns the personal seat with this random number.
    //= docs/protocol.md#rp-1
    pub fn personal(random: u64) -> Self {
        Self(format!("{:016x}{SUFFIX}", random.max(1)))
    }

    /// Returns the name of [`Seat::Placeholder`].
    pub(crate) fn nobody() -> Self {
        Self(format!("{:016x}{SUFFIX}", 0))
    }

    pub(crate) fn kind(&self) -> Seat {
        match self.0.strip_suffix(SUFFIX).filter(|id| id.len() == DIGITS) {
            Some(id) if id.bytes().all(|b| b == b'0') => Seat::Placeholder,
            Some(id) if id.bytes().all(|b| b.is_ascii_hexdigit()) => Seat::Personal,
            _ => Seat::Fixed,
        }
    }

    /// Whether this is a personal seat or its placeholder, and so leads to no host.
    pub fn is_personal(&self) -> bool {
        self.kind() != Seat::Fixed
    }
}

impl SeedList {
    /// Returns the list of a replica that knows no cluster. It can't have a majority.
    pub fn placeholder() -> Self {
        Self::only(SeedName::nobody())
    }

    pub(crate) fn only(seat: SeedName) -> Self {
        Self { names: vec![seat], stamp: Token::NONE, is_recovered: false }
    }

    /// Returns the list with which a founder puts all older ones out of use.
    pub(crate) fn call(seat: SeedName, stamp: Token) -> Self {
        Self { stamp, is_recovered: true, ..Self::only(seat) }
    }

    /// Returns the list that a join request names to say: an operator lets these voters resume.
    pub(crate) fn vouched_for(&self) -> Self {
        Self { is_recovered: true, ..self.clone() }
    }

    /// Whether a full disk stores this list in the space of the previous one. Replicas change their
    /// lists without an operator, who could make room first.
    //= docs/protocol.md#rp-16
    pub fn reuses_disk_space(&self) -> bool {
        planted!(FullDiskBlocksList => return false);
        self.has_personal_seat()
    }

    /// Returns who chooses the voters of this list.
    pub fn mode(&self) -> Mode {
        match self.names.iter().filter(|name| name.is_personal()).count() {
            0 => Mode::Fixed,
            personal if personal < self.len() => Mode::Converting,
            _ => Mode::Automatic,
        }
    }

    /// Whether the rules for replicas apply, as they do from the first step of a conversion.
    pub(crate) fn has_personal_seat(&self) -> bool {
        self.mode() != Mode::Fixed
    }

    /// Returns where this list comes from.
    pub fn origin(&self) -> ListOrigin {
        match (self.is_recovered, self.mode()) {
            (true, Mode::Fixed) => ListOrigin::Recovery,
            (true, Mode::Converting | Mode::Automatic) => ListOrigin::Call,
            (false, _) if self.is_decided() => ListOrigin::Cluster,
            (false, _) => ListOrigin::Settings,
        }
    }

    pub(crate) fn seats_shared_with(&self, other: &Self) -> usize {
        self.names.iter().filter(|seat| other.seat(seat).is_some()).count()
    }

    /// Whether a replica replaces `other` with this list. Two founders may pick the same stamp.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        self.is_decided()
            && self.stamp <= Token::MAX
            && (self.stamp, &self.names) > (other.stamp, &other.names)
    }

    /// Describes the list to a process with another `--join`.
    pub(crate) fn as_join(&self) -> String {
        if self.has_personal_seat() { REPLICAS_JOIN.to_owned() } else { self.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{name, seed, seeds_of};

    #[test]
    fn a_name_says_whose_vote_it_is() {
        for (text, kind) in [
            ("9f3c0a17b2d4e856.invalid:1", Seat::Personal),
            ("0000000000000000.invalid:1", Seat::Placeholder),
            ("9f3c0a17b2d4e856.invalid:2", Seat::Fixed),
            ("9f3c0a17b2d4e85x.invalid:1", Seat::Fixed),
            ("0.invalid:1", Seat::Fixed),
        ] {
            assert_eq!(name(text).kind(), kind, "{text}");
        }
        assert_eq!(SeedName::personal(0).kind(), Seat::Personal, "no replica draws the placeholder");
    }

    #[test]
    fn a_list_says_its_mode_and_origin() {
        let mixed = SeedList::new([seed(0), SeedName::personal(1)]).unwrap();
        for (list, mode, origin) in [
            (seeds_of(0), Mode::Fixed, ListOrigin::Settings),
            (seeds_of(3).recovered(&[seed(0)], Token(5)), Mode::Fixed, ListOrigin::Recovery),
            (mixed.decided_by(Token(5)), Mode::Converting, ListOrigin::Cluster),
            (SeedList::placeholder(), Mode::Automatic, ListOrigin::Settings),
            (SeedList::call(SeedName::personal(1), Token(5)), Mode::Automatic, ListOrigin::Call),
        ] {
            assert_eq!((list.mode(), list.origin()), (mode, origin), "{list}");
        }
    }
}
