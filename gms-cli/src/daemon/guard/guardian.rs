//! `gms guard`: a *guardian*, the helper process that stops a job's program before another host takes over.
//!
//! The supervising `gms`, here "the member", keeps sending a [`Permission`] with the times for SIGTERM and
//! SIGKILL. The guardian acts on the last one, so it works even if the member freezes. If the member dies, it
//! stops the program at once. Guardians run as a nested pair, so that either may fail: member, outer
//! guardian, inner guardian, program. If both fail, the kernel kills the program: see [`Backstop`].

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, kill_process, kill_process_group, test_kill_process,
    test_kill_process_group, wait,
};
use signal_hook::consts::SIGKILL;
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::backstop::Backstop;
use super::exit_notice::ExitNotice;
use super::gate::Waiting;
use super::linger::{self, Linger};
use super::link::{self, Notice, Permission, ToMember};
use super::procfs::{self, Stat};
use super::split::{self, Duty, Part};
use super::tree::{Roots, Tree};
use super::{caller, gate};
use crate::args::GuardArgs;
use crate::daemon::{executable, realtime};
use crate::exit::{Code, Failure};
use crate::platform::set_parent_process_death_signal;
use crate::shell::bash;
use crate::title;

/// How long a program may take to end after its member is gone, unless the lease ends first. If the member was a majority by itself, its
/// lease has no end, but the next start needs the port.
const LEFT_ALONE: Duration = Duration::from_secs(10);
/// The variable that tells guardians to ask for real-time priority.
pub(super) const REALTIME: &str = "GMS_GUARD_REALTIME";
/// The variable that tells them that the member supervises other programs too.
pub(super) const SHARED: &str = "GMS_GUARD_SHARED";
/// Exit code of a program that can't be run, as shells have it.
pub(crate) const NOT_RUN: i32 = 127;
/// Exit code after SIGKILL.
const KILLED: i32 = 128 + SIGKILL;
/// How long a killed process group may take to end, before `/proc` is searched for processes that have left it.
const GROUP_ENDS: Duration = Duration::from_millis(1);

/// The arguments of this process, if [`split::command`] wrote them. Building the parser for all commands would
/// delay each run.
pub(crate) fn own_args() -> Option<GuardArgs> {
    let mut words = std::env::args_os().skip(1);
    let is_guard = words.next()? == "guard" && words.next()? == "--";
    let program: Vec<_> = words.collect();
    (is_guard && !program.is_empty()).then_some(GuardArgs { program })
}

