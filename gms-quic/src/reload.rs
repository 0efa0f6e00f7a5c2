//! Reloads the certificate files, on request and when they change.
//!
//! A thread hashes the files every second. It reloads only when two polls in a row agree, so that
//! it does not load half-written files. If the new files are invalid, the old certificates stay in
//! use.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gms_core::transport::CertificateStatus;

use crate::dates;
use crate::files;
use crate::identity::Identity;
use crate::shared::{Shared, lock};
use crate::tls;
use crate::tls_error::TlsError;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The digest of each readable file. Modification times would miss a copy that preserves them.
pub(crate) type Contents = [Option<blake3::Hash>; 3];

/// Hashes the files. Call it before loading them, so that a change in between is noticed later.
pub(crate) fn contents(identity: &Identity) -> Contents {
    let Identity::Files(it) = identity else { return Contents::default() };
    [&it.cert, &it.key, &it.ca].map(|file| files::read(file).ok().map(|bytes| blake3::hash(&bytes)))
}

/// A handle to the certificates of a running transport, returned by
/// [`QuicTransport::certificates`](crate::QuicTransport::certificates).
#[derive(Clone, Debug)]
pub struct Certificates {
    shared: Arc<Shared>,
    identity: Identity,
    cluster: String,
    /// QUIC's idle timeout, which each reload needs to rebuild the configuration.
    idle: Duration,
    /// The digests of the files in use. Locked during a reload, so that older files never replace
    /// newer ones.
    loaded: Arc<Mutex<Contents>>,
    /// Why the last reload failed. It has its own lock, because status must not wait for a disk.
    refusal: Arc<Mutex<Option<String>>>,
}

impl Certificates {
    pub(crate) fn new(
        shared: Arc<Shared>,
        identity: Identity,
        cluster: String,
        idle: Duration,
        loaded: Contents,
    ) -> Self {
        Self {
            shared,
            identity,
            cluster,
            idle,
            loaded: Arc::new(Mutex::new(loaded)),
            refusal: Arc::default(),
        }
    }

    /// Rereads the certificate files now. The transport also does that by itself when they change.
    ///
    /// It closes the connections of peers whose CA it no longer trusts. If its own certificate has
    /// changed, it makes new connections so that peers see it, and keeps each old one until its
    /// successor works. It warns if the CA has changed.
    ///
    /// # Errors
    ///
    /// Fails if the files are unusable. The transport then keeps its old certificates.
    pub fn reload(&self) -> Result<(), TlsError> {
        let mut loaded = lock(&self.loaded);
        let found = contents(&self.identity);
        let before = self.shared.tls();
        let prepared = tls::prepare(&self.identity, &self.cluster, self.idle, before.credentials.as_ref());
        *lock(&self.refusal) = prepared.as_ref().err().map(TlsError::explain);
        let (tls, _) = prepared?;
        if let Some(trouble) = before.replaced_by(&tls) {
            tracing::warn!(target: "gms::quic", "{trouble}");
        }
        self.shared.replace_tls(tls);
        *loaded = found;
        Ok(())
    }

    pub(crate) fn status(&self) -> Option<CertificateStatus> {
        let mut status = self.shared.tls().trust.as_ref()?.status();
        let peers = self.shared.peers();
        for link in peers.links().filter(|link| peers.is_in_use(link)) {
            status.peers.extend(lock(&link.certificate).clone().map(|certificate| (link.peer, certificate)));
            status.refused_trials.extend(lock(&link.refusal).map(|why| (link.peer, why.to_owned())));
        }
        status.refusal = lock(&self.refusal).clone();
        Some(status)
    }

    /// Starts polling the files on a separate thread, so that a hung disk can't block the
    /// transport.
    pub(crate) fn follow_files(&self) -> io::Result<()> {
        if self.identity == Identity::SelfSigned {
            return Ok(());
        }
        let (running, ended) = mpsc::channel::<()>();
        // The runtime drops this task when the transport ends. That closes the channel, which stops
        // the polling thread.
        self.shared.runtime.spawn(async move {
            let _running = running;
            std::future::pending::<()>().await;
        });
        let this = self.clone();
        let follow = move || {
            let mut before = None;
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let found = contents(&this.identity);
                // A half-written CA file can be valid, and would lock members out. So wait until
                // the files stop changing.
                if before.replace(found) == Some(found) {
                    this.reload_unless_loaded(&found);
                }
            }
        };
        std::thread::Builder::new().name("gms-tls-files".into()).spawn(follow).map(drop)
    }

    fn reload_unless_loaded(&self, found: &Contents) {
        // Retry rejected files even if they are unchanged, because a certificate may have become
        // valid since.
        let refusal = lock(&self.refusal).clone();
        // A CA that was left out may have become valid too, if only because the clock was corrected.
        let has_new_ca = self.shared.tls().left_out.iter().any(|ca| ca.fault(dates::now()).is_none());
        if refusal.is_none() && !has_new_ca && *lock(&self.loaded) == *found {
            return;
        }
        match self.reload() {
            Ok(()) if has_new_ca => {
                tracing::info!(target: "gms::quic", "a CA has become valid, and is trusted")
            }
            Ok(()) => {
                tracing::info!(target: "gms::quic", "the certificate files have changed, and are in use")
            }
            Err(error) if refusal == Some(error.explain()) => {}
            Err(error) => {
                tracing::warn!(target: "gms::quic", "{}; the certificates in use stay", error.explain())
            }
        }
    }
}
