//! Counts locks a second, for each build of GMS and for etcd.
//!
//! All systems run at once, each on hosts of its own, and those that are not measured are idle. In each repeat,
//! every system takes the same load in turn. So a ratio compares figures of the same few seconds, and a machine
//! whose speed drifts does not bend it.

use std::path::PathBuf;

use super::servers::{Servers, System};
use super::{Bench, cell, heading};
use crate::harness::rivals::HOSTS;
use crate::harness::{Failure, PYTHON, WORKERS, print};

/// What takes the locks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display)]
pub(super) enum Lockers {
    Python,
    Go,
    /// `gms lock` or `etcdctl lock`, one run after another.
    #[strum(to_string = "command")]
    Command,
}

/// Which locks the clients take.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Names {
    /// Each client has one of its own.
    Own,
    /// Each takes a new one every time.
    New,
    /// All want the same.
    Shared,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) lockers: Lockers,
    pub(super) clients: usize,
    pub(super) names: Names,
}

/// The result of one load on one system.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) per_second: f64,
    /// Processor time of all servers for each lock.
    pub(super) cpu_ms: f64,
    /// The locks of the client that got the fewest, over the mean. It is 0 if one starved.
    least_share: f64,
}

/// What the lockers print.
#[derive(serde::Deserialize)]
struct Count {
    per_second: f64,
    /// Includes the locks that warmed the clients up.
    total: f64,
    least_share: f64,
}

impl Lockers {
    /// The numbers of clients, and their locks.
    const fn cases(self) -> &'static [(usize, Names)] {
        match self {
            Self::Go => &[(1, Names::Own), (12, Names::Own), (12, Names::New), (12, Names::Shared)],
            // etcd's client for Python has no queue of waiters.
            Self::Python => &[(1, Names::Own), (12, Names::Own)],
            Self::Command => &[(1, Names::Own)],
        }
    }
}

pub(super) fn measure(bench: &Bench<'_>) -> Result<(), Failure> {
    let start = |build: &PathBuf| Ok((build.display().to_string(), Servers::of_build(bench, build, HOSTS)?));
    let builds: Vec<(String, Servers)> = bench.builds.iter().map(start).collect::<Result<_, Failure>>()?;
    let etcd = Servers::etcd(bench)?;
    let figures = ["locks a second", "over etcd's", "servers' CPU ms per lock", "least share"];
    heading(&[["client", "clients", "locks", "system"], figures].concat())?;
    for &(lockers, knows_etcd) in &bench.lockers {
        let mut systems: Vec<_> = builds.iter().map(|(title, servers)| (title.as_str(), servers)).collect();
        systems.extend(etcd.iter().filter(|_| knows_etcd).map(|servers| ("etcd", servers)));
        for &(clients, names) in lockers.cases() {
            compare(bench, Load { lockers, clients, names }, &systems)?;
        }
    }
    Ok(())
}

/// Prints a row for each of the `systems`.
fn compare(bench: &Bench<'_>, load: Load, systems: &[(&str, &Servers)]) -> Result<(), Failure> {
    let mut samples = vec![Vec::new(); systems.len()];
    for place in bench.places() {
        for ((_, servers), samples) in systems.iter().zip(&mut samples) {
            samples.push(load.apply(bench, servers, place)?);
        }
    }
    let etcd = systems.iter().position(|(_, servers)| servers.system == System::Etcd);
    let of_etcd = etcd.map_or(&[][..], |index| &samples[index][..]);
    let Load { lockers, clients, names } = load;
    for ((title, _), own) in systems.iter().zip(&samples) {
        let all = |figure: fn(&Sample) -> f64| own.iter().map(figure).collect::<Vec<_>>();
        let ratios: Vec<_> =
            own.iter().zip(of_etcd).map(|(own, its)| own.per_second / its.per_second).collect();
        let cells = [
            cell(&all(|it| it.per_second), 0),
            cell(&ratios, 2),
            cell(&all(|it| it.cpu_ms), 2),
            cell(&all(|it| it.least_share), 2),
        ];
        print(&format!("| {lockers} | {clients} | {names} | {title} | {} |\n", cells.join(" | ")))?;
    }
    Ok(())
}

impl Load {
    /// Runs the clients on the host at `place`.
    pub(super) fn apply(self, bench: &Bench<'_>, servers: &Servers, place: usize) -> Result<Sample, Failure> {
        bench.interrupt.check()?;
        let Self { lockers, clients, names } = self;
        let (system, at, seconds) = (servers.system, servers.address(place), bench.args.time.as_secs_f64());
        let line = match (lockers, system) {
            (Lockers::Python, _) => format!("{PYTHON} lockers.py {system} {at} {clients} {names} {seconds}"),
            (Lockers::Go, _) => format!("{WORKERS}/lockers-{system} {at} {clients} {names} {seconds}"),
            (Lockers::Command, System::Gms) => {
                format!("{PYTHON} repeat.py {seconds} ./gms lock --at {at} x true")
            }
            (Lockers::Command, System::Etcd) => {
                format!("{PYTHON} repeat.py {seconds} etcdctl --endpoints {at} lock x true")
            }
        };
        let before = servers.cpu()?;
        let said = servers.cluster.run(place, &line)?;
        let cpu_ms = servers.cpu()?.saturating_sub(before) as f64 / 1e6;
        let Count { per_second, total, least_share } = serde_json::from_str(&said)
            .map_err(|error| Failure::fault(format!("{line} printed {said:?}: {error}")))?;
        Ok(Sample { per_second, cpu_ms: cpu_ms / total, least_share })
    }
}
