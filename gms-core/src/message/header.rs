//! The header of every message: sender, recipient, the sender's state, and an ack.
//!
//! Acks prove two-way contact. A member keeps its lease only while a majority of the voters acks
//! its recent datagrams. The view number lets a recipient notice that it is behind.

use serde::{Deserialize, Serialize};

use crate::member::{ClusterTag, ShortId};
use crate::view::{DigestTag, ViewId};
use crate::wire::WireVersion;

/// The sender's state, as reported in every message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Flags {
    /// The sender has no two-way contact with a majority of the voters.
    pub isolated: bool,
    /// The sender's application is hung or unhealthy.
    pub sick: bool,
    /// The sender is a coordinator that loses too much time to process pauses.
    pub paused: bool,
    /// The sender has asked to leave.
    pub leaving: bool,
}

impl Flags {
    /// Returns the names of the flags that are set, for traces.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let Self { isolated, sick, paused, leaving } = self;
        let all = [(isolated, "isolated"), (sick, "sick"), (paused, "paused"), (leaving, "leaving")];
        all.into_iter().filter_map(|(set, name)| set.then_some(name))
    }
}

/// An ack of the newest datagram received from the recipient.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Ack {
    /// The acknowledged sequence number.
    pub number: u64,
    /// Microseconds since that datagram was read from the socket. Saturates at `u32::MAX`.
    pub age_us: u32,
}

/// A message header. The default is that of a process in no cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash)]
pub struct Header {
    /// The wire version of the message.
    pub wire: WireVersion,
    /// The sender's cluster; [`ClusterTag::NONE`] before it is in one.
    pub cluster: ClusterTag,
    /// The sender's incarnation.
    pub sender: ShortId,
    /// The recipient's incarnation, or all zeros if the sender does not know it.
    pub recipient: ShortId,
    /// The sender's installed view.
    pub view: ViewId,
    /// The digest of the next view, if the sender has accepted a Paxos proposal for it.
    pub accepted: Option<DigestTag>,
    /// The sender's state.
    pub flags: Flags,
    /// The sequence number per recipient, from 1, or 0 to a non-member. Datagrams and frames are
    /// counted separately.
    pub number: u64,
    /// The ack of the last datagram from this recipient.
    pub ack: Option<Ack>,
}
