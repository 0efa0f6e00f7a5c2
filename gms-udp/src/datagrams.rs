//! Receives and sends UDP datagrams in batches, without blocking.
//!
//! The event loop reads, timestamps and decrypts (opens) datagrams, and delivers them to the inbox.
//! It responds by itself only to set up encryption, or to a peer that uses QUIC by mistake. Callers
//! encrypt (seal) and send on their own thread.

use std::io;
use std::net::SocketAddr;
use std::sync::PoisonError;

use bytes::{Bytes, BytesMut};
use gms_core::member::canonical;
use gms_core::transport::{DATAGRAM_BYTES_MAX, DropReason, Incoming, Misfit, Outgoing};
use gms_core::{Timestamp, clock};
use gms_net::batch::{self, BATCH};
use gms_net::rate_limiter::RateLimiter;
use gms_net::strangers;
use mio::net::UdpSocket;

use crate::crypto::datagrams::{DropCause, Opened, WIRE_BYTES_MAX};
use crate::iteration::Iteration;
use crate::limits::{DATAGRAMS_PER_ITERATION, ERRORS_PER_ITERATION, Limits};
use crate::shared::{SealedBatch, Shared};
use crate::socket;

/// The extra byte distinguishes an oversized datagram from one that just fits.
const BUFFER_BYTES: usize = WIRE_BYTES_MAX + 1;
/// Messages share allocations of this size. One allocation per message is slow, especially if
/// another thread frees it.
const CHUNK_BYTES: usize = 4096;

/// The receiving half of the datagram socket.
#[derive(Debug)]
pub(crate) struct DatagramReader {
    batch: batch::Reader,
    opener: Opener,
    errors: crate::error_queue::ErrorReader,
}

impl DatagramReader {
    pub(crate) fn new(socket: &UdpSocket, limits: &Limits) -> Self {
        Self {
            batch: batch::Reader::new(socket, BUFFER_BYTES),
            opener: Opener { chunk: BytesMut::new(), answers: RateLimiter::new(limits.answers_per_second) },
            errors: crate::error_queue::ErrorReader::new(
                socket,
                socket.local_addr().is_ok_and(|addr| addr.is_ipv6()),
            ),
        }
    }

    /// Reads until the socket is empty or this iteration's quota is used. Returns whether more may
    /// be waiting.
    pub(crate) fn read(&mut self, iteration: &mut Iteration, shared: &Shared) -> bool {
        let socket = shared.udp.read().unwrap_or_else(PoisonError::into_inner);
        let Some(socket) = socket.as_ref() else { return false };
        for _ in 0..DATAGRAMS_PER_ITERATION / BATCH {
            match self.batch.read(socket) {
                Ok(has_more) => {
                    let received_at = clock::now();
                    shared.counters.receive_overflows.add(self.batch.take_overflows());
                    for (from, bytes) in self.batch.datagrams() {
                        shared.rations.note_heard(received_at, from.ip());
                        self.opener.take(received_at, from, bytes, iteration, shared, socket);
                    }
                    if !has_more {
                        return false;
                    }
                }
                Err(e) => match e.kind() {
                    io::ErrorKind::WouldBlock => return false,
                    io::ErrorKind::Interrupted
                    // These are ICMP errors for datagrams that we sent earlier, so keep reading.
                    | io::ErrorKind::ConnectionRefused
                    | io::ErrorKind::ConnectionReset
                    | io::ErrorKind::HostUnreachable
                    | io::ErrorKind::NetworkUnreachable => {}
                    // It is safe to stop, because the next datagram raises a new event.
                    _ => {
                        tracing::debug!(error = %e, "reading datagrams failed");
                        return false;
                    }
                },
            }
        }
        true
    }

    /// Delivers ICMP "port unreachable" errors, which hint at a crash. Returns whether more may be
    /// waiting.
    //= docs/protocol.md#fd-30
    pub(crate) fn read_errors(&mut self, iteration: &mut Iteration, shared: &Shared) -> bool {
        let socket = shared.udp.read().unwrap_or_else(PoisonError::into_inner);
        let Some(socket) = socket.as_ref() else { return false };
        for _ in 0..ERRORS_PER_ITERATION {
            match self.errors.read_with(socket, |host| shared.rations.note_absent(clock::now(), host)) {
                Ok(Some(to)) if iteration.room.datagrams > 0 => {
                    iteration.deliver(Incoming::Unreachable { to: canonical(to) });
                }
                Ok(_) => {}
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return false,
            }
        }
        true
    }
}

/// Decrypts each received datagram, and then delivers it, responds to it or drops it.
#[derive(Debug)]
struct Opener {
    /// The unused rest of the current chunk.
    chunk: BytesMut,
    /// The rate limiter for responses to QUIC peers.
    answers: RateLimiter,
}

