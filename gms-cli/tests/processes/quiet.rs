//! Tests `member_quiet`, the early warning that a member has gone silent, on stdout, in hooks and over HTTP.

use crate::support::*;

#[test]
fn warnings_reach_only_readers_that_ask() {
    let dir = tempfile::tempdir().unwrap();
    let addrs = [free_addr(), free_addr()];
    // Neither of two seeds can remove the other, so a frozen one stays quiet.
    let [mut a, mut b] = [("a", 0, &["--with-quiet"][..]), ("b", 1, &[][..])].map(|(name, n, flags)| {
        let hook =
            dir.write_script(&format!("{name}.sh"), &format!("#!/bin/sh\ncat >> {}\n", dir.file(name)));
        Member::start_at(
            name,
            &addrs[n],
            &[&addrs.join(",")],
            &[flags, &["--on-event", hook.as_str()]].concat(),
        )
    });
    a.wait_event("joined");
    b.wait_event("joined");

    b.signal(Signal::STOP);
    assert_eq!(a.wait_event("member_quiet")["member"], "b");
    wait_until("the hook is warned", || dir.read("a").contains("member_quiet"));
    b.signal(Signal::CONT);
    a.wait_event("member_heard");

    a.signal(Signal::STOP);
    b.wait_answer("GET /v1/members/a", |member| member["quiet"] == true);
    assert_has(&b.get("/v1/view").to_string(), &[r#""quiet":true"#, r#""quiet":false"#]);
    assert_has(&b.http_text("GET /metrics"), &["gms_quiet_members 1"]);
    assert_eq!(b.http("GET /v1/events?quiet=perhaps", "").0, 400);
    let file = fs::File::create(dir.file("events")).unwrap();
    let _reader = Guard::start(gms(&["events", "--with-quiet", "--at", &b.http]).stdout(file));
    wait_until("a new reader is warned", || dir.read("events").contains("a is quiet"));
    a.signal(Signal::CONT);
    wait_until("the warning ends", || dir.read("events").contains("a is heard again"));

    let history = b.get("/v1/history?events=1000").to_string();
    b.end_by(Signal::TERM);
    b.wait_event("stopped");
    for unasked in [history, dir.read("b"), format!("{:?}", b.seen)] {
        assert!(unasked.contains("joined") && !unasked.contains("member_quiet"), "{unasked}");
    }
}
