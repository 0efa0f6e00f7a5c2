//! The key and the certificates of measured members. **They are public, and protect nothing.**
//!
//! A benchmark must pay for encryption, as a deployment does. Its members are separate processes,
//! which need not share files. So the cluster key is a constant, and each process derives the same CA
//! from another constant. It then issues its own certificate. `gms run` and the drivers get the same
//! key and CA in files, so that all kinds of member can form one cluster.

use std::error::Error;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use gms_quic::{Identity, TlsFiles, certs};
use gms_udp::{Key, KeyRing};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, KeyUsagePurpose};

use super::{CLUSTER, Carrier, Failure};

/// The file of the cluster key, in the folder in which members run. The drivers know these names.
const KEY_FILE: &str = "cluster.key";
/// The files of the certificate, its key and the CA's certificate.
const TLS_FILES: [&str; 3] = ["member.pem", "member.key", "ca.pem"];
/// The cluster key: 32 zeros.
const KEY: &str = "gms-key-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// The CA's private key. Any 32 bytes are one in Ed25519.
const CA_SEED: &[u8; 32] = b"only for the benchmarks of GMS..";
/// What precedes such a key in PKCS #8 (RFC 8410, section 7).
const PKCS8_HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
const VALID_FOR: Duration = Duration::from_hours(365 * 24);

/// The keys of a member over UDP.
pub(super) fn keys() -> KeyRing {
    KEY.parse::<Key>().expect("it is a key").into()
}

/// The certificates of a member over QUIC. All members of one process share them.
pub(super) fn identity() -> Result<Identity, String> {
    static FILES: OnceLock<Result<[File; 3], String>> = OnceLock::new();
    let files =
        FILES.get_or_init(|| issue_files().map_err(|error| format!("no certificate can be made: {error}")));
    let path = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd()).into();
    let [cert, key, ca] = files.as_ref()?.each_ref().map(path);
    Ok(Identity::Files(TlsFiles { cert, key, ca }))
}

/// Writes the key for UDP and certificates for QUIC into the folder in which members run.
///
/// # Errors
///
/// They can't be made or written.
pub fn write_credentials(folder: &Path) -> Result<(), Failure> {
    let write = || -> Result<(), Box<dyn Error>> {
        for (name, text) in TLS_FILES.into_iter().zip(issue()?).chain([(KEY_FILE, KEY.into())]) {
            // Members refuse a key that all users can read.
            let file = File::options().write(true).create_new(true).mode(0o600).open(folder.join(name));
            file?.write_all(text.as_bytes())?;
        }
        Ok(())
    };
    write().map_err(|error| Failure::fault(format!("the members' keys can't be written: {error}")))
}

/// The flags with which `gms` uses this transport, and the files of [`write_credentials`].
pub fn secure_flags(carrier: Carrier) -> String {
    let [cert, key, ca] = TLS_FILES;
    match carrier {
        Carrier::Udp => format!("--cluster={CLUSTER} --key={KEY_FILE}"),
        Carrier::Quic | Carrier::QuicTcp => {
            format!("--cluster={CLUSTER} --transport=quic --tls-cert={cert} --tls-key={key} --tls-ca={ca}")
        }
    }
}

/// Returns a new certificate, its key and the CA's certificate.
fn issue() -> Result<[String; 3], Box<dyn Error>> {
    let ca = authority()?;
    let member = certs::member(&ca, CLUSTER, "member", certs::Validity::for_next(VALID_FOR))?;
    Ok([member.cert, member.key, ca.cert])
}

/// The same in open files.
fn issue_files() -> Result<[File; 3], Box<dyn Error>> {
    let [cert, key, ca] = issue()?;
    let write = |text: &str| {
        // The file has no name, so a killed member leaves nothing behind.
        let mut file = tempfile::tempfile()?;
        file.write_all(text.as_bytes()).map(|()| file)
    };
    Ok([write(&cert)?, write(&key)?, write(&ca)?])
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
    fn files_and_processes_have_one_key_and_ca() {
        let folder = tempfile::tempdir().unwrap();
        write_credentials(folder.path()).unwrap();
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!((read(KEY_FILE), read("ca.pem")), (KEY.into(), authority().unwrap().cert));
    }
}
