//! Plans the steps from fixed seeds to personal seats, for `gms seeds set auto`.
//!
//! A fixed seed's vote (its *seat*) is named after an address, and a personal seat after one
//! replica. A member can't hold two seats, so each seed gives up its own before it gets the other
//! kind. If there is a spare replica, that one gets a seat first, so the list does not shrink.
//!
//! Each step follows from the view alone, so the operator can stop and go on at any member.

use crate::facts::Facts;
use crate::member::Member;
use crate::membership::seed_change::next_list;
use crate::seeds::{SeedChange, SeedChangeRefusal, SeedName, SeedProgress};

use super::voters::choice::Electorate;

/// Returns the next step towards a list of personal seats.
//= docs/protocol.md#rp-13
pub(crate) fn next_step(facts: &Facts, confirmed: &[SeedName]) -> Result<SeedProgress, SeedChangeRefusal> {
    let view = &facts.view;
    let is_up = |m: &Member| facts.is_me(&m.id) || facts.is_heard_lately(&m.id);
    let fixed =
        view.seeds().names().iter().zip(view.voters_by_seat()).filter(|(name, _)| !name.is_personal());
    let Some((outgoing, voter)) = fixed.min_by_key(|(_, voter)| (voter.is_some_and(is_up), voter.is_some()))
    else {
        return Ok(SeedProgress::Done);
    };
    let lacking = |has: fn(&Member) -> bool| {
        let names: Vec<String> = view.records().filter(|m| !has(m)).map(|m| m.name.clone()).collect();
        if names.is_empty() { Ok(()) } else { Err(names) }
    };
    lacking(|m| m.replica().is_some()).map_err(SeedChangeRefusal::NotReplicas)?;
    lacking(Member::stores_seeds).map_err(SeedChangeRefusal::NoStateDir)?;
    let electorate = Electorate::of(view);
    let names_own = |m: &Member| m.seat.as_ref().is_some_and(SeedName::is_personal);
    let spare = electorate.spares.iter().filter(|m| is_up(m)).min_by_key(|m| !names_own(m));
    let may_vote = |m: &Member| m.replica().is_some_and(|replica| replica.voters > 0);
    // A dead seed raises the majority and never votes, so it goes first.
    let has_room = view.seats() <= electorate.wanted && voter.is_some_and(is_up);
    let change = match spare {
        Some(spare) if has_room => match &spare.seat {
            Some(seat) if seat.is_personal() => SeedChange::Add(seat.clone()),
            // The spare must name a seat in its record before the list can add it, so ask it to.
            // The offer carries a placeholder, because a replica names its own seat.
            _ => return Ok(SeedProgress::Offering(spare.id, SeedName::nobody())),
        },
        _ if view.seats() == 1 || !view.records().any(may_vote) => return Err(SeedChangeRefusal::NoSpare),
        _ => SeedChange::Remove(outgoing.clone()),
    };
    next_list(facts, &change, confirmed)?;
    Ok(SeedProgress::Changing(change))
}
