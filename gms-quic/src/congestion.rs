//! Congestion control that never silences a link.
//!
//! QUIC counts a packet as in flight until a later one is acknowledged. During an outage, lost
//! heartbeats therefore fill the congestion window. From then on quinn sends only probes, and
//! doubles the wait after each. When the network returns, the link stays silent for seconds. A side
//! with a full window does not even acknowledge the other side's packets.
//!
//! This controller is CUBIC, except that a link which has stood still for two round trips may always
//! send one batch, of up to four packets. The next heartbeat thus gets out, and its acknowledgement
//! empties the window. That rate equals CUBIC's own minimum of two packets per round trip.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

/// The shortest wait for an extra batch, which is also the shortest heartbeat interval.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// A window that lets any batch pass, unpaced. We can't add just one packet to the bytes in flight,
/// because quinn does not report every batch that it sends.
const OPEN_WINDOW: u64 = 1 << 32;

/// Builds a controller for each path of a connection.
pub(crate) struct Factory;

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(ProbingCubic { cubic, last_active: now, pause: PAUSE_MIN })
    }
}

struct ProbingCubic {
    cubic: Box<dyn Controller>,
    /// When a packet was last sent or acknowledged.
    last_active: Instant,
    pause: Duration,
}

impl Controller for ProbingCubic {
    //= docs/protocol.md#wr-6
    fn window(&self) -> u64 {
        if self.last_active.elapsed() >= self.pause { OPEN_WINDOW } else { self.cubic.window() }
    }

    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet: u64) {
        self.last_active = now;
        self.cubic.on_sent(now, bytes, last_packet);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        // A paused peer can inflate the smoothed round trip to seconds.
        self.pause = (rtt.min() * 2).max(PAUSE_MIN);
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest: Option<u64>) {
        self.last_active = now;
        self.cubic.on_end_acks(now, in_flight, app_limited, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.cubic.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), ..*self })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
