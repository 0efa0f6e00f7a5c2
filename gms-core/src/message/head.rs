//! What every message begins with: who speaks to whom, in what state, and what was last received.

use serde::{Deserialize, Serialize};

use crate::member::{ClusterTag, ShortId};
use crate::view::{DigestTag, ViewId};
use crate::wire::WireVersion;

/// Facts about the sender's state that every message tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Flags {
    /// Without two-way contact to a majority.
    pub isolated: bool,
    /// The sender's application is unhealthy.
    pub sick: bool,
    /// A coordinator that loses too much time to pauses.
    pub paused: bool,
    /// The sender has asked to leave.
    pub leaving: bool,
}

impl Flags {
    /// The names of those that are set, for traces.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let Self { isolated, sick, paused, leaving } = self;
        let all = [(isolated, "isolated"), (sick, "sick"), (paused, "paused"), (leaving, "leaving")];
        all.into_iter().filter_map(|(set, name)| set.then_some(name))
    }
}

/// The newest datagram received from the recipient, and how long ago.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Echo {
    /// The sequence number being echoed.
    pub number: u64,
    /// Time since it was read from the socket, in microseconds; the largest value stands for longer.
    pub age_us: u32,
}

/// What every message begins with. The default is the head of a process in no cluster: name only what differs from it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash)]
pub struct Head {
    /// The wire version of the message.
    pub wire: WireVersion,
    /// The sender's cluster; [`ClusterTag::NONE`] before it is in one.
    pub cluster: ClusterTag,
    /// The sender's incarnation.
    pub sender: ShortId,
    /// The incarnation meant, all zero where the sender does not know it.
    pub recipient: ShortId,
    /// The sender's installed view.
    pub view: ViewId,
    /// The change that it has accepted for that view.
    pub accepted: Option<DigestTag>,
    /// The sender's state.
    pub flags: Flags,
    /// Count of datagrams (on streams: of frames) to this recipient, from 1; 0 to strangers.
    pub number: u64,
    /// What the sender last received from this recipient.
    pub echo: Option<Echo>,
}
