//! Whether the seed list may be changed now.
//!
//! Majorities of two lists that differ in one entry always share a seat. Those of lists that are two steps apart may not, and then two
//! clusters could act. So a further change waits until nobody can start with the list before.

use crate::facts::Facts;
use crate::member::Member;
use crate::quorum;
use crate::seeds::{SEEDS_MAX, SeedChange, SeedList, SeedName, names};

use super::stored_seeds;

/// Why the seed list can't be changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SeedChangeRefusal {
    /// The seed to add is in the list.
    #[error("{0} is in the list already; gms seeds shows it")]
    Known(SeedName),
    /// The seed to remove is not in the list.
    #[error("{0} is not in the list; gms seeds shows it")]
    Unknown(SeedName),
    /// The list would be empty or too long.
    #[error(
        "a list has 1 to {SEEDS_MAX} seeds: remove one before you add one, or add one before you remove the last"
    )]
    Length,
    /// Some members were started with another list than the cluster has now.
    #[error(
        "started with another --join than the cluster has: {}; restart them with the new list first",
        .0.join(", ")
    )]
    Outdated(Vec<String>),
    /// Nobody can see how these seeds are configured.
    #[error("not running, so nobody sees their configuration: {}. If they are off for good, have a state directory, or will start with the new list, repeat this with --confirm HOST:PORT,…", names(.0))]
    Unconfirmed(Vec<SeedName>),
    /// The members that hold seats of the new list are no majority of it.
    #[error(
        "only {up} of {seeds} seeds of the new list are running: start the others first, with the new --join"
    )]
    NoMajority {
        /// Seeds of the new list that are running.
        up: usize,
        /// Seeds in the new list.
        seeds: usize,
    },
    /// These members have not written the current list to their state directories yet.
    #[error("the current list is not stored yet at {}; if that lasts, run `gms status` there", .0.join(", "))]
    Unstored(Vec<String>),
    /// These members have no state directory, so they need a restart after each step.
    #[error(
        "without --state-dir, or of an older release: {}. Restart them with --state-dir, or change one seed at a time with \
         `gms seeds add` and `gms seeds remove`, and restart them with the new --join after each",
        .0.join(", ")
    )]
    NoStateDir(Vec<String>),
    /// No member advertises an address of these new seeds.
    #[error(
        "no member has the address of {}: start one there with the cluster's --join, and compare with `gms members`",
        names(.0)
    )]
    Absent(Vec<SeedName>),
    /// One member would hold both of these seats.
    #[error(
        "{0} and {1} are the same member: keep one of the two names; to rename the only seed, add another seed too"
    )]
    SameMember(SeedName, SeedName),
}

/// The list that `change` makes of the view's, or why it may not be made now.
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
    // Whoever came with the new list already is ahead, not behind.
    let fits =
        |m: &Member| m.stores_seeds() || m.started_with == view.seeds().tag() || m.started_with == next.tag();
    let outdated: Vec<String> = members().filter(|m| !fits(m)).map(|m| m.name.clone()).collect();
    if !outdated.is_empty() {
        return Err(SeedChangeRefusal::Outdated(outdated));
    }
    let vacant = view.seeds().names().iter().zip(view.holders()).filter(|(_, holder)| holder.is_none());
    // Once the others have stored the new list, a removed seed finds no majority for the old one.
    let retired = view.retired_seed().filter(|_| !members().all(Member::stores_seeds));
    let unseen = vacant.map(|(name, _)| name).chain(retired);
    let is_removed = |name: &SeedName| matches!(change, SeedChange::Remove(removed) if removed == name);
    let unconfirmed: Vec<SeedName> =
        unseen.filter(|name| !confirmed.contains(name) && !is_removed(name)).cloned().collect();
    if !unconfirmed.is_empty() {
        return Err(SeedChangeRefusal::Unconfirmed(unconfirmed));
    }
    let is_up = |m: &&Member| facts.is_me(&m.id) || facts.is_heard_lately(&m.id);
    let holds = |m: &&Member| m.seat.as_ref().is_some_and(|seat| next.seat(seat).is_some());
    let up = members().filter(holds).filter(is_up).count();
    if !quorum::is_majority(up, next.len()) {
        return Err(SeedChangeRefusal::NoMajority { up, seeds: next.len() });
    }
    let behind = stored_seeds::behind(view);
    if behind.is_empty() { Ok(next) } else { Err(SeedChangeRefusal::Unstored(behind)) }
}

#[cfg(test)]
mod tests;
