//! Warns the operator in advance if `gms` would be unable to kill a job's program.
//!
//! `gms` must end the program before another host takes the job over. But the kernel may refuse its
//! signals to a process that has changed its user, as under `sudo`. That would first show during a
//! takeover, with the job running on two hosts. So while the program runs, this module regularly tests
//! each of its processes with signal 0, which only checks the right to send signals.
//!
//! The same scan finds processes that are suspended, as by SIGSTOP: the host then keeps the job while
//! its work may stand still. This module only reports, and neither kills nor resumes a process.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use gms_worker::JobInput;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::cgroup::Cgroup;
use super::procfs::{Stat, has_ended};
use super::program::Terms;
use super::tree::{Roots, is_guardian};

/// The pause before the first scan. It is short, because a program that changes its user usually does
/// so as it starts.
const FIRST_SCAN: Duration = Duration::from_millis(100);

/// How the program can be stopped, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    /// `gms` may signal every process.
    Signals,
    /// Some process can be killed only through a cgroup, so it gets no SIGTERM first.
    Cgroup,
    /// Some process can't be killed at all, or `gms` can't list the processes.
    None,
}

/// Scans the program's processes until the caller drops the future. The pauses double up to `pause_max`.
/// Tells the job's worker, through `terms`, when the program becomes suspended and when it resumes.
pub(super) async fn check(roots: Roots, pause_max: Duration, terms: &Terms) -> Infallible {
    let (mut pause, mut known, mut was_suspended) = (FIRST_SCAN, Reach::Signals, false);
    loop {
        sleep(pause).await;
        pause = (pause * 2).min(pause_max);
        // Scan on another thread: reading `/proc` for many processes is slow, and this thread must keep
        // extending the program's time.
        let (tell, looked) = oneshot::channel();
        // If the program has used up the limit on tasks, no thread starts, and we skip this scan.
        // Tokio's `spawn_blocking` would panic instead.
        let _ = std::thread::Builder::new().name("gms-reach".into()).spawn(move || {
            let processes = roots.processes();
            let suspended = processes.iter().flatten().copied().find(|pid| is_suspended(*pid));
            let reach = if known == Reach::None { known } else { worst_reach(processes, known) };
            let _ = tell.send((reach, suspended));
        });
        let Ok((reach, suspended)) = looked.await else { continue };
        known = reach;
        if std::mem::replace(&mut was_suspended, suspended.is_some()) != suspended.is_some() {
            if let Some(pid) = suspended {
                tracing::warn!("a process of the program is suspended: resume it with kill -CONT {pid}");
            }
            (terms.tell)(JobInput::Suspended(suspended.is_some()));
        }
    }
}

/// Whether `pid` is a suspended process of the program. A scan also finds the guardians, which are
/// helpers of `gms` and don't count.
fn is_suspended(pid: Pid) -> bool {
    Stat::of(pid).is_some_and(|its| its.is_suspended) && !is_guardian(pid)
}

/// Returns the worse of `known`, from earlier scans, and the reach over these processes. Logs what has
/// become worse.
fn worst_reach(processes: io::Result<Vec<Pid>>, mut known: Reach) -> Reach {
    let processes = match processes {
        Ok(processes) => processes,
        Err(error) => {
            tracing::error!(%error, "gms can't find what the program starts, so that may run on two hosts: check /proc");
            return Reach::None;
        }
    };
    for pid in processes {
        if matches!(test_kill_process(pid), Ok(()) | Err(Errno::SRCH)) || has_ended(pid) {
            continue;
        }
        if let Err(error) = Cgroup::could_kill(pid) {
            tracing::error!(
                %error,
                "gms may not kill process {pid} of the program, so the program may run on two hosts: \
                 run gms as the program's user, or delegate a cgroup to gms (systemd: Delegate=yes)"
            );
            return Reach::None;
        }
        if known < Reach::Cgroup {
            known = Reach::Cgroup;
            tracing::warn!(
                "gms may not signal process {pid} of the program: it will be killed through a cgroup, without SIGTERM"
            );
        }
    }
    known
}
