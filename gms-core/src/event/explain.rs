//! Messages that explain why a member has not joined or has stopped, and what the operator can do.
//!
//! A joiner polls the seeds (the addresses in `--join`), and the advice follows from their responses.
//! A *seat* is one entry of the seed list, with its vote. The *coordinator* is the leader, which
//! admits joiners. A *misfit* is a peer whose configuration is incompatible with ours.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use crate::seeds::{SeedList, SeedName, quorum};

use super::{JoinFailure, Misfit, SeedAnswer, SharedSeedName, StopReason};
use crate::causes::addresses::open_port;
use crate::causes::lists::ONE_LIST;
use crate::causes::search::Search;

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
            None => write!(f, "could not join a cluster in {tried:?}: {}", advice(&self.seeds))?,
        }
        let search = Search::from_seeds(&self.seeds);
        let rows = search.as_ref().map_or(&self.seeds, |it| &it.answers);
        let separator = if f.alternate() { "; " } else { "\n  " };
        rows.iter().try_for_each(|(seed, response)| write!(f, "{separator}{seed} {response}"))
    }
}

/// Explains why a process has not joined although it was not rejected, and what to do.
pub fn advice(seeds: &[(SeedName, SeedAnswer)]) -> String {
    Search::from_seeds(seeds).map_or_else(|| advice_on_seeds(seeds), |search| advice_to_replica(&search))
}

fn advice_to_replica(Search { hosts, gist, answers }: &Search) -> String {
    if let Some((at, response)) = answers.iter().find(|(_, response)| response.is_misfit()) {
        return format!("the process at {}", advice_on_mismatch(at, response));
    }
    match gist {
        SeedAnswer::Coordinator(coordinator) => advice_on_coordinator(*coordinator),
        SeedAnswer::Unresolved => {
            format!("{hosts} {gist}: if that lasts over a minute, check DNS and the name")
        }
        _ => format!("this replica has found no working cluster at {hosts}: its log says what it waits for"),
    }
}

fn advice_on_coordinator(at: SocketAddr) -> String {
    format!(
        "the coordinator at {at} did not let this member in: check that it runs, and {} on both sides",
        open_port(at.port())
    )
}

fn advice_on_seeds(seeds: &[(SeedName, SeedAnswer)]) -> String {
    if let Some((seed, response)) = seeds.iter().find(|(_, response)| response.is_misfit()) {
        return advice_on_mismatch(seed, response);
    }
    if let Some((seed, response)) = seeds.iter().find(|(_, response)| *response == SeedAnswer::TwoProcesses) {
        return format!(
            "{seed} {response}: give each process a name of its own, so that neither takes the other's vote"
        );
    }
    let is_mine = |(_, response): &&(SeedName, SeedAnswer)| *response == SeedAnswer::ThisProcess;
    let mine: Vec<&str> = seeds.iter().filter(is_mine).map(|(seed, _)| seed.as_str()).collect();
    if mine.len() > 1 {
        return format!(
            "these addresses are all this member: {}; name each process once in --join",
            mine.join(", ")
        );
    }
    let coordinator = seeds.iter().find_map(|(_, response)| match response {
        SeedAnswer::Coordinator(addr) => Some(addr),
        _ => None,
    });
    if let Some(coordinator) = coordinator {
        return advice_on_coordinator(*coordinator);
    }
    let up = seeds.iter().filter(|(_, response)| response.is_from_process()).count();
    let needed = quorum::needed(seeds.len());
    if up < needed {
        let verb = if needed == 1 { "is" } else { "are" };
        // A host without a member refuses connections. Silence needs another cause.
        let silent = seeds.iter().find(|(_, response)| *response == SeedAnswer::NoAnswer);
        let firewall = silent.map_or_else(String::new, |(seed, _)| {
            let dns = if seed.address().is_none() { " and DNS is right" } else { "" };
            format!("; if the silent ones run{dns}, {}", open_port(seed.host_and_port().1))
        });
        // Only a voter knows that its list is the voters'. Any other process may list any members.
        if up == 0 {
            return format!(
                "no member answers: start one there, or put a running member into --join{firewall}"
            );
        }
        return format!(
            "{up} of {} voters are up, and {needed} {verb} needed: start more of them, or correct --join{firewall}",
            seeds.len()
        );
    }
    let Some(mine) = mine.first() else {
        return String::from(
            "this member is not in its own --join, so it waits until the voters have started a cluster; if it should be a \
             voter, correct --join, or add --seat",
        );
    };
    let port = mine.rsplit(':').next().unwrap_or_default();
    format!(
        "enough voters are up, but they did not start a cluster: check that each has its own --name, and that port {port} \
         passes UDP and TCP both ways; `gms doctor` tests both, and also --join and --advertise"
    )
}

