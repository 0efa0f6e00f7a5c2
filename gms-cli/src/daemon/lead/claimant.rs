//! Waits for a turn at one member after another.

mod loan;
mod pace;
mod session;
mod wait_reason;

use std::collections::BTreeSet;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use gms_api::client::Client;
use gms_api::{Claim, ClaimRequest, TurnId};
use gms_core::{Timestamp, clock};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::condition::Condition;
use super::{Job, Watches};
use crate::args::{At, Secret};
use crate::exit::Failure;
use crate::remote;
pub(super) use loan::Loan;
use loan::member_timeout;
use pace::Pace;
use session::Session;
pub(super) use wait_reason::Kind;
use wait_reason::WaitReason;

/// Pause after all addresses were tried.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
/// The same for the jobs of a crontab, which may be a thousand.
const SIBLING_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Claimant {
    members: Vec<Member>,
    socket: Arc<remote::LocalSocket>,
    pace: Arc<Pace>,
    /// Whether another claimant of this process warns of trouble with the members.
    is_sibling: bool,
    request: ClaimRequest,
    /// The guardians hold the connections of proofs through this.
    watches: Arc<Watches>,
    condition: Arc<Condition>,
    open: Option<Session>,
    /// How long a lock waits for any member to take its claim. A role waits for ever.
    patience: Duration,
    /// When it began to look for one.
    searches_since: Option<Timestamp>,
    /// Why the last wait has brought no turn so far.
    pub(super) wait_reason: WaitReason,
    /// When a member that has this client in its queue should have answered again.
    answer_due: Timestamp,
    /// The warnings since a member last had no obstacle.
    warned: BTreeSet<String>,
}

#[derive(Clone)]
struct Member {
    client: Client,
    is_local: bool,
    /// One for all claims of this process.
    proof: Arc<Mutex<Option<String>>>,
}

impl Claimant {
    pub(super) fn new(at: &At, secret: &Secret, request: ClaimRequest, job: &Job) -> Result<Self, Failure> {
        let at = &remote::located(at);
        let clients = remote::client(at, secret)?.split();
        // A frozen member must leave time for the others.
        let share = at.timeout / u32::try_from(clients.len()).unwrap_or(u32::MAX);
        let members = clients.into_iter().zip(at.at.split(',')).map(|(client, address)| Member {
            client: client.with_timeout(share),
            is_local: address.starts_with("unix:"),
            proof: Arc::default(),
        });
        Ok(Self {
            members: members.collect(),
            socket: Arc::new(remote::LocalSocket::new(share, secret)),
            pace: Arc::new(Pace::new()),
            is_sibling: false,
            patience: if request.lock.is_some() { at.timeout } else { Duration::MAX },
            request,
            watches: Arc::clone(&job.watches),
            condition: Arc::clone(&job.condition),
            open: None,
            searches_since: None,
            wait_reason: WaitReason::new(
                Kind::Unavailable,
                format!("no member at {} answered in time", at.at),
            ),
            answer_due: Timestamp::FAR_FUTURE,
            warned: BTreeSet::new(),
        })
    }

    /// A claimant for another job of this process.
    pub(super) fn sibling(&self, job: &Job) -> Self {
        Self {
            members: self.members.clone(),
            socket: Arc::clone(&self.socket),
            pace: Arc::clone(&self.pace),
            is_sibling: true,
            request: job.claim_request(),
            watches: Arc::clone(&self.watches),
            condition: Arc::clone(&job.condition),
            open: None,
            searches_since: None,
            wait_reason: self.wait_reason.clone(),
            warned: BTreeSet::new(),
            ..*self
        }
    }

