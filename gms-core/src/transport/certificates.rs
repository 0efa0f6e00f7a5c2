//! A transport's report on its own certificate, its CAs and its peers' certificates. The runtime
//! uses it to warn before one expires.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::SystemTime;

/// What an operator needs to know of one certificate.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Certificate {
    /// The first eight hexadecimal digits of its SHA-256 fingerprint.
    pub fingerprint: String,
    /// The certificate's subject, such as `CN=orders-1`.
    pub subject: String,
    /// When the certificate expires, or one of its `intermediates`, if that is sooner.
    pub expires_at: SystemTime,
    /// When the member starts to warn of the expiry. The default is `expires_at`.
    pub renew_at: SystemTime,
    /// The fingerprint of the trusted CA that vouches for it. `None` for a CA.
    pub authority: Option<String>,
    /// The certificates between it and that CA, starting with its issuer.
    pub intermediates: Vec<Self>,
}

impl Certificate {
    /// Describes a certificate, without its CA.
    pub const fn new(fingerprint: String, subject: String, expires_at: SystemTime) -> Self {
        Self {
            fingerprint,
            subject,
            expires_at,
            renew_at: expires_at,
            authority: None,
            intermediates: Vec::new(),
        }
    }
}

/// The certificates of a member and its peers, from
/// [`Gms::certificate_status`](crate::Gms::certificate_status).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct CertificateStatus {
    /// The certificate that this member shows.
    pub own: Certificate,
    /// The CAs that the member trusts.
    pub authorities: Vec<Certificate>,
    /// The certificate of each address to which it has a connection.
    pub peers: BTreeMap<SocketAddr, Certificate>,
    /// Why the last reload of the files failed. The member keeps using the previous certificates.
    pub refusal: Option<String>,
    /// The peers with which a handshake has failed since a renewal, and why. Their old connections stay open.
    pub refused_trials: BTreeMap<SocketAddr, String>,
}

impl CertificateStatus {
    /// Describes a member that has no connections.
    pub const fn new(own: Certificate, authorities: Vec<Certificate>) -> Self {
        Self { own, authorities, peers: BTreeMap::new(), refusal: None, refused_trials: BTreeMap::new() }
    }
}
