//! Tests the tables, charts and JSON of `gms-bench compare`, with made-up results for GMS and serf.
//!
//! `Noticed` holds the detection times of a fault, `Idle` the cost of an idle member, and `Watched`
//! the false removals under packet loss.

use super::outcome::{Idle, Noticed, Outcome, Run, Watched};
use super::report::{FORMAT, Report, Settings};
use super::scenario::Scenario;
use super::{charts, markdown};
use crate::harness::{Machine, Peer, System, Tuning};

fn gms() -> System {
    System::Gms(Tuning::at(std::time::Duration::from_secs(5)))
}

fn noticed(last_s: Option<f64>, views: Option<u64>) -> Noticed {
    Noticed {
        victims: 1,
        survivors_s: vec![last_s, Some(0.001)],
        last_s,
        warned_s: None,
        views,
        false_reports: 0,
    }
}

fn idle(cpu_ms: f64, bytes: f64) -> Idle {
    let (wake_ups, private_mib) = (Some(2.84), Some(2.41));
    Idle {
        cpu_ms,
        wake_ups,
        packets: Some(9.04),
        bytes: Some(bytes),
        rss_mib: 5.62,
        private_mib,
        false_reports: 0,
    }
}

fn report() -> Report {
    let serf = System::Peer(Peer::Serf);
    let lean = System::Gms(Tuning::lean(std::time::Duration::from_millis(3330)));
    let run = |scenario, system: &System, repeat, outcome| Run {
        scenario,
        system: system.clone(),
        members: 10,
        repeat,
        credentials: system.encrypts(),
        outcome,
    };
    let warned = Noticed { warned_s: Some(1.09), ..noticed(Some(6.8), Some(1)) };
    let unharmed = Watched { false_reports: 0, members_reported: 0 };
    Report {
        format: FORMAT,
        machine: Machine {
            processor: "Some CPU".into(),
            processors: 2,
            kernel: "6.18".into(),
            load: "0.10".into(),
            gms: "0.1.0".into(),
        },
        settings: Settings {
            member_timeout_ms: 5000,
            victims: 3,
            ballast: 4,
            namespaces: true,
            settle_ms: 10_000,
            idle_for_ms: 30_000,
            loss_percent: 20,
            loss_for_ms: 120_000,
            seed: 1,
        },
        notes: vec!["left out: serf: no".into()],
        runs: vec![
            run(Scenario::Crash, &gms(), 1, Outcome::Noticed(noticed(Some(0.010), Some(1)))),
            run(Scenario::Crash, &gms(), 2, Outcome::Noticed(noticed(Some(0.0302), Some(2)))),
            run(Scenario::Crash, &serf, 1, Outcome::Noticed(noticed(Some(5.5), None))),
            run(Scenario::Crash, &serf, 2, Outcome::Noticed(noticed(None, None))),
            run(Scenario::HostLoss, &gms(), 1, Outcome::Noticed(warned)),
            run(Scenario::HostLoss, &serf, 1, Outcome::Noticed(noticed(Some(5.5), None))),
            run(Scenario::Idle, &gms(), 1, Outcome::Idle(idle(0.5, 711.0))),
            run(Scenario::Idle, &serf, 1, Outcome::Idle(idle(1.9, 314.0))),
            run(Scenario::Idle, &System::Peer(Peer::Foca), 1, Outcome::Idle(idle(0.58, 157.0))),
            run(Scenario::Idle, &lean, 1, Outcome::Idle(idle(0.4, 310.0))),
            run(Scenario::LossAll, &gms(), 1, Outcome::Watched(unharmed)),
            run(Scenario::LossAll, &serf, 1, Outcome::Failed("no".into())),
        ],
    }
}

