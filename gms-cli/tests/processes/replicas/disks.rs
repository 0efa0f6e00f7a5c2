//! What the state directories of replicas keep when a disk fills, or the last voter is lost.

use super::*;

//= docs/protocol.md#rp-16
#[test]
#[ignore = "needs user namespaces"]
fn a_voter_with_a_full_disk_hands_over() {
    gms_lab::require(&["unshare", "-rm", "true"]);
    let cluster = Cluster::new(4);
    let first = cluster.replica(0, &[0], "");
    stdout(&mut ask(&first, "bootstrap"));
    let script = r#"mkdir disk; mount -t tmpfs -o size=1m none disk; echo $$ >pid; exec "$0" run "$@""#;
    let mut command = build("unshare", &["-rm", "sh", "-ec", script]);
    command.arg(gms(&[]).get_program());
    let flags = format!("--join any:{} --state-dir disk", cluster.addrs[0]);
    let mut full = Member::spawn("m1", cluster.member(command, 1, &flags));
    let mut killed = cluster.replica(2, &[0], "");
    wait_voters(&first, &["m0", "m1", "m2"]);

    // Only the member's own namespace has that file system.
    let disk = format!("/proc/{}/cwd/disk", cluster.lines("pid")[0]);
    fs::write(format!("{disk}/filler"), vec![1; 1 << 20]).expect_err("the disk is too small");
    // Replacing m2 by m3 makes m1 store a new voter list on its full disk.
    killed.end_by(Signal::KILL);
    let _spare = cluster.replica(3, &[0], "");
    wait_voters(&first, &["m0", "m1", "m3"]);
    // m2 returns as a spare, so m1 can hand its vote over when it leaves.
    let _successor = cluster.replica(2, &[0], "");
    assert_eq!(full.end_by(Signal::TERM), Some(0));
    wait_voters(&first, &["m0", "m2", "m3"]);
}

//= docs/protocol.md#rp-12
#[test]
fn a_former_voter_keeps_a_pause() {
    let cluster = Cluster::new(2);
    let start = |n| {
        let (join, disk) = (cluster.addrs.join(","), format!("--state-dir {n} --durable-schedules"));
        let flags = format!("--join any:{join} {disk} --member-timeout {MEMBER_TIMEOUT} -- true");
        Member::spawn(
            &format!("m{n}"),
            cluster.member(gms(&["lead", "x", "--schedule", "@yearly"]), n, &flags),
        )
    };
    let [mut former, mut last] = [0, 1].map(start);
    stdout(&mut ask(&former, "bootstrap"));
    wait_voters(&last, &["m0", "m1"]);
    eventually(&mut ask(&last, "jobs pause x"), 0, "paused");
    former.end_by(Signal::TERM);
    wait_voters(&last, &["m1"]);
    last.end_by(Signal::KILL);

    let former = start(0);
    says(&mut ask(&former, "bootstrap"), 0, "Started a new cluster");
    eventually(&mut ask(&former, "jobs"), 0, "paused");
}