/// Explains how to fix a configuration mismatch with `seed`.
fn advice_on_mismatch(seed: &SeedName, response: &SeedAnswer) -> String {
    if let SeedAnswer::Misfit(misfit) = response
        && let Some(change) = misfit.network_advice()
    {
        return format!("{seed} {response}: {change}");
    }
    let change = match response {
        SeedAnswer::OtherCluster(name) => match crate::config::plain_name(name) {
            Some(name) => format!("start this member with --members-only and the cluster name {name:?}"),
            None => format!("start this member with the cluster name {name:?}"),
        },
        SeedAnswer::OtherSeeds(seeds) if *seeds == SeedList::placeholder().as_join() => {
            return format!("{seed} is a replica: start this member with the same `--join any:HOST`");
        }
        // This answer does not show whose list is right.
        SeedAnswer::OtherSeeds(_) => {
            return format!(
                "{seed} {response}: {ONE_LIST}; if that host is permanently off, restart this member"
            );
        }
        SeedAnswer::Misfit(Misfit::Cluster) => String::from("correct the cluster name"),
        SeedAnswer::Misfit(Misfit::Certificate) => String::from(
            "see the log for the reason, and give this member a certificate, its key and the CA, all of this cluster",
        ),
        SeedAnswer::Misfit(Misfit::Key) => String::from("give both the same key file (--key)"),
        _ => String::from("start this member with the transport of the others"),
    };
    format!("{seed} {response}: {change}, or correct --join")
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Left => "left the cluster",
            Self::LeaveTimedOut => {
                "left without an answer: no view without this member was decided in time, so the others remove it as \
                 silent; a longer leave timeout waits longer"
            }
            Self::JoinFailed(failure) => return failure.fmt(f),
            Self::Excluded | Self::LetGo => {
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
    use crate::testing::{addr, seed};

    fn failure(seeds: Vec<SeedAnswer>) -> String {
        let seeds = (0..).map(seed).zip(seeds).collect();
        JoinFailure { refusal: None, seeds, tried_for: Duration::from_millis(24_013) }.to_string()
    }

    #[test]
    fn a_minority_of_seeds_is_counted_and_each_is_listed() {
        let said = failure(vec![SeedAnswer::ThisProcess, SeedAnswer::Refused, SeedAnswer::Unresolved]);
        let expected = "\
could not join a cluster in 24s: 1 of 3 voters are up, and 2 are needed: start more of them, or correct --join
  10.0.0.1:7790 is this member
  10.0.0.2:7790 refused the connection
  10.0.0.3:7790 does not resolve";
        assert_eq!(said, expected);
    }

    #[test]
    fn each_pair_of_answers_has_its_advice() {
        use SeedAnswer::*;
        let misfit =
            "10.0.0.2:7790 belongs to cluster \"orders\": start this member with the cluster name \"orders\"";
        for (answers, advice) in [
            ([TwoProcesses, NotInCluster], "10.0.0.1:7790 leads to this member and to another process"),
            ([ThisProcess, NotInCluster], "its own --name, and that port 7790 passes UDP and TCP"),
            ([ThisProcess, NoAnswer], "if the silent ones run, open port 7790"),
            ([Refused, Refused], "no member answers: start one there"),
            ([NotInCluster, NotInCluster], "this member is not in its own --join"),
            ([Coordinator(addr(7)), NoAnswer], "the coordinator at 10.0.0.8:7790 did not let this member in"),
            ([NoAnswer, OtherCluster("orders".into())], misfit),
        ] {
            let said = failure(answers.into());
            assert!(said.contains(advice), "{said}");
        }
    }

    #[test]
    fn a_list_is_not_offered_for_its_mere_difference() {
        let said = failure(vec![SeedAnswer::OtherSeeds("10.0.0.9:7790".into())]);
        assert!(said.contains(ONE_LIST), "{said}");
        assert!(!said.contains("--join 10.0.0.9"), "{said}");
        assert!(!said.contains("or correct --join"), "{said}");
    }
}
