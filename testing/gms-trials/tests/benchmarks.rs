//! Runs the commands of `gms-bench` on small clusters, and checks its reports and its errors for bad
//! usage.
//!
//! The tests check that the measuring is right, not that GMS is fast. Each figure must be
//! consistent with the protocol's timers or with the report's other figures.

// This crate's `#[test]` retries a test that failed while the machine was stalled.
#[macro_use]
extern crate gms_lab;

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use gms_bench::harness::{Carrier, Tuning, default_gms};
use gms_bench::measurements::detection::time_freeze;
use serde_json::Value;

const PROGRAM: &str = env!("CARGO_BIN_EXE_gms-trials");
/// A member's plausible memory use. Any build fits, but a figure in the wrong unit does not.
const MEMBER_MIB: std::ops::Range<f64> = 0.5..250.0;

/// A working directory.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary folder"))
    }

    /// One in which `./gms` is this checkout's.
    fn with_gms() -> Self {
        let (dir, gms) = (Self::new(), default_gms(PROGRAM.as_ref()).expect("gms builds"));
        std::os::unix::fs::symlink(gms, dir.0.path().join("gms")).expect("a link");
        dir
    }

    /// Runs `gms-bench`, checks its exit code, and returns its standard output and its standard
    /// error.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> (String, String) {
        let run = Command::new(PROGRAM).args(line.split(' ')).current_dir(&self.0).output().expect(line);
        let [said, complained] = [run.stdout, run.stderr].map(String::from_utf8_lossy_owned);
        assert_eq!(run.status.code(), Some(code), "{line}:\n{said}\n{complained}");
        (said, complained)
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).expect(file)
    }

    fn json(&self, file: &str) -> Value {
        self.read(file).parse().expect(file)
    }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn measure(line: &str) -> String {
    Folder::with_gms().run(line, 0).0
}

/// Whether this machine has network namespaces and these programs. If not, it says what is skipped.
fn can_run(what: &str, programs: &[&str]) -> bool {
    let missing = programs.iter().find(|program| Command::new(program).arg("-h").output().is_err());
    let obstacle =
        gms_lab::Lab::obstacle().or_else(|| missing.map(|program| format!("{program} is missing")));
    // Write directly, because the test runner hides a passing test's `eprintln!`.
    obstacle.inspect(|why| drop(writeln!(std::io::stderr(), "\nskipped {what}: {why}"))).is_none()
}

