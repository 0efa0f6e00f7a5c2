//! Where a member listens, and how to connect to it.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

use super::account::FirstAccount;
use super::error::ErrorKind;
use super::pool::Pool;

/// Any kind of connection. Boxing it compiles hyper once for all kinds.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

#[derive(Clone)]
pub(super) struct Endpoint {
    /// `HOST:PORT`
    pub(super) host: String,
    /// The path at which the API is mounted, or nothing.
    pub(super) prefix: String,
    /// The path of a Unix socket.
    pub(super) socket: Option<String>,
    pub(super) pool: Pool,
    pub(super) account: FirstAccount,
    is_https: bool,
    tls: Option<TlsConnector>,
}

impl Endpoint {
    pub(super) fn new(address: &str) -> Self {
        if let Some(path) = address.strip_prefix("unix:") {
            return Self { socket: Some(path.into()), ..Self::new("localhost") };
        }
        let https = address.strip_prefix("https://");
        let rest = https.or_else(|| address.strip_prefix("http://")).unwrap_or(address).trim_end_matches('/');
        let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Self {
            host: host.into(),
            prefix: prefix.into(),
            socket: None,
            pool: Pool::default(),
            account: FirstAccount::default(),
            is_https: https.is_some(),
            tls: None,
        }
    }

    pub(super) fn trust(&mut self, pem: &[u8]) -> Result<(), ErrorKind> {
        let mut roots = RootCertStore::empty();
        let pem = gms_text::pem(pem);
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok));
        if roots.is_empty() {
            return Err(ErrorKind::Invalid("the CA's text holds no certificate".into()));
        }
        // The process's default provider may be another one, or ambiguous, which would panic.
        // With `gms_x509::provider`, every client would have to compile a parser of certificates.
        let provider = crypto::aws_lc_rs::default_provider();
        let config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&[&tokio_rustls::rustls::version::TLS13])
            .expect("aws-lc-rs supports TLS 1.3");
        self.tls = Some(Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into());
        // The pooled connections were verified against the previous CA.
        self.pool = Pool::default();
        Ok(())
    }

    pub(super) fn address(&self) -> String {
        self.socket
            .as_ref()
            .map_or_else(|| format!("{}{}", self.host, self.prefix), |path| format!("unix:{path}"))
    }

    /// Connects to `home`, an address that was reached before, or else resolves the name. If the host is a
    /// name, it also returns the address that it reached.
    pub(super) async fn connect(
        &self,
        home: Option<SocketAddr>,
    ) -> Result<(Box<dyn Stream>, Option<SocketAddr>), ErrorKind> {
        if let Some(path) = &self.socket {
            let stream = UnixStream::connect(path).await.map_err(ErrorKind::Unreachable)?;
            self.account.check_socket(&stream).map_err(ErrorKind::Unreachable)?;
            return Ok((Box::new(stream), None));
        }
        let stream = if let Some(home) = home
            && let Ok(stream) = TcpStream::connect(home).await
        {
            stream
        } else {
            let addresses = look_up(&self.host).await.map_err(ErrorKind::Unreachable)?;
            TcpStream::connect(addresses.as_slice()).await.map_err(ErrorKind::Unreachable)?
        };
        self.account.check_port(&stream).map_err(ErrorKind::Unreachable)?;
        stream.set_nodelay(true).map_err(ErrorKind::Unreachable)?;
        let peer = self.host.parse::<SocketAddr>().err().and_then(|_| stream.peer_addr().ok());
        if !self.is_https {
            return Ok((Box::new(stream), peer));
        }
        let tls = self.tls.as_ref().ok_or_else(|| ErrorKind::Invalid("https needs a CA".into()))?;
        let host = self.host.rsplit_once(':').map_or(self.host.as_str(), |(host, _)| host);
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
            .map_err(|error| ErrorKind::Invalid(error.to_string()))?;
        Ok((Box::new(tls.connect(name, stream).await.map_err(ErrorKind::Untrusted)?), peer))
    }
}

/// The addresses of `HOST:PORT`. tokio's own lookup panics if the process has used up its limit of tasks.
async fn look_up(host: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    let (host, (done, found)) = (host.to_owned(), tokio::sync::oneshot::channel());
    let look = move || drop(done.send(host.to_socket_addrs().map(Vec::from_iter)));
    let started = std::thread::Builder::new().name("gms-lookup".into()).spawn(look);
    started.map_err(|error| {
        io::Error::other(format!("no thread can be started to look the name up ({error})"))
    })?;
    found.await.map_err(io::Error::other)?
}

pub(super) async fn send(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
) -> Result<(Response<Incoming>, http1::SendRequest<Full<Bytes>>), ErrorKind> {
    let broken = |error| ErrorKind::Broken(io::Error::other(error));
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // A shutdown would also end the duplicate of the socket that `open_proof` returns.
    tokio::spawn(connection.without_shutdown());
    Ok((sender.send_request(request).await.map_err(broken)?, sender))
}
