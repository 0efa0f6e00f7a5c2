//! Encodes and decodes the messages that members exchange.
//!
//! A *datagram* is a small message that may be lost, such as a heartbeat. A *frame* is a message
//! for a reliable stream, such as a new membership view. Each has a header (`message/codec/header.rs`) and a
//! body in bincode's standard configuration, whose first byte is the message's kind. A *note* is an
//! auxiliary message with an extensible body. A *check* is a direct liveness probe, and has only a
//! version byte for a header.
//!
//! Input is untrusted, so decoding must never panic or allocate without bound. Each message also
//! has exactly one encoding. bincode leaves some of that to its users. So this module rejects
//! trailing bytes and overlong integers, always sets a limit, and grows lists only as their
//! elements arrive (`wire/decode.rs`).

mod header;
mod note;
#[cfg(test)]
pub(crate) mod tests;

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use bincode::enc::write::Writer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use strum::EnumCount as _;

use crate::message::{
    AccusationId, Answers, CheckAnswer, CheckRequest, DATAGRAM_BYTES_MAX, Datagram, DatagramBody,
    FRAME_BYTES_MAX, Frame, FrameBody, Message, Note, RequestId,
};
use crate::wire::WireVersion;
use crate::wire::decode::decode;
use header::{Family, Reader};

pub use crate::wire::decode::DecodeError;

/// Maximum size of a check request or response, in bytes.
pub const CHECK_BYTES_MAX: usize = 64;
/// Maximum size of a `Coordinator` response, which tells a joiner where the cluster is. The largest
/// one lists nine voters with long names, IPv6 addresses and full-width integers.
pub const COORDINATOR_BYTES_MAX: usize = 1128;

/// The kind byte of [`DatagramBody::Heartbeat`], which is read and written by hand.
const HEARTBEAT_KIND: u8 = 0;
/// The ratio of bincode's decoding limit to the size of the largest message.
///
/// bincode counts ("claims") 8 bytes against its limit for a `u64` that may take one byte on the
/// wire. The limit must therefore be 8 times the message's size, or valid messages could fail.
const CLAIM_FACTOR: usize = 8;

type BincodeConfig<const LIMIT: usize> = Configuration<LittleEndian, Varint, Limit<LIMIT>>;

/// Why a message can't be encoded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The message would be larger than its channel carries.
    #[error("{name} is larger than {limit} bytes: send less in one message")]
    TooLarge {
        /// The message's name.
        name: &'static str,
        /// The channel's largest message.
        limit: usize,
    },
}

/// Appends an encoded datagram to `out`. Does not allocate if `out` has room.
///
/// # Errors
///
/// [`EncodeError::TooLarge`]; `out` is as before.
pub fn encode_datagram(datagram: &Datagram, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = out.len();
    header::write(out, &datagram.header, Family::Datagram);
    if let DatagramBody::Heartbeat { answers } = datagram.body {
        write_heartbeat(out, answers);
        return Ok(());
    }
    append(&datagram.body, out, start, DATAGRAM_BYTES_MAX, datagram.body.name())
}

