//! Replaces the certificates of a running transport.

use std::sync::Arc;
use std::time::Duration;

use crate::identity::Identity;
use crate::shared::Shared;
use crate::tls;
use crate::tls_error::TlsError;

/// A handle to the certificates of a running transport, returned by
/// [`QuicTransport::certificates`](crate::QuicTransport::certificates).
#[derive(Clone, Debug)]
pub struct Certificates {
    pub(crate) shared: Arc<Shared>,
    pub(crate) identity: Identity,
    pub(crate) cluster: String,
    pub(crate) idle: Duration,
}

impl Certificates {
    /// Rereads the certificate files for new connections. Existing connections stay open.
    ///
    /// Logs a warning if the CA has changed.
    ///
    /// # Errors
    ///
    /// Fails if the files are unusable. The transport then keeps its old certificates.
    pub fn reload(&self) -> Result<(), TlsError> {
        let (tls, _) = tls::prepare(&self.identity, &self.cluster, self.idle)?;
        if let Some(trouble) = self.shared.tls().replaced_by(&tls) {
            tracing::warn!(target: "gms::quic", "{trouble}");
        }
        self.shared.replace_tls(tls);
        Ok(())
    }
}
