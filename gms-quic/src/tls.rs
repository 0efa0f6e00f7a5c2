//! Builds the quinn and rustls configuration: certificates, ALPN protocols, keys, timeouts and
//! limits.
//!
//! There are two kinds of connections. A *link* is long-lived and carries messages. A *check*
//! carries one liveness request, and retransmits sooner.

use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{
    AckFrequencyConfig, ClientConfig, EndpointConfig, IdleTimeout, ServerConfig, TransportConfig, VarInt,
};
use quinn_proto::HashedConnectionIdGenerator;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::version::TLS13;

use crate::congestion;
use crate::expiry::CertificateInfo;
use crate::identity::{Identity, Material};
use crate::limits::{
    BIDI_STREAMS_MAX, CONNECTION_WINDOW, DATAGRAM_BUFFER, FIRST_WINDOW, LINK_RTT, SEND_WINDOW, STREAM_WINDOW,
    UNI_STREAMS_MAX,
};
use crate::naming;
use crate::tls_error::TlsError;
use crate::trust::Trust;
use crate::verify::{Anyone, Credentials, MembersOnly};

/// Limits on connection attempts that wait to be accepted: their number, and the bytes buffered for
/// each and for all.
const WAITING_MAX: usize = 1024;
const WAITING_BYTES: u64 = 8 << 10;
const WAITING_BYTES_ALL: u64 = 1 << 20;

/// The configuration for one set of certificates. A reload replaces all of it.
#[derive(Debug)]
pub(crate) struct Tls {
    /// For outgoing links.
    pub(crate) link: ClientConfig,
    /// For outgoing checks, apart from the settings that [`Self::check`] adds.
    check: ClientConfig,
    /// QUIC's idle timeout.
    idle: Duration,
    /// For incoming connections of both kinds.
    pub(crate) server: ServerConfig,
    /// The DNS name that this cluster's certificates must have.
    pub(crate) name: String,
    /// The chain and trusted roots for mutual TLS, or `None` if self-signed.
    pub(crate) credentials: Option<Credentials>,
    /// Finds the CA that signed a certificate, for status and reloads. `None` if self-signed.
    pub(crate) trust: Option<Trust>,
    /// The same with the CAs that were left out, if there are any. It judges only open connections.
    pub(crate) listed: Option<Trust>,
    /// The certificates in use, to warn before they expire.
    pub(crate) in_use: Vec<CertificateInfo>,
    /// The CAs that were outside their validity period, to load them once they are valid.
    pub(crate) left_out: Vec<CertificateInfo>,
}

impl Tls {
    /// Returns the configuration for an outgoing check that expects this round trip.
    pub(crate) fn check(&self, rtt: Duration) -> ClientConfig {
        let mut config = self.check.clone();
        config.transport_config(Arc::new(transport(self.idle, rtt)));
        config
    }

    /// Returns whether both configurations present the same certificate chain.
    pub(crate) fn has_same_chain(&self, other: &Self) -> bool {
        self.credentials.as_ref().map(|it| &it.chain) == other.credentials.as_ref().map(|it| &it.chain)
    }

    /// Returns a warning if switching to `next` changes the CA in a way that locks members out.
    pub(crate) fn replaced_by(&self, next: &Self) -> Option<String> {
        let provider = Arc::new(gms_x509::provider());
        self.credentials.as_ref()?.replaced_by(next.credentials.as_ref()?, &provider)
    }
}

/// The keys for stateless resets and connection ids. A process that restarts with the same private key
/// derives the same ones, so it recognizes its predecessor's connections and resets them at once.
pub(crate) struct Keys {
    reset: [u8; 32],
    ids: u64,
}

impl Keys {
    fn of(material: &Material) -> Self {
        let reset = blake3::derive_key("gms-quic 1 stateless reset", &material.secret);
        let ids = blake3::derive_key("gms-quic 1 connection ids", &material.secret);
        let mut first = [0; 8];
        first.copy_from_slice(&ids[..8]);
        Self { reset, ids: u64::from_le_bytes(first) }
    }

