//! The plain data types that members' records, views and the wire format are built from.
//!
//! They live here so that views and the codec need not depend on the logic of roles and clients.
//! The public modules re-export them.

pub(crate) mod candidacy;
pub(crate) mod claim;
pub(crate) mod crontab;
pub(crate) mod identity;
pub(crate) mod job;
pub(crate) mod label;
pub(crate) mod options;
pub(crate) mod proof;
pub(crate) mod refusals;
pub(crate) mod request;
pub(crate) mod scope;
pub(crate) mod secret;
pub(crate) mod small_map;
pub(crate) mod token;
