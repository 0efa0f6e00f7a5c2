//! The codes that tell a peer why this member closes a QUIC connection.

use quinn::{ConnectionError, VarInt};

/// The application error code that is sent when closing a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CloseCode {
    /// This process is shutting down gracefully.
    Goodbye,
    /// Another connection between the same members replaces this one.
    Replaced,
    /// The check is complete or was cancelled.
    Finished,
    /// The connection was evicted, or the peer violated the protocol.
    Cut,
    /// This member has no certificates, and the peer's user is no operator.
    OtherUser,
}

impl CloseCode {
    pub(crate) const fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Self::Goodbye => 1,
            Self::Replaced => 2,
            Self::Finished => 3,
            Self::Cut => 4,
            Self::OtherUser => 5,
        })
    }

    pub(crate) fn of(error: &ConnectionError) -> Option<Self> {
        let ConnectionError::ApplicationClosed(close) = error else { return None };
        [Self::Goodbye, Self::Replaced, Self::Finished, Self::Cut, Self::OtherUser]
            .into_iter()
            .find(|known| known.code() == close.error_code)
    }
}
