//! Accepts incoming QUIC connections.
//!
//! Each must pass admission control (`gate.rs`) and finish its handshake in time. Its ALPN protocol
//! then selects the handler. A *check* carries one liveness request and its response. A *link*
//! stays open and carries all other messages. Until a connection has authenticated or delivered a
//! message, a newer one may evict it.

use std::sync::Arc;

use gms_core::clock;
use gms_core::member::canonical;
use gms_core::transport::DropReason;
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, ConnectionError, Endpoint, Incoming};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::check;
use crate::close_code::CloseCode;
use crate::connections;
use crate::gate::Reply;
use crate::link::Link;
use crate::naming;
use crate::report;
use crate::shared::Shared;
use crate::streams;
use crate::users;

/// Accepts connections until the endpoint is closed.
//= docs/protocol.md#wr-4
pub(crate) async fn accept(shared: Arc<Shared>, endpoint: Endpoint) {
    while let Some(incoming) = endpoint.accept().await {
        let ip = canonical(incoming.remote_address()).ip();
        let reply = shared.gate().ask(ip, incoming.remote_address_validated());
        match reply {
            Reply::Accept => {}
            Reply::Retry => {
                // A sender with a forged address never receives this.
                let _ = incoming.retry();
                continue;
            }
            Reply::Ignore => {
                shared.counters.cut(DropReason::TooManyConnections);
                incoming.ignore();
                continue;
            }
        }
        let serial = shared.new_serial();
        let Some(cut) = shared.gate().enter(ip, serial) else {
            shared.counters.cut(DropReason::TooManyConnections);
            incoming.refuse();
            continue;
        };
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            serve(&shared, incoming, serial, &cut).await;
            shared.gate().leave(serial);
        });
    }
}

/// Completes the handshake, and serves the connection until it closes. `cut` signals eviction.
async fn serve(shared: &Arc<Shared>, incoming: Incoming, serial: u64, cut: &Arc<Notify>) {
    let from = canonical(incoming.remote_address());
    let (tls, started) = (shared.tls(), clock::now());
    shared.peers().accepting.insert(serial, from);
    let handshake = async {
        let connecting = incoming.accept_with(Arc::new(tls.server.clone()))?;
        timeout(shared.limits.answered_handshake(), connecting)
            .await
            .unwrap_or(Err(ConnectionError::TimedOut))
    };
    let made = tokio::select! {
        made = handshake => made,
        () = cut.notified() => Err(ConnectionError::LocallyClosed),
    };
    shared.peers().accepting.remove(&serial);
    shared.gate().end_handshake(from.ip());
    let connection = match made {
        Ok(connection) => connection,
        Err(error) => {
            shared.counters.cut(match &error {
                ConnectionError::LocallyClosed => DropReason::TooManyConnections,
                ConnectionError::TimedOut => DropReason::TooSlow,
                other if report::mismatch(other).is_some() => DropReason::OtherKey,
                _ => DropReason::Malformed,
            });
            shared.mismatches.note_failure(&shared.counters, from, &error);
            return;
        }
    };
    if users::check(shared, &connection).is_err() {
        return shared.counters.cut(DropReason::OtherKey);
    }
    shared.counters.connections_accepted.add(1);
    // We ask for a client certificate only if we have a CA, so the handshake has verified this one.
    // Exempt the connection from the limits on unauthenticated peers.
    if connection.peer_identity().is_some() {
        shared.gate().trust(from.ip(), serial);
    }
    if is_check(&connection) {
        tokio::select! {
            () = check::serve(shared, from, &connection) => {}
            () = cut.notified() => shared.counters.cut(DropReason::TooManyConnections),
        }
        connection.close(CloseCode::Finished.code(), b"");
    } else {
        // The client sends no message until we confirm that we have accepted it.
        streams::send_welcome(&connection).await;
        let link = Link::new(serial, from, connection, false, Arc::clone(cut));
        connections::serve(shared, Arc::new(link), tls, started).await;
    }
}

fn is_check(connection: &Connection) -> bool {
    let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    data.and_then(|data| data.protocol).is_some_and(|protocol| protocol.starts_with(naming::CHECK.as_bytes()))
}