/// Decodes a datagram. Does not allocate for a heartbeat.
///
/// # Errors
///
/// Fails if `bytes` is not a valid datagram.
//= docs/protocol.md#wr-2
pub fn decode_datagram(bytes: &[u8]) -> Result<Datagram, DecodeError> {
    if bytes.len() > DATAGRAM_BYTES_MAX {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    let mut reader = Reader::new(bytes);
    let header = header::read(&mut reader, Family::Datagram)?;
    let body = match known_kind(&reader, DatagramBody::COUNT)? {
        HEARTBEAT_KIND => DatagramBody::Heartbeat { answers: read_heartbeat(&mut reader)? },
        _ => decode_rest::<_, { DATAGRAM_BYTES_MAX * CLAIM_FACTOR }>(reader.rest())?,
    };
    Ok(Datagram { header, body })
}

/// Appends a frame's bytes, without a length, to `out`.
///
/// # Errors
///
/// [`EncodeError::TooLarge`]; `out` is as before.
pub fn encode_frame(frame: &Frame, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = out.len();
    header::write(out, &frame.header, Family::Frame);
    append(&frame.body, out, start, FRAME_BYTES_MAX, frame.body.name())
}

/// Decodes a frame, given without its length prefix.
///
/// # Errors
///
/// Fails if `bytes` is not a valid frame.
//= docs/protocol.md#wr-2
pub fn decode_frame(bytes: &[u8]) -> Result<Frame, DecodeError> {
    if bytes.len() > FRAME_BYTES_MAX {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    let mut reader = Reader::new(bytes);
    let header = header::read(&mut reader, Family::Frame)?;
    known_kind(&reader, FrameBody::COUNT)?;
    let body: FrameBody = decode_rest::<_, { FRAME_BYTES_MAX * CLAIM_FACTOR }>(reader.rest())?;
    Ok(Frame { header, body })
}

/// Appends a note's bytes, without a length, to `out`.
///
/// # Errors
///
/// [`EncodeError::TooLarge`]; `out` is as before.
pub fn encode_note(note: &Note, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = out.len();
    header::write(out, &note.header, Family::Note);
    note::write(out, &note.body);
    if out.len() - start > FRAME_BYTES_MAX {
        out.truncate(start);
        return Err(EncodeError::TooLarge { name: note.body.name(), limit: FRAME_BYTES_MAX });
    }
    Ok(())
}

fn decode_note(bytes: &[u8]) -> Result<Note, DecodeError> {
    if bytes.len() > FRAME_BYTES_MAX {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    let mut reader = Reader::new(bytes);
    let header = header::read(&mut reader, Family::Note)?;
    Ok(Note { header, body: note::read(reader)? })
}

/// Decodes a datagram, frame or note, depending on the header's flags.
///
/// # Errors
///
/// Fails if `bytes` is not a valid message.
pub fn decode_message(bytes: &[u8]) -> Result<Message, DecodeError> {
    match header::family(bytes) {
        Family::Datagram => decode_datagram(bytes).map(Message::Datagram),
        Family::Frame => decode_frame(bytes).map(Message::Frame),
        Family::Note => decode_note(bytes).map(Message::Note),
    }
}

/// Encodes a check request.
pub fn encode_check_request(request: &CheckRequest) -> Vec<u8> {
    encode_check(request)
}

/// Decodes a check request.
///
/// # Errors
///
/// Fails if `bytes` is not a valid request.
pub fn decode_check_request(bytes: &[u8]) -> Result<CheckRequest, DecodeError> {
    decode_check(bytes)
}

/// Encodes a check response, which is never longer than a request.
pub fn encode_check_answer(answer: &CheckAnswer) -> Vec<u8> {
    encode_check(answer)
}

/// Decodes a check response.
///
/// # Errors
///
/// Fails if `bytes` is not a valid response.
pub fn decode_check_answer(bytes: &[u8]) -> Result<CheckAnswer, DecodeError> {
    decode_check(bytes)
}

fn encode_check<T: Serialize>(message: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(CHECK_BYTES_MAX);
    // Every release understands `COMMON`, so a check works whatever version the cluster uses.
    out.push(WireVersion::COMMON.0);
    append(message, &mut out, 0, CHECK_BYTES_MAX, "check").expect("a check's fields have bounded sizes");
    out
}

fn decode_check<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> Result<T, DecodeError> {
    if bytes.len() > CHECK_BYTES_MAX {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    let mut reader = Reader::new(bytes);
    let [version] = reader.array()?;
    if version != WireVersion::COMMON.0 {
        return Err(DecodeError::UnknownVersion(version));
    }
    decode_rest::<_, { CHECK_BYTES_MAX * CLAIM_FACTOR }>(reader.rest())
}

/// Peeks at the kind byte, and fails unless it is below `kinds`.
fn known_kind(reader: &Reader<'_>, kinds: usize) -> Result<u8, DecodeError> {
    match reader.rest().first() {
        None => Err(DecodeError::Truncated),
        Some(kind) if usize::from(*kind) < kinds => Ok(*kind),
        Some(kind) => Err(DecodeError::UnknownKind(*kind)),
    }
}

/// Writes a heartbeat's body: the id of the request or accusation that it answers, if any.
fn write_heartbeat(out: &mut Vec<u8>, answers: Answers) {
    let (variant, id) = match answers {
        Answers::Nothing => (0, None),
        Answers::Request(RequestId(id)) => (1, Some(id)),
        Answers::Accusation(AccusationId(id)) => (2, Some(id)),
    };
    out.extend_from_slice(&[HEARTBEAT_KIND, variant]);
    if let Some(id) = id {
        header::write_number(out, id);
    }
}

fn read_heartbeat(reader: &mut Reader<'_>) -> Result<Answers, DecodeError> {
    let [_kind, variant] = reader.array()?;
    let answers = match variant {
        0 => Answers::Nothing,
        1 => Answers::Request(RequestId(reader.number()?)),
        2 => Answers::Accusation(AccusationId(reader.number()?)),
        _ => return Err(DecodeError::Malformed),
    };
    match reader.rest().len() {
        0 => Ok(answers),
        more => Err(DecodeError::Trailing(more)),
    }
}

/// Appends `message`. If `out[start..]` would exceed `limit`, truncates `out` to `start` and fails.
fn append<T: Serialize>(
    message: &T,
    out: &mut Vec<u8>,
    start: usize,
    limit: usize,
    name: &'static str,
) -> Result<(), EncodeError> {
    let writer = Appender { out, end: start + limit };
    let config: BincodeConfig<FRAME_BYTES_MAX> = bincode::config::standard().with_limit::<FRAME_BYTES_MAX>();
    if bincode::serde::encode_into_writer(message, writer, config).is_err() {
        out.truncate(start);
        return Err(EncodeError::TooLarge { name, limit });
    }
    Ok(())
}

/// Decodes all of `bytes`, and encodes the result again to verify that the input was canonical.
/// `LIMIT` is both bincode's limit and the memory budget for lists.
fn decode_rest<T: DeserializeOwned + Serialize, const LIMIT: usize>(bytes: &[u8]) -> Result<T, DecodeError> {
    let config: BincodeConfig<LIMIT> = bincode::config::standard().with_limit::<LIMIT>();
    let (message, consumed) = decode::<T, _>(bytes, config, LIMIT)?;
    if consumed != bytes.len() {
        return Err(DecodeError::Trailing(bytes.len() - consumed));
    }
    let mut matcher = Matcher { rest: bytes };
    match bincode::serde::encode_into_writer(&message, &mut matcher, config) {
        Ok(()) if matcher.rest.is_empty() => Ok(message),
        _ => Err(DecodeError::NotCanonical),
    }
}

/// Writes to the end of a buffer, up to a bound.
struct Appender<'a> {
    out: &'a mut Vec<u8>,
    end: usize,
}

impl Writer for Appender<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        if self.out.len() + bytes.len() > self.end {
            return Err(bincode::error::EncodeError::UnexpectedEnd);
        }
        match bytes {
            // serde writes an id byte by byte, and a call of `memcpy` for each is slow.
            [byte] => self.out.push(*byte),
            _ => self.out.extend_from_slice(bytes),
        }
        Ok(())
    }
}

/// A writer that compares its output with the input, to check for canonical encoding without a
/// second buffer.
struct Matcher<'a> {
    rest: &'a [u8],
}

impl Writer for Matcher<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        let rest = match (bytes, self.rest) {
            // As in `Appender`, single bytes are the common case.
            ([byte], [first, rest @ ..]) if byte == first => Some(rest),
            _ => self.rest.strip_prefix(bytes),
        };
        match rest {
            Some(rest) => {
                self.rest = rest;
                Ok(())
            }
            None => Err(bincode::error::EncodeError::Other("other bytes")),
        }
    }
}
