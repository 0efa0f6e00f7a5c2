//! Sends the calls of the jobs' state machine (the *worker*) to a member of `--at`, as HTTP requests.
//!
//! A *claim* asks for a job (a *role*), and gets a *turn* when this process may run it. Claims expire unless
//! renewed, singly or together in a *session*. Over a Unix socket, the process also holds a *proof of death*:
//! a connection whose close tells the member that its programs have ended, so its jobs can move at once.

mod answers;
mod define;

use std::collections::BTreeMap;
use std::os::fd::AsFd as _;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use gms_api::client::{Client, ErrorKind};
use gms_api::{Claim, ClaimRequest, ClaimTurns, RenewalRequest, Report, StoppedTurn, TurnId};
use gms_core::roles::ClaimId;
use gms_core::{ClaimError, Timestamp, Token, clock};
use gms_worker::{Answer, Call, Input, Obstacle, Reason, Renewal, Renewed, Request};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::Inputs;
use super::job::Job;
use crate::args::{At, Secret};
use crate::daemon::guard::Watches;
use crate::exit::Failure;
use crate::{files, package, remote};
use answers::{obstacle, released, shows_drain, status};

/// The most calls of one kind that go to a member at once. Each connection costs memory here and there.
const CALLS_MAX: usize = 32;

/// How long a new claim for a lock waits for its offer. It is short, because nobody can close the claim meanwhile.
const OFFER_WAIT: Duration = Duration::from_millis(50);

/// Limits the warning about a refused proof of death to one per process.
static NO_PROOF_WARNING: Once = Once::new();

/// One address of `--at`.
pub(super) struct Remote {
    address: String,
    secret: Secret,
    /// Shares the proof's connection with the *guardians*, the helper processes that outlive each program.
    watches: Arc<Watches>,
    /// The proof's id. All claims of this process share it.
    proof: tokio::sync::Mutex<Option<String>>,
    /// Renewals have a queue of their own, so that nothing else delays them.
    renewals: Semaphore,
    other_calls: Semaphore,
    /// Sends the jobs' commands one at a time. They are only for display, so they can wait.
    definitions: Semaphore,
    state: Mutex<State>,
}

struct State {
    client: Client,
    /// Whether `client` uses a Unix socket.
    is_local: bool,
    /// The client for the address that the user gave, while the package's socket stands in for it.
    given: Option<Client>,
    /// When the member last answered any call.
    answered_at: Timestamp,
    /// Whether the log has told the member's present drain.
    drains: bool,
    claims: BTreeMap<ClaimId, RemoteClaim>,
    /// The reverse of `claims`: from the member's id of a claim to the worker's.
    ids: BTreeMap<String, ClaimId>,
    session: Session,
}

/// What the member calls a claim and its role.
#[derive(Clone)]
struct RemoteClaim {
    id: String,
    role: String,
    /// The task that sends the job's command to the member. It ends with the claim.
    _definer: Arc<tokio::task::JoinSet<()>>,
}

impl RemoteClaim {
    fn turns(&self, token: Option<Token>) -> Vec<TurnId> {
        token.iter().map(|token| TurnId::new(&self.role, token.0)).collect()
    }
}

#[derive(Default)]
struct Session {
    /// The worker's number for the session. A new number starts a new session.
    number: u64,
    /// The member's id for it, known from the first answer.
    id: Option<String>,
    /// The version of the last answer. The next request names it, so that the member notices a lost answer.
    version: u64,
    /// A claim leaves the session after it was closed.
    claims: BTreeMap<ClaimId, String>,
}

