//! Encrypts (seals) a TCP connection with the cluster key, transparently to the code above.
//!
//! The dialler's greeting has the byte that states the connection's purpose, and the fingerprint
//! (short id) of its key. Without a key, all bytes pass through unchanged.
//!
//! ```text
//! dialler  S, purpose, fingerprint, 16 random bytes ─▶  acceptor
//!          ◀─ S, 16 random bytes                        or R: another key is needed
//!          records, each: length (2 bytes), sealed bytes, tag
//! ```
//!
//! Each direction has its own key, derived from the cluster key, the purpose and both random
//! values. So a recorded connection can't be replayed. The greeting itself is not authenticated: a
//! peer proves that it has the key with its first valid record.

use std::io::{self, IoSlice, Write};

use gms_core::transport::Misfit;
use gms_net::strangers::LEAD_QUIC;
use ring::aead::{Aad, LessSafeKey};

use super::{TAG_BYTES, nonce};
use crate::frames::Assembler;
use crate::keys::{Fingerprint, Key, Protection, SharedRing};
use crate::limits::READ_BYTES;

/// First byte of a sealed connection, and of the answer.
const LEAD_SEALED: u8 = b'S';
/// The whole response to a peer with a wrong or missing key. No plaintext response starts with this
/// byte.
pub(crate) const REJECTION: u8 = b'R';
/// The whole response of a transport without a key to a peer whose user is no operator.
pub(crate) const USER_REJECTION: u8 = b'U';
const RANDOM_BYTES: usize = 16;
const GREETING_BYTES: usize = 1 + 1 + 2 + RANDOM_BYTES;
const RESPONSE_BYTES: usize = 1 + RANDOM_BYTES;
const _: () = assert!(RESPONSE_BYTES <= GREETING_BYTES, "no answer is longer than what it answers");
/// Bytes of the length before each record.
const LENGTH_BYTES: usize = 2;
/// Bytes that a record adds.
const EXTRA_BYTES: usize = LENGTH_BYTES + TAG_BYTES;
/// Maximum plaintext in a received record. An unauthenticated peer can make us buffer this much.
const RECORD_BYTES_MAX: usize = 32 << 10;
/// Maximum plaintext in a sent record. Two records exactly fill the peer's read buffer, so few
/// arrive in parts.
const RECORD_BYTES: usize = READ_BYTES / 2 - EXTRA_BYTES;
const _: () = assert!(RECORD_BYTES <= RECORD_BYTES_MAX, "the other end takes what is written");
/// Records per write. With only one, sending a message takes a tenth longer. More than two gain
/// nothing.
const RECORDS_PER_WRITE: usize = 2;

/// The random value that each end picks for each connection.
pub(crate) type Random = [u8; RANDOM_BYTES];

/// Why a connection can't go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StreamFault {
    /// The peer rejected us, because it uses another key or transport.
    Refused(Misfit),
    /// The peer's key is unknown or missing. The caller must send it [`REJECTION`].
    OtherKey(Protection),
    /// It is damaged or forged.
    Forged,
}

/// Returns the configuration mismatch that a response's first byte reports, if any.
fn rejection(first: Option<&u8>) -> Option<Misfit> {
    match *first? {
        REJECTION => Some(Misfit::Key),
        USER_REJECTION => Some(Misfit::User),
        LEAD_QUIC => Some(Misfit::Transport),
        _ => None,
    }
}

/// The cipher state of one direction.
#[derive(Debug)]
struct Direction {
    key: LessSafeKey,
    /// The number of records so far, which is the next nonce.
    count: u64,
}

