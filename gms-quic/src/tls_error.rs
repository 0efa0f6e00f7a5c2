//! Errors in certificate and key files. Each message names the file, the problem and the fix.

use std::io;
use std::path::{Path, PathBuf};

use rustls::CertificateError;
use rustls::pki_types::pem;
use thiserror::Error;

use crate::dates;

/// An error in loading certificates or keys. After a failed reload, the previous ones stay in use.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A certificate, key or CA file can't be used.
    #[error("{part} {file}: {fault}", file = .file.display())]
    File {
        /// Whether the file was given as the certificate, the key or the CA.
        part: TlsPart,
        /// The file's path.
        file: PathBuf,
        /// Why the file can't be used.
        fault: TlsFault,
    },
    /// The TLS library rejected the configuration with this message.
    #[error("certificates can't be used: {0}")]
    Library(String),
}

/// Identifies one of the three [`TlsFiles`](crate::TlsFiles).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TlsPart {
    /// The member's certificate.
    Cert,
    /// The member's private key.
    Key,
    /// The CAs' certificates.
    Ca,
}

impl std::fmt::Display for TlsPart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Cert => "certificate file",
            Self::Key => "key file",
            Self::Ca => "CA file",
        })
    }
}

/// What is wrong with a file.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum TlsFault {
    /// The file can't be read.
    #[error("can't be read ({0}): name a PEM file that this process may read")]
    Unreadable(String),
    /// Every user of this host may read the private key. The text names its owner, and the step.
    #[error("{0}")]
    Exposed(String),
    /// The file is a FIFO, a socket or a device.
    #[error("is no plain file: name a PEM file")]
    NotPlain,
    /// The file is too large to hold a key or certificates.
    #[error("is larger than 1 MiB: name a PEM file")]
    TooLarge,
    /// The file holds no PEM certificate.
    #[error("holds no certificate in PEM form (-----BEGIN CERTIFICATE-----): name the file that does")]
    NoCertificate,
    /// The file looks like DER, the binary format. The value is the `openssl` subcommand that
    /// converts it.
    #[error(
        "is not in PEM form, and looks like DER: convert it with `openssl {0} -inform der -in FILE -out NEW`, and name the new file"
    )]
    Der(&'static str),
    /// The file holds certificates, none of which is a CA's.
    #[error("holds no certificate of a CA: name the file with the one that signed the members'")]
    NoAuthority,
    /// The file holds no unencrypted PEM private key.
    #[error(
        "holds no private key in PEM form, or one that needs a pass phrase: name the file that was made together with the \
         certificate, without a pass phrase"
    )]
    NoKey,
    /// The file holds malformed PEM or an invalid certificate.
    #[error("is damaged ({0}): write it anew")]
    Damaged(String),
    /// The certificate has expired.
    #[error("its certificate expired at {at}: make a new one, or look at this machine's clock")]
    Expired {
        /// The expiry time, in RFC 3339 format.
        at: String,
    },
    /// The certificate is not valid yet.
    #[error("its certificate is not valid before {at}: wait, or look at this machine's clock")]
    NotYetValid {
        /// The start of the validity period, in RFC 3339 format.
        at: String,
    },
    /// None of the trusted CAs has signed the certificate.
    #[error(
        "its certificate is not signed by a CA in {ca}: name the CA that did sign it, or a certificate of that CA; certificates \
         between the two belong into this file, after the member's",
        ca = .ca.display()
    )]
    OtherAuthority {
        /// The path of the CA file.
        ca: PathBuf,
    },
    /// The certificate is for another cluster.
    #[error(
        "its certificate is not for this cluster: it must bear the DNS name {name}; check the cluster's name too"
    )]
    OtherName {
        /// The DNS name that the certificate must have.
        name: String,
    },
    /// The certificate lacks this extended key usage.
    #[error(
        "its certificate lacks the extended key usage {0}: members are servers and clients by turns, so make one with both"
    )]
    MissingUse(&'static str),
    /// The certificate belongs to a CA instead of a member.
    #[error("its first certificate is a CA's: put the member's there, which the CA has signed")]
    IsAuthority,
    /// The private key is not that of the certificate.
    #[error("its key is not that of the certificate in {cert}: name two files that were made together", cert = .cert.display())]
    KeyMismatch {
        /// The path of the certificate file.
        cert: PathBuf,
    },
    /// Any other problem, with the TLS library's message.
    #[error("can't be used ({0}): make it anew, as `gms certs` does")]
    Unusable(String),
    /// The CA that signed the certificate is in the CA file, but has expired.
    #[error(
        "its certificate is signed by the CA {subject:?}, which expired at {at}: make one with a valid CA"
    )]
    #[non_exhaustive]
    AuthorityExpired {
        /// The CA's subject.
        subject: String,
        /// The CA's expiry time, in RFC 3339 format.
        at: String,
    },
    /// The CA that signed the certificate is in the CA file, but is not valid yet.
    #[error(
        "its certificate is signed by the CA {subject:?}, which is not valid before {at}: wait, or look at this machine's clock"
    )]
    #[non_exhaustive]
    AuthorityNotYetValid {
        /// The CA's subject.
        subject: String,
        /// The start of the CA's validity period, in RFC 3339 format.
        at: String,
    },
}

impl TlsFault {
    /// Attaches the file that has this problem.
    pub(crate) fn of(self, part: TlsPart, file: &Path) -> TlsError {
        TlsError::File { part, file: file.to_owned(), fault: self }
    }

    pub(crate) fn unreadable(error: &io::Error) -> Self {
        Self::Unreadable(match error.kind() {
            io::ErrorKind::NotFound => "there is no such file".into(),
            io::ErrorKind::IsADirectory => "it is a folder".into(),
            _ => error.to_string(),
        })
    }

    pub(crate) fn damaged(error: &pem::Error) -> Self {
        Self::Damaged(match error {
            pem::Error::MissingSectionEnd { .. } => "a section has no end".into(),
            pem::Error::IllegalSectionStart { .. } => "a section has no proper beginning".into(),
            other => other.to_string(),
        })
    }

    /// Converts an error from verifying a certificate against the CA file `ca` and the DNS name
    /// `name`.
    pub(crate) fn refused(error: &rustls::Error, ca: &Path, name: &str) -> Self {
        use CertificateError as E;
        let rustls::Error::InvalidCertificate(fault) = error else {
            return Self::Unusable(error.to_string());
        };
        match fault {
            E::ExpiredContext { not_after, .. } => Self::Expired { at: dates::stamp(not_after.as_secs()) },
            E::NotValidYetContext { not_before, .. } => {
                Self::NotYetValid { at: dates::stamp(not_before.as_secs()) }
            }
            _ if is_foreign(error) => Self::OtherAuthority { ca: ca.to_owned() },
            E::NotValidForName | E::NotValidForNameContext { .. } => {
                Self::OtherName { name: name.to_owned() }
            }
            other => Self::Unusable(other.to_string()),
        }
    }
}

/// Returns whether a certificate was rejected because no trusted CA signed it.
pub(crate) const fn is_foreign(error: &rustls::Error) -> bool {
    use CertificateError as E;
    // A CA with the same name but another key gives `BadSignature`.
    matches!(error, rustls::Error::InvalidCertificate(E::UnknownIssuer | E::BadSignature))
}

/// Returns whether a certificate was rejected for its extended key usages.
pub(crate) const fn is_for_another_use(error: &rustls::Error) -> bool {
    use CertificateError as E;
    matches!(error, rustls::Error::InvalidCertificate(E::InvalidPurpose | E::InvalidPurposeContext { .. }))
}
