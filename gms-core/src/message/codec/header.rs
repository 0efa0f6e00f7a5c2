//! Encodes and decodes the header of every message. The code is hand-written for speed, because
//! every heartbeat passes through it. Sizes are in bytes, and brackets mark optional fields:
//!
//! ```text
//! version 1 | flags 1 | cluster 8 | sender 8 | recipient 8 | view n | [accepted 8] | number n | [ack number n, age n]
//! ```
//!
//! `n` is a varint as bincode writes it: one byte up to 250, else 251, 252 or 253 followed by 2, 4
//! or 8 little-endian bytes.
//!
//! `view` is the id of the sender's membership view, and `accepted` identifies a proposal that it
//! has accepted for the next one. `number` is a sequence number. The ack names a message from the
//! recipient, and how long ago that arrived.
//!
//! Flag bits 0 to 3 give the sender's state: isolated, sick, paused, leaving. Bits 4 and 5
//! announce `accepted` and the ack. Bit 6 marks a frame, and bit 7 a note (see [`Family`]).

use crate::member::{ClusterTag, ShortId};
use crate::message::codec::DecodeError;
use crate::message::{Ack, Flags, Header};
use crate::view::{DigestTag, ViewId};
use crate::wire::{WireVersion, WireVersions};

const ISOLATED: u8 = 1 << 0;
const SICK: u8 = 1 << 1;
const PAUSED: u8 = 1 << 2;
const LEAVING: u8 = 1 << 3;
const HAS_ACCEPTED: u8 = 1 << 4;
const HAS_ACK: u8 = 1 << 5;
const STREAM: u8 = 1 << 6;
const NOTE: u8 = 1 << 7;

/// An extra header byte, with which tests imitate a future wire version.
const NEXT_FIELD: u8 = 42;

/// Largest number of one byte.
const SINGLE_BYTE_MAX: u8 = 250;
const TWO_BYTES: u8 = 251;
const FOUR_BYTES: u8 = 252;
const EIGHT_BYTES: u8 = 253;

/// The class of a message: an unreliable datagram, a frame for a reliable stream, or a note (an
/// auxiliary message that receivers may ignore).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Family {
    Datagram,
    Frame,
    Note,
}

/// Peeks at the family in the header's flags. It leaves rejecting a truncated header to [`read`].
pub(super) fn family(bytes: &[u8]) -> Family {
    match bytes.get(1) {
        Some(bits) if bits & STREAM != 0 => Family::Frame,
        Some(bits) if bits & NOTE != 0 => Family::Note,
        _ => Family::Datagram,
    }
}

/// Appends a header.
pub(super) fn write(out: &mut Vec<u8>, header: &Header, family: Family) {
    let mut fixed = [0; 26];
    fixed[0] = header.wire.0;
    fixed[1] = flag_bits(header, family);
    fixed[2..10].copy_from_slice(&header.cluster.0);
    fixed[10..18].copy_from_slice(&header.sender.0);
    fixed[18..26].copy_from_slice(&header.recipient.0);
    out.extend_from_slice(&fixed);
    write_number(out, header.view.0);
    if let Some(DigestTag(tag)) = &header.accepted {
        out.extend_from_slice(tag);
    }
    write_number(out, header.number);
    if let Some(ack) = &header.ack {
        write_number(out, ack.number);
        write_number(out, u64::from(ack.age_us));
    }
    // A test can pose as a future release here.
    planted!(NextBuild => out.extend((header.wire > WireVersion(4)).then_some(NEXT_FIELD)));
}

