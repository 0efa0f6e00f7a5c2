//! Network faults that threaten a job with two owners or with none, played against real processes and judged by the nemesis.
//!
//! Needs what `gms-bench nemesis` needs, root above all. Where something is missing, the tests say that they did not run.
//! `GMS_NETNS=required` turns that into a failure, and `GMS_NETNS=skip` leaves them out. `GMS_TEST_PROGRAM` names another build of `gms`.

use std::io::{Write as _, stderr};
use std::sync::LazyLock;
use std::time::Duration;

use gms_bench::interrupt::Interrupt;
use gms_bench::nemesis::{self, Check, Fault, HOSTS, Links, Nemesis, Options, PROXIED, Round, SEEDS, Step};
use gms_bench::transport::Carrier;
use gms_lab::{Firewall, Packets};

#[test]
fn a_resetting_firewall_makes_no_second_owner() {
    let Some(nemesis) = start(Carrier::Udp) else { return };
    // The owner has no vote, so a majority remains whoever its watcher is.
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
fn a_dying_proxy_makes_no_second_owner() {
    let Some(nemesis) = start(Carrier::Udp) else { return };
    expect_takeover(nemesis, PROXIED[1], vec![lasting(0.0, Fault::KillProxy(PROXIED[1]))]);
}

#[test]
fn a_dying_quic_proxy_makes_no_second_owner() {
    let Some(nemesis) = start(Carrier::Quic) else { return };
    expect_takeover(nemesis, PROXIED[1], vec![lasting(0.0, Fault::KillProxy(PROXIED[1]))]);
}

#[test]
fn an_owner_cut_from_the_seeds_is_replaced() {
    let Some(nemesis) = start(Carrier::Udp) else { return };
    expect_takeover(nemesis, 1, vec![lasting(0.0, Fault::Cut(Links::between(&[1], &[0, 2]), Packets::All))]);
}

#[test]
fn a_brief_cut_leaves_the_owner_alone() {
    let Some(mut nemesis) = start(Carrier::Udp) else { return };
    nemesis.play(&Round { number: 0, owner: 1, steps: Vec::new() }).unwrap();
    let before = nemesis.report().held(Check::Undisturbed);
    // The harm depends on where a cut falls between two heartbeats, so each one falls T/20 later.
    let starts = [0.0, 1.65, 3.3, 4.95];
    let cut =
        |from| Step { fault: Fault::Cut(Links::around(&[1]), Packets::All), from, until: Some(from + 0.52) };
    for number in 1..=20 {
        nemesis.play(&Round { number, owner: 1, steps: starts.map(cut).to_vec() }).unwrap();
        assert!(nemesis.report().findings().is_empty(), "{}", nemesis.finish());
        // A round has one verdict at its start, and two for each cut that a busy machine did not make too long.
        if nemesis.report().held(Check::Undisturbed) >= before + number + 2 * starts.len() as u64 {
            return;
        }
    }
    panic!("the machine is too busy for brief cuts: {}", nemesis.finish());
}

const fn lasting(from: f64, fault: Fault) -> Step {
    Step { fault, from, until: None }
}

/// Plays the round, and again if a stall of the machine kept the judge from a verdict.
fn expect_takeover(mut nemesis: Nemesis, owner: usize, steps: Vec<Step>) {
    let round = Round { number: 1, owner, steps };
    let is_judged = (0..5).any(|_| {
        nemesis.play(&round).expect("the harness works");
        nemesis.report().held(Check::OwnerUnderFault) > 0 || !nemesis.report().findings().is_empty()
    });
    let report = nemesis.finish();
    assert!(is_judged && report.findings().is_empty(), "{report}");
}

/// A whole cluster, or `None` where the test can't run.
fn start(transport: Carrier) -> Option<Nemesis> {
    static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(nemesis::obstacle);
    let wish = std::env::var("GMS_NETNS").unwrap_or_default();
    if let Some(why) = if wish == "skip" { Some("GMS_NETNS=skip says so") } else { OBSTACLE.as_deref() } {
        assert!(wish != "required", "GMS_NETNS=required, but {why}");
        // The test runner swallows what a passing test prints with the macros.
        let test = std::thread::current();
        writeln!(stderr(), "\nskipped {}: {why}", test.name().unwrap_or("a test"))
            .expect("standard error takes text");
        return None;
    }
    let options = Options {
        bench: env!("CARGO_BIN_EXE_gms-bench").into(),
        gms: std::env::var_os("GMS_TEST_PROGRAM").map(Into::into),
        out: std::env::temp_dir(),
        transport,
        member_timeout: Duration::from_secs(2),
        seed: 1,
        shows_progress: false,
    };
    Some(Nemesis::start(&options, Interrupt::default()).expect("the cluster starts"))
}
