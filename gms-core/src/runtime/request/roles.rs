//! The two ends of a claim: the application's and the driver's.
//!
//! A *claim* is a registration for a role or lock. The handle's side of it is a [`ClaimHandle`],
//! and the driver's side is a [`Listener`]. Each *turn* (one term of ownership) reaches a local
//! task as a [`Grant`]. A future can be cancelled while its grant is in the channel, so both claims
//! and grants release themselves when dropped.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

use crate::engine::roles::{ClaimCall, ClaimRelease, Renewal, Renewed, SessionId};
use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState};
use crate::model::roles::refusals::ClaimError;
use crate::model::roles::secret::StoppedTurn;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::roles::Progress;
use crate::runtime::lease::Lease;
use crate::runtime::shared::Shared;

use super::{Reply, Request, RequestQueue};

/// Turns, each identified by its role's name and its fencing token.
type TurnTokens = Vec<(String, Token)>;

/// A request about a claim. Other programs can cause these as often as they like.
#[derive(Debug)]
pub(in crate::runtime) enum ClientCall {
    Open { id: ClaimId, request: Box<ClaimRequest>, listener: Listener },
    Call { id: ClaimId, call: ClaimCall, reply: Reply<ClaimUpdate> },
    Release { id: ClaimId, how: ClaimRelease, reply: Reply<TurnTokens> },
    Active { role: String, reply: Reply<Option<Token>> },
    OpenSession { id: SessionId, has_updates: watch::Sender<bool> },
    RenewSession { id: SessionId, renewal: Renewal, reply: Reply<Option<Renewed>> },
    CloseSession(SessionId),
    ReleaseBySecret { turns: Vec<StoppedTurn>, reply: Reply<bool> },
}

/// Keeps a claim open until it is dropped. Each of the application's turns holds a reference to it.
#[derive(Debug)]
pub(in crate::runtime) struct ClaimHandle {
    pub(in crate::runtime) id: ClaimId,
    pub(in crate::runtime) name: String,
    /// Whether the name is [reserved](Shared::reserve).
    is_own_role: bool,
    /// Whether the kernel kills this process if it holds on to a turn that has ended.
    pub(in crate::runtime) kill_if_late: bool,
    /// Set once the driver has said that a client's claim has ended. Its drop then need not wake the driver.
    pub(in crate::runtime) has_ended: AtomicBool,
    pub(in crate::runtime) shared: Arc<Shared>,
    pub(in crate::runtime) requests: RequestQueue,
}

impl ClaimHandle {
    /// Opens a claim whose updates go to `listener`.
    pub(in crate::runtime) fn open(
        (shared, requests): (&Arc<Shared>, &RequestQueue),
        request: ClaimRequest,
        permit: Option<OwnedSemaphorePermit>,
        listener: impl FnOnce(&Arc<Self>) -> Listener,
    ) -> Arc<Self> {
        static CLAIMS: AtomicU64 = AtomicU64::new(0);
        let claim = Arc::new(Self {
            id: ClaimId(CLAIMS.fetch_add(1, Ordering::Relaxed)),
            name: request.name.clone(),
            is_own_role: request.is_own_role(),
            kill_if_late: request.options.kill_if_late,
            has_ended: AtomicBool::new(false),
            shared: Arc::clone(shared),
            requests: requests.clone(),
        });
        let open = ClientCall::Open { id: claim.id, request: Box::new(request), listener: listener(&claim) };
        requests.send(Request::Client(open, permit));
        claim
    }

    /// Opens a claim for this process, and returns the channel of its turns too.
    pub(in crate::runtime) fn open_own(
        parts: (&Arc<Shared>, &RequestQueue),
        request: ClaimRequest,
        permit: Option<OwnedSemaphorePermit>,
    ) -> (Arc<Self>, Grants) {
        let (grants, receiver) = mpsc::unbounded_channel();
        let claim = Self::open(parts, request, permit, |claim| {
            let (name, claim) = (claim.name.clone(), Arc::downgrade(claim));
            Listener::Local(LocalListener { name, claim, grants, turns: SmallMap::new(), conflict: None })
        });
        (claim, receiver)
    }

    /// Waits for the next turn. After any error but [`ClaimError::ShardCount`], the claim has
    /// ended.
    pub(in crate::runtime) async fn next(&self, grants: &mut Grants) -> Result<Grant, ClaimError> {
        self.requests.unless_stopped(async { grants.recv().await.ok_or(()) }).await?
    }

    pub(in crate::runtime) fn send(&self, call: ClaimCall) {
        self.requests
            .send(Request::Client(ClientCall::Call { id: self.id, call, reply: Reply::unread() }, None));
    }

    pub(in crate::runtime) fn release(&self, how: ClaimRelease) {
        self.requests
            .send(Request::Client(ClientCall::Release { id: self.id, how, reply: Reply::unread() }, None));
    }
}

