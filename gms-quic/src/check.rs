//! Both sides of a *check*: the direct liveness probe that precedes a member's removal.
//!
//! A check must distinguish a dead process from a slow one. So it opens a new QUIC connection on
//! its own connected UDP socket, where an ICMP "port unreachable" can only concern this peer.
//! Kernels rate-limit ICMP, though. If the peer's TCP port is known to be reachable, the check
//! looks for "connection refused" there instead.
//!
//! docs/decisions/0022-checks-over-quic.md explains why a stream or the shared socket would not do.

use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::transport::{DropReason, Incoming, ProbeReply};
use gms_net::fault::Fault;
use quinn::{
    Connection, ConnectionError, Endpoint, EndpointConfig, ReadToEndError, SendStream, TokioRuntime,
};
use tokio::time::timeout;

use crate::close_code::CloseCode;
use crate::end;
use crate::limits::{CHECK_BYTES_MAX, CHECK_RTT, CHECK_RTT_MAX};
use crate::shared::Shared;
use crate::socket::CheckSocket;
use crate::tcp;

/// How long to wait for TCP's "connection refused" before starting the QUIC handshake.
const HEAD_START: Duration = Duration::from_millis(1);

/// Sends a check request to `to`, and waits for the result. Must run within the transport's
/// runtime.
pub(crate) async fn probe(
    shared: Arc<Shared>,
    to: SocketAddr,
    request: Bytes,
    deadline: Duration,
) -> ProbeReply {
    let socket = match CheckSocket::connect(shared.source.towards(to), to) {
        Ok(socket) => socket,
        Err(error) => return fault_reply(Fault::of(&error), false),
    };
    let socket = Arc::new(socket);
    let has_tcp = shared.has_open_tcp(to);
    // A joiner's test needs no errors, so it is spared the round trip that saving them costs.
    if !has_tcp && shared.members.contains(to) {
        socket.save_errors();
    }
    let first_fault = Arc::clone(&socket).first_fault();
    // A closed port refuses every TCP connection, but only some datagrams get an ICMP error.
    let mut fault = pin!(async { if has_tcp { tcp::check(&shared, to).await } else { first_fault.await } });
    // "Connection refused" arrives quickly, and saves the cost of a handshake.
    if has_tcp && let Ok(fault) = timeout(HEAD_START, &mut fault).await {
        return fault_reply(fault, true);
    }
    let Ok(endpoint) = open(socket) else { return ProbeReply::LocalFault };
    let rtt = if has_tcp { CHECK_RTT } else { expected_rtt(&shared, to) };
    let asked = timeout(deadline, ask(&shared, &endpoint, to, rtt, &request, fault)).await;
    if asked == Ok(ProbeReply::Refused) {
        shared.note_closed_port(to);
    }
    asked.unwrap_or(ProbeReply::TimedOut)
}

/// Returns the round trip for a check that relies on ICMP. If it resent its first packet before the error
/// could be back, each copy would use up another of the host's few errors.
//= docs/protocol.md#wr-33
fn expected_rtt(shared: &Shared, to: SocketAddr) -> Duration {
    let measured = shared.peers().active(to).map(|link| link.connection.rtt());
    measured.unwrap_or_default().clamp(CHECK_RTT, CHECK_RTT_MAX)
}

pub(crate) fn open(socket: Arc<CheckSocket>) -> std::io::Result<Endpoint> {
    let mut config = EndpointConfig::default();
    config.grease_quic_bit(false);
    Endpoint::new_with_abstract_socket(config, None, socket, Arc::new(TokioRuntime))
}

/// Connects and exchanges the request and response, unless `fault` yields a socket error first.
async fn ask(
    shared: &Shared,
    endpoint: &Endpoint,
    to: SocketAddr,
    rtt: Duration,
    request: &[u8],
    mut fault: Pin<&mut impl Future<Output = Fault>>,
) -> ProbeReply {
    let tls = shared.tls();
    let Ok(connecting) = endpoint.connect_with(tls.check(rtt), to, &tls.name) else {
        return ProbeReply::LocalFault;
    };
    let connection = tokio::select! {
        connected = connecting => match connected {
            Ok(connection) => connection,
            Err(error) => {
                shared.mismatches.note_failure(&shared.counters, to, &error);
                return end::probe_reply(&error);
            }
        },
        fault = &mut fault => return fault_reply(fault, true),
    };
    if let Err(error) = crate::users::check(shared, &connection) {
        return end::probe_reply(&error);
    }
    shared.members.note_heard(to);
    let reply = tokio::select! {
        reply = exchange(&connection, request) => reply,
        fault = &mut fault => fault_reply(fault, false),
    };
    connection.close(CloseCode::Finished.code(), b"");
    reply
}

