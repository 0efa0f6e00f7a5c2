//! Tells the operator if the program is suspended, or could not be stopped on the day when it has to be.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use gms_core::worker::JobInput;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::cgroup::Cgroup;
use super::procfs::{Stat, has_ended};
use super::program::Terms;
use super::tree::{Roots, is_guardian};

/// Most programs change their user right after the start, so the first looks come soon.
const FIRST_LOOK: Duration = Duration::from_millis(100);

/// How the program can be stopped, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Signals,
    Cgroup,
    None,
}

/// Looks at the program's processes at least once in `pause_max`, and logs when things get worse.
pub(super) async fn check(roots: Roots, pause_max: Duration, terms: &Terms) -> Infallible {
    let (mut pause, mut known, mut was_suspended) = (FIRST_LOOK, Reach::Signals, false);
    loop {
        sleep(pause).await;
        pause = (pause * 2).min(pause_max);
        // A large tree must not hold up the member.
        let (tell, looked) = oneshot::channel();
        // The program may have used up the limit on tasks. Then this look is left out, where tokio would panic.
        let _ = std::thread::Builder::new().name("gms-reach".into()).spawn(move || {
            let processes = roots.processes();
            let suspended = processes.iter().flatten().copied().find(|pid| is_suspended(*pid));
            let _ = tell.send((if known == Reach::None { known } else { look(processes, known) }, suspended));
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

fn is_suspended(pid: Pid) -> bool {
    Stat::of(pid).is_some_and(|its| its.is_suspended) && !is_guardian(pid)
}

fn look(processes: io::Result<Vec<Pid>>, mut known: Reach) -> Reach {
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
