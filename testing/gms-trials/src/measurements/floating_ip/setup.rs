//! Starts the servers for `gms-bench floating-ip`: nginx on two hosts, and GMS or keepalived to
//! keep an IP address on a healthy one.
//!
//! For a fair comparison, both systems run the same health check and act on its first failure.
//! Under GMS, the elected host runs the example script `floating-ip.sh`, which adds the address. A
//! *place* is a host's index.

use std::fmt;
use std::time::Duration;

use crate::harness::rivals::HOSTS;
use crate::harness::{Cluster, Failure, Service};

/// A free address in the hosts' network.
pub(super) const ADDRESS: &str = "10.214.77.200";
pub(super) const PREFERRED: usize = 0;
pub(super) const BACKUP: usize = 1;
/// The time between two health checks.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
const CHECK: &str = "/usr/bin/curl -fs 127.0.0.1/health";

/// A system that moves the address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Keeper {
    /// GMS. With `waits`, the default, the script waits until the last owner's address must have
    /// expired.
    Gms { waits: bool },
    /// keepalived, with the two hosts' priorities. A backup with a higher priority takes over
    /// sooner.
    Keepalived([u8; 2]),
}

impl Keeper {
    pub(super) fn start(self, cluster: &Cluster) -> Result<Vec<Service>, Failure> {
        let lines = match self {
            Self::Gms { waits } => gms(cluster, waits)?,
            Self::Keepalived([high, low]) => {
                vec![keepalived(cluster, PREFERRED, high)?, keepalived(cluster, BACKUP, low)?]
            }
        };
        (0..)
            .zip(&lines)
            .map(|(place, line)| cluster.start(place, "keeper", line).map(Service::new))
            .collect()
    }
}

impl fmt::Display for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gms { waits: true } => f.write_str("GMS"),
            Self::Gms { waits: false } => f.write_str("GMS, `FLOATING_IP_WAIT=0`"),
            Self::Keepalived([high, low]) => write!(f, "keepalived, priorities {high} and {low}"),
        }
    }
}

/// The file in which a host's nginx logs each health check.
pub(super) fn check_log(place: usize) -> String {
    format!("checks-{place}")
}

/// Starts a server that answers with its place.
pub(super) fn nginx(cluster: &Cluster, place: usize) -> Result<Service, Failure> {
    let config = format!(
        "daemon off; master_process off; pid nginx-{place}.pid; events {{}}\n\
         http {{ access_log off; server {{ listen 80; location / {{ return 200 {place}; }}\n\
         location /health {{ access_log {}; return 200; }} }} }}\n",
        check_log(place)
    );
    cluster.write(&format!("nginx-{place}.conf"), &config)?;
    cluster
        .start(place, "nginx", &format!("nginx -e stderr -p \"$PWD\" -c nginx-{place}.conf"))
        .map(Service::new)
}

/// Returns the command line of each host. The third only votes, so a majority survives one loss.
fn gms(cluster: &Cluster, waits: bool) -> Result<Vec<String>, Failure> {
    cluster.write("floating-ip.sh", include_str!("../../../../../gms-cli/examples/floating-ip.sh"))?;
    cluster.run(0, "./gms keygen --out gms.key")?;
    let seeds = (0..HOSTS).map(|seed| cluster.ip(seed).to_string()).collect::<Vec<_>>().join(",");
    let member = |place| format!("--key gms.key --name h{place} --join {seeds}");
    let script = if waits { "sh floating-ip.sh" } else { "env FLOATING_IP_WAIT=0 sh floating-ip.sh" };
    let lead = |place, priority| {
        format!(
            "./gms lead vip {} --health-cmd '{CHECK}' --health-interval {INTERVAL:?} --health-fall 1 \
             --health-rise 1 --priority {priority} --preempt-after 1s -- {script} {ADDRESS}/24 eth0",
            member(place)
        )
    };
    Ok(vec![lead(PREFERRED, 150), lead(BACKUP, 100), format!("./gms run {}", member(HOSTS - 1))])
}

fn keepalived(cluster: &Cluster, place: usize, priority: u8) -> Result<String, Failure> {
    let config = format!(
        "global_defs {{\nscript_user root\n}}\n\
         vrrp_script nginx {{\nscript \"{CHECK}\"\ninterval {}\nfall 1\nrise 1\n}}\n\
         vrrp_instance vip {{\nstate BACKUP\ninterface eth0\nvirtual_router_id 1\npriority {priority}\n\
         virtual_ipaddress {{\n{ADDRESS}/24\n}}\ntrack_script {{\nnginx\n}}\n}}\n",
        INTERVAL.as_secs()
    );
    cluster.write(&format!("k{place}/conf"), &config)?;
    let own = format!("\"$PWD\"/k{place}");
    Ok(format!(
        "keepalived --dont-fork --vrrp --log-console --no-syslog \
         --use-file={own}/conf --pid={own}/main.pid --vrrp_pid={own}/vrrp.pid"
    ))
}
