//! The state that the event loop shares with the threads that call the transport.
//!
//! Only the loop touches TCP connections, so callers queue a [`Command`] and wake it. Received
//! messages come back through the inbox. Callers send datagrams directly on the UDP socket.

use std::mem;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::{CheckHandle, Destination, Misfit, ProbeReply, SendFailure, WatchReport};
use gms_net::accounts::Keyless;
use gms_net::ended::Ended;
use gms_net::ration::Rations;
use gms_net::source::Source;
use gms_net::watch::{Responder, Sharing};
use mio::Waker;
use mio::net::UdpSocket;
use tokio::sync::{Notify, oneshot};

use crate::counters::Counters;
use crate::crypto::datagrams::{DatagramCrypto, Salt};
use crate::crypto::random;
use crate::inbox::Inbox;
use crate::keys::{Protection, SharedRing};
use crate::limits::{COMMAND_BYTES_MAX, COMMANDS_MAX, Limits};
use crate::mismatches::Mismatches;
use crate::outbox::QueuedFrame;
use crate::purpose::Handshake;

/// A caller's request to the event loop.
#[derive(Debug)]
pub(crate) enum Command {
    /// Send a frame, a message over TCP.
    SendFrame { to: Destination, frame: QueuedFrame },
    /// Send a frame on a connection of its own.
    SendFreshFrame { to: SocketAddr, frame: QueuedFrame },
    /// Send a liveness check on a new connection.
    StartProbe {
        id: u64,
        address: SocketAddr,
        question: Bytes,
        deadline: Timestamp,
        done: oneshot::Sender<ProbeReply>,
    },
    /// Open a watch, an idle connection that closes if the peer crashes.
    StartWatch {
        id: u64,
        address: SocketAddr,
        handshake: Option<Handshake>,
        done: oneshot::Sender<WatchReport>,
    },
    /// Cancel a probe or watch.
    Stop { id: u64 },
    /// Respond to a peer's liveness check.
    AnswerCheck { handle: CheckHandle, answer: Bytes },
    /// Use these keys, and close the connections that they do not accept.
    SetKeys(SharedRing),
    /// Close the connections that this side keeps for frames.
    Reconnect,
}

impl Command {
    fn bytes(&self) -> usize {
        match self {
            Self::SendFrame { frame, .. } | Self::SendFreshFrame { frame, .. } => frame.len(),
            Self::StartProbe { question, .. } => question.len(),
            Self::AnswerCheck { answer, .. } => answer.len(),
            Self::StartWatch { .. } | Self::Stop { .. } | Self::SetKeys(_) | Self::Reconnect => 0,
        }
    }
}

#[derive(Debug, Default)]
struct Commands {
    queue: Vec<Command>,
    bytes: usize,
    closed: bool,
}

/// A reusable buffer for one batch of encoded datagrams, with the destination and byte range of
/// each.
#[derive(Debug, Default)]
pub(crate) struct SealedBatch {
    pub(crate) bytes: Vec<u8>,
    pub(crate) ranges: Vec<(SocketAddr, Range<usize>)>,
}

/// Shared by the loop and every caller.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) counters: Counters,
    pub(crate) inbox: Inbox,
    pub(crate) limits: Limits,
    /// Checks each peer's user, unless the transport has a key or is insecure on purpose.
    pub(crate) keyless: Option<Keyless>,
    /// Confirms our member id to peers that open a watch.
    pub(crate) responder: Responder,
    /// The UDP socket, or `None` once closed. Callers send directly, because a send costs 1 µs and
    /// a hop to another thread 70 µs.
    pub(crate) udp: RwLock<Option<UdpSocket>>,
    /// Whether the UDP socket is dual-stack, and needs IPv4-mapped addresses.
    pub(crate) mapped: bool,
    pub(crate) source: Source,
    pub(crate) rations: Rations,
    pub(crate) sealed: Mutex<SealedBatch>,
    commands: Mutex<Commands>,
    waker: Waker,
    /// Takes the place of `waker` once the loop is a task. Most callers then share its thread, and
    /// need no system call to wake it.
    pub(crate) task_waker: Notify,
    is_task: AtomicBool,
    closing: AtomicBool,
    /// Whether a member has asked to run the loop on its own thread.
    wanted: AtomicBool,
    pub(crate) ended: Ended,
    ids: AtomicU64,
    mismatches: Mutex<Mismatches>,
    /// Locked for at most one batch, and never while the kernel sends or receives.
    datagram_crypto: Mutex<DatagramCrypto>,
    key_warnings: KeyWarnings,
}

impl Shared {
    pub(crate) fn new(
        udp: UdpSocket,
        mapped: bool,
        source: Source,
        waker: Waker,
        limits: Limits,
        keys: SharedRing,
        sharing: Sharing,
    ) -> Self {
        Self {
            counters: Counters::default(),
            inbox: Inbox::new(limits.room()),
            datagram_crypto: Mutex::new(DatagramCrypto::new(
                keys,
                || Salt(random()),
                limits.answers_per_second,
            )),
            limits,
            keyless: None,
            responder: Responder::new(sharing),
            udp: RwLock::new(Some(udp)),
            mapped,
            source,
            rations: Rations::default(),
            sealed: Mutex::default(),
            commands: Mutex::default(),
            waker,
            task_waker: Notify::new(),
            is_task: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            wanted: AtomicBool::new(false),
            ended: Ended::default(),
            ids: AtomicU64::new(0),
            mismatches: Mutex::default(),
            key_warnings: KeyWarnings::default(),
        }
    }

