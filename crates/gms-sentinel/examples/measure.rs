//! Measures how long the sockets of a killed process stay open, without and with a sentinel.
//!
//! ```sh
//! cargo run --release -p gms-sentinel --example measure -- 20 0 1024
//! ```
//!
//! kills 20 pairs of processes that hold nothing, and 20 pairs that hold 1024 MiB.

#![allow(clippy::disallowed_methods, reason = "this measures real time")]
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "a program for developers")]

use std::hint::black_box;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// What one kill came to.
struct Kill {
    /// From the kill until the connection had ended.
    closed: Duration,
    /// The same until `wait` returned.
    reaped: Duration,
    /// Whether both ports could be bound when `wait` returned.
    is_free: bool,
    /// From the end of `wait` until the sentinel had freed the memory and ended.
    freed: Duration,
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["hold", mib, sentinel] => hold(mib.parse().unwrap(), sentinel == "with"),
        [rounds, ref sizes @ ..] if !sizes.is_empty() => {
            println!("MiB    sentinel  closed: median, worst  wait: median, worst  busy ports  freed: worst");
            for mib in sizes {
                compare(rounds.parse().unwrap(), mib);
            }
        }
        _ => println!("usage: measure ROUNDS MIB…"),
    }
}

/// In turns, so that both see the same load of the machine.
fn compare(rounds: usize, mib: &str) {
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        without.push(kill(mib, "without"));
        with.push(kill(mib, "with"));
    }
    for (name, kills) in [("without", without), ("with", with)] {
        let sorted = |time: fn(&Kill) -> Duration| {
            let mut times: Vec<_> = kills.iter().map(time).collect();
            times.sort();
            (times[rounds / 2], times[rounds - 1])
        };
        let (closed, reaped) = (sorted(|kill| kill.closed), sorted(|kill| kill.reaped));
        println!(
            "{mib:<5}  {name:<8}  {:>9.2?} {:>9.2?}    {:>9.2?} {:>9.2?}  {:>10}  {:>9.2?}",
            closed.0,
            closed.1,
            reaped.0,
            reaped.1,
            kills.iter().filter(|kill| !kill.is_free).count(),
            sorted(|kill| kill.freed).1,
        );
    }
}

fn kill(mib: &str, sentinel: &str) -> Kill {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["hold", mib, sentinel])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut said = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut said).unwrap();
    let addr: SocketAddr = said.trim().parse().unwrap();
    let mut connection = TcpStream::connect(addr).unwrap();
    let sentinel = children(&child);
    // A process that has just used its share of a busy processor would also die slowly.
    std::thread::sleep(Duration::from_millis(100));
    let killed_at = Instant::now();
    child.kill().unwrap();
    let _ = connection.read(&mut [0]);
    let closed = killed_at.elapsed();
    child.wait().unwrap();
    let reaped_at = Instant::now();
    let is_free = UdpSocket::bind(addr).is_ok() && TcpListener::bind(addr).is_ok();
    while sentinel.iter().any(runs) {
        std::thread::yield_now();
    }
    Kill { closed, reaped: reaped_at - killed_at, is_free, freed: reaped_at.elapsed() }
}

fn children(child: &Child) -> Vec<String> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", child.id())).into_iter().flatten();
    let lists = threads.flatten().map(|thread| std::fs::read_to_string(thread.path().join("children")));
    lists.flatten().flat_map(|list| list.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).collect()
}

fn runs(pid: &String) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}

/// The process that is killed.
fn hold(mib: usize, has_sentinel: bool) {
    if has_sentinel {
        gms_sentinel::start(None).unwrap();
    } else {
        // The sentinel has a thread, too, and `wait` takes longer for a process that has several.
        std::thread::spawn(|| {
            loop {
                std::thread::park();
            }
        });
    }
    let ballast = vec![1_u8; mib << 20];
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let datagrams = UdpSocket::bind(addr).unwrap();
    println!("{addr}");
    let connection = listener.accept().unwrap();
    loop {
        std::thread::park();
        black_box((&ballast, &datagrams, &connection));
    }
}
