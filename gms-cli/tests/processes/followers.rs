//! Followers of the member list and of events, while their members die and restart.

use crate::jobs::expect;
use crate::support::*;

/// Starts `gms LINE`, with its output in the files `NAME` and `NAME.log`.
pub(crate) fn follower(dir: &TempDir, name: &str, line: &str) -> Guard {
    let file = |name: &str| fs::File::create(dir.file(name)).unwrap();
    Guard::start(dir.command(line).stdout(file(name)).stderr(file(&format!("{name}.log"))))
}

/// Waits until the last list in a file has these names. Returns the names in each list, without repeats.
#[track_caller]
pub(crate) fn lists_until(dir: &TempDir, file: &str, last: &str) -> Vec<String> {
    let names = |line: &str| {
        let members: Vec<gms_api::Member> = serde_json::from_str(line).ok()?;
        let mut names: Vec<_> = members.into_iter().map(|it| it.name).collect();
        names.sort();
        Some(names.concat())
    };
    let read = || dir.read(file).lines().filter_map(names).collect::<Vec<_>>();
    let mut lists = until(last, read, |lists| lists.last().is_some_and(|it| it == last));
    lists.dedup();
    lists
}

#[test]
fn a_joining_member_gives_no_empty_list() {
    let member = Member::start("a", &[&free_addr()]);
    let (code, list, said) = streams(&mut gms(&["members", "--json", "--at", &member.http]));
    assert_eq!((code, list.as_str()), (6, ""), "{said}");
    ends_with(6, &["members", "--serving", "--at", &member.http], &["has not joined"]);
    for route in ["members", "members/b", "serving", "sd"] {
        assert_eq!(member.http(&format!("GET /v1/{route}"), "").0, 503, "{route}");
    }
}

#[test]
fn a_list_outlasts_the_only_seeds_restart() {
    let (dir, seed) = (tempfile::tempdir().unwrap(), free_addr());
    // b holds c for a time that grows with the member timeout. A busy machine must let c rejoin within it.
    let start = |name, bind: &str| Member::start_at(name, bind, &[&seed], &["--member-timeout", "4s"]);
    let mut a = start("a", &seed);
    let [mut b, c] = ["b", "c"].map(|name| start(name, &free_addr()));
    b.wait_view(&["a", "b", "c"]);
    b.wait_lease();
    let _follower = follower(&dir, "lists", &format!("members --watch --json --at {}", b.http));
    lists_until(&dir, "lists", "abc");
    b.get("/v1/sd");
    // The new cluster lacks c for a while.
    c.signal(Signal::STOP);
    a.end_by(Signal::KILL);
    // Otherwise b would spend most of the grace period on noticing that.
    b.wait_event("isolated");
    let _a = start("a", &seed);
    b.wait_event("rejoined");
    assert_eq!(b.get("/v1/sd").as_array().unwrap().len(), 3);
    c.signal(Signal::CONT);
    b.wait_gone("joined", "c");
    let _d = start("d", &free_addr());
    assert_eq!(lists_until(&dir, "lists", "abcd"), ["abc", "abcd"]);
}

#[test]
fn a_failed_run_repeats_with_the_newest_list() {
    let dir = tempfile::tempdir().unwrap();
    let script =
        "mkdir lock || touch overlap; cat; until [ -e go ]; do sleep 0.02; done; rmdir lock; [ -e ok ]";
    dir.write("apply", format!("{script} && echo applied"));
    let line = "members --watch --tag role=web --at unix:socket -- sh apply";
    let mut follower = follower(&dir, "lists", line);
    dir.wait_for("lists.log", "waiting for the first list");
    let a = Member::start_at("a", &free_addr(), &[], &["--socket", &dir.file("socket")]);
    lists_until(&dir, "lists", "");
    let mut b = Member::start_at("b", &free_addr(), &[&a.addr], &["--tag", "role=web"]);
    b.wait_event("joined");
    dir.write("go", "");
    lists_until(&dir, "lists", "b");
    dir.wait_for("lists.log", "trying again in 500ms");
    dir.write("ok", "");
    dir.wait_for("lists", "applied");
    let request =
        format!("/v1/members?after={}&wait_ms=40000", a.get("/v1/members")["version"].as_str().unwrap());
    b.signal(Signal::KILL);
    assert!(!request.contains(a.get(&request)["version"].as_str().unwrap()));
    assert_eq!(lists_until(&dir, "lists", ""), ["", "b", ""]);
    assert!(follower.end_by(Signal::TERM).success() && !dir.path().join("overlap").exists());
}

