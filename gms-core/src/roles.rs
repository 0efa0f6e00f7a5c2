//! Roles: jobs that exactly one member does at a time. The view says who owns each; the member that is named works in a *turn*,
//! which has a token of its own and ends for good.
//!
//! A *group* is a number of roles that the same members want, such as the shards of a map: `tenants/0` to `tenants/63`. They are
//! spread evenly.

mod absence;
mod assignment;
mod keeper;
mod label;
mod loads;
mod marks;
mod moves;
mod stopped;
mod table;
#[cfg(test)]
mod testing;
mod turns;
mod wishes;

pub(crate) use absence::UNASKED;
pub(crate) use assignment::assign;
pub(crate) use keeper::Keeper;
#[cfg(feature = "runtime")]
pub(crate) use label::appearance;
pub use label::label;
pub(crate) use marks::extension_bytes_max;
pub(crate) use moves::can_move;
pub use moves::{Move, MoveRefusal};
pub(crate) use stopped::explain_waits;
#[cfg(feature = "runtime")]
pub(crate) use table::shard_of;
pub use table::{Owner, ROLES_MAX, Role, RoleChange};
pub(crate) use table::{changed, is_plausible};
pub(crate) use turns::TurnFacts;
pub use turns::Turns;
pub use wishes::{RoleWish, ShardsWish, WISHES_MAX};
