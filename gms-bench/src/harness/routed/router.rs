//! The thread that carries frames from the cables through the queue, and back to the cables.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use super::packet;
use super::queue::{Link, Queue, Routing};
use super::wire::Wire;
use crate::harness::{nanos, now};

/// How long an idle router takes to notice that it should stop.
const SLEEP_MAX: Duration = Duration::from_millis(100);
/// The most frames that it reads or writes in a row, so that neither direction starves the other.
const BATCH: usize = 64;
/// The highest priority.
const NICE: i32 = -20;

/// A running router. Dropping it ends its thread.
#[derive(Debug)]
pub(super) struct Router {
    shared: Arc<Shared>,
    /// Returns how many frames it has read.
    thread: Option<JoinHandle<io::Result<u64>>>,
}

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    should_stop: AtomicBool,
}

impl Router {
    pub(super) fn start(wire: Wire, link: Link) -> io::Result<Self> {
        let queue = Mutex::new(Queue::new(link, now()));
        let shared = Arc::new(Shared { queue, should_stop: false.into() });
        let theirs = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("router".into()).spawn(move || {
            // A real network does not wait for the hosts' processors. This works only as root.
            let _ = rustix::process::setpriority_process(None, NICE);
            theirs.route(wire)
        })?;
        Ok(Self { shared, thread: Some(thread) })
    }

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.shared.queue()
    }

    /// Ends the router, and returns how well it kept up. The hosts must have fallen silent.
    pub(super) fn finish(&mut self, cables: &[String]) -> io::Result<Routing> {
        // `SO_RXQ_OVFL` would count the socket's losses directly, but on a packet socket it can
        // cause an oops in a kernel with hardened usercopy. So compare with the cables' counters.
        let arrived = received(&std::fs::read_to_string("/proc/self/net/dev")?, cables);
        self.shared.should_stop.store(true, Ordering::Relaxed);
        let read = self.thread.take().expect("a router finishes once").join().expect("it does not panic")?;
        let routing = self.queue().routing;
        Ok(Routing { overflowed: routing.overflowed + arrived.saturating_sub(read), ..routing })
    }
}

/// Whether this process may raise a thread's priority, which usually takes root.
pub(super) fn may_raise_priority() -> bool {
    let trial = std::thread::Builder::new().spawn(|| rustix::process::setpriority_process(None, -1));
    trial.is_ok_and(|thread| matches!(thread.join(), Ok(Ok(()))))
}

/// How many frames these interfaces have received, from the text of `net/dev`.
fn received(text: &str, interfaces: &[String]) -> u64 {
    let rows = text.lines().filter_map(|line| line.trim_start().split_once(':'));
    let ours = rows.filter(|(name, _)| interfaces.iter().any(|it| it == name));
    ours.filter_map(|(_, counts)| counts.split_whitespace().nth(1)?.parse::<u64>().ok()).sum()
}

impl Drop for Router {
    fn drop(&mut self) {
        self.shared.should_stop.store(true, Ordering::Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("the queue does not panic")
    }

    fn route(&self, mut wire: Wire) -> io::Result<u64> {
        // The cables carry 1500 bytes and a header.
        let (mut buffer, mut read) = ([0; 2048], 0);
        while !self.should_stop.load(Ordering::Relaxed) {
            let due_in = self.queue().next_due().map(|due| Duration::from_nanos(due.saturating_sub(now())));
            wire.wait(due_in.map_or(SLEEP_MAX, |time| time.min(SLEEP_MAX)))?;
            for _ in 0..BATCH {
                let Some((length, age)) = wire.receive(&mut buffer)? else { break };
                read += 1;
                // The time in the socket's buffer is part of the delay, and of any lateness.
                self.queue().push(now().saturating_sub(nanos(age)), &buffer[..length]);
            }
            for _ in 0..BATCH {
                let Some((to, mut frame)) = self.queue().pop(now()) else { break };
                packet::complete_checksum(&mut frame);
                if !wire.send(to, &frame)? {
                    self.queue().routing.overflowed += 1;
                }
            }
        }
        // What is still in the socket's buffer was not lost.
        while wire.receive(&mut buffer)?.is_some() {
            read += 1;
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_cables_are_counted() {
        let text = " face |bytes packets\n  n0h1: 900 9 0 0\n  n1h1: 100 1 0 0\n n1h10: 400 4 0 0\n";
        assert_eq!(received(text, &["n1h1".into(), "n1h10".into()]), 5);
    }
}
