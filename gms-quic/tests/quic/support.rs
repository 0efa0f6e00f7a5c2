//! What the tests of the transport share: generous deadlines, and waiting for arrivals.
// Each test binary uses a part, and clippy knows this file for no test.
#![allow(dead_code, unreachable_pub, unused_imports, reason = "each test file uses a part of this")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

pub use gms_conformance::shared::*;
pub use gms_conformance::tools::*;
use gms_core::transport::Transport;
use gms_quic::certs::{self, Pem, Validity};
use gms_quic::{BindError, Identity, Limits, QuicTransport, TlsError, TlsFiles};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The cluster of all tests.
pub const CLUSTER: &str = "orders";

pub async fn open() -> QuicTransport {
    QuicTransport::bind(CLUSTER, "127.0.0.1:0").await.unwrap()
}

pub async fn open_with(change: impl FnOnce(&mut Limits)) -> QuicTransport {
    let mut limits = Limits::default();
    change(&mut limits);
    QuicTransport::builder(CLUSTER).limits(limits).bind("127.0.0.1:0").await.unwrap()
}

/// A transport that leaves dialling to those with lower addresses for as long as a test may take.
pub async fn open_patient() -> QuicTransport {
    open_patient_at("127.0.0.1:0").await
}

pub async fn open_patient_at(at: &str) -> QuicTransport {
    const LONG_ENOUGH: Duration = Duration::from_hours(100 * 24);
    let mut limits = Limits::default();
    limits.dial_wait = LONG_ENOUGH;
    let builder = QuicTransport::builder(CLUSTER)
        .insecure(at.starts_with("0.0.0.0"))
        .member_timeout(LONG_ENOUGH)
        .limits(limits);
    builder.bind(at).await.unwrap()
}

/// Shows that a transport still does everything.
pub async fn works(transport: &impl Transport) {
    works_with(&open().await, transport).await;
}

/// Valid for a day.
pub fn valid() -> Validity {
    Validity::for_next(Duration::from_hours(24))
}

/// A CA.
pub fn authority() -> Pem {
    certs::authority("CA of a test", valid()).unwrap()
}

/// Writes a member's certificate and key, and a CA's certificate.
pub fn write(dir: &Path, member: &Pem, ca: &Pem) -> TlsFiles {
    let files = TlsFiles { cert: dir.join("m.pem"), key: dir.join("m.key"), ca: dir.join("ca.pem") };
    std::fs::write(&files.cert, &member.cert).unwrap();
    std::fs::write(&files.key, &member.key).unwrap();
    std::fs::set_permissions(&files.key, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    std::fs::write(&files.ca, &ca.cert).unwrap();
    files
}

/// A transport of `cluster` with a certificate for `named`, signed by `ca`, which trusts `ca`.
pub async fn open_certified(dir: &Path, ca: &Pem, cluster: &str, named: &str) -> QuicTransport {
    let member = certs::member(ca, named, "m", valid()).unwrap();
    // A transport follows its files, so each needs its own.
    let dir = tempfile::tempdir_in(dir).unwrap().keep();
    let identity = Identity::Files(write(&dir, &member, ca));
    QuicTransport::builder(cluster).identity(identity).bind("127.0.0.1:0").await.unwrap()
}

/// A transport of the tests' cluster with these files, or what is wrong with them.
pub async fn bind(files: TlsFiles) -> Result<QuicTransport, TlsError> {
    let builder = QuicTransport::builder(CLUSTER).identity(Identity::Files(files));
    match builder.bind("127.0.0.1:0").await {
        Ok(transport) => Ok(transport),
        Err(BindError::Tls(error)) => Err(error),
        Err(other) => panic!("{other}"),
    }
}

/// A server of QUIC that says it speaks `protocol`, with a certificate of its own making.
pub fn server(protocol: &[u8]) -> (quinn::Endpoint, SocketAddr) {
    let own = certs::member(&authority(), CLUSTER, "a stranger", valid()).unwrap();
    let provider = std::sync::Arc::new(gms_x509::provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_slice(own.cert.as_bytes()).unwrap()],
            PrivateKeyDer::from_pem_slice(own.key.as_bytes()).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![protocol.to_vec()];
    let config = quinn::crypto::rustls::QuicServerConfig::try_from(config).unwrap();
    let config = quinn::ServerConfig::with_crypto(std::sync::Arc::new(config));
    let endpoint = quinn::Endpoint::server(config, "127.0.0.1:0".parse().unwrap()).unwrap();
    let addr = endpoint.local_addr().unwrap();
    (endpoint, addr)
}

/// A client of the cluster that shows whatever certificate it is given, or none.
pub fn raw_client(files: Option<&TlsFiles>, ca: &str) -> quinn::ClientConfig {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.as_bytes()).unwrap()).unwrap();
    let provider = std::sync::Arc::new(gms_x509::provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match files {
        Some(files) => builder
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_file(&files.cert).unwrap()],
                PrivateKeyDer::from_pem_file(&files.key).unwrap(),
            )
            .unwrap(),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![format!("gms1/{CLUSTER}").into_bytes()];
    let config = quinn::crypto::rustls::QuicClientConfig::try_from(config).unwrap();
    quinn::ClientConfig::new(std::sync::Arc::new(config))
}

/// The first packets of a handshake that nobody has seen before.
///
/// A ClientHello takes two, and only a whole one makes the server compute keys. But a half also takes
/// a place, so those of odd `number`s lack their second packet.
#[allow(clippy::disallowed_methods, reason = "what quinn is asked with, and nothing of the protocol")]
pub fn initial(number: u16, to: SocketAddr, config: &quinn::ClientConfig) -> Vec<Vec<u8>> {
    let (now, endpoint) = (std::time::Instant::now(), quinn::EndpointConfig::default());
    let mut endpoint = quinn_proto::Endpoint::new(endpoint.into(), None, false, None);
    let server = gms_quic::certificate_name(CLUSTER);
    let (_, mut connection) = endpoint.connect(now, config.clone(), to, &server).unwrap();
    let next_packet = || {
        let mut packet = Vec::new();
        let transmit = connection.poll_transmit(now, 1, &mut packet)?;
        packet.truncate(transmit.size);
        Some(packet)
    };
    let mut packets: Vec<_> = std::iter::from_fn(next_packet).collect();
    assert_eq!(packets.len(), 2);
    packets.truncate(if number.is_multiple_of(2) { 2 } else { 1 });
    packets
}

/// 2000 packets of random bytes. Every other one looks like the first packet of a handshake.
pub fn random_packets(seed: u64) -> impl Iterator<Item = Vec<u8>> {
    let mut chance = fastrand::Rng::with_seed(seed);
    (0..2000).map(move |i| {
        let mut packet: Vec<u8> = (0..chance.usize(0..1400)).map(|_| chance.u8(..)).collect();
        if let Some(first) = packet.first_mut().filter(|_| i % 2 == 0) {
            *first |= 0xc0;
        }
        packet
    })
}

/// A socket of one of many strangers, each with an address of its own where the system has as many.
pub fn stranger(number: u16) -> std::net::UdpSocket {
    let [high, low] = number.to_be_bytes();
    let own = std::net::UdpSocket::bind(SocketAddr::from(([127, 77, high, low], 0)));
    own.or_else(|_| std::net::UdpSocket::bind("127.0.0.1:0")).unwrap()
}
