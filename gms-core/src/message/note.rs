//! The notes: what members of one view tell each other from wire version 3 on.
//!
//! The released enums of datagrams and frames can't gain variants. Notes can, without another wire version.

use super::Head;
use crate::model::secret::StoppedTurn;

/// A message between two members of one view. It is no contact, and its head has no number and no echo.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Note {
    /// The header: sender, recipient and the sender's state.
    pub head: Head,
    /// The message's type and payload.
    pub body: NoteBody,
}

/// Bodies of notes.
#[derive(Clone, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[non_exhaustive]
pub enum NoteBody {
    /// Holder to holder. Answered by `Memo`.
    AskMemo,
    /// What a seed remembers of an earlier cluster.
    Memo(Vec<u8>),
    /// A question of the sender's application. Answered by `Answer`.
    Ask {
        /// The question's id, which the answer repeats.
        id: u64,
        /// The question.
        bytes: Vec<u8>,
    },
    /// The answer of the sender's application.
    Answer {
        /// The question's id.
        id: u64,
        /// The answer.
        bytes: Vec<u8>,
    },
    /// Part of an encoded frame or note, in a datagram.
    Piece {
        /// Names the message. Later ones have larger ids.
        id: u64,
        /// The place of this piece, from 0.
        index: u8,
        /// How many pieces the message has.
        count: u8,
        /// Its part of the message.
        bytes: Vec<u8>,
    },
    /// Part of a message that is too long for pieces, in a datagram. Answered by `SegmentAck`.
    Segment {
        /// Names the message. Later ones have larger ids.
        id: u64,
        /// The place of this segment, from 0.
        index: u16,
        /// How many segments the message has.
        count: u16,
        /// Its part of the message.
        bytes: Vec<u8>,
    },
    /// A segment has arrived.
    SegmentAck {
        /// The id of its message.
        id: u64,
        /// The index of the acknowledged segment, from 0.
        index: u16,
    },
    /// The sender gets the recipient's datagrams only on streams.
    NoDatagrams,
    /// Owner to holders: no view takes the record that has news of this role.
    Stuck(String),
    /// Any member to holders and owners: clients say that these turns have stopped.
    Stopped(Vec<StoppedTurn>),
    /// A note of a later build. It is ignored.
    Unknown {
        /// The tag that identifies the note's type.
        tag: u8,
        /// What follows the tag.
        bytes: Vec<u8>,
    },
}

impl NoteBody {
    /// The message's name, as in the catalogue.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}
