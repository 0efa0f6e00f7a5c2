//! Moves the benchmark into an empty network namespace, where it can't touch a real network.
//!
//! The program runs itself again under `unshare`. Without root it also gets a user namespace, in
//! which it may make further namespaces and cables. Its process id stays the same, so signals and
//! the exit code need no passing on.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use crate::harness::{Failure, myself};

/// Tells the second run of the program that it is inside. The value is [`mark`] of the first.
const OUTSIDE: &str = "GMS_BENCH_OUTSIDE";

/// The flags of `unshare` that work on this machine.
#[derive(Clone, Copy, Debug)]
pub struct Sandbox(&'static [&'static str]);

/// Whether this process has been through [`enter`].
pub fn is_entered() -> bool {
    let (Ok(outside), Some(here)) = (std::env::var(OUTSIDE), mark()) else { return false };
    // An inherited variable must not pass for proof.
    outside.starts_with(&format!("{} net:", std::process::id())) && outside != here
}

/// This process's id and network namespace.
fn mark() -> Option<String> {
    let namespace = std::fs::read_link("/proc/self/ns/net").ok()?;
    Some(format!("{} {}", std::process::id(), namespace.display()))
}

/// Finds a way to make namespaces, or says what this machine lacks.
pub fn find() -> Result<Sandbox, Failure> {
    if !cfg!(target_os = "linux") {
        return Err(Failure::fault("this command needs Linux, for its network namespaces: use a Linux VM"));
    }
    for (program, package) in [("unshare", "util-linux"), ("nsenter", "util-linux"), ("ip", "iproute2")] {
        if command(program).arg("-V").output().is_err() {
            return Err(Failure::fault(format!("the program {program} is missing: install {package}")));
        }
    }
    // Root does without a user namespace, in which voters could not raise their priority.
    let (plain, mapped) = (Sandbox(&["--net"]), Sandbox(&["--user", "--map-root-user", "--net"]));
    let sandbox = plain.run(&["true"]).or_else(|_| mapped.run(&["true"])).map_err(|error| {
        Failure::fault(format!(
            "namespaces can't be made ({error}): run as root, or allow user namespaces. That takes the \
             sysctl user.max_user_namespaces above 0, on Ubuntu kernel.apparmor_restrict_unprivileged_userns=0, \
             and in Docker --privileged"
        ))
    })?;
    sandbox.run(&["ip", "link", "add", "type", "veth"]).map_err(|error| {
        Failure::fault(format!(
            "virtual cables can't be made ({error}): run as root, or load the kernel's module with modprobe veth"
        ))
    })
}

/// Replaces this process with one inside, which gets the same arguments and `more`. It returns only
/// if that fails.
pub fn enter(sandbox: Sandbox, more: &[OsString]) -> Result<(), Failure> {
    let mark = mark().ok_or_else(|| Failure::fault("/proc/self/ns/net can't be read: mount /proc"))?;
    let mut unshare = command("unshare");
    unshare.args(sandbox.0).arg(myself()?).args(std::env::args_os().skip(1)).args(more);
    let error = unshare.env(OUTSIDE, mark).exec();
    Err(Failure::fault(format!("unshare can't be run ({error}): install util-linux")))
}

impl Sandbox {
    /// Tries a command in namespaces that end with it.
    fn run(self, words: &[&str]) -> io::Result<Self> {
        let output = command("unshare").args(self.0).args(words).output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        if output.status.success() { Ok(self) } else { Err(io::Error::other(said.trim())) }
    }
}

fn command(program: &str) -> Command {
    // An ordinary user's path often lacks the folder of `ip`.
    let mut path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    let mut command = Command::new(program);
    command.env("PATH", path);
    command
}
