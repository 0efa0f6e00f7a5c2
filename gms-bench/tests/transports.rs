//! Runs `gms-bench transports` as users do, and checks that it and `scale` leave no process.

#![cfg(target_os = "linux")]

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_gms-bench");

/// A folder for one run's report, with its temporary files in `tmp`.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder can be made");
        fs::create_dir(dir.path().join("tmp")).expect("the folder is writable");
        Self(dir)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(PROGRAM);
        command.args(line.split(' ')).arg("--out=.").current_dir(&self.0);
        command.env("TMPDIR", self.0.path().join("tmp"));
        command
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).expect("the report was written")
    }

    fn script(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("the folder is writable");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    }

    fn temporary_files(&self) -> usize {
        fs::read_dir(self.0.path().join("tmp")).expect("it was made").count()
    }

    /// How many processes work in this folder, or below it.
    fn processes(&self) -> usize {
        let all = fs::read_dir("/proc").expect("this is Linux").flatten();
        let is_here = |dir: &Path| dir.starts_with(self.0.path());
        all.filter(|it| fs::read_link(it.path().join("cwd")).is_ok_and(|dir| is_here(&dir))).count()
    }

    #[track_caller]
    fn wait_until_deserted(&self) {
        let is_deserted = (0..3000).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            self.processes() == 0
        });
        assert!(is_deserted, "{} processes are left", self.processes());
    }
}

/// Returns the output and the complaints of a command that must end with `code`.
#[track_caller]
fn run(command: &mut Command, code: i32) -> (String, String) {
    let output = command.output().expect("gms-bench starts");
    let [said, complained] = [output.stdout, output.stderr].map(String::from_utf8_lossy_owned);
    assert_eq!(output.status.code(), Some(code), "{command:?}: {said}{complained}");
    (said, complained)
}

#[test]
fn bad_values_say_what_to_write() {
    for (flags, advice) in [
        ("--loss 2", "with its sign, such as 2%"),
        ("--loss -1%", "from 0% to below 100%"),
        ("--loss 150%", "from 0% to below 100%"),
        ("--loss NaN%", "from 0% to below 100%"),
        ("--rtt 80", "with its unit, such as 80ms"),
        ("--rtt -5ms", "from 0ms to 10s"),
        ("--members 3", "4..=200"),
        ("--members -3", "4..=200"),
        ("--patience 0s", "name a longer span"),
        ("--member-timeout 1ms", "from 100ms to 10m"),
        ("--gms missing", "name a build of gms"),
    ] {
        let (_, complained) = run(&mut Folder::new().command(&format!("transports {flags}")), 2);
        assert!(complained.contains(advice), "{flags}: {complained}");
    }
}

#[test]
fn forbidden_namespaces_say_what_is_needed() {
    let dir = Folder::new();
    dir.script("unshare", "echo 'unshare: Operation not permitted' >&2; exit 1");
    ["nsenter", "ip"].into_iter().for_each(|name| dir.script(name, ""));
    let (_, complained) = run(dir.command("transports").env("PATH", dir.0.path()), 1);
    assert!(complained.contains("not permitted): run as root, or allow user namespaces"), "{complained}");
}

#[test]
fn scale_kills_a_crowd_that_never_forms() {
    let dir = Folder::new();
    // Only a signal to the whole group reaches the child.
    dir.script("mute", "sleep 600 & wait");
    let line = "scale --members=10 --systems=program --peers=none --loopback --patience=100ms --gms=mute";
    let (said, _) = run(&mut dir.command(line), 1);
    assert!(said.contains("| not in time: the shortest list had 0 members |"), "{said}");
    dir.wait_until_deserted();
}

#[test]
#[ignore = "needs user namespaces"]
fn both_transports_suffer_the_delay_and_loss() {
    let dir = Folder::new();
    let line = "transports --members=5 --rtt=20ms --loss=2% --member-timeout=1500ms --patience=1m";
    let (said, progress) = run(&mut dir.command(line), 0);
    assert!(progress.contains("QUIC: 10 of 10"), "{progress}");
    assert_eq!(said, dir.read("transports.md"));
    assert!(dir.read("transports.svg").contains("a lost host: the warning"));
    let report: Value = serde_json::from_str(&dir.read("transports.json")).unwrap();
    assert_eq!(report["format"], 1);
    for (run, transport) in [(&report["runs"][0], "udp"), (&report["runs"][1], "quic")] {
        assert_eq!(run["transport"], transport);
        // News takes at least one way, and only silence can show that a host is lost.
        for (event, count, least) in [
            ("kill_s", 5, 0.01),
            ("coordinator_kill_s", 1, 0.01),
            ("warning_s", 5, 0.02),
            ("removal_s", 5, 1.0),
            ("join_s", 10, 0.02),
        ] {
            let times = run[event].as_array().unwrap();
            assert!(
                times.len() == count && times.iter().all(|it| it.as_f64() >= Some(least)),
                "{event}: {run}"
            );
        }
        assert!(run["probes"]["rtt_s"]["min"].as_f64() >= Some(0.0199), "{run}");
        for count in [&run["probes"]["lost"], &run["member"]["packets"], &run["voter"]["cpu_ms"]] {
            assert!(count.as_f64() > Some(0.0), "{run}");
        }
    }
}

#[test]
#[ignore = "needs user namespaces"]
fn a_hopeless_link_is_reported() {
    let (said, _) = run(&mut Folder::new().command("transports --members=4 --loss=99% --patience=1s"), 1);
    assert!(said.contains("QUIC ended early:** the cluster did not form within 1s."), "{said}");
}

#[test]
#[ignore = "needs user namespaces"]
fn no_signal_leaves_a_member_behind() {
    for signal in [Signal::INT, Signal::KILL] {
        let dir = Folder::new();
        let mut command = dir.command("transports --members=4 --patience=1m");
        let mut bench = command.process_group(0).stderr(Stdio::piped()).spawn().unwrap();
        let mut progress = BufReader::new(bench.stderr.take().unwrap());
        assert!(progress.by_ref().lines().any(|line| line.unwrap().contains("formed after")));
        let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).unwrap();
        assert_ne!(network(&bench.id().to_string()), network("self"));
        assert!(dir.processes() > 4);

        // A terminal sends Ctrl-C to the whole group.
        kill_process_group(Pid::from_child(&bench), signal).unwrap();
        let code = bench.wait().unwrap().code();
        if signal == Signal::INT {
            assert_eq!((code, dir.temporary_files()), (Some(130), 0));
        }
        dir.wait_until_deserted();
    }
}
