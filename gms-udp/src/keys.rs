//! Cluster keys: the shared secrets that encrypt and authenticate traffic between members.
//!
//! Traffic keys are derived from a cluster key with HKDF. A member can hold several cluster keys in
//! a [`KeyRing`], so operators can rotate them without downtime.

mod file;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::hkdf::{HKDF_SHA256, KeyType, Prk};
use thiserror::Error;
use zeroize::{Zeroize as _, Zeroizing};

pub use file::{KeyError, KeyFault};

/// The prefix of a key's text form.
const PREFIX: &str = "gms-key-1:";
/// The line in a key file that allows unencrypted traffic.
const INSECURE: &str = "insecure";
const SECRET_BYTES: usize = 32;

/// A secret that all members of a cluster share.
///
/// [`Display`](fmt::Display) and [`Debug`] show only its fingerprint. Its text is wiped after use,
/// and only the state for deriving traffic keys stays in memory.
#[derive(Clone)]
pub struct Key {
    prk: Prk,
    fingerprint: Fingerprint,
}

/// A short identifier of a key. It does not reveal the key, and is sent in plaintext.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Fingerprint(pub u16);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}", self.0)
    }
}

impl Key {
    /// Generates a key, and returns it as a line for a key file.
    ///
    /// # Errors
    ///
    /// Fails if the operating system provides no random bytes.
    pub fn generate() -> std::io::Result<Zeroizing<String>> {
        let mut secret = Zeroizing::new([0; SECRET_BYTES]);
        getrandom::fill(&mut *secret).map_err(std::io::Error::other)?;
        let encoded = Zeroizing::new(STANDARD.encode(secret.as_slice()));
        Ok(Zeroizing::new(format!("{PREFIX}{}", *encoded)))
    }

    fn new(secret: &[u8; SECRET_BYTES]) -> Self {
        let prk = Prk::new_less_safe(HKDF_SHA256, secret);
        let mut name = [0; 2];
        expand(&prk, &[b"gms fingerprint"], Two).fill(&mut name).expect("it asks for two bytes");
        Self { prk, fingerprint: Fingerprint(u16::from_be_bytes(name)) }
    }

    /// A short identifier of the key.
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Derives a traffic key. Different `info` labels give independent keys.
    //= docs/protocol.md#wr-3
    pub(crate) fn derive(&self, info: &[&[u8]]) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::from(expand(&self.prk, info, &AES_256_GCM)))
    }
}

fn expand<'a, L: KeyType>(prk: &'a Prk, info: &'a [&'a [u8]], length: L) -> ring::hkdf::Okm<'a, L> {
    prk.expand(info, length).expect("no key is longer than 255 hashes")
}

impl PartialEq for Key {
    /// Two keys can have one fingerprint, so this compares a longer value that each derives.
    fn eq(&self, other: &Self) -> bool {
        let digest = |key: &Self| {
            let mut digest = [0; SECRET_BYTES];
            expand(&key.prk, &[b"gms comparison"], HKDF_SHA256)
                .fill(&mut digest)
                .expect("it asks for one hash");
            digest
        };
        digest(self) == digest(other)
    }
}

/// The length of a fingerprint.
struct Two;

impl KeyType for Two {
    fn len(&self) -> usize {
        2
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.fingerprint)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fingerprint.fmt(f)
    }
}

/// The text is not a valid key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a key: write a line that `gms keygen` printed")]
pub struct NotAKey;

impl FromStr for Key {
    type Err = NotAKey;

    fn from_str(text: &str) -> Result<Self, NotAKey> {
        // A key from a file or a secret store often ends with a newline.
        let encoded = text.trim().strip_prefix(PREFIX).ok_or(NotAKey)?;
        let mut bytes = Zeroizing::new(STANDARD.decode(encoded).map_err(|_| NotAKey)?);
        let mut secret: [u8; SECRET_BYTES] = bytes.as_slice().try_into().map_err(|_| NotAKey)?;
        bytes.zeroize();
        let key = Self::new(&secret);
        secret.zeroize();
        Ok(key)
    }
}

/// How a message is protected: with a particular key, or not at all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Protection {
    /// No protection: anyone can read or forge the message.
    Insecure,
    /// Encryption with the key that has this fingerprint.
    Key(Fingerprint),
}

