//! Checks that this build keeps the routes, exit codes, JSON fields and metrics of the newest release.

use super::record::{Record, Tour, is_recording};
use super::*;

#[test]
fn routes_exit_codes_fields_and_metrics_remain() {
    let seeds = [free_addr(), free_addr(), free_addr()];
    let lead =
        |name, n: usize| start(&seeds, "lead job", name, &seeds[n], "--member-timeout 3s -- sleep 600");
    let mut tour = Tour::new(lead("a", 0));
    let (follower, streamed) = Guard::with_lines(command("events --json").env("GMS_AT", &tour.member.http));
    tour.record.add_json("event started", &tour.member.seen[0]);
    tour.event("waiting");
    tour.http("GET /readyz", &Value::Null, 503);
    let (b, c) = (lead("b", 1), lead("c", 2));
    wait_ready(&tour.member, 3);
    tour.read();
    tour.record.add_metrics(&tour.member.http_text("GET /metrics"));
    tour.write();
    tour.unwanted_members(&seeds);
    tour.lose_seeds(&b, &c);

    drop(follower);
    let mut streamed = streamed.map(|line| serde_json::from_str::<Value>(&line).unwrap());
    tour.record.add_json("GET /v1/events", &streamed.find(|it| it["event"] == "isolated").unwrap());
    tour.record.check("interface.txt");
}

/// A folder with a private `gms.key`, because every user may read the one in Git.
fn key_folder() -> TempDir {
    let dir = TempDir::new().unwrap();
    dir.write_with_mode("gms.key", 0o600, recorded(Release::of("0.1.1"), "gms.key"));
    dir
}

fn start(seeds: &[String], verb: &str, name: &str, bind: &str, more: &str) -> Member {
    let keys = key_folder();
    let common = format!(
        "--join {} --key {} --tag zone=a --http 127.0.0.1:0 --json --log error",
        seeds.join(","),
        keys.file("gms.key")
    );
    Member::spawn(name, command(&format!("{verb} --name {name} --bind {bind} {common} {more}")))
}

