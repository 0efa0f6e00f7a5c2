//! Identical replicas: `--join any:`, `gms bootstrap` and `gms seeds set auto`.

mod conflicts;
mod disks;
mod members_only;

use std::net::TcpStream;

use crate::support::*;

/// Waits until exactly these members vote, and no vote is vacant.
#[track_caller]
fn wait_voters(member: &Member, voters: &[&str]) {
    member.wait_answer("GET /v1/seeds", |answer| {
        let seeds = answer["seeds"].as_array().unwrap();
        let votes = |name: &&str| seeds.iter().any(|it| it["member"] == *name && it["reachable"] == true);
        answer["state"] == "member" && seeds.len() == voters.len() && voters.iter().all(votes)
    });
}

//= docs/protocol.md#rp-10
fn outlives_its_founder(transport: &str) {
    let (cluster, flags) = (Cluster::new(4), format!("--transport {transport}"));
    let mut first = cluster.replica(0, &[0], &flags);
    first.wait_log("gms bootstrap");
    assert_eq!(["GET /healthz", "GET /readyz"].map(|it| first.http(it, "").0), [200, 503]);
    assert_has(&first.http_text("GET /readyz"), &["gms bootstrap"]);
    says(&mut ask(&first, "seeds"), 0, "in no cluster");
    says(&mut ask(&first, "recover"), 1, "gms bootstrap");
    says(&mut ask(&first, "bootstrap"), 0, "Started a new cluster");
    let [second, _third] = [1, 2].map(|n| cluster.replica(n, &[0], &flags));
    wait_voters(&second, &["m0", "m1", "m2"]);
    let mut spare = cluster.replica(3, &[0], &flags);
    spare.wait_lease();
    says(&mut ask(&spare, "bootstrap"), 0, "nothing was changed");
    first.end_by(Signal::KILL);
    wait_voters(&spare, &["m1", "m2", "m3"]);
    let log = spare.wait_log_until("voters: m1, m2, m3").concat();
    let said = log + &says(&mut ask(&spare, "seeds"), 0, "m3");
    assert!(!said.contains(".invalid") && !said.contains("--join"), "{said}");
    says(&mut ask(&spare, "recover"), 1, "gms bootstrap");
    says(&mut ask(&spare, &format!("seeds set {}", spare.addr)), 1, "with it, one at a time");
    for (route, body) in [
        ("seeds", json!({ "add": spare.addr })),
        ("seeds", json!({ "remove": spare.addr })),
        ("recover", json!({ "lost": [first.addr] })),
    ] {
        let (status, problem) = spare.http(&format!("POST /v1/{route}"), &body.to_string());
        assert_eq!((status, &problem["code"]), (409, &json!("automatic_voters")), "{problem}");
    }
}

