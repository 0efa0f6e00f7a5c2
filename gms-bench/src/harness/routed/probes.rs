//! Measures the emulated network as `ping` would, so that a report need not take it on trust.
//!
//! One host sends a datagram with the time at a steady rate, and another sends it back. The thread
//! that does this has the members' priority. So if it wakes late, they lack a processor too.

use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use crate::harness::{Spread, nanos, now};

/// A minute of probes gives a loss of 2 % to within half a point.
const PERIOD: Duration = Duration::from_millis(25);
/// How long the last probe may take beyond the round trip.
const GRACE: Duration = Duration::from_millis(100);
/// A thread that wakes this late has waited for a processor.
const WAKE_TOLERANCE: Duration = Duration::from_millis(10);

/// What the probes have measured.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct Probed {
    /// The round trips in seconds, if any probe came back.
    pub rtt_s: Option<Spread>,
    /// The datagrams that were sent, in both directions.
    pub sent: u64,
    /// How many of those were lost.
    pub lost: u64,
    /// The percentage of probes that left late, because their thread waited for a processor.
    pub starved_percent: u64,
}

/// The thread that probes. It ends soon after this is dropped.
#[derive(Debug)]
pub(super) struct Probes {
    orders: Arc<Orders>,
    thread: Option<JoinHandle<io::Result<Probed>>>,
}

#[derive(Debug, Default)]
struct Orders {
    should_stop: AtomicBool,
    should_reset: AtomicBool,
}

impl Probes {
    /// `nice` is what the members add to their nice value.
    pub(super) fn start(sockets: [UdpSocket; 2], rtt: Duration, nice: i32) -> io::Result<Self> {
        let orders = Arc::new(Orders::default());
        let theirs = Arc::clone(&orders);
        let thread = std::thread::Builder::new().name("probes".into()).spawn(move || {
            let own = rustix::process::getpriority_process(None)?;
            rustix::process::setpriority_process(None, own + nice)?;
            probe(&sockets, rtt, &theirs)
        })?;
        Ok(Self { orders, thread: Some(thread) })
    }

    /// Forgets how often the thread has waited for a processor so far.
    pub(super) fn reset_lateness(&self) {
        self.orders.should_reset.store(true, Ordering::Relaxed);
    }

    /// Waits for the probes that are under way.
    pub(super) fn finish(&mut self) -> io::Result<Probed> {
        self.orders.should_stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().expect("probes finish once");
        thread.join().expect("probing does not panic")
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.orders.should_stop.store(true, Ordering::Relaxed);
    }
}

fn probe([near, far]: &[UdpSocket; 2], rtt: Duration, orders: &Orders) -> io::Result<Probed> {
    for (socket, peer) in [(near, far), (far, near)] {
        socket.connect(peer.local_addr()?)?;
        socket.set_nonblocking(true)?;
    }
    let (mut asked, mut echoed, mut rtts) = (0, 0, Vec::new());
    let (mut wakes, mut starved) = (0, 0);
    let mut serve_until = |deadline: u64| -> io::Result<()> {
        while let Some(left) = deadline.checked_sub(now()) {
            let left = Timespec::try_from(Duration::from_nanos(left)).map_err(io::Error::other)?;
            // After an error, such as a signal, the sockets are just empty.
            let _ = poll(&mut [near, far].map(|socket| PollFd::new(socket, PollFlags::IN)), Some(&left));
            let mut stamp = [0; 8];
            while far.recv(&mut stamp).is_ok() {
                far.send(&stamp)?;
                echoed += 1;
            }
            while near.recv(&mut stamp).is_ok() {
                rtts.push(now().saturating_sub(u64::from_be_bytes(stamp)) as f64 / 1e9);
            }
        }
        Ok(())
    };
    while !orders.should_stop.load(Ordering::Relaxed) {
        if orders.should_reset.swap(false, Ordering::Relaxed) {
            (wakes, starved) = (0, 0);
        }
        let next = now() + nanos(PERIOD);
        near.send(&now().to_be_bytes())?;
        asked += 1;
        serve_until(next)?;
        wakes += 1;
        starved += u64::from(now() > next + nanos(WAKE_TOLERANCE));
    }
    serve_until(now() + nanos(rtt + GRACE))?;
    // Whichever way a probe was lost, it cost one datagram.
    let lost = u64::saturating_sub(asked, rtts.len() as u64);
    let starved_percent = 100 * starved / u64::max(wakes, 1);
    Ok(Probed { rtt_s: Spread::of(rtts), sent: asked + echoed, lost, starved_percent })
}
