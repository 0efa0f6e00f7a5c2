//! What a replica's events show where other members' events name a seed.
//!
//! A replica's vote has a random name that tells a user nothing, but the fields of events have the
//! type [`SeedName`]. So a [`Label`] takes that type on its way to the user. It is no seat, and never
//! goes into a list or a message.

use super::SeedName;
use super::join::{PREFIX, after_prefix};

/// Words for people, in place of a seed's name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Label<'a> {
    /// The name or address of the member that has a vote.
    Voter(&'a str),
    /// A vote whose voter is unknown.
    LostVoter,
    /// All hosts of `--join any:`. There is at least one.
    AnyOf(&'a [SeedName]),
}

impl Label<'_> {
    pub(crate) fn into_name(self) -> SeedName {
        SeedName(match self {
            Self::Voter(voter) => voter.to_owned(),
            Self::LostVoter => "a lost voter".to_owned(),
            Self::AnyOf(hosts) => format!("{PREFIX}{}{}", hosts[0], if hosts.len() > 1 { ",…" } else { "" }),
        })
    }
}

impl SeedName {
    /// Returns how a report names this seat: a personal one by the member that holds it.
    pub(crate) fn shown(&self, voter: Option<&str>) -> Self {
        if self.is_personal() {
            voter.map_or(Label::LostVoter, Label::Voter).into_name()
        } else {
            self.clone()
        }
    }

    /// Whether this came from [`Label::AnyOf`]. No seed can have such a name.
    pub(crate) fn is_any(&self) -> bool {
        after_prefix(&self.0).is_some()
    }
}
