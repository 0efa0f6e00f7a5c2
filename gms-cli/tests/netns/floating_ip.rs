//! `examples/floating-ip.sh` keeps an address on one of two hosts.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use gms_lab::Lab;
use gms_lab::send_signal;
use rustix::process::{Pid, Signal};

use crate::cluster::PATIENCE;
use crate::{Guard, turn};

const ADDRESS: &str = "10.214.77.200";
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/floating-ip.sh");
/// The host that only helps to decide, and looks where the address is.
const WITNESS: usize = 3;

#[test]
#[ignore = "needs root, ip and nft"]
fn an_address_moves_to_the_other_host() {
    let _turn = turn();
    gms_lab::require(&["arping", "-V"]);
    let lab = Lab::new(3).expect("a network");
    let mut members: Vec<_> = lab.hosts().map(|host| start(&lab, host, "1s", &[])).collect();
    let first = until_one_has_it(&lab, None);
    // The witness has talked to the address, and sends to the first host until it hears otherwise.
    let neighbour = ["neigh", "replace", ADDRESS, "lladdr", &mac(first), "dev", "eth0", "nud", "reachable"];
    assert!(run(&lab, "ip", &neighbour).1);
    members[first - 1].0.kill().expect("it runs");
    let next = until_one_has_it(&lab, Some(first));
    let deadline = Instant::now() + PATIENCE;
    while !run(&lab, "ip", &["neigh", "show", ADDRESS]).0.contains(&mac(next)) {
        assert!(Instant::now() < deadline, "nobody told the witness that the address has moved");
    }
}

#[test]
#[ignore = "needs root, ip and nft"]
fn the_address_follows_nginx() {
    let _turn = turn();
    gms_lab::require(&["sh", "-ec", "arping -V; nginx -v; curl -V"]);
    let (mut lab, dir) = (Lab::new(3).expect("a network"), tempfile::tempdir().expect("a folder"));
    let [first, _second] = [1, 2].map(|host| nginx(&lab, host, dir.path()));
    let check = ["--health-cmd", "curl -fsS --noproxy '*' localhost/health", "--health-interval", "200ms"];
    let member = |host| {
        let priority = format!("--priority=-{host}");
        start(&lab, host, "3s", &[&check[..], &["--preempt-after", "200ms", &priority]].concat())
    };
    let _members: Vec<_> = lab.hosts().map(member).collect();
    until_served_by(&lab, 1);
    drop(first);
    until_served_by(&lab, 2);
    let _first = nginx(&lab, 1, dir.path());
    until_served_by(&lab, 1);
    lab.cut(&[1], &[2, WITNESS]).expect("the network changes");
    until_served_by(&lab, 2);
    lab.heal().expect("the network changes");
    until_served_by(&lab, 1);
}

/// The second script starts at once, which is sooner than any takeover.
#[test]
#[ignore = "needs root, ip and nft"]
fn the_address_of_a_killed_or_frozen_script_ends_before_the_next_begins() {
    let _turn = turn();
    gms_lab::require(&["arping", "-V"]);
    let lab = Lab::new(3).expect("a network");
    for (address, prefix, signal) in [(ADDRESS, 24, Signal::KILL), ("2001:db8::200", 64, Signal::STOP)] {
        let script = |host| script(&lab, host, &format!("{address}/{prefix}"));
        let old = Guard(script(1).env("FLOATING_IP_WAIT", "0").spawn().expect("it starts"));
        until("the first host has the address", || has(&lab, 1, address));
        let neighbour = ["neigh", "replace", address, "lladdr", &mac(1), "dev", "eth0", "nud", "reachable"];
        assert!(run(&lab, "ip", &neighbour).1);
        send_signal(Pid::from_child(&old.0), signal).expect("it runs");
        let _new = Guard(script(2).spawn().expect("it starts"));
        until("the second host has the address", || has(&lab, 2, address));
        assert!(!has(&lab, 1, address), "two hosts have {address}");
        until("the witness hears of the move", || {
            run(&lab, "ip", &["neigh", "show", address]).0.contains(&mac(2))
        });
    }
}

