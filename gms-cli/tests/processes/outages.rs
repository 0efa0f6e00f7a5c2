//! A scheduled time that comes due while all hosts are down.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::*;

/// A state directory is enough.
const DURABLE: &str = "";
const FLAGS: &str = "--member-timeout 1s --log warn,gms::schedule=info --state-dir m{n}";
const JOB: &str = "GET /v1/roles/job";

#[test]
fn a_durable_time_runs_late_and_once() {
    let outage = Outage::stopped_before_a_time(3, DURABLE);
    outage.expect_one_run(&outage.start());
    // The first host has lost its directory, and the other two remember.
    fs::remove_dir_all(outage.state(0)).unwrap();
    outage.expect_one_run(&outage.start());
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn without_durability_the_time_is_a_gap() {
    let outage = Outage::stopped_before_a_time(3, "--durable-schedules=false");
    outage.expect_a_gap(&outage.start());
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn bad_snapshot_files_are_named_and_never_trusted() {
    type Damage = fn(&mut Vec<u8>);
    let (cut, flip, newer): (Damage, Damage, Damage) =
        (|bytes| bytes.truncate(45), |bytes| bytes[45] ^= 1, |bytes| bytes[11] += 1);
    let original = Outage::stopped_before_a_time(1, DURABLE);
    let start = |damage: Damage, files: &[&str], complaint: &str| {
        let outage = original.copy();
        for file in files.iter().map(|file| outage.state(0).join(file)) {
            let mut bytes = fs::read(&file).unwrap();
            damage(&mut bytes);
            fs::write(file, bytes).unwrap();
        }
        let members = outage.start();
        members[0].wait_log(complaint);
        (outage, members)
    };
    for (damage, file) in [(cut, "memo.a"), (flip, "memo.b")] {
        let (outage, members) = start(damage, &[file], &format!("{file} is damaged"));
        outage.expect_one_run(&members);
    }
    let (outage, members) = start(newer, &["memo.a"], "memo.a has format 2");
    outage.expect_a_gap(&members);
    drop(members);
    let (outage, members) = start(cut, &["memo.a", "memo.b"], "starts without its last cluster's");
    members[0].wait_answer(JOB, |job| job["owner"].is_string() && outage.is_next(job, 1));
    assert_eq!(outage.runs(), 0);
}

#[test]
fn a_directory_that_0_1_2_has_used_leaves_a_gap() {
    let outage = Outage::stopped_before_a_time(1, DURABLE);
    // That release leaves this file. It might have run that time, and the snapshot would not know.
    fs::write(outage.state(0).join("lock"), "").unwrap();
    outage.expect_a_gap(&outage.start());
}

#[test]
fn durable_schedules_need_a_state_directory() {
    ends_with(2, &words("run --bind 127.0.0.1:0 --http off --durable-schedules"), &["needs --state-dir"]);
}

/// Seeds with one job, which is due once at `due` and then not for an hour.
struct Outage {
    cluster: Cluster,
    flag: &'static str,
    due: u64,
    period: u64,
}

impl Outage {
    /// Its members knew the schedule and were killed, and then the time came.
    fn stopped_before_a_time(hosts: usize, flag: &'static str) -> Self {
        // On a slow machine the time may come too soon, so the next try has longer.
        for lead in [5, 15, 45] {
            let has_period =
                |due: u64| Some((due, (3_600..86_400).find(|period| due.is_multiple_of(*period))?));
            let (due, period) = (now().as_secs() + lead..).find_map(has_period).unwrap();
            let outage = Self { cluster: Cluster::with_flags(hosts, FLAGS), flag, due, period };
            let members = outage.start();
            members[0].wait_answer(JOB, |job| outage.is_next(job, 0) || outage.is_next(job, 1));
            let is_set = outage.is_next(&members[0].http(JOB, "").1, 0);
            (0..hosts).for_each(|host| outage.wait_stored(host));
            drop(members);
            if is_set && let Some(left) = Duration::from_secs(due).checked_sub(now()) {
                std::thread::sleep(left);
                return outage;
            }
        }
        panic!("the job got no schedule within 45 s");
    }

    /// Waits until both copies of a host's snapshot have the schedule.
    fn wait_stored(&self, host: usize) {
        let read = |file| fs::read(self.state(host).join(file)).unwrap_or_default();
        let has_it = |file| String::from_utf8_lossy(&read(file)).contains("@every");
        wait_until("the schedule is stored", || ["memo.a", "memo.b"].into_iter().all(has_it));
    }

    fn copy(&self) -> Self {
        let mut copy = Self { cluster: Cluster::with_flags(0, FLAGS), ..*self };
        copy.cluster.addrs.clone_from(&self.cluster.addrs);
        stdout(Command::new("cp").arg("-r").args([self.state(0), copy.state(0)]));
        copy
    }

    fn state(&self, host: usize) -> PathBuf {
        self.cluster.path(&format!("m{host}"))
    }

    fn start(&self) -> Vec<Member> {
        let start = |host| {
            let schedule = format!("@every {}s", self.period);
            // Only the log for scripts has each step of a schedule.
            let lead = gms(&["lead", "job", "--schedule", &schedule, "--log-format", "json"]);
            let mut lead = self.cluster.member(lead, host, self.flag);
            lead.args(["--", "sh", "-c", "echo $GMS_SCHEDULED_AT >> runs"]);
            Member::spawn(&format!("m{host}"), lead)
        };
        (0..self.cluster.addrs.len()).map(start).collect()
    }

    /// Whether the job's next run is so many periods after `due`.
    fn is_next(&self, job: &Value, periods: u64) -> bool {
        let next = job["job"]["next_run"].as_str().and_then(|at| humantime::parse_rfc3339(at).ok());
        next == Some(UNIX_EPOCH + Duration::from_secs(self.due + periods * self.period))
    }

    /// How often the time `due` has run. No other may have.
    fn runs(&self) -> usize {
        let runs = self.cluster.lines("runs");
        let due = UNIX_EPOCH + Duration::from_secs(self.due);
        assert!(runs.iter().all(|time| humantime::parse_rfc3339(time) == Ok(due)), "{runs:?}");
        runs.len()
    }

    #[track_caller]
    fn expect_one_run(&self, members: &[Member]) {
        for member in members {
            member.wait_answer(JOB, |job| {
                job["owner"].is_string() && job["job"]["progress"]["finished"] == 1 && self.is_next(job, 1)
            });
        }
        // The owner announces the next time once the end of this one is synced. The job may move meanwhile.
        let next = humantime::format_rfc3339(UNIX_EPOCH + Duration::from_secs(self.due + self.period));
        let line = format!(r#""run":"next","scheduled_at":"{next}""#);
        wait_until("the next time is announced", || members.iter().any(|member| member.has_logged(&line)));
        assert_eq!(self.runs(), 1);
    }

    #[track_caller]
    fn expect_a_gap(&self, members: &[Member]) {
        members[0].wait_answer(JOB, |job| {
            job["owner"].is_string() && job["job"]["progress"]["gap"].is_object() && self.is_next(job, 1)
        });
        assert_eq!(self.runs(), 0);
    }
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}
