//! Finds the places where the network is not *mild*: not good enough for GMS's time limits.
//!
//! A bad link can delay a message without bound, so the invariants enforce deadlines only among
//! hosts whose links are mild. The allowed delay grows with the member timeout T.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Host, HostState, Link, Network};

/// The largest share of packets that a mild network loses on any path.
pub(crate) const MILD_LOSS: f64 = 0.02;
/// A delay that is mild whatever T is.
const LOCAL_DELAY: Duration = Duration::from_millis(5);

/// The part of the network that a fault affects.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Place {
    Everywhere,
    Host(Host),
    Link(Host, Host),
    /// The links between these hosts and all others.
    Around(BTreeSet<Host>),
}

impl Place {
    /// Whether a fault here gets in the way when `hosts` talk to each other.
    pub(crate) fn affects(&self, hosts: &[Host]) -> bool {
        match self {
            Self::Everywhere => true,
            Self::Host(host) => hosts.contains(host),
            Self::Link(from, to) => hosts.contains(from) && hosts.contains(to),
            Self::Around(side) => {
                hosts.iter().any(|host| side.contains(host)) && hosts.iter().any(|host| !side.contains(host))
            }
        }
    }
}

impl Link {
    fn delay_with_tail(&self) -> Duration {
        self.delay_mean + if self.tail_chance > 0.0 { self.tail } else { Duration::ZERO }
    }

    fn is_mild(&self, t: Duration) -> bool {
        self.is_open() && self.loss <= MILD_LOSS && self.delay_with_tail() <= LOCAL_DELAY.max(t / 100)
    }
}

impl Network {
    /// The places that are cut, blocked, very lossy or slower than T/100. A host that is merely off
    /// is not among them.
    pub(crate) fn bad_places(&self, t: Duration) -> Vec<Place> {
        // Losses along a path add up. If the sum can be too large, blame each place that adds to it.
        let is_too_lossy = self.worst_loss() > MILD_LOSS;
        let mut places = Vec::from_iter((!self.default.is_mild(t)).then_some(Place::Everywhere));
        places.extend(self.cuts.iter().map(|(from, to)| Place::Link(*from, *to)));
        for ((from, to), link) in &self.links {
            if !link.is_mild(t) || is_too_lossy && link.loss > self.default.loss {
                places.push(Place::Link(*from, *to));
            }
        }
        let mut sides: BTreeMap<u32, BTreeSet<Host>> = BTreeMap::new();
        for (host, state) in self.hosts.iter().enumerate() {
            if !state.is_open() || is_too_lossy && state.loss_in + state.loss_out > 0.0 {
                places.push(Place::Host(host));
            }
            if self.is_partitioned && state.group > 0 {
                sides.entry(state.group).or_default().insert(host);
            }
        }
        places.extend(sides.into_values().map(Place::Around));
        places
    }

    /// Whether packets get lost outside the bad places.
    pub(crate) fn has_mild_loss(&self) -> bool {
        let worst = self.worst_loss();
        self.default.loss > 0.0 || worst > 0.0 && worst <= MILD_LOSS
    }

    /// An upper bound on the share of packets that any path loses.
    pub(crate) fn worst_loss(&self) -> f64 {
        let at_hosts = |loss: fn(&HostState) -> f64| self.hosts.iter().map(loss).fold(0.0, f64::max);
        let on_links = self.all_links().map(|link| link.loss).fold(0.0, f64::max);
        on_links + at_hosts(|host| host.loss_out) + at_hosts(|host| host.loss_in)
    }

    /// The mean round trip of the slowest mild link, with its tails.
    pub(crate) fn mild_round_trip(&self, t: Duration) -> Duration {
        self.all_links().filter(|link| link.is_mild(t)).map(Link::delay_with_tail).max().unwrap_or_default()
            * 2
    }

    fn all_links(&self) -> impl Iterator<Item = &Link> {
        self.links.values().chain([&self.default])
    }
}
