//! Where the supervisor's turns come from: this process's own member, or another one.

use std::sync::OnceLock;
use std::time::Duration;

use gms_api::client::Client;
use gms_api::{PastRun, RunOutput};
use gms_core::roles::{Entry, Progress};
use gms_core::{Gms, Role, Token};
use gms_http::daemon::RunKeeper;

use super::claimant::{Claimant, Loan};

/// That of this process's own member. There is at most one.
static KEEPER: OnceLock<RunKeeper> = OnceLock::new();

/// Says where this process's member keeps the runs of its own jobs.
pub(crate) fn keep_runs_in(keeper: RunKeeper) {
    let _ = KEEPER.set(keeper);
}

/// Keeps others than operators from claiming a role of this process's member, until the result is dropped.
pub(super) fn own_role(name: &str) -> impl Send + use<> {
    KEEPER.get().map(|keeper| keeper.own_role(name))
}

/// Where the runs of all hosts can be fetched.
pub(super) enum Archive {
    Own(RunKeeper),
    Lent(Box<Client>),
}

impl Archive {
    pub(super) async fn fetch(&self, role: &str, slot_ms: u64, attempt: u32) -> Option<RunOutput> {
        let is_wanted = |run: &PastRun| (run.slot_ms, run.attempt) == (slot_ms, attempt);
        match self {
            Self::Own(keeper) => keeper.find(role, is_wanted).await,
            Self::Lent(member) => {
                let run = member.runs(role).await.ok()?.runs.into_iter().find(is_wanted)?;
                member.run_output(role, (&run).into()).await.ok()
            }
        }
    }
}

pub(super) enum Candidate<'a> {
    Member(&'a Gms, Role),
    Client(&'a mut Claimant),
}

pub(super) enum Turn {
    /// With the member timeout.
    Own(gms_core::Turn, Duration),
    Lent(Loan),
}

impl Candidate<'_> {
    /// Waits for the next turn. Call it only when the last one is dropped and its work has stopped.
    pub(super) async fn next(&mut self, name: &str) -> Option<Turn> {
        match self {
            Self::Member(gms, role) => {
                let turn = role.next().await?;
                tracing::info!(role = name, token = turn.token().0, "this member runs the program");
                let t = gms.view().map_or(Duration::from_secs(5), |view| view.timing().member_timeout);
                Some(Turn::Own(turn, t))
            }
            Self::Client(claimant) => {
                let loan = claimant.next().await?;
                tracing::info!(role = name, token = loan.token, "this client runs the program");
                Some(Turn::Lent(loan))
            }
        }
    }
}

impl Turn {
    pub(super) fn token(&self) -> u64 {
        match self {
            Self::Own(turn, _) => turn.token().0,
            Self::Lent(loan) => loan.token,
        }
    }

    pub(super) fn member_timeout(&self) -> Duration {
        match self {
            Self::Own(_, t) => *t,
            Self::Lent(loan) => loan.member_timeout,
        }
    }

    pub(super) fn remaining(&self) -> Duration {
        match self {
            Self::Own(turn, _) => turn.remaining(),
            Self::Lent(loan) => loan.remaining(),
        }
    }

    /// Waits until the turn has ended or should be handed over.
    pub(super) async fn should_stop(&self) {
        match self {
            Self::Own(turn, _) => turn.handover_asked().await,
            Self::Lent(loan) => loan.should_stop().await,
        }
    }

    pub(super) async fn ended(&self) {
        match self {
            Self::Own(turn, _) => turn.ended().await,
            Self::Lent(loan) => loan.ended().await,
        }
    }

    /// The schedule's progress, or `None` until it is stored and once the turn has ended.
    pub(super) fn progress(&self) -> Option<Progress> {
        match self {
            Self::Own(turn, _) => turn.progress(),
            Self::Lent(loan) => loan.progress(),
        }
    }

    /// The time by which the schedule is due. A member of release 0.1.2 does not tell it.
    pub(super) fn now_ms(&self) -> u64 {
        let cluster_time = match self {
            Self::Own(turn, _) => turn.cluster_time_ms(),
            Self::Lent(loan) => loan.cluster_time_ms(),
        };
        cluster_time.unwrap_or_else(|| gms_core::clock::unix_us() / 1000)
    }

    /// Waits until the progress has another revision, or the turn has ended.
    pub(super) async fn progress_changed(&self, seen: Token) {
        match self {
            Self::Own(turn, _) => turn.progress_changed(seen).await,
            Self::Lent(loan) => loan.progress_changed(seen).await,
        }
    }

    pub(super) async fn propose(&self, entry: Entry) {
        match self {
            Self::Own(turn, _) => turn.propose(entry),
            Self::Lent(loan) => loan.propose(entry).await,
        }
    }

    /// Has the member keep a run, even if the turn has ended. The run gets its id and the member's name.
    pub(super) async fn keep(&self, role: &str, kept: &mut RunOutput) {
        let named = match self {
            Self::Own(..) => KEEPER.get().map(|keeper| keeper.keep(role, kept.clone())),
            Self::Lent(loan) => loan.keep(role, kept.clone()).await,
        };
        if let Some(run) = named {
            kept.run = run;
        }
    }

    pub(super) fn archive(&self) -> Option<Archive> {
        match self {
            Self::Own(..) => KEEPER.get().cloned().map(Archive::Own),
            Self::Lent(loan) => Some(Archive::Lent(loan.patient_member().into())),
        }
    }

    /// Waits until the cluster knows that the turn is over. A client's member stays, and sees to that.
    pub(super) async fn release(self) {
        if let Self::Own(turn, _) = self {
            turn.release().await;
        }
    }
}
