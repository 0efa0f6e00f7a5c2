//! The one way to run a hook: a health check, `--on-failure`, `sendmail`, `--on-event` or a follower's program.
//!
//! A hook that takes too long, or that nobody waits for any more, is killed with all that it has started.
//! If it ends by itself, its processes in the background may go on, as `sendmail` delivers there.

use std::convert::Infallible;
use std::fs::File;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{WaitOptions, test_kill_process_group, waitpgid};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::sleep;

use super::guard::{self, Awaited};

/// How much is kept of each stream that a hook prints to.
pub(super) const OUTPUT_BYTES_MAX: u16 = 500;
/// A timeout passes in this many steps. A stall of `gms` uses up only one, however long it is.
const TIMEOUT_STEPS: u32 = 10;
/// How often to poll for the end of a process group that may go on.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub(crate) struct Hook<'a> {
    pub(crate) timeout: Duration,
    /// What a piped stdin gets. Without it, the pipe stays open until the hook has ended.
    pub(crate) input: Option<&'a str>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Failed {
    /// Continues a sentence that begins with the hook's name.
    pub(crate) why: String,
    /// `None` if it could not be started, or took too long.
    pub(super) exit_code: Option<i32>,
    /// The start of a piped stdout.
    pub(super) stdout: Option<String>,
    /// The start of a piped stderr.
    pub(super) stderr: Option<String>,
}

/// The start of what a hook has printed.
#[derive(Default)]
struct Printed {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl Failed {
    /// Whether the hook ran and gave its own verdict. A shell exits with 126 or 127 if it can't start a command.
    pub(super) const fn is_own_verdict(&self) -> bool {
        !matches!(self.exit_code, None | Some(126 | 127))
    }

    /// Logs what the hook has said, which may be too private for status. Returns why it failed.
    pub(super) fn logged(self, hook: &str, role: &str) -> String {
        if let Some(said) = &self.stderr {
            tracing::warn!(role, "{hook} said: {}", gms_text::escape(said));
        }
        self.why
    }
}

/// Gives a hook its own process group, so that its `kill 0` spares `gms`.
///
/// In a terminal's foreground it stays in the group of `gms`, because only that group gets Ctrl-C and
/// may read the terminal, as for a password.
pub(crate) fn set_apart_unless_in_foreground(command: &mut Command) {
    let has_terminal = File::open("/dev/tty").is_ok();
    if !has_terminal || guard::procfs::is_in_background() {
        command.process_group(0);
    }
}

impl Hook<'_> {
    pub(crate) async fn run(self, command: &mut Command) -> Result<(), Failed> {
        let mut printed = Printed::default();
        let code = self.exit_code(command, &mut printed).await;
        let why = match &code {
            Ok(Some(0)) => return Ok(()),
            Ok(Some(code)) => format!("exited with code {code}"),
            Ok(None) => format!("did not finish within {}", humantime::format_duration(self.timeout)),
            Err(error) => format!("can't be run ({error})"),
        };
        let text =
            |bytes: &[u8]| Some(String::from_utf8_lossy(bytes).trim().to_owned()).filter(|it| !it.is_empty());
        Err(Failed {
            why,
            exit_code: code.ok().flatten(),
            stdout: text(&printed.stdout),
            stderr: text(&printed.stderr),
        })
    }

    /// Returns `None` after the timeout.
    async fn exit_code(&self, command: &mut Command, printed: &mut Printed) -> std::io::Result<Option<i32>> {
        guard::keep_reaping();
        let mut running = Running { process: None, stdin: None };
        let (child, _) = running.process.insert(Awaited::spawn(command)?);
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        running.stdin = child.stdin.take();
        tokio::select! {
            biased;
            never = feed(&mut running.stdin, self.input) => match never {},
            never = read_start(stdout, &mut printed.stdout) => match never {},
            never = read_start(stderr, &mut printed.stderr) => match never {},
            status = child.wait() => Ok(Some(guard::code_of(status?))),
            // After a stall, the runtime may not know yet that the hook has ended.
            () = sleep_while_awake(self.timeout) => Ok(child.try_wait()?.map(guard::code_of)),
        }
    }
}

/// Sleeps for longer if `gms` stands still meanwhile. The hook may have been frozen with it, or waited at a full pipe.
pub(super) async fn sleep_while_awake(time: Duration) {
    for _ in 0..TIMEOUT_STEPS {
        sleep(time / TIMEOUT_STEPS).await;
    }
}

async fn feed(stdin: &mut Option<ChildStdin>, input: Option<&str>) -> Infallible {
    if let Some(input) = input
        && let Some(mut stdin) = stdin.take()
    {
        // The hook need not read it.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    std::future::pending().await
}

async fn read_start(pipe: Option<impl AsyncRead + Unpin>, start: &mut Vec<u8>) -> Infallible {
    if let Some(mut pipe) = pipe {
        let _ = (&mut pipe).take(OUTPUT_BYTES_MAX.into()).read_to_end(start).await;
        // Yielding lets the timeout end a hook that writes without end.
        while pipe.read(&mut [0; 4096]).await.is_ok_and(|count| count > 0) {
            tokio::task::yield_now().await;
        }
    }
    std::future::pending().await
}

/// A started hook. Dropping it kills the hook if it still runs, and reaps its processes in the background.
struct Running {
    process: Option<(Child, Awaited)>,
    /// Kept open until after the kill. Closing it may end the hook before its descendants are found.
    stdin: Option<ChildStdin>,
}

impl Drop for Running {
    fn drop(&mut self) {
        let Some((mut child, awaited)) = self.process.take() else { return };
        let group = awaited.0;
        if child.id().is_some() {
            guard::kill_hook(group);
        }
        // At the end of the process there is no runtime.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        // A process that hangs must hold up nothing.
        runtime.spawn(async move {
            let _ = child.wait().await;
            // While the hook is listed, the end of a job's run spares the processes in its group.
            loop {
                // Without `/proc`, nothing else reaps them meanwhile.
                while let Ok(Some(_)) = waitpgid(group, WaitOptions::NOHANG) {}
                if test_kill_process_group(group) == Err(Errno::SRCH) {
                    break;
                }
                sleep(LOOK_AGAIN).await;
            }
            drop(awaited);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    /// Both the hook and a process outside its group speak if they live long enough.
    const SCRIPT: &str = "setsid sh -c 'echo >&2; sleep 20; echo survived' & sleep 20; echo survived";

    #[tokio::test]
    #[ignore = "other tests run it as a process"]
    async fn panics_during_a_hook() {
        crate::exit::at_any_panic(guard::kill_all_hooks);
        let mut command = Command::new("sh");
        let (mut child, _awaited) =
            Awaited::spawn(command.args(["-c", SCRIPT]).process_group(0).stderr(Stdio::piped())).unwrap();
        child.stderr.as_mut().unwrap().read_u8().await.unwrap();
        panic!("a planted bug");
    }

    #[test]
    fn a_panic_kills_running_hooks() {
        let mut process = std::process::Command::new(std::env::current_exe().unwrap());
        // This waits until every process that has the same stdout has ended.
        let ended = process.args(["--ignored", "--nocapture", "panics_during_a_hook"]).output().unwrap();
        assert!(String::from_utf8_lossy(&ended.stderr).contains("a planted bug"));
        assert!(!String::from_utf8_lossy(&ended.stdout).contains("survived"));
    }
}