impl Remote {
    /// Returns one for each address, and the time that each has to open a claim.
    pub(super) fn all(
        at: &At,
        secret: &Secret,
        watches: &Arc<Watches>,
    ) -> Result<(Vec<Arc<Self>>, Duration), Failure> {
        let at = &remote::located(at);
        let clients = remote::client(at, secret)?.split();
        // A frozen member must leave time for the others.
        let share = at.timeout / u32::try_from(clients.len()).unwrap_or(u32::MAX);
        let all = clients.into_iter().zip(at.at.split(',')).map(|(client, address)| Self {
            address: address.into(),
            secret: secret.clone(),
            watches: Arc::clone(watches),
            proof: tokio::sync::Mutex::default(),
            renewals: Semaphore::new(CALLS_MAX),
            other_calls: Semaphore::new(CALLS_MAX),
            definitions: Semaphore::new(1),
            state: Mutex::new(State {
                client,
                is_local: address.starts_with("unix:"),
                given: None,
                answered_at: Timestamp::ZERO,
                drains: false,
                claims: BTreeMap::new(),
                ids: BTreeMap::new(),
                session: Session::default(),
            }),
        });
        Ok((all.map(Arc::new).collect(), share))
    }

    pub(super) fn client(&self, timeout: Duration) -> Client {
        self.state().client.clone().with_timeout(timeout)
    }

    /// Sends `request` in the background, and answers through `inputs`. Only `Call::Open` has a `job`.
    pub(super) fn send(self: &Arc<Self>, request: Request, job: Option<Arc<Job>>, inputs: &Inputs) {
        let (member, inputs) = (Arc::clone(self), inputs.clone());
        tokio::spawn(async move {
            let Request { id, member: place, timeout, call } = request;
            let closed = if let Call::Close(claim) = call { Some(claim) } else { None };
            let answer = match member.wait_for_permit(&call, timeout).await {
                // Boxed, so that calls take little memory while they wait in the queue.
                Ok(_permit) => Box::pin(member.call_with_current_secret(call, job.as_deref(), timeout)).await,
                Err(error) => Err(error),
            };
            let mut state = member.state();
            if !answer.as_ref().is_err_and(|error| error.reason == Reason::Unavailable) {
                state.answered_at = clock::now();
            }
            if let Some(drains) = answer.as_ref().ok().and_then(shows_drain) {
                if drains && !state.drains {
                    tracing::info!("the member at {} drains, so it takes no jobs", member.address);
                }
                state.drains = drains;
            }
            if let Some(names) = closed.and_then(|claim| state.claims.remove(&claim)) {
                state.ids.remove(&names.id);
            }
            if job.is_some() && state.is_local {
                let _ = inputs.send(Input::Local(place));
            }
            let _ = inputs.send(Input::Answer(id, answer));
        });
    }

