//! Tags, and the filters that select members by them.

use crate::followers::{follower, lists_until};
use crate::support::*;

const NO_MATCH: &str = "no member has the tag service=wbe: the values of service are db, my web";

/// Starts `a` for the service `my web`, and `b` for `db`.
fn two_services() -> [Member; 2] {
    let a = Member::start_at(
        "a",
        &free_addr(),
        &[],
        &["--tag", "service=my web,port=8080", "--watch-port=false"],
    );
    let b = Member::start_at("b", &free_addr(), &[&a.addr], &["--tag", "service=db"]);
    wait_one_view([&a, &b].into_iter());
    [a, b]
}

#[test]
fn a_filter_works_or_is_refused_on_every_route() {
    let [a, _b] = two_services();
    for route in ["members", "serving"] {
        let list = a.get(&format!("/v1/{route}?tag=service=db&_=1"));
        assert_eq!(
            (list["members"].as_array().unwrap().len(), &list["members"][0]["name"]),
            (1, &json!("b"))
        );
    }
    let targets = a.get("/v1/sd?tag=service=db");
    assert_eq!((targets.as_array().unwrap().len(), &targets[0]["labels"]["member"]), (1, &json!("b")));
    for (request, advice) in [
        ("GET /v1/serving?service=web", "write tag=service=web"),
        ("GET /v1/members?service=web", "write tag=service=web"),
        ("GET /v1/sd?tags=service=web", "no parameter \"tags\""),
        ("GET /v1/sd?tag=web", "KEY=VALUE"),
        ("GET /v1/serving?tag=a=1&tag=b=2", "each once"),
        ("GET /v1/serving?tag=a=1,a=2", "one for each key"),
        ("GET /v1/view?tag=service=web", "it takes follows, held"),
        ("GET /v1/view?follows=no", "follows=false"),
        ("GET /v1/events?member=b", "it takes quiet"),
        ("GET /readyz?service=web", "leave it out"),
        ("POST /v1/drain?member=b", "leave it out"),
    ] {
        let (status, problem) = a.http(request, "");
        assert_eq!(status, 400, "{request}");
        assert_has(problem["detail"].as_str().unwrap(), &[advice]);
    }
    for path in ["/?from=mail", "/healthz?probe=1", "/metrics?module=gms"] {
        assert_eq!(a.http(&format!("GET {path}"), "").0, 200, "{path}");
    }
}

#[test]
fn filters_know_the_named_services() {
    let dir = TempDir::new().unwrap();
    let file = dir.write(
        "gms.toml",
        "tag = 'http=9'\n[service.cache]\nport = 6379\nwatch_port = false\n[service.worker]",
    );
    let a = Member::start_at("a", &free_addr(), &[], &["--config", &file]);
    let b = Member::start_at(
        "b",
        &free_addr(),
        &[&a.addr],
        &["--tag", "service=web,port=8080", "--watch-port=false"],
    );
    wait_one_view([&a, &b].into_iter());
    for (query, port) in [("service=cache", ":6379"), ("service=web", ":8080"), ("http=9", ":9")] {
        let targets = a.get(&format!("/v1/sd?tag={query}"));
        assert!(
            targets[1].is_null() && targets[0]["targets"][0].as_str().unwrap().ends_with(port),
            "{targets}"
        );
    }
    assert_eq!(a.get("/v1/sd?tag=service=worker"), json!([]));
    assert_eq!(a.get("/v1/members?tag=service=cache")["members"][0]["tags"]["port"], "6379");
    for flags in ["", "--serving"] {
        eventually(
            &mut ask(&a, &format!("members --tag service=db {flags}")),
            0,
            "service are cache, web, worker",
        );
    }
}

#[test]
fn a_filtered_list_ignores_changes_of_other_members() {
    let [a, b] = two_services();
    let version = || a.get("/v1/members?tag=service=db")["version"].clone();
    let before = version();
    stdout(&mut ask(&a, "tag set n=1"));
    a.wait_answer("GET /v1/members/a", |member| member["tags"]["n"] == "1");
    assert_eq!(version(), before);
    stdout(&mut ask(&b, "tag set n=2"));
    until("a new version", version, |now| *now != before);
}

#[test]
fn a_filter_without_a_match_says_what_there_is() {
    let ([a, _b], dir) = (two_services(), TempDir::new().unwrap());
    for flags in ["", "--serving"] {
        eventually(&mut ask(&a, &format!("members --tag service=wbe {flags}")), 0, NO_MATCH);
        let line = format!("members --watch --json --at {} --tag service=wbe {flags}", a.http);
        let _follower = follower(&dir, "lists", line.trim());
        dir.wait_for("lists.log", NO_MATCH);
    }
    assert_eq!(a.get("/v1/members?tag=service=wbe")["warning"], NO_MATCH);
    says(&mut ask(&a, "members --tag role=db"), 0, "the keys are port, service");
    for command in ["members", "view"] {
        says(&mut ask(&a, &format!("{command} --name ^c")), 0, "no name matches ^c: the members are a, b");
    }
    assert_eq!(streams(&mut ask(&a, "members --tag service=db --status suspect")).2, "");
}

