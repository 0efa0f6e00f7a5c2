//! What only the project's own crates may use. Any release may change or remove it.

#[cfg(feature = "client")]
pub use crate::client::account::at_default_port;
#[cfg(feature = "client")]
pub use crate::client::changes::ChangeSignal;
#[cfg(feature = "client")]
pub use crate::client::claims::open_and_renew;
#[cfg(feature = "client")]
pub use crate::client::error::wrong_dates;
#[cfg(feature = "client")]
pub use crate::client::events::peek_events;
#[cfg(feature = "client")]
pub use crate::client::requests::{peek_list, peek_view};
pub use crate::event::sentence::{excluded, is_passing_refusal};
pub use crate::health::cluster::recent_removals;
pub use crate::health::outages::{FROZEN, LostHost, lost_hosts, own_checks};
pub use crate::health::replicas::is_personal_seat;
pub use crate::health::services::whereabouts;
pub use crate::history::AFTER_OUTAGE;
pub use crate::members::{
    FORMING, current_list, explain_no_match, filter_by_tags, list_or_stale, listed_in, narrow,
    shrinks_by_restart, without_measurements,
};
pub use crate::seeds::lost_address;
pub use crate::services::selected_by;
pub use crate::values::some;
