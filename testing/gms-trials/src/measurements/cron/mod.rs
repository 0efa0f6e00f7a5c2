//! `gms-bench cron`: measures `gms cron`, which runs each job of a crontab on one host of a
//! cluster.
//!
//! There are three parts: what idle jobs cost a host, how soon jobs start when many are due at
//! once, and how much traffic one run causes. Start times are compared with Debian's cron.
//!
//! `gms cron` is measured both as a cluster member and, with `--at`, as the client of a separate
//! member.

mod traffic;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use gms_core::clock;
use gms_lab::Lab;
use serde_json::Value;

use crate::harness::args::{check_timeout, duration, measured, program};
use crate::harness::{
    Failure, Folder, Interrupt, Process, Running, Used, gms_or_default, myself, print, tell,
};

/// The timeout of each step. It is long because the next scheduled time may be a minute away.
const PATIENCE: Duration = Duration::from_mins(3);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The schedule of an idle job: only on 29 February.
const NEVER: &str = "0 0 29 2 *";
const MEMBER: &str = "--bind 127.0.0.1:0 --http off --socket gms.sock --log warn";
/// Starts cron behind bind mounts, so that it sees only our crontab and leaves the host's cron
/// alone.
const CRON: &str = "mkdir -p empty run && : >empty.tab && mount --bind tabs /etc/cron.d && \
    mount --bind empty.tab /etc/crontab && mount --bind empty /var/spool/cron/crontabs && \
    mount --bind run /run && exec /usr/sbin/cron -f";

/// `gms-bench cron`
#[derive(Debug, clap::Args)]
pub(crate) struct CronArgs {
    /// What to measure, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["idle", "due", "bytes"])]
    only: Vec<Part>,
    /// What runs the jobs, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["member", "client", "cron"])]
    runners: Vec<Runner>,
    /// How long idle jobs are measured: 50ms to 10s
    #[arg(long, default_value = "10s", value_parser = measured)]
    idle_for: Duration,
    /// How many jobs are idle
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=1000))]
    idle: u16,
    /// How many jobs are due at once; 0 leaves that out
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(..=1000))]
    due: u16,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms, which is measured right after it each time
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// Crontab sizes at which the traffic of a run is measured, separated by commas
    #[arg(long, value_delimiter = ',', default_values = ["10", "1000"], value_parser = clap::value_parser!(u16).range(1..=1000))]
    among: Vec<u16>,
    /// Number of runs to average that traffic over
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=50))]
    runs: u16,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    member_timeout: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
enum Part {
    /// Processes, memory and processor time of idle jobs on one host
    Idle,
    /// How soon jobs start that are due at once
    Due,
    /// Traffic of one run among three hosts that store job state on disk; needs root
    Bytes,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display, clap::ValueEnum)]
enum Runner {
    /// gms cron as a member
    #[strum(to_string = "gms cron")]
    Member,
    /// gms cron --at, and its member
    #[strum(to_string = "gms cron --at, with its member")]
    Client,
    /// Debian's cron, for due jobs only
    #[strum(to_string = "cron")]
    Cron,
}

struct Build {
    program: PathBuf,
    /// What follows the runner's name in a row.
    label: &'static str,
}

/// What a row of a table is about.
type Subject<'a> = (Runner, &'a Build);

pub(crate) fn command(args: &CronArgs) -> Result<(), Failure> {
    check_timeout(args.member_timeout)?;
    let interrupt = Interrupt::on_signals()?;
    let mut builds = vec![Build { program: gms_or_default(args.gms.clone())?, label: "" }];
    builds.extend(args.baseline.clone().map(|program| Build { program, label: " (baseline)" }));
    let runners = args.runners.iter().filter(|runner| **runner != Runner::Cron);
    let subjects: Vec<Subject<'_>> =
        runners.flat_map(|runner| builds.iter().map(|build| (*runner, build))).collect();
    if subjects.is_empty() && args.only != [Part::Due] {
        return Err(Failure::Usage("cron runs only due jobs here: add --only due, or another runner".into()));
    }
    args.only.iter().try_for_each(|part| match part {
        Part::Idle => idle(args, &subjects, &interrupt),
        Part::Due => {
            let cron = args.runners.contains(&Runner::Cron).then_some((Runner::Cron, &builds[0]));
            due(args, &[&subjects[..], cron.as_slice()].concat(), &interrupt)
        }
        Part::Bytes => bytes(args, &subjects, &interrupt),
    })
}