impl Opener {
    fn copy(&mut self, message: &[u8]) -> Bytes {
        if self.chunk.capacity() < message.len() {
            self.chunk.reserve(CHUNK_BYTES);
        }
        self.chunk.extend_from_slice(message);
        self.chunk.split().freeze()
    }

    //= docs/protocol.md#fd-1
    //= docs/protocol.md#wr-5
    fn take(
        &mut self,
        received_at: Timestamp,
        from: SocketAddr,
        received: &mut [u8],
        iteration: &mut Iteration,
        shared: &Shared,
        socket: &UdpSocket,
    ) {
        let counters = &shared.counters;
        let drop = |reason| {
            counters.datagrams_dropped.add(1);
            counters.dropped.add(reason);
        };
        let answer = |to, bytes: &[u8]| {
            // If it gets lost, the next datagram is answered again.
            batch::send_from(socket, shared.source.chosen(), 1, |_| {
                (socket::for_socket(to, shared.mapped), bytes)
            });
        };
        if strangers::is_from_quic(received) {
            drop(DropReason::OtherTransport);
            return shared.mismatches().note_datagram(canonical(from), Misfit::Transport);
        }
        if let Some(bytes) = strangers::answer_to_quic(received) {
            drop(DropReason::OtherTransport);
            if self.answers.take(received_at) {
                answer(from, &bytes);
            }
            return;
        }
        counters.datagrams_received.add(1);
        counters.datagram_bytes_received.add(received.len());
        let from = canonical(from);
        let opened = shared.datagram_crypto().open(received_at, from, received);
        match opened {
            //= docs/protocol.md#wr-36
            Opened::Message(_) if !shared.admits_sender(received_at, from) => drop(DropReason::OtherKey),
            Opened::Message(message)
                if message.len() <= DATAGRAM_BYTES_MAX && iteration.room.datagrams > 0 =>
            {
                iteration.deliver(Incoming::Datagram { from, received_at, bytes: self.copy(message) });
            }
            Opened::Message(message) if message.len() > DATAGRAM_BYTES_MAX => drop(DropReason::Malformed),
            Opened::Message(_) => drop(DropReason::Backlog),
            // Decryption failed, perhaps because we restarted. A sender needs our current salt, a
            // random input to the key, so send it that in a *challenge*.
            Opened::Challenge(bytes) => {
                drop(DropReason::Forged);
                answer(from, &bytes);
            }
            // An authentic sender does not know our salt yet. Challenge it, but count no drop.
            Opened::Introduction(bytes) => answer(from, &bytes),
            // A peer has challenged us. Resend our last message, encrypted with its salt.
            Opened::Reply(to, bytes) => answer(to, &bytes),
            Opened::Dropped(DropCause::Forged) => drop(DropReason::Forged),
            Opened::Dropped(DropCause::Replayed) => drop(DropReason::Replayed),
            Opened::Dropped(DropCause::Unanswered) => drop(DropReason::TooManyAnswers),
            Opened::Dropped(DropCause::OtherKey(theirs)) => {
                drop(DropReason::OtherKey);
                shared.note_other_key(received_at, from, theirs);
            }
        }
    }
}

/// Sends and clears `outgoing`, and counts the datagrams that fail. Returns `None` if the socket is
/// closed.
//= docs/protocol.md#fd-6
pub(crate) fn send(shared: &Shared, outgoing: &mut Vec<Outgoing>) -> Option<()> {
    let socket = shared.udp.read().unwrap_or_else(PoisonError::into_inner);
    let socket = socket.as_ref()?;
    let SealedBatch { bytes, ranges } = &mut *shared.sealed.lock().unwrap_or_else(PoisonError::into_inner);
    let now = clock::now();
    let may_send = |message: &&Outgoing| {
        let length = message.bytes.len();
        length <= DATAGRAM_BYTES_MAX && shared.rations.admit(now, socket, message.to.ip(), length)
    };
    for messages in outgoing.chunks(BATCH) {
        bytes.clear();
        ranges.clear();
        let mut crypto = shared.datagram_crypto();
        for message in messages.iter().filter(may_send) {
            let start = bytes.len();
            crypto.seal(canonical(message.to), &message.bytes, bytes);
            ranges.push((socket::for_socket(message.to, shared.mapped), start..bytes.len()));
        }
        drop(crypto);
        let (sent, sent_bytes) = batch::send_from(socket, shared.source.chosen(), ranges.len(), |n| {
            (ranges[n].0, &bytes[ranges[n].1.clone()])
        });
        shared.counters.datagrams_sent.add(sent);
        shared.counters.datagram_bytes_sent.add(sent_bytes);
        shared.counters.datagrams_unsent.add(messages.len() - sent);
    }
    outgoing.clear();
    Some(())
}