impl Tour {
    fn read(&mut self) {
        until("an owner", || self.member.get("/v1/roles/job"), |role| role["state"] == "owned");
        // If the others founded the cluster without `a`, it has nothing to tell of `b` before this.
        self.ask("check b", 0);
        until("a story", || self.member.get("/v1/explain/b"), |why| why["story"][0].is_object());
        for route in
            "view members/b seeds roles roles/job explain/b history?views=9 sd keys config".split(' ')
        {
            self.http(&format!("GET /v1/{route}"), &Value::Null, 200);
        }
        for (route, status) in [("/", 200), ("/healthz", 200), ("/readyz", 200), ("/v1/members/z", 404)] {
            self.http(&format!("GET {route}"), &Value::Null, status);
        }
        for line in
            ["status", "members", "view", "seeds", "roles", "versions", "history", "why b", "key status"]
        {
            self.ask(&format!("{line} --json"), 0);
        }
        self.ask("check z", 1);
        self.ask("wait --members 9 --timeout 100ms", 1);
        self.ask("view --no-such-flag", 2);
        let past = stdout(command("events --last 1000 --json").env("GMS_AT", &self.member.http));
        let waiting = past.lines().find(|line| line.contains(r#""event":"waiting""#)).unwrap();
        self.record.add_json("gms events --last", &serde_json::from_str(waiting).unwrap());
    }

    fn write(&mut self) {
        self.http("POST /v1/tags", &json!({ "set": { "rack": "1" }, "remove": ["row"] }), 202);
        self.http("POST /v1/wire-version", &json!({ "limit": 4 }), 202);
        self.http("POST /v1/members/b/check", &Value::Null, 200);
        self.http("POST /v1/members/b/suspect", &json!({ "reason": "slow" }), 202);
        // This one is refused if `a` has the role already.
        self.member.http("POST /v1/roles/job/move", r#"{"to": "a"}"#);
        self.event("role_acquired");
        self.http("POST /v1/roles/job/move", &json!({ "to": "b" }), 202);
        self.event("role_lost");
        self.http("POST /v1/drain", &Value::Null, 202);
        self.http("POST /v1/undrain", &Value::Null, 202);
    }

    fn unwanted_members(&mut self, seeds: &[String]) {
        let mut refused = start(seeds, "run", "d", "127.0.0.1:0", "--member-timeout 9s");
        self.record.add_json("event stopped", &refused.wait_event("stopped"));
        assert_eq!(refused.ended(), Some(3));
        let mut removed = start(seeds, "run", "e", "127.0.0.1:0", "--no-rejoin");
        removed.wait_event("joined");
        self.http("POST /v1/members/e/remove", &json!({ "reason": "old" }), 202);
        self.record.add_json("event excluded", &removed.wait_event("excluded"));
        assert_eq!(removed.ended(), Some(4));
    }

    fn lose_seeds(&mut self, b: &Member, c: &Member) {
        c.signal(Signal::KILL);
        self.member.wait_gone("crashed", "c");
        self.ask("status --json", 1);
        self.http("POST /v1/seeds", &json!({ "remove": c.addr, "confirm": [c.addr] }), 202);
        until("two seeds", || self.member.get("/v1/view"), |view| view["quorum"]["seeds"] == 2);
        b.signal(Signal::KILL);
        self.event("isolated");
        self.ask("status --json", 2);
        self.ask("members", 6);
        self.ask("view", 6);
        self.http("POST /v1/recover", &json!({ "lost": [b.addr] }), 202);
        self.event("rejoined");
        self.http("POST /v1/leave", &Value::Null, 200);
        assert_eq!(self.member.ended(), Some(0));
        self.ask("status", 3);
    }

    fn event(&mut self, name: &str) {
        self.record.add_json(&format!("event {name}"), &self.member.wait_event(name));
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn reports_of_the_tools_keep_their_fields() {
    let mut record = Record::default();
    let keys = key_folder();
    for line in [
        "demo --members 3 --member-timeout 2s",
        "doctor --key gms.key --bind 127.0.0.1:0 --http off",
        "simulate --members 5 --for 20s --join 1 --crash 1 --heal 30s",
        "simulate --members 3 --for 20s --heal 30s --seeds 2",
        "simulate --members 5 --for 2s --crash 1 --crash-detection strict --heal 1ms",
        "simulate --published p1-stopped-watcher-1s",
        "simulate --published list",
    ] {
        let report = finish(command(line).arg("--json").current_dir(&keys));
        let source = format!("gms {line}, exit {}", report.status.code().unwrap());
        record.add_json(&source, &serde_json::from_slice(&report.stdout).unwrap());
    }
    record.check("reports.txt");
}

/// Real processes show most events only by chance. The simulator writes them with the same code.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn events_and_trace_lines_keep_their_fields() {
    // The record has what every seed showed, and any seed may show it again. So new timing does not look like a loss.
    let (mut record, mut flags) = (Record::default(), None);
    for seed in 0..8 {
        let trace = tempfile::NamedTempFile::new().unwrap();
        let mut simulate = command(&format!("simulate --scenario scenario.toml --seed {seed} --trace"));
        // No deadline: the run waits for nothing, and takes as long as the machine's load makes it.
        let output = simulate.arg(trace.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        for line in fs::read_to_string(trace).unwrap().lines() {
            let mut line: Value = serde_json::from_str(line).unwrap();
            if line["message"].is_string() && !is_recording() {
                // One function writes the header of every message, and which ones a flagged member sends is
                // chance.
                flags = line.get("flags").cloned().or(flags);
                flags.iter().for_each(|flags| line["flags"] = flags.clone());
            }
            let kind = ["event", "message", "step"].into_iter().find(|key| line[key].is_string()).unwrap();
            let kind = if line["step"] == "failed" { "step" } else { kind };
            record.add_json(&format!("{kind} {}", line[kind].as_str().unwrap()), &line);
        }
        if is_recording() {
            std::mem::take(&mut record).check("trace.txt");
        } else if seed == 7 || record.lost("trace.txt").is_empty() {
            return record.check("trace.txt");
        }
    }
}
