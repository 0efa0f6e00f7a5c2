//! Notices a firewall that lets only TCP through, while a member tries to join.
//!
//! Every request to the addresses in `--join` also goes out by UDP. So if all answers come over TCP,
//! UDP must be blocked. The member's counters show how each answer came.

use crate::causes::search::Search;
use crate::event::SeedAnswer;
use crate::runtime::observe::stats::Stats;
use crate::seeds::SeedName;

/// Judges the answers to one attempt to join. The default covers a member's first attempt.
#[derive(Debug, Default)]
pub struct BlockedUdp {
    /// The counts of answers over UDP and over TCP when the attempt began.
    before: [u64; 2],
}

impl BlockedUdp {
    /// Ignores the answers so far, as a member must after its exclusion.
    pub fn after(stats: &Stats) -> Self {
        Self { before: answers(stats) }
    }

    /// Returns what to do if UDP is blocked. The `seeds` are those of the event `Waiting`.
    pub fn advice(&self, stats: &Stats, seeds: &[(SeedName, SeedAnswer)], port: u16) -> Option<String> {
        use SeedAnswer::{NoAnswer, Refused, ThisProcess};
        // A replica that finds nobody also asks on streams alone, to get past a load balancer. Those
        // answers say nothing about UDP.
        let found_nobody =
            Search::from_seeds(seeds).is_some_and(|it| matches!(it.gist, NoAnswer | Refused | ThisProcess));
        let ([datagrams, frames], [datagrams_before, frames_before]) = (answers(stats), self.before);
        (datagrams == datagrams_before && frames > frames_before && !found_nobody).then(|| {
            format!(
                "the hosts in --join answer over TCP, but not over UDP: open port {port} for UDP, both ways"
            )
        })
    }
}

/// How many answers of seeds have come as datagrams, and how many on streams.
fn answers(stats: &Stats) -> [u64; 2] {
    [&stats.datagrams_received, &stats.frames_received].map(|counts| {
        // A seed answers a joiner with the message `Coordinator`.
        counts.iter().filter(|(message, _)| *message == "Coordinator").map(|(_, count)| count).sum()
    })
}
