//! Upgrades and downgrades a cluster member by member while its job runs, as `docs/upgrades.md` describes.
//!
//! `GMS_RELEASED` is the absolute path of the released program. `scripts/released.sh build` makes it.

use std::io::Write as _;

use rustix::process::Signal;
use serde_json::Value;

use super::{RECORDED, stdout, until, wait_ready};
use crate::support::{Member, build, free_addr};

const CURRENT: &str = env!("CARGO_BIN_EXE_gms");
/// Logs its token and its host. It works on for a moment after SIGTERM, so a handover that does not wait overlaps.
const JOB: &str = r#"work() { echo "$GMS_TOKEN $WHO" >> "$OUT"; sleep 0.02; }
    trap 'work; work; work; work; work; exit 0' TERM; while :; do work; done 2>/dev/null"#;

#[test]
fn upgrade_and_downgrade_over_udp() {
    there_and_back("--key gms.key");
}

#[test]
fn upgrade_and_downgrade_over_quic() {
    there_and_back("--transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key");
}

fn there_and_back(transport: &'static str) {
    let Ok(old) = &std::env::var("GMS_RELEASED") else {
        // The test runner would swallow `eprintln!`.
        drop(writeln!(std::io::stderr(), "skipped the rolling upgrade: GMS_RELEASED names no released gms"));
        return;
    };
    let mut cluster = Cluster::start(old, transport);
    let id = cluster.view(0)["cluster_id"].clone();

    cluster.replace(0, Signal::TERM, CURRENT);
    // In the mixed cluster, each build must take over from a killed owner of the other.
    cluster.replace(0, Signal::KILL, CURRENT);
    cluster.replace(1, Signal::TERM, CURRENT);
    cluster.wait_wire_version(1);
    cluster.ask(old, 0, "versions");
    cluster.ask(CURRENT, 2, "versions");
    cluster.replace(2, Signal::KILL, CURRENT);
    cluster.wait_wire_version(cluster.view(0)["members"][0]["wire_versions"]["newest"].as_u64().unwrap());
    // Whatever a takeover leaves in the view under the newest version, the old build must read below.
    cluster.replace(1, Signal::KILL, CURRENT);

    cluster.ask(CURRENT, 2, "versions limit 1");
    cluster.wait_wire_version(1);
    (0..3).for_each(|n| cluster.replace(n, Signal::TERM, old));

    assert_eq!(cluster.view(0)["cluster_id"], id, "the cluster was founded again");
    let turns = cluster.turns();
    assert!(turns.is_sorted_by(|a, b| a.0 < b.0), "two programs worked at once: {turns:?}");
}

struct Cluster {
    members: Vec<Member>,
    seeds: [String; 3],
    transport: &'static str,
    dir: tempfile::TempDir,
}

impl Cluster {
    fn start(program: &str, transport: &'static str) -> Self {
        let seeds = [free_addr(), free_addr(), free_addr()];
        let mut cluster = Self { members: Vec::new(), seeds, transport, dir: tempfile::tempdir().unwrap() };
        cluster.members = (0..3).map(|n| cluster.spawn(n, program)).collect();
        cluster.members.iter().for_each(|member| wait_ready(member, 3));
        cluster
    }

    fn spawn(&self, n: usize, program: &str) -> Member {
        let name = format!("m{n}");
        let mut lead = build(program, &["lead", "job", "--name", &name, "--member-timeout", "3s", "--json"]);
        lead.args(["--bind", &self.seeds[n], "--join", &self.seeds.join(","), "--http", "127.0.0.1:0"]);
        // Each build opens the files that the other one left.
        lead.arg("--token-file").arg(self.dir.path().join(format!("{name}.token")));
        lead.arg("--history-file").arg(self.dir.path().join(format!("{name}.history")));
        lead.args(self.transport.split(' ')).args(["--log", "error", "--", "sh", "-c", JOB]);
        lead.current_dir(RECORDED).env("WHO", n.to_string()).env("OUT", self.dir.path().join("out"));
        Member::spawn(&name, lead)
    }

    /// Ends member `n` while it runs the job, and starts it again as `program`.
    fn replace(&mut self, n: usize, signal: Signal, program: &str) {
        let body = format!(r#"{{"to": "m{n}"}}"#);
        // The move is refused if the member has the job already.
        let ask = || (self.members[n].http("POST /v1/roles/job/move", &body), self.turns());
        until("a handover", ask, |(_, turns)| turns.last().is_some_and(|turn| turn.1 == n));
        self.members[n].signal(signal);
        assert_eq!(self.members[n].ended(), (signal == Signal::TERM).then_some(0));
        until("a takeover", || self.turns(), |turns| turns.last().is_some_and(|turn| turn.1 != n));
        self.members[n] = self.spawn(n, program);
        self.members.iter().for_each(|member| wait_ready(member, 3));
    }

    fn ask(&self, program: &str, n: usize, line: &str) {
        stdout(build(program, &[]).args(line.split(' ')).args(["--at", &self.members[n].http]));
    }

    fn view(&self, n: usize) -> Value {
        self.members[n].http("GET /v1/view", "").1
    }

    fn wait_wire_version(&self, version: u64) {
        for n in 0..3 {
            until("the wire version", || self.view(n), |view| view["wire_version"] == version);
        }
    }

    /// The token and the host of each stretch of work, in the order of the writes.
    fn turns(&self) -> Vec<(u64, usize)> {
        let log = std::fs::read_to_string(self.dir.path().join("out")).unwrap_or_default();
        let lines = log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.split_once(' '));
        let mut turns: Vec<_> =
            lines.map(|(token, n)| (token.parse().unwrap(), n.parse().unwrap())).collect();
        turns.dedup();
        turns
    }
}
