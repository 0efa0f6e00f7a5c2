//! `gms seeds set` and `--state-dir`.

use std::collections::{BTreeMap, BTreeSet};

use rustix::process::test_kill_process;

use crate::advice::follow;
use crate::jobs::seed;
use crate::support::*;

/// Hosts 0 to 4, each with an address and a state directory.
struct Site {
    members: BTreeMap<usize, Member>,
    addrs: [String; 5],
    dir: TempDir,
}

impl Site {
    fn new() -> Self {
        let (addrs, dir) = (ALL.map(|_| free_addr()), tempfile::tempdir().unwrap());
        Self { members: BTreeMap::new(), addrs, dir }
    }

    fn running(hosts: &[usize], join: &[usize]) -> Self {
        let mut site = Self::new();
        site.start(hosts, join);
        site.wait_one_cluster(join);
        site
    }

    fn list(&self, hosts: &[usize]) -> String {
        hosts.iter().map(|n| self.addrs[*n].as_str()).collect::<Vec<_>>().join(",")
    }

    fn state(&self, host: usize) -> PathBuf {
        self.dir.path().join(format!("h{host}/state"))
    }

    fn configure(&self, mut command: Command, host: usize, join: &[usize]) -> Command {
        let (addr, join) = (&self.addrs[host], self.list(join));
        command.args(["--name", &format!("h{host}"), "--bind", addr, "--join", &join]);
        command.args(["--http", "127.0.0.1:0", "--json", "--log", "error", "--member-timeout", "2s"]);
        command.env("GMS_STATE_DIR", self.state(host)).current_dir(self.dir.path());
        command
    }

    fn start(&mut self, hosts: &[usize], join: &[usize]) {
        for host in hosts {
            let mut lead = self.configure(gms(&["lead", "job"]), *host, join);
            lead.args(["--", "sh", "-c", "echo $$ $GMS_TOKEN >> runs; exec sleep 600"]);
            self.members.insert(*host, Member::spawn(&format!("h{host}"), lead));
        }
    }

    fn kill(&mut self, hosts: &[usize]) {
        self.members.retain(|host, _| !hosts.contains(host));
    }

    fn setting(&self, at: usize, list: &str, timeout: &str) -> Command {
        gms(&["seeds", "set", list, "--at", &self.members[&at].http, "--timeout", timeout])
    }

    fn set(&self, at: usize, seeds: &[usize]) {
        stdout(&mut self.setting(at, &self.list(seeds), "50s"));
        self.wait_one_cluster(seeds);
    }

    /// Waits until all that run may act in one view with these seeds.
    fn wait_one_cluster(&self, seeds: &[usize]) {
        let holder = |n: &usize| self.members.contains_key(n).then(|| format!("h{n}"));
        let wanted: Vec<Value> = seeds.iter().map(|n| json!([self.addrs[*n], holder(n)])).collect();
        let mut ids = BTreeSet::new();
        for member in self.members.values() {
            member.wait_answer("GET /v1/view", |view| {
                view["state"] == "member" && view["members"].as_array().unwrap().len() == self.members.len()
            });
            member.wait_answer("GET /v1/seeds", |answer| {
                let rows = answer["seeds"].as_array().into_iter().flatten();
                rows.map(|seed| json!([seed["name"], seed["member"]])).eq(wanted.iter().cloned())
            });
            ids.insert(member.get("/v1/view")["cluster_id"].to_string());
        }
        assert_eq!(ids.len(), 1);
    }

    /// Waits for the job, and checks that it was started once and still runs with that token.
    fn assert_one_run(&self) -> Pid {
        let has_run = |role: &Value| self.dir.read("runs").ends_with(&format!(" {}\n", role["token"]));
        self.members.values().next().unwrap().wait_answer("GET /v1/roles/job", has_run);
        let runs = self.dir.read("runs");
        assert_eq!(runs.lines().count(), 1, "{runs}");
        let program = pid(runs.split(' ').next().unwrap());
        test_kill_process(program).unwrap();
        program
    }
}

const ALL: [usize; 5] = [0, 1, 2, 3, 4];

