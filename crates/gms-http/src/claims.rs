//! Keeps the open *claims* of HTTP clients under random ids, and limits their request rates.
//!
//! A claim is a client's standing request for a job, lock or shards. It is granted *turns*, periods of
//! exclusive ownership, by the rules in `gms_core::engine::roles`.

mod proofs;
mod registry;
mod sessions;

use std::sync::{Arc, Mutex, PoisonError};

use axum::http::StatusCode;
use gms_api::Definition;
use gms_core::{ClaimError, ClientClaim, Timestamp, clock};
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;

use crate::problem::Problem;
use crate::runs::Registration;
use proofs::Death;
pub(crate) use proofs::Proofs;
use registry::Registry;

/// New claims a second. One member grants fewer locks than that.
const OPENS_MAX: u32 = 20_000;
/// Requests a second for one claim. A client needs eight in a member timeout, and two for each turn that it
/// is offered.
const REQUESTS_MAX: u32 = 1_000;

/// Takes the command that a client runs for its job, for `gms jobs show`.
pub(crate) type Definer = watch::Sender<Definition>;

#[derive(Default)]
pub(crate) struct Claims {
    open: Registry<OpenClaim>,
    new_claims: Rate,
    /// A session renews many claims of one client together.
    sessions: Registry<Arc<sessions::Slot>>,
}

#[derive(Clone)]
struct OpenClaim {
    claim: Arc<ClientClaim>,
    /// The rate of its requests.
    rate: Arc<Rate>,
    /// `None` for locks and shards, which have no command.
    definer: Option<Definer>,
}

impl Claims {
    /// Counts a request for a new claim.
    pub(crate) fn admit(&self) -> Result<(), Problem> {
        self.new_claims.count(clock::now(), OPENS_MAX, "new claims")
    }

    /// Keeps a claim until it ends, and returns its id. It also ends when the client provably dies (`death`),
    /// or when a more privileged user takes the job's name (`registration`).
    pub(crate) fn insert(
        &self,
        claim: ClientClaim,
        death: Option<Death>,
        mut registration: Option<Registration>,
        definer: Option<Definer>,
    ) -> Result<String, Problem> {
        let claim = Arc::new(claim);
        let entry =
            self.open.insert(OpenClaim { claim: Arc::clone(&claim), rate: Arc::default(), definer })?;
        let id = entry.id.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = claim.ended() => {}
                // Boxed, or each idle claim would keep room for this call.
                Some(()) = async { death?.proved().await } => Box::pin(claim.close_dead()).await,
                // Its client may still be at work, so the claim is dropped and its turns run out.
                Some(()) = async { registration.as_mut()?.evicted().await; Some(()) } => {}
            }
            // This removes the claim from `self.open`.
            drop(entry);
        });
        Ok(id)
    }

    /// Finds a claim for a request that counts towards its rate.
    pub(crate) fn counted(&self, id: &str) -> Result<Arc<ClientClaim>, Problem> {
        let OpenClaim { claim, rate, .. } = self.open.find(id).ok_or(ClaimError::Expired)?;
        rate.count(clock::now(), REQUESTS_MAX, "requests for one claim")?;
        Ok(claim)
    }

    /// Finds a claim whatever its rate. Refusing a release would only hold others up.
    pub(crate) fn find(&self, id: &str) -> Option<Arc<ClientClaim>> {
        self.open.find(id).map(|open| open.claim)
    }

    pub(crate) fn definer(&self, id: &str) -> Option<Definer> {
        self.open.find(id)?.definer
    }
}

/// The limit on open files, from which those on connections and proofs follow.
pub(crate) fn open_files_max() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

/// A second of the clock, and the number of requests in it.
#[derive(Default)]
struct Rate(Mutex<(u64, u32)>);

impl Rate {
    fn count(&self, now: Timestamp, max: u32, what: &str) -> Result<(), Problem> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let second = now.since(Timestamp::ZERO).as_secs();
        let (last_second, last_count) = *last;
        let earlier = if last_second == second { last_count } else { 0 };
        if earlier >= max {
            let detail = format!("a member takes at most {max} {what} a second: pause, then try again");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, detail).with_code("too_many_requests"));
        }
        *last = (second, earlier + 1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_refused_for_one_second() {
        let rate = Rate::default();
        let codes =
            [1000, 1001, 1999, 2000].map(|ms| rate.count(Timestamp::from_millis(ms), 2, "").err()?.code);
        assert_eq!(codes, [None, None, Some("too_many_requests"), None]);
    }
}
