//! Why the API can't be served.

use std::io;
use std::path::PathBuf;

/// Why the API can't be served.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The secret can't be sent in a header.
    #[error("the secret is empty or has other characters than printable ASCII")]
    Secret,
    /// This file is unreadable or holds no certificate.
    #[error("{0} can't be used ({1}): name a readable PEM file with a certificate")]
    Certificate(PathBuf, io::Error),
    /// This file is unreadable or does not hold the certificate's key.
    #[error("{0} can't be used ({1}): name a readable PEM file with the certificate's private key")]
    Key(PathBuf, io::Error),
    /// Every user of this host may read this private key. The text names its owner, and the step.
    #[error("{0}: {1}")]
    ExposedKey(PathBuf, String),
    /// This history file can't be read or written.
    #[error("{0} can't be used ({1}): name a file in a writable place")]
    History(PathBuf, io::Error),
    /// The address can't be bound.
    #[error("the HTTP address can't be opened ({0}): choose another")]
    Listen(io::Error),
    /// The process is out of threads or file descriptors.
    #[error("the HTTP server can't be started ({0}): raise this process's limits")]
    Start(io::Error),
}
