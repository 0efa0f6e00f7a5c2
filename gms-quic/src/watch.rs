//! Watches a peer for a crash, by waiting for a connection to it to close.
//!
//! The kernel closes a dead process's TCP connections at once, but knows nothing of QUIC. So only
//! an idle TCP connection can prove a death. It authenticates with a password from the *link*, the
//! long-lived QUIC connection to that peer. If TCP is blocked, the watch follows the link alone,
//! whose end is only a hint.
//!
//! Links are also replaced while both members are healthy, as after simultaneous dials. The watch
//! then moves to the new link.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use gms_core::MemberId;
use gms_core::transport::{NoProof, SendFailure, Watch, WatchEnd, WatchReport};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::connections;
use crate::link::Link;
use crate::shared::Shared;
use crate::tcp;

/// How long a watch without TCP lasts. The next one tries TCP again, so fast failover returns once
/// a firewall rule is lifted.
const RETRY_TCP_AFTER: Duration = Duration::from_secs(5);

/// Watches `member` over TCP, and falls back to [`watch`]. Reports to `handshake` whether the end
/// of this watch can prove a death.
pub(crate) async fn prove(
    shared: Arc<Shared>,
    to: SocketAddr,
    member: MemberId,
    handshake: oneshot::Sender<Result<(), NoProof>>,
) -> WatchReport {
    let opened = match open_tcp(&shared, to, member).await {
        Ok(Some(opened)) => opened,
        Ok(None) => Watch::unproved(async {
            timeout(RETRY_TCP_AFTER, watch(shared, to)).await.unwrap_or(WatchEnd::Failed)
        }),
        Err(end) => return end.into(),
    };
    // The caller may have stopped waiting.
    let _ = handshake.send(opened.handshake());
    opened.ended().await
}

/// Opens a TCP watch, whose handshake asks whether the peer is `member`. Returns `Ok(None)` if TCP
/// fails, and `Err` with the result of the watch if the link fails.
async fn open_tcp(
    shared: &Arc<Shared>,
    to: SocketAddr,
    member: MemberId,
) -> Result<Option<Watch<'static>>, WatchEnd> {
    loop {
        let link = link_to(shared, to).await?;
        tokio::select! {
            opened = tcp::open_watch(shared, &link, member) => return Ok(opened),
            // Start over if the link is replaced, because the peer forgets the old link's password.
            end = replaced(shared, &link) => end?,
        }
    }
}

/// Watches the process at `to` until its link or TCP connection ends. This does not confirm which
/// member runs there, so the result is only a hint.
//= docs/protocol.md#fd-29
pub(crate) async fn watch(shared: Arc<Shared>, to: SocketAddr) -> WatchEnd {
    let mut link = match link_to(&shared, to).await {
        Ok(link) => link,
        Err(end) => return end,
    };
    let mut over_tcp = pin!(tcp::watch(Arc::clone(&shared), Arc::clone(&link)));
    loop {
        tokio::select! {
            end = &mut over_tcp => return end,
            end = replaced(&shared, &link) => if let Err(end) = end {
                return end;
            },
        }
        link = match link_to(&shared, to).await {
            Ok(link) => link,
            Err(end) => return end,
        };
    }
}

async fn link_to(shared: &Arc<Shared>, to: SocketAddr) -> Result<Arc<Link>, WatchEnd> {
    connections::link_to(shared, to).await.map_err(|failure| match failure {
        SendFailure::Refused => WatchEnd::Refused,
        _ => WatchEnd::Failed,
    })
}

/// Waits until `link` ends. Returns `Ok` if another link replaces it, or else the result of the
/// watch.
async fn replaced(shared: &Shared, link: &Link) -> Result<(), WatchEnd> {
    if let Some(end) = link.ended().await.watch_end() {
        return Err(end);
    }
    if shared.shutdown.is_closing() {
        return Err(WatchEnd::Failed);
    }
    // Let the new link register, if it has not yet.
    tokio::task::yield_now().await;
    Ok(())
}
