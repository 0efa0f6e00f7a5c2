//! The cryptography behind QUIC and HTTPS.

use rustls::crypto::{CryptoProvider, aws_lc_rs};

/// Returns rustls's own choice of algorithms, whichever provider the program has installed.
pub fn provider() -> CryptoProvider {
    aws_lc_rs::default_provider()
}
