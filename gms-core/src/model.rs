//! The plain values that records, views and the wire format are made of. The public modules export them.

pub(crate) mod candidacy;
pub(crate) mod claim;
pub(crate) mod crontab;
pub(crate) mod identity;
pub(crate) mod job;
pub(crate) mod label;
pub(crate) mod options;
pub(crate) mod refusals;
pub(crate) mod request;
pub(crate) mod secret;
