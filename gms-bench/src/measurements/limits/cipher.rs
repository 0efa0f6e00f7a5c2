//! A minimal version of GMS's UDP encryption, as the baseline for rates with a cluster key.
//!
//! It does only the unavoidable work: AES-256-GCM with a key for each peer, without look-ups or
//! replay checks. Each key is derived from the shared secret and two *salts*, 8-byte values that
//! identify the sender and the receiver.
//!
//! It writes the format of `docs/protocol.md#sealed-bytes`, so the benchmark's fake members can
//! also use it to send to a real transport.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use gms_udp::{BindError, Key, UdpTransport};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Prk};

/// The secret, and its line in a key file. It protects only made-up heartbeats on loopback.
const SECRET: [u8; 32] = [0; 32];
const KEY: &str = "gms-key-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// The first byte of an encrypted datagram.
const LEAD: u8 = 0x21;
/// The size of the header: that byte, the key's fingerprint, the sender's salt and a counter.
const HEADER_BYTES: usize = 15;

/// The keys between one receiver and its peers. A peer's salt is its number plus one.
#[derive(Debug)]
pub(super) struct Cipher {
    keys: Vec<LessSafeKey>,
    fingerprint: [u8; 2],
    sealed: u32,
}

impl Cipher {
    pub(super) fn new(peers: usize, receiver_salt: [u8; 8]) -> Self {
        let secret = Prk::new_less_safe(HKDF_SHA256, &SECRET);
        let derive = |peer| {
            let info = [&b"gms datagram"[..], &salt(peer), &receiver_salt];
            LessSafeKey::new(UnboundKey::from(secret.expand(&info, &AES_256_GCM).expect("a key is short")))
        };
        Self {
            keys: (0..peers).map(derive).collect(),
            fingerprint: key().fingerprint().0.to_be_bytes(),
            sealed: 0,
        }
    }

    /// Creates keys for sending to the real transport at `to`.
    ///
    /// The transport answers a datagram made with the wrong salt with a challenge, which reveals
    /// its own.
    pub(super) fn for_transport(peers: usize, to: SocketAddr) -> io::Result<Self> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        socket.set_read_timeout(Some(Duration::from_secs(10)))?;
        let (mut hello, mut challenge) = (Vec::new(), [0; 9]);
        Self::new(1, [0; 8]).seal(0, b"", &mut hello);
        socket.send_to(&hello, to)?;
        socket.recv(&mut challenge)?;
        let [_lead, salt @ ..] = challenge;
        Ok(Self::new(peers, salt))
    }

    /// Encrypts `message`, and appends the datagram to `out`.
    pub(super) fn seal(&mut self, peer: usize, message: &[u8], out: &mut Vec<u8>) {
        self.sealed += 1;
        let (count, body) = (self.sealed.to_be_bytes(), out.len() + HEADER_BYTES);
        for part in [&[LEAD][..], &self.fingerprint, &salt(peer), &count, message] {
            out.extend_from_slice(part);
        }
        let tag = self.keys[peer].seal_in_place_separate_tag(nonce(count), Aad::empty(), &mut out[body..]);
        out.extend_from_slice(tag.expect("a heartbeat is short").as_ref());
    }

    /// Returns the message, if the datagram is authentic.
    pub(super) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a mut [u8]> {
        let (header, body) = datagram.split_first_chunk_mut::<HEADER_BYTES>()?;
        let [_, _, _, salt @ .., a, b, c, d] = *header;
        let peer = usize::try_from(u64::from_be_bytes(salt)).ok()?.checked_sub(1)?;
        self.keys.get(peer)?.open_in_place(nonce([a, b, c, d]), Aad::empty(), body).ok()
    }
}

/// A transport on loopback, with the key of [`Cipher`] or without any.
pub(super) async fn transport(has_key: bool) -> Result<UdpTransport, BindError> {
    let builder = UdpTransport::builder();
    let builder = if has_key { builder.keys(gms_udp::KeyRing::from(key())) } else { builder.insecure(true) };
    builder.bind("127.0.0.1:0").await
}

fn key() -> Key {
    KEY.parse().expect("it is a key")
}

fn salt(peer: usize) -> [u8; 8] {
    (peer as u64 + 1).to_be_bytes()
}

fn nonce([a, b, c, d]: [u8; 4]) -> Nonce {
    Nonce::assume_unique_for_key([0, 0, 0, 0, 0, 0, 0, 0, a, b, c, d])
}
