//! The streams that applications follow: events, and changes of the members.

pub(super) mod choices;
pub(super) mod events;
pub(super) mod followers;
pub(super) mod members;
