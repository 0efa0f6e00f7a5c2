//! The channels between the application's handles and the driver, the member's event loop.
//!
//! Handles queue a [`Request`] and wait for its [`Reply`]. The queue is unbounded, because
//! destructors must send without waiting. Calls for other programs (clients) first take a semaphore
//! permit, so that a flood of them can't delay heartbeats.

pub(super) mod roles;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::engine::Stored;
use crate::engine::shutdown::Shutdown;
use crate::event::{Status, Warning};
use crate::evidence::Verdict;
use crate::io::{Command, CommandError, ForgetError, MoveError, OrderError, SeedsError, Update};
use crate::member::MemberId;
use crate::member::services::NamedService;
use crate::membership::replicas::order::OrderRequest;
use crate::membership::replicas::report::{BootstrapError, BootstrapProgress};
use crate::membership::seed_plan::Target;
use crate::message::NoteBody;
use crate::model::roles::refusals::ClaimError;
use crate::roles::{Order, Progress};
use crate::runtime::drain_file::Written;
use crate::runtime::drains::Drains;
use crate::runtime::questions::QuestionInbox;
use crate::runtime::watchdog_state::WatchdogState;
use crate::seeds::SeedProgress;
use crate::seeds::{SeedChange, SeedName};

use roles::ClientCall;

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
    /// An operator's drain of one service, or else of the member.
    Drain {
        service: Option<String>,
        drains: bool,
        stored: Written,
        reply: Reply<Result<Drains, CommandError>>,
    },
    /// The stored drains in a state directory that has replaced the old one.
    AdoptDrains(String),
    ChangeSeeds {
        change: SeedChange,
        confirmed: Vec<SeedName>,
        reply: Reply<Result<(), SeedsError>>,
    },
    /// Takes one step towards a new seed list.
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
    Report(Vec<(String, crate::member::CheckResult)>),
}

/// Keys and values.
pub(super) type Tags = Vec<(String, String)>;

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
