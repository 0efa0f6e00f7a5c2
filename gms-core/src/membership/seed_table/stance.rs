//! Decides what a process does about a cluster with its name, but with a distant list of voters.
//!
//! That cluster may be the process's own, which a half-right `--join` hides. A cluster founded beside it
//! would run each job twice. Or it is a neighbour that was set up apart, and giving way would merge the
//! two. The process can't know, so [`decide`] goes by what its settings say.
//!
//! A `--join` of three or more entries is *long*. It is taken to mean the voters, while a shorter one may
//! just name contacts. A *caller* is a process that has sent us a request with its distant list.

use crate::membership::stored_seeds;
use crate::message::ClusterInfo;

use super::SeedTable;
use super::polling::{seat_of, time_of};

/// What a process does about a response with a distant list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stance {
    /// It goes on, and may found a cluster.
    Ignore,
    /// The responder is a *rival*. The process founds nothing, and gives up a cluster that has not acted yet.
    Wait,
    /// The same, but a process in no cluster also takes over that list, and joins.
    Follow,
}

/// Why the process has asked the responder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Source {
    /// The list in use has it, or a `--join` that is distant from that list.
    Listed,
    /// Only a `--join` that is near the list in use has it.
    RetiredSeed,
    /// It is a caller that has asked for this process, by its name or as one of its voters.
    Acquaintance,
    /// It is any other caller.
    Stranger,
}

/// The state of the responder's cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Condition {
    Working,
    /// It has several voters, and works again once a majority is back.
    Broken,
    /// The responder is in none, or can't speak for it.
    Unknown,
}

/// All that the decision depends on.
#[derive(Clone, Copy, Debug)]
struct Case {
    source: Source,
    cluster: Condition,
    /// Whether the process began with a stored list, or is meant to run alone.
    is_settled: bool,
    /// Whether its `--join` or the list in use gives it a seat.
    may_found: bool,
    has_long_join: bool,
    is_sole_voter: bool,
    has_directory: bool,
    /// Whether the responder's list is one to take over (st-16).
    is_newer: bool,
    /// Whether that list has one voter, and an entry of `--join` is outside that cluster.
    may_be_stray: bool,
    /// Whether that list names this process, and is distant from `--join` even by address.
    wants_its_vote: bool,
}

/// The first row that fits applies. The protocol has the same table.
//= docs/protocol.md#st-24
const fn decide(case: Case) -> Stance {
    use Condition::{Broken, Unknown};
    use Source::{Acquaintance, RetiredSeed, Stranger};
    use Stance::{Follow, Ignore, Wait};

    match case {
        // A list from disk is no guess, and its voters know better than a caller.
        Case { source: Acquaintance | Stranger, is_settled: true, .. } => Ignore,
        // A worker can't start a second cluster. It has probably been moved on purpose.
        Case { source: Acquaintance | Stranger, may_found: false, .. } => Ignore,
        // A mistake on some other host must not dissolve a cluster that is set up rightly.
        Case { source: Stranger, has_long_join: true, .. } => Ignore,
        // That host may have any use by now.
        Case { source: RetiredSeed, may_found: true, .. } => Ignore,
        // A single stale host must not block a sound start, so it stops only a sole voter.
        Case { source: Acquaintance | Stranger, cluster: Broken, is_sole_voter: true, .. } => Wait,
        Case { cluster: Broken | Unknown, .. } => Ignore,
        Case { is_newer: false, .. } => Wait,
        // The directory keeps that list through a restart, so `--join` does no harm.
        Case { has_directory: true, .. } => Follow,
        // That voter may have been started alone by mistake.
        Case { may_be_stray: true, .. } => Wait,
        // Its vote would keep the old list alive after a rollout of the new one, beside a majority that can
        // found a cluster at any restart. By staying out, it halts the rollout before that costs the majority.
        Case { has_long_join: true, wants_its_vote: true, .. } => Wait,
        _ => Follow,
    }
}

impl SeedTable {
    /// Returns what to do about a response whose list is distant.
    pub(super) fn stance(&self, info: &ClusterInfo) -> Stance {
        let Some(source) = self.source_of(info) else { return Stance::Ignore };
        let mut case = Case {
            source,
            cluster: condition(source, info),
            is_settled: self.is_list_settled,
            may_found: self.own_seat().is_some() || self.is_in_own_join(),
            has_long_join: self.has_long_join(),
            // An operator who forces a list means to go on without the others.
            is_sole_voter: self.list.len() == 1 && !self.list.is_recovered(),
            has_directory: self.has_directory,
            is_newer: stored_seeds::follows(self.list_to_replace(), info),
            may_be_stray: info.seeds.len() == 1 && !self.lists_only_members(info),
            wants_its_vote: self.is_named_in(&info.seeds) && !self.is_near_join(&info.seeds),
        };
        planted!(EveryEntryMustBelong => case.may_be_stray = !self.lists_only_members(info));
        planted!(SoleVotersGetGuests => case.may_be_stray = false);
        planted!(DistantGuestsVote => case.wants_its_vote = false);
        planted!(CallersSwayAll => (case.may_found, case.has_long_join) = (true, false));
        decide(case)
    }

    /// Returns `None` if the response is to no row of this table.
    fn source_of(&self, info: &ClusterInfo) -> Option<Source> {
        if time_of(info.asked) < self.numbered_at {
            return None;
        }
        let row = seat_of(info.asked);
        let outsiders = self.outsider_numbers();
        if row < outsiders.end {
            let is_retired = outsiders.contains(&row) && !self.has_distant_join();
            return Some(if is_retired { Source::RetiredSeed } else { Source::Listed });
        }
        let caller = self.callers.get(row - outsiders.end)?;
        Some(if caller.is_stranger { Source::Stranger } else { Source::Acquaintance })
    }
}

fn condition(source: Source, info: &ClusterInfo) -> Condition {
    let is_caller = matches!(source, Source::Acquaintance | Source::Stranger);
    let has_seat = info.seat.is_some();
    let has_sole_voter = info.seeds.len() == 1;
    // After a sole voter's restart, its guests report a working cluster until their leases end.
    let may_be_orphan = has_sole_voter && !has_seat;
    if is_caller && (may_be_orphan || info.seeds.has_personal_seat()) {
        return Condition::Unknown;
    }
    if info.is_working() {
        return Condition::Working;
    }
    let has_had_cluster = info.membership.is_some() || (has_seat && info.seeds.is_decided());
    if has_had_cluster && !has_sole_voter { Condition::Broken } else { Condition::Unknown }
}

#[cfg(test)]
mod tests;
