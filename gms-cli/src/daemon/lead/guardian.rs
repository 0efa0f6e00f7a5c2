//! A guardian: ends the program when its time is over, when the member says so, or when the member is gone.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getppid, kill_process, kill_process_group, set_parent_process_death_signal,
    wait,
};
use signal_hook::consts::{SIGINT, SIGTERM};
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::all_clear::AllClear;
use super::link::{Notice, Permission, ToMember};
use super::procfs::{self, Stat};
use super::tree::{self, Roots, Tree};
use super::{caller, descriptors, gate};
use crate::args::GuardArgs;
use crate::daemon::{executable, realtime};
use crate::exit::{Code, Failure};

/// How long a program may take to end after its member is gone, unless the lease ends first. If the member was a majority by itself, its
/// lease has no end, but the next start needs the port.
const LEFT_ALONE: Duration = Duration::from_secs(10);
/// The variable that tells guardians to ask for real-time priority.
pub(super) const REALTIME: &str = "GMS_GUARD_REALTIME";
/// The variable that tells them how many milliseconds descendants may outlive the program.
pub(super) const LINGER: &str = "GMS_GUARD_LINGER";
/// Exit code of a program that can't be run, as shells have it.
pub(super) const NOT_RUN: i32 = 127;
/// How long a killed process group may take to end, before `/proc` is searched for processes that have left it.
const GROUP_ENDS: Duration = Duration::from_millis(1);

/// The arguments of this process, if [`next_in_line`] wrote them. Each run starts three such processes in a row, and
/// most of their time would go into building the parser for all commands.
pub(crate) fn own_args() -> Option<GuardArgs> {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let dashes = words.iter().position(|word| word == "--")?;
    let child_of = match &words[..dashes] {
        [verb] if verb == "guard" => None,
        [verb, flag, pid] if verb == "guard" && flag == "--child-of" => Some(pid.to_str()?.parse().ok()?),
        _ => return None,
    };
    let program = words[dashes + 1..].to_vec();
    (!program.is_empty()).then_some(GuardArgs { child_of, program })
}

