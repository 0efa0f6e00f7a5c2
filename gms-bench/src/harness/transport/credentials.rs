//! The key and the certificates of measured members. **They are public, and protect nothing.**
//!
//! A benchmark must pay for encryption, as a deployment does. Its members are separate processes,
//! sometimes on several hosts, and they share no files. So the cluster key is a constant, and each
//! process derives the same CA from another constant. It then issues its own certificate.

use std::error::Error;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::sync::OnceLock;
use std::time::Duration;

use gms_quic::{Identity, TlsFiles, certs};
use gms_udp::{Key, KeyRing};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, KeyUsagePurpose};

/// The cluster key: 32 zeros.
const KEY: &str = "gms-key-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// The CA's private key. Any 32 bytes are one in Ed25519.
const CA_SEED: &[u8; 32] = b"only for the benchmarks of GMS..";
/// What precedes such a key in PKCS #8 (RFC 8410, section 7).
const PKCS8_HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
const VALID_FOR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The keys of a member over UDP.
pub(super) fn keys() -> KeyRing {
    KEY.parse::<Key>().expect("it is a key").into()
}

/// The certificates of a member over QUIC. All members of one process share them.
pub(super) fn identity() -> Result<Identity, String> {
    static FILES: OnceLock<Result<[File; 3], String>> = OnceLock::new();
    let files = FILES.get_or_init(|| issue().map_err(|error| format!("no certificate can be made: {error}")));
    let path = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd()).into();
    let [cert, key, ca] = files.as_ref()?.each_ref().map(path);
    Ok(Identity::Files(TlsFiles { cert, key, ca }))
}

/// Returns the files of a new certificate, its key and the CA's certificate.
fn issue() -> Result<[File; 3], Box<dyn Error>> {
    let ca = authority()?;
    let member = certs::member(&ca, super::CLUSTER, "member", certs::Validity::for_next(VALID_FOR))?;
    let write = |text: &str| {
        // The file has no name, so a killed member leaves nothing behind.
        let mut file = tempfile::tempfile()?;
        file.write_all(text.as_bytes()).map(|()| file)
    };
    Ok([write(&member.cert)?, write(&member.key)?, write(&ca.cert)?])
}

fn authority() -> Result<certs::Pem, rcgen::Error> {
    let key = KeyPair::try_from([PKCS8_HEAD, CA_SEED].concat())?;
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::CommonName, "benchmark CA");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(certs::Pem { cert: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_process_derives_the_same_ca() {
        assert_eq!(authority().unwrap(), authority().unwrap());
    }
}
