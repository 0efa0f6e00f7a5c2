//! Measures how long a job has no owner after the client that holds it is killed.
//!
//! In each round, one client holds the job and a second waits for it on the next host. The holder
//! gets SIGKILL, and the time runs until the second client's first line in a shared file. One
//! variant kills the holder's server instead: the GMS member through which it holds the job.
//!
//! The clients are GMS's libraries, `gms lead --at` and `etcdctl lock`. The last two run a program
//! while they hold the job. A *place* is a host's index, and a *turn* is one owner's time with the
//! job.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use super::servers::Servers;
use super::{Bench, cell, heading, ratio};
use crate::harness::rivals::HOSTS;
use crate::harness::{
    Cluster, Failure, Language, PYTHON, Process, Service, Write, now, phase, plain_program, print,
};

/// The process that is killed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display)]
enum Client {
    #[strum(to_string = "GMS, Python")]
    Python,
    #[strum(to_string = "GMS, {0:?}")]
    Other(Language),
    #[strum(to_string = "`gms lead --at`")]
    Lead,
    #[strum(to_string = "the member of `gms lead --at`")]
    LeadsMember,
    #[strum(to_string = "`etcdctl lock`")]
    Etcdctl,
}

pub(super) fn measure(bench: &Bench<'_>) -> Result<(), Failure> {
    let (mut etcd, mut gms) = (Servers::etcd(bench)?, Servers::gms(bench, HOSTS)?);
    heading(&["killed client", "rounds", "takeover, ms", "etcd / this"])?;
    let others = bench.workers.languages.iter().copied().map(Client::Other);
    let ours = [Client::Python].into_iter().chain(others).chain([Client::Lead]);
    let (mut ours, mut etcdctl): (Vec<_>, _) =
        (ours.map(|client| (client, Vec::new())).collect(), Vec::new());
    let repeats = bench.places().count();
    for (repeat, place) in bench.places().enumerate() {
        // GMS's rounds are much shorter than etcd's, so run one on every host.
        for place in 0..HOSTS {
            for (client, ms) in &mut ours {
                ms.push(client.round(&mut gms, place, phase::of(repeat * HOSTS + place, repeats * HOSTS))?);
            }
        }
        if let Some(etcd) = &mut etcd {
            etcdctl.push(Client::Etcdctl.round(etcd, place, phase::of(repeat, repeats))?);
        }
    }
    // Each of these rounds kills one of the three voters, so it needs a new cluster.
    let lose_member = |(repeat, place)| {
        Client::LeadsMember.round(&mut Servers::gms(bench, HOSTS)?, place, phase::of(repeat, repeats))
    };
    ours.push((Client::LeadsMember, bench.places().enumerate().map(lose_member).collect::<Result<_, _>>()?));
    for (client, ms) in ours.iter().map(|(client, ms)| (*client, ms)).chain([(Client::Etcdctl, &etcdctl)]) {
        print(&format!("| {client} | {} | {} | {} |\n", ms.len(), cell(ms, 1), ratio(&etcdctl, ms)))?;
    }
    Ok(())
}

impl Client {
    /// Kills the holder at `place`. Returns the milliseconds until the next host writes its first
    /// line.
    fn round(self, servers: &mut Servers, place: usize, phase: f64) -> Result<f64, Failure> {
        // Use a new job name, so that this round does not wait for the previous round's leases.
        let (began, next) = (now(), (place + 1) % HOSTS);
        let (job, at) = (format!("job-{began}"), servers.address(place));
        let holder = self.start(servers, place, &job)?;
        servers.until("the first client got no turn", |cluster| first_line(cluster, place, began))?;
        let _waiter = self.start(servers, next, &job)?;
        servers.until("the second client did not queue", |cluster| {
            self.queue(cluster, &at, &job).filter(|all| *all == 2)
        })?;
        // etcd's 10 s lease is renewed every 3.3 s. Kill at this `phase` of that cycle, because
        // the rest of the lease decides the takeover time.
        let pause_ms = if self == Self::Etcdctl { 3333.0 * phase } else { 100.0 + 200.0 * phase };
        std::thread::sleep(Duration::from_millis(pause_ms as u64));
        let tree = holder.main().map_or_default(Process::tree);
        let killed = now();
        if self == Self::LeadsMember {
            servers.kill(place);
        } else {
            tree.iter().take(1).for_each(|client| _ = client.signal(Signal::KILL));
        }
        let first = servers.until("nobody took over", |cluster| first_line(cluster, next, began));
        // etcdctl leaves its program running.
        tree.iter().for_each(|process| _ = process.signal(Signal::KILL));
        let time = first?
            .checked_sub(killed)
            .ok_or_else(|| Failure::fault("the second client worked before the kill"))?;
        Ok(time as f64 / 1e6)
    }

    fn start(self, servers: &Servers, place: usize, job: &str) -> Result<Service, Failure> {
        let (at, program) = (servers.address(place), plain_program(place));
        let line = match self {
            Self::Python => format!("GMS_AT={at} GMS_ROLE={job} {PYTHON} worker.py blocking role {place}"),
            Self::Other(language) => format!("GMS_AT={at} GMS_ROLE={job} {} role {place}", language.worker()),
            Self::Lead | Self::LeadsMember => format!("./gms lead {job} --at {at} -- {program}"),
            Self::Etcdctl => format!("etcdctl lock {job} -- {program}"),
        };
        servers.cluster.start(place, "client", &line).map(Service::new)
    }

    /// How many hosts hold the job or wait for it.
    fn queue(self, cluster: &Cluster, at: &str, job: &str) -> Option<usize> {
        let ask = |line: String| cluster.run(0, &line).ok()?.parse::<Value>().ok();
        if self == Self::Etcdctl {
            let keys = ask(format!("etcdctl --write-out=json get --prefix {job}/"))?;
            return keys["kvs"].as_array().map(Vec::len);
        }
        let roles = ask(format!("./gms roles --json --at {at}"))?;
        let role = roles["roles"].as_array()?.iter().find(|role| role["role"] == job)?;
        role["candidates"].as_array().map(Vec::len)
    }
}

/// The time of the first unread line that a host began after `since`.
fn first_line(cluster: &mut Cluster, place: usize, since: u64) -> Option<u64> {
    let mut writes = Vec::new();
    cluster.folder.read_lines(|line| writes.extend(Write::parse(line))).ok()?;
    writes.iter().find(|write| write.place == place && write.at > since).map(|write| write.at)
}
