//! Loads a member's TLS identity: a throwaway self-signed certificate, or PEM files from a CA.
//!
//! The files are verified as a peer would verify them. A mistake then gives an error that names the
//! file, instead of failed handshakes later.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;

use crate::dates;
use crate::expiry::CertificateInfo;
use crate::files;
use crate::naming;
use crate::tls_error::{TlsError, TlsFault, TlsPart};
use crate::trust::Trust;
use crate::verify::Credentials;

/// Where a member's certificates come from.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Identity {
    /// A throwaway certificate, generated at startup. Traffic is encrypted, but **anyone who
    /// reaches the port may join**.
    #[default]
    SelfSigned,
    /// Mutual TLS from PEM files. Both sides must present a certificate for this cluster, signed by
    /// a trusted CA.
    ///
    /// The transport rereads the files when they change.
    Files(TlsFiles),
}

/// PEM files of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsFiles {
    /// The member's certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The file with the member's private key.
    pub key: PathBuf,
    /// The certificates of the trusted CAs.
    pub ca: PathBuf,
}

/// A loaded and validated [`Identity`].
pub(crate) struct Material {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    /// The chain and trusted roots for mutual TLS, or `None` if self-signed.
    pub(crate) credentials: Option<Credentials>,
    /// Finds the CA that signed a certificate, for status and reloads. `None` if self-signed.
    pub(crate) trust: Option<Trust>,
    /// The input from which the keys for stateless resets and connection ids are derived.
    pub(crate) secret: Vec<u8>,
    /// Warnings to log.
    pub(crate) notes: Vec<String>,
    /// The certificates in use, to warn before they expire.
    pub(crate) in_use: Vec<CertificateInfo>,
    /// The CAs that were outside their validity period.
    pub(crate) left_out: Vec<CertificateInfo>,
}

impl Identity {
    /// Generates a certificate, or reads the files and verifies that peers in `cluster` would
    /// accept them.
    pub(crate) fn load(&self, cluster: &str, provider: &Arc<CryptoProvider>) -> Result<Material, TlsError> {
        match self {
            Self::SelfSigned => self_signed(cluster),
            Self::Files(files) => files.load(cluster, provider),
        }
    }
}

fn self_signed(cluster: &str) -> Result<Material, TlsError> {
    let failed = |error: rcgen::Error| TlsError::Library(error.to_string());
    let name = naming::certificate_name(cluster);
    let made = rcgen::generate_simple_self_signed(vec![name]).map_err(failed)?;
    Ok(Material {
        chain: vec![made.cert.der().clone()],
        key: PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()).into(),
        credentials: None,
        trust: None,
        // The throwaway key changes at each restart, so use the cluster name, although it is not
        // secret. A restarted process can then send valid stateless resets for our connections.
        secret: cluster.as_bytes().to_vec(),
        notes: Vec::new(),
        in_use: Vec::new(),
        left_out: Vec::new(),
    })
}

impl TlsFiles {
    /// Checks that a member of `cluster` could use these files, without opening a port.
    ///
    /// # Errors
    ///
    /// Names the file that is unreadable, has expired or does not fit the others.
    pub fn check(&self, cluster: &str) -> Result<(), TlsError> {
        self.load(cluster, &Arc::new(rustls::crypto::ring::default_provider())).map(drop)
    }

    fn load(&self, cluster: &str, provider: &Arc<CryptoProvider>) -> Result<Material, TlsError> {
        let own = |fault: TlsFault| fault.of(TlsPart::Cert, &self.cert);
        let chain = certificates(TlsPart::Cert, &self.cert)?;
        let key = private_key(&self.key)?;
        let mut notes = Vec::from_iter(files::readable_by_others(&self.key));
        let mut in_use = describe(TlsPart::Cert, &self.cert, &chain)?;
        if in_use.first().is_some_and(|own| own.is_ca) {
            return Err(own(TlsFault::IsAuthority));
        }
        let mut left_out = Vec::new();
        let (roots, trusted, cas) = self.authorities(dates::now(), &mut left_out)?;
        notes.extend(left_out.iter().map(|(info, fault)| {
            let subject = &info.subject;
            format!("{} {}: the CA {subject:?} is not trusted: {fault}", TlsPart::Ca, self.ca.display())
        }));
        let has_authority = trusted.iter().any(|root| root.is_ca);
        in_use.extend(trusted);
        self.verify_key_matches(&chain, &key, provider)?;
        let credentials =
            Credentials { chain, roots: Arc::new(roots), name: naming::certificate_name(cluster) };
        if let Some(rejection) = credentials.rejection(provider) {
            return Err(match rejection.fault(&self.ca, &credentials.name) {
                TlsFault::OtherAuthority { .. } if !has_authority => {
                    TlsFault::NoAuthority.of(TlsPart::Ca, &self.ca)
                }
                fault => own(fault),
            });
        }
        let secret = key.secret_der().to_vec();
        let trust = Trust::new(&credentials.chain, &cas).ok_or_else(|| own(TlsFault::NoCertificate))?;
        in_use.retain(|it| trust.uses(it));
        Ok(Material {
            chain: credentials.chain.clone(),
            key,
            credentials: Some(credentials),
            trust: Some(trust),
            secret,
            notes,
            in_use,
            left_out: left_out.into_iter().map(|(info, _)| info).collect(),
        })
    }

