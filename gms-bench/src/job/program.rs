//! The program that `gms lead` runs, and the lines that it writes.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use crate::args::duration;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::line::now;

/// `gms-bench write-lines`
#[derive(Debug, clap::Args)]
pub(crate) struct ProgramArgs {
    /// Where it writes
    file: PathBuf,
    /// The number of its member
    place: usize,
    /// How long each write takes
    #[arg(long, default_value = "1ms", value_parser = duration)]
    period: Duration,
    /// How long it goes on working after SIGTERM
    #[arg(long, default_value = "0s", value_parser = duration)]
    linger: Duration,
}

/// One line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Write {
    /// When the program began it, in nanoseconds of the boot clock.
    pub(super) at: u64,
    pub(super) token: u64,
    pub(super) place: usize,
    pub(super) pid: u32,
    /// Whether the program had received SIGTERM.
    pub(super) is_stopping: bool,
}

impl Write {
    pub(super) fn parse(line: &str) -> Option<Self> {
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

/// Appends the time and who it is to a file, until it is stopped.
pub(crate) fn write_lines(args: &ProgramArgs) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::fault(format!("{}: {error}", args.file.display()));
    let token = std::env::var("GMS_TOKEN").map_err(|_| Failure::Usage("gms lead runs this".into()))?;
    let (place, pid) = (args.place, std::process::id());
    let mut out = OpenOptions::new().append(true).create(true).open(&args.file).map_err(failed)?;
    let stop = if args.linger.is_zero() { Interrupt::default() } else { Interrupt::on_signals()? };
    let (mut at, mut told_at) = (now(), None);
    while told_at.is_none_or(|told_at| at < told_at + nanos(args.linger)) {
        let mark = if told_at.is_some() { " stopping" } else { "" };
        // One write a line, so that the lines stand in the order in which all programs wrote them.
        out.write_all(format!("{at} {token} {place} {pid}{mark}\n").as_bytes()).map_err(failed)?;
        // The next write begins before the sleep, so a freeze nearly always catches one in flight.
        at = now();
        told_at = told_at.or_else(|| stop.check().is_err().then_some(at));
        std::thread::sleep(args.period);
    }
    Ok(())
}
