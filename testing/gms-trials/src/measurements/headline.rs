//! `gms-bench headline`: runs the measurements that the manual quotes, and renews its tables.
//!
//! Each part is another command of this program, in a process of its own, so a failure ends only
//! that part. The part `criterion` runs `cargo bench` instead.

mod page;

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use gms_bench::measurements::summary;
use gms_core::clock;
use gms_lab::Lab;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::harness::args::program;
use crate::harness::rivals::{printed, version_of};
use crate::harness::{
    Failure, Interrupt, Machine, Peer, Running, Ticks, create_out, drivers, myself, print, tell,
    wait_until_idle,
};

/// A part that takes longer is stuck. The slowest needs half as long.
const PATIENCE: Duration = Duration::from_secs(35 * 60);
/// How long a part may take to clean up after SIGTERM.
const GRACE: Duration = Duration::from_secs(30);

/// One measurement, which gets a section of a page.
struct Part {
    /// Its name for `--only`, for its section and for its raw results.
    name: &'static str,
    page: &'static str,
    command: &'static str,
    /// The extra flags for a full measurement.
    full: &'static str,
    /// The extra flags with `--quick`.
    quick: &'static str,
    /// What another section or a chart already shows, for [`page::abridge`].
    omitted: &'static [&'static str],
}

/// What every section omits.
const OMITTED: &[&str] = &[
    // The pages explain these once.
    "Each member is a process in its own",
    "Note: chitchat rests",
    "Note: up to",
    "Note: a cluster serves",
    "- A run fails",
    // These follow from the tables.
    "## Where others do better",
    "- crash, ",
    "- host-loss, ",
    "![time to notice",
    "| members | system | a kill /",
    "serf / GMS",
];

const CARGO_BENCH: &str = "cargo bench -p gms-bench --bench transports";
const QUICK_COMPARE: &str =
    "--peers none --members 3 --repeats 1 --member-timeout 2s --settle 0s --idle-for 1s";
const QUICK_SCALE: &str = "--members 10 --kills 1 --member-timeout 2s --idle-for 1s";

/// The largest clusters come last, because the kernel stays busy for a while after them.
const PARTS: [Part; 17] = [
    Part {
        name: "criterion",
        page: "speed",
        command: CARGO_BENCH,
        full: "",
        quick: "",
        omitted: &["| kill to removal"],
    },
    Part {
        name: "heartbeats",
        page: "cost",
        command: "limits",
        full: "--peers 1000 --repeats 10 --time 300ms",
        quick: "--peers 4 --repeats 1 --time 50ms",
        omitted: &[],
    },
    Part {
        name: "takeover",
        page: "jobs",
        command: "takeover --peers",
        full: "--cases kill,handover,host-loss --case-time 15s",
        quick: "--cases handover --settings default --repeats 1",
        omitted: &["least", "median", "largest"],
    },
    Part {
        name: "detection",
        page: "speed",
        command: "compare --strict --scenarios crash,host-loss",
        full: "--repeats 5",
        quick: QUICK_COMPARE,
        omitted: &[],
    },
    Part {
        name: "hundred",
        page: "speed",
        // Beside the other clusters, 100 members over QUIC saturate two cores.
        command: "compare --strict --scenarios host-loss --transports udp",
        full: "--members 100 --repeats 5",
        quick: QUICK_COMPARE,
        omitted: &["![at a glance"],
    },
    Part {
        name: "warning",
        page: "speed",
        command: "accuracy --systems lan,quic --conditions loss0",
        full: "--clusters 8 --for 5s",
        quick: "--clusters 1 --for 1s",
        omitted: &["condition", "removed after", "member-hours", "false", "healthy"],
    },
    Part {
        name: "reaction",
        page: "speed",
        command: "reaction",
        full: "--repeats 5",
        quick: "--repeats 1",
        omitted: &[],
    },
    Part {
        name: "reaction-100",
        page: "speed",
        command: "reaction",
        full: "--members 100 --repeats 5",
        quick: "--repeats 1",
        omitted: &[],
    },
    Part {
        name: "recovery",
        page: "speed",
        command: "recovery",
        full: "--repeats 5",
        quick: "--repeats 1 --partition 20s",
        omitted: &["| one member is killed"],
    },
    Part {
        name: "accuracy",
        page: "accuracy",
        command: "accuracy",
        full: "--clusters 8 --for 100s",
        quick: "--systems local --conditions pauses --clusters 1 --for 2s",
        omitted: &["warned after", "removed after", "| **all**"],
    },
    Part {
        name: "cost",
        page: "cost",
        command: "compare --strict --scenarios idle",
        full: "--repeats 1 --settle 3s --idle-for 10s",
        quick: QUICK_COMPARE,
        omitted: &[],
    },
    Part {
        name: "cron",
        page: "jobs",
        command: "cron --only idle",
        full: "--idle-for 5s",
        quick: "--idle 3 --idle-for 200ms --member-timeout 2s",
        omitted: &[],
    },
    Part {
        name: "leave",
        page: "scale",
        command: "scale --peers none --transport quic --systems program --faults leave",
        full: "--members 50 --idle-for 3s",
        quick: QUICK_SCALE,
        omitted: &["| members | system | starting", "| members | system | idle"],
    },
    Part {
        name: "scale",
        page: "scale",
        command: "scale --peers none --systems bare,program --idle-baseline",
        full: "--members 100",
        quick: QUICK_SCALE,
        omitted: &["| 100 | gms run | a lost host"],
    },
    Part {
        name: "replicas",
        page: "speed",
        command: "replicas",
        full: "--pairs 6",
        quick: "--members 10 --pairs 1",
        omitted: &["noticed:"],
    },
    Part {
        name: "quic",
        page: "scale",
        command: "scale --peers none --transport quic --faults kill,freeze,lose-host",
        full: "--systems bare,program --members 100,300 --patience 1m",
        quick: QUICK_SCALE,
        omitted: &[],
    },
    Part {
        name: "thousand",
        page: "scale",
        command: "scale --peers none --faults kill,freeze,lose-host,kill-coordinator,kill-tenth --idle-baseline",
        full: "--systems bare,program --members 1000 --patience 1m",
        quick: QUICK_SCALE,
        omitted: &[],
    },
];

