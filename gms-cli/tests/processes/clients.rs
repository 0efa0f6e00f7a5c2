//! HTTP and the client commands against running members.

use std::net::TcpStream;

use crate::jobs::expect;
use crate::support::*;

#[test]
fn members_and_view_show_the_cluster() {
    let members = cluster(3);
    let at = &members[1].http;
    // A lease needs only a majority, so the third seed may not have answered yet.
    members[1].wait_answer("GET /v1/view", |view| view["quorum"]["may_lose"] == 1);
    let table = printed(&["members", "--at", at]);
    assert_eq!(table.lines().count(), 4, "{table}");
    let list: Value =
        serde_json::from_str(&printed(&["members", "--at", at, "--json", "--name", "m[12]"])).unwrap();
    assert_eq!(list.as_array().unwrap().len(), 2);
    let suspects = printed(&["members", "--at", at, "--json", "--status", "suspect"]);
    assert_eq!(suspects, "[]\n");
    let view: Value = serde_json::from_str(&printed(&["view", "--at", at, "--json"])).unwrap();
    assert_eq!((&view["me"], &view["state"]), (&"m2".into(), &"member".into()));
    assert_eq!(view["quorum"]["may_lose"], 1, "{view}");
    assert_has(&printed(&["view", "--at", at]), &["voters       3 of 3 reachable, 2 needed, 1 may be lost"]);
}

#[test]
fn commands_reach_the_cluster() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    assert_eq!(printed(&["check", "m2", "--at", &at]), "m2: alive\n");
    let (code, said) = outcome(&["check", "m9", "--at", &at]);
    assert_eq!((code, said.as_str()), (1, "gms: there is no member \"m9\"; members are: m1, m2, m3\n"));
    printed(&["suspect", "m2", "--reason", "answers no queries", "--at", &at]);
    assert_eq!(members[0].wait_event("member_suspected")["note"], "answers no queries");
    members[0].wait_event("member_cleared");
    printed(&["suspect", "m2", "--at", &at]);
    members[0].wait_event("member_cleared");
    let warning = "m3 will join again as a new member";
    ends_with(0, &["remove", "m3", "--reason", "scrapped", "--at", &at], &[warning]);
    let view = members[0].wait_gone("expelled", "m3");
    assert_eq!(view["expulsions"][0]["reason"], "scrapped");
    assert_eq!(members[2].wait_event("excluded")["reason"], "scrapped");
    // Without it, the next one to leave would take the majority with it.
    members[0].wait_gone("joined", "m3");
    settle(&mut members);
    let at = members[1].http.clone();
    assert_eq!(printed(&["leave", "--at", &at]), "left\n");
    members[0].wait_gone("left", "m2");
    assert_eq!(members[1].ended(), Some(0));
}

#[test]
fn a_member_without_its_majority_makes_clients_end_with_six() {
    let mut members = cluster(3);
    members[1].signal(Signal::STOP);
    members[2].signal(Signal::STOP);
    members[0].wait_event("isolated");
    ends_with(6, &["view", "--at", &members[0].http], &[]);
    let (status, why) = members[0].http("GET /readyz", "");
    assert_eq!(status, 503, "{why}");
    assert_eq!(members[0].http("GET /healthz", "").0, 200);
}

#[test]
fn a_member_alone_starts_before_it_joins() {
    let mut member = Member::start("m1", &[]);
    member.wait_event("joined");
    let told = expect(&member.http, "why m1", 0, "m1 joined");
    let (started, joined) = (told.find("m1 started"), told.find("m1 joined"));
    assert!(started.is_some() && started < joined, "{told}");
}

#[test]
fn events_are_followed_until_the_member_stops() {
    let members = cluster(2);
    let out = tempfile::NamedTempFile::new().unwrap();
    let read = || fs::read_to_string(out.path()).unwrap();
    let mut follower = gms(&["events", "--json", "--at", &members[1].http]);
    let mut follower = Guard::start(follower.stdout(out.reopen().unwrap()));
    // Only a first event proves that the follower listens. Until it comes, a tag changes.
    let mut count = 0;
    let change_tag = || {
        count += 1;
        members[1].http("POST /v1/tags", &json!({ "set": { "count": count.to_string() } }).to_string());
        read()
    };
    until("the follower prints an event", change_tag, |events| !events.is_empty());
    members[1].signal(Signal::TERM);
    assert!(follower.ended().success());
    let last: Value = serde_json::from_str(read().lines().last().unwrap()).unwrap();
    assert_eq!(last["event"], "stopped", "{}", read());
}

