//! The body of a note: a tag of one byte, the tag's numbers, and opaque bytes up to the end.

use super::head::{Reader, write_number};
use crate::message::NoteBody;
use crate::wire::decode::DecodeError;

const ASK_MEMO: u8 = 0;
const MEMO: u8 = 1;
const ASK: u8 = 2;
const ANSWER: u8 = 3;

pub(super) fn write(out: &mut Vec<u8>, body: &NoteBody) {
    let (tag, numbers, bytes): (u8, &[u64], &[u8]) = match body {
        NoteBody::AskMemo => (ASK_MEMO, &[], &[]),
        NoteBody::Memo(bytes) => (MEMO, &[], bytes),
        NoteBody::Ask { id, bytes } => (ASK, &[*id], bytes),
        NoteBody::Answer { id, bytes } => (ANSWER, &[*id], bytes),
        NoteBody::Unknown { tag, bytes } => (*tag, &[], bytes),
    };
    out.push(tag);
    for number in numbers {
        write_number(out, *number);
    }
    out.extend_from_slice(bytes);
}

pub(super) fn read(mut reader: Reader<'_>) -> Result<NoteBody, DecodeError> {
    let [tag] = reader.array()?;
    Ok(match tag {
        ASK_MEMO if reader.rest().is_empty() => NoteBody::AskMemo,
        MEMO => NoteBody::Memo(reader.rest().to_vec()),
        ASK => NoteBody::Ask { id: reader.number()?, bytes: reader.rest().to_vec() },
        ANSWER => NoteBody::Answer { id: reader.number()?, bytes: reader.rest().to_vec() },
        _ => NoteBody::Unknown { tag, bytes: reader.rest().to_vec() },
    })
}