#[test]
#[ignore = "needs root, ip and nft"]
fn the_script_needs_arping_and_sets_its_pace() {
    let _turn = turn();
    let (lab, dir) = (Lab::new(1).expect("a network"), tempfile::tempdir().expect("a folder"));
    let links = "ln -s $(command -v ip) $(command -v sleep) .";
    assert!(Command::new("sh").args(["-c", links]).current_dir(&dir).status().expect("sh starts").success());
    let mut script = lab.command_on(1, Path::new("env"));
    script.args(["PATH=.", "FLOATING_IP_WAIT=0", SCRIPT, &format!("{ADDRESS}/24"), "eth0"]).current_dir(&dir);
    let refusal = String::from_utf8(script.output().expect("it starts").stderr).expect("text");
    assert!(refusal.contains("install iputils-arping") && !has(&lab, 1, ADDRESS), "{refusal}");

    // Since iputils 20240905, arping returns at once.
    let (arping, calls) = (dir.path().join("arping"), dir.path().join("calls"));
    std::fs::write(&arping, "#!/bin/sh\ntest $1 = -h || echo >> calls").expect("the folder is writable");
    std::fs::set_permissions(arping, std::fs::Permissions::from_mode(0o755)).expect("the file is ours");
    let began = Instant::now();
    let _script = Guard(script.spawn().expect("it starts"));
    until("arping runs three times", || calls.metadata().is_ok_and(|calls| calls.len() >= 3));
    assert!(began.elapsed() >= Duration::from_secs(2), "more than one broadcast a second");
}

fn script(lab: &Lab, host: usize, address: &str) -> Command {
    let mut command = lab.command_on(host, Path::new(SCRIPT));
    command.args([address, "eth0"]);
    command
}

fn has(lab: &Lab, host: usize, address: &str) -> bool {
    let shown = lab.command_on(host, Path::new("ip")).args(["address", "show", "to", address]).output();
    !shown.expect("ip starts").stdout.is_empty()
}

fn until(what: &str, is_true: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_true() {
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Starts a server that answers with the number of its host.
fn nginx(lab: &Lab, host: usize, dir: &Path) -> Guard {
    let file = dir.join(format!("{host}.conf"));
    let server = format!("http {{ access_log off; server {{ listen 80; return 200 {host}; }} }}");
    let config =
        format!("daemon off; master_process off; pid {host}.pid; error_log stderr; events {{}} {server}");
    std::fs::write(&file, config).expect("the folder is writable");
    let server = lab.command_on(host, Path::new("nginx")).arg("-p").arg(dir).arg("-c").arg(file).spawn();
    Guard(server.expect("nginx starts"))
}

/// Waits until the witness reaches `host` at the address. It asks the hosts themselves whether both have it, because
/// the witness can't see across a cut.
fn until_served_by(lab: &Lab, host: usize) {
    let has_it = |host| has(lab, host, ADDRESS);
    let deadline = Instant::now() + PATIENCE;
    loop {
        if has_it(host) {
            assert!(!(has_it(3 - host) && has_it(host)), "two hosts have the address");
            if run(lab, "curl", &["-sm1", "--noproxy", "*", ADDRESS]).0 == host.to_string() {
                return;
            }
        }
        assert!(Instant::now() < deadline, "host {host} does not serve the address");
    }
}

fn start(lab: &Lab, host: usize, t: &str, flags: &[&str]) -> Guard {
    let address = |host| format!("{}:7790", Lab::ip_of(host));
    let seeds = lab.hosts().map(address).collect::<Vec<_>>().join(",");
    let mut command = lab.command_on(host, Path::new(env!("CARGO_BIN_EXE_gms")));
    command.args(if host == WITNESS { &["run"][..] } else { &["lead", "vip"] });
    command.args(["--insecure", "--name", &format!("h{host}"), "--bind", &address(host)]);
    command.args(["--join", &seeds, "--member-timeout", t]);
    if host != WITNESS {
        command.args(flags).args(["--", SCRIPT, &format!("{ADDRESS}/24"), "eth0"]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Guard(command.spawn().expect("gms starts"))
}

/// Waits until the address is on one host, and not on `old`. It must never be on two.
fn until_one_has_it(lab: &Lab, old: Option<usize>) -> usize {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (answers, _) = run(lab, "arping", &["-w", "1", "-I", "eth0", ADDRESS]);
        let hosts: BTreeSet<usize> =
            lab.hosts().filter(|host| answers.to_lowercase().contains(&mac(*host))).collect();
        assert!(hosts.len() <= 1, "two hosts have the address: {answers}");
        if let Some(host) = hosts.first().filter(|host| Some(**host) != old) {
            return *host;
        }
        assert!(Instant::now() < deadline, "no host has the address: {answers}");
    }
}

/// Runs a program on the witness. Returns what it says, and whether it succeeds.
fn run(lab: &Lab, program: &str, args: &[&str]) -> (String, bool) {
    let output = lab.command_on(WITNESS, Path::new(program)).args(args).output().expect("it starts");
    (String::from_utf8_lossy_owned(output.stdout), output.status.success())
}

fn mac(host: usize) -> String {
    format!("02:67:6d:73:00:{host:02x}")
}
