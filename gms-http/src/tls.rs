//! The server's certificate.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::{ServerConfig, crypto};

use crate::error::Error;

/// The files with a certificate and its key.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    cert: PathBuf,
    key: PathBuf,
}

impl Identity {
    /// Checks that the files can be used.
    pub(crate) fn new(cert: &Path, key: &Path) -> Result<Self, Error> {
        let identity = Self { cert: cert.to_owned(), key: key.to_owned() };
        identity.acceptor().map(|_| identity)
    }

    /// Reads the files again, so that a renewed certificate is used at once.
    pub(crate) fn acceptor(&self) -> Result<TlsAcceptor, Error> {
        let bad_key = |error| Error::Key(self.key.clone(), error);
        let chain = read(&self.cert).map_err(|error| Error::Certificate(self.cert.clone(), error))?;
        let key = read(&self.key).map_err(bad_key)?.remove(0);
        // The process's default provider may be another one, or ambiguous, which would panic.
        let config = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key));
        Ok(Arc::new(config.map_err(io::Error::other).map_err(bad_key)?).into())
    }
}

/// Returns at least one item of a PEM file.
fn read<T: PemObject>(file: &Path) -> io::Result<Vec<T>> {
    let text = gms_text::pem(&gms_text::bytes_from(gms_text::open_plain(file)?, gms_text::limits::TEXT)?);
    // The parser's own message quotes the line, which may be a key.
    let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "a PEM section is damaged");
    let items: Vec<T> = T::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>().map_err(damaged)?;
    if items.is_empty() { Err(io::Error::other(pem::Error::NoItemsFound)) } else { Ok(items) }
}
