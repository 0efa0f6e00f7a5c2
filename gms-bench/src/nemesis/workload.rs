//! Which clients do the work in a round, and how they reach their members.

use super::{HOSTS, SEEDS};

/// The clients of one round. All want the same name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Workload {
    /// What they ask for.
    pub claim: Claim,
    /// The client on each host.
    pub clients: [(Worker, Route); HOSTS],
}

/// What clients ask for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    /// A role.
    Role,
    /// A lock, which each keeps for as long as it can.
    Lock,
    /// A lock, which each soon releases and asks for again. Faults then hit handovers.
    BusyLock,
    /// A role with a schedule.
    Schedule,
}

/// A kind of client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Worker {
    /// `gms lead --at` or `gms lock`
    Command,
    /// Python's `Client`.
    Blocking,
    /// Python's `AsyncClient`.
    Asyncio,
    /// A Python program that ignores its deadline. It is never drawn: it tests the judge.
    Careless,
}

/// How a client reaches a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// The Unix socket of its host, with proof of death.
    Socket,
    /// A relay to that socket. The client asks for proof, and must not get it.
    RelayedSocket,
    /// A relay to the TCP ports of the seeds.
    Tcp,
}

impl Claim {
    pub(super) const fn is_role(self) -> bool {
        matches!(self, Self::Role | Self::Schedule)
    }
}

impl Workload {
    /// The same routes for a scheduled job, which only `gms lead --at` can run.
    pub(super) fn scheduled(self) -> Self {
        Self { claim: Claim::Schedule, clients: self.clients.map(|(_, route)| (Worker::Command, route)) }
    }

    pub(super) const fn route(&self, place: usize) -> Route {
        self.clients[place].1
    }

    /// The members that the client at this place knows, in the order in which it tries them.
    pub(super) fn members(&self, place: usize) -> Vec<usize> {
        match self.route(place) {
            Route::Socket | Route::RelayedSocket => vec![place],
            Route::Tcp => (place..place + SEEDS).map(|seed| seed % SEEDS).collect(),
        }
    }

    /// What the report calls the client at this place.
    pub(super) const fn kind(&self, place: usize) -> &'static str {
        match (self.clients[place].0, self.claim) {
            (Worker::Command, Claim::Role | Claim::Schedule) => "gms lead --at",
            (Worker::Command, _) => "gms lock",
            (_, Claim::Role) => "a Python role",
            _ => "a Python lock",
        }
    }
}