impl Part {
    fn runs(&self, subcommand: &str) -> bool {
        self.command.starts_with(subcommand)
    }

    /// Whether the part accepts `--gms`. The others measure the library.
    fn takes_gms(&self) -> bool {
        !self.runs("limits") && !self.runs("compare") && !self.runs(CARGO_BENCH)
    }

    fn takes_baseline(&self) -> bool {
        matches!(self.name, "leave" | "scale" | "replicas" | "thousand")
    }

    /// Returns why it is skipped, if it is.
    fn obstacle(&self, is_quick: bool) -> Option<String> {
        match self.name {
            "takeover" | "hundred" | "warning" | "reaction" | "reaction-100" | "recovery" | "accuracy" => {
                Lab::obstacle()
            }
            "criterion" if is_quick => Some("it needs an optimised build, and has no tiny sizes".into()),
            _ => None,
        }
    }
}

/// `gms-bench headline`
#[derive(Debug, clap::Args)]
#[command(after_help = "Run it as root, in a checkout, on an idle machine. Ends with 1 if a part failed.")]
pub(crate) struct HeadlineArgs {
    /// Where the pages go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
    /// The build of gms to measure. Default: cargo build --release -p gms-cli
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms, for the parts leave, scale, replicas and thousand
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// What to measure, separated by commas. Default: all
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = PARTS.map(|part| part.name))]
    only: Vec<String>,
    /// Use tiny sizes, which only show that the parts work
    #[arg(long)]
    quick: bool,
}

