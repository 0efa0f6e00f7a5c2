//! The value of `--health-url`: a whole URL, or a path at the service's own address.
//!
//! A URL may hold a secret, so no error quotes it.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command};
use hyper::Uri;

const SHAPE: &str = "write a path such as /healthz, or a whole URL such as http://127.0.0.1:8080/healthz";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct HealthUrl(pub(crate) Uri);

/// Parses a [`HealthUrl`] for clap, which would quote it.
#[derive(Clone)]
pub(super) struct Unquoted;

impl TypedValueParser for Unquoted {
    type Value = HealthUrl;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
    ) -> Result<HealthUrl, clap::Error> {
        HealthUrl::parse.parse_ref(command, arg, text).map_err(|mut error| {
            error.insert(ContextKind::InvalidValue, ContextValue::String("…".into()));
            error
        })
    }
}

impl HealthUrl {
    fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.contains(|c: char| !c.is_ascii_graphic()) {
            return Err("a URL has only ASCII, and %20 for a space; a command belongs in health_cmd".into());
        }
        let url = Self(text.parse().map_err(|error| format!("this is no URL ({error}): {SHAPE}"))?);
        let has_host = url.0.host().is_some_and(|host| !host.is_empty());
        let is_whole = has_host && matches!(url.0.scheme_str(), Some("http" | "https"));
        if !is_whole && !text.starts_with('/') {
            return Err(SHAPE.into());
        }
        // The parser takes a port that is no number for a missing one.
        let lacks_port = url.host_and_port() == url.0.host();
        if !lacks_port && url.0.port_u16().is_none_or(|port| port == 0) {
            return Err("the URL's port is a number from 1 to 65535".into());
        }
        Ok(url)
    }

    /// Returns what the header `Host` says. `None` for a path.
    pub(crate) fn host_and_port(&self) -> Option<&str> {
        self.0.authority()?.as_str().rsplit('@').next()
    }

    /// Returns `USER:PASSWORD`, as the URL spells it.
    pub(crate) fn credentials(&self) -> Option<&str> {
        Some(self.0.authority()?.as_str().rsplit_once('@')?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_named_and_not_quoted() {
        for text in ["/", " /a?b=c#d ", "http://a_b", "HTTPS://u:p@[::1]:8443/x", "http://[::1]?x"] {
            assert!(HealthUrl::parse(text).is_ok(), "{text}");
        }
        for (text, wanted) in [
            ("", "write a path"),
            ("s3cret", "write a path"),
            ("localhost:8080/s3cret", "write a path"),
            ("ftp://host/s3cret", "write a path"),
            ("http://:80/s3cret", "write a path"),
            ("curl http://s3cret", "%20"),
            ("http://host:80800/s3cret", "from 1 to 65535"),
            ("http://host:$PORT/s3cret", "from 1 to 65535"),
        ] {
            let why = HealthUrl::parse(text).unwrap_err();
            assert!(why.contains(wanted) && !why.contains("s3cret"), "{text}: {why}");
        }
    }
}