    /// Waits in the call's queue for as long as the member answers others.
    async fn wait_for_permit(
        &self,
        call: &Call,
        patience: Duration,
    ) -> Result<Option<SemaphorePermit<'_>>, Obstacle> {
        let mut permit = pin!(match call {
            // The worker bounds these.
            Call::RenewAll(_) | Call::Wake(_) | Call::Watch(..) => return Ok(None),
            Call::Renew(..) => self.renewals.acquire(),
            _ => self.other_calls.acquire(),
        });
        loop {
            if let Ok(permit) = timeout(patience, &mut permit).await {
                return Ok(permit.ok());
            }
            // A newer renewal has taken the place of one that is so late.
            if matches!(call, Call::Renew(..)) || clock::now().since(self.state().answered_at) >= patience {
                return Err(self.timeout_error());
            }
        }
    }

    fn timeout_error(&self) -> Obstacle {
        Obstacle::new(Reason::Unavailable, format!("no member at {} answered in time", self.address))
    }

    /// Repeats a denied call with the secret that is in its file now, because a reload may have replaced it.
    async fn call_with_current_secret(
        self: &Arc<Self>,
        call: Call,
        job: Option<&Job>,
        timeout: Duration,
    ) -> Result<Answer, Obstacle> {
        let Some(file) = &self.secret.http_secret else { return self.call(call, job, timeout).await };
        let answer = self.call(call.clone(), job, timeout).await;
        let is_denied = answer.as_ref().is_err_and(|error| error.reason == Reason::Denied);
        // A pipe can't be read again.
        if is_denied
            && file.is_file()
            && let Ok(secret) = files::read_secret(file)
        {
            self.replace_secret(secret);
            return self.call(call, job, timeout).await;
        }
        answer
    }

    fn replace_secret(&self, secret: String) {
        let mut state = self.state();
        state.client = state.client.clone().with_secret(secret);
    }

    async fn call(
        self: &Arc<Self>,
        call: Call,
        job: Option<&Job>,
        timeout: Duration,
    ) -> Result<Answer, Obstacle> {
        let (client, shown) = (self.client(timeout), |claim| Answer::Status(status(claim)));
        let done = match call {
            Call::Open(id, _, report) => {
                let job = job.expect("a claim is opened for a job");
                let claim = self.open(job.claim_request(report), timeout).await?;
                let mut state = self.state();
                state.ids.insert(claim.id.clone(), id);
                let _definer = Arc::new(self.define(claim.id.clone(), job));
                state
                    .claims
                    .insert(id, RemoteClaim { id: claim.id.clone(), role: job.spec.name.clone(), _definer });
                return Ok(shown(claim));
            }
            Call::Renew(id, token) => {
                let names = self.names(id)?;
                return client.renew(&names.id, names.turns(token)).await.map(shown).map_err(obstacle);
            }
            Call::Watch(id, after, wait) => {
                return client.claim(&self.names(id)?.id, after, wait).await.map(shown).map_err(obstacle);
            }
            Call::RenewAll(renewal) => return self.renew_all(&client, renewal).await.map(Answer::Renewed),
            Call::Release(id, token) => {
                let names = self.names(id)?;
                return released(client.release(&names.id, names.turns(Some(token))).await);
            }
            Call::Close(id) => return released(client.close_claim(&self.names(id)?.id).await),
            Call::Wake(_) => {
                let session = self.state().session.id.clone().ok_or(ClaimError::Expired)?;
                client.wake(&session).await.map(drop)
            }
            Call::Propose(id, entry) => client.propose(&self.names(id)?.id, entry.into()).await.map(drop),
            Call::Report(id, report) => {
                client.report(&self.names(id)?.id, Report::from(report)).await.map(drop)
            }
            Call::ReleaseBySecret(role, token, secret) => client
                .release_by_secret(vec![StoppedTurn::new(role, token.0, secret.to_hex())])
                .await
                .map(drop),
        };
        done.map(|()| Answer::Done).map_err(obstacle)
    }

    async fn renew_all(&self, client: &Client, renewal: Renewal) -> Result<Renewed, Obstacle> {
        let request = self.state().renewal_request(&renewal);
        let answer = client.renew_all(request).await.map_err(obstacle)?;
        let mut state = self.state();
        // The worker may have begun another session meanwhile.
        if state.session.number == renewal.session {
            (state.session.id, state.session.version) = (Some(answer.session), answer.version);
        }
        let shown = answer
            .claims
            .into_iter()
            .filter_map(|claim| Some((*state.ids.get(&claim.id)?, Ok(status(claim)))));
        let ended = answer.ended.into_iter().filter_map(|claim| {
            let why = format!("{}: {}", self.address, gms_text::escape(&claim.detail));
            Some((
                *state.ids.get(&claim.id)?,
                Err(Obstacle::new(answers::reason(claim.status, Some(&claim.code)), why)),
            ))
        });
        let (valid_for, claims) =
            (answer.valid_for_ms.map(Duration::from_millis), shown.chain(ended).collect());
        Ok(Renewed { valid_for, cluster_time_ms: answer.cluster_time_ms, claims })
    }

    /// Opens a claim. After a refusal it may retry once, with a new proof.
    async fn open(&self, mut request: ClaimRequest, patience: Duration) -> Result<Claim, Obstacle> {
        // Most locks are free, so a short wait saves a request. A long one needs the timing in the first answer.
        let is_lock = request.lock.is_some();
        let wait = if is_lock { OFFER_WAIT.min(patience / 4) } else { Duration::ZERO };
        request.wait_ms = wait.as_millis().try_into().ok();
        if self.is_local() {
            self.leave_lost_socket(patience).await;
        } else if let Some(socket) = remote::LocalSocket::new(patience, &self.secret)
            && socket.has_member_of(&self.client(patience)).await
        {
            self.switch_to(socket.client);
        }
        let mut has_new_proof = false;
        loop {
            let (client, is_local) = (self.client(patience), self.is_local());
            request.proof = if is_local { self.prove(&client, patience).await? } else { None };
            // This saves another. A lost answer would hold others up for longer, but a proof rules out a network.
            let opened = if is_lock && request.proof.is_some() {
                gms_api::internal::open_and_renew(&client, request.clone()).await
            } else {
                client.open_claim(request.clone()).await
            };
            let error = match opened {
                Ok(claim) => return Ok(claim),
                Err(error) => error,
            };
            let error = obstacle(error);
            if error.reason != Reason::Lapsed || has_new_proof {
                return Err(error);
            }
            has_new_proof = true;
            // The member was restarted, and knows the proof no more.
            self.proof.lock().await.take_if(|proof| Some(&*proof) == request.proof.as_ref());
        }
    }

    /// Returns the id of this process's proof of death, if it can have one.
    async fn prove(&self, client: &Client, patience: Duration) -> Result<Option<String>, Obstacle> {
        let mut known = timeout(patience, self.proof.lock()).await.map_err(|_| self.timeout_error())?;
        if known.is_none() {
            match client.open_proof().await {
                // Without the guardians' copy, the death of this process alone would count as proof.
                //= docs/protocol.md#cl-4
                Ok((proof, connection)) => {
                    *known = self.watches.keep(connection.as_fd()).ok().map(|()| proof.id)
                }
                // A member that is just starting would otherwise get a claim without a proof.
                Err(error) if matches!(error.kind, ErrorKind::TimedOut(_) | ErrorKind::Unreachable(_)) => {
                    return Err(obstacle(error));
                }
                Err(error) if matches!(&error.kind, ErrorKind::Refused(problem) if problem.status == 422) => {
                    NO_PROOF_WARNING
                        .call_once(|| tracing::warn!(%error, "this client claims without a proof of death"));
                }
                Err(error) => tracing::debug!(%error, "this client claims without a proof"),
            }
        }
        Ok(known.clone())
    }

    /// Shows a text to operators. A failure does no harm.
    pub(super) async fn publish(&self, claim: ClaimId, text: String, timeout: Duration) {
        let Ok(names) = self.names(claim) else { return };
        if let Err(error) = self.client(timeout).publish(&names.id, text).await {
            tracing::debug!(%error, "the holder was not published");
        }
    }

    fn switch_to(&self, socket: Client) {
        let mut state = self.state();
        let given = std::mem::replace(&mut state.client, socket);
        state.given.get_or_insert(given);
        state.is_local = true;
    }

    /// Goes back to the address that the user gave, if the package's socket is gone but its member is not.
    //= docs/protocol.md#cl-11
    async fn leave_lost_socket(&self, patience: Duration) {
        let is_gone = || !package::has(package::SOCKET);
        let Some(given) = self.state().given.clone().filter(|_| is_gone()) else { return };
        let answers = gms_api::internal::peek_view(&given.clone().with_timeout(patience)).await.is_ok();
        // Look again, because a member that restarts brings its socket back.
        if answers && is_gone() {
            let mut state = self.state();
            state.client = given;
            state.is_local = false;
        }
    }

    fn is_local(&self) -> bool {
        self.state().is_local
    }

    /// Fails if the claim was closed while the call waited.
    fn names(&self, claim: ClaimId) -> Result<RemoteClaim, ClaimError> {
        self.state().claims.get(&claim).cloned().ok_or(ClaimError::Closed)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn renewal_request(&mut self, renewal: &Renewal) -> RenewalRequest {
        if self.session.number != renewal.session {
            self.session = Session { number: renewal.session, ..Session::default() };
        }
        let mut request = RenewalRequest::default();
        (request.session, request.after) = (self.session.id.clone(), self.session.version);
        request.wait_ms = renewal.wait.as_millis().try_into().ok();
        request.forget =
            renewal.forget.iter().filter_map(|claim| self.session.claims.remove(claim)).collect();
        for (claim, token) in &renewal.claims {
            let Some(names) = self.claims.get(claim) else { continue };
            self.session.claims.insert(*claim, names.id.clone());
            request.claims.push(ClaimTurns::new(&names.id, names.turns(*token)));
        }
        request
    }
}
