//! Splits a stream message into pieces that fit datagrams, and reassembles them.
//!
//! Members use this when streams between them are blocked. Pieces are not acked, because the
//! protocol retries whole requests. A receiver keeps only each sender's newest partial message.

use crate::message::codec;
use crate::message::{Message, NoteBody};
use crate::time::Timestamp;

/// Maximum number of pieces of one message.
const PIECES_MAX: u8 = 16;
/// The payload that fits a datagram after the longest header and the piece's own fields.
const PIECE_BYTES: usize = 1140;
/// The longest message that pieces carry.
pub(crate) const MESSAGE_BYTES_MAX: usize = PIECES_MAX as usize * PIECE_BYTES;

/// The pieces of the message `id`, or none if it needs too many.
//= docs/protocol.md#wr-13
pub(crate) fn cut(id: u64, message: &[u8]) -> impl Iterator<Item = NoteBody> {
    let chunks = message.chunks(PIECE_BYTES);
    let count = u8::try_from(chunks.len()).ok().filter(|count| *count <= PIECES_MAX).unwrap_or(0);
    (0..count).zip(chunks).map(move |(index, bytes)| NoteBody::Piece {
        id,
        index,
        count,
        bytes: bytes.to_vec(),
    })
}

/// The pieces received so far of one member's newest message.
#[derive(Debug)]
pub(super) struct Assembly {
    pub(super) started_at: Timestamp,
    id: u64,
    pieces: Vec<Option<Vec<u8>>>,
}

/// Returns the message that `piece` completes. A piece of a newer message discards older pieces.
pub(super) fn add(slot: &mut Option<Assembly>, now: Timestamp, piece: NoteBody) -> Option<Message> {
    let NoteBody::Piece { id, index, count, bytes } = piece else { return None };
    if index >= count || count > PIECES_MAX || bytes.len() > PIECE_BYTES {
        return None;
    }
    if count == 1 {
        return codec::decode_message(&bytes).ok();
    }
    slot.take_if(|older| older.id < id);
    let assembly =
        slot.get_or_insert_with(|| Assembly { started_at: now, id, pieces: vec![None; count.into()] });
    if assembly.id != id || assembly.pieces.len() != usize::from(count) {
        return None;
    }
    assembly.pieces[usize::from(index)] = Some(bytes);
    let whole = slot.take_if(|assembly| assembly.pieces.iter().all(Option::is_some))?;
    codec::decode_message(&whole.pieces.into_iter().flatten().flatten().collect::<Vec<u8>>()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    fn note(body: NoteBody) -> Note {
        let (view, accepted) = (ViewId(u64::MAX), Some(DigestTag([1; 8])));
        Note { header: Header { wire: WireVersion(4), view, accepted, ..Header::default() }, body }
    }

    #[test]
    //= docs/protocol.md#wr-13
    fn sixteen_pieces_fit_datagrams_and_may_come_in_any_order() {
        let largest = note(NoteBody::Snapshot((0..=255).cycle().take(16 * PIECE_BYTES - 45).collect()));
        let mut pieces: Vec<_> = cut(u64::MAX, &encoded_note(&largest)).collect();
        assert_eq!((pieces.len(), cut(1, &[0; 16 * PIECE_BYTES + 1]).count()), (16, 0));
        assert!(pieces.iter().all(|piece| encoded_note(&note(piece.clone())).len() <= DATAGRAM_BYTES_MAX));
        pieces.push(pieces[5].clone());
        let mut slot = None;
        let whole: Vec<_> =
            pieces.into_iter().rev().filter_map(|it| add(&mut slot, Timestamp::ZERO, it)).collect();
        assert!(whole == [Message::Note(largest)] && slot.is_none());
    }

    #[test]
    fn only_the_newest_message_is_put_together() {
        let message = note(NoteBody::Snapshot(vec![1; PIECE_BYTES]));
        let [old, new] = [1, 2].map(|id| cut(id, &encoded_note(&message)).collect::<Vec<_>>());
        let bad = |index, count, size| NoteBody::Piece { id: 2, index, count, bytes: vec![0; size] };
        let mut slot = None;
        let wrong = [bad(2, 2, 1), bad(2, 3, 1), bad(0, 0, 1), bad(0, 17, 1), bad(0, 2, PIECE_BYTES + 1)];
        for piece in [&old[0], &new[0], &old[1]].into_iter().chain(&wrong) {
            assert_eq!(add(&mut slot, Timestamp::ZERO, piece.clone()), None);
        }
        assert_eq!(add(&mut slot, Timestamp::ZERO, new[1].clone()), Some(Message::Note(message)));
    }
}
