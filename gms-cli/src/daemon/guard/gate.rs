//! Holds back a pre-started process until this host owns the job, and then lets it `exec` the job's program.
//!
//! Starting it in advance makes a takeover fast. It blocks on a Unix socket, the *gate*, until `gms` sends a
//! [`Start`]. Its parent and grandparent are the *guardians*, which stop the program when its time is over.
//!
//! The supervising `gms` ("the member") has a `Gate`, and the process calls `wait`. They take these steps:
//!
//! 1. The member sends the descriptor for stdin, and then those for the output.
//! 2. The process answers with its pid and its parent's.
//! 3. The member sends `Start` as JSON, and shuts its side down to end the message.
//! 4. The process runs the program. If it is too late for that, it sends one byte instead.

use std::ffi::OsString;
use std::io::{self, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use gms_core::clock;
use rustix::process::{Pid, Signal, getpid, getppid};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::descriptors;
use super::launch::Launch;
use super::link::Permission;
use crate::daemon::inherited;
use crate::platform::set_parent_process_death_signal;

/// The process that stands at the gate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    pub(super) program: Pid,
    /// The inner guardian. The program's process group has its number.
    pub(super) guardian: Pid,
}

/// What opens the gate.
#[derive(Serialize, Deserialize)]
struct Start {
    /// When SIGTERM is due, in nanoseconds. From then on, the program must not start.
    term_at: u64,
    /// Whether the kernel will kill the program once both guardians are dead.
    has_tripwire: bool,
    /// The process group that the program joins.
    group: Option<i32>,
    /// The nice value that `gms` was started with.
    nice: i32,
    variables: Vec<(OsString, OsString)>,
    /// The command, user and environment of a crontab's job.
    launch: Option<Launch>,
}

/// The member's end. Dropping it ends a process that still waits.
#[derive(Debug)]
pub(super) struct Gate {
    socket: UnixStream,
    /// The process's answer, once it has arrived.
    waiting: Option<Waiting>,
    group: Option<i32>,
    /// What to start in place of the program that the guardians were given.
    pub(super) launch: Option<Launch>,
}

impl Gate {
    /// A closed gate, and the socket for [`wait`]. The program joins `group`, if there is one.
    /// The first of the `outputs` becomes its stdout, and the last its stderr.
    pub(super) fn new(
        passes_input: bool,
        outputs: &[PipeWriter],
        group: Option<i32>,
    ) -> io::Result<(Self, OwnedFd)> {
        let (near, far) = std::os::unix::net::UnixStream::pair()?;
        let input = io::stdin();
        descriptors::send(&near, passes_input.then(|| input.as_fd()).as_slice())?;
        descriptors::send(&near, &outputs.iter().map(PipeWriter::as_fd).collect::<Vec<_>>())?;
        near.set_nonblocking(true)?;
        Ok((Self { socket: UnixStream::from_std(near)?, waiting: None, group, launch: None }, far.into()))
    }

    /// Waits until the process stands at the gate.
    pub(super) async fn reached(&mut self) -> io::Result<Waiting> {
        if self.waiting.is_none() {
            let mut pids = [[0; 4]; 2];
            // After an error they stay 0, which is no valid pid.
            let _ = self.socket.read_exact(pids.as_flattened_mut()).await;
            let [program, guardian] = pids.map(|pid| Pid::from_raw(i32::from_ne_bytes(pid)));
            self.waiting = program.zip(guardian).map(|(program, guardian)| Waiting { program, guardian });
        }
        self.waiting.ok_or_else(|| io::Error::other("a guardian ended while it started"))
    }

    /// Starts the program with these variables. The guardians must have `permission` already.
    pub(super) async fn open(
        &mut self,
        permission: Permission,
        has_tripwire: bool,
        variables: &[(&str, String)],
    ) -> io::Result<()> {
        let own = variables.iter().map(|(name, value)| (name.into(), value.into()));
        // Restore the variables that the dynamic loader hid from `gms`. A crontab's job inherits none.
        let restored = self.launch.is_none().then(inherited::lost_variables);
        let start = Start {
            term_at: permission.term_at.as_nanos(),
            has_tripwire,
            group: self.group,
            nice: inherited::nice(),
            variables: restored.into_iter().flatten().chain(own).collect(),
            launch: self.launch.take(),
        };
        self.socket.write_all(&serde_json::to_vec(&start)?).await?;
        self.socket.shutdown().await
    }

    /// Whether the process gave up, because its time had run out when it saw the open gate.
    pub(super) fn was_missed(&self) -> bool {
        // Ask the kernel, because tokio may not know yet that the byte has arrived.
        rustix::io::read(&self.socket, &mut [0]) == Ok(1)
    }
}

/// Blocks until the gate opens. Returns the command, ready for `exec`, or `None` if it must not start.
pub(super) fn wait(socket: OwnedFd, mut program: Command) -> Option<Command> {
    let (mut socket, mut message) = (std::os::unix::net::UnixStream::from(socket), Vec::new());
    program.stdin(descriptors::receive(&socket).ok()?.pop().map_or_else(Stdio::null, Stdio::from));
    let outputs = descriptors::receive(&socket).ok()?;
    socket
        .write_all([Some(getpid()), getppid()].map(|pid| Pid::as_raw(pid).to_ne_bytes()).as_flattened())
        .ok()?;
    socket.read_to_end(&mut message).ok()?;
    let Start { term_at, has_tripwire, group, nice, variables, launch } =
        serde_json::from_slice(&message).ok()?;
    // After a freeze of the whole host, this process may wake before its guardians.
    if clock::now().as_nanos() >= term_at {
        let _ = socket.write_all(&[0]);
        return None;
    }
    if let Err(error) = inherited::set_nice(nice) {
        crate::output::complain(&format!(
            "the program can't get nice {nice} back after --realtime ({error}): raise LimitNICE"
        ));
    }
    if let Some(launch) = launch {
        let complain = |error: &io::Error| {
            crate::output::complain(&format!(
                "the job can't start as its user ({error}): check that gms runs as root"
            ))
        };
        program = launch.enter().inspect_err(complain).ok()?;
    }
    if let Some((first, last)) = outputs.first().zip(outputs.last()) {
        program.stdout(first.try_clone().ok()?).stderr(last.try_clone().ok()?);
    }
    // Without a tripwire, have the kernel kill the program when its parent, the inner guardian, dies. With one, the
    // program may run on under the outer guardian. A change of user resets this setting, so it comes after `enter`.
    let _ = set_parent_process_death_signal((!has_tripwire).then_some(Signal::KILL));
    if let Some(group) = group {
        program.process_group(group);
    }
    program.envs(variables);
    Some(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_valid_permission_starts_the_program() {
        let variables = vec![("GMS_TOKEN".as_ref(), Some("7".as_ref()))];
        for (permission, expected) in [(Permission::STANDBY, Some(variables)), (Permission::NONE, None)] {
            let (mut gate, far) = Gate::new(false, &[], None).unwrap();
            let waiting = std::thread::spawn(|| wait(far, Command::new("true")));
            gate.reached().await.unwrap();
            gate.open(permission, false, &[("GMS_TOKEN", "7".to_owned())]).await.unwrap();
            let program = waiting.join().unwrap();
            assert_eq!(program.as_ref().map(|program| program.get_envs().collect::<Vec<_>>()), expected);
            assert_eq!(gate.was_missed(), expected.is_none());
        }
    }
}
