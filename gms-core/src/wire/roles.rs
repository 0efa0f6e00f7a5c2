//! How role requests, candidates and the state of jobs fit into records and views.
//!
//! `v2` has the frame, `v3` the values within it, and `words` the facts that travel as English.

pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod words;
