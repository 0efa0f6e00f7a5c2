//! The ground truth about *replicas*, members whose cluster chooses its own voters.
//!
//! Replicas find each other through one DNS name. The simulator records which addresses had a
//! process at each moment, and answers a lookup from a moment in the past. So an answer can name a
//! dead replica's address, which a new one may have by now. It can also fail, or lack addresses.

use std::net::SocketAddr;
use std::time::Duration;

use fastrand::Rng;
use gms_core::Timestamp;
use gms_core::replicas::LOOKUP_TIMEOUT;
use gms_core::seeds::SeedName;

use crate::network::{Host, host_of};

/// How often a replica without a cluster resolves its name.
pub(crate) const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of new replicas, and what has happened to their cluster.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    pub(crate) voters: u8,
    pub(crate) trust_dns: Option<Duration>,
    pub(crate) dns: Dns,
    /// Whether anything worse than a start or a shutdown has happened, or all replicas have left.
    pub(crate) has_had_trouble: bool,
}

impl Replicas {
    /// Returns how long DNS can keep replicas from finding each other, and from a roll call.
    pub(crate) fn dns_delay(&self) -> Duration {
        // A lookup that has just begun must end before the next can start.
        let lookup = LOOKUP_INTERVAL + self.dns.slowest * 2;
        self.dns.lag + lookup + self.trust_dns.map_or_default(|lag| lag + lookup)
    }
}

/// The replicas' name. `Fault::Dns` explains the settings.
#[derive(Debug, Default)]
pub(crate) struct Dns {
    pub(crate) lag: Duration,
    pub(crate) fails: f64,
    pub(crate) lacks: f64,
    pub(crate) omits: Vec<Host>,
    /// How long a lookup takes that starts now.
    pub(crate) takes: Duration,
    /// The longest that any lookup has taken, or still takes.
    pub(crate) slowest: Duration,
    /// The sorted addresses of all processes, from each time on.
    history: Vec<(Timestamp, Vec<SocketAddr>)>,
}

impl Dns {
    pub(crate) fn name() -> SeedName {
        SeedName::parse("replicas.test").expect("a valid host name")
    }

    pub(crate) fn slow_down(&mut self, takes: Duration) {
        (self.takes, self.slowest) = (takes, self.slowest.max(takes));
    }

    pub(crate) fn publish(&mut self, now: Timestamp, mut addresses: Vec<SocketAddr>) {
        addresses.sort_unstable();
        self.history.pop_if(|(at, _)| *at == now);
        if self.history.last().is_none_or(|(_, known)| *known != addresses) {
            self.history.push((now, addresses));
        }
    }

    /// Answers one lookup, or returns `None` if it fails.
    pub(crate) fn resolve(&self, now: Timestamp, rng: &mut Rng) -> Option<Vec<SocketAddr>> {
        if rng.f64() < self.fails {
            return None;
        }
        let age = self.lag.mul_f64(0.5 + rng.f64() / 2.0);
        let shown = self.history.partition_point(|(at, _)| *at + age <= now).saturating_sub(1);
        let (_, addresses) = self.history.get(shown)?;
        let is_omitted = |addr| host_of(addr).is_some_and(|(host, _)| self.omits.contains(&host));
        Some(addresses.iter().copied().filter(|addr| !is_omitted(*addr) && rng.f64() >= self.lacks).collect())
    }

    /// Whether an answer can lack a process that ran at the moment that it shows.
    pub(crate) fn is_partial(&self) -> bool {
        self.lacks > 0.0 || !self.omits.is_empty()
    }

    pub(crate) fn works(&self) -> bool {
        !self.is_partial() && self.fails <= 0.0 && self.takes < LOOKUP_TIMEOUT
    }

    /// Whether even the oldest answers have all present processes. They may have dead ones too.
    pub(crate) fn is_current(&self, now: Timestamp) -> bool {
        let oldest = self.history.partition_point(|(at, _)| *at + self.lag <= now).saturating_sub(1);
        let mut present = self.history.last().into_iter().flat_map(|(_, addresses)| addresses);
        present.all(|address| self.history[oldest..].iter().all(|(_, listed)| listed.contains(address)))
    }

    pub(crate) fn heal(&mut self) {
        (self.fails, self.lacks, self.omits) = (0.0, 0.0, Vec::new());
        self.takes = Duration::ZERO;
    }
}
