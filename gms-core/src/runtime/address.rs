//! Finds addresses: this member's own, and those behind the names in `--join`.
//!
//! These modules only ask the host and DNS. `driver/addresses.rs` decides when a member moves.

pub(crate) mod advertise;
pub(crate) mod host_name;
pub(super) mod interfaces;
pub(super) mod lifetimes;
pub(super) mod network;
pub(crate) mod resolve;
pub(crate) mod sources;

pub use advertise::choose_address;
pub use host_name::HostName;
pub use resolve::is_unanswered;
pub use sources::TwoSources;
