//! Detects the death of a local client, so that its jobs and locks can move without waiting for a timeout.
//!
//! The client opens a *proof*: a connection to the Unix socket, which its children may inherit. It counts as
//! dead once every holder has closed that connection, and its pidfd shows that the process has ended.

mod identity;

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use gms_core::engine::roles::CLAIMS_MAX;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::UnixStream;
use tokio::sync::watch;

use super::open_files_max;
use super::registry::Registry;
use crate::peer::Peer;
use crate::problem::Problem;

/// A dying process closes its files first. One that outlives its connection by this much has dropped its proof.
const EXIT_TAKES: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Proofs(Registry<Death>);

/// Tells when one client is provably dead.
#[derive(Clone)]
pub(crate) struct Death(watch::Receiver<bool>);

impl Proofs {
    /// Watches the client on this connection, and returns the proof's id.
    #[expect(
        deprecated,
        reason = "AsyncFd is sound for an OwnedFd, and the successor of this call is unsafe"
    )]
    pub(crate) fn open(&self, peer: Option<Arc<Peer>>, body: &[u8]) -> Result<String, Problem> {
        let refuse = |why: String| {
            let detail = format!("{why}: claim without a proof");
            Problem::invalid(detail).with_code("no_pidfd")
        };
        let peer = peer.ok_or_else(|| refuse("a proof needs the member's Unix socket".into()))?;
        let pidfd = AsyncFd::with_interest(identity::pidfd(&peer, body).map_err(refuse)?, Interest::READABLE)
            .map_err(|error| refuse(format!("the member can't watch the client's pidfd ({error})")))?;
        // Each proof holds two files, so proofs take at most a quarter of the limit.
        let max = CLAIMS_MAX.min(open_files_max() / 8);
        if self.0.len() >= max {
            let detail = format!("this member watches at most {max} clients: claim without a proof");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, detail).with_code("too_many_proofs"));
        }
        let (verdict, death) = watch::channel(false);
        let entry = self.0.insert(Death(death))?;
        let id = entry.id.clone();
        tokio::spawn(async move {
            verdict.send_replace(dies(&peer.socket, &pidfd).await);
            drop(entry);
        });
        Ok(id)
    }

    pub(crate) fn find(&self, id: &str) -> Result<Death, Problem> {
        self.0.find(id).ok_or_else(|| {
            let detail = "this member does not know the proof: send a new one, and keep its connection open";
            Problem::new(StatusCode::GONE, detail).with_code("unknown_proof")
        })
    }
}

impl Death {
    /// Waits for the proof. Returns `None` if there will be none.
    pub(super) async fn proved(mut self) -> Option<()> {
        self.0.wait_for(|is_dead| *is_dead).await.ok().map(drop)
    }
}

/// Waits until the client closes or misuses the connection. Returns whether it is dead.
//= docs/protocol.md#cl-4
async fn dies(socket: &UnixStream, pidfd: &AsyncFd<OwnedFd>) -> bool {
    let mut is_suspended = false;
    loop {
        let mut byte = [0];
        let _ = socket.async_io(Interest::READABLE, || Ok(rustix::io::read(socket, &mut byte)?)).await;
        match &byte {
            // With `-`, the client says that some of its work may outlive the connection. `+` takes that back.
            b"-" | b"+" => is_suspended = &byte == b"-",
            // The stream has ended or failed, which leaves the byte 0, or the client has sent an unknown byte.
            _ if is_suspended => return false,
            _ => break,
        }
    }
    let has_ended = matches!(tokio::time::timeout(EXIT_TAKES, pidfd.readable()).await, Ok(Ok(_)));
    // A half-close also reads as the end of the stream, while a child may still hold the connection.
    let mut polled = [PollFd::new(socket, PollFlags::empty())];
    has_ended
        && poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0].revents().contains(PollFlags::HUP)
}
