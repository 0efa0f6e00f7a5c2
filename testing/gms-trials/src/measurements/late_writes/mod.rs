//! `gms-bench late-writes`: checks that a job's old owner never writes after the next has started.
//!
//! A *supervisor*, such as `gms lead` or `etcdctl lock`, runs a program while its host owns the
//! job. Each round freezes both, or kills the supervisor, and waits for another host to take over.
//! The program has 20 children that write nonstop to a shared file. No fencing token protects that
//! file, so only killing them in time prevents a late write.
//!
//! A round mostly waits for a timeout, so the systems run concurrently, each in one or more
//! clusters.

mod judge;
mod rounds;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::ValueEnum as _;
use gms_lab::Lab;

use crate::harness::args::{check_timeout, duration, program};
use crate::harness::cgroup::{Cgroup, Version};
use crate::harness::rivals::{Gms, Holder, Recipe, Rival, Settings};
use crate::harness::{Failure, Interrupt, gms_or_default, print, tell};
use rounds::Rounds;

/// A raised priority. The timeouts are so short that other load could otherwise make leases expire.
const NICENESS: i32 = -10;

pub(crate) const EXAMPLES: &str = "Examples:
  gms-bench late-writes
  gms-bench late-writes --rounds 20 --ways stop,kill --holders lead --baseline old/gms
  gms-bench late-writes --setsid 5 --unprivileged --no-etcd

Needs root. Ends with 1 if a write under GMS came after the next owner's first. The baseline, etcd
and cgroup-v1 are only reported.";

/// `gms-bench late-writes`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LateWritesArgs {
    /// Faults to inject into the owner, separated by commas. Default: all
    #[arg(long, value_delimiter = ',', value_enum)]
    ways: Vec<Way>,
    /// The commands of gms that run the program, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["lead", "lead-at", "lock"])]
    holders: Vec<Holder>,
    /// Number of rounds for each fault and system
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Clusters of each system that share the rounds. More are faster while the processors keep up
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    clusters: u8,
    /// How many of the 20 children leave the program's process group and session
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=20))]
    setsid: u8,
    /// Run gms and its program as the user nobody, who may not make cgroups
    #[arg(long)]
    unprivileged: bool,
    /// Member timeout of GMS
    #[arg(long, default_value = "500ms", value_parser = duration)]
    member_timeout: Duration,
    /// The build of gms to judge. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms. Its late writes are reported, but don't fail the run
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// Leave `etcdctl lock` out
    #[arg(long)]
    no_etcd: bool,
}

/// What happens to the owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
enum Way {
    /// SIGSTOP of the program and its supervisors, until another host takes over
    Stop,
    /// The same with the freezer of cgroup v2
    CgroupV2,
    /// SIGKILL of each subset of the processes of gms in turn, in a random order
    Kill,
    /// The freezer of cgroup v1, under which a killed process does not end
    CgroupV1,
}

impl Way {
    const fn freezer(self) -> Option<Version> {
        match self {
            Self::CgroupV1 => Some(Version::One),
            Self::CgroupV2 => Some(Version::Two),
            Self::Stop | Self::Kill => None,
        }
    }
}

/// One system under test, with its remaining rounds and its results so far.
struct Entry {
    name: String,
    /// The build and its command. Without one, this is etcd.
    gms: Option<(PathBuf, Holder)>,
    is_under_test: bool,
    rounds: Mutex<Vec<(Way, usize)>>,
    /// How many writes were late in each round.
    late: Mutex<BTreeMap<Way, Vec<u64>>>,
}

impl Entry {
    fn build(&self) -> Option<&Path> {
        self.gms.as_ref().map(|(build, _)| build.as_path())
    }

    fn recipe(&self, args: &LateWritesArgs) -> Box<dyn Recipe> {
        let Some((build, holder)) = &self.gms else { return Rival::Etcd.recipe(Settings::Tight) };
        let mut gms = Gms::new("GMS", build, Settings::Default, *holder);
        gms.flags = format!("--member-timeout {}ms", args.member_timeout.as_millis());
        gms.is_unprivileged = args.unprivileged;
        Box::new(gms)
    }

    fn is_judged(&self, way: Way) -> bool {
        self.is_under_test && way != Way::CgroupV1
    }

    /// Plays rounds in a cluster of its own, until none is left.
    fn play(
        &self,
        versions: &[Version],
        args: &LateWritesArgs,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let mut cluster = Rounds::start(self, versions, args, interrupt)?;
        let next = || self.rounds.lock().unwrap_or_else(PoisonError::into_inner).pop();
        while let Some((way, number)) = next() {
            let late = cluster.play(way, number)?;
            let mut results = self.late.lock().unwrap_or_else(PoisonError::into_inner);
            let rounds = results.entry(way).or_default();
            rounds.push(late);
            if rounds.len().is_multiple_of(50) {
                tell(&format!("{}, {way}: {} rounds", self.name, rounds.len()));
            }
        }
        Ok(())
    }
}

