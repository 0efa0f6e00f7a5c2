//! What a *replica*, a member whose cluster chooses its own voters, has found at `--join any:`.
//!
//! [`Event::Waiting`](crate::event::Event::Waiting) and [`JoinFailure`](crate::event::JoinFailure) have only a list
//! of seeds, and public types can't grow. So users get a [`Search`] as such a list, whose first row
//! sums up the others. Only this module knows that layout.

#[cfg(feature = "runtime")]
use std::net::SocketAddr;

use crate::seeds::SeedName;
#[cfg(feature = "runtime")]
use crate::seeds::label::Label;

use crate::event::SeedAnswer;

/// The result of a replica's search for a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Search {
    /// Stands for all hosts of `--join any:`.
    pub(super) hosts: SeedName,
    /// The answer that best explains the wait.
    pub(crate) gist: SeedAnswer,
    /// A few addresses, and what each last answered.
    pub(crate) answers: Vec<(SeedName, SeedAnswer)>,
}

impl Search {
    /// Sums up the `answers` that the replica at `own` got. Its `hosts` resolve to `listed`.
    #[cfg(feature = "runtime")]
    pub(crate) fn new(
        hosts: &[SeedName],
        listed: &[SocketAddr],
        own: SocketAddr,
        answers: Vec<(SeedName, SeedAnswer)>,
    ) -> Self {
        let of_processes = answers.iter().map(|(_, answer)| answer).filter(|answer| answer.is_from_process());
        let gist = match of_processes
            .min_by_key(|it| (!it.is_misfit(), !matches!(it, SeedAnswer::Coordinator(_))))
        {
            Some(best) => best.clone(),
            None if listed.is_empty() => SeedAnswer::Unresolved,
            None if listed.contains(&own) => SeedAnswer::ThisProcess,
            None => SeedAnswer::NoAnswer,
        };
        Self { hosts: Label::AnyOf(hosts).into_name(), gist, answers }
    }

    /// Returns the `seeds` of an event or a failure.
    #[cfg(feature = "runtime")]
    pub(crate) fn into_seeds(self) -> Vec<(SeedName, SeedAnswer)> {
        [(self.hosts, self.gist)].into_iter().chain(self.answers).collect()
    }

    /// Returns the search in those `seeds`, or `None` if they are fixed seeds.
    pub(crate) fn from_seeds(seeds: &[(SeedName, SeedAnswer)]) -> Option<Self> {
        let ((hosts, gist), answers) = seeds.split_first()?;
        hosts.is_any().then(|| Self { hosts: hosts.clone(), gist: gist.clone(), answers: answers.to_vec() })
    }
}

#[cfg(all(test, feature = "runtime"))]
mod tests {
    use super::*;
    use crate::testing::{addr, name, seed};

    #[test]
    fn users_get_the_gist_as_the_first_seed() {
        let answers = vec![(seed(1), SeedAnswer::NotInCluster), (seed(2), SeedAnswer::Coordinator(addr(2)))];
        let search = Search::new(&[name("a"), name("b")], &[addr(1)], addr(0), answers.clone());
        let seeds = search.clone().into_seeds();
        assert_eq!(
            (seeds[0].0.as_str(), &seeds[0].1, &seeds[1..]),
            ("any:a:7790,…", &answers[1].1, &answers[..])
        );
        assert_eq!(Search::from_seeds(&seeds), Some(search));
        assert_eq!(
            Search::from_seeds(&[(name("any"), SeedAnswer::NoAnswer)]),
            None,
            "a seed on the host `any`"
        );
    }
}
