//! Bad input: one sentence that says what and what to do, the documented exit code, nothing left running.

use std::net::{TcpListener, UdpSocket};

use crate::support::*;

/// Flags that every member of these tests has.
const QUIET: [&str; 8] = ["run", "--log", "off", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--json"];

#[track_caller]
fn refused(code: i32, more: &[&str], parts: &[&str]) -> String {
    ends_with(code, &[&QUIET, more].concat(), parts)
}

#[test]
fn an_address_in_use_ends_with_one() {
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let addr = taken.local_addr().unwrap().to_string();
    let said = ends_with(1, &["run", "--log", "off", "--http", "off", "--bind", &addr], &[]);
    assert_has(&said, &["--bind", &addr, "choose another port"]);
    assert_eq!(said.lines().count(), 1, "{said}");
}

#[test]
fn a_busy_http_port_ends_with_one() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = taken.local_addr().unwrap().to_string();
    let said = ends_with(1, &["run", "--log", "off", "--bind", "127.0.0.1:0", "--http", &addr], &[]);
    let advice = "choose another port, 0 to pick one, or off for no HTTP interface";
    assert_eq!(said, format!("gms: --http {addr} is in use: {advice}\n"));
}

#[test]
fn a_second_job_is_led_to_one_member() {
    let first = Member::start("first", &[]);
    let second = |http| gms(&["lead", "b", "--alone", "--bind", &first.addr, "--http", http, "--", "true"]);
    let way = format!("`gms run` once, and each job with `gms lead NAME --at {} ", first.http);
    complains(&mut second(&first.http), 1, &["by the member first", &way]);
    complains(&mut second("off"), 1, &["one `gms run` on this host, and give each job --at"]);
}

#[test]
fn errors_name_the_variable_that_is_wrong() {
    for (value, flags, expected) in [
        ("soon", &["run"][..], "invalid value 'soon' for 'GMS_MEMBER_TIMEOUT': not a duration"),
        ("1ms", &["run"], "gms: GMS_MEMBER_TIMEOUT is 1ms, which is not between 100ms and 600s"),
        ("soon", &["config", "show"], "invalid value 'soon' for 'GMS_MEMBER_TIMEOUT': not a duration"),
        ("5s", &["run", "--member-timeout", "1ms"], "gms: --member-timeout is 1ms"),
    ] {
        complains(gms(flags).env("GMS_MEMBER_TIMEOUT", value), 2, &[expected]);
    }
}

#[test]
fn top_needs_a_terminal() {
    for (at, url) in [
        ("10.0.0.1:80", "http://10.0.0.1:80/"),
        ("https://a:443", "https://a:443/"),
        ("http://127.0.0.1:1/gms", "http://127.0.0.1:1/gms"),
    ] {
        ends_with(2, &["top", "--at", at], &["gms status --watch", &format!("open {url} in")]);
    }
}

#[test]
fn bad_flags_and_values_end_with_two() {
    for (flags, hint) in [
        (&["--no-such-flag"][..], "--no-such-flag"),
        (&["--member-timeout", "50ms"], "--member-timeout is 50ms, which is not between 100ms and 600s"),
        (&["--heartbeat-interval", "4s"], "--heartbeat-interval is 4s"),
        (&["--refused-grace", "5s"], "--refused-grace is 5s"),
        (&["--join-timeout", "1ms"], "--join-timeout is 1ms"),
        (&["--join", "dns:orders:7790"], "a seed is one process"),
        (&["--cluster", ""], "cluster name \"\" must have 1 to 64 bytes"),
        (&["--name", ""], "member \"\": name must have 1 to 64 bytes and no control characters"),
        (&["--tag", &format!("{}=v", "k".repeat(65))], "a member has at most 16 tags"),
        (&["--member-timeout", "0s"], "--member-timeout is 0s, which"),
        (&["--token-file", "/nonexistent/token"], "the token file /nonexistent/token can't be used"),
        (
            &["--tls-cert", "nope.pem", "--tls-key", "nope.key", "--tls-ca", "ca.pem"],
            "--tls-cert needs --transport quic",
        ),
        (&["--on-event", "/dev/null"], "--on-event /dev/null can't be run"),
        (&["--on-event", "no-such-program-anywhere"], "--on-event"),
        (&["--on-event", "/nonexistent/program"], "--on-event"),
        (&["--http-secret", "/nonexistent/secret"], "--http-secret"),
    ] {
        refused(2, flags, &[hint]);
    }
}

