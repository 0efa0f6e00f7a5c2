//! Splits one `gms guard` into the three processes of a run: two *guardians*, and the one that becomes the program.
//!
//! Loading `gms` takes several times as long as copying a process, and `gms lock` waits for all three. So the
//! supervisor starts only the outer guardian. That forks the inner one, which forks the third process.
//!
//! A copy has all that its parent had. So the forks come before any runtime, timer or handler for a stop signal,
//! and each copy closes the descriptors that are not its own. Above all, the third process must not hold the
//! [`Shelf`], whose close has the kernel kill the program.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;

use rustix::process::{Pid, getpid, getppid, setpgid};
use signal_hook::consts::SIGCHLD;

use super::descriptors::{self, Shelf};
use super::exit_notice::ExitNotice;
use super::link::{self, Permission};
use super::tree;
use crate::platform::fork;

/// What a process has become.
pub(super) enum Part {
    Guardian(Duty),
    /// The process that waits at the `gate`, below the inner `guardian`.
    Program {
        gate: OwnedFd,
        guardian: Pid,
    },
    /// A guardian that has started no child, because its permission was not valid.
    Dismissed,
}

/// What one guardian works with.
pub(super) struct Duty {
    /// Its socket to the supervisor.
    pub(super) link: OwnedFd,
    /// The last permission that it has read there.
    pub(super) permission: Permission,
    /// The inner guardian, or else the program.
    pub(super) child: Pid,
    /// The inner guardian's socket. Only the outer one has this.
    pub(super) inner_link: Option<OwnedFd>,
    pub(super) exit_notice: OwnedFd,
    /// Keeps the member's port and connections open.
    pub(super) held: Shelf,
    /// The supervisor takes its close for a failed start. By then a guardian must have said why.
    pub(super) gate: OwnedFd,
}

/// The command for the outer guardian. The `links` are the gate, and the sockets of the inner and the outer guardian.
pub(super) fn command(
    program: &[OsString],
    links: [BorrowedFd<'_>; 3],
    exit_notice: &ExitNotice,
    held: &Shelf,
) -> io::Result<Command> {
    let (ours, its) = UnixStream::pair()?;
    descriptors::send(&ours, &[&links[..], &[exit_notice.as_fd()]].concat())?;
    descriptors::send(&ours, &held.ends())?;
    // This program again, also where its file was replaced since it started.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("gms").args(["guard", "--"]).args(program);
    // In a group of its own, Ctrl-Z does not freeze it together with the member.
    command.stdin(OwnedFd::from(its)).process_group(0);
    Ok(command)
}

/// Takes what [`command`] has sent, and returns in each of the three processes.
pub(super) fn in_three() -> io::Result<Part> {
    let sent = descriptors::receive(io::stdin())?.try_into();
    let [gate, inner_link, outer_link, exit_notice]: [OwnedFd; 4] =
        sent.map_err(|_| io::ErrorKind::UnexpectedEof)?;
    let held = Shelf::from_ends(descriptors::receive(io::stdin())?)?;
    // The caller may ignore this signal. The kernel would then discard the exit code of a child that ends early.
    signal_hook::flag::register(SIGCHLD, Arc::default())?;

    let Some(permission) = link::first_permission(&outer_link) else { return Ok(Part::Dismissed) };
    tree::adopt_orphans();
    if let Some(child) = fork()? {
        let (link, inner_link) = (outer_link, Some(inner_link));
        return Ok(Part::Guardian(Duty { link, permission, child, inner_link, exit_notice, held, gate }));
    }

    // This is the inner guardian. It makes the program's process group.
    drop(outer_link);
    setpgid(None, None)?;
    let Some(permission) = link::first_permission(&inner_link) else { return Ok(Part::Dismissed) };
    tree::adopt_orphans();
    let guardian = getpid();
    let Some(child) = fork()? else { return Ok(Part::Program { gate, guardian }) };
    // The program keeps this group without being its leader, because a leader can't call `setsid`.
    setpgid(None, getppid())?;
    let link = inner_link;
    Ok(Part::Guardian(Duty { link, permission, child, inner_link: None, exit_notice, held, gate }))
}