    /// Loads the CAs that are valid at `now`, and adds the others to `left_out`. Fails if none is
    /// valid.
    //= docs/protocol.md#wr-6
    fn authorities(
        &self,
        now: u64,
        left_out: &mut Vec<(CertificateInfo, TlsFault)>,
    ) -> Result<(RootCertStore, Vec<CertificateInfo>, Vec<CertificateDer<'static>>), TlsError> {
        let ca = |fault: TlsFault| fault.of(TlsPart::Ca, &self.ca);
        let certificates = certificates(TlsPart::Ca, &self.ca)?;
        let described = describe(TlsPart::Ca, &self.ca, &certificates)?;
        let (mut roots, mut trusted, mut cas) = (RootCertStore::empty(), Vec::new(), Vec::new());
        for (certificate, info) in certificates.into_iter().zip(described) {
            match info.fault(now) {
                Some(fault) => left_out.push((info, fault)),
                None => {
                    cas.push(certificate.clone());
                    roots.add(certificate).map_err(|error| ca(TlsFault::Unusable(error.to_string())))?;
                    trusted.push(info);
                }
            }
        }
        if trusted.is_empty() {
            // Report the CA with the latest expiry, which is most likely the intended one.
            let last = left_out.iter().max_by_key(|(info, _)| info.not_after);
            return Err(ca(last.map_or(TlsFault::NoCertificate, |(_, fault)| fault.clone())));
        }
        Ok((roots, trusted, cas))
    }

    fn verify_key_matches(
        &self,
        chain: &[CertificateDer<'static>],
        key: &PrivateKeyDer<'static>,
        provider: &CryptoProvider,
    ) -> Result<(), TlsError> {
        let fault = match CertifiedKey::from_der(chain.to_vec(), key.clone_key(), provider) {
            Ok(_) => return Ok(()),
            Err(rustls::Error::InconsistentKeys(_)) => TlsFault::KeyMismatch { cert: self.cert.clone() },
            Err(error) => TlsFault::Unusable(error.to_string()),
        };
        Err(fault.of(TlsPart::Key, &self.key))
    }
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let read = files::read(file).and_then(|pem| match PrivateKeyDer::from_pem_slice(&pem) {
        Ok(key) => Ok(key),
        // An encrypted key in the legacy PEM format fails with `Base64Decode`, so that means
        // `NoKey` too.
        Err(pem::Error::NoItemsFound) if is_der(&pem) => Err(TlsFault::Der("pkey")),
        Err(pem::Error::NoItemsFound | pem::Error::Base64Decode(_)) => Err(TlsFault::NoKey),
        Err(error) => Err(TlsFault::damaged(&error)),
    });
    read.map_err(|fault| fault.of(TlsPart::Key, file))
}

fn certificates(part: TlsPart, file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = files::read(file).and_then(|pem| {
        let found = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>();
        match found.map_err(|error| TlsFault::damaged(&error))? {
            found if !found.is_empty() => Ok(found),
            _ if is_der(&pem) => Err(TlsFault::Der("x509")),
            _ => Err(TlsFault::NoCertificate),
        }
    });
    read.map_err(|fault| fault.of(part, file))
}

/// Returns whether `bytes` starts with an ASN.1 SEQUENCE tag, as DER certificates and keys do.
fn is_der(bytes: &[u8]) -> bool {
    bytes.first() == Some(&0x30)
}

fn describe(
    part: TlsPart,
    file: &Path,
    certificates: &[CertificateDer<'_>],
) -> Result<Vec<CertificateInfo>, TlsError> {
    certificates.iter().map(|certificate| CertificateInfo::read(part, file, certificate)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn der_is_told_from_files_that_hold_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let made = rcgen::generate_simple_self_signed(vec![String::from("m")]).unwrap();
        std::fs::write(file.path(), made.cert.der()).unwrap();
        let said = certificates(TlsPart::Ca, file.path()).unwrap_err().to_string();
        assert!(said.contains("looks like DER") && said.contains("openssl x509 -inform der"), "{said}");
        std::fs::write(file.path(), made.signing_key.serialize_der()).unwrap();
        let said = private_key(file.path()).unwrap_err().to_string();
        assert!(said.contains("looks like DER") && said.contains("openssl pkey -inform der"), "{said}");
        std::fs::write(file.path(), "nothing").unwrap();
        let said = certificates(TlsPart::Ca, file.path()).unwrap_err().to_string();
        assert!(said.contains("holds no certificate in PEM form"), "{said}");
    }
}
