//! Connects the jobs' state machine (the *worker*) to the cluster member in this same process.
//!
//! The worker opens a *claim* for each job. Here, that is a task which asks the member for the job's
//! [`Role`], and reports each change of its [`Turn`], the period of ownership. This bypasses the API for
//! clients: a client may outlive its member, so after a crash the cluster would wait for its turns to expire.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use gms_core::roles::ClaimId;
use gms_core::{ClaimError, Gms, Role, Timestamp, Token, Turn, clock};
use gms_http::daemon::RunKeeper;
use gms_worker::{Answer, Call, Input, Obstacle, Reason, Request, Status, TurnStatus};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::Inputs;
use super::job::Job;
use crate::daemon::guard::Remaining;

/// A protocol downgrade changes a schedule's state without a wake-up, so the task also polls.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Local {
    pub(super) gms: Gms,
    pub(super) keeper: RunKeeper,
    /// The role of the first job, which was asked for early to refuse a wrong name.
    first: Option<Role>,
    claims: BTreeMap<ClaimId, Handle>,
}

/// The channels to one claim's task.
struct Handle {
    requests: mpsc::UnboundedSender<Box<Request>>,
    /// Weak, so that only the task decides when the turn is released.
    turn: watch::Receiver<Weak<Turn>>,
}

impl Local {
    pub(super) const fn new(gms: Gms, keeper: RunKeeper, first: Role) -> Self {
        Self { gms, keeper, first: Some(first), claims: BTreeMap::new() }
    }

    /// Carries out `request`, and answers through `inputs`. Only `Call::Open` needs `job`.
    pub(super) fn send(&mut self, request: Request, job: Option<&Job>, inputs: &Inputs) {
        match request.call {
            Call::Open(id, _, report) => {
                let job = job.expect("a claim is opened for a job");
                let ask = || self.gms.role_with(&job.spec.name, job.role_options(report.unwrap_or_default()));
                let answer = match self.first.take().map_or_else(ask, Ok) {
                    Ok(role) => Ok(Answer::Status(self.open(id, role, job, inputs))),
                    Err(error) => Err(Obstacle::new(Reason::Refused, error)),
                };
                let _ = inputs.send(Input::Answer(request.id, answer));
            }
            Call::Report(id, _) | Call::Propose(id, _) | Call::Release(id, _) => {
                let _ = self.claims[&id].requests.send(Box::new(request));
            }
            Call::Close(id) => {
                let _ =
                    self.claims.remove(&id).expect("a claim is closed once").requests.send(Box::new(request));
            }
            Call::Renew(..)
            | Call::Watch(..)
            | Call::RenewAll(_)
            | Call::Wake(_)
            | Call::ReleaseBySecret(..) => {
                unreachable!("only a client keeps its own time")
            }
        }
    }

    fn open(&mut self, id: ClaimId, role: Role, job: &Job, inputs: &Inputs) -> Status {
        let ((requests, queue), (shared_turn, turn)) =
            (mpsc::unbounded_channel(), watch::channel(Weak::new()));
        self.claims.insert(id, Handle { requests, turn });
        self.keeper.define(role.name(), job.definition.subscribe());
        // Reserves the job's name, so that only operators can claim it over HTTP.
        let registration = self.keeper.own_role(role.name());
        let (gms, inputs, is_scheduled) = (self.gms.clone(), inputs.clone(), job.scheduled().is_some());
        let claim = OwnClaim { id, gms, inputs, is_scheduled, role, turn: None, shared_turn, reported: None };
        tokio::spawn(async move {
            claim.serve(queue).await;
            drop(registration);
        });
        status(&self.gms, None)
    }

    /// Returns a function that reads how long the turn still lasts, straight from the member's lease.
    /// If a reunion ends the turn, the program keeps the time that it last got, as a client's does.
    pub(super) fn remaining(&self, claim: ClaimId) -> Remaining {
        let turn = Weak::clone(&self.claims[&claim].turn.borrow());
        let (gms, given_until) = (self.gms.clone(), Mutex::new(Timestamp::ZERO));
        Box::new(move || {
            // The clock comes first, so that a freeze between the two readings adds no time.
            let (now, remaining) = (clock::now(), turn.upgrade().map_or_default(|turn| turn.remaining()));
            let mut given_until = given_until.lock().unwrap_or_else(PoisonError::into_inner);
            if remaining.is_zero() {
                return gms
                    .replica_report()
                    .map_or(remaining, |it| it.winds_down_until.min(*given_until).since(now));
            }
            *given_until = now + remaining;
            remaining
        })
    }
}