/// `gms guard`, which `gms lead` starts.
pub(crate) fn command(args: &GuardArgs) -> Result<Code, Failure> {
    let fault = |error: io::Error| match error.kind() {
        io::ErrorKind::WouldBlock => crate::exit::no_thread(error),
        _ => Failure::fault(format!("{error}: this command is a part of gms lead, which starts it itself")),
    };
    let duty = match split::in_three().map_err(fault)? {
        Part::Guardian(duty) => duty,
        Part::Program { gate, guardian } => return Err(become_program(args, gate, guardian)),
        Part::Dismissed => return Ok(Code::Success),
    };
    if std::env::var_os(REALTIME).is_some() {
        // The member has warned already if the system refuses.
        let _ = (realtime::lock_used_memory(), realtime::raise_this_thread(realtime::Priority::Guardian));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(fault)?;
    let code = runtime.block_on(watch_over(duty)).map_err(fault)?;
    std::process::exit(code)
}

/// Turns this process into the program once the member says so, through the *gate* socket. The kernel kills
/// it when the guardian is gone.
fn become_program(args: &GuardArgs, gate: OwnedFd, guardian: Pid) -> Failure {
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    if getppid() != Some(guardian) {
        return Failure::fault("the guardian is gone already");
    }
    // Guardians are known by their title, and are killed last.
    title::show(b"gms\0guard\0gate\0");
    let words = bash::correct(&args.program);
    let [program, rest @ ..] = words.as_slice() else { return Failure::usage("no program is named") };
    let mut command = Command::new(program);
    command.env_remove(REALTIME).env_remove(linger::LIMIT).env_remove(linger::ONLY_WORK);
    let Some(mut command) = gate::wait(gate, command) else { std::process::exit(NOT_RUN) };
    let error = command.args(rest).exec();
    let why = executable::check(program.as_ref()).err();
    crate::output::complain(&why.unwrap_or_else(|| {
        format!("{} can't be run ({error}): name a program that was built for this system", program.display())
    }));
    std::process::exit(NOT_RUN)
}

async fn watch_over(duty: Duty) -> io::Result<i32> {
    let Duty { link, permission, child, inner_link, exit_notice, held, gate: _gate } = duty;
    // A service manager signals this process as well. The member decides what follows from it.
    let _caught: Vec<_> =
        procfs::not_ignored(&caller::SIGNALS).into_iter().map(SignalKind::from_raw).map(signal).collect();
    let deaths = signal(SignalKind::child())?;
    let exit_notice = ExitNotice::from_descriptor(exit_notice)?;
    let member = ToMember::new(link)?;
    let (inner, program, groups) = match inner_link {
        Some(link) => (Some(Inner { pid: child, link, code: None }), None, vec![child]),
        None => (None, Some(child), vec![getpid(), child]),
    };
    let mut guardian = Guardian { backstop: Backstop::new(held), inner, program, groups, deaths, code: None };
    guardian.let_run(&member, permission).await;
    guardian.end_all().await;
    // Only now may the others learn that the member is gone.
    guardian.backstop.release(std::env::var_os(SHARED).is_some());
    match (guardian.inner, guardian.code) {
        (Some(inner), _) => Ok(inner.code.unwrap_or(-1)),
        (None, Some(code)) => {
            exit_notice.give(code);
            Ok(code)
        }
        // The inner guardian died before it could report the program's code.
        (None, None) => Ok(KILLED),
    }
}

struct Guardian {
    backstop: Backstop,
    /// The guardian between this one and the program, if there is one.
    inner: Option<Inner>,
    program: Option<Pid>,
    /// The program's first process group, and the one that it gets if it makes its own. Only groups whose number
    /// can't go to another process are listed.
    groups: Vec<Pid>,
    /// SIGCHLD.
    deaths: unix::Signal,
    /// The program's exit code, once this guardian has seen it.
    code: Option<i32>,
}

struct Inner {
    pid: Pid,
    /// Its socket to the member. An unread permission there shows that it was frozen.
    link: OwnedFd,
    code: Option<i32>,
}

impl Guardian {
    /// Waits until the run has ended or its time is over, and sends SIGTERM on the way.
    async fn let_run(&mut self, member: &ToMember, mut permission: Permission) {
        let (mut has_sent_term, mut is_member_gone) = (false, false);
        let mut linger = Linger::from_environment();
        loop {
            // Read the clock first. After a freeze, we then see all renewals that were sent before this time.
            let now = clock::now();
            if !is_member_gone
                && member.update(|newer| permission = self.set_deadline(newer, member)).is_err()
            {
                // The member is gone, so SIGTERM is due at once.
                is_member_gone = true;
                permission.term_at = Timestamp::ZERO;
                permission.kill_at = permission.kill_at.min(now + LEFT_ALONE);
            }
            let has_children = self.reap();
            if !self.run_goes_on() || !has_children {
                return;
            }
            // Only the guardian next to the program sends SIGTERM.
            let term_is_pending = self.inner.is_none() && !has_sent_term;
            // After SIGTERM the whole tree gets its time: a script may end long before its worker.
            if term_is_pending
                && let Some((program, code)) = self.program.zip(self.code)
                && linger.is_over(now, program, code)
            {
                return member.notify(Notice::Leftovers);
            }
            permission = linger.shorten(permission);
            let is_term_due = term_is_pending && now >= permission.term_at;
            let is_kill_due = now >= permission.kill_at;
            if is_term_due || is_kill_due {
                self.announce_signal(member, &linger);
            }
            if is_kill_due {
                return;
            }
            if is_term_due {
                has_sent_term = true;
                self.terminate();
            }
            let mut next = permission.kill_at;
            if self.inner.is_none() {
                next = next.min(self.backstop.look_for_strays(now, member));
                if !has_sent_term {
                    next = next.min(permission.term_at).min(linger.next_look(now));
                }
            }
            tokio::select! {
                () = member.news(), if !is_member_gone => {}
                _ = self.deaths.recv() => {}
                () = sleep(next.since(clock::now())) => {}
            }
        }
    }

    /// Tells the member what the next signal will stop.
    fn announce_signal(&self, member: &ToMember, linger: &Linger) {
        if linger.has_only_daemons() {
            return member.notify(Notice::Daemons);
        }
        if self.code.is_some() {
            // The program's exit code says nothing about work that is cut short after its end.
            member.notify(Notice::Leftovers);
        }
        member.notify(Notice::Stop);
    }

    /// Moves the kernel's deadline. The first permission that names a program sets it up.
    fn set_deadline(&mut self, permission: Permission, member: &ToMember) -> Permission {
        let Some(program) = permission.program else { return permission };
        self.program = Some(program);
        if self.backstop.is_armed() {
            self.backstop.set(permission.deadline);
        } else {
            let inner = self.inner.as_ref().map_or_else(getpid, |inner| inner.pid);
            self.backstop.arm(Waiting { program, guardian: inner }, permission.deadline, member);
            member.notify(Notice::Ready);
        }
        permission
    }

    /// Whether the run goes on. It ends with the inner guardian, unless that was frozen and its timer killed it.
    fn run_goes_on(&mut self) -> bool {
        let Some(Inner { code: Some(code), link, .. }) = &self.inner else { return true };
        let stands_in = *code == KILLED && link::has_missed_renewal(link);
        if stands_in {
            (self.inner, self.groups) = (None, Vec::new());
            self.backstop.stand_in();
        }
        stands_in
    }

    /// Sends SIGTERM to each process once. What this does not reach is killed when the time is over.
    fn terminate(&self) {
        // Before any signal: a process whose parent ends during the search would be missed.
        let mut others = Roots::All.processes().unwrap_or_default();
        for group in &self.groups {
            // A suspended process could not handle SIGTERM.
            let _ = kill_process_group(*group, Signal::TERM)
                .and_then(|()| kill_process_group(*group, Signal::CONT));
        }
        others.retain(|pid| {
            Stat::of(*pid).is_some_and(|its| !self.groups.iter().any(|group| its.is_in(*group)))
        });
        for pid in others {
            let _ = kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT));
        }
    }

    /// Kills all that is left, and waits until it has ended, however long that takes.
    async fn end_all(&mut self) {
        if self.reap() {
            // This needs no `/proc`, and no fork gets away from it.
            self.groups.iter().for_each(|group| _ = kill_process_group(*group, Signal::KILL));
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
            // A large program takes long to end, and this guardian must live to see that.
            self.backstop.stop_timer();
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
                Ok(Some((pid, status))) => {
                    let code = code_of(ExitStatus::from_raw(status.as_raw()));
                    match &mut self.inner {
                        Some(inner) if inner.pid == pid => _ = inner.code.get_or_insert(code),
                        _ if self.program == Some(pid) => _ = self.code.get_or_insert(code),
                        _ => {}
                    }
                    // Without a process or a group to hold it, the kernel may reuse a pid.
                    let is_held = |group: &Pid| {
                        test_kill_process(*group) != Err(Errno::SRCH)
                            || test_kill_process_group(*group) != Err(Errno::SRCH)
                    };
                    self.groups.retain(is_held);
                }
                Err(Errno::CHILD) => return false,
                Ok(None) | Err(_) => return true,
            }
        }
    }
}

/// The exit code, or 128 plus the signal that killed it, as shells have it.
pub(crate) fn code_of(status: ExitStatus) -> i32 {
    status.code().or_else(|| Some(128 + status.signal()?)).unwrap_or(-1)
}