    /// Locks the encryption state for datagrams.
    pub(crate) fn datagram_crypto(&self) -> MutexGuard<'_, DatagramCrypto> {
        // No panic can leave an update half done, so poisoning is harmless.
        self.datagram_crypto.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces a generic send failure with the peer's rejection of our key or transport, if there
    /// was one.
    pub(crate) fn why_failed(&self, addr: SocketAddr, failure: SendFailure) -> SendFailure {
        if !matches!(failure, SendFailure::Refused | SendFailure::Broken | SendFailure::TimedOut) {
            return failure;
        }
        self.mismatches().take_rejection(addr).unwrap_or(failure)
    }

    /// Returns whether the user who sends datagrams from this address may do so.
    pub(crate) fn admits_sender(&self, now: Timestamp, from: SocketAddr) -> bool {
        self.keyless.as_ref().is_none_or(|keyless| keyless.check_sender(now, from).is_ok())
    }

    /// Records and logs that `peer` uses a different key.
    pub(crate) fn note_other_key(&self, now: Timestamp, peer: SocketAddr, theirs: Protection) {
        self.mismatches().note_datagram(peer, Misfit::Key);
        let has_key = self.datagram_crypto().keys().has_key();
        self.key_warnings.other_key(now, peer, theirs, has_key);
    }

    /// Locks the table of peers with a configuration mismatch.
    pub(crate) fn mismatches(&self) -> MutexGuard<'_, Mismatches> {
        self.mismatches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn commands(&self) -> MutexGuard<'_, Commands> {
        self.commands.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a unique id for a probe or watch.
    pub(crate) fn new_id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::Relaxed)
    }

    /// Queues a command and wakes the loop; gives it back when the queue is full or the loop has
    /// ended.
    pub(crate) fn push(&self, command: Command) -> Result<(), Command> {
        let mut commands = self.commands();
        // Two commands bypass the limit, because neither can flood the queue. Each `Stop` follows a
        // probe or watch that passed the limit, and only an operator triggers `SetKeys`.
        let bounded = !matches!(command, Command::Stop { .. } | Command::SetKeys(_));
        let full = commands.queue.len() >= COMMANDS_MAX || commands.bytes >= COMMAND_BYTES_MAX;
        if commands.closed || (bounded && full) {
            return Err(command);
        }
        commands.bytes += command.bytes();
        commands.queue.push(command);
        let first = commands.queue.len() == 1;
        drop(commands);
        // One wake-up is enough, because the loop takes the whole queue.
        if first {
            self.wake();
        }
        Ok(())
    }

    /// Takes all queued commands into `into`, which must be empty.
    pub(crate) fn take_commands(&self, into: &mut Vec<Command>) {
        debug_assert!(into.is_empty());
        let mut commands = self.commands();
        commands.bytes = 0;
        mem::swap(&mut commands.queue, into);
    }

    /// Closes the command queue, and returns its contents.
    pub(crate) fn close_commands(&self) -> Vec<Command> {
        let mut commands = self.commands();
        commands.closed = true;
        mem::take(&mut commands.queue)
    }

    /// Has later calls of [`Self::wake`] use `task_waker`.
    #[cfg(unix)]
    pub(crate) fn become_task(&self) {
        self.is_task.store(true, Ordering::Release);
    }

    pub(crate) fn wake(&self) {
        if self.is_task.load(Ordering::Acquire) {
            return self.task_waker.notify_one();
        }
        // This fails only if the waker's counter is full, and then a wake-up is already pending.
        let _ = self.waker.wake();
    }

    /// Asks the loop to end.
    pub(crate) fn request_close(&self) {
        self.closing.store(true, Ordering::Release);
        self.wake();
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    /// Asks the transport's thread to exit and return the loop, so that a member can run it.
    pub(crate) fn ask_for_loop(&self) {
        self.wanted.store(true, Ordering::Release);
        self.wake();
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.wanted.load(Ordering::Acquire)
    }

    /// Closes the datagram socket, once no caller is in the middle of a batch.
    pub(crate) fn close_udp(&self) {
        *self.udp.write().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// Minimum time between warnings, so that a hostile peer can't flood the log.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// When the last warning was logged.
#[derive(Debug, Default)]
pub(crate) struct KeyWarnings(Mutex<Option<Timestamp>>);

impl KeyWarnings {
    /// Logs a rate-limited warning that `peer` uses a different key. `has_key` is whether this
    /// member has any.
    pub(crate) fn other_key(&self, now: Timestamp, peer: SocketAddr, theirs: Protection, has_key: bool) {
        let mut logged_at = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if logged_at.is_none_or(|at| now.since(at) >= LOG_INTERVAL) {
            *logged_at = Some(now);
            tracing::warn!(target: "gms::udp", %peer, "{}", warning(theirs, has_key));
        }
    }
}

fn warning(theirs: Protection, has_key: bool) -> String {
    match theirs {
        Protection::Insecure => {
            "refused a process that uses no key: if it belongs to this cluster, start it with this member's key file (--key)".into()
        }
        Protection::Key(key) if has_key => {
            format!("refused a process that uses key {key}, which this member does not have: give both the same key file")
        }
        Protection::Key(key) => {
            format!("refused a process that uses key {key}, and this member has none: start it with that key file (--key)")
        }
    }
}
