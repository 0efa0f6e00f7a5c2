//! The protocol without I/O ("sans-IO"): for event loops of your own, simulators and tests.
//!
//! [`Node`] is a state machine. It has no sockets, threads, clock or randomness: you tell it what
//! arrived and what time it is, and it tells you what to send and when to call again.
//! [`Gms`](crate::Gms) drives one for you, so most programs need nothing from this module.
//! `docs/guide/extending.md` in the repository shows how to drive one yourself.
//!
//! ```text
//!    datagrams, frames,    ┌──────────┐   datagrams, frames,
//!    answered checks ─────▶│          │─────▶ checks to make
//!    the time ────────────▶│   Node   │─────▶ when to call again, and why
//!    commands ────────────▶│          │─────▶ events
//!                          └──────────┘
//! ```

#[doc(inline)]
pub use crate::compat::input::{Command, Input};
#[doc(inline)]
pub use crate::compat::output::Output;
pub use crate::engine::rejoin::RejoinBackoff;
pub use crate::membership::past::Past;
pub use crate::model::proof::{NoProof, WatchReport};
#[doc(inline)]
pub use crate::node::Node;
#[doc(inline)]
pub use crate::time::timer::WakeReason;

/// Encodes and decodes messages.
pub mod codec {
    #[doc(inline)]
    pub use crate::message::codec::*;
}

/// What goes into a [`Node`].
pub mod input {
    #[doc(inline)]
    pub use crate::compat::input::*;
}

/// The protocol's messages, with their senders and responses.
pub mod message {
    #[doc(inline)]
    pub use crate::message::*;
}

/// What comes out of a [`Node`].
pub mod output {
    #[doc(inline)]
    pub use crate::compat::output::*;
}

/// How votes are counted.
pub mod quorum {
    #[doc(inline)]
    pub use crate::seeds::quorum::*;
}

/// Which members receive each member's heartbeats.
pub mod reach {
    pub use crate::view::reach::*;
}

/// The ring in which each member watches its successor.
pub mod ring {
    #[doc(inline)]
    pub use crate::view::ring_order::*;
}
