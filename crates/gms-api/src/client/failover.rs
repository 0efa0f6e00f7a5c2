//! Decides whether a failed request may be repeated at the client's next address.
//!
//! Only requests about the whole cluster may. A write is repeated only if it could not even connect.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Client, Error, ErrorKind};
use crate::routes::{self, Method, Spec};

/// Writes that mean the same on every member. A `leave` at the next address would end the wrong one.
const CLUSTER_WRITES: &[Spec] = &[
    routes::SHOW_ROLE.spec,
    routes::RUN_OUTPUT.spec,
    routes::MOVE_ROLE.spec,
    routes::FORGET_ROLE.spec,
    routes::FORGET_STANDBYS.spec,
    routes::RUN_ROLE.spec,
    routes::STOP_RUN.spec,
    routes::PAUSE_ROLE.spec,
    routes::RESUME_ROLE.spec,
    routes::ACKNOWLEDGE_ROLE.spec,
    routes::CHANGE_SEEDS.spec,
    routes::STEP_SEEDS.spec,
    routes::SUSPECT.spec,
    routes::CHECK.spec,
    routes::REMOVE.spec,
];
/// Reads for which another member's answer would mislead.
const OWN_READS: [Spec; 6] = [
    routes::READY.spec,
    routes::HEALTHY.spec,
    routes::METRICS.spec,
    routes::CONFIG.spec,
    routes::ACTIVE.spec,
    routes::CLAIM.spec,
];

impl Client {
    /// Returns one client for each address, in order.
    pub fn split(&self) -> Vec<Self> {
        (0..=self.fallbacks.len()).map(|index| self.only(index)).collect()
    }

    /// A client for one address: 0 is the main endpoint, and the fallbacks follow.
    fn only(&self, index: usize) -> Self {
        let endpoint = index.checked_sub(1).map_or(&self.endpoint, |index| &self.fallbacks[index]).clone();
        Self { endpoint, fallbacks: Vec::new(), preferred: Arc::default(), ..self.clone() }
    }
}

/// The way of one request through a client's addresses.
pub(super) struct Round<'a> {
    all: &'a Client,
    spec: Spec,
    /// The index of the address to ask now.
    index: usize,
    /// How many other addresses it may still try.
    retries_left: usize,
}

impl<'a> Round<'a> {
    pub(super) fn new(all: &'a Client, spec: Spec) -> Self {
        let is_among = |specs: &[Spec]| specs.iter().any(|other| other.path == spec.path);
        let is_about_cluster = match spec.method {
            Method::Get => !is_among(&OWN_READS),
            Method::Post => is_among(CLUSTER_WRITES),
        };
        let (index, retries_left) = if is_about_cluster {
            (all.preferred.load(Ordering::Relaxed), all.fallbacks.len())
        } else {
            (0, 0)
        };
        Self { all, spec, index, retries_left }
    }

    /// The client for the address to ask now.
    pub(super) fn client(&self) -> Client {
        self.all.only(self.index)
    }

    /// Goes on to the next address, or gives the error back if the request ends with it.
    pub(super) fn go_on(&mut self, error: Error) -> Result<(), Error> {
        let may_repeat = match (self.spec.method, &error.kind) {
            (Method::Get, ErrorKind::Refused(problem)) => problem.status == 503,
            (Method::Get, _) | (Method::Post, ErrorKind::Unreachable(_) | ErrorKind::Untrusted(_)) => true,
            // It may have taken effect.
            (Method::Post, _) => false,
        };
        if !may_repeat || self.retries_left == 0 {
            return Err(error);
        }
        self.retries_left -= 1;
        self.index = (self.index + 1) % (self.all.fallbacks.len() + 1);
        // A silent address would otherwise cost each request a whole timeout.
        self.all.preferred.store(self.index, Ordering::Relaxed);
        Ok(())
    }
}
