//! Compares the role requests of two versions of a record, without decoding them.
//!
//! A record may describe two thousand jobs, and each use of a lock changes it. Decoding both versions
//! would cost far more than the lock.
//!
//! The hard case is that an attribute names its request by index, so a new lock renumbers the jobs
//! after it. A job's attributes are therefore compared by its place among the jobs.

use crate::model::roles::request::RoleRequest;
use crate::model::roles::scope::{Scope, unmatched};
use crate::model::token::Token;

use super::{ATTRIBUTE_UPDATE, FLAG_LOCK, Numbered, attributes, flags};

/// A record's requests, sorted into what may differ by name and what must be equal.
#[derive(Default)]
pub(crate) struct RawRequests<'a> {
    /// The requests that are not for locks, with their flags.
    jobs: Vec<(&'a RoleRequest, u8)>,
    /// Their attributes: the place in `jobs`, the tag and the value.
    job_attributes: Vec<(usize, u8, &'a [u8])>,
    locks: Vec<(&'a str, Token, u8)>,
    lock_attributes: Vec<(&'a str, u8, &'a [u8])>,
    updates: Vec<&'a [u8]>,
}

impl<'a> RawRequests<'a> {
    pub(crate) fn new(requests: &'a [RoleRequest], extensions: &'a [Numbered]) -> Self {
        let mut raw = Self::default();
        raw.jobs.reserve(requests.len());
        raw.job_attributes.reserve(requests.len());
        // For each request: its place in `jobs`, or `None` for a lock.
        let mut places = Vec::with_capacity(requests.len());
        for (request, flags) in requests.iter().zip(flags(extensions)) {
            if flags & FLAG_LOCK != 0 && request.shards.is_none() {
                places.push(None);
                raw.locks.push((&request.role, request.done, flags));
            } else {
                places.push(Some(raw.jobs.len()));
                raw.jobs.push((request, flags));
            }
        }
        for (index, tag, value) in attributes(extensions, requests.len()) {
            match places.get(index) {
                _ if tag == ATTRIBUTE_UPDATE => raw.updates.push(value),
                Some(Some(place)) => raw.job_attributes.push((*place, tag, value)),
                Some(None) => raw.lock_attributes.push((&requests[index].role, tag, value)),
                // Readers skip it too.
                None => {}
            }
        }
        raw
    }

    /// Returns the locks and job updates that differ from `old`, or all roles if another request does.
    pub(crate) fn touched_since(self, old: Self) -> Scope {
        if self.jobs != old.jobs || self.job_attributes != old.job_attributes {
            return Scope::All;
        }
        let mut scope = Scope::NONE;
        for (lock, ..) in unmatched(old.locks, self.locks, |a, b| a < b).into_iter().flatten() {
            scope.add(lock);
        }
        let attributes = unmatched(old.lock_attributes, self.lock_attributes, |a, b| a < b);
        for (lock, ..) in attributes.into_iter().flatten() {
            scope.add(lock);
        }
        // An update begins with its job's name and a NUL, so bytes sort as names do.
        for update in unmatched(old.updates, self.updates, |a, b| a < b).into_iter().flatten() {
            let name = update.split(|byte| *byte == 0).next().unwrap_or_default();
            scope.add(&String::from_utf8_lossy(name));
        }
        scope
    }
}
