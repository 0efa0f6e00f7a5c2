//! What members say to each other, and whom they say it to.
//!
//! A program that drives the [`engine`](crate::engine) needs [`codec`] and [`message`]. The other modules
//! serve tools that judge a cluster from outside, such as the simulator.

/// Encodes and decodes messages.
pub mod codec {
    #[doc(inline)]
    pub use crate::message::codec::*;
}

/// The protocol's messages, with their senders and responses.
pub mod message {
    #[doc(inline)]
    pub use crate::message::*;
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
