//! Loads a member's TLS identity: a throwaway self-signed certificate, or PEM files from a CA.
//!
//! The files are verified as a peer would verify them. A mistake then gives an error that names the
//! file, instead of failed handshakes later.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use gms_x509::Authorities;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;

use crate::certs;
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
    /// A throwaway certificate, generated at startup. Traffic is encrypted, but proves nothing. So the
    /// transport opens only on loopback, and admits only root and its own user.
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
    /// The same with the CAs that were left out, if there are any. It judges only open connections.
    pub(crate) listed: Option<Trust>,
    /// The input from which the keys for stateless resets and connection ids are derived.
    pub(crate) secret: Vec<u8>,
    /// Warnings to log.
    pub(crate) notes: Vec<String>,
    /// The certificates in use, to warn before they expire.
    pub(crate) in_use: Vec<CertificateInfo>,
    /// The CAs that were outside their validity period.
    pub(crate) left_out: Vec<CertificateInfo>,
}

/// A certificate in the CA file.
struct Ca {
    der: CertificateDer<'static>,
    info: CertificateInfo,
    /// Why handshakes leave it out.
    fault: Option<TlsFault>,
}

impl Identity {
    /// Generates a certificate, or reads the files and verifies that peers in `cluster` would
    /// accept them. `before` is what a reload replaces.
    pub(crate) fn load(
        &self,
        cluster: &str,
        provider: &Arc<CryptoProvider>,
        before: Option<&Credentials>,
    ) -> Result<Material, TlsError> {
        match self {
            Self::SelfSigned => self_signed(cluster),
            Self::Files(files) => files.load(cluster, provider, before),
        }
    }
}

fn self_signed(cluster: &str) -> Result<Material, TlsError> {
    let failed = |error: rcgen::Error| TlsError::Library(error.to_string());
    let name = naming::certificate_name(cluster);
    let key = certs::new_key().map_err(failed)?;
    let params = rcgen::CertificateParams::new([name]).map_err(failed)?;
    let cert = params.self_signed(&key).map_err(failed)?;
    Ok(Material {
        chain: vec![cert.der().clone()],
        key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        credentials: None,
        trust: None,
        listed: None,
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
        self.load(cluster, &Arc::new(gms_x509::provider()), None).map(drop)
    }

    fn load(
        &self,
        cluster: &str,
        provider: &Arc<CryptoProvider>,
        before: Option<&Credentials>,
    ) -> Result<Material, TlsError> {
        let own = |fault: TlsFault| fault.of(TlsPart::Cert, &self.cert);
        let chain = certificates(TlsPart::Cert, &self.cert)?;
        let key = private_key(&self.key)?;
        let mut notes = Vec::new();
        let mut in_use = describe(TlsPart::Cert, &self.cert, &chain)?;
        if in_use.first().is_some_and(|own| own.is_ca) {
            return Err(own(TlsFault::IsAuthority));
        }
        let mut all = self.authorities()?;
        keep_own_authority(&mut all, &chain, before).map_err(own)?;
        let (mut roots, mut cas, mut left_out) = (RootCertStore::empty(), Vec::new(), Vec::new());
        for Ca { der, info, fault } in &all {
            if let Some(fault) = fault {
                let (file, subject) = (self.ca.display(), &info.subject);
                notes.push(format!("{} {file}: the CA {subject:?} is not trusted: {fault}", TlsPart::Ca));
                left_out.push(info.clone());
                continue;
            }
            roots
                .add(der.clone())
                .map_err(|error| TlsFault::Unusable(error.to_string()).of(TlsPart::Ca, &self.ca))?;
            cas.push(der.clone());
            in_use.push(info.clone());
        }
        let has_authority = all.iter().any(|ca| ca.fault.is_none() && ca.info.is_ca);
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
        let all: Vec<_> = all.into_iter().map(|ca| ca.der).collect();
        let listed = if left_out.is_empty() { None } else { Trust::new(&credentials.chain, &all) };
        Ok(Material {
            chain: credentials.chain.clone(),
            key,
            credentials: Some(credentials),
            trust: Some(trust),
            listed,
            secret,
            notes,
            in_use,
            left_out,
        })
    }

    /// Reads the CAs, and judges their dates. Fails if none is valid.
    //= docs/protocol.md#wr-6
    fn authorities(&self) -> Result<Vec<Ca>, TlsError> {
        let certificates = certificates(TlsPart::Ca, &self.ca)?;
        let (described, now) = (describe(TlsPart::Ca, &self.ca, &certificates)?, dates::now());
        let pairs = certificates.into_iter().zip(described);
        let all: Vec<_> = pairs.map(|(der, info)| Ca { der, fault: info.fault(now), info }).collect();
        if all.iter().any(|ca| ca.fault.is_none()) {
            return Ok(all);
        }
        // Report the CA with the latest expiry, which is most likely the intended one.
        let last = all.into_iter().max_by_key(|ca| ca.info.not_after).and_then(|ca| ca.fault);
        Err(last.unwrap_or(TlsFault::NoCertificate).of(TlsPart::Ca, &self.ca))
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

/// Lets a running member add a new CA after its own has expired, which is the first step of replacing it.
///
/// The expired CA stays trusted until the member's certificate changes. That lets nobody new in, because
/// refusing the files would leave that CA in use too. Any other use of a CA outside its dates is an error.
//= docs/protocol.md#wr-6
fn keep_own_authority(
    all: &mut [Ca],
    chain: &[CertificateDer<'static>],
    before: Option<&Credentials>,
) -> Result<(), TlsFault> {
    let has_signed = |ca: &Ca| {
        Authorities::new(std::slice::from_ref(&ca.der))
            .is_some_and(|it| it.path(chain, dates::now()).is_some())
    };
    let signers = all.iter_mut().filter(|ca| has_signed(ca));
    // A CA that was renewed with the same key fits twice, and then the valid one counts.
    let Some(ca) = signers.max_by_key(|ca| (ca.fault.is_none(), ca.info.not_after)) else { return Ok(()) };
    if before.is_some_and(|it| it.chain == chain && it.trusts(&ca.der)) {
        ca.fault = None;
    }
    let subject = ca.info.subject.clone();
    match ca.fault.clone() {
        Some(TlsFault::Expired { at }) => Err(TlsFault::AuthorityExpired { subject, at }),
        Some(TlsFault::NotYetValid { at }) => Err(TlsFault::AuthorityNotYetValid { subject, at }),
        _ => Ok(()),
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
    let key = read.map_err(|fault| fault.of(TlsPart::Key, file))?;
    gms_text::permissions::check_secret(file).map_err(|why| TlsFault::Exposed(why).of(TlsPart::Key, file))?;
    Ok(key)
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
