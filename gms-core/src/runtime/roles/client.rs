//! Handles with which a server, such as `gms run`, acquires roles for other programs (its clients).
//!
//! A *role* is a job or lock with one owner at a time. A *claim* is a client's registration for
//! one, and a *turn* is one term of ownership. A client holds each turn under a lease that it must
//! renew. A client that disappears may still be working, so its role moves only when that lease has
//! expired.
//!
//! The member first *offers* a turn, and the client accepts by naming it in a renewal. Each turn
//! has a public fencing *token*, and a *secret* that proves that the client held it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use crate::engine::roles::{ClaimCall, ClaimRelease, Renewal, Renewed, SessionId};
use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState};
use crate::model::roles::refusals::ClaimError;
use crate::model::roles::secret::StoppedTurn;
use crate::model::token::Token;
use crate::roles::{Entry, Report};
use crate::runtime::alarm;
use crate::runtime::handle::Gms;
use crate::runtime::request::roles::{ClaimHandle, ClaimUpdate, ClientCall, ClientListener, Listener};
use crate::runtime::request::{Request, RequestQueue};

impl Gms {
    /// Asks for a role, a lock or shards on behalf of another program.
    ///
    /// This is for servers such as `gms run`. For work in this process, use [`Gms::role`] or
    /// [`Gms::lock`]. It returns once the client is queued, or has an offer if the request is
    /// [without waiting](ClaimRequest::without_waiting). This method is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the request is invalid or over a limit. A
    /// request without waiting also fails like [`Gms::try_lock`].
    pub async fn claim(&self, request: ClaimRequest) -> Result<ClientClaim, ClaimError> {
        let waits = request.waits;
        let claim = self.open_claim(request, None).await?;
        claim.opened(waits).await?;
        Ok(claim)
    }

