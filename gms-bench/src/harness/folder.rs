//! A test cluster's temporary folder, which is the working directory of all its processes.
//!
//! It holds links to the binaries under test, the logs, and one shared file to which every copy of
//! the test program appends lines. Those lines show which host worked when.

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Seek as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::{FallocateFlags, fallocate};
use tempfile::TempDir;

use super::{Failure, GMS, Running};

/// The name of this program in the folder.
pub const BENCH: &str = "gms-bench";
/// The file to which the test programs append their lines.
pub const LINES: &str = "lines";
/// The file in which each run of a scheduled job records its scheduled time, fencing token and
/// attempt.
pub const RUNS: &str = "runs";

/// A new folder. Dropping it removes it, unless it is kept.
#[derive(Debug)]
pub struct Folder {
    dir: TempDir,
    /// Each binary's link and open file. The link goes through the descriptor, so a rebuild during
    /// a long run does not change what is tested.
    programs: Vec<(PathBuf, File)>,
    lines: Tail,
}

impl Folder {
    /// Makes a folder below `parent`, with links to these programs.
    pub fn new(parent: &Path, bench: &Path, gms: Option<&Path>) -> io::Result<Self> {
        std::fs::create_dir_all(parent)?;
        let dir = tempfile::Builder::new().prefix("gms-bench-").tempdir_in(parent.canonicalize()?)?;
        let mut programs = Vec::new();
        for (name, path) in [(BENCH, bench)].into_iter().chain(gms.map(|gms| (GMS, gms))) {
            let (link, file) = (dir.path().join(name), File::open(path)?);
            symlink(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()), &link)?;
            programs.push((link, file));
        }
        let lines = OpenOptions::new().append(true).create(true).read(true).open(dir.path().join(LINES))?;
        Ok(Self { dir, programs, lines: Tail::new(lines) })
    }

    /// Where the folder is.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Lets the folder outlast the run.
    pub fn keep(&mut self) {
        self.dir.disable_cleanup(true);
    }

    /// Opens a file for appending.
    pub fn log(&self, name: &str) -> io::Result<File> {
        OpenOptions::new().append(true).create(true).open(self.path().join(name))
    }

    /// Starts the command line `words` in a new session. The kernel kills it when this thread ends.
    pub fn spawn(&self, words: Vec<OsString>, log: &str) -> Result<Running, Failure> {
        // Linux divides CPU time between sessions. With a session each, a busy host or a compiler
        // can't starve the other hosts.
        self.spawn_with([vec!["setsid".into()], words].concat(), log, |command| command.stdout(Stdio::null()))
    }

    /// Like `spawn`, but in this process's session. `prepare` may set the output and the
    /// environment.
    pub(super) fn spawn_with(
        &self,
        words: Vec<OsString>,
        log: &str,
        prepare: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<Running, Failure> {
        let failed = |error: io::Error| Failure::fault(format!("{log} can't be started: {error}"));
        let mut command = self.command(self.path().join(BENCH).into());
        command.arg("tethered").args(words).stderr(self.log(&format!("{log}.log")).map_err(failed)?);
        prepare(&mut command).spawn().map(Running).map_err(failed)
    }

    /// Runs a command in the folder. Returns what it prints, or why it failed.
    pub fn run(&self, mut words: Vec<OsString>, variables: &[(&str, &str)]) -> Result<String, String> {
        let mut command = self.command(words.remove(0));
        // A separate process group keeps Ctrl-C from the command. Only the harness handles it.
        command.process_group(0).args(words).envs(variables.iter().copied());
        let output = command.output().map_err(|error| error.to_string())?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).trim().into());
        }
        Ok(String::from_utf8_lossy_owned(output.stdout))
    }

    fn command(&self, program: OsString) -> Command {
        let mut command = Command::new(program);
        // The user's own settings must not reach the members under test.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"GMS_"))
        {
            command.env_remove(name);
        }
        command.env("XDG_STATE_HOME", self.path());
        command.current_dir(self.path()).stdin(Stdio::null());
        command
    }

    /// Hands each new line of the programs to `take`.
    pub fn read_lines(&mut self, take: impl FnMut(&str)) -> Result<(), Failure> {
        self.lines
            .read(take)
            .map_err(|error| Failure::fault(format!("what the program wrote can't be read: {error}")))
    }

    /// Frees the disk space of the lines that have been read. They read as zeros from then on.
    pub fn discard_read_lines(&mut self) {
        if let Ok(read) = self.lines.file.stream_position() {
            let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            // If the file system can't punch holes, the file just stays large.
            let _ = fallocate(self.lines.file.get_ref(), flags, 0, read);
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // If the folder is kept, these links would dangle.
        self.programs.iter().for_each(|(link, _)| drop(std::fs::remove_file(link)));
    }
}

/// Reads a file that other processes append to.
#[derive(Debug)]
pub struct Tail {
    file: BufReader<File>,
    /// A line whose end is not there yet.
    begun: String,
}

impl Tail {
    /// Starts at the file's current position.
    pub fn new(file: File) -> Self {
        Self { file: BufReader::new(file), begun: String::new() }
    }

    /// Hands each new, complete line to `take`.
    pub fn read(&mut self, take: impl FnMut(&str)) -> io::Result<()> {
        self.read_while(|| true, take).map(drop)
    }

    /// Like `read`, but asks `goes_on` before each line. Returns false if that made it stop.
    pub fn read_while(&mut self, goes_on: impl Fn() -> bool, mut take: impl FnMut(&str)) -> io::Result<bool> {
        // Stop at the current length, or fast writers could keep this loop going for ever.
        let mut left = self.file.get_ref().metadata()?.len().saturating_sub(self.file.stream_position()?);
        while left > 0 {
            if !goes_on() {
                return Ok(false);
            }
            left = left.saturating_sub(self.file.read_line(&mut self.begun)? as u64);
            if !self.begun.ends_with('\n') {
                break;
            }
            take(&self.begun);
            self.begun.clear();
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn reading_stops_on_request_and_loses_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a\nb\nc").unwrap();
        let (mut tail, read) = (Tail::new(file.reopen().unwrap()), RefCell::new(String::new()));
        let take = |line: &str| read.borrow_mut().push_str(line);
        assert!(!tail.read_while(|| read.borrow().is_empty(), take).unwrap());
        assert_eq!(*read.borrow(), "a\n");
        assert!(tail.read_while(|| true, take).unwrap());
        assert_eq!(*read.borrow(), "a\nb\n");
    }
}
