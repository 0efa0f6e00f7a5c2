//! The simulated network, which decides whether and when a packet arrives.
//!
//! Each direction between two hosts has a `Link` with its delay and loss. Cuts, partitions and
//! disconnected hosts block packets altogether. Each host can also have a firewall, a port proxy or
//! a foreign program on the member's port. Those matter because GMS takes refused connections and
//! ICMP errors as signs of a crash.

mod handshakes;
pub(crate) mod link;
mod mild;
pub(crate) mod streams;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use fastrand::Rng;
use gms_core::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use handshakes::Handshakes;
pub(crate) use link::HEADERS_BYTES;
pub use link::Link;
pub(crate) use mild::{MILD_LOSS, Place};

/// The number of a machine, which also determines its IP address.
pub type Host = usize;

/// The most hosts in a simulation. That is enough for any cluster, and keeps lists of hosts small.
pub const HOSTS_MAX: usize = 1 << 16;
/// The port of the first process of each host.
pub const PORT: u16 = 7790;

/// The address of a process on `host`. `slot` is the offset of its port from `PORT`.
pub fn address(host: Host, slot: u16) -> SocketAddr {
    let [_, a, b, c] = u32::try_from(host).expect("a world has at most HOSTS_MAX hosts").to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(10, a, b, c), PORT + slot))
}

/// The host and port of an address of this world.
pub(crate) fn host_of(address: SocketAddr) -> Option<(Host, u16)> {
    let SocketAddr::V4(v4) = address else { return None };
    let [ten, a, b, c] = v4.ip().octets();
    let host = u32::from_be_bytes([0, a, b, c]);
    (ten == 10).then_some((usize::try_from(host).expect("24 bits"), v4.port()))
}

/// What connections to and from a host do.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StreamMode {
    /// They work.
    #[default]
    Work,
    /// They open, but no data arrives. Datagrams still pass.
    Hang,
    /// They break as soon as something is written.
    Break,
    /// They are refused; datagrams pass.
    Refuse,
}

/// The behaviour of another program that has taken a dead member's port.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Squatter {
    /// Accepts and says nothing.
    Silent,
    /// Accepts and resets.
    Resets,
    /// Accepts and replies with invalid data.
    Garbage,
}

/// A user-space proxy that publishes a host's port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proxy {
    pub(crate) is_alive: bool,
    /// It keeps the source address and port of connections.
    pub(crate) is_transparent: bool,
}

/// One host's state.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostState {
    /// Off the network.
    pub(crate) is_down: bool,
    /// A firewall refuses connections and datagrams in its name.
    pub(crate) rejects: bool,
    pub(crate) streams: StreamMode,
    pub(crate) squatter: Option<Squatter>,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) drops_watches: bool,
    pub(crate) hangs_outgoing: bool,
    pub(crate) loss_in: f64,
    pub(crate) loss_out: f64,
    group: u32,
    /// How many ICMP errors its rate limit still allowed at `errors_at`.
    errors_left: f64,
    errors_at: Timestamp,
    /// When its interface will have sent all queued packets, if bandwidth is limited.
    egress_free_at: Timestamp,
}

impl HostState {
    fn heal(&mut self, group: u32) {
        let proxy = self.proxy.map(|proxy| Proxy { is_alive: true, ..proxy });
        *self = Self { proxy, group, egress_free_at: self.egress_free_at, ..Self::default() };
    }

    /// Whether the port refuses even while the member lives.
    pub(crate) fn refuses(&self) -> bool {
        self.rejects || self.proxy.is_some_and(|proxy| !proxy.is_alive)
    }

    /// Whether nothing at the host is in the way of connections.
    fn is_open(&self) -> bool {
        !self.refuses() && self.streams == StreamMode::Work && !self.hangs_outgoing && self.squatter.is_none()
    }

    /// What answers at the port when no member does. A proxy accepts the connection, finds no
    /// member behind it, and resets it.
    pub(crate) fn stand_in(&self) -> Option<Squatter> {
        self.squatter.or_else(|| self.proxy.filter(|proxy| proxy.is_alive).map(|_| Squatter::Resets))
    }
}

/// Links between hosts.
#[derive(Debug)]
pub struct Network {
    rng: Rng,
    hosts: Vec<HostState>,
    /// The behaviour of every link without an entry in `links`.
    pub(crate) default: Link,
    links: BTreeMap<(Host, Host), Link>,
    cuts: BTreeSet<(Host, Host)>,
    is_partitioned: bool,
    /// `None` if connections cost nothing.
    pub(crate) handshakes: Option<Handshakes>,
}

