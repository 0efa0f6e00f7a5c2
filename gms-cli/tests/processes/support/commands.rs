//! Runs commands with a deadline, and checks what they print.

use std::process::{Child, Output};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{PidfdFlags, pidfd_open};

use super::*;

/// The only variables that commands get from the user who runs the tests. With `SUDO_UID`, root may run
/// the programs of that user's checkout.
const INHERITED: [&str; 8] =
    ["PATH", "HOME", "USER", "SUDO_UID", "TMPDIR", "LD_LIBRARY_PATH", "RUST_BACKTRACE", "LLVM_PROFILE_FILE"];

/// The program, without the environment of the user who runs the tests.
///
/// `GMS_TEST_PROGRAM` names another build to test.
pub(crate) fn gms(args: &[&str]) -> Command {
    build(std::env::var("GMS_TEST_PROGRAM").as_deref().unwrap_or(env!("CARGO_BIN_EXE_gms")), args)
}

/// The same for the build at `path`.
pub(crate) fn build(path: &str, args: &[&str]) -> Command {
    let mut command = Command::new(path);
    for (variable, _) in std::env::vars_os() {
        // After `env_clear`, `Command` would fork this large process.
        if !INHERITED.iter().any(|name| variable == *name) {
            command.env_remove(variable);
        }
    }
    // The host may have any zone, or no tzdata.
    command.env("TZ", "UTC").env("TZDIR", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/zoneinfo"));
    command.env("GMS_TEST_NO_PACKAGE", "1");
    // A test that wants a default directory names its own.
    command.env("XDG_STATE_HOME", "/dev/null");
    command.args(args);
    command
}

/// The client command `line`, addressed to this member.
pub(crate) fn ask(member: &Member, line: &str) -> Command {
    gms(&words(&format!("{line} --at {}", member.http)))
}

/// Runs the program to its end; fails the test if that does not come.
pub(crate) fn run(args: &[&str]) -> Output {
    finish(&mut gms(args))
}

/// The same for any command.
pub(crate) fn finish(command: &mut Command) -> Output {
    let mut child = Guard::piped(command);
    let stdout = drain(child.0.stdout.take().unwrap());
    let stderr = drain(child.0.stderr.take().unwrap());
    Output { status: child.ended(), stdout: stdout.join().unwrap(), stderr: stderr.join().unwrap() }
}

fn drain(mut stream: impl std::io::Read + Send + 'static) -> std::thread::JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).unwrap();
        bytes
    })
}

/// The exit code of a command, its stdout and its stderr.
pub(crate) fn streams(command: &mut Command) -> (i32, String, String) {
    let output = finish(command);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap_or(-1), text(output.stdout), text(output.stderr))
}

/// What the program prints on stdout, whatever its exit code.
pub(crate) fn shown(args: &[&str]) -> String {
    streams(&mut gms(args)).1
}

/// Runs a command, and checks its exit code and that it prints `text`. Returns stdout and stderr.
#[track_caller]
pub(crate) fn says(command: &mut Command, code: i32, text: &str) -> String {
    let (ended, stdout, stderr) = streams(command);
    let said = stdout + &stderr;
    assert!(ended == code && said.contains(text), "{command:?} should say {text:?}: {ended}: {said:.5000}");
    said
}

/// Exit code, and what was said on stderr.
pub(crate) fn outcome(args: &[&str]) -> (i32, String) {
    let (code, _, said) = streams(&mut gms(args));
    (code, said)
}

/// Runs the program, which must end with `code` and say each of `parts` on stderr. Returns all that it said.
#[track_caller]
pub(crate) fn ends_with(code: i32, args: &[&str], parts: &[&str]) -> String {
    complains(&mut gms(args), code, parts)
}

/// The same for any command.
#[track_caller]
pub(crate) fn complains(command: &mut Command, code: i32, parts: &[&str]) -> String {
    let (ended, _, said) = streams(command);
    assert_eq!(ended, code, "{command:?}: {said}");
    assert_has(&said, parts);
    said
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text:.5000}");
    }
}

/// The arguments of a command line that needs no quotes.
pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// The output of a command that must succeed.
#[track_caller]
pub(crate) fn stdout(command: &mut Command) -> String {
    let output = finish(command);
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The same for the program with these arguments.
#[track_caller]
pub(crate) fn printed(args: &[&str]) -> String {
    stdout(&mut gms(args))
}

/// A process that does not outlive its test.
pub(crate) struct Guard(pub(crate) Child);

impl Guard {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    /// Starts a command without input, and with pipes for its output.
    pub(crate) fn piped(command: &mut Command) -> Self {
        Self::start(command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()))
    }

    /// Starts a command, and returns the lines of its stdout too.
    pub(crate) fn with_lines(command: &mut Command) -> (Self, impl Iterator<Item = String> + use<>) {
        let mut process = Self::start(command.stdout(Stdio::piped()));
        let lines = BufReader::new(process.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        (process, lines)
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }

    /// Sends a signal, and waits for its end.
    pub(crate) fn end_by(&mut self, signal: Signal) -> std::process::ExitStatus {
        self.signal(signal);
        self.ended()
    }

    /// Waits for its end.
    pub(crate) fn ended(&mut self) -> std::process::ExitStatus {
        // Sleeping on a pidfd costs nothing. A script may hold many waits, so it gets a second deadline below.
        if self.0.try_wait().unwrap().is_none()
            && let Ok(process) = pidfd_open(self.pid(), PidfdFlags::empty())
        {
            let deadline = Timespec::try_from(DEADLINE).unwrap();
            let _ = rustix::event::poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&deadline));
        }
        wait_until("the process ends", || self.0.try_wait().unwrap().is_some());
        // `wait` would close its input, which a child of that process may still read.
        self.0.try_wait().unwrap().expect("it has ended")
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send_signal(self.pid(), signal).unwrap();
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