    /// Like [`Gms::claim`], and waits up to `patience` for [a reason to answer](ClaimState::ends_first_wait).
    ///
    /// The member's own thread then renews the claim and its offers, which saves a lock several hops
    /// between threads. The state has no time if the wait ended first.
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::claim`].
    pub async fn claim_and_renew(
        &self,
        request: ClaimRequest,
        patience: Duration,
    ) -> Result<(ClientClaim, ClaimState), ClaimError> {
        let waits = request.waits;
        let (reply, renewed) = oneshot::channel();
        let claim = self.open_claim(request, Some(reply)).await?;
        let mut untold = Untold(Some(Arc::clone(&claim.claim)));
        // The client must still be in time for its next renewal.
        let limit = self.view().map_or(Duration::ZERO, |view| view.timing().member_timeout / 4);
        let gives_up = async {
            alarm::sleep(patience.min(limit)).await;
            claim.opened(waits).await?;
            let state = claim.state()?;
            if state.ends_first_wait() {
                // The driver sends its renewal right after such a state.
                std::future::pending::<()>().await;
            }
            Ok::<_, ClaimError>(state)
        };
        let state = tokio::select! {
            biased;
            // The driver drops the sender if the claim ends, and the state has the reason.
            renewed = renewed => renewed.unwrap_or_else(|_| claim.state())?,
            state = gives_up => state?,
        };
        untold.0 = None;
        Ok((claim, state))
    }

    /// Queues the opening of a claim. Its state means nothing until it is [opened](ClientClaim::opened).
    async fn open_claim(
        &self,
        request: ClaimRequest,
        first_renewal: Option<oneshot::Sender<ClaimUpdate>>,
    ) -> Result<ClientClaim, ClaimError> {
        let (updates, update) = watch::channel(Err(ClaimError::Stopped));
        let permit = self.parts().1.acquire_permits(0).await.ok_or(ClaimError::Stopped)?;
        let listener = Listener::Client(ClientListener { updates, first_renewal });
        let claim = ClaimHandle::open(self.parts(), request, Some(permit), |_| listener);
        Ok(ClientClaim { claim, update })
    }

    /// Releases turns in which a client has stopped working, even if another member granted them.
    ///
    /// If the granting member has died, this lets the roles move without waiting for a timeout. A
    /// release with a wrong secret does nothing. Returns `false` if too many releases are queued;
    /// the client should then retry.
    ///
    /// # Errors
    ///
    /// The member has stopped.
    pub async fn release_by_secret(&self, turns: Vec<StoppedTurn>) -> Result<bool, ClaimError> {
        let call = self.parts().1.call(turns.len(), |reply| ClientCall::ReleaseBySecret { turns, reply });
        call.await.ok_or(ClaimError::Stopped)
    }

    /// Starts a session, in which a client renews many claims at once.
    pub fn session(&self) -> ClientSession {
        static SESSIONS: AtomicU64 = AtomicU64::new(0);
        let (id, requests) = (SessionId(SESSIONS.fetch_add(1, Ordering::Relaxed)), self.parts().1.clone());
        let (sender, has_updates) = watch::channel(false);
        requests.send(Request::Client(ClientCall::OpenSession { id, has_updates: sender }, None));
        ClientSession { id, requests, has_updates }
    }

    /// Returns the token of the turn in which work on `role` may run here now.
    ///
    /// That is a valid turn of this process, or one in which a client of this member has time left.
    pub async fn active_turn(&self, role: &str) -> Option<Token> {
        self.parts().1.call(0, |reply| ClientCall::Active { role: role.to_owned(), reply }).await?
    }
}

/// Closes a claim if its caller is cancelled. The client has not heard of any time that the claim has
/// got, so others need not wait for that to run out.
struct Untold(Option<Arc<ClaimHandle>>);

impl Drop for Untold {
    fn drop(&mut self) {
        if let Some(claim) = &self.0 {
            claim.release(ClaimRelease::Closed);
        }
    }
}

/// One client's claim on a role, a lock or a share of shards, created by [`Gms::claim`].
///
/// A turn is named by its role and token. All methods are cancel safe. Calls wait in their own
/// tasks while the member is busy, so no number of them delays its heartbeats.
///
/// Dropping the claim does not mean that the client has stopped. It gets no more turns, and its
/// roles move when its leases expire.
#[derive(Debug)]
pub struct ClientClaim {
    claim: Arc<ClaimHandle>,
    update: watch::Receiver<ClaimUpdate>,
}

impl ClientClaim {
    /// Names the claim in a session.
    pub fn id(&self) -> ClaimId {
        self.claim.id
    }

    /// Keeps the claim alive, and extends the client's lease on these turns.
    ///
    /// A claim expires 1.25 member timeouts after its last renewal. It also expires if no renewal
    /// names an offered turn within half a member timeout.
    ///
    /// # Errors
    ///
    /// The claim has ended, so the client must stop its work.
    pub async fn renew(&self, turns: Vec<(String, Token)>) -> Result<ClaimState, ClaimError> {
        self.call(turns.len(), ClaimCall::Renew(turns)).await
    }

    /// Replaces the client's health report, without renewing the claim.
    ///
    /// # Errors
    ///
    /// The claim has ended, or is for a lock or shards.
    pub async fn report(&self, report: Report) -> Result<ClaimState, ClaimError> {
        self.call(0, ClaimCall::Report(report)).await
    }

    /// Replaces the address that other members see for the client's turns with `text`. It renews
    /// neither the claim nor any lease.
    ///
    /// # Errors
    ///
    /// The claim has ended, or the text is no valid [address](crate::RoleOptions::address).
    pub async fn publish(&self, text: String) -> Result<ClaimState, ClaimError> {
        self.call(0, ClaimCall::Publish(text)).await
    }

    /// Proposes an entry, such as the result of a scheduled run. A later state shows the new
    /// progress.
    ///
    /// # Errors
    ///
    /// The claim has ended, or has no schedule.
    pub async fn propose(&self, entry: Entry) -> Result<ClaimState, ClaimError> {
        self.call(0, ClaimCall::Propose(entry)).await
    }

    /// Returns the newest state, without extending any lease.
    ///
    /// # Errors
    ///
    /// The claim has ended.
    pub fn state(&self) -> Result<ClaimState, ClaimError> {
        self.update.borrow().clone()
    }

    /// Waits for a state that is newer than the version `seen`, without renewing the claim or any
    /// lease.
    ///
    /// # Errors
    ///
    /// The claim has ended.
    pub async fn changed(&self, seen: u64) -> Result<ClaimState, ClaimError> {
        let mut update = self.update.clone();
        let newer = update.wait_for(|update| !update.as_ref().is_ok_and(|state| state.version <= seen)).await;
        newer.map_or(Err(ClaimError::Stopped), |update| update.clone())
    }

    /// Waits until the claim has ended, and returns why.
    pub async fn ended(&self) -> ClaimError {
        let why = self.changed(u64::MAX).await.err().unwrap_or(ClaimError::Stopped);
        self.claim.has_ended.store(true, Ordering::Relaxed);
        why
    }

    /// Reports that the client has stopped working in these turns. Other clients' turns are
    /// ignored.
    ///
    /// A claim for a single turn, such as a lock, then ends. Other claims wait for their next turn.
    /// This returns when the cluster has seen the release, or after a quarter of a member timeout.
    pub async fn release(&self, turns: Vec<(String, Token)>) {
        let size = turns.len() + self.size().unwrap_or(0);
        let released = self.stop(size, ClaimRelease::Turns(turns)).await;
        self.claim.shared.wait_until_released(&released.unwrap_or_default()).await;
    }

    /// Ends the claim and [releases](Self::release) all its turns.
    ///
    /// Call it only if the client says that its work has stopped.
    pub async fn close(&self) {
        let released = self.stop(0, ClaimRelease::Closed).await;
        self.claim.shared.wait_until_released(&released.unwrap_or_default()).await;
    }

    /// Ends the claim of a client that is provably dead. A closed connection alone is no proof.
    ///
    /// If no other process asks for the role, the cluster still remembers it, as a job that has
    /// crashed. After [`close`](Self::close), it does not.
    pub async fn close_dead(&self) {
        self.stop(0, ClaimRelease::Dead).await;
    }

    /// Waits for the driver's first word on the claim. Unless the claim `waits`, that is an offer.
    async fn opened(&self, waits: bool) -> Result<(), ClaimError> {
        let mut update = self.update.clone();
        loop {
            self.claim.requests.unless_stopped(update.changed()).await?;
            if !update.borrow_and_update().as_ref().map_err(Clone::clone)?.turns.is_empty() || waits {
                return Ok(());
            }
        }
    }

    async fn stop(&self, turns: usize, how: ClaimRelease) -> Option<Vec<(String, Token)>> {
        self.claim.requests.call(turns, |reply| ClientCall::Release { id: self.claim.id, how, reply }).await
    }

    async fn call(&self, turns: usize, call: ClaimCall) -> ClaimUpdate {
        let call = |reply| ClientCall::Call { id: self.claim.id, call, reply };
        match self.claim.requests.call(turns + self.size()?, call).await {
            Some(response @ (Ok(_) | Err(ClaimError::Options(_) | ClaimError::Address(_)))) => response,
            // The engine forgets an ended claim at once, so only the update channel has the reason.
            Some(Err(_)) | None => Err(self.ended().await),
        }
    }

    /// Returns the number of the claim's turns. Calls with more turns take more room in the queue.
    fn size(&self) -> Result<usize, ClaimError> {
        self.update.borrow().as_ref().map(|state| state.turns.len()).map_err(Clone::clone)
    }
}

/// The claims that one client renews together. Dropping it ends none of them.
#[derive(Debug)]
pub struct ClientSession {
    id: SessionId,
    requests: RequestQueue,
    has_updates: watch::Receiver<bool>,
}

impl ClientSession {
    /// Waits until a renewal would return an update.
    pub async fn news(&mut self) {
        // If the member has stopped, the renewal says so.
        drop(self.has_updates.wait_for(|has_updates| *has_updates).await);
    }

    /// Renews the claims. Returns `None` if another session has taken one over. Drop the session if
    /// you cancel this.
    ///
    /// # Errors
    ///
    /// The member has stopped.
    pub async fn renew(&self, renewal: Renewal) -> Result<Option<Renewed>, ClaimError> {
        let size = renewal.claims.iter().map(|(_, turns)| turns.len().max(1)).sum();
        let call = |reply| ClientCall::RenewSession { id: self.id, renewal, reply };
        self.requests.call(size, call).await.ok_or(ClaimError::Stopped)
    }
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        self.requests.send(Request::Client(ClientCall::CloseSession(self.id), None));
    }
}
