//! What a process outside its cluster has found at the addresses of its `--join`.
//!
//! Fixed seeds are a short list, and each answer counts. A *replica*, a member whose cluster chooses its own
//! voters, asks a pool of addresses that keeps changing. So its search has a sample of the answers, and their gist.

use std::net::SocketAddr;

use crate::event::SeedAnswer;
use crate::seeds::{AnyOf, SeedName};

/// Whom a process has asked for a cluster, and what they last answered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Search {
    /// Each fixed seed, with its answer.
    Seeds(Vec<(SeedName, SeedAnswer)>),
    /// The search of a replica.
    #[non_exhaustive]
    Replicas {
        /// The hosts of its `--join any:`.
        hosts: AnyOf,
        /// The answer that best explains the wait.
        gist: SeedAnswer,
        /// A few addresses, each with its answer.
        found: Vec<(SeedName, SeedAnswer)>,
    },
}

impl Search {
    /// Sums up what the replica at `own` has `found`. Its `hosts` resolve to `listed`.
    pub(crate) fn of_replica(
        hosts: &[SeedName],
        listed: &[SocketAddr],
        own: SocketAddr,
        found: Vec<(SeedName, SeedAnswer)>,
    ) -> Self {
        let of_processes = found.iter().map(|(_, answer)| answer).filter(|answer| answer.is_from_process());
        let best = of_processes.min_by_key(|it| (!it.is_misfit(), !matches!(it, SeedAnswer::Coordinator(_))));
        let gist = match best {
            Some(best) => best.clone(),
            None if listed.is_empty() => SeedAnswer::Unresolved,
            None if listed.contains(&own) => SeedAnswer::ThisProcess,
            None => SeedAnswer::NoAnswer,
        };
        Self::Replicas { hosts: AnyOf::new(hosts), gist, found }
    }

    /// Returns the addresses, each with its last answer.
    pub fn answers(&self) -> &[(SeedName, SeedAnswer)] {
        match self {
            Self::Seeds(answers) | Self::Replicas { found: answers, .. } => answers,
        }
    }

    /// Whether this is the search of a replica.
    pub const fn is_for_replicas(&self) -> bool {
        matches!(self, Self::Replicas { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Misfit;
    use crate::testing::{addr, name, seed};
    use SeedAnswer::{Coordinator, NoAnswer, NotInCluster, Refused, ThisProcess, Unresolved};

    #[test]
    fn the_gist_is_the_answer_that_explains_most() {
        let other_key = SeedAnswer::Misfit(Misfit::Key);
        for (listed, answers, gist) in [
            (&[][..], vec![], Unresolved),
            (&[addr(1)], vec![Refused], NoAnswer),
            (&[addr(0), addr(1)], vec![Refused], ThisProcess),
            (&[addr(1)], vec![NotInCluster, Coordinator(addr(2))], Coordinator(addr(2))),
            (&[addr(1)], vec![Coordinator(addr(2)), other_key.clone()], other_key),
        ] {
            let found: Vec<_> = (1..).map(seed).zip(answers).collect();
            let search = Search::of_replica(&[name("a")], listed, addr(0), found.clone());
            assert_eq!(search, Search::Replicas { hosts: AnyOf::new(&[name("a")]), gist, found });
        }
    }
}
