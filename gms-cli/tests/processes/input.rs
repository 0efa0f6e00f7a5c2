//! Files as editors save them, lists as people type them, and text that a terminal must not obey.

mod checks;
mod correct_checks;
mod doubts;
mod escapes;
mod files;
mod lists;
mod settings;
mod starts;

use crate::support::*;

const RUN: &str = "run --bind 127.0.0.1:0 --http 127.0.0.1:0 --json";

/// A working directory with a copy of the files that a release wrote.
struct Folder(TempDir);

impl Files for Folder {
    fn dir(&self) -> &Path {
        self.0.path()
    }
}

impl Folder {
    fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        // Git gives the keys mode 644, which only a closed folder makes private.
        folder.chmod(".", 0o700);
        let released = gms_lab::in_repository("testing/released/5488347");
        for file in fs::read_dir(released).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), folder.dir().join(file.file_name())).unwrap();
        }
        folder
    }

    fn member(&self, flags: &str) -> Member {
        Member::spawn("a", self.command(&format!("{RUN} {flags}")))
    }

    #[track_caller]
    fn says(&self, line: &str, code: i32, text: &str) -> String {
        says(&mut self.command(line), code, text)
    }
}
