//! When a member gives its view up, ends its incarnation and begins anew: because the view can never decide anything again, or
//! because the cluster goes on without it.
//!
//! Letting go is always safe, since an incarnation serves one cluster only and a new cluster rests before anybody may act. These
//! rules only decide when it happens.

use std::time::Duration;

use crate::event::ExclusionCause;
use crate::evidence::Verdict;
use crate::facts::Facts;
use crate::health::VerdictInForce;
use crate::member::{Member, MemberId};
use crate::quorum;

use super::seed_table::SeedTable;

/// Why this member should give its view up now, if it should. `has_joined` tells whether it ever had contact to a majority, and
/// `alone_for` for how long it has had none.
//= docs/protocol.md#st-6
pub(crate) fn reason(
    facts: &Facts,
    seeds: &SeedTable,
    has_joined: bool,
    alone_for: Duration,
) -> Option<ExclusionCause> {
    planted!(NeverLetsGo => return None);
    let (view, timing) = (&facts.view, facts.timing());
    if has_lost_its_name(facts, seeds) {
        return Some(ExclusionCause::SeatTaken);
    }
    let lost = seeds.lost_seats(facts.now, view);
    if !quorum::is_majority(view.seats() - lost, view.seats()) {
        return Some(ExclusionCause::MajorityRestarted);
    }
    // The rival's answer came too late to prevent the founding, but nobody has acted yet.
    if facts.now < facts.rest_ends && seeds.has_rival() {
        return Some(ExclusionCause::OtherCluster);
    }
    if !facts.isolated {
        return None;
    }
    if seeds.is_superseded(facts.now, view) {
        return Some(ExclusionCause::Recovered);
    }
    let is_elsewhere = |cluster| cluster != view.cluster();
    let mut members = seeds.occupants(facts.now, timing).filter_map(|o| o.info.membership.as_ref());
    if alone_for >= timing.ask_interval() && members.any(|m| !m.isolated && is_elsewhere(m.cluster)) {
        return Some(ExclusionCause::OtherCluster);
    }
    let is_stuck = alone_for >= timing.member_timeout && view.is_holder(&facts.me.id);
    // The first view never came about, as where one of its members advertises an address that nobody reaches. The next founding may
    // go better, with others.
    let has_failed = !has_joined && view.number() == 1 && alone_for >= timing.member_timeout * 2;
    let is_hopeless = has_failed || is_stuck && is_majority_up_without_view(facts, seeds);
    is_hopeless.then_some(ExclusionCause::MajorityElsewhere)
}

/// Whether a new cluster could decide what this view can't: the holders that vote are a majority only together with the free
/// processes at other seats, which no view can admit. Holders without streams cause this, because their datagrams keep all in contact.
//= docs/protocol.md#st-6
pub(crate) fn is_wedged(facts: &Facts, seeds: &SeedTable, silent_voters: &[MemberId]) -> bool {
    planted!(NeverLetsGo => return false);
    let view = &facts.view;
    let occupants = seeds.occupants(facts.now, facts.timing());
    let free: Vec<_> =
        occupants.filter(|o| o.info.membership.is_none() && !view.is_holder(&o.info.sender)).collect();
    // A holder may have voted before its process restarted.
    let holders = view.holders().enumerate().filter(|(seat, _)| free.iter().all(|o| o.seat != *seat));
    let votes = |holder: &Member| facts.is_me(&holder.id) || !silent_voters.contains(&holder.id);
    let voters = holders.filter(|(_, holder)| holder.is_some_and(votes)).count();
    let founders = free.iter().filter(|o| seeds.answers_on_both(facts.now, facts.timing(), o)).count();
    !quorum::is_majority(voters, view.seats()) && quorum::is_majority(voters + founders, view.seats())
}

/// The members whose verdicts show that they can't work on a role. One that is only silent here may keep its lease through the
/// other holders.
//= docs/protocol.md#st-6
pub(crate) fn unable_to_work<'a>(
    facts: &Facts,
    seeds: &SeedTable,
    verdicts: impl Iterator<Item = (&'a MemberId, &'a VerdictInForce)>,
) -> Vec<MemberId> {
    let other_holders = facts.view.seats().saturating_sub(seeds.lost_seats(facts.now, &facts.view) + 1);
    let is_needed = !quorum::is_majority(other_holders, facts.view.seats());
    verdicts
        .filter(|(_, its)| is_needed || its.evidence.verdict == Verdict::Gone)
        .map(|(id, _)| *id)
        .collect()
}

/// Whether processes without contact answer from a majority of the seats, but too few of them hold seats in this view.
fn is_majority_up_without_view(facts: &Facts, seeds: &SeedTable) -> bool {
    let view = &facts.view;
    let is_alone = |info: &crate::message::ClusterInfo| info.membership.as_ref().is_none_or(|m| m.isolated);
    let is_ours = |info: &crate::message::ClusterInfo| {
        info.membership.as_ref().is_some_and(|m| m.cluster == view.cluster()) && view.is_holder(&info.sender)
    };
    let is_mute = |id: &MemberId| {
        facts.contacts.get(id).is_some_and(|record| !record.is_heard(facts.now, view.timing().member_timeout))
    };
    let up = || seeds.occupants(facts.now, view.timing()).map(|o| o.info).filter(|info| is_alone(info));
    let ours = up().filter(|info| is_ours(info)).count() + 1;
    let others = up().filter(|info| !is_ours(info)).count();
    // Holders that answer on streams alone never give contact, so the rest may have to go on without them.
    let audible = ours - up().filter(|info| is_ours(info) && is_mute(&info.sender)).count();
    let is_majority = |seats| quorum::is_majority(seats, view.seats());
    [ours, audible].into_iter().any(|ours| is_majority(ours + others) && !is_majority(ours))
}

/// Whether another process answers at the name of this member's own seat.
fn has_lost_its_name(facts: &Facts, seeds: &SeedTable) -> bool {
    let Some(name) = &facts.me.seat else { return false };
    let Some(seat) = facts.view.seeds().seat(name) else { return false };
    let mut occupants = seeds.occupants(facts.now, facts.timing());
    seeds.own_seat() != Some(seat) && occupants.any(|o| o.seat == seat && o.info.sender != facts.me.id)
}

#[cfg(test)]
mod tests;
