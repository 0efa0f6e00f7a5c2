//! Notices that a TCP connection has stopped getting through.
//!
//! A firewall that restarts may drop the packets of all open connections, and pass new ones. Writes
//! still succeed, so each retry would queue up behind the lost message. A missing response is no
//! sign of this, because the peer may only be slow. But a slow peer's kernel still acknowledges
//! what it gets. So we ask our own kernel how often it has waited for that in vain.

use mio::net::TcpStream;

use crate::platform::timeouts_in_a_row;

/// Retransmission timeouts in a row after which a connection is stalled. One is common on a lossy
/// link. Two take about 0.8 s on a LAN, and grow with the round trip.
const TIMEOUTS_MAX: u8 = 2;

/// Returns whether a new connection would probably deliver sooner than this established one.
pub(crate) fn is_stalled(stream: &TcpStream) -> bool {
    timeouts_in_a_row(stream).is_some_and(|timeouts| timeouts >= TIMEOUTS_MAX)
}
