//! `gms doctor` beside running members.

use crate::support::*;

/// Exit code, and the result and text of each check about a seed.
fn diagnosed(more: &[&str], join: &str) -> (i32, Vec<(String, String)>) {
    let addr = free_addr();
    let flags = ["doctor", "--json", "--http", "off", "--bind", &addr, "--join", join];
    let output = run(&[&flags, more].concat());
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let checks = report["checks"].as_array().unwrap().iter();
    let about_seeds = checks.filter(|it| it["check"].as_str().unwrap().starts_with("seed "));
    let text = |check: &Value, key: &str| check[key].as_str().unwrap().to_owned();
    let told = about_seeds.map(|it| (text(it, "result"), text(it, "text"))).collect();
    (output.status.code().unwrap(), told)
}

#[test]
fn seeds_that_run_answer_over_both_transports() {
    for (transport, protocols) in [("udp", "UDP and TCP"), ("quic", "UDP")] {
        let members = cluster_with(2, &["--transport", transport]);
        let (code, told) = diagnosed(&["--transport", transport], &seeds(&members));
        assert_eq!((code, told.len()), (0, 2), "{told:?}");
        for (result, text) in told {
            let expected = format!("answers over {protocols}; its cluster is in view");
            assert!(result == "ok" && text.starts_with(&expected), "{result}: {text}");
        }
    }
}

#[test]
fn a_missing_seed_is_no_problem_but_another_transport_is() {
    let members = cluster_with(1, &[]);
    let join = format!("{},{}", members[0].addr, free_addr());
    let (code, told) = diagnosed(&["--transport", "quic"], &join);
    assert_eq!(code, 1);
    assert_eq!(told[0], ("problem".into(), "uses UDP".into()));
    assert_ne!(told[1].0, "problem", "{told:?}");
}

#[test]
fn what_the_cluster_would_refuse_is_found() {
    for transport in ["udp", "quic"] {
        let members = cluster_with(1, &["--transport", transport]);
        let (join, first) = (seeds(&members), &members[0]);
        let problems = |bind: &str, more: &[&str]| {
            let flags =
                ["doctor", "--transport", transport, "--http", "off", "--bind", bind, "--join", &join];
            let (code, report, _) = streams(gms(&flags).args(more));
            let problems: String = report.lines().filter_map(|line| line.strip_prefix("problem  ")).collect();
            assert_eq!(code, i32::from(!problems.is_empty()), "{report}");
            problems
        };
        let (name, addr) = (first.name.as_str(), first.addr.as_str());
        for (flags, expected) in [
            (["--name", name], format!("name: the name {name:?} is in use by a live member, at {addr}")),
            (["--seat", addr], format!("seat: {addr} is held by {name:?} at {addr}")),
            (["--profile", "lan"], "timing: --member-timeout is 1s in the cluster, and 5s here".into()),
        ] {
            assert_eq!(problems(&free_addr(), &flags), expected);
        }
        assert_eq!(problems(addr, &["--name", name, "--member-timeout", "1s"]), "", "its own settings");
    }
}

#[test]
fn a_bare_doctor_accepts_a_healthy_member() {
    let members = cluster_with(2, &["--cluster", "orders"]);
    let report = says(&mut gms(&["doctor", "--http", &members[0].http]), 0, "those of the running member");
    assert_has(&report, &["answers over UDP and TCP", "ok       inbound: the cluster reaches this host"]);
}

#[test]
fn a_hook_without_its_interpreter_is_found() {
    let dir = tempfile::tempdir().unwrap();
    for (line, is_absent) in [
        ("/bin/absent", true),
        ("/usr/bin/env absent", true),
        ("/usr/bin/env -S absent -w", true),
        ("/etc/passwd", true),
        ("/usr/bin/env sh", false),
        ("/usr/bin/env -S PATH=/opt absent", false),
    ] {
        let hook = dir.write_with_mode("hook", 0o755, format!("#!{line}\n"));
        let flags = ["doctor", "--http", "off", "--bind", &free_addr(), "--on-event", &hook];
        let (_, report, _) = streams(&mut gms(&flags));
        assert_eq!(report.contains("install its interpreter"), is_absent, "{line}: {report}");
    }
}
