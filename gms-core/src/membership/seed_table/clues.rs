//! Explains why a joiner waits, where the seeds' answers alone don't. No rule of the protocol reads this.
//!
//! "Has other seeds" does not say whose list is right, so the advice compares the whole responses.
//!
//! Every question also goes out as a datagram. So if all answers come on streams, a firewall blocks UDP.

use std::net::SocketAddr;
use std::time::Duration;

use crate::diagnosis::lists::SeedLists;
use crate::diagnosis::{Advice, Clues, founding};
use crate::event::SeedAnswer;
use crate::member::Member;
use crate::message::{ClusterInfo, JoinRefusal};
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::seed::Seed;
use super::{Channel, KNOWN_FOR, SeedTable};

/// How long answers must come only on streams. The first datagrams may get lost, or just be slower.
const STREAMS_ONLY_FOR: Duration = Duration::from_secs(1);
/// The limit on the lists of other processes: more than a process has seeds.
const ASKERS_MAX: usize = 16;

/// How responses have come since this process was last in a cluster. It outlasts a failed first start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChannelsSeen {
    first_on_stream: Option<Timestamp>,
    has_datagram: bool,
}

/// A voter that this process has left out of a first view.
#[derive(Clone, Debug)]
pub(crate) struct RefusedVoter {
    pub(crate) at: Timestamp,
    pub(crate) address: SocketAddr,
    pub(crate) reason: JoinRefusal,
}

impl ChannelsSeen {
    /// Notes a response, which may also be to a replica's search.
    pub(crate) const fn note(&mut self, now: Timestamp, channel: Channel) {
        match channel {
            Channel::Datagram => self.has_datagram = true,
            Channel::Stream if self.first_on_stream.is_none() => self.first_on_stream = Some(now),
            Channel::Stream => {}
        }
    }

    fn is_udp_blocked(self, now: Timestamp) -> bool {
        !self.has_datagram && self.first_on_stream.is_some_and(|at| now.since(at) >= STREAMS_ONLY_FOR)
    }
}

impl SeedTable {
    /// Notes the list of a process that asks here. One of its entries leads to this process.
    pub(crate) fn note_asker(&mut self, now: Timestamp, list: SeedList) {
        self.askers.retain(|(_, known)| *known != list);
        if self.askers.len() == ASKERS_MAX {
            self.askers.remove(0);
        }
        self.askers.push((now, list));
    }

    /// Returns what the messages show to the joiner `me`.
    pub(crate) fn clues(&self, now: Timestamp, me: &Member) -> Clues {
        let is_other_cause = |answer: &SeedAnswer| {
            answer.is_misfit() && !matches!(answer, SeedAnswer::OtherSeeds(_) | SeedAnswer::Replica)
        };
        let has_other_cause = self.responses(now).iter().any(|(_, answer)| is_other_cause(answer));
        let lists = if me.replica().is_some() || has_other_cause {
            None
        } else {
            self.recent_refusal(now)
                .or_else(|| self.wait_for_rivals(now))
                .or_else(|| self.compare_lists(now, me))
        };
        Clues { is_udp_blocked: self.channels_seen.is_udp_blocked(now), lists, founders: None }
    }

    fn recent_refusal(&self, now: Timestamp) -> Option<Advice> {
        let voter = self.refused_voter.as_ref().filter(|it| now.since(it.at) <= KNOWN_FOR)?;
        let what = format!("this member has refused the voter at {}", voter.address);
        Some(Advice { what, next: voter.reason.to_string() })
    }

    /// Explains why a voter founds nothing, unless a working cluster answers. Its list then gives the step.
    fn wait_for_rivals(&self, now: Timestamp) -> Option<Advice> {
        let sees_cluster = self.recent_responses(now).iter().any(|(_, info)| info.is_working());
        if sees_cluster || self.own_seat().is_none() {
            return None;
        }
        let rivals = self.polled().filter(|seed| seed.is_rival);
        let (recent, silent): (Vec<_>, Vec<_>) =
            rivals.partition(|it| now.since(it.responded_at) <= KNOWN_FOR);
        let stays_out = |seed: &&Seed| seed.last_response().is_some_and(ClusterInfo::stays_out);
        let (staying_out, old_members): (Vec<_>, Vec<_>) = recent.into_iter().partition(stays_out);
        if !staying_out.is_empty() {
            return Some(founding::voters_stay_out(&names(&staying_out)));
        }
        if let Some(info) = old_members.iter().find_map(|seed| seed.last_response()) {
            return Some(founding::old_members_run(&names(&old_members), &self.list, &info.seeds));
        }
        (!silent.is_empty()).then(|| founding::rivals_are_silent(&names(&silent)))
    }

