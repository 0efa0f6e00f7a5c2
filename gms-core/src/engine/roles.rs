//! The engine's methods for jobs, locks and shards. Each validates a request and returns at once.
//!
//! Operators move and control jobs. Clients compete for *roles*: jobs or locks with one owner at a
//! time. A *claim* is a client's registration for a role. A *turn* is one term of ownership,
//! identified by the role and a fencing token. A *session* renews many claims in one call.

mod clients;
pub(super) mod job_commands;

use std::time::Duration;

use crate::io::{Command, CommandError, ForgetError, Input, MoveError, OrderError};
use crate::member::MemberId;
use crate::model::roles::claim::{ClaimId, ClaimRequest, ClaimState};
use crate::model::roles::options::RoleOptions;
use crate::model::roles::refusals::ClaimError;
use crate::model::roles::secret::StoppedTurn;
use crate::model::token::Token;
use crate::roles::{Entry, Order, Progress, Report};
use crate::time::Timestamp;

use super::Engine;
use job_commands::JobCommand;

pub use clients::{CLAIMS_MAX, Clients, Renewal, Renewed, SessionId, TurnDeadline};
pub use job_commands::OrderId;

/// A client's request about an open claim.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ClaimCall {
    /// Keeps the claim alive, and extends the client's lease on these turns.
    Renew(Vec<(String, Token)>),
    /// Replaces the client's health report.
    Report(Report),
    /// Proposes an entry, such as the start or result of a scheduled run.
    Propose(Entry),
    /// Publishes a text with the client's turns, in place of its address.
    Publish(String),
}

/// How a client stops working.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ClaimRelease {
    /// The client has stopped working in these turns.
    Turns(Vec<(String, Token)>),
    /// The client has stopped all work, and wants no more turns.
    Closed,
    /// The client keeps its current turns, and wants no more.
    NoMoreTurns,
    /// The client is provably dead.
    Dead,
    /// The client is unreachable, and may still be working.
    Abandoned,
}

impl Engine {
    /// Asks the cluster to move a role to another member.
    pub fn move_role(&mut self, now: Timestamp, role: String, to: MemberId) -> Result<(), MoveError> {
        self.can_command(&self.record.id)?;
        if let Some(rejection) = self.node.refuses_move(&role, &to) {
            return Err(rejection.into());
        }
        self.handle(now, Input::Command(Command::MoveRole { role, to }));
        Ok(())
    }

    /// Asks the cluster to stop reporting that a job has lost its standbys, the other hosts that
    /// could take it over. Returns how long to wait for the view that confirms it.
    pub fn forget_standbys(&mut self, role: String) -> Result<Duration, ForgetError> {
        self.can_command(&self.record.id)?;
        let view = self.node.view().ok_or(CommandError::NotNow)?;
        if !view.has_lost_standbys(&role) {
            return Err(if view.is_job(&role) {
                ForgetError::NoLostStandby(role)
            } else {
                ForgetError::Unknown(role)
            });
        }
        self.node.turns_mut().forget_standbys(&role);
        Ok(self.node.member_timeout())
    }

    /// Asks the cluster to delete a job's state. Returns how long to wait for the view that
    /// confirms it.
    pub fn forget_role(&mut self, role: String) -> Result<Duration, ForgetError> {
        self.can_command(&self.record.id)?;
        let view = self.node.view().ok_or(CommandError::NotNow)?;
        // This member's last candidate may have gone a moment ago.
        let withdrawn = (!self.node.turns().requests(&role)).then_some(self.record.id);
        if !view.can_forget_without(&role, withdrawn) {
            let is_unknown = view.candidacies(&role).is_empty();
            return Err(if is_unknown { ForgetError::Unknown(role) } else { ForgetError::Wanted(role) });
        }
        let given_in = view.token();
        self.node.turns_mut().forget(&role, given_in);
        Ok(self.node.member_timeout())
    }

