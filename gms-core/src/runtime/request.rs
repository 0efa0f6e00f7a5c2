//! The channels between the application's handles and the driver, the member's event loop.
//!
//! Handles queue a [`Request`] and wait for its [`Reply`]. The queue is unbounded, because
//! destructors must send without waiting. Calls for other programs (clients) first take a semaphore
//! permit, so that a flood of them can't delay heartbeats.
//!
//! A *claim* is a registration for a role or lock. The handle's side of it is a [`ClaimHandle`],
//! and the driver's side is a [`Listener`]. Each *turn* (one term of ownership) reaches a local
//! task as a [`Grant`]. A future can be cancelled while its grant is in the channel, so both claims
//! and grants release themselves when dropped.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use crate::engine::roles::{ClaimCall, ClaimRelease, Renewal, Renewed, SessionId};
use crate::engine::shutdown::Shutdown;
use crate::engine::{CommandError, ForgetError, MoveError, OrderError, SeedsError, Stored};
use crate::event::{Status, Warning};
use crate::evidence::Verdict;
use crate::io::{Command, Update};
use crate::member::{MemberId, NamedService};
use crate::membership::replicas::order::OrderRequest;
use crate::membership::replicas::report::{BootstrapError, BootstrapProgress};
use crate::membership::seed_plan::Target;
use crate::message::NoteBody;
use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState};
use crate::model::roles::refusals::ClaimError;
use crate::model::roles::secret::StoppedTurn;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::roles::{Order, Progress};
use crate::runtime::lease::Lease;
use crate::runtime::questions::QuestionInbox;
use crate::runtime::shared::Shared;
use crate::runtime::watchdog_state::WatchdogState;
use crate::seeds::SeedProgress;
use crate::seeds::{SeedChange, SeedName};

/// The limit on queued client calls. It bounds the work of one iteration, and the wait of other
/// requests.
const CLIENT_CALLS_MAX: u32 = 64;
/// A call takes one extra permit for every this many turns that it covers.
const TURNS_PER_CALL: usize = 16;

/// Something that the driver does for a handle, in its next iteration.
#[derive(Debug)]
pub(super) enum Request {
    Status {
        /// If set, other members have a row only if they have this service.
        service: Option<String>,
        reply: Reply<Status>,
    },
    Warnings(Reply<Vec<Warning>>),
    Command {
        member: MemberId,
        command: Command,
        reply: Reply<Result<(), CommandError>>,
    },
    Check {
        member: MemberId,
        reply: Reply<Result<Verdict, CommandError>>,
    },
    ReplaceTags(Tags, Reply<Result<Tags, CommandError>>),
    ChangeTags {
        set: Tags,
        remove: Vec<String>,
        reply: Reply<Result<Tags, CommandError>>,
    },
    Services(ServiceCall, Reply<Result<(), CommandError>>),
    /// The stored drains in a state directory that has replaced the old one.
    AdoptDrains(String),
    ChangeSeeds {
        change: SeedChange,
        confirmed: Vec<SeedName>,
        reply: Reply<Result<(), SeedsError>>,
    },
    /// Takes one step towards a new list of seeds (voting members).
    StepSeeds {
        target: Target,
        reply: Reply<Result<SeedProgress, SeedsError>>,
    },
    Recover {
        lost: Vec<SeedName>,
        reply: Reply<Result<(), SeedsError>>,
    },
    Bootstrap(OrderRequest, Reply<Result<BootstrapProgress, BootstrapError>>),
    /// Announces a shutdown, so that a replica hands over its vote.
    Retire,
    /// Takes back one `Retire`.
    CancelShutdown,
    /// Advances a shutdown, and hands it back unless the member may leave.
    StepShutdown(Shutdown, Reply<Option<Shutdown>>),
    MoveRole {
        role: String,
        to: MemberId,
        reply: Reply<Result<(), MoveError>>,
    },
    /// Reports the result of a disk write.
    Update(Update),
    /// Another state directory has taken the place of the old one. It has this state, and these
    /// addresses of other replicas that voted.
    StartAgain(Box<(Stored, Vec<(SeedName, std::net::SocketAddr)>)>),
    /// Stops reporting that a job has lost its standby hosts. The reply says how long the caller
    /// should wait for the cluster to commit that.
    ForgetStandbys {
        role: String,
        reply: Reply<Result<Duration, ForgetError>>,
    },
    /// Deletes a job's stored state. The reply is a timeout, as for `ForgetStandbys`.
    ForgetRole {
        role: String,
        reply: Reply<Result<Duration, ForgetError>>,
    },
    /// An operator's command for a scheduled job, such as a pause.
    Order {
        role: String,
        order: Order,
        reply: Reply<Result<Progress, OrderError>>,
    },
    /// The permit stays with the request, so that a cancelled caller doesn't free it early. Callers
    /// that can't wait, such as destructors, send none.
    Client(ClientCall, Option<OwnedSemaphorePermit>),
    /// Sends a request to a member's application.
    Ask {
        member: MemberId,
        question: Vec<u8>,
        is_retry: bool,
        answer: oneshot::Sender<Vec<u8>>,
    },
    /// Sends the response to a member's `Ask`.
    SendNote(MemberId, NoteBody),
    /// Registers the application's queue for incoming `Ask` requests.
    TakeQuestions(QuestionInbox),
    AddWatchdog(Arc<WatchdogState>),
    Wake,
    Leave,
    /// Leaves, because the application has dropped its last handle.
    Dropped,
    Abort,
    /// Blocks the driver until the sender is dropped, and then handles the request.
    #[cfg(test)]
    Stall(std::sync::mpsc::Receiver<()>, Box<Self>),
}

