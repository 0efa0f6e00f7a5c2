//! A turn that a member has lent to this process, and the task that renews it.

use std::sync::Arc;
use std::time::Duration;

use gms_api::client::{Client, Error, ErrorKind};
use gms_api::{Claim, ClientTurn, PastRun, RunOutput, TurnId};
use gms_core::clients::TurnDeadline;
use gms_core::roles::{Entry, Progress};
use gms_core::{Timestamp, Token, clock};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::pace::Pace;

/// Keeps renewals below the member's limit on requests, however short the member timeout is.
const PAUSE_MIN: Duration = Duration::from_millis(3);

/// Dropping it ends the renewals, but releases nothing.
pub(crate) struct Loan {
    pub(crate) token: u64,
    pub(crate) member_timeout: Duration,
    /// The channel closes when the turn has ended.
    terms: watch::Receiver<Terms>,
    member: Client,
    claim: String,
    /// Until when an answer to an entry is expected.
    expects_until: watch::Sender<Timestamp>,
}

#[derive(Default)]
struct Terms {
    deadline: TurnDeadline,
    handover_asked: bool,
    progress: Option<Progress>,
    /// Cluster time, and when the member's answer told it.
    cluster_time: Option<(u64, Timestamp)>,
}

impl Loan {
    /// Takes the turn in which a renewal that was `sent` then got time, if there is one.
    pub(super) fn take(member: &Client, claim: &Claim, sent: Timestamp, pace: &Arc<Pace>) -> Option<Self> {
        let turn = claim.turns.iter().find(|turn| turn.valid_for_ms.is_some())?;
        let (sender, terms) = watch::channel(Terms::default());
        let t = member_timeout(claim);
        let (expects_until, expected) = watch::channel(Timestamp::ZERO);
        let renewer = Renewer {
            pace: Arc::clone(pace),
            expects_until: expected,
            member: member.clone().with_timeout(t / 2),
            claim: claim.id.clone(),
            turn: TurnId::new(&turn.role, turn.token),
            t,
            terms: sender,
        };
        renewer.note(turn, sent);
        let (version, member) = (claim.version, renewer.member.clone());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = renewer.terms.closed() => {}
                () = renewer.run(version) => {}
            }
        });
        Some(Self {
            token: turn.token,
            member_timeout: t,
            terms,
            member,
            claim: claim.id.clone(),
            expects_until,
        })
    }

    /// Time that was given also holds after the turn has ended, so the program can use it to stop.
    pub(crate) fn remaining(&self) -> Duration {
        self.terms.borrow().deadline.remaining(clock::now())
    }

    pub(crate) async fn should_stop(&self) {
        let _ = self.terms.clone().wait_for(|terms| terms.handover_asked).await;
    }

    pub(crate) async fn ended(&self) {
        let _ = self.terms.clone().wait_for(|_| false).await;
    }

    pub(crate) fn cluster_time_ms(&self) -> Option<u64> {
        let (told_ms, at) = self.terms.borrow().cluster_time?;
        told_ms.checked_add(clock::now().since(at).as_millis().try_into().ok()?)
    }

    pub(crate) fn progress(&self) -> Option<Progress> {
        self.terms.has_changed().ok().and_then(|_| self.terms.borrow().progress)
    }

    pub(crate) async fn progress_changed(&self, seen: Token) {
        let _ =
            self.terms.clone().wait_for(|terms| terms.progress.is_some_and(|it| it.revision != seen)).await;
    }

    pub(crate) async fn keep(&self, role: &str, run: RunOutput) -> Option<PastRun> {
        let kept = self.member.keep_run(role, run).await.inspect_err(|error| {
            // A member of 0.1.2 keeps no runs.
            if !matches!(&error.kind, ErrorKind::Refused(problem) if problem.status == 404) {
                tracing::warn!(role, %error, "gms roles logs may lack this run");
            }
        });
        kept.ok()
    }

    /// A client that waits while the member asks others.
    pub(crate) fn patient_member(&self) -> Client {
        self.member.clone().with_timeout(Duration::from_secs(5))
    }

    /// Shows a text to operators. An old member refuses it, which does no harm.
    pub(crate) async fn publish(&self, text: String) {
        if let Err(error) = self.member.publish(&self.claim, text).await {
            tracing::debug!(%error, "the holder was not published");
        }
    }

    /// Tries until the turn ends: if a result is lost, its run is repeated.
    pub(crate) async fn propose(&self, entry: Entry) {
        self.expects_until.send_replace(clock::now() + self.member_timeout / 2);
        while let Err(error) = self.member.propose(&self.claim, entry.into()).await {
            tracing::debug!(%error, "an entry was not delivered");
            let is_final = matches!(&error.kind, ErrorKind::Refused(problem) if problem.status != 429);
            if is_final || timeout(self.member_timeout / 20, self.ended()).await.is_ok() {
                return;
            }
        }
    }
}