#[test]
fn a_misspelt_log_level_is_refused() {
    for level in ["debugg", "gms=debugg", "info,debugg"] {
        let hint = "\"debugg\" is no level: write off, error, warn, info, debug or trace";
        ends_with(2, &["run", "--log", level], &[hint]);
    }
}

#[test]
fn a_dead_seed_ends_with_three_and_is_listed_with_its_answer() {
    let dead = free_addr();
    let flags = ["--join", &dead, "--join-timeout", "1s", "--member-timeout", "1s"];
    let answer = format!("{dead} refused the connection");
    refused(3, &flags, &[&answer, "start gms on those hosts"]);
}

#[test]
fn the_program_prints_a_failed_join_once() {
    let line = format!(
        "run --http off --bind 127.0.0.1:0 --join {} --join-timeout 1s --member-timeout 1s",
        free_addr()
    );
    let said = says(&mut gms(&words(&line)), 3, "could not join");
    assert_eq!(["could not join", "stopped: "].map(|it| said.matches(it).count()), [1, 1], "{said}");
}

#[test]
fn too_few_seeds_to_found_with_are_counted_and_one_that_does_not_resolve_is_listed() {
    let [own, dead] = [(); 2].map(|()| free_addr());
    let seeds = format!("{own},{dead},no-such-host.invalid:7790");
    let line =
        format!("run --log off --http off --bind {own} --join {seeds} --join-timeout 2s --member-timeout 1s");
    let answer = "no-such-host.invalid:7790 does not resolve";
    ends_with(3, &words(&line), &["1 of 3 voters are up, and 2 are needed", answer]);
}

#[test]
fn the_first_seed_in_a_replicas_event_sums_up_its_search() {
    let [own, dead] = [(); 2].map(|()| free_addr());
    let hosts = format!("any:{dead}");
    let waiting = Member::start_at("m1", &own, &[hosts.as_str()], &[]).wait_event("waiting");
    let expected = json!([
        { "seed": hosts, "answer": "does not answer" },
        { "seed": dead, "answer": "refused the connection" },
    ]);
    assert_eq!(waiting["seeds"], expected, "{waiting}");
}

#[test]
fn a_member_says_what_its_seeds_answer_while_it_waits() {
    let [own, other, dead] = [(); 3].map(|()| free_addr());
    let seeds = [own.as_str(), &other, &dead];
    let mut member = Member::start_at("m1", &own, &seeds, &[]);
    let waiting = member.wait_event("waiting");
    assert!(waiting["advice"].as_str().unwrap().contains("1 of 3 voters are up"), "{waiting}");
    let answers = waiting["seeds"].as_array().unwrap();
    for seed in [&other, &dead] {
        assert!(answers.contains(&json!({ "seed": seed, "answer": "refused the connection" })), "{waiting}");
    }
    let mut second = Member::start_at("m2", &other, &seeds, &[]);
    second.wait(|event| {
        event["advice"].to_string().contains("2 of 3 voters are up, and a first start needs all")
    });
    let _third = Member::start_at("m3", &dead, &seeds, &[]);
    member.wait_view(&["m1", "m2", "m3"]);
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let mut member = gms(&["run", "--bind", "127.0.0.1:0", "--http", "off", "--json"]);
    let member = member.env("GMS_JOIN", "").env("GMS_MEMBER_TIMEOUT", "").env("GMS_LOG", "");
    let (_member, mut events) = Guard::with_lines(member);
    let joined = events.find(|line| line.contains("\"event\":\"joined\""));
    assert!(joined.is_some(), "it founds a cluster, since it has no seeds");
}