pub(crate) fn command(args: &LateWritesArgs) -> Result<(), Failure> {
    check_timeout(args.member_timeout)?;
    if let Some(why) = Lab::obstacle() {
        return Err(Failure::Usage(format!("late-writes can't run here: {why}")));
    }
    // Threads and processes inherit the priority. If it is refused, more rounds have to be retried.
    let _ = rustix::process::setpriority_process(None, NICENESS);
    let (ways, versions) = possible_ways(args)?;
    let (entries, interrupt) = (entries(args, &ways)?, Interrupt::on_signals()?);
    let ran = std::thread::scope(|scope| {
        let clusters = entries.iter().flat_map(|entry| (0..args.clusters).map(move |_| entry));
        let threads: Vec<_> =
            clusters.map(|entry| scope.spawn(|| entry.play(&versions, args, &interrupt))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("a round does not panic"))
    });
    // What was measured up to a failure is worth keeping.
    let (text, is_clean) = report(&entries, args);
    print(&text)?;
    ran?;
    if is_clean { Ok(()) } else { Err(Failure::fault("a write under GMS came after the next owner's first")) }
}

/// The ways that this machine allows, and the freezers that they need.
fn possible_ways(args: &LateWritesArgs) -> Result<(Vec<Way>, Vec<Version>), Failure> {
    let (mut ways, mut versions) = (Vec::new(), Vec::new());
    for way in Way::value_variants().iter().filter(|way| args.ways.is_empty() || args.ways.contains(way)) {
        match way.freezer().map(Cgroup::freezer).transpose() {
            Ok(probe) => {
                ways.push(*way);
                versions.extend(probe.map(|freezer| freezer.version));
            }
            Err(why) if args.ways.is_empty() => tell(&format!("left out: {way}: {why}")),
            Err(why) => return Err(Failure::Usage(format!("{way} can't run here ({why}): leave it out"))),
        }
    }
    Ok((ways, versions))
}

fn entries(args: &LateWritesArgs, ways: &[Way]) -> Result<Vec<Entry>, Failure> {
    let entry = |name, gms: Option<_>, is_under_test| {
        let numbers = (0..usize::from(args.rounds)).rev();
        let rounds = numbers.flat_map(|number| ways.iter().map(move |way| (*way, number)));
        // Skip kills for etcd: `etcdctl` is one process, and `takeover --peers` already shows that
        // its program outlives it.
        let rounds = rounds.filter(|(way, _)| gms.is_some() || *way != Way::Kill).collect();
        Entry { name, gms, is_under_test, rounds: Mutex::new(rounds), late: Mutex::default() }
    };
    let builds = [(Some(gms_or_default(args.gms.clone())?), ""), (args.baseline.clone(), ", baseline")];
    let mut entries = Vec::new();
    for (build, note) in builds.into_iter().filter_map(|(build, note)| Some((build?, note))) {
        for holder in &args.holders {
            entries.push(entry(format!("`{holder}`{note}"), Some((build.clone(), *holder)), note.is_empty()));
        }
    }
    if !args.no_etcd {
        match Rival::Etcd.recipe(Settings::Tight).version() {
            Ok(version) => entries.push(entry(format!("`etcdctl lock` {version}"), None, false)),
            Err(packages) => tell(&format!("left out: etcd: install {packages}")),
        }
    }
    Ok(entries)
}

/// The table, and whether no judged write was late.
fn report(entries: &[Entry], args: &LateWritesArgs) -> (String, bool) {
    let user = if args.unprivileged { "nobody" } else { "root" };
    let mut text = format!(
        "{} children write, {} of them in sessions of their own. gms runs as {user}, with a member timeout of {:?}.\n\n\
         | system | way | rounds | rounds with a late write | late writes | judged |\n\
         | --- | --- | --- | --- | --- | --- |\n",
        judge::CHILDREN,
        args.setsid,
        args.member_timeout
    );
    let mut is_clean = true;
    for entry in entries {
        for (way, rounds) in entry.late.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let (bad, writes) = (rounds.iter().filter(|late| **late > 0).count(), rounds.iter().sum::<u64>());
            is_clean &= bad == 0 || !entry.is_judged(*way);
            let judged = if entry.is_judged(*way) { "yes" } else { "no" };
            text += &format!("| {} | {way} | {} | {bad} | {writes} | {judged} |\n", entry.name, rounds.len());
        }
    }
    (text + "\nThe benchmark kills a program as soon as it sees a late write.\n", is_clean)
}