#[test]
fn the_report_names_medians_spread_failures_and_where_others_are_better() {
    let expected = "\
# GMS beside other membership systems

Measured by gms-bench 0.1.0 on 2 × Some CPU with Linux 6.18, from a load of 0.10.

Each member is a process in its own network namespace. Each cluster rests for 10 s or more. \
GMS has a member timeout (T) of 5 s, and other systems have the defaults that they document for local networks. \
\"memberlist\" is the Rust crate, not HashiCorp's Go library.

Note: left out: serf: no.

Failed runs: 2 of 12.

## Time until the last survivor knows, 10 members: median (range)

| system | crash | host-loss | warning of a lost host |
| --- | --- | --- | --- |
| gms | 20 ms (10 ms to 30 ms), up to 2 views | 6.8 s | 1.1 s |
| serf | 5.5 s, 1 not noticed (**1 of 2 failed**) | 5.5 s | – |

All traffic was encrypted.

## 20 % loss for 120 s, 10 members: how often a member stopped seeing a healthy one, in all runs

| system | loss-all |
| --- | --- |
| gms | 0 |
| serf | unknown (**1 of 1 failed**) |

All traffic was encrypted.

## Idle, 10 members, per member: medians

| system | CPU ms/s | wake-ups/s | packets/s | bytes/s | private MiB | RSS MiB |
| --- | --- | --- | --- | --- | --- | --- |
| gms library | 0.50 | 2.8 | 9.0 | 710 | 2.4 | 5.6 |
| gms library (T 3.33 s, interval 1.665 s, recipients 1) | 0.40 | 2.8 | 9.0 | 310 | 2.4 | 5.6 |
| foca | 0.58 | 2.8 | 9.0 | 160 | 2.4 | 5.6 |
| serf | 1.9 | 2.8 | 9.0 | 310 | 2.4 | 5.6 |

Without encryption: foca. The others encrypted their traffic.

## Where others do better than `gms`

- host-loss, 10 members, time: serf 5.5 s, gms 6.8 s

![a chart](a-chart.svg)
";
    assert_eq!(markdown::render(&report(), &["a-chart.svg"]), expected);
}

#[test]
fn a_report_is_the_same_after_it_was_written_and_read() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("report.json");
    let json = serde_json::to_string_pretty(&report()).unwrap();
    std::fs::write(&path, &json).unwrap();
    assert_eq!(Report::read(&path).unwrap(), report());
    std::fs::write(&path, json.replace("\"format\": 1", "\"format\": 9")).unwrap();
    let refusal = Report::read(&path).unwrap_err().to_string();
    assert!(refusal.ends_with("is no report: its form 9 is not the 1 of this version"), "{refusal}");
}

#[test]
fn charts_show_every_scenario_that_was_run() {
    let charts = charts::draw(&report());
    let names: Vec<&str> = charts.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["at-a-glance-10.svg", "time-to-notice-10.svg", "idle-cost-10.svg"]);
    for label in [">gms library<", ">bytes/s<", ">710<", ">160, not encrypted<"] {
        assert!(charts[2].1.contains(label), "{label}");
    }
    for (name, svg) in &charts[..2] {
        for label in
            ["One process is killed", "drops off the network", ">gms<", ">serf<", ">20 ms<", ">5.5 s<"]
        {
            assert!(svg.contains(label), "{name}: {label}");
        }
    }
}

#[test]
fn the_curve_names_its_lines_and_points() {
    let mut report = report();
    report.runs.drain(..6);
    for run in &mut report.runs {
        if let Outcome::Idle(idle) = run.outcome {
            let noticed = noticed(idle.bytes.map(|bytes| 2_000.0 / bytes), None);
            (run.scenario, run.outcome) = (Scenario::Curve, Outcome::Curve { idle, noticed });
        }
    }
    let (name, svg) = charts::draw(&report).pop().unwrap();
    assert_eq!(name, "bytes-against-time.svg");
    for label in [">T 5 s<", ">serf<", "fewest heartbeats", ">500<", ">5 s<"] {
        assert!(svg.contains(label), "{label}: {svg}");
    }
}

/// The files are reports that those releases published, cut down to one run of each kind.
#[test]
fn reports_of_earlier_releases_open_whole() {
    use serde_json::Value;

    fn assert_kept(old: &Value, new: &Value) {
        match old {
            Value::Object(fields) => fields.iter().for_each(|(key, old)| assert_kept(old, &new[key])),
            Value::Array(items) => items.iter().enumerate().for_each(|(at, old)| assert_kept(old, &new[at])),
            _ => assert_eq!(old, new),
        }
    }
    for (release, row) in
        [("bd52e3c", "QUIC, watch TCP"), ("5488347", "| memberlist |"), ("88f92a1", "| memberlist |")]
    {
        let file = format!("{}/tests/released/{release}.json", env!("CARGO_MANIFEST_DIR"));
        let report = Report::read(file.as_ref()).unwrap();
        let stored = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
        assert_kept(&stored, &serde_json::to_value(&report).unwrap());
        let text = markdown::render(&report, &[]);
        assert!(text.contains(row), "{release}");
        // Those runs had no keys.
        let notes = Vec::from_iter(text.lines().filter(|line| line.contains("encrypt")));
        let admits_it = |note: &&str| note.starts_with("This report has runs without keys");
        assert!(!notes.is_empty() && notes.iter().all(admits_it), "{release}: {notes:?}");
    }
}
