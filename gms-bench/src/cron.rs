//! `gms-bench cron`: what idle jobs cost one host, and how soon jobs start that are due together, beside cron.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use gms_core::clock;

use crate::args::program;
use crate::cost::Used;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::job::Folder;
use crate::tethered::Running;
use crate::{myself, print, tell};

/// For each step. A scheduled time may be a minute away.
const PATIENCE: Duration = Duration::from_secs(180);
const LOOK_EVERY: Duration = Duration::from_millis(500);
const IDLE_FOR: Duration = Duration::from_secs(10);
const MEMBER: &str = "--bind 127.0.0.1:0 --http off --socket gms.sock --log warn";
/// cron sees only our crontab, and leaves the host's own cron alone.
const CRON: &str = "mkdir -p empty run && : >empty.tab && mount --bind tabs /etc/cron.d && \
    mount --bind empty.tab /etc/crontab && mount --bind empty /var/spool/cron/crontabs && \
    mount --bind run /run && exec /usr/sbin/cron -f";

/// `gms-bench cron`
#[derive(Debug, clap::Args)]
pub(crate) struct CronArgs {
    /// How many jobs are idle
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=1000))]
    idle: u16,
    /// How many jobs are due at once; 0 leaves that out
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(..=1000))]
    due: u16,
    /// The build of gms to measure. Default: the one inside this program
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
enum Runner {
    #[strum(to_string = "gms cron")]
    Member,
    #[strum(to_string = "gms cron --at, with its member")]
    Client,
    #[strum(to_string = "cron")]
    Cron,
}

pub(crate) fn command(args: &CronArgs) -> Result<(), Failure> {
    let interrupt = Interrupt::on_signals()?;
    print(&format!("| {} idle jobs | processes | resident memory | of one processor |\n", args.idle))?;
    print("| --- | --- | --- | --- |\n")?;
    for runner in [Runner::Member, Runner::Client] {
        let host = Host::start(runner, args, args.idle, "0 0 29 2 *", &interrupt)?;
        print(&format!("| {runner} | {} |\n", host.idle_cost(args.idle)?))?;
    }
    if args.due == 0 {
        return Ok(());
    }
    print(&format!("\n| {} jobs due at once | first start | last start |\n| --- | --- | --- |\n", args.due))?;
    for runner in [Runner::Member, Runner::Client, Runner::Cron] {
        if runner == Runner::Cron
            && !(rustix::process::geteuid().is_root() && fs::exists("/usr/sbin/cron").is_ok_and(|is| is))
        {
            tell("left out: cron: it needs root, and Debian's package cron");
            continue;
        }
        let [first, last] = Host::start(runner, args, args.due, "* * * * *", &interrupt)?.starts(args.due)?;
        print(&format!("| {runner} | {first:.3} s | {last:.3} s |\n"))?;
    }
    Ok(())
}

/// One host that has all jobs.
struct Host<'a> {
    processes: Vec<Running>,
    folder: Folder,
    interrupt: &'a Interrupt,
}

impl<'a> Host<'a> {
    fn start(
        runner: Runner,
        args: &CronArgs,
        jobs: u16,
        times: &str,
        interrupt: &'a Interrupt,
    ) -> Result<Self, Failure> {
        let failed = |error: io::Error| Failure::fault(format!("the crontab can't be written: {error}"));
        let gms = args.gms.clone().map_or_else(myself, Ok)?;
        let folder = Folder::new(&std::env::temp_dir(), &myself()?, &gms).map_err(failed)?;
        let (home, user) = (folder.path().display(), if runner == Runner::Cron { "root" } else { "" });
        let lines: String =
            (0..jobs).map(|n| format!("{times} {user} date +\\%s.\\%N >> starts # {n}\n")).collect();
        fs::create_dir(folder.path().join("tabs")).map_err(failed)?;
        fs::write(folder.path().join("tabs/jobs"), format!("MAILTO=\"\"\nHOME={home}\n{lines}"))
            .map_err(failed)?;
        let gms =
            |words: &str| folder.spawn(format!("./gms {words}").split(' ').map(Into::into).collect(), "gms");
        let processes = match runner {
            Runner::Member => vec![gms(&format!("cron tabs/jobs --alone {MEMBER}"))?],
            Runner::Client => vec![gms(&format!("run {MEMBER}"))?, gms("cron tabs/jobs --at unix:gms.sock")?],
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

    /// The cells of a row.
    fn idle_cost(&self, jobs: u16) -> Result<String, Failure> {
        self.until("not all jobs got an owner", || {
            let words = ["./gms", "roles", "--json", "--at", "unix:gms.sock"];
            let roles = self.folder.run(words.map(Into::into).into(), &[]).ok()?;
            // One more role stands for the crontab.
            (roles.matches(r#""owned""#).count() > jobs.into()).then_some(())
        })?;
        let mut all: Vec<_> = self.processes.iter().map(|process| process.0.id()).collect();
        let used = |all: &[u32]| all.iter().map(|pid| Used::of(*pid)).collect::<Result<Vec<_>, _>>();
        let cpu = |used: Vec<Used>| used.iter().map(|it| it.cpu).sum::<u64>();
        let before = cpu(used(&all)?);
        std::thread::sleep(IDLE_FOR);
        let share = Duration::from_nanos(cpu(used(&all)?).saturating_sub(before)).div_duration_f64(IDLE_FOR);
        // A sentinel shares the memory of its member.
        let kib: u64 = used(&all)?.iter().map(|it| it.rss).sum();
        let mut looked_at = 0;
        while let Some(pid) = all.get(looked_at) {
            all.extend(children(*pid));
            looked_at += 1;
        }
        Ok(format!("{} | {} MiB | {:.1} %", all.len(), kib >> 10, share * 100.0))
    }

    /// Seconds from the scheduled time to the first and the last start, in the first minute that has all jobs.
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

fn children(pid: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let lists: Vec<_> =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists.join(" ").split_whitespace().filter_map(|word| word.parse().ok()).collect()
}
