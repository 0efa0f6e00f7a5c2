//! What only the project's own crates may use. Any release may change or remove it.
//!
//! A public item is a promise, even if the documentation hides it. So an item that the program, the
//! HTTP API or the simulator needs, and users don't, is exported here and nowhere else.

pub use crate::engine::seat_guard::wait_for_seed_name;
pub use crate::engine::shutdown::Shutdown;
pub use crate::model::candidacy::Findings;
pub use crate::wire::words::{Mistake, RUNS_AS};
pub use crate::worker::crontab::{Reload, must_forget};

use crate::wire::Feature;
use crate::wire::container::Capability;
use crate::{Member, View};

/// Whether a member knows the question with which status asks for its report, and the cluster can
/// carry that question.
pub fn answers_surveys(view: &View, member: &Member) -> bool {
    member.is_capable(Capability::Surveys) && view.has(Feature::Notes)
}