#[test]
fn one_host_grows_to_five_without_a_break() {
    let mut site = Site::running(&[0], &[0]);
    site.assert_one_run();
    site.start(&[1, 2], &[0]);
    site.set(0, &[0, 1, 2]);
    for (host, warning) in [(0, "--join is out of date"), (4, "which this member takes over")] {
        let mut doctor = gms(&["doctor", "--bind", &site.addrs[host], "--join", &site.list(&[0])]);
        doctor.args(["--name", &format!("h{host}"), "--http", "off"]).env("GMS_STATE_DIR", site.state(host));
        assert_has(&stdout(&mut doctor), &[warning]);
    }
    // One has the list to come, and one a copy of the first settings.
    site.start(&[3], &ALL);
    site.start(&[4], &[0]);
    site.members[&3].wait_warning("--join names seeds that the cluster does not have");
    let at = site.members[&3].http.clone();
    follow(&at, "unused_seeds", "gms seeds set", || site.set(3, &ALL));
    site.assert_one_run();
    site.members[&3].wait_answer("GET /v1/view", |view| view["warnings"] == json!([]));

    site.kill(&ALL);
    site.start(&[0], &[0]);
    let first = site.members.get_mut(&0).unwrap().wait(|e| e["event"] == "waiting" || e["event"] == "joined");
    assert_eq!(first["event"], "waiting", "it is no majority by itself any more");
    site.start(&[1, 2, 3, 4], &[0]);
    site.wait_one_cluster(&ALL);
}

#[test]
fn seeds_are_replaced_and_removed_ones_return() {
    let mut site = Site::running(&ALL, &[0, 1, 2]);
    site.set(0, &[0, 1, 2]);
    site.assert_one_run();
    let dead = usize::from(site.members[&0].get("/v1/roles/job")["owner"] == "h0");
    site.kill(&[dead]);
    site.set(2, &[2, 3, 4]);
    site.start(&[dead], &[0, 1, 2]);
    site.wait_one_cluster(&[2, 3, 4]);
    site.set(0, &[4]);
    site.assert_one_run();
}

#[test]
fn an_interrupted_change_goes_on_elsewhere() {
    let mut site = Site::running(&[0, 1, 2], &[0]);
    site.set(0, &[0]);
    // Host 2 can't write, so the change sticks after its first step.
    let obstacle = site.state(2).join("seeds.new");
    fs::create_dir(&obstacle).unwrap();
    let list = site.list(&[0, 1, 2]);
    let (command, mut said) = Guard::with_lines(&mut site.setting(0, &list, "50s"));
    assert_eq!(said.next().unwrap(), format!("added {}", site.addrs[1]));
    drop((said, command));
    site.members[&2].wait_warning("can't be stored");
    complains(&mut site.setting(1, &list, "2s"), 1, &["not stored yet at h2"]);

    site.kill(&ALL);
    site.start(&[0, 1, 2], &[0]);
    site.wait_one_cluster(&[0, 1]);
    fs::remove_dir(obstacle).unwrap();
    site.set(2, &[0, 1, 2]);
}

#[test]
fn a_change_waits_for_its_member_to_join() {
    let mut site = Site::new();
    // Until it has joined, it shows the list that is wanted.
    site.start(&[1], &[0, 1]);
    let list = site.list(&[0, 1]);
    let mut command = site.setting(1, &list, "50s");
    let operator = std::thread::spawn(move || stdout(&mut command));
    complains(&mut site.setting(1, &list, "2s"), 1, &["this member is joining"]);
    site.start(&[0], &[0]);
    operator.join().unwrap();
    site.wait_one_cluster(&[0, 1]);
}

#[test]
fn two_operators_do_not_fight_for_ever() {
    let site = Site::running(&ALL, &[0]);
    site.assert_one_run();
    let commands = [[0, 1, 2], [0, 3, 4]].map(|seeds| site.setting(seeds[1], &site.list(&seeds), "50s"));
    side_by_side(commands, |mut command| {
        let (code, _, said) = streams(&mut command);
        assert!(code == 0 || said.contains("somebody else"), "{said}");
    });
    site.set(0, &ALL);
    site.assert_one_run();
}

#[test]
fn a_first_host_without_its_directory_rejoins() {
    let mut site = Site::running(&[0], &[0]);
    site.start(&[1, 2], &[0, 1, 2]);
    site.set(0, &[0, 1, 2]);
    site.kill(&[0]);
    fs::remove_dir_all(site.state(0)).unwrap();
    site.start(&[0], &[0]);
    let first =
        site.members.get_mut(&0).unwrap().wait(|e| e["event"] == "lease_started" || e["event"] == "excluded");
    assert_eq!(first["event"], "excluded", "it acted in a cluster of its own");
    site.wait_one_cluster(&[0, 1, 2]);
}