impl Network {
    pub(crate) fn new(seed: u64, default: Link) -> Self {
        let (hosts, links, cuts, handshakes) = Default::default();
        Self { rng: Rng::with_seed(seed), hosts, default, links, cuts, is_partitioned: false, handshakes }
    }

    /// The state of a host, made if there was none.
    pub(crate) fn host_mut(&mut self, host: Host) -> &mut HostState {
        if self.hosts.len() <= host {
            self.hosts.resize_with(host + 1, HostState::default);
        }
        &mut self.hosts[host]
    }

    pub(crate) fn host(&self, host: Host) -> Option<&HostState> {
        self.hosts.get(host)
    }

    pub(crate) fn is_down(&self, host: Host) -> bool {
        self.host(host).is_none_or(|state| state.is_down)
    }

    /// Sets what one direction between two hosts does.
    pub(crate) fn set_link(&mut self, from: Host, to: Host, link: Link) {
        self.links.insert((from, to), link);
    }

    /// Blocks all packets from `from` to `to`.
    pub(crate) fn cut(&mut self, from: Host, to: Host) {
        self.cuts.insert((from, to));
    }

    /// Blocks all packets between different groups. Unlisted hosts belong to the first group.
    pub(crate) fn partition(&mut self, groups: &[Vec<Host>]) {
        self.hosts.iter_mut().for_each(|host| host.group = 0);
        for (number, group) in groups.iter().enumerate() {
            for host in group {
                self.host_mut(*host).group = u32::try_from(number).expect("few groups");
            }
        }
        self.is_partitioned = true;
    }

    /// Ends all network faults, and resets every link to `default`.
    pub(crate) fn heal(&mut self, default: Link) {
        self.default = default;
        self.links.clear();
        self.cuts.clear();
        self.is_partitioned = false;
        self.hosts.iter_mut().for_each(|host| host.heal(0));
    }

    /// Makes the network flawless among `core`. Elsewhere, a link that is slow or lossy becomes a cut.
    pub(crate) fn heal_among(&mut self, core: &[Host]) {
        self.default = Link::default();
        self.cuts.extend(std::mem::take(&mut self.links).into_keys());
        self.cuts.retain(|(from, to)| !core.contains(from) || !core.contains(to));
        self.hosts
            .iter_mut()
            .for_each(|it| (it.loss_in, it.loss_out) = (it.loss_in.ceil(), it.loss_out.ceil()));
        let group = self.host_mut(core[0]).group;
        core.iter().for_each(|host| self.host_mut(*host).heal(group));
    }

    /// Whether packets pass from `from` to `to`, loss by chance aside.
    pub fn passes(&self, from: Host, to: Host) -> bool {
        if self.is_down(from) || self.is_down(to) {
            return false;
        }
        if from == to {
            return true;
        }
        let is_cut = !self.cuts.is_empty() && self.cuts.contains(&(from, to));
        let is_apart = self.is_partitioned && self.hosts[from].group != self.hosts[to].group;
        !is_cut && !is_apart && self.hosts[from].loss_out < 1.0 && self.hosts[to].loss_in < 1.0
    }

    /// Takes one ICMP error from the host's rate limit. Returns `false` if none is left.
    ///
    /// Linux allows about one a second, in bursts of six (`icmp_ratelimit`), for each destination.
    /// Other systems have one limit for all destinations, and so does this model.
    pub(crate) fn takes_error(&mut self, now: Timestamp, host: Host) -> bool {
        const BURST: f64 = 6.0;
        let state = self.host_mut(host);
        let left = (state.errors_left + now.since(state.errors_at).as_secs_f64()).min(BURST);
        (state.errors_left, state.errors_at) = (if left >= 1.0 { left - 1.0 } else { left }, now);
        left >= 1.0
    }

    /// Whether packets pass both ways.
    pub fn passes_both_ways(&self, a: Host, b: Host) -> bool {
        self.passes(a, b) && self.passes(b, a)
    }

    /// Whether the network is flawless, except that hosts may be off: no cut, loss, slow link or
    /// obstacle at a host.
    pub fn is_calm(&self) -> bool {
        let works = |host: &HostState| host.loss_in == 0.0 && host.loss_out == 0.0 && host.is_open();
        let slow = self.default.delay_mean > Duration::from_millis(5) || self.default.tail_chance > 0.0;
        !slow
            && self.default.loss == 0.0
            && self.default.is_open()
            && self.links.is_empty()
            && self.cuts.is_empty()
            && !self.is_partitioned
            && self.hosts.iter().all(works)
    }