#[test]
fn a_cluster_outlives_its_founder_over_udp() {
    outlives_its_founder("udp");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_cluster_outlives_its_founder_over_quic() {
    outlives_its_founder("quic");
}

//= docs/protocol.md#rp-8
#[test]
fn the_vote_moves_while_the_job_stops() {
    let cluster = Cluster::new(2);
    let flags = format!("--join any:{} --voters 1 --member-timeout 2s --stop-timeout 5m", cluster.addrs[0]);
    let mut lead = cluster.member(gms(&["lead", "job"]), 0, &flags);
    lead.args(["--", "sh", "-c", "trap '' TERM; echo $$ $GMS_TOKEN >>starts; exec sleep 600"]);
    let mut owner = Member::spawn("m0", lead);
    stdout(&mut ask(&owner, "bootstrap"));
    let mut spare = cluster.replica(1, &[0], "--voters 1 --member-timeout 2s");
    spare.wait_lease();
    let (program, _) = cluster.dir.program(0);
    owner.signal(Signal::TERM);
    wait_voters(&spare, &["m1"]);
    send_signal(program, Signal::KILL).expect("the job is still stopping");
    assert_eq!(owner.ended(), Some(0));
    assert_eq!(spare.end_by(Signal::TERM), Some(0));
}

#[test]
fn only_an_operator_may_bootstrap() {
    let cluster = Cluster::new(2);
    let socket = cluster.dir.file("sock");
    let member = cluster.replica(1, &[0], &format!("--socket {socket}"));
    assert_eq!(crate::access::post_as_stranger(&member, "/v1/bootstrap", &json!({})).0, 403);
    // The roll call alone takes longer than this timeout.
    let said = printed(&["bootstrap", "--json", "--timeout", "1s", "--at", &format!("unix:{socket}")]);
    let result: Value = serde_json::from_str(&said).unwrap();
    assert_eq!(result, json!({ "founded": true, "silent": [cluster.addrs[0]] }));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_dropped_bootstrap_starts_no_cluster() {
    let cluster = Cluster::new(1);
    let mut member = cluster.replica(0, &[0], "--member-timeout 6s --join-timeout 10s");
    let mut stream = TcpStream::connect(&member.http).unwrap();
    let head = "host: localhost\r\ncontent-type: application/json\r\ncontent-length: 0";
    write!(stream, "POST /v1/bootstrap HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    member.wait_log("about to start a cluster");
    drop(stream);
    assert_eq!(member.ended(), Some(3));
}

#[test]
fn a_file_sets_up_an_unattended_replica() {
    let (dir, addr) = (TempDir::new().unwrap(), free_addr());
    let rest = "voters = 1\ntrust_dns = '100ms'\nprofile = 'local'\nstate_dir = 'state'";
    dir.write("gms.toml", format!("join = ['any:{addr}']\n{rest}"));
    // The second start finds a stored list.
    for _ in 0..2 {
        says(&mut dir.command("config check"), 0, "is correct");
        let mut member = Member::spawn("a", dir.command("run --json --http 127.0.0.1:0"));
        assert_eq!(member.addr, addr);
        says(&mut gms(&["run", "--http", &member.http]), 1, &format!("--join any:{addr}"));
        member.wait_lease();
        assert_eq!(member.get("/v1/config")["trust_dns_ms"], 100);
        assert_eq!(member.end_by(Signal::TERM), Some(0));
    }
    says(dir.command("config show").env("GMS_VOTERS", "5"), 0, "GMS_VOTERS");
}

#[test]
fn a_bind_without_a_port_takes_that_of_the_join() {
    let (dir, joined, other) = (TempDir::new().unwrap(), free_addr(), free_addr());
    let subnet = other.replace(':', "/32:");
    for (bind, addr) in
        [("127.0.0.1", &joined), ("127.0.0.1/32", &joined), (&other, &other), (&subnet, &other)]
    {
        let line = format!("run --json --http 127.0.0.1:0 --insecure --join any:{joined} --bind {bind}");
        let mut member = Member::spawn("a", dir.command(&line));
        assert_eq!(member.addr, *addr, "--bind {bind}");
        member.end_by(Signal::TERM);
    }
}

//= docs/protocol.md#rp-13
#[test]
fn seeds_become_automatic_and_fixed_again() {
    let cluster = Cluster::new(2);
    let fixed = format!("--join {} --state-dir 0", cluster.addrs[0]);
    let mut seed = cluster.run(0, &fixed);
    let mut other = cluster.replica(1, &[0], "--state-dir 1");
    other.wait_lease();
    says(&mut ask(&seed, "bootstrap"), 1, "Fixed seeds start by themselves");
    says(&mut ask(&other, "seeds set auto"), 1, "`--join any:HOST`: m0");
    seed.end_by(Signal::TERM);
    let mut seed = cluster.replica(0, &[0], "--state-dir 0");
    seed.wait_view(&["m0", "m1"]);
    says(&mut ask(&seed, "seeds set auto"), 0, "choose their own voters");
    wait_voters(&seed, &["m0", "m1"]);
    let said = says(&mut ask(&other, &format!("seeds set {}", seed.addr)), 0, "Now restart the members");
    assert!(!said.contains(".invalid"), "{said}");
    seed.end_by(Signal::TERM);
    cluster.run(0, &fixed).wait_view(&["m0", "m1"]);
}

#[test]
fn repeating_the_way_back_still_needs_restarts() {
    let cluster = Cluster::new(3);
    let all = [0, 1, 2].map(|n| cluster.replica(n, &[0], &format!("--state-dir {n}")));
    stdout(&mut ask(&all[0], "bootstrap"));
    wait_voters(&all[0], &["m0", "m1", "m2"]);
    let back = format!("seeds set {}", cluster.addrs.join(","));
    for _ in 0..2 {
        eventually(&mut ask(&all[0], &back), 0, "Now restart the members");
    }
    let said = eventually(&mut ask(&all[0], "status"), 0, "to keep fixed seeds, restart these with --join");
    assert!(cluster.addrs.iter().all(|addr| said.contains(addr)), "{said}");
}

#[test]
fn the_only_voter_becomes_a_seed_beside_a_second_replica() {
    let cluster = Cluster::new(2);
    let first = cluster.replica(0, &[0], "--state-dir 0");
    stdout(&mut ask(&first, "bootstrap"));
    let said =
        eventually(&mut ask(&first, &format!("seeds set {}", first.addr)), 1, "a second running replica");
    assert!(!said.contains(".invalid"), "{said}");
    let second = cluster.replica(1, &[0], "--state-dir 1");
    wait_voters(&first, &["m0", "m1"]);
    for change in [format!("set {}", cluster.addrs.join(",")), format!("remove {}", second.addr)] {
        eventually(&mut ask(&first, &format!("seeds {change}")), 0, "Now restart the members");
    }
    wait_voters(&first, &["m0"]);
}

#[test]
fn a_survivor_says_what_it_waits_for() {
    let cluster = Cluster::new(3);
    let [member, second, third] = [0, 1, 2].map(|n| cluster.replica(n, &[0], ""));
    stdout(&mut ask(&member, "bootstrap"));
    wait_voters(&member, &["m0", "m1", "m2"]);
    for mut voter in [second, third] {
        voter.end_by(Signal::KILL);
    }
    for (command, code) in [("status -v", 2), ("why m0", 0), ("why m1", 0), ("why m2", 0)] {
        let said = eventually(&mut ask(&member, command), code, "reaches 1 of 3 voters");
        assert_has(&said, &["gms bootstrap", "permanently off"]);
        assert!(["being checked", "may fail"].iter().all(|it| !said.contains(it)), "{said}");
    }
}

#[test]
fn status_names_the_silent_replicas() {
    let cluster = Cluster::new(3);
    let join = format!("--join any:{}", cluster.addrs[..2].join(","));
    let member = cluster.run(0, &join);
    let silent = |n: usize| format!("No replica answers at {}.", cluster.addrs[n]);
    eventually(&mut ask(&member, "status"), 2, &silent(1));
    let second = cluster.run(1, &join);
    let mut unlisted = cluster.run(2, &join);
    stdout(&mut ask(&member, "bootstrap"));
    wait_voters(&member, &["m0", "m1", "m2"]);
    // Frozen first, so that it can't help to remove the other.
    second.signal(Signal::STOP);
    unlisted.end_by(Signal::KILL);
    until(
        "both lost voters are named",
        || member.get("/v1/status")["problems"].to_string(),
        |said| cluster.addrs[1..].iter().all(|addr| said.contains(addr)),
    );
}

#[test]
fn a_non_voter_advises_a_bootstrap_elsewhere() {
    let cluster = Cluster::new(2);
    let member = cluster.replica(0, &[0], "--voters 0");
    member.wait_log("at a replica that may vote");
    let elsewhere = "run gms bootstrap --lost none at a replica that may vote";
    eventually(&mut ask(&member, "status"), 2, elsewhere);
    let (bind, join) = (&cluster.addrs[1], &cluster.addrs[0]);
    let doctor = format!("doctor --name m1 --http off --voters 0 --bind {bind} --join any:{join}");
    eventually(&mut gms(&words(&doctor)), 0, elsewhere);
}

#[test]
fn each_word_for_off_means_never_to_reunite() {
    let cluster = Cluster::new(1);
    cluster.dir.write("off.toml", "reunite = false");
    for flags in ["--reunite off", "--reunite False", "--config off.toml"] {
        assert_eq!(cluster.replica(0, &[0], flags).get("/v1/config")["reunite"], "never", "{flags}");
    }
}

#[test]
fn bad_settings_of_replicas_are_explained() {
    let dir = TempDir::new().unwrap();
    for (settings, hint) in [
        ("join=any:", "write any:HOST"),
        ("join=any:localhost:0", "any:HOST:PORT"),
        ("join=127.0.0.1:1,any:127.0.0.1:2", "first"),
        ("voters=4", "1, 3, 5 or 7"),
        ("join=any:127.0.0.1:1 voters=2", "1, 3, 5 or 7"),
        ("voters=2", " --voters is 2, but --join has another number"),
        ("voters=-1", "1, 3, 5 or 7"),
        ("voters=3", " --voters is only for replicas"),
        ("voters=0", " a member with --voters 0 can't be a seed"),
        ("reunite=yes", "auto, always, never"),
        ("reunite=never", " --reunite is only for replicas"),
        ("trust-dns=true", "like 5s"),
        ("trust-dns=5s", " --trust-dns is only for replicas"),
        ("join=any:127.0.0.1:1 trust-dns=2h", " --trust-dns is "),
        ("join=any:127.0.0.1:1 seat=127.0.0.1:1", " replicas choose their own voters"),
    ] {
        says(&mut dir.command(&format!("run --{}", settings.replace(' ', " --"))), 2, hint);
        dir.write("bad.toml", settings.replace('=', "='").replace(' ', "'\n") + "'");
        says(&mut dir.command("config check --skip-files bad.toml"), 2, hint);
    }
}
