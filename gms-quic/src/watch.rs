//! Watching another member: its QUIC connection and, where that is possible, a TCP connection beside it.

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

/// How long a watch lasts that got no TCP connection. The next one tries again, so a firewall
/// rule that is lifted does not slow takeovers down for good.
const RETRY_TCP_AFTER: Duration = Duration::from_secs(5);

/// Watches `member` over TCP, because only its kernel can prove a death. Falls back to [`watch`].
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

async fn open_tcp(
    shared: &Arc<Shared>,
    to: SocketAddr,
    member: MemberId,
) -> Result<Option<Watch<'static>>, WatchEnd> {
    loop {
        let link = link_to(shared, to).await?;
        tokio::select! {
            opened = tcp::open_watch(shared, &link, member) => return Ok(opened),
            // The other side forgets the password together with its QUIC connection.
            end = replaced(shared, &link) => end?,
        }
    }
}

/// Watches the process at `to` until a connection to it ends.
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

/// Waits until `link` ends. That ends the watch, unless another connection takes its place.
async fn replaced(shared: &Shared, link: &Link) -> Result<(), WatchEnd> {
    if let Some(end) = link.ended().await.watch_end() {
        return Err(end);
    }
    if shared.life.is_closing() {
        return Err(WatchEnd::Failed);
    }
    // The next connection has taken its place, or is about to.
    tokio::task::yield_now().await;
    Ok(())
}
