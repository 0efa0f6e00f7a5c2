//! The real program measures a small cluster of real processes, and says what is wrong with bad usage.
//!
//! The tests judge the measuring, not the speed: a figure must fit what the protocol's timers or the
//! report's other figures imply.

// Its `#[test]` repeats a test that failed while the machine stalled.
#[macro_use]
extern crate gms_lab;

use std::io::Write as _;
use std::process::{Command, Output};

use serde_json::Value;

/// Any build fits in here, but a figure in pages, KiB or GiB does not.
const MEMBER_MIB: std::ops::Range<f64> = 0.5..250.0;

fn gms_bench(words: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_gms-bench")).args(words).output().expect("the program runs")
}

/// Returns the number in each further cell of the table's row that starts with `row`.
fn figures(table: &str, row: &str) -> Vec<f64> {
    let cells = table.lines().find_map(|line| line.strip_prefix(row)).expect(table);
    cells.split('|').filter_map(|cell| cell.split_whitespace().next()?.parse().ok()).collect()
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn a_killed_member_is_noticed_and_the_report_says_when() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("new").join("folder");
    let run = gms_bench(&[
        "compare",
        "--peers",
        "none",
        "--scenarios",
        "crash,host-loss",
        "--members",
        "3",
        "--victims",
        "1",
        "--member-timeout",
        "500ms",
        "--settle",
        "0s",
        "--repeats",
        "2",
        "--loopback",
        "--out",
        out.to_str().unwrap(),
    ]);
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success(), "{said}\n{complained}");
    assert!(complained.contains("left out: host-loss: --loopback says so"), "{complained}");
    assert_eq!(said, std::fs::read_to_string(out.join("report.md")).unwrap());
    assert!(said.contains("| gms (T 0.5 s) | ") && said.contains("| gms (QUIC, T 0.5 s) | "), "{said}");

    let report: Value = serde_json::from_slice(&std::fs::read(out.join("report.json")).unwrap()).unwrap();
    let runs = report["runs"].as_array().unwrap();
    assert_eq!(runs.len(), 4, "two repetitions over two transports");
    for run in runs {
        let noticed = &run["outcome"]["noticed"];
        let [a, b]: [f64; 2] = serde_json::from_value(noticed["survivors_s"].clone()).unwrap();
        assert!(a.min(b) > 0.0 && noticed["last_s"] == a.max(b), "{run}");
        assert_eq!(noticed["views"], 1, "{run}");
    }
    assert!(std::fs::read_to_string(out.join("time-to-notice-3.svg")).unwrap().contains("</svg>"));

    // Reports of two runs become one.
    let report = out.join("report.json");
    let (report, both) = (report.to_str().unwrap(), dir.path().join("both"));
    let rendered = gms_bench(&["render", report, report, "--out", both.to_str().unwrap()]);
    assert!(rendered.status.success());
    assert!(String::from_utf8(rendered.stdout).unwrap().contains(" (4) |"));
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn a_job_is_never_done_twice_at_once() {
    let run = gms_bench(&["takeover", "--all", "--repeats", "1", "--member-timeout", "1s", "--loopback"]);
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success(), "{said}\n{complained}");
    for fault in ["kill", "stop", "drain", "leave", "remove", "restart", "freeze", "guardians", "kill-tree"] {
        assert!(said.contains(&format!("| {fault} | 1 | ")), "{said}");
    }
    // A drain waits for no timer. A freeze waits for the member timeout, less one heartbeat interval.
    let [drain_ms, freeze_ms] = ["| drain | 1 |", "| freeze | 1 |"].map(|row| figures(&said, row)[0]);
    assert!(drain_ms < freeze_ms && freeze_ms >= 800.0, "{said}");
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn two_builds_are_measured_in_pairs() {
    let build = env!("CARGO_BIN_EXE_gms-bench");
    let flags = ["takeover", "--faults=kill", "--repeats=2", "--member-timeout=1s", "--loopback"];
    let run = gms_bench(&[&flags[..], &["--gms", build, "--baseline", build]].concat());
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success() && said.contains(" of 2 pairs |"), "{said}\n{complained}");
    let order: Vec<bool> = complained.lines().map(|line| line.contains("baseline")).collect();
    assert_eq!(order, [false, true, true, false], "{complained}");
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn a_crowd_is_measured_beside_a_fan_out() {
    let dir = tempfile::tempdir().unwrap();
    let flags =
        "scale --members=10 --peers=none --kills=1 --member-timeout=2s --idle-for=1s --loopback --out";
    let run = gms_bench(&flags.split(' ').chain(dir.path().to_str()).collect::<Vec<_>>());
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success() && said.contains("a kill / the bare fan-out"), "{said}\n{complained}");
    let report: Value =
        serde_json::from_slice(&std::fs::read(dir.path().join("scale.json")).unwrap()).unwrap();
    for (gms, system) in [(&report["runs"][1], "gms"), (&report["runs"][2], "program")] {
        let faults: Vec<&Value> = gms["noticed_s"].as_array().unwrap().iter().map(|pair| &pair[0]).collect();
        assert_eq!(gms["system"], system);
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
fn a_crowd_that_cannot_form_names_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    for (flag, code, cause) in
        [("--gms=/bin/true", 1, "all members have ended"), ("--patience=0s", 2, "no time")]
    {
        let out = dir.path().to_str().unwrap();
        let run = gms_bench(&["scale", "--members=10", "--tries=1", "--loopback", "--out", out, flag]);
        assert_eq!(run.status.code(), Some(code), "{run:?}");
        assert!(String::from_utf8_lossy(&run.stderr).contains(cause), "{run:?}");
    }
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn a_starved_crowd_is_whole_again() {
    let dir = tempfile::tempdir().unwrap();
    let flags = "scale --members=10 --tries=1 --busy=1 --busy-for=1s --member-timeout=2s --loopback --out";
    let run = gms_bench(&flags.split(' ').chain(dir.path().to_str()).collect::<Vec<_>>());
    assert!(run.status.success(), "{run:?}");
    let report: Value =
        serde_json::from_slice(&std::fs::read(dir.path().join("forming.json")).unwrap()).unwrap();
    assert!(report["runs"][0]["starved"]["whole_again_s"].is_number(), "{report}");
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn kills_are_measured_in_pairs() {
    let run = gms_bench(&["kills", "--repeats=1", "--baseline", env!("CARGO_BIN_EXE_gms-bench")]);
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success(), "{said}\n{complained}");
    for row in ["| 1 of 10 | baseline | 1 |", "| 3 of 10 | this build | 1 |"] {
        // One sample is both median and largest. A kill does not wait for the member timeout.
        let ms = figures(&said, row);
        assert!(ms[0] == ms[1] && (0.1..5000.0).contains(&ms[0]), "{said}");
    }
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn heartbeats_with_a_key_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    for way in ["received", "sent"] {
        let out = dir.path().to_str().unwrap();
        let run = gms_bench(&["limits", "--peers=4", "--repeats=1", "--only", way, "--out", out]);
        assert!(run.status.success(), "{run:?}");
        let report: Value = std::fs::read_to_string(dir.path().join("limits.json")).unwrap().parse().unwrap();
        let pair = &report[format!("{way}_with_key")][0];
        for side in [&pair[0], &pair[1]] {
            let cpu_each = side["cpu_seconds"].as_f64().unwrap() / side["datagrams"].as_f64().unwrap();
            // No kernel moves a datagram in 10 ns, and no build needs a millisecond.
            assert!((1e-8..1e-3).contains(&cpu_each), "{report}");
        }
    }
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn followers_get_events_while_heartbeats_are_measured() {
    let run = gms_bench(&["followers", "--followers", "3", "--repeats", "1", "--time", "3s"]);
    let (said, complained) = (String::from_utf8(run.stdout).unwrap(), String::from_utf8(run.stderr).unwrap());
    assert!(run.status.success(), "{said}\n{complained}");
    for row in ["| none |", "| 3 |"] {
        // 3 s hold 15 intervals of 200 ms, and a delay does not include its interval.
        let cells = figures(&said, row);
        assert!((8.0..=20.0).contains(&cells[0]) && cells[1] < 100.0 && cells[1..4].is_sorted(), "{said}");
    }
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn a_crontab_is_measured_beside_a_baseline() {
    // The number in this column of each row.
    let measure = |flags: &str, more: &[&str], column: usize| -> Vec<f64> {
        let common = ["cron", "--runners=client", "--member-timeout=2s"];
        let run = gms_bench(&[&common[..], &flags.split(' ').collect::<Vec<_>>(), more].concat());
        assert!(run.status.success(), "{run:?}");
        let said = String::from_utf8(run.stdout).unwrap();
        let cells =
            said.lines().filter_map(|row| row.strip_prefix("| gms cron --at")?.split(" | ").nth(column));
        cells.map(|cell| cell.split(' ').next().unwrap().parse().unwrap()).collect()
    };
    let mib =
        measure("--only=idle --idle=3 --idle-for=200ms --baseline", &[env!("CARGO_BIN_EXE_gms-bench")], 2);
    assert!(mib.len() == 2 && mib.iter().all(|mib| MEMBER_MIB.contains(mib)), "{mib:?}");
    assert!((0.5..2.0).contains(&(mib[0] / mib[1])), "both rows measure the same build: {mib:?}");
    if let Some(why) = gms_lab::Lab::obstacle() {
        // The test runner swallows what a passing test prints with the macros.
        return writeln!(std::io::stderr(), "\nskipped the bytes of a run: {why}").unwrap();
    }
    let kb = measure("--only=bytes --among=3 --runs=1", &[], 2);
    assert!(kb.len() == 1 && kb[0] > 0.0, "{kb:?}");
}

#[test]
#[ignore = "a benchmark, left to .ci/run; add --ignored to run it"]
fn the_headline_goes_on_after_a_failed_part() {
    let dir = tempfile::tempdir().unwrap();
    let gms = dir.path().join("gms");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_gms-bench"), &gms).unwrap();
    let (gms, out) = (gms.to_str().unwrap(), dir.path().to_str().unwrap());
    // Of these two parts, only the first runs the broken baseline.
    let run = gms_bench(&[
        "headline",
        "--quick",
        "--only=leave,quic",
        "--baseline=/bin/true",
        "--gms",
        gms,
        "--out",
        out,
    ]);
    assert_eq!(run.status.code(), Some(1), "{run:?}");
    assert!(run.stderr.ends_with(b"--only leave\n"), "{run:?}");
    for (part, has_failed) in [("leave", true), ("quic", false)] {
        let page = std::fs::read_to_string(dir.path().join(part).with_extension("md")).unwrap();
        assert_eq!(page.contains("This run failed"), has_failed, "{page}");
        for text in [" commit", " with Linux ", "\ngms-bench scale ", "\n| 10 | gms run | "] {
            assert!(page.contains(text), "{text}: {page}");
        }
        assert!(!page.contains(out) && dir.path().join(part).with_extension("json").exists(), "{page}");
    }
}

#[test]
fn bad_usage_ends_with_2_and_says_what_to_do() {
    for (words, hint) in [
        (&["compare", "--members", "10", "--victims", "5"][..], "is not less than half of 10 members"),
        (&["compare", "--member-timeout", "1ms"], "--member-timeout 1ms is out of bounds: from 100ms to 10m"),
        (
            &["takeover", "--member-timeout", "1ms"],
            "--member-timeout 1ms is out of bounds: from 100ms to 10m",
        ),
        (&["compare", "--loopback", "--scenarios", "host-loss"], "none of these scenarios can be run here"),
        (&["takeover", "--peers", "consul"], "etcd, zookeeper, postgresql, keepalived"),
        (&["takeover", "--peers", "--faults", "kill"], "cannot be used with"),
        (&["takeover", "--busy", "2"], "--soak"),
        (&["nemesis", "--gms", "/"], "not an executable file: name a build of gms"),
        (&["nemesis", "--older-gms", "/bin/true"], "--durable-schedules"),
        (&["headline", "--only", "all"], "heartbeats, takeover, detection"),
        (&["cron", "--runners", "cron"], "add --only due"),
        (&["render", "/nowhere/report.json", "--out", "/tmp"], "/nowhere/report.json is no report"),
    ] {
        let run = gms_bench(words);
        let complained = String::from_utf8(run.stderr).unwrap();
        assert_eq!(run.status.code(), Some(2), "{words:?}: {complained}");
        assert!(complained.contains(hint), "{words:?}: {complained}");
    }
}