#[test]
fn a_failover_brings_no_old_news() {
    let dir = tempfile::tempdir().unwrap();
    let a = Member::start("a", &[]);
    let mut b = Member::start("b", &[&a.addr]);
    b.wait_lease();
    let at = format!("--at {},{}", b.http, a.http);
    let _lists = follower(&dir, "lists", &format!("members --watch --json {at}"));
    let _events = follower(&dir, "events", &format!("events {at}"));
    let mut count = 0;
    let mut retag = || {
        count += 1;
        a.http("POST /v1/tags", &json!({ "set": { "n": count.to_string() } }).to_string());
        dir.read("events")
    };
    until("a tag shows", &mut retag, |events| events.contains("a now has the tags n="));
    lists_until(&dir, "lists", "ab");
    b.signal(Signal::KILL);
    assert_eq!(lists_until(&dir, "lists", "a"), ["ab", "a"]);
    let goes_on = |events: &String| {
        events.split_once("events are missing").is_some_and(|(_, new)| new.contains("tags"))
    };
    let events = until("events go on", retag, goes_on);
    assert!(!events.contains("joined"), "{events}");
}

#[test]
fn a_single_call_waits_for_a_new_cluster() {
    let cluster = Cluster::new(2);
    let [mut a, _b] = [0, 1].map(|n| cluster.run(n, "--member-timeout 3s"));
    a.wait_event("joined");
    let filters = ["--name=db", "--tag=service=db"];
    let calls = filters.map(|it| follower(&cluster.dir, it, &format!("members --json {it} --at {}", a.http)));
    let status = a.http("GET /v1/members", "").0;
    assert_eq!((status, calls.map(|mut call| call.ended().code())), (503, [Some(0); 2]));
    assert_eq!(filters.map(|file| cluster.dir.read(file)), ["[]\n"; 2]);
}

/// Opens `/v1/events` with these headers, and returns the lines of the answer.
fn event_stream(member: &Member, query: &str, headers: &str) -> impl Iterator<Item = String> + use<> {
    let mut stream = std::net::TcpStream::connect(&member.http).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    write!(stream, "GET /v1/events{query} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n").unwrap();
    BufReader::new(stream).lines().map_while(Result::ok)
}

#[test]
fn only_another_members_reader_skips_the_past() {
    let mut a = Member::start("a", &[]);
    let mut b = Member::start("b", &[&a.addr]);
    b.wait_view(&["a", "b"]);
    a.wait_view(&["a", "b"]);
    let of_a = event_stream(&a, "", "").find_map(|line| line.strip_prefix("id: ").map(String::from)).unwrap();
    // The first id matches no member.
    let streams = ["3141592653589793", &of_a].map(|id| {
        let mut lines = event_stream(&b, "", &format!("last-event-id: {id}\r\n"));
        assert!(lines.any(|line| line == "event: lagged"));
        lines
    });
    b.end_by(Signal::TERM);
    assert_eq!(streams.map(|mut lines| lines.any(|line| line == "event: joined")), [true, false]);
}

#[test]
fn watchers_and_readers_have_their_own_limits() {
    let (dir, mut a) = (tempfile::tempdir().unwrap(), Member::start("a", &[]));
    a.wait_lease();
    let _first = follower(&dir, "first", &format!("members --watch --json --at {}", a.http));
    lists_until(&dir, "first", "a");
    // A watcher opens its stream before it reads a second list.
    let _b = Member::start("b", &[&a.addr]);
    lists_until(&dir, "first", "ab");
    let fill = |query| {
        let open = |_| {
            let mut lines = event_stream(&a, query, "");
            lines.next().unwrap().contains("200").then_some(lines)
        };
        (0..100).map_while(open).collect::<Vec<_>>()
    };
    let (watchers, readers) = (fill("?watcher=true"), fill(""));
    assert_eq!((watchers.len(), readers.len()), (63, 64));
    let _late = follower(&dir, "late", &format!("members --watch --json --at {}", a.http));
    lists_until(&dir, "late", "ab");
    let _c = Member::start("c", &[&a.addr]);
    lists_until(&dir, "late", "abc");
}

