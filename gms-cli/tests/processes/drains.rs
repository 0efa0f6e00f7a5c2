//! A confirmed drain holds, and a wait returns only when its answer is true for followers.

use std::net::TcpListener;

use crate::named_services::wait_states;
use crate::support::*;

const TRANSPORTS: [&str; 2] = ["udp", "quic"];

/// One host that keeps its address, its settings and its state directory.
struct Host {
    dir: TempDir,
    addr: String,
}

impl Host {
    fn new(settings: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        dir.write("gms.toml", settings);
        Self { dir, addr: free_addr() }
    }

    fn start(&self) -> Member {
        let flags = ["--config", &self.dir.file("gms.toml"), "--state-dir", &self.dir.file("state")];
        let mut member = Member::start_at("a", &self.addr, &[], &flags);
        member.wait_lease();
        member
    }

    fn restart(&self, member: &mut Member, signal: Signal) {
        member.end_by(signal);
        *member = self.start();
    }

    fn reload(&self, member: &Member, settings: &str) {
        self.dir.write("gms.toml", settings);
        member.signal(Signal::HUP);
    }
}

/// The same as [`wait_states`], once the view has the member's last change.
#[track_caller]
fn has_states(member: &Member, wanted: &str) {
    member.wait_answer("GET /v1/view", |view| view["pending"].is_null());
    wait_states(member, "a", wanted);
}

#[test]
fn the_short_form_and_its_host_have_a_drain_each() {
    for transport in TRANSPORTS {
        let host = Host::new(&format!("transport = '{transport}'\ntag = ['service=web']"));
        let mut a = host.start();
        says(&mut ask(&a, "drain"), 0, "");
        says(&mut ask(&a, "drain web"), 0, "until gms undrain web");
        says(&mut ask(&a, "undrain web"), 0, "but a drains until gms undrain");
        has_states(&a, "web=draining");

        says(&mut ask(&a, "drain web"), 0, "");
        says(&mut ask(&a, "undrain"), 0, "gets no work until gms undrain web");
        has_states(&a, "web=draining");
        host.restart(&mut a, Signal::TERM);
        // That is all that a follower of 0.2.0 reads.
        assert_eq!(a.get("/v1/members/a")["drains"], true);

        says(&mut ask(&a, "tag set service=api"), 0, "");
        has_states(&a, "api=serving");
        says(&mut ask(&a, "tag set service=web"), 0, "");
        has_states(&a, "web=draining");

        host.dir.write("gms.toml", format!("transport = '{transport}'\n[service.web]\n[service.api]"));
        host.restart(&mut a, Signal::TERM);
        has_states(&a, "api=serving web=draining");
    }
}

#[test]
fn a_drain_outlasts_the_removal_of_its_service() {
    let (both, one) = ("[service.web]\n[service.api]", "[service.api]");
    let host = Host::new(both);
    let mut a = host.start();
    says(&mut ask(&a, "drain web"), 0, "");
    for restarts in [false, true] {
        host.reload(&a, one);
        has_states(&a, "api=serving");
        if restarts {
            host.restart(&mut a, Signal::TERM);
        }
        host.reload(&a, both);
        has_states(&a, "api=serving web=draining");
    }
    host.reload(&a, one);
    has_states(&a, "api=serving");
    says(&mut ask(&a, "undrain web"), 0, "web on a no longer drains");
    host.reload(&a, both);
    has_states(&a, "api=serving web=serving");
}

#[test]
fn a_drain_that_is_not_stored_says_so() {
    let mut diskless = Member::start_at("a", &free_addr(), &[], &["--service", "web = {}"]);
    diskless.wait_lease();
    says(&mut ask(&diskless, "drain web"), 0, "or a restart, because the member has no state directory");
    let said = says(&mut ask(&diskless, "undrain web"), 0, "no longer drains");
    assert!(!said.contains("restart"), "{said}");

    let host = Host::new("[service.web]\n[service.api]");
    let mut a = host.start();
    eventually(&mut ask(&a, "drain api"), 0, "until gms undrain api\n");
    // Each write fails while a folder has the name of its temporary file.
    let obstacle = host.dir.file("state/drains.gms.new");
    fs::create_dir(&obstacle).unwrap();
    eventually(&mut ask(&a, "drain web"), 0, "drains.gms can't be written");
    says(&mut ask(&a, "undrain api"), 0, "a restart may bring the drain back");
    fs::remove_dir(&obstacle).unwrap();
    host.dir.wait_for("state/drains.gms", "member a\nservice web\n");
    host.restart(&mut a, Signal::KILL);
    has_states(&a, "api=serving web=draining");
}

