//! The client's methods for taking jobs and locks. `docs/reference/clients.md` has the rules for their
//! callers.
//!
//! A *claim* is a standing request for a job, lock or shards. It gets *turns*, periods of exclusive
//! ownership, which last only while they are renewed. A *session* renews many claims together.

use std::os::fd::{AsFd as _, OwnedFd};
use std::time::Duration;

use hyper::header;
use tokio::net::UnixStream;

use super::platform::send_pidfd;
use super::{Client, Error, ErrorKind, endpoint, parse, read, successful};
use crate::routes::{self, JSON};
use crate::values::whole_millis;
use crate::{
    Claim, ClaimQuery, ClaimRequest, Entry, Proof, ReleaseRequest, Released, Renewal, RenewalRequest, Report,
    StoppedTurn, TurnId, TurnsRequest, Woken,
};

/// Like [`Client::open_claim`], and also a renewal that names the offers in its answer. Use it only with a proof.
pub async fn open_and_renew(client: &Client, request: ClaimRequest) -> Result<Claim, Error> {
    let mut route = routes::OPEN_CLAIM;
    route.spec.path = "/v1/claims?renew=true";
    client.call(route, "", request).await
}

impl Client {
    /// Opens a claim at the first address. [`split`](Self::split) gives you the others.
    ///
    /// This client and its clones send the claim's requests to the IP address that opened it. They
    /// look the name up again only if they can't connect there.
    pub async fn open_claim(&self, request: ClaimRequest) -> Result<Claim, Error> {
        self.call(routes::OPEN_CLAIM, "", request).await
    }

    /// Waits up to `wait` for a version of the claim above `after`. This renews nothing.
    pub async fn claim(&self, id: &str, after: u64, wait: Duration) -> Result<Claim, Error> {
        self.call(routes::CLAIM, id, ClaimQuery { after, wait_ms: Some(whole_millis(wait)) }).await
    }

    /// Keeps a claim alive, and asks for time in these turns. Count that time from before this call.
    pub async fn renew(&self, id: &str, turns: Vec<TurnId>) -> Result<Claim, Error> {
        self.call(routes::RENEW, id, TurnsRequest { turns }).await
    }

    /// Renews all claims of a session, and waits for news of any. Count the time from before this call.
    ///
    /// Begin a new session after any error, and if you cancel the call.
    pub async fn renew_all(&self, request: RenewalRequest) -> Result<Renewal, Error> {
        // The path has no name. This one only leads to the member that has the claims.
        let known = request.session.as_ref().or_else(|| request.claims.first().map(|claim| &claim.id));
        let name = known.cloned().unwrap_or_default();
        self.call(routes::RENEW_ALL, &name, request).await
    }

    /// Ends the wait of a session's renewal, or of its next one.
    pub async fn wake(&self, session: &str) -> Result<Woken, Error> {
        self.call(routes::WAKE, session, ()).await
    }

    /// Says how this candidate is doing. This renews nothing.
    pub async fn report(&self, id: &str, report: Report) -> Result<Claim, Error> {
        self.call(routes::REPORT, id, report).await
    }

    /// Sends an entry for the claim's schedule. A later version of the claim has the new progress.
    pub async fn propose(&self, id: &str, entry: Entry) -> Result<Claim, Error> {
        self.call(routes::PROPOSE, id, entry).await
    }

    /// Publishes a text with the running turns. This renews nothing.
    pub async fn publish(&self, id: &str, text: String) -> Result<Claim, Error> {
        self.call(routes::PUBLISH, id, crate::PublishRequest { text }).await
    }

    /// Says what this candidate runs, for operators to see. This renews nothing.
    pub async fn define(&self, id: &str, definition: crate::Definition) -> Result<Claim, Error> {
        self.call(routes::DEFINE, id, definition).await
    }

    /// Says that the work of these turns has stopped.
    pub async fn release(&self, id: &str, turns: Vec<TurnId>) -> Result<Released, Error> {
        self.call(routes::RELEASE, id, TurnsRequest { turns }).await
    }

    /// Says that the work of these turns has stopped, whichever member lent them. It asks the first address.
    pub async fn release_by_secret(&self, turns: Vec<StoppedTurn>) -> Result<Released, Error> {
        self.call(routes::RELEASE_BY_SECRET, "", ReleaseRequest { turns }).await
    }

    /// Says that all work of a claim has stopped, and ends the claim.
    pub async fn close_claim(&self, id: &str) -> Result<Released, Error> {
        self.call(routes::CLOSE_CLAIM, id, ()).await
    }

    /// Succeeds if a valid turn in `role` runs on the member or one of its clients.
    pub async fn active(&self, role: &str) -> Result<TurnId, Error> {
        self.call(routes::ACTIVE, role, ()).await
    }

    /// Asks the member at a `unix:` address to watch this process, and returns the watched connection.
    ///
    /// Every process that works for the proof's claims must hold that connection, and none may use
    /// it. Their turns pass on as soon as it is closed and this process has ended.
    pub async fn open_proof(&self) -> Result<(Proof, OwnedFd), Error> {
        self.in_time(async {
            let needs_socket = || ErrorKind::Invalid("a proof needs a unix: address".into());
            let path = self.endpoint.socket.as_ref().ok_or_else(needs_socket)?;
            let stream = UnixStream::connect(path).await.map_err(ErrorKind::Unreachable)?;
            let kept = send_pidfd(&stream).and_then(|()| stream.as_fd().try_clone_to_owned());
            let kept = kept.map_err(ErrorKind::Broken)?;
            let request = self.request(routes::OPEN_PROOF.spec.path).method("POST");
            let request = request.header(header::CONTENT_TYPE, JSON).body("".into());
            let (response, _) =
                endpoint::send(Box::new(stream), request.expect("all its parts are constants")).await?;
            Ok((parse(&read(successful(response).await?).await?)?, kept))
        })
        .await
    }
}
