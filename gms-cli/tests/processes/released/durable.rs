//! Three hosts with one crontab and durable schedules change their build, one by one and all at once.

use std::collections::BTreeSet;

use super::rolling::CURRENT;
use super::*;

/// The first job has a derived name. The test pauses the second, and runs it by hand.
const JOBS: &str = "MAILTO=\"\"
@every 1s echo $GMS_SCHEDULED_AT $GMS_ATTEMPT $GMS_ROLE >> ticks
# gms: name=held
@yearly echo output of $GMS_SCHEDULED_AT
";
/// The prefixes of `--join`.
const SEEDS: &str = "";
const REPLICAS: &str = "any:";

#[test]
#[ignore = "needs a released gms"]
fn durable_schedules_survive_with_release() {
    there_and_back(SEEDS);
}

#[test]
#[ignore = "needs a released gms"]
fn replicas_keep_their_schedules_with_release() {
    there_and_back(REPLICAS);
}

fn there_and_back(prefix: &str) {
    let old = &released_program();
    let version = Release::newest().wire_version.unwrap();
    let mut jobs = Jobs::start(old, prefix);
    (0..3).for_each(|n| jobs.replace(n, CURRENT));
    wait_wire_version(&jobs.cluster, 4);
    // Nobody remembers anything now, so each build must trust the snapshots of the other.
    jobs.kill_all_and_start(old);
    jobs.kill_all_and_start(CURRENT);
    wait_wire_version(&jobs.cluster, 4);
    stdout(build(CURRENT, &["versions", "limit", &version.to_string(), "--at"]).arg(&jobs.cluster[2].http));
    wait_wire_version(&jobs.cluster, version);
    (0..3).for_each(|n| jobs.replace(n, old));

    let ticks = jobs.cluster.lines("ticks");
    assert!(ticks.is_sorted_by(|a, b| a < b), "a time ran twice as the same attempt: {ticks:?}");
    assert!(ticks.iter().all(|tick| tick.ends_with(&jobs.ticker)), "the job has two names: {ticks:?}");
}

/// What a cluster has shown of the two jobs so far, and must not lose.
struct Jobs {
    cluster: Cluster,
    /// The derived name.
    ticker: String,
    /// The progress of that job, and of `held`, after the last step.
    progress: [Value; 2],
    /// The member and the output of each run of `held`.
    runs: BTreeSet<(String, String)>,
}

impl Jobs {
    fn start(program: &str, prefix: &str) -> Self {
        let flags = "--durable-schedules --member-timeout 3s --time-zone UTC --crontab-name all --log error";
        let mut cluster = Cluster::new(3);
        cluster.flags = format!("{flags} --join {prefix}{}", cluster.addrs.join(","));
        cluster.dir.write_with_mode(
            "crontab",
            0o600,
            format!("HOME={}\n{JOBS}", cluster.dir.path().display()),
        );
        let (ticker, progress, runs) = Default::default();
        let mut jobs = Self { cluster, ticker, progress, runs };
        (0..3).for_each(|n| jobs.spawn(n, program));
        if prefix == REPLICAS {
            stdout(build(program, &["bootstrap", "--at"]).arg(&jobs.cluster[0].http));
        }
        jobs.cluster.members().for_each(|member| wait_ready(member, 3));
        let ticks = until("a run", || jobs.cluster.lines("ticks"), |ticks| !ticks.is_empty());
        jobs.ticker = ticks[0].rsplit(' ').next().unwrap().into();
        until("a pause", || jobs.cluster[0].http("POST /v1/roles/held/pause", ""), |answer| answer.0 == 200);
        jobs.progress =
            until("both jobs", || jobs.progress(), |now| now[0].is_object() && now[1]["paused_ms"].is_u64());
        (0..3).for_each(|n| jobs.check(n));
        jobs
    }

    fn spawn(&mut self, n: usize, program: &str) {
        let [crontab, state] = ["crontab", &format!("m{n}")].map(|name| self.cluster.dir.file(name));
        let cron = build(program, &["cron", &crontab, "--state-dir", &state]);
        self.cluster.start(n, self.cluster.member(cron, n, ""));
    }

