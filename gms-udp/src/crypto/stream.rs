//! Sealed connections: what goes over one looks the same to its two ends as without a key.
//!
//! ```text
//! dialler  S, purpose, fingerprint, 16 random bytes ─▶  who accepted
//!          ◀─ S, 16 random bytes                        or R: another key is needed
//!          records, each: length (2 bytes), sealed bytes, tag
//! ```
//!
//! Each direction has a key that follows from the cluster key, the purpose and both random values. So a connection that was recorded
//! proves nothing on another one.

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
/// All that somebody hears who has another key, or none. No plain connection is answered so.
pub(crate) const REFUSAL: u8 = b'R';
const RANDOM_BYTES: usize = 16;
const GREETING_BYTES: usize = 1 + 1 + 2 + RANDOM_BYTES;
const ANSWER_BYTES: usize = 1 + RANDOM_BYTES;
const _: () = assert!(ANSWER_BYTES <= GREETING_BYTES, "no answer is longer than what it answers");
/// Bytes of the length before each record.
const LENGTH_BYTES: usize = 2;
/// Bytes that a record adds.
const EXTRA_BYTES: usize = LENGTH_BYTES + TAG_BYTES;
/// Most plain bytes in a record that is read. A stranger can make this side keep as many.
const RECORD_BYTES_MAX: usize = 32 << 10;
/// Most plain bytes in a record that is written. Two records just fill a read of the other end, so few arrive in parts.
const RECORD_BYTES: usize = READ_BYTES / 2 - EXTRA_BYTES;
const _: () = assert!(RECORD_BYTES <= RECORD_BYTES_MAX, "the other end takes what is written");
/// Records written at a time. With one, frames take a tenth more time. With more than two, they are no faster.
const RECORDS_PER_WRITE: usize = 2;

/// Drawn anew by each end of each connection.
pub(crate) type Random = [u8; RANDOM_BYTES];

/// Why a connection can't go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StreamFault {
    /// The other end demands another key, or another transport.
    Refused(Misfit),
    /// The other end uses a key that this one does not have, or none. It is to be told with [`REFUSAL`].
    OtherKey(Protection),
    /// It is damaged or forged.
    Forged,
}

/// What the first byte of an answer says, if it is a refusal.
fn refusal(first: Option<&u8>) -> Option<Misfit> {
    match *first? {
        REFUSAL => Some(Misfit::Key),
        LEAD_QUIC => Some(Misfit::Transport),
        _ => None,
    }
}

/// One direction.
#[derive(Debug)]
struct Half {
    key: LessSafeKey,
    /// Records so far.
    count: u64,
}

impl Half {
    /// Appends the next record, with as much as fits of what follows the first `skip` bytes.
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

    /// Opens the next record, which is whole.
    fn open(&mut self, record: &mut [u8], to: &mut Assembler) -> Result<(), StreamFault> {
        let sealed = &mut record[LENGTH_BYTES..];
        let opened = self.key.open_in_place(nonce(self.count), Aad::empty(), sealed);
        to.extend(opened.map_err(|_| StreamFault::Forged)?);
        self.count += 1;
        Ok(())
    }
}

/// Both directions, and what the cluster key is called.
#[derive(Debug)]
struct Channel {
    fingerprint: Fingerprint,
    out: Half,
    back: Half,
}

#[derive(Debug)]
enum State {
    /// Everything passes as it is.
    Plain,
    /// The same; nothing has come back yet.
    PlainDialled,
    /// The other end has not said yet what it wants.
    Accepted(SharedRing, Random),
    /// This end has not said yet what it wants.
    Dialled(SharedRing, Random),
    /// The answer is awaited.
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
    /// Ready for the kernel.
    outgoing: Vec<u8>,
}

impl StreamCrypto {
    /// For a connection that this side makes.
    pub(crate) fn dialled(keys: SharedRing, random: Random) -> Self {
        Self::new(if keys.first().is_some() { State::Dialled(keys, random) } else { State::PlainDialled })
    }

    /// For a connection that was accepted.
    pub(crate) fn accepted(keys: SharedRing, random: Random) -> Self {
        Self::new(State::Accepted(keys, random))
    }

    fn new(state: State) -> Self {
        Self { state, incoming: Vec::new(), outgoing: Vec::new() }
    }

