//! `gms-bench kills`: measures how fast a cluster of ten removes one killed member, or three at
//! once.
//!
//! Each sample starts a new cluster and sends SIGKILL to random victims. The time runs until every
//! survivor has a view without them. With `--baseline`, two builds get the same victims and timing,
//! in alternating order.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gms_core::clock;
use rustix::process::Signal;

use crate::harness::args::program;
use crate::harness::{
    Cluster, Failure, Interrupt, Setup, Spread, gms_or_default, now, phase, print, table, tell,
};

const MEMBERS: usize = 10;
/// The number of voting members. They are the first ones.
const SEEDS: usize = 3;
const VICTIMS: [usize; 2] = [1, 3];
/// One heartbeat interval. The kills are spread evenly over the second one after the cluster forms.
const REST: Duration = Duration::from_secs(1);
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);

/// `gms-bench kills`
#[derive(Debug, clap::Args)]
pub(crate) struct KillsArgs {
    /// How often each is measured
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms; the two are measured in interleaved pairs
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
}

pub(crate) fn command(args: &KillsArgs) -> Result<(), Failure> {
    let interrupt = Interrupt::on_signals()?;
    let mut builds = vec![("this build", gms_or_default(args.gms.clone())?)];
    builds.extend(args.baseline.clone().map(|old| ("baseline", old)));
    let mut chance = fastrand::Rng::with_seed(now());
    let mut times: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for repeat in 1..=args.repeats {
        for count in VICTIMS {
            // Kill at most one voter, because the other two are needed for a majority.
            let seed = chance.usize(..SEEDS);
            let victims = chance.choose_multiple((SEEDS..MEMBERS).chain([seed]), count);
            let rest = REST.mul_f64(1.0 + phase::of(usize::from(repeat - 1), args.repeats.into()));
            for (name, build) in &builds {
                let ms = measure(build, &victims, rest, interrupt.clone())?;
                tell(&format!("{repeat:>3}  {count} killed  {name:<10}  {ms:.2} ms"));
                times.entry((count, *name)).or_default().push(ms);
            }
        }
        builds.reverse();
    }
    let rows = times.into_iter().map(|((killed, name), times)| {
        let Spread { count, median, max, .. } = Spread::of(times).expect("each entry has a time");
        [
            format!("{killed} of {MEMBERS}"),
            name.into(),
            count.to_string(),
            format!("{median:.2} ms"),
            format!("{max:.2} ms"),
        ]
    });
    print(&table(&["killed", "build", "runs", "median", "largest"], rows))
}

/// Returns the milliseconds from the kill until the last survivor has a view without the victims.
fn measure(build: &Path, victims: &[usize], rest: Duration, interrupt: Interrupt) -> Result<f64, Failure> {
    let setup = Setup::on_loopback(Some(build.into()), MEMBERS, MEMBER_TIMEOUT)?;
    let mut cluster = Cluster::of_members(setup, SEEDS, |_, _| "--key=gms.key --http=off".into(), interrupt)?;
    std::thread::sleep(rest);
    let processes: Vec<_> = victims.iter().filter_map(|place| cluster.member(*place)).collect();
    let begun = clock::wall();
    processes.iter().for_each(|process| _ = process.signal(Signal::KILL));
    Ok(cluster.until_views_without(victims, begun, |_| {})?.as_secs_f64() * 1e3)
}
