//! Methods that earlier releases had. Each one forwards to its replacement.

#![allow(deprecated, reason = "the old names refer to each other")]

use std::time::Duration;

use crate::config::Profile;
use crate::runtime::builder::Builder;
use crate::runtime::handle::Gms;
use crate::time::Timestamp;

impl Gms {
    /// Returns the end of the lease, or [`Timestamp::ZERO`] without a lease.
    #[deprecated(note = "use `Gms::lease`")]
    pub fn connected_until(&self) -> Timestamp {
        let (shared, _) = self.parts();
        shared.published().lease.map_or(Timestamp::ZERO, |lease| lease.until)
    }

    /// Returns how long the lease still lasts.
    #[deprecated(note = "use `Gms::lease` and `Lease::remaining`")]
    pub fn connected_for(&self) -> Duration {
        self.lease().remaining()
    }
}

impl Builder {
    /// Sets the member timeout, unless [`Builder::member_timeout`] or [`Builder::timing`] sets it.
    #[deprecated(note = "use `Builder::member_timeout`")]
    pub const fn profile(mut self, profile: Profile) -> Self {
        self.preset = Some(profile.member_timeout());
        self
    }
}
