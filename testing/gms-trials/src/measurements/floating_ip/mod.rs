//! `gms-bench floating-ip`: compares GMS and keepalived at moving an IP address between web
//! servers.
//!
//! Two hosts run nginx, and a *keeper* (GMS or keepalived) assigns the address to a healthy one.
//! The benchmark stops nginx on the preferred host and starts it again. A client polls the address,
//! and its longest gap between answers is the outage of each move.
//!
//! Finally the preferred host is cut off, to see whether both hosts then hold the address. Under
//! GMS that is an error.

pub(crate) mod probe;
mod setup;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use gms_lab::Lab;

use crate::harness::args::program;
use crate::harness::rivals::{HOSTS, hosts};
use crate::harness::{
    BENCH, Cluster, Failure, Interrupt, Service, Spread, gms_or_default, nanos, now, print, tell,
};
use setup::{ADDRESS, BACKUP, INTERVAL, Keeper, PREFERRED};

const KEEPERS: [Keeper; 4] = [
    Keeper::Gms { waits: true },
    Keeper::Gms { waits: false },
    Keeper::Keepalived([150, 100]),
    Keeper::Keepalived([254, 253]),
];
const TICK: Duration = Duration::from_millis(1);

/// `gms-bench floating-ip`
#[derive(Debug, clap::Args)]
pub(crate) struct FloatingIpArgs {
    /// How often nginx stops and recovers
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
}

pub(crate) fn command(args: &FloatingIpArgs) -> Result<(), Failure> {
    let is_missing = |tool: &&str| Command::new(tool).arg("-h").output().is_err();
    let missing = ["nginx", "keepalived", "curl", "arping"].into_iter().find(is_missing);
    if let Some(why) = Lab::obstacle().or_else(|| missing.map(|tool| format!("install {tool}"))) {
        return Err(Failure::Usage(format!("floating-ip can't run here: {why}")));
    }
    let interrupt = Interrupt::on_signals()?;
    let gms = gms_or_default(args.gms.clone())?;
    let start = |keeper| Pair::start(keeper, hosts(Some(&gms), &interrupt)?);
    let mut pairs = KEEPERS.into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
    let mut outages: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for repeat in 1..=args.repeats {
        for pair in &mut pairs {
            let [away, back] = pair.stop_and_recover()?;
            tell(&format!("{repeat:>3}  {}: {away:.0} ms, and {back:.0} ms on the way back", pair.keeper));
            outages.entry(pair.keeper).or_default().push([away, back]);
        }
    }
    print("| system | nginx stops | it recovers | hosts with the address in a partition |\n")?;
    print("| --- | --- | --- | --- |\n")?;
    pairs.iter_mut().try_for_each(|pair| {
        let [away, back] = [0, 1].map(|way| {
            let spread = Spread::of(outages[&pair.keeper].iter().map(|both| both[way]));
            let Spread { min, median, max, .. } = spread.expect("there is at least one repeat");
            format!("{median:.0} ms ({min:.0} to {max:.0})")
        });
        let holders = pair.holders_in_partition()?;
        print(&format!("| {} | {away} | {back} | {holders} |\n", pair.keeper))?;
        if matches!(pair.keeper, Keeper::Gms { .. }) && holders > 1 {
            return Err(Failure::fault("two hosts had the address under GMS"));
        }
        Ok(())
    })
}

/// Two hosts with nginx, and the system that keeps the address on one of them.
struct Pair {
    keeper: Keeper,
    // Dropped in this order: processes before their network.
    preferred_nginx: Service,
    _others: Vec<Service>,
    cluster: Cluster,
}

impl Pair {
    fn start(keeper: Keeper, cluster: Cluster) -> Result<Self, Failure> {
        let preferred_nginx = setup::nginx(&cluster, PREFERRED)?;
        let mut others = vec![setup::nginx(&cluster, BACKUP)?];
        others.extend(keeper.start(&cluster)?);
        Ok(Self { keeper, preferred_nginx, _others: others, cluster })
    }

    /// Stops and restarts the preferred nginx. Returns the client's two outages in milliseconds.
    fn stop_and_recover(&mut self) -> Result<[f64; 2], Failure> {
        let _client = self.cluster.start(HOSTS, "probe", &format!("./{BENCH} probe {ADDRESS}:80"))?;
        self.outage_until(PREFERRED, now())?;
        // Stop halfway between two health checks, which is the average case. The noise of a random
        // moment would hide the difference between the systems.
        let checks = |cluster: &Cluster| cluster.text_of(&setup::check_log(PREFERRED)).len();
        let before = checks(&self.cluster);
        self.until("no health check", |cluster| Ok(checks(cluster) > before))?;
        std::thread::sleep(INTERVAL / 2);
        let stopped = now();
        self.preferred_nginx = Service::default();
        let away = self.outage_until(BACKUP, stopped)?;
        let started = now();
        self.preferred_nginx = setup::nginx(&self.cluster, PREFERRED)?;
        Ok([away, self.outage_until(PREFERRED, started)?])
    }

    /// Waits until this host has answered for a while. Returns the longest time without an answer.
    fn outage_until(&mut self, place: usize, since: u64) -> Result<f64, Failure> {
        let (mut last, mut longest, mut steady_since) = (since, 0, None);
        self.until("the address did not move", |cluster| {
            cluster.folder.read_lines(|line| {
                if let Some((at, from)) = probe::parse(line).filter(|(at, _)| *at > since) {
                    (longest, last) = (longest.max(at - last), at);
                    steady_since = steady_since.or(Some(at)).filter(|_| from == place);
                }
            })?;
            Ok(steady_since.is_some_and(|first| last > first + nanos(INTERVAL / 4)))
        })?;
        Ok(longest as f64 / 1e6)
    }

    /// Cuts the holder off, and counts the holders once the other host has the address.
    fn holders_in_partition(&mut self) -> Result<usize, Failure> {
        let holds = |cluster: &Cluster, place| Ok(cluster.run(place, "ip address")?.contains(ADDRESS));
        self.cluster.net.lab()?.lose_hosts(&[PREFERRED + 1])?;
        self.until("the address did not move", |cluster| holds(cluster, BACKUP))?;
        Ok(1 + usize::from(holds(&self.cluster, PREFERRED)?))
    }

    fn until(
        &mut self,
        complaint: &str,
        mut is_done: impl FnMut(&mut Cluster) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let complaint = format!("{}: {complaint}", self.keeper);
        self.cluster.wait_for(&complaint, TICK, |cluster| Ok(is_done(cluster)?.then_some(())))
    }
}
