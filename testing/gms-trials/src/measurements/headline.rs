//! `gms-bench headline`: runs the measurements that the manual quotes, and writes a page for each.
//!
//! Each part is another command of this program, in a process of its own, so a failure ends only
//! that part. The part `criterion` runs `cargo bench` instead.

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

/// One measurement, which gets its own page.
struct Part {
    /// Its name for `--only`, and the name of its page.
    name: &'static str,
    title: &'static str,
    command: &'static str,
    /// The extra flags for a full measurement.
    full: &'static str,
    /// The extra flags with `--quick`.
    quick: &'static str,
}

const CARGO_BENCH: &str = "cargo bench -p gms-bench --bench transports";
const QUICK_COMPARE: &str =
    "--peers none --members 3 --repeats 1 --member-timeout 2s --settle 0s --idle-for 1s";
const QUICK_SCALE: &str = "--members 10 --kills 1 --member-timeout 2s --idle-for 1s";

/// The largest clusters come last, because the kernel stays busy for a while after them.
const PARTS: [Part; 17] = [
    Part {
        name: "criterion",
        title: "Criterion: UDP beside QUIC",
        command: CARGO_BENCH,
        full: "",
        quick: "",
    },
    Part {
        name: "heartbeats",
        title: "Heartbeats beside bare sockets",
        command: "limits",
        full: "--peers 1000 --repeats 10 --time 300ms",
        quick: "--peers 4 --repeats 1 --time 50ms",
    },
    Part {
        name: "takeover",
        title: "Takeover beside other systems",
        command: "takeover --peers",
        full: "--cases kill,handover,host-loss --case-time 15s",
        quick: "--cases handover --settings default --repeats 1",
    },
    Part {
        name: "detection",
        title: "Detection beside gossip libraries",
        command: "compare --strict --scenarios crash,host-loss",
        full: "--repeats 5",
        quick: QUICK_COMPARE,
    },
    Part {
        name: "hundred",
        title: "A lost host among 100",
        command: "compare --strict --scenarios host-loss",
        full: "--members 100 --repeats 5",
        quick: QUICK_COMPARE,
    },
    Part {
        name: "warning",
        title: "The early warning",
        command: "accuracy --systems lan,quic --conditions loss0",
        full: "--clusters 8 --for 5s",
        quick: "--clusters 1 --for 1s",
    },
    Part {
        name: "reaction",
        title: "Time until a follower's program starts",
        command: "reaction",
        full: "--repeats 5",
        quick: "--repeats 1",
    },
    Part {
        name: "reaction-100",
        title: "Time until a follower's program starts, among 100",
        command: "reaction",
        full: "--members 100 --repeats 5",
        quick: "--repeats 1",
    },
    Part {
        name: "recovery",
        title: "Members only, beside serf",
        command: "recovery",
        full: "--repeats 5",
        quick: "--repeats 1 --partition 20s",
    },
    Part {
        name: "accuracy",
        title: "Speed against mistakes",
        command: "accuracy",
        full: "--clusters 8 --for 100s",
        quick: "--systems local --conditions pauses --clusters 1 --for 2s",
    },
    Part {
        name: "cost",
        title: "An idle member beside gossip libraries",
        command: "compare --strict --scenarios idle",
        full: "--repeats 1 --settle 3s --idle-for 10s",
        quick: QUICK_COMPARE,
    },
    Part {
        name: "cron",
        title: "Idle jobs of a crontab",
        command: "cron --only idle",
        full: "--idle-for 5s",
        quick: "--idle 3 --idle-for 200ms --member-timeout 2s",
    },
    Part {
        name: "leave",
        title: "A leave over QUIC",
        command: "scale --peers none --transport quic --systems program --faults leave",
        full: "--members 50 --idle-for 3s",
        quick: QUICK_SCALE,
    },
    Part {
        name: "scale",
        title: "Small and medium clusters",
        command: "scale --peers none --systems bare,program --idle-baseline",
        full: "--members 10,100",
        quick: QUICK_SCALE,
    },
    Part {
        name: "replicas",
        title: "Replacing a voter",
        command: "replicas",
        full: "--pairs 6",
        quick: "--members 10 --pairs 1",
    },
    Part {
        name: "quic",
        title: "Large clusters over QUIC",
        command: "scale --peers none --transport quic --faults kill,freeze,lose-host",
        full: "--members 100,300 --patience 1m",
        quick: QUICK_SCALE,
    },
    Part {
        name: "thousand",
        title: "The largest cluster",
        command: "scale --peers none --faults kill,freeze,lose-host,kill-coordinator,kill-tenth --idle-baseline",
        full: "--members 1000 --patience 1m",
        quick: QUICK_SCALE,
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
    /// Runs a part and writes its page. Returns why it failed, if it did. `busy` is the CPU use
    /// before it, in percent.
    fn measure(&self, part: &Part, busy: Option<u64>) -> io::Result<Option<String>> {
        let scratch = tempfile::Builder::new().prefix("gms-bench-").tempdir()?;
        let (mut command, line, versions) = self.prepare(part, scratch.path());
        tell(&format!("{}: {line}", part.name));
        let (stdout, begun, ticks) = (scratch.path().join("stdout"), clock::now(), Ticks::now());
        let fault = self.wait(part, command.stdin(Stdio::null()).stdout(File::create(&stdout)?))?;
        if self.interrupt.check().is_err() {
            return Ok(fault);
        }
        let (took, machine) = (clock::now().since(begun).as_secs(), Machine::here().text());
        let stolen = ticks.percent_since(|ticks| ticks.stolen);
        let busy = busy.map(|busy| {
            format!(" The machine was {busy} % busy at the start, and {stolen} % of its CPU time was stolen.")
        });
        let note = fault.as_ref().map(|why| format!("**This run failed:** {why}.\n\n"));
        let [busy, note] = [busy, note].map(Option::unwrap_or_default);
        let output = fs::read_to_string(stdout)?;
        // Criterion's own lines come before the summary.
        let text = &output[output.find(summary::INTRODUCTION).unwrap_or(0)..];
        // Drop the report's own title and machine description, because the page has both.
        let tables = text.strip_prefix("# ").and_then(|rest| rest.splitn(3, "\n\n").nth(2)).unwrap_or(text);
        let page = format!(
            "# {}\n\n`gms-bench headline` wrote this page at {}, on {machine}.{busy}{versions} This command \
             took {took} s, not counting its build:\n\n```sh\n{line}\n```\n\n{note}{tables}",
            part.title, self.commit,
        );
        fs::write(self.args.out.join(part.name).with_extension("md"), page)?;
        keep_files(part, tables, scratch.path(), &self.args.out)?;
        Ok(fault)
    }

    /// Returns a part's command, the line that its page shows for it, and sentences on the builds
    /// that it measures.
    fn prepare(&self, part: &Part, out: &Path) -> (Command, String, String) {
        let mut versions = String::new();
        if part.runs(CARGO_BENCH) {
            let mut command = cargo_bench();
            // Cargo does not pass SIGTERM on to a benchmark, so its whole group gets the signal.
            command.env("CRITERION_HOME", out).process_group(0);
            return (command, CARGO_BENCH.into(), versions);
        }
        if cfg!(debug_assertions) {
            versions += " `gms-bench` itself was unoptimised.";
        }
        let mut line = format!("{} {}", part.command, if self.args.quick { part.quick } else { part.full });
        let mut command = Command::new(&self.myself);
        command.arg("tethered").arg(&self.myself).args(line.split(' '));
        if !part.runs("cron") {
            command.arg("--out").arg(out);
        }
        for (flag, subject, build, is_taken) in [
            ("--gms", "The measured build", &self.gms, part.takes_gms()),
            ("--baseline", "The baseline", &self.args.baseline, part.takes_baseline()),
        ] {
            if is_taken && let Some(build) = build {
                // Without a slash, it would be looked up in PATH.
                let build = Path::new(".").join(build);
                let version = version_of(Command::new(&build).arg("--version"));
                let version = version.as_deref().unwrap_or("unknown");
                command.arg(flag).arg(build);
                line += &format!(" {flag} gms-{version}");
                versions += &format!(" {subject} is gms {version}.");
            }
        }
        (command, format!("gms-bench {line}"), versions)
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

/// Copies a part's raw results, its own chart, and the charts that its tables show.
fn keep_files(part: &Part, tables: &str, from: &Path, to: &Path) -> io::Result<()> {
    for file in fs::read_dir(from)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        let kept = match name.rsplit_once('.') {
            Some((_, "json")) => format!("{}.json", part.name),
            Some((stem, "svg")) if stem == part.name || tables.contains(&name) => name.clone(),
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