    /// What protects it, once that is settled.
    pub(crate) fn protection(&self) -> Option<Protection> {
        match &self.state {
            State::Plain | State::PlainDialled => Some(Protection::Insecure),
            State::Greeted(key, ..) => Some(Protection::Key(key.fingerprint())),
            State::Sealed(channel) => Some(Protection::Key(channel.fingerprint)),
            State::Accepted(..) | State::Dialled(..) => None,
        }
    }

    /// Whether the other end has proved the key. A greeting alone does not, because anybody can copy one.
    pub(crate) fn is_authentic(&self) -> bool {
        matches!(&self.state, State::Sealed(channel) if channel.back.count > 0)
    }

    /// Bytes that were read and wait for the rest of their record.
    pub(crate) fn pending(&self) -> usize {
        self.incoming.len()
    }

    /// Whether the other end has not answered this one's greeting yet.
    pub(crate) fn is_awaiting_answer(&self) -> bool {
        matches!(self.state, State::Greeted(..))
    }

    /// Takes what was read, and gives out what the other end wrote. Records are opened where they stand.
    //= docs/protocol.md#wr-3
    pub(crate) fn read(&mut self, mut bytes: &mut [u8], to: &mut Assembler) -> Result<(), StreamFault> {
        if matches!(self.state, State::PlainDialled) {
            if let Some(misfit) = refusal(bytes.first()) {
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
                // No member speaks before it is greeted.
                State::Dialled(..) => return Err(StreamFault::Forged),
                State::Accepted(..) => self.read_greeting(bytes, to)?,
                State::Greeted(..) => self.read_answer(bytes)?,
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
        let (back, out) = halves(key, purpose, &theirs, ours);
        self.state = State::Sealed(Box::new(Channel { fingerprint, out, back }));
        self.incoming = Vec::new();
        // A plain connection begins with its purpose, too.
        to.extend(&[purpose]);
        Ok(rest)
    }

    /// Reads the answer to the greeting, and returns what comes after it.
    fn read_answer<'a>(&mut self, bytes: &'a mut [u8]) -> Result<&'a mut [u8], StreamFault> {
        let State::Greeted(key, purpose, ours) = &self.state else { return Ok(bytes) };
        let rest = keep(&mut self.incoming, ANSWER_BYTES, bytes);
        match self.incoming.first() {
            Some(&LEAD_SEALED) | None => {}
            first => return Err(refusal(first).map_or(StreamFault::Forged, StreamFault::Refused)),
        }
        let Some([_, theirs @ ..]) = self.incoming.first_chunk::<ANSWER_BYTES>() else { return Ok(rest) };
        let (out, back) = halves(key, *purpose, ours, theirs);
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

    /// Takes plain bytes as far as there is room, and hands them to the kernel sealed.
    pub(crate) fn write(&mut self, bytes: &[IoSlice<'_>], mut to: impl Write) -> io::Result<usize> {
        if let State::Plain | State::PlainDialled = self.state {
            return to.write_vectored(bytes);
        }
        self.send(&mut to)?;
        let taken = self.seal(bytes);
        match self.send(&mut to) {
            _ if taken == 0 => Err(io::ErrorKind::WouldBlock.into()),
            // The bytes are taken, and go out with the next flush.
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Hands to the kernel what waits for it, and gives the memory back.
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

    /// Seals as much as is written at a time; nothing while the answer is awaited.
    fn seal(&mut self, bytes: &[IoSlice<'_>]) -> usize {
        match &mut self.state {
            State::Dialled(keys, random) => {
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

/// Bytes of the record that begins here, with those of its length.
fn record_length(bytes: &[u8]) -> Result<Option<usize>, StreamFault> {
    let Some(length) = bytes.first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes(*length));
    if !(TAG_BYTES + 1..=RECORD_BYTES_MAX + TAG_BYTES).contains(&length) {
        return Err(StreamFault::Forged);
    }
    Ok(Some(LENGTH_BYTES + length))
}

/// The two directions: towards who accepted, and towards who dialled.
fn halves(key: &Key, purpose: u8, dialler: &Random, acceptor: &Random) -> (Half, Half) {
    let half = |towards: &[u8]| {
        let key = key.derive(&[b"gms stream", towards, &[purpose], dialler, acceptor]);
        Half { key, count: 0 }
    };
    (half(b"in"), half(b"out"))
}

#[cfg(test)]
mod tests;
