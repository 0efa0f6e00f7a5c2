//! Finds the trusted CA that signed a certificate.
//!
//! Status reports show it, so that operators can follow a CA rotation. After a reload, the
//! transport also rechecks the peers of open connections, because their CA may have been removed.

use std::time::{Duration, UNIX_EPOCH};

use gms_core::transport::{Certificate, CertificateStatus};
use gms_x509::{Authorities, Path, Summary};
use rustls::pki_types::CertificateDer;

use crate::dates;

/// This member's certificate and its CAs.
#[derive(Debug)]
pub(crate) struct Trust {
    own: Path,
    authorities: Authorities,
    /// The CAs, in the order of their file.
    listed: Vec<Summary>,
}

impl Trust {
    /// Parses the certificates. Returns `None` if one is damaged, or if none of the CAs signed `own`.
    pub(crate) fn new(own: &[CertificateDer<'_>], cas: &[CertificateDer<'_>]) -> Option<Self> {
        let authorities = Authorities::new(cas)?;
        let listed = cas.iter().map(|ca| Summary::read(ca).ok()).collect::<Option<_>>()?;
        Some(Self { own: authorities.path(own, dates::now())?, authorities, listed })
    }

    pub(crate) fn status(&self) -> CertificateStatus {
        CertificateStatus::new(describe_path(&self.own), self.listed.iter().map(describe).collect())
    }

    /// Whether a certificate is a trusted CA, or on the path from this member to one.
    pub(crate) fn uses(&self, certificate: &Summary) -> bool {
        self.own.leaf == *certificate
            || self.own.intermediates.contains(certificate)
            || self.listed.contains(certificate)
    }

    /// Describes a chain that a handshake has already verified against these CAs.
    pub(crate) fn verified(&self, chain: &[CertificateDer<'_>]) -> Option<Certificate> {
        // With a single CA and no intermediate, the path is known without another signature check.
        let ([leaf], [only]) = (chain, &self.listed[..]) else { return self.verify(chain) };
        let leaf = Summary::read(leaf).ok()?;
        Some(describe_path(&Path { leaf, intermediates: Vec::new(), authority: only.clone() }))
    }

    /// Verifies and describes a chain. Returns `None` if no trusted CA signed it.
    pub(crate) fn verify(&self, chain: &[CertificateDer<'_>]) -> Option<Certificate> {
        // An expired chain has a path too. The caller closes the connection on `None`, so a
        // forgotten renewal could otherwise stop the whole cluster.
        self.authorities.path(chain, dates::now()).as_ref().map(describe_path)
    }
}

/// Summarizes a path: the leaf's names, with the dates of the certificate that expires first.
fn describe_path(path: &Path) -> Certificate {
    let (mut described, first) = (describe(&path.leaf), describe(path.first_to_expire()));
    described.expires_at = first.expires_at;
    described.renew_at = first.renew_at;
    described.authority = Some(describe(&path.authority).fingerprint);
    described.intermediates = path.intermediates.iter().map(describe).collect();
    described
}

fn describe(it: &Summary) -> Certificate {
    let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
    let mut described =
        Certificate::new(format!("{:08x}", it.fingerprint), it.subject.clone(), time(it.not_after));
    described.renew_at = time(it.warn_from());
    described
}
