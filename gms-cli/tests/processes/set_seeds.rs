//! `gms seeds set` and `--state-dir`.

use std::collections::BTreeSet;

use rustix::process::test_kill_process;

use crate::advice::follow;
use crate::jobs::seed;
use crate::support::*;

const ALL: [usize; 5] = [0, 1, 2, 3, 4];
const FLAGS: &str = "--log error --member-timeout 2s";

fn running(hosts: &[usize], join: &[usize]) -> Cluster {
    let mut cluster = Cluster::with_flags(5, FLAGS);
    start(&mut cluster, hosts, join);
    wait_one_cluster(&cluster, join);
    cluster
}

fn state(cluster: &Cluster, host: usize) -> PathBuf {
    cluster.path(&format!("m{host}/state"))
}

/// Starts candidates for a job, each with a state directory.
fn start(cluster: &mut Cluster, hosts: &[usize], join: &[usize]) {
    for &host in hosts {
        let mut lead = cluster.member(gms(&["lead", "job"]), host, &format!("--join {}", cluster.list(join)));
        lead.env("GMS_STATE_DIR", state(cluster, host));
        cluster.start(host, lead.args(["--", "sh", "-c", "echo $$ $GMS_TOKEN >> runs; exec sleep 600"]));
    }
}

fn setting(cluster: &Cluster, at: usize, list: &str, timeout: &str) -> Command {
    gms(&["seeds", "set", list, "--at", &cluster[at].http, "--timeout", timeout])
}

fn set(cluster: &Cluster, at: usize, seeds: &[usize]) {
    stdout(&mut setting(cluster, at, &cluster.list(seeds), "50s"));
    wait_one_cluster(cluster, seeds);
}

/// Waits until all that run may act in one view with these seeds.
fn wait_one_cluster(cluster: &Cluster, seeds: &[usize]) {
    wait_one_view(cluster.members());
    let voter = |n: &usize| cluster.members().find(|it| it.addr == cluster.addrs[*n]).map(|it| &it.name);
    let mut wanted: Vec<Value> = seeds.iter().map(|n| json!([cluster.addrs[*n], voter(n)])).collect();
    // The answer is sorted by address, and free ports start over at the end of their range.
    wanted.sort_by_key(ToString::to_string);
    let mut ids = BTreeSet::new();
    for member in cluster.members() {
        member.wait_answer("GET /v1/seeds", |answer| {
            let rows = answer["seeds"].as_array().into_iter().flatten();
            rows.map(|seed| json!([seed["name"], seed["member"]])).eq(wanted.iter().cloned())
        });
        ids.insert(member.get("/v1/view")["cluster_id"].to_string());
    }
    assert_eq!(ids.len(), 1);
}