pub(super) fn member_timeout(claim: &Claim) -> Duration {
    Duration::from_millis(claim.renew_within_ms) * 4
}

struct Renewer {
    pace: Arc<Pace>,
    expects_until: watch::Receiver<Timestamp>,
    member: Client,
    claim: String,
    turn: TurnId,
    t: Duration,
    terms: watch::Sender<Terms>,
}

impl Renewer {
    /// Renews until the turn has ended or expired.
    async fn run(&self, version: u64) {
        let pause = (self.t / 50).max(PAUSE_MIN);
        self.wait_for_news(version, pause).await;
        while !self.remaining().is_zero() {
            let (sent, answer) = self.renew().await;
            match answer {
                Ok(claim) => {
                    let Some(turn) = claim.turns.iter().find(|turn| turn.token == self.turn.token) else {
                        return;
                    };
                    self.note(turn, sent);
                    self.wait_for_news(claim.version, pause).await;
                }
                Err(Error { kind: ErrorKind::Refused(problem), .. })
                    if matches!(problem.status, 409 | 410) =>
                {
                    return;
                }
                Err(error) => {
                    tracing::debug!(%error, "a renewal failed");
                    sleep(pause).await;
                }
            }
        }
    }

    /// Returns the first answer, and when its request was sent. One lost packet must not cost the turn,
    /// and neither must a slow path, so a late request gets company and keeps running.
    async fn renew(&self) -> (Timestamp, Result<Claim, Error>) {
        let _seat = self.pace.request(self.t / 8).await;
        let mut requests = JoinSet::new();
        loop {
            let (member, claim, turn) = (self.member.clone(), self.claim.clone(), self.turn.clone());
            requests.spawn(async move { (clock::now(), member.renew(&claim, vec![turn]).await) });
            if let Ok(Some(Ok(first))) = timeout(self.t / 8, requests.join_next()).await {
                return first;
            }
        }
    }

    /// Returns well before the guardians would send SIGTERM. The next renewal tells what the news was.
    async fn wait_for_news(&self, version: u64, at_least: Duration) {
        let wait = (self.remaining().saturating_sub(self.t / 4) / 3).max(at_least);
        let mut over = std::pin::pin!(sleep(wait));
        let (seat, mut expects_until) = (self.pace.listener(), self.expects_until.clone());
        if seat.is_none() {
            tokio::select! {
                () = &mut over => return,
                _ = expects_until.wait_for(|until| clock::now() < *until) => {}
            }
        }
        tokio::select! {
            () = &mut over => {}
            answer = self.member.claim(&self.claim, version, wait) => if answer.is_err() { sleep(at_least).await },
        }
    }

    fn note(&self, turn: &ClientTurn, sent: Timestamp) {
        self.terms.send_modify(|terms| {
            terms.deadline.extend(sent, clock::now(), Duration::from_millis(turn.valid_for_ms.unwrap_or(0)));
            terms.cluster_time = turn.cluster_time_ms.map(|ms| (ms, clock::now()));
            terms.handover_asked |= turn.handover_asked;
            terms.progress = turn.progress.clone().map(Into::into);
        });
    }

    fn remaining(&self) -> Duration {
        self.terms.borrow().deadline.remaining(clock::now())
    }
}
