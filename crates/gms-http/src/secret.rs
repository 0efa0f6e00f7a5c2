//! The password of the HTTP interface, which a reload replaces for all listeners at once.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use subtle::ConstantTimeEq as _;

/// The secret in use. Clones share it.
#[derive(Clone)]
pub struct Secret(Arc<RwLock<String>>);

impl Secret {
    /// Accepts only `secret` from the next request on.
    pub fn replace(&self, secret: String) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = secret;
    }

    /// Compares in constant time.
    pub(crate) fn matches(&self, sent: &str) -> bool {
        let secret = self.0.read().unwrap_or_else(PoisonError::into_inner);
        sent.as_bytes().ct_eq(secret.as_bytes()).into()
    }
}

impl From<&str> for Secret {
    fn from(secret: &str) -> Self {
        Self(Arc::new(RwLock::new(secret.into())))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The secret must not reach a log.
        f.write_str("Secret")
    }
}
