//! The protocol's messages, with their senders, channels and responses.
//!
//! A [`Datagram`] is best effort, and fits [`DATAGRAM_BYTES_MAX`]. Failure detection and discovery
//! use datagrams. Anything that can grow with the cluster travels on a stream, as a [`Frame`] of at
//! most [`FRAME_BYTES_MAX`]. Only `message/codec.rs` encodes and decodes them.

mod agreement;
mod change_request;
mod check;
pub(crate) mod codec;
mod datagram;
mod frame;
mod header;
mod ids;
mod note;
pub(crate) mod refusal;
mod v2;
mod zeros;

pub use agreement::{Ballot, Decided, Installation, Refusal, RemovalTarget, UnfinishedReason};
pub use change_request::ChangeRequest;
pub use check::{CheckAnswer, CheckRequest};
pub use datagram::{Answers, Asked, ClusterInfo, Datagram, DatagramBody, Membership, SuspectRequest};
pub use frame::{Frame, FrameBody};
pub use header::{Ack, Flags, Header};
pub use ids::{AccusationId, CheckId, RequestId};
pub use note::{Note, NoteBody, QuietList};
pub(crate) use refusal::JoinRefusal;
pub(crate) use v2::{MemberDatagram, MemberRequest};
pub use zeros::Zeros;

/// Largest datagram: fits any path without fragments.
//= docs/protocol.md#wr-1
pub const DATAGRAM_BYTES_MAX: usize = 1200;
/// Largest frame on a stream.
//= docs/protocol.md#wr-1
pub const FRAME_BYTES_MAX: usize = 4 << 20;
/// Most suspect requests that one datagram carries; the stream carries all.
pub const SUSPECT_REQUESTS_PER_DATAGRAM: usize = 16;

/// A message of any family.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// A datagram.
    Datagram(Datagram),
    /// A frame.
    Frame(Frame),
    /// A note.
    Note(Note),
}
