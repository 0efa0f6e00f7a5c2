//! Asks the kernel which user listens at `--socket` or `--http`.

use gms_core::platform::IS_LINUX;
use gms_net::accounts::{SocketOwners, socket_peer};
use rustix::process::geteuid;
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use super::ask::PATIENCE;
use crate::args::{HttpAddr, RunArgs};

/// Returns the first of those addresses that answers, and the user who listens there.
pub(super) async fn find(args: &RunArgs) -> Option<(String, u32)> {
    if let Some(path) = &args.outside.socket
        && let Ok(stream) = UnixStream::connect(path).await
    {
        let peer = stream.peer_cred().ok()?;
        return Some((format!("unix:{}", path.display()), socket_peer(peer.uid(), peer.pid())?));
    }
    let HttpAddr::At(at) = args.outside.http else { return None };
    let stream = timeout(PATIENCE, TcpStream::connect(at)).await.ok()?.ok()?;
    Some((at.to_string(), SocketOwners::open().ok()?.of_listener(&stream)?))
}

/// Returns that address if this user or root listens there.
pub(super) async fn trusted_address(args: &RunArgs) -> Option<String> {
    match (find(args).await, args.outside.http) {
        (Some((at, user)), _) => [0, geteuid().as_raw()].contains(&user).then_some(at),
        // macOS names no user at a port, so root trusts none there.
        (None, HttpAddr::At(at)) if !IS_LINUX && !geteuid().is_root() => Some(at.to_string()),
        (None, _) => None,
    }
}
