//! `--health-url`: checks a service over HTTP, without starting a process.
//!
//! It follows the `httpGet` probe of Kubernetes: a GET on a new connection, no proxy, and a status from 200 to 399
//! passes. HTTPS verifies no certificate, because that of a service seldom names the address at which its host reaches it.

use std::error::Error;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::{Request, Response, header};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{self, ClientConfig, DigitallySignedStruct, SignatureScheme, crypto};

use crate::args::health_url::HealthUrl;
use crate::blocking::off_the_runtime;
use crate::daemon::hook::{OUTPUT_BYTES_MAX, sleep_while_awake};

/// A server logs an error if its client leaves early. So the check reads a usual body, although only the status counts.
const BODY_BYTES_MAX: usize = 64 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct FetchFailed {
    /// Continues a sentence that begins with the check's name. It never has the URL.
    pub(super) why: String,
    pub(super) is_timeout: bool,
    pub(super) body: Option<String>,
}

/// Boxing a connection compiles hyper once, with and without TLS.
trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}

/// Fetches `url`. A path is fetched at the `service`'s address.
pub(super) async fn fetch(
    url: &HealthUrl,
    service: Option<SocketAddr>,
    timeout: Duration,
) -> Result<(), FetchFailed> {
    // Dropping this closes the connection.
    let mut tasks = JoinSet::new();
    let response = tokio::select! {
        biased;
        response = get(url, service, &mut tasks) => response,
        () = sleep_while_awake(timeout) => {
            let why = format!("got no answer within {}", humantime::format_duration(timeout));
            return Err(FetchFailed { why, is_timeout: true, body: None });
        }
    };
    let failed = |why, body| FetchFailed { why, is_timeout: false, body };
    let response = response.map_err(|error| failed(format!("got no answer ({error})"), None))?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    let _ = tokio::time::timeout(BODY_TIMEOUT, read(response.into_body(), &mut body)).await;
    if (200..400).contains(&status) {
        return Ok(());
    }
    body.truncate(OUTPUT_BYTES_MAX.into());
    let body = Some(String::from_utf8_lossy(&body).trim().to_owned()).filter(|it| !it.is_empty());
    Err(failed(format!("got status {status}"), body))
}

async fn get(
    url: &HealthUrl,
    service: Option<SocketAddr>,
    tasks: &mut JoinSet<hyper::Result<()>>,
) -> Result<Response<Incoming>, Box<dyn Error + Send + Sync>> {
    let (connection, host): (Box<dyn Connection>, _) = match (url.host_and_port(), service) {
        (Some(host), _) => (connect(url).await?, host.to_owned()),
        (None, Some(service)) => (Box::new(TcpStream::connect(service).await?), service.to_string()),
        (None, None) => return Err("the member has no tag port".into()),
    };
    let query = url.0.query().map_or_default(|query| format!("?{query}"));
    let mut request = Request::get(format!("{}{query}", url.0.path()))
        .header(header::HOST, host)
        .header(header::USER_AGENT, concat!("gms/", env!("CARGO_PKG_VERSION")))
        .header(header::ACCEPT, "*/*")
        .header(header::CONNECTION, "close");
    if let Some(credentials) = url.credentials() {
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let plain = Vec::from_iter(percent_encoding::percent_decode_str(&format!("{user}:{password}")));
        request = request.header(header::AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(plain)));
    }
    // Small servers often compare the names of headers by case.
    let handshake = http1::Builder::new().title_case_headers(true).handshake(TokioIo::new(connection));
    let (mut sender, connection) = handshake.await?;
    tasks.spawn(connection);
    Ok(sender.send_request(request.body(Empty::<Bytes>::new())?).await?)
}

/// Connects to the host of a whole URL.
async fn connect(HealthUrl(url): &HealthUrl) -> Result<Box<dyn Connection>, Box<dyn Error + Send + Sync>> {
    let is_https = url.scheme_str() == Some("https");
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let port = url.port_u16().unwrap_or(if is_https { 443 } else { 80 });
    let addresses = if let Ok(ip) = host.parse::<IpAddr>() {
        vec![(ip, port).into()]
    } else {
        let name = (host.clone(), port);
        off_the_runtime(move || name.to_socket_addrs()).await.ok_or("no thread can be started")??.collect()
    };
    let stream = TcpStream::connect::<&[SocketAddr]>(&addresses).await?;
    if !is_https {
        return Ok(Box::new(stream));
    }
    stream.set_nodelay(true)?;
    Ok(Box::new(TLS.connect(ServerName::try_from(host)?, stream).await?))
}

async fn read(mut body: Incoming, start: &mut Vec<u8>) {
    while start.len() < BODY_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        start.extend_from_slice(frame.data_ref().map_or(&[][..], |data| &data[..]));
    }
}

static TLS: LazyLock<TlsConnector> = LazyLock::new(|| {
    let provider = crypto::aws_lc_rs::default_provider();
    let verifier = Arc::new(Unverified(provider.signature_verification_algorithms.supported_schemes()));
    let versions =
        ClientConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions();
    let unverified = versions.expect("aws-lc-rs supports the default versions").dangerous();
    let mut config = unverified.with_custom_certificate_verifier(verifier).with_no_client_auth();
    // The service's clients need a whole handshake too.
    config.resumption = Resumption::disabled();
    Arc::new(config).into()
});

/// Does not even read the certificate, so that one of X.509 version 1 works too.
#[derive(Debug)]
struct Unverified(Vec<SignatureScheme>);

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_tls12_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}