async fn exchange(connection: &Connection, request: &[u8]) -> ProbeReply {
    let lost = || end::probe_reply(&connection.close_reason().unwrap_or(ConnectionError::Reset));
    let (mut stream, mut response) = match connection.open_bi().await {
        Ok(streams) => streams,
        Err(error) => return end::probe_reply(&error),
    };
    if stream.write_all(request).await.is_err() || stream.finish().is_err() {
        return lost();
    }
    match response.read_to_end(CHECK_BYTES_MAX).await {
        Ok(bytes) if bytes.is_empty() => ProbeReply::Reset,
        Ok(bytes) => ProbeReply::Answer(bytes.into()),
        Err(ReadToEndError::TooLong) => ProbeReply::Garbage,
        Err(ReadToEndError::Read(_)) => lost(),
    }
}

/// Maps a socket error to the check's result. "Connection refused" counts only before the handshake
/// has completed.
//= docs/protocol.md#fd-21
fn fault_reply(fault: Fault, connecting: bool) -> ProbeReply {
    match fault {
        Fault::Refused if connecting => ProbeReply::Refused,
        Fault::Refused | Fault::Broken => ProbeReply::Reset,
        Fault::TimedOut => ProbeReply::TimedOut,
        Fault::Unreachable => ProbeReply::Unreachable,
        Fault::Local => ProbeReply::LocalFault,
    }
}

/// Delivers a peer's check to the protocol, and sends its response. The transport never responds by
/// itself, because a hung member must not look alive.
//= docs/protocol.md#fd-22
//= docs/protocol.md#wr-6
pub(crate) async fn serve(shared: &Shared, from: SocketAddr, connection: &Connection) {
    let request = async {
        let (response, mut request) = connection.accept_bi().await.ok()?;
        let bytes = request.read_to_end(CHECK_BYTES_MAX).await.ok()?;
        (!bytes.is_empty()).then_some((response, request, Bytes::from(bytes)))
    };
    // `first_words` is the time limit for reading the request, and again for sending the response.
    let asked = timeout(shared.limits.first_words, request).await;
    let reason = if asked.is_err() { DropReason::TooSlow } else { DropReason::Malformed };
    let Ok(Some((stream, _request, bytes))) = asked else {
        shared.counters.frames_dropped.add(1);
        return shared.counters.cut(reason);
    };
    shared.room_for_check().await;
    let (handle, response) = shared.add_check();
    shared.inbox.deliver(&mut vec![Incoming::Check { from, handle, bytes }], false);
    let answered = tokio::select! {
        answered = timeout(shared.limits.unanswered_check, response) => answered,
        _ = connection.closed() => {
            shared.take_check(handle);
            return;
        }
    };
    match answered {
        Ok(Ok(response)) => {
            let sent = timeout(shared.limits.first_words, send_response(stream, connection, &response)).await;
            if sent.is_err() {
                shared.counters.cut(DropReason::TooSlow);
            }
        }
        // The protocol gave an invalid response, or the transport is closing.
        Ok(Err(_)) => {}
        // The protocol did not respond in time.
        Err(_) => {
            shared.take_check(handle);
            shared.counters.cut(DropReason::Backlog);
        }
    }
}

/// Sends the response, and waits for the peer to close the connection.
async fn send_response(mut stream: SendStream, connection: &Connection, response: &[u8]) {
    if stream.write_all(response).await.is_ok() && stream.finish().is_ok() {
        connection.closed().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    //= docs/protocol.md#fd-21
    #[test]
    fn a_refusal_counts_only_before_somebody_answered() {
        assert_eq!(fault_reply(Fault::Refused, true), ProbeReply::Refused);
        assert_eq!(fault_reply(Fault::Refused, false), ProbeReply::Reset);
        assert_eq!(fault_reply(Fault::Local, true), ProbeReply::LocalFault);
        assert_eq!(fault_reply(Fault::Unreachable, true), ProbeReply::Unreachable);
    }
}