#[test]
fn every_outlet_shows_a_leave_that_no_view_does() {
    // Without the coordinator, no view can be made for that long.
    let cluster = Cluster::with_flags(4, "--member-timeout 10s");
    let join = format!("--join {}", cluster.list(&[0, 1, 2]));
    let members = [0, 1, 2, 3].map(|n| cluster.run(n, &join));
    wait_one_view(members.iter());
    let lost = coordinator(&members);
    let asked = &members[(lost + 1) % 3];
    let mut lines = event_stream(asked, "?watcher=true", "");
    let greeting = lines.find(|line| line.starts_with("id:")).unwrap();

    members[lost].signal(Signal::STOP);
    members[3].signal(Signal::TERM);
    // An event would have a new id.
    assert_eq!(lines.find(|line| line.starts_with("id:")), Some(greeting));
    assert_has(&asked.http_text("GET /metrics"), &[r#"gms_services{state="leaving"} 1"#]);
    says(&mut ask(asked, "why m3"), 0, "shutting down");
}

#[test]
fn every_outlet_tells_whether_a_member_serves() {
    let dir = tempfile::tempdir().unwrap();
    let check =
        format!("until [ -e {} ]; do sleep 0.05; done; [ ! -e {} ]", dir.file("go"), dir.file("sick"));
    let socket = format!("--socket={}", dir.file("socket"));
    let flags =
        ["--tag=s=web", &socket, "--health-cmd", &check, "--health-interval=100ms", "--health-timeout=1h"];
    let mut a = Member::start_at("a", &free_addr(), &[], &flags);
    let _follower = follower(
        &dir,
        "lists",
        "members --serving --tag s=web --watch --resync 100ms --at unix:socket -- cat",
    );
    expect(&a.http, "wait --serving --timeout 500ms", 1, "a is unchecked");
    expect(&a.http, "members --serving --json", 0, "[]");
    assert!(!expect(&a.http, "status", 0, "healthy").contains("check fails"));
    dir.write("go", "");
    expect(&a.http, "wait --serving", 0, "");
    let mut b = Member::start_at("b", &free_addr(), &[&a.addr], &["--health-cmd=false"]);
    expect(
        &a.http,
        "wait --serving --members 2",
        0,
        "waits only for a, and --members counts all members: 1 of 2",
    );
    b.end_by(Signal::TERM);
    wait_until("the program runs again", || dir.read("lists").lines().count() > 2);

    dir.write("sick", "");
    dir.wait_for("lists.log", "stay in: they are failing");
    expect(&a.http, "why a", 0, "a does not serve: its health check has failed for");
    let gauges = [r#"gms_services{state="failing"} 1"#, r#"gms_out_of_service{peer="a"} 1"#];
    assert_has(&a.http_text("GET /metrics"), &gauges);
    a.wait_answer("GET /v1/serving?tag=s=web", |list| list["members"][0]["service"] == "failing");
    a.wait_answer("GET /v1/serving?tag=s=web,t=u", |list| list["members"] == json!([]));
    let (status, problem) = a.http("GET /v1/serving?tag=web", "");
    assert_eq!(status, 400);
    assert!(problem["detail"].as_str().unwrap().contains("KEY=VALUE"));

    // Only the follower still knows that a has served.
    a.end_by(Signal::TERM);
    let a = Member::start_at("a", &free_addr(), &[], &flags);
    dir.wait_for("lists", a.get("/v1/view")["id"].as_str().unwrap());
    expect(&a.http, "members --serving --json", 0, "[]");
    expect(&a.http, "drain --wait", 0, "no work left");
    assert_eq!(lists_until(&dir, "lists", ""), ["a", ""]);
}

#[test]
fn followers_get_warnings_without_a_majority() {
    // With this timeout, a stall removes no member before the seed freezes.
    let start = |name: &str, join: &str| {
        let line = format!(
            "run --json --member-timeout 3s --bind 127.0.0.1:0 --http 127.0.0.1:0 --name {name}{join}"
        );
        Member::spawn(name, gms(&words(&line)))
    };
    let (dir, seed) = (tempfile::tempdir().unwrap(), start("a", ""));
    let mut others = ["b", "c", "d"].map(|name| start(name, &format!(" --join {}", seed.addr)));
    for member in &mut others {
        member.wait_view(&["a", "b", "c", "d"]);
    }
    let [b, c, _] = &others;
    let filters = ["--serving", "--skip-quiet"];
    let line = |filter| format!("members --watch --json {filter} --at {},{}", seed.http, b.http);
    let _followers = filters.map(|it| follower(&dir, it, &line(it)));
    let all_get = |names| filters.map(|file| lists_until(&dir, file, names));
    all_get("abcd");
    seed.signal(Signal::STOP);
    dir.wait_for("--serving.log", "cut off from the majority");
    c.signal(Signal::STOP);
    all_get("bd");
    c.signal(Signal::CONT);
    all_get("bcd");
}

#[test]
fn restarted_backends_serve_without_a_majority() {
    let cluster = Cluster::new(5);
    let start =
        |n, tag| cluster.run(n, &format!("--join {} --member-timeout 3s --tag s={tag}", cluster.addrs[0]));
    let (seed, balancer) = (start(0, "seed"), start(1, "balancer"));
    let [_steady, backends @ ..] = [2, 3, 4].map(|n| start(n, "web"));
    let line = format!("members --watch --json --serving --tag s=web --at {}", balancer.http);
    let _follower = follower(&cluster.dir, "lists", &line);
    lists_until(&cluster.dir, "lists", "m2m3m4");
    drop(seed);
    cluster.dir.wait_for("lists.log", "cut off from the majority");
    drop(backends);
    lists_until(&cluster.dir, "lists", "m2");
    let [_waiting, frozen] = [3, 4].map(|n| start(n, "web"));
    lists_until(&cluster.dir, "lists", "m2m3m4");
    frozen.signal(Signal::STOP);
    lists_until(&cluster.dir, "lists", "m2m3");
}

#[test]
fn a_balancer_that_hears_nobody_lists_all_backends() {
    let cluster = Cluster::new(4);
    let start =
        |n, tag| cluster.run(n, &format!("--join {} --member-timeout 3s --tag s={tag}", cluster.addrs[0]));
    let (backends, balancer) = ([0, 1, 2].map(|n| start(n, "web")), start(3, "balancer"));
    let line = format!("members --watch --json --serving --tag s=web --at {}", balancer.http);
    let _follower = follower(&cluster.dir, "lists", &line);
    lists_until(&cluster.dir, "lists", "m0m1m2");
    for (backend, list) in backends.iter().zip(["m1m2", "m2", "m0m1m2"]) {
        backend.signal(Signal::STOP);
        lists_until(&cluster.dir, "lists", list);
    }
}

#[test]
fn a_member_stops_serving_before_its_job_ends() {
    let (dir, seed) = (tempfile::tempdir().unwrap(), cluster(1).remove(0));
    dir.write("job", "trap '' TERM; echo runs; until [ -e go ]; do sleep 0.05; done");
    let member = format!("--name b --bind 127.0.0.1:0 --http 127.0.0.1:0 --member-timeout {MEMBER_TIMEOUT}");
    let line = format!("lead job {member} --join {} --tag s=web --stop-timeout 5m -- sh job", seed.addr);
    let mut lead = follower(&dir, "out", &line);
    dir.wait_for("out", "runs");
    std::thread::scope(|scope| {
        scope.spawn(|| lead.end_by(Signal::TERM));
        seed.wait_answer("GET /v1/members/b", |member| member["service"] == "draining");
        dir.write("go", "");
    });
}