/// Reads a header, and fails unless it belongs to `family`.
pub(super) fn read(reader: &mut Reader<'_>, family: Family) -> Result<Header, DecodeError> {
    let wire = reader.version()?;
    let [bits] = reader.array()?;
    if (bits & STREAM != 0) != (family == Family::Frame) {
        return Err(DecodeError::OtherChannel);
    }
    let is_note = family == Family::Note;
    if (bits & NOTE != 0) != is_note || is_note && wire == WireVersion::COMMON {
        return Err(DecodeError::Malformed);
    }
    let cluster = ClusterTag(reader.array()?);
    let sender = ShortId(reader.array()?);
    let recipient = ShortId(reader.array()?);
    let view = ViewId(reader.number()?);
    let accepted = if bits & HAS_ACCEPTED != 0 { Some(DigestTag(reader.array()?)) } else { None };
    let number = reader.number()?;
    let ack = if bits & HAS_ACK != 0 {
        let number = reader.number()?;
        let age_us = reader.number_of_32_bits()?;
        Some(Ack { number, age_us })
    } else {
        None
    };
    planted!(NextBuild => if wire > WireVersion(4) && reader.array()? != [NEXT_FIELD] { return Err(DecodeError::Malformed) });
    let flags = Flags {
        isolated: bits & ISOLATED != 0,
        sick: bits & SICK != 0,
        paused: bits & PAUSED != 0,
        leaving: bits & LEAVING != 0,
    };
    Ok(Header { wire, cluster, sender, recipient, view, accepted, flags, number, ack })
}

fn flag_bits(header: &Header, family: Family) -> u8 {
    let Flags { isolated, sick, paused, leaving } = header.flags;
    let bit = |set: bool, bit: u8| if set { bit } else { 0 };
    bit(isolated, ISOLATED)
        | bit(sick, SICK)
        | bit(paused, PAUSED)
        | bit(leaving, LEAVING)
        | bit(header.accepted.is_some(), HAS_ACCEPTED)
        | bit(header.ack.is_some(), HAS_ACK)
        | bit(family == Family::Frame, STREAM)
        | bit(family == Family::Note, NOTE)
}

/// Appends a number in its shortest form.
pub(super) fn write_number(out: &mut Vec<u8>, value: u64) {
    let mut form = [0; 9];
    let bytes = value.to_le_bytes();
    let used = if value <= u64::from(SINGLE_BYTE_MAX) {
        form[0] = bytes[0];
        1
    } else {
        form[1..].copy_from_slice(&bytes);
        let (tag, used) = if value <= u64::from(u16::MAX) {
            (TWO_BYTES, 3)
        } else if value <= u64::from(u32::MAX) {
            (FOUR_BYTES, 5)
        } else {
            (EIGHT_BYTES, 9)
        };
        form[0] = tag;
        used
    };
    out.extend_from_slice(&form[..used]);
}

/// A cursor that reads fields from a byte slice.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Returns the unread bytes.
    pub(super) const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    //= docs/protocol.md#wr-7
    pub(super) fn version(&mut self) -> Result<WireVersion, DecodeError> {
        let [version] = self.array()?;
        let wire = WireVersion(version);
        let is_known = wire == WireVersion::COMMON || WireVersions::of_this_build().contain(wire);
        if is_known { Ok(wire) } else { Err(DecodeError::UnknownVersion(version)) }
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (array, rest) = self.rest.split_first_chunk::<N>().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    /// Reads a varint that must fit into 32 bits.
    pub(super) fn number_of_32_bits(&mut self) -> Result<u32, DecodeError> {
        u32::try_from(self.number()?).map_err(|_| DecodeError::Malformed)
    }

    /// Reads a varint, and rejects any but its shortest encoding.
    pub(super) fn number(&mut self) -> Result<u64, DecodeError> {
        let [first] = self.array()?;
        let (value, smallest) = match first {
            0..=SINGLE_BYTE_MAX => return Ok(u64::from(first)),
            TWO_BYTES => (u64::from(u16::from_le_bytes(self.array()?)), u64::from(SINGLE_BYTE_MAX) + 1),
            FOUR_BYTES => (u64::from(u32::from_le_bytes(self.array()?)), u64::from(u16::MAX) + 1),
            EIGHT_BYTES => (u64::from_le_bytes(self.array()?), u64::from(u32::MAX) + 1),
            _ => return Err(DecodeError::Malformed),
        };
        if value < smallest { Err(DecodeError::NotCanonical) } else { Ok(value) }
    }
}
