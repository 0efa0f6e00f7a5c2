//! The files through which a test sets up its processes, and sees their work.

use std::os::unix::fs::PermissionsExt as _;

use super::*;

/// A test's folder, in which programs also note what they do.
pub(crate) trait Files {
    fn dir(&self) -> &Path;

    /// The path of a file, for a flag.
    fn file(&self, name: &str) -> String {
        self.dir().join(name).display().to_string()
    }

    /// The text of a file, which may be missing.
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    /// Writes a file, and returns its path.
    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        fs::write(self.file(name), content).unwrap();
        self.file(name)
    }

    fn write_with_mode(&self, name: &str, mode: u32, content: impl AsRef<[u8]>) -> String {
        self.write(name, content);
        self.chmod(name, mode);
        self.file(name)
    }

    /// A child makes the file, because another thread's fork could keep one of ours open for
    /// writing. The kernel would then refuse to run it.
    fn write_script(&self, name: &str, text: &str) -> String {
        let files = [self.write("draft", text), self.file(name)];
        assert!(Command::new("install").args(["-m", "755"]).args(files).status().unwrap().success());
        self.file(name)
    }

    fn chmod(&self, name: &str, mode: u32) {
        fs::set_permissions(self.file(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    /// The program in this folder. Only spaces separate the arguments.
    fn command(&self, line: &str) -> Command {
        let mut command = gms(&line.split_terminator(' ').collect::<Vec<_>>());
        command.current_dir(self.dir());
        command
    }

    /// Prints a log after a failure, and checks it for a stall of the machine.
    fn show_log(&self, file: &str) {
        let log = self.read(file);
        gms_lab::stalls::scan(&log);
        say(&format!("{file}:\n{log}"));
    }

    #[track_caller]
    fn wait_for(&self, file: &str, text: &str) {
        until(&format!("{file} says {text:?}"), || self.read(file).contains(text), |says| *says);
    }

    /// Waits for a start of the program, counted from 0. Returns its process and its token.
    fn program(&self, nth: usize) -> (Pid, u64) {
        wait_until("the program starts", || self.read("starts").lines().count() > nth);
        let starts = self.read("starts");
        let (process, token) = starts.lines().nth(nth).unwrap().split_once(' ').unwrap();
        (pid(process), token.parse().unwrap())
    }
}

impl Files for TempDir {
    fn dir(&self) -> &Path {
        self.path()
    }
}
