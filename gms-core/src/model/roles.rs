//! The plain values of jobs, locks and shards: who asks for a role, on which terms, and the state of a job.

pub(crate) mod candidacy;
pub(crate) mod claim;
pub(crate) mod crontab;
pub(crate) mod job;
pub(crate) mod label;
pub(crate) mod options;
pub(crate) mod refusals;
pub(crate) mod request;
pub(crate) mod scope;
pub(crate) mod secret;
