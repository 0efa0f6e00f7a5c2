//! Builds the HTTP client with which a command reaches the member at `--at`, and explains its errors.
//!
//! The Debian package's member also has a Unix socket. Commands use that if the default port is closed. Writes
//! prefer it to the same member's port: it needs no secret, and shows the caller's groups and its death.

use std::io::ErrorKind::{ConnectionRefused, PermissionDenied};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use gms_api::client::{Blocking, Client, Error, ErrorKind};
use gms_core::seeds::SeedName;

use crate::args::{At, Secret};
use crate::exit::Failure;
use crate::{files, network, package};

/// How long a member may take to say who it is. The command's own timeout may be far too long for that.
const ID_TIMEOUT: Duration = Duration::from_secs(10);

/// A member of this host that is alive answers at once.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(1);

fn package_socket() -> String {
    format!("unix:{}", package::SOCKET)
}

/// `at`, or the package's socket if the user has named no member, and none is at the default port.
pub(crate) fn located(at: &At) -> At {
    let is_closed =
        || at.at.parse().is_ok_and(|port| TcpStream::connect_timeout(&port, LOCAL_TIMEOUT).is_err());
    let may_use_socket = || match UnixStream::connect(package::SOCKET) {
        Ok(_) => true,
        // A refusal means that this user has permission, and the member is down or restarting.
        Err(error) => error.kind() == ConnectionRefused,
    };
    let takes_socket = package::is_socket_allowed()
        && at.at == network::default_http()
        && package::has(package::SOCKET)
        && is_closed()
        && may_use_socket();
    if takes_socket { At { at: package_socket(), ..at.clone() } } else { at.clone() }
}

/// A client for commands that only read.
pub(crate) fn reader(at: &At) -> Result<Blocking, Failure> {
    blocking(client(at, &Secret { http_secret: None })?)
}

/// A reader that asks only the first address in `--at`, for commands where another member's answer would mislead.
pub(crate) fn first_reader(at: &At) -> Result<Blocking, Failure> {
    reader(&At { at: at.at.split(',').take(1).collect(), ..at.clone() })
}

/// A client for commands that change something.
pub(crate) fn writer(at: &At, secret: &Secret) -> Result<Blocking, Failure> {
    let member = blocking(client(at, secret)?)?;
    let Some(socket) = LocalSocket::new(at.timeout, secret) else { return Ok(member) };
    if !member.ask(async |port| socket.has_member_of(port).await) {
        return Ok(member);
    }
    blocking(client(&At { at: format!("{},{}", package_socket(), at.at), ..at.clone() }, secret)?)
}

fn blocking(client: Client) -> Result<Blocking, Failure> {
    Blocking::new(client).map_err(|error| {
        Failure::fault(format!("no runtime can be started ({error}): look at the limits of this process"))
    })
}

/// The package's socket, which takes writes without a secret.
pub(crate) struct LocalSocket {
    pub(crate) client: Client,
    timeout: Duration,
}

impl LocalSocket {
    /// Returns `None` without the package, or if the user has given a secret for the port.
    pub(crate) fn new(timeout: Duration, secret: &Secret) -> Option<Self> {
        let is_wanted = secret.http_secret.is_none() && package::has(package::SOCKET);
        is_wanted.then(|| Self { client: Client::new(&package_socket()).with_timeout(timeout), timeout })
    }

    /// Whether the socket and the first address of `port` lead to the same member.
    pub(crate) async fn has_member_of(&self, port: &Client) -> bool {
        let id = async |client: &Client, timeout| {
            let first_address = client.split().swap_remove(0);
            Some(gms_api::internal::peek_view(&first_address.with_timeout(timeout)).await.ok()?.id)
        };
        // The timeout is short, so that a frozen local member can't delay a request to another member.
        let Some(own) = id(&self.client, LOCAL_TIMEOUT.min(self.timeout)).await else { return false };
        id(port, ID_TIMEOUT.min(self.timeout)).await == Some(own)
    }
}

/// An async client, for a command with its own runtime.
pub(crate) fn client(at: &At, secret: &Secret) -> Result<Client, Failure> {
    let at = &located(at);
    let mut client = Client::new(&at.at).with_timeout(at.timeout);
    if package::is_socket_allowed() {
        client = gms_api::internal::at_default_port(client);
    }
    // The users of a socket need no secret, and may be unable to read the member's.
    let uses_tcp = at.at.split(',').any(|address| !address.starts_with("unix:"));
    if uses_tcp && let Some(file) = &secret.http_secret {
        client = client.with_secret(files::read_secret(file)?);
    }
    if at.at.split(',').any(|address| address.starts_with("https://")) {
        client = with_ca(client, at)?;
    }
    Ok(client)
}