    fn compare_lists(&self, now: Timestamp, me: &Member) -> Option<Advice> {
        let lists = SeedLists {
            own: &self.list,
            is_listed: me.seat.is_some(),
            is_stored: me.stores_seeds() && self.list.is_decided(),
            answers: self.recent_responses(now),
        };
        let is_asked_by = |info: &ClusterInfo| {
            let mut askers = self.askers.iter().filter(|(at, _)| now.since(*at) <= KNOWN_FOR);
            askers.any(|(_, list)| list.has_names_of(&info.seeds))
        };
        lists.hint(lists.answers.iter().any(|(_, info)| is_asked_by(info)))
    }

    /// Returns one response of each process with our cluster's name, whatever its list.
    fn recent_responses(&self, now: Timestamp) -> Vec<(SocketAddr, &ClusterInfo)> {
        let mut responses: Vec<(SocketAddr, &ClusterInfo)> = Vec::new();
        for seed in self.polled() {
            let heard = seed.heard.as_ref().or(seed.distant.as_deref());
            let Some((addr, heard)) = seed.addr.zip(heard) else { continue };
            // Two names may lead to one process.
            let is_known = responses.iter().any(|(_, known)| known.sender == heard.info.sender);
            if now.since(heard.at) <= KNOWN_FOR && !is_known {
                responses.push((addr, &heard.info));
            }
        }
        responses
    }
}

fn names<'a>(seeds: &[&'a Seed]) -> Vec<&'a SeedName> {
    seeds.iter().map(|seed| &seed.name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    fn list(hosts: &[u8]) -> SeedList {
        SeedList::new(hosts.iter().copied().map(seed)).unwrap()
    }

    fn step(table: &SeedTable, now: u64) -> Option<String> {
        table.clues(at(now), &member(0)).lists.map(|it| it.next)
    }

    #[test]
    fn udp_is_blocked_once_only_streams_have_answered_for_a_second() {
        let mut seen = ChannelsSeen::default();
        assert!(!seen.is_udp_blocked(at(5_000)), "silence shows nothing");
        seen.note(at(5_000), Channel::Stream);
        seen.note(at(5_900), Channel::Stream);
        assert_eq!([5_999, 6_000].map(|ms| seen.is_udp_blocked(at(ms))), [false, true]);
        seen.note(at(6_100), Channel::Datagram);
        assert!(!seen.is_udp_blocked(at(9_000)));
    }

    #[test]
    fn the_list_of_a_distant_cluster_is_offered_while_that_answers() {
        let mut table = SeedTable::new(&member(0), "test", &seeds_of(3), None);
        let distant = ClusterInfo { seeds: seeds_of(5), ..in_cluster(2, CLUSTER, 2, 7) };
        table.hear(at(1_000), &answer(distant, 2, 1_000));
        assert!(step(&table, 6_000).unwrap().contains(&format!("`--join {}`", seeds_of(5))));
        assert!(step(&table, 6_001).unwrap().ends_with("off for good, restart this member"));
    }

    #[test]
    fn the_whole_list_is_offered_only_to_a_host_that_the_others_ask() {
        let mut table = SeedTable::new(&member(0), "test", &list(&[1, 2]), None);
        for (row, n, join) in [(0, 1, [0, 2]), (1, 2, [0, 1])] {
            let info = ClusterInfo { seeds: list(&join), seat: None, ..stranger(n) };
            table.hear(at(1_000), &answer(info, row, 1_000));
        }
        let whole = format!("`--join {}`", seeds_of(3));
        assert!(!step(&table, 1_000).unwrap().contains(&whole));
        table.note_asker(at(1_000), list(&[0, 2]));
        assert!(step(&table, 1_000).unwrap().contains(&whole));
    }
}
