//! What a replica's events show where other members' events name a seed.
//!
//! A replica's vote has a random name that tells a user nothing. So reports show its voter in that place.
//! Such a name is no seat, and never goes into a list or a message.

use super::SeedName;

impl SeedName {
    /// Returns how a report names this seat: a personal one by the member that holds it.
    pub(crate) fn shown(&self, voter: Option<&str>) -> Self {
        if self.is_personal() { Self(voter.unwrap_or("a lost voter").to_owned()) } else { self.clone() }
    }
}
