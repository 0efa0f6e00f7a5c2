//! Starts the servers that the client benchmarks connect to: GMS members or etcd.
//!
//! Each of three hosts gets one server with default timeouts, and clients use the one on their own
//! host. The constructors return only when all three can serve requests, so startup is never
//! measured. A *place* is the index of a host, from 0.

use std::path::Path;

use serde_json::Value;

use super::Bench;
use crate::harness::rivals::{Gms, HOSTS, Holder, Recipe, Rival, Settings, hosts};
use crate::harness::{Cluster, Failure, Process, Running, SELDOM, Used, name};

#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum System {
    Gms,
    Etcd,
}

/// The running servers of one system. Dropping this kills them.
pub(super) struct Servers {
    // Dropped in this order: processes before their network.
    running: Vec<Running>,
    pub(super) cluster: Cluster,
    pub(super) system: System,
}

impl Servers {
    /// Starts `members` GMS members. The three voters have a host each, and the rest share a
    /// fourth.
    pub(super) fn gms(bench: &Bench<'_>, members: usize) -> Result<Self, Failure> {
        Self::of_build(bench, &bench.builds[0], members)
    }

    /// The same with this build of `gms`.
    pub(super) fn of_build(bench: &Bench<'_>, build: &Path, members: usize) -> Result<Self, Failure> {
        let mut recipe = Gms::new("GMS", build, Settings::Default, Holder::LeadAt);
        (recipe.members, recipe.flags) = (members, "--http off".into());
        let mut servers = Self::start(bench, System::Gms, build, &recipe)?;
        for place in 0..HOSTS {
            let at = servers.address(place);
            servers.until("the members did not get ready", |cluster| {
                let view: Value =
                    cluster.run(place, &format!("./gms view --json --at {at}")).ok()?.parse().ok()?;
                view["members"].as_array().filter(|all| all.len() == members)?;
                // A new cluster grants no locks during its startup grace period, so wait for one.
                cluster.run(place, &format!("./gms lock ready -w 1 --at {at} -- true")).ok()
            })?;
        }
        Ok(servers)
    }

    /// Starts an etcd server on each host. Returns `None` if etcd is not installed.
    pub(super) fn etcd(bench: &Bench<'_>) -> Result<Option<Self>, Failure> {
        if !bench.has_etcd {
            return Ok(None);
        }
        let mut servers =
            Self::start(bench, System::Etcd, &bench.builds[0], &*Rival::Etcd.recipe(Settings::Default))?;
        for place in 0..HOSTS {
            servers.until("etcd did not get ready", |cluster| {
                cluster.run(place, "etcdctl endpoint health").ok()
            })?;
        }
        Ok(Some(servers))
    }

    fn start(bench: &Bench<'_>, system: System, build: &Path, recipe: &dyn Recipe) -> Result<Self, Failure> {
        let cluster = hosts(Some(build), &bench.interrupt)?;
        bench.python.install(&cluster.folder)?;
        bench.workers.install(&cluster.folder)?;
        cluster.write("lockers.py", include_str!("lockers.py"))?;
        cluster.write("repeat.py", include_str!("repeat.py"))?;
        cluster.write("owners.py", include_str!("owners.py"))?;
        cluster.write("idle.py", include_str!("idle.py"))?;
        cluster.write("idler.py", include_str!("idler.py"))?;
        Ok(Self { running: recipe.start_servers(&cluster)?, cluster, system })
    }

    /// Where a client finds the server of its host.
    pub(super) fn address(&self, place: usize) -> String {
        match self.system {
            System::Gms => format!("unix:{}.sock", name(place)),
            System::Etcd => "127.0.0.1:2379".into(),
        }
    }

    pub(super) fn kill(&mut self, place: usize) {
        // Fails only for a process that has ended already.
        drop(self.running[place].0.kill());
    }

    /// Nanoseconds of processor time that all servers have used.
    pub(super) fn cpu(&self) -> Result<u64, Failure> {
        self.running.iter().map(|server| Ok(Used::of(server.0.id())?.cpu)).sum()
    }

    pub(super) fn peak_mib(&self, place: usize) -> Result<f64, Failure> {
        let peak = Process::open(self.running[place].0.id()).and_then(|server| server.status("VmHWM:"));
        let kib = peak.and_then(|text| text.strip_suffix(" kB")?.parse::<f64>().ok());
        kib.map(|kib| kib / 1024.0).ok_or_else(|| Failure::fault("a member has ended"))
    }

    pub(super) fn until<T>(
        &mut self,
        failure: &str,
        mut look: impl FnMut(&mut Cluster) -> Option<T>,
    ) -> Result<T, Failure> {
        self.cluster.wait_for(failure, SELDOM, |cluster| Ok(look(cluster)))
    }
}
