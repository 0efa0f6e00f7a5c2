//! Decides what a process does about a cluster with its name, but with a distant list of voters.
//!
//! That cluster may be the process's own, which a half-right `--join` hides. A cluster founded beside it
//! would run each job twice. Or it is a neighbour that was set up apart, and giving way would merge the
//! two. The process can't know, so it joins only a cluster that its `--join` or its list in use leads to.
//!
//! A `--join` of three or more entries is *long*. It is taken to mean the voters, while a shorter one may
//! just name contacts. A *caller* is a process that has asked us as one of its voters, with a distant list.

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
enum QuestionSource {
    /// The list in use has it, or a `--join` that is distant from that list.
    Listed,
    /// Only a `--join` that is near the list in use has it.
    RetiredSeed,
    /// Its cluster has this process as a voter, and has sent it a request.
    Caller,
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
    source: QuestionSource,
    cluster: Condition,
    /// Whether its `--join` or the list in use gives it a seat.
    may_found: bool,
    has_long_join: bool,
    has_new_list: bool,
    has_directory: bool,
    /// Whether the responder's list is one to take over (st-16).
    is_newer: bool,
    /// Whether that list names this process, and is distant from `--join` even by address.
    wants_its_vote: bool,
}

/// The first row that fits applies. The protocol has the same table.
//= docs/protocol.md#st-24
const fn decide(case: Case) -> Stance {
    use Condition::{Broken, Unknown};
    use QuestionSource::{Caller, RetiredSeed};
    use Stance::{Follow, Ignore, Wait};

    match case {
        // That host may have any use by now.
        Case { source: RetiredSeed, may_found: true, .. } => Ignore,
        // That cluster may return at any moment. But a stale host must not block a list that has worked.
        Case { source: Caller, cluster: Broken, has_new_list: true, .. } => Wait,
        Case { cluster: Broken | Unknown, .. } => Ignore,
        // A process joins no cluster that its own settings don't lead to.
        Case { source: Caller, .. } => Wait,
        Case { is_newer: false, .. } => Wait,
        // The directory keeps that list through a restart, so `--join` does no harm.
        Case { has_directory: true, .. } => Follow,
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
            may_found: self.own_seat().is_some() || self.is_in_own_join(),
            has_long_join: self.has_long_join(),
            has_new_list: self.had_new_list || self.is_list_new(),
            has_directory: self.has_directory,
            is_newer: stored_seeds::follows(self.list_to_replace(), info),
            wants_its_vote: self.is_named_in(&info.seeds) && !self.is_near_join(&info.seeds),
        };
        planted!(DistantGuestsVote => case.wants_its_vote = false);
        decide(case)
    }

    /// Returns `None` if the response is to no row of this table, or from a stranger.
    fn source_of(&self, info: &ClusterInfo) -> Option<QuestionSource> {
        if time_of(info.asked) < self.numbered_at {
            return None;
        }
        let row = seat_of(info.asked);
        let outsiders = self.outsider_numbers();
        if row < outsiders.end {
            let is_retired = outsiders.contains(&row) && !self.has_distant_join();
            return Some(if is_retired { QuestionSource::RetiredSeed } else { QuestionSource::Listed });
        }
        let caller = self.callers.get(row - outsiders.end)?;
        (!caller.is_stranger).then_some(QuestionSource::Caller)
    }
}

fn condition(source: QuestionSource, info: &ClusterInfo) -> Condition {
    let is_caller = source == QuestionSource::Caller;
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
    // Even a member without a vote counts: it can't tell dead voters from a majority behind a cut.
    let is_voter = has_seat || info.stays_out();
    let has_had_cluster = info.membership.is_some() || (is_voter && info.seeds.is_decided());
    if has_had_cluster && !has_sole_voter { Condition::Broken } else { Condition::Unknown }
}

#[cfg(test)]
mod tests;
