//! The cryptography behind QUIC and HTTPS.

use rustls::crypto::{CryptoProvider, ring};

/// Returns the algorithms of ring, whichever provider the program has installed as its default.
///
/// rustls deprecates them for their lack of post-quantum key exchange. Its other provider, aws-lc-rs,
/// takes much longer to build, and the cluster keys need ring anyway.
#[allow(deprecated, reason = "ring lacks only post-quantum algorithms")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}