    /// Returns whether the cluster has forgotten this role.
    pub(super) async fn forget(&self, role: &str) -> bool {
        let _seat = self.pace.request(SIBLING_PAUSE).await;
        for member in &self.members {
            if member.client.forget_role(role).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Gives the last turn up, and waits for the next. After `None`, `wait_reason` has the reason.
    pub(crate) async fn next(&mut self) -> Option<Loan> {
        if let Some(loan) = Box::pin(self.queue_again()).await {
            return Some(loan);
        }
        loop {
            for place in 0..self.members.len() {
                self.close().await;
                match Box::pin(self.wait_at(place)).await {
                    Ok(loan) => return Some(loan),
                    Err(wait_reason) => self.note(wait_reason),
                }
                if matches!(self.wait_reason.kind, Kind::Held | Kind::Refused) {
                    return None;
                }
                if self.stays_at(place) {
                    break;
                }
            }
            self.close().await;
            let tries_again = match self.wait_reason.kind {
                Kind::Starting | Kind::Lapsed => true,
                Kind::Full => false,
                _ => !self.request.is_try,
            };
            if !tries_again
                || self.searches_since.is_some_and(|began| clock::now().since(began) >= self.patience)
            {
                return None;
            }
            sleep(if self.is_sibling { SIBLING_PAUSE } else { ROUND_PAUSE }).await;
        }
    }

    /// Ends a wait whose time has run out. What a member said before it fell silent is no longer the reason.
    pub(super) fn time_out(&mut self) {
        if self.wait_reason.kind == Kind::Held && clock::now() > self.answer_due {
            self.wait_reason =
                WaitReason::new(Kind::Unavailable, "the member stopped answering: see gms status");
        }
    }

    /// Says that the work has stopped.
    pub(super) async fn close(&mut self) {
        if let Some(session) = &self.open {
            let _seat = self.pace.request(SIBLING_PAUSE).await;
            session.close().await;
        }
        self.open = None;
    }

    /// Waits with the claim of a role's last turn. After `None`, a new claim is needed.
    async fn queue_again(&mut self) -> Option<Loan> {
        let session = self.open.as_mut().filter(|_| self.request.role.is_some())?;
        let place = session.place;
        match session.release().await {
            Ok(claim) => self.wait_with(claim, place).await.ok(),
            Err(error) => {
                // Closing the claim would wait for the same member again.
                self.open.take_if(|_| matches!(error.kind, gms_api::client::ErrorKind::TimedOut(_)));
                None
            }
        }
    }

    async fn wait_at(&mut self, place: usize) -> Result<Loan, WaitReason> {
        self.searches_since.get_or_insert_with(clock::now);
        let report = self.request.role.is_some().then(|| self.condition.report());
        self.request.report = report.clone().map(Into::into);
        let pace = Arc::clone(&self.pace);
        let seat = pace.request(SIBLING_PAUSE).await;
        let claim = self.open_at(place).await?;
        drop(seat);
        self.searches_since = None;
        self.open = Some(Session::new(place, &self.members[place].client, &claim, &self.condition, report));
        self.wait_with(claim, place).await
    }

    async fn wait_with(&mut self, mut claim: Claim, place: usize) -> Result<Loan, WaitReason> {
        let t = member_timeout(&claim);
        let (member, pace) = (self.members[place].client.clone().with_timeout(t), Arc::clone(&self.pace));
        let unconfirmed = *self.condition.unconfirmed();
        if let Some(entry) = unconfirmed {
            // It does nothing once another attempt has started.
            let _ = member.propose(&claim.id, entry.into()).await;
        }
        loop {
            self.answer_due = clock::now() + t / 2;
            self.note(WaitReason::of_claim(&claim));
            if claim.turns.is_empty() {
                if !self.stays_at(place) {
                    return Err(self.wait_reason.clone());
                }
                match self.pace.listener() {
                    Some(_seat) => claim = member.claim(&claim.id, claim.version, t / 4).await?,
                    None => sleep(t / 4).await,
                }
            }
            let offers = claim.turns.iter().map(|turn| TurnId::new(&turn.role, turn.token)).collect();
            let _seat = pace.request(t / 8).await;
            let sent = clock::now();
            claim = member.renew(&claim.id, offers).await?;
            if let Some(loan) = Loan::take(&member, &claim, sent, &pace) {
                if let Some((session, role)) = self.open.as_mut().zip(self.request.role.as_ref()) {
                    session.turn = Some(TurnId::new(role, loan.token));
                }
                return Ok(loan);
            }
        }
    }

    async fn open_at(&mut self, place: usize) -> Result<Claim, WaitReason> {
        let member = &mut self.members[place];
        if !member.is_local
            && let Some(socket) = self.socket.preferred_to(&member.client).await
        {
            (member.client, member.is_local) = (socket.clone(), true);
        }
        let shared = Arc::clone(&member.proof);
        let mut known = shared.lock().await;
        if member.is_local && known.is_none() {
            match member.client.open_proof().await {
                // Without the guardians' copy, the death of this process alone would count as proof.
                //= docs/protocol.md#cl-4
                Ok((proof, connection)) => {
                    *known = self.watches.keep(connection.as_fd()).ok().map(|()| proof.id)
                }
                Err(error) if matches!(error.kind, gms_api::client::ErrorKind::TimedOut(_)) => {
                    return Err(error.into());
                }
                Err(error) => tracing::debug!(%error, "this client claims without a proof"),
            }
        }
        let mut request = self.request.clone();
        // Only the answer tells how long the member may hold a request.
        let used = known.clone().filter(|_| member.is_local);
        drop(known);
        (request.proof, request.wait_ms) = (used.clone(), Some(0));
        let opened = member.client.open_claim(request).await;
        if let Err(error) = &opened
            && !member.is_local
            && let Some(socket) = self.socket.instead_of(&member.client, error).await
        {
            (member.client, member.is_local) = (socket.clone(), true);
            return Box::pin(self.open_at(place)).await;
        }
        let opened = opened.map_err(WaitReason::from);
        if opened.as_ref().is_err_and(|wait_reason| wait_reason.kind == Kind::Lapsed) {
            shared.lock().await.take_if(|proof| Some(&*proof) == used.as_ref());
        }
        opened
    }

    /// Whether the last reason to wait is none to try the next address.
    fn stays_at(&self, place: usize) -> bool {
        match self.wait_reason.kind {
            Kind::Held | Kind::Undecided | Kind::Conflict => true,
            // An operator who drains this host wants no work here, whichever member lends the turn.
            Kind::Draining | Kind::Lapsed if self.members[place].is_local => true,
            _ => self.members.len() == 1,
        }
    }

    fn note(&mut self, wait_reason: WaitReason) {
        let is_trouble = matches!(wait_reason.kind, Kind::Unavailable | Kind::Draining | Kind::Conflict)
            && !self.request.is_try
            && (!self.is_sibling || wait_reason.kind == Kind::Conflict);
        if is_trouble && self.warned.insert(wait_reason.sentence.clone()) {
            tracing::warn!("still waiting: {}", wait_reason.sentence);
        } else if wait_reason.kind == Kind::Held {
            self.warned.clear();
        }
        self.wait_reason = wait_reason;
    }
}
