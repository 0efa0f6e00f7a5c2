//! Generates heartbeats from many fake members, as fast as one receiver can read them.
//!
//! Sending datagrams one by one is slower than reading them, so the benchmark would measure the
//! sender. Instead, UDP segmentation offload passes several to the kernel in one call. The kernel
//! splits them, and the receiver sees ordinary datagrams.
//!
//! A *window* limits the heartbeats in flight, so that no queue overflows. Otherwise the benchmark
//! would measure how fast they are dropped.
//!
//! The receiver is the one real node of a `Stage`. A *place* is an index in its member list.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use gms_core::protocol::codec::encode_datagram;
use gms_core::view::View;
use nix::sys::socket::{setsockopt, sockopt::UdpGsoSegment};

use super::cipher::Cipher;
use super::failed;
use crate::harness::{Failure, thread_cpu};
use crate::measurements::stage::{FIRST_NUMBER, ME, Stage, heartbeat};

/// The number of heartbeats in one send call.
const SEGMENTS: u64 = 8;

/// The largest sequence number that a heartbeat acknowledges.
///
/// Segments must be equally long, and numbers up to this one encode to the same length. The node's
/// number grows by only one a second.
const ACKED_MAX: u64 = 250;

/// The thread publishes its CPU time once in this many sends, about every 0.1 ms.
const PLACES_PER_LOOK: usize = 32;

/// The largest window. It is a quarter of the transport's inbox, and enough to keep the receiver
/// busy.
const WINDOW_MAX: u64 = 4096;
/// What the kernel charges a receive buffer for a small datagram.
const CHARGED_BYTES: u64 = 832;
/// How long the thread sleeps when the window is full.
const REST: Duration = Duration::from_micros(50);
/// After this many sleeps (at least 50 ms), the heartbeats in flight count as lost.
const RESTS_MAX: u32 = 1000;

/// A thread that sends the fake members' heartbeats to the node. Dropping this stops it.
#[derive(Debug)]
pub(super) struct Load {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    stop: AtomicBool,
    cpu: AtomicU64,
    taken: AtomicU64,
    /// The number of the last datagram that each member has heard from the node.
    heard: Vec<AtomicU64>,
}

/// A socket on loopback.
pub(super) fn socket() -> Result<(UdpSocket, SocketAddr), Failure> {
    let socket = UdpSocket::bind("127.0.0.1:0").map_err(failed)?;
    let address = socket.local_addr().map_err(failed)?;
    Ok((socket, address))
}

/// Returns the window for a receive buffer of `buffer_bytes`: half of the heartbeats that fit.
pub(super) fn window(buffer_bytes: usize) -> u64 {
    (buffer_bytes as u64 / CHARGED_BYTES / 2).clamp(SEGMENTS, WINDOW_MAX)
}

impl Load {
    /// Starts sending to the node of `stage`, with at most `window` heartbeats in flight.
    ///
    /// `sockets` has one socket for each fake member, in list order. A `cipher` encrypts the
    /// heartbeats.
    pub(super) fn start(
        stage: &Stage,
        sockets: Arc<Vec<UdpSocket>>,
        cipher: Option<Cipher>,
        window: u64,
    ) -> Result<Self, Failure> {
        let (to, places) = (stage.addresses()[ME], Vec::from_iter(stage.others()));
        let mut writer = Writer { view: stage.view.clone(), cipher, plain: Vec::new(), bytes: Vec::new() };
        let length = writer.segments(0, FIRST_NUMBER, 1).len() / SEGMENTS as usize;
        for socket in sockets.iter() {
            let size = i32::try_from(length).unwrap_or(0);
            setsockopt(socket, UdpGsoSegment, &size).map_err(|error| {
                Failure::fault(format!(
                    "this kernel has no UDP segmentation offload ({error}): Linux 4.18 has"
                ))
            })?;
        }
        let heard = (0..stage.addresses().len()).map(|place| stage.heard_by(place).into()).collect();
        let shared = Arc::new(Shared { heard, ..Shared::default() });
        let on_thread = Arc::clone(&shared);
        let run = move || {
            let Shared { stop, cpu, taken, heard } = &*on_thread;
            let mut number = FIRST_NUMBER;
            let mut sent = 0;
            while !stop.load(Ordering::Relaxed) {
                for (socket, place) in sockets.iter().zip(&places) {
                    let acked = heard[*place].load(Ordering::Relaxed).clamp(1, ACKED_MAX);
                    // What is not sent counts as lost below.
                    let _ = socket.send_to(writer.segments(*place, number, acked), to);
                    sent += SEGMENTS;
                    let mut rests = 0;
                    while sent - taken.load(Ordering::Relaxed).min(sent) >= window {
                        std::thread::sleep(REST);
                        rests += 1;
                        if stop.load(Ordering::Relaxed) {
                            return;
                        }
                        if rests > RESTS_MAX {
                            sent = taken.load(Ordering::Relaxed);
                        }
                    }
                    if place % PLACES_PER_LOOK == 0 {
                        cpu.store(thread_cpu(), Ordering::Relaxed);
                    }
                }
                number += SEGMENTS;
            }
        };
        let thread = std::thread::Builder::new().name("load".into()).spawn(run).map_err(failed)?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The thread's CPU time in nanoseconds, as last published.
    pub(super) fn cpu(&self) -> u64 {
        self.shared.cpu.load(Ordering::Relaxed)
    }

    /// Records that the receiver has read `count` more heartbeats, which frees room in the window.
    pub(super) fn taken(&self, count: u64) {
        self.shared.taken.fetch_add(count, Ordering::Relaxed);
    }

    /// Makes all fake members acknowledge the node's datagram `number`.
    pub(super) fn hear(&self, number: u64) {
        self.shared.heard.iter().for_each(|heard| heard.store(number, Ordering::Relaxed));
    }
}

/// Encodes the fake members' heartbeats.
struct Writer {
    view: View,
    cipher: Option<Cipher>,
    plain: Vec<u8>,
    bytes: Vec<u8>,
}

impl Writer {
    /// The heartbeats of one call, numbered from `first`.
    fn segments(&mut self, place: usize, first: u64, acked: u64) -> &[u8] {
        self.bytes.clear();
        for number in first..first + SEGMENTS {
            self.plain.clear();
            encode_datagram(&heartbeat(&self.view, place, number, acked), &mut self.plain)
                .expect("a heartbeat fits");
            match &mut self.cipher {
                Some(cipher) => cipher.seal(place, &self.plain, &mut self.bytes),
                None => self.bytes.extend_from_slice(&self.plain),
            }
        }
        &self.bytes
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}
