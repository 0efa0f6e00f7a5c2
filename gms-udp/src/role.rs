//! What a connection is for, and the bytes that say so.

use gms_core::MemberId;
use gms_core::transport::{NoProof, ProbeReply, WatchReport};
use gms_net::watch::ResetOnDrop;
use tokio::sync::oneshot;

/// First byte of a connection that carries frames.
pub(crate) const LEAD_FRAMES: u8 = b'F';
/// First byte of a connection that asks one question.
pub(crate) const LEAD_CHECK: u8 = b'C';

/// First byte of a connection that is only held, so that its end tells of the other process's death.
pub(crate) const LEAD_WATCH: u8 = b'W';
/// The same with a handshake, so that its end can be proof.
pub(crate) const LEAD_PROOF: u8 = b'P';
/// What an orderly close says on it.
pub(crate) const GOODBYE: u8 = b'G';

/// What a connection is for.
#[derive(Debug)]
pub(crate) enum Role {
    /// Accepted, has not said what it wants.
    Fresh,
    /// Carries frames both ways.
    Frames,
    /// Accepted, a check.
    Check(CheckStage),
    /// Made by this side for one question.
    Probe { id: u64, done: Option<oneshot::Sender<ProbeReply>> },
    /// Made by this side, held until it ends. It has a `handshake` until the answer is there.
    Watch { id: u64, handshake: Option<Handshake>, done: Option<oneshot::Sender<WatchReport>> },
    /// Accepted, a watch connection whose question is not whole yet.
    Greeting,
    /// Accepted, held by the other side.
    Watched { _guard: Option<ResetOnDrop> },
}

/// A watcher's handshake that has no answer yet.
#[derive(Debug)]
pub(crate) struct Handshake {
    pub(crate) member: MemberId,
    pub(crate) done: oneshot::Sender<Result<(), NoProof>>,
}

impl Role {
    /// What a connection made for it begins with.
    pub(crate) const fn lead(&self) -> u8 {
        match self {
            Self::Frames => LEAD_FRAMES,
            Self::Watch { handshake: Some(_), .. } | Self::Greeting => LEAD_PROOF,
            Self::Watch { .. } | Self::Watched { .. } => LEAD_WATCH,
            Self::Fresh | Self::Check(_) | Self::Probe { .. } => LEAD_CHECK,
        }
    }
}

/// How far an incoming check has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CheckStage {
    /// The question is not whole yet.
    Reading,
    /// The reader has the question.
    Asked,
    /// The answer is being written.
    Answering,
}
