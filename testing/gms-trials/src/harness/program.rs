//! The test program: stands in for a user's job, and logs every moment at which it works.
//!
//! `gms lead`, or another system's lock command, should run it on only one host at a time. All
//! copies append lines to one file, each with a time, a fencing token, a host index and a process
//! id. A gap between two hosts' lines is the takeover time. Interleaved lines show two owners at
//! once.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::args::duration;
use super::{BENCH, Failure, Interrupt, LINES, RUNS, nanos, now};

/// `gms-bench write-lines`
#[derive(Debug, clap::Args)]
pub(crate) struct ProgramArgs {
    /// File to append to
    file: PathBuf,
    /// Index of its host, from 0
    place: usize,
    /// How long each write takes
    #[arg(long, default_value = "1ms", value_parser = duration)]
    period: Duration,
    /// How long it goes on working after SIGTERM
    #[arg(long, default_value = "0s", value_parser = duration)]
    linger: Duration,
    /// How long it works. Default: until it is stopped
    #[arg(long = "for", value_parser = duration)]
    time: Option<Duration>,
    /// Run under any system: need no token, and end with the benchmark
    #[arg(long)]
    plain: bool,
}

/// With `--plain`, the number of lines between two checks that the benchmark is still running.
const LINES_PER_LOOK: u64 = 256;

/// Returns the command line that runs the program under any system, from the cluster's folder.
pub(crate) fn plain_program(place: usize) -> String {
    format!("./{BENCH} write-lines {LINES} {place} --plain")
}

/// One line of the shared file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Write {
    /// When the program began it, in nanoseconds of the boot clock.
    pub(crate) at: u64,
    pub(crate) token: u64,
    pub(crate) place: usize,
    pub(crate) pid: u32,
    /// Whether the program had received SIGTERM.
    pub(crate) is_stopping: bool,
}

impl Write {
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_ascii_whitespace();
        Some(Self {
            at: words.next()?.parse().ok()?,
            token: words.next()?.parse().ok()?,
            place: words.next()?.parse().ok()?,
            pid: words.next()?.parse().ok()?,
            is_stopping: words.next() == Some("stopping"),
        })
    }
}

/// Appends lines to the file until the program is stopped or its time is up.
pub(crate) fn write_lines(args: &ProgramArgs) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::fault(format!("{}: {error}", args.file.display()));
    let token = if args.plain { Ok("0".into()) } else { std::env::var("GMS_TOKEN") };
    let token = token.map_err(|_| Failure::Usage("gms lead runs this".into()))?;
    let (place, pid) = (args.place, std::process::id());
    let open = |file: &Path| OpenOptions::new().append(true).create(true).open(file).map_err(failed);
    let mut out = open(&args.file)?;
    if let [Ok(time), Ok(attempt)] = ["GMS_SCHEDULED_AT", "GMS_ATTEMPT"].map(std::env::var) {
        open(RUNS.as_ref())?.write_all(format!("{time} {token} {attempt}\n").as_bytes()).map_err(failed)?;
    }
    let stop = if args.linger.is_zero() { Interrupt::default() } else { Interrupt::on_signals()? };
    let (mut at, mut told_at, mut lines) = (now(), None, 0);
    let end = args.time.map_or(u64::MAX, |time| at + nanos(time));
    while at <= end && told_at.is_none_or(|told_at| at < told_at + nanos(args.linger)) {
        let mark = if told_at.is_some() { " stopping" } else { "" };
        // Each line is a single write, so the file has all programs' lines in their true order.
        out.write_all(format!("{at} {token} {place} {pid}{mark}\n").as_bytes()).map_err(failed)?;
        // The next write begins before the sleep, so a freeze nearly always catches one in flight.
        at = now();
        told_at = told_at.or_else(|| stop.check().is_err().then_some(at));
        std::thread::sleep(args.period);
        lines += 1;
        // Other systems leave their programs running. The link to `gms-bench` disappears or dangles
        // once the benchmark has ended.
        if args.plain && lines % LINES_PER_LOOK == 0 && !Path::new(BENCH).exists() {
            break;
        }
    }
    Ok(())
}
