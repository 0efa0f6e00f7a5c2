//! Runs a job on one host at a time with PostgreSQL, for comparison with GMS.
//!
//! The only server runs on a spare host, whose index is `HOSTS`. On each other host, `psql` waits
//! for an advisory lock, runs the program and unlocks.

use std::process::Command;

use super::{HOSTS, Leader, Recipe, Settings, version_of};
use crate::harness::{Cluster, Failure, Running};

/// Debian has a folder here for each major version.
const VERSIONS: &str = "/usr/lib/postgresql";
/// The server refuses to run as root. Its own IPC namespace frees the shared memory when it is
/// killed.
const AS_NOBODY: &str = "unshare --ipc setpriv --reuid=65534 --regid=65534 --clear-groups --pdeathsig=keep";
/// The shortest timeouts. The server detects a lost client by TCP keepalives, which count in
/// seconds.
const TIGHT: &str = "-c tcp_keepalives_idle=1 -c tcp_keepalives_interval=1 -c tcp_keepalives_count=1 -c tcp_user_timeout=1000";

pub(super) struct PostgreSql(pub(super) Settings);

impl Recipe for PostgreSql {
    fn name(&self) -> &'static str {
        "PostgreSQL"
    }

    fn version(&self) -> Result<String, &'static str> {
        version_of(Command::new(tool("postgres")).arg("--version")).ok_or("postgresql")
    }

    fn timeouts(&self) -> String {
        self.0.pick("the kernel's TCP keepalive", "TCP keepalive after 1 s, one probe").into()
    }

    fn start_servers(&self, cluster: &Cluster) -> Result<Vec<Running>, Failure> {
        cluster.run(HOSTS, "chmod go+x .")?;
        cluster.run(HOSTS, "install -d -o 65534 data")?;
        cluster.run(HOSTS, &format!("{AS_NOBODY} {} --no-sync --username=postgres data", tool("initdb")))?;
        cluster.write("data/pg_hba.conf", "host all all samenet trust\n")?;
        let line = format!(
            "{AS_NOBODY} {} -D data -h {} -k '' -c dynamic_shared_memory_type=sysv {}",
            tool("postgres"),
            cluster.ip(HOSTS),
            self.0.pick("", TIGHT),
        );
        Ok(vec![cluster.start(HOSTS, "server", &line)?])
    }

    fn start_client(&self, cluster: &Cluster, place: usize, program: &str) -> Result<Running, Failure> {
        let line = format!(
            "{} -c 'select pg_advisory_lock(1)' -c '\\! exec {program}' -c 'select pg_advisory_unlock(1)'",
            psql(cluster)
        );
        cluster.start(place, "client", &line)
    }

    fn ready(&self, cluster: &Cluster) -> Option<Leader> {
        let line =
            format!("{} -c \"select count(*) from pg_locks where locktype = 'advisory'\"", psql(cluster));
        (cluster.run(HOSTS, &line).ok()?.trim().parse() == Ok(HOSTS)).then_some(Leader::Nobody)
    }

    fn is_replicated(&self) -> bool {
        false
    }
}

fn psql(cluster: &Cluster) -> String {
    format!(
        "{} --no-psqlrc --tuples-only -v ON_ERROR_STOP=1 -U postgres -h {}",
        tool("psql"),
        cluster.ip(HOSTS)
    )
}

/// Returns the path of a PostgreSQL tool in the newest Debian version, or else its bare name.
fn tool(name: &str) -> String {
    let folders = std::fs::read_dir(VERSIONS).into_iter().flatten().flatten();
    let with_tool = folders.filter(|folder| folder.path().join("bin").join(name).exists());
    let newest = with_tool.filter_map(|folder| folder.file_name().to_str()?.parse::<u32>().ok()).max();
    newest.map_or_else(|| name.into(), |version| format!("{VERSIONS}/{version}/bin/{name}"))
}