#[test]
fn a_tag_means_the_same_everywhere_or_is_refused() {
    const RUN: &str = "run --bind 127.0.0.1:0 --http 127.0.0.1:0";
    let dir = TempDir::new().unwrap();
    let a = Member::start_at(
        "a",
        &free_addr(),
        &[],
        &["--tag", "service=web,token=abc==,port=8080", "--watch-port=false"],
    );
    wait_one_view([&a].into_iter());
    for (tags, why) in [("owner=cn=ops,ou=it", "comma ends a tag"), ("a=1,a=2", "one for each key")] {
        dir.write("file.toml", format!("tag = ['{tags}']"));
        says(&mut dir.command("config check file.toml"), 2, why);
        says(&mut dir.command(&format!("{RUN} --config file.toml")), 2, why);
        says(&mut dir.command(&format!("{RUN} --tag {tags}")), 2, why);
        says(dir.command(RUN).env("GMS_TAG", tags), 2, why);
    }
    says(&mut dir.command(&format!("{RUN} --tag a=1 --tag a=2")), 2, "one for each key");
    says(&mut ask(&a, "tag set a=1 a=2"), 2, "one for each key");
    says(&mut ask(&a, "members --tag a=1 --tag a=2"), 2, "one for each key");
    says(&mut ask(&a, "tag set zone=a,rack=1"), 2, "give each tag its own argument");
    let client = gms_api::client::Blocking::new(gms_api::client::Client::new(&a.http)).unwrap();
    let read = client.ask(async |client| client.watch_serving(&[("service", "web,port=8080")]).next().await);
    assert_has(&read.unwrap_err().to_string(), &["comma ends a tag"]);

    // Outside a list, a value may be any text.
    let text = r#"{"a":1,"url":"/x?y=1"}"#;
    stdout(&mut ask(&a, &format!("tag set shards=1,2 owner=cn=ops,ou=it json={text}")));
    assert_eq!(a.http("POST /v1/tags", &json!({ "set": { "labels": "a,b=c" } }).to_string()).0, 202);
    let expected = json!({
        "service": "web", "port": "8080", "token": "abc==",
        "shards": "1,2", "owner": "cn=ops,ou=it", "json": text, "labels": "a,b=c",
    });
    a.wait_answer("GET /v1/serving?tag=token=abc==,port=8080", |list| list["members"][0]["tags"] == expected);
}

/// Returns the command of `gms-follow@` with these `FLAGS`, after what systemd does to its line.
fn unit(member: &Member, flags: &str) -> Command {
    let text = fs::read_to_string(gms_lab::in_repository("deploy/systemd/gms-follow@.service")).unwrap();
    let text = text.replace("\\\n", " ").replace("$$", "$").replace("/usr/bin/gms", r#""$PROGRAM""#);
    let line = text.lines().find_map(|line| line.strip_prefix("ExecStart=/bin/sh -fc '")).unwrap();
    let script = line.split_once('\'').unwrap().0.replace("\\n", "\n");
    let mut command = build("/bin/sh", &["-fc", &script, "gms-follow", "absent.conf"]);
    command.envs([("FLAGS", flags), ("COMMAND", "cat"), ("GMS_AT", &member.http)]);
    command.env("PROGRAM", gms(&[]).get_program());
    command
}

#[test]
fn the_flags_of_the_followers_unit_take_quotes() {
    let ([a, _b], dir) = (two_services(), TempDir::new().unwrap());
    for (flags, names) in [
        ("--serving --tag \"service=my web\"", "a"),
        ("--name '^(b|c)$'\n  --resync 1s\n", "b"),
        ("--name .*", "ab"),
        ("", "ab"),
    ] {
        let _follower = Guard::start(unit(&a, flags).stdout(fs::File::create(dir.file("lists")).unwrap()));
        assert_eq!(lists_until(&dir, "lists", names), [names], "{flags}");
    }
    for flags in ["--tag \"service=web", "--name a|true", "--tag a=1;b=2"] {
        says(&mut unit(&a, flags), 2, "FLAGS: close each quote");
    }
}

#[test]
fn a_restarted_voter_gives_all_targets_or_none() {
    let cluster = Cluster::new(3);
    let start = |n| cluster.run(n, &format!("--join {}", cluster.addrs[0]));
    let [voter, b, c] = [0, 1, 2].map(start);
    wait_one_view([&voter, &b, &c].into_iter());
    drop(voter);
    let voter = start(0);
    let targets = || {
        let state = voter.get("/v1/view")["state"].clone();
        let (status, targets) = voter.http("GET /v1/sd", "");
        let has_rested = voter.get("/v1/view")["state"] == "member";
        assert!(status == 503 || has_rested, "{state}: {targets}");
        targets
    };
    until("all targets", targets, |targets| targets[2].is_object());
}