impl Direction {
    /// Appends one record to `to`, with as much of `bytes` after the first `skip` as fits.
    fn seal(&mut self, bytes: &[IoSlice<'_>], mut skip: usize, to: &mut Vec<u8>) {
        let start = to.len() + LENGTH_BYTES;
        to.extend_from_slice(&[0; LENGTH_BYTES]);
        for part in bytes {
            let rest = part.get(skip..).unwrap_or_default();
            skip = skip.saturating_sub(part.len());
            let room = start + RECORD_BYTES - to.len();
            to.extend_from_slice(&rest[..rest.len().min(room)]);
        }
        let length = u16::try_from(to.len() - start + TAG_BYTES).expect("records are short");
        to[start - LENGTH_BYTES..start].copy_from_slice(&length.to_be_bytes());
        let tag = self.key.seal_in_place_separate_tag(nonce(self.count), Aad::empty(), &mut to[start..]);
        to.extend_from_slice(tag.expect("records are short").as_ref());
        self.count += 1;
    }

    /// Decrypts one complete record into `to`.
    fn open(&mut self, record: &mut [u8], to: &mut Assembler) -> Result<(), StreamFault> {
        let sealed = &mut record[LENGTH_BYTES..];
        let opened = self.key.open_in_place(nonce(self.count), Aad::empty(), sealed);
        to.extend(opened.map_err(|_| StreamFault::Forged)?);
        self.count += 1;
        Ok(())
    }
}

/// The cipher states for sending and receiving, and the cluster key's fingerprint.
#[derive(Debug)]
struct Channel {
    fingerprint: Fingerprint,
    out: Direction,
    back: Direction,
}

#[derive(Debug)]
enum State {
    /// The connection is not encrypted.
    Plain,
    /// Outgoing and not encrypted. The peer's first byte may still be a rejection.
    PlainDialled,
    /// Incoming, and waiting for the greeting.
    Accepted(SharedRing, Random),
    /// Outgoing, before the greeting is sent.
    Dialled(SharedRing, Random),
    /// Outgoing, and waiting for the response to the greeting.
    Greeted(Key, u8, Random),
    /// Both ends have their keys.
    Sealed(Box<Channel>),
}

/// Seals and opens what goes over one connection.
#[derive(Debug)]
pub(crate) struct StreamCrypto {
    state: State,
    /// A greeting or a record of which only a part was read.
    incoming: Vec<u8>,
    /// Bytes that wait to be written to the socket.
    outgoing: Vec<u8>,
}

impl StreamCrypto {
    /// Creates the state of an outgoing connection.
    pub(crate) fn dialled(keys: SharedRing, random: Random) -> Self {
        Self::new(if keys.first().is_some() { State::Dialled(keys, random) } else { State::PlainDialled })
    }

    /// Creates the state of an incoming connection.
    pub(crate) fn accepted(keys: SharedRing, random: Random) -> Self {
        Self::new(State::Accepted(keys, random))
    }

    fn new(state: State) -> Self {
        Self { state, incoming: Vec::new(), outgoing: Vec::new() }
    }

    /// Returns the connection's protection, or `None` if that is not decided yet.
    pub(crate) fn protection(&self) -> Option<Protection> {
        match &self.state {
            State::Plain | State::PlainDialled => Some(Protection::Insecure),
            State::Greeted(key, ..) => Some(Protection::Key(key.fingerprint())),
            State::Sealed(channel) => Some(Protection::Key(channel.fingerprint)),
            State::Accepted(..) | State::Dialled(..) => None,
        }
    }

    /// Whether the other end has proved the key. A greeting alone does not, because anybody can
    /// copy one.
    pub(crate) fn is_authentic(&self) -> bool {
        matches!(&self.state, State::Sealed(channel) if channel.back.count > 0)
    }

    /// Bytes that were read and wait for the rest of their record.
    pub(crate) fn pending(&self) -> usize {
        self.incoming.len()
    }

    /// Whether the other end has not answered this one's greeting yet.
    pub(crate) fn is_awaiting_response(&self) -> bool {
        matches!(self.state, State::Greeted(..))
    }