    /// Borrows the link and the random generator together.
    fn link(&mut self, from: Host, to: Host) -> (&Link, &mut Rng) {
        let own = if self.links.is_empty() { None } else { self.links.get(&(from, to)) };
        (own.unwrap_or(&self.default), &mut self.rng)
    }

    /// How a connection from `from` to `to` treats a frame of `bytes`. A fault at either host or on
    /// the link applies.
    pub(crate) fn stream_mode(&self, from: Host, to: Host, bytes: usize) -> StreamMode {
        let of_host = |host| self.host(host).map_or(StreamMode::Work, |state| state.streams);
        let link = self.links.get(&(from, to)).unwrap_or(&self.default);
        let modes = [of_host(to), of_host(from), link.stream_mode(bytes)];
        modes.into_iter().find(|mode| *mode != StreamMode::Work).unwrap_or_default()
    }

    /// Share of packets lost from `from` to `to`.
    fn loss(&mut self, from: Host, to: Host) -> f64 {
        if from == to {
            return 0.0;
        }
        let at_hosts = (1.0 - self.hosts[from].loss_out) * (1.0 - self.hosts[to].loss_in);
        1.0 - at_hosts * (1.0 - self.link(from, to).0.loss)
    }

    /// Draws one packet's time on the way.
    pub(crate) fn transit(&mut self, from: Host, to: Host) -> Duration {
        let (link, rng) = self.link(from, to);
        link.transit(rng)
    }

    /// How long a packet waits for its connection, and behind the handshakes of others.
    pub(crate) fn link_wait(&mut self, now: Timestamp, from: Host, to: Host) -> Duration {
        let rtt = self.default.delay_mean * 2;
        self.handshakes.as_mut().map_or_default(|it| it.wait(now, from, to, rtt))
    }

    /// How long a probe waits for its own connection.
    pub(crate) fn probe_wait(&mut self, now: Timestamp) -> Duration {
        let rtt = self.default.delay_mean * 2;
        self.handshakes.as_mut().map_or_default(|it| it.start(now, rtt))
    }

    /// When a datagram of `bytes` sent now arrives: not at all, once, or twice.
    pub(crate) fn carry_datagram(
        &mut self,
        now: Timestamp,
        from: Host,
        to: Host,
        bytes: usize,
    ) -> [Option<Timestamp>; 2] {
        if !self.passes(from, to) {
            return [None, None];
        }
        let loss = self.loss(from, to);
        let (link, rng) = self.link(from, to);
        let is_lost = link.is_too_large(bytes) || (loss > 0.0 && rng.f64() < loss);
        let first = link.transit(rng) + link.held_back(rng);
        let second = link.duplicates(rng).then(|| first + link.transit(rng));
        let bandwidth = link.bandwidth;
        let queued = bandwidth.map_or_default(|bandwidth| self.queue_up(now, from, bytes, bandwidth));
        let queued = queued + self.link_wait(now, from, to);
        if is_lost {
            return [None, None];
        }
        [Some(now + queued + first), second.map(|delay| now + queued + delay)]
    }

    /// Time that a packet waits in the sender's interface.
    fn queue_up(&mut self, now: Timestamp, from: Host, bytes: usize, bandwidth: u64) -> Duration {
        let host = &mut self.hosts[from];
        let nanos = (bytes + HEADERS_BYTES) as u64 * 1_000_000_000 / bandwidth;
        let sent_at = host.egress_free_at.max(now) + Duration::from_nanos(nanos);
        host.egress_free_at = sent_at;
        sent_at.since(now)
    }

    /// Draws the time that TCP needs to deliver a segment, including retransmissions for loss in
    /// either direction. `None` if those exceed `deadline`.
    pub(crate) fn stream_transit(&mut self, from: Host, to: Host, deadline: Duration) -> Option<Duration> {
        /// Linux's first retransmission timeout on a fresh connection of a local network
        /// (TCP_RTO_MIN).
        const RETRANSMIT_AFTER: Duration = Duration::from_millis(200);
        let arrives = (1.0 - self.loss(from, to)) * (1.0 - self.loss(to, from));
        let mut waited = Duration::ZERO;
        let mut patience = RETRANSMIT_AFTER;
        while self.rng.f64() >= arrives {
            waited += patience;
            patience *= 2;
            if waited > deadline {
                return None;
            }
        }
        Some(waited + self.transit(from, to))
    }
}

#[cfg(test)]
mod tests;
