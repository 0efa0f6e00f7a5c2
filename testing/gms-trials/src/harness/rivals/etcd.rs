//! Runs a job on one host at a time with etcd, for comparison with GMS.
//!
//! Each host has an etcd server and an `etcdctl lock`, which runs the program while it holds the
//! lock. A *place* is a host's index. `pick` chooses between the default and the shortest timeout.

use std::process::Command;

use serde_json::Value;

use super::{HOSTS, Leader, Recipe, Settings, version_of};
use crate::harness::{Cluster, Failure, Running};

const ASK: &str = "etcdctl --dial-timeout=500ms --command-timeout=500ms --write-out=json";

pub(super) struct Etcd(pub(super) Settings);

impl Etcd {
    /// A lease is a whole number of seconds.
    fn lease_s(&self) -> u32 {
        self.0.pick(10, 1)
    }

    fn election_ms(&self) -> u32 {
        self.0.pick(1000, 100)
    }
}

impl Recipe for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn version(&self) -> Result<String, &'static str> {
        version_of(Command::new("etcdctl").arg("version"))
            .and_then(|_| version_of(Command::new("etcd").arg("--version")))
            .ok_or("etcd-server and etcd-client")
    }

    fn timeouts(&self) -> String {
        format!("lease {} s, election timeout {} ms", self.lease_s(), self.election_ms())
    }

    fn start_servers(&self, cluster: &Cluster) -> Result<Vec<Running>, Failure> {
        let all: Vec<_> =
            (0..HOSTS).map(|place| format!("s{place}=http://{}:2380", cluster.ip(place))).collect();
        let (all, election, heartbeat) = (all.join(","), self.election_ms(), self.election_ms() / 10);
        let start = |place| {
            let ip = cluster.ip(place);
            let line = format!(
                "etcd --name=s{place} --initial-cluster={all} \
                 --listen-peer-urls=http://{ip}:2380 --initial-advertise-peer-urls=http://{ip}:2380 \
                 --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://{ip}:2379 \
                 --election-timeout={election} --heartbeat-interval={heartbeat}"
            );
            cluster.start(place, "server", &line)
        };
        (0..HOSTS).map(start).collect()
    }

    fn start_client(&self, cluster: &Cluster, place: usize, program: &str) -> Result<Running, Failure> {
        // The client uses only its own host's server, so it never waits for another host's frozen
        // one.
        cluster.start(place, "client", &format!("etcdctl lock --ttl={} job -- {program}", self.lease_s()))
    }

    fn ready(&self, cluster: &Cluster) -> Option<Leader> {
        queue(cluster).filter(|clients| *clients == HOSTS)?;
        let all: Vec<_> = (0..HOSTS).map(|place| format!("{}:2379", cluster.ip(place))).collect();
        let servers = ask(cluster, &format!("--endpoints={} endpoint status", all.join(",")))?;
        let status = |place: usize| &servers[place]["Status"];
        let leads = |place: &usize| {
            (0..HOSTS).all(|other| status(other)["leader"] == status(*place)["header"]["member_id"])
        };
        (0..HOSTS).find(leads).map(Leader::At)
    }

    /// etcd can drop leases when a frozen leader wakes, and `etcdctl` keeps running without its
    /// lease.
    fn has_dropped_client(&self, cluster: &Cluster) -> bool {
        queue(cluster).is_some_and(|clients| clients < HOSTS)
    }
}

/// How many clients hold the lock or wait for it.
fn queue(cluster: &Cluster) -> Option<usize> {
    Some(ask(cluster, "get --prefix job/")?["kvs"].as_array().map_or_default(Vec::len))
}

fn ask(cluster: &Cluster, what: &str) -> Option<Value> {
    cluster.run(0, &format!("{ASK} {what}")).ok()?.parse().ok()
}
