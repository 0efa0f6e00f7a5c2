//! Roles: named jobs that exactly one member does at a time.
//!
//! The view names each role's owner. The owner works in a *turn*, one term of ownership. Each turn
//! has its own fencing token, and never resumes once it has ended.
//!
//! A member requests a role in its *record*, its entry in the view. The member that proposes the
//! next view also assigns the roles, so one round of consensus decides both. If an old owner may
//! still be working, the role is *blocked* until that owner's lease has certainly expired.
//!
//! A *group* is a set of numbered roles, or shards, such as `tenants/0` to `tenants/63`. They are
//! spread evenly over the members that request the group.

mod absence;
mod assignment;
mod crontabs;
mod failover;
mod jobs;
mod keys;
mod limits;
mod loads;
mod moves;
mod overview;
mod plan;
mod planner;
mod ranking;
mod restore;
mod spread;
mod stopped;
#[cfg(test)]
pub(crate) mod testing;
mod tracker;
mod turns;

pub use crate::facts::seat_clocks::owners_time;
pub use crate::model::roles::candidacy::Trouble;
pub use crate::model::roles::candidacy::{Candidacy, JobFindings, Report, Unfit};
pub use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState, ClientTurn};
pub use crate::model::roles::crontab::{CRONTAB_PREFIX, CrontabEdit, CrontabReport};
pub use crate::model::roles::job::{
    Cause, Entry, EntryAction, Gap, JobRecord, Notice, Order, Outcome, Progress, Retry, Run,
};
pub use crate::model::roles::label::label;
pub use crate::model::roles::options::{ADDRESS_BYTES_MAX, OptionError, SCHEDULE_BYTES_MAX};
pub use crate::model::roles::refusals::{MoveRefusal, ScheduleConflict};
pub use crate::model::roles::request::{
    MEMBER_ROLES_MAX, ROLE_REQUESTS_MAX, ROLES_MAX, RoleRequest, ShardsRequest,
};
pub use crate::model::roles::secret::{StoppedTurn, TurnSecret};
pub use crate::view::roles::table::{Move, Owner, RoleChange, RoleRow};
pub use crate::wire::roles::words::{Mistake, RUNS_AS};
pub use crontabs::copy::CrontabCopy;
pub use failover::{Failover, Majority, Outage};
pub use keys::key_hash;
pub use overview::{JobState, JobStatus};
pub use planner::{Planner, Step};
pub use turns::Turns;

#[cfg(feature = "runtime")]
pub(crate) use crate::model::roles::label::appearance;
pub(crate) use crate::model::roles::request::shard_of;
pub(crate) use assignment::{has_idle_role, waiting_roles};
pub(crate) use jobs::job_rows;
#[cfg(feature = "runtime")]
pub(crate) use limits::overlaps;
pub(crate) use limits::{is_role_name, names_max};
pub(crate) use loads::moves_max;
pub(crate) use moves::can_move;
#[cfg(feature = "runtime")]
pub(crate) use overview::only_locks_differ;
pub(crate) use plan::plan;
pub(crate) use stopped::explain_waits;
pub(crate) use tracker::{Planned, RoleTracker};
pub(crate) use turns::{RequestOptions, TurnFacts};
