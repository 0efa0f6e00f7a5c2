//! Finds the trusted CA that signed a certificate.
//!
//! Status reports show it, so that operators can follow a CA rotation. After a reload, the
//! transport also rechecks the peers of open connections, because their CA may have been removed.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use gms_core::transport::{Certificate, CertificateStatus};
use ring::digest::{SHA256, digest};
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::expiry::warn_from;

/// This member's certificate and its CAs. Each CA has its own root store, so that verification
/// identifies the signer.
#[derive(Debug)]
pub(crate) struct Trust {
    own: Certificate,
    authorities: Vec<(Certificate, RootCertStore)>,
    provider: Arc<CryptoProvider>,
}

impl Trust {
    /// Parses the certificates. Returns `None` only for ones that no handshake would accept.
    pub(crate) fn new(
        own: &[CertificateDer<'_>],
        cas: &[CertificateDer<'_>],
        provider: &Arc<CryptoProvider>,
    ) -> Option<Self> {
        let mut trust = Self { own: describe(own)?, authorities: Vec::new(), provider: Arc::clone(provider) };
        for ca in cas {
            let mut root = RootCertStore::empty();
            root.add(ca.clone()).ok()?;
            trust.authorities.push((describe(std::slice::from_ref(ca))?, root));
        }
        trust.own.authority = trust.authority_of(own, UnixTime::now());
        Some(trust)
    }

    pub(crate) fn status(&self) -> CertificateStatus {
        CertificateStatus::new(self.own.clone(), self.authorities.iter().map(|(ca, _)| ca.clone()).collect())
    }

    /// Describes a chain that a handshake has already verified against these CAs.
    pub(crate) fn verified(&self, chain: &[CertificateDer<'_>]) -> Option<Certificate> {
        // With a single CA, the signer is known without another signature check.
        let [(only, _)] = &self.authorities[..] else { return self.verify(chain) };
        let mut certificate = describe(chain)?;
        certificate.authority = Some(only.fingerprint.clone());
        Some(certificate)
    }

    /// Verifies and describes a chain. Returns `None` if no trusted CA signed it.
    pub(crate) fn verify(&self, chain: &[CertificateDer<'_>]) -> Option<Certificate> {
        let mut certificate = describe(chain)?;
        // Accept an expired chain if it verifies at its last valid moment. The caller closes the
        // connection on `None`, so a forgotten renewal could otherwise stop the whole cluster.
        let last_valid = UnixTime::since_unix_epoch(certificate.expires_at.duration_since(UNIX_EPOCH).ok()?);
        let authority =
            [UnixTime::now(), last_valid].into_iter().find_map(|at| self.authority_of(chain, at))?;
        certificate.authority = Some(authority);
        Some(certificate)
    }

    fn authority_of(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> Option<String> {
        let (first, between) = chain.split_first()?;
        let first = ParsedCertificate::try_from(first).ok()?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let (ca, _) = self.authorities.iter().find(|(_, root)| {
            verify_server_cert_signed_by_trust_anchor(&first, root, between, at, algorithms).is_ok()
        })?;
        Some(ca.fingerprint.clone())
    }
}

/// Summarizes a chain: the leaf's fingerprint and subject, and the earliest expiry of any
/// certificate in it.
fn describe(chain: &[CertificateDer<'_>]) -> Option<Certificate> {
    let parsed: Vec<_> = chain.iter().map_while(|it| Some(X509Certificate::from_der(it).ok()?.1)).collect();
    let seconds = |time: i64| u64::try_from(time).unwrap_or(0);
    let dates = parsed.iter().map(|it| it.validity());
    let (end, start) =
        dates.map(|it| (seconds(it.not_after.timestamp()), seconds(it.not_before.timestamp()))).min()?;
    let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
    let fingerprint = u32::from_be_bytes(*digest(&SHA256, chain.first()?).as_ref().first_chunk()?);
    let mut described =
        Certificate::new(format!("{fingerprint:08x}"), parsed.first()?.subject().to_string(), time(end));
    described.renew_at = time(warn_from(start, end));
    Some(described)
}
