//! The example `tcp`: its transport passes the suite, and its processes form a cluster.

#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

#[path = "../examples/tcp/transport.rs"]
mod transport;

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use async_trait::async_trait;
use gms_conformance::Kind;
use gms_conformance::tools::in_time;
use gms_conformance::victim::{self, Victim};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::mpsc;
use transport::TcpTransport;

struct Tcp;

#[async_trait]
impl Kind for Tcp {
    type Transport = TcpTransport;

    async fn open_at(&self, at: Option<SocketAddr>) -> TcpTransport {
        TcpTransport::bind(at.unwrap_or_else(|| ([127, 0, 0, 1], 0).into())).unwrap()
    }

    fn victim(&self) -> Option<Victim> {
        Some(Victim::start("the_victim_of_the_suite", "tcp"))
    }

    fn peers(&self) -> usize {
        // Each takes five descriptors, and the usual limit is 1024.
        100
    }
}

gms_conformance::suite!(Tcp);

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
    let output = this_file.args(["--exact", "checks::garbage"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("did not run checks::garbage: "), "{output:?}");
}

#[gms_lab::test]
async fn three_survive_a_kill_and_stop_together() {
    let seeds = [(); 3].map(|()| gms_lab::free_addr());
    let (sender, mut lines) = mpsc::unbounded_channel();
    let start = |index: usize| Process::start(index, &seeds, sender.clone());
    let mut processes = [0, 1, 2].map(start);
    let mut until = async |wanted: &str| loop {
        let (index, line) = lines.recv().await.unwrap();
        if line.starts_with(wanted) {
            break index;
        }
    };
    let killed = in_time(until("step starts")).await;
    processes[killed].signal(Signal::SIGKILL);
    in_time(until(&format!("{} is gone: Crashed", seeds[killed]))).await;
    assert_ne!(in_time(until("step starts")).await, killed);
    processes[killed] = start(killed);
    in_time(until(&format!("{} is alive", seeds[killed]))).await;

    let owner = in_time(until("step starts")).await;
    processes.iter().for_each(|process| process.signal(Signal::SIGINT));
    assert_eq!(in_time(until("step ends")).await, owner);
    // Each reader drops its sender when its process exits, which must be long before the grace ends.
    drop(sender);
    in_time(async { while lines.recv().await.is_some() {} }).await;
    assert!(processes.iter_mut().all(|process| process.0.wait().unwrap().success()));
}

/// A run of the example. Dropping it kills the process.
struct Process(Child);

impl Process {
    fn start(index: usize, seeds: &[String], lines: mpsc::UnboundedSender<(usize, String)>) -> Self {
        // Cargo puts examples beside the folder of the tests.
        let mut command = Command::new(std::env::current_exe().unwrap().with_file_name("../examples/tcp"));
        command.args([&seeds[index], &seeds.join(",")]).stdout(Stdio::piped());
        let mut child = command.spawn().expect("cargo build --examples");
        let stdout = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| lines.send((index, line)))
        });
        Self(child)
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.0.id().cast_signed()), signal).unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
