//! Files as editors save them, lists as people type them, and text that a terminal must not obey.

mod escapes;
mod files;
mod lists;
mod settings;

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Member, finish, gms};

const RUN: &str = "run --bind 127.0.0.1:0 --http 127.0.0.1:0 --json";

/// A working directory with a copy of the files that a release wrote.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/5488347");
        for file in released.read_dir().unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), folder.0.path().join(file.file_name())).unwrap();
        }
        folder
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = gms(&line.split_terminator(' ').collect::<Vec<_>>());
        command.current_dir(&self.0);
        command
    }

    fn member(&self, flags: &str) -> Member {
        Member::spawn("a", self.command(&format!("{RUN} {flags}")))
    }

    fn says(&self, line: &str, code: i32) -> String {
        says(&mut self.command(line), code)
    }
}

/// Checks the exit code, and returns stdout and stderr.
fn says(command: &mut Command, code: i32) -> String {
    let output = finish(command);
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {said:.2000}");
    said
}

#[track_caller]
fn assert_has(said: &str, expected: &str) {
    assert!(said.contains(expected), "{expected:?} is not in {said:.2000}");
}
