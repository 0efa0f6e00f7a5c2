//! Padding for discovery requests.
//!
//! A request must be as large as its response, so that a forged source address amplifies nothing.

use std::fmt;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::DATAGRAM_BYTES_MAX;

/// Padding of this many zero bytes on the wire. Memory and traces hold only the count.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Zeros(pub usize);

static ZEROS: [u8; DATAGRAM_BYTES_MAX] = [0; DATAGRAM_BYTES_MAX];

impl Serialize for Zeros {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return self.0.serialize(serializer);
        }
        // Capping hides no error: with its header, such a datagram is too large either way.
        serializer.serialize_bytes(&ZEROS[..self.0.min(ZEROS.len())])
    }
}

impl<'de> Deserialize<'de> for Zeros {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return usize::deserialize(deserializer).map(Self);
        }
        deserializer.deserialize_bytes(Count)
    }
}

struct Count;

impl Visitor<'_> for Count {
    type Value = Zeros;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("zeros")
    }

    fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Zeros, E> {
        let is_zero = ZEROS.get(..bytes.len()) == Some(bytes);
        if is_zero { Ok(Zeros(bytes.len())) } else { Err(E::custom("something else than zeros")) }
    }
}
