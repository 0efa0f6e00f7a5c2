//! Ordinary days as an operator reads them: the first line of `gms why`, and the log for people.

use regex::Regex;

use crate::support::*;

/// A check as Nagios has them. It fails while the host's file `full` exists.
const CHECK: &str = "test ! -e full$N || { echo 'CRITICAL: disk full'; exit 2; }";

/// Three voters and a worker, `m3`. All have tags and a check, and log for people.
struct Site {
    hosts: Cluster,
    http: Vec<String>,
    members: Vec<Guard>,
}

impl Site {
    fn start() -> Self {
        let http = (0..4).map(|_| free_addr()).collect();
        let mut site = Self { hosts: Cluster::new(4), http, members: Vec::new() };
        site.members = (0..4).map(|n| site.run(n)).collect();
        (0..4).for_each(|n| site.wait_serving(n));
        site
    }

    fn run(&self, n: usize) -> Guard {
        let (addr, http, voters) = (&self.hosts.addrs[n], &self.http[n], self.hosts.list(&[0, 1, 2]));
        let line = format!("run --name m{n} --bind {addr} --http {http} --join {voters} --tag service=web");
        let log = fs::File::options().create(true).append(true).open(self.hosts.path(&format!("log{n}")));
        let log = log.unwrap();
        let mut command = self.hosts.dir.command(&line);
        command.args(["--member-timeout", "3s", "--health-interval", "200ms", "--health-cmd", CHECK]);
        Guard::start(command.env("N", n.to_string()).stdout(log.try_clone().unwrap()).stderr(log))
    }

    fn ask(&self, n: usize, line: &str) -> Command {
        gms(&words(&format!("{line} --at {}", self.http[n])))
    }

    fn wait_serving(&self, n: usize) {
        stdout(&mut self.ask(n, "wait --members 4 --serving"));
    }

    fn deploy(&mut self, n: usize) {
        assert!(self.members[n].end_by(Signal::TERM).success());
        self.members[n] = self.run(n);
        self.wait_serving(n);
    }

    /// Waits until a command at m0 begins with this line, in which `T` stands for a time.
    #[track_caller]
    fn first_line(&self, command: &str, line: &str) {
        let pattern = regex::escape(line).replace(" T", " [0-9.]+ m?s");
        let pattern = Regex::new(&format!("^{pattern}")).unwrap();
        until(line, || streams(&mut self.ask(0, command)).1, |said| pattern.is_match(said));
    }

    fn log(&self, n: usize) -> String {
        self.hosts.dir.read(&format!("log{n}"))
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_start_a_deploy_and_a_scale_down_are_no_news() {
    let mut site = Site::start();
    (0..4).for_each(|n| site.deploy(n));
    site.first_line("why m2", "m2 serves. It is a member again, since view");
    let history = stdout(&mut site.ask(1, "history"));
    assert!(!history.contains("out of service") && history.contains("m3 passes"), "{history}");
    stdout(&mut site.ask(3, "drain"));
    site.first_line("why m3", "m3 does not serve: it has been draining for T.");
    site.hosts.dir.wait_for("log0", "m3 drains");
    site.members[3].end_by(Signal::TERM);
    site.first_line("why m3", "m3 does not serve: it left the cluster T ago.");
    site.members[2].end_by(Signal::TERM);
    site.first_line("status", &format!("degraded: m2 ({}) left the cluster T ago.", site.hosts.addrs[2]));
    for log in (0..4).map(|n| site.log(n)) {
        assert!(!log.contains("WARN"), "{log}");
    }
}

#[test]
fn a_deploy_with_a_drain_looks_planned() {
    let site = Site::start();
    let dir = &site.hosts.dir;
    let _events = Guard::start(site.ask(0, "events").stdout(fs::File::create(dir.file("events")).unwrap()));
    // The reader gets only later events, so repeat one until it listens.
    let mut tags = 0..;
    wait_until("the reader listens", || {
        stdout(&mut site.ask(1, &format!("tag set n={}", tags.next().unwrap())));
        dir.read("events").contains("m1 now has")
    });
    stdout(&mut site.ask(3, "drain --wait"));
    dir.write("full3", "");
    dir.wait_for("events", "web on m3 is down during its drain");
    let status = stdout(&mut site.ask(0, "status"));
    assert!(status.contains("1 of 4 members is draining") && !status.contains("check fails"), "{status}");
    fs::remove_file(dir.file("full3")).unwrap();
    dir.wait_for("events", "m3 passes its health check");
    stdout(&mut site.ask(3, "undrain"));
    dir.wait_for("events", "m3 no longer drains");
    dir.wait_for("log0", "m3 no longer drains");
    for said in [dir.read("events"), stdout(&mut site.ask(0, "history")), site.log(0)] {
        assert_eq!(said.matches("m3 drains, so it gets no requests").count(), 1, "{said}");
        assert!(!said.contains("m3 fails"), "{said}");
    }
    let warns_of_check = |line: &str| line.contains("WARN") && line.contains("the health check");
    assert!(!site.log(3).lines().any(warns_of_check), "{}", site.log(3));
    // Scripts still get the check's result.
    let fields = [r#""drained":["m3"]"#, r#""check_passes":false,"drains":true"#, r#""undrained":["m3"]"#];
    assert_has(&stdout(&mut site.ask(0, "history --json")), &fields);

    // A service that stays down after its drain is a fault.
    stdout(&mut site.ask(2, "drain --wait"));
    dir.write("full2", "");
    dir.wait_for("log2", "marked as failing until it passes");
    stdout(&mut site.ask(2, "undrain"));
    wait_until("the warning", || site.log(2).lines().any(warns_of_check));
}

#[test]
fn a_fault_after_a_deploy_comes_first() {
    let mut site = Site::start();
    site.deploy(3);
    site.hosts.dir.write("full3", "");
    site.first_line("why m3", "m3 does not serve web: its health check has failed for T.\n");
    site.hosts.dir.wait_for("log3", r#"this member is marked as failing stdout="CRITICAL: disk full""#);
    site.hosts.dir.wait_for("log0", "m3 fails its health check");
    assert_has(&stdout(&mut site.ask(0, "history --json")), &[r#""absences":["#, r#""causes":["failing"]"#]);
    let gave_up = eventually(&mut site.ask(3, "wait --serving --timeout 200ms"), 1, "m3 is failing");
    assert_has(&gave_up, &["\n  healthy: GMS works, but the health check fails on 1 of"]);

    site.members[3].end_by(Signal::KILL);
    let removed = "m3 does not serve: it was removed T ago, because its process ended.";
    site.first_line(
        "why m3",
        &format!("{removed} It has been out of service for T: its health check failed."),
    );
    site.members[2].signal(Signal::STOP);
    site.first_line("why m2", "m2 does not serve: it has been quiet for T.");
    site.first_line("why m2", "m2 does not serve: it stopped answering T ago, and was removed.");
    assert!(!stdout(&mut site.ask(0, "why m2")).contains("also asked"));
    site.members[1].signal(Signal::STOP);
    site.first_line("why m0", "m0 has had no contact with a majority of the voters for T,");
    eventually(&mut site.ask(0, "members --status quiet"), 6, "m1    quiet");
    let log = site.log(0);
    let (_, after_crash) = log.split_once("crashed: m3").unwrap();
    assert!(!after_crash.contains("m3"), "{log}");
}