fn idle(args: &CronArgs, subjects: &[Subject<'_>], interrupt: &Interrupt) -> Result<(), Failure> {
    print(&format!("| {} idle jobs | processes | resident memory | of one processor |\n", args.idle))?;
    print("| --- | --- | --- | --- |\n")?;
    let mut failed = 0;
    for &(runner, build) in subjects {
        let host = Host::start((runner, build), args, args.idle, NEVER, interrupt);
        match host.and_then(|host| host.idle_cost(args.idle, args.idle_for)) {
            Ok(cells) => print(&format!("| {runner}{} | {cells} |\n", build.label))?,
            // The other runs are still worth having.
            Err(Failure::Fault(why)) => {
                tell(&format!("{runner}{}: {why}", build.label));
                failed += 1;
            }
            Err(failure) => return Err(failure),
        }
    }
    print(&format!("\nFailed runs: {failed} of {}.\n", subjects.len()))?;
    if failed == 0 { Ok(()) } else { Err(Failure::fault(format!("{failed} of the runs failed: see above"))) }
}

fn due(args: &CronArgs, subjects: &[Subject<'_>], interrupt: &Interrupt) -> Result<(), Failure> {
    if args.due == 0 {
        return Ok(());
    }
    print(&format!("\n| {} jobs due at once | first start | last start |\n| --- | --- | --- |\n", args.due))?;
    for &(runner, build) in subjects {
        if runner == Runner::Cron
            && !(rustix::process::geteuid().is_root() && fs::exists("/usr/sbin/cron").is_ok_and(|is| is))
        {
            tell("left out: cron: it needs root, and Debian's package cron");
            continue;
        }
        let [first, last] =
            Host::start((runner, build), args, args.due, "* * * * *", interrupt)?.starts(args.due)?;
        print(&format!("| {runner}{} | {first:.3} s | {last:.3} s |\n", build.label))?;
    }
    Ok(())
}

fn bytes(args: &CronArgs, subjects: &[Subject<'_>], interrupt: &Interrupt) -> Result<(), Failure> {
    if let Some(why) = Lab::obstacle() {
        tell(&format!("left out: bytes: {why}"));
        return Ok(());
    }
    print("\n| three hosts | jobs | one durable run | times the first | an idle second |\n")?;
    print("| --- | --- | --- | --- | --- |\n")?;
    for &(runner, build) in subjects {
        let mut first = None;
        for &jobs in &args.among {
            let sent = traffic::measure((runner, build), args, jobs, interrupt)?;
            let (run, idle) = (sent.per_run / 1e3, sent.per_idle_second / 1e3);
            let ratio = run / *first.get_or_insert(run);
            let label = build.label;
            print(&format!("| {runner}{label} | {jobs} | {run:.1} kB | {ratio:.2} | {idle:.1} kB |\n"))?;
        }
    }
    Ok(())
}

/// Counts the jobs in the output of `gms roles` that have an owner, a next run, and `hosts`
/// candidates.
fn settled(roles: &Value, hosts: usize) -> usize {
    let is_settled = |role: &&Value| {
        role["owner"].is_string()
            && role["job"]["next_run"].is_string()
            && role["candidates"].as_array().is_some_and(|all| all.len() == hosts)
    };
    roles["roles"].as_array().into_iter().flatten().filter(is_settled).count()
}

/// One host that has all jobs.
struct Host<'a> {
    processes: Vec<Running>,
    folder: Folder,
    interrupt: &'a Interrupt,
}

impl<'a> Host<'a> {
    fn start(
        (runner, build): Subject<'_>,
        args: &CronArgs,
        jobs: u16,
        times: &str,
        interrupt: &'a Interrupt,
    ) -> Result<Self, Failure> {
        let failed = |error: io::Error| Failure::fault(format!("the crontab can't be written: {error}"));
        let member = format!("{MEMBER} --member-timeout {}ms", args.member_timeout.as_millis());
        let folder = Folder::new(&std::env::temp_dir(), &myself()?, Some(&build.program)).map_err(failed)?;
        let (home, user) = (folder.path().display(), if runner == Runner::Cron { "root" } else { "" });
        let lines: String =
            (0..jobs).map(|n| format!("{times} {user} date +\\%s.\\%N >> starts # {n}\n")).collect();
        fs::create_dir(folder.path().join("tabs")).map_err(failed)?;
        fs::write(folder.path().join("tabs/jobs"), format!("MAILTO=\"\"\nHOME={home}\n{lines}"))
            .map_err(failed)?;
        let gms =
            |words: &str| folder.spawn(format!("./gms {words}").split(' ').map(Into::into).collect(), "gms");
        let processes = match runner {
            Runner::Member => vec![gms(&format!("cron tabs/jobs --alone {member}"))?],
            Runner::Client => vec![gms(&format!("run {member}"))?, gms("cron tabs/jobs --at unix:gms.sock")?],
            Runner::Cron => {
                vec![folder.spawn(["unshare", "--mount", "sh", "-c", CRON].map(Into::into).into(), "cron")?]
            }
        };
        Ok(Self { processes, folder, interrupt })
    }

    fn until<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> Result<T, Failure> {
        let end = clock::now() + PATIENCE;
        while clock::now() < end {
            self.interrupt.check()?;
            if let Some(found) = look() {
                return Ok(found);
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Err(Failure::fault(format!("{what} within {PATIENCE:?}")))
    }

    fn has_settled(&self, jobs: u16) -> bool {
        let words = ["./gms", "roles", "--json", "--at", "unix:gms.sock"];
        let roles = self.folder.run(words.map(Into::into).into(), &[]).unwrap_or_default();
        settled(&roles.parse().unwrap_or_default(), 1) == usize::from(jobs)
    }

    /// Measures the idle host. Returns table cells for its process count, memory and CPU use.
    fn idle_cost(&self, jobs: u16, time: Duration) -> Result<String, Failure> {
        self.until("not all jobs got an owner", || self.has_settled(jobs).then_some(()))?;
        let all: Vec<_> = self.processes.iter().map(|process| process.0.id()).collect();
        let used = |all: &[u32]| all.iter().map(|pid| Used::of(*pid)).collect::<Result<Vec<_>, _>>();
        let cpu = |used: Vec<Used>| used.iter().map(|it| it.cpu).sum::<u64>();
        let before = cpu(used(&all)?);
        std::thread::sleep(time);
        let share = Duration::from_nanos(cpu(used(&all)?).saturating_sub(before)).div_duration_f64(time);
        // Don't count the sentinel, a helper process that shares its member's memory.
        let kib: u64 = used(&all)?.iter().map(|it| it.rss).sum();
        let processes = all.into_iter().filter_map(Process::open).flat_map(Process::tree).count();
        if !self.has_settled(jobs) {
            return Err(Failure::fault("some jobs lost their owner, so the host was not idle"));
        }
        Ok(format!("{processes} | {} MiB | {:.1} %", kib >> 10, share * 100.0))
    }

    /// Seconds from the scheduled time to the first and the last start, in the first minute that
    /// has all jobs.
    fn starts(&self, jobs: u16) -> Result<[f64; 2], Failure> {
        self.until("not all jobs started", || {
            let text = fs::read_to_string(self.folder.path().join("starts")).ok()?;
            let mut times: Vec<f64> = text.lines().filter_map(|line| line.parse().ok()).collect();
            times.sort_by(f64::total_cmp);
            let mut minutes = times.chunk_by(|one, next| (one / 60.0).floor() == (next / 60.0).floor());
            let all = minutes.find(|minute| minute.len() == usize::from(jobs))?;
            Some([all.first()? % 60.0, all.last()? % 60.0])
        })
    }
}
