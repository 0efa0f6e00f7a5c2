//! `gms lead`: runs a program on exactly one of the members that say so.
//!
//! ```text
//!   gms lead ──► outer guardian ──► inner guardian ──► program
//!       └────────────────┴──(until when the program may run)
//! ```
//!
//! Each of the first three may be killed or frozen at any moment, and others then take the role over. Each ends the program and all
//! that this has started when the time is over, so two of the three may fail. The guardians also keep the member's port and its
//! watch connections open until the program has ended: only their end proves to the others that the role is free.

mod cgroup;
mod descriptors;
mod guardian;
mod link;
mod procfs;
mod reach;
mod run;
mod tree;
mod watches;

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use gms_core::{Gms, RoleError, Turn, clock};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

pub(crate) use guardian::{command as guard, own_args as guard_args};
use run::Ended;
pub(crate) use watches::Watches;

/// Pause before a program that ended is started again: at first, and at most. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A program that ran for so long had no trouble: the next pause is short again.
const RAN_WELL: Duration = Duration::from_secs(60);
/// A program that fails so often in a row, each time soon, may do better on another member.
const FAILURES_MAX: u32 = 3;

/// The program to run, and on whose behalf.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) role: String,
    pub(crate) program: Vec<OsString>,
    /// Whether the member ends with the program.
    pub(crate) exit: bool,
    /// How long the program may take to end after SIGTERM.
    pub(crate) stop_timeout: Duration,
    /// Duplicates of the sockets that show others that the member lives.
    pub(crate) sockets: Arc<Vec<OwnedFd>>,
    pub(crate) watches: Arc<Watches>,
}

/// The task that runs the program whenever this member owns the role.
#[derive(Debug)]
pub(crate) struct Lead {
    stop: watch::Sender<bool>,
    task: Option<JoinHandle<Option<i32>>>,
    code: Option<i32>,
}

impl Lead {
    /// Makes the member a candidate for the role.
    ///
    /// # Errors
    ///
    /// The role's name is none.
    pub(crate) fn start(gms: &Gms, job: Job) -> Result<Self, RoleError> {
        let role = gms.role(job.role.clone())?;
        tree::adopt_orphans();
        let (stop, stopped) = watch::channel(false);
        let gms = gms.clone();
        let task = tokio::spawn(async move {
            let code = supervise(&gms, &job, role, stopped).await;
            if code.is_some() {
                gms.leave().await;
            }
            code
        });
        Ok(Self { stop, task: Some(task), code: None })
    }

    /// Ends the program, and waits until it has ended.
    pub(crate) async fn stop(&mut self) {
        self.stop.send_replace(true);
        if let Some(task) = self.task.take() {
            self.code = task.await.ok().flatten();
        }
    }

    /// The exit code of a program with which the member was to end, once that has ended.
    pub(crate) async fn code(mut self) -> Option<i32> {
        self.stop().await;
        self.code
    }
}

async fn supervise(
    gms: &Gms,
    job: &Job,
    mut role: gms_core::Role,
    mut stop: watch::Receiver<bool>,
) -> Option<i32> {
    // Grows from turn to turn: where the program fails on all hosts, each turn costs the cluster a view.
    let mut pause = PAUSE_MIN;
    loop {
        let turn = tokio::select! {
            turn = role.next() => turn?,
            _ = stop.wait_for(|stop| *stop) => return None,
        };
        tracing::info!(role = job.role, token = turn.token().0, "this member runs the program");
        let code = run_during(gms, job, &turn, &mut pause, &mut stop).await;
        drop(turn);
        if code.is_some() || *stop.borrow() {
            return code;
        }
    }
}

/// Runs the program, again and again, for as long as the turn lasts.
async fn run_during(
    gms: &Gms,
    job: &Job,
    turn: &Turn,
    pause: &mut Duration,
    stop: &mut watch::Receiver<bool>,
) -> Option<i32> {
    let t = gms.view().map_or(Duration::from_secs(5), |view| view.timing().member_timeout);
    let mut failures = 0;
    loop {
        let began = clock::now();
        let code = match run::once(job, turn, t, told(turn, stop)).await {
            Ok(Ended::Told) => return None,
            Ok(Ended::ByItself(code)) if job.exit => return Some(code),
            Ok(Ended::ByItself(code)) => code,
            Err(error) => {
                tracing::error!(%error, "the program can't be started");
                -1
            }
        };
        if clock::now().since(began) >= RAN_WELL {
            (*pause, failures) = (PAUSE_MIN, 0);
        }
        failures += u32::from(code != 0);
        if failures == FAILURES_MAX {
            tracing::warn!(code, "the program fails again and again: another member may try");
            return None;
        }
        tracing::warn!(code, "the program ended: it is started again in {pause:?}");
        tokio::select! {
            () = sleep(*pause) => {}
            () = told(turn, stop) => return None,
        }
        *pause = (*pause * 2).min(PAUSE_MAX);
    }
}

/// Waits until the program is to stop: for another member, because the turn has ended, or because this member ends.
async fn told(turn: &Turn, stop: &mut watch::Receiver<bool>) {
    tokio::select! {
        () = turn.handover_asked() => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}
