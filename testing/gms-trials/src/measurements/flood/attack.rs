//! Generates the junk traffic for `gms-bench flood`, aimed at one member of its loopback cluster.
//!
//! One thread sends random datagrams at a fixed rate. Another holds TCP connections open without
//! sending anything. Neither has the cluster's key.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::harness::{Failure, now, raise_descriptors};

/// The number of distinct datagrams to cycle through, so that repeats are far apart.
const DATAGRAMS: usize = 4096;
/// How long each thread sleeps between bursts.
const TICK: Duration = Duration::from_millis(1);

/// The two running threads. Dropping this stops them.
#[derive(Debug)]
pub(super) struct Attack {
    is_over: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
    since: u64,
    threads: Vec<JoinHandle<()>>,
}

impl Attack {
    /// Starts sending `rate` datagrams a second to `target`, and holding `connections` open to it.
    pub(super) fn start(target: SocketAddr, rate: u32, connections: usize) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::fault(format!("the attack can't begin: {error}"));
        raise_descriptors()?;
        let socket = UdpSocket::bind((target.ip(), 0)).map_err(failed)?;
        socket.connect(target).map_err(failed)?;
        let (is_over, sent) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (flag, count) = (Arc::clone(&is_over), Arc::clone(&sent));
        let flooding = std::thread::spawn(move || flood(&socket, rate, &flag, &count));
        let flag = Arc::clone(&is_over);
        let holding = std::thread::spawn(move || hold(target, connections, &flag));
        Ok(Self { is_over, sent, since: now(), threads: vec![flooding, holding] })
    }

    /// Datagrams sent in a second, on average.
    pub(super) fn rate(&self) -> f64 {
        self.sent.load(Ordering::Relaxed) as f64 * 1e9 / now().saturating_sub(self.since).max(1) as f64
    }
}

impl Drop for Attack {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            drop(thread.join());
        }
    }
}

fn flood(socket: &UdpSocket, rate: u32, is_over: &AtomicBool, sent: &AtomicU64) {
    let mut chance = fastrand::Rng::with_seed(7);
    let mut random = || (0..chance.usize(1..1200)).map(|_| chance.u8(..)).collect::<Vec<u8>>();
    let datagrams: Vec<_> = (0..DATAGRAMS).map(|_| random()).collect();
    let (begun, mut done) = (now(), 0);
    let mut next = datagrams.iter().cycle();
    while !is_over.load(Ordering::Relaxed) {
        let due = now().saturating_sub(begun) * u64::from(rate) / 1_000_000_000;
        for datagram in next.by_ref().take(usize::try_from(due - done).unwrap_or(0)) {
            // Don't count a failed send, but carry on: the next one may succeed.
            sent.fetch_add(u64::from(socket.send(datagram).is_ok()), Ordering::Relaxed);
        }
        done = due;
        std::thread::sleep(TICK);
    }
}

/// Keeps `count` connections open, and replaces those that the member closes.
fn hold(target: SocketAddr, count: usize, is_over: &AtomicBool) {
    let mut held: Vec<Option<TcpStream>> = (0..count).map(|_| None).collect();
    while !is_over.load(Ordering::Relaxed) {
        for place in held.iter_mut().filter(|place| !place.as_ref().is_some_and(is_open)) {
            *place = TcpStream::connect_timeout(&target, Duration::from_secs(1)).ok();
            if let Some(stream) = place {
                drop(stream.set_nonblocking(true));
            }
            if is_over.load(Ordering::Relaxed) {
                return;
            }
        }
        std::thread::sleep(TICK);
    }
}

fn is_open(stream: &TcpStream) -> bool {
    matches!(stream.peek(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock)
}