    /// Decrypts received bytes in place, and appends the plaintext to `to`.
    //= docs/protocol.md#wr-3
    pub(crate) fn read(&mut self, mut bytes: &mut [u8], to: &mut Assembler) -> Result<(), StreamFault> {
        if matches!(self.state, State::PlainDialled) {
            if let Some(misfit) = rejection(bytes.first()) {
                return Err(StreamFault::Refused(misfit));
            }
            self.state = State::Plain;
        }
        while !bytes.is_empty() {
            bytes = match &self.state {
                State::Plain | State::PlainDialled => {
                    to.extend(bytes);
                    return Ok(());
                }
                // A real member sends nothing before our greeting.
                State::Dialled(..) => return Err(StreamFault::Forged),
                State::Accepted(..) => self.read_greeting(bytes, to)?,
                State::Greeted(..) => self.read_response(bytes)?,
                State::Sealed(_) => self.open_record(bytes, to)?,
            };
        }
        Ok(())
    }

    /// Reads the greeting, and returns what comes after it.
    fn read_greeting<'a>(
        &mut self,
        bytes: &'a mut [u8],
        to: &mut Assembler,
    ) -> Result<&'a mut [u8], StreamFault> {
        let State::Accepted(keys, ours) = &self.state else { return Ok(bytes) };
        if self.incoming.is_empty() && bytes.first() != Some(&LEAD_SEALED) {
            if !keys.accepts_insecure() {
                return Err(StreamFault::OtherKey(Protection::Insecure));
            }
            self.state = State::Plain;
            return Ok(bytes);
        }
        let rest = keep(&mut self.incoming, GREETING_BYTES, bytes);
        let Some(greeting) = self.incoming.first_chunk::<GREETING_BYTES>() else { return Ok(rest) };
        let [_, purpose, a, b, theirs @ ..] = *greeting;
        let fingerprint = Fingerprint(u16::from_be_bytes([a, b]));
        let Some(key) = keys.find(fingerprint) else {
            return Err(StreamFault::OtherKey(Protection::Key(fingerprint)));
        };
        self.outgoing.push(LEAD_SEALED);
        self.outgoing.extend_from_slice(ours);
        let (back, out) = directions(key, purpose, &theirs, ours);
        self.state = State::Sealed(Box::new(Channel { fingerprint, out, back }));
        self.incoming = Vec::new();
        // Pass the purpose on as the first byte, where the caller finds it on a plain connection.
        to.extend(&[purpose]);
        Ok(rest)
    }

    /// Reads the answer to the greeting, and returns what comes after it.
    fn read_response<'a>(&mut self, bytes: &'a mut [u8]) -> Result<&'a mut [u8], StreamFault> {
        let State::Greeted(key, purpose, ours) = &self.state else { return Ok(bytes) };
        let rest = keep(&mut self.incoming, RESPONSE_BYTES, bytes);
        match self.incoming.first() {
            Some(&LEAD_SEALED) | None => {}
            first => return Err(rejection(first).map_or(StreamFault::Forged, StreamFault::Refused)),
        }
        let Some([_, theirs @ ..]) = self.incoming.first_chunk::<RESPONSE_BYTES>() else { return Ok(rest) };
        let (out, back) = directions(key, *purpose, ours, theirs);
        self.state = State::Sealed(Box::new(Channel { fingerprint: key.fingerprint(), out, back }));
        self.incoming = Vec::new();
        Ok(rest)
    }

    /// Opens the next record, or keeps what is there of it, and returns what comes after that.
    fn open_record<'a>(
        &mut self,
        bytes: &'a mut [u8],
        to: &mut Assembler,
    ) -> Result<&'a mut [u8], StreamFault> {
        let State::Sealed(channel) = &mut self.state else { return Ok(bytes) };
        // Decrypt a complete record in place. Collect a partial one in `incoming`, length first.
        if self.incoming.is_empty()
            && let Some(length) = record_length(bytes)?
            && length <= bytes.len()
        {
            let (record, rest) = bytes.split_at_mut(length);
            channel.back.open(record, to)?;
            return Ok(rest);
        }
        let wanted = record_length(&self.incoming)?.unwrap_or(LENGTH_BYTES);
        let rest = keep(&mut self.incoming, wanted, bytes);
        if record_length(&self.incoming)? == Some(self.incoming.len()) {
            channel.back.open(&mut self.incoming, to)?;
            // An idle connection keeps no memory.
            self.incoming = Vec::new();
        }
        Ok(rest)
    }

    /// Encrypts and writes a prefix of `bytes`, and returns that prefix's length.
    pub(crate) fn write(&mut self, bytes: &[IoSlice<'_>], mut to: impl Write) -> io::Result<usize> {
        if let State::Plain | State::PlainDialled = self.state {
            return to.write_vectored(bytes);
        }
        self.send(&mut to)?;
        let taken = self.seal(bytes);
        match self.send(&mut to) {
            _ if taken == 0 => Err(io::ErrorKind::WouldBlock.into()),
            // `WouldBlock` is no failure here: the bytes are buffered for the next flush.
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Writes the buffered output, and frees the buffer.
    pub(crate) fn flush(&mut self, to: impl Write) -> io::Result<()> {
        self.send(to)?;
        self.outgoing = Vec::new();
        Ok(())
    }

    fn send(&mut self, mut to: impl Write) -> io::Result<()> {
        while !self.outgoing.is_empty() {
            match to.write(&self.outgoing) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => drop(self.outgoing.drain(..written)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Encrypts enough for one write, and returns the number of bytes consumed. That is 0 while the
    /// handshake waits for the peer.
    fn seal(&mut self, bytes: &[IoSlice<'_>]) -> usize {
        match &mut self.state {
            State::Dialled(keys, random) => {
                // The caller's first byte is the purpose. The greeting consumes only that byte.
                let purpose = bytes.iter().find_map(|part| part.first());
                let (Some(key), Some(purpose)) = (keys.first(), purpose) else { return 0 };
                self.outgoing.extend_from_slice(&[LEAD_SEALED, *purpose]);
                self.outgoing.extend_from_slice(&key.fingerprint().0.to_be_bytes());
                self.outgoing.extend_from_slice(random);
                self.state = State::Greeted(key.clone(), *purpose, *random);
                1
            }
            State::Sealed(channel) => {
                let plain: usize = bytes.iter().map(|part| part.len()).sum();
                let taken = plain.min(RECORDS_PER_WRITE * RECORD_BYTES);
                self.outgoing.reserve_exact(taken + RECORDS_PER_WRITE * EXTRA_BYTES);
                for start in (0..taken).step_by(RECORD_BYTES) {
                    channel.out.seal(bytes, start, &mut self.outgoing);
                }
                taken
            }
            State::Plain | State::PlainDialled | State::Accepted(..) | State::Greeted(..) => 0,
        }
    }
}

/// Moves bytes to the end of `kept` until it has `length`, and returns the others.
fn keep<'a>(kept: &mut Vec<u8>, length: usize, bytes: &'a mut [u8]) -> &'a mut [u8] {
    let missing = length.saturating_sub(kept.len()).min(bytes.len());
    let (part, rest) = bytes.split_at_mut(missing);
    kept.extend_from_slice(part);
    rest
}

/// Returns the size of the record at the start of `bytes`, including its length prefix.
fn record_length(bytes: &[u8]) -> Result<Option<usize>, StreamFault> {
    let Some(length) = bytes.first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes(*length));
    if !(TAG_BYTES + 1..=RECORD_BYTES_MAX + TAG_BYTES).contains(&length) {
        return Err(StreamFault::Forged);
    }
    Ok(Some(LENGTH_BYTES + length))
}

/// Derives the cipher states towards the acceptor and towards the dialler, in that order.
fn directions(key: &Key, purpose: u8, dialler: &Random, acceptor: &Random) -> (Direction, Direction) {
    let half = |towards: &[u8]| {
        let key = key.derive(&[b"gms stream", towards, &[purpose], dialler, acceptor]);
        Direction { key, count: 0 }
    };
    (half(b"in"), half(b"out"))
}

#[cfg(test)]
mod tests;
