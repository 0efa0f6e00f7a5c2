//! A client for a member's HTTP API: encodes requests, fails over between addresses, and parses the answers.
//!
//! Most requests use a new connection. Those about *claims*, a program's requests for jobs and locks, are
//! frequent. They reuse connections, and go to the claim's *home*, the IP address that opened it.

pub(crate) mod account;
mod blocking;
pub(crate) mod changes;
pub(crate) mod claims;
mod endpoint;
pub(crate) mod error;
pub(crate) mod events;
mod failover;
mod homes;
mod members;
mod platform;
mod pool;
pub(crate) mod requests;
mod sse;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::http::request::Builder;
use hyper::{Request, Response, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub use blocking::Blocking;
pub use error::{Error, ErrorKind};
pub use events::Events;
pub use members::MemberWatch;

use crate::routes::{JSON, Method, OPEN_CLAIM, PROPOSE, RELEASE_BY_SECRET, RENEW, RENEW_ALL, Route, Spec};
use endpoint::Endpoint;
use failover::Round;
use homes::Homes;
use pool::Connection;

/// The largest answer: a view of 10 000 members.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// All but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Asks a member. It needs a tokio runtime; [`Blocking`] brings its own.
///
/// Every request fails with an [`Error`] if the member can't be reached, refuses, or sends anything
/// but the expected type.
#[derive(Clone)]
pub struct Client {
    endpoint: Endpoint,
    fallbacks: Vec<Endpoint>,
    /// The place of the address at which requests about the cluster begin. Clones share it.
    preferred: Arc<AtomicUsize>,
    homes: Homes,
    secret: Option<String>,
    timeout: Duration,
}

impl Client {
    /// Creates a client for `HOST:PORT` or `unix:PATH`, without connecting yet.
    ///
    /// The address may begin with `http://` or `https://`, and end with the path at which a program
    /// has mounted the API. HTTPS needs [`with_ca`](Self::with_ca). For a [`SocketAddr`], use `Client::from`.
    ///
    /// Separate several addresses by commas or spaces. Requests about the cluster try them in order,
    /// and begin with the one that answered last. Requests about one member, such as
    /// [`leave`](Self::leave), go only to the first.
    pub fn new(address: &str) -> Self {
        let mut endpoints = gms_text::addresses(address).into_iter().map(|address| Endpoint::new(&address));
        Self {
            endpoint: endpoints.next().unwrap_or_else(|| Endpoint::new("")),
            fallbacks: endpoints.collect(),
            preferred: Arc::default(),
            homes: Homes::default(),
            secret: None,
            timeout: Duration::from_secs(10),
        }
    }

    /// Sends this secret with writes.
    #[must_use]
    pub fn with_secret(self, secret: impl Into<String>) -> Self {
        Self { secret: Some(secret.into()), ..self }
    }

    /// Sets how long a whole request may take at each address. The default is 10 s.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Trusts the CAs in this PEM text, and no others.
    ///
    /// # Errors
    ///
    /// Fails if the text holds no certificate.
    pub fn with_ca(mut self, pem: &[u8]) -> Result<Self, Error> {
        let trusted = self
            .fallbacks
            .iter_mut()
            .chain([&mut self.endpoint])
            .try_for_each(|endpoint| endpoint.trust(pem));
        trusted.map_err(|kind| self.error(kind))?;
        Ok(self)
    }

    async fn call<In: Serialize, Out: DeserializeOwned>(
        &self,
        route: Route<In, Out>,
        name: &str,
        input: In,
    ) -> Result<Out, Error> {
        let input = serde_json::to_value(input).expect("all keys are text");
        // Boxed, so that the caller's future stays small.
        let (asked, body) = Box::pin(self.exchange(route.spec, name, input)).await?;
        parse(&body).map_err(|kind| asked.error(kind))
    }

    /// The part of a call that needs no types, so that it is compiled once.
    async fn exchange(&self, spec: Spec, name: &str, input: Value) -> Result<(Self, Bytes), Error> {
        let mut round = Round::new(self, spec);
        loop {
            let client = round.client();
            match client.exchange_once(spec, name, &input).await {
                Ok(body) => return Ok((client, body)),
                Err(error) => round.go_on(error)?,
            }
        }
    }

    async fn exchange_once(&self, spec: Spec, name: &str, input: &Value) -> Result<Bytes, Error> {
        let path = spec.path.replace("{name}", &escape(name));
        // A client repeats a late renewal before that times out, and starts a new session for it.
        let may_be_retry =
            spec.path == RENEW.spec.path || spec.path == RENEW_ALL.spec.path && input["session"].is_null();
        let attempt = self.endpoint.pool.attempt(&path, may_be_retry);
        let (request, body) = match spec.method {
            Method::Get => (self.request(&(path + &query(input))), String::new()),
            Method::Post => {
                let mut request = self.request(&path).method("POST").header(header::CONTENT_TYPE, JSON);
                if let Some(secret) = &self.secret {
                    request = request.header(header::AUTHORIZATION, format!("Bearer {secret}"));
                }
                (request, if input.is_null() { String::new() } else { input.to_string() })
            }
        };
        let is_result = spec.path == PROPOSE.spec.path && !input["outcome"].is_null();
        let exchange = async {
            let request = with_body(request, body)?;
            // A kept connection may turn out to be closed, and only these requests are safe to repeat.
            let keeps = [OPEN_CLAIM.spec, RENEW_ALL.spec, RELEASE_BY_SECRET.spec]
                .iter()
                .any(|it| spec.path.starts_with(it.path));
            let home = self.homes.of(spec, name);
            let kept = if keeps { self.endpoint.pool.take(home) } else { None };
            let mut sent = self.send(&request, home, kept).await;
            // A lost result repeats its run. A session's long poll may hold the last connection that works.
            //= docs/protocol.md#cl-11
            if is_result
                && matches!(sent, Err(ErrorKind::Unreachable(_)))
                && let Some(kept) = self.endpoint.pool.take_after(RENEW_ALL.spec.path, home).await
            {
                sent = self.send(&request, home, Some(kept)).await;
            }
            let (response, connection) = sent?;
            let answer = read(response).await?;
            if let Some(peer) = connection.peer {
                self.homes.note(spec, name, peer, &answer);
            }
            if keeps {
                self.endpoint.pool.put(connection);
            }
            Ok(answer)
        };
        let result = self.in_time(exchange).await;
        attempt.end(result.as_ref().err().map(|error| &error.kind));
        result
    }

    fn request(&self, path: &str) -> Builder {
        Request::get(format!("{}{path}", self.endpoint.prefix)).header(header::HOST, &self.endpoint.host)
    }

    /// Returns the response if it is a success, and the connection that gave it.
    async fn send(
        &self,
        request: &Request<Full<Bytes>>,
        home: Option<SocketAddr>,
        kept: Option<Connection>,
    ) -> Result<(Response<Incoming>, Connection), ErrorKind> {
        if let Some(mut kept) = kept
            && kept.sender.ready().await.is_ok()
            && let Ok(response) = kept.sender.send_request(request.clone()).await
        {
            return Ok((successful(response).await?, kept));
        }
        let (stream, peer) = self.endpoint.connect(home).await?;
        let (response, sender) = endpoint::send(stream, request.clone()).await?;
        Ok((successful(response).await?, Connection { sender, peer }))
    }

    async fn in_time<T>(&self, work: impl Future<Output = Result<T, ErrorKind>>) -> Result<T, Error> {
        let result = tokio::time::timeout(self.timeout, work).await;
        result.unwrap_or(Err(ErrorKind::TimedOut(self.timeout))).map_err(|kind| self.error(kind))
    }

    fn error(&self, kind: ErrorKind) -> Error {
        Error { address: self.endpoint.address(), kind }
    }
}

impl From<SocketAddr> for Client {
    /// Creates a client for plain HTTP at this address, without connecting yet.
    fn from(address: SocketAddr) -> Self {
        Self::new(&address.to_string())
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The secret must not reach a log.
        f.debug_struct("Client").field("address", &self.endpoint.address()).finish_non_exhaustive()
    }
}

fn with_body(request: Builder, body: String) -> Result<Request<Full<Bytes>>, ErrorKind> {
    request.body(Full::from(body)).map_err(|error| ErrorKind::Invalid(error.to_string()))
}

async fn successful(response: Response<Incoming>) -> Result<Response<Incoming>, ErrorKind> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    Err(match parse(&read(response).await?) {
        Ok(problem) => ErrorKind::Refused(problem),
        Err(_) => ErrorKind::Unexpected(format!("it answered {status}")),
    })
}

async fn read(response: Response<Incoming>) -> Result<Bytes, ErrorKind> {
    match Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<hyper::Error>() => Err(ErrorKind::Truncated),
        Err(_) => Err(ErrorKind::Unexpected("its answer is longer than 16 MiB".into())),
    }
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorKind> {
    serde_json::from_slice(body).map_err(|error| ErrorKind::of_json(&error))
}

fn query(input: &Value) -> String {
    let mut query = String::new();
    for (key, value) in input.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let value = value.as_str().map_or_else(|| value.to_string(), escape);
        query.push_str(&format!("{}{key}={value}", if query.is_empty() { '?' } else { '&' }));
    }
    query
}

fn escape(name: &str) -> String {
    utf8_percent_encode(name, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::{Client, SocketAddr, escape};

    #[test]
    fn a_client_takes_a_socket_address() {
        for text in ["127.0.0.1:7780", "[::1]:7780"] {
            assert_eq!(Client::from(text.parse::<SocketAddr>().unwrap()).endpoint.address(), text);
        }
    }

    #[test]
    fn names_are_escaped_for_paths() {
        assert_eq!(escape("orders-1"), "orders-1");
        assert_eq!(escape("a/b ü"), "a%2Fb%20%C3%BC");
    }
}
