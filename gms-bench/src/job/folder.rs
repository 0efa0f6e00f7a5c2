//! The files of one cluster: the programs under test, the logs, and the lines that the job writes.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// The name of this program in the folder.
pub(super) const BENCH: &str = "gms-bench";
/// The file that the programs write.
pub(super) const LINES: &str = "lines";

/// A new folder. Dropping it removes it, unless it is kept.
#[derive(Debug)]
pub(crate) struct Folder {
    dir: TempDir,
    /// Held open, so that a build during a long run does not replace what is tested.
    programs: Vec<(PathBuf, File)>,
    lines: BufReader<File>,
    /// A line whose end is not there yet.
    begun: String,
}

impl Folder {
    pub(super) fn new(parent: &Path, bench: &Path, gms: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(parent)?;
        let dir = tempfile::Builder::new().prefix("gms-bench-").tempdir_in(parent.canonicalize()?)?;
        let mut programs = Vec::new();
        for (name, path) in [(BENCH, bench), (crate::GMS, gms)] {
            let (link, file) = (dir.path().join(name), File::open(path)?);
            symlink(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()), &link)?;
            programs.push((link, file));
        }
        let lines = OpenOptions::new().append(true).create(true).read(true).open(dir.path().join(LINES))?;
        Ok(Self { dir, programs, lines: BufReader::new(lines), begun: String::new() })
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Lets the folder outlast the run.
    pub(crate) fn keep(&mut self) {
        self.dir.disable_cleanup(true);
    }

    /// Opens a file for appending.
    pub(crate) fn log(&self, name: &str) -> io::Result<File> {
        OpenOptions::new().append(true).create(true).open(self.path().join(name))
    }

    /// Hands each new line of the programs to `take`.
    pub(super) fn read_lines(&mut self, mut take: impl FnMut(&str)) -> io::Result<()> {
        while self.lines.read_line(&mut self.begun)? > 0 && self.begun.ends_with('\n') {
            take(&self.begun);
            self.begun.clear();
        }
        Ok(())
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // In a folder that is kept, the links would lead nowhere.
        self.programs.iter().for_each(|(link, _)| drop(std::fs::remove_file(link)));
    }
}
