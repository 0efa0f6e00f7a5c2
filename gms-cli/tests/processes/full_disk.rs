//! A member starts on a full disk, because it needs none of its files to take part.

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
