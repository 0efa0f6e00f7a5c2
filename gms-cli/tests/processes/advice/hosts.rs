//! Hosts that are patched, lost and retired.

use gms_core::Gms;
use gms_core::roles::Report;

use super::{follow, wait};
use crate::jobs::{expect, host, seed};
use crate::support::*;

/// Waits until status has this text and no problem. On a busy machine, datagrams that are read late count as lost.
#[track_caller]
fn expect_sound(at: &str, text: &str) {
    wait(at, &format!("status says {text:?}"), |health, _| {
        health.problems.iter().all(|it| it.kind == "packet_loss")
            && shown(&["status", "-v", "--at", at]).contains(text)
    });
}

#[test]
fn status_says_what_a_host_takes_with_it() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    let lead = |job, n: usize| {
        let mut command = gms(&["lead", job, "--at", &members[n].http, "--log", "off"]);
        Guard(command.args(["--schedule", "@yearly", "--", "true"]).spawn().unwrap())
    };
    let _first = ["a", "b"].map(|job| lead(job, 0));
    expect_sound(&at, "1 may fail\none host     only m1 can run a, b");
    expect(&at, "status --without m1", 1, "would stop   a, b");
    let standbys = ["a", "b"].map(|job| lead(job, 1));
    expect(&at, "status --without m1", 0, "nothing would stop");
    expect(&at, "roles forget-standbys a", 1, "not down to its last host");

    drop(standbys);
    expect(&members[2].http, "status", 1, "2 jobs have lost their last standby: a, b.");
    follow(&at, "standby_lost", "forget-standbys --all", || {
        expect(&at, "roles forget-standbys --all", 0, "one host")
    });
    expect_sound(&members[2].http, "only m1 can run a, b");

    let lost = members.pop().unwrap().addr.clone();
    expect(&at, "status --without m2 --json", 2, "contact");
    expect(&at, &format!("status --without {}", members[1].addr), 2, "the cluster would stop");
    expect(&at, &format!("status --without {lost}"), 0, "nothing would stop");
    expect(&at, "status --without m9", 4, "no member, seed or client");
}

#[test]
fn a_dead_seed_is_replaced_and_given_up() {
    let cluster = Cluster::with_flags(4, "--log warn --state-dir {n}");
    let (addrs, join) = (&cluster.addrs, format!("--join {}", cluster.list(&[0, 1, 2])));
    let [dead, first, second, _new] = [0, 1, 2, 3].map(|n| cluster.run(n, &join));
    [&first, &second].iter().for_each(|member| expect_sound(&member.http, "members      4"));
    drop(dead);
    follow(&first.http, "seed_missing", "gms seeds set", || {
        expect(&first.http, &format!("seeds set {} --confirm {}", addrs[1..].join(","), addrs[0]), 0, "")
    });
    follow(&second.http, "member_missing", "gms remove m0 --reason retired", || {
        // A busy member may not answer in time.
        while expect(&first.http, "remove m0 --reason retired", 0, "no longer misses")
            .contains("did not confirm")
        {}
    });
    expect_sound(&first.http, "1 may fail");
}

#[test]
fn a_voter_that_is_given_up_stays_missing() {
    let cluster = Cluster::with_flags(3, "--log warn --state-dir {n}");
    let join = format!("--join {}", cluster.list(&[0, 1, 2]));
    let [first, second, dead] = [0, 1, 2].map(|n| cluster.run(n, &join));
    [&first, &second].iter().for_each(|member| expect_sound(&member.http, "1 may fail"));
    drop(dead);
    expect(&first.http, "status -v", 1, "gms remove m2 --reason retired");
    expect(&first.http, "remove m2 --reason retired", 0, "gms status reports a missing voter");
    expect(&first.http, "status", 1, "gms seeds set");
}

