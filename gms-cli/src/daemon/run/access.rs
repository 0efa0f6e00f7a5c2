//! Keeps a member without a key or certificate off the network, unless the user passes `--insecure`.
//!
//! Anyone who reached its port could join. This module also names the key in use, for messages about a
//! mismatch.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use gms_api::EventKind;
use gms_core::event::{Event, Search, SeedAnswer, StopReason};
use gms_core::transport::Misfit;
use gms_udp::{Keys, Protection};

use crate::args::{Place, RunArgs, TransportName};
use crate::exit::Failure;

/// What makes a member safe to reach.
const fn remedy(transport: TransportName) -> &'static str {
    match transport {
        TransportName::Udp => {
            "add --key FILE (`gms keygen --out FILE` makes one), or --insecure if only trusted machines reach it"
        }
        TransportName::Quic => {
            "add --tls-cert, --tls-key and --tls-ca (see `gms certs`), or --insecure if only trusted machines reach it"
        }
    }
}

/// Whether the member has neither a key nor certificates.
pub(super) fn is_open(args: &RunArgs) -> bool {
    args.key.is_none() && args.quic.tls_cert.is_none()
}

/// Refuses a member that others could reach, or should reach, without a key, and certificates that
/// its transport would ignore.
pub(crate) fn validate(args: &RunArgs) -> Result<(), Failure> {
    if args.transport == TransportName::Udp && args.quic.tls_cert.is_some() {
        return Err(Failure::usage(
            "--tls-cert needs --transport quic: over udp, members have a key (--key) instead of certificates; add that flag, \
             or leave the certificates out",
        ));
    }
    if !is_open(args) || args.insecure {
        return Ok(());
    }
    let remedy = remedy(args.transport);
    let exposed = |bind: &dyn fmt::Display| {
        Failure::usage(format!("anyone who reaches --bind {bind} could join: {remedy}"))
    };
    match &args.bind {
        Some(Place::At(bind)) if bind.addr.ip().to_canonical().is_loopback() => Ok(()),
        Some(Place::At(bind)) if args.is_replica() && !bind.has_port => Err(exposed(&bind.addr.ip())),
        Some(Place::At(bind)) => Err(exposed(&bind.addr)),
        // Even `lo` may have an address that other hosts reach.
        Some(Place::On(network)) => Err(exposed(network)),
        None => match args.join_hosts().iter().find(|seed| !is_here(seed)) {
            Some(seed) => Err(Failure::usage(format!(
                "without a key or a certificate, this member listens on this host only, and --join names another one ({seed}): {remedy}"
            ))),
            None => Ok(()),
        },
    }
}

/// Refuses a member without credentials where the kernel does not say which user owns a socket.
pub(super) fn users_unknown(transport: TransportName) -> Failure {
    let remedy = remedy(transport);
    Failure::usage(format!(
        "every local user could join, because this system can't tell them apart: {remedy}"
    ))
}

/// Says how others can join a member at `addr` that has started its own cluster.
pub(super) fn how_to_join(args: &RunArgs, addr: SocketAddr) -> String {
    let limit = if is_open(args) && !args.insecure {
        format!("only this host can reach it, unless you {}", remedy(args.transport))
    } else {
        String::from(
            "the cluster stops without it, unless all members list the same three hosts in --join, or use --join any:HOST",
        )
    };
    format!("this member is the only voter of a new cluster, and others can --join {addr}; {limit}")
}

/// Whether a seed's name says that it is on this host.
fn is_here(seed: &str) -> bool {
    let host = seed.rsplit_once(':').map_or(seed, |(host, _)| host);
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    ip.map_or(host == "localhost", |ip| ip.to_canonical().is_loopback())
}

/// The key that this member uses.
#[derive(Clone)]
pub(super) struct OwnKey {
    pub(super) file: Option<PathBuf>,
    /// The keys in use; none over QUIC.
    pub(super) keys: Option<Keys>,
}

impl fmt::Display for OwnKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(file) = &self.file else { return f.write_str("this member has no key") };
        let file = file.display();
        let own = self.keys.as_ref().map(|keys| keys.status().own).unwrap_or_default();
        match own.first() {
            Some(Protection::Key(key)) => write!(f, "this member uses key {key} from {file}")?,
            _ => write!(f, "this member sends without a key, as {file} says")?,
        }
        let others: Vec<String> = own.iter().skip(1).map(ToString::to_string).collect();
        if others.is_empty() { Ok(()) } else { write!(f, ", and accepts {}", others.join(", ")) }
    }
}

impl OwnKey {
    /// Names this member's key in the event that it waits because a seed has another one.
    pub(super) fn advise(&self, event: &Event, described: &mut EventKind) {
        if let (Event::Waiting { search, .. }, EventKind::Waiting { advice, .. }) = (event, described)
            && any_has_another_key(search)
        {
            advice.push_str(&format!("; {self}"));
        }
    }
}

/// Whether a member ended because a seed has another key.
pub(super) fn is_end_about_keys(reason: &StopReason) -> bool {
    matches!(reason, StopReason::JoinFailed(failure) if any_has_another_key(&failure.search))
}

fn any_has_another_key(search: &Search) -> bool {
    search.answers().iter().any(|(_, answer)| *answer == SeedAnswer::Misfit(Misfit::Key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_on_this_host_are_known_by_their_names() {
        for (seed, here) in [
            ("127.0.0.1:7790", true),
            ("[::1]:7790", true),
            ("localhost:7790", true),
            ("10.0.0.1:7790", false),
            ("orders-1:7790", false),
        ] {
            assert_eq!(is_here(seed), here, "{seed}");
        }
    }
}
