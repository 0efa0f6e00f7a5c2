//! Sends one frame over a connection of its own, and delivers the reply.
//!
//! All *links*, the long-lived connections, share the transport's socket. A load balancer therefore
//! takes even a new link for the same flow, and passes it to the same process. This connection has its
//! own socket instead. To the peer it is a link like any other, but it never replaces one here.

use std::net::SocketAddr;
use std::sync::Arc;

use gms_core::clock;
use gms_core::transport::SendFailure;
use quinn::Connection;
use tokio::time::timeout;

use crate::close_code::CloseCode;
use crate::end;
use crate::limits::SINGLE_USE_LASTS;
use crate::link::Link;
use crate::outbox::QueuedFrame;
use crate::shared::Shared;
use crate::socket::CheckSocket;
use crate::{check, connections, streams};

/// Must run within the transport's runtime.
pub(crate) async fn send(shared: Arc<Shared>, to: SocketAddr, frame: QueuedFrame) {
    let time_left = frame.deadline.since(clock::now());
    let connection =
        match timeout(time_left, connect(&shared, to)).await.unwrap_or(Err(SendFailure::TimedOut)) {
            Ok(connection) => connection,
            Err(failure) => return frame.settle(Err(failure)),
        };
    let link = Arc::new(Link::new(shared.new_serial(), to, connection, true, Arc::default()));
    connections::queue(&shared, &link, frame);
    // Shorter deadlines come with faster rounds, and the peer limits the connections of each host.
    let _ = timeout(SINGLE_USE_LASTS.min(time_left / 4), streams::read(&shared, &link)).await;
    link.connection.close(CloseCode::Replaced.code(), b"");
}

async fn connect(shared: &Shared, to: SocketAddr) -> Result<Connection, SendFailure> {
    let socket = CheckSocket::connect(shared.source.towards(to), to).map_err(|_| SendFailure::Unreachable)?;
    let (endpoint, tls) = (check::open(Arc::new(socket)).map_err(|_| SendFailure::Local)?, shared.tls());
    let connecting =
        endpoint.connect_with(tls.link.clone(), to, &tls.name).map_err(|_| SendFailure::Local)?;
    let connection = connecting.await.map_err(|error| end::dial_failure(&error))?;
    crate::users::check(shared, &connection).map_err(|error| end::dial_failure(&error))?;
    streams::wait_for_welcome(&connection).await.map_err(|error| end::dial_failure(&error))?;
    Ok(connection)
}