    pub(crate) fn endpoint_config(&self) -> EndpointConfig {
        let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &self.reset);
        let ids = self.ids;
        let mut config = EndpointConfig::new(Arc::new(key));
        // Keep QUIC's fixed bit set, because it distinguishes our packets from those of the plain
        // UDP transport.
        config.grease_quic_bit(false);
        config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
        config
    }
}

/// Loads and validates `identity`, logs its warnings, and builds the configuration. `idle` is the
/// idle timeout, and `before` is what a reload replaces.
pub(crate) fn prepare(
    identity: &Identity,
    cluster: &str,
    idle: Duration,
    before: Option<&Credentials>,
) -> Result<(Tls, Keys), TlsError> {
    let provider = Arc::new(gms_x509::provider());
    let material = identity.load(cluster, &provider, before)?;
    for note in &material.notes {
        tracing::warn!(target: "gms::quic", "{note}");
    }
    let keys = Keys::of(&material);
    let name = naming::certificate_name(cluster);
    let server = library(server_config(&material, cluster, &provider))?;
    let client = |protocol: Vec<u8>| library(client_config(&material, protocol, &provider));
    let link = client(naming::link_protocol(cluster))?;
    let check = client(naming::check_protocol(cluster))?;
    let mut server = ServerConfig::with_crypto(Arc::new(library(QuicServerConfig::try_from(server))?));
    server
        .transport_config(Arc::new(incoming_transport(idle)))
        // A NAT may give a peer another source port at any time. Only packets under the
        // connection's keys can move it, and quinn validates the new path before it sends much.
        .migration(true)
        .max_incoming(WAITING_MAX)
        .incoming_buffer_size(WAITING_BYTES)
        .incoming_buffer_size_total(WAITING_BYTES_ALL);
    let mut link = ClientConfig::new(Arc::new(library(QuicClientConfig::try_from(link))?));
    link.transport_config(Arc::new(transport(idle, LINK_RTT)));
    let check = ClientConfig::new(Arc::new(library(QuicClientConfig::try_from(check))?));
    Ok((
        Tls {
            link,
            check,
            idle,
            server,
            name,
            credentials: material.credentials,
            trust: material.trust,
            listed: material.listed,
            in_use: material.in_use,
            left_out: material.left_out,
        },
        keys,
    ))
}

fn library<T, E: std::fmt::Display>(made: Result<T, E>) -> Result<T, TlsError> {
    made.map_err(|error| TlsError::Library(error.to_string()))
}

//= docs/protocol.md#wr-6
fn server_config(
    material: &Material,
    cluster: &str,
    provider: &Arc<CryptoProvider>,
) -> Result<rustls::ServerConfig, rustls::Error> {
    let builder = rustls::ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])?;
    let builder = match &material.credentials {
        Some(credentials) => {
            let members = MembersOnly::new(
                Arc::clone(&credentials.roots),
                Arc::clone(provider),
                credentials.server_name()?,
            )?;
            builder.with_client_cert_verifier(Arc::new(members))
        }
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_single_cert(material.chain.clone(), material.key.clone_key())?;
    config.alpn_protocols = vec![naming::link_protocol(cluster), naming::check_protocol(cluster)];
    // Disable resumption and 0-RTT, so that every connection verifies certificates before it
    // carries data.
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(config)
}

fn client_config(
    material: &Material,
    protocol: Vec<u8>,
    provider: &Arc<CryptoProvider>,
) -> Result<rustls::ClientConfig, rustls::Error> {
    let builder = rustls::ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])?;
    let mut config = match &material.credentials {
        Some(credentials) => builder
            .with_root_certificates(Arc::clone(&credentials.roots))
            .with_client_auth_cert(material.chain.clone(), material.key.clone_key())?,
        None => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Anyone(Arc::clone(provider))))
            .with_no_client_auth(),
    };
    config.alpn_protocols = vec![protocol];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    Ok(config)
}

/// Returns the settings for incoming connections, whose receive window stays small until they
/// deliver a message.
//= docs/protocol.md#wr-4
fn incoming_transport(idle: Duration) -> TransportConfig {
    let mut config = transport(idle, LINK_RTT);
    config.receive_window(VarInt::from_u32(FIRST_WINDOW));
    config
}

