//! Generates a CA, and the member certificates that it signs. `gms certs` uses this module.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use thiserror::Error;
use time::OffsetDateTime;

use crate::naming::certificate_name;

/// New certificates are backdated this much, so that machines with slow clocks accept them.
const BACKDATED: Duration = Duration::from_hours(1);

/// A certificate and its private key, as PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// The PEM-encoded certificate.
    pub cert: String,
    /// The PEM-encoded private key. Anyone who has it can act as the member, or as the CA.
    pub key: String,
}

impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pem").field("cert", &self.cert).finish_non_exhaustive()
    }
}

/// An error in generating a certificate.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum CertsError {
    /// The CA's certificate or key can't be used.
    #[error("the CA's certificate and key can't be used: {0}: name the PEM files that `gms certs ca` wrote")]
    Authority(String),
    /// The certificate library failed with this message.
    #[error("no certificate can be made: {0}")]
    Refused(String),
}

/// A certificate's validity period.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Validity {
    from: OffsetDateTime,
    until: OffsetDateTime,
}

impl Validity {
    /// Valid until `time` from now, at most through the year 9999. Backdated an hour for clock
    /// skew.
    pub fn for_next(time: Duration) -> Self {
        let now = OffsetDateTime::now_utc();
        Self { from: now - BACKDATED, until: later(now, time) }
    }

    /// Like [`Self::for_next`], but backdated by at most twice `time`.
    ///
    /// Members warn in the last tenth of a period. With a whole hour in the past, a certificate for a
    /// few minutes would need renewing from the start.
    pub fn around_now(time: Duration) -> Self {
        let now = OffsetDateTime::now_utc();
        Self { from: now - BACKDATED.min(time.saturating_mul(2)), until: later(now, time) }
    }

    /// A period of length `time` that ended `ago` before now.
    pub fn ended(ago: Duration, time: Duration) -> Self {
        let until = earlier(OffsetDateTime::now_utc(), ago);
        Self { from: earlier(until, time), until }
    }

    /// A period of length `time` that begins `ahead` after now.
    pub fn begins_in(ahead: Duration, time: Duration) -> Self {
        let from = later(OffsetDateTime::now_utc(), ahead);
        Self { from, until: later(from, time) }
    }
}

/// Adds `by` to `date`. Saturates at the year 9999, the last that a certificate can hold.
fn later(date: OffsetDateTime, by: Duration) -> OffsetDateTime {
    date.saturating_add(by.try_into().unwrap_or(time::Duration::MAX))
}

fn earlier(date: OffsetDateTime, by: Duration) -> OffsetDateTime {
    date.saturating_sub(by.try_into().unwrap_or(time::Duration::MAX))
}

/// Generates a self-signed CA certificate and its private key.
///
/// # Errors
///
/// [`CertsError::Refused`].
pub fn authority(name: &str, validity: Validity) -> Result<Pem, CertsError> {
    let mut params = params(name, validity, Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = new_key().map_err(|error| refused(&error))?;
    let cert = params.self_signed(&key).map_err(|error| refused(&error))?;
    Ok(Pem { cert: cert.pem(), key: key.serialize_pem() })
}

/// Issues a certificate for a member of `cluster`, signed by `ca`. Its DNS name is
/// [`certificate_name`], and its common name, which is only for display, is `name`.
///
/// # Errors
///
/// [`CertsError`].
pub fn member(ca: &Pem, cluster: &str, name: &str, validity: Validity) -> Result<Pem, CertsError> {
    member_with_hosts(ca, cluster, name, &[], validity)
}

/// Issues a member's certificate, like [`member`], that also names these hosts and IP addresses.
/// The member's other servers, such as its HTTP interface, can then use it too.
///
/// # Errors
///
/// [`CertsError`].
pub fn member_with_hosts(
    ca: &Pem,
    cluster: &str,
    name: &str,
    hosts: &[String],
    validity: Validity,
) -> Result<Pem, CertsError> {
    let authority = |error: rcgen::Error| CertsError::Authority(error.to_string());
    let ca_key = KeyPair::from_pem(&gms_text::pem(ca.key.as_bytes())).map_err(authority)?;
    let issuer = Issuer::from_ca_cert_pem(&gms_text::pem(ca.cert.as_bytes()), ca_key).map_err(authority)?;
    let names = std::iter::once(certificate_name(cluster)).chain(hosts.iter().cloned());
    let mut params = params(name, validity, names.collect())?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // A member acts as both client and server.
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let key = new_key().map_err(|error| refused(&error))?;
    let cert = params.signed_by(&key, &issuer).map_err(|error| refused(&error))?;
    Ok(Pem { cert: cert.pem(), key: key.serialize_pem() })
}

/// Generates the private key for a certificate.
///
/// rcgen's default, P-384, would make the signatures of each handshake several times as costly. A
/// signature only has to hold while its certificate is valid, and P-256 is enough for that.
pub(crate) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

fn params(name: &str, validity: Validity, names: Vec<String>) -> Result<CertificateParams, CertsError> {
    let mut params = CertificateParams::new(names).map_err(|error| refused(&error))?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = validity.from;
    params.not_after = validity.until;
    Ok(params)
}

fn refused(error: &rcgen::Error) -> CertsError {
    CertsError::Refused(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_keys_use_the_curve_p256() {
        let validity = Validity::for_next(Duration::from_mins(1));
        let ca = authority("ca", validity).unwrap();
        let member = member(&ca, "shop", "h1", validity).unwrap();
        for pem in [ca, member] {
            assert_eq!(KeyPair::from_pem(&pem.key).unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }

    #[test]
    fn a_time_beyond_the_last_date_ends_with_it() {
        for time in [Duration::from_hours(3_000_000 * 24), Duration::MAX] {
            assert_eq!(Validity::for_next(time).until.year(), 9999);
            assert_eq!(Validity::begins_in(time, time).from.year(), 9999);
            assert!(Validity::ended(time, time).until.year() < 0);
        }
    }
}
