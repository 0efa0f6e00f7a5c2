//! One interface to GMS and to other systems that run a job on one host at a time.
//!
//! Each system has a `Recipe`, which sets it up as its manual says. A *server* decides who owns the
//! job, and a *client* runs the program while it is the owner. With `gms lead` and keepalived, the
//! clients decide among themselves. A *place* is the index of a host, from 0.

mod etcd;
mod gms;
mod keepalived;
mod postgresql;
mod zookeeper;

use std::path::Path;
use std::process::{Command, Stdio};

use gms_core::config::Timing;

pub(crate) use gms::{Gms, Holder};

use crate::harness::{Cluster, Failure, Interrupt, Running, Setup};

/// The number of hosts that compete for the job.
pub(crate) const HOSTS: usize = 3;

/// A namespace for each host, and a spare one at place [`HOSTS`]. Nothing runs yet.
pub(crate) fn hosts(gms: Option<&Path>, interrupt: &Interrupt) -> Result<Cluster, Failure> {
    let setup = Setup::without_gms(HOSTS + 1, Timing::default().member_timeout)?;
    Cluster::new(Setup { gms: gms.map(Into::into), in_lab: true, ..setup }, interrupt.clone())
}

/// A system that GMS is compared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Rival {
    /// Three servers, and `etcdctl lock`
    Etcd,
    /// Three servers, and the lock recipe of kazoo
    Zookeeper,
    /// One server, and an advisory lock in `psql`
    Postgresql,
    /// VRRP, and a notify script
    Keepalived,
}

impl Rival {
    pub(crate) fn recipe(self, settings: Settings) -> Box<dyn Recipe> {
        match self {
            Self::Etcd => Box::new(etcd::Etcd(settings)),
            Self::Zookeeper => Box::new(zookeeper::ZooKeeper(settings)),
            Self::Postgresql => Box::new(postgresql::PostgreSql(settings)),
            Self::Keepalived => Box::new(keepalived::Keepalived(settings)),
        }
    }
}

/// Which timeouts a system runs with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, strum::Display, serde::Serialize)]
#[strum(serialize_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub(crate) enum Settings {
    /// As shipped
    Default,
    /// The shortest timeouts
    Tight,
}

impl Settings {
    pub(crate) fn pick<T>(self, default: T, tight: T) -> T {
        if self == Self::Default { default } else { tight }
    }
}

/// Where a healthy system's leader runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Leader {
    /// The server or member at this place.
    At(usize),
    /// No host is special, or the only server has a host of its own.
    Nobody,
}

/// How to run one system.
pub(crate) trait Recipe {
    fn name(&self) -> &'static str;

    /// The installed version, or what to install.
    fn version(&self) -> Result<String, &'static str>;

    /// The timeouts, for the report.
    fn timeouts(&self) -> String;

    /// Writes the files that all hosts need, and starts the servers in the order of their places.
    fn start_servers(&self, cluster: &Cluster) -> Result<Vec<Running>, Failure>;

    /// Starts a client, which runs the command line `program` while it owns the job.
    fn start_client(&self, cluster: &Cluster, place: usize, program: &str) -> Result<Running, Failure>;

    /// Returns the leader if all servers are healthy, one client owns the job, and the others wait
    /// for it.
    fn ready(&self, cluster: &Cluster) -> Option<Leader>;

    /// Whether the servers have dropped a client that will never notice.
    fn has_dropped_client(&self, _cluster: &Cluster) -> bool {
        false
    }

    /// Whether the client passes the job on after SIGTERM. If not, it does so when the program
    /// ends.
    fn client_stops_program(&self) -> bool {
        false
    }

    /// Whether the system goes on without its leading server.
    fn is_replicated(&self) -> bool {
        true
    }

    /// Asks for the job to move to this place. Returns `false` if the system only has a queue.
    fn move_job(&self, _cluster: &Cluster, _to: usize) -> bool {
        false
    }
}

/// What a command prints on both streams, if it succeeds.
pub(crate) fn printed(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy_owned([output.stdout, output.stderr].concat()))
}

/// The first version number that a command prints.
pub(crate) fn version_of(command: &mut Command) -> Option<String> {
    let text = printed(command)?;
    let mut numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    numbers.find(|number| number.trim_matches('.').contains('.')).map(Into::into)
}
