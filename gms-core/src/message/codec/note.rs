//! Encodes and decodes the body of a note, an auxiliary message between members.
//!
//! Notes carry, for example, snapshots of the job schedules and fragments of large messages (pieces
//! and segments). [`NoteBody`] describes each kind.
//!
//! A body is a one-byte tag, the varints that this tag requires, and opaque bytes up to the end. An
//! unknown tag decodes to `Unknown`, which members ignore. So a new kind of note needs no new wire
//! version.

use super::header::{Reader, write_number};
use crate::message::{NoteBody, QuietList};
use crate::model::roles::secret::{StoppedTurn, TurnSecret};
use crate::model::token::Token;
use crate::wire::decode::DecodeError;

const ASK_SNAPSHOT: u8 = 0;
const SNAPSHOT: u8 = 1;
const ASK: u8 = 2;
const ANSWER: u8 = 3;
const PIECE: u8 = 16;
const NO_DATAGRAMS: u8 = 17;
const STUCK: u8 = 18;
const SEGMENT: u8 = 19;
const SEGMENT_ACK: u8 = 20;
const QUIET: u8 = 21;
const SCHEDULE: u8 = 22;
const STOPPED: u8 = 32;

pub(super) fn write(out: &mut Vec<u8>, body: &NoteBody) {
    let (tag, numbers, bytes): (u8, &[u64], &[u8]) = match body {
        NoteBody::AskSnapshot => (ASK_SNAPSHOT, &[], &[]),
        NoteBody::Snapshot(bytes) => (SNAPSHOT, &[], bytes),
        NoteBody::Ask { id, bytes } => (ASK, &[*id], bytes),
        NoteBody::Answer { id, bytes } => (ANSWER, &[*id], bytes),
        NoteBody::Piece { id, index, count, bytes } => {
            (PIECE, &[*id, (*index).into(), (*count).into()], bytes)
        }
        NoteBody::Segment { id, index, count, bytes } => {
            (SEGMENT, &[*id, (*index).into(), (*count).into()], bytes)
        }
        NoteBody::SegmentAck { id, index } => (SEGMENT_ACK, &[*id, (*index).into()], &[]),
        NoteBody::NoDatagrams => (NO_DATAGRAMS, &[], &[]),
        NoteBody::Stuck(role) => (STUCK, &[], role.as_bytes()),
        NoteBody::Schedule(row) => (SCHEDULE, &[], row.as_bytes()),
        NoteBody::Stopped(turns) => (STOPPED, &[], &stopped_bytes(turns)),
        NoteBody::Quiet(QuietList { round, roster, bits }) => (QUIET, &[*round, roster.0, roster.1], bits),
        NoteBody::Unknown { tag, bytes } => (*tag, &[], bytes),
    };
    out.push(tag);
    for number in numbers {
        write_number(out, *number);
    }
    out.extend_from_slice(bytes);
}

//= docs/protocol.md#wr-12
pub(super) fn read(mut reader: Reader<'_>) -> Result<NoteBody, DecodeError> {
    let [tag] = reader.array()?;
    Ok(match tag {
        ASK_SNAPSHOT if reader.rest().is_empty() => NoteBody::AskSnapshot,
        SNAPSHOT => NoteBody::Snapshot(reader.rest().to_vec()),
        ASK => NoteBody::Ask { id: reader.number()?, bytes: reader.rest().to_vec() },
        ANSWER => NoteBody::Answer { id: reader.number()?, bytes: reader.rest().to_vec() },
        PIECE => {
            let (id, index, count) = (reader.number()?, small(reader.number()?)?, small(reader.number()?)?);
            NoteBody::Piece { id, index, count, bytes: reader.rest().to_vec() }
        }
        SEGMENT => {
            let (id, index, count) = (reader.number()?, small(reader.number()?)?, small(reader.number()?)?);
            NoteBody::Segment { id, index, count, bytes: reader.rest().to_vec() }
        }
        SEGMENT_ACK => {
            let (id, index) = (reader.number()?, small(reader.number()?)?);
            if !reader.rest().is_empty() {
                return Err(DecodeError::Trailing(reader.rest().len()));
            }
            NoteBody::SegmentAck { id, index }
        }
        NO_DATAGRAMS if reader.rest().is_empty() => NoteBody::NoDatagrams,
        STUCK => NoteBody::Stuck(text(reader.rest())?),
        SCHEDULE => NoteBody::Schedule(text(reader.rest())?),
        QUIET => {
            let (round, roster) = (reader.number()?, (reader.number()?, reader.number()?));
            NoteBody::Quiet(QuietList { round, roster, bits: reader.rest().to_vec() })
        }
        STOPPED => NoteBody::Stopped(read_stopped(reader.rest()).ok_or(DecodeError::Malformed)?),
        _ => NoteBody::Unknown { tag, bytes: reader.rest().to_vec() },
    })
}

