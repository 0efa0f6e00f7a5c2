//! As many heartbeats as the reader takes, from many sockets.
//!
//! A plain sender is slower than a reader, and would be what is measured. Segmentation offload hands several
//! datagrams to the kernel in one call, which takes them apart before the reader sees them: to it they are single
//! datagrams like any others. Only so many are under way at once that no queue overflows: a flood would measure how
//! fast a reader throws away.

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

/// Heartbeats of one sender in one call.
const SEGMENTS: u64 = 8;

/// Largest number that is echoed: numbers up to it have one length, as segments must. A node sends one a second.
const ECHOED_MAX: u64 = 250;

/// How often the thread tells what it has taken: each 32 calls, about 0.1 ms.
const PLACES_PER_LOOK: usize = 32;

/// Most heartbeats under way: a quarter of the transport's inbox, and enough that the reader never waits.
const WINDOW_MAX: u64 = 4096;
/// What the kernel charges a receive buffer for a small datagram.
const CHARGED_BYTES: u64 = 832;
/// How long the thread rests when so many are under way.
const REST: Duration = Duration::from_micros(50);
/// Rests after which what is under way is taken for lost: 50 ms and more.
const RESTS_MAX: u32 = 1000;

/// A thread that sends heartbeats of all members but the node to it, until dropped.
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

/// How many heartbeats may be under way to a socket with a receive buffer of so many bytes: half of what it holds.
pub(super) fn window(buffer_bytes: usize) -> u64 {
    (buffer_bytes as u64 / CHARGED_BYTES / 2).clamp(SEGMENTS, WINDOW_MAX)
}

impl Load {
    /// Starts to send to the node of `stage`, from one socket for each other member, in the order of the view. At most
    /// `window` heartbeats are under way. They are sealed if there is a cipher.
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
                    let echoed = heard[*place].load(Ordering::Relaxed).clamp(1, ECHOED_MAX);
                    // What is not sent counts as lost below.
                    let _ = socket.send_to(writer.segments(*place, number, echoed), to);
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

    /// Nanoseconds of processor time that it has taken, up to a moment ago.
    pub(super) fn cpu(&self) -> u64 {
        self.shared.cpu.load(Ordering::Relaxed)
    }

    /// Tells that the reader has taken so many more.
    pub(super) fn taken(&self, count: u64) {
        self.shared.taken.fetch_add(count, Ordering::Relaxed);
    }

    /// Lets all played members hear the node's datagram with this number.
    pub(super) fn hear(&self, number: u64) {
        self.shared.heard.iter().for_each(|heard| heard.store(number, Ordering::Relaxed));
    }
}

/// Makes the bytes that the played members send.
struct Writer {
    view: View,
    cipher: Option<Cipher>,
    plain: Vec<u8>,
    bytes: Vec<u8>,
}

impl Writer {
    /// The heartbeats of one call, numbered from `first`.
    fn segments(&mut self, place: usize, first: u64, echoed: u64) -> &[u8] {
        self.bytes.clear();
        for number in first..first + SEGMENTS {
            self.plain.clear();
            encode_datagram(&heartbeat(&self.view, place, number, echoed), &mut self.plain)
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
