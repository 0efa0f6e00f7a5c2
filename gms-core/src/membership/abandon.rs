//! Decides when a member abandons its view and starts over under a new id.
//!
//! Each seed address is a seat, worth one vote, and the member there is its voter. Votes live in
//! memory. So after a majority of the voters has restarted, the old view can never decide again.
//! Its survivors must abandon it to bootstrap a new cluster with the restarted processes. A member
//! also abandons its view if the other seeds have formed a new cluster without it.
//!
//! Silence may be only a partition, so the rules mostly rely on who responds at the seed addresses.
//! A mistake costs only availability. One id never serves two clusters, and a new cluster waits
//! out old leases in a startup grace period (until `startup_grace_ends`).
//!
//! A member is "isolated" while it lacks recent acks from a majority of the voters. An "occupant"
//! is whichever process has just responded at a seed address, voter or not.

use std::time::Duration;

use crate::event::ExclusionCause;
use crate::evidence::Verdict;
use crate::facts::Facts;
use crate::health::VerdictInForce;
use crate::member::{Member, MemberId};
use crate::seeds::quorum;

use super::seed_table::SeedTable;

/// Returns why this member should abandon its view now, if it should.
///
/// `has_joined` is whether this member was ever in contact with a majority of the voters.
/// `alone_for` is how long it has been isolated.
//= docs/protocol.md#st-6
pub(crate) fn reason(
    facts: &Facts,
    seeds: &SeedTable,
    has_joined: bool,
    alone_for: Duration,
) -> Option<ExclusionCause> {
    planted!(NeverAbandons => return None);
    let (view, timing) = (&facts.view, facts.timing());
    if has_lost_its_name(facts, seeds) {
        return Some(ExclusionCause::SeatTaken);
    }
    let lost = seeds.lost_seats(facts.now, view);
    if !quorum::is_majority(view.seats() - lost, view.seats()) {
        return Some(ExclusionCause::MajorityRestarted);
    }
    // We bootstrapped before hearing of a working cluster with the same name. No member of ours
    // has acted yet, so give way.
    if facts.now < facts.startup_grace_ends {
        // A non-voter that left because of its own `--join` would stop nothing, and only rejoin.
        let has_rival = if view.is_voter(&facts.me.id) { seeds.has_rival() } else { seeds.has_rival_seed() };
        if has_rival {
            return Some(ExclusionCause::OtherCluster);
        }
    }
    if !facts.isolated {
        return None;
    }
    // An operator has forced a new seed list, because this view had lost its majority.
    if seeds.is_superseded(facts.now, view) {
        return Some(ExclusionCause::Recovered);
    }
    let is_elsewhere = |cluster| cluster != view.cluster();
    let mut members = seeds.occupants(facts.now, timing).filter_map(|o| o.info.membership.as_ref());
    if alone_for >= timing.request_interval() && members.any(|m| !m.isolated && is_elsewhere(m.cluster)) {
        return Some(ExclusionCause::OtherCluster);
    }
    let is_stuck = alone_for >= timing.member_timeout && view.is_voter(&facts.me.id);
    // The bootstrap never reached a majority, perhaps because a member advertises an unreachable
    // address. Another attempt may succeed with other members.
    let has_failed = !has_joined && view.number() == 1 && alone_for >= timing.member_timeout * 2;
    let is_hopeless = has_failed || is_stuck && is_majority_up_without_view(facts, seeds);
    is_hopeless.then_some(ExclusionCause::MajorityElsewhere)
}