/// Waits for the job, and checks that it was started once and still runs with that token.
fn assert_one_run(cluster: &Cluster) -> Pid {
    let has_run = |role: &Value| cluster.dir.read("runs").ends_with(&format!(" {}\n", role["token"]));
    cluster.members().next().unwrap().wait_answer("GET /v1/roles/job", has_run);
    let runs = cluster.dir.read("runs");
    assert_eq!(runs.lines().count(), 1, "{runs}");
    let program = pid(runs.split(' ').next().unwrap());
    test_kill_process(program).unwrap();
    program
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn one_host_grows_to_five_without_a_break() {
    let mut cluster = running(&[0], &[0]);
    assert_one_run(&cluster);
    start(&mut cluster, &[1, 2], &[0]);
    set(&cluster, 0, &[0, 1, 2]);
    for (host, finding) in [(0, "--join is out of date"), (4, "3 of 3 voters are up")] {
        let mut doctor = gms(&["doctor", "--bind", &cluster.addrs[host], "--join", &cluster.list(&[0])]);
        doctor
            .args(["--name", &format!("m{host}"), "--http", "off"])
            .env("GMS_STATE_DIR", state(&cluster, host));
        assert_has(&stdout(&mut doctor), &[finding]);
    }
    // One has the list to come, and one a copy of the first settings.
    start(&mut cluster, &[3], &ALL);
    start(&mut cluster, &[4], &[0]);
    cluster[3].wait_warning("--join names voters that the cluster does not have");
    let at = cluster[3].http.clone();
    follow(&at, "unused_seeds", "gms seeds set", || set(&cluster, 3, &ALL));
    assert_one_run(&cluster);
    cluster[3].wait_answer("GET /v1/view", |view| view["warnings"] == json!([]));

    cluster.kill(&ALL);
    start(&mut cluster, &[0], &[0]);
    let first = cluster[0].wait(|e| e["event"] == "waiting" || e["event"] == "joined");
    assert_eq!(first["event"], "waiting", "it is no majority by itself any more");
    start(&mut cluster, &[1, 2, 3, 4], &[0]);
    wait_one_cluster(&cluster, &ALL);
}

#[test]
fn seeds_are_replaced_and_removed_ones_return() {
    let mut cluster = running(&ALL, &[0, 1, 2]);
    set(&cluster, 0, &[0, 1, 2]);
    assert_one_run(&cluster);
    let dead = usize::from(cluster[0].get("/v1/roles/job")["owner"] == "m0");
    cluster.kill(&[dead]);
    set(&cluster, 2, &[2, 3, 4]);
    start(&mut cluster, &[dead], &[0, 1, 2]);
    wait_one_cluster(&cluster, &[2, 3, 4]);
    set(&cluster, 0, &[4]);
    assert_one_run(&cluster);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_interrupted_change_goes_on_elsewhere() {
    let mut cluster = running(&[0, 1, 2], &[0]);
    set(&cluster, 0, &[0]);
    // Host 2 can't write, so the change sticks after its first step.
    let obstacle = state(&cluster, 2).join("seeds.new");
    fs::create_dir(&obstacle).unwrap();
    let list = cluster.list(&[0, 1, 2]);
    let (command, mut said) = Guard::with_lines(&mut setting(&cluster, 0, &list, "50s"));
    assert_eq!(said.next().unwrap(), format!("added {}", cluster.addrs[1]));
    drop((said, command));
    cluster[2].wait_warning("can't be stored");
    complains(&mut setting(&cluster, 1, &list, "2s"), 1, &["not stored yet at m2"]);

    cluster.kill(&ALL);
    start(&mut cluster, &[0, 1, 2], &[0]);
    wait_one_cluster(&cluster, &[0, 1]);
    fs::remove_dir(obstacle).unwrap();
    set(&cluster, 2, &[0, 1, 2]);
}

#[test]
fn a_change_waits_for_its_member_to_join() {
    let mut cluster = Cluster::with_flags(5, FLAGS);
    // Until it has joined, it shows the list that is wanted.
    start(&mut cluster, &[1], &[0, 1]);
    let list = cluster.list(&[0, 1]);
    let mut command = setting(&cluster, 1, &list, "50s");
    let operator = std::thread::spawn(move || stdout(&mut command));
    complains(&mut setting(&cluster, 1, &list, "2s"), 1, &["this member is joining"]);
    start(&mut cluster, &[0], &[0]);
    operator.join().unwrap();
    wait_one_cluster(&cluster, &[0, 1]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn two_operators_do_not_fight_for_ever() {
    let cluster = running(&ALL, &[0]);
    assert_one_run(&cluster);
    let commands =
        [[0, 1, 2], [0, 3, 4]].map(|seeds| setting(&cluster, seeds[1], &cluster.list(&seeds), "50s"));
    side_by_side(commands, |mut command| {
        let (code, _, said) = streams(&mut command);
        assert!(code == 0 || said.contains("somebody else"), "{said}");
    });
    set(&cluster, 0, &ALL);
    assert_one_run(&cluster);
}

#[test]
fn a_first_host_without_its_directory_waits() {
    let mut cluster = running(&[0], &[0]);
    start(&mut cluster, &[1, 2], &[0, 1, 2]);
    set(&cluster, 0, &[0, 1, 2]);
    cluster.kill(&[0]);
    fs::remove_dir_all(state(&cluster, 0)).unwrap();
    start(&mut cluster, &[0], &[0]);
    let first = cluster[0].wait(|e| e["event"] == "lease_started" || e["event"] == "excluded");
    assert_eq!(first["event"], "excluded", "it acted in a cluster of its own");
    cluster.kill(&[0]);
    start(&mut cluster, &[0], &[0, 1, 2]);
    wait_one_cluster(&cluster, &[0, 1, 2]);
}

#[test]
fn a_recovered_list_is_stored_and_grows_again() {
    let mut cluster = running(&[0, 1, 2, 3], &[0, 1, 2]);
    set(&cluster, 0, &[0, 1, 2]);
    cluster.kill(&[1, 2]);
    let (survivor, lost) = (&cluster[0], cluster.list(&[1, 2]));
    survivor.wait_answer("GET /v1/seeds", |seeds| {
        seeds["state"] == "isolated" && outcome(&["recover", "--lost", &lost, "--at", &survivor.http]).0 == 0
    });
    wait_one_cluster(&cluster, &[0]);
    set(&cluster, 0, &[0]);
    cluster.kill(&[0]);
    start(&mut cluster, &[0], &[0, 1, 2]);
    wait_one_cluster(&cluster, &[0]);
    set(&cluster, 0, &[0, 3]);
}

/// Without an end, the program could outlive a step that its frozen member has voted for.
#[test]
fn a_sole_seed_with_company_limits_its_program() {
    let mut cluster = running(&[0], &[0]);
    assert_one_run(&cluster);
    start(&mut cluster, &[1], &[0]);
    wait_one_cluster(&cluster, &[0]);
    // This waits for a member that never comes, and gives the guardians time to hear of the others.
    complains(&mut setting(&cluster, 0, &cluster.list(&[0, 3]), "1s"), 1, &["no member has the address"]);
    let program = assert_one_run(&cluster);
    cluster[0].signal(Signal::STOP);
    cluster[1].wait_answer("GET /v1/view", |_| test_kill_process(program).is_err());
}

#[test]
fn a_member_without_a_directory_needs_restarts() {
    // Host 0 coordinates, and has no directory.
    let mut cluster = Cluster::with_flags(5, FLAGS);
    let run = cluster.member(gms(&["run"]), 0, &format!("--join {}", cluster.addrs[0]));
    cluster.start(0, run);
    start(&mut cluster, &[1], &[0, 1]);
    wait_one_cluster(&cluster, &[0]);
    set(&cluster, 1, &[0]);
    let mut set = setting(&cluster, 1, &cluster.list(&[0, 1]), "50s");
    complains(&mut set, 1, &["without --state-dir: m0. Restart them with --state-dir"]);
    complains(&mut setting(&cluster, 0, &cluster.list(&[0, 1]), "50s"), 1, &["`gms seeds add`"]);
    let added = outcome(&["seeds", "add", &cluster.addrs[1], "--at", &cluster[1].http]);
    assert_eq!(added, (0, String::new()));
    cluster[0].wait_answer("GET /v1/seeds", |seeds| seeds["outdated"] == json!(["m0"]));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn mistakes_are_named_and_change_nothing() {
    let mut cluster = running(&[0, 1], &[0]);
    set(&cluster, 0, &[0]);
    complains(&mut setting(&cluster, 0, &cluster.list(&[0, 1, 2]), "2s"), 1, &["no member has the address"]);
    let ten: Vec<String> = (1..=10).map(|n| format!("127.0.0.{n}")).collect();
    complains(&mut setting(&cluster, 0, &ten.join("; "), "2s"), 2, &["10 seeds are too many"]);
    assert_eq!(cluster[0].http("POST /v1/seeds/step", r#"{"seeds": []}"#).0, 422);
    wait_one_cluster(&cluster, &[0]);

    let mut run = cluster.member(gms(&["run"]), 2, &format!("--join {}", cluster.addrs[0]));
    run.env("GMS_STATE_DIR", state(&cluster, 2));
    complains(run.arg("--state-dir").arg(state(&cluster, 1)), 2, &["another member uses it"]);
    cluster[1].end_by(Signal::TERM);
    let file = state(&cluster, 1).join("seeds");
    let edited = fs::read_to_string(&file).unwrap().replace(&cluster.addrs[0], &cluster.addrs[2]);
    for (text, why) in [(edited, "checksum"), (String::new(), "damaged"), ("#".repeat(70_000), "64 KiB")] {
        fs::write(&file, &text).unwrap();
        complains(&mut run, 2, &[why]);
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
    }
}

#[test]
fn a_restart_with_a_shorter_timeout_outlasts_the_old_leases() {
    let dir = tempfile::tempdir().unwrap();
    let state = dir.path().to_str().unwrap();
    let start = |timeout| seed("a", &["--log", "warn", "--member-timeout", timeout, "--state-dir", state]);
    let copies = || ["memo.a", "memo.b"].map(|name| fs::read(dir.path().join(name)).unwrap_or_default());
    let mut first = start("4s");
    // A first start that ends sooner leaves no lease to outlast.
    first.wait_lease();
    wait_until("the memo", || matches!(copies(), [one, other] if !one.is_empty() && one == other));
    drop(first);
    dir.write("memo.a", "gms mem");
    let began = Instant::now();
    let mut second = start("400ms");
    second.wait_log("memo.a is damaged");
    second.wait_lease();
    assert!(began.elapsed() >= Duration::from_secs(5), "it acts after {:?}", began.elapsed());
}

#[test]
fn an_old_join_on_many_hosts_buries_no_lost_host() {
    let mut cluster = running(&ALL, &[0, 1, 2]);
    set(&cluster, 0, &[0, 1, 3]);
    for n in [0, 1, 3] {
        cluster[n].end_by(Signal::TERM);
        start(&mut cluster, &[n], &[0, 1, 2]);
        wait_one_view(cluster.members());
    }
    cluster.kill(&[4]);
    let said = eventually(&mut ask(&cluster[1], "status"), 1, "degraded: m4 was removed");
    assert_eq!(said.matches("--join on m0, m1, ").count(), 1, "{said}");
    assert!(!said.contains("names voters that") && !said.contains("another --join"), "{said}");
}