    fn replace(&mut self, n: usize, program: &str) {
        assert_eq!(self.cluster[n].end_by(Signal::TERM), Some(0));
        self.spawn(n, program);
        self.check(n);
    }

    fn kill_all_and_start(&mut self, program: &str) {
        self.cluster.kill(&[0, 1, 2]);
        (0..3).for_each(|n| self.spawn(n, program));
        self.check(0);
    }

    /// Checks that nothing is lost, and leaves one more run with member `n`.
    fn check(&mut self, n: usize) {
        self.cluster.members().for_each(|member| wait_ready(member, 3));
        self.cluster.members().for_each(wait_three_voters);
        self.run_by_hand(n);
        // The scheduled job, at index 0, must get past both its earlier and its present progress.
        let finished = |progress: &Value| progress["finished"].as_u64();
        let ticked = finished(&self.progress[0]).max(finished(&self.progress()[0]));
        let now = until("a scheduled run", || self.progress(), |now| finished(&now[0]) > ticked);
        for (before, now) in self.progress.iter().zip(&now) {
            assert!(now["gap"].is_null(), "{now}");
            assert_eq!([&now["from_ms"], &now["paused_ms"]], [&before["from_ms"], &before["paused_ms"]]);
        }
        self.progress = now;

        // Each member fetches the runs from all, whatever their builds.
        let is_whole = |runs: &BTreeSet<_>| runs.is_superset(&self.runs) && runs.len() > self.runs.len();
        let runs = [0, 1, 2].map(|asked| until("the kept runs", || self.kept_runs(asked), is_whole));
        // A member writes a run to its disk a moment later, and a kill would lose it.
        for (member, output) in runs[0].difference(&self.runs) {
            let folder = self.cluster.path(member).join("runs");
            let files = || fs::read_dir(&folder).into_iter().flatten().flatten().map(|file| file.path());
            let has_it = |file| fs::read_to_string(file).is_ok_and(|text| text.contains(output.trim()));
            until("the run's file", || files().any(has_it), |is_there| *is_there);
        }
        [self.runs, ..] = runs;
        // Each host reports the checksum of its crontab as a candidate for this role.
        let hosts = || self.cluster[n].get("/v1/roles/crontab:all")["job"]["candidates"].take();
        let agree = |hosts: &Value| {
            (0..3).all(|n| hosts[n]["detail"].is_string() && hosts[n]["detail"] == hosts[0]["detail"])
        };
        until("one crontab", hosts, agree);
    }

    fn run_by_hand(&self, n: usize) {
        let (member, body) = (&self.cluster[n], format!(r#"{{"to": "m{n}"}}"#));
        // The move is refused if the member has the job already.
        let ask = || (member.http("POST /v1/roles/held/move", &body), member.get("/v1/roles/held"));
        until("a handover", ask, |(_, role)| {
            role["owner"] == member.name.as_str() && role["state"] == "owned"
        });
        stdout(build(CURRENT, &words("roles run held --wait --timeout 50s --at")).arg(&member.http));
    }

    fn kept_runs(&self, asked: usize) -> BTreeSet<(String, String)> {
        let member = &self.cluster[asked];
        let mut list = member.get("/v1/roles/held/runs");
        let fetch = |run: &Value| {
            let request = json!({ "member": run["member"], "id": run["id"] }).to_string();
            let answer = member.http("POST /v1/roles/held/output", &request).1;
            Some((run["member"].as_str()?.into(), answer["output"].as_str()?.into()))
        };
        list["runs"].take().as_array().into_iter().flatten().filter_map(fetch).collect()
    }

    fn progress(&self) -> [Value; 2] {
        let job = |name| self.cluster[0].get(&format!("/v1/roles/{name}"));
        [&self.ticker, "held"].map(|name| job(name)["job"]["progress"].take())
    }
}
