//! Operators' commands for jobs, across broken links.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use gms_lab::Lab;
use serde_json::Value;

use crate::cluster::{Cluster, PATIENCE};
use crate::{Guard, turn};

fn gms(lab: &Lab, host: usize, line: &str) -> Command {
    let mut command = lab.command_on(host, Path::new(env!("CARGO_BIN_EXE_gms")));
    command.args(line.split(' ')).stdin(Stdio::null());
    command
}

fn succeeds(cluster: &Cluster, host: usize, line: &str) -> bool {
    gms(&cluster.lab, host, line).output().expect("gms starts").status.success()
}

fn repeat_until_success(cluster: &mut Cluster, host: usize, line: &str) {
    let deadline = Instant::now() + PATIENCE;
    while !succeeds(cluster, host, line) {
        if Instant::now() > deadline {
            cluster.fail(&format!("gms {line} keeps failing on h{host}"));
        }
        cluster.observe(Duration::from_millis(100));
    }
}

//= docs/protocol.md#sc-18
#[test]
#[ignore = "needs root, ip and nft"]
fn a_command_that_has_failed_undoes_no_later_one() {
    let _turn = turn();
    // The member timeout is long, so that h4 stays a member through the cut.
    let mut cluster = Cluster::launch(Lab::new(4).expect("the network is made"), |lab, host| {
        let mut command = gms(lab, host, &format!("run --json --name h{host} --insecure"));
        command.args(lab.address_flags(host, 3));
        command
    });
    cluster.until_all_act();
    let _job = Guard(
        gms(&cluster.lab, 2, "lead x --at 127.0.0.1:7780 --schedule @daily -- true")
            .spawn()
            .expect("gms starts"),
    );
    repeat_until_success(&mut cluster, 4, "jobs pause x");

    let mark = cluster.mark();
    cluster.lab.cut_one_way(&[4], &[1, 2, 3]).expect("the network changes");
    assert!(!succeeds(&cluster, 4, "jobs resume x --timeout 500ms"));
    assert!(succeeds(&cluster, 1, "jobs pause x"));
    cluster.lab.heal().expect("the network changes");
    // A member takes its next command only once the last one has reached a view.
    repeat_until_success(&mut cluster, 4, "jobs ack x");

    let jobs = gms(&cluster.lab, 4, "jobs --json").output().expect("gms starts").stdout;
    let jobs: Value = serde_json::from_slice(&jobs).expect("it prints JSON");
    assert!(jobs["roles"][0]["job"]["progress"]["paused_ms"].is_u64(), "{jobs}");
    cluster.assert_removed_at_most(mark, &cluster.names([]));
}
