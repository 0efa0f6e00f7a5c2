//! How the program ends: the documented exit codes, and failures as one sentence that says what and what to do.

use std::io::{Write as _, stderr};
use std::process::ExitCode;
use std::time::Duration;

use gms_core::config::ConfigError;
use tracing::Level;

use crate::log_priority::{is_journal, priority};

/// The exit code after a panic, as in any Rust program.
pub(crate) const PANICKED: i32 = 101;
/// How long the message of a panic, with its backtrace, may delay the end.
const REPORT_MAX: Duration = Duration::from_secs(5);

/// Has a panic in any thread end the process. A member without one of its tasks could look healthy and run nothing, whereas
/// others take over from a dead one. An abort would do too, but its core dump holds the keys and delays the takeover.
pub(crate) fn at_any_panic(clean_up: fn()) {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // A full pipe on stderr would block the report for ever.
        drop(std::thread::Builder::new().spawn(|| {
            std::thread::sleep(REPORT_MAX);
            std::process::exit(PANICKED);
        }));
        clean_up();
        // Rust's own report has no priority, so `journalctl -p err` would miss it.
        if is_journal(stderr()) {
            drop(writeln!(
                stderr(),
                "{}gms: {}",
                priority(Level::ERROR),
                gms_text::escape(&panic.to_string())
            ));
        }
        report(panic);
        std::process::exit(PANICKED);
    }));
}

/// The exit codes of `gms`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Code {
    /// Done; a member left gracefully.
    Success,
    /// A fault: a member that can't be reached, a demo that did not go as it must.
    Fault,
    /// Another process has a port that this one needs.
    PortInUse,
    /// Bad usage or configuration.
    Usage,
    /// The member could not join.
    NotJoined,
    /// The member is excluded and does not rejoin.
    Excluded,
    /// The member asked is cut off from the majority of the voters.
    Isolated,
    /// `gms status`: something is lost, but everything works.
    Degraded,
    /// `gms status`: no majority.
    NoMajority,
    /// `gms status`: no answer.
    NoAnswer,
    /// `gms status --without`: the cluster knows no such host.
    UnknownHost,
    /// `gms lock`: no member could give the lock. `EX_UNAVAILABLE` of `sysexits.h`.
    Unavailable,
    /// `gms lock`: the lock was lost while the program ran. `EX_TEMPFAIL`.
    LockLost,
    /// `gms lock`: the program can't be started, as shells say it.
    NotRunnable,
    /// `gms lock`: the program does not exist.
    NotFound,
    /// A simulation was interrupted: as shells say it of SIGINT.
    Interrupted,
    /// `gms lead --exit`: the program's own code.
    OfProgram(u8),
}

impl Code {
    /// What the process ends with. `gms status` has its own meanings.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Fault | Self::PortInUse | Self::Degraded => 1,
            Self::Usage | Self::NoMajority => 2,
            Self::NotJoined | Self::NoAnswer => 3,
            Self::Excluded | Self::UnknownHost => 4,
            // 5 is reserved: scripts for an earlier release read it as "the majority is lost".
            Self::Isolated => 6,
            Self::Unavailable => 69,
            Self::LockLost => 75,
            Self::NotRunnable => 126,
            Self::NotFound => 127,
            Self::Interrupted => 130,
            Self::OfProgram(code) => code,
        }
    }
}

impl From<Code> for ExitCode {
    fn from(code: Code) -> Self {
        Self::from(code.number())
    }
}

/// Why a command did not succeed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{sentence}")]
pub(crate) struct Failure {
    /// What the process ends with.
    pub(crate) code: Code,
    /// What is wrong and what to do; empty where everything was said already.
    pub(crate) sentence: String,
}

impl Failure {
    /// A fault at run time.
    pub(crate) fn fault(sentence: impl Into<String>) -> Self {
        Self { code: Code::Fault, sentence: sentence.into() }
    }

    /// A port that another process has.
    pub(crate) fn port_in_use(sentence: String) -> Self {
        Self { code: Code::PortInUse, sentence }
    }

    /// A wrong flag or value.
    pub(crate) fn usage(sentence: impl Into<String>) -> Self {
        Self { code: Code::Usage, sentence: sentence.into() }
    }

    /// The reader of the output went away: nothing is said, since nobody listens.
    pub(crate) const fn closed_output() -> Self {
        Self { code: Code::Fault, sentence: String::new() }
    }
}

/// The system refuses a thread or a process, or a descriptor that it needs.
pub(crate) fn no_thread(error: std::io::Error) -> Failure {
    Failure::fault(format!(
        "no thread can be started ({error}): raise this process's limits, such as ulimit -u or TasksMax="
    ))
}

/// What is out of bounds, with the name of its flag.
pub(crate) fn config_sentence(error: &ConfigError) -> String {
    match error {
        ConfigError::NotWithMembersOnly("durable-schedules") => {
            format!("{error} (/etc/default/gms may set GMS_DURABLE_SCHEDULES)")
        }
        ConfigError::ClusterName(_)
        | ConfigError::Voters(_)
        | ConfigError::VotersOfJoin(_)
        | ConfigError::OnlyForReplicas(_)
        | ConfigError::NotWithMembersOnly(_)
        | ConfigError::MembersOnlyName(_)
        | ConfigError::SeedWithoutVote
        | ConfigError::SeatOfReplica => error.to_string(),
        _ => format!("--{error}"),
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    #[ignore = "other tests run it as a process"]
    fn outlives_a_thread() {
        at_any_panic(|| ());
        // The message is longer than a pipe holds.
        assert!(std::thread::spawn(|| panic!("a planted bug{}", "!".repeat(1 << 21))).join().is_err());
    }

    fn panicking() -> Command {
        let mut process = Command::new(std::env::current_exe().unwrap());
        process.args(["--ignored", "--nocapture", "outlives_a_thread"]);
        process
    }

    #[test]
    fn a_panic_ends_the_process_though_nobody_reads_it() {
        let mut process = panicking().stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        assert_eq!(process.wait().unwrap().code(), Some(PANICKED));
    }

    #[test]
    fn a_panic_in_any_thread_ends_the_process() {
        let ended = panicking().output().unwrap();
        assert_eq!(ended.status.code(), Some(PANICKED));
        assert!(String::from_utf8_lossy(&ended.stderr).contains("a planted bug"));
    }
}
