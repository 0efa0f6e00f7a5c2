//! `gms-bench headline`: runs the measurements that the manual quotes, and renews its tables.
//!
//! Each part is another command of this program, in a process of its own, so a failure ends only
//! that part. The part `criterion` runs `cargo bench` instead.
//!
//! `parts` lists them, `page` puts a part's tables into its page, and `origin` says once on each
//! page where the figures come from.

mod origin;
mod page;
mod parts;

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use gms_bench::measurements::summary;
use gms_core::clock;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use self::origin::Origin;
use self::parts::{CARGO_BENCH, OMITTED, PUBLISHED, Part};
use crate::harness::args::program;
use crate::harness::rivals::{printed, version_of};
use crate::harness::{
    Failure, Interrupt, Machine, Peer, Running, Ticks, create_out, drivers, myself, print, tell,
    wait_until_idle,
};

/// A part that takes longer is stuck. The slowest needs less than half as long.
const PATIENCE: Duration = Duration::from_mins(20);
/// How long a part may take to clean up after SIGTERM.
const GRACE: Duration = Duration::from_secs(30);
/// A folder whose files stay in memory.
const MEMORY: &str = "/dev/shm";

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
    /// What to measure, separated by commas. Default: the parts that the manual shows
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(parts::all().map(|part| part.name)))]
    only: Vec<String>,
    /// Use tiny sizes, which only show that the parts work
    #[arg(long)]
    quick: bool,
}

pub(crate) fn command(args: &HeadlineArgs) -> Result<(), Failure> {
    create_out(&args.out)?;
    let parts: Vec<&Part> = if args.only.is_empty() {
        PUBLISHED.iter().collect()
    } else {
        parts::all().filter(|part| args.only.iter().any(|name| name == part.name)).collect()
    };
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
        let busy = if args.quick { 0 } else { wait_until_idle(&bench.interrupt)? };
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
    /// Runs a part and renews its section. Returns why it failed, if it did. `busy_percent` is the
    /// CPU use before it.
    fn measure(&self, part: &Part, busy_percent: u64) -> io::Result<Option<String>> {
        let scratch = tempfile::Builder::new().prefix("gms-bench-").tempdir()?;
        let (mut command, line) = self.prepare(part, scratch.path());
        tell(&format!("{}: {line}", part.name));
        let (stdout, begun, ticks) = (scratch.path().join("stdout"), clock::now(), Ticks::now());
        let fault = self.wait(part, command.stdin(Stdio::null()).stdout(File::create(&stdout)?))?;
        if self.interrupt.check().is_err() {
            return Ok(fault);
        }
        let origin = Origin {
            commit: self.commit.clone(),
            machine: Machine::here().text(),
            seconds: clock::now().since(begun).as_secs(),
            busy_percent,
            stolen_percent: ticks.percent_since(|ticks| ticks.stolen),
            is_optimised: !cfg!(debug_assertions) || part.runs(CARGO_BENCH),
        };
        let output = String::from_utf8_lossy_owned(fs::read(stdout)?);
        // Criterion's own lines come before the summary.
        let start = output.find(summary::INTRODUCTION).filter(|_| part.runs(CARGO_BENCH));
        let report = page::body(&output[start.unwrap_or(0)..], &scratch.path().to_string_lossy());
        let tables = match &fault {
            // Any row may explain a failure.
            Some(why) => format!("**This run failed:** {why}.\n\n{report}"),
            None => page::abridge(&report, &[OMITTED, part.omitted].concat()),
        };
        let section = format!("{}\n\n```sh\n{line}\n```\n\n{tables}", origin.comment());
        let path = self.args.out.join(part.page).with_extension("md");
        let old = if path.exists() { fs::read_to_string(&path)? } else { format!("# {}\n", part.page) };
        fs::write(path, page::renew(&old, part.name, &section))?;
        keep_files(part, scratch.path(), &self.args.out)?;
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
        for (flag, build, is_taken, is_named) in [
            ("--gms", &self.gms, part.takes_gms(), self.args.gms.is_some() || part.needs_gms_named()),
            ("--baseline", &self.args.baseline, part.takes_baseline(), true),
        ] {
            if is_taken && let Some(build) = build {
                // Without a slash, it would be looked up in PATH.
                let build = Path::new(".").join(build);
                if is_named {
                    let version = version_of(Command::new(&build).arg("--version"));
                    line += &format!(" {flag} gms-{}", version.as_deref().unwrap_or("unknown"));
                }
                command.arg(flag).arg(build);
            }
        }
        let mut program = String::from("gms-bench");
        if part.logs_to_memory() && std::env::var_os("TMPDIR").is_none() && Path::new(MEMORY).is_dir() {
            command.env("TMPDIR", MEMORY);
            program = format!("TMPDIR={MEMORY} {program}");
        }
        (command, format!("{program} {line}"))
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
    let mut cargo = drivers::cargo();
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

/// Copies a part's raw results and its chart. They get its name, so that parts with the same
/// command don't overwrite each other's.
fn keep_files(part: &Part, from: &Path, to: &Path) -> io::Result<()> {
    let files: Vec<_> = fs::read_dir(from)?.map(|file| Ok(file?.file_name())).collect::<io::Result<_>>()?;
    for (start, extension) in [(Some(""), ".json"), (part.chart, ".svg")] {
        let Some(start) = start else { continue };
        let is_wanted = |name: &str| name.starts_with(start) && name.ends_with(extension);
        let kept = to.join(format!("{}{extension}", part.name));
        match files.iter().find(|name| name.to_str().is_some_and(is_wanted)) {
            Some(name) => drop(fs::copy(from.join(name), kept)?),
            // An earlier run's file would contradict the new section.
            None if kept.exists() => fs::remove_file(kept)?,
            None => {}
        }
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
