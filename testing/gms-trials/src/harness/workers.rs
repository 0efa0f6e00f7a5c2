//! Builds the test clients in `workers/`, which are written in Go, Java and JavaScript.
//!
//! A *worker* competes for a job through a GMS client library, and appends lines to a shared file
//! while it owns the job. `worker.py` does the same in Python. A language whose toolchain is
//! missing is skipped with a note.

use std::os::unix::fs::symlink;
use std::process::Command;

use rustix::time::{ClockId, clock_gettime};
use tempfile::TempDir;

use super::{Failure, Folder};

const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/workers/build.sh");
/// The exit code by which the script says that a toolchain is missing.
const MISSING: i32 = 3;
/// Where the programs are in a folder that [`Workers::install`] has prepared.
pub(crate) const WORKERS: &str = "./workers";

/// A language with a client, besides Python.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, strum::IntoStaticStr)]
pub enum Language {
    /// clients/go
    Go,
    /// clients/java
    Java,
    /// The example in clients/node, which has no locks
    Node,
}

impl Language {
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }

    /// The start of a command line. It takes the arguments of `worker.py`, without the first.
    pub(crate) fn worker(self) -> String {
        format!("SLEPT_NS={} {WORKERS}/{}", slept(), self.name().to_lowercase())
    }
}

/// Programs that have been built. Dropping this removes them.
#[derive(Debug)]
pub struct Workers {
    dir: TempDir,
    /// The languages that have a worker.
    pub languages: Vec<Language>,
    /// A line for each program whose toolchain is missing.
    pub left_out: String,
}

impl Workers {
    /// Builds a worker for each of these languages that is installed.
    ///
    /// # Errors
    ///
    /// A toolchain is there, but the build fails.
    pub fn build(wanted: &[Language]) -> Result<Self, Failure> {
        let dir = tempfile::Builder::new().prefix("gms-bench-workers-").tempdir();
        let dir = dir.map_err(|error| Failure::fault(format!("the workers have no folder: {error}")))?;
        let mut workers = Self { dir, languages: Vec::new(), left_out: String::new() };
        for &language in wanted {
            if !workers.languages.contains(&language)
                && workers.add(&language.name().to_lowercase(), language.name())?
            {
                workers.languages.push(language);
            }
        }
        Ok(workers)
    }

    /// Builds one program. Returns false if its toolchain is missing.
    pub(crate) fn add(&mut self, program: &str, title: &str) -> Result<bool, Failure> {
        let failed = |why| Failure::fault(format!("{BUILD} failed for {title}: {why}"));
        let built = Command::new("sh").args([BUILD, program]).arg(self.dir.path()).output();
        let built = built.map_err(|error| failed(error.to_string()))?;
        let [advice, errors] = [&built.stdout, &built.stderr].map(|text| String::from_utf8_lossy(text));
        match built.status.code() {
            Some(0) => {}
            Some(MISSING) => self.left_out += &format!("Left out: {title}: {}.\n", advice.trim()),
            _ => return Err(failed(errors.trim().into())),
        }
        Ok(built.status.success())
    }

    pub(crate) fn install(&self, folder: &Folder) -> Result<(), Failure> {
        symlink(self.dir.path(), folder.path().join(WORKERS))
            .map_err(|error| Failure::fault(format!("the workers can't be installed: {error}")))
    }
}

/// Returns how far the boot clock is ahead of the monotonic clock, in nanoseconds. Java and Node
/// can read only the monotonic one.
fn slept() -> i64 {
    let sample = |_| {
        let monotonic = clock_gettime(ClockId::Monotonic);
        let slept = clock_gettime(ClockId::Boottime) - monotonic;
        slept.tv_sec * 1_000_000_000 + slept.tv_nsec
    };
    // Take the minimum, because a delay between the two readings only adds to the result.
    (0..5).map(sample).fold(i64::MAX, i64::min)
}
