//! The words for a seed's answer, a failed join and a stop.
//!
//! A joiner polls the *seeds*, the addresses in `--join`. [`JoinCause`] turns their answers into advice.

use std::fmt;
use std::time::Duration;

use super::{Clues, JoinCause, JoinEvidence, OwnSettings};
use crate::event::{JoinFailure, Search, SeedAnswer, SharedSeedName, StopReason};
use crate::seeds::personal::REPLICAS_JOIN;

impl fmt::Display for SeedAnswer {
    /// Writes the text that follows the seed's name, as in `10.0.0.1:7790 refused the connection`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer => f.write_str("does not answer"),
            Self::Refused => f.write_str("refused the connection"),
            Self::Unresolved => f.write_str("does not resolve"),
            Self::ThisProcess => f.write_str("is this member"),
            Self::TwoProcesses => f.write_str("leads to this member and to another process in turn"),
            Self::NotInCluster => f.write_str("is up, in no cluster yet"),
            Self::Isolated => f.write_str("is up, in a cluster without a majority"),
            Self::OtherSeeds(seeds) => write!(f, "has other seeds: {seeds}"),
            Self::Replica => write!(f, "has other seeds: {REPLICAS_JOIN}"),
            Self::Coordinator(addr) => write!(f, "is in a cluster with coordinator {addr}"),
            Self::OtherCluster(name) => write!(f, "belongs to cluster {name:?}"),
            Self::Misfit(mismatch) => mismatch.fmt(f),
        }
    }
}

impl fmt::Display for JoinFailure {
    /// The reason and what to do in the first line, then a line for each seed. `{:#}` writes one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Round down to tenths of a second.
        let tenths = u64::try_from(self.tried_for.as_millis() / 100).unwrap_or(u64::MAX);
        let tried = Duration::from_millis(tenths.saturating_mul(100));
        match &self.refusal {
            Some(rejection) => write!(f, "could not join the cluster: {rejection}")?,
            None => write!(f, "could not join a cluster in {tried:?}: {}", advice(&self.search))?,
        }
        let separator = if f.alternate() { "; " } else { "\n  " };
        self.search
            .answers()
            .iter()
            .try_for_each(|(seed, response)| write!(f, "{separator}{seed} {response}"))
    }
}

/// Explains why a process has not joined although it was not rejected, and what to do.
///
/// The member's own log can be more exact, because it also knows the member's settings.
pub fn advice(search: &Search) -> String {
    let own = &OwnSettings { is_alone: true, ..OwnSettings::default() };
    let evidence = JoinEvidence { own, search, refusal: None, clues: &Clues::default(), stage: None };
    JoinCause::of(&evidence).advice(own).to_string()
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Left => "left the cluster",
            Self::LeaveTimedOut => {
                "left without an answer: no view without this member was decided in time, so the others may remove it \
                 as failed; a longer leave timeout waits longer"
            }
            Self::JoinFailed(failure) => return failure.fmt(f),
            Self::Excluded | Self::Abandoned => {
                "excluded from the cluster, and told not to join again: start it again, or let it rejoin"
            }
            Self::Aborted => "stopped at once, without leaving: the others find this member gone",
            Self::SharedSeedName(shared) => return write!(f, "{shared}: {}", SharedSeedName::ADVICE),
            Self::TransportFailed(why) => return write!(f, "{why}: start the member again"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::seed;

    fn failure(seeds: Vec<SeedAnswer>) -> String {
        let search = Box::new(Search::Seeds((0..).map(seed).zip(seeds).collect()));
        JoinFailure { refusal: None, search, tried_for: Duration::from_millis(24_013) }.to_string()
    }

    #[test]
    fn a_minority_of_seeds_is_counted_and_each_is_listed() {
        let said = failure(vec![SeedAnswer::ThisProcess, SeedAnswer::Refused, SeedAnswer::Unresolved]);
        let expected = "\
could not join a cluster in 24s: 1 of 3 voters are up, and 2 are needed; no member runs at 10.0.0.2:7790: \
start gms on those hosts; if it runs, see gms status there
  10.0.0.1:7790 is this member
  10.0.0.2:7790 refused the connection
  10.0.0.3:7790 does not resolve";
        assert_eq!(said, expected);
    }
}