pub(crate) fn command(args: &HeadlineArgs) -> Result<(), Failure> {
    create_out(&args.out)?;
    let is_wanted = |part: &&Part| args.only.is_empty() || args.only.iter().any(|name| name == part.name);
    let parts: Vec<&Part> = PARTS.iter().filter(is_wanted).collect();
    let gms = match &args.gms {
        None if parts.iter().any(|part| part.takes_gms()) => Some(drivers::build_gms()?),
        named => named.clone(),
    };
    let myself = myself()?;
    // Builds must not count against a part's time. If one fails, so do the parts that need it.
    if !args.quick && parts.iter().any(|part| part.runs("compare") || part.name == "accuracy") {
        drop(drivers::build(&Peer::ALL));
    }
    if !args.quick && parts.iter().any(|part| part.runs(CARGO_BENCH)) {
        tell("building the criterion benchmarks; the first time takes some minutes");
        drop(cargo_bench().arg("--no-run").status());
    }
    let bench = Bench { args, myself, gms, commit: commit(), interrupt: Interrupt::on_signals()? };
    let mut failed = Vec::new();
    for part in parts {
        if let Some(why) = part.obstacle(args.quick) {
            print(&format!("{}: skipped: {why}\n", part.name))?;
            continue;
        }
        let busy = (!args.quick).then(|| wait_until_idle(&bench.interrupt)).transpose()?;
        let begun = clock::now();
        let fault = bench.measure(part, busy).unwrap_or_else(|error| Some(error.to_string()));
        bench.interrupt.check()?;
        let seconds = clock::now().since(begun).as_secs();
        match fault {
            None => print(&format!("{}: done in {seconds} s\n", part.name))?,
            Some(why) => {
                print(&format!("{}: failed after {seconds} s: {why}\n", part.name))?;
                failed.push(part.name);
            }
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(Failure::fault(format!(
        "some parts failed: see above, and repeat them with --only {}",
        failed.join(",")
    )))
}

/// What all parts share.
struct Bench<'a> {
    args: &'a HeadlineArgs,
    myself: PathBuf,
    gms: Option<PathBuf>,
    commit: String,
    interrupt: Interrupt,
}

impl Bench<'_> {
    /// Runs a part and renews its section. Returns why it failed, if it did. `busy` is the CPU use
    /// before it, in percent.
    fn measure(&self, part: &Part, busy: Option<u64>) -> io::Result<Option<String>> {
        let scratch = tempfile::Builder::new().prefix("gms-bench-").tempdir()?;
        let (mut command, line) = self.prepare(part, scratch.path());
        tell(&format!("{}: {line}", part.name));
        let (stdout, begun, ticks) = (scratch.path().join("stdout"), clock::now(), Ticks::now());
        let fault = self.wait(part, command.stdin(Stdio::null()).stdout(File::create(&stdout)?))?;
        if self.interrupt.check().is_err() {
            return Ok(fault);
        }
        let (took, machine) = (clock::now().since(begun).as_secs(), Machine::here().text());
        let stolen = ticks.percent_since(|ticks| ticks.stolen);
        let busy = busy.map(|busy| format!(" CPU: {busy} % busy before, {stolen} % stolen."));
        let is_unoptimised = cfg!(debug_assertions) && !part.runs(CARGO_BENCH);
        let build = if is_unoptimised { " `gms-bench` was unoptimised." } else { "" };
        let note = fault.as_ref().map(|why| format!("**This run failed:** {why}.\n\n"));
        let [busy, note] = [busy, note].map(Option::unwrap_or_default);
        let output = fs::read_to_string(stdout)?;
        // Criterion's own lines come before the summary.
        let text = &output[output.find(summary::INTRODUCTION).unwrap_or(0)..];
        // Drop the report's own title and machine description, because the page has both.
        let tables = text.strip_prefix("# ").and_then(|rest| rest.splitn(3, "\n\n").nth(2)).unwrap_or(text);
        // Any row may explain a failure.
        let omitted = if fault.is_none() { [OMITTED, part.omitted].concat() } else { Vec::new() };
        let tables = page::abridge(tables, &omitted);
        let section = format!(
            "```sh\n{line}\n```\n\nTook {took} s at {}, on {machine}.{busy}{build}\n\n{note}{tables}",
            self.commit,
        );
        let path = self.args.out.join(part.page).with_extension("md");
        let old = if path.exists() { fs::read_to_string(&path)? } else { format!("# {}\n", part.page) };
        fs::write(path, page::with_section(&old, part.name, &section))?;
        keep_files(part, &tables, scratch.path(), &self.args.out)?;
        Ok(fault)
    }

    /// Returns a part's command, and the line that its section shows for it.
    fn prepare(&self, part: &Part, out: &Path) -> (Command, String) {
        if part.runs(CARGO_BENCH) {
            let mut command = cargo_bench();
            // Cargo does not pass SIGTERM on to a benchmark, so its whole group gets the signal.
            command.env("CRITERION_HOME", out).process_group(0);
            return (command, CARGO_BENCH.into());
        }
        let mut line = format!("{} {}", part.command, if self.args.quick { part.quick } else { part.full });
        let mut command = Command::new(&self.myself);
        command.arg("tethered").arg(&self.myself).args(line.split(' '));
        if !part.runs("cron") {
            command.arg("--out").arg(out);
        }
        for (flag, build, is_taken) in [
            ("--gms", &self.gms, part.takes_gms()),
            ("--baseline", &self.args.baseline, part.takes_baseline()),
        ] {
            if is_taken && let Some(build) = build {
                // Without a slash, it would be looked up in PATH.
                let build = Path::new(".").join(build);
                let version = version_of(Command::new(&build).arg("--version"));
                let version = version.as_deref().unwrap_or("unknown");
                command.arg(flag).arg(build);
                line += &format!(" {flag} gms-{version}");
            }
        }
        (command, format!("gms-bench {line}"))
    }

    fn wait(&self, part: &Part, command: &mut Command) -> io::Result<Option<String>> {
        let kill = if part.runs(CARGO_BENCH) { kill_process_group } else { kill_process };
        let mut part = Running(command.spawn()?);
        let (mut deadline, mut is_stopping) = (clock::now() + PATIENCE, false);
        loop {
            let (status, is_late) = (part.0.try_wait()?, clock::now() > deadline);
            if is_stopping && (status.is_some() || is_late) {
                return Ok(Some(format!("it did not end within {}", humantime::format_duration(PATIENCE))));
            }
            if let Some(status) = status {
                return Ok((!status.success()).then(|| status.to_string()));
            }
            if !is_stopping && (is_late || self.interrupt.check().is_err()) {
                kill(Pid::from_child(&part.0), Signal::TERM)?;
                (deadline, is_stopping) = (clock::now() + GRACE, true);
            }
            std::thread::sleep(Duration::from_millis(250));
        }
    }
}

