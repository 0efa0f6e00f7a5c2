//! A scheduled time that comes due while all hosts are down.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::*;

const DURABLE: &str = "--durable-schedules";
const JOB: &str = "GET /v1/roles/job";

#[test]
fn a_durable_time_runs_late_and_once() {
    let site = Site::stopped_before_a_time(3, DURABLE);
    site.expect_one_run(&site.start());
    // The first host has lost its directory, and the other two remember.
    fs::remove_dir_all(site.state(0)).unwrap();
    site.expect_one_run(&site.start());
}

#[test]
fn without_durability_the_time_is_a_gap() {
    let site = Site::stopped_before_a_time(3, "--log-format=text");
    site.expect_a_gap(&site.start());
}

#[test]
fn bad_memo_files_are_named_and_never_trusted() {
    type Damage = fn(&mut Vec<u8>);
    let (cut, flip, newer): (Damage, Damage, Damage) =
        (|bytes| bytes.truncate(45), |bytes| bytes[45] ^= 1, |bytes| bytes[11] += 1);
    let original = Site::stopped_before_a_time(1, DURABLE);
    let start = |damage: Damage, files: &[&str], complaint: &str| {
        let site = original.copy();
        for file in files.iter().map(|file| site.state(0).join(file)) {
            let mut bytes = fs::read(&file).unwrap();
            damage(&mut bytes);
            fs::write(file, bytes).unwrap();
        }
        let members = site.start();
        members[0].wait_log(complaint);
        (site, members)
    };
    for (damage, file) in [(cut, "memo.a"), (flip, "memo.b")] {
        let (site, members) = start(damage, &[file], &format!("{file} is damaged"));
        site.expect_one_run(&members);
    }
    let (site, members) = start(newer, &["memo.a"], "memo.a has format 2");
    site.expect_a_gap(&members);
    drop(members);
    let (site, members) = start(cut, &["memo.a", "memo.b"], "starts without its last cluster's");
    members[0].wait_answer(JOB, |job| job["owner"].is_string() && site.is_next(job, 1));
    assert_eq!(site.runs(), 0);
}

#[test]
#[ignore = "needs a released gms"]
fn a_stay_with_release_0_1_2_leaves_no_intact_memo() {
    let old = released("GMS_RELEASED");
    let site = Site::stopped_before_a_time(1, DURABLE);
    // It might have run that time, and the memo would not know.
    Member::spawn("m0", site.member(build(&old, &["run"]), 0)).wait_lease();
    site.expect_a_gap(&site.start());
}

#[test]
fn durable_schedules_need_a_state_directory() {
    ends_with(2, &["run", "--bind", "127.0.0.1:0", "--http", "off", DURABLE], &["needs --state-dir"]);
}

/// Seeds with one job, which is due once at `due` and then not for an hour.
struct Site {
    hosts: Hosts,
    flag: &'static str,
    due: u64,
    period: u64,
}

impl Site {
    /// Its members knew the schedule and were killed, and then the time came.
    fn stopped_before_a_time(hosts: usize, flag: &'static str) -> Self {
        // On a slow machine the time may come too soon, so the next try has longer.
        for lead in [5, 15, 45] {
            let has_period =
                |due: u64| Some((due, (3_600..86_400).find(|period| due.is_multiple_of(*period))?));
            let (due, period) = (now().as_secs() + lead..).find_map(has_period).unwrap();
            let site = Self { hosts: Hosts::new(hosts), flag, due, period };
            let members = site.start();
            members[0].wait_answer(JOB, |job| site.is_next(job, 0) || site.is_next(job, 1));
            let is_set = site.is_next(&members[0].http(JOB, "").1, 0);
            (0..hosts).for_each(|host| site.wait_stored(host));
            drop(members);
            if let Some(left) = Duration::from_secs(due).checked_sub(now()).filter(|_| is_set) {
                std::thread::sleep(left);
                return site;
            }
        }
        panic!("the job got no schedule within 45 s");
    }

    /// Waits until both copies of a host's memo have the schedule.
    fn wait_stored(&self, host: usize) {
        let read = |file| fs::read(self.state(host).join(file)).unwrap_or_default();
        let has_it = |file| String::from_utf8_lossy(&read(file)).contains("@every");
        wait_until("the schedule is stored", || ["memo.a", "memo.b"].into_iter().all(has_it));
    }

    fn copy(&self) -> Self {
        let copy = Self { hosts: Hosts { addrs: self.hosts.addrs.clone(), ..Hosts::new(0) }, ..*self };
        stdout(Command::new("cp").arg("-r").args([self.state(0), copy.state(0)]));
        copy
    }

    fn state(&self, host: usize) -> PathBuf {
        self.hosts.path(&format!("m{host}"))
    }

    fn member(&self, command: Command, host: usize) -> Command {
        let flags = format!("--member-timeout 1s --log warn,gms::schedule=info --state-dir m{host}");
        self.hosts.member(command, host, &flags)
    }

    fn start(&self) -> Vec<Member> {
        let start = |host| {
            let schedule = format!("@every {}s", self.period);
            let mut lead = self.member(gms(&["lead", "job", "--schedule", &schedule, self.flag]), host);
            lead.args(["--", "sh", "-c", "echo $GMS_SCHEDULED_AT >> runs"]);
            Member::spawn(&format!("m{host}"), lead)
        };
        (0..self.hosts.addrs.len()).map(start).collect()
    }

    /// Whether the job's next run is so many periods after `due`.
    fn is_next(&self, job: &Value, periods: u64) -> bool {
        let next = job["job"]["next_run"].as_str().and_then(|at| humantime::parse_rfc3339(at).ok());
        next == Some(UNIX_EPOCH + Duration::from_secs(self.due + periods * self.period))
    }

    /// How often the time `due` has run. No other may have.
    fn runs(&self) -> usize {
        let runs = self.hosts.lines("runs");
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
        // The owner announces the next time once the end of this one is synced.
        let owner = members[0].http(JOB, "").1["owner"].take();
        members.iter().find(|member| owner == member.name.as_str()).unwrap().wait_log("next run");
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
