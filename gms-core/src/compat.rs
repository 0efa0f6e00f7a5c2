//! Items that earlier releases exported and the crate no longer uses. They keep old programs
//! working, and each forwards to its replacement.

#![allow(deprecated, reason = "the old names refer to each other")]

pub mod input;
mod node;
pub mod output;

use std::time::Duration;

use crate::member::Member;
use crate::node::Node;
use crate::time::Timestamp;
use crate::view::View;

/// The old names at the crate's root.
pub(crate) mod root {
    /// Encodes and decodes the messages that members exchange.
    pub mod codec {
        pub use crate::message::codec::*;
    }

    /// Majority arithmetic for view changes and leases.
    pub mod quorum {
        pub use crate::seeds::quorum::*;
    }

    /// Index arithmetic for the ring in which members watch each other.
    pub mod ring {
        pub use crate::view::ring_order::*;
    }

    /// The reasons for a node's timers.
    pub mod timer {
        pub use crate::time::timer::*;
    }

    /// Moved to [`protocol::Command`](crate::protocol::Command).
    #[deprecated(note = "use `gms_core::protocol::Command`")]
    pub type Command = crate::io::Command;

    /// Moved to [`config::Config`](crate::config::Config).
    #[deprecated(note = "use `gms_core::config::Config`")]
    pub type Config = crate::config::Config;

    /// Moved to [`protocol::Input`](crate::protocol::Input).
    #[deprecated(note = "use `gms_core::protocol::Input`")]
    pub type Input = super::input::Input;

    /// Moved to [`protocol::Node`](crate::protocol::Node).
    #[deprecated(note = "use `gms_core::protocol::Node`")]
    pub type Node = crate::node::Node;

    /// Moved to [`protocol::Output`](crate::protocol::Output).
    #[deprecated(note = "use `gms_core::protocol::Output`")]
    pub type Output = super::output::Output;

    /// The old home of [`protocol::RejoinBackoff`](crate::protocol::RejoinBackoff).
    #[deprecated(note = "use `gms_core::protocol::RejoinBackoff`")]
    pub mod comeback {
        /// Renamed to [`RejoinBackoff`](crate::protocol::RejoinBackoff).
        pub type Comeback = crate::engine::rejoin::RejoinBackoff;
    }

    /// Renamed to [`protocol::reach`](crate::protocol::reach).
    #[deprecated(note = "use `gms_core::protocol::reach`")]
    pub mod hubs {
        pub use crate::view::reach::{predecessors, recipients, senders, spreads_views};
    }
}

impl View {
    /// Returns the oldest member.
    ///
    /// # Panics
    ///
    /// If the view is empty. An installed view never is.
    #[deprecated(note = "use the first of `View::members`, or `View::coordinator`")]
    pub fn lead_member(&self) -> &Member {
        &self.at(0).member
    }
}

impl Node {
    /// Returns the end of the lease, or [`Timestamp::ZERO`] without a lease.
    #[deprecated(note = "use `Node::lease`")]
    pub fn connected_until(&self) -> Timestamp {
        self.lease().map_or(Timestamp::ZERO, |lease| lease.until)
    }
}

impl crate::config::Timing {
    /// How long an idle coordinator collects changes before it proposes them: zero.
    #[deprecated(note = "the coordinator proposes at once, and batches what arrives during a round")]
    pub const fn batch_window(&self) -> Duration {
        Duration::ZERO
    }
}
