//! What a member counts and notices for its operator. The protocol depends on none of it.

pub(super) mod delays;
pub(super) mod measures;
pub(super) mod seat_watch;
pub(super) mod stats;
