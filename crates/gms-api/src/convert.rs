//! Builds answers from the types of `gms-core`. Only for `gms-http` and `gms`: it may change in any release.
//!
//! It is here because only this crate can write its non-exhaustive types as literals. So the compiler
//! finds each place that must fill a new field.

mod authorities;
mod candidates;
mod catalog;
mod certificates;
mod damping;
mod default_dir;
mod events;
mod health;
mod jobs;
mod names;
mod outsiders;
mod removals;
mod replicas;
mod replies;
mod status;
mod survey;

pub use crate::event::sentence::doubt;
pub use crate::health::cluster::MISSED_FOR;
pub use crate::health::services::OPEN_THE_PORT;
pub use crate::health::vacancies::{Vacancies, Vacancy};
pub use crate::values::whole_millis;
pub use candidates::{read_entry, read_report};
pub use catalog::{Catalog, Farewell};
pub use certificates::certificates;
pub use damping::{damped, explain_damping};
pub use events::{
    add_departed_services, add_drains, brief_view, event, event_kind, lagged, retagged, seed_replies, stamp,
    started,
};
pub use gms_core::member::HEALTH_TAG;
pub use health::{LocalState, PRIORITY_LOWERED, health, outage};
pub use jobs::{RUNS_AS, job_changes, missed_times, open_run, owners, role, roles, roles_where};
pub use names::Names;
pub use removals::Removals;
pub use replies::{
    accepted, checked, claim, drain_accepted, ended_claim, healthy, left, limit_accepted, member_accepted,
    move_accepted, problem, ready, renewal, seeds_step, tags_accepted,
};
pub use status::{mark_quiet, mark_shown, member, seeds, step_after_why, timing, view, warning};
pub use survey::{SMALL_CLUSTER, Survey};

/// Returns a variant's name as JSON has it.
pub fn variant_name(variant: impl Into<&'static str>) -> &'static str {
    variant.into()
}

fn micros(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
