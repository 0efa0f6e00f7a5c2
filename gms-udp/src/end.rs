//! The reasons why a TCP connection closes, and the result that each gives a waiting caller.
//!
//! The caller may be sending a frame (a message), probing a peer's liveness, or watching an idle
//! connection for a crash. The failure detector treats the result `Refused` as evidence that the
//! process is gone. So only `ECONNREFUSED` during the connect gives that result. A local error
//! never does. Nor does `End::Refused`, which means that a live peer rejected our key or transport.

use std::io;

use bytes::Bytes;
use gms_core::transport::{DropReason, Misfit, ProbeReply, SendFailure, WatchEnd};
use gms_net::accounts::Refusal;

use crate::crypto::stream::StreamFault;
use crate::fault::Fault;
use crate::frames::BadLength;
use crate::keys::Protection;

/// Why a connection is over.
#[derive(Debug)]
pub(crate) enum End {
    /// The peer closed it.
    Eof,
    /// A socket call failed.
    Failed(io::Error),
    /// The socket connected to itself.
    ToItself,
    /// The peer violated the protocol.
    Malformed,
    /// The peer's key is unknown or missing, and we must notify it.
    OtherKey(Protection),
    /// One side rejected the other for a configuration mismatch: another key, transport or user.
    Refused(Misfit),
    /// A deadline or the idle timeout expired.
    TimedOut,
    /// It was evicted because this limit was reached.
    Displaced(DropReason),
    /// It served its purpose.
    Finished,
    /// The peer announced a graceful close.
    Goodbye,
    /// A probe got this response.
    Answered(Bytes),
}

impl From<BadLength> for End {
    fn from(_: BadLength) -> Self {
        Self::Malformed
    }
}

impl From<Refusal> for End {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::OtherUser => Self::Refused(Misfit::User),
            // The listener has usually just closed, which resets the connection a moment later.
            Refusal::Unknown => Self::Failed(io::ErrorKind::ConnectionReset.into()),
        }
    }
}

impl From<StreamFault> for End {
    fn from(fault: StreamFault) -> Self {
        match fault {
            StreamFault::Refused(misfit) => Self::Refused(misfit),
            StreamFault::OtherKey(theirs) => Self::OtherKey(theirs),
            StreamFault::Forged => Self::Malformed,
        }
    }
}

impl End {
    /// Returns the drop counter to increment for an incoming connection, if any. `is_awaited` means
    /// that the peer still owed us data. Otherwise a timeout is just an idle close.
    pub(crate) fn drop_reason(&self, is_awaited: bool) -> Option<DropReason> {
        match self {
            Self::Displaced(reason) => Some(*reason),
            Self::Malformed => Some(DropReason::Malformed),
            Self::OtherKey(_) => Some(DropReason::OtherKey),
            Self::TimedOut if is_awaited => Some(DropReason::TooSlow),
            _ => None,
        }
    }

    /// Returns the result of a probe. `connecting` means that the connection was never established.
    //= docs/protocol.md#fd-21
    pub(crate) fn probe_reply(self, connecting: bool) -> ProbeReply {
        match self {
            Self::Answered(answer) => ProbeReply::Answer(answer),
            // A process listens there, but we can't verify that it is the probed member.
            Self::Malformed | Self::Refused(_) | Self::OtherKey(_) => ProbeReply::Garbage,
            Self::TimedOut => ProbeReply::TimedOut,
            Self::Eof => ProbeReply::Reset,
            Self::ToItself | Self::Displaced(_) | Self::Finished | Self::Goodbye => ProbeReply::LocalFault,
            Self::Failed(error) => match Fault::of(&error) {
                Fault::Refused if connecting => ProbeReply::Refused,
                Fault::Refused | Fault::Broken => ProbeReply::Reset,
                Fault::TimedOut => ProbeReply::TimedOut,
                Fault::Unreachable => ProbeReply::Unreachable,
                Fault::Local => ProbeReply::LocalFault,
            },
        }
    }

    /// Returns the result of a watch.
    //= docs/protocol.md#fd-29
    pub(crate) fn watch_end(&self, connecting: bool) -> WatchEnd {
        match self {
            Self::Goodbye => WatchEnd::Goodbye,
            Self::Failed(error) if connecting && Fault::of(error) == Fault::Refused => WatchEnd::Refused,
            Self::ToItself
            | Self::Displaced(_)
            | Self::Finished
            | Self::TimedOut
            | Self::Refused(_)
            | Self::OtherKey(_) => WatchEnd::Failed,
            _ if connecting => WatchEnd::Failed,
            Self::Eof | Self::Failed(_) | Self::Malformed | Self::Answered(_) => WatchEnd::Broken,
        }
    }

    /// Returns the error for a frame that was not sent.
    pub(crate) fn send_failure(&self, connecting: bool) -> SendFailure {
        match self {
            Self::TimedOut => SendFailure::TimedOut,
            Self::ToItself => SendFailure::Local,
            Self::Refused(misfit) => SendFailure::Misfit(*misfit),
            Self::OtherKey(_) => SendFailure::Misfit(Misfit::Key),
            Self::Eof
            | Self::Malformed
            | Self::Displaced(_)
            | Self::Finished
            | Self::Goodbye
            | Self::Answered(_) => SendFailure::Broken,
            Self::Failed(error) => match Fault::of(error) {
                Fault::Refused if connecting => SendFailure::Refused,
                Fault::Refused | Fault::Broken => SendFailure::Broken,
                Fault::TimedOut => SendFailure::TimedOut,
                Fault::Unreachable => SendFailure::Unreachable,
                Fault::Local => SendFailure::Local,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    //= docs/protocol.md#fd-21
    #[test]
    fn a_refusal_counts_only_while_connecting() {
        let refused = || End::Failed(io::ErrorKind::ConnectionRefused.into());
        assert_eq!(refused().probe_reply(true), ProbeReply::Refused);
        assert_eq!(refused().probe_reply(false), ProbeReply::Reset);
        assert_eq!(refused().send_failure(true), SendFailure::Refused);
        assert_eq!(refused().send_failure(false), SendFailure::Broken);
    }

    //= docs/protocol.md#fd-29
    #[test]
    fn a_watch_breaks_only_once_it_stood_and_is_refused_only_before() {
        let failed = |kind: io::ErrorKind| End::Failed(kind.into());
        let refused = io::ErrorKind::ConnectionRefused;
        assert_eq!(failed(refused).watch_end(true), WatchEnd::Refused);
        assert_eq!(failed(io::ErrorKind::ConnectionReset).watch_end(true), WatchEnd::Failed);
        assert_eq!(failed(io::ErrorKind::ConnectionReset).watch_end(false), WatchEnd::Broken);
        assert_eq!(End::Eof.watch_end(false), WatchEnd::Broken);
        assert_eq!(End::Malformed.watch_end(false), WatchEnd::Broken);
        assert_eq!(End::Goodbye.watch_end(false), WatchEnd::Goodbye);
        assert_eq!(End::TimedOut.watch_end(true), WatchEnd::Failed);
        assert_eq!(End::ToItself.watch_end(true), WatchEnd::Failed);
    }

    #[test]
    fn a_connection_to_itself_says_nothing_about_the_peer() {
        assert_eq!(End::ToItself.probe_reply(true), ProbeReply::LocalFault);
        assert_eq!(End::ToItself.send_failure(true), SendFailure::Local);
    }
}
