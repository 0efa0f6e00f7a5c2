//! Lets the commands and clients in a member's checks and hooks reach that member.
//!
//! They can't see the member's flags, and the default port may be another member's. So they get `GMS_AT`.
//! They don't get the member's secret, which a command with `--at` would send to another address.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::sync::OnceLock;

use crate::args::OutsideArgs;
use crate::args::addressee::socket_address;
use crate::network;

type Variable = (&'static str, OsString);

static VARIABLES: OnceLock<Vec<Variable>> = OnceLock::new();

/// Notes where this process's member listens. `port` is the open one, since `--http` may leave that to the system.
pub(super) fn note(args: &OutsideArgs, port: Option<SocketAddr>) {
    VARIABLES.get_or_init(|| leading_to(args, port));
}

/// Returns what to add to the environment of a check or a hook. A process without a member adds nothing.
pub(super) fn variables() -> impl Iterator<Item = Variable> {
    VARIABLES.get().into_iter().flatten().cloned()
}

fn leading_to(args: &OutsideArgs, port: Option<SocketAddr>) -> Vec<Variable> {
    // A hook may change its directory.
    let absolute = |path| std::path::absolute(path).ok();
    if let Some(socket) = args.socket.as_ref().and_then(absolute).and_then(|path| socket_address(&path)) {
        return vec![("GMS_AT", socket.into())];
    }
    // A command then refuses to guess, unless the user has named another member.
    let Some(port) = port else { return vec![("GMS_HTTP", "off".into())] };
    let is_https = args.http_cert.is_some();
    // Only the user knows the name in the certificate.
    if is_https && std::env::var_os("GMS_AT").is_some_and(|at| at.to_string_lossy().starts_with("https://")) {
        return Vec::new();
    }
    vec![("GMS_AT", network::http_address(port, is_https).into())]
}
