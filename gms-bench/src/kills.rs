//! `gms-bench kills`: how soon all survivors know of one kill, and of several at once, in two builds of `gms`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::args::program;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::job::{Folder, name};
use crate::line::now;
use crate::net::Net;
use crate::stats::Spread;
use crate::tethered::Running;
use crate::{myself, print, tell};

const MEMBERS: usize = 10;
const SEEDS: usize = 3;
const VICTIMS: [usize; 2] = [1, 3];
/// A heartbeat interval. The kill falls anywhere in the second one after the cluster has formed.
const REST: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(60);

/// `gms-bench kills`
#[derive(Debug, clap::Args)]
pub(crate) struct KillsArgs {
    /// How often each is measured
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// The build of gms to measure. Default: the one inside this program
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms; the two are measured in interleaved pairs
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
}

pub(crate) fn command(args: &KillsArgs) -> Result<(), Failure> {
    let interrupt = Interrupt::on_signals()?;
    let mut builds = vec![("this build", args.gms.clone().map_or_else(myself, Ok)?)];
    builds.extend(args.baseline.clone().map(|old| ("baseline", old)));
    let mut chance = fastrand::Rng::with_seed(now());
    let mut times: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for repeat in 1..=args.repeats {
        for count in VICTIMS {
            // Only one of the seeds can be drawn, because the cluster needs the other two.
            let seed = chance.usize(..SEEDS);
            let victims = chance.choose_multiple((SEEDS..MEMBERS).chain([seed]), count);
            let rest = REST.mul_f64(1.0 + chance.f64());
            for (name, build) in &builds {
                let ms = Cluster::start(build, interrupt.clone())?.kill(&victims, rest)?;
                tell(&format!("{repeat:>3}  {count} killed  {name:<10}  {ms:.2} ms"));
                times.entry((count, *name)).or_default().push(ms);
            }
        }
        builds.reverse();
    }
    print("| killed | build | runs | median | largest |\n| --- | --- | --- | --- | --- |\n")?;
    times.into_iter().try_for_each(|((killed, name), times)| {
        let Spread { count, median, max, .. } = Spread::of(times).expect("each entry has a time");
        print(&format!("| {killed} of {MEMBERS} | {name} | {count} | {median:.2} ms | {max:.2} ms |\n"))
    })
}

/// Members with a key on loopback. They write their events to files, so no reader takes the processor from them.
struct Cluster {
    members: Vec<Running>,
    folder: Folder,
    interrupt: Interrupt,
}

impl Cluster {
    fn start(build: &Path, interrupt: Interrupt) -> Result<Self, Failure> {
        let folder = Folder::new(&std::env::temp_dir(), &myself()?, build).map_err(failed)?;
        let gms = |line: &str| vec!["sh".into(), "-c".into(), format!("exec ./gms {line}").into()];
        folder.run(gms("keygen --out gms.key"), &[]).map_err(failed)?;
        let net = Net::new(MEMBERS, false)?;
        let join = (0..SEEDS).map(|seed| net.address(seed).to_string()).collect::<Vec<_>>().join(",");
        let start = |place| {
            let (name, bind) = (name(place), net.address(place));
            let flags = format!("--key gms.key --name {name} --bind {bind} --join {join}");
            folder.spawn(gms(&format!("run --json --http off {flags} >{name}")), &name)
        };
        Ok(Self { members: (0..MEMBERS).map(start).collect::<Result<_, _>>()?, folder, interrupt })
    }

    /// Returns the milliseconds from the kill until the last survivor has a view without the victims.
    fn kill(mut self, victims: &[usize], rest: Duration) -> Result<f64, Failure> {
        self.until_all_but(&[], SystemTime::UNIX_EPOCH)?;
        std::thread::sleep(rest);
        #[allow(clippy::disallowed_methods, reason = "events carry the time of the wall clock")]
        let begun = SystemTime::now();
        victims.iter().try_for_each(|place| self.members[*place].0.kill()).map_err(failed)?;
        Ok(self.until_all_but(victims, begun)?.as_secs_f64() * 1e3)
    }

    /// Waits until all others have a view of themselves alone. Returns how long after `since` that was.
    fn until_all_but(&mut self, victims: &[usize], since: SystemTime) -> Result<Duration, Failure> {
        let (size, deadline) = (MEMBERS - victims.len(), now() + nanos(PATIENCE));
        while now() < deadline {
            std::thread::sleep(TICK);
            self.interrupt.check()?;
            let mut survivors = (0..MEMBERS).filter(|place| !victims.contains(place));
            let later = |last: Duration, place| Some(last.max(self.first_view(place, size, since)?));
            if let Some(last) = survivors.try_fold(Duration::ZERO, later) {
                return Ok(last);
            }
        }
        self.folder.keep();
        let logs = self.folder.path().display();
        Err(failed(format!("no view of {size} in {PATIENCE:?}: see the logs in {logs}")))
    }

    fn first_view(&self, place: usize, size: usize, since: SystemTime) -> Option<Duration> {
        let events = std::fs::read_to_string(self.folder.path().join(name(place))).ok()?;
        events.lines().find_map(|line| {
            let event: Value = line.parse().ok()?;
            event["members"].as_array().filter(|members| members.len() == size)?;
            humantime::parse_rfc3339(event["at"].as_str()?).ok()?.duration_since(since).ok()
        })
    }
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("the members can't be run: {error}"))
}
