//! Authenticated encryption (AES-256-GCM) of datagrams and streams under the shared cluster key.
//!
//! The submodules own no sockets and take their randomness as arguments, so tests can drive them
//! directly.

pub(crate) mod datagrams;
pub(crate) mod stream;
mod window;

use ring::aead::Nonce;

/// Size of the authentication tag.
const TAG_BYTES: usize = 16;

/// The nonce of message number `count` under its key.
fn nonce(count: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&count.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

/// Returns random bytes from the operating system.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system gave random bytes when the transport was bound");
    bytes
}
