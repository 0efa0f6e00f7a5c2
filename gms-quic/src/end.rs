//! The reasons why a QUIC connection closes, and the result that each gives a waiting caller.
//!
//! The caller may be sending a message, running a *check* (a liveness probe), or *watching* the
//! peer's long-lived connection for a crash. Application close codes keep a graceful shutdown or a
//! replaced connection from looking like a crash.

use gms_core::transport::{ProbeReply, SendFailure, WatchEnd};
use quinn::ConnectionError;

use crate::close_code::CloseCode;
use crate::report;

/// How a link, a long-lived connection, ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LinkEnd {
    /// The peer shut down gracefully.
    Goodbye,
    /// Another connection replaces it.
    Replaced,
    /// It ended for any other reason, possibly a crash.
    Broken,
}

impl LinkEnd {
    pub(crate) fn of(error: &ConnectionError) -> Self {
        match CloseCode::of(error) {
            Some(CloseCode::Goodbye) => Self::Goodbye,
            Some(CloseCode::Replaced) => Self::Replaced,
            // We closed it ourselves, which says nothing about the peer's health.
            _ if *error == ConnectionError::LocallyClosed => Self::Replaced,
            _ => Self::Broken,
        }
    }

    /// Returns the result of a watch, or `None` if the watch continues on the next connection.
    //= docs/protocol.md#fd-29
    pub(crate) const fn watch_end(self) -> Option<WatchEnd> {
        match self {
            Self::Goodbye => Some(WatchEnd::Goodbye),
            Self::Broken => Some(WatchEnd::Broken),
            Self::Replaced => None,
        }
    }
}

/// Returns the send error for a failed connection attempt.
pub(crate) fn dial_failure(error: &ConnectionError) -> SendFailure {
    // A `Misfit` is a configuration mismatch: another transport, cluster name or CA, for example.
    if let Some(mismatch) = report::mismatch(error) {
        return SendFailure::Misfit(mismatch.misfit);
    }
    match error {
        ConnectionError::TimedOut => SendFailure::TimedOut,
        ConnectionError::LocallyClosed => SendFailure::NotQueued,
        _ => SendFailure::Broken,
    }
}

/// Returns the result of a check whose connection failed. That is never `Refused`, which is
/// evidence of a crash and can only come from a socket error.
//= docs/protocol.md#fd-21
pub(crate) fn probe_reply(error: &ConnectionError) -> ProbeReply {
    match error {
        ConnectionError::TimedOut => ProbeReply::TimedOut,
        // A process listens there, but it is not a member of this cluster.
        _ if CloseCode::of(error) == Some(CloseCode::OtherUser) => ProbeReply::Garbage,
        ConnectionError::VersionMismatch | ConnectionError::TransportError(_) => ProbeReply::Garbage,
        ConnectionError::LocallyClosed | ConnectionError::CidsExhausted => ProbeReply::LocalFault,
        ConnectionError::ConnectionClosed(_)
        | ConnectionError::ApplicationClosed(_)
        | ConnectionError::Reset => ProbeReply::Reset,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quinn::ApplicationClose;

    use super::*;

    fn closed(code: CloseCode) -> ConnectionError {
        ConnectionError::ApplicationClosed(ApplicationClose { error_code: code.code(), reason: Bytes::new() })
    }

    //= docs/protocol.md#fd-29
    #[test]
    fn only_a_goodbye_is_one_and_only_a_replaced_connection_goes_on() {
        let end = |error: &ConnectionError| LinkEnd::of(error).watch_end();
        assert_eq!(end(&closed(CloseCode::Goodbye)), Some(WatchEnd::Goodbye));
        assert_eq!(end(&closed(CloseCode::Replaced)), None);
        assert_eq!(end(&closed(CloseCode::Cut)), Some(WatchEnd::Broken));
        assert_eq!(end(&ConnectionError::Reset), Some(WatchEnd::Broken));
        assert_eq!(end(&ConnectionError::TimedOut), Some(WatchEnd::Broken));
    }

    //= docs/protocol.md#fd-21
    #[test]
    fn no_end_of_a_connection_is_a_refusal() {
        for error in [
            closed(CloseCode::Cut),
            ConnectionError::Reset,
            ConnectionError::TimedOut,
            ConnectionError::VersionMismatch,
            ConnectionError::LocallyClosed,
        ] {
            assert_ne!(probe_reply(&error), ProbeReply::Refused, "{error:?}");
        }
    }
}