/// The state of one claim's task.
struct OwnClaim {
    id: ClaimId,
    gms: Gms,
    inputs: Inputs,
    is_scheduled: bool,
    role: Role,
    /// Held until the worker releases it, even if it has ended.
    turn: Option<Arc<Turn>>,
    /// Publishes `turn` to the `Handle`.
    shared_turn: watch::Sender<Weak<Turn>>,
    /// The status of `turn` that the worker last received.
    reported: Option<Box<TurnStatus>>,
}

impl OwnClaim {
    async fn serve(mut self, mut requests: mpsc::UnboundedReceiver<Box<Request>>) {
        let mut is_member_running = true;
        let close_request = loop {
            tokio::select! {
                biased;
                request = requests.recv() => {
                    let Some(request) = request else { return };
                    match request.call {
                        Call::Report(_, report) => self.role.reporter().report(report),
                        Call::Propose(_, entry) => self.turn.iter().for_each(|turn| turn.propose(entry)),
                        Call::Release(..) => (self.turn, self.reported) = (None, None),
                        // `send` passes on only one other call, `Close`.
                        _ => break request.id,
                    }
                    let _ = self.inputs.send(Input::Answer(request.id, Ok(Answer::Done)));
                }
                turn = self.role.next(), if self.turn.is_none() && is_member_running => {
                    is_member_running = turn.is_some();
                    self.begin(turn);
                }
                () = turn_changed(self.turn.as_deref(), self.reported.as_deref()) => {
                    self.report_if_changed(self.turn.as_deref().filter(|turn| turn.is_valid()).map(describe));
                }
            }
        };
        drop(self.role);
        if let Some(turn) = self.turn.and_then(Arc::into_inner)
            && self.is_scheduled
        {
            // Wait for the release: if the member left first, the last run's result would be lost.
            turn.release().await;
        }
        let _ = self.inputs.send(Input::Answer(close_request, Ok(Answer::Done)));
    }

    /// Tells the worker of a new turn. `None` means that the member has stopped.
    fn begin(&mut self, turn: Option<Turn>) {
        let Some(turn) = turn.map(Arc::new) else {
            let _ = self
                .inputs
                .send(Input::News(self.id, Err(Obstacle::new(Reason::Refused, ClaimError::Stopped))));
            return;
        };
        self.shared_turn.send_replace(Arc::downgrade(&turn));
        // Report even a turn that has already ended, because the worker releases only what it has seen.
        self.report_if_changed(Some(describe(&turn)));
        self.turn = Some(turn);
    }

    fn report_if_changed(&mut self, turn: Option<TurnStatus>) {
        if turn.as_ref() != self.reported.as_deref() {
            self.reported = turn.map(Box::new);
            let _ = self.inputs.send(Input::News(self.id, Ok(status(&self.gms, self.reported.clone()))));
        }
    }
}

/// Waits until a turn may differ from what was reported.
async fn turn_changed(turn: Option<&Turn>, reported: Option<&TurnStatus>) {
    let Some((turn, reported)) = turn.zip(reported) else { return std::future::pending().await };
    let seen = reported.progress.map_or(Token::NONE, |progress| progress.revision.max(progress.version));
    tokio::select! {
        () = turn.progress_changed(seen) => {}
        () = turn.handover_asked(), if !reported.handover_asked => {}
        () = sleep(POLL_INTERVAL), if reported.progress.is_some() => {}
    }
}

fn describe(turn: &Turn) -> TurnStatus {
    TurnStatus {
        token: turn.token(),
        handover_asked: turn.should_stop(),
        progress: turn.progress(),
        ..TurnStatus::default()
    }
}

fn status(gms: &Gms, turn: Option<Box<TurnStatus>>) -> Status {
    let member_timeout = gms.view().map_or(Duration::from_secs(5), |view| view.timing().member_timeout);
    // The news of one claim come in order, so they need no versions.
    Status { version: 0, member_timeout, turn, obstacle: None }
}
