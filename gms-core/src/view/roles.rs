//! The part of a view that says who owns each role, and what the cluster remembers of each job.

pub(crate) mod decoded;
pub(crate) mod requests;
pub(super) mod rows;
pub(crate) mod table;
