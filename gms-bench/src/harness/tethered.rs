//! Ties child processes to the benchmark, so that a killed run leaves none behind.
//!
//! The harness starts each one as `gms-bench tethered PROGRAM…`. That asks the kernel for SIGKILL
//! at its parent's death, and then executes the program.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};

use rustix::process::{Resource, Rlimit};

use super::Failure;

/// Replaces this process with the command line `words`.
///
/// The kernel kills it when the thread that started it ends, even if it is stopped.
pub fn become_program(words: &[OsString]) -> Result<(), Failure> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(|error| Failure::fault(format!("the process can't be tied to its parent: {error}")))?;
    // Allow core dumps, so that a member that aborts writes one, as services often do.
    let limit = rustix::process::getrlimit(Resource::Core);
    let _ = rustix::process::setrlimit(Resource::Core, Rlimit { current: limit.maximum, ..limit });
    let [program, arguments @ ..] = words else {
        return Err(Failure::Usage("name a program to become".into()));
    };
    let error = Command::new(program).args(arguments).exec();
    Err(Failure::fault(format!("{} can't be run: {error}", program.to_string_lossy())))
}

/// A process. Dropping it kills it.
#[derive(Debug)]
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Fails only for a process that has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
