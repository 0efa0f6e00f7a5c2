//! Notes: the extensible family of messages between members.
//!
//! The released enums of datagrams and frames can't gain variants. Notes can, without a new wire
//! version, because receivers ignore unknown ones. They carry snapshots, application requests,
//! reports about roles (jobs and locks), and fragments of messages when streams are blocked.

use super::Header;
use crate::model::roles::secret::StoppedTurn;

/// A message between two members of one view. The failure detector does not count it as a sign of
/// life, and its header has no sequence number or ack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Note {
    /// The header: sender, recipient and the sender's state.
    pub header: Header,
    /// The message's type and payload.
    pub body: NoteBody,
}

/// Bodies of notes.
#[derive(Clone, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[non_exhaustive]
pub enum NoteBody {
    /// One voter's request for another's snapshot. The response is `Snapshot`.
    #[strum(serialize = "AskMemo")]
    AskSnapshot,
    /// What a voter remembers of the cluster before a restart: an encoded snapshot of its timing,
    /// fencing token and job schedules.
    #[strum(serialize = "Memo")]
    Snapshot(Vec<u8>),
    /// A request from the sender's application. The response is `Answer`.
    Ask {
        /// The request's id, which the response repeats.
        id: u64,
        /// The request's payload.
        bytes: Vec<u8>,
    },
    /// A response from the sender's application.
    Answer {
        /// The request's id.
        id: u64,
        /// The response's payload.
        bytes: Vec<u8>,
    },
    /// An unacknowledged fragment of an encoded frame or note, sent as a datagram.
    Piece {
        /// The message's id. Later messages have larger ids.
        id: u64,
        /// The index of this piece, from 0.
        index: u8,
        /// How many pieces the message has.
        count: u8,
        /// Its part of the message.
        bytes: Vec<u8>,
    },
    /// A fragment of a message that is too long for pieces. `SegmentAck` acknowledges it.
    Segment {
        /// The message's id. Later messages have larger ids.
        id: u64,
        /// The index of this segment, from 0.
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
    /// The recipient's datagrams reach the sender only when they are tunnelled through a stream.
    NoDatagrams,
    /// The sender owns this role, and has asked for an update to it that the cluster has failed to
    /// commit. The sender reports that to the voters.
    Stuck(String),
    /// Programs that held roles through a member have stopped working in these turns (terms of
    /// ownership). It goes to voters and owners, so that the roles can move without a timeout.
    Stopped(Vec<StoppedTurn>),
    /// The members that the sender, a voter, does not hear. It goes in a datagram.
    Quiet(QuietList),
    /// The encoded state of a job in the sender's former cluster, for the coordinator to copy.
    Schedule(String),
    /// A note of a later build. It is ignored.
    Unknown {
        /// The tag that identifies the note's type.
        tag: u8,
        /// What follows the tag.
        bytes: Vec<u8>,
    },
}

/// A voter's list of quiet members.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct QuietList {
    /// Grows with each round of lists that the voter sends.
    pub(crate) round: u64,
    /// The size of the voter's view, and the number of the view that admitted its youngest member.
    /// Two views of a cluster that agree in both have the same members.
    pub(crate) roster: (u64, u64),
    /// A bit for each place in that view, the lowest first. Zeros at the end are left out.
    pub(crate) bits: Vec<u8>,
}

impl NoteBody {
    /// Whether the note goes in a datagram instead of on a stream.
    pub(crate) const fn goes_in_datagram(&self) -> bool {
        matches!(self, Self::Piece { .. } | Self::Segment { .. } | Self::SegmentAck { .. } | Self::Quiet(_))
    }

    /// Returns the message's name in traces.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}