/// Encodes the turns in which a client program has stopped working. A turn is one term of owning a
/// role, such as a job or lock.
///
/// Each is written as its fencing token, a secret that proves that the client held the turn, and
/// the NUL-terminated role name.
fn stopped_bytes(turns: &[StoppedTurn]) -> Vec<u8> {
    let bytes =
        |it: &StoppedTurn| [&it.token.0.to_be_bytes()[..], &it.secret.0, it.role.as_bytes(), &[0]].concat();
    turns.iter().flat_map(bytes).collect()
}

fn read_stopped(mut unread: &[u8]) -> Option<Vec<StoppedTurn>> {
    let mut turns = Vec::new();
    while !unread.is_empty() {
        let (token, rest) = unread.split_first_chunk()?;
        let (secret, rest) = rest.split_first_chunk()?;
        let end = rest.iter().position(|byte| *byte == 0)?;
        let role = str::from_utf8(&rest[..end]).ok()?;
        turns.push(StoppedTurn::new(role, Token(u64::from_be_bytes(*token)), TurnSecret(*secret)));
        unread = &rest[end + 1..];
    }
    Some(turns)
}

fn text(bytes: &[u8]) -> Result<String, DecodeError> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|_| DecodeError::Malformed)
}

/// Narrows an integer, and rejects one that is out of range.
fn small<T: TryFrom<u64>>(number: u64) -> Result<T, DecodeError> {
    T::try_from(number).map_err(|_| DecodeError::Malformed)
}

#[cfg(test)]
mod tests {
    use crate::message::codec::{DecodeError, decode_datagram, decode_frame, decode_message};
    use crate::testing::*;

    #[test]
    fn stopped_turns_have_their_golden_bytes() {
        let turn = super::StoppedTurn::new("a", Token(258), super::TurnSecret([9; 16]));
        let (turns, mut bytes) = (vec![turn; 2], Vec::new());
        super::write(&mut bytes, &NoteBody::Stopped(turns.clone()));
        let one = [&[0, 0, 0, 0, 0, 0, 1, 2][..], &[9; 16], &[b'a', 0]].concat();
        assert_eq!(bytes, [&[32][..], &one, &one].concat());
        assert_eq!(super::read_stopped(&bytes[1..]), Some(turns));
        assert!((1..one.len()).all(|cut| super::read_stopped(&one[..cut]).is_none()));
    }

    #[test]
    //= docs/protocol.md#wr-12
    fn every_kind_of_note_has_its_golden_bytes() {
        let golden: [(NoteBody, &[u8]); 10] = [
            (NoteBody::AskSnapshot, &[0]),
            (NoteBody::Snapshot(vec![7, 8]), &[1, 7, 8]),
            (NoteBody::Ask { id: 300, bytes: vec![7] }, &[2, 251, 44, 1, 7]),
            (NoteBody::Answer { id: 5, bytes: Vec::new() }, &[3, 5]),
            (NoteBody::Piece { id: 5, index: 1, count: 2, bytes: vec![7] }, &[16, 5, 1, 2, 7]),
            (NoteBody::NoDatagrams, &[17]),
            (NoteBody::Stuck("a".into()), &[18, b'a']),
            (NoteBody::Schedule("a".into()), &[22, b'a']),
            (
                NoteBody::Quiet(QuietList { round: 5, roster: (40, 3), bits: vec![0, 4] }),
                &[21, 5, 40, 3, 0, 4],
            ),
            (NoteBody::Unknown { tag: 200, bytes: vec![7] }, &[200, 7]),
        ];
        for (body, golden) in golden {
            let note = Note { header: Header { wire: WireVersion(4), ..Header::default() }, body };
            let mut bytes = encoded_note(&note);
            assert_eq!(bytes, [&[4, 0x80], &[0; 26][..], golden].concat());
            assert_eq!(decode_message(&bytes), Ok(Message::Note(note)));
            assert!(decode_datagram(&bytes).is_err() && decode_frame(&bytes).is_err());
            bytes[0] = WireVersion::COMMON.0;
            assert_eq!(decode_message(&bytes), Err(DecodeError::Malformed));
        }
    }
}