/// [`CARGO_BENCH`], from any working directory.
fn cargo_bench() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    // This is the same profile with a folder of its own, so Cargo leaves the running program alone.
    cargo.args(CARGO_BENCH.split(' ').skip(1)).args([
        "--profile=measure",
        "--locked",
        "--manifest-path",
        manifest,
    ]);
    cargo
}

/// Copies a part's raw results, and the charts that its page shows.
fn keep_files(part: &Part, tables: &str, from: &Path, to: &Path) -> io::Result<()> {
    for file in fs::read_dir(from)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        let kept = match name.rsplit_once('.') {
            Some((_, "json")) => format!("{}.json", part.name),
            // The report of `takeover` does not link to its chart.
            Some((stem, "svg")) if stem == "takeover" || tables.contains(&name) => name.clone(),
            _ => continue,
        };
        fs::copy(from.join(name), to.join(kept))?;
    }
    Ok(())
}

/// Describes the checkout around the working directory. Documents don't count, because this command
/// changes them.
fn commit() -> String {
    let git = |words: &str| printed(Command::new("git").args(words.split(' ')));
    let Some(hash) = git("rev-parse --short HEAD") else { return "an unknown commit".into() };
    let is_clean = git("diff --quiet HEAD -- :/ :!/docs :!/*.md").is_some();
    format!("commit {}{}", hash.trim(), if is_clean { "" } else { " with local changes" })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn the_manual_has_a_section_for_every_part() {
        for part in &PARTS {
            let path = format!("{}/../../docs/benchmarks/{}.md", env!("CARGO_MANIFEST_DIR"), part.page);
            let old = fs::read_to_string(path).unwrap();
            assert!(page::with_section(&old, part.name, "").len() < old.len(), "{}", part.name);
        }
    }

    #[test]
    fn every_part_is_a_valid_command() {
        for part in PARTS.iter().filter(|part| !part.runs(CARGO_BENCH)) {
            for size in [part.full, part.quick] {
                let gms = if part.takes_gms() { "--gms /bin/sh" } else { "" };
                let baseline = if part.takes_baseline() { "--baseline /bin/sh" } else { "" };
                let line = format!("gms-bench {} {size} {gms} {baseline}", part.command);
                crate::Cli::try_parse_from(line.split_whitespace()).expect(&line);
            }
        }
    }
}
