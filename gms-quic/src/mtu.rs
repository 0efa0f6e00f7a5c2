//! Finds out whether a handshake hangs because the path drops large packets.
//!
//! QUIC pads its first packets to 1200 bytes, and must not fragment them (RFC 9000, section 14). On
//! a narrower path, the peer thus seems to be off. But every member answers a datagram of the UDP
//! transport, whatever its size (`gms_net::strangers`). So we send small and large ones, and
//! compare. The answers are not authenticated, so the result only explains, and decides nothing.

use std::net::SocketAddr;
use std::time::Duration;

use gms_net::strangers::{DATAGRAM_LEAD, is_from_quic};
use quinn::udp::UdpSocketState;
use tokio::net::UdpSocket;
use tokio::time::timeout;

/// A datagram as large as the first packet of a handshake.
const LARGE: [u8; 1200] = [DATAGRAM_LEAD; 1200];
const SMALL_BYTES: usize = 64;
/// The test sends this many rounds of as many large datagrams, so that chance loss does not pass.
const ROUNDS: usize = 3;
/// How long to wait for the answer to a small datagram.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How much later than that a large one may be answered.
const LATE_MAX: Duration = Duration::from_millis(50);

/// Returns whether the member at `to` answers small datagrams, and no large ones. They leave from
/// `from`, whose port is 0.
//= docs/protocol.md#wr-6
pub(crate) async fn is_too_small(from: SocketAddr, to: SocketAddr) -> bool {
    // The answers all look the same, so each size needs its own socket.
    let (Ok(small), Ok(large)) = (open(from), open(from)) else { return false };
    let answers_small = async || {
        small.send_to(&LARGE[..SMALL_BYTES], to).await.is_ok() && is_answered(&small, ANSWER_MAX).await
    };
    // A host that is off gets only this one.
    if !answers_small().await {
        return false;
    }
    for _ in 0..ROUNDS {
        for _ in 0..ROUNDS {
            // This fails if our own interface is the narrow part, which counts as a loss.
            let _ = large.send_to(&LARGE, to).await;
        }
        if !answers_small().await || is_answered(&large, LATE_MAX).await {
            return false;
        }
    }
    true
}

fn open(from: SocketAddr) -> std::io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(from)?;
    // This forbids fragments, as on quinn's own socket, and makes the socket non-blocking.
    UdpSocketState::new((&socket).into())?;
    UdpSocket::from_std(socket)
}

async fn is_answered(socket: &UdpSocket, within: Duration) -> bool {
    let mut answer = [0; SMALL_BYTES];
    matches!(timeout(within, socket.recv(&mut answer)).await, Ok(Ok(length)) if is_from_quic(&answer[..length]))
}

#[cfg(test)]
mod tests {
    use gms_core::transport::Transport as _;

    use super::*;

    #[tokio::test]
    async fn neither_a_wide_path_nor_silence_counts() {
        let member = crate::QuicTransport::bind("test", "127.0.0.1:0").await.unwrap();
        let from = ([127, 0, 0, 1], 0).into();
        assert!(!is_too_small(from, member.endpoint().addr).await);
        let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        assert!(!is_too_small(from, silent.local_addr().unwrap()).await);
    }
}