#[test]
fn a_reader_of_events_resumes_where_it_broke() {
    let mut members = cluster(2);
    let read = |last: u64| {
        let mut stream = TcpStream::connect(&members[0].http).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        write!(stream, "GET /v1/events HTTP/1.1\r\nhost: localhost\r\nlast-event-id: {last}\r\n\r\n")
            .unwrap();
        let ids = BufReader::new(stream).lines().map_while(Result::ok);
        ids.filter_map(|line| line.strip_prefix("id: ").and_then(|id| id.parse::<u64>().ok()))
    };
    let first: Vec<u64> = read(0).take(2).collect();
    let again: Vec<u64> = read(first[0]).take(1).collect();
    assert_eq!(again, first[1..]);
    assert!(members[0].is_running());
}

#[test]
fn the_program_of_on_event_gets_each_event_and_a_hung_one_holds_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let script = |name: &str, body: &str| dir.write_script(name, &format!("#!/bin/sh\n{body}\n"));
    let log = dir.file("log");
    let noting = script("noting", &format!("cat >> {log}; echo \"$GMS_EVENT\" | head -c 1 >> {log}"));
    let hung = script("hung", "exec sleep 1000");
    let mut first = Member::start_at("m1", "127.0.0.1:0", &[], &["--on-event", &noting]);
    first.wait_event("joined");
    let seed = first.addr.clone();
    let mut second = Member::start_at("m2", "127.0.0.1:0", &[&seed], &["--on-event", &hung]);
    second.wait_event("joined");
    assert_eq!(second.end_by(Signal::TERM), Some(0));
    first.wait_gone("left", "m2");
    assert_eq!(first.end_by(Signal::TERM), Some(0));
    assert_has(&dir.read("log"), &["\"event\":\"started\"", "\"event\":\"joined\""]);
}

#[test]
fn a_reader_that_never_reads_holds_neither_the_member_nor_its_end() {
    let run = words("run --bind 127.0.0.1:0 --http off --log trace --member-timeout 1s");
    let mut member = Guard::piped(&mut gms(&run));
    let mut line = String::new();
    BufReader::new(member.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("started"), "{line}");
    assert!(member.end_by(Signal::TERM).success());
}

#[test]
fn seeds_are_listed_added_and_removed_one_at_a_time() {
    let mut members = cluster(3);
    let (at, old) = (members[0].http.clone(), seeds(&members));
    expect(&at, "seeds", 0, "in contact");
    let addr = free_addr();
    ends_with(2, &["seeds", "add", "nowhere:0", "--at", &at], &["HOST:PORT"]);
    let mut fourth = Member::start_at("m4", &addr, &[&format!("{old},{addr}")], &[]);
    fourth.wait_lease();
    let said = printed(&["seeds", "add", &addr, "--at", &at]);
    assert!(said.contains("Now restart the members") && said.contains(&addr), "{said}");
    ends_with(1, &["seeds", "remove", &members[2].addr, "--at", &at], &["started with another --join"]);
    assert!(members.iter_mut().all(Member::is_running));
}

#[test]
fn a_survivor_goes_on_without_seeds_that_are_lost_for_good() {
    let mut members = cluster(3);
    let mut survivor = members.remove(0);
    let at = survivor.http.clone();
    ends_with(1, &["recover", "--lost", &members[0].addr, "--at", &at], &["a majority of the voters works"]);
    let lost = seeds(&members);
    drop(members);
    survivor.wait_event("isolated");
    let advice = format!("--lost {lost}");
    until("the lost seeds", || printed(&["recover", "--at", &at]), |it| it.contains(&advice));
    printed(&["recover", "--lost", &lost, "--at", &at]);
    survivor.wait_event("excluded");
    survivor.wait_event("lease_started");
}
