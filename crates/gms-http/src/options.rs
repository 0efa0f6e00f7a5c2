//! The server's settings: its secret, TLS, and the files that keep its history.

use std::fmt;
use std::path::Path;

use crate::archive::{self, Archive};
use crate::error::Error;
use crate::runs::Store;
use crate::secret::Secret;
use crate::tls::Identity;

/// Settings for [`serve`](crate::serve) and [`router`](crate::router).
#[derive(Default)]
pub struct Options {
    pub(crate) secret: Option<Secret>,
    pub(crate) identity: Option<Identity>,
    pub(crate) archive: Archive,
    pub(crate) runs: Store,
}

impl Options {
    /// Returns the defaults: no secret, no TLS, and a history in memory only.
    pub fn new() -> Self {
        Self::default()
    }

    /// Allows writes only to those who send `Authorization: Bearer SECRET`, and makes them operators. Reads
    /// stay open to all.
    ///
    /// # Errors
    ///
    /// Fails unless the secret is one word of printable ASCII. White space around it is ignored.
    pub fn secret(self, secret: &str) -> Result<Self, Error> {
        let secret = secret.trim();
        if secret.is_empty() || !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::Secret);
        }
        Ok(Self { secret: Some(secret.into()), ..self })
    }

    /// Returns the handle through which a reload replaces the secret.
    #[doc(hidden)]
    pub fn shared_secret(&self) -> Option<Secret> {
        self.secret.clone()
    }

    /// Makes [`serve`](crate::serve) speak HTTPS. A mounted router leaves TLS to your server.
    ///
    /// Both PEM files are read for each connection, so a renewed certificate is used at once. While
    /// they are unusable or their disk hangs, the previous one stays. Status and the log warn before it
    /// expires. The process's default rustls provider is neither used nor set.
    ///
    /// # Errors
    ///
    /// Fails if a file can't be read, or if the key does not fit the certificate.
    pub fn tls(self, cert: impl AsRef<Path>, key: impl AsRef<Path>) -> Result<Self, Error> {
        Ok(Self { identity: Some(Identity::new(cert.as_ref(), key.as_ref())?), ..self })
    }

    /// Keeps what `gms why` and `gms history` know across restarts, in `path` and `path.old`.
    /// Absences from service go to `path.absences.gms`.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read or written. A full disk only causes a warning.
    pub fn history_file(self, path: impl AsRef<Path>) -> Result<Self, Error> {
        let path = path.as_ref();
        Ok(Self { archive: archive::open(path).map_err(|error| Error::History(path.into(), error))?, ..self })
    }

    /// Keeps the members' names in `PATH.gms`, to notice which are missing after a power cut. Call it after
    /// `history_file`.
    #[doc(hidden)]
    #[must_use]
    pub fn roster_file(self, path: impl AsRef<Path>) -> Self {
        self.archive.open_roster(path.as_ref());
        self
    }

    /// Keeps the last runs of scheduled jobs and their output across restarts, in the folder `path`.
    ///
    /// The folder is made with the first run. If it can't be used, the member warns and keeps runs in memory.
    #[must_use]
    pub fn runs_folder(self, path: impl AsRef<Path>) -> Self {
        Self { runs: Store::open(path.as_ref()), ..self }
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The secret must not reach a log.
        f.debug_struct("Options").field("tls", &self.identity).finish_non_exhaustive()
    }
}
