//! Decides which HTTP requests may read and write.
//!
//! Anyone may read. Writes need the secret, if one is set. Otherwise only local programs may write. A web
//! page could reach loopback through the user's browser, so `Host`, `Origin` and `Content-Type` are checked
//! too.

use axum::http::{HeaderMap, StatusCode, header};

use crate::app::{Access, Writes};
use crate::problem::Problem;
use crate::secret::Secret;

/// Lets a write through, or says what it lacks.
pub(super) fn check_write(writes: &Writes, headers: &HeaderMap) -> Result<(), Problem> {
    refusal(writes, headers).or_else(|| not_json(headers)).map_or(Ok(()), Err)
}

/// Refuses a foreign `Host`, against DNS rebinding. A page elsewhere could otherwise have its own name
/// resolved to 127.0.0.1, and the browser would take this interface for a part of that page.
pub(super) fn check_host(access: &Access, headers: &HeaderMap) -> Result<(), Problem> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or("localhost");
    if access.is_local && !names_this_host(host) {
        let detail = format!("{host:?} is not a name of this machine: ask for 127.0.0.1 or localhost");
        return Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, detail));
    }
    Ok(())
}

/// Whether `host` is an IP address or `localhost`, which no attacker's DNS can redirect.
fn names_this_host(host: &str) -> bool {
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.bytes().all(|b| b.is_ascii_digit()))
        .map_or(host, |(name, _)| name)
        .to_ascii_lowercase();
    let bare = name.trim_start_matches('[').trim_end_matches(']');
    bare.parse::<std::net::IpAddr>().is_ok() || name == "localhost" || name.ends_with(".localhost")
}

fn refusal(writes: &Writes, headers: &HeaderMap) -> Option<Problem> {
    match writes {
        Writes::Anyone => foreign_origin(headers).then(|| {
            Problem::new(
                StatusCode::FORBIDDEN,
                "writes from web pages are refused: use gms or another client, or --http-secret",
            )
        }),
        Writes::Nobody => Some(Problem::new(
            StatusCode::FORBIDDEN,
            "writes are refused, since this interface may be open beyond loopback without a secret: use the member's \
             --socket, or start it with --http-secret FILE, or with Options::secret if it is embedded",
        )),
        Writes::Bearer(secret) if bears(headers, secret) => None,
        Writes::Bearer(_) if sent_secret(headers).is_some() => Some(Problem::new(
            StatusCode::UNAUTHORIZED,
            "the secret is wrong: use the one in this member's --http-secret",
        )),
        Writes::Bearer(_) => Some(Problem::new(
            StatusCode::UNAUTHORIZED,
            "writes need the member's secret: send Authorization: Bearer SECRET, or give gms --http-secret FILE",
        )),
    }
}

/// Requires JSON, which a browser sends to another origin only after a CORS preflight.
fn not_json(headers: &HeaderMap) -> Option<Problem> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let is_json =
        kind.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"));
    let detail = "writes need the header Content-Type: application/json, also without a body";
    (!is_json).then(|| Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail))
}

/// Whether a web page sent this. Without a secret, no page may write.
fn foreign_origin(headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN)
}

fn sent_secret(headers: &HeaderMap) -> Option<&str> {
    let (scheme, secret) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    // The case of a scheme means nothing (RFC 9110, 11.1).
    scheme.eq_ignore_ascii_case("Bearer").then_some(secret)
}

/// Whether the member has a secret, and the client has sent it.
pub(super) fn has_secret(access: &Access, headers: &HeaderMap) -> bool {
    access.secret.as_ref().is_some_and(|secret| bears(headers, secret))
}

fn bears(headers: &HeaderMap, secret: &Secret) -> bool {
    sent_secret(headers).is_some_and(|sent| secret.matches(sent.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_and_localhost_are_names_of_this_machine() {
        for host in
            ["127.0.0.1:7780", "127.0.0.1", "[::1]:7780", "LocalHost:7780", "localhost:7780", "gms.localhost"]
        {
            assert!(names_this_host(host), "{host}");
        }
        for host in ["evil.example:7780", "localhost.evil.example", "127.0.0.1.evil.example:80", "", "x:y"] {
            assert!(!names_this_host(host), "{host}");
        }
    }
}