#[test]
fn a_service_is_left_on_one_host() {
    let seed = seed("seed", &[]);
    let (_first, second) = (host("h1", &seed), host("h2", &seed));
    second.signal(Signal::TERM);
    let at = &seed.http;
    follow(at, "standby_lost", "forget-standbys web", || expect(at, "roles forget-standbys web", 0, ""));
    wait(at, "it is healthy", |_, metrics| {
        metrics.contains("\ngms_healthy 1") && metrics.contains("\ngms_jobs_on_one_host 1")
    });
}

#[test]
//= docs/protocol.md#ro-17
fn a_stopped_service_is_missed_through_restarts() {
    let (dir, addr) = (tempfile::tempdir().unwrap(), free_addr());
    let start = || Member::start_at("seed", &addr, &[&addr], &["--state-dir", dir.path().to_str().unwrap()]);
    let stop = |mut member: Member| member.end_by(Signal::TERM);
    let seed = start();
    let _ = [host("h1", &seed), host("h2", &seed)].map(stop);
    expect(&seed.http, "status", 1, "no candidate is left");
    stop(seed);
    let seed = start();
    let at = &seed.http;
    follow(at, "job_ownerless", "again, or retire it with gms jobs forget web", || {
        expect(at, "jobs forget web", 0, "")
    });
}

#[test]
//= docs/protocol.md#ro-17
fn a_returning_seed_revives_no_forgotten_service() {
    let cluster = Cluster::with_flags(3, "--log warn --state-dir {n}");
    let start = |n| cluster.run(n, "");
    let stop = |mut member: Member| member.end_by(Signal::TERM);
    let [first, second, third] = [0, 1, 2].map(start);
    wait_one_view([&first, &second, &third].into_iter());
    let at = &first.http;
    let lead =
        |at| Guard(gms(&["lead", "web", "--log", "off", "--at", at, "--", "sleep", "300"]).spawn().unwrap());
    let hosts = [lead(at), lead(&second.http)];
    first.wait_answer("GET /v1/roles/web", |role| role["candidates"][1].is_string());
    let _ = hosts.map(|mut host| host.end_by(Signal::TERM));
    expect(&third.http, "status", 1, "no candidate is left");
    stop(third);
    expect(at, "jobs forget web", 0, "");
    let _third = start(2);
    wait(at, "the seed's snapshot is read", |health, _| {
        let is_restoring = health.schedules.as_deref() == Some("restoring");
        health.quorum.reachable == 3 && !is_restoring && health.jobs.is_empty()
    });
}

#[test]
//= docs/protocol.md#ro-17
fn programs_that_end_as_planned_are_not_missed() {
    let (members, dir) = (cluster(2), tempfile::tempdir().unwrap());
    let (at, seeds) = (&members[0].http, seeds(&members));
    let member = |name| vec!["--name", name, "--join", &seeds, "--bind", "127.0.0.1:0", "--http", "off"];
    let clients = [0, 1].map(|n| vec!["--at", &members[n].http]);
    for (job, ways) in [("a", clients), ("b", ["h1", "h2"].map(member))] {
        let script = format!("until [ -e {job} ]; do sleep 0.05; done");
        let mut both = ways.map(|way| {
            let args =
                [&["lead", job, "--exit", "--log", "off"][..], &way, &["--", "sh", "-c", &script]].concat();
            Guard(gms(&args).current_dir(&dir).spawn().unwrap())
        });
        members[0].wait_answer(&format!("GET /v1/roles/{job}"), |role| role["candidates"][1].is_string());
        dir.write(job, "");
        assert!(both.iter_mut().all(|it| it.ended().success()));
        wait(at, "the job is gone", |health, _| health.jobs.is_empty());
    }
}

