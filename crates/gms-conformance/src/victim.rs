//! The *victim*: a child process with an open transport, for cases that must kill or freeze a real peer.
//!
//! `Victim::start` runs the test binary again, with a filter for one test. That test learns from `word` that it
//! is the child, opens a transport and calls `serve`. The parent reads the child's address from stderr.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use gms_core::MemberId;
use gms_core::transport::{Incoming, Transport};

use crate::Kind;
use crate::tools::{addr, did_not_run};

/// The environment variable that marks the child and carries the parent's argument.
const WORD: &str = "GMS_TEST_VICTIM";

/// The victim's answer to every liveness check.
pub const ANSWER: &str = "the victim";

/// The member ID with which the victim identifies itself.
pub(crate) const MEMBER: MemberId = MemberId::from_bytes([7; 16]);

/// A process with a transport. Killed when it is dropped, at the latest.
#[derive(Debug)]
pub struct Victim {
    process: Child,
    /// Where its transport listens.
    pub addr: SocketAddr,
}

impl Victim {
    /// Starts this binary again to run `test`, which must call [`serve`], and passes `word` on to it.
    ///
    /// # Panics
    ///
    /// If the child does not start, or exits before it listens.
    pub fn start(test: &str, word: &str) -> Self {
        let mut process = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", test, "--nocapture"])
            .env(WORD, word)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stderr = process.stderr.take().unwrap();
        let mut said = String::new();
        let addr = loop {
            let mut some = [0; 256];
            let n = stderr.read(&mut some).unwrap();
            assert!(n > 0, "the process ended: {said}");
            said.push_str(std::str::from_utf8(&some[..n]).unwrap());
            let line = said.lines().find_map(|line| line.strip_prefix("listens at "));
            if let Some(addr) = line.filter(|_| said.ends_with('\n')) {
                break addr.parse().unwrap();
            }
        };
        Self { process, addr }
    }

    /// Kills the process, waits for its exit, and returns its former address.
    ///
    /// # Panics
    ///
    /// If the process can't be killed.
    pub fn kill(mut self) -> SocketAddr {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.addr
    }

    /// Freezes the process with SIGSTOP.
    ///
    /// # Panics
    ///
    /// If the process has exited.
    pub fn stop(&self) {
        use nix::sys::wait::{WaitPidFlag, waitpid};
        self.signal(nix::sys::signal::Signal::SIGSTOP);
        // Its threads go on for a moment after the signal was sent.
        waitpid(self.id(), Some(WaitPidFlag::WUNTRACED)).unwrap();
    }

    /// Resumes the process after `stop`.
    ///
    /// # Panics
    ///
    /// If the process has exited.
    pub fn wake(&self) {
        self.signal(nix::sys::signal::Signal::SIGCONT);
    }

    fn signal(&self, signal: nix::sys::signal::Signal) {
        nix::sys::signal::kill(self.id(), signal).unwrap();
    }

    fn id(&self) -> nix::unistd::Pid {
        nix::unistd::Pid::from_raw(i32::try_from(self.process.id()).unwrap())
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Starts the process that `case` stops or kills, or reports that there is none.
pub(crate) fn victim_for(kind: &impl Kind, case: &str) -> Option<Victim> {
    let victim = kind.victim();
    if victim.is_none() {
        did_not_run(case, "Kind::victim starts no process");
    }
    victim
}

/// In the child, returns the `word` given to [`Victim::start`]. In an ordinary test run it returns `None`, and
/// the calling test has nothing to do.
pub fn word() -> Option<String> {
    std::env::var(WORD).ok()
}

/// Runs the child: prints its address, and answers checks with [`ANSWER`] until it is killed.
///
/// # Panics
///
/// If stderr can't be written.
pub async fn serve(transport: &impl Transport) {
    transport.identify(MEMBER);
    std::io::stderr().write_all(format!("\nlistens at {}\n", addr(transport)).as_bytes()).unwrap();
    let mut arrived = Vec::new();
    while transport.receive(&mut arrived).await.is_ok() {
        for incoming in arrived.drain(..) {
            if let Incoming::Check { handle, .. } = incoming {
                transport.answer_check(handle, ANSWER.into()).await;
            }
        }
    }
}