#[test]
fn a_recovered_list_is_stored_and_grows_again() {
    let mut site = Site::running(&[0, 1, 2, 3], &[0, 1, 2]);
    site.set(0, &[0, 1, 2]);
    site.kill(&[1, 2]);
    let (survivor, lost) = (&site.members[&0], site.list(&[1, 2]));
    survivor.wait_answer("GET /v1/seeds", |seeds| {
        seeds["state"] == "isolated" && outcome(&["recover", "--lost", &lost, "--at", &survivor.http]).0 == 0
    });
    site.wait_one_cluster(&[0]);
    site.set(0, &[0]);
    site.kill(&[0]);
    site.start(&[0], &[0, 1, 2]);
    site.wait_one_cluster(&[0]);
    site.set(0, &[0, 3]);
}

/// Without an end, the program could outlive a step that its frozen member has voted for.
#[test]
fn a_sole_seed_with_company_limits_its_program() {
    let mut site = Site::running(&[0], &[0]);
    site.assert_one_run();
    site.start(&[1], &[0]);
    site.wait_one_cluster(&[0]);
    // This waits for a member that never comes, and gives the guardians time to hear of the others.
    complains(&mut site.setting(0, &site.list(&[0, 3]), "1s"), 1, &["no member has the address"]);
    let program = site.assert_one_run();
    site.members[&0].signal(Signal::STOP);
    site.members[&1].wait_answer("GET /v1/view", |_| test_kill_process(program).is_err());
}

#[test]
fn a_member_without_a_directory_needs_restarts() {
    needs_restarts(env!("CARGO_BIN_EXE_gms"));
}

#[test]
#[ignore = "needs a released gms"]
fn a_member_with_release_0_1_1_needs_restarts() {
    needs_restarts(&released("GMS_RELEASED_0_1_1"));
}

/// Host 0 coordinates, and runs `program` without a directory.
fn needs_restarts(program: &str) {
    let mut site = Site::new();
    let mut run = site.configure(build(program, &["run"]), 0, &[0]);
    site.members.insert(0, Member::spawn("h0", run.env_remove("GMS_STATE_DIR")));
    site.start(&[1], &[0, 1]);
    site.wait_one_cluster(&[0]);
    site.set(1, &[0]);
    let mut set = site.setting(1, &site.list(&[0, 1]), "50s");
    complains(&mut set, 1, &["older release: h0. Restart them with --state-dir"]);
    complains(&mut site.setting(0, &site.list(&[0, 1]), "50s"), 1, &["`gms seeds add`"]);
    let added = outcome(&["seeds", "add", &site.addrs[1], "--at", &site.members[&1].http]);
    assert_eq!(added, (0, String::new()));
    site.members[&0].wait_answer("GET /v1/seeds", |seeds| seeds["outdated"] == json!(["h0"]));
}

#[test]
fn mistakes_are_named_and_change_nothing() {
    let mut site = Site::running(&[0, 1], &[0]);
    site.set(0, &[0]);
    complains(&mut site.setting(0, &site.list(&[0, 1, 2]), "2s"), 1, &["no member has the address"]);
    let ten: Vec<String> = (1..=10).map(|n| format!("127.0.0.{n}")).collect();
    complains(&mut site.setting(0, &ten.join("; "), "2s"), 2, &["10 seeds are too many"]);
    assert_eq!(site.members[&0].http("POST /v1/seeds/step", r#"{"seeds": []}"#).0, 422);
    site.wait_one_cluster(&[0]);

    let mut run = site.configure(gms(&["run"]), 2, &[0]);
    complains(run.arg("--state-dir").arg(site.state(1)), 2, &["another member uses it"]);
    site.members.get_mut(&1).unwrap().end_by(Signal::TERM);
    let file = site.state(1).join("seeds");
    let edited = fs::read_to_string(&file).unwrap().replace(&site.addrs[0], &site.addrs[2]);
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
    let first = start("4s");
    wait_until("the memo", || matches!(copies(), [one, other] if !one.is_empty() && one == other));
    drop(first);
    dir.write("memo.a", "gms mem");
    let began = Instant::now();
    let mut second = start("400ms");
    second.wait_log("memo.a is damaged");
    second.wait_lease();
    assert!(began.elapsed() >= Duration::from_secs(5), "it acts after {:?}", began.elapsed());
}
