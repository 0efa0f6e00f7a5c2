//! Runs a job on one host at a time with keepalived, for comparison with GMS.
//!
//! The hosts elect a master by VRRP, and a notify script starts and stops the program. A *place* is
//! a host's index. `pick` chooses between the default and the fastest setting.

use std::process::Command;

use super::{HOSTS, Leader, Recipe, Settings, version_of};
use crate::harness::{Cluster, Failure, Running};

/// The floating address.
const ADDRESS: &str = "192.0.2.1/32";

pub(super) struct Keepalived(pub(super) Settings);

impl Keepalived {
    /// VRRP 3 counts in hundredths of a second.
    fn advert_s(&self) -> &'static str {
        self.0.pick("1", "0.01")
    }

    /// Starts keepalived on a host. `globals` has further lines for `global_defs`.
    fn start(&self, cluster: &Cluster, place: usize, globals: &str) -> Result<Running, Failure> {
        // A backup with a higher priority takes over sooner. Equal ones would take over together.
        let priority = 254 - 50 * place;
        let (advert, real_time) = (self.advert_s(), self.0.pick("", "vrrp_rt_priority 1\nvrrp_no_swap\n"));
        let config = format!(
            "global_defs {{\nvrrp_version 3\nscript_user root\n{real_time}{globals}\n}}\n\
             vrrp_instance job {{\nstate BACKUP\nnopreempt\ninterface eth0\nvirtual_router_id 1\n\
             priority {priority}\nadvert_int {advert}\nvirtual_ipaddress {{\n{ADDRESS}\n}}\n}}\n"
        );
        cluster.write(&format!("k{place}/conf"), &config)?;
        // With old pid files, keepalived would think that a killed but unreaped instance still
        // runs.
        cluster.run(place, &format!("rm -f k{place}/main.pid k{place}/vrrp.pid k{place}/fifo"))?;
        let own = format!("\"$PWD\"/k{place}");
        let line = format!(
            "keepalived --dont-fork --vrrp --log-console --no-syslog \
             --use-file={own}/conf --pid={own}/main.pid --vrrp_pid={own}/vrrp.pid"
        );
        cluster.start(place, "client", &line)
    }
}

impl Recipe for Keepalived {
    fn name(&self) -> &'static str {
        "keepalived"
    }

    fn version(&self) -> Result<String, &'static str> {
        version_of(Command::new("keepalived").arg("--version")).ok_or("keepalived")
    }

    fn timeouts(&self) -> String {
        format!("an advert every {} s{}", self.advert_s(), self.0.pick("", ", real-time priority"))
    }

    fn start_servers(&self, _: &Cluster) -> Result<Vec<Running>, Failure> {
        Ok(Vec::new())
    }

    fn start_client(&self, cluster: &Cluster, place: usize, program: &str) -> Result<Running, Failure> {
        // A FIFO keeps rapid state changes in order, which one script for each change would not.
        // Use SIGKILL, because a program that has only just been forked would miss SIGTERM.
        let script = format!(
            "cd \"${{0%/*}}/..\"\ntrap 'kill -9 $job; exit' TERM\nwhile read _ _ state _; do\n\
             case $state in\nMASTER) {program} & job=$!;;\nBACKUP|FAULT|STOP) kill -9 $job; job=;;\n*) continue\nesac\n\
             echo $state >>k{place}/states\ndone <\"$1\"\n"
        );
        cluster.write(&format!("k{place}/notify"), &script)?;
        cluster.write(&format!("k{place}/states"), "")?;
        let own = format!("{}/k{place}", cluster.folder.path().display());
        let fifo =
            format!("vrrp_notify_fifo \"{own}/fifo\"\nvrrp_notify_fifo_script \"/bin/sh '{own}/notify'\"");
        self.start(cluster, place, &fifo)
    }

    fn ready(&self, cluster: &Cluster) -> Option<Leader> {
        let logs: Vec<String> =
            (0..HOSTS).map(|place| cluster.text_of(&format!("k{place}/states"))).collect();
        let count = |state| logs.iter().filter_map(|log| log.lines().last()?.strip_prefix(state)).count();
        (count("MASTER") == 1 && count("BACKUP") == HOSTS - 1).then_some(Leader::Nobody)
    }

    fn client_stops_program(&self) -> bool {
        true
    }
}
