//! What the operator learns when a service loses instances: to drains, with its hosts, or behind a lost majority.

use crate::jobs::expect;
use crate::missing_services::host;
use crate::support::*;

#[test]
fn the_last_drain_says_so_and_status_has_the_way_back() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", None, "web db");
    let [b, c] = ["b", "c"].map(|name| host(&dir, name, Some(&a), "web"));
    wait_one_view([&a, &b, &c].into_iter());
    assert!(!says(&mut ask(&a, "drain web"), 0, "").contains("the last"));
    expect(
        &a.http,
        "status",
        0,
        "Note: web is drained on a.\n  → to let it serve again, run gms undrain web there",
    );

    let answers = std::thread::scope(|threads| {
        let drains = [&b, &c].map(|it| ask(it, "drain web"));
        drains.map(|mut it| threads.spawn(move || says(&mut it, 0, ""))).map(|it| it.join().unwrap())
    });
    assert_has(&answers.concat(), &["was the last: no other host serves web"]);
    expect(&a.http, "status", 0, "web is drained on a, b, c, and serves nowhere.");
    says(&mut ask(&a, "drain"), 0, "a was the last: no other host serves ");
    expect(
        &a.http,
        "status",
        0,
        "db is drained on a, and serves nowhere.\n  → to let it serve again, run gms undrain there",
    );
}

#[test]
fn the_story_of_a_service_has_those_of_its_hosts() {
    let dir = tempfile::tempdir().unwrap();
    let (addr, state) = (free_addr(), dir.file("state"));
    let start = || Member::start_at("a", &addr, &[], &["--state-dir", &state]);
    let mut a = start();
    let b = host(&dir, "b", Some(&a), "web");
    let c = host(&dir, "c", Some(&a), "web search");
    wait_one_view([&a, &b, &c].into_iter());
    expect(&a.http, "why web", 0, "web serves on b, c.");

    drop(c);
    let said = expect(&a.http, "why web", 0, "web serves on b. Its host c failed ");
    assert_has(&said, &["c failed, and took web with it", "gms why c has more"]);
    let said = expect(&a.http, "why search", 0, "search serves nowhere: its last host, c, failed ");
    assert_has(&said, &["Next: start or reconnect c;"]);
    says(&mut ask(&b, "drain"), 0, "");
    expect(&a.http, "why web", 0, "b went out of service");

    drop(b);
    a.end_by(Signal::TERM);
    let a = start();
    expect(&a.http, "why web", 0, "c failed, and took web with it");
    let _c = host(&dir, "c", Some(&a), "web search");
    assert_has(&expect(&a.http, "why search", 0, "c joined again"), &["search serves on c."]);
}

#[test]
fn a_job_or_a_member_hides_no_service_of_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let db = host(&dir, "db", None, "web db");
    let _b = crate::jobs::host("b", &db);
    expect(&db.http, "why web", 0, "b runs web. A service has this name too. web serves on db.");
    expect(&db.http, "why db", 0, "A service has this name too. db serves on db.");
    expect(&db.http, "why web --json", 0, r#""role":"web""#);
}

#[test]
fn a_survivor_without_a_majority_shows_its_own_checks() {
    let mut cluster = Cluster::with_flags(3, "--config m{n}.toml");
    for n in 0..3 {
        let check = format!("health_cmd = 'test ! -e {}'", cluster.dir.file("down"));
        cluster
            .dir
            .write(&format!("m{n}.toml"), format!("[service.web]\n{check}\nhealth_interval = '100ms'\n"));
        let mut command = cluster.member(gms(&["run"]), n, "");
        cluster.start(n, command.env("GMS_MEMBER_TIMEOUT", MEMBER_TIMEOUT));
    }
    let at = cluster[0].http.clone();
    expect(&at, "status", 0, "web 3 of 3");
    cluster.kill(&[1, 2]);
    expect(&at, "status", 2, "No failed check or drain reaches a balancer meanwhile.");

    cluster.dir.write("down", "");
    let own = "On m0 itself, the health check of web fails now.";
    expect(&at, "status", 2, own);
    assert!(expect(&at, "why web", 0, own).starts_with(own));
    expect(&at, "why m0", 0, own);
    for line in ["drain web", "drain", "tag set a=b"] {
        let said = expect(&at, line, 1, "would reach no balancer");
        assert!(!said.contains("another member"), "{said}");
    }
}

#[test]
fn the_filters_of_members_know_services() {
    let a = Member::start("a", &[]);
    let start = |name, web: &str| {
        let web = format!("web.health_cmd = '{web}'");
        Member::start_at(
            name,
            &free_addr(),
            &[&a.addr],
            &["--service", &web, "--service", "db.health_cmd = 'false'"],
        )
    };
    let (_b, _c) = (start("b", "true"), start("c", "false"));
    let rows = |line: &str| {
        let table = streams(&mut ask(&a, line)).1;
        let mut rows = Vec::from_iter(
            table.lines().skip(1).map(|row| row.split_whitespace().take(2).collect::<String>()),
        );
        rows.sort();
        rows
    };
    expect(&a.http, "why web", 0, "web serves on b. It is failing on c");
    until(
        "both have a failing service",
        || rows("members --status failing"),
        |it| it == &["balive", "cfailing"],
    );
    expect(&a.http, "members --serving", 0, "no service serves on c: this lists hosts");
}

#[test]
fn a_service_is_named_like_in_a_drain_and_tags_go_on_filtering() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", None, "web db");
    let _b = Member::start_at("b", &free_addr(), &[&a.addr], &["--tag", "service=web,zone=b"]);
    let names = |line: &str| {
        let list: Value =
            serde_json::from_str(&stdout(&mut ask(&a, &format!("members --json {line}")))).unwrap();
        String::from_iter(list.as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()))
    };
    expect(&a.http, "status", 0, "web 2 of 2");
    assert_eq!(names("--serving web"), names("--serving --tag service=web"));
    assert_eq!(names("--serving db"), "a");
    assert_eq!(names("--serving web --tag zone=b"), "b");
    says(&mut ask(&a, "members --watch --serving ./update-balancer"), 2, "put -- before a program");
}