impl Drop for ClaimHandle {
    fn drop(&mut self) {
        if *self.has_ended.get_mut() {
            return;
        }
        // A role that a panic drops has not finished, so status must miss it.
        let has_died = self.is_own_role && std::thread::panicking();
        // Queue the release before freeing the name, so that the engine ends this claim before the
        // next one opens.
        self.release(if has_died { ClaimRelease::Dead } else { ClaimRelease::Abandoned });
        if self.is_own_role {
            self.shared.names().own_roles.remove(&self.name);
        }
    }
}

/// One turn of this process. Dropping it releases the turn, even if it never reached the
/// application.
#[derive(Debug)]
pub(in crate::runtime) struct Grant {
    /// Weak, so that an undelivered turn doesn't keep its claim open.
    claim: Weak<ClaimHandle>,
    pub(in crate::runtime) role: String,
    pub(in crate::runtime) token: Token,
    pub(in crate::runtime) lease: Lease,
    /// The driver closes this channel when the turn ends.
    pub(in crate::runtime) updates: watch::Receiver<TurnUpdate>,
}

/// What changes during a turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::runtime) struct TurnUpdate {
    pub(in crate::runtime) handover_asked: bool,
    pub(in crate::runtime) progress: Option<Progress>,
}

impl Grant {
    pub(in crate::runtime) fn is_over(&self) -> bool {
        self.updates.has_changed().is_err()
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        // If the claim is gone, its end has already released the turn.
        if let Some(claim) = self.claim.upgrade() {
            claim.release(ClaimRelease::Turns(vec![(std::mem::take(&mut self.role), self.token)]));
        }
    }
}

pub(in crate::runtime) type Grants = mpsc::UnboundedReceiver<Result<Grant, ClaimError>>;
pub(in crate::runtime) type GrantSender = mpsc::UnboundedSender<Result<Grant, ClaimError>>;

/// The state of a claim, or why it has ended.
pub(in crate::runtime) type ClaimUpdate = Result<ClaimState, ClaimError>;

/// The driver's end of a claim. It never waits for a reader, and a slow one costs no memory beyond
/// its turns.
#[derive(Debug)]
pub(in crate::runtime) enum Listener {
    Client(ClientListener),
    Local(LocalListener),
}

impl Listener {
    /// Reports that the claim and all its turns have ended.
    pub(in crate::runtime) fn end(self, why: ClaimError) {
        match self {
            Self::Client(client) => drop(client.updates.send_replace(Err(why))),
            Self::Local(LocalListener { turns, grants, .. }) => {
                drop(turns);
                drop(grants.send(Err(why)));
            }
        }
    }
}

/// The driver's end of a client's claim.
#[derive(Debug)]
pub(in crate::runtime) struct ClientListener {
    pub(in crate::runtime) updates: watch::Sender<ClaimUpdate>,
    /// Gets the result of a renewal that names the first offers, for as long as the client waits for that.
    pub(in crate::runtime) first_renewal: Option<oneshot::Sender<ClaimUpdate>>,
}

/// The driver's end of a local claim for a role, a lock or a group of shards.
#[derive(Debug)]
pub(in crate::runtime) struct LocalListener {
    name: String,
    claim: Weak<ClaimHandle>,
    pub(in crate::runtime) grants: GrantSender,
    /// The running turns.
    turns: SmallMap<(String, Token), watch::Sender<TurnUpdate>>,
    /// The last configuration conflict that was reported.
    conflict: Option<ClaimError>,
}

impl LocalListener {
    /// Applies a new claim state: ends the turns that it lacks, updates the others, and returns the
    /// new ones.
    ///
    /// Publish the member's lease first, because each new turn is tied to it.
    pub(in crate::runtime) fn follow(&mut self, state: ClaimState, shared: &Arc<Shared>) -> Vec<Grant> {
        let known = std::mem::take(&mut self.turns);
        let mut grants = Vec::new();
        for turn in state.turns {
            let new = TurnUpdate { handover_asked: turn.handover_asked, progress: turn.progress };
            let key = (turn.role, turn.token);
            // Removing it would move all later turns, for each of thousands of shards.
            let sender = known.get(&key).cloned().unwrap_or_else(|| {
                let (sender, updates) = watch::channel(new);
                let (claim, lease) = (Weak::clone(&self.claim), Lease::current(shared));
                grants.push(Grant { claim, role: key.0.clone(), token: key.1, lease, updates });
                sender
            });
            sender.send_if_modified(|known| std::mem::replace(known, new) != new);
            self.turns.insert(key, sender);
        }
        self.report_conflict(state.obstacle);
        grants
    }

    /// Reports once that the cluster uses another schedule or number of shards.
    //= docs/protocol.md#sc-7
    //= docs/protocol.md#ro-9
    fn report_conflict(&mut self, conflict: Option<ClaimError>) {
        if conflict == self.conflict {
            return;
        }
        match &conflict {
            Some(ClaimError::ScheduleConflict(new)) => {
                tracing::warn!(target: "gms::warning", "this member waits for {:?}: {new}", self.name);
            }
            Some(new @ ClaimError::ShardCount { .. }) => drop(self.grants.send(Err(new.clone()))),
            _ => {}
        }
        self.conflict = conflict;
    }
}
