//! The jobs of three hosts follow from the crontabs that they have now.

use std::collections::{BTreeMap, BTreeSet};

use crate::advice;
use crate::support::*;

/// `GMS_DEPLOYMENTS=100` makes it long enough to judge the members' memory.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn deployments_by_restart_leave_nothing_behind() {
    let rounds = std::env::var("GMS_DEPLOYMENTS").map_or(3, |rounds| rounds.parse().unwrap());
    let (mut tabs, mut sizes) = (Crontabs::start(), Vec::new());
    for round in 0..rounds {
        let names: Vec<_> = (0..64).map(|n| format!("r{round:03}-{n:02}")).collect();
        let lines: String = names.iter().map(|name| line(name, "@yearly echo output")).collect();
        for n in 0..3 {
            tabs.write(n, "app", &lines);
            tabs.restart_cron(n);
        }
        tabs.wait_jobs(|jobs| jobs.keys().copied().eq(&names) && jobs.values().all(|job| is_ready(job)));
        // Each run takes several views. Eight in a round still fill the stores before the middle.
        let ran = &names[..if rounds < 100 { 2 } else { 8 }];
        ran.iter().for_each(|name| tabs.order(name, "run"));
        tabs.wait_jobs(|jobs| ran.iter().all(|name| jobs[name.as_str()]["job"]["last_result"] == "ok"));
        sizes.push(tabs.sizes());
    }
    crate::jobs::expect(&tabs.cluster[0].http, "status", 0, "");
    assert!(!tabs.cluster[0].http_text("GET /metrics").contains("r000-"));
    if rounds >= 100 {
        // The members' histories are full by the middle.
        let (middle, end) = (sizes[rounds / 2], sizes[rounds - 1]);
        assert!((0..2).all(|n| end[n] < middle[n] * 5 / 4), "KiB of memory and disk: {sizes:?}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_typo_a_reboot_and_a_deletion_spare_other_jobs() {
    let mut tabs = Crontabs::start();
    let (kept, doomed) =
        (line("kept", "@every 5s echo $GMS_SCHEDULED_AT >> runs"), line("doomed", "@yearly true"));
    for n in 0..3 {
        tabs.write(n, "app", &(kept.clone() + &line("typo", "0 3 * * * true")));
        tabs.write(n, "old", &doomed);
        tabs.restart_cron(n);
    }
    tabs.wait_jobs(|jobs| jobs.len() == 3 && jobs.values().all(|job| is_ready(job)));
    ["typo", "doomed"].iter().for_each(|name| tabs.order(name, "pause"));
    (0..3).for_each(|n| tabs.write(n, "app", &(kept.clone() + &line("typo", "0 25 * * * true"))));
    tabs.wait_jobs(|jobs| jobs["typo"]["job"]["state"] == "orphaned");
    tabs.reboot();

    tabs.stop_cron(2);
    for n in 0..2 {
        tabs.stop_cron(n);
        fs::remove_file(tabs.folder(n).join("old")).unwrap();
        tabs.restart_cron(n);
    }
    tabs.wait_jobs(|jobs| jobs.keys().eq(&["kept", "typo"]));
    tabs.reboot();
    let at = &tabs.cluster[0].http;
    advice::follow(at, "job_dropped", "gms jobs resume doomed", || tabs.order("doomed", "resume"));
    (0..3).for_each(|n| tabs.write(n, "app", &(kept.clone() + &line("typo", "0 3 * * * true"))));
    tabs.wait_jobs(|jobs| {
        jobs["typo"]["job"]["state"] == "paused" && jobs["doomed"]["job"]["state"] == "scheduled"
    });

    // A slow reboot may outlast a period, but then the cluster counts that.
    let runs = tabs.runs();
    let progress = tabs.cluster[0].get("/v1/roles/kept")["job"]["progress"].take();
    let counted = progress["missed"].as_i64().unwrap() + progress["interrupted"].as_i64().unwrap();
    let due = (runs.last().unwrap() - runs.first().unwrap()) / 5 + 1;
    assert!(progress["gap"].is_null() && runs.len() as i64 + counted >= due, "{runs:?} {progress}");

    // The end of all pauses lets no job run that is held back.
    tabs.order("doomed", "pause");
    for lines in [doomed.as_str(), "# none"] {
        tabs.write(0, "old", lines);
        tabs.wait_jobs(|jobs| jobs["doomed"]["candidates"][1].is_string() == (lines == doomed));
    }
    tabs.wait_jobs(|jobs| jobs["doomed"]["job"]["state"] == "dropped");
    let said = stdout(&mut gms(&["jobs", "resume", "--all", "--at", at]));
    assert!(said.contains("typo") && !said.contains("doomed"), "{said}");
}

#[test]
fn different_jobs_with_one_name_show_in_status() {
    let (member, dir) = (Member::start("m", &[]), tempfile::tempdir().unwrap());
    let write = |app, name| dir.write(app, format!("APP={app}\n{name}\n@yearly ./report\n"));
    let _crons = ["staging", "production"].map(|app| {
        write(app, "");
        cron(&dir.path().join(app), &member)
    });
    advice::follow(&member.http, "job_clash", "its own name", || write("staging", "# gms: name=staging"));
}

#[test]
fn a_mistake_among_many_jobs_shows_in_status() {
    // On a busy machine, an unoptimised member with 71 jobs and a short timeout keeps losing claims.
    let cluster = Cluster::with_flags(1, "--member-timeout 20s --log error");
    let (member, dir) = (cluster.run(0, ""), tempfile::tempdir().unwrap());
    let lines: String = (0..70).map(|n| format!("@yearly echo {n}\n")).collect();
    dir.write("app", lines + "0 25 * * * true\n");
    let _cron = cron(dir.path(), &member);
    member.wait_answer("GET /v1/roles", |all| {
        (0..=70_usize).all(|n| all["roles"][n]["candidates"][0].is_string())
            && all.to_string().contains("line 71")
    });
}

fn line(name: &str, job: &str) -> String {
    format!("# gms: name={name}\n{job}\n")
}

fn is_ready(job: &Value) -> bool {
    job["job"]["next_run"].is_string() && job["candidates"][2].is_string()
}

fn cron(path: &Path, member: &Member) -> Guard {
    let mut command = gms(&["cron", "--time-zone", "UTC", "--log", "error", "--at", &member.http]);
    Guard(command.arg(path).stdout(Stdio::null()).spawn().unwrap())
}

/// Each host has a durable member, and a `gms cron` that reads a folder.
struct Crontabs {
    crons: [Option<Guard>; 3],
    cluster: Cluster,
}

impl Crontabs {
    fn start() -> Self {
        // The history has a limit of its own, which it would not reach here.
        let flags = "--member-timeout 3s --log error --state-dir state/m{n} --history-file /dev/null";
        let mut tabs = Self { crons: [None, None, None], cluster: Cluster::with_flags(3, flags) };
        (0..3).for_each(|n| fs::create_dir_all(tabs.folder(n)).unwrap());
        tabs.start_members();
        tabs
    }

    fn start_members(&mut self) {
        (0..3).for_each(|n| self.cluster.start(n, self.cluster.member(gms(&["run"]), n, "")));
        wait_one_view(self.cluster.members());
    }

    fn reboot(&mut self) {
        // A run starts only once the disks have all that came before it. The first may have started already.
        let before = self.runs().len();
        until("two more runs", || self.runs(), |runs| runs.len() > before + 1);
        self.cluster.kill(&[0, 1, 2]);
        self.crons = [None, None, None];
        self.start_members();
        (0..3).rev().for_each(|n| self.restart_cron(n));
        self.wait_jobs(|jobs| jobs.get("kept").is_some_and(|job| is_ready(job)));
    }

    fn stop_cron(&mut self, n: usize) {
        if let Some(mut cron) = self.crons[n].take() {
            assert!(cron.end_by(Signal::TERM).success());
        }
    }

    fn restart_cron(&mut self, n: usize) {
        self.stop_cron(n);
        self.crons[n] = Some(cron(&self.folder(n), &self.cluster[n]));
    }

    fn folder(&self, n: usize) -> PathBuf {
        self.cluster.path(&format!("{n}/cron.d"))
    }

    fn write(&self, n: usize, file: &str, lines: &str) {
        let dir = &self.cluster.dir;
        let draft = dir.write("draft", format!("HOME={}\nMAILTO=\"\"\n{lines}", dir.path().display()));
        fs::rename(draft, self.folder(n).join(file)).unwrap();
    }

    fn order(&self, job: &str, order: &str) {
        let post = || self.cluster[0].http(&format!("POST /v1/roles/{job}/{order}"), "");
        until(order, post, |(status, _)| *status < 300);
    }

    fn wait_jobs(&self, is: impl Fn(&BTreeMap<&str, &Value>) -> bool) {
        self.cluster[0].wait_answer("GET /v1/roles", |all| {
            let roles =
                all["roles"].as_array().into_iter().flatten().map(|it| (it["role"].as_str().unwrap(), it));
            let jobs: BTreeMap<_, _> = roles.filter(|(name, _)| !name.starts_with("crontab:")).collect();
            all["stale"] == false && !jobs.is_empty() && is(&jobs)
        });
    }

    /// The scheduled times that have run, in seconds.
    fn runs(&self) -> BTreeSet<i64> {
        let runs = self.cluster.dir.read("runs");
        runs.lines().map(|time| time.parse::<jiff::Timestamp>().unwrap().as_second()).collect()
    }

    /// The memory and the state directories of all members, in KiB.
    fn sizes(&self) -> [u64; 2] {
        let memory = self.cluster.members().map(|member| {
            let status = fs::read_to_string(format!("/proc/{}/status", member.pid())).unwrap();
            let mut words = status.split_whitespace().skip_while(|word| *word != "RssAnon:");
            words.nth(1).unwrap().parse::<u64>().unwrap()
        });
        [memory.sum(), bytes(&self.cluster.path("state")) >> 10]
    }
}

fn bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or_default(|file| file.len()),
    }
}
