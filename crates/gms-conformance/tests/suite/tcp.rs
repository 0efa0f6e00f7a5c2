//! The example `tcp`: its transport passes the suite, and its processes form a cluster.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

#[path = "../../examples/tcp/transport.rs"]
mod transport;

#[path = "../support/processes.rs"]
mod processes;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::process::Command;

use async_trait::async_trait;
use gms_conformance::Kind;
use gms_conformance::shared::eventually;
use gms_conformance::victim::{self, Victim};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use processes::Example;
use transport::TcpTransport;

struct Tcp;

#[async_trait]
impl Kind for Tcp {
    type Transport = TcpTransport;

    async fn open_at(&self, at: Option<SocketAddr>) -> TcpTransport {
        let at = at.unwrap_or_else(|| ([127, 0, 0, 1], 0).into());
        let mut bound = TcpTransport::bind(at);
        // Other tests start processes, and each holds a copy of a closed listener until its `exec`.
        eventually(|| {
            let is_taken = bound.as_ref().is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
            if is_taken {
                bound = TcpTransport::bind(at);
            }
            !is_taken
        })
        .await;
        bound.unwrap()
    }

    fn victim(&self) -> Option<Victim> {
        Some(Victim::start("tcp::the_victim_of_the_suite", "tcp"))
    }

    fn peers(&self) -> usize {
        // Each takes five descriptors, and the usual limit is 1024.
        100
    }
}

gms_conformance::suite! { #[tokio::test] Tcp, ipv6: #[ignore = "needs IPv6"] }

/// The process that the suite stops or kills.
#[tokio::test]
async fn the_victim_of_the_suite() {
    if victim::word().is_some() {
        victim::serve(&Tcp.open().await).await;
    }
}

#[test]
fn the_suite_names_what_it_cannot_run() {
    let mut this_file = Command::new(std::env::current_exe().unwrap());
    let output = this_file.args(["--exact", "tcp::checks::garbage"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("did not run checks::garbage: "), "{output:?}");
}

#[gms_lab::test]
#[ignore = "slow, so .ci/run runs it"]
async fn three_survive_a_kill_and_stop_together() {
    let seeds = [(); 3].map(|()| gms_lab::free_addr());
    let (mut example, all) = (Example::of("tcp"), seeds.join(","));
    seeds.iter().for_each(|bind| example.start(&[bind, &all]));

    let (killed, _) = example.wait("step starts");
    example.processes[killed].kill().unwrap();
    example.wait(&format!("{} is gone: Crashed", seeds[killed]));
    assert_ne!(example.wait("step starts").0, killed);

    example.start(&[&seeds[killed], &all]);
    example.processes.remove(killed).wait().unwrap();
    example.wait(&format!("{} is alive", seeds[killed]));

    let (owner, _) = example.wait("step starts");
    for process in &example.processes {
        kill(Pid::from_raw(process.id().cast_signed()), Signal::SIGINT).unwrap();
    }
    assert_eq!(example.wait("step ends").0, owner);
    // They must exit long before the grace ends.
    eventually(|| example.processes.iter_mut().all(|process| process.try_wait().unwrap().is_some())).await;
    assert!(example.processes.iter_mut().all(|process| process.wait().unwrap().success()));
}