#[test]
fn a_seed_given_several_times_is_one_seed() {
    let own = free_addr();
    let by_name = own.replace("127.0.0.1", "localhost");
    let mut member = Member::start_at("m1", &own, &[&own, &own], &[]);
    member.wait_event("joined");
    drop(member);
    // Two names of one process would be two votes.
    let mut member = Member::start_at("m1", &own, &[&own, &by_name], &[]);
    let waiting = member.wait_event("waiting");
    assert!(waiting["advice"].as_str().unwrap().contains("name each process once"), "{waiting}");
}

#[test]
fn a_second_member_of_the_same_name_ends_with_three() {
    let members = cluster(1);
    let flags = ["--name", "m1", "--join", &members[0].addr, "--member-timeout", "1s"];
    refused(3, &flags, &["the name \"m1\" is in use by a live member: choose another"]);
}

#[test]
fn a_joiner_of_another_cluster_or_timing_is_told_both_values() {
    let members = cluster(1);
    let seed = &members[0].addr;
    let flags = ["--name", "x", "--join", seed, "--member-timeout", "2s"];
    refused(3, &flags, &["member-timeout is 1s at the member that was asked, but 2s"]);
    let line = format!("--name x --cluster other --join {seed} --join-timeout 1s --member-timeout 1s");
    let said = refused(3, &words(&line), &[]);
    let (first, _) = said.split_once('\n').unwrap();
    let advice = "belongs to cluster \"default\": give both the same --cluster";
    assert!(first.contains(&format!("{seed} {advice}")), "{said}");
}

#[test]
fn a_seed_that_does_not_fit_is_told_of_while_the_member_waits() {
    let members = cluster(1);
    let seed = &members[0].addr;
    let mut joiner = Member::start_at("x", "127.0.0.1:0", &[seed], &["--cluster", "other"]);
    let waiting = joiner.wait_event("waiting");
    let advice = "belongs to cluster \"default\": give both the same --cluster";
    assert!(waiting["advice"].as_str().unwrap().contains(advice), "{waiting}");
    assert!(joiner.is_running());
}

#[test]
fn random_bytes_to_every_port_change_nothing() {
    let mut members = cluster(3);
    let (_, before) = members[0].http("GET /v1/view", "");
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    // A fixed sequence: a failure comes again.
    let mut rng = fastrand::Rng::with_seed(1);
    let mut random = |length: usize| -> Vec<u8> { (0..length).map(|_| rng.u8(..)).collect() };
    for length in (0..1200).step_by(13) {
        for member in &members {
            udp.send_to(&random(length), &member.addr).unwrap();
            for port in [&member.addr, &member.http] {
                if let Ok(mut stream) = std::net::TcpStream::connect(port) {
                    drop(stream.write_all(&random(length)));
                }
            }
        }
    }
    let (_, after) = members[0].http("GET /v1/view", "");
    assert_eq!((&before["view"], &before["digest"]), (&after["view"], &after["digest"]));
    assert!(members.iter_mut().all(Member::is_running));
}

#[test]
fn a_client_without_a_member_is_told_what_to_do() {
    let dead = free_addr();
    for command in [&["members"][..], &["view"], &["events"], &["leave"], &["check", "m1"]] {
        let said = ends_with(1, &[command, &["--at", &dead]].concat(), &[]);
        let expected = format!(
            "gms: no member answers at {dead} (connection refused): start one with gms run, or name the address of a \
             running one with --at\n"
        );
        assert_eq!(said, expected);
    }
}

#[test]
fn completions_are_written_for_each_shell() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(printed(&["completions", shell]).contains("member-timeout"), "{shell}");
    }
}
