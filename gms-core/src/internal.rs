//! What only the project's own crates may use. Any release may change or remove it.
//!
//! A public item is a promise, even if the documentation hides it. So an item that the program, the
//! HTTP API or the simulator needs, and users don't, is exported here and nowhere else.

pub use crate::engine::seat_guard::wait_for_seed_name;
pub use crate::engine::shutdown::Shutdown;
pub use crate::event::status::Delays;
pub use crate::model::candidacy::Findings;
#[cfg(feature = "runtime")]
pub use crate::runtime::sources::TwoSources;
pub use crate::wire::words::{Mistake, RUNS_AS};
pub use crate::worker::crontab::{Reload, must_forget};

use crate::roles::RoleMark;
use crate::wire::Feature;
use crate::wire::container::Capability;
use crate::{Member, View};

/// Whether a member knows the question with which status asks for its report, and the cluster can
/// carry that question.
pub fn answers_surveys(view: &View, member: &Member) -> bool {
    member.is_capable(Capability::Surveys) && view.has(Feature::Notes)
}

/// Whether a member connects to another one that asks it to.
pub fn connects_back(member: &Member) -> bool {
    member.is_capable(Capability::ConnectsBack)
}

/// Whether a job's state comes from a line of a crontab.
pub const fn is_from_crontab(mark: &RoleMark) -> bool {
    mark.is_from_crontab()
}

/// Returns the records of `view` that may differ in `other`, without comparing all of them.
pub fn records_apart_from<'a>(view: &'a View, other: &'a View) -> impl Iterator<Item = &'a Member> {
    view.records_apart_from(other)
}

/// Returns a member's worst delays of the last day.
#[cfg(feature = "runtime")]
pub fn delays(gms: &crate::Gms) -> Option<Delays> {
    gms.delays()
}

/// Returns the name of a member's transport.
#[cfg(feature = "runtime")]
pub fn transport_name(gms: &crate::Gms) -> &'static str {
    gms.transport_name()
}
