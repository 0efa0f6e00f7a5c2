//! What only the project's own crates may use. Any release may change or remove it.
//!
//! A public item is a promise, even if the documentation hides it. So an item that the program, the
//! HTTP API or the simulator needs, and users don't, is exported here and nowhere else.

pub use crate::engine::rejoin::FLAPS_WITHIN;
pub use crate::engine::seat_guard::wait_for_seed_name;
pub use crate::engine::shutdown::Shutdown;
pub use crate::event::status::Delays;
pub use crate::followers::list::MemberList;
pub use crate::followers::news::{
    ServiceNews, check_result, drain_change, new_check_result, new_drain, service_news,
};
pub use crate::followers::serving::{Choice, PARTIAL, RECENT, Service, keeps_gray, service_key, services_of};
pub use crate::followers::{Gray, Shown};
pub use crate::member::services::{
    HEALTH_TAG, SERVICE_TAG, UNCHECKED_TAG, entry_in, has_service, is_services_tag, named_service,
    named_services, service_in,
};
pub use crate::membership::replicas::advice::{DEAD_END, bootstrap_advice};
pub use crate::membership::replicas::discovery::Listing;
pub use crate::membership::replicas::lookups::{LOOKUP_TIMEOUT, LookupWork};
pub use crate::membership::replicas::order::OrderRequest;
pub use crate::membership::replicas::report::{
    BootstrapError, BootstrapProgress, Census, Doubts, LoopbackName, Meeting, Outsiders, ReplicaReport, Wait,
};
pub use crate::membership::replicas::reunion::obstacle::Obstacle;
pub use crate::membership::replicas::voters::choice::Electorate;
pub use crate::membership::replicas::{ReplicaSetup, Reunite, VOTERS_DEFAULT, VOTERS_MAX, members_only_name};
pub use crate::model::identity::is_one_host;
#[cfg(feature = "runtime")]
pub use crate::platform::IS_LINUX;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::advertise::choose_address;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::host_name::HostName;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::resolve::is_unanswered;
#[cfg(feature = "runtime")]
pub use crate::runtime::address::sources::TwoSources;
#[cfg(feature = "runtime")]
pub use crate::runtime::state_dir::check_permissions as check_state_dir;
pub use crate::seeds::founders::Founders;
pub use crate::seeds::join::{Join, parse_join};
pub use crate::seeds::personal::{Mode, Origin};
pub use crate::wire::roles::words::{Mistake, RUNS_AS};

/// Tags as text.
pub mod tags {
    pub use crate::member::tags::{check, explain_no_match, parse_filter, parse_one, parse_setting};
}
