//! `gms-bench flood`: checks that junk traffic can't hide a member's death or harm a healthy
//! member.
//!
//! Five members with a cluster key run on loopback. One is flooded with random datagrams and silent
//! connections, and meanwhile another is killed. The survivors must remove only the dead one, and
//! in time. Afterwards they must become *calm* again: all are ready, and none suspects another.

mod attack;

use std::path::PathBuf;
use std::time::Duration;

use gms_api::client::{Blocking, Client};
use gms_core::clock;
use rustix::process::Signal;
use serde_json::Value;

use crate::harness::args::{check_timeout, duration, program};
use crate::harness::{Cluster, Failure, Interrupt, Setup, Used, name, nanos, now, print, tell};
use attack::Attack;

/// The number of members.
const SIZE: usize = 5;
/// The indexes of the flooded member and of the killed one.
const ATTACKED: usize = 1;
const KILLED: usize = 3;
/// How many bytes the flooded member's memory may grow by.
const GROWTH_MAX: u64 = 32 << 20;
/// How often members are polled.
const TICK: Duration = Duration::from_millis(50);
/// The timeout for a request, and for the cluster to become calm.
const PATIENCE: Duration = Duration::from_mins(2);

pub(crate) const EXAMPLES: &str = "Examples:
  gms-bench flood
  gms-bench flood --rate 50000 --member-timeout 1s

Five members with a key run on loopback. One is flooded, and another one is killed. Ends with 1 if
that takes longer than 1.5 member timeouts to notice, if anybody else leaves, if the flooded member
takes more than 32 MiB, or if the cluster needs more than a member timeout to recover.";

/// `gms-bench flood`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FloodArgs {
    /// Random datagrams sent in a second
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    rate: u32,
    /// Number of silent connections to hold open
    #[arg(long, default_value_t = 2000)]
    connections: usize,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    member_timeout: Duration,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
}

/// `gms-bench flood`
pub(crate) fn command(args: &FloodArgs) -> Result<(), Failure> {
    check_timeout(args.member_timeout)?;
    let t = args.member_timeout;
    let flags = |cluster: &Cluster, place| format!("--key=gms.key --log=warn --http={}", cluster.http(place));
    let mut cluster = Cluster::of_members(
        Setup::on_loopback(args.gms.clone(), SIZE, t)?,
        SIZE,
        flags,
        Interrupt::on_signals()?,
    )?;
    let survivors: Vec<usize> = (0..SIZE).filter(|place| *place != KILLED).collect();
    until_calm(&mut cluster, &(0..SIZE).collect::<Vec<_>>())?;
    let (begun, before) = (clock::wall(), memory(&cluster));
    let mut most = before;
    let mut look = |cluster: &Cluster| most = most.max(memory(cluster));
    let attack = Attack::start(cluster.net.address(ATTACKED), args.rate, args.connections)?;
    tell(&format!("{} is flooded", name(ATTACKED)));
    pass(&mut cluster, t, &mut look)?;
    let killed_at = clock::wall();
    cluster.member(KILLED).iter().for_each(|member| _ = member.signal(Signal::KILL));
    let known = cluster.until_views_without(&[KILLED], killed_at, &mut look)?;
    pass(&mut cluster, t * 2, &mut look)?;
    let rate = attack.rate();
    drop(attack);
    let calm = until_calm(&mut cluster, &survivors)?;
    pass(&mut cluster, t, &mut look)?;
    let grown = most - before;
    print(&format!(
        "| datagrams in a second | all survivors know of the death | memory grew by | calm again after |\n\
         | --- | --- | --- | --- |\n| {rate:.0} | {} ms | {} KiB | {} ms |\n",
        known.as_millis(),
        grown >> 10,
        calm.as_millis()
    ))?;
    for line in metrics(&cluster, ATTACKED).lines().filter(|line| is_about_drops(line)) {
        print(&format!("{line}\n"))?;
    }
    let lost = survivors.iter().find_map(|place| {
        let mut events = cluster.events(*place, begun).into_iter().map(|(_, event)| event);
        Some((name(*place), events.find(loses_somebody)?))
    });
    let complaint = match lost {
        Some((member, event)) => Some(format!("{member} lost a living member: {event}")),
        None if known > t * 3 / 2 => Some("the death was noticed too late".into()),
        None if grown > GROWTH_MAX => Some("the attacked member took too much memory".into()),
        None if calm > t => Some("the cluster took too long to recover".into()),
        None => None,
    };
    complaint.map_or(Ok(()), |complaint| Err(Failure::Fault(complaint)))
}

/// Waits for `time`, and calls `look` at every tick.
fn pass(cluster: &mut Cluster, time: Duration, mut look: impl FnMut(&Cluster)) -> Result<(), Failure> {
    let end = now() + nanos(time);
    while now() < end {
        look(cluster);
        cluster.until(TICK, |_| false)?;
    }
    Ok(())
}

/// Waits until all these members are ready and have no suspects. Returns how long that took.
fn until_calm(cluster: &mut Cluster, places: &[usize]) -> Result<Duration, Failure> {
    let is_calm = |metrics: String| {
        ["gms_ready 1", "gms_suspects 0"].iter().all(|wanted| metrics.lines().any(|line| line == *wanted))
    };
    let begun = now();
    while now() < begun + nanos(PATIENCE) {
        if places.iter().all(|place| is_calm(metrics(cluster, *place))) {
            return Ok(Duration::from_nanos(now() - begun));
        }
        cluster.until(TICK, |_| false)?;
    }
    Err(Failure::fault("the cluster does not come to rest"))
}

/// Returns a member's Prometheus metrics, or an empty string if it does not answer.
fn metrics(cluster: &Cluster, place: usize) -> String {
    let client = Blocking::new(Client::new(&cluster.http(place)).with_timeout(PATIENCE));
    client.ok().and_then(|client| client.ask(Client::metrics).ok()).unwrap_or_default()
}

/// Memory that the attacked member has in use, in bytes.
fn memory(cluster: &Cluster) -> u64 {
    cluster
        .member(ATTACKED)
        .and_then(|member| Used::of(member.pid).ok())
        .map_or_default(|used| used.rss << 10)
}

/// Whether `event` shows that a healthy member was removed or lost its lease.
fn loses_somebody(event: &Value) -> bool {
    let gone = ["crashed", "left", "expelled"].into_iter().filter_map(|how| event[how].as_array());
    let is_wrong = gone.flatten().any(|member| *member != name(KILLED));
    is_wrong || event["event"] == "lease_ended"
}

fn is_about_drops(line: &str) -> bool {
    line.starts_with("gms_transport_dropped_total") && !line.ends_with(" 0")
        || line.starts_with("gms_receive_overflows_total")
}
