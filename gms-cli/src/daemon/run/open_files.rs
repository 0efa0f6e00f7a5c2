//! Raises the limit of open files.
//!
//! The usual 1024 is too low for a *seed*, a member listed in `--join`, in a large cluster.

use gms_core::config::MEMBERS_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A seed's connections per member: one for messages and one for liveness checks, in each direction.
pub(super) const PER_MEMBER: u64 = 4;
/// Enough for the largest cluster, strangers and HTTP clients. Programs inherit it, and some loop over all possible descriptors,
/// so the hard limit could be too much.
pub(super) const WANTED: u64 = 4 * PER_MEMBER * MEMBERS_MAX as u64;
/// Enough for the most connections and proofs that clients may have.
pub(super) const WITH_CLIENTS: u64 = 65_536;

/// Raises the soft limit as far as needed and allowed, and returns the limit in force.
pub(super) fn raise() -> u64 {
    raise_to(WANTED)
}

pub(super) fn raise_to(wanted: u64) -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let [soft, hard] = [limit.current, limit.maximum].map(|limit| limit.unwrap_or(u64::MAX));
    let raised = soft.max(wanted.min(hard).min(crate::platform::OPEN_FILES_MAX));
    setrlimit(Resource::Nofile, Rlimit { current: Some(raised), ..limit }).map_or(soft, |()| raised)
}
