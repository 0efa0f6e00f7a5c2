//! Checks whether one seed may be added or removed now.
//!
//! Each seed has a seat, worth one vote. As in Raft's single-server changes, majorities of two
//! lists that differ in one entry always overlap. Lists two steps apart could form two clusters.
//!
//! So a change waits until no process can restart with the previous list. Each member must have
//! stored the current list or been started with it. The operator must confirm seeds that are down.

use crate::facts::Facts;
use crate::member::Member;
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::seeds::{SeedChange, SeedChangeRefusal, SeedList, SeedName};
use crate::view::View;

use super::admission::fits_list;
use super::stored_seeds;

/// Returns the seed list after `change`, or why the change is not allowed now.
//= docs/protocol.md#st-12
pub(crate) fn next_list(
    facts: &Facts,
    change: &SeedChange,
    confirmed: &[SeedName],
) -> Result<SeedList, SeedChangeRefusal> {
    let view = &facts.view;
    match change {
        SeedChange::Add(name) if view.seeds().seat(name).is_some() => {
            return Err(SeedChangeRefusal::Known(name.clone()));
        }
        SeedChange::Remove(name) if view.seeds().seat(name).is_none() => {
            return Err(SeedChangeRefusal::Unknown(name.clone()));
        }
        SeedChange::Add(_) | SeedChange::Remove(_) => {}
    }
    let next = view.seeds().changed(change).ok_or(SeedChangeRefusal::Length)?;
    let members = || view.records();
    if view.seeds().has_personal_seat() {
        check_majority(facts, &next)?;
        planted!(SeatsAreSwapped => if let Some(seat) = view.voters().find(|m| m.drains).and_then(|m| m.seat.clone()) {
            return Ok(next.changed(&SeedChange::Remove(seat)).unwrap_or(next));
        });
        return check_voters_stored(view).map(|()| next);
    }
    let others: Vec<String> = members().filter(|m| !fits_list(&next, m)).map(|m| m.name.clone()).collect();
    if !others.is_empty() {
        return Err(SeedChangeRefusal::NotReplicas(others));
    }
    // A member that was already started with the new list is not outdated.
    let fits =
        |m: &Member| m.stores_seeds() || m.started_with == view.seeds().tag() || m.started_with == next.tag();
    let outdated: Vec<String> = members().filter(|m| !fits(m)).map(|m| m.name.clone()).collect();
    if !outdated.is_empty() {
        return Err(SeedChangeRefusal::Outdated(outdated));
    }
    // A seat without a voter belongs to a seed that is not a member, so we can't see which list it
    // would start with. The operator must vouch for it in `confirmed`.
    let vacant = view.seeds().names().iter().zip(view.voters_by_seat()).filter(|(_, voter)| voter.is_none());
    // The same goes for the "retired" seed, which the previous change removed. It is exempt if all
    // members store their lists on disk, since it then finds no majority for the old list.
    let retired = if members().all(Member::stores_seeds) { None } else { view.retired_seed() };
    let unseen = vacant.map(|(name, _)| name).chain(retired);
    let is_removed = |name: &SeedName| matches!(change, SeedChange::Remove(removed) if removed == name);
    let unconfirmed: Vec<SeedName> =
        unseen.filter(|name| !confirmed.contains(name) && !is_removed(name)).cloned().collect();
    if !unconfirmed.is_empty() {
        return Err(SeedChangeRefusal::Unconfirmed(unconfirmed));
    }
    check_majority(facts, &next)?;
    let behind = stored_seeds::behind(view);
    if behind.is_empty() { Ok(next) } else { Err(SeedChangeRefusal::Unstored(behind)) }
}

fn check_majority(facts: &Facts, next: &SeedList) -> Result<(), SeedChangeRefusal> {
    let is_up = |m: &&Member| facts.is_me(&m.id) || facts.is_heard_lately(&m.id);
    let holds = |m: &&Member| m.seat.as_ref().is_some_and(|seat| next.seat(seat).is_some());
    let up = facts.view.records().filter(holds).filter(is_up).count();
    if !quorum::is_majority(up, next.len()) {
        return Err(SeedChangeRefusal::NoMajority { up, seeds: next.len() });
    }
    Ok(())
}

/// Among replicas, it is enough that most voters have stored the list. A replica that loses its
/// disk starts without any list, so the previous one can never find a majority again.
//= docs/protocol.md#rp-6
fn check_voters_stored(view: &View) -> Result<(), SeedChangeRefusal> {
    // The snapshot that went with a cluster's first list may be older than the restored schedules.
    //= docs/protocol.md#rp-12
    let restored_in = match view.terms() {
        Some(terms) if view.has_first_list() => terms.since,
        _ => Token::NONE,
    };
    let has_stored = |voter: &Member| has_stored_list(view, voter) && !view.awaits_sync(voter, restored_in);
    if view.is_majority(|id| view.member(id).is_some_and(has_stored)) {
        return Ok(());
    }
    let behind = view.voters().filter(|voter| !has_stored(voter));
    Err(SeedChangeRefusal::Unstored(behind.map(|voter| voter.name.clone()).collect()))
}

/// Whether a replica says that it has stored the list of `view`.
pub(super) fn has_stored_list(view: &View, replica: &Member) -> bool {
    planted!(ChangesBeforeSync => return true);
    replica.replica().is_some_and(|it| it.stored == view.seeds().stamp())
}

#[cfg(test)]
mod tests;
