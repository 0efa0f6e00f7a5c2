//! Tests specific faults that could leave a job with two owners, or with none.
//!
//! Most tests script a round for the *nemesis*, the fault injector, which runs five real members
//! and checks who worked when. Hosts are numbered from 0, and the first three are *seeds* (voters).
//! Members form a *ring*, in which each watches the next. `lasting(from, fault)` starts a fault
//! that stays until the round heals it. Times are in T, the member timeout.
//!
//! The tests run only with `--ignored`, and need root and the tools of `gms-bench nemesis`.
//! `GMS_TEST_PROGRAM` names another build of `gms`. A failed test is never retried, because a slow
//! machine does not excuse two owners.

use std::io::{Write as _, stderr};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use gms_lab::{Firewall, Network, Packets};
use gms_trials::harness::{Carrier, Hit, Interrupt, Python};
use gms_trials::nemesis::{
    self, Check, Claim, Fault, HOSTS, Links, Nemesis, Options, PROXIED, PathFault, Round, Route, SEEDS, Step,
    Worker, Workload,
};

#[test]
#[ignore = "needs root, ip and nft"]
fn a_resetting_firewall_makes_no_second_owner() {
    let nemesis = launch(Carrier::Udp, None);
    // The owner has no vote, so a majority remains even if the member that watches it is a seed.
    let (owner, ring) = (SEEDS, nemesis.ring());
    let watcher = ring[(ring.iter().position(|place| *place == owner).unwrap() + HOSTS - 1) % HOSTS];
    let steps = vec![
        lasting(0.0, Fault::Firewall(owner, Firewall::ResetNew)),
        lasting(0.1, Fault::Leave(watcher)),
        lasting(0.6, Fault::Firewall(owner, Firewall::DropOld)),
    ];
    expect_takeover(nemesis, owner, steps);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_dying_proxy_makes_no_second_owner() {
    let nemesis = launch(Carrier::Udp, None);
    expect_takeover(nemesis, PROXIED[1], vec![lasting(0.0, Fault::KillProxy(PROXIED[1]))]);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_dying_quic_proxy_makes_no_second_owner() {
    let nemesis = launch(Carrier::Quic, None);
    expect_takeover(nemesis, PROXIED[1], vec![lasting(0.0, Fault::KillProxy(PROXIED[1]))]);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn an_owner_cut_from_the_seeds_is_replaced() {
    let nemesis = launch(Carrier::Udp, None);
    expect_takeover(nemesis, 1, vec![lasting(0.0, Fault::Cut(Links::between(&[1], &[0, 2]), Packets::All))]);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn an_owner_without_tcp_outlasts_a_late_view() {
    let nemesis = launch(Carrier::Udp, None);
    // The owner is also the leader. Once it has lost TCP, the next leader needs over 2 T to commit
    // the leave.
    let owner = nemesis.ring()[0];
    let steps = vec![
        lasting(0.0, Fault::Cut(Links::around(&[owner]), Packets::Tcp)),
        lasting(0.2, Fault::Leave(HOSTS - 1)),
    ];
    expect_takeover(nemesis, owner, steps);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_brief_cut_leaves_the_owner_alone() {
    let mut nemesis = launch(Carrier::Udp, None);
    nemesis.play(&Round { number: 0, owner: 1, workload: None, steps: Vec::new() }).unwrap();
    let before = nemesis.report().held(Check::Undisturbed);
    // The harm depends on where a cut falls between two heartbeats, so each one falls T/20 later.
    let starts = [0.0, 1.65, 3.3, 4.95];
    let cut =
        |from| Step { fault: Fault::Cut(Links::around(&[1]), Packets::All), from, until: Some(from + 0.52) };
    for number in 1..=20 {
        nemesis.play(&Round { number, owner: 1, workload: None, steps: starts.map(cut).to_vec() }).unwrap();
        assert!(nemesis.report().findings().is_empty(), "{}", nemesis.finish());
        // A round has one verdict at its start, and two for each cut that a busy machine did not
        // make too long.
        if nemesis.report().held(Check::Undisturbed) >= before + number + 2 * starts.len() as u64 {
            return;
        }
    }
    panic!("the machine is too busy for brief cuts: {}", nemesis.finish());
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_client_outlives_its_member_without_overlap() {
    let report = play_with_client((Worker::Blocking, Route::Socket), Fault::Signal(0, [Hit::Kill; 4]));
    assert!(report.findings().is_empty() && report.held(Check::Clients) == HOSTS as u64, "{report}");
}

#[test]
#[ignore = "needs root, ip and nft"]
fn a_client_ignoring_its_deadline_is_found() {
    let slow = Fault::Path(0, PathFault::Slow { requests: 200, answers: 0 });
    let report = play_with_client((Worker::Careless, Route::Tcp), slow);
    let overlap = "two programs were at work: a write of m1";
    assert!(report.findings().iter().any(|finding| finding.contains(overlap)), "{report}");
    report.kept().into_iter().for_each(|logs| std::fs::remove_dir_all(logs).unwrap());
}

/// keepalived needs no majority, so a lost host keeps its program. The comparison must see that.
#[test]
#[ignore = "needs root, ip and nft"]
fn the_comparison_sees_a_second_owner() {
    require_lab();
    let flags = "takeover --peers=keepalived --cases=host-loss --settings=default --repeats=1";
    let run = Command::new(env!("CARGO_BIN_EXE_gms-trials")).args(flags.split(' ')).output().unwrap();
    let said = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
    let has = |row, stopped| said.lines().any(|line| line.contains(row) && line.ends_with(stopped));
    assert!(run.status.success() && has("| GMS, default | 1 |", "| 1 of 1 |"), "{said}");
    assert!(has("| keepalived, default | 1 |", "| 0 of 1 |"), "{said}");
}

/// The first round of `kill`, the only one here, kills all processes of `gms`.
#[test]
#[ignore = "needs root, ip and nft"]
fn a_frozen_or_orphaned_program_writes_nothing_late() {
    require_lab();
    let flags = "late-writes --rounds=1 --clusters=1 --member-timeout=1s --no-etcd";
    let build = std::env::var("GMS_TEST_PROGRAM").map(|build| format!("--gms={build}"));
    let run =
        Command::new(env!("CARGO_BIN_EXE_gms-trials")).args(flags.split(' ')).args(build).output().unwrap();
    let said = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
    assert!(run.status.success(), "{said}");
    for way in ["stop", "cgroup-v2", "kill"] {
        if said.contains(&format!("left out: {way}")) {
            writeln!(stderr(), "\nskipped late writes under {way}: this machine lacks it").unwrap();
            continue;
        }
        for holder in ["gms lead", "gms lead --at", "gms lock"] {
            assert!(said.contains(&format!("| `{holder}` | {way} | 1 | 0 | 0 | yes |")), "{said}");
        }
    }
}

#[test]
#[ignore = "needs root, ip and nft"]
fn the_client_benchmark_fills_its_tables() {
    require_lab();
    let flags =
        "clients --only=locks,growth,memory --languages --repeats=1 --time=100ms --members=4 --owners=70";
    let run = Command::new(env!("CARGO_BIN_EXE_gms-trials")).args(flags.split(' ')).output().unwrap();
    let said = String::from_utf8([run.stdout, run.stderr].concat()).unwrap();
    for row in ["| 4 | 1 | ", "| 4 | 16 | ", "| 70 | "] {
        let figure = said.lines().find_map(|line| line.strip_prefix(row)?.split(' ').next()?.parse().ok());
        assert!(run.status.success() && figure > Some(0.0), "{said}");
    }
    for row in ["| Python | 12 | own | ", "| command | 1 | own | "] {
        // The build's path comes before the rate.
        let figure = said
            .lines()
            .find_map(|line| line.strip_prefix(row)?.split(" | ").nth(1)?.split(' ').next()?.parse().ok());
        assert!(figure > Some(0.0), "{said}");
    }
}

const fn lasting(from: f64, fault: Fault) -> Step {
    Step { fault, from, until: None }
}

/// Plays the round, and repeats it if a stall of the machine prevented a verdict.
fn expect_takeover(mut nemesis: Nemesis, owner: usize, steps: Vec<Step>) {
    let round = Round { number: 1, owner, workload: None, steps };
    let is_judged = (0..5).any(|_| {
        nemesis.play(&round).expect("the harness works");
        nemesis.report().held(Check::OwnerUnderFault) > 0 || !nemesis.report().findings().is_empty()
    });
    let report = nemesis.finish();
    assert!(is_judged && report.findings().is_empty(), "{report}");
}

fn require_lab() {
    static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(nemesis::obstacle);
    assert_eq!(*OBSTACLE, None, "the test can't run here");
}

/// Plays one fault against a Python client on the first host, and returns the report.
fn play_with_client(client: (Worker, Route), fault: Fault) -> nemesis::Report {
    let mut nemesis = launch(Carrier::Udp, Some(Python::find(None, &[]).expect("Python is installed")));
    let mut clients = [(Worker::Command, Route::Socket); HOSTS];
    clients[0] = client;
    let workload = Some(Workload { claim: Claim::Role, clients });
    // The second fault ends a careless client, which would never ask for another turn.
    let kill = Step { fault: Fault::Client(0, [Hit::Kill; 4]), from: 4.0, until: Some(4.1) };
    let end = (client.0 == Worker::Careless).then_some(kill);
    let steps = [Step { fault, from: 0.0, until: Some(4.0) }].into_iter().chain(end).collect();
    nemesis.play(&Round { number: 1, owner: 0, workload, steps }).expect("the harness works");
    nemesis.finish()
}

fn launch(transport: Carrier, clients: Option<Python>) -> Nemesis {
    require_lab();
    let options = Options {
        bench: env!("CARGO_BIN_EXE_gms-trials").into(),
        gms: std::env::var_os("GMS_TEST_PROGRAM").map(Into::into),
        clients,
        has_schedule: false,
        out: std::env::temp_dir(),
        transport,
        network: Network::Plain,
        member_timeout: Duration::from_secs(2),
        seed: 1,
        shows_progress: false,
    };
    Nemesis::start(&options, Interrupt::default()).expect("the cluster starts")
}
