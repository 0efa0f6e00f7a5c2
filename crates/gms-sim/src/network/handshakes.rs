//! Models the cost of connections for a transport that needs one for each pair of hosts, as QUIC
//! does.
//!
//! When many members start together, their handshakes can delay heartbeats until healthy members
//! are removed. Here a handshake takes CPU time and two round trips. All hosts share one machine,
//! which works on the handshakes in order, and other packets wait behind them. Packets between two
//! voters skip that queue, because seeds run at a higher priority.

use std::collections::BTreeMap;
use std::time::Duration;

use gms_core::Timestamp;

use super::Host;

/// How long an unused connection stays open.
const IDLE: Duration = Duration::from_secs(20);

/// The open connections, and the machine's backlog.
#[derive(Debug)]
pub(crate) struct Handshakes {
    /// How long one handshake occupies the machine.
    cpu: Duration,
    /// The hosts below this number are the seeds.
    seeds: usize,
    busy_until: Timestamp,
    /// When each connection is ready, and when it was last used.
    open: BTreeMap<(Host, Host), (Timestamp, Timestamp)>,
    pub(crate) count: usize,
}

impl Handshakes {
    pub(crate) const fn new(cpu: Duration, seeds: usize) -> Self {
        Self { cpu, seeds, busy_until: Timestamp::ZERO, open: BTreeMap::new(), count: 0 }
    }

    /// Starts a handshake, and returns how long it takes.
    pub(super) fn start(&mut self, now: Timestamp, rtt: Duration) -> Duration {
        self.count += 1;
        self.busy_until = self.busy_until.max(now) + self.cpu;
        self.busy_until.since(now) + rtt * 2
    }

    /// Returns how long a packet between two hosts waits. The first one opens their connection.
    pub(super) fn wait(&mut self, now: Timestamp, a: Host, b: Host, rtt: Duration) -> Duration {
        let pair = (a.min(b), a.max(b));
        let ready = match self.open.get(&pair) {
            Some((ready, used)) if now.since(*used) < IDLE => *ready,
            _ => now + self.start(now, rtt),
        };
        self.open.insert(pair, (ready, now));
        if pair.1 < self.seeds { ready.since(now) } else { ready.max(self.busy_until).since(now) }
    }
}
