//! Describes the work in a fault injection round: which clients run, what they ask for, and how
//! they connect.
//!
//! A *client* is a process outside the cluster that takes a job or lock through a member. Each host
//! has one, and all compete for the same name. Clients may connect through a *relay*, a proxy in
//! which faults can be injected. The settings for running the job on a schedule are here too.

use std::time::Duration;

use fastrand::Rng;

use super::{HOSTS, SEEDS};
use crate::harness::Language;

/// The time between two runs of a scheduled job.
pub(super) const PERIOD: Duration = Duration::from_secs(2);
/// Environment variables that give `gms lead` that schedule, and a JSON log for checking the runs.
pub(super) const VARIABLES: [&str; 2] = ["GMS_SCHEDULE=@every 2s", "GMS_LOG_FORMAT=json"];

/// Returns a flag that gives the job's program a random duration. Some runs outlast the period.
pub(super) fn run_length(rng: &mut Rng) -> String {
    format!("--for={}ms", [100, 1000, 1900, 3000][rng.usize(..4)])
}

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
    /// A *role*: a long-running job. A client that loses it remains a candidate.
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
    /// A Python program that ignores its lease's deadline. Only tests of the checker itself use it.
    Careless,
    /// A program in another language.
    Other(Language),
}

/// How a client reaches a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// Its own member's Unix socket. The member can then prove the client's death, and need not
    /// wait for its lease.
    Socket,
    /// A relay to that socket. The client asks for the same treatment, but must not get it.
    RelayedSocket,
    /// A relay to the TCP ports of the voting members.
    Tcp,
}

impl Claim {
    pub(super) const fn is_role(self) -> bool {
        matches!(self, Self::Role | Self::Schedule)
    }
}

impl Worker {
    /// What the report counts its turns under.
    pub(super) fn language(self) -> &'static str {
        match self {
            Self::Command => "gms",
            Self::Blocking | Self::Asyncio | Self::Careless => "Python",
            Self::Other(language) => language.name(),
        }
    }
}

impl Workload {
    /// Reassigns the Python clients among Python and these `languages`. The round's faults stay
    /// valid.
    pub(super) fn in_languages(mut self, languages: &[Language], rng: &mut Rng) -> Self {
        let can_claim = |language: &&Language| **language != Language::Node || self.claim == Claim::Role;
        let mut deck: Vec<_> = languages.iter().filter(can_claim).copied().map(Some).chain([None]).collect();
        rng.shuffle(&mut deck);
        // Use each language once before repeating any. That mixes many languages, and starts few
        // JVMs.
        let places = self.clients.iter_mut().filter(|(worker, _)| *worker != Worker::Command);
        for ((worker, _), language) in places.zip(deck.iter().cycle()) {
            *worker = language.map_or(*worker, Worker::Other);
        }
        self
    }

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
    pub(super) fn kind(&self, place: usize) -> String {
        match (self.clients[place].0, self.claim) {
            (Worker::Command, Claim::Role | Claim::Schedule) => "gms lead --at".into(),
            (Worker::Command, _) => "gms lock".into(),
            (worker, Claim::Role) => format!("a {} role", worker.language()),
            (worker, _) => format!("a {} lock", worker.language()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn all_languages_meet_where_they_can_claim() {
        let all = [Language::Go, Language::Java, Language::Node];
        let languages = |claim, installed: &[Language], seed| {
            let mut clients = [(Worker::Blocking, Route::Tcp); HOSTS];
            clients[2].0 = Worker::Command;
            let dealt = Workload { claim, clients }.in_languages(installed, &mut Rng::with_seed(seed));
            assert_eq!(dealt.clients[2].0, Worker::Command);
            Vec::from_iter(BTreeSet::from(dealt.clients.map(|(worker, _)| worker.language())))
        };
        for seed in 0..20 {
            assert_eq!(languages(Claim::Role, &all, seed), ["Go", "Java", "Node", "Python", "gms"]);
            assert_eq!(languages(Claim::BusyLock, &all, seed), ["Go", "Java", "Python", "gms"]);
            assert_eq!(languages(Claim::Role, &[], seed), ["Python", "gms"]);
        }
    }
}