#[test]
fn a_damaged_file_drains_the_host() {
    let host = Host::new("[service.web]");
    fs::create_dir(host.dir.file("state")).unwrap();
    host.dir.write("state/drains.gms", "member a\nservi");
    let a = host.start();
    a.wait_log("drains.gms in the state directory is damaged");
    has_states(&a, "web=draining");
    says(&mut ask(&a, "undrain"), 0, "");
    has_states(&a, "web=serving");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_full_disk_has_room_for_drains() {
    gms_lab::require(&["unshare", "-rm", "true"]);
    let host = Host::new("[service.web]\n[service.api]");
    let script = r#"mkdir disk; mount -t tmpfs -o size=8m none disk; exec "$0" run "$@""#;
    let mut command = build("unshare", &["-rm", "sh", "-ec", script]);
    command.arg(gms(&[]).get_program()).current_dir(&host.dir);
    command.args(words(
        "--name a --bind 127.0.0.1:0 --http 127.0.0.1:0 --json --config gms.toml --state-dir disk",
    ));
    let mut full = Member::spawn("a", command);
    full.wait_lease();
    // Only the member's own namespace has that file system.
    let disk = PathBuf::from(format!("/proc/{}/cwd/disk", full.pid()));
    wait_until("the first snapshot is stored", || disk.join("format").exists());
    fs::write(disk.join("filler"), vec![1; 8 << 20]).expect_err("the disk is too small");
    eventually(&mut ask(&full, "drain api"), 0, "until gms undrain api\n");
    says(&mut ask(&full, "undrain api"), 0, "");
    eventually(&mut ask(&full, "drain web"), 0, "until gms undrain web\n");

    fs::create_dir(host.dir.file("state")).unwrap();
    fs::copy(disk.join("drains.gms"), host.dir.file("state/drains.gms")).unwrap();
    has_states(&host.start(), "api=serving web=draining");
}

#[test]
fn a_drain_waits_until_a_new_cluster_gives_lists() {
    for (transport, drain) in [("udp", "drain web --wait"), ("quic", "drain --wait")] {
        let flags = format!("--transport {transport} --member-timeout 2s --log warn --service web={{}}");
        let mut cluster = Cluster::with_flags(3, &flags);
        let start = |cluster: &mut Cluster, n| cluster.start(n, cluster.member(gms(&["run"]), n, ""));
        (0..3).for_each(|n| start(&mut cluster, n));
        let old = wait_one_view(cluster.members());
        cluster.kill(&[1, 2]);
        (1..3).for_each(|n| start(&mut cluster, n));
        let is_new = |view: &Value| view["cluster_id"].is_string() && view["cluster_id"] != old["cluster_id"];
        cluster[0].wait_answer("GET /v1/view", is_new);

        eventually(&mut ask(&cluster[0], &format!("{drain} --timeout 10s")), 0, "no requests");
        let (status, list) = cluster[0].http("GET /v1/serving?tag=service=web", "");
        assert_eq!(status, 200, "{list}");
        assert!(list["members"].as_array().unwrap().iter().all(|it| it["name"] != "m0"), "{list}");
    }
}

#[test]
fn a_wait_sees_a_change_that_the_cluster_lacks() {
    for transport in TRANSPORTS {
        let (dir, addr) = (tempfile::tempdir().unwrap(), free_addr());
        let service = TcpListener::bind((addr.rsplit_once(':').unwrap().0, 0)).unwrap();
        let table =
            |port, check| format!("[service.web]\nport = {port}\nhealth_cmd = '{check}'\n[service.api]");
        let file = dir.write("gms.toml", table(service.local_addr().unwrap().port(), "true"));
        let flags = ["--transport", transport, "--member-timeout", "8s", "--log", "info"];
        let voter = Member::start_at("v", &free_addr(), &[], &flags);
        let a = Member::start_at("a", &addr, &[&voter.addr], &[&flags[..], &["--config", &file]].concat());
        eventually(&mut ask(&a, "wait --serving web"), 0, "");
        says(&mut ask(&a, "drain api --wait"), 0, "");

        // A coordinator that stands still is as slow as a distant one.
        voter.signal(Signal::STOP);
        dir.write("gms.toml", table(1, "false"));
        a.signal(Signal::HUP);
        a.wait_log("were read again");
        says(&mut ask(&a, "wait --serving web --timeout 500ms"), 1, "not ready");
        // The view still has the first drain, which this undrain is about to end.
        streams(&mut ask(&a, "undrain api"));
        assert_eq!(streams(&mut ask(&a, "drain api --wait --timeout 500ms")).0, 1);
        voter.signal(Signal::CONT);
        eventually(&mut ask(&a, "wait --serving web --timeout 1s"), 1, "web on a is failing");
    }
}
