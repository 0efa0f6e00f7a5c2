//! The secret that lets a client release its turn (one term of ownership of a role) at any member.
//!
//! A client is another program that takes roles through a member. If that member dies, the client
//! can report elsewhere that it has stopped. A false report would let two owners overlap, so it
//! needs a secret that only this client received. The secret is a keyed hash of the role and the
//! fencing token, so any member with the key can check it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::token::Token;

/// The key from which a member derives its turns' secrets. Other members read it from the view, and
/// clients never see it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TurnKey(pub(crate) [u8; 32]);

impl TurnKey {
    //= docs/protocol.md#cl-10
    pub(crate) fn secret(&self, role: &str, token: Token) -> TurnSecret {
        let (mut hasher, mut secret) = (blake3::Hasher::new_keyed(&self.0), [0; 16]);
        hasher.update(&token.0.to_be_bytes()).update(role.as_bytes()).finalize_xof().fill(&mut secret);
        TurnSecret(secret)
    }

    /// Whether the turn has the secret that this key gives it.
    pub(crate) fn verifies(&self, turn: &StoppedTurn) -> bool {
        planted!(AnySecretReleases => return true);
        // Hashes compare in constant time.
        blake3::hash(&self.secret(&turn.role, turn.token).0) == blake3::hash(&turn.secret.0)
    }
}

/// Proves that a client was lent a turn. The fencing token can't, because it is public.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TurnSecret(pub(crate) [u8; 16]);

impl TurnSecret {
    /// Reads exactly 32 hexadecimal digits.
    pub fn from_hex(text: &str) -> Option<Self> {
        crate::model::identity::bytes_of_hex(text).map(Self)
    }

    /// Returns its 32 hexadecimal digits.
    pub fn to_hex(self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A client's statement that its work in a turn has stopped permanently.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct StoppedTurn {
    /// The role, lock or shard.
    pub role: String,
    /// The fencing token.
    pub token: Token,
    /// The secret that came with the turn.
    pub secret: TurnSecret,
}

impl StoppedTurn {
    /// Names the turn in `role` that has this token.
    pub fn new(role: impl Into<String>, token: Token, secret: TurnSecret) -> Self {
        Self { role: role.into(), token, secret }
    }
}

// Keys and secrets must not reach a log.
impl fmt::Debug for TurnKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TurnKey").finish_non_exhaustive()
    }
}

impl fmt::Debug for TurnSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TurnSecret").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    //= docs/protocol.md#cl-10
    fn a_secret_fits_one_turn_of_one_member() {
        let secret = TurnKey([1; 32]).secret("job", Token(7));
        // Members of other builds must come to the same one.
        let documented = blake3::keyed_hash(&[1; 32], b"\x00\x00\x00\x00\x00\x00\x00\x07job");
        assert_eq!(TurnSecret::from_hex(&documented.to_hex()[..32]), Some(secret));
        let fits =
            |(key, role, token)| TurnKey([key; 32]).verifies(&StoppedTurn::new(role, Token(token), secret));
        let cases = [(1, "job", 7), (2, "job", 7), (1, "other", 7), (1, "job", 8)];
        assert_eq!(cases.map(fits), [true, false, false, false]);
    }
}
