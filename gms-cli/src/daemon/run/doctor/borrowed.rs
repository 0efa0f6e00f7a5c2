//! Gives a doctor without settings those of the running member, because status advises plain `gms doctor`.
//!
//! It takes only what the tests of the network need. The answer still chooses files to read and addresses to
//! contact, and any local user may have opened the port. So only a member of this user, or of root, counts.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::ValueEnum as _;
use gms_api::Config;
use gms_api::client::Client;
use gms_api::convert::variant_name;
use gms_core::seeds::DEFAULT_PORT;

use super::ask::PATIENCE;
use super::listener::{self, trusted_address};
use super::member::client;
use super::{access, binding, settings};
use crate::args::settings::{is_packaged, usual_file};
use crate::args::{Advertised, BindAddr, HttpAddr, Place, RunArgs, TransportName};
use crate::network;

/// Why the network can't be checked, and what to do.
pub(super) type Skipped = (String, &'static str);

/// Whether the doctor has no settings, but a member with some answers at `--http` or `--socket`.
///
/// The defaults would then describe another member, which lacks the key and finds its ports taken.
pub(super) async fn has_unknown_flags(args: &RunArgs) -> bool {
    let has_file = args.config.is_some() || usual_file().is_some() || is_packaged();
    let has_addresses = !args.join.is_empty() || args.bind.is_some();
    let is_bare = !has_file && !has_addresses && access::is_open(args);
    if !is_bare {
        return false;
    }
    let Some(client) = client(args) else { return false };
    // An embedded member shows no flags.
    let Ok(config) = client.config().await else { return client.view().await.is_ok() };
    let is_usual = |at: SocketAddr| at.ip() == network::loopback() && at.port() == DEFAULT_PORT;
    config.key.or(config.tls_cert).is_some()
        || config.cluster != args.cluster
        || config.transport != variant_name(args.transport)
        || !config.join.is_empty()
        || !config.bind.parse().is_ok_and(is_usual)
}

/// Returns why the doctor can't ask the running member, if that is another user's and has no credentials.
pub(super) async fn closed_to_this_user(args: &RunArgs) -> Option<Skipped> {
    let me = rustix::process::geteuid();
    let (at, user) = listener::find(args).await?;
    if me.is_root() || user == me.as_raw() {
        return None;
    }
    let config = Client::new(&at).with_timeout(PATIENCE).config().await.ok()?;
    let is_keyless = config.key.or(config.tls_cert).is_none() && !config.insecure;
    is_keyless.then(|| ("the member on this host belongs to another user, and has no key".into(), "use sudo"))
}

/// Returns `args` with the running member's settings.
pub(super) async fn borrow(args: &RunArgs) -> Result<RunArgs, Skipped> {
    if matches!(args.outside.http, HttpAddr::At(at) if !network::is_own(at.ip()) && !at.ip().is_unspecified())
    {
        return Err(("that member runs on another host".into(), "run gms doctor there"));
    }
    let Some(at) = trusted_address(args).await else {
        let next = "run gms doctor as the member's user, or give it the same flags as gms run";
        return Err(("the member on this host may belong to another user".into(), next));
    };
    let client = Client::new(&at).with_timeout(PATIENCE);
    let (config, view) = tokio::try_join!(client.config(), client.view()).map_err(|_| unknown())?;
    let mut args = args.clone();
    args.key = file(&config, config.key.as_deref())?;
    args.quic.tls_ca = file(&config, config.tls_ca.as_deref())?;
    args.quic.tls_cert = file(&config, config.tls_cert.as_deref())?;
    args.quic.tls_key = file(&config, config.tls_key.as_deref())?;
    args.transport = TransportName::from_str(&config.transport, false).map_err(|_| unknown())?;
    (args.name, args.cluster, args.insecure) = (Some(config.name), config.cluster, config.insecure);
    (args.join, args.member.seat) = (config.join, config.seat);
    (args.member.voters, args.member.members_only) = (config.voters, config.members_only);
    args.member.trust_dns = config.trust_dns_ms.map(|it| it.to_duration());
    // The stored seeds may have changed since its start.
    if config.state_dir.is_some() && !args.is_replica() && !args.join.is_empty() && !view.seeds.is_empty() {
        args.join = view.seeds.into_iter().map(|it| it.name).collect();
    }
    let [Ok(mut addr), Ok(advertised)] = [config.bind, config.addr].map(|it| it.parse::<SocketAddr>()) else {
        return Err(unknown());
    };
    if addr.port() == 0 {
        addr.set_port(advertised.port());
    }
    args.advertise = Some(Advertised::At(advertised.into()));
    // A member without --bind prefers IPv4, so leave the flag out where that gives the same address.
    if binding::choose(&args).await.ok() != Some(addr) || access::is_open(&args) {
        args.bind = Some(Place::At(BindAddr { addr, has_port: true }));
    }
    settings::validate(&args).map_err(|_| unknown())?;
    Ok(args)
}

/// Finds one of the member's files.
fn file(config: &Config, name: Option<&str>) -> Result<Option<PathBuf>, Skipped> {
    let Some(name) = name else { return Ok(None) };
    let path = Path::new(config.working_dir.as_deref().unwrap_or_default()).join(name);
    if path.is_relative() {
        return Err(unknown());
    }
    // Opening a pipe would wait for its writer.
    if !path.is_file() || File::open(&path).is_err() {
        let next = "use sudo, or give gms doctor the same flags as gms run";
        return Err((format!("this user can't read the member's {}", path.display()), next));
    }
    Ok(Some(path))
}

fn unknown() -> Skipped {
    let why = "the member on this host has settings that gms doctor was not given";
    (why.into(), "give gms doctor the same flags as gms run")
}