/// Whether this view can't decide, but its responding voters could bootstrap a new cluster with
/// the seeds that are waiting to join.
///
/// This happens when a voter's streams fail. It can't vote, yet its datagrams keep leases alive.
//= docs/protocol.md#st-6
pub(crate) fn is_wedged(facts: &Facts, seeds: &SeedTable, silent_voters: &[MemberId]) -> bool {
    planted!(NeverAbandons => return false);
    let view = &facts.view;
    let occupants = seeds.occupants(facts.now, facts.timing());
    let free: Vec<_> =
        occupants.filter(|o| o.info.membership.is_none() && !view.is_voter(&o.info.sender)).collect();
    // A "free" occupant is in no cluster. If one responds at a voter's address, that voter has
    // restarted, so don't count it even if it voted earlier.
    let seats = view.voters_by_seat().enumerate().filter(|(seat, _)| free.iter().all(|o| o.seat != *seat));
    let votes = |voter: &Member| facts.is_me(&voter.id) || !silent_voters.contains(&voter.id);
    let voters = seats.filter(|(_, voter)| voter.is_some_and(votes)).count();
    let bootstrappers = free.iter().filter(|o| seeds.responds_on_both(facts.now, facts.timing(), o)).count();
    !quorum::is_majority(voters, view.seats()) && quorum::is_majority(voters + bootstrappers, view.seats())
}

/// Returns the failed members that certainly can't work on a role (a job or lock) any more.
///
/// `verdicts` holds the members that we found failed. `Gone` means that the process is proved dead,
/// as by refused connections, and not merely silent.
//= docs/protocol.md#st-6
pub(crate) fn unable_to_work<'a>(
    facts: &Facts,
    seeds: &SeedTable,
    verdicts: impl Iterator<Item = (&'a MemberId, &'a VerdictInForce)>,
) -> Vec<MemberId> {
    // A member that is merely silent here may keep its lease through the other voters, unless
    // they are not a majority without us.
    let other_voters = facts.view.seats().saturating_sub(seeds.lost_seats(facts.now, &facts.view) + 1);
    let is_needed = !quorum::is_majority(other_voters, facts.view.seats());
    verdicts
        .filter(|(_, its)| is_needed || its.evidence.verdict == Verdict::Gone)
        .map(|(id, _)| *id)
        .collect()
}

/// Whether enough seeds respond to bootstrap a new cluster, but too few of them are our voters to
/// revive this view. Only seeds that are isolated or in no cluster count.
fn is_majority_up_without_view(facts: &Facts, seeds: &SeedTable) -> bool {
    let view = &facts.view;
    let is_alone = |info: &crate::message::ClusterInfo| info.membership.as_ref().is_none_or(|m| m.isolated);
    let is_ours = |info: &crate::message::ClusterInfo| {
        info.membership.as_ref().is_some_and(|m| m.cluster == view.cluster()) && view.is_voter(&info.sender)
    };
    let is_mute = |id: &MemberId| {
        facts.contacts.get(id).is_some_and(|record| !record.is_heard(facts.now, view.timing().member_timeout))
    };
    let up = || seeds.occupants(facts.now, view.timing()).map(|o| o.info).filter(|info| is_alone(info));
    let ours = up().filter(|info| is_ours(info)).count() + 1;
    let others = up().filter(|info| !is_ours(info)).count();
    // Leases are renewed by datagrams. A "mute" voter responds only on streams, so it can't help to
    // revive the view. Apply the test a second time without such voters.
    let audible = ours - up().filter(|info| is_ours(info) && is_mute(&info.sender)).count();
    let is_majority = |seats| quorum::is_majority(seats, view.seats());
    [ours, audible].into_iter().any(|ours| is_majority(ours + others) && !is_majority(ours))
}

/// Whether this member's own seed name now leads to another process.
fn has_lost_its_name(facts: &Facts, seeds: &SeedTable) -> bool {
    let Some(name) = &facts.me.seat else { return false };
    let Some(seat) = facts.view.seeds().seat(name) else { return false };
    let mut occupants = seeds.occupants(facts.now, facts.timing());
    seeds.own_seat() != Some(seat) && occupants.any(|o| o.seat == seat && o.info.sender != facts.me.id)
}

#[cfg(test)]
mod tests;
