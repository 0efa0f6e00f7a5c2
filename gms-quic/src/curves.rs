//! Chooses the elliptic curves of a handshake.
//!
//! Each voter needs a handshake with every member, and each final check needs another. rustls and
//! rcgen both default to P-384, which adds over a third to the CPU time of a large cluster's start.

use rcgen::KeyPair;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::kx_group;

/// Returns the cryptography for connections between members. Every release offers X25519 first.
//= docs/protocol.md#wr-6
pub(crate) fn provider() -> CryptoProvider {
    // P-384 can't even come last. A rustls server takes it whenever both sides list it, and spends a
    // round trip to ask for such a key. Certificates may still use that curve.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    CryptoProvider { kx_groups, ..gms_x509::provider() }
}

/// Generates the private key for a certificate.
pub(crate) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