    /// Submits an operator's command for a scheduled job. Its [result](Self::poll_order) comes
    /// within the member timeout.
    pub fn order(&mut self, now: Timestamp, role: &str, order: Order) -> Result<OrderId, OrderError> {
        // Settle the previous command first. If a view has just committed it, it must not wait for
        // this one.
        self.job_commands.advance(now, &self.node);
        self.can_command(&self.record.id)?;
        let view = self.node.view().ok_or(CommandError::NotNow)?;
        let progress = view
            .role_mark(role)
            .and_then(|record| record.progress)
            .ok_or_else(|| OrderError::NoSchedule(role.to_owned()))?;
        // A wrong clock may have moved the job's schedule into the future. A manual run would then
        // wait until that time, so reject it.
        if order == Order::Run && self.node.is_ahead(&progress) {
            return Err(OrderError::Ahead);
        }
        // Resuming a job that is not paused moves such a schedule back to the present.
        let rewinds = order == Order::Resume && progress.paused_ms.is_none();
        let given_in = view.token();
        if !self.node.turns_mut().order(role, order, given_in) {
            return Err(OrderError::Busy);
        }
        let command = JobCommand { role: role.to_owned(), order, given_in, rewinds };
        Ok(self.job_commands.add(command, now + self.node.member_timeout()))
    }

    /// Returns the next result of a job command, as of the last [`Engine::advance`].
    pub fn poll_order(&mut self) -> Option<(OrderId, Result<Progress, OrderError>)> {
        self.job_commands.responses.pop_front()
    }

    /// Queues a client for a role. The caller must use each `id` only once.
    pub fn open_claim(
        &mut self,
        now: Timestamp,
        id: ClaimId,
        request: ClaimRequest,
    ) -> Result<(), ClaimError> {
        self.clients.open(now, &mut self.node, id, request)
    }

    /// Opens the claim of `Gms::role`, or with `shards` that of a group.
    pub fn open_own_role(
        &mut self,
        now: Timestamp,
        id: ClaimId,
        name: String,
        shards: Option<u16>,
    ) -> Result<(), ClaimError> {
        self.open_claim(now, id, ClaimRequest::own_role(name, shards))
    }

    /// Opens the claim of `Gms::role_with`.
    pub fn open_own_job(
        &mut self,
        now: Timestamp,
        id: ClaimId,
        name: String,
        options: RoleOptions,
    ) -> Result<(), ClaimError> {
        self.open_claim(now, id, ClaimRequest::own_role(name, None).options(options))
    }

    /// Handles a client's request, and returns the state of its claim.
    pub fn call_claim(
        &mut self,
        now: Timestamp,
        id: ClaimId,
        call: ClaimCall,
    ) -> Result<ClaimState, ClaimError> {
        match call {
            ClaimCall::Renew(turns) => self.clients.renew(now, &mut self.node, id, &turns),
            ClaimCall::Report(report) => self.clients.pass_report(now, &mut self.node, id, report),
            ClaimCall::Propose(entry) => self.clients.propose(now, &mut self.node, id, entry),
            ClaimCall::Publish(text) => self.clients.publish(now, &mut self.node, id, &text),
        }
    }

    /// Starts a session. The caller uses each `id` once.
    pub fn open_session(&mut self, id: SessionId) {
        self.clients.open_session(id);
    }

    /// Ends a session. Its claims stay open.
    pub fn close_session(&mut self, id: SessionId) {
        self.clients.close_session(id);
    }

    /// Renews a session's claims, or returns `None` if it has ended. A long poll calls this after
    /// its wait.
    pub fn renew_session(&mut self, now: Timestamp, id: SessionId, renewal: Renewal) -> Option<Renewed> {
        self.clients.renew_session(now, &mut self.node, id, renewal)
    }

    /// Returns the next session that may have updates for its client.
    pub fn poll_woken_session(&mut self) -> Option<SessionId> {
        self.clients.poll_woken_session()
    }

    /// Releases turns that any member granted. Each comes with the secret that its client got as
    /// proof of ownership. Returns `false` if too many such releases are queued.
    pub fn release_by_secret(&mut self, now: Timestamp, turns: Vec<StoppedTurn>) -> bool {
        self.clients.release_by_secret(now, &mut self.node, turns)
    }

    /// Handles the end of a client's work. Returns the turns whose roles can move at once.
    pub fn release_claim(&mut self, id: ClaimId, how: ClaimRelease) -> Vec<(String, Token)> {
        match how {
            ClaimRelease::Turns(turns) => self.clients.release(&mut self.node, id, &turns),
            ClaimRelease::Closed => self.clients.close(&mut self.node, id),
            ClaimRelease::Dead => self.clients.close_dead(&mut self.node, id),
            ClaimRelease::NoMoreTurns => {
                self.clients.stop_waiting(&mut self.node, id);
                Vec::new()
            }
            ClaimRelease::Abandoned => {
                self.clients.abandon(&mut self.node, id);
                Vec::new()
            }
        }
    }
}