/// Returns the number in each further cell of the table's row that starts with `row`.
fn figures(table: &str, row: &str) -> Vec<f64> {
    let cells = table.lines().find_map(|line| line.strip_prefix(row)).expect(table);
    cells.split('|').filter_map(|cell| cell.split_whitespace().next()?.parse().ok()).collect()
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_killed_member_is_noticed_and_the_report_says_when() {
    let dir = Folder::new();
    let line = "compare --peers none --scenarios crash,host-loss --members 3 --victims 1 --member-timeout 500ms \
        --settle 0s --repeats 2 --loopback --out new/folder";
    let (said, complained) = dir.run(line, 0);
    assert!(complained.contains("left out: host-loss: --loopback says so"), "{complained}");
    assert_eq!(said, dir.read("new/folder/report.md"));
    assert!(said.contains("| gms (T 0.5 s) | ") && said.contains("| gms (QUIC, T 0.5 s) | "), "{said}");
    assert!(said.contains("Note: GMS ran inside gms-bench"), "{said}");

    let report = dir.json("new/folder/report.json");
    let runs = report["runs"].as_array().unwrap();
    assert_eq!(runs.len(), 4, "two repetitions over two transports");
    for run in runs {
        let noticed = &run["outcome"]["noticed"];
        let [a, b]: [f64; 2] = serde_json::from_value(noticed["survivors_s"].clone()).unwrap();
        assert!(a.min(b) > 0.0 && noticed["last_s"] == a.max(b), "{run}");
        assert_eq!(noticed["views"], 1, "{run}");
    }
    assert!(dir.read("new/folder/time-to-notice-3.svg").contains("</svg>"));

    // Reports of two runs become one.
    let (both, _) = dir.run("render new/folder/report.json new/folder/report.json --out both", 0);
    assert!(
        both.contains("\nFailed runs: 0 of 8.\n") && both.contains("\nAll traffic was encrypted.\n"),
        "{both}"
    );
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_job_is_never_done_twice_at_once() {
    let said = measure("takeover --all --repeats 1 --member-timeout 1s --loopback");
    for fault in ["kill", "stop", "drain", "leave", "remove", "restart", "freeze", "guardians", "kill-tree"] {
        assert!(said.contains(&format!("| {fault} | 1 | ")), "{said}");
    }
    // A drain waits for no timer. A freeze waits for the member timeout, less one heartbeat
    // interval.
    let [drain_ms, freeze_ms] = ["| drain | 1 |", "| freeze | 1 |"].map(|row| figures(&said, row)[0]);
    assert!(drain_ms < freeze_ms && freeze_ms >= 800.0, "{said}");
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn two_builds_are_measured_in_pairs() {
    let line = "takeover --faults=kill --repeats=2 --member-timeout=1s --loopback --gms gms --baseline gms";
    let (said, complained) = Folder::with_gms().run(line, 0);
    assert!(said.contains(" of 2 pairs |"), "{said}");
    let order: Vec<bool> = complained.lines().map(|line| line.contains("baseline")).collect();
    assert_eq!(order, [false, true, true, false], "{complained}");
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_crowd_is_measured_beside_a_fan_out() {
    let dir = Folder::new();
    let line =
        "scale --members=10 --peers=none --kills=1 --member-timeout=2s --idle-for=1s --loopback --out .";
    let (said, report) = (dir.run(line, 0).0, dir.json("scale.json"));
    assert!(said.contains("a kill / the bare fan-out"), "{said}");
    for (gms, system) in [(&report["runs"][1], "gms"), (&report["runs"][2], "program")] {
        let faults: Vec<&Value> = gms["noticed_s"].as_array().unwrap().iter().map(|pair| &pair[0]).collect();
        assert_eq!(gms["system"], system);
        assert!(gms["bare_beside_s"]["median"].is_number(), "{gms}");
        let singles = if system == "program" { &["kill", "leave"][..] } else { &["kill"] };
        assert_eq!(faults, [singles, &["kill_coordinator", "kill_tenth"]].concat());
        // None of these faults waits for the member timeout.
        for pair in gms["noticed_s"].as_array().unwrap() {
            assert!((1e-4..2.0).contains(&pair[1].as_f64().unwrap()), "{gms}");
        }
        assert!(MEMBER_MIB.contains(&gms["member"]["private_mib"].as_f64().unwrap()), "{gms}");
    }
}

#[test]
fn the_default_gms_is_built_or_named() {
    // Unlike a symbolic link, a copy moves the folder in which the program looks for `gms`.
    let dir = tempfile::tempdir().unwrap();
    let bench = dir.path().join("gms-bench");
    // If we wrote the file, another thread's fork could keep it open, and the kernel would refuse to run it.
    assert!(Command::new("cp").arg(PROGRAM).arg(&bench).status().unwrap().success());
    let complaint = |line: &str| {
        let run = Command::new(&bench).args(line.split(' ')).env("CARGO", "false").output().unwrap();
        assert_eq!(run.status.code(), Some(1), "{line}: {run:?}");
        String::from_utf8(run.stderr).unwrap()
    };
    for command in ["kills", "flood", "followers"] {
        let said = complaint(command);
        assert!(said.contains("gms-cli could not be built: see above, or use --gms"), "{said}");
        let said = complaint(&format!("{command} --gms /bin/false"));
        assert!(said.starts_with("gms-bench: gms keygen"), "{said}");
    }
    // Only an unoptimised build takes the program that it finds.
    std::os::unix::fs::symlink("/bin/false", dir.path().join("gms")).unwrap();
    let (said, start) = (
        complaint("kills"),
        if cfg!(debug_assertions) { "using the unoptimised" } else { "building gms-cli" },
    );
    assert!(said.starts_with(start), "{said}");
}

#[test]
fn a_crowd_that_cannot_form_names_the_cause() {
    for (flag, code, cause) in
        [("--gms=/bin/true", 1, "all members have ended"), ("--patience=0s", 2, "no time")]
    {
        let (_, complained) =
            Folder::new().run(&format!("scale --members=10 --tries=1 --loopback {flag}"), code);
        assert!(complained.contains(cause), "{complained}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_starved_crowd_is_whole_again() {
    let dir = Folder::new();
    dir.run("scale --members=10 --tries=1 --busy=1 --busy-for=1s --member-timeout=2s --loopback --out .", 0);
    let report = dir.json("forming.json");
    assert!(report["runs"][0]["starved"]["whole_again_s"].is_number(), "{report}");
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_warning_comes_before_the_removal() {
    for carrier in Carrier::ALL {
        let tuning = Tuning::at(Duration::from_secs(2)).over(carrier);
        let [warned, removed] = time_freeze(PROGRAM.as_ref(), tuning, 3).unwrap();
        assert!(Duration::ZERO < warned && warned < removed, "{warned:?}, {removed:?}");
    }
    if can_run("accuracy", &[]) {
        let dir = Folder::new();
        dir.run("accuracy --systems=lan --conditions=pauses --clusters=1 --for=2s --out .", 0);
        let trial = &dir.json("accuracy.json")[0]["outcome"]["Ok"];
        let [warned, removed]: [f64; 2] = serde_json::from_value(trial["detections"][0].clone()).unwrap();
        assert!(warned < removed && removed >= 4.0, "{trial}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_deaf_host_is_listed_for_a_part_of_the_time() {
    if can_run("accuracy", &[]) {
        let dir = Folder::new();
        dir.run("accuracy --systems=local --gray=deaf --clusters=1 --for=2s --out .", 0);
        let spell = &dir.json("accuracy-gray.json")[0]["outcome"]["Ok"][0];
        let [listed, lasted] = ["listed", "lasted"].map(|field| spell[field].as_f64().unwrap());
        assert!(0.0 < listed && listed < lasted / 2.0, "{spell}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_follower_hears_of_a_kill_soonest() {
    if can_run("reaction", &["serf"]) {
        let dir = Folder::new();
        dir.run("reaction --repeats=1 --out .", 0);
        let report = dir.json("reaction.json");
        // Only a kill under GMS waits for no timer.
        let seconds = |system: &str, fault: usize| report[system][0][fault].as_f64().unwrap();
        assert!(seconds("gms", 0) < seconds("gms", 1).min(seconds("serf", 0)), "{report}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_voter_is_replaced_after_its_removal() {
    let dir = Folder::with_gms();
    dir.run("replicas --members=4 --pairs=1 --baseline gms --out .", 0);
    let run = &dir.json("replicas.json")[0];
    let seconds = |side: &str, what: &str| run[side][what][0].as_f64().unwrap();
    assert!(seconds("seeds", "noticed_s") > 0.0, "{run}");
    for side in ["replicas", "baseline"] {
        assert!(seconds(side, "noticed_s") < seconds(side, "restored_s"), "{run}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn lost_voters_cost_more_than_one_kill() {
    if can_run("recovery", &["serf"]) {
        let dir = Folder::new();
        dir.run("recovery --repeats=1 --partition=20s --out .", 0);
        let report = dir.json("recovery.json");
        let seconds = |case: &str| report[case]["members only"][0].as_f64().unwrap();
        assert!(seconds("one member is killed") < seconds("all three voters are killed"), "{report}");
        assert!(seconds("a cold start").min(seconds("a partition heals")) > 0.0, "{report}");
        for case in
            ["a zone serves again after its third outage", "ten members-only replicas start, all listed"]
        {
            assert!(seconds(case).min(seconds(&format!("{case}, over QUIC"))) > 0.0, "{report}");
            assert!(report[case]["serf"][0].is_number(), "{report}");
        }
        let leave = &report["one of 16 leaves just after the coordinator's host is lost"];
        for system in ["members only", "fixed seeds"] {
            assert!(leave[system][0].as_f64().unwrap() < 2.0, "{report}");
        }
        assert!(report["three voters start, and list each other"]["fixed seeds"][0].is_number(), "{report}");
        for case in ["one of two is killed", "half of the hosts are lost", "all backends are replaced"] {
            assert!(seconds(case) > 0.0 && report[case]["serf"][0].as_f64() > Some(0.0), "{report}");
        }
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn kills_are_measured_in_pairs() {
    let said = measure("kills --repeats=1 --baseline gms");
    for row in ["| 1 of 10 | baseline | 1 |", "| 3 of 10 | this build | 1 |"] {
        // One sample is both median and largest. A kill does not wait for the member timeout.
        let ms = figures(&said, row);
        assert!(ms[0] == ms[1] && (0.1..5000.0).contains(&ms[0]), "{said}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn heartbeats_with_a_key_are_counted() {
    let dir = Folder::new();
    for way in ["received", "sent"] {
        dir.run(&format!("limits --peers=4 --repeats=1 --only {way} --out ."), 0);
        let report = dir.json("limits.json");
        let pair = &report[format!("{way}_with_key")][0];
        for side in [&pair[0], &pair[1]] {
            let cpu_each = side["cpu_seconds"].as_f64().unwrap() / side["datagrams"].as_f64().unwrap();
            // No kernel moves a datagram in 10 ns, and no build needs a millisecond.
            assert!((1e-8..1e-3).contains(&cpu_each), "{report}");
        }
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn followers_get_events_while_heartbeats_are_measured() {
    let said = measure("followers --followers 3 --repeats 1 --time 3s");
    for row in ["| none |", "| 3 |"] {
        // 3 s hold 15 intervals of 200 ms, and a delay does not include its interval.
        let cells = figures(&said, row);
        assert!((8.0..=20.0).contains(&cells[0]) && cells[1] < 100.0 && cells[1..4].is_sorted(), "{said}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_crontab_is_measured_beside_a_baseline() {
    // The number in the third column of each row.
    let figures = |flags: &str| -> Vec<f64> {
        let said = measure(&format!("cron --runners=client --member-timeout=2s {flags}"));
        assert_eq!(said.contains("Failed runs: 0 of 2."), flags.contains("--only=idle"), "{said}");
        let cells = said.lines().filter_map(|row| row.strip_prefix("| gms cron --at")?.split(" | ").nth(2));
        cells.map(|cell| cell.split(' ').next().unwrap().parse().unwrap()).collect()
    };
    let mib = figures("--only=idle --idle=3 --idle-for=200ms --baseline gms");
    assert!(mib.len() == 2 && mib.iter().all(|mib| MEMBER_MIB.contains(mib)), "{mib:?}");
    assert!((0.5..2.0).contains(&(mib[0] / mib[1])), "both rows measure the same build: {mib:?}");
    if can_run("the bytes of a run", &[]) {
        let kb = figures("--only=bytes --among=3 --runs=1");
        assert!(kb.len() == 1 && kb[0] > 0.0, "{kb:?}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn clients_take_more_memory_than_none() {
    if can_run("clients", &["python3"]) {
        let said = measure("clients --only=memory --owners=50 --languages");
        let [none, many] = ["| 0 |", "| 50 |"].map(|row| figures(&said, row)[0]);
        assert!(MEMBER_MIB.contains(&none) && none < many, "{said}");
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_floating_address_has_one_holder() {
    if can_run("floating-ip", &["nginx", "keepalived", "curl", "arping"]) {
        let said = measure("floating-ip --repeats=1");
        // nginx stops half a second before the next health check, so no system can react sooner.
        for (row, holders) in [("| GMS |", 1.0), ("| keepalived, priorities 150 and 100 |", 2.0)] {
            let cells = figures(&said, row);
            assert!(cells[0] > 250.0 && cells[2] == holders, "{said}");
        }
    }
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn a_small_flood_hides_no_death() {
    // The command itself fails if the death is noticed late, or if the cluster suffers.
    let said = measure("flood --rate=1000 --connections=10 --member-timeout=2s");
    let row = said.lines().nth(2).unwrap();
    assert!((500.0..=1000.0).contains(&figures(row, "|")[0]), "{said}");
    assert!(said.contains("gms_transport_dropped_total"), "the flood did not arrive: {said}");
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn the_headline_goes_on_after_a_failed_part() {
    let dir = Folder::with_gms();
    let out = dir.0.path().to_str().unwrap();
    // Of these two parts, only the first runs the broken baseline.
    let line = format!("headline --quick --only=leave,quic --baseline=/bin/true --gms {out}/gms --out {out}");
    let (_, complained) = dir.run(&line, 1);
    assert!(complained.ends_with("--only leave\n"), "{complained}");
    let page = dir.read("scale.md");
    for (part, has_failed) in [("leave", true), ("quic", false)] {
        let section = page.split("\n## ").find(|section| section.starts_with(part)).expect(&page);
        assert_eq!(section.contains("This run failed"), has_failed, "{page}");
        for text in ["\ngms-bench scale ", "\n| 10 | gms run | "] {
            assert!(section.contains(text), "{text}: {page}");
        }
        assert!(!page.contains(out) && dir.json(&format!("{part}.json")).is_object(), "{page}");
    }
    assert_eq!(page.matches("\nMeasured at ").count(), 1, "{page}");
}

#[test]
#[ignore = "a benchmark, left to scripts/long.sh; add --ignored to run it"]
fn each_part_of_the_headline_keeps_its_chart() {
    if can_run("the headline's charts", &[]) {
        let dir = Folder::with_gms();
        dir.run("headline --quick --only=detection,cost --gms gms --out .", 0);
        assert!(dir.read("detection.svg").contains("One process is killed"));
        assert!(dir.read("cost.svg").contains("bytes/s"));
        assert!(dir.read("detection.svg").contains("The coordinator is killed"));
        let costs = dir.read("cost.md");
        let headings = costs.lines().find_map(|line| line.strip_prefix("| system |")).expect(&costs);
        let memory = headings.split('|').position(|heading| heading.trim() == "private MiB").expect(&costs);
        for row in ["| gms library (T 2 s) |", "| gms run (T 2 s) |", "| gms run (QUIC, T 2 s) |"] {
            assert!(MEMBER_MIB.contains(&figures(&costs, row)[memory]), "{costs}");
        }
        let page = dir.read("speed.md");
        assert!(page.contains("| warning of a lost host |") && !page.contains(".svg"), "{page}");
        assert!(!page.contains("healthy members not seen"), "{page}");
        for run in dir.json("detection.json")["runs"].as_array().unwrap() {
            let [warned, removed] = ["warned_s", "last_s"].map(|it| run["outcome"]["noticed"][it].as_f64());
            assert!(warned < removed && warned.is_some() == (run["scenario"] == "host-loss"), "{run}");
        }
    }
}

#[test]
fn bad_usage_ends_with_2_and_says_what_to_do() {
    for (line, hint) in [
        ("compare --members 10 --victims 5", "is not less than half of 10 members"),
        ("compare --member-timeout 1ms", "--member-timeout 1ms is out of bounds: from 100ms to 10m"),
        ("takeover --member-timeout 1ms", "--member-timeout 1ms is out of bounds: from 100ms to 10m"),
        ("compare --loopback --scenarios host-loss", "none of these scenarios can be run here"),
        ("takeover --peers consul", "etcd, zookeeper, postgresql, keepalived"),
        ("takeover --peers --faults kill", "cannot be used with"),
        ("takeover --busy 2", "--soak"),
        ("nemesis --gms /", "not an executable file: name a build of gms"),
        ("nemesis --network moon", "plain, second-address"),
        ("nemesis --clients --network small-mtu", "only in the plain network"),
        ("nemesis --older-gms /bin/true", "--durable-schedules"),
        ("nemesis --status --crontabs", "cannot be used with"),
        ("nemesis --durable-schedules 8 --clients", "cannot be used with"),
        ("nemesis --replicas --status", "cannot be used with"),
        ("replicas --members 3", "3 is not in 4..=1000"),
        ("headline --only all", "regions, lan, lossy, criterion, detection"),
        ("accuracy --conditions fire", "loss0, loss5, loss20, pauses, one-way"),
        ("cron --runners cron", "add --only due"),
        ("limits --out /dev/null/report", "name a writable folder"),
        ("render /nowhere/report.json --out /tmp", "/nowhere/report.json is no report"),
    ] {
        let (_, complained) = Folder::new().run(line, 2);
        assert!(complained.contains(hint), "{line}: {complained}");
    }
}