#[test]
#[ignore = "needs user namespaces"]
//= docs/protocol.md#ro-17
fn clients_of_one_member_count_by_their_hosts() {
    gms_lab::require(&["unshare", "-rn", "ip", "link"]);
    // On loopback, the names of hosts don't count.
    let script = r#"ip link set lo up; ip addr add 10.0.0.1/32 dev lo; hostname h0
        export GMS_AT=127.0.0.1:7781
        says() { until "$0" $1 2>&1 | grep -q "$2"; do sleep 0.1; done; }
        lead() { unshare -u sh -c 'hostname $1; exec "$0" lead web --at $GMS_AT -- sleep 300' "$0" $1 & }
        "$0" run --name m --bind 10.0.0.1:7790 --voters 1 --insecure --http $GMS_AT &
        says status healthy
        lead h1; says status '1 running'
        lead h1; lead h2; says 'roles --json' 'h2 via m'
        kill $!; says status 'web has lost its last standby'
        "$0" status --without h1"#;
    let mut command = build("unshare", &["-rnupf", "--mount-proc", "--kill-child", "sh", "-ec", script]);
    let (code, said, errors) = streams(command.arg(gms(&[]).get_program()));
    assert!(code == 2 && said.contains("the cluster would stop"), "{said}{errors}");
}

#[gms_lab::test(flavor = "multi_thread")]
async fn a_failing_standby_is_repaired() {
    let seed = seed("seed", &[]);
    let _owner = host("h1", &seed);
    let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
    let (gms, _events) = Gms::builder("default").join([&seed.addr]).start(transport).await.unwrap();
    let (role, mut report) = (gms.role("web").unwrap(), Report::default());
    report.failing = true;
    role.reporter().report(report);
    follow(&seed.http, "candidate_failing", "repair it", || {
        expect(&seed.http, "status --without h1", 1, "would stop   web");
        role.reporter().report(Report::default());
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn crontabs_are_corrected() {
    let (seed, dir) = (seed("seed", &[]), tempfile::tempdir().unwrap());
    let write = |file: &str, line: &str| dir.write(file, format!("# gms: name=x\n{line}\n"));
    let start = |file| {
        write(file, "@yearly true");
        let mut command = gms(&["cron", file, "--crontab-name", "all", "--name", file, "--join", &seed.addr]);
        command.args(["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--json", "--log", "off"]);
        Member::spawn(file, command.current_dir(&dir))
    };
    let _hosts = ["a", "b"].map(start);
    seed.wait_answer("GET /v1/roles/x", |role| role["candidates"][1].is_string());
    write("a", "@yearly echo");
    follow(&seed.http, "crontab_differs", "the same file", || write("b", "@yearly echo"));
    write("a", "61 * * * * echo");
    follow(&seed.http, "crontab_refused", "--check", || write("a", "@yearly echo"));
}

#[test]
fn a_death_during_an_outage_is_reported() {
    let (dir, addr) = (tempfile::tempdir().unwrap(), free_addr());
    let start = || Member::start_at("seed", &addr, &[&addr], &["--state-dir", &dir.file("state")]);
    let seed = start();
    let [mut survivor, dead] = ["w1", "w2"].map(|name| Member::start(name, &[&addr]));
    survivor.wait_view(&["seed", "w1", "w2"]);
    ["w1", "w2"].iter().for_each(|name| dir.wait_for("state/members.gms", name));
    drop((seed, dead));
    let mut seed = start();
    // The seed knows it from its disk, and the survivor from memory.
    for at in [&seed.http, &survivor.http] {
        expect(at, "status -v", 1, "\nw2 failed during an outage");
        expect(at, "why w2", 0, "while the cluster was down");
    }
    expect(&seed.http, "remove w2 --reason retired", 0, "no longer misses");
    expect_sound(&seed.http, "members      2");

    // After a planned stop, the seed expects no member.
    seed.end_by(Signal::TERM);
    drop(survivor);
    expect_sound(&start().http, "members      1");
}

#[test]
fn a_filled_seat_is_not_missed() {
    let mut members = cluster(3);
    let (at, seeds) = (members[0].http.clone(), seeds(&members));
    let addr = members.pop().unwrap().addr.clone();
    let _new = follow(&at, "member_missing", "gms why m3", || Member::start_at("new", &addr, &[&seeds], &[]));
    expect(&at, "why m3", 0, "new has its seat");
}
