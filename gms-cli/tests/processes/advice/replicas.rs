//! Status and the doctor in a cluster that chooses its own voters.

use super::follow;
use crate::jobs::expect;
use crate::support::*;

/// Starts the replica `r{n}` at the address with that number. Its `--join` has all of `listed`.
pub(crate) fn replica(n: usize, addrs: &[String], listed: &[String], flags: &str) -> Member {
    Member::start_at(&format!("r{n}"), &addrs[n], &[&format!("any:{}", listed.join(","))], &words(flags))
}

fn doctor(join: &str) -> Command {
    gms(&["doctor", "--name", "new", "--bind", &free_addr(), "--http", "off", "--join", join])
}

/// Kills a voter other than the first member, and returns its name.
fn kill_voter(all: &mut Vec<Member>) -> String {
    let voters = all[0].get("/v1/status")["voters"]["members"].take();
    let place = all.iter().rposition(|it| voters.as_array().unwrap().contains(&json!(it.name))).unwrap();
    all.remove(place).name.clone()
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn only_unreplaced_voters_raise_an_alarm() {
    let (dir, addrs) = (tempfile::tempdir().unwrap(), [(); 5].map(|()| free_addr()));
    let start =
        |n: usize| replica(n, &addrs, &addrs[..1], &format!("--state-dir {}", dir.file(&n.to_string())));
    let mut all = Vec::from([0, 1, 2, 3].map(start));
    let (at, join) = (all[0].http.clone(), format!("any:{}", addrs[0]));
    says(&mut doctor(&join), 0, "run gms bootstrap --lost none");
    follow(&at, "needs_bootstrap", "gms bootstrap --lost none", || {
        expect(&at, "bootstrap --lost none", 0, "")
    });
    expect(&at, "status -v", 0, "3 of 3 in contact, 2 needed, 1 may fail\nspares       1");
    eventually(&mut doctor(&join), 0, "the cluster reaches this host");
    says(&mut doctor(&addrs[0]), 1, "the same `--join any:HOST`");

    let dead = kill_voter(&mut all);
    let said = expect(&at, "status -v", 0, "1 may fail\nspares       0");
    assert_has(&said, &[&format!("Note: {dead} failed within the last hour.")]);
    assert_has(&all[0].http_text("GET /metrics"), &["\ngms_voters 3\n", "\ngms_replicas_spare 0\n"]);
    assert_eq!(dir.read("0/members.gms"), "", "the names of replicas are not stored");

    kill_voter(&mut all);
    follow(&at, "too_few_voters", "start 1 more", || {
        expect(&at, "status --without r0", 2, "Too few of the other voters");
        for (command, code, text) in
            [("status -v", 1, "1 vacant"), ("seeds", 0, "vacant"), ("view", 0, "VOTER")]
        {
            let said = expect(&at, command, code, text);
            assert!(!said.contains(".invalid"), "{said}");
        }
        all.push(start(4));
    });
    expect(&at, "status -v", 0, "1 may fail");

    all.truncate(1);
    follow(&at, "needs_bootstrap", "jobs run twice", || {
        let said = expect(&at, "status -v", 2, "reaches 1 of 3 voters");
        assert!(["recover", "seed", ".invalid"].iter().all(|word| !said.contains(word)), "{said}");
        eventually(&mut doctor(&join), 0, "bring back the missing voters");
        expect(&at, "bootstrap", 0, "");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_spare_shows_the_second_cluster() {
    let addrs = [(); 3].map(|()| free_addr());
    let found = |n, listed| {
        let founder = replica(n, &addrs, listed, "--voters 1");
        expect(&founder.http, "bootstrap", 0, "");
        expect(&founder.http, "status -v", 0, &format!("voters       r{n}\n"));
        founder
    };
    let first = found(0, &addrs[..2]);
    // It would otherwise find the second replica, and have it join.
    first.signal(Signal::STOP);
    let second = found(1, &addrs[1..2]);
    first.signal(Signal::CONT);
    let spare = replica(2, &addrs, &addrs[..1], "--voters 1");
    follow(&spare.http, "second_cluster", "the same --join, or --reunite always", || {
        expect(&spare.http, "status", 1, "That one is younger, but can't join");
        eventually(&mut doctor(&format!("any:{}", addrs.join(","))), 1, "separate clusters work");
        drop(second);
        replica(1, &addrs, &addrs[1..2], "--voters 1")
    });
}

#[test]
fn both_sides_report_their_reunion() {
    let addrs = [(); 2].map(|()| free_addr());
    let found = |n: usize, listed| {
        let mut founder = replica(n, &addrs, listed, "--voters 1 --reunite always");
        expect(&founder.http, &format!("bootstrap --lost {}", addrs[1 - n]), 0, "");
        founder.wait_lease();
        founder
    };
    let older = found(0, &addrs[..]);
    let id = older.get("/v1/view")["cluster_id"].take();
    older.signal(Signal::STOP);
    let younger = found(1, &addrs[1..]);
    older.signal(Signal::CONT);
    older.wait_log("its jobs restart");
    for member in &mut [older, younger] {
        assert_eq!(member.wait_event("reunited")["cluster_id"], id);
        expect(&member.http, "status", 0, "Both had worked for at most");
        expect(&member.http, "history", 0, "reunited: cluster");
        assert_has(&member.http_text("GET /metrics"), &["\ngms_reunions_total 1\n"]);
    }
}

#[test]
fn status_checks_what_trusted_dns_needs() {
    let (addrs, trusts) = ([(); 3].map(|()| free_addr()), "--voters 1 --trust-dns 100ms");
    let first = replica(0, &addrs, &addrs[..2], trusts);
    let at = &first.http;
    let _second = follow(at, "needs_bootstrap", "start a replica there", || {
        expect(at, "status", 2, &addrs[1]);
        replica(1, &addrs, &addrs[..2], trusts)
    });
    let mut third = replica(2, &addrs, &addrs[..2], "--voters 1");
    let mut restart = |listed| {
        third.end_by(Signal::TERM);
        third = replica(2, &addrs, listed, trusts);
        third.wait_lease();
    };
    follow(at, "trust_differs", "to all replicas", || restart(&addrs[..2]));
    follow(at, "not_in_dns", "list every running replica", || restart(&addrs));
}

#[test]
fn status_shows_each_stage_of_a_conversion() {
    let (dir, addrs) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| free_addr()));
    let all =
        [0, 1, 2].map(|n| replica(n, &addrs, &addrs, &format!("--state-dir {}", dir.file(&n.to_string()))));
    let at = &all[0].http;
    expect(at, "bootstrap", 0, "");
    expect(at, "status -v", 0, "1 may fail");
    let step = || {
        all[0].http("POST /v1/seeds/step", &json!({ "seeds": addrs }).to_string());
        all[0].get("/v1/seeds").to_string()
    };
    until("one seed is fixed", step, |seeds| addrs.iter().any(|addr| seeds.contains(addr)));
    follow(at, "conversion_unfinished", "all fixed seeds", || {
        expect(at, &format!("seeds set {}", addrs.join(",")), 0, "")
    });
    expect(at, "status", 0, "Note: The seeds are fixed");
}

#[test]
fn a_lone_replica_needs_no_standby() {
    let addrs = [(); 2].map(|()| free_addr());
    let [first, second] = [0, 1].map(|n| replica(n, &addrs, &addrs, "--voters 1"));
    let at = &first.http;
    expect(at, "bootstrap", 0, "");
    expect(at, "status", 0, "r0 is the only voter");
    let lead = |at| {
        Guard::start(&mut gms(&words(&format!("lead a --at {at} --log off --schedule @yearly -- true"))))
    };
    let _owner = lead(at);
    expect(at, "status", 0, "only r0 can run a");
    let standby = lead(&second.http);
    first.wait_answer("GET /v1/status", |status| status["one_host"] == json!({}));
    drop(standby);
    expect(at, "status", 1, "lost its last standby");
    drop(second);
    expect(at, "status -v", 0, "members      1");
    expect(at, "status --without r0", 2, "start more replicas");
}
