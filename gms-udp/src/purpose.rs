//! The purposes of a TCP connection, and the first (lead) byte that announces each.
//!
//! A connection carries *frames* (length-prefixed messages), or one *check* (a liveness probe and
//! its response). Or it is a *watch*, which stays idle until the peer's kernel closes it after a
//! crash.

use gms_core::MemberId;
use gms_core::transport::{NoProof, ProbeReply, WatchReport};
use gms_net::watch::ResetOnDrop;
use tokio::sync::oneshot;

/// First byte of a connection that carries frames.
pub(crate) const LEAD_FRAMES: u8 = b'F';
/// First byte of a check.
pub(crate) const LEAD_CHECK: u8 = b'C';

/// First byte of a watch without a handshake. Its closing only hints at a crash.
pub(crate) const LEAD_WATCH: u8 = b'W';
/// First byte of a watch whose handshake identifies the peer, so that its closing can prove a
/// crash.
pub(crate) const LEAD_PROOF: u8 = b'P';
/// Sent on a watch before a graceful close.
pub(crate) const GOODBYE: u8 = b'G';

/// What a connection is for.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// Incoming, and the first byte has not arrived yet.
    Fresh,
    /// Carries frames both ways.
    Frames,
    /// An incoming check.
    Check(CheckStage),
    /// An outgoing check.
    Probe { id: u64, done: Option<oneshot::Sender<ProbeReply>> },
    /// An outgoing watch. `handshake` is cleared when the response arrives.
    Watch { id: u64, handshake: Option<Handshake>, done: Option<oneshot::Sender<WatchReport>> },
    /// An incoming watch whose handshake request is still incomplete.
    Greeting,
    /// An established incoming watch. The watcher takes a bare FIN as proof that we crashed, so the
    /// guard closes the connection with a reset when it is dropped.
    Watched { _guard: Option<ResetOnDrop> },
}

/// A watcher's handshake that waits for its response.
#[derive(Debug)]
pub(crate) struct Handshake {
    pub(crate) member: MemberId,
    pub(crate) done: oneshot::Sender<Result<(), NoProof>>,
}

impl Purpose {
    /// Returns the first byte of a connection with this purpose.
    pub(crate) const fn lead(&self) -> u8 {
        match self {
            Self::Frames => LEAD_FRAMES,
            Self::Watch { handshake: Some(_), .. } | Self::Greeting => LEAD_PROOF,
            Self::Watch { .. } | Self::Watched { .. } => LEAD_WATCH,
            Self::Fresh | Self::Check(_) | Self::Probe { .. } => LEAD_CHECK,
        }
    }
}

/// The progress of an incoming check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CheckStage {
    /// The request is still incomplete.
    Reading,
    /// The request was delivered to the protocol, which must respond.
    Asked,
    /// The response is being written.
    Answering,
}