impl fmt::Display for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Insecure => f.write_str(INSECURE),
            Self::Key(key) => key.fmt(f),
        }
    }
}

/// The keys of a member, in the order of its key file. The first one encrypts, all of them decrypt.
///
/// One entry may be `insecure`, which stands for plaintext. A running cluster can thus turn on
/// encryption by an ordinary key rotation, from `insecure` to its first key.
#[derive(Clone, PartialEq, Debug)]
pub struct KeyRing {
    entries: Vec<Option<Key>>,
}

impl Default for KeyRing {
    /// Returns a ring without keys, which sends and accepts plaintext.
    fn default() -> Self {
        Self { entries: vec![None] }
    }
}

impl KeyRing {
    /// Lists the ring's entries in order. The first is used for sending.
    pub fn protections(&self) -> Vec<Protection> {
        let protection = |entry: &Option<Key>| match entry {
            None => Protection::Insecure,
            Some(key) => Protection::Key(key.fingerprint),
        };
        self.entries.iter().map(protection).collect()
    }

    /// The key that encrypts.
    pub(crate) fn first(&self) -> Option<&Key> {
        self.entries.first().and_then(Option::as_ref)
    }

    pub(crate) fn find(&self, fingerprint: Fingerprint) -> Option<&Key> {
        self.entries.iter().flatten().find(|key| key.fingerprint == fingerprint)
    }

    pub(crate) fn has_key(&self) -> bool {
        self.entries.iter().any(Option::is_some)
    }

    pub(crate) fn accepts(&self, protection: Protection) -> bool {
        self.protections().contains(&protection)
    }

    /// Returns whether the ring accepts plaintext.
    pub(crate) fn accepts_insecure(&self) -> bool {
        self.entries.iter().any(Option::is_none)
    }
}

impl From<Key> for KeyRing {
    fn from(key: Key) -> Self {
        Self { entries: vec![Some(key)] }
    }
}

/// The key ring, shared by the datagram socket and all connections.
pub(crate) type SharedRing = Arc<KeyRing>;

#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod testing {
    use super::*;

    /// Returns the fixed test key number `n`.
    pub(crate) fn key(n: u8) -> Key {
        Key::new(&[n; SECRET_BYTES])
    }

    /// Returns a ring of these test keys. 0 stands for `insecure`.
    pub(crate) fn ring(keys: &[u8]) -> SharedRing {
        Arc::new(KeyRing { entries: keys.iter().map(|n| (*n > 0).then(|| key(*n))).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_shown_by_its_fingerprint_only() {
        let text = "gms-key-1:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
        let key: Key = text.parse().unwrap();
        assert_eq!(key.fingerprint(), testing::key(1).fingerprint());
        assert_eq!(format!("{key:?}"), format!("Key({key})"));
        assert_eq!(key.to_string().len(), 4);
    }

    #[test]
    fn keys_with_one_fingerprint_may_differ() {
        let lookalike = Key { fingerprint: testing::key(1).fingerprint, ..testing::key(2) };
        assert_eq!(testing::key(1), testing::key(1));
        assert_ne!(testing::key(1), lookalike);
    }

    #[test]
    fn generated_keys_differ_and_can_be_read() {
        let (one, two) = (Key::generate().unwrap(), Key::generate().unwrap());
        assert_ne!(one, two);
        let secret = STANDARD.decode(one.strip_prefix(PREFIX).unwrap()).unwrap();
        let expected = derived(&Key::new(&secret.try_into().unwrap()));
        for (before, after) in [("", ""), ("", "\n"), (" ", "\r\n")] {
            let key = format!("{before}{}{after}", *one).parse().unwrap();
            assert_eq!(derived(&key), expected, "{after:?}");
        }
        assert_ne!(derived(&two.parse().unwrap()), expected);
    }

    /// Returns bytes that tell keys apart. A fingerprint is so short that two keys may share it.
    fn derived(key: &Key) -> [u8; 32] {
        let mut bytes = [0; 32];
        expand(&key.prk, &[b"test"], HKDF_SHA256).fill(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn text_that_is_no_key_is_refused() {
        for text in [
            "",
            "gms-key-1:",
            "gms-key-1:AQEB",
            "gms-key-2:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=",
            "x",
        ] {
            assert_eq!(text.parse::<Key>().unwrap_err(), NotAKey, "{text:?}");
        }
    }
}
