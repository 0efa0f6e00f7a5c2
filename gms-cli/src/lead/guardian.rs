//! A guardian: ends the program when its time is over, when the member says so, or when the member is gone.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getppid, kill_process_group, set_parent_process_death_signal, wait,
};
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::sleep;

use super::descriptors;
use super::link::{Permission, ToMember};
use super::tree::{self, Tree};
use crate::args::GuardArgs;
use crate::exit::{Code, Failure};

/// How long a program may take to end after its member is gone, unless the lease ends first. If the member was a majority by itself, its
/// lease has no end, but the next start needs the port.
const LEFT_ALONE: Duration = Duration::from_secs(10);
/// Exit code of a program that can't be run, as shells have it.
const NOT_RUN: i32 = 127;

/// The arguments of this process, if [`next_in_line`] wrote them. A takeover starts three such processes in a row, and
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
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(fault)?;
    let code = runtime.block_on(watch_over(args)).map_err(fault)?;
    std::process::exit(code)
}

/// Turns this process into the program. The kernel kills it when the guardian is gone.
fn become_program(args: &GuardArgs, guardian: i32) -> Failure {
    #[cfg(target_os = "linux")]
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    if getppid() != Pid::from_raw(guardian) {
        return Failure::fault("the guardian is gone already");
    }
    let [program, rest @ ..] = args.program.as_slice() else { return Failure::usage("no program is named") };
    let error = Command::new(program).args(rest).exec();
    crate::output::complain(&format!(
        "{} can't be run ({error}): name an executable file",
        program.display()
    ));
    std::process::exit(NOT_RUN)
}

async fn watch_over(args: &GuardArgs) -> io::Result<i32> {
    // Ctrl-C reaches this process as well. The member decides what follows from it.
    let _caught = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal);
    let deaths = signal(SignalKind::child())?;
    let (mut links, held) = (descriptors::receive(io::stdin())?, descriptors::receive(io::stdin())?);
    let member = ToMember::new(links.pop().ok_or(io::ErrorKind::UnexpectedEof)?)?;
    tree::adopt_orphans();
    // Nothing runs unless it is allowed.
    let (now, mut permission) = (clock::now(), Permission::NONE);
    if member.update(&mut permission).is_err() || now >= permission.term_at {
        member.report_stop();
        return Ok(0);
    }
    let [next_links, next_held] = [&links, &held].map(|all| all.iter().map(AsFd::as_fd).collect::<Vec<_>>());
    let child = Pid::from_child(&next_in_line(&args.program, &next_links, &next_held)?.spawn()?);
    let mut guardian = Guardian { child, is_inner: links.is_empty(), deaths, code: None };
    guardian.let_run(&member, permission).await;
    guardian.end_all().await;
    // Only now may the others learn that the member is gone.
    drop(held);
    Ok(guardian.code.unwrap_or(-1))
}

struct Guardian {
    child: Pid,
    /// Whether the child is the program, and not another guardian.
    is_inner: bool,
    deaths: unix::Signal,
    /// The child's exit code, once it has ended.
    code: Option<i32>,
}

impl Guardian {
    /// Waits until the child has ended or its time is over, and sends SIGTERM on the way.
    async fn let_run(&mut self, member: &ToMember, mut permission: Permission) {
        let (mut owes_term, mut is_alone) = (self.is_inner, false);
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
            self.reap();
            if self.code.is_some() {
                return;
            }
            if now >= permission.kill_at {
                return member.report_stop();
            }
            if owes_term && now >= permission.term_at {
                owes_term = false;
                member.report_stop();
                // What this does not reach is killed when the time is over.
                let _ = kill_process_group(self.child, Signal::TERM);
            }
            let next =
                if owes_term { permission.term_at.min(permission.kill_at) } else { permission.kill_at };
            tokio::select! {
                () = member.news(), if !is_alone => {}
                _ = self.deaths.recv() => {}
                () = sleep(next.since(clock::now())) => {}
            }
        }
    }

    /// Kills all that is left, and waits until it has ended, however long that takes.
    async fn end_all(&mut self) {
        if self.is_inner && self.reap() {
            // This needs no `/proc`, and no fork gets away from it.
            let _ = kill_process_group(self.child, Signal::KILL);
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

/// The command for a guardian if a link is left for it, else for the program. Each guardian takes the last link, and
/// keeps `held` open until the program has ended.
pub(super) fn next_in_line(
    program: &[OsString],
    links: &[BorrowedFd<'_>],
    held: &[BorrowedFd<'_>],
) -> io::Result<Command> {
    // This program again, also where its file was replaced since it started.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("gms").arg("guard");
    if links.is_empty() {
        command.args(["--child-of", &std::process::id().to_string()]).stdin(Stdio::null());
    } else {
        let (ours, its) = UnixStream::pair()?;
        descriptors::send(&ours, links)?;
        descriptors::send(&ours, held)?;
        command.stdin(OwnedFd::from(its));
    }
    // In a group of its own, Ctrl-Z does not freeze it together with its parent.
    command.arg("--").args(program).process_group(0);
    Ok(command)
}