fn with_ca(client: Client, at: &At) -> Result<Client, Failure> {
    let Some(file) = &at.http_ca else {
        let why = format!("--at {} needs --http-ca FILE, with the CA that signed its certificate", at.at);
        return Err(Failure::usage(why));
    };
    let wrong = |why: &str| Failure::usage(format!("--http-ca {} {why}", file.display()));
    let pem = files::read_text(file)
        .map_err(|error| wrong(&format!("can't be read ({error}): name a readable PEM file")))?;
    client.with_ca(pem.as_bytes()).map_err(|_| wrong("holds no certificate: name a PEM file with one"))
}

/// Advice on starting a member. Where the systemd unit is installed, `gms run` is the wrong advice: it would
/// start a separate cluster, and take the unit's ports.
fn how_to_start(at: &str) -> &'static str {
    let is_local = *at == package_socket() || *at == *network::default_http();
    match package::unit_file() {
        Some(_) if is_local => "start it with systemctl start gms (journalctl -u gms says why it stopped)",
        Some(_) => "start it with systemctl start gms on its host",
        None => "start one with gms run",
    }
}

/// Whether `at` names a TCP port beyond loopback, where a member serves its API only if it was told to.
fn is_beyond_loopback(at: &str) -> bool {
    let host = at.split('/').next().unwrap_or(at);
    !at.starts_with("unix:") && SeedName::parse(host).is_ok_and(|host| !host.is_loopback())
}

/// Whether the client itself has refused to connect, as to another user's listener. Waiting does not cure that.
pub(crate) fn names_its_step(error: &Error) -> bool {
    matches!(&error.kind, ErrorKind::Unreachable(why) if why.kind() == std::io::ErrorKind::Other)
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let at = &error.address;
        Self::fault(match &error.kind {
            ErrorKind::Refused(problem) => gms_text::escape(&problem.detail).into_owned(),
            ErrorKind::Unreachable(why) if why.kind() == PermissionDenied && at.starts_with("unix:") => {
                let socket = Path::new(at.trim_start_matches("unix:"));
                let why = gms_text::permissions::explain(socket, PermissionDenied.into());
                format!(
                    "this user may not use {at} ({why}): use sudo, join the socket's group or that of --operators, or start the member with another --socket-mode"
                )
            }
            _ if names_its_step(&error) => error.to_string(),
            ErrorKind::Unreachable(why) if is_beyond_loopback(at) && why.kind() == ConnectionRefused => {
                format!(
                    "no member answers at {at} (connection refused): by default a member's API listens only on loopback, so \
                 run this command on its host, or give it that address in --http"
                )
            }
            ErrorKind::Unreachable(why) if is_beyond_loopback(at) => {
                format!("no member answers at {at} ({why}): check --at, and the network to that host")
            }
            ErrorKind::Unreachable(why) => format!(
                "no member answers at {at} ({}): {}, or name the address of a running one with --at",
                if why.kind() == ConnectionRefused { "connection refused".into() } else { why.to_string() },
                how_to_start(at)
            ),
            ErrorKind::Untrusted(why) if let Some(why) = gms_api::internal::wrong_dates(why) => format!(
                "{at} can't be trusted ({why}): renew the member's --http-cert, or correct this host's clock"
            ),
            ErrorKind::Untrusted(why) => format!(
                "{at} can't be trusted ({why}): name the CA of its certificate with --http-ca, and ask for a name that \
                 the certificate contains"
            ),
            ErrorKind::TimedOut(time) => format!(
                "the member at {at} did not answer within {}: it may be stopped or overloaded{}; look at it, or wait \
                 longer with --timeout",
                gms_text::millis(time.as_millis().try_into().unwrap_or(u64::MAX)),
                if is_beyond_loopback(at) { ", or behind a firewall" } else { "" }
            ),
            ErrorKind::Broken(why) if at.starts_with("unix:") => {
                format!("{at} broke the connection ({why}): check that the member still runs")
            }
            ErrorKind::Broken(why) => format!(
                "{at} broke the connection ({why}): it must be the member's --http address, not its --bind, and begin \
                 with https:// if the member has --http-cert"
            ),
            ErrorKind::Truncated => {
                format!("the answer from {at} broke off: check that the member still runs, and try again")
            }
            ErrorKind::Unexpected(why) if at.starts_with("unix:") => {
                format!("what answers at {at} is no gms member ({why}): name a member's --socket with --at")
            }
            ErrorKind::Unexpected(why) => format!(
                "what answers at {at} is no gms member ({why}): name a member's --http address with --at"
            ),
            _ => error.to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_beyond_loopback_get_network_hints() {
        for at in ["10.0.0.2:7780", "web:7780/ops/gms", "[fd00::2]:7780"] {
            assert!(is_beyond_loopback(at), "{at}");
        }
        for at in ["127.0.0.1:7780/gms", "localhost:7780", "[::1]:7780", "0.0.0.0:7780", "unix:1"] {
            assert!(!is_beyond_loopback(at), "{at}");
        }
    }
}
