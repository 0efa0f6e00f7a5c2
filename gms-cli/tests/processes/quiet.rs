//! Tests `member_quiet`, the early warning that a member has gone silent, on stdout, in hooks and over HTTP.
//! Also tests the record that it leaves in the log and in `gms why`.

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
    let gauges = [r#"gms_out_of_service{peer="a"} 1"#, r#"gms_out_of_service{peer="b"} 0"#];
    assert_has(&b.http_text("GET /metrics"), &gauges);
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

/// Waits until `member` has seen an absence of m1 with only this cause, which has ended or not.
fn wait_absence(member: &Member, cause: &str, has_ended: bool) {
    member.wait_answer("GET /v1/explain/m1", |story| {
        let mut all = story["absences"].as_array().into_iter().flatten();
        all.any(|it| it["causes"] == json!([cause]) && it["lasted_ms"].is_u64() == has_ended)
    });
}

#[test]
fn a_short_silence_leaves_a_record() {
    let hosts = Cluster::new(2);
    let members = [0, 1].map(|n| hosts.run(n, ""));
    wait_one_view(members.iter());
    let [a, b] = &members;
    b.signal(Signal::STOP);
    assert_has(&a.wait_log("went quiet and out of service"), &["WARN", "m1", &b.addr]);
    b.signal(Signal::CONT);
    assert_has(&a.wait_log("m1 answered again"), &["INFO"]);
    wait_absence(a, "quiet", true);
    for line in ["why m1", "history"] {
        let said = says(&mut ask(a, line), 0, "m1 was out of service for");
        assert!(said.contains("it went quiet"), "{said}");
    }
}

#[test]
fn absences_and_addresses_outlast_a_restart() {
    let hosts = Cluster::with_flags(2, "--member-timeout 10s --history-file m{n}.jsonl");
    let join = format!("--join {}", hosts.addrs[0]);
    let [mut a, mut b] = [0, 1].map(|n| hosts.run(n, &join));
    b.wait_event("joined");
    for (cause, start, end) in [
        ("failing", "tag set gms.health=failing", "tag set gms.health=passing"),
        ("draining", "drain", "undrain"),
    ] {
        for (line, has_ended) in [(start, false), (end, true)] {
            stdout(&mut ask(&b, line));
            wait_absence(&a, cause, has_ended);
        }
    }
    let by_address = format!("why {}", b.addr);
    says(&mut ask(&a, &by_address), 0, "Earlier, it was out of service 2 times");
    let (ip, _) = b.addr.rsplit_once(':').unwrap();
    says(&mut ask(&a, &format!("why {ip}")), 1, "2 members run at");
    says(&mut ask(&a, &format!("why {ip}:1")), 1, "has never seen");

    b.end_by(Signal::TERM);
    a.wait_gone("left", "m1");
    a.end_by(Signal::TERM);
    let said = says(&mut ask(&hosts.run(0, &join), &by_address), 0, "m1 does not serve: it left the cluster");
    assert_has(&said, &["its health check failed", "it was drained", "stopped before it saw the end"]);
}

#[test]
fn planned_absences_log_no_warning() {
    // The log leaves out a warning that the removal overtakes, and a busy machine delays warnings.
    let hosts = Cluster::with_flags(4, "--member-timeout 4s");
    let members = [0, 1, 2, 3].map(|n| hosts.run(n, &format!("--join {}", hosts.addrs[0])));
    wait_one_view(members.iter());
    let [mut voter, drained, mut stopped, lost] = members;
    stopped.end_by(Signal::TERM);
    stdout(&mut ask(&drained, "drain"));
    wait_absence(&voter, "draining", false);
    assert_has(&voter.http_text("GET /metrics"), &[r#"gms_out_of_service{peer="m1"} 0"#]);
    drained.signal(Signal::STOP);
    voter.wait_gone("crashed", "m1");
    // This warning marks the end of the log.
    lost.signal(Signal::STOP);
    let first = voter.wait_log("went quiet");
    assert!(first.contains("m3 (") && !first.contains("m1 (") && !first.contains("m2 ("), "{first}");
}

#[test]
fn a_heard_peer_shows_no_silence_without_majority() {
    let hosts = Cluster::new(3);
    let members = [0, 1, 2].map(|n| hosts.run(n, &format!("--join {}", hosts.addrs[0])));
    wait_one_view(members.iter());
    members[0].signal(Signal::STOP);
    let silence =
        |name: &str| members[1].get(&format!("/v1/members/{name}"))["silent_for_ms"].as_u64().unwrap();
    until(
        "only the voter is silent",
        || ["m0", "m2"].map(silence),
        |[lost, heard]| *lost > 2500 && *heard < 500,
    );
    assert_has(&eventually(&mut ask(&members[1], "members"), 6, "m2    alive"), &["m0    quiet"]);
}

#[test]
fn history_says_who_lacked_the_majority() {
    let hosts = Cluster::new(3);
    let members = [0, 1, 2].map(|n| hosts.run(n, &format!("--join {}", hosts.addrs[0])));
    wait_one_view(members.iter());
    members[0].signal(Signal::STOP);
    let said = eventually(&mut ask(&members[1], "history"), 0, "Meanwhile, m1 itself lacked a majority.");
    assert_has(&said, &["m1 lost contact with a majority of the voters", "m1 has not heard m0 since"]);
    members[0].signal(Signal::CONT);
    eventually(&mut ask(&members[1], "history"), 0, "m1 regained contact with a majority of the voters");
}