/// `gms guard`, which `gms lead` starts.
pub(crate) fn command(args: &GuardArgs) -> Result<Code, Failure> {
    let fault = |error: io::Error| {
        Failure::fault(format!("{error}: this command is a part of gms lead, which starts it itself"))
    };
    if let Some(parent) = args.child_of {
        return Err(become_program(args, parent));
    }
    if std::env::var_os(REALTIME).is_some() {
        // The member has warned already if the system refuses.
        let _ = (realtime::lock_used_memory(), realtime::raise_this_thread(realtime::Priority::Guardian));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(fault)?;
    let code = runtime.block_on(watch_over(args)).map_err(fault)?;
    std::process::exit(code)
}

/// Turns this process into the program once the gate opens. The kernel kills it when the guardian is gone.
fn become_program(args: &GuardArgs, guardian: i32) -> Failure {
    #[cfg(target_os = "linux")]
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    if getppid() != Pid::from_raw(guardian) {
        return Failure::fault("the guardian is gone already");
    }
    let [program, rest @ ..] = args.program.as_slice() else { return Failure::usage("no program is named") };
    let gate = io::stdin().as_fd().try_clone_to_owned().ok();
    let Some(mut command) = gate.and_then(|gate| gate::wait(gate, Command::new(program))) else {
        std::process::exit(NOT_RUN)
    };
    let error = command.args(rest).exec();
    let why = executable::check(program.as_ref()).err();
    crate::output::complain(&why.unwrap_or_else(|| {
        format!("{} can't be run ({error}): name a program that was built for this system", program.display())
    }));
    std::process::exit(NOT_RUN)
}

async fn watch_over(args: &GuardArgs) -> io::Result<i32> {
    // A service manager signals this process as well. The member decides what follows from it.
    let _caught: Vec<_> =
        procfs::not_ignored(&caller::SIGNALS).into_iter().map(SignalKind::from_raw).map(signal).collect();
    let deaths = signal(SignalKind::child())?;
    let (mut links, held) = (descriptors::receive(io::stdin())?, descriptors::receive(io::stdin())?);
    let all_clear = AllClear::from_descriptor(links.pop().ok_or(io::ErrorKind::UnexpectedEof)?)?;
    let member = ToMember::new(links.pop().ok_or(io::ErrorKind::UnexpectedEof)?)?;
    tree::adopt_orphans();
    // Nothing runs unless it is allowed.
    let (now, mut permission) = (clock::now(), Permission::NONE);
    if member.update(&mut permission).is_err() || now >= permission.term_at {
        member.notify(Notice::Stop);
        return Ok(0);
    }
    let [next_links, next_held] = [&links, &held].map(|all| all.iter().map(AsFd::as_fd).collect::<Vec<_>>());
    let child = Pid::from_child(&next_in_line(&args.program, &next_links, &all_clear, &next_held)?.spawn()?);
    let mut guardian = Guardian { held, all_clear, child, is_inner: links.len() == 1, deaths, code: None };
    guardian.let_run(&member, permission).await;
    guardian.end_all().await;
    // Only now may the others learn that the member is gone.
    guardian.held.clear();
    let code = guardian.code.unwrap_or(-1);
    if guardian.is_inner {
        guardian.all_clear.give(code);
    }
    Ok(code)
}

struct Guardian {
    /// The member's port and watch connections.
    held: Vec<OwnedFd>,
    all_clear: AllClear,
    child: Pid,
    /// Whether the child is the program, and not another guardian.
    is_inner: bool,
    deaths: unix::Signal,
    /// The child's exit code, once it has ended.
    code: Option<i32>,
}

impl Guardian {
    /// Waits until the run has ended or its time is over, and sends SIGTERM on the way.
    async fn let_run(&mut self, member: &ToMember, mut permission: Permission) {
        let (mut owes_term, mut is_alone) = (self.is_inner, false);
        let linger = std::env::var(LINGER)
            .ok()
            .and_then(|ms| ms.parse().ok())
            .map_or(Duration::ZERO, Duration::from_millis);
        let mut lingers_until = Timestamp::FAR_FUTURE;
        loop {
            // The clock comes first: after a freeze, what has happened meanwhile counts before the time does.
            let now = clock::now();
            if !is_alone && member.update(&mut permission).is_err() {
                is_alone = true;
                permission = Permission {
                    term_at: Timestamp::ZERO,
                    kill_at: permission.kill_at.min(now + LEFT_ALONE),
                };
            }
            if !self.reap() || (self.code.is_some() && !self.is_inner) {
                return;
            }
            // After SIGTERM the whole tree gets its time: a script may end long before its worker.
            if let Some(code) = self.code.filter(|_| owes_term) {
                // A service manager may have signalled all processes at once. Then the member's stop is on its way.
                // A script may trap the signal and exit with any code, so only another signal rules that out.
                let may_stop = code <= 128 || matches!(code - 128, SIGINT | SIGTERM);
                let linger = if may_stop { linger.max(caller::SIGNAL_LAG) } else { linger };
                lingers_until = lingers_until.min(now + linger);
                if now >= lingers_until {
                    return member.notify(Notice::Leftovers);
                }
            }
            if now >= permission.kill_at {
                return member.notify(Notice::Stop);
            }
            if owes_term && now >= permission.term_at {
                owes_term = false;
                member.notify(Notice::Stop);
                self.terminate();
            }
            let next = if owes_term {
                permission.term_at.min(permission.kill_at).min(lingers_until)
            } else {
                permission.kill_at
            };
            tokio::select! {
                () = member.news(), if !is_alone => {}
                _ = self.all_clear.take(), if is_alone => self.held.clear(),
                _ = self.deaths.recv() => {}
                () = sleep(next.since(clock::now())) => {}
            }
        }
    }

    /// Sends SIGTERM to each process once. What this does not reach is killed when the time is over.
    fn terminate(&self) {
        // Before any signal: a process whose parent ends during the search would be missed.
        let mut others = Roots::All.processes().unwrap_or_default();
        let _ = kill_process_group(self.child, Signal::TERM);
        // A suspended process could not handle it.
        let _ = kill_process_group(self.child, Signal::CONT);
        let group = u64::from(self.child.as_raw_pid().unsigned_abs());
        others.retain(|pid| Stat::of(*pid).is_some_and(|its| its.group != group));
        for pid in others {
            let _ = kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT));
        }
    }

    /// Kills all that is left, and waits until it has ended, however long that takes.
    async fn end_all(&mut self) {
        if self.is_inner && self.reap() {
            // This needs no `/proc`, and no fork gets away from it.
            let _ = kill_process_group(self.child, Signal::KILL);
            let group_ends = async {
                while self.reap() {
                    self.deaths.recv().await;
                }
            };
            let _ = timeout(GROUP_ENDS, group_ends).await;
        }
        let mut tree = Tree::of_guardian();
        while self.reap() {
            let pause = tree.kill();
            tokio::select! {
                _ = self.deaths.recv() => {}
                () = sleep(pause) => {}
            }
        }
    }

    /// Takes note of the children that have ended, and says whether any is left. A guardian adopts all orphans, so
    /// without a child it has no descendant, whatever `/proc` shows or hides.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.child => {
                    self.code.get_or_insert_with(|| code_of(ExitStatus::from_raw(status.as_raw())));
                }
                Ok(Some(_)) => {}
                Err(Errno::CHILD) => return false,
                Ok(None) | Err(_) => return true,
            }
        }
    }
}

/// The exit code, or 128 and the signal that killed it, as shells have it.
pub(super) fn code_of(status: ExitStatus) -> i32 {
    status.code().or_else(|| Some(128 + status.signal()?)).unwrap_or(-1)
}

/// The command for a guardian or, if only the gate is left of the `links`, for the program. Each guardian takes
/// the last link, and keeps `held` open until the program has ended.
pub(super) fn next_in_line(
    program: &[OsString],
    links: &[BorrowedFd<'_>],
    all_clear: &AllClear,
    held: &[BorrowedFd<'_>],
) -> io::Result<Command> {
    // This program again, also where its file was replaced since it started.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("gms").arg("guard");
    if let [gate] = links {
        command.args(["--child-of", &std::process::id().to_string()]).stdin(gate.try_clone_to_owned()?);
        command.env_remove(REALTIME).env_remove(LINGER);
    } else {
        let (ours, its) = UnixStream::pair()?;
        descriptors::send(&ours, &[links, &[all_clear.as_fd()]].concat())?;
        descriptors::send(&ours, held)?;
        command.stdin(OwnedFd::from(its));
    }
    // In a group of its own, Ctrl-Z does not freeze it together with its parent.
    command.arg("--").args(program).process_group(0);
    Ok(command)
}
