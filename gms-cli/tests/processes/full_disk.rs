//! A member starts on a full disk, because it needs none of its files to take part. Its jobs have reserved room.

use crate::support::*;

#[test]
#[ignore = "needs user namespaces"]
fn a_member_starts_on_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let unshare = |script: &str| {
        let mut command = build("unshare", &["-rm", "sh", "-ec", script]);
        command.arg(gms(&[]).get_program()).arg(dir.path());
        command
    };
    // The history ends at the end of a page, so one more byte needs space.
    let fill = r#"mount -t tmpfs -o size=1m,nr_inodes=16 none "$1"; cd "$1"
        printf '%65535s\n' '' > history; echo 7 > token; mkdir state; touch state/lock
        cat /dev/zero > filler || :; for n in $(seq 16); do touch $n || :; done"#;
    gms_lab::require(&["unshare", "-rm", "true"]);
    for (flags, warning) in [
        ("--history-file history --state-dir state", "history file history can't be written"),
        ("--history-file new", "history file new can't be written"),
        ("--token-file token", "token_not_kept"),
        ("--trace trace", "--trace trace can't be written"),
    ] {
        let run = r#"exec "$0" run --bind 127.0.0.1:0 --http 127.0.0.1:0 --member-timeout 1s --json"#;
        let mut member = Member::spawn("a", unshare(&format!("{fill} 2> /dev/null\n{run} {flags}")));
        member.wait_lease();
        member.wait_log(warning);
        if flags.contains("--state-dir") {
            member.wait_answer("GET /v1/status", |health| health.to_string().contains("No space left"));
        }
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn jobs_that_are_added_on_a_full_disk_are_durable() {
    gms_lab::require(&["unshare", "-rm", "true"]);
    let cluster = Cluster::with_flags(1, "--member-timeout 10s --log warn --state-dir disk --socket s");
    let script = r#"mkdir disk; mount -t tmpfs -o size=8m none disk; exec "$0" run "$@""#;
    let mut command = build("unshare", &["-rm", "sh", "-ec", script]);
    command.arg(gms(&[]).get_program());
    let mut member = Member::spawn("m0", cluster.member(command, 0, "--durable-schedules"));
    member.wait_lease();
    // Only the member's own namespace has that file system.
    let disk = PathBuf::from(format!("/proc/{}/cwd/disk", member.pid()));
    wait_until("the first snapshot is stored", || disk.join("format").exists());
    fs::write(disk.join("filler"), vec![1; 8 << 20]).expect_err("the disk is too small");

    let name = |n| format!("{}-{n}", "long".repeat(14));
    let lines = String::from_iter((0..900).map(|n| format!("# gms: name={}\n@yearly true\n", name(n))));
    cluster.dir.write_with_mode("jobs", 0o644, format!("MAILTO=\"\"\n{lines}"));
    let _cron = Guard::start(gms(&words("cron jobs --at unix:s --log error")).current_dir(&cluster.dir));
    for file in ["memo.a", "memo.b"] {
        let read = || fs::read(disk.join(file)).unwrap();
        let count = || String::from_utf8_lossy(&read()).matches(&"long".repeat(14)).count();
        until("the snapshot has all jobs", count, |count| *count >= 900);
    }
    says(&mut ask(&member, &format!("jobs run {} --wait", name(899))), 0, "succeeded");
}