/// Returns the common QUIC settings. Keep-alives are off because heartbeats do their job. MTU
/// discovery is off because it keeps sending probes, and QUIC needs 1200 bytes anyway.
fn transport(idle: Duration, rtt: Duration) -> TransportConfig {
    // A delayed acknowledgement would wake both sides a second time for each heartbeat.
    // Only the voters of a large cluster answer heartbeats, and could send both in one packet. But
    // quinn fixes this setting at the dial, and a joiner dials them before it knows the cluster's size.
    let mut acknowledge_at_once = AckFrequencyConfig::default();
    acknowledge_at_once.ack_eliciting_threshold(VarInt::from_u32(0));
    let mut config = TransportConfig::default();
    config
        .ack_frequency_config(Some(acknowledge_at_once))
        .congestion_controller_factory(Arc::new(congestion::Factory))
        .max_idle_timeout(IdleTimeout::try_from(idle).ok())
        .keep_alive_interval(None)
        .initial_rtt(rtt)
        .mtu_discovery_config(None)
        .max_concurrent_uni_streams(VarInt::from_u32(UNI_STREAMS_MAX))
        .max_concurrent_bidi_streams(VarInt::from_u32(BIDI_STREAMS_MAX))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW))
        .receive_window(VarInt::from_u32(CONNECTION_WINDOW))
        .send_window(SEND_WINDOW)
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER))
        .datagram_send_buffer_size(DATAGRAM_BUFFER)
        .allow_spin(false);
    config
}

#[cfg(test)]
mod tests {
    use rustls::crypto::aws_lc_rs::kx_group;
    use rustls::{ClientConnection, Connection, HandshakeKind, NamedGroup, ServerConnection};

    use super::*;

    /// Runs a handshake. Returns how it went, and its key exchange.
    fn shake_hands(client: CryptoProvider, server: CryptoProvider) -> (HandshakeKind, NamedGroup) {
        let (client, server) = (Arc::new(client), Arc::new(server));
        let material = Identity::SelfSigned.load("shop", &server, None).unwrap();
        let client = client_config(&material, naming::link_protocol("shop"), &client).unwrap();
        let server = server_config(&material, "shop", &server).unwrap();
        let name = naming::certificate_name("shop").try_into().unwrap();
        let mut client = Connection::from(ClientConnection::new(Arc::new(client), name).unwrap());
        let mut server = Connection::from(ServerConnection::new(Arc::new(server)).unwrap());
        for _round_trip in 0..2 {
            deliver(&mut client, &mut server);
            deliver(&mut server, &mut client);
        }
        assert!(!client.is_handshaking());
        (client.handshake_kind().unwrap(), client.negotiated_key_exchange_group().unwrap().name())
    }

    fn deliver(from: &mut Connection, to: &mut Connection) {
        while from.wants_write() {
            let mut bytes = Vec::new();
            from.write_tls(&mut bytes).unwrap();
            to.read_tls(&mut bytes.as_slice()).unwrap();
            to.process_new_packets().unwrap();
        }
    }

    //= docs/protocol.md#wr-6
    #[test]
    fn a_post_quantum_handshake_takes_one_round_trip() {
        let agreed = shake_hands(gms_x509::provider(), gms_x509::provider());
        assert_eq!(agreed, (HandshakeKind::Full, NamedGroup::X25519MLKEM768));
    }

    //= docs/protocol.md#wr-6
    #[test]
    fn the_last_release_agrees_on_x25519() {
        let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
        let old = CryptoProvider { kx_groups, ..gms_x509::provider() };
        let dialled_by_old = shake_hands(old.clone(), gms_x509::provider());
        assert_eq!(dialled_by_old, (HandshakeKind::Full, NamedGroup::X25519));
        let dialled_by_new = shake_hands(gms_x509::provider(), old);
        assert_eq!(dialled_by_new, (HandshakeKind::FullWithHelloRetryRequest, NamedGroup::X25519));
    }

    #[test]
    fn a_throwaway_key_uses_the_curve_p256() {
        let material = Identity::SelfSigned.load("shop", &Arc::new(gms_x509::provider()), None).unwrap();
        let key = rcgen::KeyPair::try_from(&material.key).unwrap();
        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }
}
