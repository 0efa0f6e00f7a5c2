//! Pins each *claim*, a client's request for a job or lock, to the IP address that opened it: its *home*.
//!
//! Only that member knows the claim. A DNS name may stop resolving, or lead to another member, while that one
//! is well. The same holds for a *session*, which renews many claims together.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::Deserialize;

use crate::routes::{CLAIM, CLOSE_CLAIM, OPEN_CLAIM, RENEW_ALL, Spec};

/// As many claims as a member takes. This bounds those that are never closed.
const CLAIMS_MAX: usize = 8192;

/// The id of each claim or session, and the address that opened it. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Homes(Arc<Mutex<VecDeque<(String, SocketAddr)>>>);

/// The part of an answer that names the claim or session.
#[derive(Deserialize)]
struct Opened {
    #[serde(alias = "session")]
    id: String,
}

impl Homes {
    /// The address for a request to the route `spec`, if `name` is the id of an open claim or a session.
    pub(super) fn of(&self, spec: Spec, name: &str) -> Option<SocketAddr> {
        if !spec.path.starts_with(CLAIM.spec.path) && !spec.path.starts_with(RENEW_ALL.spec.path) {
            return None;
        }
        self.lock().iter().rfind(|(id, _)| id == name).map(|(_, home)| *home)
    }

    /// Learns from a request that `peer` has answered with success.
    pub(super) fn note(&self, spec: Spec, name: &str, peer: SocketAddr, answer: &[u8]) {
        if spec.path == CLOSE_CLAIM.spec.path {
            self.lock().retain(|(id, _)| id != name);
        } else if [OPEN_CLAIM.spec.path, RENEW_ALL.spec.path].contains(&spec.path)
            && let Ok(Opened { id }) = serde_json::from_slice(answer)
            // A renewal that repeats its session's id has opened nothing.
            && id != name
        {
            let mut homes = self.lock();
            if homes.len() == CLAIMS_MAX {
                homes.pop_front();
            }
            homes.push_back((id, peer));
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<(String, SocketAddr)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
