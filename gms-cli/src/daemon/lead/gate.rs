//! Holds back the process that will become the program, until the turn begins.

use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use gms_core::clock;
use rustix::process::{Pid, getpid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::caller::Caller;
use super::descriptors;
use super::link::Permission;

/// The member's end. Dropping it ends a process that still waits.
#[derive(Debug)]
pub(super) struct Gate {
    socket: UnixStream,
    /// The process, once it stands at the gate.
    pub(super) process: Option<Pid>,
    group: Option<i32>,
}

impl Gate {
    /// A closed gate, and the socket for [`wait`].
    pub(super) fn new(caller: &Caller) -> io::Result<(Self, OwnedFd)> {
        let (near, far) = std::os::unix::net::UnixStream::pair()?;
        let input = io::stdin();
        descriptors::send(&near, caller.passes_input.then(|| input.as_fd()).as_slice())?;
        near.set_nonblocking(true)?;
        Ok((Self { socket: UnixStream::from_std(near)?, process: None, group: caller.group }, far.into()))
    }

    /// Waits until the process stands at the gate.
    pub(super) async fn reached(&mut self) -> io::Result<()> {
        if self.process.is_none() {
            let pid = self.socket.read_i32().await;
            self.process =
                pid.map(Pid::from_raw).map_err(|_| io::Error::other("a guardian ended while it started"))?;
        }
        Ok(())
    }

    /// Starts the program with these variables. The guardians must have `permission` already.
    pub(super) async fn open(
        &mut self,
        permission: Permission,
        variables: &[(&str, String)],
    ) -> io::Result<()> {
        self.socket
            .write_all(&serde_json::to_vec(&(permission.term_at.as_nanos(), self.group, variables))?)
            .await?;
        self.socket.shutdown().await
    }

    /// Whether the process gave up, because its time had run out when it saw the open gate.
    pub(super) fn was_missed(&self) -> bool {
        // The runtime may not know yet what has arrived.
        rustix::io::read(&self.socket, &mut [0]) == Ok(1)
    }
}

/// Waits at the gate. Then completes the `program`, or returns `None` if it must not start.
pub(super) fn wait(socket: OwnedFd, mut program: Command) -> Option<Command> {
    let (mut socket, mut message) = (std::os::unix::net::UnixStream::from(socket), Vec::new());
    program.stdin(descriptors::receive(&socket).ok()?.pop().map_or_else(Stdio::null, Stdio::from));
    socket.write_all(&getpid().as_raw_pid().to_be_bytes()).ok()?;
    socket.read_to_end(&mut message).ok()?;
    let (term_at, group, variables): (u64, Option<i32>, Vec<(String, String)>) =
        serde_json::from_slice(&message).ok()?;
    // After a freeze of the whole host, this process may wake before its guardians.
    if clock::now().as_nanos() >= term_at {
        let _ = socket.write_all(&[0]);
        return None;
    }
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
            let (mut gate, far) = Gate::new(&Caller::default()).unwrap();
            let waiting = std::thread::spawn(|| wait(far, Command::new("true")));
            gate.reached().await.unwrap();
            gate.open(permission, &[("GMS_TOKEN", "7".to_owned())]).await.unwrap();
            let program = waiting.join().unwrap();
            assert_eq!(program.as_ref().map(|program| program.get_envs().collect::<Vec<_>>()), expected);
            assert_eq!(gate.was_missed(), expected.is_none());
        }
    }
}