/// A change of this member's services.
#[derive(Debug)]
pub(super) enum ServiceCall {
    Declare(Vec<NamedService>),
    Report {
        name: String,
        passes: bool,
    },
    /// An operator's drain of one service, or else of the member. The driver drops `stored` once it is on disk.
    Drain {
        service: Option<String>,
        drains: bool,
        stored: oneshot::Sender<()>,
    },
}

/// Keys and values.
pub(super) type Tags = Vec<(String, String)>;

/// Turns, each identified by its role's name and its fencing token.
type TurnTokens = Vec<(String, Token)>;

/// A request about a claim. Other programs can cause these as often as they like.
#[derive(Debug)]
pub(super) enum ClientCall {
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
pub(super) struct ClaimHandle {
    pub(super) id: ClaimId,
    pub(super) name: String,
    /// Whether the name is [reserved](Shared::reserve).
    is_own_role: bool,
    /// Whether the kernel kills this process if it holds on to a turn that has ended.
    pub(super) kill_if_late: bool,
    /// Set once the driver has said that a client's claim has ended. Its drop then need not wake the driver.
    pub(super) has_ended: AtomicBool,
    pub(super) shared: Arc<Shared>,
    pub(super) requests: RequestQueue,
}

impl ClaimHandle {
    /// Opens a claim whose updates go to `listener`.
    pub(super) fn open(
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
    pub(super) fn open_own(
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
    pub(super) async fn next(&self, grants: &mut Grants) -> Result<Grant, ClaimError> {
        self.requests.unless_stopped(async { grants.recv().await.ok_or(()) }).await?
    }

    pub(super) fn send(&self, call: ClaimCall) {
        self.requests
            .send(Request::Client(ClientCall::Call { id: self.id, call, reply: Reply::unread() }, None));
    }

    pub(super) fn release(&self, how: ClaimRelease) {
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
pub(super) struct Grant {
    /// Weak, so that an undelivered turn doesn't keep its claim open.
    claim: Weak<ClaimHandle>,
    pub(super) role: String,
    pub(super) token: Token,
    pub(super) lease: Lease,
    /// The driver closes this channel when the turn ends.
    pub(super) updates: watch::Receiver<TurnUpdate>,
}

/// What changes during a turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TurnUpdate {
    pub(super) handover_asked: bool,
    pub(super) progress: Option<Progress>,
}

impl Grant {
    pub(super) fn is_over(&self) -> bool {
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

pub(super) type Grants = mpsc::UnboundedReceiver<Result<Grant, ClaimError>>;
pub(super) type GrantSender = mpsc::UnboundedSender<Result<Grant, ClaimError>>;

/// The state of a claim, or why it has ended.
pub(super) type ClaimUpdate = Result<ClaimState, ClaimError>;

/// The driver's end of a claim. It never waits for a reader, and a slow one costs no memory beyond
/// its turns.
#[derive(Debug)]
pub(super) enum Listener {
    Client(ClientListener),
    Local(LocalListener),
}

impl Listener {
    /// Reports that the claim and all its turns have ended.
    pub(super) fn end(self, why: ClaimError) {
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
pub(super) struct ClientListener {
    pub(super) updates: watch::Sender<ClaimUpdate>,
    /// Gets the result of a renewal that names the first offers, for as long as the client waits for that.
    pub(super) first_renewal: Option<oneshot::Sender<ClaimUpdate>>,
}

/// The driver's end of a local claim for a role, a lock or a group of shards.
#[derive(Debug)]
pub(super) struct LocalListener {
    name: String,
    claim: Weak<ClaimHandle>,
    pub(super) grants: GrantSender,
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
    pub(super) fn follow(&mut self, state: ClaimState, shared: &Arc<Shared>) -> Vec<Grant> {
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

/// Where the driver sends the result of a request.
#[derive(Debug)]
pub(super) struct Reply<T>(oneshot::Sender<T>);

impl<T> Reply<T> {
    /// For a caller that does not wait.
    fn unread() -> Self {
        Self(oneshot::channel().0)
    }

    pub(super) fn send(self, result: T) {
        // The caller may have stopped waiting.
        let _ = self.0.send(result);
    }
}

/// The queue from handles, watchdogs and roles to the driver.
#[derive(Clone, Debug)]
pub(super) struct RequestQueue {
    queue: mpsc::UnboundedSender<Request>,
    client_permits: Arc<Semaphore>,
}

// The handles that hold this are unwind safe, and a panic leaves a semaphore's count intact.
impl std::panic::UnwindSafe for RequestQueue {}
impl std::panic::RefUnwindSafe for RequestQueue {}

impl RequestQueue {
    pub(super) fn new(queue: mpsc::UnboundedSender<Request>) -> Self {
        Self { queue, client_permits: Arc::new(Semaphore::new(CLIENT_CALLS_MAX as usize)) }
    }

    /// Queues a request. A member that has stopped ignores it.
    pub(super) fn send(&self, request: Request) {
        let _ = self.queue.send(request);
    }

    /// Queues a request, and waits for its result.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::Stopped`] if the driver ends or drops the reply.
    pub(super) async fn request<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Result<T, CommandError> {
        let (reply, result) = oneshot::channel();
        self.send(request(Reply(reply)));
        self.wait_for_reply(result).await.ok_or(CommandError::Stopped)
    }

    /// Waits for a permit, and then for the result of a call that covers `turns` turns. Returns
    /// `None` if the member has stopped.
    pub(super) async fn call<T>(&self, turns: usize, call: impl FnOnce(Reply<T>) -> ClientCall) -> Option<T> {
        let permit = self.acquire_permits(turns).await?;
        self.request(|reply| Request::Client(call(reply), Some(permit))).await.ok()
    }

    pub(super) async fn acquire_permits(&self, turns: usize) -> Option<OwnedSemaphorePermit> {
        let calls = u32::try_from(1 + turns / TURNS_PER_CALL).unwrap_or(u32::MAX).min(CLIENT_CALLS_MAX);
        self.unless_stopped(Arc::clone(&self.client_permits).acquire_many_owned(calls)).await.ok()
    }

    /// Awaits `wait`, or fails if the driver stops first.
    pub(super) async fn unless_stopped<T, E>(
        &self,
        wait: impl Future<Output = Result<T, E>>,
    ) -> Result<T, ClaimError> {
        tokio::select! {
            biased;
            result = wait => result.map_err(|_| ClaimError::Stopped),
            () = self.queue.closed() => Err(ClaimError::Stopped),
        }
    }

    /// Waits for the driver's reply, or returns `None` if none will come.
    async fn wait_for_reply<T>(&self, mut result: oneshot::Receiver<T>) -> Option<T> {
        tokio::select! {
            biased;
            response = &mut result => response.ok(),
            // A request that races with the driver's end can stay queued as long as any sender
            // exists. `result` alone would then never complete.
            () = self.queue.closed() => result.try_recv().ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_of_calls_waits_outside_the_queue() {
        let (sender, receiver) = mpsc::unbounded_channel();
        let requests = RequestQueue::new(sender);
        for _ in 0..1_000 {
            // Each caller gives up at once.
            tokio::select! {
                biased;
                _ = requests.call(0, |reply| ClientCall::Active { role: String::new(), reply }) => {}
                () = tokio::task::yield_now() => {}
            }
        }
        assert_eq!(receiver.len(), 64);
    }

    #[tokio::test]
    async fn nobody_waits_for_a_loop_that_ended() {
        let (sender, receiver) = mpsc::unbounded_channel();
        let requests = RequestQueue::new(sender);
        // As if the request had been sent in the moment of the end, and were still in the queue.
        let (_kept, result) = oneshot::channel::<()>();
        drop(receiver);
        assert_eq!(requests.wait_for_reply(result).await, None);
        let (done, result) = oneshot::channel();
        done.send(1).expect("the result is awaited");
        assert_eq!(requests.wait_for_reply(result).await, Some(1));
    }
}
